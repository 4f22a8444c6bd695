//! Shared runs: another browser opens their files and addresses at the shared moment.
//!
//! Error texts complete the sentence "failed to …".

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tempfile::TempDir;
use testkit::eventually;

use super::replayed::PAGE_STATE;
use super::simulated::{LEADER, Site, TEXT};
use super::time::{drag, press_key, take_pictures};
use crate::accessible::axe_source;
use crate::browser::Tab;
use crate::environment::Environment;
use crate::lab_page::{TIMEOUT, open_controls};

/// A moment that was shared.
struct Shared {
    /// The value of [`picture`].
    picture: String,
    fragment: String,
    file: PathBuf,
}

/// Shares a split vote, a partition and truncated entries. A browser with another profile opens
/// each address. It opens one file by link, one by the file chooser and one by a drop.
pub(super) async fn shared(environment: &Environment) -> Result<()> {
    let folder = served_folder(environment)?;
    let site = Site::open_address(environment, "seed=7&pre-vote=off&check-quorum=off&at=2000000");
    let site = site.await?;
    let all = share_situations(&site.tab, folder.path()).await?;
    site.end().await?;

    let site = Site::open_address(environment, "at=0").await?;
    let tab = &site.tab;
    for shared in &all {
        open_fragment(tab, &shared.fragment).await?;
        wait_for_picture(tab, &shared.picture).await?;
    }
    let [split, partition, truncated] = &all;
    choose_file(tab, &split.file).await?;
    wait_for_picture(tab, &split.picture).await?;
    drop_file(tab, &url_of(&folder, &partition.file)?, "blob").await?;
    wait_for_picture(tab, &partition.picture).await?;
    let url = url_of(&folder, &truncated.file)?;
    open_fragment(tab, &format!("open={url}")).await?;
    wait_for_picture(tab, &truncated.picture).await?;
    wait_for_text(tab, "#kind", "simulated").await?;

    for (content, message) in
        [("'some text'", "not a run"), ("blob.slice(0, 999)", "end is missing")]
    {
        drop_file(tab, &url, content).await?;
        wait_for_text(tab, "#notice", message).await?;
        wait_for_picture(tab, &truncated.picture).await?;
    }
    tab.click("#open-menu").await?;
    tab.click("#open-share").await?;
    let axe = axe_source(&environment.screenshots).await?;
    take_pictures(tab, environment, &axe, "file").await?;

    // A lab goes on from another moment of the file.
    tab.value(&drag(15)).await?;
    wait_for_text(tab, "#shown-time", "1.500").await?;
    let earlier = tab.text(&picture()).await?;
    tab.click("#branch").await?;
    wait_for_text(tab, "#pause", "Go on").await?;
    wait_for_picture(tab, &earlier).await?;
    let notice = tab.text("document.querySelector('#notice')?.textContent").await?;
    ensure!(notice.is_empty(), "repeat the run of the file: {notice}");
    site.end().await
}

/// Causes the three situations in a paused lab, and shares each.
async fn share_situations(tab: &Tab, folder: &Path) -> Result<[Shared; 3]> {
    wait_for_text(tab, "#pause", "Go on").await?;
    let old = tab.text(LEADER).await?;
    act_on(tab, &old, "Crash").await?;
    tab.click(".step summary").await?;
    tab.click("[data-step=mode]").await?;
    wait_for_text(tab, "[data-step=mode]", "Start time").await?;
    for member in ["m1", "m2", "m3"].into_iter().filter(|member| *member != old) {
        tab.click(&format!("[data-step='Campaign {member}']")).await?;
    }
    tab.click("[data-step=mode]").await?;
    // Each poll makes one step, until the two candidates have refused each other.
    let is_split = "document.querySelectorAll('#members [data-role=candidate]').length === 2 && \
         document.querySelector('#story').textContent.includes('already voted') || \
         document.querySelector('#step').click()";
    tab.wait("the vote is split", is_split, PAGE_STATE, TIMEOUT).await?;
    let split = share(tab, &folder.join("split")).await?;

    tab.click_named("Undo all faults").await?;
    // A restarted member has its old role until its first report.
    let two_follow = "document.querySelectorAll('#members [data-role=follower]').length === 2";
    run_until(tab, "a member leads", &format!("{two_follow} && {LEADER} !== ''")).await?;
    let old = tab.text(LEADER).await?;
    act_on(tab, &old, "Partition").await?;
    tab.click_named("Split").await?;
    let two_lead = "document.querySelectorAll('#members [data-role=leader]').length === 2";
    run_until(tab, "each side has a leader", two_lead).await?;
    let partition = share(tab, &folder.join("partition")).await?;

    tab.click_named("Undo all faults").await?;
    let drops =
        format!("document.querySelector('#story').textContent.includes('{old} drops entr')");
    run_until(tab, "the old leader drops entries", &drops).await?;
    Ok([split, partition, share(tab, &folder.join("truncated")).await?])
}

