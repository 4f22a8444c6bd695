//! The controls that a new user needs next are visible on ordinary laptops, without scrolling.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Result, ensure};

use crate::browser::Appearance;
use crate::checks::injected::inject;
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// Sizes of the page inside the browser's window: on a screen of 1440x900, and on one of 1366x768
/// with the page zoomed out.
const SIZES: [(i64, i64); 2] = [(1440, 789), (1280, 720)];

/// Checks that some controls are inside the window and not covered: the card that says what to do
/// next, the counters, the buttons that break a member, and after *Partition* the button *Split*. The lab has
/// five members. The window has each of the sizes, in light and in dark colours.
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
                let problem = lab_page.tab.text(&reason_hidden(selector)).await?;
                if !problem.is_empty() {
                    hidden.push(format!("{name}, {when}: `{selector}` {problem}"));
                }
                anyhow::Ok(())
            };
            check("at first", ".now").await?;
            check("at first", "[data-action='Crash']").await?;
            check("at first", "[data-action='Partition']").await?;
            check("at first", "[data-action='Stop in order']").await?;
            check("at first", ".counters").await?;
            lab_page.tab.screenshot(&environment.screenshots.join(format!("{name}.png"))).await?;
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
        }
    }
    lab_page
        .tab
        .set_appearance(Appearance { width: 1440, height: 900, ..Appearance::DESKTOP })
        .await?;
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
///
/// The expression checks the middle and the corners: the topmost element there must be this element
/// or a part of it.
pub(super) fn reason_hidden(selector: &str) -> String {
    format!(
        "(element => {{ if (!element) return 'is not on the page'; \
         const {{ left, right, top, bottom, width, height }} = element.getBoundingClientRect(); \
         if (!width || !height) return 'has no size'; \
         if (left < 0 || top < 0 || right > innerWidth || bottom > innerHeight) \
         return `is outside the window: ${{[left, top, right, bottom].map(Math.round)}}`; \
         const points = [[(left + right) / 2, (top + bottom) / 2], [left + 6, top + 6], \
         [right - 6, top + 6], [left + 6, bottom - 6], [right - 6, bottom - 6]]; \
         for (const [x, y] of points) {{ const there = document.elementFromPoint(x, y); \
         if (!element.contains(there)) return `is covered at ${{Math.round(x)}},${{Math.round(y)}} \
         by ${{there?.tagName}}.${{there?.className}}`; }} return ''; }})\
         (document.querySelector(\"{selector}\"))"
    )
}
