//! Finds the snapshots in a folder by their content, because each tool names them in its own way.

use std::path::{Path, PathBuf};

use node_restore::OtherFile;
use node_restore::files::{Files as _, RealFiles};

use crate::commands::backup::is_of_backup;
use crate::store::is_zip;

/// Returns the snapshots in a local folder, whole or damaged.
pub(super) fn snapshots(folder: &Path) -> Vec<PathBuf> {
    let mut files = RealFiles.list(folder).unwrap_or_default();
    files.retain(|file| is_snapshot(file));
    files
}

/// Returns the snapshots among the files of `raft-ctl backup` that it has not written.
pub(super) fn other_snapshots(folder: &Path) -> Vec<PathBuf> {
    let has_extension = |file: &Path| file.extension().is_some_and(|extension| extension == "db");
    let mut files = RealFiles.list(folder).unwrap_or_default();
    files.retain(|file| !is_of_backup(file) && (has_extension(file) || is_snapshot(file)));
    files.sort();
    files
}

fn is_snapshot(file: &Path) -> bool {
    use OtherFile::{ChangedLineEnds, Truncated};
    file.is_file()
        && (is_zip(file)
            || matches!(
                OtherFile::recognize(&RealFiles, file),
                Ok(None | Some(Truncated { .. } | ChangedLineEnds))
            ))
}

/// Whether a file is a snapshot, or can hide one: it is packed, encrypted or not readable.
pub(super) fn can_have_snapshot(file: &Path) -> bool {
    use OtherFile::{Archive, Encrypted};
    let is_opaque = || {
        matches!(
            OtherFile::recognize(&RealFiles, file),
            Err(_) | Ok(Some(Archive { .. } | Encrypted))
        )
    };
    is_snapshot(file) || file.is_file() && is_opaque()
}
