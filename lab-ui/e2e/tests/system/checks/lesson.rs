//! The course: the first lesson on real processes, and every lesson without a server.
//!
//! Error texts complete the sentence "failed to …".

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use testkit::long::{length, sample};

use super::simulated::{Site, TEXT};
use super::visible_controls::reason_hidden;
use crate::accessible::{axe_source, ensure_accessible};
use crate::browser::{Appearance, Chromium, Tab};
use crate::environment::Environment;
use crate::lab::Lab;
use crate::lab_page::{TIMEOUT, open_controls, wait_for};
use crate::learner::{CARD, Input, Learner};

/// The windows in which headline, task and picture must be in sight.
const SIZES: [(i64, i64); 4] = [(390, 844), (1280, 720), (1440, 789), (1920, 1080)];

/// A usual speed of silent reading.
const WORDS_PER_MINUTE: f64 = 200.0;

/// Longest time from opening the page to the explanation of a leader's death.
const FIRST_LESSON_LIMIT: Duration = Duration::from_secs(180);

/// The first lesson is taken on real processes, and the next one begins. Then another lab, on
/// another port and in another browser, shows the first lesson as done.
pub(super) async fn lesson(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let progress = tempfile::tempdir().context("make a folder")?;
    let (lab, chromium, tab) = open_start_page(environment, progress.path()).await?;
    check_sizes(&tab, environment, "start", &["[data-way=first]"]).await?;
    ensure_accessible(&tab, &axe, "on the start page").await?;
    let learner = Learner { tab: &tab, input: Input::Pointer };
    learner.activate("[data-way=first]").await?;
    let (mut seen, mut has_rare_moment) = (Vec::new(), false);
    let look = async |page: &'static str| {
        if !seen.contains(&page) {
            let task = if page == "end" { "#next" } else { ".lesson-acts button" };
            let name = format!("lesson-{page}");
            check_sizes(&tab, environment, &name, &[task, "#ring-box"]).await?;
            ensure_accessible(&tab, &axe, &name).await?;
        }
        seen.push(page);
        if page == "task" {
            // The picture offers the one move that the task needs.
            learner.activate(".picture .is-leader button").await?;
            // An election on a busy machine can have solved the task. Then all moves are offered.
            let offered =
                ".possible button:only-child, body:has([data-solved=true]) .possible button";
            wait_for(&tab, offered).await?;
            learner.activate(".possible button").await?;
            wait_for(&tab, "#task[data-solved=true]").await?;
        }
        if page == "answer" {
            // The picture is that of the answer, not the healed cluster.
            wait_for(&tab, ".past .picture .is-down").await?;
        }
        if seen.len() == 3 || page == "checked" {
            reload_keeps_the_card(&tab).await?;
        }
        // The learner has said that a new leader takes over at once.
        let card = tab.text(CARD).await?;
        has_rare_moment |= page == "moment" && card.contains("has won the election");
        let is_corrected = card.contains("was not right") && card.contains("No member is told");
        ensure!(page != "answer" || is_corrected, "read the reason of a wrong answer in: {card}");
        Ok(())
    };
    learner.take_lesson(look).await?;
    let moments = seen.iter().filter(|page| **page == "moment").count();
    // The waiting write can time out. The moment of its success is then left out.
    let expected = 3 + usize::from(has_rare_moment);
    ensure!(moments == expected, "hold the picture {expected} times: {seen:?}");
    open_controls(&tab).await?;
    wait_for(&tab, "[data-action][aria-disabled=false]").await?;
    let next = tab.text("window.isOld = true; document.querySelector('#next').hash").await?;
    learner.activate("#next").await?;
    wait_for(&tab, "[data-question]").await?;
    let address = tab.text("window.isOld && location.hash").await?;
    let named = next.replace("#scenario=", "#run=");
    ensure!(address == named, "reach `{named}` without a reload, not `{address}`");
    tab.ensure_no_console_errors()?;
    chromium.close().await?;
    lab.end().await?;

    let (lab, chromium, tab) = open_start_page(environment, progress.path()).await?;
    let done = "[...document.querySelectorAll('.done a')].map(link => link.dataset.entry).join()";
    let done = tab.text(done).await?;
    ensure!(done == "leader-dies", "see that the first lesson is done, not `{done}`");
    chromium.close().await?;
    lab.end().await
}

