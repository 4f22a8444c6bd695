//! The end of a lesson, one page at a time: each answer with its reason, the explanation, the task, the
//! transfer question, and the ways to go on.

use lab_protocol::state::{ClassRequest, LessonPlace};
use lab_protocol::{Grade, LessonDetail, LessonResult, Prediction, QuestionKind, Transfer};
use yew::prelude::*;

use super::{LessonProps, button, card, choice, focus, task};
use crate::{
    course,
    model::course::Achieved,
    reload,
    view::{Action, class, marks::explained, scenario},
};

/// A page of the card.
#[derive(Clone, Copy, PartialEq)]
enum Page<'a> {
    /// The answer to the question at this position.
    Answer(usize),
    Why,
    Task,
    Transfer(&'a Transfer),
    End,
}

/// The user's answer to the transfer question.
#[derive(Clone, Copy, PartialEq)]
enum TransferAnswer {
    Open(Option<usize>),
    Checked(usize),
}

/// Returns the time whose picture shows an answer.
fn time_of_answer(props: &LessonProps, index: usize) -> Option<u64> {
    props.lesson.review.questions.get(index)?.at_micros
}

/// The card after the run.
#[component]
pub(super) fn Answers(props: &LessonProps) -> Html {
    let LessonProps { lesson, name, next, is_drill, on_action, .. } = props;
    let kept = |name| reload::number(&props.run, name).map(|number| number as usize);
    let position = use_state(|| kept("page").unwrap_or(0));
    let choices = lesson.review.transfer.as_ref().map_or(0, |question| question.choices.len());
    let transfer = use_state(|| {
        kept("transfer")
            .filter(|at| *at < choices)
            .map_or(TransferAnswer::Open(None), TransferAnswer::Checked)
    });
    let (index, is_led) = match props.teachers_place() {
        Some(LessonPlace::Page(page)) => (page as usize, true),
        _ => (*position, false),
    };
    let is_in_drill = *is_drill;
    let lead = props.class.as_ref().filter(|class| !class.is_viewer).map(|_| on_action.clone());
    let (run, act) = (props.run.clone(), on_action.clone());
    let (count, can_show) = (lesson.brief.questions.len(), !is_drill && (name.is_some() || is_led));
    // The cluster has healed meanwhile, so each answer gets the picture of its own moment. For the
    // explanation, the first moment is usually before the change, and the last one after the repair.
    let of_answer = time_of_answer(props, index);
    let middle = lesson.moments.get(lesson.moments.len() / 2).filter(|_| index == count);
    let picture = of_answer.or(middle.map(|moment| moment.at_micros)).filter(|_| can_show);
    use_effect_with(index, move |index| {
        reload::set_number(&run, "page", *index as u64);
        if let Some(at_micros) = picture {
            act.emit(Action::ShowMoment { at_micros, near_micros: 0 });
        }
    });
    // At the end of a drill, its own card has the focus first.
    use_effect_with((index, lead.is_some()), move |(index, _)| {
        if let Some(lead) = lead {
            lead.emit(Action::Class(ClassRequest::Lead(LessonPlace::Page(*index as u32))));
        }
        if *index > 0 || !is_in_drill {
            focus("#lesson-focus");
        }
    });
    let Some(reveal) = &lesson.reveal else { return Html::default() };

    let mut pages: Vec<_> = (0..count).map(Page::Answer).chain([Page::Why]).collect();
    pages.extend(task::is_planned(props).then_some(Page::Task));
    pages.extend(lesson.review.transfer.iter().map(Page::Transfer));
    pages.extend((!is_drill).then_some(Page::End));
    let result = achieved(props, reveal, *transfer);
    let go_to = |index: usize| {
        let (position, on_action) = (position.clone(), on_action.clone());
        let finished = name.clone().filter(|_| pages.get(index) == Some(&Page::End));
        Callback::from(move |_: MouseEvent| {
            finished.iter().for_each(|name| course::save_result(name, result));
            // The user may have looked at the moment of an answer.
            on_action.emit(Action::ShowNow);
            position.set(index);
        })
    };
    let page = pages[index.min(pages.len() - 1)];
    let (title, body) = match page {
        Page::Answer(at) if count == 1 => ("Answer".to_owned(), render_answer(props, reveal, at)),
        Page::Answer(at) => {
            (format!("Answer {} of {count}", at + 1), render_answer(props, reveal, at))
        }
        Page::Why => ("Why".to_owned(), render_why(reveal, &props.details)),
        Page::Task => {
            (if is_led { "The task" } else { "Your turn" }.to_owned(), task::render(props))
        }
        Page::Transfer(question) => {
            ("One more question".to_owned(), render_transfer(props, question, &transfer))
        }
        Page::End => ("Finished".to_owned(), render_end(props)),
    };
    let main = match (page, *transfer) {
        (Page::Transfer(_), TransferAnswer::Open(chosen)) => {
            let (transfer, run, act) = (transfer.clone(), props.run.clone(), on_action.clone());
            let check = |at: usize| {
                Callback::from(move |_| {
                    reload::set_number(&run, "transfer", at as u64);
                    act.emit(Action::Class(ClassRequest::Vote {
                        question: count as u32,
                        choice: at as u32,
                    }));
                    transfer.set(TransferAnswer::Checked(at));
                })
            };
            button("check", "Check", true, chosen.map(check))
        }
        _ if is_led => html! { <p class="sub">{"Your page follows the teacher."}</p> },
        (Page::End, _) => html! {
            <>
                {next.as_ref().map(|next| scenario::render_next(next, next_words(next)))}
                {name.as_ref().map(|name| scenario::render_again(name, "button", "Again"))}
            </>
        },
        (Page::Task, _) if !task::is_solved(props) => {
            button("next", "Skip", false, Some(go_to(index + 1)))
        }
        _ if index + 1 < pages.len() => button("next", "Next", true, Some(go_to(index + 1))),
        _ => Html::default(),
    };
    let back =
        (index > 0 && !is_led).then(|| button("back", "Back", false, Some(go_to(index - 1))));
    let body = html! { <div id="lesson-focus" tabindex="-1">{body}</div> };
    card(lesson, title, body, html! { <>{main}{back}</> })
}

