//! Checks what Raft only assumes: that all members descend from one bootstrap, and that none has
//! forgotten entries or votes. Lost disks and machines that are rolled back break both assumptions.
//!
//! The sender writes the evidence into fields of a message that raft-rs does not use.
//!
//! | message | field | content |
//! |---|---|---|
//! | all | `priority` | the sender's [`BootstrapMark`] |
//! | append | `reject_hint` | a checksum of the entry before the new ones |
//! | append | `commit_term` | the last entry that the receiver has acknowledged |
//! | heartbeat | `reject_hint` | the index of the first entry of the leader's term |
//! | heartbeat | `log_term` | the term of the entry at its commit index |
//! | heartbeat | `request_snapshot`, `commit_term` | a member, and its [last acknowledged entry](crate::acknowledged) |
//! | response to a vote or pre-vote | `reject_hint` | [`HAS_NO_DATA`] |
//!
//! A safeguard turns the stranger away. If this member is the one at fault, it [heals](super::healing).

use node_protocol::{Index, MemberId, Term};
use raft::eraftpb::{Entry, Message, MessageType};

use super::{Fatal, Replica, planted};
use crate::acknowledged::{Position, ShortId};
use crate::consensus::Log;
use crate::consensus::driver::MessageError;
use crate::kv::{BootstrapMark, Origin};
use crate::packet::Packet;
use crate::problem::Problem;
use crate::recover::WentBack;
use crate::warning;

/// Marks the vote of a member that has joined and has not received any data yet.
const HAS_NO_DATA: u64 = 1;

/// Length of the part of an entry that its checksum covers. This part has the id of the command.
const CHECKED_BYTES: usize = 64;

/// Heartbeat intervals for which a member that has started does not vote while a call to a voter has
/// no result. A call takes up to three round trips, and a heartbeat interval is about one.
const GREETING_HEARTBEATS: u64 = 3;

/// The state of the safeguards.
#[derive(Debug, Default)]
pub(super) struct Safeguards {
    /// A leader whose entries contradict this log, and its term. Its messages of this term are
    /// ignored, so that the other members elect a new leader.
    distrusted: Option<(MemberId, Term)>,
    /// The last warning and its peer, so that it is not repeated for each message.
    last_warning: Option<(MemberId, Warning)>,
    /// The last term in which this member has led, and the index of its first entry; 0 if the log
    /// did not show it.
    own_term: (Term, Index),
    /// The member of which this leader's heartbeats tell at present, and its acknowledged entry.
    announced: Option<(ShortId, Position)>,
}

/// The member that a message shows to be at fault.
enum Finding {
    /// Its sender.
    Stranger(Warning),
    /// This member.
    OwnLoss(WentBack),
}

/// Why a safeguard has dropped a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Warning {
    #[error("{}. {}", crate::kv::OTHER_BOOTSTRAP, Problem::OtherBootstrap.advice())]
    OtherBootstrap,
    #[error(
        "the log of this leader contradicts the log of this member. {}",
        Problem::ContradictingLeader.advice()
    )]
    OtherEntries,
    #[error(
        "its vote does not count: it has joined and has no data yet. {}",
        Problem::VoterWithoutData.advice()
    )]
    VoterWithoutData,
}

impl Replica {
    /// Gives a message to Raft, if it passes the safeguards.
    pub(super) fn handle_message(&mut self, mut message: Message) -> Result<(), Fatal> {
        planted::before_safeguards(self, &message);
        if !self.passes_safeguards(&mut message) {
            return Ok(());
        }
        planted::at(self, planted::Point::BeforeMessage(&mut message));
        planted::before_message(self, &mut message);
        let (from, kind) = (message.from, message.get_msg_type());
        let commit = self.driver.commit();
        match self.driver.receive(message) {
            Ok(()) => {
                if self.driver.is_copy_told_of_change(commit) {
                    self.begin_healing(WentBack::CopyMissedChange);
                }
                planted::at(self, planted::Point::AfterMessage);
                planted::after_message(self);
                self.end_healing_if_released();
            }
            Err(lost @ MessageError::LostEntries { .. })
                if planted::switches_safeguards_off(self) =>
            {
                return Err(Fatal::LostEntries(lost));
            }
            Err(MessageError::LostEntries { acknowledged, .. }) => {
                self.begin_healing(WentBack::LostEntry(acknowledged));
            }
            Err(error) => {
                tracing::debug!(from = format_args!("{from:x}"), ?kind, %error, "message refused");
            }
        }
        Ok(())
    }