/// Measures the time from opening the page to the explanation of a leader's death. The script finds
/// the lesson by the words on the screen, and waits as long as a person needs to read each text.
pub(super) async fn first_lesson(environment: &Environment) -> Result<()> {
    let progress = tempfile::tempdir().context("make a folder")?;
    let began = Instant::now();
    let (lab, chromium, tab) = open_start_page(environment, progress.path()).await?;
    tab.allow_slow_motion().await?;
    tab.reload().await?;
    wait_for(&tab, "[data-entry]").await?;
    let mut all_words = 0;
    let mut text_before = String::new();
    let mut read = async |text: String| {
        // A line that stays on the screen, such as a heading or a button, is read once.
        let new_lines = text.lines().filter(|line| !text_before.lines().any(|old| old == *line));
        let new_words = Vec::from_iter(new_lines.flat_map(str::split_whitespace));
        let words = new_words.len();
        println!("        {words:3} words: {}", new_words.join(" "));
        text_before = text;
        all_words += words;
        tokio::time::sleep(Duration::from_secs_f64(words as f64 * 60.0 / WORDS_PER_MINUTE)).await;
    };
    let top = "[...document.querySelectorAll('h1, .lead, .paths :is(h2, .sub)')].map(part => part.innerText).join(' ')";
    read(tab.text(top).await?).await;
    tab.click_text("The leader dies").await?;
    let mut explained = None;
    let look = async |page: &'static str| {
        if explained.is_none() {
            read(tab.text(CARD).await?).await;
            explained = (page == "why").then(|| began.elapsed());
        }
        Ok(())
    };
    Learner { tab: &tab, input: Input::Pointer }.take_lesson(look).await?;
    let took = explained.context("read the explanation")?;
    println!("        explained after {:.0} s, with {all_words} words read", took.as_secs_f64());
    ensure!(took <= FIRST_LESSON_LIMIT, "explain a leader's death within three minutes");
    chromium.close().await?;
    lab.end().await
}

/// A lesson with named measurements asks for numbers. An instant failover was once graded *close*.
pub(super) async fn numbers(environment: &Environment) -> Result<()> {
    let site = Site::open_address(environment, "scenario=leader-failure&seed=1").await?;
    let tab = &site.tab;
    let learner = Learner { tab, input: Input::Pointer };
    wait_for(tab, "[data-question=gap]").await?;
    ensure!(tab.text(CARD).await?.contains("seconds"), "ask for the pause in seconds");
    tab.press_key("+").await?;
    tab.enter("[data-answer=gap]", "0.2").await?;
    for control in [
        "[data-lesson=next][aria-disabled=false]",
        "[data-question=who] [data-answer=No]",
        "[data-lesson=next][aria-disabled=false]",
        ".lesson:has([data-question=lost]) [data-lesson=skip]",
    ] {
        learner.activate(control).await?;
    }
    wait_for(tab, "[data-question=terms]").await?;
    tab.enter("[data-answer=terms]", "1").await?;
    learner.activate("[data-lesson=predict][aria-disabled=false]").await?;
    let grades = [("gap", "wrong"), ("who", "right"), ("lost", "skipped"), ("terms", "right")];
    for (question, grade) in grades {
        wait_for(tab, &format!("[data-revealed={question}][data-grade={grade}]")).await?;
        learner.activate("[data-lesson=next]").await?;
    }
    site.end().await
}

/// Without a server, the first lesson is taken in German with the keyboard alone.
pub(super) async fn by_keyboard(environment: &Environment) -> Result<()> {
    take_lessons(environment, Input::Keyboard, "de", |names| names[..1].to_vec()).await
}

/// Without a server, every lesson is taken in English with the pointer.
pub(super) async fn every_lesson(environment: &Environment) -> Result<()> {
    take_lessons(environment, Input::Pointer, "en", |names| sample(names, 4)).await
}

/// Without a server, every lesson is taken in German with the keyboard alone.
pub(super) async fn every_lesson_by_keyboard(environment: &Environment) -> Result<()> {
    take_lessons(environment, Input::Keyboard, "de", |names| sample(names, 4)).await
}

/// Takes the lessons that `choose` returns for the names of all.
async fn take_lessons(
    environment: &Environment,
    input: Input,
    language: &str,
    choose: fn(Vec<&str>) -> Vec<&str>,
) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let site = Site::open_address(environment, "course").await?;
    let (tab, start_page) = (&site.tab, format!("{}?lang={language}#course", site.url));
    tab.set_appearance(Appearance { width: 1280, height: 720, ..Appearance::DESKTOP }).await?;
    tab.open(&start_page).await?;
    wait_for(tab, "[data-entry]").await?;
    ensure_accessible(tab, &axe, "on the start page").await?;
    let names = "[...document.querySelectorAll('[data-entry][href*=scenario]:not(:has(.entry-kind))')]\
         .map(link => link.dataset.entry).join()";
    let (learner, mut failed) = (Learner { tab, input }, Vec::new());
    let names = tab.text(names).await?;
    for (index, name) in choose(names.split(',').collect()).into_iter().enumerate() {
        let picture = environment.screenshots.join(format!("course-{language}-{name}.png"));
        let mut seen = Vec::new();
        let look = async |page: &'static str| {
            if seen.is_empty() {
                // A higher speed shortens the check.
                tab.press_key("+").await?;
                tab.press_key("+").await?;
            }
            if !seen.contains(&page) && (index == 0 || page == "moment") {
                ensure_accessible(tab, &axe, page).await?;
                tab.screenshot(&picture).await?;
            }
            seen.push(page);
            if index == 0 && seen.len() == 3 {
                reload_keeps_the_card(tab).await?;
            }
            let is_unanswered = "document.querySelector('[data-grade=\"not measured\"]') !== null";
            ensure!(tab.value(is_unanswered).await? == false, "answer: {}", tab.text(CARD).await?);
            Ok(())
        };
        if let Err(error) = take_repeat_and_leave(&learner, name, look).await {
            println!("        {name}: failed to {error:#}");
            failed.push(name.to_owned());
            tab.open("about:blank").await?;
            tab.open(&start_page).await?;
        }
    }
    ensure!(failed.is_empty(), "take the lessons {}", failed.join(", "));
    site.end().await
}

