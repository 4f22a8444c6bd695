//! The output of the Raft node, and its rules while the log on disk is behind the log in RAM.
//!
//! Raft allows a leader to commit an entry that only its followers have synced. Ours does not, like
//! etcd's: it cannot apply such an entry, so its reads would wait for its disk.

use node_protocol::{Index, MemberId, Term};
use raft::ReadState;
use raft::eraftpb::{Entry, Message, MessageType, Snapshot};

use super::{Driver, healing};
use crate::consensus::log::SnapshotPoint;
use crate::consensus::{split, trace};

/// Output that is ready; [`driver`](super) shows the order of processing.
pub struct Ready {
    /// Messages that need only term and vote to be durable.
    pub send_first: Vec<Message>,
    /// Entries to apply. They are committed and durable on this member.
    pub apply: Vec<Entry>,
    /// Snapshot to install before anything else.
    pub install: Option<Snapshot>,
    /// Messages that need all changes of the log so far to be durable.
    pub send_after: Vec<Message>,
    /// Reads confirmed by the leader, as context and index.
    pub reads: Vec<ReadState>,
    raft_ready: raft::Ready,
}

/// The changes of the log in RAM by one [`Ready`].
pub struct LogChange {
    /// First new entry. All entries after it are new too.
    pub first: Option<Index>,
    /// Whether term or vote are new.
    pub has_vote: bool,
    /// Overwritten entries: first index, its old term, and old last index.
    pub truncated: Option<(Index, Term, Index)>,
}

/// The log in RAM at one moment.
#[derive(Clone, Copy, Debug)]
pub struct LogMark {
    ready: u64,
    last: (Index, Term),
}

impl Driver {
    /// Returns the output that is ready, or `None` if there is nothing to do.
    pub fn ready(&mut self) -> Option<Ready> {
        if !self.raw.has_ready() {
            return None;
        }
        let mut raft_ready = self.raw.ready();
        let mut send_first = split::split_large(raft_ready.take_messages());
        let mut send_after = split::split_large(raft_ready.take_persisted_messages());
        // raft-rs lets a former leader pass a request on, with the id of the member that has asked.
        // A peer closes a connection that brings a frame of another member. The member asks again.
        send_after.retain(|message| message.from == self.settings.member.0);
        // raft-rs lets all messages of a follower wait. These two say nothing about its entries.
        send_first.extend(send_after.extract_if(.., |message| {
            use MessageType::{MsgHeartbeatResponse, MsgReadIndex};
            matches!(message.get_msg_type(), MsgHeartbeatResponse | MsgReadIndex)
        }));
        let state = self.state;
        self.events.extend(send_after.iter().filter_map(|m| trace::sent(m, &state)));
        if let Some(id) = self.healing {
            for message in send_first.iter_mut().chain(&mut send_after) {
                self.add_voters_to_grant(message);
                healing::seal(message, id);
            }
        }
        let snapshot = raft_ready.snapshot();
        let install = (snapshot.get_metadata().index > 0).then(|| snapshot.clone());
        let (apply, reads) = (raft_ready.take_committed_entries(), raft_ready.take_read_states());
        Some(Ready { send_first, apply, install, send_after, reads, raft_ready })
    }

    /// Puts the output's snapshot, entries and hard state into the log in RAM.
    pub fn advance(&mut self, ready: Ready) -> LogChange {
        let Ready { install, raft_ready, .. } = ready;
        let log = self.raw.mut_store();
        let old_vote = (log.hard_state().term, log.hard_state().vote);
        if let Some(snapshot) = install {
            let metadata = snapshot.get_metadata();
            log.reset(&SnapshotPoint {
                index: Index(metadata.index),
                term: Term(metadata.term),
                conf_state: metadata.get_conf_state().clone(),
            });
        }
        if let Some(hard_state) = raft_ready.hs() {
            log.set_hard_state(hard_state.clone());
        }
        let old_last = log.last();
        let change = LogChange {
            first: raft_ready.entries().first().map(|entry| Index(entry.index)),
            has_vote: old_vote != (log.hard_state().term, log.hard_state().vote),
            truncated: log.append(raft_ready.entries()).map(|(from, term)| (from, term, old_last)),
        };
        self.last_ready = raft_ready.number();
        self.raw.advance_append_async(raft_ready);
        change
    }