    /// Writes the evidence into the messages that are about to be sent.
    pub(super) fn add_evidence(&mut self) {
        let mark = self.shared.bootstrap_mark().encode().cast_signed();
        let log = self.driver.log();
        let term = self.driver.state().term;
        if self.driver.is_leader() && self.safeguards.own_term.0 != term {
            self.safeguards.own_term = (term, first_index_of(log, term).unwrap_or(Index(0)));
        }
        let (own_term, first_index) = self.safeguards.own_term;
        for (_, packet) in &mut self.outgoing {
            let Packet::Raft(message) = packet else { continue };
            message.priority = mark;
            if message.get_msg_type() == MessageType::MsgAppend {
                message.reject_hint =
                    checksum_at(log, message.index, message.log_term).unwrap_or(0);
                let leads = self.driver.is_leader() && message.term == term.0;
                let acknowledged = self.driver.match_index(MemberId(message.to)).filter(|_| leads);
                message.commit_term = acknowledged.map_or(0, |index| index.0);
            } else if is_heartbeat(message) && message.term == own_term.0 {
                message.reject_hint = first_index.0;
                message.log_term = log.term_at(Index(message.commit)).map_or(0, |term| term.0);
                // A release uses the first field for the id of the healing.
                if let (0, Some((member, entry))) =
                    (message.request_snapshot, self.safeguards.announced)
                    && entry.term == own_term
                {
                    message.request_snapshot = member.0;
                    message.commit_term = entry.index.0;
                }
            } else if is_vote_response(message) && log.last() == Index(0) {
                message.reject_hint = HAS_NO_DATA;
            }
        }
    }

    /// Lets a leader remember how far the voters have acknowledged the committed log. Its heartbeats
    /// tell of another voter in each interval. They have no field for a term, so only the entries of
    /// its own term count.
    pub(super) fn remember_acknowledged(&mut self) {
        let voters = self.driver.conf_state().voters;
        let term = self.driver.state().term;
        let turn = self.ticks / u64::from(self.settings.heartbeat_ticks.max(1));
        for (number, voter) in (0..).zip(voters.iter().copied().map(MemberId)) {
            let matched = self.driver.match_index(voter).unwrap_or_default();
            let index = matched.min(self.driver.commit());
            if self.driver.log().term_at(index) != Some(term) {
                continue;
            }
            let entry = Position { term, index };
            self.shared.acknowledged.record(voter.into(), entry);
            if number == turn % voters.len() as u64 {
                self.safeguards.announced = Some((voter.into(), entry));
            }
        }
    }

    /// Returns whether raft-rs may get this message. Begins to heal if the message proves that this
    /// member has gone back in time.
    fn passes_safeguards(&mut self, message: &mut Message) -> bool {
        let mark = BootstrapMark::decode(std::mem::take(&mut message.priority).cast_unsigned());
        if planted::switches_safeguards_off(self) {
            return true;
        }
        let from = MemberId(message.from);
        if self.safeguards.distrusted == Some((from, Term(message.term)))
            || is_part_of_an_election(message)
                && (self.waits_for_first_members() || self.waits_for_greetings())
        {
            return false;
        }
        let finding = if mark.differs_from(self.shared.bootstrap_mark()) {
            Some(Finding::Stranger(Warning::OtherBootstrap))
        } else if message.term < self.driver.state().term.0 {
            None
        } else if self.is_second_leader(message) {
            self.shared.fail_as_lone_leader(from);
            return false;
        } else if message.get_msg_type() == MessageType::MsgAppend {
            self.compare_entries(message).or_else(|| self.compare_acknowledged(message))
        } else if is_heartbeat(message) {
            self.compare_heartbeat(message)
        } else if is_vote_response(message) {
            self.is_unsafe_vote(message).then_some(Finding::Stranger(Warning::VoterWithoutData))
        } else {
            self.compare_commit(message)
        };
        match finding {
            None => true,
            Some(Finding::Stranger(why)) => {
                if self.safeguards.last_warning.replace((from, why)) != Some((from, why)) {
                    warning!(IgnoredPeer, peer = %from, %why);
                }
                false
            }
            Some(Finding::OwnLoss(evidence)) => {
                self.begin_healing(evidence);
                let follows_other_entry = message.get_msg_type() == MessageType::MsgAppend
                    && evidence == WentBack::OtherEntry(Index(message.index));
                if follows_other_entry {
                    self.driver.reject_after_commit(message);
                }
                !follows_other_entry
            }
        }
    }

