//! The changes of each revision. They come from the ordered writes. If the maker of a revision is
//! not known, they come from the events that watches received, provided that some operation can
//! explain them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use lab_protocol::{Call, KeyRange, TxnOp, TxnResult, WatchEventKind, WatchId};

use super::received::ReceivedEvent;
use super::rows::{KeyState, Rows, StoredRow, is_plausible};
use crate::linear::{Order, Source, is_unknown_write};

/// All revisions with known changes, ascending.
#[derive(Default)]
pub(super) struct KnownChanges<'a> {
    revisions: Vec<RevisionChanges<'a>>,
    /// Whether the operations have a valid order. Without one, no revision is known.
    pub(super) is_known: bool,
}

/// The changes of one revision.
pub(super) struct RevisionChanges<'a> {
    pub(super) revision: i64,
    pub(super) by: KnownFrom,
    pub(super) changes: Vec<Change<'a>>,
    /// The reason why no operation could have made the received changes, and the position of the
    /// operation that contradicts them.
    pub(super) unexplained: Option<(String, Option<usize>)>,
}

/// The source of the knowledge about a revision.
#[derive(Clone, Copy, Debug)]
pub(super) enum KnownFrom {
    /// The operation at this position made the revision.
    Operation(usize),
    /// A watch received the changes of the revision, in this event of the journal.
    Watch(WatchId, u64),
}

/// A change of one key.
pub(super) struct Change<'a> {
    pub(super) key: &'a str,
    /// The new row; `None` if the key was deleted.
    pub(super) now: Option<StoredRow<'a>>,
    pub(super) before: KeyState<'a>,
    /// Whether the change is certain, or only possible.
    pub(super) is_certain: bool,
}

impl Change<'_> {
    pub(super) fn kind(&self) -> WatchEventKind {
        match self.now {
            Some(_) => WatchEventKind::Put,
            None => WatchEventKind::Delete,
        }
    }
}

impl<'a> KnownChanges<'a> {
    /// Combines the order of operations with the changes that watches received.
    pub(super) fn of<'o: 'a>(
        order: &'o Order<'a>,
        received: &BTreeMap<i64, Vec<ReceivedEvent<'a>>>,
    ) -> Self {
        let mut builder = Builder::new(order, received);
        let mut known: BTreeMap<i64, Option<Maker<'a>>> =
            received.keys().map(|revision| (*revision, None)).collect();
        for (revision, source) in &order.makers {
            known.insert(*revision, source.position().map(Maker::Acknowledged));
        }
        for (revision, (source, key, value)) in &order.gaps.placed {
            let maker = source.position().map(|position| Maker::Seen(position, (key, value)));
            known.insert(*revision, maker);
        }
        let mut revisions: Vec<RevisionChanges<'a>> = Vec::with_capacity(known.len());
        for (revision, known) in known {
            let beginning = order.run.begins_at();
            let last = revisions.last().map_or(beginning, |made| made.revision);
            let before = revision.saturating_sub(1);
            // Unknown operations may have made the revisions in between.
            if last < before {
                builder.mark_unknown_upto(before);
            }
            // Another client may have made a revision that the lab's watch did not receive.
            if order.run.seen.first_not_received(last.saturating_add(1), before).is_some() {
                builder.rows.mark_all_unknown();
            }
            let mut made = match known {
                Some(Maker::Acknowledged(position)) => {
                    builder.apply_acknowledged(revision, position)
                }
                Some(Maker::Seen(position, seen)) => builder.apply_seen(revision, position, seen),
                None => builder.apply_gap(revision),
            };
            builder.add_create_and_version(&mut made);
            revisions.push(made);
        }
        Self { revisions, is_known: true }
    }

