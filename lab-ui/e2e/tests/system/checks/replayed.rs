//! Replays a recorded run: the page shows the same as during the run.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Context as _, Result, ensure};

use crate::browser::{Appearance, Chromium};
use crate::environment::Environment;
use crate::lab::Lab;
use crate::lab_page::{LabPage, TIMEOUT};

/// The page's complete description of the cluster: members with role, term, process, leader and
/// log, the condition of each link, the quorum, and each line of the story with its time.
pub(super) const PAGE_STATE: &str = "JSON.stringify({ \
     members: [...document.querySelectorAll('#members tr[data-member]')].map(row => \
     [row.dataset.member, row.dataset.role, row.dataset.term, \
     ...[...row.cells].map(cell => cell.textContent)]), \
     links: [...document.querySelectorAll('button[data-link]')].map(link => \
     link.dataset.link + ' ' + link.textContent.trim()), \
     quorum: { ...document.querySelector('#quorum').dataset }, \
     story: [...document.querySelectorAll('#story li')].map(line => line.textContent) })";

/// After a crash, an election and a cut link, the lab ends. A new page that replays the recording
/// must show the same state.
pub(super) async fn replayed(environment: &Environment) -> Result<()> {
    let folder = tempfile::tempdir().context("make a folder for the lab")?;
    let dir = folder.path().display().to_string();
    let lab_page = LabPage::open(environment, &["--dir", &dir]).await?;
    lab_page.start_workload().await?;
    let old = lab_page.leader().await?;
    lab_page.act_on_member(&old, "Crash").await?;
    let new = lab_page.wait_for_other_leader(&old).await?;
    lab_page.toggle_link(&format!("{new}>{old}")).await?;
    lab_page.wait_for_link(&format!("{new}>{old}"), "cut").await?;
    lab_page.tab.click("#workload").await?;
    // Wait until nothing changes any more: two samples are equal, and the pause between them is
    // long enough for a status report.
    let is_unchanged = format!(
        "(now => {{ const last = window.lastState; window.lastState = now; return last === now; }})({PAGE_STATE})"
    );
    loop {
        tokio::time::sleep(std::time::Duration::from_millis(2_500)).await;
        if lab_page.tab.value(&is_unchanged).await? == serde_json::Value::Bool(true) {
            break;
        }
    }
    let live = lab_page.tab.text(PAGE_STATE).await?;
    ensure!(live.contains("cut") && live.contains(&old), "see what was done: {live}");
    let LabPage { lab, chromium, tab } = lab_page;
    tab.ensure_no_console_errors()?;
    chromium.close().await?;
    lab.end().await?;

    let runs = folder.path().join("runs");
    let run = std::fs::read_dir(&runs)
        .with_context(|| format!("list {}", runs.display()))?
        .next()
        .context("find the recording")??;
    let recording = run.path().display().to_string();
    let replay = Lab::replay(&environment.program, &recording).await;
    let mut chromium = Chromium::start(&environment.chromium).await?;
    let tab = chromium.tab().await?;
    tab.set_appearance(Appearance::DESKTOP).await?;
    tab.open(&replay.url).await?;
    let ready = "'ready' in document.documentElement.dataset";
    tab.wait("the page runs", ready, "document.title", TIMEOUT).await?;
    let links = "(links => links !== null && (links.open = true))\
                 (document.querySelector('details.links'))";
    tab.wait("the table of links is open", links, "''", TIMEOUT).await?;
    let same = format!("{PAGE_STATE} === {}", serde_json::to_string(&live)?);
    let paused = "document.querySelector('#pause')?.textContent === 'Play'";
    tab.wait("the recording is open", paused, "document.body.innerText", TIMEOUT).await?;
    tab.click("#pause").await?;
    // The replay runs at the original speed.
    let timeout = std::time::Duration::from_secs(90);
    tab.wait(&format!("the page shows what it showed live:\n{live}\n"), &same, PAGE_STATE, timeout)
        .await?;
    tab.ensure_no_console_errors()?;
    chromium.close().await?;
    replay.end().await
}
