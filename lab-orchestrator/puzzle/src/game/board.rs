//! Describes the members, links and messages as they are now.

use lab_protocol::{Fault, Link, LinkCondition, MemberNo, Message};
use lab_scenario::MoveKind;
use lab_state::puzzle::{Board, BoardMember, Piece};
use node_core::consensus::{Driver, driver::conf_change};
use node_core::kv::brief;
use node_core::packet::Packet;
use node_protocol::{FrameKind, Index, MemberId, Role};
use raft::eraftpb::Entry;

use super::Game;

/// The term in which m1 leads before the setup.
const FIRST_TERM: u64 = 2;

impl Game {
    /// The cluster now, with the effects of the last move.
    pub fn board(&self) -> Board {
        let story =
            self.story.iter().map(|line| Piece { text: line.text.clone(), ..Piece::default() });
        let mut board =
            Board { clients: self.client_pieces(), story: story.collect(), ..Board::default() };
        for &from in &self.members {
            board.members.push(self.describe_member(from));
            for to in self.peers(from) {
                board.links.extend((from < to).then(|| self.describe_link(from, to)));
                let mut waiting = self.waiting(from, to);
                if let Some(oldest) = waiting.next() {
                    let piece = Self::message_piece(oldest.link, self.describe_message(oldest));
                    let detail = match waiting.count() {
                        0 => String::new(),
                        more => format!("+{more}"),
                    };
                    board.messages.push(Piece { detail, term: oldest.term.0, ..piece });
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
            if let Some(mut log) = self.driver(member).map(|driver| self.describe_log(driver)) {
                log.retain(|entry| entry.look != "unsynced");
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

    fn describe_member(&self, member: MemberNo) -> BoardMember {
        let piece = Piece {
            place: member.to_string(),
            text: member.to_string(),
            look: "down".into(),
            ..Piece::default()
        };
        let Some(driver) = self.driver(member) else {
            let log = self.stored_logs.get(&member).cloned().unwrap_or_default();
            return BoardMember {
                piece,
                notes: vec!["does not run".into()],
                keys: String::new(),
                log,
            };
        };
        let (state, term) = (driver.state(), driver.state().term.0);
        let (look, role) = match state.role {
            Role::Leader => ("leader", format!("leader, term {term}")),
            Role::Candidate | Role::PreCandidate => {
                ("candidate", format!("candidate, term {term}"))
            }
            Role::Follower | Role::Learner => ("follower", format!("follower, term {term}")),
        };
        let vote = state.vote.and_then(|id| self.lab.state().member_of(id));
        let voters: Vec<_> = self.voters(member).iter().map(MemberNo::to_string).collect();
        let notes = [
            Some(role),
            vote.filter(|vote| *vote != member && term > FIRST_TERM)
                .map(|vote| format!("voted for {vote}")),
            (voters.len() < self.members.len()
                || self.puzzle.moves.iter().any(|it| it.kind == MoveKind::Remove))
            .then(|| format!("its voters: {}", voters.join(" "))),
            self.has_fault(Fault::StuckSync { member }).then(|| "its disk hangs".into()),
            self.frozen.contains(&member).then(|| "its clock is stopped".into()),
        ];
        let rows = self.lab.local_keys(member).map(|keys| keys.rows).unwrap_or_default();
        let keys: Vec<_> = rows.iter().map(|(key, value, _)| format!("{key} = {value}")).collect();
        BoardMember {
            piece: Piece { look: look.into(), term, ..piece },
            notes: notes.into_iter().flatten().collect(),
            keys: keys.join(", "),
            log: self.describe_log(driver),
        }
    }

    fn describe_log(&self, driver: &Driver) -> Vec<Piece> {
        let describe = |entry: &Entry| {
            let (look, detail) = match Index(entry.index) {
                index if index > driver.persisted() => ("unsynced", "only in memory"),
                index if index > driver.commit() => ("stored", "on disk, not committed"),
                _ => ("committed", "on disk and committed"),
            };
            Piece {
                text: self.describe_entry(entry),
                detail: detail.into(),
                look: look.into(),
                term: entry.term,
                ..Piece::default()
            }
        };
        driver.log().entries_after(Index(self.first_index.0 - 1)).map(describe).collect()
    }

    pub(super) fn describe_entry(&self, entry: &Entry) -> String {
        if let Ok(Some(change)) = conf_change(entry)
            && let Some(single) = change.changes.first()
            && let Some(member) = self.lab.state().member_of(MemberId(single.node_id))
        {
            return format!("remove {member}");
        }
        describe_command(&entry.data)
    }

    fn describe_link(&self, a: MemberNo, b: MemberNo) -> Piece {
        let (look, text) = match self.condition(a, b) {
            LinkCondition::Open => ("open", format!("The link {a}–{b} works")),
            LinkCondition::Cut => ("cut", format!("The link {a}–{b} is cut")),
            LinkCondition::Held => ("held", format!("The link {a}–{b} holds its messages")),
            _ => ("slow", format!("The link {a}–{b} is slow")),
        };
        Piece {
            place: format!("{a}-{b}"),
            ends: [a.0 - 1, b.0 - 1],
            text,
            look: look.into(),
            ..Piece::default()
        }
    }

    fn describe_message(&self, message: &Message) -> String {
        match (message.kind, message.reject, self.lab.held_packet(message.number)) {
            (FrameKind::Vote | FrameKind::PreVote, ..) => "vote for me".into(),
            (FrameKind::AppendResponse, false, _) => "I have it".into(),
            (FrameKind::AppendResponse, true, _) => "does not fit".into(),
            (_, _, Some(Packet::Forward(it))) => {
                format!("please: {}", describe_command(&it.command))
            }
            (FrameKind::Append, _, Some(Packet::Raft(append))) => {
                let entries: Vec<_> =
                    append.entries.iter().map(|it| self.describe_entry(it)).collect();
                if entries.is_empty() {
                    "it is committed".into()
                } else {
                    format!("store: {}", entries.join(", "))
                }
            }
            (_, false, _) => "my vote".into(),
            (_, true, _) => "no vote".into(),
        }
    }
}

fn describe_command(command: &[u8]) -> String {
    let text = brief(command);
    match text.split(' ').collect::<Vec<_>>()[..] {
        _ if command.is_empty() => "new term",
        ["put", write] => write,
        ["lease", "grant", ..] => "new lease",
        ["lease", "revoke", ..] => "end lease",
        ["txn", ..] => "try lock",
        _ => &text,
    }
    .to_owned()
}
