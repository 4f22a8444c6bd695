//! Files of the log: names, and preparation of new ones.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::failpoint::{Failpoint, hit};
use crate::storage::disk::{Disk, DiskFile, OpenMode, zero_fill};

use super::{WalError, frame::SegmentHeader};

/// Suffix of files that are not yet, or no longer, segments.
pub(super) const LEFTOVER_SUFFIX: &str = ".tmp";

const SEGMENT_SUFFIX: &str = ".wal";

/// A segment of the log.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) header: SegmentHeader,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
    /// Size of the file, in bytes.
    pub(super) bytes: u64,
    /// Highest index of a valid entry in this segment; 0 if there is none.
    pub(super) max_index: u64,
}

impl Segment {
    /// Records durably that a later segment exists. The name of that segment must be durable. The
    /// header lies in one sector, so a power loss leaves the old header or the new one.
    pub(super) fn mark_continued(&mut self) -> Result<(), WalError> {
        self.header.is_continued = true;
        self.file.write_at(0, &self.header.encode()).map_err(io_error("write", &self.path))?;
        self.file.sync().map_err(io_error("sync", &self.path))
    }
}

/// A durable file, filled with zeros or old frames, that can become a segment.
#[derive(Debug)]
pub(super) struct Spare {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) bytes: u64,
}

/// Returns the file name of segment `seq`. `next_index` follows the last entry of the log.
pub(super) fn segment_name(seq: u64, next_index: u64) -> String {
    format!("{seq:016x}-{next_index:016x}{SEGMENT_SUFFIX}")
}

/// Returns the segment number in a file name, or `None` if it is not a segment.
pub(super) fn parse_segment_name(name: &str) -> Option<u64> {
    let (seq, next_index) = name.strip_suffix(SEGMENT_SUFFIX)?.split_once('-')?;
    let hex = |text: &str| (text.len() == 16).then(|| u64::from_str_radix(text, 16).ok())?;
    hex(next_index)?;
    hex(seq)
}

/// Adds the failed operation and the file to an I/O error.
pub(super) fn io_error<'a>(
    operation: &'static str,
    path: &'a Path,
) -> impl FnOnce(io::Error) -> WalError + 'a {
    move |source| WalError::Io { operation, path: path.to_path_buf(), source }
}

/// Creates a file with `bytes` zeros. Its content is durable, its name is not. Each `step_bytes` have
/// their own sync.
pub(super) fn prepare(
    disk: &dyn Disk,
    path: PathBuf,
    bytes: u64,
    step_bytes: usize,
) -> Result<Spare, WalError> {
    let file = disk.open(&path, OpenMode::New).map_err(io_error("create", &path))?;
    hit(Failpoint::SpareCreated);
    for start in (0..bytes).step_by(step_bytes) {
        let end = bytes.min(start.saturating_add(step_bytes as u64));
        zero_fill(&*file, start..end).map_err(io_error("fill with zeros", &path))?;
    }
    Ok(Spare { path, file, bytes })
}

/// Returns the salt of a segment. It is different for each `seq`, and unpredictable if `seed` is.
pub(super) fn salt(seed: u64, seq: u64) -> u64 {
    // The finalizer of SplitMix64 is a bijection, so different segment numbers have different
    // salts.
    let mut mixed = seed.wrapping_add(seq.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
