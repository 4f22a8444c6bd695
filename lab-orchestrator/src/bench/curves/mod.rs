//! `raft-lab curves`: measures how a slower disk and a slower network affect a cluster, and how
//! much memory a member needs for its keys.
//!
//! ```text
//!  curve       changed value            measured values
//!  sync        duration of an fsync     puts per second, latency, elections per minute
//!  round-trip  network round-trip time  puts per second, latency, shortest stable election timeout
//!  memory      number of keys           memory of the leader and of a follower
//! ```
//!
//! All measurements use clusters of three members on this machine. The slow-disk fault makes the
//! fsyncs longer, and the lab's network delays the messages. The results also depend on the speed
//! of this machine.

mod cluster;
mod draw;
mod memory;
mod round_trip;
mod sync;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::cli::{ProgressLine, Signalled, signalled, wants_json};

/// A curve that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Curve {
    /// Effect of slower fsyncs on puts and elections.
    Sync,
    /// Effect of longer round trips on puts and election timeouts.
    RoundTrip,
    /// Effect of the number of keys on a member's memory.
    Memory,
}

/// Measure how fsync, round trips and memory affect a cluster.
///
/// Starts clusters of three members on this machine and puts load on them. All curves together take
/// about eight minutes.
#[derive(Clone, Debug, Args)]
pub struct CurvesArgs {
    /// The curves; by default all of them.
    #[arg(value_enum)]
    curves: Vec<Curve>,
    /// Duration of the measurement of each point, seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// The node program; by default `raft-node` beside this program.
    #[arg(long, value_name = "PATH")]
    node: Option<PathBuf>,
    /// Draw each curve into a file in this directory, such as sync.svg.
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
}

/// Settings that all curves share.
struct Settings {
    node: PathBuf,
    /// Duration of each measurement.
    duration: Duration,
    progress: ProgressLine,
}

/// Measures the curves, prints the results and draws them. Before it returns, it ends all members
/// that it has started, also after a signal.
///
/// Errors: a measurement failed, a file could not be written, or a signal ended the program.
pub async fn curves(args: CurvesArgs) -> Result<ExitCode> {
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
    let duration = Duration::from_secs(args.seconds);
    let settings = Settings { node, duration, progress: ProgressLine::new() };
    let points = tokio::select! {
        points = measure_all(&args.curves, &settings) => points?,
        // Dropping a lab kills its processes.
        () = signalled() => return Err(Signalled.into()),
    };
    settings.progress.finish();
    if let Some(folder) = &args.svg {
        draw_all(&points, folder)?;
    }
    if wants_json(args.json) {
        println!("{}", serde_json::to_string_pretty(&points).context("write the figures")?);
    } else {
        print!("{}", tables(&points));
    }
    Ok(ExitCode::SUCCESS)
}

async fn measure_all(curves: &[Curve], settings: &Settings) -> Result<CurvePoints> {
    let wanted = |curve| curves.is_empty() || curves.contains(&curve);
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
    Ok(points)
}

fn tables(points: &CurvePoints) -> String {
    let parts = [
        sync::table(&points.sync),
        round_trip::table(&points.round_trip),
        memory::table(&points.memory),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

fn draw_all(points: &CurvePoints, folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
    let pictures = [
        ("sync.svg", sync::picture(&points.sync)),
        ("round-trip.svg", round_trip::picture(&points.round_trip)),
        ("memory.svg", memory::picture(&points.memory)),
    ];
    for (name, picture) in pictures {
        let Some(picture) = picture else { continue };
        let path = folder.join(name);
        let drawn = draw::draw(&picture).with_context(|| format!("draw {name}"))?;
        std::fs::write(&path, drawn).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

/// Formats a latency in milliseconds. Returns the text "none" if no call was answered.
fn format_latency(millis: f64) -> String {
    if millis.is_finite() { format!("{millis:.1}") } else { "none".to_owned() }
}

/// Formats a table. Each column is as wide as its widest cell.
fn format_table(head: &[&str], rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].len());
        cells.chain([head[column].len()]).max().unwrap_or(0)
    };
    let line = |cells: Vec<&str>| {
        let cells =
            cells.iter().enumerate().map(|(column, cell)| format!("{cell:>0$}", width(column)));
        cells.collect::<Vec<_>>().join("  ") + "\n"
    };
    let body = rows.iter().map(|row| line(row.iter().map(String::as_str).collect()));
    [line(head.to_vec())].into_iter().chain(body).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_column_is_as_wide_as_its_widest_cell() {
        let rows = vec![vec!["1".to_owned(), "20.5".to_owned()], vec!["1000".into(), "3".into()]];
        assert_eq!(format_table(&["ms", "puts"], &rows), "  ms  puts\n   1  20.5\n1000     3\n");
    }
}
