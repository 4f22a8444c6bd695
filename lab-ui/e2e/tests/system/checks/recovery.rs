//! Disaster recovery as in etcd's guide: two disks are destroyed and the keys are restored, with
//! the page's buttons and with typed commands.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Result, ensure};

use crate::accessible::{axe_source, ensure_accessible};
use crate::browser::Appearance;
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// The commands of etcd's recovery guide that restore and start a member. They use the lab's
/// variables. `N` stands for the member's number.
const RESTORE: &str = "raft-ctl snapshot restore snapshot.db --name mN --data-dir mN-new.etcd \
     --initial-cluster m1=$M1_PEER,m2=$M2_PEER,m3=$M3_PEER --initial-cluster-token lab-2 \
     --initial-advertise-peer-urls $MN_PEER";
const START: &str = "raft-node --name mN --data-dir mN-new.etcd --listen-client-urls $MN_CLIENT \
     --advertise-client-urls $MN_CLIENT --listen-peer-urls $MN_LISTEN &";

/// The terminal's commands with their results.
const TYPED: &str = "[...document.querySelectorAll('.typed')].map(line => line.dataset.state + ' ' + line.innerText)";

/// The number of acknowledged writes that the page shows.
const WRITES: &str = "Number([...document.querySelectorAll('.counters .row')].find(row => \
     row.textContent.startsWith('Writes ack'))?.lastChild.textContent ?? 0)";

/// The text below the three cards, about the lost writes.
const LOST: &str = "(document.querySelector('#lost')?.innerText ?? '')";

/// Takes a snapshot with its button, destroys two disks, and restores three members with typed
/// commands. The restored members have new ids. The page lists the writes that were acknowledged
/// after the snapshot as lost.
pub(super) async fn recovery(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.start_workload().await?;
    wait_for_writes(&lab_page, 60.0).await?;

    lab_page.select_member("m3").await?;
    lab_page.tab.click("#save-snapshot").await?;
    // The ring stays until the user asks for the recovery view.
    let has_switch = "document.querySelector('#stage:not(.recovering) [data-view]') !== null";
    lab_page.tab.wait("the recovery view is offered", has_switch, LOST, TIMEOUT).await?;
    lab_page.tab.click("[data-view='Recovery']").await?;
    let verified = "document.querySelector('#integrity')?.textContent === 'verified'";
    lab_page.tab.wait("the snapshot is verified", verified, LOST, TIMEOUT).await?;
    let more = lab_page.tab.number(WRITES).await? + 60.0;
    wait_for_writes(&lab_page, more).await?;
    let any = "document.querySelector('#lost')?.dataset.any === 'true'";
    lab_page.tab.wait("newer writes are listed", any, LOST, TIMEOUT).await?;

    // Stop writes before the disks are destroyed, so that the surviving member has all writes.
    lab_page.tab.click("#workload").await?;
    let holds = format!("{LOST}.includes('still holds them')");
    lab_page.tab.wait("every running member holds all newer writes", &holds, LOST, TIMEOUT).await?;
    lab_page.tab.click("[data-view='Cluster']").await?;
    for member in ["m1", "m2"] {
        lab_page.act_on_member(member, "Crash").await?;
        lab_page.wait_for_process(member, "down").await?;
        lab_page.act_on_member(member, "Wipe disk").await?;
        lab_page.tab.click_named("Wipe it").await?;
        lab_page.tab.click("[data-view='Recovery']").await?;
        wait_for_member(&lab_page, "old-cluster", member, "disk destroyed").await?;
        lab_page.tab.click("[data-view='Cluster']").await?;
    }
    lab_page.tab.click("[data-view='Recovery']").await?;
    let holds = format!("{LOST}.includes('m3 still holds them')");
    lab_page.tab.wait("the survivor is named", &holds, LOST, TIMEOUT).await?;
    let drawn = "document.querySelectorAll('#survivors li, #restored-moment').length === 2";
    lab_page.tab.wait("its log and the file's moment are drawn", drawn, LOST, TIMEOUT).await?;
    check_appearance(&lab_page, environment, &axe, "recovery-survivor").await?;

    lab_page.tab.click("[data-view='Cluster']").await?;
    lab_page.act_on_member("m3", "Crash").await?;
    lab_page.wait_for_process("m3", "down").await?;
    lab_page.tab.click("[data-view='Recovery']").await?;
    run_in_terminal(&lab_page, "raft-ctl snapshot status snapshot.db -w table", "done").await?;
    for number in ["1", "2", "3"] {
        let typed =
            RESTORE.replace("mN", &format!("m{number}")).replace("MN", &format!("M{number}"));
        run_in_terminal(&lab_page, &typed, "done").await?;
    }
    for number in ["1", "2", "3"] {
        let typed = START.replace("mN", &format!("m{number}")).replace("MN", &format!("M{number}"));
        run_in_terminal(&lab_page, &typed, "done").await?;
    }
    for member in ["m1", "m2", "m3"] {
        wait_for_member(&lab_page, "new-cluster", member, "").await?;
    }
    let lost = format!("{LOST}.includes('and lost')");
    lab_page.tab.wait("the lost writes are listed", &lost, LOST, TIMEOUT).await?;
    // The page shows the ids of two clusters and of three members in each.
    let badges = "[...document.querySelectorAll('#recovery .badge')].map(badge => badge.title)";
    let different = format!("new Set({badges}).size === 8");
    let all = format!("{badges}.join(' ')");
    lab_page.tab.wait("both clusters and all members differ", &different, &all, TIMEOUT).await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.start_workload().await?;
    let more = lab_page.tab.number(WRITES).await? + 20.0;
    wait_for_writes(&lab_page, more).await?;
    check_appearance(&lab_page, environment, &axe, "recovery-restored").await?;
    check_damaged_snapshot(&lab_page).await?;
    lab_page.end().await
}

