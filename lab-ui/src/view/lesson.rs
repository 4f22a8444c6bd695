//! The card of a lesson. It shows one thing at a time:
//!
//! ```text
//!  question, question … ─► the run, held at each moment ─► answer, answer … ─► why ─► task ─► transfer ─► end
//! ```

mod answers;
mod questions;
mod task;

use std::rc::Rc;

use lab_protocol::state::{ClassSummary, LessonPlace, LessonState};
use lab_protocol::{LessonDetail, MemberNo, THE_END};
use yew::prelude::*;

use self::{answers::Answers, questions::Questions};
use super::{Action, elements::focus, marks::explained, terminal::render_line};
use crate::model::{TourSummary, course::Entry};

/// Properties of [`Lesson`].
#[derive(Clone, PartialEq, Properties)]
pub struct LessonProps {
    /// The lesson.
    pub lesson: Rc<LessonState>,
    /// Name of the run.
    pub run: String,
    /// Its optional parts.
    pub details: Rc<Vec<LessonDetail>>,
    /// The user's position in its run.
    pub tour: TourSummary,
    /// Name of its scenario, if this user can start it again.
    pub name: Option<String>,
    /// The next entry of the course.
    pub next: Option<Entry>,
    /// The class, if the lab was opened to one.
    pub class: Option<Rc<ClassSummary>>,
    /// The run is a drill, which has its own card.
    pub is_drill: bool,
    /// Members that can be an answer.
    pub members: Vec<MemberNo>,
    /// Why predictions are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

impl LessonProps {
    /// Returns the teacher's place, if this user is a viewer of a lesson.
    fn teachers_place(&self) -> Option<LessonPlace> {
        let class = self.class.as_ref().filter(|class| class.is_viewer && !self.is_drill);
        class.map(|class| class.place)
    }
}

/// The card.
#[component]
pub fn Lesson(props: &LessonProps) -> Html {
    let may_see_answers = matches!(props.teachers_place(), None | Some(LessonPlace::Page(_)));
    match (&props.lesson.guesses, props.tour.has_ended && may_see_answers) {
        (None, _) => html! { <Questions ..props.clone() /> },
        (Some(_), false) if props.is_drill => Html::default(),
        (Some(_), false) => html! { <Watch ..props.clone() /> },
        (Some(_), true) => html! { <Answers ..props.clone() /> },
    }
}

/// The card while the run is shown.
#[component]
fn Watch(props: &LessonProps) -> Html {
    let LessonProps { lesson, tour, on_action, .. } = props;
    use_effect_with((), |()| focus("[data-lesson='go-on']"));
    let act = |action: Action| on_action.reform(move |_| action.clone());
    let back = tour.back_micros.filter(|_| tour.is_paused);
    let back = back.map(|at_micros| act(Action::ShowMoment { at_micros, near_micros: 0 }));
    let text = html! {
        <div role="status">
            if let Some(held) = &tour.held {
                {for held.text.lines().map(|line| html! { <p class="lesson-text" id="moment">{explained(line)}</p> })}
            } else if tour.step == THE_END {
                <p class="lesson-text">{"The lab undoes all faults and checks the run."}</p>
            } else {
                <p class="lesson-text">{explained(&tour.step)}</p>
            }
        </div>
    };
    let body = html! {
        <>
            {text}
            if !tour.lines.is_empty() {
                <section class="terminal lesson-lines" id="lesson-lines" tabindex="0"
                    aria-label="The operator's commands and their answers">
                    {for tour.lines.iter().map(render_line)}
                </section>
            }
        </>
    };
    let buttons = html! {
        if props.teachers_place().is_some() {
            <p class="sub">{"Your page follows the teacher."}</p>
        } else {
            {button("go-on", "Go on", true, tour.is_paused.then(|| act(Action::GoOn)))}
            {button("back", "Back", false, back)}
            if lesson.reveal.is_some() {
                {button("answers", "Skip to the answers", false, Some(act(Action::SkipMoments)))}
            }
        }
    };
    let certain = props.details.iter().find_map(|detail| match detail {
        LessonDetail::Moments(count) => Some(lesson.moments.len().max(*count as usize)),
        _ => None,
    });
    let position = tour.held.as_ref().zip(certain).map(|(held, count)| {
        let number = lesson.moments.iter().filter(|it| it.at_micros <= held.at_micros).count();
        format!("Moment {number} of {count}")
    });
    card(lesson, position.unwrap_or_else(|| "Watch".to_owned()), body, buttons)
}

/// Renders the frame of the card. Its buttons stay in sight while its body scrolls.
fn card(lesson: &LessonState, position: String, body: Html, buttons: Html) -> Html {
    html! {
        <section class="card lesson" aria-label="The lesson">
            <p class="lesson-position"><b>{lesson.brief.title.clone()}</b><span>{position}</span></p>
            {body}
            <div class="lesson-acts">{buttons}</div>
        </section>
    }
}

/// Renders a button of the card. Without a callback it is disabled, but keeps the focus.
fn button(
    name: &'static str,
    text: &'static str,
    is_main: bool,
    onclick: Option<Callback<MouseEvent>>,
) -> Html {
    html! {
        <button type="button" class={classes!("button", is_main.then_some("strong"))} data-lesson={name}
            aria-disabled={onclick.is_none().to_string()} onclick={onclick.unwrap_or_default()}>{text}</button>
    }
}

/// Renders a choice as a large radio button. `extra` stands under its text.
fn choice(group: &str, text: &str, checked: bool, onchange: Callback<Event>, extra: Html) -> Html {
    html! {
        <label class="option">
            <input type="radio" name={group.to_owned()} {onchange} {checked} data-answer={text.to_owned()} />
            <span>{text.to_owned()}</span>
            {extra}
        </label>
    }
}