    /// Whether `--strict-bootstrap` keeps this member out of elections. A peer that knows that this
    /// member has run before ends it when they connect, so it must have reached them all.
    /// A restored member has its data, so it needs only a majority.
    pub(super) fn waits_for_first_members(&self) -> bool {
        let log = self.driver.log();
        let is_connected = |id: &u64| self.is_reachable(MemberId(*id));
        self.settings.strict_bootstrap
            && log.is_blank()
            && !self.driver.conf_state().voters.iter().all(is_connected)
            && self.shared.store.read().origin() == Origin::Empty
    }

    /// Whether this member has just started, and a voter that may remember more of it can still
    /// answer its first call.
    fn waits_for_greetings(&self) -> bool {
        // With a clock that the lab has stopped, the wait would have no end.
        self.ticks < GREETING_HEARTBEATS * u64::from(self.settings.heartbeat_ticks)
            && self.shared.clock.speed_permille() > 0
            && !self.driver.log().is_blank()
            && !self.driver.conf_state().voters.iter().all(|id| self.has_called(MemberId(*id)))
    }

    /// Whether another member leads, in this term or a later one, while this member leads as the
    /// only voter. Another member needs this member's vote to become the leader. So a second leader
    /// means that this member has lost the entry that added a voter.
    fn is_second_leader(&self, message: &Message) -> bool {
        (is_heartbeat(message) || message.get_msg_type() == MessageType::MsgAppend)
            && self.driver.is_leader()
            && self.driver.conf_state().voters == [self.shared.member.0]
    }

    /// Compares the entries of an append with this log. Raft assumes that entries with the same
    /// index and term are equal (Raft paper §5.3), and that a leader has all committed ones (§5.4).
    fn compare_entries(&mut self, append: &Message) -> Option<Finding> {
        let log = self.driver.log();
        let previous = (append.index, append.log_term, append.reject_hint);
        let known = append.entries.iter().take_while(|entry| entry.index <= log.last().0);
        let known = known.map(|entry| (entry.index, entry.term, checksum(entry)));
        let differs = |&(index, term, theirs): &(u64, u64, u64)| match log.entry(Index(index)) {
            Some(own) if own.term == term => theirs != 0 && theirs != checksum(own),
            Some(_) => Index(index) <= self.last_committed(),
            None => self.has_committed_older(Index(index), Term(term)),
        };
        let (index, term, _) = std::iter::once(previous).chain(known).find(differs)?;
        // Only the leader of a term writes its entries. If this is not the sender, the sender was
        // elected with the other entry, and this member's uncommitted entry is the wrong one.
        if term < append.term && index > self.driver.commit().0 {
            return Some(Finding::OwnLoss(WentBack::OtherEntry(Index(index))));
        }
        Some(self.distrust(append))
    }

    /// Finds acknowledged entries that this log lacks. A heartbeat shows them too, but a busy leader
    /// can send them again before its next heartbeat, and the loss of a vote would stay unnoticed.
    fn compare_acknowledged(&self, append: &Message) -> Option<Finding> {
        let acknowledged = Index(append.commit_term);
        (acknowledged > self.driver.last())
            .then_some(Finding::OwnLoss(WentBack::LostEntry(acknowledged)))
    }