/// Reloads the page, and waits until the card has the same content.
pub(super) async fn reload_keeps_the_card(tab: &Tab) -> Result<()> {
    let content = "(document.querySelector('#moment, #lesson-focus')?.textContent ?? '')";
    let before = tab.value(content).await?;
    tab.value("window.isOld = true; setTimeout(() => location.reload())").await?;
    let is_same = format!("!window.isOld && {content} === {before}");
    tab.wait("the reloaded page has the same card", &is_same, CARD, TIMEOUT).await?;
    Ok(())
}

/// Takes the runs of the first track with their tasks, without a server and on real processes, by pointer and by
/// keyboard. Its time is that of the clicks and the runs, and that of reading each card once.
pub(super) async fn first_track(environment: &Environment) -> Result<()> {
    let with = async |input| {
        let site = Site::open_address(environment, "course").await?;
        let progress = tempfile::tempdir().context("make a folder")?;
        let (lab, chromium, tab) = open_start_page(environment, progress.path()).await?;
        tokio::try_join!(
            take_track(&site.tab, input, "simulated"),
            take_track(&tab, input, "real")
        )?;
        site.end().await?;
        chromium.close().await?;
        lab.end().await
    };
    tokio::try_join!(with(Input::Pointer), with(Input::Keyboard)).map(drop)
}

async fn take_track(tab: &Tab, input: Input, lab: &str) -> Result<()> {
    let (learner, began, mut lines) = (Learner { tab, input }, Instant::now(), BTreeSet::new());
    wait_for(tab, "[data-entry]").await?;
    let count = "document.querySelectorAll('.paths > :first-child [data-entry]').length";
    let count = tab.value(count).await?;
    learner.activate("[data-entry]").await?;
    learner.activate(".others [href*=scenario]").await?;
    for _ in 0..length(2, count.as_u64().context("count the lessons")?) {
        wait_for(tab, "[data-question]").await?;
        let read = async |page| {
            lines.extend(tab.text(CARD).await?.lines().map(str::to_owned));
            if page == "task" {
                solve_task(&learner).await?;
            }
            Ok(())
        };
        learner.take_lesson(read).await?;
        learner.activate("#next").await?;
    }
    let words = lines.iter().flat_map(|line| line.split_whitespace()).count();
    let minutes = began.elapsed().as_secs_f64() / 60.0 + words as f64 / WORDS_PER_MINUTE;
    println!("        {lab}, {input:?}: {minutes:.1} minutes, with {words} words read");
    tab.ensure_no_console_errors()
}

/// Takes the lessons of the paths *How it fails* and *How it is recovered* on real processes, with
/// slow motion. Each task is solved with *Show me*.
pub(super) async fn paths(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let progress = tempfile::tempdir().context("make a folder")?;
    let (lab, chromium, tab) = open_start_page(environment, progress.path()).await?;
    tab.allow_slow_motion().await?;
    tab.set_appearance(Appearance::LAPTOP).await?;
    let (learner, course) =
        (Learner { tab: &tab, input: Input::Pointer }, format!("{}/#course", lab.origin));
    let (mut failed, mut slow_steps) = (Vec::new(), 0);
    for title in ["How it fails", "How it is recovered"] {
        let names = format!(
            "[...[...document.querySelectorAll('.paths > *')].find(path => \
             path.querySelector('h2').textContent === '{title}')\
             .querySelectorAll('[data-entry]:not(:has(.entry-kind))')]\
             .map(link => link.dataset.entry).join()"
        );
        wait_for(&tab, "[data-entry]").await?;
        for name in sample(tab.text(&names).await?.split(','), 2) {
            tab.open("about:blank").await?;
            tab.open(&course).await?;
            match take_on_real_processes(&learner, environment, &axe, name).await {
                Ok(count) => {
                    println!("        {name}: {count} steps of slow motion");
                    slow_steps += count;
                }
                Err(error) => {
                    println!("        {name}: failed to {error:#}");
                    failed.push(name.to_owned());
                }
            }
        }
        tab.open(&course).await?;
    }
    ensure!(failed.is_empty(), "take the lessons {}", failed.join(", "));
    ensure!(slow_steps > 0, "see an election in slow motion");
    tab.ensure_no_console_errors()?;
    chromium.close().await?;
    lab.end().await
}