/// Returns this user's prediction and its grade. The journal has only those of the teacher.
fn own_answer(props: &LessonProps, reveal: &LessonResult, index: usize) -> (Prediction, Grade) {
    let answer = &reveal.answers[index];
    let Some(class) = props.class.as_ref().filter(|class| class.is_viewer) else {
        return (answer.guess.prediction, answer.grade);
    };
    match (class.votes.get(index).and_then(|votes| votes.own).map(Prediction::Choice), answer.was) {
        (None, _) => (Prediction::Skipped, Grade::Skipped),
        (Some(own), None) => (own, Grade::Unknown),
        (Some(own), Some(was)) => (own, if own == was { Grade::Right } else { Grade::Wrong }),
    }
}

/// Counts the right answers. A question that the run does not answer is left out.
fn achieved(props: &LessonProps, reveal: &LessonResult, transfer: TransferAnswer) -> Achieved {
    let measured = (0..reveal.answers.len()).filter(|index| reveal.answers[*index].was.is_some());
    let predictions = measured.map(|index| own_answer(props, reveal, index).1 == Grade::Right);
    let last = props.lesson.review.transfer.iter().map(
        |question| matches!(transfer, TransferAnswer::Checked(at) if question.choices[at].right),
    );
    predictions.chain(last).fold(Achieved { score: 0, of: 0 }, |sum, is_right| Achieved {
        score: sum.score + u32::from(is_right),
        of: sum.of + 1,
    })
}

fn render_answer(props: &LessonProps, reveal: &LessonResult, index: usize) -> Html {
    let LessonProps { lesson, class, on_action, .. } = props;
    let (answer, review) = (&reveal.answers[index], lesson.review.questions.get(index));
    let Some(question) = lesson.brief.questions.get(index) else { return Html::default() };
    let (own, grade) = own_answer(props, reveal, index);
    let entry = |label, class, prediction: Prediction| {
        let reason = match (prediction, review) {
            (Prediction::Choice(at), Some(review)) => review.reasons.get(at as usize),
            _ => None,
        };
        render_verdict(label, class, &prediction.words(&question.kind), reason.map_or("", |it| it))
    };
    let was = answer.was.map(|was| entry("What happened", "holds", was));
    let (word, entries) = match grade {
        Grade::Right if answer.was == Some(own) => ("right", entry("You were right", "holds", own)),
        Grade::Right => ("right", html! { <>{entry("You were right", "holds", own)}{was}</> }),
        Grade::Wrong | Grade::Close => {
            ("wrong", html! { <>{entry("Your answer was not right", "fault", own)}{was}</> })
        }
        Grade::Skipped => ("skipped", was.unwrap_or_default()),
        Grade::Unknown => {
            ("not measured", entry("This run does not show whether you were right", "unknown", own))
        }
    };
    let show = time_of_answer(props, index).map(|at_micros| {
        on_action.reform(move |_| Action::ShowMoment { at_micros, near_micros: 0 })
    });
    let votes = class.as_ref().and_then(|class| class.votes.get(index));
    html! {
        <div data-revealed={question.id.clone()} data-grade={word}>
            <h2 class="question">{explained(&question.ask)}</h2>
            if class.is_none() && own != Prediction::Skipped && answer.guess.confidence_percent > 0 {
                <p class="sub confidence-given">{confidence_in_words(answer.guess.confidence_percent)}</p>
            }
            {entries}
            <p class="measured">
                if answer.because.contains(|letter: char| letter.is_ascii_digit()) || answer.was.is_none() {
                    <b>{"Measured for this question"}</b><span>{explained(&answer.because)}</span>
                }
                {show.map(|show| button("show", "Show the moment", false, Some(show)))}
            </p>
            if let (Some(class), Some(votes), QuestionKind::Choice(choices)) = (class, votes, &question.kind) {
                {class::render_count(class, index, on_action)}
                {for choices.iter().zip(&votes.by_choice).enumerate().map(|(at, (text, _))| html! {
                    <p class="sub"><b>{text.clone()}</b>{class::render_bar(votes, at)}
                        {review.and_then(|review| review.reasons.get(at)).map(|why| explained(why))}</p>
                })}
            }
        </div>
    }
}

