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
    /// Returns the type with this name in Jepsen's histories.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "invoke" => Self::Invoke,
            "ok" => Self::Ok,
            "fail" => Self::Fail,
            "info" => Self::Info,
            _ => return None,
        })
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
