//! The free lab on the start page: its cluster, one sentence, and one move.

use lab_protocol::Command;
use lab_protocol::state::puzzle::NamedMove;
use yew::prelude::*;

use super::board::Ring;
use super::{Action, marks::highlighted};
use crate::model::{Connection, Summary};

/// Renders the cluster. While all members work, a click on the leader crashes it.
pub fn render(summary: &Summary, on_action: &Callback<Action>) -> Html {
    let is_gone = summary.connection == Connection::Lost;
    let is_calm = !summary.has_faults && summary.replay.is_none() && !is_gone;
    let leader = summary.leader.map(|(no, _)| no);
    let crashes_leader =
        |command: &Command| matches!(command, Command::Crash { member } if Some(*member) == leader);
    let crash =
        summary.offers.iter().find(|offer| is_calm && offer.commands.iter().any(crashes_leader));
    let sentence = match (&summary.replay, leader) {
        _ if is_gone => "The lab does not answer. This is the last state that it sent.".to_owned(),
        (Some(replay), _) => replay.sentence.clone(),
        (None, Some(leader)) if is_calm => {
            format!("{leader} leads. It is a real process on this machine, and a click kills it.")
        }
        (None, Some(leader)) if !summary.quorum.lost => {
            format!("The cluster has survived: {leader} leads now.")
        }
        (None, _) if summary.has_faults => summary.headline.text.clone(),
        (None, _) => "The members start…".to_owned(),
    };
    let no_move =
        if is_calm { "Click the leader." } else { "In the free lab you can break every member." };
    html! {
        <div class="living" id="real-cluster">
            <Ring board={summary.board.clone().unwrap_or_default()} pointed={crash.map(|offer| offer.named.clone())} {no_move}
                on_move={on_action.reform(|one: NamedMove| Action::Move(one.id))} />
            <p role="status">{highlighted(&sentence)}</p>
            if summary.has_faults && summary.replay.is_none() && !is_gone {
                <div class="beside">
                    <button type="button" class="button" id="again"
                        onclick={on_action.reform(|_| Action::SendCommand(Command::UndoFaults))}>{"Undo all faults"}</button>
                </div>
            }
        </div>
    }
}
