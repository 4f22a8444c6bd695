//! Measures how fast a disk makes small appends durable, and how fast it stores a large write.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Serialize;

/// Size of an append under moderate load, as in etcd's guide to disks.
const APPEND_BYTES: usize = 2_300;

/// Size of the part of the test file that the appends overwrite. The large write has already
/// written this part, so each sync of an append writes only data.
const OVERWRITTEN_BYTES: u64 = 22 << 20;

/// Size of the large write, which creates the test file.
const LARGE_BYTES: usize = 64 << 20;

/// The measured values.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Disk {
    /// Number of appends that were made durable.
    pub(super) syncs: usize,
    /// Median time of a sync.
    pub(super) sync_p50_millis: f64,
    /// 99th percentile of the time of a sync.
    pub(super) sync_p99_millis: f64,
    /// Slowest sync.
    pub(super) sync_max_millis: f64,
    /// Number of durable appends per second, one after the other.
    pub(super) syncs_per_second: f64,
    /// Rate of a large write with one sync at the end.
    pub(super) megabytes_per_second: f64,
}

/// Measures the disk of a directory for this time; calls `progress` with the time that has passed.
///
/// # Errors
/// No file can be written in the directory.
pub(super) fn measure(
    dir: &Path,
    time: Duration,
    mut progress: impl FnMut(Duration),
) -> io::Result<Disk> {
    // The file has no name, so the system deletes it when the program ends.
    let mut file = tempfile::tempfile_in(dir)?;
    let large = vec![0x5a; LARGE_BYTES];
    let since = Instant::now();
    file.write_all(&large)?;
    file.sync_data()?;
    let megabytes_per_second = LARGE_BYTES as f64 / 1e6 / since.elapsed().as_secs_f64();
    let mut micros = measure_appends(&file, time, &mut progress)?;
    micros.sort_unstable();
    let seconds = micros.iter().sum::<u64>() as f64 / 1e6;
    let percentile_millis = |share: f64| {
        let rank = (micros.len() as f64 * share).ceil() as usize;
        micros[rank.clamp(1, micros.len()) - 1] as f64 / 1e3
    };
    Ok(Disk {
        syncs: micros.len(),
        sync_p50_millis: percentile_millis(0.5),
        sync_p99_millis: percentile_millis(0.99),
        sync_max_millis: percentile_millis(1.0),
        syncs_per_second: micros.len() as f64 / seconds,
        megabytes_per_second,
    })
}

/// Makes durable appends for this time, at least one, and returns the microseconds that each took.
fn measure_appends(
    file: &File,
    time: Duration,
    progress: &mut impl FnMut(Duration),
) -> io::Result<Vec<u64>> {
    let append = vec![0xa5; APPEND_BYTES];
    let mut micros = Vec::new();
    let begun = Instant::now();
    let mut offset = 0;
    while micros.is_empty() || begun.elapsed() < time {
        progress(begun.elapsed());
        let since = Instant::now();
        file.write_all_at(&append, offset)?;
        file.sync_data()?;
        micros.push(u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX));
        offset = (offset + APPEND_BYTES as u64) % (OVERWRITTEN_BYTES - APPEND_BYTES as u64);
    }
    Ok(micros)
}
