//! Injects every fault of the panel *Disks, clocks, messages* on the page. Checks that the page
//! shows each fault at its member or link, and ends the fault.

use anyhow::Result;
use lab_protocol::{FAULT_KINDS, FaultKind, Harm, MakeFault};

use crate::accessible::axe_source;
use crate::checks::recovery::check_appearance;
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// What a member's process does under a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Process {
    GoesOn,
    Ends,
    /// It ends only if a file has to grow meanwhile. So the test crashes it before the fault.
    MayEnd,
}

impl Process {
    fn under(kind: &FaultKind) -> Self {
        match kind.harm {
            Harm::MayEnd if END_AT_THE_NEXT_WRITE.contains(&kind.name) => Self::Ends,
            Harm::MayEnd => Self::MayEnd,
            Harm::Skews | Harm::Slows | Harm::Stalls | Harm::Interrupts => Self::GoesOn,
        }
    }
}

/// The faults under which a member surely ends while the workload runs.
const END_AT_THE_NEXT_WRITE: [&str; 2] = ["failing fsync", "read-only disk"];

/// Faults of a link, and the word for each in the table of links.
const LINK_FAULTS: [(&str, &str); 8] = [
    ("Hold messages", "held"),
    ("Delay messages", "slow"),
    ("Throttle", "thin"),
    ("Refuse connections", "shut"),
    ("One side thinks it is connected", "half"),
    ("Drop messages", "lossy"),
    ("Repeat messages", "lossy"),
    ("Mix up messages", "lossy"),
];

/// The list of active faults.
const ACTIVE_FAULTS: &str = "document.querySelector('.active-faults').innerText";

/// Selects a fault by its name and injects it.
pub(super) async fn inject(lab_page: &LabPage, name: &str) -> Result<()> {
    let choose = format!(
        "(() => {{ const select = document.querySelector('[data-choice=fault]'); \
         select.selectedIndex = [...select.options].findIndex(one => one.text === {name:?}); \
         select.dispatchEvent(new Event('change', {{ bubbles: true }})); \
         return String(select.selectedIndex); }})()"
    );
    lab_page.tab.text(&choose).await?;
    let chosen = format!(
        "[...document.querySelector('[data-choice=fault]').options].find(one => one.selected)\
         .text === {name:?}"
    );
    lab_page.tab.wait(&format!("{name} is chosen"), &chosen, ACTIVE_FAULTS, TIMEOUT).await?;
    lab_page.tab.click("[data-choice=go]").await
}

/// Injects every fault, checks that the page shows it, and lifts it.
pub(super) async fn injected(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let lab_page = LabPage::open(environment, &[]).await?;
    // Faults of a disk have an effect only if there are writes.
    lab_page.start_workload().await?;
    let leader = lab_page.leader().await?;
    let member = if leader == "m1" { "m2" } else { "m1" };
    lab_page.select_member(member).await?;
    lab_page.tab.click(".more-faults summary").await?;
    check_typed_amount(&lab_page, member, &leader).await?;
    for kind in FAULT_KINDS.iter().filter(|kind| matches!(kind.make, MakeFault::Member(_))) {
        let (name, word, process) = (kind.title, kind.name, Process::under(kind));
        if process == Process::MayEnd {
            lab_page.act_on_member(member, "Crash").await?;
        }
        let ends = process != Process::GoesOn;
        inject(&lab_page, name).await?;
        let acts = "document.querySelectorAll('.active-faults li').length === 1";
        lab_page.tab.wait(&format!("{name} acts"), acts, ACTIVE_FAULTS, TIMEOUT).await?;
        let drawn = format!("/{member}: [^.]*, {word}\\./.test({RING})");
        lab_page
            .tab
            .wait(&format!("{name} is read out at {member}"), &drawn, RING, TIMEOUT)
            .await?;
        let notes = format!("document.querySelector('[data-place={member}] .facts').innerText");
        let is_noted = format!("{notes}.includes('{word}')");
        lab_page
            .tab
            .wait(&format!("{name} stands at {member}"), &is_noted, &notes, TIMEOUT)
            .await?;
        if ends {
            lab_page.wait_for_process(member, "down").await?;
        }
        lab_page.tab.click(".active-faults [data-lift]").await?;
        let lifted = "document.querySelectorAll('.active-faults li').length === 0";
        lab_page.tab.wait(&format!("{name} is lifted"), lifted, ACTIVE_FAULTS, TIMEOUT).await?;
        if ends {
            lab_page.act_on_member(member, "Restart").await?;
        }
        lab_page.wait_for_roles(1, 2).await?;
    }
    lab_page.show_links().await?;
    for (name, word) in LINK_FAULTS {
        inject(&lab_page, name).await?;
        let to = if member == "m1" { "m2" } else { "m1" };
        let link = format!("{member}>{to}");
        lab_page.wait_for_link(&link, word).await?;
        lab_page.toggle_link(&link).await?;
        lab_page.wait_for_link(&link, "open").await?;
        lab_page.wait_for_roles(1, 2).await?;
    }
    let to = if member == "m1" { "m2" } else { "m1" };
    let link = format!("{member}>{to}");
    inject(&lab_page, "Flapping link").await?;
    let acts =
        format!("document.querySelector('.active-faults').innerText.includes('{link} flaps')");
    lab_page.tab.wait("a link flaps", &acts, ACTIVE_FAULTS, TIMEOUT).await?;
    // The page shows a flapping link alternately as cut and as open.
    lab_page.wait_for_link(&link, "cut").await?;
    lab_page.wait_for_link(&link, "open").await?;
    lab_page.tab.click(".active-faults [data-lift]").await?;
    let lifted = "document.querySelectorAll('.active-faults li').length === 0";
    lab_page.tab.wait("the link no longer flaps", lifted, ACTIVE_FAULTS, TIMEOUT).await?;
    lab_page.wait_for_link(&link, "open").await?;
    lab_page.wait_for_roles(1, 2).await?;
    check_processes(&lab_page, member).await?;
    inject(&lab_page, "Hold messages").await?;
    inject(&lab_page, "Slow fsync").await?;
    let acts = "document.querySelectorAll('.active-faults li').length === 1";
    lab_page.tab.wait("the disk is slow", acts, ACTIVE_FAULTS, TIMEOUT).await?;
    check_appearance(&lab_page, environment, &axe, "faults").await?;
    inject(&lab_page, "Reset connections").await?;
    wait_for_story(&lab_page, "is reset").await?;
    inject(&lab_page, "Jump of the wall clock").await?;
    wait_for_story(&lab_page, &format!("{member}'s wall clock jumps by 3600000 ms")).await?;
    lab_page.end().await
}

