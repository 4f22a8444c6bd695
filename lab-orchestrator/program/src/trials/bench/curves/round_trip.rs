//! The curve of round trips: how a slower network affects puts and election timeouts.

use std::time::Duration;

use anyhow::Result;
use serde::Serialize;

use super::puts::{self, LoadResults};
use super::{Settings, format_latency, format_table};
use crate::trials::bench::cluster::Program;
use crate::trials::bench::draw::{Line, Picture};

/// Milliseconds that are added to the real round-trip time between two members.
const ROUND_TRIPS: [u32; 7] = [0, 2, 10, 20, 50, 100, 200];

/// Election timeouts to try, shortest first, milliseconds. The heartbeat interval is a tenth of the
/// election timeout.
const TIMEOUTS: [u32; 8] = [50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000];

/// Results for one round-trip time.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Point {
    round_trip_millis: u32,
    /// Shortest election timeout with which the load caused no election and no error. `None` if
    /// every tried timeout was too short.
    timeout_millis: Option<u32>,
    puts_per_second: f64,
    p50_millis: f64,
    p99_millis: f64,
    /// Each election timeout that was tried, with the number of elections per minute.
    tried: Vec<(u32, f64)>,
}

pub(super) async fn measure(settings: &Settings) -> Result<Vec<Point>> {
    let mut points: Vec<Point> = Vec::new();
    for round_trip_millis in ROUND_TRIPS {
        let mut tried = Vec::new();
        let mut last = None;
        // A timeout that is too short for one round-trip time is also too short for longer ones.
        let shortest = points.last().and_then(|point| point.timeout_millis).unwrap_or(0);
        for timeout_millis in TIMEOUTS.into_iter().filter(|timeout| *timeout >= shortest) {
            settings.progress.show(&format!(
                "round trip: {round_trip_millis} ms, election timeout {timeout_millis} ms"
            ));
            let results = load(settings, round_trip_millis, timeout_millis).await?;
            tried.push((timeout_millis, results.elections_per_minute));
            let is_stable = results.elections_per_minute == 0.0
                && results.figures.errors == 0
                && results.figures.answers > 0;
            last = Some((is_stable.then_some(timeout_millis), results.figures));
            if is_stable {
                break;
            }
        }
        let Some((timeout_millis, figures)) = last else { continue };
        points.push(Point {
            round_trip_millis,
            timeout_millis,
            puts_per_second: figures.per_second,
            p50_millis: figures.p50_millis,
            p99_millis: figures.p99_millis,
            tried,
        });
    }
    Ok(points)
}

/// Starts a cluster with this election timeout, then delays its messages and measures it under
/// load.
async fn load(
    settings: &Settings,
    round_trip_millis: u32,
    timeout_millis: u32,
) -> Result<LoadResults> {
    let flags = vec![
        format!("--election-timeout={timeout_millis}"),
        format!("--heartbeat-interval={}", timeout_millis / 10),
    ];
    // The delay begins after the start: with a timeout that is too short, no cluster would form.
    let round_trip = (round_trip_millis > 0).then_some(Duration::ZERO);
    let target = settings.start(&Program { flags, round_trip, ..settings.program.clone() }).await?;
    target.own_cluster()?.set_round_trip(Duration::from_millis(round_trip_millis.into()));
    let results = puts::measure(&target, settings.duration).await;
    target.end().await;
    results
}

pub(super) fn table(points: &[Point]) -> Option<String> {
    let rows: Vec<_> = points
        .iter()
        .map(|point| {
            let timeout = point.timeout_millis.map(|millis| millis.to_string());
            vec![
                point.round_trip_millis.to_string(),
                timeout.unwrap_or_else(|| "none".to_owned()),
                format!("{:.0}", point.puts_per_second),
                format_latency(point.p50_millis),
                format_latency(point.p99_millis),
            ]
        })
        .collect();
    let head = ["round trip + ms", "shortest timeout ms", "puts/s", "put p50 ms", "put p99 ms"];
    (!rows.is_empty()).then(|| format_table(&head, &rows))
}

pub(super) fn picture(points: &[Point]) -> Option<Picture> {
    let with_x = |point: &Point, figure: f64| (f64::from(point.round_trip_millis), figure);
    // Zero cannot be shown on a logarithmic axis.
    let points: Vec<_> = points.iter().filter(|point| point.round_trip_millis > 0).collect();
    let timeouts =
        points.iter().filter_map(|point| Some(with_x(point, point.timeout_millis?.into())));
    (!points.is_empty()).then(|| Picture {
        title: "What a round trip costs",
        x_label: "each round trip longer by, ms",
        y_label: "ms",
        log_scale: true,
        lines: vec![
            Line {
                name: "a put, p50",
                points: points.iter().map(|point| with_x(point, point.p50_millis)).collect(),
            },
            Line { name: "shortest election timeout", points: timeouts.collect() },
        ],
    })
}
