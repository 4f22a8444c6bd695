//! Opens a file and an address that the page of commit 5970a006 has shared. They are in `tests/kept`.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Result, ensure};
use testkit::repository;

use super::shared::{choose_file, open_fragment, wait_for_text};
use super::simulated::{LEADER, Site, TEXT};
use crate::environment::Environment;
use crate::lab_page::TIMEOUT;

/// The address of a run in which the leader is crashed, and another member then leads.
const ADDRESS: &str = include_str!("../../kept/5970a006/address.txt");

/// The leader and the time that the page showed, with a space between them.
const SHOWN: &str = include_str!("../../kept/5970a006/shown.txt");

/// The file shows the same moment. The address does so too, or the page says that the run differs.
pub(super) async fn shared_by_5970a006(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "at=0").await?;
    let tab = &site.tab;
    let shown = format!("{LEADER} + ' ' + document.querySelector('#shown-time').textContent");
    let is_same = format!("{shown} === {:?}", SHOWN.trim());
    wait_for_text(tab, "#pause", "Go on").await?;
    choose_file(tab, &repository().join("lab-ui/e2e/tests/kept/5970a006/run.raftrun")).await?;
    tab.wait("the file shows its moment", &is_same, &shown, TIMEOUT).await?;
    wait_for_text(tab, "#story", "You crashed").await?;

    let (_, fragment) = ADDRESS.trim().split_once('#').expect("an address with a fragment");
    let differs = "(document.querySelector('#notice')?.textContent ?? '').includes('run differs')";
    open_fragment(tab, fragment).await?;
    wait_for_text(tab, "#pause", "Go on").await?;
    wait_for_text(tab, "#story", "You crashed").await?;
    let either = format!("{is_same} || {differs}");
    tab.wait("the address shows its moment, or says that it differs", &either, TEXT, TIMEOUT)
        .await?;

    // Another seed stands for a version whose run differs.
    ensure!(fragment.contains("seed=7"), "find the seed in {fragment}");
    open_fragment(tab, &fragment.replace("seed=7", "seed=8")).await?;
    tab.wait("the page says that the run differs", differs, TEXT, TIMEOUT).await?;
    site.end().await
}
