//! Checks that the page draws smoothly under load, and that slow motion begins at once.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use lab_protocol::{Command, WorkloadSpec};
use lab_sim::{Launch, TimedCommand};
use serde_json::{Value, json};

use super::recovery::{WRITES, wait_for_writes};
use super::simulated::Site;
use super::time::SHOWN_SECONDS;
use super::workload::{batch_of_events, events, last_event};
use crate::browser::Tab;
use crate::environment::Environment;
use crate::lab::Lab;
use crate::lab_page::{LabPage, wait_for};
use crate::learner::{Input, Learner, face, move_button};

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

/// The writes a second of the largest cluster.
const MANY_WRITES: u32 = 1_000;

/// The longest allowed time until slow motion shows its first step.
const SLOW_MOTION_MILLIS: f64 = 100.0;

/// Number of the crashes after which that time is measured.
const CRASHES: usize = 5;

/// Clicks a button. Returns the milliseconds until the first frame with a step of slow motion is
/// painted, and keeps the wall clock of that moment. A timer could wait behind the page's next update.
const TIME_TO_FIRST_STEP: &str = "selector => new Promise(done => {
    const began = performance.now();
    const painted = new MessageChannel();
    painted.port1.onmessage = () => { window.paintedAt = Date.now(); done(performance.now() - began); };
    new MutationObserver((_, observer) => {
        if (!document.querySelector('#slow-sentence')) return;
        observer.disconnect();
        requestAnimationFrame(() => painted.port2.postMessage(0));
    }).observe(document.body, { childList: true, subtree: true });
    document.querySelector(selector).click();
})";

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

/// Checks the frame budget with nine real members and 1,000 writes a second.
pub(super) async fn frames_of_nine(environment: &Environment) -> Result<()> {
    let lab_page = open_under_load(environment, 9, MANY_WRITES).await?;
    let (began, writes_before) = (Instant::now(), lab_page.tab.number(WRITES).await?);
    let measured = measure(&lab_page.tab, environment).await;
    let writes = lab_page.tab.number(WRITES).await? - writes_before;
    let rate = writes / began.elapsed().as_secs_f64();
    println!("        {rate:.0} acknowledged writes a second");
    measured?;
    ensure!(rate >= 0.95 * f64::from(MANY_WRITES), "keep up {MANY_WRITES} writes a second");
    lab_page.end().await
}

/// Checks the time until slow motion begins. In the usual free lab each start counts. With nine
/// members and [`MANY_WRITES`] the median does: single starts wait for a core that the members use.
pub(super) async fn slow_motion(environment: &Environment) -> Result<()> {
    let usual = starts(environment, 3, WorkloadSpec::default().puts_per_second).await?;
    let loaded = starts(environment, 9, MANY_WRITES).await?;
    for millis in [usual[usual.len() - 1], loaded[loaded.len() / 2]] {
        ensure!(
            millis <= SLOW_MOTION_MILLIS,
            "begin slow motion within {SLOW_MOTION_MILLIS} ms: it took {millis:.0} ms"
        );
    }
    Ok(())
}

/// Returns the sorted times until slow motion shows its first step, in milliseconds: from the event
/// of a leader's crash, and from a click on the mark of the election.
async fn starts(environment: &Environment, members: usize, writes: u32) -> Result<Vec<f64>> {
    let lab_page = open_under_load(environment, members, writes).await?;
    let tab = &lab_page.tab;
    let user = Learner { tab, input: Input::Pointer };
    let time_of = async |button: &str| {
        wait_for(tab, button).await?;
        let millis = tab.number(&format!("({TIME_TO_FIRST_STEP})({button:?})")).await?;
        user.activate("#slow-end").await?;
        wait_for(tab, ".lab:not(.replaying)").await?;
        anyhow::Ok(millis)
    };
    let began_at = wall_millis_of_zero(&batch_of_events(&lab_page, 0).await?)?;
    let (mut after_crash, mut after_mark) = (Vec::new(), Vec::new());
    for _ in 0..CRASHES {
        tokio::time::sleep(WARM_UP).await;
        let (old, before) = (lab_page.leader().await?, last_event(&lab_page).await?);
        user.activate(&face(&old)).await?;
        time_of(&move_button(&format!("Crash {old}"))).await?;
        let crashed_at = began_at + millis_of("Process", &events(&lab_page, before).await?)?;
        after_crash.push(tab.number("window.paintedAt").await? - crashed_at);
        lab_page.wait_for_other_leader(&old).await?;
        after_mark.push(time_of(".episode.is-election:last-child").await?);
        user.make_move(&old, &format!("Restart {old}")).await?;
        lab_page.wait_for_roles(1, members - 1).await?;
    }
    println!(
        "        {members} members, {writes} writes a second: the first step comes \
         {after_crash:.0?} ms after a crash, {after_mark:.0?} ms after a mark"
    );
    lab_page.end().await?;
    let mut all = [after_crash, after_mark].concat();
    all.sort_by(f64::total_cmp);
    Ok(all)
}

/// Returns the time of the first event of a kind, in milliseconds of the run.
fn millis_of(kind: &str, events: &[Value]) -> Result<f64> {
    let first = events.iter().find(|event| event["event"].get(kind).is_some());
    let micros = first.and_then(|event| event["at_micros"].as_f64());
    Ok(micros.with_context(|| format!("find {kind}"))? / 1_000.0)
}

/// Returns the wall clock at the time 0 of a run. The lab and the browser share this clock.
fn wall_millis_of_zero(events: &[Value]) -> Result<f64> {
    let wall = events.iter().find_map(|event| event["event"]["RunStarted"]["wall_millis"].as_f64());
    Ok(wall.context("find the start of the run")? - millis_of("RunStarted", events)?)
}

/// Opens a lab on one core with slow motion, and starts this many writes a second.
async fn open_under_load(
    environment: &Environment,
    members: usize,
    writes: u32,
) -> Result<LabPage> {
    let arguments = ["--members", &members.to_string()];
    let lab = Lab::start_on_one_core(&environment.program, &arguments);
    let lab_page = LabPage::start_with(environment, lab).await?;
    lab_page.tab.allow_slow_motion().await?;
    lab_page.load("&lab").await?;
    lab_page.wait_for_roles(1, members - 1).await?;
    let spec = WorkloadSpec { puts_per_second: writes, ..WorkloadSpec::default() };
    let request = json!({
        "method": "POST",
        "headers": { "content-type": "application/json" },
        "body": serde_json::to_string(&Command::SetWorkload { spec })?,
    });
    let status = lab_page
        .tab
        .number(&format!("fetch('/api/command', {request}).then(it => it.status)"))
        .await?;
    ensure!(status < 300.0, "start the workload: the status is {status}");
    wait_for_writes(&lab_page, f64::from(writes)).await?;
    Ok(lab_page)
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
