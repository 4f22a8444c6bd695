//! Histories in the log of a Jepsen or Maelstrom test, and in their `history.txt`.
//!
//! ```text
//! INFO  jepsen.util - 0  :invoke  :write  3
//! INFO  [jepsen worker 0] jepsen.print: 0  :ok  :write  3
//! 1  :invoke  :read  nil
//! ```
//!
//! All other lines of the log are skipped.

use clojure_reader::edn::Edn;

use crate::history_file::edn::{Forms, function_name, is_nemesis, read_type};
use crate::history_file::entry::{Entry, EntryType, InputError};
use crate::history_file::text::plain_edn;

/// Returns whether the text is a log with a history.
pub(crate) fn is_log(text: &str) -> bool {
    text.lines().any(|line| operation(line).is_some())
}

/// Returns the operations in plain EDN, each in its line. All other lines become empty.
pub(crate) fn operations(text: &str) -> Result<String, InputError> {
    check_one_test(text)?;
    let plain = |(number, line)| Ok(plain_edn(operation(line).unwrap_or_default(), number)? + "\n");
    (1..).zip(text.lines()).map(plain).collect()
}

/// Refuses a console with the operations of several tests, because each begins with an empty database.
fn check_one_test(text: &str) -> Result<(), InputError> {
    let mut lines = (1..).zip(text.lines()).skip_while(|(_, line)| operation(line).is_none());
    let begins_test = |line: &str| line.contains("jepsen.core") && line.contains("Running test");
    match lines.find(|(_, line)| begins_test(line)) {
        Some((number, _)) if lines.any(|(_, line)| operation(line).is_some()) => {
            Err(InputError::at(
                number,
                "another test begins here; split the file, or judge the history.edn of each test",
            ))
        }
        _ => Ok(()),
    }
}

/// Reads the entries of all clients.
pub(crate) fn entries(text: &str) -> Result<Vec<Entry<'_>>, InputError> {
    let mut entries = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        if let Some(operation) = operation(line) {
            entries.push(entry(number, operation)?);
        }
    }
    Ok(entries)
}

/// Returns the part of a line that begins with a client.
fn operation(line: &str) -> Option<&str> {
    if line.trim_start().starts_with(['{', '[', '(', ';']) {
        return None;
    }
    // The logger has had both names.
    let logged = ["jepsen.util", "jepsen.print"].iter().find_map(|logger| line.split_once(logger));
    let rest = logged.map_or(line, |(_, rest)| rest).trim_start().trim_start_matches(['-', ':']);
    let mut words = rest.split_whitespace();
    let process = words.next()?;
    let entry_type = words.next()?.strip_prefix(':')?;
    if process.parse::<i64>().is_err() {
        // A client with a name must be refused, not skipped. `:type :invoke` is part of a printed map.
        let is_client = EntryType::named(entry_type) == Some(EntryType::Invoke)
            && process != "type"
            && !is_nemesis(process);
        return (is_client && words.next()?.starts_with(':')).then_some(rest);
    }
    (logged.is_some() || EntryType::named(entry_type).is_some()).then_some(rest)
}

fn entry(line: usize, text: &str) -> Result<Entry<'_>, InputError> {
    let mut forms = Forms::new(text, line);
    let mut next = |what: &str| {
        forms.read()?.map(|(_, value)| value).ok_or_else(|| {
            InputError::at(line, format!("the line ends before the {what} of the operation"))
        })
    };
    let Edn::Int(process) = next("client")? else {
        return Err(InputError::at(line, "the client is not a number"));
    };
    let entry_type = read_type(line, &next("type")?)?;
    let f = function_name(line, &next("function")?)?;
    let value = next("value")?;
    Ok(Entry { line, process: process.to_string(), entry_type, f, key: None, value, time: None })
}