/// Types an amount, lets the form render again, and injects the first fault of the form.
async fn check_typed_amount(lab_page: &LabPage, member: &str, other: &str) -> Result<()> {
    let tab = &lab_page.tab;
    tab.value("document.querySelector('[data-choice=amount]').select()").await?;
    for key in ["7", "7"] {
        tab.press("[data-choice=amount]", key).await?;
    }
    lab_page.select_member(other).await?;
    lab_page.select_member(member).await?;
    tab.click("[data-choice=go]").await?;
    let is_typed = format!("{ACTIVE_FAULTS}.includes('takes 77 ms')");
    tab.wait("the fault has the typed amount", &is_typed, ACTIVE_FAULTS, TIMEOUT).await?;
    tab.click(".active-faults [data-lift]").await?;
    let is_lifted = "document.querySelectorAll('.active-faults li').length === 0";
    tab.wait("the fault is lifted", is_lifted, ACTIVE_FAULTS, TIMEOUT).await?;
    Ok(())
}

/// The ring's description as text.
const RING: &str = "document.querySelector('#ring').textContent";

/// Waits until the story contains this text.
async fn wait_for_story(lab_page: &LabPage, words: &str) -> Result<()> {
    let condition = format!(
        "[...document.querySelectorAll('#story li')].some(line => line.textContent.includes({}))",
        serde_json::Value::from(words)
    );
    let story = "document.querySelector('#story').innerText";
    lab_page.tab.wait(&format!("the story contains: {words}"), &condition, story, TIMEOUT).await?;
    Ok(())
}

/// Pauses, stops and restarts a process, damages its files, and restores everything.
async fn check_processes(lab_page: &LabPage, member: &str) -> Result<()> {
    lab_page.act_on_member(member, "Pause").await?;
    lab_page.wait_for_process(member, "paused").await?;
    lab_page.act_on_member(member, "Resume").await?;
    lab_page.wait_for_process(member, "up").await?;
    lab_page.act_on_member(member, "Crash").await?;
    lab_page.wait_for_process(member, "down").await?;
    lab_page.act_on_member(member, "Restart").await?;
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.act_on_member(member, "Stop in order").await?;
    lab_page.wait_for_process(member, "down").await?;
    for (file, name) in [("log", "Flip bits of its log"), ("state", "Flip bits of its state")] {
        // Flipping the same bits twice restores the file.
        for _ in 0..2 {
            inject(lab_page, name).await?;
            wait_for_story(lab_page, &format!("Bits are flipped in {member}'s {file}")).await?;
        }
    }
    lab_page.act_on_member(member, "Restart").await?;
    lab_page.wait_for_roles(1, 2).await?;
    // Damage that cannot be undone comes last. After it, *Start over* deletes all disks.
    lab_page.act_on_member(member, "Stop in order").await?;
    lab_page.wait_for_process(member, "down").await?;
    for (file, name) in [("log", "Cut off its log's end"), ("state", "Cut off its state's end")] {
        inject(lab_page, name).await?;
        wait_for_story(lab_page, &format!("The last third is removed from {member}'s {file}"))
            .await?;
    }
    // The page asks for confirmation.
    lab_page.tab.click_named("Start over").await?;
    let asks = "document.body.innerText.includes('delete all disks, snapshots and backups?')";
    lab_page.tab.wait("the page asks for confirmation", asks, asks, TIMEOUT).await?;
    lab_page.tab.click_named("Start over").await?;
    lab_page.wait_for_process(member, "up").await?;
    lab_page.wait_for_roles(1, 2).await
}