/// Begins and ends on the list of the course. Returns the number of steps of slow motion.
async fn take_on_real_processes(
    learner: &Learner<'_>,
    environment: &Environment,
    axe: &str,
    name: &str,
) -> Result<usize> {
    let (tab, mut seen) = (learner.tab, Vec::new());
    learner.choose_entry(&format!("[data-entry='{name}']")).await?;
    let look = async |page: &'static str| {
        if page == "moment" || page == "slow" && !seen.contains(&page) {
            let picture = format!("path-{name}-{:02}-{page}", seen.len());
            tab.screenshot(&environment.screenshots.join(format!("{picture}.png"))).await?;
            ensure_accessible(tab, axe, &picture).await?;
        }
        seen.push(page);
        if page == "task" {
            solve_task(learner).await?;
        }
        let is_unanswered = "document.querySelector('[data-grade=\"not measured\"]') !== null";
        ensure!(tab.value(is_unanswered).await? == false, "answer: {}", tab.text(CARD).await?);
        Ok(())
    };
    learner.take_lesson(look).await?;
    ensure!(seen.contains(&"moment"), "hold the picture: {seen:?}");
    learner.activate(".course-button").await?;
    wait_for(tab, &format!(".done [data-entry='{name}']")).await?;
    Ok(seen.into_iter().filter(|page| *page == "slow").count())
}

/// Lets the lab solve the open task.
async fn solve_task(learner: &Learner<'_>) -> Result<()> {
    learner.activate("#task[data-solved=false] summary").await?;
    learner.activate("[data-lesson=solution][aria-disabled=false]").await?;
    wait_for(learner.tab, ".lab:not(.replaying) #task[data-solved=true]").await
}

/// Begins and ends on the start page.
async fn take_repeat_and_leave(
    learner: &Learner<'_>,
    name: &str,
    look: impl AsyncFnMut(&'static str) -> Result<()>,
) -> Result<()> {
    let tab = learner.tab;
    learner.choose_entry(&format!("[data-entry='{name}']")).await?;
    learner.take_lesson(look).await?;
    let untranslated = tab.text("[...window.raftlabMissing ?? []].join(' | ')").await?;
    learner.activate("#again").await?;
    wait_for(tab, ".lesson [data-question]").await?;
    learner.activate(".course-button").await?;
    wait_for(tab, &format!(".done [data-entry='{name}']")).await?;
    ensure!(untranslated.is_empty(), "translate: {untranslated}");
    Ok(())
}

/// Starts a lab that keeps its progress in this folder, and opens the address that it prints.
async fn open_start_page(
    environment: &Environment,
    progress: &std::path::Path,
) -> Result<(Lab, Chromium, Tab)> {
    let lab = Lab::start_with_progress(&environment.program, &[], progress).await;
    let mut chromium = Chromium::start(&environment.chromium).await?;
    let tab = chromium.tab().await?;
    tab.set_appearance(Appearance::DESKTOP).await?;
    tab.open(&lab.url).await?;
    Learner { tab: &tab, input: Input::Pointer }.activate(".more [href='#course']").await?;
    let has_course = "document.querySelector('[data-entry]') !== null";
    tab.wait("the start page has the course", has_course, TEXT, TIMEOUT).await?;
    Ok((lab, chromium, tab))
}

/// Checks in each window that these elements are in sight without scrolling, and takes screenshots.
async fn check_sizes(
    tab: &Tab,
    environment: &Environment,
    name: &str,
    selectors: &[&str],
) -> Result<()> {
    for (width, height) in SIZES {
        let mobile = width < 900;
        tab.set_appearance(Appearance { width, height, mobile, ..Appearance::DESKTOP }).await?;
        tab.value("scrollTo(0, 0)").await?;
        for selector in selectors {
            let (what, reason) = (format!("`{selector}` is in sight"), reason_hidden(selector));
            let in_sight = tab.wait(&what, &format!("{reason} === ''"), &reason, TIMEOUT).await;
            in_sight.with_context(|| format!("show `{name}` at {width}x{height}"))?;
        }
        tab.screenshot(&environment.screenshots.join(format!("{name}-{width}.png"))).await?;
    }
    tab.set_appearance(Appearance::DESKTOP).await
}
