//! Finds the paths in Rust code, such as `crate::http::guard`.

pub(crate) struct CodePath<'a> {
    pub(crate) segments: Vec<&'a str>,
    /// The name that a `use` of this path defines: the last segment, or the word after `as`.
    pub(crate) name: &'a str,
}

/// Returns all paths with at least two segments. `a::{b, c::D}` gives `a::b` and `a::c::D`.
pub(crate) fn all(code: &str) -> Vec<CodePath<'_>> {
    let mut found = Vec::new();
    let mut rest = code;
    while let Some(start) = rest.find(is_in_word) {
        rest = read(&rest[start..], Vec::new(), &mut found);
    }
    found
}

/// Adds the paths at the start of `text` to `found`, after `segments`. Returns the remaining text.
fn read<'a>(text: &'a str, mut segments: Vec<&'a str>, found: &mut Vec<CodePath<'a>>) -> &'a str {
    if let Some(mut list) = text.strip_prefix('{') {
        loop {
            list = read(list.trim_start(), segments.clone(), found).trim_start();
            match list.strip_prefix(',') {
                Some(rest) => list = rest,
                None => return list.strip_prefix('}').unwrap_or(list),
            }
        }
    }
    let (word, rest) = split_word(text);
    if word.is_empty() && !rest.starts_with(['*', '<']) {
        return rest;
    }
    segments.push(word);
    if let Some(rest) = rest.strip_prefix("::") {
        return read(rest, segments, found);
    }
    if segments.len() < 2 {
        return rest;
    }
    let (name, rest) = rest.strip_prefix(" as ").map_or((word, rest), split_word);
    found.push(CodePath { segments, name });
    rest.strip_prefix('*').unwrap_or(rest)
}

fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.find(|letter| !is_in_word(letter)).unwrap_or(text.len()))
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

#[test]
fn lists_are_expanded() {
    let code = "use a::{b::{self, *}, C as D,\n    e::F,\n};\nlet x = g::h::<u8>(not_a::i);";
    let shown = |path: &CodePath<'_>| format!("{} {}", path.segments.join("."), path.name);
    let found: Vec<_> = all(code).iter().map(shown).collect();
    assert_eq!(found, ["a.b.self self", "a.b. ", "a.C D", "a.e.F F", "g.h. ", "not_a.i i"]);
}
