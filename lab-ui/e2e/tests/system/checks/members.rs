//! Changes the membership with the mouse and with the keyboard. Checks that the page's quorum
//! changes only when a change is committed.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Result, ensure};

use crate::accessible::{axe_source, ensure_accessible};
use crate::browser::Appearance;
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// The page's message about the last refused command.
const REFUSED: &str = "document.querySelector('#refused').textContent";

/// The text of the focused element.
const FOCUS: &str = "document.activeElement.textContent.trim()";

/// The smallest gap between two members' round buttons in the picture, in pixels.
const MIN_GAP: &str = "(all => Math.min(...all.flatMap((a, n) => all.slice(n + 1).map(b => \
     Math.hypot(a.x - b.x, a.y - b.y) - a.width))))\
     ([...document.querySelectorAll('.server > .face')].map(button => \
     button.getBoundingClientRect()))";

/// Adds a learner, promotes it, transfers leadership to it and removes another member. The quorum
/// changes only when a membership change is committed. If a change is refused, the page shows the
/// cluster's own error.
pub(super) async fn mouse(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.wait_for_quorum("3,2,0").await?;
    lab_page.show_membership_actions().await?;

    lab_page.click_action("Add learner").await?;
    lab_page.wait_for_role("m4", "learner").await?;
    lab_page.wait_for_quorum("3,2,1").await?;
    lab_page.click_action("Add learner").await?;
    wait_for_refusal(&lab_page, "etcdserver: too many learner members in cluster").await?;
    ensure!(lab_page.quorum().await? == "3,2,1", "change nothing when a change is refused");
    lab_page.select_member("m4").await?;
    check_appearance(&lab_page, environment, &axe, "learner").await?;

    wait_for_leaders_log(&lab_page, "m4").await?;
    lab_page.click_action("Promote").await?;
    lab_page.wait_for_quorum("4,3,0").await?;
    lab_page.wait_for_role("m4", "follower").await?;
    lab_page.click_action("Make leader").await?;
    lab_page.wait_for_role("m4", "leader").await?;

    lab_page.select_member("m1").await?;
    lab_page.click_action("Remove").await?;
    let asks = "[...document.querySelectorAll('button')].some(button => \
                button.textContent.trim() === 'Remove it')";
    lab_page.tab.wait("the page asks for confirmation", asks, "''", TIMEOUT).await?;
    ensure!(
        lab_page.quorum().await? == "4,3,0",
        "count every voter until the removal is committed"
    );
    lab_page.tab.click_named("Remove it").await?;
    lab_page.wait_for_quorum("3,2,0").await?;
    lab_page.wait_for_role("m1", "removed").await?;
    lab_page.wait_for_process("m1", "down").await?;
    lab_page.click_action("Add voter").await?;
    lab_page.wait_for_quorum("4,3,0").await?;
    lab_page.wait_for_role("m5", "follower").await?;
    check_appearance(&lab_page, environment, &axe, "removed").await?;
    without_a_majority(&lab_page).await?;
    lab_page.end().await
}

/// Checks that no membership change succeeds without a majority.
async fn without_a_majority(lab_page: &LabPage) -> Result<()> {
    lab_page.tab.click("button[data-action-group='Break']").await?;
    lab_page.act_on_member("m2", "Pause").await?;
    lab_page.wait_for_process("m2", "paused").await?;
    lab_page.act_on_member("m3", "Pause").await?;
    lab_page.wait_for_process("m3", "paused").await?;
    lab_page.show_membership_actions().await?;
    lab_page.select_member("m5").await?;
    lab_page.click_action("Remove").await?;
    lab_page.tab.click_named("Remove it").await?;
    // Either the member refuses the request at once, or the request times out. The page shows the
    // member's error in both cases.
    wait_for_refusal(lab_page, "says: ").await?;
    ensure!(lab_page.quorum().await? == "4,3,0", "count only what was committed");
    lab_page.tab.click_named("Undo all faults").await?;
    lab_page.wait_for_process("m2", "up").await?;
    lab_page.wait_for_process("m3", "up").await
}

