//! The part of a snapshot's content that the restored cluster has shown.
//!
//! A revision does not name a write: a cut-off leader's log, or an earlier restore, can have another
//! write at the same revision. The rows decide. They come from the lab's watch over all keys, which
//! reads the whole history of a new cluster unless it is compacted, from reads, and from read-backs.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{Call, ReadBack, TxnResult, WatchEventKind};

use crate::history::{History, Operation};
use crate::lineage::Lineage;
use crate::other_clients::OtherClients;

/// Known puts of a snapshot.
#[derive(Debug, Default)]
pub(super) struct SnapshotRows<'a> {
    /// Keys and values, by the revision that wrote them.
    puts: BTreeMap<i64, Vec<(&'a str, &'a str)>>,
    /// The newest revision of the snapshot.
    last_revision: i64,
}

impl<'a> SnapshotRows<'a> {
    /// Collects the rows that a cluster has shown since its restore. There are none if it was not
    /// restored.
    pub(super) fn of(
        cluster: ClusterId,
        lineage: &Lineage,
        history: &'a History,
        other_clients: &'a OtherClients,
    ) -> Self {
        let Some(restore) = lineage.restore_point(cluster) else { return Self::default() };
        let mut rows = Self { puts: BTreeMap::new(), last_revision: restore.snapshot };
        let mut has_old_id = false;
        for operation in history.iter().filter(|one| lineage.cluster(one) == Some(cluster)) {
            if operation.invoked.seq > restore.seq {
                rows.add_reads(operation);
            }
            let answered = operation.returned.as_ref();
            has_old_id |= answered.is_some_and(|(moment, _)| moment.seq < restore.seq);
        }
        // With the old id, the watch has reported the history before the restore.
        if !has_old_id {
            let changes = other_clients.reported_for(cluster);
            for change in changes.filter(|change| change.kind == WatchEventKind::Put) {
                rows.add(&change.row.key, &change.row.value, change.row.mod_revision);
            }
        }
        rows
    }

    /// Adds the rows of a read-back of the restored cluster.
    pub(super) fn add_read_back(&mut self, read: &'a ReadBack) {
        for (key, value, revision) in &read.rows {
            self.add(key, value, *revision);
        }
    }

    /// Returns whether the snapshot has a write. `None` if no row of its revision was shown.
    pub(super) fn has(&self, write: &Operation) -> Option<bool> {
        let puts = self.puts.get(&write.made_revision()?)?;
        let mut is_shown = false;
        write.each_value(|key, value| is_shown |= puts.contains(&(key, value)));
        Some(is_shown)
    }

    fn add_reads(&mut self, operation: &'a Operation) {
        if let (Call::Get { key, .. }, Some((_, answer))) =
            (&operation.call, operation.acknowledged())
            && let Some((value, revision)) = &answer.value
        {
            self.add(key, value, *revision);
        }
        for result in operation.txn_answer().iter().flat_map(|answer| &answer.results) {
            if let TxnResult::Range(rows) = result {
                rows.iter().for_each(|row| self.add(&row.key, &row.value, row.mod_revision));
            }
        }
    }

    fn add(&mut self, key: &'a str, value: &'a str, revision: i64) {
        if revision <= self.last_revision {
            self.puts.entry(revision).or_default().push((key, value));
        }
    }
}
