//! Measures the memory, open files and disk space of the members, and the memory and open files of
//! the lab. Judges whether their use grows.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use lab_protocol::{CheckResult, Judgement, MemberNo};
use serde::Serialize;

/// A resource that a process may use more and more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Resource {
    /// Resident memory.
    Memory,
    /// Open files and sockets.
    Files,
    /// Bytes in the data directory.
    Disk,
}

impl Resource {
    pub(super) const ALL: [Self; 3] = [Self::Memory, Self::Files, Self::Disk];

    /// Returns its name for the report.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Files => "open files",
            Self::Disk => "disk",
        }
    }

    pub(super) fn unit(self) -> &'static str {
        match self {
            Self::Memory | Self::Disk => "MiB",
            Self::Files => "",
        }
    }

    /// Limit for one member, in the unit of the resource. Normal use is far below it, but a leak
    /// soon reaches it.
    fn limit(self) -> f64 {
        match self {
            Self::Memory => 512.0,
            Self::Files => 1_024.0,
            Self::Disk => 2_048.0,
        }
    }

    /// Normal growth, in the unit of the resource: allocators and caches grow until they are full.
    fn normal_growth(self) -> f64 {
        match self {
            Self::Memory => 48.0,
            Self::Files => 48.0,
            Self::Disk => 160.0,
        }
    }
}

/// Stands for the lab's own process in the measurements.
pub(super) const LAB: MemberNo = MemberNo(0);

/// Growth is judged only in runs of at least this length, seconds.
const MIN_SECONDS_FOR_GROWTH: f64 = 600.0;

/// All measurements of a run, by resource and process. Each measurement is a time in seconds and a
/// value.
#[derive(Clone, Debug, Default)]
pub(super) struct Measures {
    pub(super) points: BTreeMap<(Resource, MemberNo), Vec<(f64, f64)>>,
}

/// Growth of one resource of one process.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Growth {
    pub(super) kind: Resource,
    /// `lab`, or a member.
    pub(super) process: String,
    pub(super) first: f64,
    pub(super) maximum: f64,
    pub(super) last: f64,
    /// Growth per hour, as the slope of the regression line.
    pub(super) per_hour: f64,
    /// Maximum in the last third of the run.
    pub(super) late_maximum: f64,
    /// Maximum in the first two thirds of the run.
    pub(super) early_maximum: f64,
    /// Time from the first to the last measurement.
    seconds: f64,
}

impl Measures {
    /// Measures one process and its data directory. `second` is the time since the run began.
    pub(super) fn measure(
        &mut self,
        second: f64,
        process: MemberNo,
        pid: u32,
        data: Option<&Path>,
    ) {
        let memory = resident_bytes(pid).map(mebibytes);
        let files = open_files(pid).map(|files| files as f64);
        let disk = data.map(|data| mebibytes(disk_bytes(data)));
        for (kind, figure) in
            [(Resource::Memory, memory), (Resource::Files, files), (Resource::Disk, disk)]
        {
            if let Some(figure) = figure {
                self.points.entry((kind, process)).or_default().push((second, figure));
            }
        }
    }

    pub(super) fn growths(&self) -> Vec<Growth> {
        let growth =
            |(key, points): (&(Resource, MemberNo), &Vec<(f64, f64)>)| growth(*key, points);
        self.points.iter().filter_map(growth).collect()
    }

    /// Returns one check for each resource.
    pub(super) fn checks(&self) -> Vec<CheckResult> {
        let growths = self.growths();
        Resource::ALL.map(|kind| check(kind, &growths)).into()
    }
}

fn check(kind: Resource, growths: &[Growth]) -> CheckResult {
    let of_kind: Vec<_> = growths.iter().filter(|growth| growth.kind == kind).collect();
    let unit = kind.unit();
    let highest = of_kind.iter().max_by(|one, two| one.maximum.total_cmp(&two.maximum));
    let grown = of_kind.iter().find(|growth| {
        growth.seconds >= MIN_SECONDS_FOR_GROWTH
            && growth.late_maximum > growth.early_maximum * 1.2 + kind.normal_growth()
    });
    let over_limit =
        of_kind.iter().find(|growth| growth.process != "lab" && growth.maximum > kind.limit());
    let (judgement, because) = match (highest, over_limit, grown) {
        (None, ..) => {
            (Judgement::Unknown, "nothing was measured; the measurements need /proc".to_owned())
        }
        (_, Some(over_limit), _) => (
            Judgement::Invalid,
            format!(
                "{} had {:.1} {unit}, more than {:.0}",
                over_limit.process,
                over_limit.maximum,
                kind.limit()
            ),
        ),
        (_, _, Some(grown)) => (
            Judgement::Invalid,
            format!(
                "{} grew: at most {:.1} {unit} in the first two thirds, {:.1} in the last",
                grown.process, grown.early_maximum, grown.late_maximum
            ),
        ),
        (Some(highest), None, None) => {
            let steepest = of_kind.iter().max_by(|one, two| one.per_hour.total_cmp(&two.per_hour));
            let steepest = steepest.expect("there is one");
            (
                Judgement::Valid,
                format!(
                    "at most {:.1} {unit} ({}); the fastest growth is {:+.1} {unit} per hour ({})",
                    highest.maximum, highest.process, steepest.per_hour, steepest.process
                ),
            )
        }
    };
    CheckResult {
        check: format!("{}_bounded", kind.word().replace(' ', "_")),
        rule: format!("{} does not grow with the length of a run", kind.word()),
        judgement,
        because,
        evidence: vec![],
    }
}

