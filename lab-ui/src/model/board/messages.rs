//! The messages in the picture of a lesson or drill.
//!
//! On one machine a message needs less time than a picture. So the moving picture has a dot for the
//! traffic of a link. A still picture has only messages that are really on their way, and whose effect
//! it does not show yet. At a decisive moment, these must also be of a kind that its text names.

use lab_protocol::{Link, LinkCondition, MemberNo, PicturePart};
use lab_state::puzzle::{Accent, Piece, PieceLook};
use node_protocol::{FrameKind, Role, Status};

use super::BoardView;
use crate::model::{Flight, Landing, logs, parts};

/// More messages with words would cover each other.
const MAX_WITH_WORDS: usize = 2;

/// In a crowd of messages, only the first of each kind keeps its words. The others become dots.
pub(super) fn thin_out(messages: &mut [Piece]) {
    let spoken = Vec::from_iter(messages.iter_mut().filter(|message| !message.text.is_empty()));
    if spoken.len() <= MAX_WITH_WORDS {
        return;
    }
    let mut seen = Vec::new();
    for message in spoken {
        if seen.contains(&message.text) {
            message.text.clear();
            message.accents.push(Accent::Dot);
        } else {
            seen.push(message.text.clone());
        }
    }
}

impl BoardView<'_> {
    /// Returns the message of one direction.
    pub(super) fn message(&self, link: Link) -> Option<Piece> {
        let flights = || self.flights.visible.iter().filter(|flight| flight.link == link);
        let is_cut =
            self.state.links.get(&link).is_some_and(|it| it.condition == LinkCondition::Cut);
        let spoken = |flight: &Flight| {
            let is_on_its_way = match flight.landing {
                _ if is_cut => false,
                Landing::Held => true,
                Landing::At { .. } => !self.is_still || self.now_micros < flight.arrival_micros,
                Landing::Lost { .. } => false,
            };
            self.words(flight).filter(|_| {
                is_on_its_way && (!self.is_still || self.is_news(flight) && self.is_named(flight))
            })
        };
        let (accents, (text, term)) = match flights().find_map(spoken) {
            Some(words) => (Vec::new(), words),
            None if self.is_still => return None,
            None => {
                let is_busy = self.flights.density.get(&link).is_some_and(|it| it.dense);
                let accents = match flights().next_back().map(|flight| flight.landing) {
                    Some(Landing::Lost { .. }) => vec![Accent::Dot, Accent::Lost],
                    None if !is_busy => return None,
                    _ => vec![Accent::Dot],
                };
                (accents, (String::new(), self.status(link.from)?.term.0))
            }
        };
        Some(Piece {
            place: format!("{}>{}", link.from, link.to),
            ends: [link.from, link.to].map(|no| self.position(no)),
            text,
            term,
            look: if self.is_still { PieceLook::Waiting } else { PieceLook::Passing },
            accents,
            ..Piece::default()
        })
    }

    fn status(&self, no: MemberNo) -> Option<&Status> {
        logs::status(self.state.members.get(&no)?)
    }

    /// Returns the words of a message and the term of its colour; `None` for the usual traffic.
    fn words(&self, flight: &Flight) -> Option<(String, u64)> {
        let has_entries = self.is_still && parts::shows(self.state, PicturePart::Entries);
        let text = match (flight.kind, flight.reject) {
            (FrameKind::Vote, _) => "vote for me",
            (FrameKind::PreVote, _) => "would you vote?",
            (FrameKind::VoteResponse, false) => "my vote",
            (FrameKind::PreVoteResponse, false) => "I would",
            (FrameKind::VoteResponse | FrameKind::PreVoteResponse, true) => "no vote",
            (FrameKind::TimeoutNow, _) => "take over",
            (FrameKind::SnapshotHead | FrameKind::SnapshotChunk | FrameKind::SnapshotEnd, _) => {
                "snapshot"
            }
            (FrameKind::AppendResponse, false) if has_entries => "I have it",
            (FrameKind::AppendResponse, true) if has_entries => "does not fit",
            (FrameKind::Append, _) if has_entries && flight.entries > 0 => {
                let sender = self.state.members.get(&flight.link.from)?;
                // In a later term the sender can have other entries.
                let status = logs::status(sender).filter(|status| status.term.0 == flight.term)?;
                let last = flight.index + u64::from(flight.entries);
                let content =
                    logs::content(self.state, sender, last).filter(|_| last <= status.last.0)?;
                let label = logs::label(content);
                return Some((format!("store: {label}"), logs::term_at(status, last)));
            }
            _ => return None,
        };
        Some((text.to_owned(), self.status(flight.link.from)?.term.0))
    }

    /// Whether the text of a held moment is about this kind of message.
    fn is_named(&self, flight: &Flight) -> bool {
        let stems: &[&str] = match flight.kind {
            FrameKind::Append | FrameKind::AppendResponse => &["sends", "confirms", "copies"],
            FrameKind::SnapshotHead | FrameKind::SnapshotChunk | FrameKind::SnapshotEnd => {
                &["snapshot"]
            }
            _ => &["ask", "vote", "an election", "refuse"],
        };
        self.held.is_none() || stems.iter().any(|stem| self.text().contains(stem))
    }

    /// Whether the reports show the cause of a message, but not its effect. A report can be late, and
    /// another message can have had the same effect.
    fn is_news(&self, flight: &Flight) -> bool {
        let Link { from, to } = flight.link;
        let Some((sender, receiver)) = self.status(from).zip(self.status(to)) else { return false };
        let has_entry = |status: &Status, index: u64| {
            index <= status.last.0 && logs::term_at(status, index) == logs::term_at(sender, index)
        };
        let asks = |status: &Status| matches!(status.role, Role::Candidate | Role::PreCandidate);
        let has_term = sender.term.0 >= flight.term;
        match flight.kind {
            FrameKind::PreVote => sender.role == Role::PreCandidate,
            FrameKind::Vote => {
                let has_voted = receiver.term == sender.term
                    && receiver.vote.and_then(|id| self.state.member_of(id)) == Some(from);
                has_term && asks(sender) && !has_voted
            }
            FrameKind::PreVoteResponse => receiver.role == Role::PreCandidate,
            FrameKind::VoteResponse => has_term && asks(receiver),
            FrameKind::Append => !has_entry(receiver, flight.index + u64::from(flight.entries)),
            FrameKind::AppendResponse => {
                flight.reject
                    || flight.index <= sender.persisted.0 && flight.index > receiver.commit.0
            }
            _ => true,
        }
    }
}
