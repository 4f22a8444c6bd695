//! Reads the cores, memory and free disk space of this machine.

use std::fs;
use std::io;
use std::path::Path;

use rustix::fs::statvfs;
use serde::Serialize;

/// Resources of the machine.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Machine {
    /// Number of cores that this process may use.
    pub cores: usize,
    /// Memory of the machine, or the limit of the container if it is lower.
    pub memory_bytes: u64,
    /// Memory that is available now.
    pub available_bytes: u64,
    /// Free disk space for ordinary users.
    pub free_bytes: u64,
}

/// Examines this machine and the disk of a directory.
///
/// # Errors
/// The system does not report these resources.
pub(crate) fn examine(dir: &Path) -> io::Result<Machine> {
    let cores = std::thread::available_parallelism()?.get();
    let text = fs::read_to_string("/proc/meminfo")?;
    let bytes = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        kib.unwrap_or_default() * 1024
    };
    // Memory limit of the container, as control groups of version 2 report it.
    let limit = fs::read_to_string("/sys/fs/cgroup/memory.max").ok();
    let limit = limit.and_then(|limit| limit.trim().parse::<u64>().ok()).unwrap_or(u64::MAX);
    let disk = statvfs(dir)?;
    Ok(Machine {
        cores,
        memory_bytes: bytes("MemTotal").min(limit),
        available_bytes: bytes("MemAvailable").min(limit),
        free_bytes: disk.f_bavail * disk.f_frsize,
    })
}