/// Saves the run in a new folder, and reads its address.
async fn share(tab: &Tab, folder: &Path) -> Result<Shared> {
    let file = save_file(tab, folder).await?;
    let fragment = tab.text("document.querySelector('#address').value.split('#')[1]").await?;
    press_key(tab, "Escape").await?;
    Ok(Shared { picture: tab.text(&picture()).await?, fragment, file })
}

/// Opens the panel *Share*, and saves the run in a new folder. Returns the file.
pub(super) async fn save_file(tab: &Tab, folder: &Path) -> Result<PathBuf> {
    std::fs::create_dir(folder).context("make a folder for the download")?;
    let downloads = json!({ "behavior": "allow", "downloadPath": folder });
    tab.call("Browser.setDownloadBehavior", downloads).await?;
    tab.click("#open-menu").await?;
    tab.click("#open-share").await?;
    tab.click("#save-file").await?;
    wait_for_text(tab, "#saved", ".raftrun has").await?;
    let name = tab.text("document.querySelector('#saved').textContent.split(' ')[0]").await?;
    let file = folder.join(name);
    eventually("the download", async || file.metadata().is_ok_and(|file| file.len() > 0)).await;
    Ok(file)
}

pub(super) async fn choose_file(tab: &Tab, file: &Path) -> Result<()> {
    tab.click("#open-menu").await?;
    tab.click("#open-share").await?;
    let field = json!({ "expression": "document.querySelector('#open-file')" });
    let field = tab.call("Runtime.evaluate", field).await?;
    let choice = json!({ "files": [file], "objectId": field["result"]["objectId"] });
    tab.call("DOM.setFileInputFiles", choice).await.map(drop)
}

/// Drops a file on the page. `content` is an expression; in it, `blob` is the content of `url`.
async fn drop_file(tab: &Tab, url: &str, content: &str) -> Result<()> {
    let script = format!(
        "fetch('{url}').then(answer => answer.blob()).then(blob => {{ \
         const dataTransfer = new DataTransfer(); \
         dataTransfer.items.add(new File([{content}], 'dropped.raftrun')); \
         document.body.dispatchEvent(new DragEvent('drop', {{ dataTransfer, bubbles: true }})); }})"
    );
    tab.value(&script).await.map(drop)
}

/// An expression for the page's whole description of a moment.
pub(super) fn picture() -> String {
    format!(
        "[document.querySelector('#stage').dataset.eventMicros, {PAGE_STATE}, \
         document.querySelector('.counters').textContent, \
         document.querySelector('#ring').textContent, \
         document.querySelector('#tape').ariaLabel].join('\\n')"
    )
}

/// Waits until [`picture`] has this value.
pub(super) async fn wait_for_picture(tab: &Tab, wanted: &str) -> Result<()> {
    let same = format!("{} === {}", picture(), serde_json::to_string(wanted)?);
    tab.wait(&format!("the page shows:\n{wanted}\n"), &same, &picture(), TIMEOUT).await.map(drop)
}

/// Waits until an element contains a text.
pub(super) async fn wait_for_text(tab: &Tab, selector: &str, part: &str) -> Result<()> {
    let text = format!("document.querySelector('{selector}').textContent");
    let has_part = format!("{text}.includes('{part}')");
    tab.wait(&format!("{selector} has `{part}`"), &has_part, &text, TIMEOUT).await.map(drop)
}

/// Lets a paused lab run until a condition is true, and pauses it again.
pub(super) async fn run_until(tab: &Tab, what: &str, condition: &str) -> Result<()> {
    press_key(tab, " ").await?;
    wait_for_text(tab, "#pause", "Pause").await?;
    tab.wait(what, condition, TEXT, TIMEOUT).await?;
    press_key(tab, " ").await?;
    wait_for_text(tab, "#pause", "Go on").await
}

/// Selects a member, and clicks an action.
pub(super) async fn act_on(tab: &Tab, member: &str, action: &str) -> Result<()> {
    open_controls(tab).await?;
    tab.click(&format!(".chips [data-member='{member}']")).await?;
    tab.click(&format!("button[data-action='{action}']")).await
}

/// Loads the tab's page again with another fragment.
pub(super) async fn open_fragment(tab: &Tab, fragment: &str) -> Result<()> {
    let page = tab.text("location.href.split('#')[0]").await?;
    tab.open("about:blank").await?;
    tab.open(&format!("{page}#{fragment}")).await
}

/// Makes a folder beside the site, so that the site's server has its files too.
pub(super) fn served_folder(environment: &Environment) -> Result<TempDir> {
    let above = environment.site.parent();
    tempfile::tempdir_in(above.context("find the folder above the site")?)
        .context("make a folder for runs")
}

/// Returns the URL of a file in a [`served_folder`].
pub(super) fn url_of(folder: &TempDir, file: &Path) -> Result<String> {
    let root = folder.path().parent().context("find the server's folder")?;
    Ok(format!("/{}", file.strip_prefix(root)?.display()))
}
