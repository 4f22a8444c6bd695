//! Explains mistakes in scenario files: what is wrong, and how to write it.

use crate::{CHECK_DOCS, did_you_mean, nearest};
use toml::Value;

/// Fields with a time.
const TIMES: [&str; 10] = [
    "at",
    "within",
    "hold",
    "every",
    "for",
    "deadline",
    "election_timeout",
    "heartbeat",
    "round_trip",
    "time",
];

/// Required fields, with examples.
const EXAMPLES: [(&str, &str); 9] = [
    ("title", "a title for people, such as `title = \"The leader fails\"`"),
    ("about", "a summary for people, such as `about = \"The leader crashes under load.\"`"),
    ("say", "a sentence for people, such as `say = \"the leader crashes\"`"),
    ("name", "a name, such as `name = \"no pre-vote\"`"),
    ("at_least", "the minimum number of cases, such as `at_least = 40`"),
    ("at_most", "the highest allowed number, such as `at_most = 0`"),
    ("of", "the actions to draw from, such as `of = [\"crash leader for 2s\"]`"),
    ("every", "the average time between two actions, such as `every = \"1s\"`"),
    ("for", "the total time, such as `for = \"30s\"`"),
];

/// Explains an error of TOML's syntax.
pub(super) fn syntax_error(text: &str, offset: usize, message: &str) -> String {
    let message = message.trim_end().replace('\n', "; ");
    let start = text[..offset].rfind('\n').map_or(0, |at| at + 1);
    let line = text[start..].lines().next().unwrap_or_default().trim();
    let advice = match line.split_once('=') {
        _ if message.starts_with("duplicate key") => {
            Some("each table and each field is allowed only once".to_owned())
        }
        None => line.split_once(':').map(|(key, value)| {
            format!("write `=` instead of `:`, such as `{} = {}`", key.trim(), value.trim())
        }),
        Some((key, value)) => {
            let (key, value) = (key.trim(), value.trim());
            let is_text = value.starts_with(|first: char| first.is_alphanumeric());
            is_text.then(|| format!("write texts and times in quotes: `{key} = \"{value}\"`"))
        }
    };
    advice.map_or(message.clone(), |advice| format!("{message}; {advice}"))
}

pub(super) fn is_unknown_field(message: &str) -> bool {
    message.starts_with("unknown field")
}

/// Returns the name of the missing field that a message is about.
pub(super) fn missing_field(message: &str) -> Option<&str> {
    message.strip_prefix("missing field `")?.split('`').next()
}

/// Returns the number or truth value of a text such as `3`.
pub(super) fn without_quotes(text: &str) -> Option<Value> {
    let text = text.trim();
    let number = text.parse().map(Value::Integer).ok();
    number.or_else(|| text.parse().map(Value::Boolean).ok())
}

/// Explains why a value does not fit. `path` is its path in the file, and `message` is the message
/// of serde.
pub(super) fn value_error(path: &[String], value: Option<&Value>, message: &str) -> String {
    let field = path.iter().rev().find(|name| name.parse::<usize>().is_err());
    let field = field.map_or("", String::as_str);
    if is_unknown_field(message) {
        return unknown_field(message);
    }
    if let [checks, check, ..] = path
        && checks == "checks"
        && let Some(doc) = CHECK_DOCS.iter().find(|doc| doc.name == check)
        && (missing_field(message).is_some() || path.len() == 2)
    {
        let usual = format!("write for example `{check} = {}`", doc.usual);
        return match missing_field(message) {
            Some("at_least") => format!(
                "`{check}` needs `at_least`, the minimum number of cases; with fewer the result is \
                 unknown; {usual}"
            ),
            Some(field) => format!("`{check}` needs `{field}`; {usual}"),
            None => format!("`{check}` has other parameters; {usual}"),
        };
    }
    if missing_field(message).is_some() {
        let example = EXAMPLES.iter().find(|(name, _)| *name == field);
        return match example {
            Some((_, example)) => format!("missing field `{field}`: {example}"),
            None if field == "step" => "a scenario has at least one [[step]]".to_owned(),
            None => format!("missing field `{field}`"),
        };
    }
    let expects = |wanted: &str| {
        message.split_once("expected ").is_some_and(|(_, expected)| expected.starts_with(wanted))
    };
    let is_type = message.starts_with("invalid type");
    match value {
        Some(Value::String(text)) if is_type && !expects("a sequence") => {
            match without_quotes(text) {
                Some(plain) => {
                    format!("`{field}` has no quotes: write `{plain}`, not `\"{text}\"`")
                }
                None => format!("`{field}`: {message}"),
            }
        }
        Some(Value::String(text)) if is_type => {
            format!("`{field}` is a list: write `{field} = [\"{text}\"]`")
        }
        Some(Value::Integer(number)) if is_type && expects("a string") => {
            let unit = if TIMES.contains(&field) { "s" } else { "" };
            let what = if unit.is_empty() { "a text" } else { "a time with its unit" };
            format!("`{field}` is {what}, in quotes: write `{field} = \"{number}{unit}\"`")
        }
        _ if is_type || message.starts_with("invalid value") => format!("`{field}`: {message}"),
        _ => message.to_owned(),
    }
}

/// Returns the field that was probably meant in a message about an unknown one.
pub(super) fn meant_field(message: &str) -> Option<&str> {
    let (word, known) = unknown_and_known_fields(message)?;
    nearest(word, &known)
}

/// Returns the unknown field in a message, and the known ones.
fn unknown_and_known_fields(message: &str) -> Option<(&str, Vec<&str>)> {
    // Splitting "unknown field `a`, expected one of `b`, `c`" at the backquotes gives a field name
    // in every second part.
    let mut words = message.split('`').skip(1).step_by(2);
    Some((words.next()?, words.collect()))
}

/// Adds a suggestion to a message about an unknown field.
fn unknown_field(message: &str) -> String {
    let advice = unknown_and_known_fields(message)
        .map(|(word, known)| did_you_mean(word, &known))
        .unwrap_or_default();
    match advice.trim_end() {
        "" => message.to_owned(),
        advice => format!("{message}; {advice}"),
    }
}
