//! `raft-lab doctor DIR`: measures for which size of cluster this machine and this disk are good
//! enough.
//!
//! ```text
//!  disk ── syncs of small appends, as a log makes them ──► p99 ┐
//!       └─ one large write ──► bytes per second                ├─► judge: none, small … xlarge
//!  machine ── cores, memory, free disk space ──────────────────┘
//! ```
//!
//! Sizes and limits are those of etcd's guides on hardware and disks. The test writes to a
//! temporary file in DIR.
//!
//! The network to the other machines is not measured. `raft-ctl check perf` measures a running
//! cluster, with its network.

mod disk;
mod judge;

use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use crate::machine::{self, Machine};
use anyhow::{Context as _, Result};
use clap::Args;
use lab_orchestrator::cli::{Outcome, TextOutput, print_line, wants_json};
use serde::Serialize;

use disk::Disk;
use judge::{Finding, Size};

/// Options of `raft-lab doctor`.
#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// A directory on the disk to measure; if it does not exist yet, its nearest existing parent.
    dir: PathBuf,
    /// Duration of the measurement of the disk, seconds.
    #[arg(long, default_value = "5", value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Print the findings as JSON (also when the output is not a terminal).
    #[arg(long)]
    json: bool,
}

/// All results.
#[derive(Debug, Serialize)]
struct Report {
    dir: PathBuf,
    disk: Disk,
    machine: Machine,
    findings: Vec<Finding>,
    /// Largest size of a cluster that all findings allow; `None` if there is none.
    suits: Option<Size>,
}

/// Examines the machine and prints the results.
///
/// # Errors
/// If the directory or the machine cannot be examined.
pub(crate) fn doctor(args: &DoctorArgs) -> Result<ExitCode> {
    anyhow::ensure!(cfg!(target_os = "linux"), "`doctor` can examine a machine on Linux only");
    let DoctorArgs { dir, seconds, json } = args;
    let dir = &nearest_existing(dir);
    if *dir != args.dir {
        eprintln!("{} does not exist; measuring {}", args.dir.display(), dir.display());
    }
    let shows_progress = std::io::stderr().is_terminal();
    let mut shown_second = u64::MAX;
    let disk = disk::measure(dir, Duration::from_secs(*seconds), |passed| {
        if shows_progress && passed.as_secs() != shown_second {
            shown_second = passed.as_secs();
            // An error while printing progress does not matter.
            write!(std::io::stderr(), "\rmeasuring the disk: {shown_second} of {seconds} s ").ok();
        }
    });
    if shows_progress {
        write!(std::io::stderr(), "\r\u{1b}[K").ok();
    }
    let disk = disk.with_context(|| format!("measure the disk of {}", dir.display()))?;
    let machine = machine::examine(dir).context("examine the machine")?;
    let findings = judge::judge(&disk, &machine);
    let suits = judge::largest_size(&findings);
    let report = Report { dir: dir.clone(), disk, machine, findings, suits };
    if wants_json(*json) {
        print_line(&serde_json::to_string_pretty(&report).context("write the findings")?);
    }
    let output = TextOutput::choose(*json);
    output.print_line(format_report(&report, output.has_colour()).trim_end());
    let (outcome, verdict) = match report.suits {
        Some(size) => (Outcome::Valid, format!("this machine suits clusters up to {size}")),
        None => (Outcome::Invalid, "this machine suits no production cluster".to_owned()),
    };
    outcome.print_last_line(&verdict);
    Ok(outcome.into())
}

/// Returns `dir` or, if it does not exist, the nearest directory above it that does. A member
/// creates its data directory there.
fn nearest_existing(dir: &Path) -> PathBuf {
    // If a path cannot be examined, the measurement reports the reason.
    let found = dir.ancestors().find(|path| path.try_exists().unwrap_or(true));
    found.unwrap_or(Path::new(".")).to_path_buf()
}

/// Formats the findings as a table, followed by the advice for the property that limits the size.
fn format_report(report: &Report, colour: bool) -> String {
    let paint = |code: &str, text: String| {
        if colour { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text }
    };
    let mut text = format!("{}\n\n", report.dir.display());
    for Finding { what, found, suits, advice: _ } in &report.findings {
        let size = match suits {
            Some(size) => paint("32", format!("up to {size}")),
            None => paint("31", "for no cluster".to_owned()),
        };
        text.push_str(&format!("  {what:<22} {found:<34} {size}\n"));
    }
    let verdict = match report.suits {
        Some(size) => paint("1;32", format!("suits clusters up to {size}: {}", size.meaning())),
        None => paint("1;31", "suits no production cluster".to_owned()),
    };
    text.push_str(&format!("\n{verdict}\n"));
    let limiting = report.findings.iter().filter(|finding| finding.suits == report.suits);
    for Finding { advice, .. } in limiting {
        text.push_str(&format!("  {advice}\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_limiting_property_gets_advice() {
        let findings = vec![
            Finding {
                what: "memory",
                found: "64 GiB".to_owned(),
                suits: Some(Size::XLarge),
                advice: "more memory",
            },
            Finding {
                what: "fsync",
                found: "p99 12 ms".to_owned(),
                suits: None,
                advice: "a faster disk",
            },
        ];
        let suits = judge::largest_size(&findings);
        let report = Report {
            dir: PathBuf::from("/d"),
            disk: Disk::default(),
            machine: Machine::default(),
            findings,
            suits,
        };
        let text = format_report(&report, false);
        assert!(text.contains("suits no production cluster"), "{text}");
        assert!(text.contains("a faster disk") && !text.contains("more memory"), "{text}");
    }

    #[test]
    fn a_missing_directory_is_measured_at_its_nearest_parent() {
        let folder = tempfile::tempdir().expect("a folder");
        assert_eq!(nearest_existing(folder.path()), folder.path());
        assert_eq!(nearest_existing(&folder.path().join("var/lib/raft-node")), folder.path());
        assert_eq!(nearest_existing(Path::new("not/here")), Path::new("."));
    }

    #[test]
    fn examining_a_directory_leaves_no_files_in_it() {
        let folder = tempfile::tempdir().expect("a folder");
        let disk =
            disk::measure(folder.path(), Duration::from_millis(200), |_| {}).expect("a disk");
        assert!(disk.syncs > 0 && disk.sync_p50_millis <= disk.sync_p99_millis, "{disk:?}");
        let machine = machine::examine(folder.path()).expect("a machine");
        assert!(machine.cores > 0 && machine.free_bytes > 0, "{machine:?}");
        let left = std::fs::read_dir(folder.path()).expect("it is there").count();
        assert_eq!(left, 0, "the test file is deleted");
        assert!(disk::measure(&folder.path().join("nowhere"), Duration::ZERO, |_| {}).is_err());
    }
}
