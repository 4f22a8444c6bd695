//! The questions of a lesson before its run, one at a time. A viewer's choice is a vote.

use lab_protocol::state::ClassRequest;
use lab_protocol::{Command, Guess, MemberNo, Prediction, Question, QuestionKind};
use web_sys::HtmlInputElement;
use yew::prelude::*;

use super::{LessonProps, button, card, choice, focus};
use crate::view::{Action, class, marks::explained};

/// The degrees of confidence: percent, and words.
const CONFIDENCES: [(u8, &str); 3] = [(25, "I guess"), (60, "Fairly sure"), (90, "Certain")];

/// The guess of a question that has no answer yet.
const UNANSWERED: Guess = Guess { prediction: Prediction::Skipped, confidence_percent: 0 };

/// The card with one question.
#[component]
pub(super) fn Questions(props: &LessonProps) -> Html {
    let LessonProps { lesson, class, disabled_reason, on_action, .. } = props;
    let count = lesson.brief.questions.len();
    let guesses = use_state(|| vec![UNANSWERED; count]);
    let position = use_state(|| 0_usize);
    let index = *position;
    use_effect_with(index, |_| focus("#lesson-focus"));
    let (Some(question), Some(&guess)) = (lesson.brief.questions.get(index), guesses.get(index))
    else {
        return Html::default();
    };
    let is_viewer = class.as_ref().is_some_and(|class| class.is_viewer);
    let change = {
        let (guesses, on_action) = (guesses.clone(), on_action.clone());
        Callback::from(move |guess: Guess| {
            if let (true, Prediction::Choice(choice)) = (is_viewer, guess.prediction) {
                on_action
                    .emit(Action::Class(ClassRequest::Vote { question: index as u32, choice }));
            }
            let mut all = (*guesses).clone();
            all[index] = guess;
            guesses.set(all);
        })
    };
    let is_teacher = class.is_some() && !is_viewer;
    let go_to = |index: usize| {
        let (position, on_action) = (position.clone(), on_action.clone());
        Callback::from(move |_: MouseEvent| {
            // Each question begins with hidden votes.
            if is_teacher {
                on_action.emit(Action::Class(ClassRequest::ShowVotes(false)));
            }
            position.set(index);
        })
    };
    let run = disabled_reason.is_none().then(|| {
        let command = Command::Predict { guesses: (*guesses).clone() };
        on_action.reform(move |_| Action::SendCommand(command.clone()))
    });
    let (is_last, is_answered) = (index + 1 == count, guess.prediction != Prediction::Skipped);
    let forward = if is_last { run } else { Some(go_to(index + 1)) };
    // A teacher need not answer: the class does.
    let may_go_on = is_answered || class.is_some();
    let body = html! {
        <div id="lesson-focus" tabindex="-1">
            if index == 0 {
                <p class="lesson-hook">{explained(&lesson.brief.hook)}</p>
            }
            <fieldset key={index} data-question={question.id.clone()}>
                <legend class="question">{explained(&question.ask)}</legend>
                {render_field(props, index, question, guess, &change)}
            </fieldset>
            if let Some(class) = class {
                {class::render_count(class, index, on_action)}
            } else if is_answered {
                {render_confidence(guess, &change)}
            }
        </div>
    };
    let buttons = html! {
        <>
            if is_last && is_viewer {
                <p class="sub">{"The teacher starts the run."}</p>
            } else if is_last {
                {button("predict", "Run it", true, forward.clone().filter(|_| may_go_on))}
            } else {
                {button("next", "Next question", true, forward.clone().filter(|_| may_go_on))}
            }
            if index > 0 {
                {button("back", "Back", false, Some(go_to(index - 1)))}
            }
            if !may_go_on {
                {button("skip", "Skip", false, forward)}
            }
        </>
    };
    let title =
        if count == 1 { "Predict".into() } else { format!("Question {} of {count}", index + 1) };
    card(lesson, title, body, buttons)
}

/// Renders the choices of a question, or the field for its number.
fn render_field(
    props: &LessonProps,
    index: usize,
    question: &Question,
    guess: Guess,
    change: &Callback<Guess>,
) -> Html {
    let votes = props.class.as_ref().and_then(|class| class.votes.get(index));
    // After a reload, only the lab knows a viewer's vote.
    let chosen = match (guess.prediction, votes.and_then(|votes| votes.own)) {
        (Prediction::Skipped, Some(own)) => Prediction::Choice(own),
        (prediction, _) => prediction,
    };
    let option = |prediction: Prediction, extra| {
        let onchange = change.reform(move |_| Guess { prediction, ..guess });
        choice(
            &question.id,
            &prediction.words(&question.kind),
            chosen == prediction,
            onchange,
            extra,
        )
    };
    match &question.kind {
        QuestionKind::Choice(choices) => (0..choices.len())
            .map(|at| {
                let bar = votes.map(|votes| class::render_bar(votes, at));
                option(Prediction::Choice(at as u32), bar.unwrap_or_default())
            })
            .collect(),
        QuestionKind::Member => {
            let members = props.members.iter().map(|member| Some(*member)).chain([None]);
            let member = |member: Option<MemberNo>| option(Prediction::Member(member), html! {});
            html! { <div class="options-in-a-row">{for members.map(member)}</div> }
        }
        QuestionKind::Number(unit) => {
            let oninput = change.reform(move |event: InputEvent| {
                let field = event.target_dyn_into::<HtmlInputElement>();
                let number = field.map_or(f64::NAN, |field| field.value_as_number());
                let prediction = match number >= 0.0 {
                    true => Prediction::Thousandths((number * 1_000.0) as i64),
                    false => Prediction::Skipped,
                };
                Guess { prediction, ..guess }
            });
            html! {
                <label class="number">
                    <input type="number" min="0" step="any" class="field" {oninput}
                        data-answer={question.id.clone()} />
                    {unit.clone()}
                </label>
            }
        }
    }
}

fn render_confidence(guess: Guess, change: &Callback<Guess>) -> Html {
    let buttons = CONFIDENCES.map(|(confidence_percent, words)| {
        let onclick = change.reform(move |_: MouseEvent| Guess { confidence_percent, ..guess });
        let is_chosen = guess.confidence_percent == confidence_percent;
        html! { <button type="button" class="segment" {onclick} aria-pressed={is_chosen.to_string()}>{words}</button> }
    });
    html! { <div class="segments confidence" role="group" aria-label="How sure are you?">{for buttons}</div> }
}