/// Damages the snapshot. The page shows the damage, and the snapshot cannot be restored.
async fn check_damaged_snapshot(lab_page: &LabPage) -> Result<()> {
    run_in_terminal(lab_page, "bash -c ls", "refused").await?;
    lab_page.tab.click_named("Damage").await?;
    let damaged = "document.querySelector('#integrity')?.textContent === 'damaged'";
    let seen = "document.querySelector('#snapshot-file')?.innerText";
    lab_page.tab.wait("the damage is seen", damaged, seen, TIMEOUT).await?;
    let typed = "raft-ctl snapshot restore snapshot.db --name m9 --data-dir aside.etcd \
                 --initial-cluster m9=$M9_PEER --initial-advertise-peer-urls $M9_PEER";
    run_in_terminal(lab_page, typed, "failed").await
}

/// Pastes two commands into the terminal's field. Both run, one after the other.
pub(super) async fn paste(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.tab.click("#open-terminal").await?;
    // Headless Chromium has no clipboard, so the event itself contains the text.
    let paste = "(() => { const clipboardData = new DataTransfer(); \
                 clipboardData.setData('text/plain', 'raft-ctl put \\\\\\na b\\nls'); \
                 const paste = new ClipboardEvent('paste', \
                 { clipboardData, bubbles: true, cancelable: true }); \
                 return !document.querySelector('#terminal-input').dispatchEvent(paste) })()";
    let handled = lab_page.tab.text(paste).await?;
    ensure!(handled == "true", "have the page handle the pasted text");
    let lines = "[...document.querySelectorAll('.typed')].map(line => line.dataset.state + ' ' + \
                 line.querySelector('.line').textContent.split('$ ')[1]).join('; ')";
    let both = format!("{lines} === 'done raft-ctl put a b; done ls'");
    lab_page.tab.wait("both pasted commands are done", &both, lines, TIMEOUT).await?;
    lab_page.tab.press("#open-terminal", "/").await?;
    let focused = "document.activeElement.id";
    let is_in_field = format!("{focused} === 'terminal-input'");
    lab_page
        .tab
        .wait("`/` leads back to the open terminal", &is_in_field, focused, TIMEOUT)
        .await?;
    lab_page.end().await
}

/// Waits until the page shows at least this number of acknowledged writes.
async fn wait_for_writes(lab_page: &LabPage, wanted: f64) -> Result<()> {
    let condition = format!("{WRITES} >= {wanted}");
    let what = format!("{wanted} writes are acknowledged");
    lab_page.tab.wait(&what, &condition, WRITES, TIMEOUT).await?;
    Ok(())
}

/// Types a command in the terminal, and waits until its result is `end`: `done`, `failed` or
/// `refused`.
pub(super) async fn run_in_terminal(lab_page: &LabPage, line: &str, end: &str) -> Result<()> {
    if lab_page.tab.text("String(document.querySelector('#terminal') !== null)").await? != "true" {
        lab_page.tab.click("#open-terminal").await?;
    }
    let lines = "document.querySelectorAll('.typed').length";
    let before = lab_page.tab.number(lines).await?;
    lab_page.tab.enter("#terminal-input", line).await?;
    let state = format!("[...document.querySelectorAll('.typed')].at({before})?.dataset.state");
    let condition = format!("{state} === '{end}'");
    let seen = format!("{TYPED}.slice(-2).join(' | ')");
    lab_page.tab.wait(&format!("`{line}` is {end}"), &condition, &seen, TIMEOUT).await?;
    Ok(())
}

/// Waits until a member of one of the two clusters is shown in this state. An empty text means that
/// the member runs.
async fn wait_for_member(
    lab_page: &LabPage,
    cluster: &str,
    member: &str,
    wanted: &str,
) -> Result<()> {
    let what =
        format!("document.querySelector(\"#{cluster} [data-member='{member}']\")?.dataset.what");
    let condition = match wanted {
        "" => format!("['restored', 'leads'].includes({what})"),
        wanted => format!("{what} === '{wanted}'"),
    };
    let name = format!("{member} of the {cluster} is shown: {wanted}");
    lab_page.tab.wait(&name, &condition, &what, TIMEOUT).await?;
    Ok(())
}

/// Takes screenshots in light and in dark colours. Checks that the page is not wider than its
/// window, and runs the accessibility checker.
pub(super) async fn check_appearance(
    lab_page: &LabPage,
    environment: &Environment,
    axe: &str,
    name: &str,
) -> Result<()> {
    for (appearance, colours) in
        [(Appearance::DESKTOP, "light"), (Appearance { dark: true, ..Appearance::DESKTOP }, "dark")]
    {
        lab_page.tab.set_appearance(appearance).await?;
        // Wait for two frames. Then wait 300 ms for the panels, because they are updated less often
        // than the drawings.
        let two_frames = "new Promise(done => \
                          requestAnimationFrame(() => requestAnimationFrame(() => \
                          setTimeout(() => done(true), 300))))";
        lab_page.tab.value(two_frames).await?;
        let picture = environment.screenshots.join(format!("{name}-{colours}.png"));
        lab_page.tab.screenshot(&picture).await?;
        let over = "document.documentElement.scrollWidth - innerWidth";
        let over = lab_page.tab.number(over).await?;
        ensure!(over <= 0.0, "keep the page in its window: it is {over} px too wide");
        ensure_accessible(&lab_page.tab, axe, &format!("{name}, {colours}")).await?;
    }
    lab_page.tab.set_appearance(Appearance::DESKTOP).await
}
