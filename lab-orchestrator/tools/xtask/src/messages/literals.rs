//! Finds the string literals in Rust source that a user can read on the page.
//!
//! A literal is left out if it is in a test, if the code around it shows that it is no text (a
//! class, a pattern, the message of a panic), or if it has no word. The rules prefer a literal too
//! many: `lab-ui/messages/ignored.txt` lists the others that are no texts.
//!
//! The rules look at tokens and not at a syntax tree, because most texts are inside macros.

use anyhow::{Result, anyhow};
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use syn::Lit;

/// Functions, macros and attributes whose arguments are never shown.
const CODE_CALLS: &str = "expect panic! unreachable! assert! assert_eq! debug_assert! classes! \
    debug_assert_eq! serde wasm_bindgen cfg doc must_use derive query_selector closest focus \
    get_element_by_id set_attribute get_attribute remove_attribute has_attribute set_property \
    starts_with ends_with strip_prefix strip_suffix contains split split_once find get get_item \
    set_item matches! include_str! env! debug! info! warn! trace! error! grammar";

/// Attributes of markup whose values are never shown, in addition to `data-*`.
const CODE_ATTRIBUTES: &str = "class id role type name key href for d viewBox translate tabindex \
    autocomplete autocapitalize spellcheck inputmode scope target rel accept lang aria-hidden \
    aria-live aria-controls aria-labelledby aria-describedby aria-keyshortcuts aria-current";

/// Words that are the same in all languages.
const UNITS: [&str; 7] = ["ms", "min", "kB", "MB", "GB", "px", "µs"];

/// Returns the texts of a source file. Placeholders are `{name}`, or `{0}`, `{1}` by position.
pub(super) fn texts(source: &str) -> Result<Vec<String>> {
    let tokens = source.parse().map_err(|error| anyhow!("{error}; `cargo check` says where"))?;
    let mut texts = Vec::new();
    collect(tokens, &mut texts);
    Ok(texts)
}

/// Adds the texts in one pair of brackets, and in the brackets inside it.
fn collect(tokens: TokenStream, texts: &mut Vec<String>) {
    let tokens = Vec::from_iter(tokens);
    // Index of the first token of the present statement or item.
    let mut start = 0;
    for (index, token) in tokens.iter().enumerate() {
        let (before, after) = (&tokens[start..index], &tokens[index + 1..]);
        match token {
            TokenTree::Group(group) => {
                if !is_test(before) && !is_code_attribute(before) && !is_code_call(before) {
                    collect(group.stream(), texts);
                }
                if group.delimiter() == Delimiter::Brace {
                    start = index + 1;
                }
            }
            TokenTree::Literal(literal) => {
                if let Lit::Str(literal) = Lit::new(literal.clone())
                    && !is_pattern(before, after)
                    && !is_code_attribute(before)
                {
                    let text = with_plain_placeholders(literal.value().trim());
                    texts.extend(has_word(&text).then_some(text));
                }
            }
            TokenTree::Punct(sign) if sign.as_char() == ';' => start = index + 1,
            TokenTree::Punct(_) | TokenTree::Ident(_) => {}
        }
    }
}

/// Whether the beginning of an item has the attribute of tests.
fn is_test(before: &[TokenTree]) -> bool {
    before
        .windows(2)
        .any(|pair| is_sign(&pair[0], '#') && pair[1].to_string().replace(' ', "") == "[cfg(test)]")
}

/// Whether the tokens end with the name of one of [`CODE_CALLS`].
fn is_code_call(before: &[TokenTree]) -> bool {
    match before {
        [.., name, bang] if is_sign(bang, '!') => is_listed(CODE_CALLS, &format!("{name}!")),
        [.., TokenTree::Ident(name)] => is_listed(CODE_CALLS, &name.to_string()),
        _ => false,
    }
}

/// Whether the tokens end with `NAME=`, for one of [`CODE_ATTRIBUTES`]. A doc comment is such an
/// attribute too.
fn is_code_attribute(before: &[TokenTree]) -> bool {
    let [rest @ .., TokenTree::Ident(last), equals] = before else { return false };
    let (mut rest, mut name) = (rest, last.to_string());
    while let [earlier @ .., TokenTree::Ident(part), hyphen] = rest
        && is_sign(hyphen, '-')
    {
        name = format!("{part}-{name}");
        rest = earlier;
    }
    let is_variable =
        matches!(rest.last(), Some(TokenTree::Ident(word)) if word == "let" || word == "mut");
    let is_listed = name.starts_with("data-") || name == "doc" || is_listed(CODE_ATTRIBUTES, &name);
    is_sign(equals, '=') && is_listed && !is_variable
}

/// Whether the literal between these tokens is in a pattern or a comparison.
fn is_pattern(before: &[TokenTree], after: &[TokenTree]) -> bool {
    let signs = |tokens: &[TokenTree]| -> String {
        let sign = |token: &TokenTree| match token {
            TokenTree::Punct(sign) => sign.as_char(),
            _ => ' ',
        };
        tokens.iter().take(2).map(sign).collect()
    };
    ["==", "!="].contains(&&*signs(&before[before.len().saturating_sub(2)..]))
        || ["=>", "==", "| "].contains(&&*signs(after))
}

fn is_sign(token: &TokenTree, sign: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == sign)
}

fn is_listed(list: &str, name: &str) -> bool {
    list.split(' ').any(|listed| listed == name)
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
            /// A doc comment.
            /* "a block comment" */
            fn view<'a>(quote: char) {
                let name = r"a \ raw text";
                let first = ('"', "{} leads in term {term:>3}, \
                    not {}.", "{a}.{b} ms", "snake_case", "/api/run");
                html! { <p class="big box" id={format!("row {n}")} title="A \"title\"">{"Go"}</p> }
                match key { "Enter" | "Escape" => it.expect("it is there"), _ => "other" }
            }
            #[cfg(test)]
            mod tests { fn test() { say("in a test"); } }
            fn guards() -> &str { "after the tests" }"#;
        let first = "{0} leads in term {term}, not {1}.";
        let expected = ["a \\ raw text", first, "A \"title\"", "Go", "other", "after the tests"];
        assert_eq!(texts(source).unwrap(), expected);
    }
}
