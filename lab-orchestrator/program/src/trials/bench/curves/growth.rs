//! The curves of growth: more members, clients, watchers, leases and data.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use super::Settings;
use super::puts::VALUE_BYTES;
use crate::trials::bench::client::Kind;
use crate::trials::bench::cluster::Program;
use crate::trials::bench::draw::{Line, Picture};
use crate::trials::bench::limits::memory_bytes;
use crate::trials::bench::load::{Length, Load};
use crate::trials::bench::table::{format_table, number};
use crate::trials::bench::target::Target;
use crate::trials::bench::{large, watches};

/// Size of a value in the curve of data: 5 million keys have 8 GB.
const LARGE_VALUE_BYTES: usize = 1_600;

/// The thing that grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Growth {
    Members,
    Clients,
    Watchers,
    Leases,
    Data,
}

/// The figures of one point, by the names in [`COLUMNS`], and its `count`.
pub(super) type Point = BTreeMap<&'static str, f64>;

/// Name and heading of each figure after the rate.
const COLUMNS: [(&str, &str); 6] = [
    ("p50_millis", "p50, ms"),
    ("p99_millis", "p99, ms"),
    ("processor_micros", "processor, µs"),
    ("memory_mib", "memory, MiB"),
    ("disk_mib", "disk, MiB"),
    ("restart_seconds", "restart, s"),
];

impl Growth {
    /// The name of the curve, the headings of its count and its rate, and its counts.
    pub(super) fn plan(self) -> (&'static str, [&'static str; 2], &'static [u64]) {
        match self {
            Self::Members => ("members", ["members", "puts/s"], &[1, 3, 5, 7, 9]),
            Self::Clients => ("clients", ["clients", "puts/s"], &[1, 3, 10, 30, 100, 300, 1_000]),
            Self::Watchers => ("watchers", ["watchers", "events/s"], &[1, 10, 100, 1_000, 10_000]),
            Self::Leases => ("leases", ["leases", "keep-alives/s"], &[100, 1_000, 10_000, 100_000]),
            Self::Data => {
                ("data", ["keys", "reads/s"], &[10_000, 100_000, 1_000_000, 2_500_000, 5_000_000])
            }
        }
    }

    pub(super) async fn measure(self, settings: &Settings) -> Result<Vec<Point>> {
        let (name, [unit, _], counts) = self.plan();
        let mut points = Vec::new();
        // One member gets all the data. The other curves have a new cluster for each point.
        for counts in counts.chunks(if self == Self::Data { counts.len() } else { 1 }) {
            let members = match self {
                Self::Members => u8::try_from(counts[0])?,
                Self::Data => 1,
                Self::Clients | Self::Watchers | Self::Leases => 3,
            };
            let mut target =
                settings.start(&Program { members, ..settings.program.clone() }).await?;
            for (previous, count) in [0].iter().chain(counts).zip(counts) {
                settings.progress.show(&format!("{name}: {count} {unit}"));
                let point = Box::pin(self.point(settings, &mut target, *previous, *count)).await;
                points.push(point.with_context(|| format!("measure {count} {unit}"))?);
            }
            target.end().await;
        }
        Ok(points)
    }

    async fn point(
        self,
        settings: &Settings,
        target: &mut Target,
        previous: u64,
        count: u64,
    ) -> Result<Point> {
        let (kind, length) = (Kind::Put, Length::Time(settings.duration));
        let value_bytes = VALUE_BYTES;
        let load = Load { kind, clients: 100, connections: 10, keys: 10_000, value_bytes, length };
        let figures = match self {
            Self::Members => load.measure(target).await?,
            Self::Clients => Load { clients: count as usize, ..load }.measure(target).await?,
            Self::Watchers => watches::fan_out(target, load, count as usize, 2_000_000).await?,
            Self::Leases => {
                load.calls(Kind::Grant, count).measure(target).await?;
                Load { kind: Kind::KeepAlive, keys: count, ..load }.measure(target).await?
            }
            Self::Data => {
                Load::filling(previous..count, LARGE_VALUE_BYTES).measure(target).await?;
                Load { kind: Kind::Range, keys: count, ..load }.measure(target).await?
            }
        };
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        let memory = target.pids.iter().filter_map(|pid| memory_bytes(*pid, "VmRSS")).max();
        let mut point = Point::from([
            ("count", count as f64),
            ("per_second", figures.per_second),
            ("p50_millis", figures.p50_millis),
            ("p99_millis", figures.p99_millis),
        ]);
        point.extend(figures.member_micros().map(|micros| ("processor_micros", micros)));
        point.extend(memory.map(|bytes| ("memory_mib", mib(bytes))));
        if self == Self::Data {
            let disk = target.cluster.as_ref().and_then(|cluster| cluster.disk_bytes());
            point.extend(disk.map(|bytes| ("disk_mib", mib(bytes))));
            point.insert("restart_seconds", large::crash_and_put(target).await?.as_secs_f64());
        }
        Ok(point)
    }

    pub(super) fn table(self, points: &[Point]) -> String {
        let (_, [unit, rate], _) = self.plan();
        let columns = [("per_second", rate)].into_iter().chain(COLUMNS);
        let columns = columns.filter(|(name, _)| points.iter().all(|it| it.contains_key(name)));
        let (names, headings): (Vec<_>, Vec<_>) = columns.unzip();
        let row = |point: &Point| {
            let figures = names.iter().map(|name| number(point[name]));
            [point["count"].to_string()].into_iter().chain(figures).collect()
        };
        format_table(&[vec![unit], headings].concat(), &points.iter().map(row).collect::<Vec<_>>())
    }

    pub(super) fn picture(self, points: &[Point]) -> Picture {
        let (_, [x_label, rate], _) = self.plan();
        let line = |name, figure| {
            let points = points.iter().filter_map(|it| Some((it["count"], *it.get(figure)?)));
            Line { name, points: points.collect() }
        };
        let lines = vec![line(rate, "per_second"), line("memory, MiB", "memory_mib")];
        Picture { title: "Rate and memory", x_label, y_label: "", log_scale: true, lines }
    }
}
