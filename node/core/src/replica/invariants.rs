//! The invariants of consensus and replica, as debug assertions. The tests and the simulation run
//! them after every step; a release build has none of this code.

use node_protocol::{Index, MemberId, Role, Term};
use raft::eraftpb::MessageType;

use super::{Replica, planted};
use crate::packet::Packet;

/// The values at the last check that may change only in certain ways.
#[derive(Debug, Default)]
pub(super) struct LastChecked {
    term: Term,
    vote: Option<MemberId>,
    leader: Option<MemberId>,
    commit: Index,
    applied: Index,
}

impl Replica {
    /// Checks the state at the end of a step (Raft paper, figure 2).
    pub(super) fn check_state(&mut self) {
        if !cfg!(debug_assertions) || planted::switches_safeguards_off(self) {
            return;
        }
        let driver = &self.driver;
        let state = driver.state();
        let commit = driver.commit();
        let applied = self.shared.status.applied();
        let old = &self.last_checked;
        let is_same_term = state.term == old.term;
        debug_assert!(state.term >= old.term, "the term never decreases");
        debug_assert!(
            !is_same_term || old.vote.is_none() || state.vote == old.vote,
            "a member votes once in a term"
        );
        let old_leader = old.leader.filter(|_| is_same_term);
        debug_assert!(
            old_leader.zip(state.leader).is_none_or(|(old, new)| old == new),
            "a term has one leader"
        );
        debug_assert!(commit >= old.commit, "the commit index never decreases");
        debug_assert!(applied >= old.applied, "the applied index never decreases");
        debug_assert!(applied <= commit, "only committed entries are applied");
        debug_assert!(commit <= driver.last(), "the log has all committed entries");
        debug_assert!(driver.persisted() <= driver.last(), "only entries of the log are durable");
        debug_assert!(
            driver.log().first().0 <= applied.0 + 1,
            "the log is compacted only up to applied entries"
        );
        debug_assert!(
            !driver.has_forgotten() || matches!(state.role, Role::Follower | Role::Learner),
            "a member that went back in time does not campaign"
        );
        if driver.is_leader() {
            debug_assert!(!driver.is_healing(), "a healing member does not lead");
            debug_assert!(state.vote == Some(self.shared.member), "a leader has voted for itself");
            debug_assert!(
                !driver.can_read() || commit <= driver.persisted(),
                "a leader commits only entries that it has synced"
            );
        }
        debug_assert!(
            self.shared.lessor.lock().is_leading() == driver.is_leader(),
            "leases expire only at the leader"
        );
        let leader = state.leader.or(old_leader);
        self.last_checked =
            LastChecked { term: state.term, vote: state.vote, leader, commit, applied };
    }

    /// Checks that the messages that are about to be sent promise only what is durable.
    pub(super) fn check_promises(&self) {
        if !cfg!(debug_assertions) || planted::switches_safeguards_off(self) {
            return;
        }
        // raft-rs lowers its index when it accepts a snapshot, but the entries are still on disk.
        let durable = match self.driver.accepted_snapshot() {
            Some(_) => self.driver.persisted().max(self.writes.durable),
            None => self.driver.persisted(),
        };
        for (_, packet) in &self.outgoing {
            let Packet::Raft(message) = packet else { continue };
            if message.reject || Term(message.term) != self.driver.state().term {
                continue;
            }
            match message.get_msg_type() {
                MessageType::MsgAppendResponse => debug_assert!(
                    Index(message.index) <= durable,
                    "only durable entries are acknowledged: entry {} is beyond {durable}",
                    message.index
                ),
                MessageType::MsgRequestVote | MessageType::MsgRequestVoteResponse => {
                    debug_assert!(!self.writes.has_unsynced_vote(), "a vote is durable first");
                }
                _ => {}
            }
        }
    }
}
