//! The things that a step of slow motion adds to the picture: its messages and its majority.

use lab_protocol::state::puzzle::{Accent, Board, Group, Piece, PieceLook};
use lab_protocol::{Delivery, MemberNo, Message};
use node_protocol::FrameKind;

use super::{BoardView, messages};
use crate::model::slow_motion::{Happening, Step};

impl BoardView<'_> {
    pub(super) fn add_step(&self, board: &mut Board, step: &Step) {
        board.messages =
            step.messages.iter().map(|message| self.message_of_step(message)).collect();
        let group = |text: String, term: u64, members: &[MemberNo]| Group {
            label: Piece { text, term, look: PieceLook::OfTerm, ..Piece::default() },
            members: members.iter().map(|no| self.position(*no)).collect(),
        };
        match &step.happening {
            Happening::Leads(leader, voters) if voters.len() > 1 => {
                let term = board.members[usize::from(self.position(*leader))].piece.term;
                board.groups = vec![group(format!("voted for {leader}"), term, voters)];
            }
            Happening::Commits(entry, holders) if !holders.is_empty() => {
                board.groups = vec![group("have the entry".to_owned(), entry.term, holders)];
            }
            Happening::TimerEnds(no) => {
                let member = &mut board.members[usize::from(self.position(*no))];
                member.timer.iter_mut().for_each(|timer| timer.left_micros = 0);
                member.piece.accents.push(Accent::Meant);
            }
            _ => {}
        }
    }

    fn message_of_step(&self, message: &Message) -> Piece {
        let text = match message.kind {
            FrameKind::Append => "store: new term",
            kind => messages::words_of(kind, message.reject),
        };
        let mut piece = self.message_piece(message.link, text.to_owned());
        if matches!(message.fate, Delivery::Lost(_)) {
            piece.accents.push(Accent::Lost);
            piece.note = "lost".into();
        }
        piece
    }
}
