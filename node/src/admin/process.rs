//! Metrics of the process: memory, processor time, start time and open files.
//!
//! They are read from `/proc`. A value that the system does not report has no series.

use std::fs;

use prometheus::{Counter, Gauge};
use rustix::process::{Resource, getrlimit};

use node_core::metrics::MetricFactory;

/// The unit of the times in `/proc`, per second (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Adds the current values.
pub(super) fn add_usage(factory: &MetricFactory<'_>) {
    // The program's name is in two of the files, and may not be UTF-8.
    let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    let (status, stat) = (read("/proc/self/status"), read("/proc/self/stat"));
    let bytes = |name| Some(number_after(&status, name)? * 1024.0);
    let seconds = |field| Some(stat_field(&stat, field)? / TICKS_PER_SECOND);
    let booted_at = number_after(&read("/proc/stat"), "btime");
    let started_at = booted_at.zip(seconds(22)).map(|(boot, since_boot)| boot + since_boot);
    let open_files = fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as f64);
    let max_files = getrlimit(Resource::Nofile).current.map(|limit| limit as f64);
    for (name, help, value) in [
        ("process_resident_memory_bytes", "Resident memory of this process.", bytes("VmRSS:")),
        ("process_virtual_memory_bytes", "Virtual memory of this process.", bytes("VmSize:")),
        ("process_start_time_seconds", "Start of this process, since 1970.", started_at),
        ("process_open_fds", "Open file descriptors.", open_files),
        ("process_max_fds", "Limit of open file descriptors.", max_files),
        ("os_fd_used", "Open file descriptors.", open_files),
        ("os_fd_limit", "Limit of open file descriptors.", max_files),
    ] {
        if let Some(value) = value {
            factory.add(Gauge::new(name, help)).set(value);
        }
    }
    if let (Some(user), Some(system)) = (seconds(14), seconds(15)) {
        let counter = Counter::new("process_cpu_seconds_total", "Processor time of this process.");
        factory.add(counter).inc_by(user + system);
    }
}

/// Returns the first number of the line that begins with `name`.
fn number_after(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// Returns a field of `/proc/self/stat`, by its number in proc(5), from 3 on.
fn stat_field(stat: &str, number: usize) -> Option<f64> {
    // Field 2 is the program's name in parentheses, and can contain spaces.
    stat.rsplit_once(')')?.1.split_whitespace().nth(number - 3)?.parse().ok()
}
