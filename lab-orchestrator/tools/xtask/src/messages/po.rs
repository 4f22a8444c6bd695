//! Reads and writes the part of gettext's PO format that the page needs: `msgid`, `msgstr` and
//! comments. Plural forms and contexts are refused.
//!
//! Translators edit these files by hand, so the crate `polib` does not fit. Its errors name no line,
//! and it misreads a space after the closing quote and two entries without an empty line between.

use anyhow::{Context as _, Result, bail};
use serde_json::json;

/// The first entry of each file. It tells editors of PO files the encoding.
const HEADER: &str = "msgid \"\"\nmsgstr \"Content-Type: text/plain; charset=UTF-8\\n\"\n";

/// An English text and its translation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// The file that contains the text. It is written as a comment, and not read.
    pub(super) source: String,
    pub(super) english: String,
    /// Empty if the text is not translated yet.
    pub(super) translation: String,
    /// The text before it was reworded, and its translation. They are written as a comment.
    pub(super) earlier: Option<(String, String)>,
}

/// The beginning of the comments with an earlier text and its translation.
const EARLIER: &str = "# earlier ";

/// Returns the earlier entries in the comments of a file.
pub(super) fn parse_earlier(text: &str) -> Result<Vec<Entry>> {
    parse(
        &text.lines().filter_map(|line| line.strip_prefix(EARLIER)).collect::<Vec<_>>().join("\n"),
    )
}

/// Returns the entries of a file, without its header.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut is_translation = true;
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (keyword, quoted) = line.split_at(line.find('"').unwrap_or(line.len()));
        match (keyword.trim(), is_translation) {
            ("msgid", true) => {
                entries.push(Entry::default());
                is_translation = false;
            }
            ("msgstr", false) => is_translation = true,
            ("", _) => {}
            (other, true) => bail!("line {number}: expected `msgid`, found `{other}`"),
            (other, false) => bail!("line {number}: expected `msgstr`, found `{other}`"),
        }
        let part: String = serde_json::from_str(quoted).ok().with_context(|| {
            format!("line {number}: expected one text in quotes; write a quote in it as \\\"")
        })?;
        let entry = entries.last_mut().with_context(|| format!("line {number}: no `msgid`"))?;
        *(if is_translation { &mut entry.translation } else { &mut entry.english }) += &part;
    }
    entries.retain(|entry| !entry.english.is_empty());
    Ok(entries)
}

/// Returns the text of a file.
pub(super) fn write(entries: impl Iterator<Item = Entry>) -> String {
    let lines = |prefix: &str, (english, translation): (String, String)| {
        format!("{prefix}msgid {}\n{prefix}msgstr {}\n", json!(english), json!(translation))
    };
    entries.fold(HEADER.to_owned(), |text, Entry { source, english, translation, earlier }| {
        let earlier = earlier.map(|pair| lines(EARLIER, pair)).unwrap_or_default();
        text + &format!("\n{earlier}#: {source}\n{}", lines("", (english, translation)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_file_and_wrapped_lines_are_read() {
        let entry =
            Entry { english: "a \"b\"\n".into(), translation: "ä\\".into(), ..Entry::default() };
        assert_eq!(parse(&write([entry.clone()].into_iter())).unwrap(), [entry]);
        let wrapped = parse("msgid \"\"\n\"a \"\n\"b\"\nmsgstr \"c\"\n\"d\"").unwrap();
        assert_eq!((&*wrapped[0].english, &*wrapped[0].translation), ("a b", "cd"));
    }

    #[test]
    fn line_ends_and_spaces_change_nothing() {
        let clean = parse("msgid \"a\"\nmsgstr \"b\"\n\nmsgid \"c\"\nmsgstr \"d\"\n").unwrap();
        let edited =
            parse("msgid \"a\" \r\n  msgstr \"b\"\r\nmsgid  \"c\"\r\nmsgstr \"d\"").unwrap();
        assert_eq!((clean.len(), edited), (2, clean));
    }

    #[test]
    fn an_error_names_its_line() {
        for text in
            ["msgid \"a\"\nmsgid_plural \"b\"", "msgid \"a\"\nmsgstr \"a \"b\"\"", "\n\"a\""]
        {
            assert!(parse(text).unwrap_err().to_string().starts_with("line 2: "), "{text}");
        }
    }
}
