//! The start page and the puzzles.
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::simulated::{Site, TEXT};
use crate::accessible::{axe_source, ensure_accessible};
use crate::browser::{Appearance, Chromium, Tab};
use crate::environment::Environment;
use crate::lab::Lab;
use crate::lab_page::{TIMEOUT, wait_for};
use crate::learner::{Input, Learner, face};
use crate::static_server::StaticServer;

/// Whether the browser has a copy of the puzzles' worker.
const IS_KEPT: &str = "caches.match('puzzle-worker/puzzle-worker_bg.wasm').then(Boolean)";
const TABLE: &str = "document.querySelector('.table').innerText";
/// Both pictures of a solved puzzle, at rest. A cluster is hidden until it has been measured.
const PAIR: &str = ".pair:not(:has(.film, .arena:not([data-placed])))";
const LEADER: &str = ".living .is-leader button";

/// A window in which moves are not animated.
pub(super) const CALM: Appearance = Appearance { reduced_motion: true, ..Appearance::DESKTOP };

/// Clicks a button. Returns the milliseconds until the frame that has another number of moves.
const TIME_OF_CLICK: &str = "selector => new Promise(done => {
    const began = performance.now();
    const shown = () => requestAnimationFrame(() => setTimeout(() => done(performance.now() - began)));
    new MutationObserver(shown).observe(document.querySelector('.puzzle'), { attributes: true });
    document.querySelector(selector).click();
})";

/// Returns the selectors of the buttons that make a move, such as `cut m1-m3`.
fn buttons(one: &str) -> Vec<String> {
    let place = one.split_once(' ').map(|(_, place)| face(place));
    place.into_iter().chain([format!("[data-move='{}']", one.replace([' ', '>'], "-"))]).collect()
}

async fn wait_for_moves(tab: &Tab, count: usize) -> Result<()> {
    wait_for(tab, &format!("[data-moves='{count}'] .table:not(:has(.film))")).await
}

async fn play(player: &Learner<'_>, moves: &str) -> Result<()> {
    wait_for_moves(player.tab, 0).await?;
    for (count, one) in (1..).zip(moves.split(", ")) {
        for button in buttons(one) {
            player.activate(&button).await?;
        }
        wait_for_moves(player.tab, count).await?;
    }
    Ok(())
}

/// Makes these moves from the start of a puzzle, and waits for the whole explanation.
pub(super) async fn win(player: &Learner<'_>, moves: &str) -> Result<()> {
    play(player, moves).await?;
    wait_for(player.tab, &format!("{PAIR}, main:not(:has(.rule-off)) #won")).await
}

pub(super) async fn look(environment: &Environment, tab: &Tab, name: &str) -> Result<()> {
    tab.screenshot(&environment.screenshots.join(format!("{name}.png"))).await?;
    let fits = tab
        .value("document.documentElement.scrollWidth <= document.documentElement.clientWidth")
        .await?;
    ensure!(fits == true, "fit {name} into the width of the window");
    ensure_accessible(tab, &axe_source(&environment.screenshots).await?, name).await
}

async fn crash_the_leader(tab: &Tab) -> Result<()> {
    wait_for(tab, LEADER).await?;
    tab.click(LEADER).await?;
    wait_for(tab, ".living:has(.is-down) .is-leader").await
}

pub(super) async fn by_pointer(environment: &Environment) -> Result<()> {
    let lab = Lab::start(&environment.program, &[]).await?;
    let mut chromium = Chromium::start(&environment.chromium).await?;
    let tab = &chromium.tab().await?;
    tab.open(&lab.url).await?;
    crash_the_leader(tab).await?;
    look(environment, tab, "home").await?;
    let player = Learner { tab, input: Input::Pointer };
    player.activate(".more [href='#puzzles']").await?;
    play(&player, "heal m2-m3").await?;
    tab.reload().await?;
    wait_for_moves(tab, 1).await?;
    tab.click_named("Hint").await?;
    wait_for(tab, ".clues li").await?;
    tab.click_named("Undo").await?;
    wait_for_moves(tab, 0).await?;
    win(&player, "timeout m2, timeout m3").await?;
    look(environment, tab, "puzzle-won").await?;
    player.activate(".home").await?;
    player.activate(".more [href='#puzzles']").await?;
    wait_for(tab, "[aria-current=true][href*=P-02]").await?;
    tab.ensure_no_console_errors()?;
    chromium.close().await?;
    lab.end().await
}

