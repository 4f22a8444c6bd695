//! `raft-node-training`: a member with planted (deliberate) bugs and failpoints, to test that the
//! lab's checks detect bugs. Do not store real data in it.
//!
//! Its own flags come before the flags of `raft-node`:
//!
//! ```text
//!   --break NAME              activate a planted bug
//!   --power-loss DIR          simulate power losses; unsynced changes are saved in DIR
//!   --wal-segment-bytes N     size of the log's segments; small ones are full quickly
//!   --failpoints              list all failpoints (name, stage, description) and exit
//! ```
//!
//! The socket of `--lab-control` has additional commands: crash at a failpoint, or simulate a power
//! loss.

use std::ffi::OsString;
use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use node_core::failpoint::TABLE;
use node_core::failpoint::armed::End;
use node_core::recover::Options;
use node_core::storage::WalOptions;
use node_core::training::{ActiveBug, PlantedBug};

use super::{control, crash};
use crate::disk::power::PowerDisk;
use crate::host::{Host, start_spares_thread};

/// Minimum size of a segment of the log, in bytes. It has room for one or two frames of the log.
const MIN_SEGMENT_BYTES: u64 = 4096;

/// Runs the program with the arguments of this process. `commit` is that of the build.
pub fn main(commit: Option<&str>) -> ExitCode {
    crash::enable_failpoints();
    let mut arguments = std::env::args_os().skip(1).peekable();
    match parse_flags(&mut arguments) {
        Ok(Parsed::Run(planted, host)) => crate::program::run(arguments, planted, host, commit),
        Ok(Parsed::Listed) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("{why}");
            ExitCode::from(2)
        }
    }
}

enum Parsed {
    /// Run a member with this planted bug, if any.
    Run(ActiveBug, Host),
    /// The failpoints were printed.
    Listed,
}

/// Parses the training program's own flags, and leaves those of `raft-node` in `arguments`.
fn parse_flags(arguments: &mut Peekable<impl Iterator<Item = OsString>>) -> Result<Parsed, String> {
    let mut planted = ActiveBug::default();
    let mut host = Host::default();
    let mut power_directory: Option<PathBuf> = None;
    host.controls = host.controls.extend(control::execute_command);
    loop {
        let Some(flag) = arguments.next_if(|argument| {
            let flags = ["--break", "--power-loss", "--wal-segment-bytes", "--failpoints"];
            flags.iter().any(|flag| argument == *flag)
        }) else {
            if let Some(directory) = power_directory {
                host.disk = power_loss_disk(&directory, planted)?.shared();
            }
            return Ok(Parsed::Run(planted, host));
        };
        if flag == "--failpoints" {
            for row in TABLE {
                println!("{}\t{}\t{}", row.name, row.stage.name(), row.shows.trim());
            }
            return Ok(Parsed::Listed);
        }
        let value = arguments.next().unwrap_or_default();
        match flag.to_str() {
            Some("--break") => planted = ActiveBug::new(Some(parse_bug(&value.to_string_lossy())?)),
            Some("--power-loss") => power_directory = Some(PathBuf::from(value)),
            _ => host.options = small_segments(&value.to_string_lossy())?,
        }
    }
}

fn parse_bug(name: &str) -> Result<PlantedBug, String> {
    let bug = PlantedBug::from_str(name, false).map_err(|_| {
        let names: Vec<_> = PlantedBug::value_variants()
            .iter()
            .filter_map(|bug| Some(bug.to_possible_value()?.get_name().to_owned()))
            .collect();
        format!("--break {name}: no such bug; there are: {}", names.join(", "))
    })?;
    eprintln!("raft-node-training: the bug `{name}` is planted; do not store real data here");
    Ok(bug)
}

/// Returns a disk that can simulate a power loss. `directory` stores its unsynced changes.
fn power_loss_disk(directory: &Path, planted: ActiveBug) -> Result<PowerDisk, String> {
    let disk = PowerDisk::open(directory)
        .map_err(|error| format!("--power-loss: failed to use {}: {error}", directory.display()))?;
    let shared_disk = disk.clone();
    crash::before_end(move |end| match end {
        End::Crash => shared_disk.crash(),
        // One disk in nine keeps all unsynced writes by chance, which would hide this bug.
        End::PowerLoss(_) if planted.has(PlantedBug::PromiseBeforeFsync) => {
            shared_disk.cut_power(|| false)
        }
        End::PowerLoss(seed) => shared_disk.power_loss(seed),
    });
    Ok(disk)
}

/// Returns options with segments of this size for the log.
fn small_segments(bytes: &str) -> Result<Options, String> {
    let segment_bytes = bytes.parse().ok().filter(|bytes| *bytes >= MIN_SEGMENT_BYTES);
    let segment_bytes = segment_bytes.ok_or_else(|| {
        format!("--wal-segment-bytes {bytes}: give a number of bytes, at least {MIN_SEGMENT_BYTES}")
    })?;
    let wal = WalOptions {
        first_segment_bytes: segment_bytes,
        segment_bytes,
        background: Some(start_spares_thread),
        ..WalOptions::default()
    };
    Ok(Options { wal, ..Options::default() })
}