    /// Marks the log in RAM as it is now.
    pub fn mark(&self) -> LogMark {
        let last = self.log().last();
        let term = self.log().term_at(last).expect("the last entry or the base has a term");
        LogMark { ready: self.last_ready, last: (last, term) }
    }

    /// Reports that the log on disk is durable up to `mark`.
    pub fn report_written(&mut self, LogMark { ready, last: (index, term) }: LogMark) {
        if self.leads_after_removal() {
            // Otherwise raft-rs looks up this member's progress, which no longer exists.
            self.raw.raft.raft_log.maybe_persist(index.0, term.0);
        }
        self.raw.on_persist_ready(ready);
        self.delays_acks = false;
        for ack in std::mem::take(&mut self.early_acks) {
            // Its sender may have been removed meanwhile.
            self.receive(ack).ok();
        }
    }

    /// Counts no acknowledgement until the next [`Self::report_written`].
    pub fn delay_acks(&mut self) {
        self.delays_acks = true;
    }

    /// Returns the part of a received message that may take effect before the log is written.
    pub(super) fn hold_back(&mut self, mut message: Message) -> Option<Message> {
        let kind = message.get_msg_type();
        let is_ack = kind == MessageType::MsgAppendResponse
            && !message.reject
            && message.term == self.raw.raft.term
            && self.is_leader();
        if !is_ack || (message.index <= self.persisted().0 && !self.delays_acks) {
            return (kind != MessageType::MsgTimeoutNow || self.may_campaign()).then_some(message);
        }
        self.raw.raft.prs().get(message.from)?;
        match self.early_acks.iter_mut().find(|ack| ack.from == message.from) {
            Some(ack) => ack.index = ack.index.max(message.index),
            None => self.early_acks.push(message.clone()),
        }
        message.index = self.persisted().0;
        (!self.delays_acks).then_some(message)
    }

    /// raft-rs requires that a new leader has synced its log. Vote requests wait for this, but a
    /// single voter sends none. A member that went back in time never campaigns.
    pub(super) fn may_campaign(&self) -> bool {
        !self.has_forgotten()
            && (self.last() == self.persisted() || !self.raw.raft.prs().is_singleton())
    }

    /// If a majority has synced entries that this leader has not, returns the voter with the most.
    pub fn faster_voter(&self) -> Option<MemberId> {
        let voters = self.conf_state().voters;
        let is_ahead =
            |ack: &&Message| ack.index > self.persisted().0 && voters.contains(&ack.from);
        let ahead = self.early_acks.iter().filter(is_ahead);
        let best = ahead.clone().max_by_key(|ack| ack.index)?;
        (ahead.count() > voters.len() / 2).then_some(MemberId(best.from))
    }

    /// Returns the message that makes `successor` campaign at once. The transfer of raft-rs would
    /// wait for the acknowledgements that are held back.
    pub fn call_to_campaign(&self, successor: MemberId) -> Message {
        let (from, term) = (self.raw.raft.id, self.raw.raft.term);
        let msg_type = MessageType::MsgTimeoutNow;
        Message { msg_type, from, to: successor.0, term, ..Message::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{FOLLOWER, leader_with_entries};
    use super::*;

    /// The new leader took such a request for a damaged frame, warned, and closed the connection.
    #[test]
    fn a_former_leader_passes_no_request_of_another_member_on() {
        const THIRD: u64 = 3;
        let mut driver = leader_with_entries(1, 1);
        let term = driver.state().term.0 + 1;
        let mut heartbeat = Message { from: FOLLOWER.0, to: 1, term, ..Message::default() };
        heartbeat.set_msg_type(MessageType::MsgHeartbeat);
        driver.receive(heartbeat).unwrap();
        for kind in [MessageType::MsgReadIndex, MessageType::MsgTransferLeader] {
            let mut request = Message { from: THIRD, to: 1, ..Message::default() };
            request.set_msg_type(kind);
            request.entries.push(Entry::default());
            driver.receive(request).unwrap();
        }
        let ready = driver.ready().unwrap();
        let sent = ready.send_first.iter().chain(&ready.send_after).map(Message::get_msg_type);
        assert_eq!(Vec::from_iter(sent), [MessageType::MsgHeartbeatResponse]);
    }
}
