//! `raft-lab curves`: measures how a slower disk and a slower network affect a cluster, and how
//! much memory a member needs for its keys.
//!
//! ```text
//!  curve       changed value            measured values
//!  sync        duration of an fsync     puts per second, latency, elections per minute
//!  round-trip  network round-trip time  puts per second, latency, shortest stable election timeout
//!  memory      number of keys           memory of the leader and of a follower
//!  members, clients, watchers, leases, data: see `growth`
//! ```
//!
//! The first three use clusters of three members on this machine. An order at the members' control
//! sockets makes the fsyncs longer, and relays delay the messages. The results also depend on the
//! speed of this machine.

mod growth;
mod memory;
mod puts;
mod round_trip;
mod sync;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use lab_orchestrator::cli::{ProgressLine, Signalled, signalled, wants_json};
use lab_orchestrator::workload::Dialler;
use serde::Serialize;
use tempfile::TempDir;

use super::cluster::{Program, Side};
use super::draw;
use super::table::format_table;
use super::target::Target;
use growth::Growth;

/// A curve that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Curve {
    /// Effect of slower fsyncs on puts and elections.
    Sync,
    /// Effect of longer round trips on puts and election timeouts.
    RoundTrip,
    /// Effect of the number of keys on a member's memory.
    Memory,
    /// Puts with 1 to 9 members.
    Members,
    /// Puts of 1 to 1,000 clients.
    Clients,
    /// Events for 1 to 10,000 watchers.
    Watchers,
    /// Keep-alives with up to 100,000 leases.
    Leases,
    /// One member with up to 5 million keys and 8 GB. It needs 30 GB of free disk.
    Data,
}

/// Measure how fsync, round trips and growth affect a cluster.
///
/// Starts clusters on this machine and puts load on them. All curves together take
/// about ten minutes.
#[derive(Clone, Debug, Args)]
pub(crate) struct CurvesArgs {
    /// The curves; by default all except data.
    #[arg(value_enum)]
    curves: Vec<Curve>,
    /// Duration of the measurement of each point, seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// The node program; by default `raft-node` beside this program.
    #[arg(long, value_name = "PATH")]
    node: Option<PathBuf>,
    /// Draw each curve into a file in this directory, such as sync.svg, with its table in sync.txt.
    #[arg(long, value_name = "DIR")]
    svg: Option<PathBuf>,
    /// Print all results as JSON (also when the output is not a terminal).
    #[arg(long)]
    json: bool,
}

/// The points of all measured curves.
#[derive(Clone, Debug, Default, Serialize)]
struct CurvePoints {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sync: Vec<sync::Point>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    round_trip: Vec<round_trip::Point>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    memory: Vec<memory::Point>,
    #[serde(flatten)]
    growth: BTreeMap<Growth, Vec<growth::Point>>,
}

/// Settings that all curves share.
struct Settings {
    /// Three of our members.
    program: Program,
    /// Directory for the members' data.
    root: TempDir,
    /// Duration of each measurement.
    duration: Duration,
    progress: ProgressLine,
}

impl Settings {
    /// Starts the members of a program, and waits until they have a leader.
    async fn start(&self, program: &Program) -> Result<Target> {
        Target::start(program, &Dialler::default(), self.root.path()).await
    }
}

/// Measures the curves, prints the results and draws them. Before it returns, it ends all members
/// that it has started, also after a signal.
///
/// Errors: a measurement failed, a file could not be written, or a signal ended the program.
pub(crate) async fn curves(args: CurvesArgs) -> Result<ExitCode> {
    let node = match &args.node {
        Some(path) => path.clone(),
        None => {
            let own = std::env::current_exe().context("find this program")?;
            own.with_file_name("raft-node")
        }
    };
    anyhow::ensure!(
        node.is_file(),
        "find the node program {}: `cargo build --release -p raft-node` builds it",
        node.display()
    );
    let settings = Settings {
        program: Program::new(Side::Ours, node),
        root: tempfile::tempdir().context("make a directory for the members' data")?,
        duration: Duration::from_secs(args.seconds),
        progress: ProgressLine::new(),
    };
    let points = tokio::select! {
        points = measure_all(&args.curves, &settings) => points?,
        // Dropping a cluster kills its processes.
        () = signalled() => return Err(Signalled.into()),
    };
    settings.progress.finish();
    if let Some(folder) = &args.svg {
        draw_all(&points, folder)?;
    }
    if wants_json(args.json) {
        println!("{}", serde_json::to_string_pretty(&points).context("write the figures")?);
    } else {
        views(&points).for_each(|(_, table, _)| println!("{table}"));
    }
    Ok(ExitCode::SUCCESS)
}

async fn measure_all(curves: &[Curve], settings: &Settings) -> Result<CurvePoints> {
    let wanted = |curve| (curves.is_empty() && curve != Curve::Data) || curves.contains(&curve);
    let mut points = CurvePoints::default();
    if wanted(Curve::Sync) {
        points.sync = sync::measure(settings).await.context("measure the curve of fsync")?;
    }
    if wanted(Curve::RoundTrip) {
        points.round_trip =
            round_trip::measure(settings).await.context("measure the curve of round trips")?;
    }
    if wanted(Curve::Memory) {
        points.memory = memory::measure(settings).await.context("measure the curve of memory")?;
    }
    for (curve, growth) in [
        (Curve::Members, Growth::Members),
        (Curve::Clients, Growth::Clients),
        (Curve::Watchers, Growth::Watchers),
        (Curve::Leases, Growth::Leases),
        (Curve::Data, Growth::Data),
    ] {
        if wanted(curve) {
            points.growth.insert(growth, growth.measure(settings).await?);
        }
    }
    Ok(points)
}

/// Returns the name, the table and the picture of each measured curve.
fn views(points: &CurvePoints) -> impl Iterator<Item = (&'static str, String, draw::Picture)> {
    let CurvePoints { sync, round_trip, memory, growth } = points;
    let first = [
        ("sync", sync::table(sync), sync::picture(sync)),
        ("round-trip", round_trip::table(round_trip), round_trip::picture(round_trip)),
        ("memory", memory::table(memory), memory::picture(memory)),
    ];
    let first =
        first.into_iter().filter_map(|(name, table, picture)| Some((name, table?, picture?)));
    first.chain(
        growth.iter().map(|(it, points)| (it.plan().0, it.table(points), it.picture(points))),
    )
}

fn draw_all(points: &CurvePoints, folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
    for (name, table, picture) in views(points) {
        let drawn = draw::draw(&picture).with_context(|| format!("draw {name}"))?;
        for (extension, text) in [("svg", drawn), ("txt", table)] {
            let path = folder.join(name).with_extension(extension);
            std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
        }
    }
    Ok(())
}

/// Formats a latency in milliseconds. Returns the text "none" if no call was answered.
fn format_latency(millis: f64) -> String {
    if millis.is_finite() { format!("{millis:.1}") } else { "none".to_owned() }
}
