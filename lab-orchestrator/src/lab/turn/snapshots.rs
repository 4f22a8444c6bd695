//! Database files on the terminal's working directory: the loop lists them.
//!
//! A scan reads each new file completely, so it runs on a thread of its own.

use lab_core::terminal::{SnapshotList, Workdir};
use tokio::task::JoinSet;

use super::context::Context;

/// Database files that were found in the working directory.
#[derive(Default)]
pub(super) struct Snapshots {
    scanning: JoinSet<SnapshotList>,
    /// Whether files may have changed during the scan.
    scan_again: bool,
    /// Result of a scan that was not handled yet.
    found: Option<SnapshotList>,
    /// Files in the list.
    known: SnapshotList,
}

impl Snapshots {
    /// Waits for the end of a scan. Cancel safe: its result is kept.
    pub(super) async fn scanned(&mut self) {
        if self.found.is_none() {
            match self.scanning.join_next().await {
                Some(Ok(found)) => self.found = Some(found),
                Some(Err(_)) => {} // It was aborted or panicked; the next scan tries again.
                None => std::future::pending().await,
            }
        }
    }

    /// Starts a scan of the working directory. Files with a user's data are never read.
    pub(super) fn scan(&mut self, lab: &Context) {
        if lab.parts.backup.is_some() {
            return;
        }
        if !self.scanning.is_empty() {
            self.scan_again = true;
            return;
        }
        // If the working directory cannot be created, the commands that need it report the error.
        let Ok(root) = lab.parts.directory.workdir() else { return };
        let known = self.known.clone();
        self.scanning.spawn_blocking(move || known.scan(&Workdir::real(root)));
    }

    /// Handles the result of a scan: appends events if the list has changed.
    pub(super) fn handle_scan(&mut self, lab: &mut Context) {
        if let Some(found) = self.found.take() {
            found.events_since(&self.known).into_iter().for_each(|event| lab.journal.append(event));
            self.known = found;
        }
        if std::mem::take(&mut self.scan_again) {
            self.scan(lab);
        }
    }
}
