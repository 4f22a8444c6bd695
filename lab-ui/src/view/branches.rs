//! The branches of a simulated lab, side by side. A click continues one of them.

use lab_protocol::state::{BranchSummary, ClientFrame};
use yew::prelude::*;

use super::Action;
use crate::model::{branches::BranchList, wording};

/// Renders the branches, and the next command that the lab will repeat. With `fogged`, the state of
/// the cluster is left out.
pub fn render(list: &BranchList, fogged: bool, on_action: &Callback<Action>) -> Html {
    let BranchList { current, all } = list;
    let running = all.iter().find(|branch| branch.number == *current);
    let next = running.and_then(|branch| branch.next.as_ref());
    if all.len() < 2 && next.is_none() {
        return html! {};
    }
    let cards = all.iter().filter(|_| all.len() > 1).map(|branch| {
        let number = branch.number;
        let onclick = on_action
            .reform(move |_: MouseEvent| Action::ChangeBranch(ClientFrame::Switch { number }));
        let lines = lines(branch, fogged).into_iter().map(|line| html! { <span>{line}</span> });
        html! {
            <button type="button" class="button branch" {onclick} data-branch={number.to_string()}
                aria-pressed={(number == *current).to_string()}>{for lines}</button>
        }
    });
    let skip = on_action.reform(|_: MouseEvent| Action::ChangeBranch(ClientFrame::SkipPlanned));
    html! {
        <section class="branches" id="branches" aria-label="Branches">
            {for cards}
            if let Some((at_micros, command)) = next {
                <p class="sub planned">
                    {format!("The earlier commands repeat until you give one. Next: {command} at {}.",
                        wording::moment(*at_micros))}
                    <button type="button" class="button" id="skip-planned" onclick={skip}>{"Skip them"}</button>
                </p>
            }
        </section>
    }
}

/// Returns the lines of a branch's card.
fn lines(branch: &BranchSummary, fogged: bool) -> Vec<String> {
    let (from, until) = (wording::moment(branch.from_micros), wording::moment(branch.until_micros));
    let mut lines = vec![format!("Branch {}", branch.number), format!("{from} to {until}")];
    if !fogged {
        lines.push(match branch.leader {
            Some((leader, term)) => format!("{leader} leads, term {term}"),
            None => "no leader".to_owned(),
        });
        lines.push(format!("{} writes ok", branch.acknowledged));
        if branch.not_acknowledged > 0 {
            lines.push(format!("{} not ok", branch.not_acknowledged));
        }
    }
    lines.push(match branch.commands.is_empty() {
        true => "no command".to_owned(),
        false => branch.commands.join(", "),
    });
    lines
}
