//! A recording of real processes: its moments, and its time bar.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Context as _, Result, ensure};

use super::shared::{
    open_fragment, picture, save_file, served_folder, url_of, wait_for_picture, wait_for_text,
};
use super::simulated::{LEADER, Site, TEXT};
use super::time::{SHOWN_SECONDS, drag, press_key, take_pictures};
use crate::accessible::axe_source;
use crate::browser::Tab;
use crate::environment::Environment;
use crate::lab::Lab;
use crate::lab_page::{LabPage, TIMEOUT};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/leader-failure.toml");

/// Number of moments that are compared.
const MOMENTS: usize = 20;

/// Watches a scenario on real processes, and compares 20 of its moments with the recording on the
/// static site. Compares one of them also in the file that the live page has saved, and under
/// `raft-lab replay`.
pub(super) async fn recording(environment: &Environment) -> Result<()> {
    let folder = served_folder(environment)?;
    let runs = folder.path().join("runs");
    let arguments = ["--lesson", SCENARIO, "--runs", &runs.display().to_string()];
    let lab_page = LabPage::open(environment, &arguments).await?;
    let live = watch(&lab_page.tab).await?;
    let saved = save_file(&lab_page.tab, &folder.path().join("saved")).await?;
    lab_page.end().await?;
    let run = runs.read_dir()?.next().context("find the recording")??.path();

    let middle = &live[MOMENTS / 2..][..1];
    let site = Site::open_address(environment, "at=0").await?;
    let tab = &site.tab;
    compare(tab, &format!("open={}", url_of(&folder, &saved)?), middle).await?;
    let journal = format!("open={}", url_of(&folder, &run.join("journal.postcard"))?);
    compare(tab, &journal, &live).await?;
    open_fragment(tab, &journal).await?;
    use_time_bar(tab).await?;

    let replay = Lab::replay(&environment.program, &run.display().to_string()).await;
    tab.open(&replay.url).await?;
    use_time_bar(tab).await?;
    let axe = axe_source(&environment.screenshots).await?;
    take_pictures(tab, environment, &axe, "recording").await?;
    compare(tab, "", middle).await?;
    site.end().await?;
    replay.end().await
}

/// Starts the scenario. Returns pictures of the live page, spread over the whole run.
async fn watch(tab: &Tab) -> Result<Vec<String>> {
    wait_for_text(tab, "[data-lesson=skip]", "Skip").await?;
    for _ in 0..tab
        .number("document.querySelector('.lesson-position span').innerText.at(-1)")
        .await? as u32
    {
        tab.click("[data-lesson=skip]").await?;
    }
    let judged = format!(
        "((window.pictures ??= new Set()).add({}), \
         document.querySelector('#story').textContent.includes('The run is judged'))",
        picture()
    );
    tab.wait("the run is judged", &judged, TEXT, 3 * TIMEOUT).await?;
    let all: Vec<String> = serde_json::from_value(tab.value("[...window.pictures]").await?)?;
    ensure!(all.len() >= MOMENTS, "see {MOMENTS} different moments, not {}", all.len());
    Ok((0..MOMENTS).map(|index| all[index * (all.len() - 1) / (MOMENTS - 1)].clone()).collect())
}

/// Opens a recording at the time of each picture, which is the picture's first line.
async fn compare(tab: &Tab, fragment: &str, live: &[String]) -> Result<()> {
    for picture in live {
        let at_micros = picture.lines().next().unwrap_or_default();
        open_fragment(tab, &format!("{fragment}&at={at_micros}")).await?;
        wait_for_picture(tab, picture).await?;
    }
    Ok(())
}

/// Jumps, steps, plays and drags in a recording that was just opened.
async fn use_time_bar(tab: &Tab) -> Result<()> {
    wait_for_text(tab, ".crumb", "Recording / leader-failure").await?;
    wait_for_text(tab, "#kind", "real processes").await?;
    wait_for_text(tab, ".now", "The recording begins").await?;
    press_key(tab, "k").await?;
    tab.wait("the first leader is shown", &format!("{LEADER} !== ''"), TEXT, TIMEOUT).await?;
    let elected = tab.text(&picture()).await?;
    tab.click("#step").await?;
    ensure!(tab.text(&picture()).await? != elected, "go to the next event");
    press_key(tab, "j").await?;
    wait_for_picture(tab, &elected).await?;
    for key in ["+", "+", " "] {
        press_key(tab, key).await?;
    }
    wait_for_text(tab, "#speed :checked", "10×").await?;
    wait_for_text(tab, ".tape-words", "the end of the recording").await?;
    wait_for_text(tab, "#pause", "Play").await?;
    tab.value(&drag(90)).await?;
    let dragged = format!("Math.floor({SHOWN_SECONDS}) === 9");
    tab.wait("the slider has moved the time", &dragged, SHOWN_SECONDS, TIMEOUT).await.map(drop)
}
