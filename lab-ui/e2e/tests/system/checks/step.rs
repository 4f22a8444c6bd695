//! Tests the step mode. Time stands still, and clicks grant single ticks and messages. The journal
//! contains no other ticks and no other delivered messages.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use testkit::eventually;

use crate::accessible::axe_source;
use crate::checks::recovery::check_appearance;
use crate::checks::workload::{events, last_event};
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// The text of the step mode's panel.
const PANEL: &str = "document.querySelector('.step').innerText";

/// Delivers the first messages of each link, and is true if none is left. The panel lists only the
/// oldest ones, so those of the workload could hide later ones.
const DELIVER_ALL: &str = "(held => {
    const delivered = window.delivered ??= new Set();
    for (const message of held.filter(one => !delivered.has(one.dataset.held))) {
        delivered.add(message.dataset.held);
        message.querySelector('button').click();
    }
    return held.length === 0;
})([...document.querySelectorAll('[data-held]:nth-child(-n+3)')])";

/// All events of one kind.
fn of_kind<'a>(events: &'a [Value], kind: &str) -> Vec<&'a Value> {
    events.iter().filter_map(|event| event["event"].get(kind)).collect()
}

/// Clicks a button of the panel.
async fn click_step(lab_page: &LabPage, what: &str) -> Result<()> {
    lab_page.tab.click(&format!("[data-step='{what}']")).await
}

/// Waits for a condition in the panel.
async fn wait_for_panel(lab_page: &LabPage, what: &str, condition: &str) -> Result<()> {
    lab_page.tab.wait(what, condition, PANEL, TIMEOUT).await.map(drop)
}

/// Runs the step mode from its start to its end.
pub(super) async fn step(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.start_workload().await?;
    let leader = lab_page.leader().await?;
    let follower = if leader == "m1" { "m2" } else { "m1" };
    lab_page.tab.click(".step summary").await?;
    click_step(&lab_page, "mode").await?;
    let on = "document.querySelector('[data-step=mode]').ariaPressed === 'true'";
    wait_for_panel(&lab_page, "time stands still", on).await?;
    wait_for_panel(&lab_page, "all messages are delivered", DELIVER_ALL).await?;

    // The first report can have been on its way when the time stopped.
    let stopped = last_event(&lab_page).await?;
    let ticks = eventually("two reports of the follower", async || {
        let journal = events(&lab_page, stopped).await.ok()?;
        let reports = of_kind(&journal, "Status").into_iter();
        let mut own = reports.filter(|report| format!("m{}", report["member"]) == follower);
        own.nth(1)?["status"]["election_elapsed_ticks"].as_u64()
    })
    .await;
    // One tick moves the follower's election timer by one.
    let passed = format!("document.querySelector('[data-ticks={follower}]').innerText");
    let began = last_event(&lab_page).await?;
    click_step(&lab_page, &format!("Tick {follower}")).await?;
    let one_more = format!("{passed}.startsWith('{} of ')", ticks + 1);
    wait_for_panel(&lab_page, "one tick more", &one_more).await?;
    // Ten ticks of the leader send one heartbeat to each follower; one tick is not enough.
    let heartbeats = "[...document.querySelectorAll('[data-held]')].filter(one => \
                 one.innerText.startsWith('heartbeat,')).length";
    let before = lab_page.tab.number(heartbeats).await?;
    let ten = "(field => { field.value = '10'; \
               field.dispatchEvent(new Event('input', { bubbles: true })); return field.value; })\
               (document.querySelector('[data-choice=ticks]'))";
    lab_page.tab.text(ten).await?;
    click_step(&lab_page, &format!("Tick {leader}")).await?;
    wait_for_panel(
        &lab_page,
        "two heartbeats are held",
        &format!("{heartbeats} === {}", before + 2.0),
    )
    .await?;
    check_appearance(&lab_page, environment, &axe, "step").await?;

    // Deliver one of the heartbeats with the keyboard.
    let link = format!("{leader}>{follower}");
    let button = format!(
        "[...document.querySelectorAll('[data-held]')].filter(one => \
         one.innerText.startsWith('heartbeat,')).map(one => one.querySelector('button')).find(\
         button => button.ariaLabel.endsWith('{link}'))"
    );
    let label = lab_page.tab.text(&format!("{button}.ariaLabel")).await?;
    let number: u64 = label
        .split_whitespace()
        .find_map(|word| word.parse().ok())
        .with_context(|| format!("find a message's number in `{label}`"))?;
    lab_page.tab.press(&format!("[data-step='{label}']"), "Enter").await?;
    let gone = format!("!document.querySelector('[data-held=\"{number}\"]')");
    wait_for_panel(&lab_page, "the heartbeat is delivered", &gone).await?;
    let answered = "[...document.querySelectorAll('[data-held]')].some(one => \
                    one.innerText.startsWith('heartbeat response'))";
    wait_for_panel(&lab_page, "its answer is held", answered).await?;

    let journal = events(&lab_page, began).await?;
    let ticks = of_kind(&journal, "ClockMoved");
    let granted: Vec<_> = ticks
        .iter()
        .map(|moved| format!("m{} {}", moved["member"], moved["how"]["Ticked"]["ticks"]))
        .collect();
    let expected = [format!("{follower} 1"), format!("{leader} 10")];
    ensure!(granted == expected, "find these ticks and no others: {expected:?}, not {granted:?}");
    let released = of_kind(&journal, "MessageReleased");
    ensure!(
        released.len() == 1 && released[0]["number"] == number,
        "find message {number} released and no other: {released:?}"
    );
    let sent = of_kind(&journal, "Message");
    ensure!(sent.len() == 3, "find two heartbeats and one answer: {sent:?}");
    ensure!(
        sent.iter().all(|message| message["fate"] == "Held"),
        "find every message held: {sent:?}"
    );
    for kind in ["FaultBegan", "FaultEnded", "LinkChanged", "Process", "MessageLost"] {
        let found = of_kind(&journal, kind);
        ensure!(found.is_empty(), "find no {kind}: {found:?}");
    }

    // The follower campaigns, and its requests for votes are held. One of them is dropped.
    click_step(&lab_page, "Spread timers").await?;
    click_step(&lab_page, &format!("Campaign {follower}")).await?;
    let asks = "[...document.querySelectorAll('[data-held]')].some(one => \
                /asks for a pre-vote|asks for a vote/.test(one.innerText))";
    wait_for_panel(&lab_page, "a vote request is held", asks).await?;
    let drop = "[...document.querySelectorAll('[data-step^=\"Drop message\"]')].length > 0";
    wait_for_panel(&lab_page, "it can be dropped", drop).await?;
    let number = lab_page.tab.text("document.querySelector('[data-held]').dataset.held").await?;
    lab_page.tab.click(&format!("[data-held='{number}'] button:nth-of-type(2)")).await?;
    let gone = format!("!document.querySelector('[data-held=\"{number}\"]')");
    wait_for_panel(&lab_page, "a message is dropped", &gone).await?;

    click_step(&lab_page, "mode").await?;
    let off = "document.querySelector('[data-step=mode]').ariaPressed === 'false'";
    wait_for_panel(&lab_page, "time runs again", off).await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.start_workload().await?;
    lab_page.end().await
}
