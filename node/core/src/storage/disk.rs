//! The disk interface of the storage layer: two small traits.
//!
//! ```text
//!   wal ──────────────► Disk / DiskFile ◄────────── StoreFile ◄── redb (state)
//!                          ▲   ▲   ▲
//!                 RealDisk ┘   │   └ MemoryDisk (simulation: power loss, torn sectors)
//!                          FaultDisk (the lab: slow, stuck, full, failing)
//! ```
//!
//! The traits contain only what the log and redb need, with the guarantees of POSIX: the content of
//! a file is durable after [`DiskFile::sync`], and names in a directory (created, renamed, removed)
//! are durable after [`Disk::sync_dir`]. Nothing else is guaranteed. An open file stays readable
//! after its name is removed or replaced.

use std::{any::Any, fmt, io, ops::Range, path::Path, sync::Arc, time::Duration};

/// A file system.
pub trait Disk: fmt::Debug + Send + Sync + 'static {
    /// Creates `dir` and missing parents, readable only by the owner. An existing directory is not
    /// an error.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Opens the file at `path` for reading and writing.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;

    /// Renames a file and replaces an existing file `to`. Both paths are in the same directory.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file name.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Returns the sorted names of the files in `dir`, without subdirectories.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Makes all changes of names in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Takes the lock of the file at `path`, which is created if it is missing. The lock is held
    /// until the returned value is dropped. Fails with `WouldBlock` if another process holds the
    /// lock.
    ///
    /// A disk that only this process uses needs no lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        let _ = path;
        Ok(Box::new(()))
    }

    /// Whether the file exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Returns the times of a directory; `None` if the file system keeps no birth time.
    fn folder_times(&self, dir: &Path) -> io::Result<Option<FolderTimes>>;
}

/// Two times of a directory, since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FolderTimes {
    /// Its creation. No program can set this time.
    pub born_at: Duration,
    /// The last change of its names. `cp -a` and `tar` take this time from the original.
    pub modified_at: Duration,
}

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// The file must not exist; an empty one is created.
    New,
    /// Creates an empty file if none exists.
    ExistingOrNew,
}

/// An open file. Offsets and lengths are in bytes.
pub trait DiskFile: fmt::Debug + Send + Sync + 'static {
    /// Fills `buffer` from `offset`. Fails with `UnexpectedEof` if the file is too short.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes all `bytes` at `offset`. The file grows if needed.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes content and length durable (`fdatasync`).
    ///
    /// After an error it is unknown which writes since the last successful sync are durable, and a
    /// later success says nothing about them. The caller must not retry and must stop using the
    /// file.
    fn sync(&self) -> io::Result<()>;

    /// Starts to write the content to the disk, so that a later [`Self::sync`] has little to do. It
    /// guarantees nothing. It first waits for the work of its previous call, whose error it returns;
    /// so does `sync`.
    fn start_sync(&self) -> io::Result<()> {
        Ok(())
    }

    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Length of the file, in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Space that the file occupies on disk, in bytes. It can be less than the length: redb doubles
    /// the file when it is full, and parts never written occupy no space.
    fn occupied(&self) -> io::Result<u64> {
        self.len()
    }

    /// Frees the space of a file in small steps, if the file has no name any more. A file system
    /// that frees a large file at once delays the fsyncs of the log.
    fn release(&self) -> io::Result<()> {
        Ok(())
    }

    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// Size of one write of [`zero_fill`], in bytes. Linux caches a file in units as large as its
/// writes, and each later write and sync visits every block of its unit.
const ZERO_FILL_BYTES: usize = 32 << 10;

/// Writes zeros to `range` of `file` and syncs it.
///
/// The zeros must really be written. If the file has a hole or a preallocated extent, every later
/// `fdatasync` also commits a file-system transaction, which halves the throughput of the log.
pub fn zero_fill(file: &dyn DiskFile, range: Range<u64>) -> io::Result<()> {
    let zeros = vec![0; (range.end - range.start).min(ZERO_FILL_BYTES as u64) as usize];
    for offset in range.clone().step_by(ZERO_FILL_BYTES) {
        let rest = usize::try_from(range.end - offset).unwrap_or(ZERO_FILL_BYTES);
        file.write_at(offset, &zeros[..zeros.len().min(rest)])?;
    }
    file.sync()
}
