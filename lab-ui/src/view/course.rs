//! The list of the course: its three paths, and the other lessons, drills and puzzles in folds.

use yew::prelude::*;

use super::{marks::Logo, menu::Menu};
use crate::{
    feed::has_no_server,
    model::course::{Achieved, Course, Entry, Progress, Track},
};

/// Names of the links that start the paths, for the tests in a browser.
const WAYS: [&str; 3] = ["raft", "first", "drill"];

/// Properties of the pages that show the course.
#[derive(Clone, PartialEq, Properties)]
pub struct CourseProps {
    /// The course.
    pub course: Course,
    /// The user's results.
    pub progress: Progress,
    /// Why the run that the address names has not started.
    pub problem: Option<String>,
}

/// The list of the course.
#[component]
pub fn CoursePage(props: &CourseProps) -> Html {
    let CourseProps { course, progress, problem } = props;
    let has_only_drills = |track: &&Track| track.entries.iter().all(|entry| entry.is_drill);
    let (drills, lessons): (Vec<_>, Vec<_>) = course.more().iter().partition(has_only_drills);
    let paths = course.paths().iter().zip(WAYS);
    let members = match has_no_server() {
        true => {
            "The members run their real code in this browser, with simulated time, network and disks."
        }
        false => "From the second path on, the members are real processes on this machine.",
    };
    html! {
        <div class="start">
            {render_top(Html::default())}
            <main>
                if let Some(problem) = problem {
                    <p class="banner" role="alert"><b>{"The run did not start."}</b>{" "}{problem.clone()}</p>
                }
                <h1>{"The course"}</h1>
                <p class="lead">{"Three short paths. If you know Raft, begin with the second."}{" "}{members}</p>
                if course.tracks.is_empty() {
                    <p role="alert">{"The course could not be loaded. Reload the page."}</p>
                }
                <div class="paths">
                    {for paths.map(|(path, way)| render_path(path, way, progress))}
                </div>
                <h2 class="part">{"More"}</h2>
                {render_fold("Lessons", &lessons, progress)}
                {render_fold("Drills", &drills, progress)}
                {render_fold("Puzzles", &Vec::from_iter(&course.chapters), progress)}
                <p class="more">
                    <a href="#lab" data-way="lab">{"Free lab"}</a>
                    if !has_no_server() {
                        <a href="#secured" data-way="secured">{"Secured lab"}</a>
                    }
                    <a href="#rules">{"All rules on one page"}</a>
                    <a href="book/teaching.html">{"For teachers: plans, worksheets and votes in class"}</a>
                    if has_no_server() {
                        <a href="lessons.html" id="all-scenarios">{"All scenarios"}</a>
                    }
                </p>
            </main>
        </div>
    }
}

/// Renders the top bar of a page without a lab.
pub(super) fn render_top(crumb: Html) -> Html {
    html! {
        <header class="top">
            <a class="home" href="#start"><Logo /></a>
            {crumb}
            <span class="space"></span>
            <a class="button book" href="book/">{"Book"}</a>
            <Menu />
        </header>
    }
}

/// Renders a path, with a link to its first entry that is not finished.
fn render_path(path: &Track, way: &'static str, progress: &Progress) -> Html {
    let words = if path.count_done(progress) == 0 { "Start" } else { "Continue" };
    html! {
        <section class="track card">
            <h2>{path.title.clone()}</h2>
            <p class="sub">{path.about.clone()}</p>
            <div class="path-start">
                {render_progress(path, progress)}
                if let Some(next) = path.first_open(progress) {
                    <a class="button strong" data-way={way} href={next.link()}>{words}</a>
                }
            </div>
            {render_entries(path, progress, true)}
        </section>
    }
}

/// Renders tracks that are hidden until the user opens them.
fn render_fold(title: &'static str, tracks: &[&Track], progress: &Progress) -> Html {
    let done: usize = tracks.iter().map(|track| track.count_done(progress)).sum();
    let count: usize = tracks.iter().map(|track| track.entries.len()).sum();
    let render_track = |track: &&Track| {
        html! {
            <section class="track card">
                <h3>{track.title.clone()}</h3>
                <p class="sub">{track.about.clone()}</p>
                {render_progress(track, progress)}
                {render_entries(track, progress, false)}
            </section>
        }
    };
    html! {
        <details class="course-fold">
            <summary>{title}<span class="entry-facts">{format!("{done} of {count} done")}</span></summary>
            <div class="tracks">{for tracks.iter().map(render_track)}</div>
        </details>
    }
}

fn render_progress(track: &Track, progress: &Progress) -> Html {
    let (done, count) = (track.count_done(progress), track.entries.len());
    let summary = match track.minutes() {
        0 => format!("{done} of {count} done"),
        minutes => format!("{done} of {count} done, {minutes} minutes in all"),
    };
    html! {
        <p class="track-progress">
            <progress value={done.to_string()} max={count.to_string()} aria-hidden="true" />
            {summary}
        </p>
    }
}

fn render_entries(track: &Track, progress: &Progress, is_path: bool) -> Html {
    let render = |entry: &Entry| render_entry(entry, progress.of(&entry.name), is_path);
    html! { <ol>{for track.entries.iter().map(render)}</ol> }
}

/// The entries of a path are taken in order, so they show no level.
fn render_entry(entry: &Entry, result: Option<Achieved>, is_in_path: bool) -> Html {
    let Entry { name, title, is_drill, is_puzzle, level, minutes, .. } = entry;
    let facts = match result {
        Some(Achieved { score, .. }) if *is_drill || *is_puzzle => format!("won, {score} points"),
        Some(_) => "done".to_owned(),
        None if is_in_path => format!("{minutes} min"),
        None if *is_puzzle => format!("level {level}"),
        None => format!("level {level}, {minutes} min"),
    };
    html! {
        <li class={result.map(|_| "done")}>
            <a href={entry.link()} data-entry={(!is_puzzle).then(|| name.clone())}>
                <span class="entry-title">{title.clone()}</span>
                if *is_drill {
                    <span class="entry-kind">{"Drill"}</span>
                } else if *is_puzzle && is_in_path {
                    <span class="entry-kind">{"Puzzle"}</span>
                }
                <span class="entry-facts">{facts}</span>
            </a>
        </li>
    }
}
