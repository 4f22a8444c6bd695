//! Describes the members, links and messages as they are now.

use std::collections::BTreeSet;

use lab_protocol::state::puzzle::{Accent, Board, BoardMember, Piece, PieceLook};
use lab_protocol::{Fault, Link, LinkCondition, MemberNo, Message};
use lab_scenario::{MoveKind, Puzzle};
use node_core::consensus::{Driver, driver::conf_change};
use node_core::kv::brief;
use node_core::packet::Packet;
use node_protocol::{FrameKind, Index, MemberId, Role};
use raft::eraftpb::Entry;
use serde::Deserialize;

use super::Game;

/// A part of the picture. A lesson draws it only after it has named it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sign {
    /// Leader, follower and candidate.
    Roles,
    Logs,
    /// Terms and votes, and the fields of figure 2.
    Terms,
    /// Election timers and heartbeats. With them, time passes in the moves `timeout` and `wait`.
    Timers,
    /// Whether each side of a partition has a majority.
    Majority,
    /// The entry that a message names before its own one.
    PreviousEntry,
    /// The last entry that a candidate names in its request.
    LastEntry,
    /// Each member's list of the voters.
    Voters,
    /// That a link holds its messages. In a lesson they simply wait for the reader.
    HeldLinks,
    Revisions,
}

impl Sign {
    pub(super) fn of_puzzle(puzzle: &Puzzle) -> BTreeSet<Self> {
        let mut texts = [&puzzle.goal, &puzzle.harm].into_iter().chain(&puzzle.hints);
        let revisions = texts.any(|text| text.contains("revision")).then_some(Self::Revisions);
        let has_removal = puzzle.moves.iter().any(|it| it.kind == MoveKind::Remove);
        [Self::Roles, Self::Logs, Self::Terms, Self::Majority, Self::HeldLinks]
            .into_iter()
            .chain(revisions)
            .chain(has_removal.then_some(Self::Voters))
            .collect()
    }
}

impl Game {
    /// The cluster now, with the effects of the last move.
    pub fn board(&self) -> Board {
        let story =
            self.story.iter().map(|line| Piece { text: line.text.clone(), ..Piece::default() });
        let mut board =
            Board { clients: self.client_pieces(), story: story.collect(), ..Board::default() };
        if self.signs.contains(&Sign::Majority) {
            board.voters = self.count_common_voters();
        }
        for &from in &self.members {
            board.members.push(self.describe_member(from));
            for to in self.peers(from) {
                board.links.extend((from < to).then(|| self.describe_link(from, to)));
                let mut waiting = self.waiting(from, to);
                if let Some(oldest) = waiting.next() {
                    let detail = match waiting.count() {
                        0 => String::new(),
                        more => format!("{more} more behind it"),
                    };
                    board.messages.push(Piece { detail, ..self.describe_message(oldest) });
                }
            }
        }
        board
    }

    pub(super) fn message_piece(Link { from, to }: Link, text: String) -> Piece {
        Piece {
            place: format!("{from}>{to}"),
            ends: [from.0 - 1, to.0 - 1],
            text,
            ..Piece::default()
        }
    }

    /// Keeps the durable entries of each running member, for the time in which it is down.
    pub(super) fn remember_logs(&mut self) {
        for member in self.members.clone() {
            if let Some(driver) = self.driver(member) {
                let mut log = self.describe_log(driver);
                let entries = driver.log().entries_after(Index(self.first_index.0 - 1));
                let durable = entries.filter(|entry| Index(entry.index) <= driver.persisted());
                log.truncate(durable.count());
                self.stored_logs.insert(member, log);
            }
        }
    }

    /// The voters, as a running member knows them.
    pub(super) fn voters(&self, member: MemberNo) -> Vec<MemberNo> {
        let ids = self.driver(member).into_iter().flat_map(|driver| driver.conf_state().voters);
        let mut voters: Vec<_> =
            ids.filter_map(|id| self.lab.state().member_of(MemberId(id))).collect();
        voters.sort();
        voters
    }

    /// The number of the voters; 0 while the running members have different lists of them, and so
    /// have no common majority.
    fn count_common_voters(&self) -> u8 {
        let running = self.members.iter().filter(|member| self.driver(**member).is_some());
        let lists = BTreeSet::from_iter(running.map(|member| self.voters(*member)));
        match lists.first() {
            Some(voters) if lists.len() == 1 => voters.len() as u8,
            _ => 0,
        }
    }

