//! Builds operations from pairs of entries, and separates keys from values.

use std::collections::HashMap;

use clojure_reader::edn::Edn;

use crate::history_file::entry::{Entry, EntryType, InputError};

/// The key of all operations if the history has only one object.
static NO_KEY: Edn<'static> = Edn::Nil;

/// An operation of a client.
#[derive(Clone, Debug)]
pub(crate) struct Operation<'a> {
    /// The function, such as `read`.
    pub(crate) f: &'a str,
    /// The key; [`Edn::Nil`] if the history has only one object.
    pub(crate) key: &'a Edn<'a>,
    /// The argument: the value of the invocation, without the key.
    pub(crate) argument: &'a Edn<'a>,
    pub(crate) end: End<'a>,
    /// Position of the invocation among all entries.
    pub(crate) from: usize,
    /// Position of the completion if the operation succeeded; otherwise `usize::MAX`.
    pub(crate) until: usize,
    invocation: &'a Entry<'a>,
    completion: Option<&'a Entry<'a>>,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum End<'a> {
    /// The operation happened, and its completion has this value.
    Ok(&'a Edn<'a>),
    /// The operation did not happen and never will.
    Fail,
    /// The operation may have happened, or it may happen later.
    Unknown,
}

/// The kind of objects that the operations read and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Registers,
    /// Each value is `[version value]`, as in Jepsen's test of etcd.
    VersionedRegisters,
    Locks,
    Sets,
    Lists,
}

/// All operations, in the order of their invocation.
#[derive(Debug)]
pub(crate) struct Operations<'a> {
    pub(crate) kind: Kind,
    pub(crate) all: Vec<Operation<'a>>,
}

impl<'a> Operations<'a> {
    pub(crate) fn of(entries: &'a [Entry<'a>]) -> Result<Self, InputError> {
        let pairs = pairs(entries)?;
        let invocations = || pairs.iter().map(|(position, _)| &entries[*position]);
        let has = |f| invocations().any(|entry| entry.f == f);
        // An invocation does not know its version yet.
        let lacks_version = |value| matches!(pair(value), Some([Edn::Nil, _]));
        let has_versions = invocations().all(|it| lacks_version(&it.value));
        let has_keys_and_versions =
            invocations().all(|it| pair(&it.value).is_some_and(|[_, it]| lacks_version(it)));
        let kind = match (has("txn"), has("add")) {
            (true, _) => Kind::Lists,
            (false, true) => Kind::Sets,
            _ if has("acquire") || has("release") => Kind::Locks,
            _ if (has("read") || has("write")) && (has_versions || has_keys_and_versions) => {
                Kind::VersionedRegisters
            }
            (false, false) => Kind::Registers,
        };
        // Jepsen's `independent` tests have the key in the value: `[key value]`.
        let key_in_value = match kind {
            Kind::Lists => false,
            Kind::VersionedRegisters => !has_versions,
            Kind::Registers => {
                invocations().any(has_key_in_value) || reads_a_key_alone(invocations())
            }
            Kind::Locks | Kind::Sets => invocations().any(has_key_in_value),
        };
        let key_and_value = |entry: &'a Entry<'a>| match (&entry.key, &entry.value) {
            (Some(key), value) => Ok((key, value)),
            (None, Edn::Vector(pair)) if key_in_value && pair.len() == 2 => {
                Ok((&pair[0], &pair[1]))
            }
            (None, value) if key_in_value => {
                let cause = format!("expected [key value] as in the other entries, found {value}");
                Err(InputError::at(entry.line, cause))
            }
            (None, value) => Ok((&NO_KEY, value)),
        };
        let mut all = Vec::new();
        for (from, to) in pairs {
            let invocation = &entries[from];
            let completion = to.map(|position| &entries[position]);
            let (key, argument) = key_and_value(invocation)?;
            let end = match completion {
                Some(entry) if entry.entry_type == EntryType::Ok => {
                    let (last_key, value) = key_and_value(entry)?;
                    if last_key != key && *last_key != NO_KEY {
                        let cause = format!(
                            "the operation of line {} has the key {key}, but ends with {last_key}",
                            invocation.line
                        );
                        return Err(InputError::at(entry.line, cause));
                    }
                    End::Ok(value)
                }
                Some(entry) if entry.entry_type == EntryType::Fail => End::Fail,
                _ => End::Unknown,
            };
            let until =
                if let (End::Ok(_), Some(position)) = (end, to) { position } else { usize::MAX };
            all.push(Operation {
                f: &invocation.f,
                key,
                argument,
                end,
                from,
                until,
                invocation,
                completion,
            });
        }
        Ok(Self { kind, all })
    }
}

