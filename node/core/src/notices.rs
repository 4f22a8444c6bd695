//! Notices of the other threads to the replica.
//!
//! The replica takes them at the start of each step. They are not sent through the replica's inbox,
//! because these threads would have to wait while the inbox is full.

use std::time::Duration;

use node_protocol::{Index, MemberId, Term};
use parking_lot::Mutex;
use raft::eraftpb::ConfChangeV2;

use crate::problem::Stop;
use crate::storage::WalError;

/// An event that the replica must act on.
#[derive(Debug)]
pub enum Notice {
    /// The apply thread has reached a change of members and waits until it is in effect.
    Configure {
        /// Index of the change.
        index: Index,
        /// The change for raft-rs. `None` if the Raft configuration stays the same: the change was
        /// refused, or only peer URLs changed.
        change: Option<ConfChangeV2>,
    },
    /// A snapshot has replaced the state.
    Installed {
        /// Last index that the snapshot contains.
        index: Index,
        /// Term of that entry.
        term: Term,
    },
    /// A write to the log has ended, with the duration of its fsync.
    Written(Result<Option<Duration>, WalError>),
    /// The cluster must pause, because it has met the other side of a forced start.
    Pause {
        /// The member that was forced, or one of its cluster.
        survivor: MemberId,
        /// The writes that are at stake, for the log.
        why: String,
    },
    /// The operator has given up the other side, so this survivor's cluster goes on.
    Resume,
    /// A thread has failed, for the given reason; the process must end.
    Fatal(Stop),
}

/// Notices that the replica has not taken yet.
#[derive(Debug, Default)]
pub struct Notices(Mutex<Vec<Notice>>);

impl Notices {
    /// Adds a notice. The caller then wakes the replica.
    pub(crate) fn add(&self, notice: Notice) {
        self.0.lock().push(notice);
    }

    /// Takes all notices, oldest first.
    pub(crate) fn take(&self) -> Vec<Notice> {
        std::mem::take(&mut *self.0.lock())
    }
}
