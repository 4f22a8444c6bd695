//! The scenario of a page without a server: its card, and the button that starts it again.

use lab_protocol::Judgement;
use lab_state::ScenarioSummary;
use yew::prelude::*;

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
                <dt>{check.guards.clone()}</dt><dd {class}>{word}</dd>
            </div>
        }
    });
    html! {
        <section class="card drill" aria-label="The scenario">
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

/// Renders the button that starts the scenario again, and the shell line that runs it on real
/// processes.
pub fn render_buttons(scenario: &ScenarioSummary) -> Html {
    let (class, text) = match scenario.result {
        None | Some(Err(_)) => ("button", "Start again"),
        Some(Ok(_)) => ("button strong", "Try again"),
    };
    html! {
        <div class="scenario-acts">
            <button type="button" {class} id="again" onclick={|_: MouseEvent| start_again()}>{text}</button>
            <details>
                <summary>{"On real processes"}</summary>
                <code class="shell">{scenario.real_command.clone()}</code>
            </details>
        </div>
    }
}

/// Renders a text. Its parts between backticks become code that one click selects.
pub fn with_code(text: &str) -> Html {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Html::from(part.to_owned()),
        _ => html! { <code class="shell">{part.to_owned()}</code> },
    });
    html! { <span>{for parts}</span> }
}

/// Loads the page again, without the commands and the moment of a shared run.
fn start_again() {
    let Some(location) = web_sys::window().map(|window| window.location()) else { return };
    let fragment = location.hash().unwrap_or_default();
    let is_kept =
        |part: &&str| !matches!(part.split('=').next(), Some("commands" | "at" | "trace"));
    let kept: Vec<_> = fragment.trim_start_matches('#').split('&').filter(is_kept).collect();
    // Both fail only while the window closes.
    location.set_hash(&kept.join("&")).and_then(|()| location.reload()).ok();
}
