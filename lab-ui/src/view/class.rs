//! A class: the teacher's link and answers, a viewer's name, and the histogram of the votes.

use lab_protocol::state::{ClassRequest, ClassSummary, QuestionVotes};
use web_sys::HtmlInputElement;
use yew::prelude::*;

use super::Action;

/// Renders the class: for the teacher its link and answers, for a viewer the field for its name.
pub fn render(class: &ClassSummary, on_action: &Callback<Action>) -> Html {
    if class.is_viewer {
        let oninput = on_action.reform(|event: InputEvent| {
            let field = event.target_dyn_into::<HtmlInputElement>();
            Action::Class(ClassRequest::Name(field.map(|it| it.value()).unwrap_or_default()))
        });
        return html! {
            <>
            <label class="class-name"><span>{"Your name"}</span>
                <input class="field" id="class-name" maxlength="60" autocomplete="name" {oninput}
                    placeholder={class.name.clone()} translate="no" />
            </label>
            <a class="button" id="class-puzzles" href="#puzzles">{"Puzzles"}</a>
            </>
        };
    }
    let copy = |_| _ = super::share::copy_address("class-link", "class-copied");
    html! {
        <details class="class" id="class">
            <summary>{format!("Class: {} connected", class.viewers)}</summary>
            <p class="sub">{"With this link, people can watch and vote, but change nothing."}</p>
            <img src="/api/class/link.svg" alt="The link as a QR code" />
            <input class="field" id="class-link" readonly=true aria-label="Address" value={class.link.clone()} />
            <button type="button" class="button" id="copy-class-link" onclick={copy}>{"Copy address"}</button>
            <p class="sub" id="class-copied" role="status"></p>
            <a class="button" href="/api/class/answers.csv" download="answers.csv">{"Save the answers as CSV"}</a>
        </details>
    }
}

/// Renders the number of votes on a question, and the teacher's button that shows or hides them.
pub fn render_count(class: &ClassSummary, question: usize, on_action: &Callback<Action>) -> Html {
    let voted = class.votes.get(question).map_or(0, |votes| votes.voted);
    let show = !class.are_votes_shown;
    let onclick =
        on_action.reform(move |_: MouseEvent| Action::Class(ClassRequest::ShowVotes(show)));
    html! {
        <p class="votes"><span id="voted">{format!("{voted} of {} have voted", class.viewers.max(voted))}</span>
            if !class.is_viewer {
                <button type="button" class="button" id="show-votes" {onclick}>
                    {if show { "Show the votes" } else { "Hide the votes" }}
                </button>
            }
        </p>
    }
}

/// Renders the bar of one choice, if the votes are shown.
pub fn render_bar(votes: &QuestionVotes, choice: usize) -> Html {
    let Some(count) = votes.by_choice.get(choice) else { return Html::default() };
    html! {
        <span class="bar" data-votes={count.to_string()}>
            <progress value={count.to_string()} max={votes.voted.max(1).to_string()} aria-hidden="true" />
            {format!("Votes: {count}")}
        </span>
    }
}