/// Returns the parts of a vector of two values.
pub(crate) fn pair<'a>(value: &'a Edn<'a>) -> Option<&'a [Edn<'a>; 2]> {
    if let Edn::Vector(parts) = value { parts[..].try_into().ok() } else { None }
}

/// Returns the positions of the invocation and the completion of each operation.
///
/// A client can begin an operation although its previous one has no completion. The outcome of the
/// previous one is then unknown.
fn pairs(entries: &[Entry<'_>]) -> Result<Vec<(usize, Option<usize>)>, InputError> {
    let mut pairs: Vec<(usize, Option<usize>)> = Vec::new();
    let mut open: HashMap<&str, usize> = HashMap::new();
    for (position, entry) in entries.iter().enumerate() {
        if entry.entry_type == EntryType::Invoke {
            open.insert(&entry.process, pairs.len());
            pairs.push((position, None));
            continue;
        }
        let Some(operation) = open.remove(&*entry.process) else {
            let cause =
                format!("client {} has no open operation that could end here", entry.process);
            return Err(InputError::at(entry.line, cause));
        };
        let invocation = &entries[pairs[operation].0];
        if invocation.f != entry.f {
            let cause = format!(
                "client {} invoked `:{}` in line {}, but `:{}` ends here",
                entry.process, invocation.f, invocation.line, entry.f
            );
            return Err(InputError::at(entry.line, cause));
        }
        pairs[operation].1 = Some(position);
    }
    Ok(pairs)
}

/// Returns whether the invocation shows that the key is in the value: `:read [k nil]` or
/// `:cas [k [old new]]`.
fn has_key_in_value(entry: &Entry<'_>) -> bool {
    let Edn::Vector(pair) = &entry.value else { return false };
    match entry.f.as_str() {
        // A key alone is refused later, instead of making one object of all keys.
        "read" | "get" | "acquire" | "release" => {
            matches!(&pair[..], [_, Edn::Nil] | [Edn::Key(_)])
        }
        "cas" => matches!(&pair[..], [_, Edn::Vector(_)]),
        _ => false,
    }
}

/// Returns whether a read has `[key]` beside writes of `[key value]`. Such a read is refused later.
fn reads_a_key_alone<'a>(mut invocations: impl Iterator<Item = &'a Entry<'a>> + Clone) -> bool {
    let is_read = |entry: &Entry<'_>| matches!(entry.f.as_str(), "read" | "get");
    let has_one_part =
        |entry: &Entry<'_>| matches!(&entry.value, Edn::Vector(parts) if parts.len() == 1);
    invocations.clone().any(|entry| is_read(entry) && has_one_part(entry))
        && invocations.all(|entry| is_read(entry) || pair(&entry.value).is_some())
}

impl Operation<'_> {
    /// Returns the lines of its entries.
    pub(crate) fn lines(&self) -> impl Iterator<Item = usize> {
        std::iter::once(self.invocation.line).chain(self.completion.map(|entry| entry.line))
    }

    /// Describes the operation: `:write 3 by client 2 (lines 4 and 7)`.
    pub(crate) fn describe(&self) -> String {
        let shown = match (self.end, self.completion) {
            (End::Ok(_), Some(entry)) => &entry.value,
            _ => &self.invocation.value,
        };
        let Entry { f, process, line, key, .. } = self.invocation;
        let of_key = key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default();
        let lines = match self.completion {
            Some(end) => format!("lines {line} and {}", end.line),
            None => format!("line {line}"),
        };
        format!(":{f} {}{of_key} by client {process} ({lines})", shortened(&shown.to_string()))
    }

    /// Returns an error with the line of the invocation.
    pub(crate) fn input_error(&self, cause: impl Into<String>) -> InputError {
        InputError::at(self.invocation.line, cause)
    }

    /// Returns an error with the line of the completion.
    pub(crate) fn completion_error(&self, cause: impl Into<String>) -> InputError {
        InputError::at(self.completion.unwrap_or(self.invocation).line, cause)
    }
}

/// Keeps the beginning and the end of a long value.
pub(crate) fn shortened(text: &str) -> String {
    const KEPT: usize = 30;
    let count = text.chars().count();
    if count <= 2 * KEPT + 1 {
        return text.to_owned();
    }
    let start: String = text.chars().take(KEPT).collect();
    let end: String = text.chars().skip(count - KEPT).collect();
    format!("{start}…{end}")
}
