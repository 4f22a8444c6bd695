//! Measures how fast a disk makes small appends durable, and how fast it stores a large write.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use crate::trials::bench::fsync::FsyncProbe;

/// Size of an append under moderate load, as in etcd's guide to disks.
const APPEND_BYTES: usize = 2_300;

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
    let probe = FsyncProbe::create(dir, LARGE_BYTES)?;
    let figures = probe.measure(APPEND_BYTES, |_, passed| {
        progress(passed);
        passed >= time
    })?;
    Ok(Disk {
        syncs: figures.answers,
        sync_p50_millis: figures.p50_millis,
        sync_p99_millis: figures.p99_millis,
        sync_max_millis: figures.max_millis,
        syncs_per_second: figures.per_second,
        megabytes_per_second: LARGE_BYTES as f64 / 1e6 / probe.fill_time.as_secs_f64(),
    })
}
