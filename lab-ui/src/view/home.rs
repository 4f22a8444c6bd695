//! The start page: a living cluster, and three doors.
//!
//! The cluster is the free lab of the server, or a simulated one that gets a write each second.

use std::cell::RefCell;
use std::rc::Rc;

use lab_protocol::{Call, Command, MemberNo, WorkloadSpec};
use lab_state::puzzle::{Board, NamedMove};
use yew::prelude::*;

use super::board::{link, render_ring, tag, text, with};
use super::course::{CourseProps, render_top};
use super::elements::{after, clicked};
use crate::feed::{Feed, has_no_server};
use crate::model::course::{Entry, Progress};
use crate::model::{Store, living};

const TICK_MILLIS: i32 = 100;
const TICKS_PER_WRITE: u32 = 12;
/// Time after which a crashed member starts again.
const DOWN_MILLIS: u64 = 6_000;

/// The start page.
pub struct StartPage {
    store: Rc<RefCell<Store>>,
    feed: Feed,
    ticks: u32,
    board: Board,
}

impl Component for StartPage {
    /// The action of a click, or `None` for a tick.
    type Message = Option<String>;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        let store = Rc::default();
        context.link().send_message(None);
        Self {
            feed: Feed::start(Rc::clone(&store), Rc::new(|| ())),
            store,
            ticks: 0,
            board: Board::default(),
        }
    }

    fn update(&mut self, context: &Context<Self>, click: Option<String>) -> bool {
        if let Some(action) = click {
            if let Some(Ok(number)) = action.strip_prefix("open:m").map(str::parse) {
                let command = Box::new(Command::Crash { member: MemberNo(number) });
                self.feed.send_command(Command::For { millis: DOWN_MILLIS, command });
            }
            return false;
        }
        after(TICK_MILLIS, context.link().callback(|()| None));
        let store = self.store.borrow();
        let Some(state) = &store.state else { return false };
        if has_no_server() && state.workload.as_ref().is_some_and(|it| !it.is_idle()) {
            self.feed.send_command(Command::SetWorkload { spec: WorkloadSpec::idle() });
        } else if let Some(leader) = state.leader() {
            if has_no_server() && self.ticks.is_multiple_of(TICKS_PER_WRITE) {
                let value = (self.ticks / TICKS_PER_WRITE + 1).to_string();
                self.feed
                    .send_command(Command::invoke(leader, Call::Put { key: "x".into(), value }));
            }
            self.ticks += 1;
        }
        self.board = living::board(state);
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
        let first = course.first_open(progress).map(|entry| {
            let is_new = lessons.first().is_some_and(|first| first.name == entry.name);
            link(
                "button strong",
                &entry.link(),
                if is_new { "Start the first lesson" } else { "Continue" },
            )
        });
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
                "These servers keep the same data by the Raft algorithm, as in etcd and Kubernetes. They are running now. Click the leader.",
            ),
            tag(
                "div",
                "beside",
                vec![first.unwrap_or_default(), link("button", "#lab", "Free lab")],
            ),
            text(
                "p",
                "sub",
                match has_no_server() {
                    true => {
                        "The members run their real code in this browser, with simulated time, network and disks."
                    }
                    false => {
                        "The members are real processes on this machine, each with its own disk."
                    }
                },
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
            link("", "book/scenarios.html", "Run failures in your CI"),
        ];
        let main = vec![
            tag("div", "hero", vec![tag("div", "", words), self.render_cluster()]),
            tag("nav", "doors", doors),
            tag("p", "more", more),
        ];
        let onclick =
            context.link().callback(|event: MouseEvent| Some(clicked(&event).unwrap_or_default()));
        html! { <div class="start" {onclick}>{render_top(Html::default())}{tag("main", "", main)}</div> }
    }
}

impl StartPage {
    fn render_cluster(&self) -> Html {
        let mut offers = Vec::new();
        for member in &self.board.members {
            offers.push(NamedMove { place: member.piece.place.clone(), ..NamedMove::default() });
        }
        let (look, state) = self
            .board
            .story
            .first()
            .map_or(("", "The members start…"), |it| (&it.look, &it.text));
        tag(
            "div",
            "living",
            vec![
                render_ring(&self.board, &offers, ""),
                with(text("p", look, state), "role", "status"),
            ],
        )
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
    let parts = vec![
        text("h2", "", title),
        text("span", "muted", about),
        with(bar, "aria-hidden", "true"),
        text("span", "sub", &format!("{done} of {} done", entries.len())),
        text("b", "", &next),
    ];
    with(tag("a", "card", parts), "href", &address)
}
