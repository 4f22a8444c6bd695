//! The curve of fsync: how a slower disk affects puts and elections.

use anyhow::{Context, Result};
use serde::Serialize;

use super::{Settings, format_latency, format_table, puts};
use crate::trials::bench::cluster::Program;
use crate::trials::bench::draw::{Line, Picture};
use crate::trials::bench::fsync::fsync_figures;

/// Delays added to each fsync, milliseconds.
const ADDED_MILLIS: [u32; 11] = [0, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000];

/// Result for one duration of an fsync.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Point {
    /// Median time of an fsync on this disk, plus the added delay.
    fsync_millis: f64,
    puts_per_second: f64,
    p50_millis: f64,
    p99_millis: f64,
    /// Number of puts without an answer or with an error.
    errors: u64,
    elections_per_minute: f64,
}

pub(super) async fn measure(settings: &Settings) -> Result<Vec<Point>> {
    let disk_millis = fsync_figures(settings.root.path()).context("measure this disk")?.p50_millis;
    let program = Program { has_control_socket: true, ..settings.program.clone() };
    let mut points = Vec::new();
    for added_millis in ADDED_MILLIS {
        settings.progress.show(&format!("sync: {added_millis} ms longer"));
        let target = settings.start(&program).await?;
        target.own_cluster()?.slow_syncs(added_millis).await?;
        let results = puts::measure(&target, settings.duration).await?;
        target.end().await;
        points.push(Point {
            fsync_millis: disk_millis + f64::from(added_millis),
            puts_per_second: results.figures.per_second,
            p50_millis: results.figures.p50_millis,
            p99_millis: results.figures.p99_millis,
            errors: results.figures.errors,
            elections_per_minute: results.elections_per_minute,
        });
    }
    Ok(points)
}

pub(super) fn table(points: &[Point]) -> Option<String> {
    let rows: Vec<_> = points
        .iter()
        .map(|point| {
            vec![
                format!("{:.1}", point.fsync_millis),
                format!("{:.0}", point.puts_per_second),
                format_latency(point.p50_millis),
                format_latency(point.p99_millis),
                point.errors.to_string(),
                format!("{:.1}", point.elections_per_minute),
            ]
        })
        .collect();
    let head = ["fsync ms", "puts/s", "put p50 ms", "put p99 ms", "not answered", "elections/min"];
    (!rows.is_empty()).then(|| format_table(&head, &rows))
}

pub(super) fn picture(points: &[Point]) -> Option<Picture> {
    let line = |name: &'static str, figure: fn(&Point) -> f64| Line {
        name,
        points: points.iter().map(|point| (point.fsync_millis, figure(point))).collect(),
    };
    (!points.is_empty()).then(|| Picture {
        title: "What an fsync costs",
        x_label: "an fsync takes, ms",
        y_label: "a put takes, ms",
        log_scale: true,
        lines: vec![line("p50", |point| point.p50_millis), line("p99", |point| point.p99_millis)],
    })
}