    /// Whether a running member is a voter that confirms entries.
    fn counts(&self, member: MemberNo) -> bool {
        let needs_disk = self.bug.as_deref() != Some("promise-before-fsync");
        let is_silent = needs_disk && self.has_fault(Fault::StuckSync { member });
        !is_silent && self.voters(member).contains(&member)
    }

    pub(super) fn describe_member(&self, member: MemberNo) -> BoardMember {
        let piece = Piece {
            place: member.to_string(),
            text: member.to_string(),
            look: PieceLook::Down,
            ..Piece::default()
        };
        let Some(driver) = self.driver(member) else {
            let log = self.stored_logs.get(&member).cloned().unwrap_or_default();
            let voters = self.voters(self.newest_leader.1);
            let notes = match self.destroyed.contains(&member) {
                true => vec!["crashed".into(), "its data is lost".into()],
                false if !voters.is_empty() && !voters.contains(&member) => {
                    vec!["was removed".into()]
                }
                false => vec!["crashed".into()],
            };
            return BoardMember { piece, notes, log, ..BoardMember::default() };
        };
        let (state, term) = (driver.state(), driver.state().term.0);
        let (look, with_term) = match state.role {
            _ if !self.signs.contains(&Sign::Roles) => (PieceLook::Plain, String::new()),
            Role::Leader => (PieceLook::Leader, format!("leader, term {term}")),
            Role::Candidate | Role::PreCandidate => {
                (PieceLook::Candidate, format!("candidate, term {term}"))
            }
            Role::Follower | Role::Learner => {
                (PieceLook::Follower, format!("follower, term {term}"))
            }
        };
        let role = match self.signs.contains(&Sign::Terms) {
            true => Some(with_term),
            false => self.signs.contains(&Sign::Roles).then(|| look.class().to_owned()),
        };
        let vote = state.vote.and_then(|id| self.lab.state().member_of(id));
        let voters: Vec<_> = self.voters(member).iter().map(MemberNo::to_string).collect();
        let timer = self.timer(member);
        let notes = [
            role,
            vote.filter(|vote| *vote != member && term > self.first_term)
                .map(|vote| format!("voted for {vote}")),
            timer.map(|timer| format!("timer: {:.2} s left", timer.left_micros as f64 / 1e6)),
            self.signs.contains(&Sign::Voters).then(|| format!("its voters: {}", voters.join(" "))),
            self.has_fault(Fault::StuckSync { member }).then(|| "its disk hangs".into()),
            self.frozen.contains(&member).then(|| "its clock is stopped".into()),
        ];
        let rows = self.lab.local_keys(member).map(|keys| keys.rows).unwrap_or_default();
        let keys: Vec<_> = rows.iter().map(|(key, value, _)| format!("{key} = {value}")).collect();
        BoardMember {
            piece: Piece { look, term, fields: self.fields_of_member(member), ..piece },
            notes: notes.into_iter().flatten().collect(),
            keys: keys.join(", "),
            log: self.describe_log(driver),
            timer,
            counts: self.counts(member),
        }
    }

    fn describe_log(&self, driver: &Driver) -> Vec<Piece> {
        let describe = |entry: &Entry| {
            let (look, detail) = match Index(entry.index) {
                index if index > driver.persisted() => (PieceLook::Unsynced, "only in memory"),
                index if index > driver.commit() => (PieceLook::Stored, "on disk, not committed"),
                _ => (PieceLook::Committed, "on disk and committed"),
            };
            Piece {
                text: self.describe_entry(entry),
                detail: detail.into(),
                look,
                accents: Vec::from_iter(
                    (!self.signs.contains(&Sign::Terms)).then_some(Accent::Plain),
                ),
                term: entry.term,
                ..Piece::default()
            }
        };
        let entries = driver.log().entries_after(Index(self.first_index.0 - 1));
        entries.filter(|_| self.signs.contains(&Sign::Logs)).map(describe).collect()
    }

    pub(super) fn describe_entry(&self, entry: &Entry) -> String {
        if let Ok(Some(change)) = conf_change(entry)
            && let Some(single) = change.changes.first()
            && let Some(member) = self.lab.state().member_of(MemberId(single.node_id))
        {
            return format!("remove {member}");
        }
        // With its term, the first entry of one leader differs from that of another.
        if entry.data.is_empty() {
            return format!("new term {}", entry.term);
        }
        describe_command(&entry.data)
    }

