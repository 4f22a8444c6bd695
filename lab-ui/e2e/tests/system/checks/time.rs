//! The time bar: the speed of a simulated lab, and moments of the past.
//!
//! Error texts complete the sentence "failed to …".

use std::time::Duration;

use anyhow::{Result, ensure};

use super::replayed::PAGE_STATE;
use super::simulated::{LEADER, Site, TEXT};
use crate::accessible::{axe_source, ensure_accessible};
use crate::browser::{Appearance, Tab};
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT, close_drawers, open_controls, wait_for};
use crate::learner::{Input, Learner, face};

/// The shown time in seconds.
pub(super) const SHOWN_SECONDS: &str = "(parts => parts.length > 1 ? parts[0] * 60 + parts[1] : parts[0])\
     (document.querySelector('#shown-time').textContent.split(':').map(parseFloat))";

/// The text beside the shown time.
const WORDS: &str = "document.querySelector('.tape-words').textContent";

/// The windows of the screenshots.
const APPEARANCES: [(&str, Appearance); 5] = [
    ("projector", Appearance { width: 1_920, height: 1_080, ..Appearance::DESKTOP }),
    ("light", Appearance::DESKTOP),
    ("dark", Appearance { dark: true, ..Appearance::DESKTOP }),
    ("laptop", Appearance { width: 1_000, height: 720, ..Appearance::DESKTOP }),
    (
        "small",
        Appearance { width: 390, height: 844, mobile: true, dark: false, reduced_motion: false },
    ),
];

/// Pauses a simulated lab with the keyboard, goes from event to event, opens the list of keys, and
/// lets the lab run 50 times faster.
pub(super) async fn speed(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let site = Site::open(environment).await?;
    let tab = &site.tab;
    press_key(tab, " ").await?;
    let paused = "document.querySelector('#pause')?.textContent === 'Go on'";
    tab.wait("the lab is paused", paused, TEXT, TIMEOUT).await?;
    let paused_at = tab.number(SHOWN_SECONDS).await?;
    tokio::time::sleep(Duration::from_millis(500)).await;
    ensure!(tab.number(SHOWN_SECONDS).await? == paused_at, "see that the time stands still");

    let mut seen = Vec::new();
    for step in 1..=12 {
        press_key(tab, ".").await?;
        // Two successive events differ in their time or in their text.
        let words = format!("{SHOWN_SECONDS} + ' ' + {WORDS}");
        let last = seen.last().cloned().unwrap_or_else(|| format!("{paused_at} paused"));
        let is_new = format!("{words} !== {}", serde_json::to_string(&last)?);
        tab.wait(&format!("step {step} changes the picture"), &is_new, &words, TIMEOUT).await?;
        seen.push(tab.text(&words).await?);
    }
    let stepped_to = tab.number(SHOWN_SECONDS).await?;
    ensure!(stepped_to < paused_at + 2.0, "go from event to event: {seen:?}");
    ensure!(seen.iter().any(|words| words.contains(" to m")), "see messages: {seen:?}");
    take_pictures(tab, environment, &axe, "paused").await?;

    press_key(tab, "?").await?;
    let keys = "document.querySelector('#keys')?.innerText ?? ''";
    let listed = format!("['Space', 'one event', 'Crash'].every(word => {keys}.includes(word))");
    tab.wait("the list of keys is open", &listed, keys, TIMEOUT).await?;
    take_pictures(tab, environment, &axe, "keys").await?;
    press_key(tab, "Escape").await?;

    let choose = "(select => { select.value = '5000'; \
         select.dispatchEvent(new Event('change', { bubbles: true })); return true; })\
         (document.querySelector('#speed'))";
    tab.value(choose).await?;
    // Wait for the lab's answer. A person would need longer to press the next key.
    tokio::time::sleep(Duration::from_millis(300)).await;
    press_key(tab, " ").await?;
    let later = format!("{SHOWN_SECONDS} > {stepped_to} + 60");
    let minute = tab.wait("a minute has passed", &later, SHOWN_SECONDS, TIMEOUT).await?;
    ensure!(minute < Duration::from_secs(20), "be faster than real time: {minute:?}");
    site.end().await
}

/// Goes back to earlier moments of a simulated lab.
pub(super) async fn past_simulated(environment: &Environment) -> Result<()> {
    let site = Site::open(environment).await?;
    let tab = &site.tab;
    go_back(tab, environment, "simulated").await?;

    // Go back to a moment before the crash, and let the lab go on from there without the crash.
    let crashed = "[...document.querySelectorAll('#story li')].some(line => \
         line.textContent.includes('You crashed'))";
    ensure!(tab.value(crashed).await? == true, "see the crash in the story");
    for _ in 0..2 {
        press_key(tab, "j").await?;
    }
    let is_past = "document.querySelector('#past') !== null";
    tab.wait("the page shows the past", is_past, TEXT, TIMEOUT).await?;
    tab.value(&drag(1)).await?;
    let before = format!("{is_past} && !{crashed}");
    tab.wait("the page shows a moment before the crash", &before, TEXT, TIMEOUT).await?;
    tab.click("#branch").await?;
    let planned = "document.querySelector('#skip-planned') !== null";
    tab.wait("the branch would repeat the commands", planned, TEXT, TIMEOUT).await?;
    tab.click("#skip-planned").await?;
    let goes_on = format!("!({is_past}) && !({planned}) && !{crashed} && {SHOWN_SECONDS} > 3");
    tab.wait("the lab goes on without the crash", &goes_on, TEXT, TIMEOUT).await?;
    site.end().await
}

