//! Raises the revision after a recovery, so that no revision is used for two contents.
//!
//! Clients can know revisions that the recovered data lacks. So the store skips to a
//! [fresh revision](Revision::fresh), and marks all earlier ones as compacted.
//!
//! A forced start has the command [`Op::RaiseRevision`](crate::kv::Op::RaiseRevision) for this. The
//! members of a restore are restored one by one, and cannot agree on a number. So their state only
//! says that a raise is due. The first command of the new log then gives the time: its boot number
//! is the wall clock at the start of its member. No write can come before that.

use bytes::Bytes;
use node_protocol::Revision;

use super::Store;
use crate::kv::change::{Change, Table};
use crate::kv::command::CommandId;
use crate::kv::history::History;

/// Key of the empty row in [`Table::Meta`] that exists while a raise is due.
pub(super) const RAISE_DUE_KEY: &[u8] = b"kv/raise-due";

/// Returns the row with which an imported state raises its revision at its first command.
pub fn raise_due_row() -> Change {
    Change::set(Table::Meta, Bytes::from_static(RAISE_DUE_KEY), Bytes::new())
}

impl Store {
    /// Whether the state is restored, and still has the revision of its snapshot.
    pub fn is_raise_due(&self) -> bool {
        self.is_raise_due
    }

    /// Returns the revision of the last raise since the last call. Open watches must then be read,
    /// so that they end as compacted.
    pub fn take_raise(&mut self) -> Option<Revision> {
        self.unreported_raise.take()
    }

    pub(super) fn raise_after_restore(&mut self, first_command: CommandId) {
        self.is_raise_due = false;
        self.record(Change::remove(Table::Meta, Bytes::from_static(RAISE_DUE_KEY)));
        self.raise_revision(self.revision().fresh(first_command.boot));
    }

    pub(super) fn raise_revision(&mut self, at_least: Revision) {
        self.revision = at_least.0.max(self.revision + 1);
        self.compact(self.revision).expect("the new revision is current, and not compacted yet");
        // The history has no gaps, and would give events from before the raise to open watches.
        self.history = History::default();
        self.unreported_raise = Some(self.revision());
    }
}
