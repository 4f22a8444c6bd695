//! The data directory: its subdirectories, and the lock that excludes other processes.

use std::{
    any::Any,
    io,
    path::{Path, PathBuf},
};

use crate::failpoint::{Failpoint, hit};

use super::disk::Disk;

/// Subdirectory of the data directory that contains all files of the member.
const MEMBER_DIR: &str = "member";
const WAL_DIR: &str = "wal";
const LOCK_FILE: &str = "lock";

/// A member's directory, locked by this process.
#[derive(Debug)]
pub struct DataDirectory {
    member: PathBuf,
    wal: PathBuf,
    /// Locked until this value is dropped.
    _lock: Box<dyn Any + Send + Sync>,
}

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// Another process has locked it.
    #[error("another process uses the data directory {}", dir.display())]
    InUse {
        /// Data directory.
        dir: PathBuf,
    },
    /// An operation of the operating system failed.
    #[error("failed to {operation} {}", path.display())]
    Io {
        /// Failed operation.
        operation: &'static str,
        /// File or directory.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
}

impl DataDirectory {
    /// Creates missing directories, readable only by their owner, and takes the lock.
    ///
    /// # Errors
    ///
    /// [`DirectoryError::InUse`] if another process holds the lock. The operating system releases
    /// the lock when that process ends, also after a crash.
    pub fn lock(disk: &dyn Disk, data_dir: &Path) -> Result<Self, DirectoryError> {
        let member = Self::member_dir_of(data_dir);
        let wal = Self::wal_dir_of(data_dir);
        disk.create_dir(&wal).map_err(io_error("create", &wal))?;
        disk.create_dir(&member).map_err(io_error("create", &member))?;
        hit(Failpoint::DirectoriesMade);
        for dir in [member.as_path(), data_dir] {
            disk.sync_dir(dir).map_err(io_error("sync", dir))?;
        }
        let path = member.join(LOCK_FILE);
        let lock = disk.lock(&path).map_err(|source| match source.kind() {
            io::ErrorKind::WouldBlock => DirectoryError::InUse { dir: data_dir.to_path_buf() },
            _ => io_error("lock", &path)(source),
        })?;
        Ok(Self { member, wal, _lock: lock })
    }

    /// Path of the member's directory inside a data directory. It need not exist.
    #[must_use]
    pub fn member_dir_of(data_dir: &Path) -> PathBuf {
        data_dir.join(MEMBER_DIR)
    }

    /// Path of the log's directory inside a data directory. With `--wal-dir` it is a link.
    #[must_use]
    pub fn wal_dir_of(data_dir: &Path) -> PathBuf {
        Self::member_dir_of(data_dir).join(WAL_DIR)
    }

    /// The data directory itself.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        self.member.parent().expect("`lock` has joined a name to it")
    }

    /// Directory of the state's database.
    #[must_use]
    pub fn member_dir(&self) -> &Path {
        &self.member
    }

    /// Directory of the log.
    #[must_use]
    pub fn wal_dir(&self) -> &Path {
        &self.wal
    }
}

fn io_error<'a>(
    operation: &'static str,
    path: &'a Path,
) -> impl FnOnce(io::Error) -> DirectoryError + 'a {
    move |source| DirectoryError::Io { operation, path: path.to_path_buf(), source }
}
