//! Twins: two simulated clusters that differ in one setting.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::Result;

use super::shared::{act_on, run_until, wait_for_text};
use super::simulated::{LEADER, Site};
use super::time::{drag, take_pictures};
use crate::accessible::axe_source;
use crate::environment::Environment;
use crate::lab_page::{TIMEOUT, open_controls};

/// Adds a twin without check-quorum, and isolates the leader. It steps down only in the first
/// cluster. An earlier moment, and a branch from it, show no difference.
pub(super) async fn twins(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "seed=7&at=2000000").await?;
    let tab = &site.tab;
    wait_for_text(tab, "#pause", "Go on").await?;
    open_controls(tab).await?;
    tab.click("#twin-choices summary").await?;
    tab.click("[data-twin='check-quorum:off']").await?;
    wait_for_text(tab, ".twin-name.second", "check-quorum: off").await?;
    wait_for_text(tab, "#pause", "Go on").await?;

    let old = tab.text(LEADER).await?;
    act_on(tab, &old, "Isolate").await?;
    let table = "document.querySelector('#differences').innerText";
    let differs = format!(r"/{old}\t(?!leader).*\tleader, term \d+\tdiffers/.test({table})");
    run_until(tab, "the leader steps down only with check-quorum", &differs).await?;
    wait_for_text(tab, "#twin-quorum", "2 connected").await?;
    let axe = axe_source(&environment.screenshots).await?;
    take_pictures(tab, environment, &axe, "twins").await?;

    tab.value(&drag(15)).await?;
    wait_for_text(tab, "#twin-quorum", "one may fail").await?;
    tab.click("#branch").await?;
    let equal = format!("!document.querySelector('#past') && !{table}.includes('differs')");
    tab.wait("both clusters have returned", &equal, table, TIMEOUT).await?;
    wait_for_text(tab, "#twin-quorum", "one may fail").await?;
    site.end().await
}
