//! The page of a viewer while the teacher plays a lesson of the first track.
//!
//! The teacher sends only the names of the lesson and the step. This page plays the lesson itself.

use std::rc::Rc;

use lab_protocol::state::ClassSummary;
use lab_protocol::state::puzzle::LessonView;
use yew::prelude::*;

use super::render_question;
use crate::view::board::{Ring, render_lines, render_logs};
use crate::view::{Action, class, marks::highlighted, play};

/// Properties of [`FollowedLesson`].
#[derive(Clone, PartialEq, Properties)]
pub struct FollowedLessonProps {
    /// The class, with the teacher's step.
    pub summary: Rc<ClassSummary>,
    /// Receives the viewer's name and votes.
    pub on_action: Callback<Action>,
}

/// The teacher's step: its text, its question and its picture.
#[component]
pub fn FollowedLesson(FollowedLessonProps { summary, on_action }: &FollowedLessonProps) -> Html {
    let question = summary.track.as_ref().map(|track| &track.question);
    let (name, number) = question.and_then(|it| it.name.split_once('/')).unwrap_or_default();
    let loaded = use_state(|| (String::new(), LessonView::default()));
    use_effect_with(name.to_owned(), {
        let loaded = loaded.setter();
        move |name: &String| {
            let asked = name.clone();
            play::request_lesson(
                name,
                &Callback::from(move |view| loaded.set((asked.clone(), view))),
            );
        }
    });
    let position = number.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
    let step = position.filter(|_| loaded.0 == name).and_then(|at| loaded.1.steps.get(at));
    html! {
        <div class="start puzzle by-hand" data-step={number.to_owned()}>
            <main>
                <div class="mission">
                    <h1>{question.map(|question| question.title.clone())}</h1>
                    <p class="say" aria-live="polite">{step.map(|step| highlighted(&step.say))}</p>
                    {render_question(summary, on_action)}
                    <p class="sub">{"Your page follows the teacher."}</p>
                </div>
                if let Some(step) = step {
                    <div class="table">
                        <div class="scene">
                            <Ring board={step.board.clone()} has_fields=true />
                            <div>{render_lines(&step.board.clients)}</div>
                        </div>
                        {render_logs(&step.board)}
                    </div>
                }
                <div class="others">{class::render(summary, on_action)}</div>
            </main>
        </div>
    }
}
