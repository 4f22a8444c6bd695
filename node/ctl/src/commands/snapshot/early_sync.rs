//! Lets the disk take a large file while it is still being written, so that its last sync is short.

use std::fs::File;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// Pause between two syncs.
const INTERVAL: Duration = Duration::from_millis(50);

/// Runs `write`, and syncs the file at `path` again and again meanwhile.
///
/// The writer must still sync the file. Errors are left to that sync: Linux reports a failed write to
/// each descriptor that was opened on its own.
pub(super) fn beside<T>(path: &Path, write: impl FnOnce() -> T) -> T {
    let Some(file) = File::open(path).ok().filter(|_| cfg!(target_os = "linux")) else {
        return write();
    };
    let (writing, ended) = mpsc::sync_channel::<()>(0);
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
                && file.sync_data().is_ok()
            {}
        });
        let _writing = writing;
        write()
    })
}
