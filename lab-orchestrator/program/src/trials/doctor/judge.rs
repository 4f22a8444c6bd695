//! Decides from the measurements of a machine for which size of cluster it is good enough.
//!
//! The size of a cluster depends on its load:
//!
//! | size | clients | requests per second | data |
//! |---|---|---|---|
//! | small | < 100 | < 200 | < 100 MB |
//! | medium | < 500 | < 1,000 | < 500 MB |
//! | large | < 1,500 | < 10,000 | < 1 GB |
//! | xlarge | more | more | more |
//!
//! The sizes and the limits for cores and disks are those of etcd's guide "Hardware
//! recommendations". The limit for fsyncs in a small cluster is that of etcd's FAQ: 99 of 100 take
//! at most 10 ms. The limits for memory are half of those in etcd's hardware guide, because this
//! node does not keep values in memory.

use std::fmt;

use crate::machine::Machine;
use serde::Serialize;

use super::disk::Disk;

/// Size of a cluster, from small to large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Size {
    Small,
    Medium,
    Large,
    XLarge,
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Small => "small",
            Self::Medium => "medium",
            Self::Large => "large",
            Self::XLarge => "xlarge",
        })
    }
}

impl Size {
    const ALL: [Self; 4] = [Self::Small, Self::Medium, Self::Large, Self::XLarge];

    /// Returns the load of a cluster of this size, as etcd's guide describes it.
    pub(super) fn meaning(self) -> &'static str {
        match self {
            Self::Small => "fewer than 100 clients, 200 requests per second, 100 MB of data",
            Self::Medium => "fewer than 500 clients, 1,000 requests per second, 500 MB of data",
            Self::Large => "fewer than 1,500 clients, 10,000 requests per second, 1 GB of data",
            Self::XLarge => "more than 1,500 clients, 10,000 requests per second, 1 GB of data",
        }
    }
}

/// A measured property of the machine, and the cluster size for which it is enough.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Finding {
    pub(super) what: &'static str,
    pub(super) found: String,
    /// Largest size for which the value is enough. `None` if it is not enough for any size.
    pub(super) suits: Option<Size>,
    /// Advice that is printed if this property limits the size of the cluster.
    pub(super) advice: &'static str,
}

const GIB: f64 = (1u64 << 30) as f64;

/// Share of the required memory that is enough. A machine with 8 GiB reports less, because the
/// system reserves a part.
const ENOUGH_MEMORY_SHARE: f64 = 0.9;

/// Returns one finding for each measured property.
pub(super) fn judge(disk: &Disk, machine: &Machine) -> Vec<Finding> {
    let memory = machine.memory_bytes as f64 / GIB;
    let free = machine.free_bytes as f64 / GIB;
    vec![
        Finding {
            what: "99 of 100 fsyncs",
            found: format!("{:.2} ms (median {:.2})", disk.sync_p99_millis, disk.sync_p50_millis),
            // Slower fsyncs delay the heartbeats, and then the followers elect a new leader.
            suits: at_most(disk.sync_p99_millis, [10.0, 8.0, 4.0, 2.0]),
            advice: "a separate SSD for the log: each put waits for one fsync on a majority of \
                     members",
        },
        Finding {
            what: "fsyncs per second",
            found: format!("{:.0} in a row", disk.syncs_per_second),
            suits: at_least(disk.syncs_per_second, [50.0, 500.0, 1_000.0, 2_000.0]),
            advice: "a disk with more operations per second",
        },
        Finding {
            what: "large writes",
            found: format!("{:.0} MB/s", disk.megabytes_per_second),
            suits: at_least(disk.megabytes_per_second, [10.0, 50.0, 100.0, 200.0]),
            advice: "more bandwidth: a member that starts without data receives the whole database",
        },
        Finding {
            what: "cores",
            found: machine.cores.to_string(),
            suits: at_least(machine.cores as f64, [2.0, 4.0, 8.0, 16.0]),
            advice: "more cores",
        },
        Finding {
            what: "memory",
            found: format!("{memory:.1} GiB"),
            suits: at_least(memory / ENOUGH_MEMORY_SHARE, [4.0, 8.0, 16.0, 32.0]),
            advice: "more memory: members keep all keys in memory, but not their values",
        },
        Finding {
            what: "disk space",
            found: format!("{free:.1} GiB free"),
            // Space for the database up to its quota, the log, a received snapshot and a backup.
            suits: at_least(free, [2.0, 8.0, 16.0, 32.0]),
            advice: "more disk space: for a member's data, a received snapshot, and backups",
        },
    ]
}

/// Returns the largest size that all findings allow.
pub(super) fn largest_size(findings: &[Finding]) -> Option<Size> {
    findings.iter().map(|finding| finding.suits).min().flatten()
}

/// Returns the largest size whose minimum is reached. `needed` has the minima in the order of
/// [`Size::ALL`].
fn at_least(found: f64, needed: [f64; 4]) -> Option<Size> {
    let sizes = Size::ALL.into_iter().zip(needed);
    sizes.filter(|(_, needed)| found >= *needed).map(|(size, _)| size).next_back()
}

/// Returns the largest size whose maximum is not exceeded. `allowed` has the maxima in the order of
/// [`Size::ALL`].
fn at_most(found: f64, allowed: [f64; 4]) -> Option<Size> {
    let sizes = Size::ALL.into_iter().zip(allowed);
    sizes.filter(|(_, allowed)| found <= *allowed).map(|(size, _)| size).next_back()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_property_decides_the_size() {
        let good = Disk {
            syncs: 1,
            sync_p50_millis: 0.2,
            sync_p99_millis: 1.0,
            sync_max_millis: 5.0,
            syncs_per_second: 5_000.0,
            megabytes_per_second: 500.0,
        };
        let large = Machine {
            cores: 16,
            memory_bytes: 64 << 30,
            available_bytes: 60 << 30,
            free_bytes: 100 << 30,
        };
        let size = |disk: &Disk, machine: &Machine| largest_size(&judge(disk, machine));
        assert_eq!(size(&good, &large), Some(Size::XLarge));
        assert_eq!(size(&good, &Machine { cores: 4, ..large.clone() }), Some(Size::Medium));
        assert_eq!(size(&good, &Machine { cores: 1, ..large.clone() }), None);
        assert_eq!(size(&Disk { sync_p99_millis: 9.0, ..good.clone() }, &large), Some(Size::Small));
        assert_eq!(size(&Disk { sync_p99_millis: 11.0, ..good }, &large), None);
    }
}
