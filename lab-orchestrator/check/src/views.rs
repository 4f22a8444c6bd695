//! All reads of keys, each with the events of its request and of its answer, and all deletions.

use lab_protocol::{
    Call, Command, Event, KeyRange, Numbered, Outcome, ReadBack, TxnOp, TxnResult, WatchEvent,
    WatchEventKind,
};

use crate::Finding;
use crate::history::{History, Operation};
use crate::lineage::Lineage;
use crate::other_clients::{ClusterChanges, OtherClients};

/// The operations and read-backs of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyReads {
    pub(crate) history: History,
    lineage: Lineage,
    other_clients: OtherClients,
    /// Successful read-backs, with the events of the command and of the answer.
    read_backs: Vec<(u64, u64, ReadBack)>,
    /// The event of the last command to read all members back.
    read_back_asked: u64,
}

/// One read of a key or of a range of keys, with its result.
pub(crate) struct KeyRead<'a> {
    /// The events of the request and of the answer.
    pub(crate) invoked: u64,
    pub(crate) returned: u64,
    /// The range of keys that was read.
    pub(crate) keys: KeyRange,
    /// The existing keys of the range, with their values.
    pub(crate) rows: Vec<(&'a str, &'a str)>,
    /// The operation or read-back that received the answer.
    pub(crate) reader: Reader<'a>,
}

/// The reader of an answer.
#[derive(Clone, Copy)]
pub(crate) enum Reader<'a> {
    Operation(&'a Operation),
    ReadBack(&'a ReadBack),
}

impl Reader<'_> {
    pub(crate) fn describe(self) -> String {
        match self {
            Self::Operation(operation) => operation.describe(),
            Self::ReadBack(read) => format!("reading back {}", read.member),
        }
    }
}

impl KeyRead<'_> {
    pub(crate) fn evidence(&self) -> Vec<u64> {
        match self.reader {
            Reader::Operation(operation) => operation.evidence(),
            Reader::ReadBack(_) => vec![self.returned],
        }
    }

    pub(crate) fn value(&self, key: &str) -> Option<&str> {
        self.rows.iter().find(|(found, _)| *found == key).map(|(_, value)| *value)
    }
}

impl KeyReads {
    pub(crate) fn observe(&mut self, numbered: &Numbered) {
        self.history.observe(numbered);
        self.lineage.observe(numbered, &self.history);
        self.other_clients.observe(numbered);
        match &numbered.event {
            Event::RunStarted { .. } => self.read_backs.clear(),
            Event::Asked { command: Command::ReadBack, .. } => self.read_back_asked = numbered.seq,
            Event::ReadBack(read) if read.failed.is_empty() => {
                self.read_backs.push((self.read_back_asked, numbered.seq, read.as_ref().clone()));
            }
            _ => {}
        }
    }

    /// Returns the finding *unknown* if the run had more than one cluster: a restored cluster may
    /// lack the later writes of the old one.
    pub(crate) fn finding_for_several_clusters(&self) -> Option<Finding> {
        let why =
            "the run had several clusters, so writes of the first may be missing in the second";
        (!self.lineage.is_single_cluster()).then(|| Finding::unknown(why))
    }

