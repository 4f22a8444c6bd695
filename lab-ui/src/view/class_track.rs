//! A class in the first track: the teacher's connection and votes, and the viewer's card.

mod connection;
mod followed;

use lab_protocol::state::puzzle::LessonView;
use lab_protocol::state::{ClassRequest, ClassSummary, TrackQuestion, TrackVotes};
use yew::prelude::*;

use super::{Action, class};
use connection::ClassConnection;
pub use followed::FollowedLesson;

/// The class of a lesson that is played by hand. It is empty unless the user teaches a class.
#[derive(Default)]
pub(super) struct TrackClass {
    connection: Option<ClassConnection>,
    summary: Option<ClassSummary>,
    /// The question that was last sent on the present connection.
    asked: Option<TrackQuestion>,
}

/// An input of the class in a lesson's page.
pub enum ClassInput {
    /// The lab has sent the class.
    Received(Box<ClassSummary>),
    /// The connection is closed.
    Closed,
    /// The pause after a closed connection has ended.
    Reconnect,
    /// The teacher has used a control of the class.
    Acted(Action),
}

/// Pause before a closed connection is opened again.
const RECONNECT_MILLIS: i32 = 1_000;

impl TrackClass {
    /// Asks the lab whether it has a class.
    pub(super) fn connect(send: &Callback<ClassInput>) -> Self {
        Self { connection: ClassConnection::open(send), ..Self::default() }
    }

    /// Returns whether the user teaches a class.
    pub(super) fn is_taught(&self) -> bool {
        self.summary.is_some()
    }

    pub(super) fn update(&mut self, input: ClassInput, send: &Callback<ClassInput>) {
        match input {
            ClassInput::Received(summary) if summary.is_viewer => self.connection = None,
            ClassInput::Received(summary) => self.summary = Some(*summary),
            ClassInput::Closed => {
                (self.connection, self.asked) = (None, None);
                if let Some(summary) = &mut self.summary {
                    summary.track = None;
                    super::elements::after(
                        RECONNECT_MILLIS,
                        send.reform(|()| ClassInput::Reconnect),
                    );
                }
            }
            ClassInput::Reconnect => self.connection = ClassConnection::open(send),
            ClassInput::Acted(Action::Class(request)) => _ = self.send(request),
            ClassInput::Acted(_) => {}
        }
    }

    /// Lets the viewers see the step at `position`, with its question.
    pub(super) fn follow(
        &mut self,
        name: &str,
        title: &str,
        lesson: &LessonView,
        position: usize,
        is_open: bool,
    ) {
        let Some(step) = lesson.steps.get(position).filter(|_| self.is_taught()) else { return };
        let question = TrackQuestion {
            name: format!("{name}/{}", position + 1),
            title: title.to_owned(),
            ask: step.ask.clone(),
            choices: step.choices.iter().map(|choice| choice.say.clone()).collect(),
            is_open,
        };
        let right = step.choices.iter().position(|one| one.why_not.is_empty()).unwrap_or(0) as u32;
        if self.asked.as_ref() != Some(&question)
            && self.send(ClassRequest::Ask { question: question.clone(), right })
        {
            self.asked = Some(question);
        }
    }

    /// Renders the link and the answers of the class.
    pub(super) fn render_link(&self, send: &Callback<ClassInput>) -> Option<Html> {
        Some(class::render(self.summary.as_ref()?, &send.reform(ClassInput::Acted)))
    }

    /// Renders the number of votes, and the button that shows them.
    pub(super) fn render_count(&self, send: &Callback<ClassInput>) -> Option<Html> {
        Some(render_count(self.summary.as_ref()?, self.votes()?, &send.reform(ClassInput::Acted)))
    }

    /// Renders the bar of one choice, if the votes are shown.
    pub(super) fn render_bar(&self, choice: usize) -> Option<Html> {
        Some(class::render_bar(&self.votes()?.votes, choice))
    }

    /// The votes on this page's question. Another page of the teacher can have asked another one.
    fn votes(&self) -> Option<&TrackVotes> {
        let track = self.summary.as_ref()?.track.as_ref();
        track.filter(|track| Some(&track.question) == self.asked.as_ref())
    }

    /// Returns whether the request was sent.
    fn send(&self, request: ClassRequest) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.send(request))
    }
}

/// Renders the teacher's question for a viewer, if there is one. A click on a choice is a vote.
fn render_question(summary: &ClassSummary, on_action: &Callback<Action>) -> Option<Html> {
    let track = summary.track.as_ref().filter(|track| !track.question.choices.is_empty())?;
    let TrackVotes { question, votes } = track;
    let choices = question.choices.iter().zip(0..).map(|(text, choice)| {
        let vote = ClassRequest::VoteInTrack { name: question.name.clone(), choice };
        let onclick = on_action.reform(move |_: MouseEvent| Action::Class(vote.clone()));
        html! {
            <button type="button" class="button guess" aria-disabled={(!question.is_open).to_string()} {onclick}
                aria-pressed={(votes.own == Some(choice)).to_string()}>
                {text.clone()}
                {class::render_bar(votes, choice as usize)}
            </button>
        }
    });
    Some(html! {
        <section id="class-question" aria-label="The teacher's question">
            <div class="guesses" key={question.name.clone()}>
                <p class="question" role="status">{question.ask.clone()}</p>
                {for choices}
                {render_count(summary, track, on_action)}
                if !question.is_open {
                    <p class="sub">{"The vote has ended."}</p>
                }
            </div>
        </section>
    })
}

fn render_count(summary: &ClassSummary, track: &TrackVotes, on_action: &Callback<Action>) -> Html {
    let votes = vec![track.votes.clone()];
    let are_votes_shown = !track.votes.by_choice.is_empty();
    class::render_count(&ClassSummary { votes, are_votes_shown, ..summary.clone() }, 0, on_action)
}
