//! The command `s` of `sed`, with a basic regular expression and a replacement of plain text.

use regex_lite::RegexBuilder;

use crate::terminal::filter::{PATTERN_BYTES, extended};
use crate::terminal::output::OUTPUT_BYTES;

pub(crate) const USAGE: &str =
    "write `sed -i 's|OLD|NEW|' FILE`, with plain text as NEW, for a text of at most 64 KiB";

/// Applies a script such as `s|old|new|g` to each line. `None` if [`USAGE`] is not followed.
pub(crate) fn substitute(script: &str, text: &str) -> Option<String> {
    let script = script.strip_prefix('s')?;
    let parts: Vec<_> = script.split(script.chars().next()?).collect();
    let ["", old, new, flags @ ("" | "g")] = parts[..] else { return None };
    if new.contains(['&', '\\']) || text.len() > OUTPUT_BYTES {
        return None;
    }
    let pattern = RegexBuilder::new(&extended(old)).size_limit(PATTERN_BYTES).build().ok()?;
    let mut changed = String::new();
    for line in text.lines() {
        let mut end = 0;
        for found in pattern.find_iter(line).take(if flags == "g" { usize::MAX } else { 1 }) {
            changed.extend([&line[end..found.start()], new]);
            end = found.end();
            if changed.len() > OUTPUT_BYTES {
                return None;
            }
        }
        changed.extend([&line[end..], "\n"]);
    }
    Some(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_changed_as_by_sed() {
        for (script, expected) in [
            ("s|/a|/b|", Some("/b /a\n/b-c\n")),
            ("s#/a#$0#g", Some("$0 $0\n$0-c\n")),
            ("s/a$//", Some("/a /\n/a-c\n")),
            ("s/a/&&/", None),
            ("s/a/b/w file", None),
            ("s/[/b/", None),
            ("1d", None),
        ] {
            assert_eq!(substitute(script, "/a /a\n/a-c\n").as_deref(), expected, "{script}");
        }
    }
}
