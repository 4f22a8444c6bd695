//! Keeps a copy of the keys in `member/snap/db`, in the format of etcd's database file.
//!
//! If all members have failed, an operator can restore this file with `--skip-hash-check`, as
//! etcd's guide says. The copy is written at a start if it is missing, after every
//! `--snapshot-count` applied entries, and at a clean stop. A large state is copied less often: see
//! [`MIN_INTERVAL_FACTOR`]. The copy has no hash, and lacks the newest changes, which are only in
//! the log. The member never loads its state from it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use node_files::RealFiles;
use node_restore::directory;
use parking_lot::Mutex;

use node_core::causes::with_causes;
use node_core::shared::Shared;
use node_service::copy::{CopyError, last_entry_index, write_copy};
use node_service::image::ImageError;

/// Writes the copies of the keys.
#[derive(Clone)]
pub(super) struct CopyWriter {
    shared: Arc<Shared>,
    /// Path of the copy.
    path: PathBuf,
    /// Number of entries between two copies.
    entries_between_copies: u64,
    /// Index of the last entry in the newest copy; 0 without a copy.
    last_copied_index: Arc<AtomicU64>,
    /// Locked while a copy is written, because the member can stop while the periodic copy is still
    /// being written.
    writing: Arc<Mutex<()>>,
}

/// Minimum interval between the starts of two copies, as a multiple of the time that the earlier
/// copy took. Copying a large state takes long, and must not slow the member down.
const MIN_INTERVAL_FACTOR: u32 = 20;

impl CopyWriter {
    pub(super) fn new(shared: Arc<Shared>, data_dir: &Path, entries_between_copies: u64) -> Self {
        let path = directory::database(data_dir);
        let last_copied_index =
            Arc::new(AtomicU64::new(last_entry_index(&RealFiles, &path).unwrap_or_default()));
        Self { shared, path, entries_between_copies, last_copied_index, writing: Arc::default() }
    }

    /// Writes a copy if there is none, and then another after every `entries_between_copies`
    /// applied entries.
    pub(super) async fn write_periodically(self) {
        if !self.path.exists() {
            self.write().await;
        }
        // Real time, not the member's clock, because this limits the load on the disk.
        let mut not_before = Instant::now();
        loop {
            // The size of the state is measured after each flush. Check each time whether a copy is
            // due.
            let measured = self.shared.status.size_measured().notified();
            let last_copied_index = self.last_copied_index.load(Ordering::Relaxed);
            let started_at = Instant::now();
            if started_at >= not_before
                && self.shared.state.applied().index.0
                    >= last_copied_index.saturating_add(self.entries_between_copies)
            {
                self.write().await;
                not_before = started_at + MIN_INTERVAL_FACTOR * started_at.elapsed();
            }
            measured.await;
        }
    }

    /// Writes a copy if the newest one is out of date. If writing fails, logs a warning and keeps
    /// the old copy.
    pub(super) async fn write(&self) {
        let this = self.clone();
        // A join error is ignored: the runtime is shutting down.
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || this.replace_copy()).await {
            if let CopyError::Image(ImageError::State(_) | ImageError::Row(_)) = &error {
                // The state cannot be read, so this member cannot serve clients either: it stops.
                self.shared.fail(with_causes(&error));
            }
            tracing::warn!(copy = %self.path.display(), error = with_causes(&error),
                "the copy of the keys was not renewed");
            // Try again after the usual number of entries.
            self.last_copied_index.store(self.shared.state.applied().index.0, Ordering::Relaxed);
        }
    }

    /// Replaces the copy by one of the current state. Does nothing if the copy already contains the
    /// last applied entry.
    fn replace_copy(&self) -> Result<(), CopyError> {
        let _guard = self.writing.lock();
        let pinned = self.shared.state.pin();
        let index = pinned.applied().index.0;
        if self.last_copied_index.load(Ordering::Relaxed) == index && self.path.exists() {
            return Ok(());
        }
        write_copy(&RealFiles, pinned, &self.path)?;
        self.last_copied_index.store(index, Ordering::Relaxed);
        Ok(())
    }
}
