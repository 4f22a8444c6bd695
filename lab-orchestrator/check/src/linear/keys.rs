//! Gives each key of a run a number, in ascending order of the names.

use std::collections::HashMap;
use std::ops::Range;

use lab_protocol::{Call, KeyRange, TxnOp, TxnResult};

use super::run::Run;
use crate::history::Operation;

/// All keys that a run names. A key's number is its position in ascending order.
pub(crate) struct Keys<'a> {
    names: Vec<&'a str>,
    numbers: HashMap<&'a str, usize>,
    /// The number of each operation's single key, if it has one. Kept because looking up the name
    /// again would be the most expensive step of the check.
    single_key: Vec<Option<usize>>,
}

impl<'a> Keys<'a> {
    pub(crate) fn of(run: Run<'a>) -> Self {
        let mut names: Vec<&'a str> = Vec::new();
        let mut numbers: HashMap<&'a str, usize> = HashMap::new();
        let mut number_of = |key: &'a str| {
            *numbers.entry(key).or_insert_with(|| {
                names.push(key);
                names.len() - 1
            })
        };
        let mut single_key = Vec::with_capacity(run.operations().len());
        for operation in run.operations() {
            single_key.push(operation.call.key().map(&mut number_of));
            visit_keys(operation, |key| _ = number_of(key));
        }
        for (_, read) in run.read_backs {
            read.rows.iter().for_each(|(key, _, _)| _ = number_of(key));
        }
        run.beginning_rows().for_each(|(key, _, _)| _ = number_of(key));
        // The numbers so far follow the order of appearance; renumber by name.
        let by_appearance = names.clone();
        names.sort_unstable();
        for (number, name) in names.iter().enumerate() {
            numbers.insert(name, number);
        }
        let by_name: Vec<usize> = by_appearance.iter().map(|name| numbers[name]).collect();
        single_key.iter_mut().flatten().for_each(|number| *number = by_name[*number]);
        Self { names, numbers, single_key }
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn name(&self, number: usize) -> &'a str {
        self.names[number]
    }

    /// The number of a key.
    ///
    /// # Panics
    /// If the run does not name the key.
    pub(crate) fn number(&self, key: &str) -> usize {
        self.numbers[key]
    }

    /// The number of a key, if the run names it.
    pub(crate) fn find(&self, key: &str) -> Option<usize> {
        self.numbers.get(key).copied()
    }

    /// The number of the single key that an operation is about. `operation` is its position in the
    /// order of invocation.
    ///
    /// # Panics
    /// If the operation is not about a single key.
    pub(crate) fn single_key(&self, operation: usize) -> usize {
        self.single_key[operation].expect("puts, reads and deletions are about one key")
    }

    /// The numbers of all known keys in a range.
    pub(crate) fn within(&self, range: &KeyRange) -> Range<usize> {
        match &range.end {
            None => self.numbers.get(range.key.as_str()).map_or(0..0, |&number| number..number + 1),
            Some(end) => {
                let first = self.numbers.get(range.key.as_str()).copied().unwrap_or_else(|| {
                    self.names.partition_point(|name| *name < range.key.as_str())
                });
                if end == "\0" {
                    return first..self.names.len();
                }
                // Most ranges are short: look at the next 1, 2, 4, … keys before the binary search.
                let rest = &self.names[first..];
                let mut reach = 1;
                while rest.get(reach).is_some_and(|name| *name < end.as_str()) {
                    reach *= 2;
                }
                let nearby = &rest[..reach.min(rest.len())];
                first..first + nearby.partition_point(|name| *name < end.as_str())
            }
        }
    }
}

/// Calls `visit` for every key in the call and the answer of a transaction, except the bounds of
/// ranges.
fn visit_keys<'a>(operation: &'a Operation, mut visit: impl FnMut(&'a str)) {
    match &operation.call {
        Call::Txn { compare, then, otherwise } => {
            compare.iter().for_each(|compare| visit(&compare.key));
            for op in then.iter().chain(otherwise) {
                match op {
                    TxnOp::Put { key, .. } => visit(key),
                    TxnOp::Range { keys } | TxnOp::Delete { keys } => {
                        if keys.end.is_none() {
                            visit(&keys.key);
                        }
                    }
                }
            }
        }
        Call::Put { .. }
        | Call::Get { .. }
        | Call::Delete { .. }
        | Call::LeaseGrant { .. }
        | Call::LeaseTimeToLive { .. }
        | Call::LeaseKeepAlive { .. }
        | Call::LeaseRevoke { .. }
        | Call::Compact { .. } => {}
    }
    for result in operation.txn_answer().iter().flat_map(|answer| &answer.results) {
        match result {
            TxnResult::Range(rows) => rows.iter().for_each(|row| visit(&row.key)),
            TxnResult::Put | TxnResult::Deleted(_) => {}
        }
    }
}
