//! The results of a benchmark: every value of every round.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;

use super::cluster::Side;
use super::samples::{CallKind, Figures, median};

/// A part of the benchmark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Group {
    /// Puts and reads; then memory and disk.
    #[default]
    Calls,
    /// Events for many watchers, and the time from a put to its event.
    Watches,
    /// Grants, keep-alives and revokes.
    Leases,
    /// Transactions on objects of 2 to 20 kB, with leases, lists, watches and compactions; also
    /// with TLS.
    Kubernetes,
    /// Puts and reads with a delayed fsync. Needs strace.
    CloudDisk,
    /// Puts and reads with a long round trip between the members.
    FarMembers,
    /// One member with many keys: filling, compaction, defragmentation and a crash.
    Large,
    /// Starts, restarts and deaths of the leader.
    Recovery,
    /// Each feature through gRPC, JSON, etcdctl and raft-ctl, on one member. The worst ratio is first.
    Features,
    /// Ten times as many keys in pages, waiters for a lock, and permissions.
    Growth,
    /// A gRPC server that does nothing, and one fsync.
    Floor,
}

impl Group {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Calls => "Puts and reads",
            Self::Watches => "Watches",
            Self::Leases => "Leases",
            Self::Kubernetes => "A load like Kubernetes",
            Self::CloudDisk => "A cloud disk",
            Self::FarMembers => "Members far apart",
            Self::Large => "A large state",
            Self::Recovery => "Recovery",
            Self::Features => "Each feature through each interface",
            Self::Growth => "Ten times as many",
            Self::Floor => "The floor",
        }
    }
}

/// The measured times of each side, milliseconds.
pub(super) type Times = BTreeMap<Side, Vec<f64>>;

/// The unit of all rows in which a higher value is better.
pub(super) const PER_SECOND: &str = "per second";

/// All results.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Results {
    /// Cores of this machine.
    pub(super) cores: usize,
    /// Whether the clients used TLS.
    pub(super) tls: bool,
    /// Whether the clients were tonic's own, with their default settings.
    pub(super) plain_clients: bool,
    /// Times of a small durable append on this disk, measured before each round.
    pub(super) fsync: Vec<Figures>,
    /// Size of a value, bytes.
    pub(super) value_bytes: usize,
    /// The results of each case.
    pub(super) cases: Vec<Case>,
    /// Time from the start of three empty members to the first put, milliseconds, for each start.
    pub(super) first_put_millis: Times,
    /// Time from the restart of all members after a crash to the first put, milliseconds.
    pub(super) after_crash_millis: Times,
    /// The same after a stop by SIGTERM.
    pub(super) after_stop_millis: Times,
    /// Time from the leader's death to the next put, milliseconds.
    pub(super) leader_gap_millis: Times,
    /// The lines of the table.
    pub(super) rows: Vec<Row>,
    /// The version of etcd, and the measurements that were left out.
    pub(super) notes: Vec<String>,
    /// The group that is being measured.
    #[serde(skip)]
    pub(super) group: Group,
}

/// One load.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Case {
    /// Description of the load.
    pub(super) name: String,
    /// Whether the case is about latency; otherwise it is about throughput.
    pub(super) by_latency: bool,
    /// The figures of every round.
    pub(super) rounds: BTreeMap<Side, Vec<Figures>>,
}

/// One figure, with its value in each round.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Row {
    pub(super) group: Group,
    pub(super) name: String,
    pub(super) unit: &'static str,
    pub(super) rounds: BTreeMap<Side, Vec<f64>>,
}

impl Row {
    /// The lowest value of a side, the median, and the highest value.
    pub(super) fn spread(&self, side: Side) -> Option<[f64; 3]> {
        let values = self.rounds.get(&side)?.iter().copied();
        let lowest = values.clone().reduce(f64::min)?;
        Some([lowest, median(values.clone()), values.reduce(f64::max)?])
    }

