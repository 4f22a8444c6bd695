//! The table of links between members. Each button cuts or heals one direction.

use std::rc::Rc;

use lab_protocol::{Link, LinkCondition, MemberNo};
use yew::prelude::*;

use super::Action;
use crate::model::summary::LinkSummary;

/// Properties of [`Links`].
#[derive(Clone, PartialEq, Properties)]
pub struct LinksProps {
    /// The members.
    pub members: Vec<MemberNo>,
    /// The links.
    pub links: Rc<Vec<LinkSummary>>,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The table: a row for each sender, a column for each receiver.
#[component]
pub fn Links(props: &LinksProps) -> Html {
    let LinksProps { members, links, disabled_reason, on_action } = props;
    // The table leaves out removed members, so the totals do too.
    let is_shown = |known: &&LinkSummary| {
        members.contains(&known.link.from) && members.contains(&known.link.to)
    };
    let links: Vec<_> = links.iter().filter(is_shown).copied().collect();
    let count = |wanted: fn(&LinkCondition) -> bool| {
        links.iter().filter(|link| wanted(&link.condition)).count()
    };
    let cut = count(|condition| *condition == LinkCondition::Cut);
    let disturbed =
        count(|condition| !matches!(condition, LinkCondition::Open | LinkCondition::Cut));
    let totals = match (cut, disturbed) {
        (0, 0) => html! { {format!("all {} open", links.len())} },
        (cut, 0) => html! { <b>{format!("{cut} of {} cut", links.len())}</b> },
        (0, disturbed) => html! { <b>{format!("{disturbed} of {} disturbed", links.len())}</b> },
        (cut, disturbed) => html! { <b>{format!("{cut} cut, {disturbed} disturbed")}</b> },
    };
    // The cells of a large table are small, so they leave out the word "open".
    let small_cells = members.len() > 6;
    let rows = members.iter().map(|&from| {
        let cells = members.iter().map(|&to| {
            let found = links.iter().find(|known| known.link == Link { from, to });
            html! { <td key={to.0}>{found.map_or_else(no_link, |link| cell(link, small_cells, *disabled_reason, on_action))}</td> }
        });
        html! { <tr key={from.0}><th scope="row">{from.to_string()}</th>{for cells}</tr> }
    });
    html! {
        <details class="links">
            <summary>{"Links: "}{totals}</summary>
            <table class="matrix">
                <caption class="seen-by-readers">
                    {"Links from the member of the row to the member of the column"}
                </caption>
                <thead><tr>
                    <th scope="col">{if small_cells { "" } else { "from, to" }}</th>
                    {for members.iter().map(|no| html! { <th scope="col" key={no.0}>{no.to_string()}</th> })}
                </tr></thead>
                <tbody>{for rows}</tbody>
            </table>
        </details>
    }
}

/// The cell of a member and itself.
fn no_link() -> Html {
    html! { <span aria-hidden="true">{"·"}</span> }
}

fn cell(
    known: &LinkSummary,
    small_cells: bool,
    disabled_reason: Option<&'static str>,
    act: &Callback<Action>,
) -> Html {
    let link = known.link;
    let (class, word, hint) = match known.condition {
        LinkCondition::Open => ("", "open", "press to cut it"),
        LinkCondition::Cut => ("cut", "cut", "press to heal it"),
        LinkCondition::Delayed { .. } => ("slow", "slow", "press to heal it"),
        LinkCondition::Held => ("slow", "held", "press to heal it"),
        LinkCondition::Refused => ("cut", "shut", "press to heal it"),
        LinkCondition::Throttled { .. } => ("slow", "thin", "press to heal it"),
        LinkCondition::HalfOpen => ("slow", "half", "press to heal it"),
        LinkCondition::Mangled { .. } => ("slow", "lossy", "press to heal it"),
    };
    let shown = if small_cells && word == "open" { "" } else { word };
    let onclick = act.reform(move |_: MouseEvent| Action::Toggle(link));
    let label = format!("{} to {}: {word}, {hint}", link.from, link.to);
    html! {
        <button type="button" {class} {onclick} disabled={disabled_reason.is_some()}
            aria-label={label} data-link={link.to_string()}
            title={format!("{} sent, {} lost", known.sent, known.lost)}>{shown}</button>
    }
}
