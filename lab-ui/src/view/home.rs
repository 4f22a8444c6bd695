//! The start page: a cluster whose leader can be crashed, and a door to each path of the course.
//!
//! With a lab, the cluster is the free lab. Without a server it is [`SimulatedCluster`].

use lab_protocol::state::puzzle::LessonView;
use yew::prelude::*;

use super::board::Ring;
use super::course::{CourseProps, render_top};
use super::elements::after;
use super::play::{self, Film, Ticket};
use crate::feed::has_no_server;
use crate::model::course::{Progress, Track};

/// Time in which a reader takes in one step.
const STEP_MILLIS: i32 = 2_000;

/// Number of the course's tracks that have a door.
const DOORS: usize = 3;

/// Renders the start page around a cluster.
pub fn render_start(CourseProps { course, progress, .. }: &CourseProps, cluster: Html) -> Html {
    let first = course.first_open(progress).map(|entry| {
        let is_new = course.entries().next() == Some(entry);
        let words = if is_new { "Start the first lesson" } else { "Continue" };
        html! { <a class="button strong" href={entry.link()}>{words}</a> }
    });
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
                <div class="hero">
                    <div>
                        <h1><span>{"Break a cluster."}</span><span>{"See why it survives."}</span></h1>
                        <p class="lead">
                            {"These servers keep the same data by the Raft algorithm, as in etcd and Kubernetes. Click the leader."}
                        </p>
                        <div class="beside">{first}<a class="button" href="#lab">{"Free lab"}</a></div>
                        <p class="sub">{members}</p>
                    </div>
                    {cluster}
                </div>
                <nav class="doors">
                    {for course.tracks.iter().take(DOORS).map(|track| render_door(track, progress))}
                </nav>
                <p class="more">
                    <a href="#course">{"All lessons, drills and puzzles"}</a>
                    <a href="#puzzles">{"Puzzles: break Raft"}</a>
                    if has_no_server() {
                        <a href="#twin=pre-vote:off">{"Twins: one setting, two clusters"}</a>
                    }
                    <a href="book/teaching.html">{"Teach a class"}</a>
                    <a href="book/ci.html">{"Run failures in your CI"}</a>
                </p>
            </main>
        </div>
    }
}

/// Renders a link to the first entry of a track that is not finished.
fn render_door(Track { title, about, entries, .. }: &Track, progress: &Progress) -> Html {
    let mut open = entries.iter().filter(|entry| progress.of(&entry.name).is_none());
    let done = entries.len() - open.clone().count();
    let (href, next) = match open.next() {
        Some(entry) => (entry.link(), format!("Next: {}", entry.title)),
        None => ("#course".into(), "All done".into()),
    };
    html! {
        <a class="card" {href}>
            <h2>{title.clone()}</h2>
            <span class="muted">{about.clone()}</span>
            <progress max={entries.len().to_string()} value={done.to_string()} aria-hidden="true" />
            if done > 0 {
                <span class="sub">{format!("{done} of {} done", entries.len())}</span>
            }
            <b>{next}</b>
        </a>
    }
}

/// The scene `track/start.toml`. After the first click its steps follow by themselves.
#[derive(Default)]
pub struct SimulatedCluster {
    scene: LessonView,
    /// Position of the step that is shown, or to which the film leads.
    at: usize,
    film: Film,
}

/// An input of [`SimulatedCluster`].
pub enum SceneInput {
    /// The steps have arrived.
    Loaded(LessonView),
    /// Makes the step's move.
    GoOn,
    /// A frame of the move has ended.
    FrameEnded(Ticket),
    /// Returns to the first step.
    Again,
}

impl Component for SimulatedCluster {
    type Message = SceneInput;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        play::request_lesson("start", &context.link().callback(SceneInput::Loaded));
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, input: SceneInput) -> bool {
        let timers = context.link().callback(SceneInput::FrameEnded);
        let mut has_arrived = false;
        match input {
            SceneInput::Loaded(scene) => self.scene = scene,
            SceneInput::GoOn => {
                self.at += 1;
                let frames = self.scene.steps.get(self.at).map_or(0, |step| step.frames.len());
                self.film.start(frames, &timers);
                has_arrived = !self.film.is_playing();
            }
            SceneInput::FrameEnded(ticket) => has_arrived = self.film.go_on(ticket, &timers),
            SceneInput::Again => self.at = 0,
        }
        if has_arrived && self.at + 1 < self.scene.steps.len() {
            after(STEP_MILLIS, context.link().callback(|()| SceneInput::GoOn));
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Some(step) = self.scene.steps.get(self.at) else {
            let problem = &self.scene.problem;
            let state = if problem.is_empty() { "The members start…" } else { problem };
            return html! { <div class="living"><div class="arena" /><p role="status">{state}</p></div> };
        };
        let told = &self.scene.steps[self.at - usize::from(self.film.is_playing())];
        let no_move = match self.at {
            0 => "Click the leader.",
            _ => "This scene has one crash. In the free lab you can break every member.",
        };
        html! {
            <div class="living">
                <div class={self.film.class()}>
                    <Ring board={self.film.board(&step.frames, &step.board).clone()} {no_move}
                        pointed={step.offer.clone().filter(|_| self.at == 0)}
                        on_move={context.link().callback(|_| SceneInput::GoOn)} />
                </div>
                <p role="status">{told.say.clone()}</p>
                if told.offer.is_none() {
                    <div class="beside">
                        <button type="button" class="button" id="again"
                            onclick={context.link().callback(|_| SceneInput::Again)}>{"Again"}</button>
                    </div>
                }
            </div>
        }
    }
}
