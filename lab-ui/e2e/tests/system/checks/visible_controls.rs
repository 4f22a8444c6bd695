//! The controls that a new user needs next are visible on ordinary laptops, without scrolling.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Result, ensure};

use crate::browser::Appearance;
use crate::checks::injected::inject;
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT, close_drawers, open_controls, open_details};
use crate::learner::face;

/// Sizes of the page inside the browser's window: on a screen of 1440x900, and on one of 1366x768
/// with the page zoomed out.
const SIZES: [(i64, i64); 2] = [(1440, 789), (1280, 720)];

/// A function that returns why an element is not completely visible, or else an empty text.
///
/// It checks the middle and the corners: the topmost element there must be this element or a part of
/// it. The labels in the picture let the pointer through, so they take it during the check.
pub(super) const REASON_HIDDEN: &str = "element => {
    if (!element) return 'is not on the page';
    const { left, right, top, bottom, width, height } = element.getBoundingClientRect();
    if (!width || !height) return 'has no size';
    if (left < 0 || top < 0 || right > innerWidth || bottom > innerHeight)
        return `is outside the window: ${[left, top, right, bottom].map(Math.round)}`;
    const inset = getComputedStyle(element).borderRadius === '50%' ? width / 5 : 6;
    const corners = [left + inset, right - inset].flatMap(x => [[x, top + inset], [x, bottom - inset]]);
    const labels = new CSSStyleSheet();
    labels.replaceSync('.arena :is(.caption, .facts > *) { pointer-events: auto !important; }');
    document.adoptedStyleSheets.push(labels);
    const found = [[(left + right) / 2, (top + bottom) / 2], ...corners]
        .map(([x, y]) => [x, y, document.elementFromPoint(x, y)]);
    document.adoptedStyleSheets.pop();
    const [x, y, there] = found.find(([, , there]) => !element.contains(there)) ?? [];
    return x === undefined ? '' : `is covered at ${Math.round(x)},${Math.round(y)} \
by ${there?.tagName}.${there?.className}: ${there?.textContent.slice(0, 40)}`;
}";

/// Checks that some controls are inside the window and not covered: the card that says what to do
/// next, each member with its moves, and the ways to the drawers. In the drawers: the counters, the
/// buttons that break a member, and after *Partition* the button *Split*. The lab has five members.
/// The window has each of the sizes, in light and in dark colours.
pub(super) async fn visible_controls(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open_page(environment, &["--members", "5"]).await?;
    lab_page.wait_for_roles(1, 4).await?;
    let mut hidden = Vec::new();
    for (width, height) in SIZES {
        for dark in [false, true] {
            let theme = if dark { "dark" } else { "light" };
            let name = format!("sight-{width}x{height}-{theme}");
            lab_page
                .tab
                .set_appearance(Appearance { width, height, dark, ..Appearance::DESKTOP })
                .await?;
            let mut check = async |when: &str, selector: &str| {
                lab_page.tab.wait_until_still().await?;
                let problem = lab_page.tab.text(&reason_hidden(selector)).await?;
                if !problem.is_empty() {
                    hidden.push(format!("{name}, {when}: `{selector}` {problem}"));
                }
                anyhow::Ok(())
            };
            for selector in [".now", "#open-controls", "#undo-faults", ".drawer-button"] {
                check("at first", selector).await?;
            }
            lab_page.tab.screenshot(&environment.screenshots.join(format!("{name}.png"))).await?;
            for member in ["m1", "m2", "m3", "m4", "m5"] {
                check("at first", &face(member)).await?;
                lab_page.tab.click(&face(member)).await?;
                check("in a member's menu", ".possible").await?;
                lab_page.tab.press_key("Escape").await?;
            }
            open_controls(&lab_page.tab).await?;
            open_details(&lab_page.tab).await?;
            for action in ["Crash", "Partition", "Stop in order"] {
                check("in the drawers", &format!("[data-action='{action}']")).await?;
            }
            check("in the drawers", ".counters").await?;
            lab_page.tab.click("[data-action='Partition']").await?;
            let open = "document.querySelector('#split') !== null";
            lab_page.tab.wait("the editor of partitions is open", open, "''", TIMEOUT).await?;
            check("in the partition editor", ".now").await?;
            check("in the partition editor", "#split").await?;
            let name = format!("{name}-split.png");
            lab_page.tab.screenshot(&environment.screenshots.join(name)).await?;
            lab_page.tab.click_named("Cancel").await?;
            let closed = "document.querySelector('#split') === null";
            lab_page.tab.wait("the editor of partitions is closed", closed, "''", TIMEOUT).await?;
            close_drawers(&lab_page.tab).await?;
        }
    }
    lab_page
        .tab
        .set_appearance(Appearance { width: 1440, height: 900, ..Appearance::DESKTOP })
        .await?;
    open_controls(&lab_page.tab).await?;
    lab_page.tab.click_named("Write").await?;
    let answered = "document.querySelector('.result') !== null";
    lab_page.tab.wait("the write is listed", answered, "''", TIMEOUT).await?;
    lab_page.tab.value("document.querySelector('.left').scrollTop = 0").await?;
    let problem = lab_page.tab.text(&reason_hidden(".result")).await?;
    ensure!(problem.is_empty(), "show the answer to a write at 1440x900: it {problem}");
    ensure!(hidden.is_empty(), "show what to do next: {}", hidden.join("; "));
    lab_page.end().await
}

/// The headline says that clients cannot write, but only while the disks of a majority are stuck.
pub(super) async fn headline(environment: &Environment) -> Result<()> {
    let lab_page = LabPage::open(environment, &[]).await?;
    lab_page.start_workload().await?;
    let text = "document.querySelector('.now').innerText";
    let succeeds = format!("{text}.startsWith('Clients can write')");
    lab_page.tab.wait("the headline shows that writes succeed", &succeeds, text, TIMEOUT).await?;
    let leader = lab_page.leader().await?;
    // If only the leader's disk were stuck, the followers would elect a new leader.
    lab_page.select_member(if leader == "m1" { "m2" } else { "m1" }).await?;
    lab_page.tab.click(".more-faults summary").await?;
    inject(&lab_page, "Stuck fsync").await?;
    let names_disk = format!("{text}.includes('is stuck')");
    lab_page.tab.wait("the headline names the stuck disk", &names_disk, text, TIMEOUT).await?;
    lab_page.select_member(&leader).await?;
    inject(&lab_page, "Stuck fsync").await?;
    let waits = format!("/^Clients cannot write[^]*no majority can store/.test({text})");
    lab_page.tab.wait("the headline says that clients cannot write", &waits, text, TIMEOUT).await?;
    lab_page.tab.screenshot(&environment.screenshots.join("headline-stuck.png")).await?;
    lab_page.tab.click_named("Undo all faults").await?;
    lab_page.tab.wait("the headline shows that writes succeed", &succeeds, text, TIMEOUT).await?;
    lab_page.end().await
}

/// Returns an expression for the reason why an element is not completely visible. The reason is an
/// empty text if the element is completely visible.
pub(super) fn reason_hidden(selector: &str) -> String {
    format!("({REASON_HIDDEN})(document.querySelector({selector:?}))")
}