    pub(super) fn at(&self, revision: i64) -> Option<&RevisionChanges<'a>> {
        let position = self.revisions.binary_search_by_key(&revision, |made| made.revision).ok()?;
        Some(&self.revisions[position])
    }

    /// All known revisions in a range, both ends included.
    pub(super) fn between(&self, from: i64, upto: i64) -> &[RevisionChanges<'a>] {
        let first = self.revisions.partition_point(|made| made.revision < from);
        let end = self.revisions.partition_point(|made| made.revision <= upto);
        &self.revisions[first..end.max(first)]
    }
}

/// A possible cause of a deletion in a gap.
enum Deleter {
    /// Only the end of this lease could have caused it.
    Lease(i64),
    /// An operation of unknown outcome, or the end of any lease.
    Unknown,
}

/// The operation that made a revision.
enum Maker<'a> {
    /// The operation at this position was acknowledged.
    Acknowledged(usize),
    /// The operation at this position has an unknown outcome, but a read saw this key and value.
    Seen(usize, (&'a str, &'a str)),
}

struct Builder<'a, 'o, 't> {
    order: &'o Order<'a>,
    received: &'t BTreeMap<i64, Vec<ReceivedEvent<'a>>>,
    rows: Rows<'a>,
    /// Unknown writes that no read saw, with the revision at which a watch received their value.
    open: BTreeMap<usize, Option<i64>>,
    /// The possible writers of values that watches received in gaps.
    writers: HashMap<(&'a str, &'a str), Vec<usize>>,
}

