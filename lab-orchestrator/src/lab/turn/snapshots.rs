//! Database files on the desk (the working directory of the terminal): the loop lists them, and
//! damages one if a command says so.
//!
//! A scan reads each new file completely, so it runs on a thread of its own.

use lab_protocol::Event;
use lab_terminal::{Desk, SnapshotList, damage_snapshot};
use tokio::task::JoinSet;

use super::{Loop, run_blocking, with_causes};

/// Database files that were found on the desk.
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
}

impl Loop {
    /// Starts a scan of the desk.
    pub(super) fn scan_desk(&mut self) {
        if !self.snapshots.scanning.is_empty() {
            self.snapshots.scan_again = true;
            return;
        }
        // If the desk cannot be created, the commands that need it report the error.
        let Ok(root) = self.parts.directory.desk() else { return };
        let known = self.snapshots.known.clone();
        self.snapshots.scanning.spawn_blocking(move || known.scan(&Desk::real(root)));
    }

    /// Handles the result of a scan: appends an event if the list has changed.
    pub(super) fn handle_desk_scan(&mut self) {
        if let Some(found) = self.snapshots.found.take() {
            let now = found.files();
            let changed = now != self.snapshots.known.files();
            self.snapshots.known = found;
            if changed {
                self.append(Event::Snapshots(now));
            }
        }
        if std::mem::take(&mut self.snapshots.scan_again) {
            self.scan_desk();
        }
    }

    /// Flips one bit in the middle of a file. The run's seed and the file's name determine the bit.
    pub(super) async fn damage_snapshot(&mut self, name: &str) -> Result<(), String> {
        let name = self.variables().expand(name)?;
        let desk = Desk::real(self.parts.directory.desk().map_err(|error| with_causes(&error))?);
        let (in_use, seed) = (self.dirs_in_use(&desk), self.parts.seed);
        let note = run_blocking(move || damage_snapshot(&desk, &name, &in_use, seed)).await?;
        self.append(note);
        self.scan_desk();
        Ok(())
    }
}
