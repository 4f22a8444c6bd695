//! Measures what limits a member on this machine: cores, memory and disk space.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use super::samples::Figures;

/// Unit of processor time that Linux reports to programs (USER_HZ is 100).
const MILLIS_PER_TICK: u64 = 10;

/// Indexes of two times in `/proc/PID/stat`, counted after the name.
const OWN_TIME_FIELD: usize = 11;
const CHILDREN_TIME_FIELD: usize = 13;

/// Returns the processor time that a process has used so far; `None` if the system does not report
/// it.
fn processor_time(pid: u32) -> Option<Duration> {
    time_in_stat(pid, OWN_TIME_FIELD)
}

/// Adds the time in user mode at this index, and the time in the kernel after it.
fn time_in_stat(pid: u32, field: usize) -> Option<Duration> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may contain anything, so count the fields after it.
    let fields: Vec<_> = text.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks_at = |index: usize| fields.get(index)?.parse::<u64>().ok();
    let ticks = ticks_at(field)? + ticks_at(field + 1)?;
    Some(Duration::from_millis(ticks * MILLIS_PER_TICK))
}

/// Returns the processor time of this process, and of the programs that it has waited for.
pub(super) fn own_processor_time() -> Duration {
    let own = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let own = Duration::try_from(own).unwrap_or_default();
    own + time_in_stat(std::process::id(), CHILDREN_TIME_FIELD).unwrap_or_default()
}

/// Returns the memory of a process, in bytes: all that is resident for the `field` `VmRSS`, or
/// without mapped files for `RssAnon`. `None` if the system does not report it.
pub(super) fn memory_bytes(pid: u32, field: &str) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    Some(value.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}

/// Returns the disk space of a file, or of all files below a directory, in bytes.
pub(super) fn disk_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| disk_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.blocks() * 512),
    }
}

/// Returns the idle time of all cores so far.
fn idle_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/stat").ok()?;
    // The first line is `cpu USER NICE SYSTEM IDLE IOWAIT …`. A core that waits for a disk is idle,
    // too.
    let fields: Vec<_> = text.lines().next()?.split_whitespace().collect();
    let ticks: u64 = fields.get(4)?.parse::<u64>().ok()? + fields.get(5)?.parse::<u64>().ok()?;
    Some(Duration::from_millis(ticks * MILLIS_PER_TICK))
}

/// Use of the cores between two measurements.
pub(super) struct Cores {
    began: Instant,
    members: Vec<u32>,
    first: ProcessorTimes,
}

/// Processor times so far; `None` if the system does not report them.
#[derive(Clone, Copy, Default)]
struct ProcessorTimes {
    members: Option<Duration>,
    client: Option<Duration>,
    idle: Option<Duration>,
}

impl Cores {
    /// Takes the first measurement.
    pub(super) fn start(members: &[u32]) -> Self {
        let mut cores = Self {
            began: Instant::now(),
            members: members.to_vec(),
            first: ProcessorTimes::default(),
        };
        cores.first = cores.measure();
        cores
    }

    fn measure(&self) -> ProcessorTimes {
        let members = self.members.iter().map(|pid| processor_time(*pid)).sum();
        ProcessorTimes {
            members: if self.members.is_empty() { None } else { members },
            client: processor_time(std::process::id()),
            idle: idle_time(),
        }
    }

    /// Takes the second measurement, and adds the use of the cores to `figures`.
    pub(super) fn finish(self, mut figures: Figures) -> Figures {
        let elapsed = self.began.elapsed().as_secs_f64();
        let now = self.measure();
        let cores = |before: Option<Duration>, after: Option<Duration>| {
            Some((after?.checked_sub(before?)?).as_secs_f64() / elapsed)
        };
        figures.member_cores = cores(self.first.members, now.members);
        figures.client_cores = cores(self.first.client, now.client);
        figures.idle_cores = cores(self.first.idle, now.idle);
        figures
    }
}
