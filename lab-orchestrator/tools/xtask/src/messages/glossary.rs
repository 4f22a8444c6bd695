//! Reads the words that the page explains from the book's glossary.
//!
//! Such a row has a comment with the forms of its word:
//! `| leader <!-- leader, leaders --> | The member that … |`.

use anyhow::Result;

use crate::{places, text};

/// The glossary, from the repository's root.
pub(super) const FILE: &str = "book/src/glossary.md";

/// Returns the forms and the definition of each word, in the order of the book.
pub(super) fn words() -> Result<Vec<[String; 2]>> {
    let path = places::root().join(FILE);
    Ok(text::read(&path)?.lines().filter_map(word).collect())
}

fn word(row: &str) -> Option<[String; 2]> {
    let (forms, definition) = row.strip_prefix('|')?.split_once("<!--")?.1.split_once("--> |")?;
    let definition = definition.trim_end_matches('|').trim().replace(['*', '`'], "");
    // The prefix keeps the list apart from a text of the page that has the same words.
    Some([format!("forms: {}", forms.trim()), definition])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_definition_has_one_or_two_sentences() {
        let words = words().expect("the glossary");
        assert!(words.len() >= 20, "{words:?}");
        for [forms, definition] in words {
            assert!(definition.ends_with('.') && definition.matches(". ").count() <= 1, "{forms}");
        }
    }
}
