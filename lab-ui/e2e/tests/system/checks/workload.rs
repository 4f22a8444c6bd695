//! Compares the page's numbers about clients and messages with the journal.
//!
//! Error texts complete the sentence "failed to …".

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// The allowed difference between the page's timeline and the journal.
const MAX_DIFFERENCE_MILLIS: f64 = 50.0;

/// The duration of the workload before and after the fault.
const LOAD_DURATION: Duration = Duration::from_secs(3);

/// Crashes the leader while clients write. The pause without an acknowledged write is as long on
/// the page's timeline as in the journal.
pub(super) async fn gap(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    let first = last_event(&lab_page).await?;
    lab_page.start_workload().await?;
    tokio::time::sleep(LOAD_DURATION).await;
    let old = lab_page.leader().await?;
    lab_page.act_on_member(&old, "Crash").await?;
    lab_page.wait_for_other_leader(&old).await?;
    tokio::time::sleep(LOAD_DURATION).await;
    let tape_gap = "Number(document.querySelector('#tape')?.dataset.gapMillis || 0)";
    lab_page
        .tab
        .wait("the tape shows a gap", &format!("{tape_gap} > 0"), tape_gap, TIMEOUT)
        .await?;
    let shown = lab_page.tab.number(tape_gap).await?;
    // The page names its newest gap. A busy machine makes other pauses too, also longer ones.
    let pauses = pauses_millis(&events(&lab_page, first).await?)?.into_iter();
    let nearest = pauses.min_by(|one, other| (one - shown).abs().total_cmp(&(other - shown).abs()));
    let in_journal = nearest.context("find two acknowledged writes in the journal")?;
    println!("        gap: the tape shows {shown:.0} ms, the journal has {in_journal:.0} ms");
    ensure!(
        (shown - in_journal).abs() <= MAX_DIFFERENCE_MILLIS,
        "show the journal's gap within {MAX_DIFFERENCE_MILLIS} ms: {shown:.0} ms on the tape, \
         {in_journal:.0} ms in the journal"
    );
    lab_page.end().await
}

/// The number of the newest event.
pub(super) async fn last_event(lab_page: &LabPage) -> Result<u64> {
    lab_page.get_json("/api/state").await?["seq"].as_u64().context("find `seq` in the lab's state")
}

/// The events after the event with this number, at least up to the one that is the newest now. A busy
/// lab makes new ones faster than they are read.
pub(super) async fn events(lab_page: &LabPage, mut after: u64) -> Result<Vec<Value>> {
    let newest = last_event(lab_page).await?;
    let mut all = Vec::new();
    while after < newest {
        let batch = batch_of_events(lab_page, after).await?;
        after = batch.last().and_then(|event| event["seq"].as_u64()).context("find an event")?;
        all.extend(batch);
    }
    Ok(all)
}

/// The first events after the event with this number: as many as the lab returns at once.
pub(super) async fn batch_of_events(lab_page: &LabPage, after: u64) -> Result<Vec<Value>> {
    let lines = lab_page.get_text(&format!("/api/events?after={after}")).await?;
    lines.lines().map(|line| serde_json::from_str(line).context("read an event as JSON")).collect()
}

/// The pauses between two acknowledged writes in these events, in milliseconds.
fn pauses_millis(events: &[Value]) -> Result<Vec<f64>> {
    let mut writes = BTreeSet::new();
    let mut acknowledged = Vec::new();
    for event in events {
        let content = &event["event"];
        if let Some(op) = content["Invoked"]["op"].as_u64()
            && content["Invoked"]["call"].get("Put").is_some()
        {
            writes.insert(op);
        }
        if let Some(op) = content["Returned"]["op"].as_u64()
            && content["Returned"]["outcome"].get("Ok").is_some()
            && writes.contains(&op)
        {
            acknowledged.push(event["at_micros"].as_f64().context("find an event's time")?);
        }
    }
    Ok(acknowledged.windows(2).map(|pair| (pair[1] - pair[0]) / 1000.0).collect())
}

/// Checks that each sent message is drawn, counted, or reported by the lab as left out.
pub(super) async fn accounting(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.start_workload().await?;
    let tape = "document.querySelector('#tape').dataset";
    let enough = format!("{tape}.sent > 100 && {tape}.drawn > 0");
    lab_page.tab.wait("messages are drawn", &enough, &format!("{tape}.sent"), TIMEOUT).await?;
    // Read all five numbers in one evaluation, so that they belong to the same moment.
    let counts = lab_page
        .tab
        .value(
            "(canvas => ['drawn', 'counted', 'unsent', 'lost', 'sent'].map(name => \
             Number(canvas.dataset[name])))(document.querySelector('#tape'))",
        )
        .await?;
    let counts: Vec<u64> =
        counts.as_array().into_iter().flatten().filter_map(Value::as_u64).collect();
    let [drawn, counted, unsent, lost, sent] = counts.as_slice() else {
        anyhow::bail!("read the canvas's five counts: there are {counts:?}");
    };
    println!(
        "        accounting: {drawn} drawn + {counted} counted + {unsent} unsent = {sent} sent"
    );
    ensure!(
        drawn + counted + unsent == *sent,
        "account for every message: {drawn} drawn + {counted} counted + {unsent} unsent is not \
         {sent} sent"
    );
    ensure!(lost <= sent, "lose no more than was sent: {lost} of {sent}");
    lab_page.end().await
}

/// Tests [`pauses_millis`], on which the check `gap` relies.
pub(super) async fn pauses() -> Result<()> {
    let invoked =
        |op: u64, call: &str| json!({"event": {"Invoked": {"op": op, "call": {call: {}}}}});
    let returned = |op: u64, at: u64, outcome: &str| json!({"at_micros": at, "event": {"Returned": {"op": op, "outcome": {outcome: {}}}}});
    let events = [
        invoked(1, "Put"),
        invoked(2, "Put"),
        invoked(3, "Get"),
        invoked(4, "Put"),
        returned(1, 1_000, "Ok"),
        returned(3, 50_000, "Ok"),
        returned(4, 60_000, "Info"),
        returned(2, 901_000, "Ok"),
    ];
    assert_eq!(pauses_millis(&events)?, [900.0]);
    assert!(pauses_millis(&events[..5])?.is_empty());
    Ok(())
}
