//! Finds the string literals in Rust source that a user can read on the page.
//!
//! A literal is left out if it is in a test, if the code around it shows that it is no text (a
//! class, a pattern, the message of a panic), or if it has no word. The rules prefer a literal too
//! many: `lab-ui/messages/ignored.txt` lists the others that are no texts.

/// Functions, macros and attributes whose arguments are never shown.
const CODE_CALLS: &str = "expect panic! unreachable! assert! assert_eq! debug_assert! classes! \
    debug_assert_eq! serde wasm_bindgen cfg doc must_use derive query_selector closest focus \
    get_element_by_id set_attribute get_attribute remove_attribute has_attribute set_property \
    starts_with ends_with strip_prefix strip_suffix contains split split_once find get get_item \
    set_item matches! include_str! env! debug! info! warn! trace! error!";

/// Attributes of markup whose values are never shown, in addition to `data-*`.
const CODE_ATTRIBUTES: &str = "class id role type name key href for d viewBox translate tabindex \
    autocomplete autocapitalize spellcheck inputmode scope target rel accept lang aria-hidden \
    aria-live aria-controls aria-labelledby aria-describedby aria-keyshortcuts aria-current";

/// Words that are the same in all languages.
const UNITS: [&str; 7] = ["ms", "min", "kB", "MB", "GB", "px", "µs"];

/// Returns the texts of a source file. Placeholders are `{name}`, or `{0}`, `{1}` by position.
pub(super) fn texts(source: &str) -> Vec<String> {
    let source: Vec<char> = source.chars().collect();
    let mut texts = Vec::new();
    // The code so far without comments and literals, and the offset of each open bracket in it.
    let (mut code, mut open) = (String::new(), Vec::new());
    let mut at = 0;
    while let Some(&letter) = source.get(at) {
        let rest = &source[at..];
        at += match rest {
            ['/', '/', ..] => rest.iter().take_while(|letter| **letter != '\n').count(),
            ['\'', '\\', _, '\'', ..] => 4,
            ['\'', _, '\'', ..] => 3,
            ['"', ..] => {
                let (literal, length) = literal(rest, &code);
                let after: String = rest.iter().skip(length).take(12).collect();
                let heads = open.iter().map(|offset| head(&code[..*offset])).rev();
                let text = with_plain_placeholders(literal.trim());
                if !is_code(&code, after.trim_start(), heads) && has_word(&text) {
                    texts.push(text);
                }
                code.push_str("\"\"");
                length
            }
            _ => {
                match letter {
                    '(' | '[' | '{' => open.push(code.len()),
                    ')' | ']' | '}' => drop(open.pop()),
                    _ => {}
                }
                code.push(letter);
                1
            }
        };
    }
    texts
}

/// Returns the value of the literal at the start of `rest`, and its length in the source.
fn literal(rest: &[char], before: &str) -> (String, usize) {
    let is_raw = before.ends_with("r#");
    let (mut value, mut at) = (String::new(), 1);
    loop {
        at += match &rest[at..] {
            [] => return (value, at),
            ['"', '#', ..] if is_raw => return (value, at + 2),
            ['"', ..] if !is_raw => return (value, at + 1),
            ['\\', '\n', more @ ..] => 2 + more.iter().take_while(|it| it.is_whitespace()).count(),
            ['\\', 'u', '{', more @ ..] => {
                let digits: String = more.iter().take_while(|it| **it != '}').collect();
                value.extend(u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32));
                4 + digits.len()
            }
            ['\\', letter, ..] if !is_raw => {
                value.push(match letter {
                    'n' => '\n',
                    't' => '\t',
                    other => *other,
                });
                2
            }
            [letter, ..] => {
                value.push(*letter);
                1
            }
        };
    }
}

/// Returns the end of the code, from the start of its last statement or item.
fn head(code: &str) -> &str {
    code.rsplit([';', '{', '}']).next().unwrap_or_default().trim()
}

/// Returns whether the code around a literal shows that it is no text. `heads` has the code before
/// each bracket that is open, the innermost first.
fn is_code<'a>(before: &'a str, after: &str, heads: impl Iterator<Item = &'a str>) -> bool {
    let is_listed = |list: &str, name: &str| list.split(' ').any(|listed| listed == name);
    let last_name = |code: &'a str| {
        code.rsplit(|it: char| !it.is_alphanumeric() && !"_-!".contains(it)).next().unwrap_or("")
    };
    let is_attribute = |code: &'a str| {
        let name = code.strip_suffix('=').map(last_name);
        name.is_some_and(|name| name.starts_with("data-") || is_listed(CODE_ATTRIBUTES, name))
    };
    let is_pattern = ["=>", "| ", "=="].iter().any(|sign| after.starts_with(sign))
        || ["==", "!="].iter().any(|sign| before.trim_end().ends_with(sign));
    is_pattern
        || is_attribute(before)
        || heads.into_iter().any(|head| {
            head.contains("#[cfg(test)]")
                || is_attribute(head)
                || is_listed(CODE_CALLS, last_name(head))
        })
}

/// Removes the format from each placeholder, and numbers those without a name.
pub(super) fn with_plain_placeholders(literal: &str) -> String {
    let (mut text, mut rest, mut position) = (String::new(), literal, 0);
    while let Some((before, more)) = rest.split_once('{')
        && let Some((inside, after)) = more.split_once('}')
    {
        let mut name = inside.split(':').next().unwrap_or_default().to_owned();
        if name.is_empty() {
            name = position.to_string();
            position += 1;
        }
        text += &format!("{before}{{{name}}}");
        rest = after;
    }
    text + rest
}

/// Returns whether a text has a word outside its placeholders. Names in code, such as `a_b`,
/// `--flag`, `#id`, `a/b` and `camelCase`, are no words.
pub(super) fn has_word(text: &str) -> bool {
    let parts = text.split('{').map(|part| part.split_once('}').map_or(part, |(_, after)| after));
    let plain = parts.collect::<Vec<_>>().join("0");
    plain.split_whitespace().any(|token| {
        let word = token.trim_start_matches(['(', '“', '"']);
        let word = word.trim_end_matches(['.', ',', ':', ';', '?', '!', ')', '…', '”', '"']);
        // A placeholder can be the ending of a word, as in `{count} write{plural}`.
        let word = word.trim_end_matches("/s").trim_matches('0');
        let mut letters = word.chars();
        letters.next().is_some_and(char::is_alphabetic)
            && letters.all(|letter| letter.is_lowercase() || "-'’".contains(letter))
            && word.chars().count() > 1
            && !word.ends_with('-')
            && !UNITS.contains(&word)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_found_and_code_is_not() {
        let source = r#"
            // "a comment"
            fn view<'a>(quote: char) {
                let first = ('"', "{} leads in term {term:>3}, \
                    not {}.", "{a}.{b} ms", "snake_case", "/api/run");
                html! { <p class="big box" id={format!("row {n}")} title="A \"title\"">{"Go"}</p> }
                match key { "Enter" | "Escape" => it.expect("it is there"), _ => "other" }
            }
            #[cfg(test)]
            mod tests { fn test() { say("in a test"); } }
            fn guards() -> &str { "after the tests" }"#;
        let first = "{0} leads in term {term}, not {1}.";
        assert_eq!(texts(source), [first, "A \"title\"", "Go", "other", "after the tests"]);
    }
}