/// Goes back to earlier moments of a lab on real processes.
pub(super) async fn past(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    go_back(&lab_page.tab, environment, "real").await?;
    lab_page.end().await
}

/// Crashes the leader and waits for another one. Then goes back: the page shows an earlier moment
/// as it was live, then the crash, the election, and the present.
async fn go_back(tab: &Tab, environment: &Environment, name: &str) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let on = "document.querySelector('#workload').checked";
    if tab.value(on).await? == serde_json::Value::Bool(true) {
        open_controls(tab).await?;
        tab.click("#workload").await?;
        close_drawers(tab).await?;
    }
    let before = unchanged_state(tab).await?;
    let at_seconds = tab.number(SHOWN_SECONDS).await?;
    let old = tab.text(LEADER).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let user = Learner { tab, input: Input::Pointer };
    user.make_move(&old, &format!("Crash {old}")).await?;
    let other = format!("!['', '{old}'].includes({LEADER})");
    tab.wait("another member leads", &other, TEXT, TIMEOUT).await?;
    let new = tab.text(LEADER).await?;
    let live = unchanged_state(tab).await?;
    ensure!(live != before, "see the crash");

    tab.value(&drag(0)).await?;
    let is_past = "document.querySelector('#past') !== null";
    tab.wait("the page says that this is the past", is_past, TEXT, TIMEOUT).await?;
    let oldest = tab.number(SHOWN_SECONDS).await?;
    tab.value(&drag(((at_seconds - oldest) * 10.0).round() as u32)).await?;
    let as_before = format!("{PAGE_STATE} === {}", serde_json::to_string(&before)?);
    let what = format!("the page shows what it showed at {at_seconds} s:\n{before}\n");
    tab.wait(&what, &as_before, PAGE_STATE, TIMEOUT).await?;
    let disabled = "document.querySelector('[data-action=Crash]').ariaDisabled === 'true'";
    ensure!(tab.value(disabled).await? == true, "see that the past cannot be changed");
    user.activate(&face(&old)).await?;
    wait_for(tab, ".possible:not(:has(button)) p").await?;
    tab.press_key("Escape").await?;
    take_pictures(tab, environment, &axe, &format!("past-{name}")).await?;
    ensure!(tab.text(PAGE_STATE).await? == before, "see that the past stays as it is");

    press_key(tab, "k").await?;
    let down = format!(
        "document.querySelector('#members tr[data-member={old}]').cells[3].textContent\
         .startsWith('up') === false && {LEADER} === ''"
    );
    tab.wait("the next event is the crash", &down, TEXT, TIMEOUT).await?;
    press_key(tab, "k").await?;
    let elected = format!("{LEADER} === '{new}' && {is_past}");
    tab.wait("the next event is the election", &elected, TEXT, TIMEOUT).await?;
    tab.click(".past-sign button").await?;
    // On a busy machine, the present can have another election.
    let has_news =
        format!("!({is_past}) && JSON.parse({PAGE_STATE}).story.length > ({live}).story.length");
    let as_now = format!("{PAGE_STATE} === {} || {has_news}", serde_json::to_string(&live)?);
    tab.wait("the page shows the present state", &as_now, PAGE_STATE, TIMEOUT).await?;

    // A click on the tape or on a time in the story also shows that moment.
    for selector in ["#tape", "#story li:last-child .when"] {
        tab.click(selector).await?;
        tab.wait(&format!("a click on {selector} shows the past"), is_past, TEXT, TIMEOUT).await?;
        press_key(tab, "n").await?;
        let is_now = format!("!({is_past})");
        tab.wait("the page shows now", &is_now, TEXT, TIMEOUT).await?;
    }
    Ok(())
}

/// Returns an expression that moves the slider. The slider counts tenths of a second from the
/// oldest moment, which is at the left end.
pub(super) fn drag(tenths: u32) -> String {
    format!(
        "(slider => {{ slider.value = {tenths}; \
         slider.dispatchEvent(new Event('input', {{ bubbles: true }})); return true; }})\
         (document.querySelector('.scrub'))"
    )
}

/// Waits until the page's description of the cluster no longer changes, and returns it.
async fn unchanged_state(tab: &Tab) -> Result<String> {
    let mut last = String::new();
    for _ in 0..10 {
        tokio::time::sleep(Duration::from_millis(2_500)).await;
        let now = tab.text(PAGE_STATE).await?;
        if now == last {
            return Ok(now);
        }
        last = now;
    }
    anyhow::bail!("see an idle cluster; the page shows {last}")
}

/// Presses a key while no control has the focus.
pub(super) async fn press_key(tab: &Tab, key: &str) -> Result<()> {
    tab.value("document.activeElement?.blur()").await?;
    tab.press_key(key).await
}

/// Takes a screenshot in each window, and runs the accessibility checker.
pub(super) async fn take_pictures(
    tab: &Tab,
    environment: &Environment,
    axe: &str,
    name: &str,
) -> Result<()> {
    for (appearance_name, appearance) in APPEARANCES {
        tab.set_appearance(appearance).await?;
        tokio::time::sleep(Duration::from_millis(600)).await;
        let name = format!("time-{name}-{appearance_name}");
        tab.screenshot(&environment.screenshots.join(format!("{name}.png"))).await?;
        ensure_accessible(tab, axe, &format!("in the picture `{name}`")).await?;
        let fits = "document.documentElement.scrollWidth <= document.documentElement.clientWidth";
        ensure!(
            tab.value(fits).await? == true,
            "fit the page into the window in screenshot `{name}`"
        );
    }
    tab.set_appearance(Appearance::DESKTOP).await
}
