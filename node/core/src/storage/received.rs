//! A snapshot that was received from a peer and waits for its installation.

use super::{location::DeleteOnDrop, schema::Applied};

/// A verified snapshot on disk, ready for [`State::install`](super::State::install). If it is dropped before that, its
/// file is removed.
#[derive(Debug)]
pub struct ReceivedSnapshot {
    pub(super) applied: Applied,
    pub(super) unfinished: DeleteOnDrop,
}

impl ReceivedSnapshot {
    /// The point in the log that the snapshot represents.
    #[must_use]
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    pub(super) fn path(&self) -> &std::path::Path {
        &self.unfinished.path
    }
}
