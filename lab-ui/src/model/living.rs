//! The cluster on the start page.

use lab_protocol::Process;
use lab_state::LabState;
use lab_state::puzzle::{Board, BoardMember, Piece};
use node_protocol::Role;

use super::headline::{Availability, Headline};

/// Describes the members. A message shows the newest entry that a follower got from its leader, and
/// the story is one line on whether clients can write.
pub fn board(state: &LabState) -> Board {
    let mut board = Board::default();
    let leader = state.current_members().position(|(no, _)| Some(no) == state.leader());
    for (position, (no, member)) in (0..).zip(state.current_members()) {
        let status =
            member.status.as_ref().filter(|_| matches!(member.process, Process::Up { .. }));
        let term = status.map_or(0, |status| status.term.0);
        let (look, note) = match status.map(|status| status.role) {
            None => ("down", "does not run"),
            Some(Role::Leader) => ("leader", "Click to crash it"),
            Some(Role::Candidate | Role::PreCandidate) => ("candidate", "asks for votes"),
            Some(Role::Follower | Role::Learner) => ("follower", ""),
        };
        let piece = Piece {
            place: no.to_string(),
            text: no.to_string(),
            look: look.into(),
            term,
            ..Piece::default()
        };
        board.members.push(BoardMember {
            piece,
            notes: vec![note.into()],
            ..BoardMember::default()
        });
        for (other, (from, _)) in (0..position).zip(state.current_members()) {
            let link = state.links.get(&lab_protocol::Link { from, to: no });
            let look = if link.is_some_and(|it| it.condition.blocks()) { "cut" } else { "open" };
            board.links.push(Piece {
                place: "-".into(),
                ends: [other, position],
                look: look.into(),
                ..Piece::default()
            });
        }
        if let (Some(leader), "follower", Some(entry)) = (leader, look, member.briefs.back())
            && let Some(write) = entry.text.strip_prefix("put ")
        {
            // A change of the class starts the animation again. A busy lab shows one entry a second.
            let is_own = write.starts_with("x=");
            let turn = if is_own { entry.index.0 } else { member.status_at_micros / 1_000_000 };
            let text = if is_own { write.into() } else { format!("#{}", entry.index) };
            board.messages.push(Piece {
                place: "-".into(),
                ends: [leader as u8, position],
                text,
                look: (turn % 2).to_string(),
                term,
                ..Piece::default()
            });
        }
    }
    let Headline { availability, title, .. } = Headline::of(state, false);
    let (look, text) = match (availability, leader) {
        (Availability::Unavailable, _) => ("fault", title),
        (_, None) => ("unknown", "No leader: writes wait for an election"),
        (Availability::Available | Availability::Idle, _) => ("holds", "Clients can write"),
        _ => ("unknown", title),
    };
    board.story.push(Piece { text: text.into(), look: look.into(), ..Piece::default() });
    board
}
