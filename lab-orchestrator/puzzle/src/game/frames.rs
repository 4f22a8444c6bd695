//! Records a move round by round, so that the page can show its messages on their way.
//!
//! A frame has the members as they were when its messages left. So it never shows the effect of one
//! of these messages. While time passes, a frame can also have only the timers and no message.

use std::collections::BTreeMap;

use lab_protocol::state::puzzle::{Board, Piece, PieceLook};
use lab_protocol::{Delivery, Event, Link, LinkCondition, Message, Numbered};
use lab_scenario::{Move, MoveKind};
use node_protocol::{FrameKind, Index};

use super::moves::ends;
use super::{Game, Sign, is_shown};

/// Maximum number of frames in one move. The board after the move shows the result of the rest.
const MAX_FRAMES: usize = 12;

/// How a message is drawn on its way.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FlightLook {
    Flying,
    Lost,
}

/// The frames of one move.
#[derive(Default)]
pub(super) struct Frames {
    /// Each board with the links of the messages that fly in it.
    boards: Vec<(Board, Vec<Link>)>,
    /// The highest index that was confirmed on each link.
    confirmed: BTreeMap<Link, Index>,
    /// The lost messages. A member repeats them.
    lost: Vec<(Link, String)>,
    /// Whether the clocks have advanced since the last frame, so that no message can join it.
    pub(super) has_ticked: bool,
}

impl Frames {
    pub(super) fn into_boards(self) -> Vec<Board> {
        self.boards.into_iter().map(|(board, _)| board).collect()
    }

    /// Returns false for a message that only repeats an earlier one of this move.
    fn is_news(&mut self, message: &Message, piece: &Piece, look: FlightLook) -> bool {
        if look == FlightLook::Lost {
            let lost = (message.link, piece.text.clone());
            let is_new = !self.lost.contains(&lost);
            self.lost.push(lost);
            return is_new;
        }
        message.kind != FrameKind::AppendResponse
            || message.reject
            || self.confirmed.insert(message.link, message.index) < Some(message.index)
    }

    /// Adds a message. `now` is the cluster at the time at which it leaves.
    fn add(&mut self, link: Link, piece: Piece, mut now: Board) {
        // The sender has not got a message of the last frame, so both can fly together.
        let can_join =
            |links: &[Link]| links.iter().all(|other| other.to != link.from && *other != link);
        let sender = usize::from(link.from.0 - 1);
        let has_ticked = std::mem::take(&mut self.has_ticked);
        match self.boards.last_mut() {
            Some((board, links)) if !has_ticked && can_join(links) => {
                board.members[sender] = now.members.swap_remove(sender);
                links.push(link);
            }
            _ => self.boards.push((Board { story: Vec::new(), ..now }, vec![link])),
        }
        let (board, _) = self.boards.last_mut().expect("there is one now");
        board.messages.retain(|waiting| waiting.place != piece.place);
        board.messages.push(piece);
    }
}

impl Game {
    /// Records the waiting messages that a move is about to deliver or to drop.
    pub(super) fn record_released_messages(&mut self, one: &Move) {
        let [from, to] = ends(one);
        let (directions, look) = match one.kind {
            MoveKind::Deliver => (vec![(from, to)], FlightLook::Flying),
            MoveKind::Drop => (vec![(from, to)], FlightLook::Lost),
            MoveKind::Heal => (vec![(from, to), (to, from)], FlightLook::Flying),
            _ => return,
        };
        for (from, to) in directions {
            let oldest = self.waiting(from, to).next().copied();
            oldest.inspect(|message| self.record_message(message, look));
        }
    }

    /// Records the cluster as it is, without a message on its way.
    pub(super) fn record_timers(&mut self) {
        if let Some(mut frames) = self.frames.take() {
            frames.boards.push((Board { story: Vec::new(), ..self.board() }, Vec::new()));
            self.frames = Some(frames);
        }
    }

    /// If frames or logs are wanted, runs the lab event by event up to this time. Returns its events.
    pub(super) fn record_frames_until(&mut self, end_micros: u64) -> Vec<Numbered> {
        let mut events = Vec::new();
        // A removed member ends in the middle of a move, and its last log must be known.
        let has_begun = self.first_index > Index(0);
        let has_removals = has_begun && self.signs.contains(&Sign::Voters);
        loop {
            let wants_frames =
                self.frames.as_ref().is_some_and(|frames| frames.boards.len() < MAX_FRAMES);
            if !wants_frames && !has_removals {
                break;
            }
            for numbered in self.lab.take_events() {
                if has_removals && matches!(numbered.event, Event::Trace { .. }) {
                    self.remember_logs();
                }
                if let Event::Message(message) = &numbered.event
                    && wants_frames
                    && let Some(look) = self.look_of_flight(message)
                {
                    self.record_message(message, look);
                }
                events.push(numbered);
            }
            if !self.lab.run_one(end_micros) {
                break;
            }
        }
        events
    }

    /// Returns how a new message is drawn; `None` if it is not drawn on its way.
    fn look_of_flight(&self, message: &Message) -> Option<FlightLook> {
        let Link { from, to } = message.link;
        // A heartbeat is drawn only if it brings a new term, or is meant to fill a timer.
        let has_new_term = self.driver(to).is_some_and(|it| it.state().term < message.term);
        let is_heartbeat = message.kind == FrameKind::Heartbeat;
        let is_awaited = is_heartbeat && self.awaits_heartbeat(to, message.term);
        let is_wanted = is_shown(message.kind) || is_awaited || is_heartbeat && has_new_term;
        let is_empty = message.kind == FrameKind::Append && message.entries == 0;
        match (self.condition(from, to), message.fate) {
            (LinkCondition::Open, Delivery::Lands { .. }) => {
                is_wanted.then_some(FlightLook::Flying)
            }
            (LinkCondition::Cut, _) => {
                (is_shown(message.kind) && !is_empty || is_awaited).then_some(FlightLook::Lost)
            }
            // The message waits, or is still on its way when the move ends.
            _ => None,
        }
    }

    fn record_message(&mut self, message: &Message, look: FlightLook) {
        let Some(mut frames) = self.frames.take() else { return };
        let shown = match look {
            FlightLook::Flying => PieceLook::Flying,
            FlightLook::Lost => PieceLook::Lost,
        };
        let piece = Piece { look: shown, fields: Vec::new(), ..self.describe_message(message) };
        if frames.is_news(message, &piece, look) {
            frames.add(message.link, piece, self.board());
        }
        self.frames = Some(frames);
    }
}
