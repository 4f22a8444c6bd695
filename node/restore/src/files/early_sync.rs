//! Lets the disk take a large file while it is still being written, so that its last sync is short.

use std::fs::File;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::time::Duration;

/// Pause between two syncs.
const INTERVAL: Duration = Duration::from_millis(10);

/// Syncs a file again and again, until it is dropped.
///
/// The writer must still sync the file. Errors are left to that sync: Linux reports a failed write to
/// each descriptor that was opened on its own.
#[derive(Debug)]
pub(super) struct EarlySync {
    /// Ends the thread when it is dropped.
    _writing: SyncSender<()>,
}

impl EarlySync {
    /// Begins to sync the regular file at `path`. Returns `None` if that is not possible.
    pub(super) fn begin(path: &Path) -> Option<Self> {
        let file = File::open(path).ok().filter(|_| cfg!(target_os = "linux"))?;
        let (writing, ended) = mpsc::sync_channel::<()>(0);
        let sync = move || {
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
                && file.sync_data().is_ok()
            {}
        };
        std::thread::Builder::new().spawn(sync).ok().map(|_| Self { _writing: writing })
    }
}
