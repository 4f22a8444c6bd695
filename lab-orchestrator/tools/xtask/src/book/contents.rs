//! Reads the book's table of contents from `SUMMARY.md`: parts, and the chapters in them.
//!
//! ```text
//!  # Running it                      a part
//!  - [Engines](engines.md)           a chapter
//!    - [Every scenario on both](…)   a chapter below it
//! ```
//!
//! Error texts complete the sentence "failed to …".

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};

/// Number of spaces by which each level is indented.
const INDENT: usize = 2;

/// The book's table of contents.
pub(super) struct Contents {
    pub(super) lines: Vec<Line>,
}

/// A line of the table of contents.
pub(super) enum Line {
    /// The title of a part. The chapters that follow belong to it.
    Part(String),
    /// A chapter.
    Chapter(Entry),
}

/// A chapter in the table of contents.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) title: String,
    /// Path of its Markdown file, relative to `src`.
    pub(super) file: PathBuf,
    /// Its level, from 0.
    pub(super) depth: usize,
}

impl Entry {
    /// Path of the chapter's page, relative to the output directory.
    pub(super) fn page(&self) -> PathBuf {
        self.file.with_extension("html")
    }
}

impl Contents {
    /// Reads `SUMMARY.md`.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        Self::parse(&text).with_context(|| format!("parse {}", path.display()))
    }

    fn parse(text: &str) -> Result<Self> {
        let mut lines = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let entry = line.trim_start();
            let depth = (line.len() - entry.len()) / INDENT;
            let item = entry.strip_prefix("- ").unwrap_or(entry);
            if let Some(title) = entry.strip_prefix("# ") {
                // The first title is the title of the table of contents itself.
                if !lines.is_empty() {
                    lines.push(Line::Part(title.to_owned()));
                }
            } else if let Some(title_and_file) =
                item.strip_prefix('[').and_then(|item| item.strip_suffix(')'))
            {
                let (title, file) = title_and_file
                    .split_once("](")
                    .with_context(|| format!("find a title and a file in line {number}"))?;
                let (title, file) = (title.to_owned(), PathBuf::from(file));
                lines.push(Line::Chapter(Entry { title, file, depth }));
            } else if !entry.is_empty() {
                bail!("read line {number}: `{entry}` is neither a part nor a chapter");
            }
        }
        let contents = Self { lines };
        ensure!(contents.chapters().next().is_some(), "find a chapter");
        Ok(contents)
    }

    /// The chapters in the order in which they are read.
    pub(super) fn chapters(&self) -> impl Iterator<Item = &Entry> {
        self.lines.iter().filter_map(|line| match line {
            Line::Chapter(entry) => Some(entry),
            Line::Part(_) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_and_chapters_are_read() {
        let text = "# Summary\n\n[Start](a.md)\n\n# More\n\n- [B](x/b.md)\n  - [C](x/c.md)\n";
        let contents = Contents::parse(text).expect("read");
        let chapters: Vec<_> = contents
            .chapters()
            .map(|entry| (entry.title.as_str(), entry.page(), entry.depth))
            .collect();
        let expected = [("Start", "a.html", 0), ("B", "x/b.html", 0), ("C", "x/c.html", 1)];
        assert_eq!(chapters, expected.map(|(title, page, depth)| (title, page.into(), depth)));
        assert!(matches!(&contents.lines[1], Line::Part(title) if title == "More"));
    }

    #[test]
    fn contents_without_a_chapter_are_an_error() {
        assert!(Contents::parse("# Summary\n").is_err());
    }

    #[test]
    fn a_line_that_is_neither_part_nor_chapter_is_an_error_with_its_number() {
        let error = Contents::parse("[A](a.md)\nwords\n").err().expect("refused").to_string();
        assert!(error.contains("line 2") && error.contains("words"), "{error}");
    }
}
