//! The middle of the page: the picture with its quorum meter, the terminal, and a table for screen
//! readers.

use std::rc::Rc;

use lab_protocol::state::Standing;
use yew::prelude::*;

use super::{
    Action, legend::Legend, picture::Picture, recovery::Recovery, slow_motion, terminal::Terminal,
    twins,
};
use crate::model::{
    Connection, Summary,
    quorum::{Cell, Quorum},
    summary::{Condition, MemberSummary},
    wording,
};

/// Properties of [`Stage`].
#[derive(Clone, PartialEq, Properties)]
pub struct StageProps {
    /// Content of all panels.
    pub summary: Rc<Summary>,
    /// The terminal is open.
    pub terminal: bool,
    /// The picture of a restore is shown instead of the cluster.
    pub recovering: bool,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The middle of the page.
#[component]
pub fn Stage(props: &StageProps) -> Html {
    let StageProps { summary, terminal, recovering, disabled_reason, on_action } = props;
    let class = classes!(
        "stage",
        recovering.then_some("recovering"),
        (summary.twins.is_some() && !recovering).then_some("twins"),
        terminal.then_some("with-terminal"),
        (!summary.recovery.is_empty()).then_some("with-views"),
    );
    html! {
        <main {class} id="stage" data-event-micros={summary.event_micros.to_string()}>
            if summary.connection == Connection::Lost {
                <p class="banner" role="status"><b>{"No connection to the lab."}</b>
                    {" This is the last received state. The page tries again by itself; if the lab was started again, open the link that it printed."}</p>
            }
            if !summary.notice.is_empty() {
                <p class="banner notice" id="notice" role="alert">{super::scenario::with_code(&summary.notice)}
                    <button type="button" class="button"
                        onclick={on_action.reform(|_: MouseEvent| Action::CloseNotice)}>{"Close"}</button></p>
            }
            if !summary.recovery.is_empty() && !summary.is_fogged() {
                {render_view_switch(*recovering, on_action)}
            }
            <div class="ring" id="ring-box">
                if *recovering {
                    <Recovery summary={summary.clone()} disabled_reason={*disabled_reason} on_action={on_action.clone()} />
                } else {
                    <Picture summary={summary.clone()} disabled_reason={*disabled_reason} on_action={on_action.clone()} />
                    <Legend />
                }
                if summary.has_state {
                    <Meter id="quorum" quorum={summary.quorum.clone()} />
                    <p class="seen-by-readers" id="ring">{summary.ring_label.clone()}</p>
                }
                if let Some(at_micros) = summary.moment_micros.filter(|_| summary.replay.is_none()) {
                    {render_past(summary, at_micros, on_action)}
                }
                if !summary.has_state && summary.connection != Connection::NoRun {
                    <p class="empty">{"Waiting for the first data from the lab."}</p>
                } else if summary.is_fogged() && !*recovering {
                    <p class="empty">{crate::model::fog::HIDDEN_TEXT}</p>
                }
            </div>
            if let Some(comparison) = &summary.twins {
                {twins::render(comparison, html! { <Meter id="twin-quorum" quorum={comparison.quorum.clone()} /> })}
            }
            if let Some(replay) = &summary.replay {
                {slow_motion::render_steps(replay, on_action)}
            }
            if *terminal {
                <Terminal lines={summary.terminal.clone()} variables={summary.variables.clone()}
                    recovery={summary.recovery.clone()}
                    disabled_reason={*disabled_reason} on_action={on_action.clone()} />
            }
            <Table members={summary.members.clone()} />
        </main>
    }
}

/// Renders the switch between the cluster and the picture of a restore.
fn render_view_switch(recovering: bool, on_action: &Callback<Action>) -> Html {
    let views = [("Cluster", false), ("Restore", true)].map(|(name, shows)| {
        let onclick = on_action.reform(move |_: MouseEvent| Action::ShowRecovery(shows));
        html! {
            <button type="button" class="segment" key={name} data-view={name} {onclick}
                aria-pressed={(shows == recovering).to_string()}>{name}</button>
        }
    });
    html! {
        <div class="views"><span class="segments" role="group" aria-label="What the stage shows">
            {for views}</span></div>
    }
}

/// Renders the sign that the page shows the past.
fn render_past(summary: &Summary, at_micros: u64, on_action: &Callback<Action>) -> Html {
    let back = on_action.reform(|_: MouseEvent| Action::ShowNow);
    let branch = on_action.reform(|_: MouseEvent| Action::Branch);
    html! {
        <p class="past-sign" id="past"><span>{"The past, at "}<b>{wording::moment(at_micros)}</b></span>
            if summary.branching {
                <span role="status">{"The lab returns …"}</span>
            } else {
                <button type="button" class="button strong" onclick={back}>{"Back to now"}</button>
                if summary.pace.is_some() {
                    <button type="button" class="button" id="branch" onclick={branch} aria-keyshortcuts="G"
                        title="Makes a branch at this moment. The present run is kept.">{"Go on from here"}</button>
                }
            }
        </p>
    }
}

#[derive(Clone, PartialEq, Properties)]
struct MeterProps {
    id: &'static str,
    quorum: Quorum,
}

/// The quorum meter: a cell for each voter, a mark after as many cells as a majority needs, and a
/// square for each learner, which has no vote.
#[component]
fn Meter(props: &MeterProps) -> Html {
    let Quorum { cells, needed, learners, words, lost } = &props.quorum;
    // The cell of a voter is 26 pixels wide, and that of a learner 20.
    let voters_width = cells.len() * 26 + 2;
    let width = voters_width + if *learners > 0 { 8 + learners * 20 } else { 0 };
    let squares = (0..*learners).map(|index| {
        let x = (voters_width + 9 + index * 20).to_string();
        html! { <rect class="cell-learner" {x} y="5" width="13" height="13" /> }
    });
    let rects = cells.iter().enumerate().map(|(index, cell)| {
        let class = match cell {
            Cell::Together => "cell-up",
            Cell::Apart => "cell-apart",
            Cell::Gone => "cell-gone",
        };
        let x = (index * 26 + 1).to_string();
        html! { <rect {class} {x} y="5" width="22" height="13" rx="3" /> }
    });
    // In fog the meter is empty, and no vote is needed.
    let threshold_x = (needed * 26).saturating_sub(1);
    let kept = (!lost).then_some("kept");
    html! {
        <div class="quorum" id={props.id} data-voters={cells.len().to_string()}
            data-needed={needed.to_string()} data-learners={learners.to_string()}>
            <div class="quorum-line"><span>{"Quorum"}</span>
                if !cells.is_empty() {
                    <svg viewBox={format!("0 0 {width} 24")} aria-hidden="true">
                        {for rects}
                        {for squares}
                        <path class={classes!("threshold", kept)} d={format!("M{threshold_x} 0V24")} />
                    </svg>
                }
            </div>
            <p class={lost.then_some("lost")}>{words.clone()}</p>
        </div>
    }
}

#[derive(Clone, PartialEq, Properties)]
struct TableProps {
    members: Rc<Vec<MemberSummary>>,
}

/// The content of the picture as a table, for screen readers.
#[component]
fn Table(props: &TableProps) -> Html {
    let rows = props.members.iter().map(|member| {
        // If the process does not run, the last reported role is not the member's current role.
        let up = member.condition == Condition::Up;
        let role = match member.role {
            _ if member.standing == Standing::Removed => "removed".to_owned(),
            Some((role, _)) if up => wording::role(role).to_owned(),
            Some((role, _)) => format!("was {}", wording::role(role)),
            None => "n/a".to_owned(),
        };
        let term = member.role.map_or_else(|| "n/a".to_owned(), |(_, term)| term.to_string());
        let fact = |wanted: &str| {
            let found = member.rows.iter().find(|(name, _)| *name == wanted);
            found.map_or_else(|| "n/a".to_owned(), |(_, fact)| fact.clone())
        };
        let condition = fact("Process");
        let no = member.no.to_string();
        html! {
            <tr key={member.no.0} data-member={no.clone()} data-role={role.clone()} data-term={term.clone()}>
                <th scope="row">{no}</th><td>{role}</td><td>{term}</td><td>{condition}</td>
                <td>{fact("Its leader")}</td><td>{fact("Log")}</td>
            </tr>
        }
    });
    html! {
        <div class="seen-by-readers"><table id="members">
            <caption>{"The members"}</caption>
            <thead><tr>
                <th scope="col">{"Member"}</th><th scope="col">{"Role"}</th><th scope="col">{"Term"}</th>
                <th scope="col">{"Process"}</th><th scope="col">{"Believes the leader is"}</th>
                <th scope="col">{"Log"}</th>
            </tr></thead>
            <tbody>{for rows}</tbody>
        </table></div>
    }
}