impl<'a, 'o: 'a, 't> Builder<'a, 'o, 't> {
    fn new(order: &'o Order<'a>, received: &'t BTreeMap<i64, Vec<ReceivedEvent<'a>>>) -> Self {
        let placed = order.gaps.placed.values();
        let seen: BTreeSet<usize> = placed.filter_map(|(source, _, _)| source.position()).collect();
        let operations = order.run.operations();
        let open = (0..operations.len())
            .filter(|position| is_unknown_write(&operations[*position]) && !seen.contains(position))
            .map(|position| (position, None))
            .collect();
        let is_made = |revision: &i64| {
            order.gaps.placed.contains_key(revision)
                || order.makers.binary_search_by_key(revision, |(made, _)| *made).is_ok()
        };
        let mut writers: HashMap<(&'a str, &'a str), Vec<usize>> = HashMap::new();
        for (_, received) in received.iter().filter(|(revision, _)| !is_made(revision)) {
            writers.extend(
                received
                    .iter()
                    .filter(|received| received.is_put())
                    .map(|received| (received.row(), vec![])),
            );
        }
        if !writers.is_empty() {
            for (position, operation) in operations.iter().enumerate() {
                operation.each_value(|key, value| {
                    if let Some(writers) = writers.get_mut(&(key, value)) {
                        writers.push(position);
                    }
                });
            }
        }
        let mut rows = Rows::new(order.keys.len());
        for (key, value, revision) in order.run.beginning_rows() {
            rows.add_beginning_row(order.keys.number(key), value, revision);
        }
        Self { order, received, rows, open, writers }
    }

    fn received(&self, revision: i64) -> &'t [ReceivedEvent<'a>] {
        self.received.get(&revision).map_or(&[], Vec::as_slice)
    }

    /// Marks the state of a key as unknown if an unknown operation may have changed it up to this
    /// revision.
    fn mark_unknown_upto(&mut self, revision: i64) {
        for (key, possible) in self.order.gaps.possible_changes.iter().enumerate() {
            if possible.put_above < revision || possible.deleted_above < revision {
                self.rows.mark_unknown(key);
            }
        }
    }

    /// Applies an acknowledged write.
    fn apply_acknowledged(&mut self, revision: i64, position: usize) -> RevisionChanges<'a> {
        let operation = &self.order.run.operations()[position];
        let mut changes = Vec::new();
        match (&operation.call, operation.txn_answer()) {
            (Call::Put { key, value }, _) => changes.push(self.put(revision, key, value, 0)),
            (Call::Delete { key }, _) => {
                self.delete(revision, &KeyRange::one(key), Some(1), &mut changes);
            }
            (Call::Txn { then, otherwise, .. }, Some(answer)) => {
                let ops = if answer.succeeded { then } else { otherwise };
                for (op, result) in ops.iter().zip(&answer.results) {
                    let reported = match result {
                        TxnResult::Deleted(reported) => Some(*reported),
                        TxnResult::Range(_) | TxnResult::Put => None,
                    };
                    self.apply_op(revision, op, reported, &mut changes);
                }
            }
            _ => {}
        }
        RevisionChanges { revision, by: KnownFrom::Operation(position), changes, unexplained: None }
    }

    /// Applies a write of unknown outcome at the revision at which its value was seen.
    fn apply_seen(
        &mut self,
        revision: i64,
        position: usize,
        seen: (&str, &str),
    ) -> RevisionChanges<'a> {
        let mut changes = Vec::new();
        match &self.order.run.operations()[position].call {
            Call::Put { key, value } => changes.push(self.put(revision, key, value, 0)),
            Call::Txn { then, otherwise, .. } => {
                let ops = match (writes(then, seen), writes(otherwise, seen)) {
                    (true, false) => then,
                    (false, true) => otherwise,
                    // Both branches write this value, so the branch is unknown.
                    (true, true) | (false, false) => {
                        return self.use_received_changes(revision, KnownFrom::Operation(position));
                    }
                };
                for op in ops {
                    self.apply_op(revision, op, None, &mut changes);
                }
            }
            _ => {}
        }
        RevisionChanges { revision, by: KnownFrom::Operation(position), changes, unexplained: None }
    }

    /// Uses exactly the changes that watches received. Marks the state of their keys as unknown,
    /// and the state of all other keys that unknown operations may have changed.
    fn use_received_changes(&mut self, revision: i64, by: KnownFrom) -> RevisionChanges<'a> {
        self.mark_unknown_upto(revision);
        let changes = self.received(revision).iter().map(|received| {
            let row = &received.event.row;
            let stored = StoredRow {
                value: &row.value,
                lease: row.lease,
                revision,
                create_and_version: None,
            };
            let now = received.is_put().then_some(stored);
            Change { key: &row.key, now, before: KeyState::Unknown, is_certain: false }
        });
        let changes: Vec<_> = changes.collect();
        for key in changes.iter().filter_map(|change| self.order.keys.find(change.key)) {
            self.rows.mark_unknown(key);
        }
        RevisionChanges { revision, by, changes, unexplained: None }
    }

    fn apply_op(
        &mut self,
        revision: i64,
        op: &'a TxnOp,
        reported: Option<i64>,
        changes: &mut Vec<Change<'a>>,
    ) {
        match op {
            TxnOp::Range { .. } => {}
            TxnOp::Put { key, value, lease } => {
                changes.push(self.put(revision, key, value, *lease));
            }
            TxnOp::Delete { keys } => self.delete(revision, keys, reported, changes),
        }
    }

    fn put(&mut self, revision: i64, key: &'a str, value: &'a str, lease: i64) -> Change<'a> {
        let number = self.order.keys.number(key);
        let (before, stored) = self.rows.put(number, revision, value, lease);
        Change { key, now: Some(stored), before, is_certain: true }
    }

    /// Applies a deletion of all keys in a range. `reported` is the reported number of deleted
    /// keys.
    fn delete(
        &mut self,
        revision: i64,
        range: &KeyRange,
        reported: Option<i64>,
        changes: &mut Vec<Change<'a>>,
    ) {
        let keys = self.order.keys.within(range);
        let (mut existing, mut unknown) = (0, 0);
        for key in keys.clone() {
            match self.rows.get(key) {
                KeyState::Known(Some(_)) => existing += 1,
                KeyState::Unknown => unknown += 1,
                KeyState::Known(None) => {}
            }
        }
        for key in keys {
            let (name, before) = (self.order.keys.name(key), self.rows.remove(key));
            let is_certain = match before {
                KeyState::Known(None) => continue,
                KeyState::Known(Some(_)) => true,
                KeyState::Unknown if reported == Some(existing) => continue,
                KeyState::Unknown => {
                    let received = self.received(revision).iter();
                    reported == Some(existing + unknown)
                        || received
                            .clone()
                            .any(|received| !received.is_put() && received.event.row.key == name)
                }
            };
            changes.push(Change { key: name, now: None, before, is_certain });
        }
    }

    /// Applies a revision without a known maker. Its changes are known only from watches.
    fn apply_gap(&mut self, revision: i64) -> RevisionChanges<'a> {
        let received = self.received(revision);
        let first =
            received.first().expect("a revision without a maker is known only from a watch");
        let by = KnownFrom::Watch(first.watch, first.seq);
        if self.order.run.seen.first_not_received(revision, revision).is_some() {
            // Another client may have made this revision, and may have changed other keys too.
            self.rows.mark_all_unknown();
            return self.use_received_changes(revision, by);
        }
        let explained = match received.iter().find(|received| received.is_put()) {
            Some(put) => match self.find_writer(revision, put) {
                Ok(position) => {
                    self.open.insert(position, Some(revision));
                    return self.apply_seen(revision, position, put.row());
                }
                Err(unexplained) => Err(unexplained),
            },
            None => self.find_deleter(revision, received).map_err(|why| (why, None)),
        };
        let mut deleted: BTreeSet<usize> = BTreeSet::new();
        match explained {
            Err(unexplained) => {
                return RevisionChanges {
                    unexplained: Some(unexplained),
                    ..self.use_received_changes(revision, by)
                };
            }
            Ok(Deleter::Lease(lease)) => deleted.extend(self.rows.of_lease(lease)),
            Ok(Deleter::Unknown) => {}
        }
        deleted.extend(
            received.iter().filter_map(|received| self.order.keys.find(&received.event.row.key)),
        );
        let deletion = |key: &usize| {
            let (name, before) = (self.order.keys.name(*key), self.rows.get(*key));
            Change { key: name, now: None, before, is_certain: true }
        };
        let changes = deleted.iter().map(deletion).collect();
        self.mark_unknown_upto(revision);
        deleted.into_iter().for_each(|key| _ = self.rows.remove(key));
        RevisionChanges { revision, by, changes, unexplained: None }
    }

    /// Returns whether an unknown operation may have made this revision before a watch received it.
    fn may_have_made(&self, position: usize, revision: i64, received: u64) -> bool {
        let run = self.order.run;
        run.lower_bounds[position].revision < revision
            && run.operations()[position].invoked.seq < received
    }

    /// Finds the unknown operation that wrote a value received in a gap.
    fn find_writer(
        &self,
        revision: i64,
        put: &ReceivedEvent<'a>,
    ) -> Result<usize, (String, Option<usize>)> {
        let writers = self.writers.get(&put.row()).map_or(&[][..], Vec::as_slice);
        let candidate = writers.iter().find(|position| {
            self.open.get(position) == Some(&None)
                && self.may_have_made(**position, revision, put.seq)
        });
        if let Some(position) = candidate {
            return Ok(*position);
        }
        let Some(&position) = writers.first() else {
            return Err(("no client wrote that value".into(), None));
        };
        let run = self.order.run;
        let (operation, lower_bound) = (&run.operations()[position], run.lower_bounds[position]);
        let seen = revision_of_placed(&self.order.gaps.placed, position).or(self
            .open
            .get(&position)
            .copied()
            .flatten());
        let why = match (operation.revision(), seen) {
            (Some(made), _) => format!("was acknowledged at revision {made}"),
            (None, Some(seen)) => format!("had been seen at revision {seen}"),
            (None, None) if !operation.may_have_happened() => operation.describe_outcome(),
            (None, None) if operation.invoked.seq >= put.seq => "was not sent yet".into(),
            (None, None) => {
                format!("was sent when revision {} had already been returned", lower_bound.revision)
            }
        };
        Err((format!("{}, which wrote that value, {why}", operation.describe()), Some(position)))
    }

    /// Checks whether one unknown deletion, or the end of one lease, explains all reported
    /// deletions.
    fn find_deleter(
        &self,
        revision: i64,
        received: &[ReceivedEvent<'a>],
    ) -> Result<Deleter, String> {
        let keys: Vec<&str> =
            received.iter().map(|received| received.event.row.key.as_str()).collect();
        let first_received = received.iter().map(|received| received.seq).min().unwrap_or(u64::MAX);
        let mut leases = BTreeSet::new();
        for key in &keys {
            let found = self.order.keys.find(key).map(|key| self.rows.get(key));
            match found {
                None | Some(KeyState::Known(None)) => return Err(format!("there was no {key}")),
                Some(KeyState::Known(Some(stored))) => _ = leases.insert(stored.lease),
                Some(KeyState::Unknown) => {}
            }
        }
        let deletes = |position: &usize| match &self.order.run.operations()[*position].call {
            Call::Delete { key } => keys == [key],
            Call::Txn { then, otherwise, .. } => deletes(then, &keys) || deletes(otherwise, &keys),
            _ => false,
        };
        let by_operation = self.open.iter().any(|(position, seen)| {
            seen.is_none()
                && deletes(position)
                && self.may_have_made(*position, revision, first_received)
        });
        // All deleted keys must have the same lease, because each lease that ends makes its own
        // revision. Lease 0 means that a key has none.
        let by_lease = leases.len() < 2 && !leases.contains(&0) && {
            let number = |key: &&str| self.order.keys.find(key);
            let mut possible_changes =
                keys.iter().filter_map(number).map(|key| self.order.gaps.possible_changes[key]);
            possible_changes.all(|possible| possible.deleted_above < revision)
        };
        match (by_operation, by_lease, leases.first()) {
            (true, _, _) | (false, true, None) => Ok(Deleter::Unknown),
            (false, true, Some(lease)) => Ok(Deleter::Lease(*lease)),
            (false, false, _) => {
                Err("no unknown operation and no end of a lease can have done that".into())
            }
        }
    }

    /// Adds the create revision and version to the written rows, if watches received them.
    fn add_create_and_version(&mut self, made: &mut RevisionChanges<'a>) {
        for change in &mut made.changes {
            let new_row = change.now.as_mut();
            let Some(stored) = new_row.filter(|stored| stored.create_and_version.is_none()) else {
                continue;
            };
            let mut received = self.received(made.revision).iter();
            let received =
                received.find(|received| received.is_put() && received.event.row.key == change.key);
            let Some(row) = received.map(|received| &received.event.row) else { continue };
            let create_and_version = (row.create_revision, row.version);
            if is_plausible(made.revision, create_and_version) {
                stored.create_and_version = Some(create_and_version);
                let key = self.order.keys.number(change.key);
                self.rows.add_create_and_version(key, create_and_version);
            }
        }
    }
}

/// The revision at which a read saw an unknown write.
fn revision_of_placed(
    placed: &BTreeMap<i64, (Source, &str, &str)>,
    position: usize,
) -> Option<i64> {
    let mut placed = placed.iter();
    placed
        .find(|(_, (source, _, _))| *source == Source::Operation(position))
        .map(|(revision, _)| *revision)
}

/// Returns whether one of the operations writes this key and value.
fn writes(ops: &[TxnOp], seen: (&str, &str)) -> bool {
    ops.iter().any(|op| match op {
        TxnOp::Put { key, value, .. } => (key.as_str(), value.as_str()) == seen,
        TxnOp::Range { .. } | TxnOp::Delete { .. } => false,
    })
}

/// Returns whether one list of operations deletes all these keys.
fn deletes(ops: &[TxnOp], keys: &[&str]) -> bool {
    keys.iter().all(|key| {
        ops.iter().any(|op| match op {
            TxnOp::Delete { keys } => keys.contains(key),
            TxnOp::Range { .. } | TxnOp::Put { .. } => false,
        })
    })
}
