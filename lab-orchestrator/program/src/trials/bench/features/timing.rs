//! Repeats an operation for its time, and measures the times that no member can save.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use lab_orchestrator::workload::Dialler;

use crate::trials::bench::client::Kind;
use crate::trials::bench::floor;
use crate::trials::bench::fsync::fsync_figures;
use crate::trials::bench::limits::own_processor_time;
use crate::trials::bench::load::{Length, Load};
use crate::trials::bench::samples::median;

/// An operation is repeated until it has taken this long, or has run this often.
const ENOUGH_TIME: Duration = Duration::from_millis(200);
const ENOUGH_REPEATS: usize = 200;

/// The default cost of a password's hash in both programs.
const BCRYPT_COST: u32 = 10;

/// The times of one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    /// The median of the repetitions.
    pub(super) took: Duration,
    /// Mean processor time of this process, and of the programs that it has run.
    pub(super) client: Duration,
}

/// Repeats an operation.
pub(super) async fn repeat(mut operation: impl AsyncFnMut() -> Result<()>) -> Result<Timing> {
    let (began, client_before) = (Instant::now(), own_processor_time());
    let mut seconds = Vec::new();
    while began.elapsed() < ENOUGH_TIME && seconds.len() < ENOUGH_REPEATS {
        seconds.push(once(operation()).await?.as_secs_f64());
    }
    let client = (own_processor_time() - client_before) / seconds.len() as u32;
    Ok(Timing { took: Duration::from_secs_f64(median(seconds)), client })
}

/// Returns the time of an operation that cannot be repeated.
pub(super) async fn once(operation: impl Future<Output = Result<()>>) -> Result<Duration> {
    let began = Instant::now();
    operation.await.map(|()| began.elapsed())
}

/// The smallest costs of this machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Floor {
    /// A call to a gRPC server that does nothing.
    pub(super) round_trip: Duration,
    /// A small write with its fsync.
    pub(super) fsync: Duration,
    /// The start and the end of a program that does nothing.
    pub(super) process: Duration,
    /// The hash of one password.
    pub(super) bcrypt: Duration,
}

impl Floor {
    /// Measures the machine, and the disk of `root`.
    pub(super) async fn measure(root: &Path, dialler: &Dialler) -> Result<Self> {
        let length = Length::Calls(1_000);
        let load =
            Load { kind: Kind::Range, clients: 1, connections: 1, keys: 1, value_bytes: 0, length };
        let of_millis = |millis: f64| Duration::from_secs_f64(millis / 1e3);
        let nothing = async || Ok(tokio::process::Command::new("true").status().await.map(drop)?);
        let hash = async || Ok(bcrypt::hash("password", BCRYPT_COST).map(drop)?);
        Ok(Self {
            round_trip: of_millis(floor::measure(load, dialler).await?.p50_millis),
            fsync: of_millis(fsync_figures(root).context("measure the disk")?.p50_millis),
            process: repeat(nothing).await.context("run `true`")?.took,
            bcrypt: repeat(hash).await?.took,
        })
    }
}

/// The smallest costs of the work on one snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FileFloor {
    /// Reading it from the kernel's cache.
    pub(super) read: Duration,
    /// Its SHA-256.
    pub(super) hash: Duration,
    /// Writing it with an fsync.
    pub(super) write: Duration,
}

impl FileFloor {
    /// Measures with the contents of a file. It writes a copy beside the file, and deletes it.
    pub(super) async fn measure(file: &Path) -> Result<Self> {
        let bytes = std::fs::read(file).context("read a snapshot")?;
        let hash = async || {
            std::hint::black_box(ring::digest::digest(&ring::digest::SHA256, &bytes));
            Ok(())
        };
        let read = async || {
            let (mut file, mut buffer) = (File::open(file)?, vec![0; 128 << 10]);
            while file.read(&mut buffer)? > 0 {}
            Ok(())
        };
        let mut copy = tempfile::tempfile_in(file.with_file_name(""))?;
        let write = async { Ok(copy.write_all(&bytes).and_then(|()| copy.sync_all())?) };
        Ok(Self {
            read: repeat(read).await?.took,
            hash: repeat(hash).await?.took,
            write: once(write).await?,
        })
    }

    /// The limit of a job that hashes and writes the file side by side.
    pub(super) fn copy(self) -> Duration {
        self.hash.max(self.write)
    }
}