pub(super) async fn shared(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "puzzle=P-02-vote-twice").await?;
    site.tab.set_appearance(CALM).await?;
    let player = Learner { tab: &site.tab, input: Input::Keyboard };
    win(&player, "timeout m2, deliver m2>m1, deliver m1>m2, timeout m3").await?;
    let table = site.tab.text(TABLE).await?;
    ensure!(table.contains("m1 refuses m3: it has voted"), "see the refusal in: {table}");
    let fragment =
        site.tab.text("new URL(document.querySelector('#solution-link').value).hash").await?;
    site.end().await?;

    let server = StaticServer::start(environment.site.clone()).await?;
    let link = format!("http://{}/{fragment}", server.address);
    let mut chromium = Chromium::start(&environment.chromium).await?;
    for server in [Some(server), None] {
        let tab = chromium.tab().await?;
        tab.set_appearance(CALM).await?;
        tab.open(&link).await?;
        wait_for(&tab, PAIR).await?;
        let repeated = tab.text(TABLE).await?;
        ensure!(repeated == table, "repeat the run:\n{table}\n\nThe link shows:\n{repeated}");
        ensure!(
            tab.text("localStorage['raftlab.progress']").await?.is_empty(),
            "count only own solutions"
        );
        tab.wait("the browser has a copy", IS_KEPT, "caches.keys()", TIMEOUT).await?;
        drop(server);
    }
    chromium.close().await
}

/// Touches the middle of an element.
async fn touch(tab: &Tab, selector: &str) -> Result<()> {
    wait_for(tab, selector).await?;
    tab.wait_until_still().await?;
    let middle = "it => { it.scrollIntoView({ block: 'center' }); const box = it.getBoundingClientRect(); \
        return { x: box.x + box.width / 2, y: box.y + box.height / 2 }; }";
    let point = tab.value(&format!("({middle})(document.querySelector({selector:?}))")).await?;
    for (kind, points) in [("touchStart", vec![point]), ("touchEnd", vec![])] {
        tab.call("Input.dispatchTouchEvent", json!({ "type": kind, "touchPoints": points }))
            .await?;
    }
    Ok(())
}

pub(super) async fn on_a_phone(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "puzzle=P-04-any-log-wins").await?;
    let tab = &site.tab;
    tab.set_appearance(Appearance { width: 390, height: 844, mobile: true, dark: true, ..CALM })
        .await?;
    // This is not the solution of the file.
    for (count, one) in (1..).zip(["isolate m3", "write m1", "crash m1", "rejoin m3", "timeout m3"])
    {
        touch(tab, &buttons(one)[0]).await?;
        if count == 5 {
            look(environment, tab, "puzzle-phone").await?;
        }
        touch(tab, &buttons(one)[1]).await?;
        wait_for_moves(tab, count).await?;
    }
    wait_for(tab, ".pair .is-refusal").await?;
    look(environment, tab, "puzzle-phone-won").await?;

    let own = include_str!("../../../../../scenarios/puzzles/P-01-no-majority.toml")
        .replace("One vote", "<b>Ä</b>");
    for (file, shown) in
        [(own.replace("crash m1", "crsh m1"), "did you mean `crash`"), (own, "<b>Ä</b>")]
    {
        let choose = "text => { const [field, files] = [document.querySelector('#puzzle-file'), new DataTransfer()]; \
            files.items.add(new File([text], 'own.toml')); field.files = files.files; \
            field.dispatchEvent(new Event('change', { bubbles: true })); }";
        tab.value(&format!("({choose})({})", json!(file))).await?;
        tab.wait(shown, &format!("({TEXT}).includes({shown:?})"), TEXT, TIMEOUT).await?;
    }
    win(&Learner { tab, input: Input::Pointer }, "timeout m3, timeout m2").await?;
    site.end().await
}

