//! The list of everything: ways to begin, all tracks of the course, and the puzzles.

use yew::prelude::*;

use super::{marks::Logo, menu::Menu};
use crate::{
    feed::has_no_server,
    model::course::{Achieved, Course, Entry, Progress, Track},
};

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

/// The list of everything.
#[component]
pub fn CoursePage(props: &CourseProps) -> Html {
    let CourseProps { course, progress, problem } = props;
    let (first, open) = (course.entries().next(), course.first_open(progress));
    let started = open.filter(|open| Some(*open) != first);
    let failure = course.tracks.get(1).and_then(|track| track.entries.first());
    // The last track has the recovery drills.
    let drills =
        || course.tracks.last().into_iter().flat_map(|it| &it.entries).filter(|it| it.is_drill);
    let drill = drills().find(|it| progress.of(&it.name).is_none()).or(drills().next());
    let members = match has_no_server() {
        true => {
            "The members run their real code in this browser, with simulated time, network and disks."
        }
        false => "The members are real processes on this machine, each with its own disk.",
    };
    html! {
        <div class="start">
            {render_top(Html::default())}
            <main>
                if let Some(problem) = problem {
                    <p class="banner" role="alert"><b>{"The run did not start."}</b>{" "}{problem.clone()}</p>
                }
                <h1>{"All lessons, drills and puzzles"}</h1>
                <p class="lead">{"Predict what a failure will do. Then watch it happen, and compare."}{" "}{members}</p>
                <nav class="ways" aria-label="Ways to begin">
                    {started.map(|entry| render_way("continue", &entry.link(), "Continue", &entry.title))}
                    {first.map(|entry| render_way("raft", &entry.link(), "See it work", "New to Raft? Follow one key through a cluster."))}
                    {failure.map(|entry| render_way("first", &entry.link(), "See it fail", "Kill a leader while clients write. Two minutes."))}
                    {drill.map(|entry| render_way("drill", &entry.link(), "Practise a recovery", &entry.title))}
                    {render_way("lab", "#lab", "Free lab", "Break whatever you like.")}
                    if !has_no_server() {
                        {render_way("secured", "#secured", "Secured lab", "A free lab with TLS and users.")}
                    }
                </nav>
                if course.tracks.is_empty() {
                    <p role="alert">{"The course could not be loaded. Reload the page."}</p>
                }
                <div class="tracks">
                    {for course.tracks.iter().map(|track| render_track(track, progress))}
                </div>
                <h2 class="part">{"Break Raft"}</h2>
                <div class="tracks">
                    {for course.chapters.iter().map(|chapter| render_track(chapter, progress))}
                </div>
                <p class="more">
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

/// Renders one of the large links at the top.
fn render_way(id: &'static str, link: &str, title: &'static str, text: &str) -> Html {
    html! {
        <a class="card" data-way={id} href={link.to_owned()}>
            <b>{title}</b><span>{text.to_owned()}</span>
        </a>
    }
}

fn render_track(track: &Track, progress: &Progress) -> Html {
    let Track { title, about, entries } = track;
    let done = entries.iter().filter(|entry| progress.of(&entry.name).is_some()).count();
    let minutes: u32 = entries.iter().map(|entry| entry.minutes).sum();
    let summary = match minutes {
        0 => format!("{done} of {} done", entries.len()),
        _ => format!("{done} of {} done, {minutes} minutes in all", entries.len()),
    };
    html! {
        <section class="track card">
            <h2>{title.clone()}</h2>
            <p class="sub">{about.clone()}</p>
            <p class="track-progress">
                <progress value={done.to_string()} max={entries.len().to_string()} aria-hidden="true" />
                {summary}
            </p>
            <ol>{for entries.iter().map(|entry| render_entry(entry, progress.of(&entry.name)))}</ol>
        </section>
    }
}

fn render_entry(entry: &Entry, result: Option<Achieved>) -> Html {
    let Entry { name, title, is_drill, is_puzzle, level, minutes, .. } = entry;
    let facts = match result {
        Some(Achieved { score, .. }) if *is_drill || *is_puzzle => format!("won, {score} points"),
        Some(_) => "done".to_owned(),
        None if *is_puzzle => format!("level {level}"),
        None => format!("level {level}, {minutes} min"),
    };
    html! {
        <li class={result.map(|_| "done")}>
            <a href={entry.link()} data-entry={(!is_puzzle).then(|| name.clone())}>
                <span class="entry-title">{title.clone()}</span>
                if *is_drill {
                    <span class="entry-kind">{"Drill"}</span>
                }
                <span class="entry-facts">{facts}</span>
            </a>
        </li>
    }
}
