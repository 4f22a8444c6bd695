//! Branches of a simulated lab, and the address that shares a run.
//!
//! Error texts complete the sentence "failed to …".

use std::time::Duration;

use anyhow::{Result, ensure};
use lab_protocol::{Command, MemberNo};
use lab_sim::{Launch, TimedCommand};

use super::replayed::PAGE_STATE;
use super::simulated::{Site, TEXT};
use super::time::{SHOWN_SECONDS, drag, press_key, take_pictures};
use crate::accessible::axe_source;
use crate::browser::Tab;
use crate::environment::Environment;
use crate::lab_page::TIMEOUT;

const IS_PAUSED: &str = "document.querySelector('#pause')?.textContent === 'Go on'";
const IS_PAST: &str = "document.querySelector('#past') !== null";

/// Time limit for simulating the long run.
const LONG_RUN_TIMEOUT: Duration = Duration::from_secs(600);

/// Longest allowed time until the picture of an earlier moment is drawn.
const PICTURE_MILLIS: f64 = 200.0;

/// Longest allowed time until a new branch runs.
const BRANCH_MILLIS: f64 = 3_000.0;

/// Makes a branch that repeats the original, then changes it, and returns to the original.
pub(super) async fn branches(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let site = open_run(environment, 3, 4).await?;
    let tab = &site.tab;
    let original = tab.text(PAGE_STATE).await?;
    let address = address_at(tab, 35).await?;

    show(tab, 10).await?;
    tab.click("#branch").await?;
    tab.wait("the second branch runs", &is_running(2), TEXT, TIMEOUT).await?;
    let planned = tab.text("document.querySelector('.planned').textContent").await?;
    ensure!(planned.contains("crash m1 at 2.00"), "see the next command in `{planned}`");
    tab.click("#open-menu").await?;
    tab.click("#open-share").await?;
    take_pictures(tab, environment, &axe, "branches").await?;
    tab.click("#copy-address").await?;
    let copied = "document.querySelector('#copied').textContent === 'Copied.'";
    tab.wait("the address is copied", copied, TEXT, TIMEOUT).await?;
    press_key(tab, "Escape").await?;
    // A button that gets the focus from the closing dialog would take the next key.
    let is_closed = "document.activeElement.id === 'open-menu'";
    tab.wait("the dialog is closed", is_closed, TEXT, TIMEOUT).await?;
    run_until(tab, 4.0).await?;
    ensure!(address_at(tab, 35).await? == address, "see that the branch repeats the original");

    press_key(tab, "n").await?;
    tab.click_named("Undo all faults").await?;
    let changed = "document.querySelector('[data-branch=\"2\"]').textContent.includes('undo')";
    tab.wait("the branch lists the command", changed, TEXT, TIMEOUT).await?;
    tab.click("[data-branch=\"1\"]").await?;
    let as_before =
        format!("{} && {PAGE_STATE} === {}", is_running(1), serde_json::json!(original));
    tab.wait("the original is unchanged", &as_before, PAGE_STATE, TIMEOUT).await?;
    ensure!(address_at(tab, 35).await? == address, "see the past of the original");
    site.end().await
}

/// Measures the way ten minutes back in a run of five members that is 15 minutes long.
pub(super) async fn long_run(environment: &Environment) -> Result<()> {
    let site = open_run(environment, 5, 900).await?;
    let tab = &site.tab;
    // Several moments, because the times depend on the distance from the last checkpoint. The lab
    // need not keep more than ten minutes.
    for (number, seconds) in (2..).zip([299.0, 312.0, 325.0]) {
        // The slider begins at the oldest moment, which a return to the original can drop.
        show(tab, 0).await?;
        let oldest = tab.number(SHOWN_SECONDS).await?;
        ensure!(oldest <= seconds, "keep the moment {seconds} s: the oldest is {oldest} s");
        let tenths = ((seconds - oldest) * 10.0) as u32;
        let address = address_at(tab, tenths + 30).await?;
        press_key(tab, "n").await?;
        let picture = millis_until(tab, &drag(tenths), IS_PAST).await?;
        let click = "document.querySelector('#branch').click()";
        let branch = millis_until(tab, click, &is_running(number)).await?;
        println!(
            "        from 900 s to {seconds} s: picture {picture:.0} ms, branch {branch:.0} ms"
        );
        ensure!(picture <= PICTURE_MILLIS, "draw the picture within {PICTURE_MILLIS} ms");
        ensure!(branch <= BRANCH_MILLIS, "make the branch within {BRANCH_MILLIS} ms");
        run_until(tab, seconds + 4.0).await?;
        ensure!(address_at(tab, tenths + 30).await? == address, "repeat the original");
        tab.click("[data-branch=\"1\"]").await?;
        tab.wait("the original runs", &is_running(1), TEXT, TIMEOUT).await?;
    }
    site.end().await
}

/// Opens a run in which m1 crashes two seconds before the end, and waits until it pauses there.
async fn open_run(environment: &Environment, members: u8, seconds: u64) -> Result<Site> {
    let mut launch = Launch::new(1);
    launch.settings.members = members;
    launch.at_micros = Some(seconds * 1_000_000);
    let command = Command::Crash { member: MemberNo(1) };
    launch.commands.push(TimedCommand { at_micros: (seconds - 2) * 1_000_000, command });
    let site = Site::open_address(environment, &launch.to_string()).await?;
    let arrived = format!("{IS_PAUSED} && {SHOWN_SECONDS} === {seconds}");
    site.tab.wait("the lab pauses at the moment", &arrived, TEXT, LONG_RUN_TIMEOUT).await?;
    Ok(site)
}

/// Returns an expression that says whether the page shows the present of this branch.
fn is_running(number: u32) -> String {
    format!(
        "document.querySelector('[data-branch=\"{number}\"]')?.ariaPressed === 'true' && !({IS_PAST})"
    )
}

/// Shows the moment at this position of the slider.
async fn show(tab: &Tab, tenths: u32) -> Result<()> {
    tab.value(&drag(tenths)).await?;
    tab.wait("the page shows the past", IS_PAST, TEXT, TIMEOUT).await.map(drop)
}

/// Lets a paused lab run until it has passed this time, and pauses it again.
async fn run_until(tab: &Tab, seconds: f64) -> Result<()> {
    press_key(tab, " ").await?;
    tab.wait("the time passes", &format!("{SHOWN_SECONDS} > {seconds}"), TEXT, TIMEOUT).await?;
    press_key(tab, " ").await?;
    tab.wait("the lab is paused", IS_PAUSED, TEXT, TIMEOUT).await.map(drop)
}

/// Returns the address of the moment at this position of the slider. It contains the hash of the
/// events.
async fn address_at(tab: &Tab, tenths: u32) -> Result<String> {
    show(tab, tenths).await?;
    tab.click("#open-menu").await?;
    tab.click("#open-share").await?;
    let address = "document.querySelector('#address').value";
    let has_hash = format!("{address}.includes('&trace=')");
    tab.wait("the address is shown", &has_hash, TEXT, TIMEOUT).await?;
    let address = tab.text(address).await?;
    press_key(tab, "Escape").await?;
    Ok(address)
}

/// Evaluates `action`, and returns the time until a frame is drawn in which `condition` is true.
async fn millis_until(tab: &Tab, action: &str, condition: &str) -> Result<f64> {
    tab.number(&format!(
        "(async () => {{ const frame = () => new Promise(requestAnimationFrame); \
         const began = performance.now(); {action}; \
         do await frame(); while (!({condition})); \
         await frame(); return performance.now() - began; }})()"
    ))
    .await
}
