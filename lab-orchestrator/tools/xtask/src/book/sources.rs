//! Reads the chapters, with the files that they include.
//!
//! Error texts complete the sentence "failed to …".

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

/// Reads a chapter, and replaces each `{{#include FILE}}` by the content of the file.
/// `{{#include FILE:FIRST:LAST}}` includes only these lines, counted from 1. Each number can be
/// left out.
pub(super) fn with_includes(chapter: &Path) -> Result<String> {
    const OPEN: &str = "{{#include ";
    const CLOSE: &str = "}}";
    let read =
        |path: &Path| fs::read_to_string(path).with_context(|| format!("read {}", path.display()));
    let text = read(chapter)?;
    let mut parts = text.split(OPEN);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (what, rest) = part
            .split_once(CLOSE)
            .with_context(|| format!("find the end of an include in {}", chapter.display()))?;
        let mut words = what.trim().split(':');
        let path = chapter.with_file_name(words.next().unwrap_or_default());
        let included =
            read(&path).with_context(|| format!("include it in {}", chapter.display()))?;
        let mut next_number = |default: usize| match words.next() {
            None | Some("") => Ok(default),
            Some(number) => number
                .parse()
                .with_context(|| format!("find lines of {} in `{what}`", path.display())),
        };
        let (first, last) = (next_number(1)?, next_number(usize::MAX)?);
        let lines = included.lines().take(last).skip(first.saturating_sub(1));
        out.push_str(&lines.collect::<Vec<_>>().join("\n"));
        out.push_str(rest);
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_file_or_some_of_its_lines_are_included() {
        let folder = tempfile::tempdir().expect("a folder");
        let chapter = folder.path().join("a.md");
        fs::write(folder.path().join("x.toml"), "1\n2\n3\n4\n").expect("written");
        for (include, expected) in [
            ("x.toml", "1\n2\n3\n4"),
            ("x.toml:3:", "3\n4"),
            ("x.toml:2:3", "2\n3"),
            ("x.toml::2", "1\n2"),
        ] {
            fs::write(&chapter, format!("a {{{{#include {include}}}}} b")).expect("written");
            assert_eq!(with_includes(&chapter).expect(include), format!("a {expected} b"));
        }
        for include in ["y.toml", "x.toml:one:"] {
            fs::write(&chapter, format!("{{{{#include {include}}}}}")).expect("written");
            assert!(with_includes(&chapter).is_err(), "{include}");
        }
    }
}
