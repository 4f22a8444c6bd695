//! The flush thread: writes changes to disk some time after they were applied. It uses few and
//! large transactions, and each is durable.
//!
//! Applied entries are in the log, so changes that are not flushed yet may be lost: after a restart
//! the entries are applied again. The thread collects changes and writes them in one transaction
//! with the applied index. The entries stay in the log until this transaction is durable.

// Deliberate bugs for tests; `raft-node` does not contain their code.
mod planted;

use std::sync::Arc;
use std::time::Duration;

use node_protocol::{Index, Term};
use raft::eraftpb::ConfState;
use tokio::sync::oneshot;

use crate::kv::{Change, RowKey};
use crate::notices::Notice;
use crate::recover::{self, RecoverError, RecoveredState};
use crate::shared::Shared;
use crate::storage::{FlushBatch, ReceivedSnapshot, StateError};

/// Number of changes that starts a flush if the last flush was at least [`MIN_INTERVAL_MICROS`]
/// ago.
const CHANGES_PER_FLUSH: usize = 1_000;

/// The same for the size of their values, in bytes. The fsyncs of the log wait behind a large flush.
const BYTES_PER_FLUSH: usize = 512 << 10;

/// Number of changes that starts a flush at once.
const CHANGES_FOR_IMMEDIATE_FLUSH: usize = 10_000;

/// Shortest time between two flushes of fewer than [`CHANGES_FOR_IMMEDIATE_FLUSH`] changes.
const MIN_INTERVAL_MICROS: u64 = 20_000;

/// Longest time that a change waits for a flush.
const MAX_DELAY_MICROS: u64 = 100_000;

/// Input of the flush thread.
#[derive(Debug)]
pub enum FlushItem {
    /// Changes that applied entries made.
    Applied {
        /// The changes, oldest first.
        changes: Vec<Change>,
        /// A key that is higher than the keys of all rows written so far.
        rows_end: RowKey,
        /// Index of the last applied entry.
        applied: Index,
        /// Its term.
        applied_term: Term,
        /// The configuration at that entry, if it changed.
        conf_state: Option<ConfState>,
    },
    /// Makes all earlier changes durable at once.
    Sync {
        /// Notified when they are durable.
        done: oneshot::Sender<()>,
    },
    /// A snapshot that replaces the state, on disk and in RAM. When this is done, the replica gets
    /// a [`Notice::Installed`].
    Install {
        /// The received snapshot.
        received: ReceivedSnapshot,
    },
}