/// Makes the same changes with the keyboard alone, without the refused ones.
pub(super) async fn keyboard(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.wait_for_quorum("3,2,0").await?;
    let first = lab_page.visible_button("m1").await?;
    lab_page.tab.press(&first, "l").await?;
    lab_page.wait_for_role("m4", "learner").await?;
    lab_page.wait_for_quorum("3,2,1").await?;

    let newcomer = lab_page.visible_button("m4").await?;
    lab_page.tab.press(&newcomer, "Enter").await?;
    wait_for_leaders_log(&lab_page, "m4").await?;
    lab_page.wait_enabled("Promote").await?;
    lab_page.tab.press(&newcomer, "v").await?;
    lab_page.wait_for_quorum("4,3,0").await?;
    lab_page.wait_for_role("m4", "follower").await?;
    lab_page.wait_enabled("Make leader").await?;
    lab_page.tab.press(&newcomer, "t").await?;
    lab_page.wait_for_role("m4", "leader").await?;

    // The arrow key moves from the last member to the first.
    lab_page.tab.press(&newcomer, "ArrowRight").await?;
    lab_page.wait_enabled("Make leader").await?;
    lab_page.tab.press(":focus", "x").await?;
    // The button's text consists of its name and its key.
    wait_for_focus(&lab_page, "RemoveX").await?;
    lab_page.tab.press(":focus", "Enter").await?;
    let asks = "document.querySelector('.undo .harm') !== null";
    lab_page.tab.wait("the page asks for confirmation", asks, FOCUS, TIMEOUT).await?;
    lab_page.tab.press(":focus", "Tab").await?;
    wait_for_focus(&lab_page, "Remove it").await?;
    ensure!(
        lab_page.quorum().await? == "4,3,0",
        "count every voter until the removal is committed"
    );
    lab_page.tab.press(":focus", "Enter").await?;
    lab_page.wait_for_quorum("3,2,0").await?;
    lab_page.wait_for_role("m1", "removed").await?;
    lab_page.wait_for_process("m1", "down").await?;
    lab_page.end().await
}

/// Waits until the page shows that a command was refused, with this reason.
async fn wait_for_refusal(lab_page: &LabPage, why: &str) -> Result<()> {
    let condition = format!("{REFUSED}.includes('{why}')");
    lab_page.tab.wait(&format!("`{why}` is shown"), &condition, REFUSED, TIMEOUT).await?;
    Ok(())
}

async fn wait_for_focus(lab_page: &LabPage, text: &str) -> Result<()> {
    let condition = format!("{FOCUS} === '{text}'");
    lab_page.tab.wait(&format!("`{text}` has the focus"), &condition, FOCUS, TIMEOUT).await?;
    Ok(())
}

/// Waits until a member reports the same log as the leader.
async fn wait_for_leaders_log(lab_page: &LabPage, member: &str) -> Result<()> {
    let logs = "[...document.querySelectorAll('#members tr[data-member]')].map(row => \
                [row.dataset.member, row.dataset.role, row.cells[5].textContent])";
    let condition = format!(
        "(logs => logs.find(([name]) => name === '{member}')[2] === \
         logs.find(([, role]) => role === 'leader')?.[2])({logs})"
    );
    let what = format!("{member} holds the leader's log");
    lab_page.tab.wait(&what, &condition, &format!("{logs}.join('; ')"), TIMEOUT).await?;
    Ok(())
}

/// Takes screenshots in light and in dark colours. Checks that members do not overlap, and runs the
/// accessibility checker.
async fn check_appearance(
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
        lab_page.tab.wait_until_still().await?;
        let picture = environment.screenshots.join(format!("members-{name}-{colours}.png"));
        lab_page.tab.screenshot(&picture).await?;
        let gap = lab_page.tab.number(MIN_GAP).await?;
        ensure!(gap >= 0.0, "keep members apart: two overlap by {} px", -gap);
        ensure_accessible(&lab_page.tab, axe, &format!("with members {name}, {colours}")).await?;
    }
    lab_page.tab.set_appearance(Appearance::DESKTOP).await
}