/// Says how sure the user was before the run. Old recordings have any percentage.
fn confidence_in_words(percent: u8) -> &'static str {
    match percent {
        ..=40 => "You said that you guess.",
        41..=75 => "You said that you are fairly sure.",
        76.. => "You said that you are certain.",
    }
}

/// Renders a choice with a label and its reason.
fn render_verdict(label: &'static str, class: &'static str, choice: &str, reason: &str) -> Html {
    html! {
        <div class={classes!("verdict", class)}>
            <p class="verdict-label">{label}</p>
            <p><b>{choice.to_owned()}</b></p>
            <p>{explained(reason)}</p>
        </div>
    }
}

fn render_why(reveal: &LessonResult, details: &[LessonDetail]) -> Html {
    let section = |heading: &'static str, text: &str| {
        html! { <><h2 class="heading">{heading}</h2><p>{explained(text)}</p></> }
    };
    let details = details.iter().filter_map(|detail| match detail {
        LessonDetail::InFact(text) => Some(section("In fact", text)),
        LessonDetail::OnEtcd(text) => Some(section("On real etcd", text)),
        _ => None,
    });
    html! {
        <>
            <p class="lesson-text" id="explanation">{explained(&reveal.explain)}</p>
            {section("Many believe", &reveal.misconception)}
            {for details}
        </>
    }
}

fn render_transfer(
    props: &LessonProps,
    question: &Transfer,
    answer: &UseStateHandle<TransferAnswer>,
) -> Html {
    let index = props.lesson.brief.questions.len();
    let votes = props.class.as_ref().and_then(|class| class.votes.get(index));
    let bar = |at| votes.map(|votes| class::render_bar(votes, at)).unwrap_or_default();
    let is_open = matches!(**answer, TransferAnswer::Open(_));
    let has_reasons = !is_open && votes.is_some_and(|votes| !votes.by_choice.is_empty());
    let option = |(at, option): (usize, &lab_protocol::TransferChoice)| {
        let (is_chosen, answer) = (**answer == TransferAnswer::Open(Some(at)), answer.clone());
        let onchange = Callback::from(move |_| answer.set(TransferAnswer::Open(Some(at))));
        choice("transfer", &option.say, is_chosen, onchange, bar(at))
    };
    let verdicts = |own: usize| {
        let (own, right) = (&question.choices[own], question.choices.iter().find(|it| it.right));
        match right.filter(|_| !own.right) {
            None => render_verdict("Right", "holds", &own.say, &own.why),
            Some(right) => html! {
                <>
                    {render_verdict("Not right", "fault", &own.say, &own.why)}
                    {render_verdict("The right answer", "holds", &right.say, &right.why)}
                </>
            },
        }
    };
    html! {
        <fieldset data-question="transfer">
            <legend class="question">{explained(&question.ask)}</legend>
            if is_open {
                {for question.choices.iter().enumerate().map(option)}
            }
            <div role="status">
                if let TransferAnswer::Checked(own) = **answer {
                    {verdicts(own)}
                }
            </div>
            {props.class.as_ref().map(|class| class::render_count(class, index, &props.on_action))}
            {for question.choices.iter().enumerate().filter(|_| has_reasons).map(|(at, it)| html! {
                <p class="sub"><b>{it.say.clone()}</b>{bar(at)}{explained(&it.why)}</p>
            })}
        </fieldset>
    }
}

fn render_end(props: &LessonProps) -> Html {
    let experiment = props.lesson.review.experiment.as_ref().filter(|_| props.name.is_some());
    html! {
        <div id="lesson-end">
            <h2 class="question">{"The lesson is finished."}</h2>
            if let Some(experiment) = experiment {
                <h3 class="heading">{"Try it yourself, with the buttons below"}</h3>
                <p>{explained(experiment)}</p>
            }
            if let Some(next) = &props.next {
                <h3 class="heading">{"Next in the course"}</h3>
                <p>{next.title.clone()}</p>
            }
        </div>
    }
}

/// Returns the words of the link to the next entry of the course.
fn next_words(next: &crate::model::course::Entry) -> &'static str {
    match (next.is_drill, next.is_puzzle) {
        (true, _) => "Next: a drill",
        (_, true) => "Next puzzle",
        _ => "Next lesson",
    }
}
