//! The file that keeps a member down whose keys differ from those of a majority.
//!
//! A member compares its keys while it serves. Without the file, a supervisor that starts it again
//! would let it serve the wrong keys for a moment each time.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use node_core::storage::DataDirectory;
use node_restore::FileError;
use node_restore::files::{Files as _, Readers, RealFiles};

/// The member has the file.
#[derive(Debug, thiserror::Error)]
#[error("an earlier start has found other keys than a majority of the members has: see {}", .0.display())]
pub struct MarkedError(PathBuf);

fn path_in(data_dir: &Path) -> PathBuf {
    DataDirectory::member_dir_of(data_dir).join("different-keys")
}

/// Creates the file, durably. `why` is a text for people.
pub(super) fn set(data_dir: &Path, why: &str) -> Result<(), FileError> {
    let path = path_in(data_dir);
    let write = || {
        let mut file = RealFiles.create(&path, Readers::ByUmask)?;
        node_restore::inherit_owner(&RealFiles, &path);
        writeln!(file, "{why}")?;
        file.sync_all()?;
        RealFiles.sync_dir(&DataDirectory::member_dir_of(data_dir))
    };
    write().map_err(FileError::of("write", &path))
}

/// Checks that the member may start.
///
/// # Errors
/// Fails if the file exists, even if it is empty.
pub fn check(data_dir: &Path) -> Result<(), MarkedError> {
    let path = path_in(data_dir);
    if RealFiles.exists(&path) { Err(MarkedError(path)) } else { Ok(()) }
}