/// Error that stops the node.
#[derive(Debug, thiserror::Error)]
pub enum FlushError {
    /// The state cannot be written.
    #[error(transparent)]
    State(#[from] StateError),
    /// A snapshot that was verified cannot be read.
    #[error(transparent)]
    Recover(#[from] RecoverError),
}

/// State of the flush thread.
pub struct Flush {
    shared: Arc<Shared>,
    /// Changes that are not flushed yet, oldest first.
    pending: Vec<Change>,
    /// Size of their values, in bytes.
    pending_bytes: usize,
    /// Index and term of the last applied entry, and a key that is higher than the keys of all rows
    /// written up to that entry. `None` if everything is flushed.
    newest_applied: Option<(Index, Term, RowKey)>,
    /// The configuration, if it has changed since the last flush.
    conf_state: Option<ConfState>,
    /// When the oldest pending change arrived.
    pending_since_micros: u64,
    /// Time of the last flush.
    flushed_at_micros: u64,
}

impl Flush {
    /// Creates the state of the flush thread, without pending changes.
    pub fn new(shared: Arc<Shared>) -> Self {
        let flush = Self {
            shared,
            pending: Vec::new(),
            pending_bytes: 0,
            newest_applied: None,
            conf_state: None,
            pending_since_micros: 0,
            flushed_at_micros: 0,
        };
        flush.measure_state();
        flush
    }

    /// Measures the size of the state on disk.
    fn measure_state(&self) {
        self.shared.status.measure(&self.shared.state);
    }

    /// Processes the items and flushes if it is time. Returns the time of the next flush if changes
    /// are pending.
    pub fn step(
        &mut self,
        items: impl IntoIterator<Item = FlushItem>,
        now_micros: u64,
    ) -> Result<Option<u64>, FlushError> {
        let mut sync_requests = Vec::new();
        for item in items {
            match item {
                FlushItem::Sync { done } => sync_requests.push(done),
                FlushItem::Applied { changes, rows_end, applied, applied_term, conf_state } => {
                    if self.newest_applied.is_none() {
                        self.pending_since_micros = now_micros;
                    }
                    let values = changes.iter().filter_map(|change| change.value.as_deref());
                    self.pending_bytes += values.map(<[u8]>::len).sum::<usize>();
                    self.pending.extend(changes);
                    self.newest_applied = Some((applied, applied_term, rows_end));
                    self.conf_state = conf_state.or(self.conf_state.take());
                }
                FlushItem::Install { received } => {
                    self.pending.clear();
                    self.pending_bytes = 0;
                    self.newest_applied = None;
                    self.conf_state = None;
                    self.install(&received, now_micros)?;
                }
            }
        }
        if !sync_requests.is_empty() {
            self.flush()?;
            self.flushed_at_micros = now_micros;
            // The receiver may have been dropped.
            sync_requests.into_iter().for_each(|done| _ = done.send(()));
        }
        if self.newest_applied.is_none() {
            return Ok(None);
        }
        let due = match self.pending.len() {
            CHANGES_FOR_IMMEDIATE_FLUSH.. => now_micros,
            _ if self.pending_bytes >= BYTES_PER_FLUSH => {
                self.flushed_at_micros + MIN_INTERVAL_MICROS
            }
            CHANGES_PER_FLUSH.. => self.flushed_at_micros + MIN_INTERVAL_MICROS,
            // The next step of the compaction waits for this flush.
            1.. if self.shared.status.is_compacting() => {
                self.flushed_at_micros + MIN_INTERVAL_MICROS
            }
            _ => self.pending_since_micros + MAX_DELAY_MICROS,
        };
        if due > now_micros {
            return Ok(Some(due));
        }
        self.flush()?;
        self.flushed_at_micros = now_micros;
        Ok(None)
    }

    /// Writes the pending changes.
    pub fn flush(&mut self) -> Result<(), FlushError> {
        let Some((applied, applied_term, rows_end)) = self.newest_applied.take() else {
            return Ok(());
        };
        let changes = std::mem::take(&mut self.pending);
        self.pending_bytes = 0;
        planted::before_flush(&self.shared, applied, applied_term)?;
        let started_at = self.shared.clock.real_micros();
        self.shared.state.flush(FlushBatch {
            changes: &changes,
            applied,
            applied_term,
            conf_state: self.conf_state.take().as_ref(),
        })?;
        let took =
            Duration::from_micros(self.shared.clock.real_micros().saturating_sub(started_at));
        self.shared.metrics.backend_commit_seconds.observe(took.as_secs_f64());
        self.shared.store.write().mark_flushed(rows_end);
        self.shared.status.set_flushed(applied);
        self.measure_state();
        Ok(())
    }

    /// Replaces the state on disk and in RAM by a snapshot.
    fn install(&self, received: &ReceivedSnapshot, now_micros: u64) -> Result<(), FlushError> {
        let Shared { state, store, membership, lessor, hub, status, .. } = &*self.shared;
        // Reads use the old index until the new one is loaded. They must find the old rows, which
        // the snapshot may have compacted.
        store.write().set_durable_rows(Arc::new(state.pin()));
        state.install(received)?;
        let RecoveredState {
            store: new_store,
            membership: new_membership,
            applied,
            applied_term,
            conf_state: _,
        } = recover::load(state)?;
        lessor.lock().replace(new_store.lease_ttls(), now_micros);
        let revision = new_store.revision();
        *membership.write() = new_membership;
        let old_store = std::mem::replace(&mut *store.write(), new_store);
        // This closes the old database, which can take long, so the lock is released first.
        drop(old_store);
        hub.store_replaced(revision);
        status.set_applied(applied);
        status.set_flushed(applied);
        self.measure_state();
        self.shared.notify(Notice::Installed { index: applied, term: applied_term });
        Ok(())
    }
}
