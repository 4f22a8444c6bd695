//! Injects faults into members and links by clicks, and checks that the page shows them.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Result, ensure};

use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};
use crate::learner::{Input, Learner};

/// The page shows one leader and two followers. [`LabPage::open`] waits for them.
pub(super) async fn leader(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let leader = lab_page.leader().await?;
    ensure!(["m1", "m2", "m3"].contains(&leader.as_str()), "read the leader's name: `{leader}`");
    lab_page.wait_for_cuts(0).await?;
    lab_page.end().await
}

/// Reloads the page. Checks that the buttons of two members never overlap while the page starts:
/// otherwise a click could select the wrong member.
pub(super) async fn buttons_apart(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let watch = "window.observations = 0; window.stacked = 0; new MutationObserver(() => { \
                 const buttons = [...document.querySelectorAll('.server > .face')].filter(button => \
                 getComputedStyle(button).visibility === 'visible'); \
                 const positions = buttons.map(button => button.getBoundingClientRect())\
                 .map(({ x, y }) => `${x} ${y}`); \
                 window.observations += positions.length > 0; \
                 window.stacked += new Set(positions).size < positions.length; \
                 }).observe(document, { childList: true, subtree: true, attributes: true });";
    lab_page.tab.run_in_each_page(watch).await?;
    lab_page.tab.reload().await?;
    lab_page.wait_until_ready().await?;
    let observations = "window.observations";
    lab_page
        .tab
        .wait("the members' buttons are there", "window.observations > 0", observations, TIMEOUT)
        .await?;
    let (observations, stacked) =
        (lab_page.tab.number(observations).await?, lab_page.tab.number("window.stacked").await?);
    ensure!(
        stacked == 0.0,
        "keep buttons apart: {stacked} of {observations} observations found two at one position"
    );
    lab_page.end().await
}

/// Crashes the leader in the picture. The page shows another leader. After a restart, the old leader is
/// a follower.
pub(super) async fn crash(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let old = lab_page.leader().await?;
    let user = Learner { tab: &lab_page.tab, input: Input::Pointer };
    user.make_move(&old, &format!("Crash {old}")).await?;
    lab_page.wait_until_selected(&old).await?;
    lab_page.wait_for_process(&old, "down").await?;
    lab_page.wait_for_other_leader(&old).await?;
    let (question, tab) = ("document.querySelector('.sure')?.textContent", &lab_page.tab);
    lab_page.act_on_member(&old, "Wipe disk").await?;
    tab.wait("a wipe asks first", &format!("!!{question}"), question, TIMEOUT).await?;
    lab_page.act_on_member(&old, "Restart").await?;
    tab.wait("the restart ends the question", &format!("!{question}"), question, TIMEOUT).await?;
    lab_page.wait_for_process(&old, "up").await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.end().await
}

/// Pauses and resumes a follower with the keyboard alone: in the picture, and then among the controls.
pub(super) async fn keyboard(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let leader = lab_page.leader().await?;
    let follower = if leader == "m1" { "m2" } else { "m1" };
    let user = Learner { tab: &lab_page.tab, input: Input::Keyboard };
    for (verb, process) in [("Pause", "paused"), ("Resume", "up")] {
        user.make_move(follower, &format!("{verb} {follower}")).await?;
        lab_page.wait_for_process(follower, process).await?;
    }
    lab_page.wait_until_selected(follower).await?;
    lab_page.tab.press("#open-controls", "Enter").await?;
    lab_page.wait_enabled("Pause").await?;
    lab_page.tab.press("button[data-action='Pause']", "Enter").await?;
    lab_page.wait_for_process(follower, "paused").await?;
    lab_page.wait_enabled("Resume").await?;
    lab_page.tab.press("button[data-action='Resume']", "Enter").await?;
    lab_page.wait_for_process(follower, "up").await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.end().await
}

/// Cuts a link by a click: it is shown as cut, and messages on it are lost. A second click heals
/// it.
pub(super) async fn cut(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let leader = lab_page.leader().await?;
    let follower = if leader == "m1" { "m2" } else { "m1" };
    let link = format!("{leader}>{follower}");
    // The canvas has this attribute only after its first frame.
    let lost = "Number(document.querySelector('#tape').dataset.lost ?? 0)";
    let lost_before = lab_page.tab.number(lost).await?;
    lab_page.toggle_link(&link).await?;
    lab_page.wait_for_link(&link, "cut").await?;
    lab_page.wait_for_cuts(1).await?;
    // There are messages even without writes: the leader sends heartbeats.
    lab_page
        .tab
        .wait(
            "messages are lost on the cut link",
            &format!("{lost} > {lost_before}"),
            lost,
            TIMEOUT,
        )
        .await?;
    lab_page.toggle_link(&link).await?;
    lab_page.wait_for_link(&link, "open").await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.end().await
}

/// Isolates the leader. The others elect a new one, and *Undo all faults* brings the old one back.
pub(super) async fn isolate(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let old = lab_page.leader().await?;
    lab_page.act_on_member(&old, "Isolate").await?;
    // The old leader has two links to the other members, and two from them.
    lab_page.wait_for_cuts(4).await?;
    lab_page.wait_for_other_leader(&old).await?;
    // A leader without a majority steps down by itself.
    let role = LabPage::role_of(&old);
    let steps_down = format!("{role} !== 'leader'");
    lab_page.tab.wait("the old leader steps down", &steps_down, &role, TIMEOUT).await?;
    lab_page.tab.click_named("Undo all faults").await?;
    lab_page.wait_for_cuts(0).await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.end().await
}

/// Splits the network in the partition editor, with the leader alone on one side. Then undoes the
/// split.
pub(super) async fn partition(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let old = lab_page.leader().await?;
    lab_page.act_on_member(&old, "Partition").await?;
    let editor = "[...document.querySelectorAll('button')].some(button => \
                  button.textContent.trim() === 'Split')";
    lab_page.tab.wait("the editor of partitions is open", editor, "''", TIMEOUT).await?;
    lab_page.tab.click_named("Split").await?;
    lab_page.wait_for_cuts(4).await?;
    lab_page.wait_for_other_leader(&old).await?;
    lab_page.tab.click_named("Undo all faults").await?;
    lab_page.wait_for_cuts(0).await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.end().await
}

/// Reloads the page while a member is down. The page then shows the same state again.
pub(super) async fn reload(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let old = lab_page.leader().await?;
    lab_page.act_on_member(&old, "Crash").await?;
    lab_page.wait_for_process(&old, "down").await?;
    lab_page.wait_for_other_leader(&old).await?;
    lab_page.tab.reload().await?;
    let ready = "'ready' in document.documentElement.dataset";
    lab_page.tab.wait("the page runs again", ready, "document.title", TIMEOUT).await?;
    lab_page.wait_for_process(&old, "down").await?;
    lab_page.wait_for_roles(1, 1).await?;
    lab_page.end().await
}
