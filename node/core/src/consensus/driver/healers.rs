//! A leader's side of [`healing`](super::healing): it sends its log to a *healer*, a follower that
//! is healing, and releases it when the other voters have confirmed the leader.
//!
//! raft-rs counts a follower by its match index, by its activity, and by the contexts in its
//! heartbeat responses. A healer's match index stays 0, it is never active between two steps, and its
//! contexts are removed. So raft-rs keeps probing it, and this module moves the probe forward.

use std::collections::BTreeSet;

use node_protocol::{Index, MemberId};
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use super::Driver;
use super::healing::{HealingId, is_response};

/// A follower that is healing, as its leader knows it.
#[derive(Debug)]
pub(in crate::consensus) struct Healer {
    id: HealingId,
    /// The leader's last entry when it learned of this attempt.
    pub(in crate::consensus) needed: Index,
    /// Last entry that the healer has acknowledged in this attempt.
    stored: Index,
    /// Members that have answered a heartbeat with the id, in the leader's term. With the leader.
    pub(in crate::consensus) answered: BTreeSet<u64>,
    /// Those of them that were not healing.
    pub(in crate::consensus) intact: BTreeSet<u64>,
}

impl HealingId {
    /// The context of the heartbeats that confirm the leader for this attempt. The contexts of reads
    /// are longer.
    fn context(self) -> [u8; 8] {
        self.0.to_le_bytes()
    }
}

impl Driver {
    /// Whether this member leads, and knows that `peer` is healing.
    pub fn is_healer(&self, peer: MemberId) -> bool {
        self.healers.contains_key(&peer.0)
    }

    /// Last entry that a healer has acknowledged; `None` for any other member.
    pub(super) fn stored_by_healer(&self, peer: MemberId) -> Option<Index> {
        self.healers.get(&peer.0).map(|healer| healer.stored)
    }

    /// Takes an unsealed response of a healer that is not its receipt, and asks for the receipt.
    /// Returns whether it was one. It must not count: the healer may have been rolled back again.
    pub(super) fn asks_for_receipt(&mut self, response: &Message) -> bool {
        let Some(healer) = self.healers.get(&response.from) else { return false };
        let receipt = healer.id.receipt();
        let asks = is_response(response)
            && response.term == self.raw.raft.term
            && response.context != receipt;
        if asks {
            let question = Message { context: receipt, ..self.heartbeat_to(response.from) };
            self.raw.raft.msgs.push(question);
        }
        asks
    }

    /// Records who is healing and who confirms this leader. `id` is that of a sealed response.
    pub(in crate::consensus) fn note_response(
        &mut self,
        response: &Message,
        id: Option<HealingId>,
    ) {
        let (raft, from) = (&self.raw.raft, response.from);
        if (id.is_none() && self.healers.is_empty())
            || !(is_response(response) && response.term == raft.term && self.is_leader())
            || raft.prs().get(from).is_none()
        {
            return;
        }
        match id {
            Some(id) if self.healers.get(&from).is_some_and(|healer| healer.id == id) => {}
            Some(id) => self.add_healer(from, id),
            // Of a healer's unsealed responses, only its receipt gets here.
            None => drop(self.healers.remove(&from)),
        }
        for healer in self.healers.values_mut() {
            if response.context == healer.id.context()[..] {
                healer.answered.insert(from);
                healer.intact.extend(id.is_none().then_some(from));
            }
        }
    }

    /// Forgets everything that a follower has acknowledged.
    fn add_healer(&mut self, peer: u64, id: HealingId) {
        let (needed, own) = (self.last(), BTreeSet::from([self.raw.raft.id]));
        let healer = Healer { id, needed, stored: Index(0), answered: own.clone(), intact: own };
        self.healers.insert(peer, healer);
        self.early_acks.retain(|ack| ack.from != peer);
        let raft = &mut self.raw.raft;
        if raft.lead_transferee == Some(peer) {
            raft.abort_leader_transfer();
        }
        let progress = raft.mut_prs().get_mut(peer).expect("the caller has found it");
        progress.matched = 0;
        if progress.state != ProgressState::Snapshot {
            progress.become_probe();
            progress.next_idx = needed.0 + 1;
        }
    }

