//! Reads and writes `member/snap/db`, the copy of a member's keys in the format of etcd's database.

use std::io::BufReader;
use std::path::Path;

use node_bolt::Reader;
use node_bolt::schema::{self, MetaRows};
use node_core::storage::PinnedState;
use node_files::{Files, Readers};
use node_restore::FileError;

use crate::image::{ImageError, StateImage};

/// Why a copy could not be written. The old copy is kept.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The state cannot be read.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// The file cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Returns the index of the last entry in a database file; `None` if there is no valid file.
pub fn last_entry_index(files: &dyn Files, path: &Path) -> Option<u64> {
    let mut image = Reader::open(BufReader::new(files.open(path).ok()?)).ok()?;
    let mut meta = MetaRows::default();
    for pair in image.bucket(schema::META).ok()?? {
        let pair = pair.ok()?;
        meta.read_row(&pair.key, &pair.value).ok()?;
    }
    meta.consistent_index
}

/// Replaces the copy at `path`. The new one is written to a temporary file, synced, and then
/// renamed. Returns its length in bytes.
pub fn write_copy(files: &dyn Files, pinned: PinnedState, path: &Path) -> Result<u64, CopyError> {
    let dir = path.parent().expect("it is in a folder of the data directory");
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !files.is_dir(dir);
    for missing in dir.ancestors().take_while(is_missing).collect::<Vec<_>>().iter().rev() {
        files.create_dir(missing, Readers::Owner).map_err(FileError::of("create", dir))?;
    }
    let image = StateImage::new(pinned)?;
    let temporary_path = path.with_extension("tmp");
    let opened = files.create(&temporary_path, Readers::Owner);
    let mut file = opened.map_err(FileError::of("create", &temporary_path))?;
    image.write(&mut file)?;
    file.sync_all().map_err(FileError::of("sync", &temporary_path))?;
    files.rename(&temporary_path, path).map_err(FileError::of("rename", &temporary_path))?;
    files.sync_dir(dir).map_err(FileError::of("sync", dir))?;
    Ok(image.bytes())
}
