//! Turns the text of a history into EDN that the parser can read. Every entry keeps its line.

use crate::history_file::entry::InputError;

/// Maximum number of brackets around a value. The parser needs stack for each.
const MAX_DEPTH: usize = 100;

/// Returns whether the first field of the first entry has its name in quotes.
pub(crate) fn is_json(text: &str) -> bool {
    let inside =
        text.trim_start_matches(|it: char| it.is_whitespace() || it == '[').strip_prefix('{');
    inside.is_some_and(|inside| inside.trim_start().starts_with('"'))
}

/// Rewrites JSON as EDN, and numbers that the parser cannot hold as strings. `line` is the first line.
pub(crate) fn plain_edn(text: &str, line: usize) -> Result<String, InputError> {
    let is_json = is_json(text);
    let ends_word =
        |it: char| it.is_whitespace() || "[]{}()\",;".contains(it) || is_json && it == ':';
    let (mut plain, mut rest, mut depth) = (String::with_capacity(text.len()), text, 0_usize);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' => string_length(rest),
            ';' => rest.find('\n').unwrap_or(rest.len()),
            '\\' => rest.chars().take(2).map(char::len_utf8).sum(),
            _ if ends_word(first) => first.len_utf8(),
            _ => rest.find(ends_word).unwrap_or(rest.len()),
        };
        let token;
        (token, rest) = rest.split_at(length);
        match first {
            '[' | '{' | '(' => depth += 1,
            ']' | '}' | ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > MAX_DEPTH {
            return Err(InputError::at(
                line + plain.matches('\n').count(),
                format!("a value is inside more than {MAX_DEPTH} brackets"),
            ));
        }
        let is_number = token.starts_with("##")
            || token.trim_start_matches(['-', '+']).starts_with(|it: char| it.is_ascii_digit());
        match token {
            ":" if is_json => plain.push(' '),
            "null" if is_json => plain.push_str("nil"),
            // A tag such as `#jepsen.history.Op` changes no verdict, and nests without a bracket.
            _ if first == '#' && token[1..].starts_with(char::is_alphabetic) => {}
            _ if is_number => push_number(&mut plain, token.trim_end_matches(['N', 'M'])),
            _ if first == '"'
                && token.contains('\\')
                && let Ok(value) = serde_json::from_str::<String>(token) =>
            {
                plain.extend([
                    "\"",
                    &value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"),
                    "\"",
                ]);
            }
            _ => plain.push_str(token),
        }
    }
    Ok(plain)
}

fn push_number(plain: &mut String, number: &str) {
    let is_fraction = number.contains('.') && number.parse::<f64>().is_ok_and(f64::is_finite);
    let quote = if is_fraction || number.parse::<i64>().is_ok() { "" } else { "\"" };
    plain.extend([quote, number, quote]);
}

/// Returns the length of the string at the start of a text, with both quotes.
fn string_length(text: &str) -> usize {
    let mut is_escaped = true;
    let end = text.bytes().position(|byte| {
        let ends = !is_escaped && byte == b'"';
        is_escaped = !is_escaped && byte == b'\\';
        ends
    });
    end.map_or(text.len(), |end| end + 1)
}