    /// Processes a response that was sealed.
    pub(super) fn receive_from_healer(&mut self, mut response: Message) -> raft::Result<()> {
        let from = response.from;
        if response.term != self.raw.raft.term || !self.is_healer(MemberId(from)) {
            // A later term ends this leadership, whichever member shows it.
            return if response.term > self.raw.raft.term {
                self.raw.step(response)
            } else {
                Ok(())
            };
        }
        let mut result = Ok(());
        if response.get_msg_type() == MessageType::MsgAppendResponse && !response.reject {
            self.continue_probe(&response);
            self.release_if_healed(from, Index(response.index));
        } else {
            response.context.clear();
            result = self.raw.step(response);
        }
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(from) {
            progress.recent_active = false;
        }
        result
    }

    /// Sends the entries after those that a healer has acknowledged.
    fn continue_probe(&mut self, ack: &Message) {
        let lacks_something = ack.index < self.last().0 || ack.commit < self.commit().0;
        let Some(progress) = self.raw.raft.mut_prs().get_mut(ack.from) else { return };
        let is_news = ack.index >= progress.next_idx;
        if progress.state == ProgressState::Snapshot {
            if ack.index < progress.pending_snapshot {
                return;
            }
            progress.become_probe();
        }
        progress.next_idx = progress.next_idx.max(ack.index + 1);
        // The answer to a repeated probe sends nothing, or the probes would multiply.
        if is_news || !lacks_something {
            progress.resume();
        }
        if is_news && lacks_something {
            // raft-rs sends a snapshot only to an active follower.
            progress.recent_active = true;
            self.raw.raft.send_append(ack.from);
        }
    }

    /// Releases a healer that has all it needs. Each heartbeat causes a probe and so an
    /// acknowledgement, which repeats a lost release.
    fn release_if_healed(&mut self, peer: u64, stored: Index) {
        let Some(healer) = self.healers.get_mut(&peer) else { return };
        healer.stored = healer.stored.max(stored);
        let healer = &self.healers[&peer];
        if stored >= healer.needed && self.is_confirmed_for(peer, healer) {
            let (request_snapshot, context) = (healer.id.0, healer.id.receipt());
            let release = Message { request_snapshot, context, ..self.heartbeat_to(peer) };
            self.raw.raft.msgs.push(release);
        }
    }

    /// Whether the voters have confirmed this leader for a healer: the first two rules of
    /// [`healing`](super::healing).
    fn is_confirmed_for(&self, peer: u64, healer: &Healer) -> bool {
        // Before a change is applied, the voters can be others than this leader believes.
        if self.has_unapplied_change() {
            return false;
        }
        let voters = self.conf_state().voters;
        let others = || voters.iter().filter(|voter| **voter != peer);
        let intact = others().filter(|voter| healer.intact.contains(voter)).count();
        let has_left_old_voters =
            self.raw.raft.commit_to_current_term() && self.commit() > self.last_at_change;
        let has_no_successor = 2 * intact > voters.len()
            || 2 * intact == voters.len() && has_left_old_voters
            || self.was_elected_by_all_with(peer, healer.id);
        has_no_successor && others().all(|voter| healer.answered.contains(voter))
    }

    /// Asks the voters that have not confirmed this leader yet, once in a heartbeat interval.
    pub(super) fn ask_for_confirmations(&mut self) {
        if self.healers.is_empty() || self.raw.raft.heartbeat_elapsed() != 0 {
            return;
        }
        let progress = self.raw.raft.prs();
        self.healers.retain(|peer, _| progress.get(*peer).is_some());
        for voter in self.conf_state().voters {
            for (_, healer) in self.healers.iter().filter(|(peer, _)| **peer != voter) {
                if !healer.intact.contains(&voter) {
                    let context = healer.id.context().to_vec().into();
                    let question = Message { context, ..self.heartbeat_to(voter) };
                    self.raw.raft.msgs.push(question);
                }
            }
        }
    }

    /// Returns a heartbeat as raft-rs makes it. Its commit index shows a follower that it has lost
    /// entries, before this follower confirms anything.
    fn heartbeat_to(&self, to: u64) -> Message {
        let commit = self.match_index(MemberId(to)).unwrap_or(Index(0)).min(self.commit()).0;
        let (from, term) = (self.raw.raft.id, self.raw.raft.term);
        Message {
            msg_type: MessageType::MsgHeartbeat,
            from,
            to,
            term,
            commit,
            ..Message::default()
        }
    }
}