    /// Our median divided by that of etcd.
    pub(super) fn ratio(&self) -> Option<f64> {
        let ratio = self.spread(Side::Ours)?[1] / self.spread(Side::Etcd)?[1];
        ratio.is_finite().then_some(ratio)
    }
}

impl Results {
    /// Adds the value of one round.
    pub(super) fn add(&mut self, side: Side, name: &str, unit: &'static str, value: f64) {
        let group = self.group;
        let is_same = |row: &Row| (row.group, row.name.as_str(), row.unit) == (group, name, unit);
        let position = self.rows.iter().position(is_same).unwrap_or_else(|| {
            self.rows.push(Row { group, name: name.into(), unit, rounds: BTreeMap::new() });
            self.rows.len() - 1
        });
        self.rows[position].rounds.entry(side).or_default().push(value);
    }

    /// Adds a duration and prints it.
    pub(super) fn add_time(&mut self, side: Side, name: &str, took: Duration) {
        eprintln!("  {:<10}{took:>11.1?}  {name}", side.word());
        self.add(side, name, "ms", took.as_secs_f64() * 1e3);
    }

    /// Adds a size, if the system reports it.
    pub(super) fn add_size(&mut self, side: Side, name: &str, bytes: Option<u64>) {
        if let Some(bytes) = bytes {
            self.add(side, name, "MiB", bytes as f64 / f64::from(1 << 20));
        }
    }

    /// Adds the figures of a load and prints them. Unless the load is `by_latency`, the table also
    /// gets its rate and the members' processor time for one operation.
    pub(super) fn add_load(&mut self, side: Side, name: &str, by_latency: bool, figures: Figures) {
        let Figures { per_second, p50_millis: p50, p99_millis: p99, errors, .. } = figures;
        let word = side.word();
        eprintln!("  {word:<10}{per_second:>9.0}/s  p50 {p50:>7.2} ms  p99 {p99:>7.2} ms  {name}");
        if !by_latency {
            self.add(side, name, PER_SECOND, per_second);
        }
        self.add(side, name, "p50, ms", p50);
        self.add(side, name, "p99, ms", p99);
        if let Some(micros) = figures.member_micros().filter(|_| !by_latency) {
            self.add(side, name, "processor, µs", micros);
        }
        for (kind, of_kind) in &figures.by_kind {
            let (median_unit, p99_unit) = match kind {
                CallKind::Read => ("reads: p50, ms", "reads: p99, ms"),
                CallKind::Write => ("writes: p50, ms", "writes: p99, ms"),
                CallKind::List => ("lists: p50, ms", "lists: p99, ms"),
            };
            self.add(side, name, median_unit, of_kind.p50_millis);
            self.add(side, name, p99_unit, of_kind.p99_millis);
        }
        if errors > 0 {
            self.note(format!("{errors} calls to {word} failed in a round of: {name}."));
        }
        let position = self.cases.iter().position(|case| case.name == name).unwrap_or_else(|| {
            self.cases.push(Case { name: name.into(), by_latency, rounds: BTreeMap::new() });
            self.cases.len() - 1
        });
        self.cases[position].rounds.entry(side).or_default().push(figures);
    }

    /// Adds a note once, and prints it.
    pub(super) fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            eprintln!("{text}");
            self.notes.push(text);
        }
    }

    /// The values of the row with this name.
    pub(super) fn times(&self, name: &str) -> Times {
        let row = self.rows.iter().find(|row| row.name == name);
        row.map(|row| row.rounds.clone()).unwrap_or_default()
    }

    /// Sorts the rows of the present group, so that the highest ratio is first.
    pub(super) fn put_worst_first(&mut self) {
        let first = self.rows.partition_point(|row| row.group < self.group);
        let ratio = |row: &Row| row.ratio().unwrap_or(0.0);
        self.rows[first..].sort_by(|one, other| ratio(other).total_cmp(&ratio(one)));
    }

    /// The rows of each group.
    pub(super) fn groups(&self) -> impl Iterator<Item = &[Row]> {
        self.rows.chunk_by(|one, next| one.group == next.group)
    }
}
