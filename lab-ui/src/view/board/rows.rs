//! The rows of a picture: the members' logs, the clients' requests, and the effects of a move.

use lab_protocol::state::puzzle::{Board, BoardMember, Piece, PieceLook};
use yew::prelude::*;

use super::classes_of;

/// Renders each member's log as a row, or nothing if all logs are empty.
pub(in crate::view) fn render_logs(board: &Board) -> Html {
    if board.members.iter().all(|member| member.log.is_empty()) {
        return Html::default();
    }
    let entries = |member: &BoardMember| member.log.iter().filter(|one| !is_remark(one)).count();
    let length = board.members.iter().map(entries).max().unwrap_or(0);
    let numbers = (board.hidden_entries as usize + 1..).take(length);
    let row = |member: &BoardMember| {
        html! {
            <li><b>{member.piece.text.clone()}</b>{for member.log.iter().map(render_entry)}</li>
        }
    };
    html! {
        <ul class="slots">
            <li class="places">
                <b>{"Log"}</b>
                {for numbers.map(|number| html! { <span class="slot">{number}</span> })}
            </li>
            {for board.members.iter().map(row)}
        </ul>
    }
}

/// Whether a piece of a log is a remark on the whole log, and no entry.
fn is_remark(piece: &Piece) -> bool {
    piece.look == PieceLook::Muted
}

fn render_entry(entry: &Piece) -> Html {
    if is_remark(entry) {
        return html! { <span class={classes!("remark", format!("is-{}", entry.classes()))}>{entry.text.clone()}</span> };
    }
    html! {
        <span class={classes!("slot", classes_of(entry))}>
            <span>{entry.text.clone()}</span>
            // The first entry of a leader can have its term in its name.
            if !entry.text.ends_with(&format!(" {}", entry.term)) {
                <small>{entry.term}</small>
            }
            <span class="seen-by-readers">{entry.detail.clone()}</span>
        </span>
    }
}

/// Renders requests with their answers, or the effects of a move.
pub(in crate::view) fn render_lines(lines: &[Piece]) -> Html {
    let row = |line: &Piece| {
        html! {
            <li class={line.classes()}>
                if !line.text.is_empty() {
                    <span>{line.text.clone()}</span>
                }
                if !line.detail.is_empty() {
                    <b>{line.detail.clone()}</b>
                }
            </li>
        }
    };
    html! { <ol class="happened">{for lines.iter().map(row)}</ol> }
}
