//! Twins: the buttons that start a second cluster, its ring, and the table of differences.

use yew::prelude::*;

use super::{Action, board::Ring};
use crate::model::twins::Comparison;

/// The text of each button, and its value of `twin` in the address.
const CHOICES: [(&str, &str); 5] = [
    ("No pre-vote", "pre-vote:off"),
    ("No check-quorum", "check-quorum:off"),
    ("Timeout 500 ms", "election-timeout:500"),
    ("Five members", "members:5"),
    ("No twin", ""),
];

/// Renders the buttons that choose the twin.
pub fn render_choices(has_twin: bool, on_action: &Callback<Action>) -> Html {
    let choices = CHOICES.iter().filter(|(_, twin)| has_twin || !twin.is_empty());
    let buttons = choices.map(|&(name, twin)| {
        let onclick = on_action.reform(move |_: MouseEvent| Action::SetTwin(twin));
        html! { <button type="button" class="button" data-twin={twin} {onclick}>{name}</button> }
    });
    html! {
        <details class="more-faults twin-choices" id="twin-choices">
            <summary>{"Twins: compare with another setting"}</summary>
            <p class="sub">{"A second cluster gets the same commands at the same times. Both repeat \
                this run up to the shown moment. Other branches are dropped."}</p>
            <div class="acts">{for buttons}</div>
        </details>
    }
}

/// Renders the names of both clusters, the twin's ring with its quorum `meter`, and the table.
pub fn render(comparison: &Comparison, meter: Html) -> Html {
    let Comparison { names: [first, second], rows, board, ring_label, .. } = comparison;
    let rows = rows.iter().map(|(name, [first, second])| {
        let result = if first == second { "same" } else { "differs" };
        let cells = [first.as_str(), second, result].map(|text| html! { <td>{text}</td> });
        html! { <tr class={result}><th scope="row">{name}</th>{for cells}</tr> }
    });
    let heads = ["Fact", first, second, "Result"].map(|text| html! { <th scope="col">{text}</th> });
    html! {
        <>
            <h2 class="twin-name first">{format!("First cluster, {first}")}</h2>
            <h2 class="twin-name second">{format!("Twin, {second}")}</h2>
            <div class="ring twin">
                {meter}
                <div class="picture"><div class="parts"><Ring board={board.clone()} /></div></div>
                <p class="seen-by-readers" id="twin-ring">{ring_label.clone()}</p>
            </div>
            <section class="differences" aria-label="Differences between the twins" tabindex="0">
                <table id="differences"><thead><tr>{for heads}</tr></thead><tbody>{for rows}</tbody></table>
            </section>
        </>
    }
}
