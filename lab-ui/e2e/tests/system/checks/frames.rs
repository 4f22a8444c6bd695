//! Checks that the page draws smoothly under load.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use lab_protocol::{Command, WorkloadSpec};
use lab_sim::{Launch, TimedCommand};
use serde_json::{Value, json};

use super::simulated::Site;
use super::time::SHOWN_SECONDS;
use crate::browser::Tab;
use crate::environment::Environment;
use crate::lab_page::LabPage;

/// The duration of one measurement.
const MEASURED_TIME: Duration = Duration::from_secs(30);

/// Time before the measurement, for elections, first drawing and compilation.
const WARM_UP: Duration = Duration::from_secs(3);

/// The highest allowed median of the intervals between frames: one frame at 60 Hz, rounded up.
const MEDIAN_MILLIS: f64 = 17.0;

/// The highest allowed 95th percentile of the intervals: two frames. One interval in twenty may be
/// longer.
const P95_MILLIS: f64 = 34.0;

/// The highest allowed time of our own code per frame.
const SCRIPT_MILLIS: f64 = 4.0;

/// Collects the intervals between frames. `framesSeen()` ends the collection and returns the
/// intervals.
const COLLECT: &str = "(() => { const seen = []; let last; let on = true; \
     const frame = now => { if (last !== undefined) seen.push(now - last); last = now; \
     if (on) requestAnimationFrame(frame); }; requestAnimationFrame(frame); \
     window.framesSeen = () => { on = false; return seen; }; return true; })()";

/// The maximum number of measurements. One of them must be within the budget. Other load on the
/// machine delays frames only for a while, but a slow page delays them in every measurement.
const MAX_MEASUREMENTS: usize = 3;

/// Checks the frame budget with the default workload and software rendering.
pub(super) async fn frames(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.start_workload().await?;
    measure(&lab_page.tab, environment).await?;
    lab_page.end().await
}

/// Checks the frame budget with five simulated members and 200 writes a second. The worker must
/// keep up with real time.
pub(super) async fn frames_simulated(environment: &Environment) -> Result<()> {
    let mut launch = Launch::new(1);
    launch.settings.members = 5;
    let spec = WorkloadSpec { puts_per_second: 200, ..WorkloadSpec::default() };
    launch.commands.push(TimedCommand { at_micros: 0, command: Command::SetWorkload { spec } });
    let site = Site::open_address(environment, &launch.to_string()).await?;
    tokio::time::sleep(WARM_UP).await;
    let (began, seconds_before) = (Instant::now(), site.tab.number(SHOWN_SECONDS).await?);
    measure(&site.tab, environment).await?;
    let simulated = site.tab.number(SHOWN_SECONDS).await? - seconds_before;
    let speed = simulated / began.elapsed().as_secs_f64();
    println!("        simulated time: {speed:.3} times real time");
    ensure!(speed >= 0.98, "keep up with real time");
    site.end().await
}

/// Measures until the frames are within the budget, at most [`MAX_MEASUREMENTS`] times.
async fn measure(tab: &Tab, environment: &Environment) -> Result<()> {
    tab.call("Performance.enable", json!({})).await?;
    tokio::time::sleep(WARM_UP).await;
    for attempt in 1..=MAX_MEASUREMENTS {
        let measurement = Measurement::new(tab).await?;
        measurement.report(&environment.screenshots)?;
        match measurement.within_budget() {
            Err(error) if attempt < MAX_MEASUREMENTS => {
                println!("        measured again: {error:#}")
            }
            outcome => {
                outcome?;
                break;
            }
        }
    }
    Ok(())
}

/// The result of one measurement, in milliseconds.
struct Measurement {
    frames: usize,
    median: f64,
    p95: f64,
    worst: f64,
    /// The time of our own code per frame.
    script: f64,
}

impl Measurement {
    async fn new(tab: &Tab) -> Result<Self> {
        let script_before = script_seconds(tab).await?;
        tab.value(COLLECT).await?;
        tokio::time::sleep(MEASURED_TIME).await;
        let seen = tab.value("window.framesSeen()").await?;
        let script_seconds = script_seconds(tab).await? - script_before;
        let mut intervals: Vec<f64> =
            seen.as_array().into_iter().flatten().filter_map(Value::as_f64).collect();
        ensure!(intervals.len() > 100, "see frames: only {} in {MEASURED_TIME:?}", intervals.len());
        intervals.sort_by(f64::total_cmp);
        let last = (intervals.len() - 1) as f64;
        let interval_at = |quantile: f64| intervals[(last * quantile).round() as usize];
        Ok(Self {
            frames: intervals.len(),
            median: interval_at(0.5),
            p95: interval_at(0.95),
            worst: interval_at(1.0),
            script: script_seconds * 1000.0 / intervals.len() as f64,
        })
    }

    fn within_budget(&self) -> Result<()> {
        let Self { median, p95, script, .. } = self;
        ensure!(
            *median <= MEDIAN_MILLIS,
            "keep the median at {MEDIAN_MILLIS} ms: it is {median:.1}"
        );
        ensure!(*p95 <= P95_MILLIS, "keep the 95th percentile at {P95_MILLIS} ms: it is {p95:.1}");
        ensure!(
            *script <= SCRIPT_MILLIS,
            "keep script at {SCRIPT_MILLIS} ms a frame: it is {script:.2}"
        );
        Ok(())
    }

    /// Prints the numbers, and saves them next to the screenshots to compare runs.
    fn report(&self, folder: &Path) -> Result<()> {
        let Self { frames, median, p95, worst, script } = self;
        println!(
            "        frames {frames}: median {median:.1} ms, p95 {p95:.1} ms, worst {worst:.1} ms, \
             script {script:.2} ms a frame"
        );
        let numbers = json!({
            "frames": frames,
            "median_millis": median,
            "p95_millis": p95,
            "worst_millis": worst,
            "script_millis_per_frame": script,
        });
        let path = folder.join("frames.json");
        std::fs::write(&path, format!("{numbers:#}\n"))
            .with_context(|| format!("write {}", path.display()))
    }
}

/// The total script time of this tab, in seconds.
async fn script_seconds(tab: &Tab) -> Result<f64> {
    let answer = tab.call("Performance.getMetrics", json!({})).await?;
    let mut metrics = answer["metrics"].as_array().into_iter().flatten();
    metrics
        .find(|metric| metric["name"] == "ScriptDuration")
        .and_then(|metric| metric["value"].as_f64())
        .context("find ScriptDuration among the metrics")
}
