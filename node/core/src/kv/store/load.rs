//! Loading a store from the stored tables.

use std::sync::Arc;

use bytes::Bytes;
use node_protocol::Revision;
use node_protocol::telemetry::Restored;

use super::alarm::ALARM_PREFIX;
use super::raise::RAISE_DUE_KEY;
use super::rows::{RowStore, Rows};
use super::{BOOTSTRAP_KEY, META_KEY, META_VERSION, ORIGIN_KEY, RESTORED_KEY, Store};
use crate::kv::bootstrap_mark::BootstrapMark;
use crate::kv::change::Table;
use crate::kv::error::LoadError;
use crate::kv::row::{RowKey, RowKind, decode_head};

/// Builds a store from its tables. Call [`push`](Self::push) for every entry of every [`Table`], in
/// key order within each table, then [`finish`](Self::finish).
pub struct Loader {
    store: Store,
    last: RowKey,
}

impl Loader {
    /// Creates a loader. The store will later read its rows from `rows`.
    pub fn new(rows: Arc<dyn Rows>) -> Self {
        Self { store: Store::new(rows), last: RowKey::MIN }
    }

    /// Loads one entry. An error means that the state on disk is damaged; it names the entry and
    /// the cause.
    pub fn push(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), LoadError> {
        let pushed = match table {
            Table::Rows => self.push_row(key, value),
            Table::Leases => self.store.leases.restore(key, value),
            Table::Sessions => self.store.sessions.restore(key, value),
            // The `cluster` module reads this table.
            Table::Members => Ok(()),
            Table::Meta => self.push_meta(key, value),
        };
        pushed.map_err(|reason| LoadError { table, key: key.to_vec(), reason })
    }

    fn push_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), &'static str> {
        let row = RowKey::decode(key).ok_or("its key is not a revision")?;
        if row <= self.last {
            return Err("it is out of order");
        }
        self.last = row;
        let (kind, head) = decode_head(value).map_err(|_| "its value is malformed")?;
        let index = &mut self.store.index;
        match kind {
            RowKind::Put => {
                index.restore_put(head.key, row, head.create_revision, head.version, head.lease);
            }
            RowKind::Tombstone => index.restore_tombstone(head.key, row),
        }
        Ok(())
    }

    fn push_meta(&mut self, key: &[u8], value: &[u8]) -> Result<(), &'static str> {
        if let Some(name) = key.strip_prefix(ALARM_PREFIX) {
            return self.store.alarms.restore(name);
        }
        if key == RESTORED_KEY {
            let ([snapshot, began_at], []) = value.as_chunks::<8>() else {
                return Err("its length is impossible");
            };
            let revision = |bytes: &[u8; 8]| Revision(i64::from_le_bytes(*bytes));
            self.store.restored =
                Some(Restored { snapshot: revision(snapshot), began_at: revision(began_at) });
            return Ok(());
        }
        if key == ORIGIN_KEY {
            let hash = value.try_into().map_err(|_| "its length is impossible")?;
            self.store.origin_hash = Some(u64::from_le_bytes(hash));
            return Ok(());
        }
        if key == BOOTSTRAP_KEY {
            let mark = value.try_into().map_err(|_| "its length is impossible")?;
            self.store.first_command = Some(BootstrapMark::decode(u64::from_le_bytes(mark)));
            return Ok(());
        }
        if key == RAISE_DUE_KEY {
            self.store.is_raise_due = true;
            return Ok(());
        }
        if key != META_KEY {
            return self.store.auth.restore(key, value);
        }
        let (version, numbers) = value.split_first().ok_or("it is empty")?;
        if *version != META_VERSION {
            return Err("its version is unknown");
        }
        let ([revision, compacted, hash], []) = numbers.as_chunks::<8>() else {
            return Err("its length is impossible");
        };
        self.store.revision = i64::from_le_bytes(*revision);
        self.store.compacted = i64::from_le_bytes(*compacted);
        self.store.hash = u64::from_le_bytes(*hash);
        Ok(())
    }

    /// Returns the loaded store. It is equal to the store that was written.
    pub fn finish(self) -> Store {
        let Self { mut store, last } = self;
        // An imported state, for example from an etcd snapshot, can have rows but no stored
        // revision.
        store.revision = store.revision.max(last.main);
        let attached: Vec<(Bytes, i64)> = store
            .index
            .keys_with_lease()
            .map(|(key, lease)| (Bytes::copy_from_slice(key), lease))
            .collect();
        for (key, lease) in attached {
            // If the lease no longer exists, the key is detached from it.
            if store.leases.0.contains_key(&lease) {
                store.leases.restore_key(&key, lease);
            } else {
                store.index.detach(&key);
            }
        }
        // Remove the rows that an interrupted compaction did not remove.
        store.compaction.is_due = store.compacted >= 0;
        store.rows.mark_flushed(store.rows_end(), RowStore::max_recent_bytes());
        store
    }
}
