//! Makes the book's tables of stops and warnings, and compares the table with the sources.
//!
//! `UPDATE=1 cargo test -p node-core reference` writes the book's tables again.

use std::fs;
use std::path::{Path, PathBuf};

use super::entry::{Entry, Outcome};
use super::table::Problem;

/// The folders of the member's sources, below `node`.
const SOURCES: [&str; 6] =
    ["src", "core/src", "service/src", "tls/src", "protocol/src/identity", "restore/src"];

fn node_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the exit code as the book shows it. A warning has none.
fn exit_code(entry: &Entry) -> Option<u8> {
    let goes_on = matches!(entry.outcome, Outcome::Warn | Outcome::Error);
    (!goes_on).then(|| entry.outcome.exit_code(Some(65)))
}

/// Marks each flag outside a command as code.
fn as_book(text: &str) -> String {
    let mut is_code = false;
    let words = text.split(' ').map(|word| {
        let flag = word.trim_end_matches(['.', ',']);
        let is_bare_flag = !is_code && flag.starts_with("--");
        is_code ^= word.matches('`').count() % 2 == 1;
        if is_bare_flag { word.replace(flag, &format!("`{flag}`")) } else { word.to_owned() }
    });
    Vec::from_iter(words).join(" ")
}

fn row(entry: &Entry) -> String {
    let messages = Vec::from_iter(entry.says.iter().map(|text| format!("`{text}`"))).join(", ");
    let link = entry.see.map(|page| format!(" [More]({page})")).unwrap_or_default();
    let code = exit_code(entry).map(|code| format!(" {code} |")).unwrap_or_default();
    format!("| {messages} | {} | {}{link} |{code}\n", as_book(entry.cause), as_book(entry.next))
}

#[test]
fn the_book_has_the_present_tables() {
    let entries = Problem::ALL.iter().map(|problem| problem.entry());
    let (stops, warnings): (Vec<_>, Vec<_>) = entries.partition(|entry| exit_code(entry).is_some());
    let path = node_folder().join("../book/src/troubleshooting.md");
    for (name, head, entries) in [
        ("stops", "| message | cause | what to do | exit code |\n|---|---|---|---|", stops),
        ("warnings", "| message | cause | what to do |\n|---|---|---|", warnings),
    ] {
        let text = fs::read_to_string(&path).unwrap();
        let start = format!("<!-- generated: {name} -->");
        let (before, rest) = text.split_once(&start).unwrap();
        let after = &rest[rest.find("<!-- end -->").unwrap()..];
        let rows: String = entries.iter().map(row).collect();
        let expected = format!("{before}{start}\n\n{head}\n{rows}\n{after}");
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, &expected).unwrap();
        }
        assert!(fs::read_to_string(&path).unwrap() == expected, "run this test with UPDATE=1");
    }
}

/// Returns each source file with its text, except the table and this file. Continued lines are joined.
fn sources() -> Vec<(PathBuf, String)> {
    let mut paths = Vec::from(SOURCES.map(|folder| node_folder().join(folder)));
    let mut files = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if !path.ends_with("problem/table.rs") && !path.ends_with("reference_tests.rs") {
            let text = fs::read_to_string(&path).unwrap();
            files.push((path, text.split("\\\n").map(str::trim_start).collect()));
        }
    }
    files
}

#[test]
fn each_kind_is_used_and_each_of_its_messages_exists() {
    let code: String = sources().into_iter().map(|(_, text)| text).collect();
    let without_spaces: String = code.split_whitespace().collect();
    for problem in Problem::ALL {
        let is_logged = without_spaces.contains(&format!("warning!({problem:?}"));
        assert!(is_logged || code.contains(&format!("Problem::{problem:?}")), "{problem:?}");
        // The first message of a warning comes from the table, and those of files from the system.
        let is_of_system = |text: &&&str| text.starts_with(char::is_uppercase);
        let messages = problem.entry().says.iter().skip(usize::from(is_logged));
        for part in messages.filter(|text| !is_of_system(text)).flat_map(|text| text.split('…')) {
            assert!(code.contains(part.trim()), "{problem:?}: no source has `{part}`");
        }
    }
}

#[test]
fn no_warning_is_logged_past_the_table() {
    let logs_directly = |text: &str| ["warn!(", "error!("].iter().any(|call| text.contains(call));
    let files = sources().into_iter().filter(|(_, text)| logs_directly(text));
    let files: Vec<PathBuf> = files.map(|(path, _)| path).collect();
    assert!(files.is_empty(), "add a kind to `Problem`, and use `warning!` in {files:#?}");
}

#[test]
fn the_advice_is_short_and_in_whole_sentences() {
    for text in Problem::ALL.iter().flat_map(|kind| [kind.entry().cause, kind.entry().next]) {
        assert!(text.split_whitespace().count() < 40 && text.ends_with('.'), "{text}");
    }
}
