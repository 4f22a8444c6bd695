//! The log thread: writes to the log and syncs it, while the replica goes on.
//!
//! The replica sends one [`LogWrite`] at a time, and gets a [`Notice::Written`] for it.

use std::sync::Arc;
use std::time::Duration;

use node_protocol::Index;
use parking_lot::Mutex;
use raft::eraftpb::{Entry, HardState};

use crate::failpoint::{Failpoint, hit};
use crate::notices::Notice;
use crate::recover::WentBack;
use crate::shared::Shared;
use crate::storage::Mark;
use crate::storage::wal::{Batch, CompactedPoint, Wal, WalError};

/// Changes of the log that share one write and one fsync.
#[derive(Debug, Default)]
pub struct LogWrite {
    /// An installed snapshot, after which the log begins now.
    pub(crate) snapshot: Option<CompactedPoint>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) hard_state: Option<HardState>,
    /// Whether the hard state has a new term or vote.
    pub(crate) has_vote: bool,
    /// Last entry that the log no longer needs.
    pub(crate) compact: Option<Index>,
    pub(crate) mark: Option<MarkChange>,
    /// Whether the changes must be durable. A commit index alone usually need not be.
    pub sync: bool,
}

/// A change of [`Mark::WentBack`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum MarkChange {
    /// Sets the mark before the log changes.
    Set(WentBack),
    /// Removes the mark, and the others that ask for a healing or end it, after the log is durable.
    Clear,
}

/// Access to the log on disk.
#[derive(Clone)]
pub struct LogWriter {
    shared: Arc<Shared>,
    /// `None` after the replica has stopped.
    wal: Arc<Mutex<Option<Wal>>>,
}

impl LogWriter {
    pub(crate) fn new(shared: Arc<Shared>, wal: Wal) -> Self {
        Self { shared, wal: Arc::new(Mutex::new(Some(wal))) }
    }

    /// Performs a write, and reports the result to the replica.
    pub fn step(&self, write: &LogWrite) {
        self.shared.notify(Notice::Written(self.perform(write)));
    }

    /// Performs a write. Returns the duration of its fsync, if it has one.
    pub(crate) fn perform(&self, write: &LogWrite) -> Result<Option<Duration>, WalError> {
        let LogWrite { snapshot, entries, hard_state, has_vote, compact, mark, sync } = write;
        let Shared { clock, metrics, state, .. } = &*self.shared;
        let mut wal = self.wal.lock();
        let Some(wal) = wal.as_mut() else { return Ok(None) };
        if let Some(MarkChange::Set(evidence)) = mark {
            let marks = state.marks();
            let written = marks.set(Mark::WentBack, &evidence.to_string());
            written.map_err(marks.error("write", Mark::WentBack))?;
        }
        if *has_vote {
            hit(Failpoint::VoteBeforeWrite);
        }
        wal.append(Batch { entries, hard_state: hard_state.as_ref(), compacted: *snapshot })?;
        metrics.wal_write_bytes.add(wal.take_written_bytes().cast_signed());
        if !sync {
            hit(Failpoint::CommitWritten);
            return Ok(None);
        }
        let started_at = clock.real_micros();
        match compact {
            // This syncs too.
            Some(up_to) => wal.compact(*up_to)?,
            None => wal.sync()?,
        }
        let took = Duration::from_micros(clock.real_micros().saturating_sub(started_at));
        metrics.wal_fsync_seconds.observe(took.as_secs_f64());
        if *has_vote {
            hit(Failpoint::VoteSynced);
        }
        let clear = |mark| {
            let marks = state.marks();
            marks.clear(mark).map_err(marks.error("remove", mark))
        };
        if snapshot.is_some() {
            hit(Failpoint::SnapshotWrittenToLog);
            clear(Mark::Installing)?;
        }
        if let Some(MarkChange::Clear) = mark {
            [Mark::Accepted, Mark::Copied, Mark::WentBack].into_iter().try_for_each(clear)?;
        }
        Ok(Some(took))
    }

    /// Waits for a running write, and returns the log. Later writes do nothing.
    pub(crate) fn into_wal(self) -> Wal {
        self.wal.lock().take().expect("only the replica takes the log, when it stops")
    }
}
