//! Converts the table of contents and the chapters from Markdown to pages that the lab serves.
//!
//! ```text
//!  SUMMARY.md ── contents ──┐
//!  *.md ── chapter: includes, headings, links ──► frame ──► HTML ──► check of all links
//!  style, scripts, pictures ─────────────────────────────────► copied
//! ```
//!
//! The lab serves the book with `script-src 'self'; style-src 'self'; img-src 'self' data:`, so the
//! browser ignores scripts and styles inside a page. They must be separate files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::contents::Contents;
use super::{chapter, frame, links, search, sources, worksheet};
use crate::course::Exercise;
use crate::page::files_below;

/// Files outside `src` that every page uses.
const SHARED: [(&str, &str); 3] = [
    ("raftlab.css", include_str!("../../../../../book/raftlab.css")),
    ("theme.js", include_str!("../../../../../book/theme.js")),
    ("search.js", include_str!("../../../../../book/search/search.js")),
];

/// Replaces the content of the folder `output` by the book. Returns the number of its pages.
pub(super) fn build(source: &Path, exercises: Vec<Exercise>, output: &Path) -> Result<usize> {
    let contents = Contents::read(&source.join("SUMMARY.md"))?;
    if output.is_dir() {
        fs::remove_dir_all(output).with_context(|| format!("empty {}", output.display()))?;
    }
    let mut pages = BTreeMap::new();
    let mut sections = Vec::new();
    for (index, entry) in contents.chapters().enumerate() {
        let file = source.join(&entry.file);
        let markdown = worksheet::with_worksheets(&sources::with_includes(&file)?, &file)?;
        let page = frame::page(&contents, index, &chapter::html(&markdown));
        sections.extend(search::sections(&frame::url_path(&entry.page()), &entry.title, &markdown));
        // The first chapter is also the start page.
        if index == 0 {
            pages.insert(output.join("index.html"), page.clone());
        }
        let page = pages.insert(output.join(entry.page()), page);
        ensure!(page.is_none(), "find {} only once in SUMMARY.md", entry.file.display());
    }
    for (path, text) in &pages {
        write(path, text.as_bytes())?;
    }
    sections.extend(exercises.into_iter().map(search::Section::from));
    write(&output.join(search::INDEX_FILE), search::index(&sections)?.as_bytes())?;
    for (name, text) in SHARED {
        write(&output.join(name), text.as_bytes())?;
    }
    let is_picture = |path: &PathBuf| path.extension().is_some_and(|it| it == "png" || it == "svg");
    for path in files_below(source)?.into_iter().filter(is_picture) {
        let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        write(&output.join(path.strip_prefix(source)?), &bytes)?;
    }
    links::check(output, &pages)?;
    Ok(pages.len())
}

fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
    }
    fs::write(path, bytes).with_context(|| format!("write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a book with this text on its only page. Returns that page.
    fn page_of(text: &str) -> Result<String> {
        let folder = tempfile::tempdir()?;
        let (source, output) = (folder.path().join("src"), folder.path().join("html"));
        write(&source.join("SUMMARY.md"), b"# Summary\n\n- [One](one.md)\n")?;
        write(&source.join("one.md"), text.as_bytes())?;
        build(&source, Vec::new(), &output)?;
        Ok(fs::read_to_string(output.join("one.html"))?)
    }

    #[test]
    fn a_book_with_working_links_is_built() {
        let page = page_of("# One\n\n[Here](#one)\n").expect("a page");
        assert!(page.contains("<a href=\"#one\">Here</a>"), "{page}");
    }

    #[test]
    fn the_error_names_a_broken_link() {
        let error = page_of("# One\n\n[There](two.html)\n").expect_err("it is broken");
        assert!(error.to_string().contains("two.html"), "{error}");
    }
}
