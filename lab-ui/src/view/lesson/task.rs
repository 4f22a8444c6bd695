//! The task of a lesson: its text, the hint, *Show me*, and the lab's judgement.

use lab_protocol::{Command, Judgement, LessonDetail};
use yew::prelude::*;

use super::{LessonProps, button};
use crate::view::{Action, marks::explained};

/// Returns whether the lesson has a task. It begins a moment after the run has ended.
pub(super) fn is_planned(props: &LessonProps) -> bool {
    props
        .details
        .iter()
        .any(|detail| matches!(detail, LessonDetail::Task(_) | LessonDetail::Verbs(_)))
}

pub(super) fn is_solved(props: &LessonProps) -> bool {
    LessonDetail::task(&props.details).is_some_and(|task| task.judgement == Judgement::Valid)
}

/// Says where the moves of the task are.
fn instruction(props: &LessonProps) -> &'static str {
    let first_verb = props.details.iter().find_map(|detail| match detail {
        LessonDetail::Verbs(verbs) => verbs.first().map(String::as_str),
        _ => None,
    });
    match first_verb {
        Some("add") => "Make your move with the button beside the members.",
        Some("cut") => "Make your moves in the picture: click the round button on a link.",
        _ => "Make your moves in the picture: click a member.",
    }
}

pub(super) fn render(props: &LessonProps) -> Html {
    let Some(task) = LessonDetail::task(&props.details) else { return Html::default() };
    let hint = props.details.iter().find_map(|detail| match detail {
        LessonDetail::Hint(text) => Some(explained(text)),
        _ => None,
    });
    let show = props.on_action.reform(|_| Action::SendCommand(Command::Hint));
    let show = props.disabled_reason.is_none().then_some(show);
    let is_open = !is_solved(props);
    html! {
        <div class={classes!("verdict", if is_open { "unknown" } else { "holds" })} id="task"
            data-solved={(!is_open).to_string()}>
            <p><b>{explained(&task.rule)}</b></p>
            <p role="status">{task.because.clone()}</p>
            if is_open && props.name.is_some() {
                <p class="sub">{instruction(props)}</p>
                <details><summary>{"Hint"}</summary>
                    <p>{hint}</p>
                    {button("solution", "Show me", false, show)}
                </details>
            }
        </div>
    }
}
