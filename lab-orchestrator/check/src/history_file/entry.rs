//! An entry of a history: the invocation or the completion of an operation.

use std::fmt;

use clojure_reader::edn::Edn;

/// The invocation or the completion of an operation.
#[derive(Clone, Debug)]
pub(crate) struct Entry<'a> {
    /// Line of the file, from 1.
    pub(crate) line: usize,
    /// The client, which has one operation at a time.
    pub(crate) process: String,
    pub(crate) entry_type: EntryType,
    /// The function, such as `read`.
    pub(crate) f: String,
    /// The key, if it has a field of its own.
    pub(crate) key: Option<Edn<'a>>,
    pub(crate) value: Edn<'a>,
    /// Its `:time`, or else its `:index`.
    pub(crate) time: Option<Edn<'a>>,
}

impl Entry<'_> {
    /// Refuses a word such as `NIL` or `“a”` in the key or the value. EDN reads it as a symbol, which
    /// differs from the value that was meant.
    pub(crate) fn refuse_bare_words(&self) -> Result<(), InputError> {
        // The other entries can have an error with names of classes in place of the value.
        let is_judged = matches!(self.entry_type, EntryType::Invoke | EntryType::Ok);
        match self.key.iter().chain([&self.value]).find_map(bare_word).filter(|_| is_judged) {
            Some(word) => Err(InputError::at(
                self.line,
                format!(
                    "`{word}` is no value; write `nil` in lower case, and texts in plain quotes"
                ),
            )),
            None => Ok(()),
        }
    }
}

fn bare_word<'a>(value: &'a Edn<'_>) -> Option<&'a str> {
    match value {
        Edn::Symbol(word) => Some(word),
        Edn::Vector(values) | Edn::List(values) => values.iter().find_map(bare_word),
        Edn::Set(values) => values.iter().find_map(bare_word),
        _ => None,
    }
}

/// The type of an entry: the progress of its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryType {
    /// The client sent the operation.
    Invoke,
    /// The operation happened.
    Ok,
    /// The operation did not happen and never will.
    Fail,
    /// The outcome is unknown: the operation may have happened, or it may happen later.
    Info,
}

impl EntryType {
    /// Returns the type with this name in Jepsen's histories, in any letter case.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let all = [
            ("invoke", Self::Invoke),
            ("ok", Self::Ok),
            ("fail", Self::Fail),
            ("info", Self::Info),
        ];
        all.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, found)| found)
    }
}

/// The reason why a file cannot be judged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputError {
    /// Line of the file, from 1.
    pub line: usize,
    /// The cause, as a fragment of a sentence.
    pub cause: String,
}

impl InputError {
    pub(crate) fn at(line: usize, cause: impl Into<String>) -> Self {
        Self { line, cause: cause.into() }
    }
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.cause)
    }
}

impl std::error::Error for InputError {}
