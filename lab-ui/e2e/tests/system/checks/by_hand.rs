//! The first track, played by hand.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Context as _, Result, ensure};

use super::puzzles::{CALM, look};
use super::simulated::Site;
use crate::browser::{Appearance, Tab};
use crate::environment::Environment;
use crate::lab_page::wait_for;
use crate::learner::{Input, Learner, face};

/// The button that makes the move of a step, while it can be pressed.
const MOVE: &str = "#go-on[aria-disabled=false]";

/// Longest time from a click to the first picture of its move, in milliseconds.
const MAX_DELAY_MILLIS: f64 = 100.0;

/// Longest median time between two pictures at 60 a second, in milliseconds.
const MAX_INTERVAL_MILLIS: f64 = 17.5;

/// The most that a browser loads before the first step, under brotli.
const MAX_BYTES: u64 = 2_450_000;

/// Clicks the button of a move. Returns the milliseconds until the first picture after the change, and
/// then those between the pictures until the move has ended.
const TIMES_OF_MOVE: &str = "selector => new Promise(done => {
    const times = [];
    let last = performance.now();
    const picture = () => requestAnimationFrame(() => setTimeout(() => {
        times.push(performance.now() - last);
        last = performance.now();
        if (document.querySelector('.film')) picture(); else done(times);
    }));
    const observer = new MutationObserver(() => { observer.disconnect(); picture(); });
    observer.observe(document.querySelector('.by-hand'), { attributes: true, subtree: true });
    document.querySelector(selector).click();
})";

async fn wait_for_step(tab: &Tab, number: usize) -> Result<()> {
    wait_for(tab, &format!("[data-step='{number}']:not(:has(.film)) .say")).await
}

async fn has(tab: &Tab, selector: &str) -> Result<bool> {
    Ok(tab.value(&format!("document.querySelector({selector:?}) !== null")).await? == true)
}

/// Takes the open lesson from a step to its end, with the first answer to each question. `go_on` gets
/// the number of each step but the last, and must make its move.
async fn take_steps(
    learner: &Learner<'_>,
    first: usize,
    mut go_on: impl AsyncFnMut(usize) -> Result<()>,
) -> Result<()> {
    for number in first.. {
        wait_for_step(learner.tab, number).await?;
        if has(learner.tab, "#next").await? {
            break;
        }
        if has(learner.tab, ".guess").await? {
            learner.activate(".guess").await?;
            wait_for(learner.tab, MOVE).await?;
        }
        go_on(number).await?;
    }
    Ok(())
}

pub(super) async fn one_lesson(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "lesson=one-election&step=5").await?;
    let tab = &site.tab;
    let pointer = Learner { tab, input: Input::Pointer };
    pointer.activate(&face("m2")).await?;
    wait_for(tab, ".possible pre").await?;
    let fields = tab.text("document.querySelector('.possible pre').innerText").await?;
    ensure!(fields.contains("currentTerm = 3\nvotedFor = m2"), "see the fields in: {fields}");
    tab.press_key("Escape").await?;
    pointer.activate(&face("m2>m3")).await?;
    wait_for_step(tab, 6).await?;
    ensure!(!has(tab, MOVE).await?, "wait for the prediction");

    tab.set_appearance(CALM).await?;
    tab.value("window.isOld = true").await?;
    let keyboard = Learner { tab, input: Input::Keyboard };
    take_steps(&keyboard, 6, async |_| keyboard.activate(MOVE).await).await?;
    look(environment, tab, "by-hand").await?;
    keyboard.activate("#next").await?;
    wait_for_step(tab, 1).await?;
    let address = tab.text("window.isOld && location.hash").await?;
    ensure!(address == "#lesson=higher-term", "reach the next lesson without a reload: {address}");
    pointer.activate(".others [href='#course']").await?;
    wait_for(tab, ".done [data-entry=one-election]").await?;
    site.end().await
}

