//! Writes the index that `book/search/search.js` reads: the plain text of each section of the book,
//! and the exercises of the course.
//!
//! The index is a script, because a page that is opened as a file may not fetch another file.

use anyhow::Result;
use pulldown_cmark::{Event, Tag, TagEnd};
use serde::Serialize;

use super::chapter;
use crate::course::Exercise;

/// Name of the index in the book's folder.
pub(super) const INDEX_FILE: &str = "search-index.js";

/// Text between the cells of a table's row.
const CELL_END: &str = " · ";

/// One possible result.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Section {
    /// Its address, from the book's folder.
    link: String,
    title: String,
    /// The title of its page, or its kind of exercise.
    place: String,
    /// Its paragraphs, items, rows and options.
    passages: Vec<String>,
}

impl From<Exercise> for Section {
    fn from(Exercise { fragment, title, kind, about }: Exercise) -> Self {
        Self { link: format!("../#{fragment}"), title, place: kind.into(), passages: vec![about] }
    }
}

/// Returns the text of the index.
pub(super) fn index(sections: &[Section]) -> Result<String> {
    Ok(format!("window.raftlabSections = {};\n", serde_json::to_string(sections)?))
}

/// Returns the sections of a chapter. Each heading begins one.
pub(super) fn sections(page: &str, page_title: &str, markdown: &str) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    let mut text = String::new();
    for event in chapter::events(markdown) {
        match (event, sections.last_mut()) {
            (Event::Start(Tag::Heading { id, .. }), _) => sections.push(Section {
                link: format!("{page}#{}", id.as_deref().unwrap_or_default()),
                title: String::new(),
                place: page_title.to_owned(),
                passages: Vec::new(),
            }),
            (Event::Text(words) | Event::Code(words), _) => text.push_str(&words),
            (Event::SoftBreak | Event::HardBreak, _) => text.push(' '),
            (Event::End(TagEnd::TableCell), _) => text.push_str(CELL_END),
            (Event::End(TagEnd::TableHead), _) => text.clear(),
            (Event::End(TagEnd::Heading(_)), Some(section)) => {
                section.title = std::mem::take(&mut text);
            }
            (Event::End(TagEnd::CodeBlock), Some(section)) => {
                section.passages.extend(passages_of_code(&std::mem::take(&mut text)));
            }
            (Event::End(TagEnd::Paragraph | TagEnd::Item | TagEnd::TableRow), Some(section)) => {
                let passage = one_line(std::mem::take(&mut text).trim_end_matches(CELL_END));
                section.passages.extend((!passage.is_empty()).then_some(passage));
            }
            _ => {}
        }
    }
    sections
}

/// Splits code before each line that is not indented, or that begins an option of a help text.
fn passages_of_code(code: &str) -> Vec<String> {
    let lines = Vec::from_iter(code.lines().filter(|line| !line.trim().is_empty()));
    let continues = |line: &str| line.starts_with(' ') && !line.trim_start().starts_with('-');
    lines.chunk_by(|_, next| continues(next)).map(|lines| one_line(&lines.join(" "))).collect()
}

fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_paragraph_row_and_option_is_a_passage_of_its_section() {
        let markdown = "# A `b`\n\nOne\n**two**.\n\n## C\n\n| x | y |\n|---|---|\n| <i>1</i> | 2 |\n\n\
                        ```text\nUsage\n  --a\n      first\n\n  --b\n```\n";
        let section = |link: &str, title: &str, passages: &[&str]| Section {
            link: link.into(),
            title: title.into(),
            place: "Page".into(),
            passages: passages.iter().map(|passage| (*passage).to_owned()).collect(),
        };
        let expected = [
            section("p.html#a-b", "A b", &["One two."]),
            section("p.html#c", "C", &["1 · 2", "Usage", "--a first", "--b"]),
        ];
        assert_eq!(sections("p.html", "Page", markdown), expected);
    }
}
