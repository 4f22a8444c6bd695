//! Runs etcd's published alerts and dashboards over the metrics of clusters in trouble.
//!
//! ```text
//!   alerts [--real-time] [--only=SCENE]... SOURCE...
//! ```
//!
//! A SOURCE is a folder with etcd's sources, or a JSON file with rules or with a Grafana dashboard.
//! `promtool` and, for a folder, `jsonnet` must be in the PATH. `RAFTLAB_NODE` names the program.
//!
//! Each scene starts real members, causes one kind of trouble, and records their metrics. The alerts
//! fire only after 1 to 20 minutes. So the metrics are read 20 to 60 times as often as Prometheus
//! reads them, and `promtool test rules` gets them 30 s apart. No value is changed: durations and
//! sizes stay true, and rates become lower. With `--real-time` the time is not stretched.

mod cluster;
mod promtool;
mod proxy;
mod scenes;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use testkit::Scrape;

use cluster::Cluster;
use promtool::{Published, SCRAPE_SECONDS};
use scenes::{SCENES, Scene};

#[tokio::main]
async fn main() -> ExitCode {
    let (flags, paths): (Vec<_>, Vec<_>) =
        std::env::args().skip(1).partition(|argument| argument.starts_with("--"));
    let only: Vec<_> = flags.iter().filter_map(|flag| flag.strip_prefix("--only=")).collect();
    let real_time = flags.iter().any(|flag| flag == "--real-time");
    let names = SCENES.map(|scene| scene.name);
    let flags_are_known = flags.len() == only.len() + usize::from(real_time);
    if paths.is_empty() || !flags_are_known || !only.iter().all(|name| names.contains(name)) {
        eprintln!("usage: alerts [--real-time] [--only=SCENE]... SOURCE...");
        eprintln!("SOURCE: a folder with etcd's sources, or a JSON file with rules or a dashboard");
        eprintln!("SCENE: {}", names.join(", "));
        return ExitCode::from(2);
    }
    let sources: Vec<_> = paths.iter().map(|path| Published::read(Path::new(path))).collect();
    let mut passed = true;
    for alert in sources.iter().flat_map(Published::alerts) {
        if !SCENES.iter().any(|scene| scene.fires.contains(&alert)) {
            println!("FAILED: no scene makes the alert {alert} fire");
            passed = false;
        }
    }
    for scene in SCENES.iter().filter(|scene| only.is_empty() || only.contains(&scene.name)) {
        let scrapes = record(scene, if real_time { 1 } else { scene.stretch }).await;
        for source in &sources {
            passed &= source.check(scene, &scrapes);
        }
    }
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Performs a scene. Returns the scrapes of each member; `None` where a scrape has failed.
async fn record(scene: &Scene, stretch: u32) -> Vec<Vec<Option<Scrape>>> {
    let mut cluster = Cluster::start(scene.members, scene.flags).await;
    scene.trouble.prepare(&cluster).await;
    let mut scrapes: Vec<_> = cluster.urls.iter().map(|_| Vec::new()).collect();
    let mut timer = tokio::time::interval(Duration::from_secs(SCRAPE_SECONDS.into()) / stretch);
    let began = timer.tick().await;
    for step in 0..=scene.minutes * 60 / SCRAPE_SECONDS {
        for (url, scrapes) in cluster.urls.iter().zip(&mut scrapes) {
            scrapes.push(Scrape::of(url).ok());
        }
        scene.trouble.cause(&mut cluster, step).await;
        timer.tick().await;
    }
    println!("{}: {} minutes recorded in {:.0?}", scene.name, scene.minutes, began.elapsed());
    scrapes
}