fn growth((kind, process): (Resource, MemberNo), points: &[(f64, f64)]) -> Option<Growth> {
    let (first, last) = (points.first()?, points.last()?);
    let seconds = last.0 - first.0;
    let last_third_begins = first.0 + seconds * 2.0 / 3.0;
    let maximum = |is_late: bool| {
        let in_part = points.iter().filter(|(at, _)| (*at >= last_third_begins) == is_late);
        in_part.map(|(_, figure)| *figure).fold(0.0, f64::max)
    };
    let (early_maximum, late_maximum) = (maximum(false), maximum(true));
    Some(Growth {
        kind,
        process: if process == LAB { "lab".into() } else { process.to_string() },
        first: first.1,
        maximum: early_maximum.max(late_maximum),
        last: last.1,
        per_hour: slope(points) * 3_600.0,
        late_maximum,
        early_maximum,
        seconds,
    })
}

/// Returns the growth per second, as the slope of the regression line; 0 for a single point.
fn slope(points: &[(f64, f64)]) -> f64 {
    let count = points.len() as f64;
    let mean = |part: fn(&(f64, f64)) -> f64| points.iter().map(part).sum::<f64>() / count;
    let (x, y) = (mean(|point| point.0), mean(|point| point.1));
    let (mut numerator, mut denominator) = (0.0, 0.0);
    for (at, figure) in points {
        numerator += (at - x) * (figure - y);
        denominator += (at - x) * (at - x);
    }
    if denominator > 0.0 { numerator / denominator } else { 0.0 }
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Resident memory of a process; `None` if the system does not report it.
fn resident_bytes(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// Number of open files and sockets of a process; `None` if the system does not report it.
fn open_files(pid: u32) -> Option<u64> {
    Some(fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64)
}

/// Size of all files below a directory, without those that are deleted meanwhile.
fn disk_bytes(directory: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(directory) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.file_type() {
            Ok(kind) if kind.is_dir() => disk_bytes(&entry.path()),
            Ok(_) => entry.metadata().map_or(0, |meta| meta.len()),
            Err(_) => 0,
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the checks of a run in which the memory of one member has these values.
    fn checks(minutes: u32, figure: impl Fn(f64) -> f64) -> Vec<CheckResult> {
        let mut measures = Measures::default();
        let points = (0..minutes * 6).map(|number| {
            let second = f64::from(number) * 10.0;
            (second, figure(second))
        });
        measures.points.insert((Resource::Memory, MemberNo(1)), points.collect());
        measures.checks()
    }

    #[test]
    fn steady_growth_is_invalid_and_growth_at_the_start_is_not() {
        let memory = |checks: &[CheckResult]| checks[0].judgement;
        // The use of memory grows at the start and then stays the same.
        let filled = checks(30, |second| 20.0 + (second / 5.0).min(60.0));
        assert_eq!(memory(&filled), Judgement::Valid, "{}", filled[0].because);
        let leaks = checks(30, |second| 20.0 + second / 3.8);
        assert_eq!(memory(&leaks), Judgement::Invalid);
        assert!(leaks[0].because.contains("m1 grew"), "{}", leaks[0].because);
        // In a short run growth is not judged, but the limit is.
        assert_eq!(memory(&checks(4, |second| 20.0 + second)), Judgement::Valid);
        assert_eq!(memory(&checks(4, |_| 900.0)), Judgement::Invalid);
        assert_eq!(leaks[1].judgement, Judgement::Unknown, "no files were measured");
    }

    #[test]
    fn this_process_can_be_measured() {
        let own = std::process::id();
        assert!(resident_bytes(own).is_none_or(|bytes| bytes > 1 << 20));
        assert!(open_files(own).is_none_or(|files| files > 0));
        let points = [(0.0, 1.0), (10.0, 3.0), (20.0, 5.0)];
        assert!((slope(&points) - 0.2).abs() < 1e-9);
    }
}
