//! Plays a drill on the page: the cluster's state is hidden, a hint is given, typed commands repair
//! the cluster, and the drill is won.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;

use anyhow::{Result, ensure};

use crate::accessible::axe_source;
use crate::checks::recovery::{check_appearance, run_in_terminal};
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// The file of the drill: one of three members is lost for good and must be replaced.
const DRILL_FILE: &str = "../../scenarios/drills/M-03-replace.toml";

/// The commands of the solution.
const SOLUTION: [&str; 3] = [
    "raft-ctl --endpoints $M1,$M2 member remove $M3_ID",
    "raft-ctl --endpoints $M1,$M2 member add m4 --peer-urls=$M4_PEER",
    "raft-node --name m4 --initial-cluster m1=$M1_PEER,m2=$M2_PEER,m4=$M4_PEER \
     --initial-cluster-state existing",
];

/// The text of the drill's card on the page.
const CARD: &str = "document.querySelector('.drill')?.innerText ?? ''";

/// The page hides roles, terms and the story. The drill is won after a hint and three commands.
/// Then the page shows what it had hidden.
pub(super) async fn drill(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(DRILL_FILE).display().to_string();
    let lab_page = LabPage::open_page(environment, &["--drill", &file]).await?;
    let skip = "[data-lesson='skip'][aria-disabled='false']";
    let is_asked = format!("document.querySelector({skip:?}) !== null");
    lab_page.tab.wait("the question is asked", &is_asked, CARD, TIMEOUT).await?;
    lab_page.tab.click(skip).await?;
    let hint = "[...document.querySelectorAll('.drill-acts button')].some(button => \
                button.textContent.startsWith('Hint') && button.ariaDisabled === 'false')";
    lab_page.tab.wait("it is the user's turn", hint, CARD, TIMEOUT).await?;
    let heading = lab_page.tab.text("document.querySelector('.crumb').textContent").await?;
    ensure!(
        heading == "Drills / Replace a dead member",
        "see the drill's name in the heading: it is {heading}"
    );
    ensure_hidden(&lab_page).await?;
    check_appearance(&lab_page, environment, &axe, "drill").await?;

    lab_page.tab.click(".drill-acts button").await?;
    let given = "document.querySelectorAll('.drill-hint').length === 1";
    lab_page.tab.wait("a hint is given", given, CARD, TIMEOUT).await?;
    for typed in SOLUTION {
        run_in_terminal(&lab_page, typed, "done").await?;
    }
    let all_voters_run = "[...document.querySelectorAll('.drill .row')].find(row => row.textContent\
                 .includes('the right voters')).lastChild.textContent === 'yes'";
    lab_page.tab.wait("all voters run", all_voters_run, CARD, TIMEOUT).await?;
    ensure_hidden(&lab_page).await?;
    lab_page.tab.click_named("I am done").await?;
    let won = "document.querySelector('.drill-end h2')?.textContent.startsWith('Won, ') === true";
    lab_page.tab.wait("it is won", won, CARD, TIMEOUT).await?;
    // After the drill, the page shows everything.
    let story = "document.querySelectorAll('#story li').length > 0";
    let visible = "getComputedStyle(document.querySelector('.arena')).visibility === 'visible'";
    lab_page
        .tab
        .wait(
            "the cluster's state is visible again",
            &format!("{story} && {visible}"),
            CARD,
            TIMEOUT,
        )
        .await?;
    let debrief = lab_page.tab.text(CARD).await?;
    ensure!(
        debrief.contains("The lab's clients lost no acknowledged write."),
        "see the debrief in {debrief}"
    );
    let end = "document.querySelector('.drill-end h2').getBoundingClientRect()";
    let seen = format!("(box => box.top >= 0 && box.bottom <= innerHeight)({end})");
    lab_page
        .tab
        .wait("the result is visible", &seen, &format!("JSON.stringify({end})"), TIMEOUT)
        .await?;
    check_appearance(&lab_page, environment, &axe, "drill-won").await?;
    lab_page.end().await
}

/// Checks that the page hides roles and terms. An operator must ask the members for them.
async fn ensure_hidden(lab_page: &LabPage) -> Result<()> {
    let rows = "[...document.querySelectorAll('#members tr[data-member]')]\
                .map(row => row.dataset.role + ' ' + row.dataset.term).join()";
    let roles = lab_page.tab.text(rows).await?;
    ensure!(
        !roles.is_empty() && roles.split(',').all(|role| role == "n/a n/a"),
        "hide roles and terms: the table shows {roles}"
    );
    let drawn = lab_page.tab.number("document.querySelectorAll('.server, .slot').length").await?;
    ensure!(drawn == 0.0, "draw no member and no entry");
    let text = lab_page
        .tab
        .text("document.body.innerText + document.querySelector('#speech').textContent")
        .await?;
    for hidden in ["leads in term", "leader of term", "No leader", "still holds", "follows m"] {
        ensure!(!text.contains(hidden), "hide `{hidden}`: the page shows\n{text}");
    }
    Ok(())
}
