//! Elections with members whose data directory is a copy.
//!
//! A copy may be old, or its member may only have moved to another disk. The member cannot tell, so it
//! [heals](super::healing). That needs a leader among the other members, and after a move of the whole
//! cluster there is none. So a copy campaigns and votes, under one rule: **its vote counts only in an
//! election in which all voters grant theirs.**
//!
//! ```text
//!   copy ── sealed vote ─► candidate: holds it until all voters have granted theirs
//!                          leader: releases the copies that have elected it
//! ```
//!
//! **Why such a leader is safe.** A member grants its vote only to a log that is at least as new as
//! its own (Raft paper §5.4.1). So the leader has every committed entry that any voter still has. And
//! no voter remembers another campaign in this term or a later one, so no forgotten vote counts.
//!
//! That holds only if the candidate knows all members that can have committed entries:
//!
//! - Its log has no change of the voters that is not applied. Such a change can be committed
//!   already, and the new voters can have gone on.
//! - A copy's vote counts only if it knows the same voters. An older copy can have formed a quorum
//!   with a member that was removed since. Its vote still shows that it has answered.
//! - A copy that is told of a committed change would know the same voters, but not what it has done
//!   with the earlier ones. So it counts as a member that has gone back in time, and does not vote.
//!
//! **Not covered:** an entry whose holders have all gone back in time.

use node_protocol::Index;
use raft::StateRole;
use raft::eraftpb::{EntryType, Message, MessageType};

use super::healing::{HealingId, is_grant};
use super::{Driver, hash_numbers};

/// The votes that a candidate may count only if all voters grant theirs.
#[derive(Debug, Default)]
pub(super) struct Ballot {
    /// The votes of the running campaign; with the attempt of the voter, if it is a copy.
    held: Vec<(Message, Option<HealingId>)>,
    /// The term of the last election that all voters have won for this member.
    unanimous_term: u64,
    /// The copies among its voters.
    copies: Vec<(u64, HealingId)>,
}

impl Driver {
    /// Like [`Self::begin_healing`], for a member whose directory is a copy.
    pub fn begin_healing_as_copy(&mut self, now_micros: u64) {
        self.begin_healing(now_micros);
        self.is_copy = true;
    }

    /// Whether this member is a copy, and a change of the members can be among the entries that have
    /// been committed after `known`.
    pub fn is_copy_told_of_change(&self, known: Index) -> bool {
        if !self.is_copy || self.commit() == known {
            return false;
        }
        let told = known.0 + 1..=self.commit().0;
        let mut entries = self.unapplied().filter(|entry| told.contains(&entry.index));
        self.accepted_snapshot().is_some()
            || entries.any(|entry| entry.get_entry_type() != EntryType::EntryNormal)
    }

    /// Lets a vote of this copy say which voters it knows.
    pub(super) fn add_voters_to_grant(&self, message: &mut Message) {
        if is_grant(message) {
            message.context = self.hash_of_voters().to_vec().into();
        }
    }

    fn hash_of_voters(&self) -> [u8; 8] {
        hash_numbers(&self.conf_state().voters).to_le_bytes()
    }

    /// Processes a vote or pre-vote for this member. `id` is that of a sealed one.
    pub(super) fn receive_grant(
        &mut self,
        grant: Message,
        id: Option<HealingId>,
    ) -> raft::Result<()> {
        // The vote of a copy for itself is in doubt too, so it holds all others.
        if id.is_none() && !self.is_copy {
            self.raw.step(grant)?;
            self.update_state();
        } else if self.is_for_running_campaign(&grant) {
            self.ballot.held.retain(|(held, _)| held.from != grant.from);
            self.ballot.held.push((grant, id));
        }
        if !self.ballot.held.is_empty() && self.is_unanimous() && !self.has_unapplied_change() {
            self.count_held_votes()?;
        }
        Ok(())
    }

    fn is_for_running_campaign(&self, grant: &Message) -> bool {
        let raft = &self.raw.raft;
        match grant.get_msg_type() {
            MessageType::MsgRequestPreVoteResponse => {
                raft.state == StateRole::PreCandidate && grant.term == raft.term + 1
            }
            _ => raft.state == StateRole::Candidate && grant.term == raft.term,
        }
    }

    /// Whether all voters have granted their vote in the running campaign.
    fn is_unanimous(&self) -> bool {
        let counted = self.raw.raft.prs().votes();
        let has_granted = |voter: &u64| {
            counted.get(voter) == Some(&true)
                || self.ballot.held.iter().any(|(held, _)| held.from == *voter)
        };
        self.conf_state().voters.iter().all(has_granted)
    }

    /// Gives the held votes to raft-rs, except those of copies that know other voters.
    pub(in crate::consensus) fn count_held_votes(&mut self) -> raft::Result<()> {
        let (held, voters) = (std::mem::take(&mut self.ballot.held), self.hash_of_voters());
        if self.raw.raft.state == StateRole::Candidate {
            self.ballot.unanimous_term = self.raw.raft.term;
            self.ballot.copies =
                held.iter().filter_map(|(grant, id)| Some((grant.from, (*id)?))).collect();
        }
        for (grant, id) in held {
            if id.is_none() || grant.context == voters[..] {
                self.raw.step(grant)?;
            }
        }
        self.update_state();
        Ok(())
    }

    /// Drops the held votes after a change of role or term. A copy that has won is healed.
    pub(super) fn end_campaign(&mut self) {
        self.ballot.held.clear();
        if self.is_copy && self.is_leader() {
            self.healing = None;
            self.is_copy = false;
        }
    }

    /// Whether all voters have elected this leader, and `peer` has voted as a copy in this attempt.
    pub(super) fn was_elected_by_all_with(&self, peer: u64, id: HealingId) -> bool {
        self.ballot.unanimous_term == self.raw.raft.term && self.ballot.copies.contains(&(peer, id))
    }
}