/// Takes all lessons from the start page to the rules. `go_on` gets a name for each step, and must
/// make its move.
async fn take_track(
    learner: &Learner<'_>,
    mut go_on: impl AsyncFnMut(String) -> Result<()>,
) -> Result<()> {
    let tab = learner.tab;
    learner.activate("[href='#lesson=why-copies']").await?;
    loop {
        wait_for(tab, "[data-step='1'] .say, .rules").await?;
        if has(tab, ".rules").await? {
            return Ok(());
        }
        let name = tab.text("location.hash.slice('#lesson='.length)").await?;
        take_steps(learner, 1, async |number| go_on(format!("{name}-{number}")).await).await?;
        learner.activate("#next").await?;
    }
}

pub(super) async fn every_step(environment: &Environment) -> Result<()> {
    let laptop = Appearance { height: 789, ..CALM };
    let phone = Appearance { width: 390, height: 844, mobile: true, dark: true, ..CALM };
    for (language, appearance, input) in
        [("en", laptop, Input::Pointer), ("de", phone, Input::Keyboard)]
    {
        let site = Site::open_address(environment, "course").await?;
        let tab = &site.tab;
        tab.set_appearance(appearance).await?;
        tab.open(&format!("{}?lang={language}", site.url)).await?;
        let learner = Learner { tab, input };
        let go_on = async |name: String| {
            look(environment, tab, &format!("by-hand-{language}-{name}")).await?;
            learner.activate(MOVE).await
        };
        take_track(&learner, go_on).await?;
        look(environment, tab, &format!("by-hand-{language}-rules")).await?;
        let missing = tab.text("[...window.raftlabMissing].join('\\n')").await?;
        ensure!(missing.is_empty(), "translate these texts:\n{missing}");
        site.end().await?;
    }
    Ok(())
}

/// Returns the size under brotli of all files that the page and its worker have loaded.
async fn loaded_bytes(environment: &Environment, tab: &Tab) -> Result<u64> {
    // The site is served below a folder.
    let paths = "performance.getEntriesByType('resource')\
        .map(it => new URL(it.name).pathname.slice(location.pathname.lastIndexOf('/'))).join()";
    let of_worker = "/puzzle-worker/puzzle-worker.js,/puzzle-worker/puzzle-worker_bg.wasm";
    let paths = format!("/index.html,{of_worker},{}", tab.text(paths).await?);
    let size = |path: &str| {
        let file = |ending| environment.site.join(format!(".{path}{ending}")).metadata();
        file(".br").or_else(|_| file("")).map(|it| it.len()).with_context(|| format!("find {path}"))
    };
    std::collections::BTreeSet::from_iter(paths.split(',')).into_iter().map(size).sum()
}

pub(super) async fn speed(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "").await?;
    let tab = &site.tab;
    let (mut bytes, mut delays, mut intervals) = (0, Vec::new(), Vec::new());
    let go_on = async |_| {
        if bytes == 0 {
            bytes = loaded_bytes(environment, tab).await?;
        }
        let times = tab.value(&format!("({TIMES_OF_MOVE})({MOVE:?})")).await?;
        let times: Vec<f64> = serde_json::from_value(times)?;
        delays.extend(times.first());
        intervals.extend(times.iter().skip(1));
        Ok(())
    };
    take_track(&Learner { tab, input: Input::Pointer }, go_on).await?;
    let [delays, intervals] = [delays, intervals].map(|mut times: Vec<f64>| {
        times.sort_by(f64::total_cmp);
        [50, 99, 100].map(|percent| times[(times.len() - 1) * percent / 100])
    });
    println!(
        "        median, p99 and longest, in ms: delay {delays:.1?}, interval {intervals:.1?}"
    );
    println!("        {bytes} bytes before the first step");
    ensure!(
        delays[2] <= MAX_DELAY_MILLIS && intervals[0] <= MAX_INTERVAL_MILLIS && bytes <= MAX_BYTES,
        "stay within the limits"
    );
    site.end().await
}
