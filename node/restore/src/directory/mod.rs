//! The paths in etcd's data directory, and the formats of two kinds of files in it.
//!
//! ```text
//!   DIR/member/snap/db                       the database, in the format of `node_restore::bolt`
//!   DIR/member/snap/<term>-<index>.snap      the members at this log entry, see [`snap`]
//!   DIR/member/wal/<sequence>-<index>.wal    the log, see [`wal`]
//! ```
//!
//! The numbers in file names have 16 hexadecimal digits.

pub mod snap;
pub mod wal;
pub mod wire;

use std::path::{Path, PathBuf};

/// Returns the path of the database in a data directory.
#[must_use]
pub fn database(data_dir: &Path) -> PathBuf {
    snap_dir(data_dir).join("db")
}

/// Returns the directory of the database and of the [`snap`] files.
#[must_use]
pub fn snap_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("member").join("snap")
}

/// Returns the default directory of the log.
#[must_use]
pub fn wal_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("member").join("wal")
}

/// Term of the first entries of a restored cluster.
pub const FIRST_TERM: u64 = 1;