/// Returns the name and the solution of each puzzle.
fn solutions() -> Result<Vec<(String, Vec<String>)>> {
    let mut all = Vec::new();
    for file in std::fs::read_dir(testkit::repository().join("scenarios/puzzles"))? {
        let path = file?.path();
        let scenario: lab_scenario::Scenario = std::fs::read_to_string(&path)?.parse()?;
        let moves =
            scenario.puzzle.context("find [puzzle]")?.solution.into_iter().map(String::from);
        all.push((path.file_stem().unwrap_or_default().display().to_string(), moves.collect()));
    }
    all.sort();
    Ok(all)
}

pub(super) async fn all_in_german(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "course").await?;
    let (tab, untranslated) =
        (&site.tab, "[...window.raftlabMissing].map(it => it + '\\n').join('')");
    tab.open(&format!("{}?lang=de", site.url)).await?;
    crash_the_leader(tab).await?;
    wait_for(tab, ".living .beside").await?;
    let mut missing = tab.text(untranslated).await?;
    for (name, moves) in solutions()? {
        tab.open(&format!("{}?lang=de&{name}#puzzle={name}", site.url)).await?;
        let player = Learner { tab, input: Input::Pointer };
        for _ in 0..3 {
            player.activate("#hint").await?;
        }
        look(environment, tab, &name).await?;
        win(&player, &moves.join(", ")).await?;
        player.activate("#explain").await?;
        look(environment, tab, &format!("{name}-won")).await?;
        missing += &tab.text(untranslated).await?;
    }
    ensure!(missing.is_empty(), "translate these texts:\n{missing}");
    site.end().await
}

/// Makes each move of each solution, takes it back, and makes it again, with half a second between
/// two clicks. Then opens the start page in new browsers.
pub(super) async fn speed(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "course").await?;
    let (tab, mut times) = (&site.tab, [Vec::new(), Vec::new(), Vec::new()]);
    let time_of = async |buttons: &[String]| {
        let (last, menu) = buttons.split_last().context("find a button")?;
        for button in menu {
            tab.click(button).await?;
        }
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        let millis = tab.number(&format!("({TIME_OF_CLICK})({last:?})")).await?;
        wait_for(tab, ".table:not(:has(.film))").await?;
        anyhow::Ok(millis)
    };
    for (name, moves) in solutions()? {
        tab.open(&format!("{}?{name}#puzzle={name}", site.url)).await?;
        wait_for_moves(tab, 0).await?;
        for one in &moves {
            times[0].push(time_of(&buttons(one)).await?);
            times[1].push(time_of(&["#undo".to_owned()]).await?);
            times[0].push(time_of(&buttons(one)).await?);
        }
    }
    for _ in 0..10 {
        let new = Site::open_address(environment, "").await?;
        wait_for(&new.tab, LEADER).await?;
        times[2].push(new.tab.number("performance.now()").await?);
        new.end().await?;
    }
    let mut is_fast = true;
    for (mut times, (name, limit)) in
        times.into_iter().zip([("moves", 200.0), ("undos", 200.0), ("first leaders", 2_000.0)])
    {
        times.sort_by(f64::total_cmp);
        let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
        println!(
            "        {} {name}: median {median:.0} ms, longest {longest:.0} of {limit} ms",
            times.len()
        );
        is_fast &= longest <= limit;
    }
    ensure!(is_fast, "stay within the limits");
    site.end().await
}
