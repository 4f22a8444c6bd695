//! The lab's scenario: its card, and the links that start it again or lead to the next one.

use lab_protocol::Judgement;
use lab_protocol::state::ScenarioSummary;
use yew::prelude::*;

use crate::{
    feed::{has_no_server, replace_fragment},
    model::{course::Entry, fragment},
};

/// Renders the card of a scenario that is neither a lesson nor a drill.
pub fn render_card(scenario: &ScenarioSummary) -> Html {
    let status = match &scenario.result {
        None => "It runs. Watch what happens.".to_owned(),
        Some(Ok(verdict)) => format!("The run is judged: {}.", verdict.judgement),
        Some(Err(why)) => format!("It stopped without a verdict at {why}."),
    };
    let checks = scenario.result.iter().flatten().flat_map(|verdict| &verdict.checks);
    let rows = checks.map(|check| {
        let (word, class) = match check.judgement {
            Judgement::Valid => ("yes", "holds"),
            Judgement::Unknown => ("unknown", "unknown"),
            Judgement::Invalid => ("no", "fault"),
        };
        html! {
            <div class="row" title={check.because.clone()}>
                <dt>{check.rule.clone()}</dt><dd {class}>{word}</dd>
            </div>
        }
    });
    html! {
        <section class="card drill" aria-label="Scenario">
            <div>
                <p class="drill-id">{"Scenario"}</p>
                <h1>{scenario.title.clone()}</h1>
                <p>{scenario.about.clone()}</p>
                <b role="status" id="scenario-status">{with_code(&status)}</b>
                <dl>{for rows}</dl>
            </div>
        </section>
    }
}

/// Renders the button that starts the scenario again, the link to the next entry of the course, and
/// the shell line that runs a simulated scenario on real processes.
pub fn render_buttons(scenario: &ScenarioSummary, next: Option<&Entry>) -> Html {
    let (class, text) = match (&scenario.result, next) {
        (None | Some(Err(_)), _) => ("button", "Start again"),
        (Some(Ok(_)), Some(_)) => ("button", "Try again"),
        (Some(Ok(_)), None) => ("button strong", "Try again"),
    };
    html! {
        <div class="scenario-acts">
            // With a server, the next page asks.
            if scenario.result.is_none() && has_no_server() {
                <details id="ask-again">
                    <summary>{text}</summary>
                    {render_again(&scenario.name, "button", "End this run, and start again")}
                </details>
            } else {
                {render_again(&scenario.name, class, text)}
            }
            {next.map(|next| render_next(next, "Next"))}
            if has_no_server() {
                <details>
                    <summary>{"On real processes"}</summary>
                    <code class="shell" translate="no">{scenario.real_command.clone()}</code>
                </details>
            }
        </div>
    }
}

/// Renders the button that starts a scenario again.
pub fn render_again(name: &str, class: &'static str, text: &'static str) -> Html {
    let name = name.to_owned();
    let onclick = move |_: MouseEvent| start_again(&name);
    html! { <button type="button" {class} id="again" {onclick}>{text}</button> }
}

/// Renders the link to the next entry of the course.
pub fn render_next(next: &Entry, text: &'static str) -> Html {
    html! { <a class="button strong" id="next" href={next.run_link()} title={next.title.clone()}>{text}</a> }
}

/// Renders a text. Its parts between backticks become code that one click selects.
pub fn with_code(text: &str) -> Html {
    super::marks::in_pieces(text, render_code)
}

fn render_code(text: &str) -> Html {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Html::from(part.to_owned()),
        _ => html! { <code class="shell" translate="no">{part.to_owned()}</code> },
    });
    html! { <span>{for parts}</span> }
}

/// Loads the page again, without the commands and the moment of a shared run.
fn start_again(name: &str) {
    let Some(location) = web_sys::window().map(|window| window.location()) else { return };
    let mut kept = location.hash().unwrap_or_default();
    for shared in ["commands", "at", "trace"] {
        kept = fragment::with(&kept, shared, "");
    }
    replace_fragment(&if has_no_server() { kept } else { fragment::with("", "scenario", name) });
    location.reload().ok(); // Fails only while the window closes.
}