    fn describe_link(&self, a: MemberNo, b: MemberNo) -> Piece {
        let (look, text) = match self.condition(a, b) {
            LinkCondition::Cut => (PieceLook::Cut, format!("The link {a}–{b} is cut")),
            LinkCondition::Held if self.signs.contains(&Sign::HeldLinks) => {
                (PieceLook::Held, format!("The link {a}–{b} holds its messages"))
            }
            LinkCondition::Open | LinkCondition::Held => {
                (PieceLook::Open, format!("The link {a}–{b} works"))
            }
            _ => (PieceLook::Slow, format!("The link {a}–{b} is slow")),
        };
        Piece {
            place: format!("{a}-{b}"),
            ends: [a.0 - 1, b.0 - 1],
            text,
            look,
            ..Piece::default()
        }
    }

    /// Describes a message that waits, or that was sent a moment ago.
    pub(super) fn describe_message(&self, message: &Message) -> Piece {
        let packet = self.lab.held_packet(message.number);
        let entry = match packet {
            Some(Packet::Raft(raft)) => raft.entries.first(),
            _ => self
                .driver(message.link.from)
                .filter(|_| message.entries > 0)
                .and_then(|sender| sender.log().entry(Index(message.index.0 + 1))),
        };
        let has_logs = self.signs.contains(&Sign::Logs);
        let text = match (message.kind, message.reject, packet, entry) {
            (FrameKind::Vote | FrameKind::PreVote, ..) => "vote for me".into(),
            (FrameKind::Heartbeat, ..) if self.shows_timers() => "heartbeat".into(),
            (FrameKind::Heartbeat, ..) => "I am the leader".into(),
            (FrameKind::AppendResponse, false, ..) => "I have it".into(),
            (FrameKind::AppendResponse, true, ..) => "does not fit".into(),
            (_, _, Some(Packet::Forward(it)), _) => {
                format!("please: {}", describe_command(&it.command))
            }
            (FrameKind::Forward, ..) => "please write".into(),
            (FrameKind::Append, _, _, Some(entry)) if entry.data.is_empty() && !has_logs => {
                "I am the leader".into()
            }
            (FrameKind::Append, _, _, None) if !self.reports_commit(message) => {
                "do you have it?".into()
            }
            (FrameKind::Append, _, _, None) if !has_logs => "it is final".into(),
            (FrameKind::Append, _, _, Some(entry)) => {
                format!("store: {}", self.describe_entry(entry))
            }
            (FrameKind::Append, ..) => "it is committed".into(),
            (_, false, ..) => "my vote".into(),
            (_, true, ..) => "no vote".into(),
        };
        Piece {
            // An entry keeps the colour of its own term.
            term: entry.map_or(message.term.0, |entry| entry.term),
            fields: self.fields_of_message(message),
            note: self.describe_named_entry(message).unwrap_or_default(),
            ..Self::message_piece(message.link, text)
        }
    }

    /// Whether a message without entries names a committed entry, or brings a new commit index.
    /// A leader also sends one to a follower that has not confirmed an entry.
    fn reports_commit(&self, message: &Message) -> bool {
        let commit_of = |member| self.driver(member).map(Driver::commit);
        let sent = match self.lab.held_packet(message.number) {
            Some(Packet::Raft(raft)) => Some(Index(raft.commit)),
            _ => commit_of(message.link.from),
        };
        sent >= Some(message.index)
            || commit_of(message.link.to).is_some_and(|known| sent > Some(known))
    }

    /// Names the entry that the receiver of a message compares with its own log.
    fn describe_named_entry(&self, message: &Message) -> Option<String> {
        let term = self.driver(message.link.from)?.log().term_at(message.index)?.0;
        let number = self.number_of(message.index.0);
        match message.kind {
            FrameKind::Append if self.signs.contains(&Sign::PreviousEntry) => {
                Some(format!("after entry {number} of term {term}"))
            }
            FrameKind::Vote if self.signs.contains(&Sign::LastEntry) => {
                Some(format!("my last entry: {number} of term {term}"))
            }
            _ => None,
        }
    }

    /// The number of an entry on the board, which does not count the entries before `x=0`.
    pub(super) fn number_of(&self, index: u64) -> u64 {
        (index + 1).saturating_sub(self.first_index.0)
    }
}

fn describe_command(command: &[u8]) -> String {
    let text = brief(command);
    match text.split(' ').collect::<Vec<_>>()[..] {
        ["put", write] => write,
        ["lease", "grant", ..] => "new lease",
        ["lease", "revoke", ..] => "end lease",
        ["txn", ..] => "try lock",
        _ => &text,
    }
    .to_owned()
}
