//! Compaction: removal of superseded versions.
//!
//! A compaction takes effect at once: reads of older revisions are refused from then on. The
//! superseded rows are removed from the index and the disk afterwards, a few keys at a time, so
//! that a large compaction does not block requests. The progress of this removal is not replicated
//! and does not affect any response. After a restart it starts again from the first key.

use bytes::Bytes;

use super::Store;
use crate::kv::change::{Change, Table};
use crate::kv::error::KvError;

/// Progress of the removal.
#[derive(Clone, Debug)]
pub(super) struct Compaction {
    /// Last key visited.
    after: Option<Bytes>,
}

impl Compaction {
    pub(super) fn begin() -> Self {
        Self { after: None }
    }
}

impl Store {
    /// Compacts at `revision`: refuses reads of older revisions from now on, and starts the removal
    /// of superseded rows.
    pub(super) fn compact(&mut self, revision: i64) -> Result<(), KvError> {
        if revision <= self.compacted {
            return Err(KvError::Compacted);
        }
        if revision > self.revision {
            return Err(KvError::FutureRevision);
        }
        self.compacted = revision;
        self.hash = super::hash::mix(self.hash, revision.cast_unsigned());
        self.meta_changed = true;
        // This replaces a removal in progress. The new removal starts from the first key, so it
        // includes the rows that are left.
        self.compaction = Some(Compaction::begin());
        Ok(())
    }

    /// Removes rows that compactions made unreachable, from at most `max_keys` keys, and records
    /// the removals as changes. Returns whether there are more rows to remove. The caller must call
    /// this again, between other work, until it returns false. A physical compaction request is
    /// answered only after the removal has finished.
    pub fn compact_some(&mut self, max_keys: usize) -> bool {
        let Some(Compaction { after }) = self.compaction.take() else { return false };
        let (dropped, last) = self.index.compact(self.compacted, after.as_ref(), max_keys.max(1));
        for row in dropped {
            self.rows.remove(row);
            let key = Bytes::copy_from_slice(&row.encode());
            self.changes.push(Change::remove(Table::Rows, key));
        }
        self.compaction = last.map(|last| Compaction { after: Some(last) });
        self.compaction.is_some()
    }

    /// Whether [`compact_some`](Self::compact_some) has anything to do.
    pub fn is_compacting(&self) -> bool {
        self.compaction.is_some()
    }
}