    /// Compares a heartbeat with this log. Raft commits the entries up to its commit index unseen,
    /// because this member has acknowledged them. After a rollback it can have older ones there.
    fn compare_heartbeat(&mut self, heartbeat: &Message) -> Option<Finding> {
        let first_index = heartbeat.reject_hint;
        if first_index != 0 && self.has_committed_older(Index(first_index), Term(heartbeat.term)) {
            return Some(self.distrust(heartbeat));
        }
        if heartbeat.commit_term != 0 {
            let member = ShortId(heartbeat.request_snapshot);
            let entry =
                Position { term: Term(heartbeat.term), index: Index(heartbeat.commit_term) };
            self.shared.acknowledged.record(member, entry);
        }
        if self.driver.lacks_release(heartbeat) {
            return Some(Finding::OwnLoss(WentBack::NotReleased));
        }
        let commit = Index(heartbeat.commit);
        let own_term = self.driver.log().term_at(commit);
        let differs = commit > self.driver.commit()
            && heartbeat.log_term != 0
            && own_term.is_some_and(|term| term.0 != heartbeat.log_term);
        differs.then_some(Finding::OwnLoss(WentBack::OtherEntry(commit)))
    }

    /// Returns the last index at which the log is known to have a committed entry. A later entry may
    /// have been overwritten in this step, which the log does not show yet.
    fn last_committed(&self) -> Index {
        self.driver.commit().min(self.driver.persisted())
    }

    /// Whether this member has committed an entry at `index` whose term is below `term`. Terms never
    /// fall along a log, so the answer is known even if this entry is compacted.
    fn has_committed_older(&self, index: Index, term: Term) -> bool {
        let last = self.last_committed();
        index <= last && self.driver.log().term_at(last).is_some_and(|newest| newest < term)
    }

    /// The newest leader and the reason, if this member ignores it.
    pub(super) fn ignored_leader(&self) -> Option<(MemberId, impl std::fmt::Display)> {
        let (leader, term) = self.safeguards.distrusted?;
        (term >= self.driver.state().term).then_some((leader, Warning::OtherEntries))
    }

    /// Ignores the sender of this message for the rest of its term.
    fn distrust(&mut self, message: &Message) -> Finding {
        self.safeguards.distrusted = Some((MemberId(message.from), Term(message.term)));
        Finding::Stranger(Warning::OtherEntries)
    }

    /// Finds a commit that this leader has made and forgotten, in the response of a follower. The
    /// leader would answer reads with old data.
    fn compare_commit(&self, message: &Message) -> Option<Finding> {
        let has_forgotten = message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && message.term == self.driver.state().term.0
            && message.commit > self.driver.commit().0
            && self.driver.is_leader()
            && self.driver.can_read();
        has_forgotten.then_some(Finding::OwnLoss(WentBack::LostCommit(Index(message.commit))))
    }

    /// Whether this vote could elect a member that lacks committed entries.
    ///
    /// A member without data may be one that has lost its disk. So the other members of the quorum
    /// must share a member with every earlier quorum. They do if the number of voters is even. That
    /// is also when the vote is needed: a cluster that grows from one member to two needs both.
    fn is_unsafe_vote(&self, response: &Message) -> bool {
        response.reject_hint == HAS_NO_DATA
            && !response.reject
            && self.driver.conf_state().voters.len() % 2 == 1
    }
}

fn is_heartbeat(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgHeartbeat
}

fn is_vote_response(message: &Message) -> bool {
    use MessageType::{MsgRequestPreVoteResponse, MsgRequestVoteResponse};
    matches!(message.get_msg_type(), MsgRequestVoteResponse | MsgRequestPreVoteResponse)
}

fn is_part_of_an_election(message: &Message) -> bool {
    use MessageType::{MsgRequestPreVote, MsgRequestVote};
    matches!(message.get_msg_type(), MsgRequestVote | MsgRequestPreVote)
        || is_vote_response(message)
}

/// Returns the index at which a leader's own entries begin, unless the entry before is compacted.
fn first_index_of(log: &Log, term: Term) -> Option<Index> {
    let mut index = log.last();
    while log.term_at(index)? == term {
        index = Index(index.0.checked_sub(1)?);
    }
    Some(Index(index.0 + 1))
}

/// Returns the checksum of the entry at `index`, if the log has one with this term.
fn checksum_at(log: &Log, index: u64, term: u64) -> Option<u64> {
    log.entry(Index(index)).filter(|entry| entry.term == term).map(checksum)
}

/// Returns a checksum of an entry's beginning. It is never 0, which stands for no checksum.
fn checksum(entry: &Entry) -> u64 {
    let beginning = &entry.data[..entry.data.len().min(CHECKED_BYTES)];
    u64::from(crc32c::crc32c(beginning)) + 1
}