    /// All reads of keys under a prefix.
    pub(crate) fn under(&self, prefix: &str) -> Vec<KeyRead<'_>> {
        let mut reads = Vec::new();
        for operation in self.history.iter() {
            add_reads(operation, prefix, &mut reads);
        }
        for (invoked, returned, read) in &self.read_backs {
            let rows = read.rows.iter().filter(|(key, ..)| key.starts_with(prefix));
            reads.push(KeyRead {
                invoked: *invoked,
                returned: *returned,
                // No character is higher than the one at the end, so the range contains all keys
                // under the prefix.
                keys: KeyRange { key: prefix.to_owned(), end: Some(format!("{prefix}\u{10ffff}")) },
                rows: rows.map(|(key, value, _)| (key.as_str(), value.as_str())).collect(),
                reader: Reader::ReadBack(read),
            });
        }
        reads
    }

    /// Changes of keys under a prefix that a client outside the lab may have made. A change does
    /// not count if the lab's clients may have made it: with an operation of unknown outcome, or by
    /// the end of a lease.
    pub(crate) fn changes_by_others(&self, prefix: &str) -> Vec<WatchEvent> {
        let seen = self.other_clients.all_changes();
        let changes = seen.by_others(&self.history);
        changes.filter(|change| change.row.key.starts_with(prefix)).cloned().collect()
    }

    /// Returns the last event at which a revision certainly did not exist yet: the start of a write
    /// that made a lower revision. Returns 0 if there is no such write.
    pub(crate) fn last_event_before(&self, revision: i64) -> u64 {
        let is_earlier = |write: &&Operation| write.made_revision().is_some_and(|at| at < revision);
        self.history.iter().filter(is_earlier).map(|write| write.invoked.seq).max().unwrap_or(0)
    }

    /// Returns whether a put that no answer explains wrote the key at a revision above `after` and
    /// up to `upto`.
    pub(crate) fn was_put_between(&self, key: &str, after: i64, upto: i64) -> bool {
        let seen = self.other_clients.all_changes();
        let mut changes = seen.changes().flat_map(|(_, _, changes)| changes);
        changes.any(|change| {
            change.kind == WatchEventKind::Put
                && change.row.key == key
                && (after + 1..=upto).contains(&change.row.mod_revision)
        })
    }

    /// The first hidden revision: another client may have made it, because no answer names it and
    /// the lab's watch did not receive it.
    pub(crate) fn first_hidden(&self) -> Option<i64> {
        let answers = self.history.iter().filter_map(Operation::revision);
        let reads = self.read_backs.iter().map(|(_, _, read)| read.revision);
        let last = answers.chain(reads).max()?;
        let seen: ClusterChanges = self.other_clients.all_changes();
        // Revision 2 is the first one that a write can make in a new cluster.
        seen.first_hidden(&self.history, 2, last)
    }

    /// Ranges that may have been deleted and have keys under a prefix, each with the event that
    /// invoked the deletion.
    pub(crate) fn deleted_under(&self, prefix: &str) -> Vec<(KeyRange, u64)> {
        let mut deleted = Vec::new();
        for operation in self.history.iter().filter(|operation| operation.may_have_happened()) {
            let mut add = |keys: &KeyRange| {
                let contains_prefix = keys.end.is_some() && keys.contains(prefix);
                if contains_prefix || keys.key.starts_with(prefix) {
                    deleted.push((keys.clone(), operation.invoked.seq));
                }
            };
            match &operation.call {
                Call::Delete { key } => add(&KeyRange::one(key)),
                Call::Txn { then, otherwise, .. } => {
                    for op in then.iter().chain(otherwise) {
                        if let TxnOp::Delete { keys } = op {
                            add(keys);
                        }
                    }
                }
                Call::Put { .. }
                | Call::Get { .. }
                | Call::LeaseGrant { .. }
                | Call::LeaseTimeToLive { .. }
                | Call::LeaseKeepAlive { .. }
                | Call::LeaseRevoke { .. }
                | Call::Compact { .. } => {}
            }
        }
        deleted
    }
}

fn add_reads<'a>(operation: &'a Operation, prefix: &str, reads: &mut Vec<KeyRead<'a>>) {
    let Some((returned, outcome)) = &operation.returned else { return };
    let (invoked, returned, reader) =
        (operation.invoked.seq, returned.seq, Reader::Operation(operation));
    match (&operation.call, outcome) {
        (Call::Get { key, serializable: false }, Outcome::Ok(answer))
            if key.starts_with(prefix) =>
        {
            let rows = answer.value.iter().map(|(value, _)| (key.as_str(), value.as_str()));
            reads.push(KeyRead {
                invoked,
                returned,
                keys: KeyRange::one(key),
                rows: rows.collect(),
                reader,
            });
        }
        (Call::Txn { then, otherwise, .. }, Outcome::Txn(answer)) => {
            let ops = if answer.succeeded { then } else { otherwise };
            for (op, result) in ops.iter().zip(&answer.results) {
                let (TxnOp::Range { keys }, TxnResult::Range(rows)) = (op, result) else {
                    continue;
                };
                if keys.key.starts_with(prefix) {
                    let rows = rows.iter().map(|row| (row.key.as_str(), row.value.as_str()));
                    reads.push(KeyRead {
                        invoked,
                        returned,
                        keys: keys.clone(),
                        rows: rows.collect(),
                        reader,
                    });
                }
            }
        }
        _ => {}
    }
}
