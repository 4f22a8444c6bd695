//! The page's appearance: screenshots for people, and automatic checks.
//!
//! Error texts complete the sentence "failed to …".

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::accessible::{axe_source, ensure_accessible};
use crate::browser::Appearance;
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT, close_drawers, open_controls};

/// The name of each screenshot, and the window's settings.
const SCREENSHOTS: [(&str, Appearance); 5] = [
    ("light", Appearance::DESKTOP),
    ("dark", Appearance { dark: true, ..Appearance::DESKTOP }),
    ("laptop", Appearance { width: 1280, height: 720, ..Appearance::DESKTOP }),
    (
        "small",
        Appearance { width: 390, height: 844, mobile: true, dark: false, reduced_motion: false },
    ),
    (
        "small-dark",
        Appearance { width: 390, height: 844, mobile: true, dark: true, reduced_motion: true },
    ),
];

/// The duration of the workload before and after the fault.
const LOAD_DURATION: Duration = Duration::from_secs(4);

/// For each window of [`SCREENSHOTS`], with closed and with open drawers: takes a screenshot, runs the
/// accessibility checker, and checks that the page is not wider than the window. Then crashes a member
/// and takes more screenshots.
pub(super) async fn screenshots(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let lab_page = LabPage::open(environment, &[]).await?;
    let mut found = Vec::new();
    for ending in ["", "-drawers"] {
        if !ending.is_empty() {
            open_controls(&lab_page.tab).await?;
            lab_page.show_links().await?;
        }
        for (name, appearance) in SCREENSHOTS {
            let name = format!("{name}{ending}");
            lab_page.tab.set_appearance(appearance).await?;
            wait_for_frames(&lab_page).await?;
            lab_page.tab.screenshot(&environment.screenshots.join(format!("{name}.png"))).await?;
            found.extend(ensure_fits_window(&lab_page, &name).await.err());
            let when = format!("in screenshot `{name}`");
            found.extend(ensure_accessible(&lab_page.tab, &axe, &when).await.err());
        }
        lab_page.tab.set_appearance(Appearance::DESKTOP).await?;
    }
    lab_page.start_workload().await?;
    tokio::time::sleep(LOAD_DURATION).await;
    let old = lab_page.leader().await?;
    lab_page.act_on_member(&old, "Crash").await?;
    lab_page.wait_for_other_leader(&old).await?;
    close_drawers(&lab_page.tab).await?;
    tokio::time::sleep(LOAD_DURATION).await;
    for (name, appearance) in [
        ("broken-light", Appearance::DESKTOP),
        ("broken-dark", Appearance { dark: true, ..Appearance::DESKTOP }),
    ] {
        lab_page.tab.set_appearance(appearance).await?;
        wait_for_frames(&lab_page).await?;
        lab_page.tab.screenshot(&environment.screenshots.join(format!("{name}.png"))).await?;
        let when = format!("in screenshot `{name}`");
        found.extend(ensure_accessible(&lab_page.tab, &axe, &when).await.err());
    }
    // Check all appearances before reporting a failure.
    let found: Vec<String> = found.iter().map(|error| format!("{error:#}")).collect();
    ensure!(found.is_empty(), "{}", found.join("; "));
    lab_page.end().await
}

/// Waits until the page has drawn two frames in its new size, and then 300 ms for the panels, which
/// are updated less often.
async fn wait_for_frames(lab_page: &LabPage) -> Result<()> {
    let two_frames = "new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => \
                 setTimeout(() => done(true), 300))))";
    lab_page.tab.value(two_frames).await.context("wait for two frames")?;
    lab_page.tab.wait_until_still().await
}

/// Fails if the page is wider than its window, and names the elements that stick out.
async fn ensure_fits_window(lab_page: &LabPage, name: &str) -> Result<()> {
    let sticking_out = lab_page
        .tab
        .text(
            "(root => root.scrollWidth <= root.clientWidth ? '' : [...document.body\
             .querySelectorAll('*')].filter(element => element.getBoundingClientRect().right > \
             root.clientWidth + 1).slice(0, 6).map(element => element.tagName.toLowerCase() + \
             (element.id ? '#' + element.id : '') + (element.className.baseVal === undefined && \
             element.className ? '.' + element.className.replaceAll(' ', '.') : '') + ' to ' + \
             Math.round(element.getBoundingClientRect().right)).join(', ') || \
             'something')(document.documentElement)",
        )
        .await?;
    ensure!(
        sticking_out.is_empty(),
        "fit the page into the window in screenshot `{name}`; elements outside: {sticking_out}"
    );
    Ok(())
}

/// The book opens and shows its table of contents, and the security policy blocks nothing.
pub(super) async fn book(environment: &Environment) -> Result<()> {
    let mut lab_page = LabPage::open(environment, &[]).await?;
    let book = lab_page.chromium.tab().await?;
    book.set_appearance(Appearance::DESKTOP).await?;
    let url = format!("{}/book/", lab_page.lab.origin);
    book.open(&url).await?;
    let contents = "document.querySelectorAll('.sidebar a').length > 5";
    let body = "document.body ? document.body.innerText.slice(0, 300) : ''";
    book.wait("the book shows its contents", contents, body, TIMEOUT)
        .await
        .with_context(|| format!("read {url} (`cargo lab` builds it before the lab)"))?;
    book.screenshot(&environment.screenshots.join("book.png")).await?;
    book.ensure_no_console_errors()?;
    lab_page.end().await
}
