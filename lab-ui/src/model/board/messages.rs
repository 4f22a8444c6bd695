//! The messages in the picture of a lab.
//!
//! On one machine a message needs less time than a picture. So the moving picture has a dot for the
//! traffic of a link. Only a message that is really on its way, and whose effect is not shown yet, has
//! words. At a decisive moment, it must also be of a kind that the text names.

use lab_protocol::state::puzzle::{Accent, Piece, PieceLook};
use lab_protocol::{Link, LinkCondition, MemberNo, PicturePart};
use node_protocol::{FrameKind, Role, Status};

use super::BoardView;
use crate::model::{Flight, Landing, logs, parts, wording};

/// More messages with words would cover each other.
const MAX_WITH_WORDS: usize = 4;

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

/// Returns the words on a message of this kind.
pub(super) fn words_of(kind: FrameKind, is_refusal: bool) -> &'static str {
    match (kind, is_refusal) {
        (FrameKind::Vote, _) => "vote for me",
        (FrameKind::PreVote, _) => "would you vote?",
        (FrameKind::VoteResponse, false) => "my vote",
        (FrameKind::PreVoteResponse, false) => "I would",
        (FrameKind::VoteResponse | FrameKind::PreVoteResponse, true) => "no vote",
        (FrameKind::TimeoutNow, _) => "take over",
        (FrameKind::AppendResponse, false) => "I have it",
        (FrameKind::AppendResponse, true) => "does not fit",
        _ => wording::message(kind, is_refusal),
    }
}

impl BoardView<'_> {
    /// Returns a message that stands on its link, in the colour of its sender's term.
    pub(super) fn message_piece(&self, link: Link, text: String) -> Piece {
        Piece {
            place: link.to_string(),
            ends: [link.from, link.to].map(|no| self.position(no)),
            text,
            term: self.status(link.from).map_or(0, |status| status.term.0),
            look: PieceLook::Waiting,
            ..Piece::default()
        }
    }

    /// Returns the oldest message that a link holds, for a person who delivers them one by one.
    fn held_message(&self, link: Link) -> Option<Piece> {
        let mut held = self.state.held.values().filter(|message| message.link == link);
        let oldest = held.next().filter(|_| !parts::are_chosen(self.state))?;
        let detail = match held.count() {
            0 => String::new(),
            more => format!("{more} more behind it"),
        };
        let text = words_of(oldest.kind, oldest.reject).to_owned();
        Some(Piece { detail, ..self.message_piece(link, text) })
    }

    /// Returns the message of one direction.
    pub(super) fn message(&self, link: Link) -> Option<Piece> {
        if let Some(held) = self.held_message(link) {
            return Some(held);
        }
        let flights = || self.flights.visible.iter().filter(|flight| flight.link == link);
        let is_cut =
            self.state.links.get(&link).is_some_and(|it| it.condition == LinkCondition::Cut);
        let spoken = |flight: &Flight| {
            let is_on_its_way = match flight.landing {
                _ if is_cut => false,
                Landing::Held => true,
                Landing::At { .. } => self.now_micros < flight.arrival_micros,
                Landing::Lost { .. } => false,
            };
            self.words(flight)
                .filter(|_| is_on_its_way && self.is_news(flight) && self.is_named(flight))
        };
        let (accents, (text, term)) = match flights().find_map(spoken) {
            Some(words) => (Vec::new(), words),
            None if self.is_still => return None,
            None => {
                let is_busy = self.flights.density.get(&link).is_some_and(|it| it.dense);
                let accents = match flights().next_back().map(|it| (it.landing, it.kind)) {
                    Some((Landing::Lost { .. }, _)) => vec![Accent::Dot, Accent::Lost],
                    Some((_, FrameKind::Heartbeat | FrameKind::HeartbeatResponse)) if !is_busy => {
                        vec![Accent::Dot, Accent::Heartbeat]
                    }
                    None if !is_busy => return None,
                    _ => vec![Accent::Dot],
                };
                (accents, (String::new(), self.status(link.from)?.term.0))
            }
        };
        let look = if self.is_still { PieceLook::Waiting } else { PieceLook::Passing };
        Some(Piece { term, look, accents, ..self.message_piece(link, text) })
    }

    fn status(&self, no: MemberNo) -> Option<&Status> {
        logs::status(self.state.members.get(&no)?)
    }

    /// Returns the words of a message and the term of its colour; `None` for the usual traffic.
    fn words(&self, flight: &Flight) -> Option<(String, u64)> {
        let has_entries = self.is_still && parts::shows(self.state, PicturePart::Entries);
        match flight.kind {
            FrameKind::Vote
            | FrameKind::PreVote
            | FrameKind::VoteResponse
            | FrameKind::PreVoteResponse
            | FrameKind::TimeoutNow
            | FrameKind::SnapshotHead
            | FrameKind::SnapshotChunk
            | FrameKind::SnapshotEnd => {}
            FrameKind::AppendResponse if has_entries => {}
            FrameKind::Append if has_entries && flight.entries > 0 => {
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
        }
        Some((
            words_of(flight.kind, flight.reject).to_owned(),
            self.status(flight.link.from)?.term.0,
        ))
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
