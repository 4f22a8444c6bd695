//! The start page: a cluster whose leader can be crashed, and three doors.
//!
//! The cluster is the scene `track/start.toml`. After the first click its steps follow by themselves.

use lab_state::puzzle::LessonView;
use yew::prelude::*;

use super::board::{Controls, button, link, render_ring, tag, text, with};
use super::board_action::BoardAction;
use super::course::{CourseProps, render_top};
use super::elements::after;
use super::play::{self, Film, Input};
use crate::feed::has_no_server;
use crate::model::course::{Entry, Progress};

/// Time in which a reader takes in one step.
const STEP_MILLIS: i32 = 2_000;

/// The start page.
#[derive(Default)]
pub struct StartPage {
    scene: LessonView,
    /// Position of the step that is shown, or to which the film leads.
    at: usize,
    film: Film,
}

impl Component for StartPage {
    type Message = Input;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        play::request_lesson("start", context.link().callback(|input| input));
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, input: Input) -> bool {
        let action = match input {
            Input::Answer(_, bytes) => {
                self.scene = play::lesson_in(&bytes);
                return true;
            }
            Input::Do(action) => action,
        };
        let act = context.link().callback(Input::Do);
        let has_arrived = match BoardAction::parse(&action) {
            BoardAction::Move(_) => {
                self.at += 1;
                self.film
                    .start(self.scene.steps.get(self.at).map_or(0, |it| it.frames.len()), &act);
                !self.film.is_playing()
            }
            BoardAction::Frame(ticket) => self.film.go_on(ticket, &act),
            BoardAction::Back(_) => {
                self.at = 0;
                false
            }
            _ => return false,
        };
        if has_arrived && self.at + 1 < self.scene.steps.len() {
            after(STEP_MILLIS, act.reform(|()| "move:".into()));
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let CourseProps { course, progress, .. } = context.props();
        let (mut lessons, mut drills) = (Vec::new(), Vec::new());
        for entry in course.entries() {
            if entry.is_drill { drills.push(entry) } else { lessons.push(entry) }
        }
        // The last track has the recovery drills, and they come first here.
        let last =
            course.tracks.last().map_or(0, |it| it.entries.iter().filter(|it| it.is_drill).count());
        let (others, recoveries) = drills.split_at(drills.len() - last);
        let first_lesson = lessons.first().map(|entry| entry.link()).unwrap_or_default();
        let first = course.first_open(progress).map(|entry| {
            let is_new = lessons.first().is_some_and(|first| first.name == entry.name);
            link(
                "button strong",
                &entry.link(),
                if is_new { "Start the first lesson" } else { "Continue" },
            )
        });
        let track = course.tracks.first().into_iter().flat_map(|track| &track.entries);
        let minutes: u32 = track.map(|entry| entry.minutes).sum();
        let words = vec![
            tag(
                "h1",
                "",
                vec![
                    text("span", "", "Break a cluster."),
                    text("span", "", "See why it survives."),
                ],
            ),
            text(
                "p",
                "lead",
                "These servers keep the same data by the Raft algorithm, as in etcd and Kubernetes. Click the leader.",
            ),
            tag(
                "div",
                "beside",
                vec![first.unwrap_or_default(), link("button", "#lab", "Free lab")],
            ),
            text(
                "p",
                "sub",
                &format!(
                    "{minutes} minutes for the first track. The members run their real code, with simulated time, network and disks."
                ),
            ),
        ];
        let doors = vec![
            render_door(
                "Learn",
                "How Raft works, then how it fails: predict, act, see why.",
                &lessons,
                progress,
            ),
            render_door(
                "Break Raft",
                "Puzzles with one rule off. Can you lose a write?",
                &Vec::from_iter(&course.puzzles),
                progress,
            ),
            render_door(
                "Recover",
                "You are on call, with a terminal and a cluster that is down.",
                &[recoveries, others].concat(),
                progress,
            ),
        ];
        let more = vec![
            link("", "#course", "All lessons, drills and puzzles"),
            link(
                "",
                "#twin=pre-vote:off",
                if has_no_server() { "Twins: one setting, two clusters" } else { "" },
            ),
            link("", "book/teaching.html", "Teach a class"),
            link("", "book/ci.html", "Run failures in your CI"),
        ];
        let main = vec![
            tag("div", "hero", vec![tag("div", "", words), self.render_cluster(&first_lesson)]),
            tag("nav", "doors", doors),
            tag("p", "more", more),
        ];
        let page = tag("div", "", vec![render_top(Html::default()), tag("main", "", main)]);
        play::render_page("start", &context.link().callback(Input::Do), page)
    }
}

impl StartPage {
    fn render_cluster(&self, first_lesson: &str) -> Html {
        let Some(step) = self.scene.steps.get(self.at) else {
            let problem = &self.scene.problem;
            let state = if problem.is_empty() { "The members start…" } else { problem };
            let ring = render_ring(&Default::default(), Controls::default());
            return tag("div", "living", vec![ring, with(text("p", "", state), "role", "status")]);
        };
        let pointed = step.offer.as_ref().filter(|_| self.at == 0);
        let board = self.film.board(&step.frames, &step.board);
        let ring = render_ring(board, Controls { pointed, ..Controls::default() });
        let told = &self.scene.steps[self.at - usize::from(self.film.is_playing())];
        let mut parts = vec![
            tag("div", self.film.class(), vec![ring]),
            with(text("p", "", &told.say), "role", "status"),
        ];
        if told.offer.is_none() {
            let ways = vec![
                link("button strong", first_lesson, "See how it works"),
                button("button", "back:", "Again"),
            ];
            parts.push(tag("div", "beside", ways));
        }
        tag("div", "living", parts)
    }
}

/// Renders a link to the first of these entries that is not finished.
fn render_door(title: &str, about: &str, entries: &[&Entry], progress: &Progress) -> Html {
    let mut open = entries.iter().filter(|entry| progress.of(&entry.name).is_none());
    let done = entries.len() - open.clone().count();
    let (address, next) = match open.next() {
        Some(entry) => (entry.link(), format!("Next: {}", entry.title)),
        None => ("#course".into(), "All done".into()),
    };
    let bar = with(
        with(tag("progress", "", Vec::new()), "max", &entries.len().to_string()),
        "value",
        &done.to_string(),
    );
    let progress_words = match done {
        0 => String::new(),
        _ => format!("{done} of {} done", entries.len()),
    };
    let parts = vec![
        text("h2", "", title),
        text("span", "muted", about),
        with(bar, "aria-hidden", "true"),
        text("span", "sub", &progress_words),
        text("b", "", &next),
    ];
    with(tag("a", "card", parts), "href", &address)
}
