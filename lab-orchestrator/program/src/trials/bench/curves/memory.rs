//! The curve of memory: how much memory a member needs for its keys.

use anyhow::{Context, Result};
use serde::Serialize;

use super::puts::VALUE_BYTES;
use super::{Settings, format_table};
use crate::trials::bench::draw::{Line, Picture};
use crate::trials::bench::limits::memory_bytes;
use crate::trials::bench::load::Load;
use crate::trials::bench::target::{Target, find_leader};

/// Numbers of keys at which memory is measured.
const KEY_COUNTS: [u64; 8] = [0, 10_000, 30_000, 100_000, 200_000, 300_000, 500_000, 1_000_000];

/// Result for one number of keys.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Point {
    keys: u64,
    leader_bytes: u64,
    follower_bytes: u64,
}

/// Writes keys, and measures memory at each number in `KEY_COUNTS`.
pub(super) async fn measure(settings: &Settings) -> Result<Vec<Point>> {
    let target = settings.start(&settings.program).await?;
    let resident_bytes = |pid| memory_bytes(pid, "VmRSS").context("read a member's memory");
    let mut points = Vec::new();
    let mut written = 0;
    for keys in KEY_COUNTS {
        settings.progress.show(&format!("memory: {keys} keys of {VALUE_BYTES} bytes"));
        let filled = Load::filling(written..keys, VALUE_BYTES).observe(&target).await;
        filled.with_context(|| format!("put {keys} keys"))?;
        written = keys;
        // Give the members time to finish delayed writes and to return freed memory.
        tokio::time::sleep(settings.duration).await;
        let (leader, follower) = leader_and_follower(&target).await?;
        points.push(Point {
            keys,
            leader_bytes: resident_bytes(leader)?,
            follower_bytes: resident_bytes(follower)?,
        });
    }
    target.end().await;
    Ok(points)
}

/// Returns the process ids of the leader and of a follower.
async fn leader_and_follower(target: &Target) -> Result<(u32, u32)> {
    let endpoints = &target.own_cluster()?.endpoints;
    let leader = find_leader(endpoints, target.credentials()).await?;
    let position = endpoints.iter().position(|endpoint| *endpoint == leader);
    let position = position.context("find the leader")?;
    Ok((target.pids[position], target.pids[(position + 1) % target.pids.len()]))
}

pub(super) fn table(points: &[Point]) -> Option<String> {
    let mib = |bytes: u64| format!("{:.0}", bytes as f64 / f64::from(1 << 20));
    let rows: Vec<_> = points
        .iter()
        .map(|point| {
            vec![point.keys.to_string(), mib(point.leader_bytes), mib(point.follower_bytes)]
        })
        .collect();
    let head = ["keys", "leader MiB", "follower MiB"];
    (!rows.is_empty()).then(|| format_table(&head, &rows))
}

pub(super) fn picture(points: &[Point]) -> Option<Picture> {
    let line = |name: &'static str, figure: fn(&Point) -> u64| Line {
        name,
        points: points
            .iter()
            .map(|point| (point.keys as f64, figure(point) as f64 / f64::from(1 << 20)))
            .collect(),
    };
    (!points.is_empty()).then(|| Picture {
        title: "What keys cost",
        x_label: "keys of 256 bytes",
        y_label: "memory of a member, MiB",
        log_scale: false,
        lines: vec![
            line("leader", |point| point.leader_bytes),
            line("follower", |point| point.follower_bytes),
        ],
    })
}
