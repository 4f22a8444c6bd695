//! Converts TOML to a [`Scenario`], and finds all values that do not fit.
//!
//! `serde` stops at the first wrong value. So each wrong value is recorded and replaced by a
//! placeholder, and the conversion starts again:
//!
//! ```text
//!   TOML ──► convert ──► scenario
//!      ▲        │ path and reason of a wrong value
//!      └────────┘ replace it by the next placeholder
//! ```

use std::collections::BTreeMap;

use crate::Scenario;
use serde_path_to_error::Segment;
use toml::de::{DeTable, DeValue};
use toml::{Table, Value};

use super::explain;
use super::text::TextMistake;

/// Maximum number of conversions of one file. They are enough for about a hundred mistakes.
const MAX_CONVERSIONS: usize = 1_000;

/// Converts the text, and adds its mistakes. `None` if no scenario can be made of it.
pub(super) fn convert(text: &str, mistakes: &mut Vec<TextMistake>) -> Option<Scenario> {
    let (positions, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        add_syntax_errors(text, &errors, mistakes);
        return None;
    }
    if positions.get_ref().is_empty() {
        mistakes.push((0, "this file is empty, or all its lines are comments".to_owned()));
        return None;
    }
    // Earlier versions printed seeds up to 2^64, but the numbers of TOML end at 2^63.
    let mut shortened = text.to_owned();
    let seed = positions.get_ref().get("seed").and_then(|seed| {
        let number: u64 = text[seed.span()].replace('_', "").parse().ok()?;
        shortened.replace_range(seed.span(), &format!("{:<1$}", 0, seed.span().len()));
        Some(number)
    });
    let positions = DeValue::Table(positions.into_inner());
    let table = toml::from_str::<Table>(&shortened)
        .map_err(|error| add_syntax_errors(text, &[error], mistakes));
    let mut root = Value::Table(table.ok()?);
    // For each path with a wrong value, the number of placeholders that were tried.
    let mut tries: BTreeMap<Vec<String>, usize> = BTreeMap::new();
    for _ in 0..MAX_CONVERSIONS {
        let error = match serde_path_to_error::deserialize::<_, Scenario>(root.clone()) {
            Ok(scenario) => return Some(Scenario { seed: seed.or(scenario.seed), ..scenario }),
            Err(error) => error,
        };
        let mut path: Vec<_> = error.path().iter().map(name).collect();
        let message = error.into_inner().message().trim_end().replace('\n', "; ");
        let offset = offset(&positions, &path, explain::is_unknown_field(&message));
        path.extend(explain::missing_field(&message).map(str::to_owned));
        let value = find(&mut root, &path).cloned();
        // A wrong value inside a placeholder is no mistake of the file.
        if !(1..=path.len()).any(|length| tries.contains_key(&path[..length])) {
            mistakes.push((offset, explain::value_error(&path, value.as_ref(), &message)));
        }
        let tried = tries.entry(path.clone()).or_default();
        let placeholder = placeholders(value.as_ref()).into_iter().nth(*tried);
        *tried += 1;
        if explain::is_unknown_field(&message) {
            replace(&mut root, &path, None)?;
            // Move the value to the field that was probably meant, which can be required.
            let Some(meant) = explain::meant_field(&message) else { continue };
            *path.last_mut()? = meant.to_owned();
            if find(&mut root, &path).is_none() {
                replace(&mut root, &path, value)?;
            }
            continue;
        }
        replace(&mut root, &path, placeholder)?;
    }
    None
}

/// Adds the first mistake of each line. Later mistakes in a line are mostly consequences of it.
fn add_syntax_errors(text: &str, errors: &[toml::de::Error], mistakes: &mut Vec<TextMistake>) {
    let line = |offset: usize| text.get(..offset).unwrap_or(text).matches('\n').count();
    for error in errors {
        let offset = error.span().map_or(0, |span| span.start);
        if mistakes.iter().all(|(other, _)| line(*other) != line(offset)) {
            mistakes.push((offset, explain::syntax_error(text, offset, error.message())));
        }
    }
}

/// Returns the name of a field, or the index of an element.
fn name(segment: &Segment) -> String {
    match segment {
        Segment::Seq { index } => index.to_string(),
        Segment::Map { key } | Segment::Enum { variant: key } => key.clone(),
        Segment::Unknown => String::new(),
    }
}

/// Returns the offset of a value, or of its key. If it is not in the file, returns the offset of
/// the table that should contain it.
fn offset(root: &DeValue<'_>, path: &[String], of_key: bool) -> usize {
    let mut value = root;
    let mut offset = 0;
    for name in path {
        let inner = match value {
            DeValue::Table(table) => {
                table.get_key_value(name.as_str()).map(|(key, value)| (key.span(), value))
            }
            DeValue::Array(values) => name
                .parse()
                .ok()
                .and_then(|at: usize| values.get(at))
                .map(|value| (value.span(), value)),
            _ => None,
        };
        let Some((key, inner)) = inner else { break };
        offset = if of_key { key.start } else { inner.span().start };
        value = inner.get_ref();
    }
    offset
}

fn find<'a>(root: &'a mut Value, path: &[String]) -> Option<&'a mut Value> {
    path.iter().try_fold(root, |value, name| match value {
        Value::Table(table) => table.get_mut(name),
        Value::Array(values) => values.get_mut(name.parse::<usize>().ok()?),
        _ => None,
    })
}

/// Puts a placeholder at a path, or removes the value there. `None` if that is not possible.
fn replace(root: &mut Value, path: &[String], placeholder: Option<Value>) -> Option<()> {
    let (last, outer) = path.split_last()?;
    match (find(root, outer)?, placeholder) {
        (Value::Table(table), Some(value)) => {
            table.insert(last.clone(), value);
            Some(())
        }
        (Value::Table(table), None) => table.remove(last).map(|_| ()),
        (Value::Array(values), Some(value)) => {
            *values.get_mut(last.parse::<usize>().ok()?)? = value;
            Some(())
        }
        _ => None,
    }
}

/// Returns the values that can replace a wrong one until the other mistakes are found: first the
/// value that was probably meant, then one of each type.
fn placeholders(wrong: Option<&Value>) -> Vec<Value> {
    let mut all = Vec::new();
    match wrong {
        Some(Value::String(words)) => {
            all.extend(explain::without_quotes(words));
            all.push(Value::String(same_names(words)));
            all.push(Value::Array(vec![Value::String(words.clone())]));
        }
        Some(Value::Integer(number)) => all.push(Value::String(format!("{number}s"))),
        Some(table @ Value::Table(_)) => all.push(Value::Array(vec![table.clone()])),
        _ => {}
    }
    let words = ["leader", "1s", "m1", "1 or more", "always"];
    all.extend(words.map(|word| Value::String(word.to_owned())));
    all.extend([Value::Integer(3), Value::Boolean(true), Value::Array(Vec::new())]);
    all.push(Value::Table(Table::new()));
    all
}

/// Returns a valid action that gives the same names as a wrong one, so that later actions know
/// them.
fn same_names(wrong: &str) -> String {
    let words: Vec<_> = wrong.split_whitespace().collect();
    let named = words.windows(2).filter(|two| two[0] == "as").map(|two| two[1]);
    if let (true, Some(name)) = (wrong.starts_with("lease"), named.clone().next()) {
        return format!("lease all ttl 1s as {name}");
    }
    let groups: Vec<_> = named.map(|name| format!("all as {name} | ")).collect();
    format!("partition {}all | all", groups.concat())
}
