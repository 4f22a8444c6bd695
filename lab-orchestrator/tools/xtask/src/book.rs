//! `cargo book`: builds the book into the page that the lab serves.

mod chapter;
mod contents;
mod frame;
mod links;
mod pages;
mod search;
mod sources;
mod worksheet;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

use crate::command::say;
use crate::page::write_changed;
use crate::{course, places};

/// Builds the book, checks its links, and puts it where `raft-lab` embeds it.
///
/// Unchanged files are not written, so that the lab is not rebuilt.
pub(crate) fn build() -> Result<()> {
    let built = places::target().join("book");
    let pages = pages::build(&places::root().join("book/src"), course::exercises()?, &built);
    let pages = pages.context("build the book")?;
    mirror(&built, &places::page().join("book"))?;
    say(&format!("book: {pages} pages, and all links work; `raft-lab` serves it under /book"));
    Ok(())
}

/// Makes `copy` an exact copy of `source`.
fn mirror(source: &Path, copy: &Path) -> Result<()> {
    fs::create_dir_all(copy).with_context(|| format!("create {}", copy.display()))?;
    let names = |folder: &Path| -> Result<Vec<_>> {
        let entries = fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))?;
        Ok(entries.filter_map(|entry| Some(entry.ok()?.file_name())).collect())
    };
    let names_in_source = names(source)?;
    for name in names(copy)?.iter().filter(|name| !names_in_source.contains(name)) {
        let stale = copy.join(name);
        let removed =
            if stale.is_dir() { fs::remove_dir_all(&stale) } else { fs::remove_file(&stale) };
        removed.with_context(|| format!("remove {}", stale.display()))?;
    }
    for name in names_in_source {
        let (from, to) = (source.join(&name), copy.join(&name));
        if from.is_dir() {
            mirror(&from, &to)?;
        } else {
            let bytes = fs::read(&from).with_context(|| format!("read {}", from.display()))?;
            write_changed(&to, &bytes)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_has_exactly_the_files_of_the_source() {
        let folder = tempfile::tempdir().expect("a folder");
        let (source, copy) = (folder.path().join("a"), folder.path().join("b"));
        fs::create_dir_all(source.join("deep")).expect("made");
        fs::create_dir_all(copy.join("stale")).expect("made");
        fs::write(source.join("deep/x.html"), "x").expect("written");
        mirror(&source, &copy).expect("mirrored");
        assert_eq!(fs::read_to_string(copy.join("deep/x.html")).expect("there"), "x");
        assert!(!copy.join("stale").exists());
    }
}
