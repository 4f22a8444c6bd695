//! Changes of the Raft node that planted bugs need. Only the files `planted.rs` of other modules
//! call these methods, so `raft-node` does not contain them.

use raft::eraftpb::{Entry, Message, MessageType};
use raft::{ReadOnlyOption, StateRole};

use super::Driver;
use super::reads::Reads;

impl Driver {
    /// A leader without a quorum does not step down.
    pub(crate) fn ignore_lost_quorum(&mut self) {
        self.raw.raft.check_quorum = false;
    }

    /// A leader answers reads without confirming that it still leads.
    pub(crate) fn read_by_lease(&mut self) {
        self.raw.raft.read_only.option = ReadOnlyOption::LeaseBased;
    }

    /// After 20 ticks without a result, a pre-candidate becomes leader without votes.
    pub(crate) fn win_without_majority(&mut self) {
        if self.raw.raft.state == StateRole::PreCandidate && self.raw.raft.election_elapsed > 20 {
            self.raw.raft.become_candidate();
            self.raw.raft.become_leader();
            self.update_state();
        }
    }

    /// A candidate becomes leader without waiting for votes.
    pub(crate) fn win_with_own_vote(&mut self) {
        if self.raw.raft.state == StateRole::Candidate && self.last() == self.persisted() {
            self.raw.raft.become_leader();
            self.raw.raft.bcast_append();
            self.update_state();
        }
    }

    /// Gives the vote of this term to the sender of a request, unless its log is too old.
    pub(crate) fn vote_again(&mut self, request: &Message) {
        let raft = &mut self.raw.raft;
        if request.msg_type == MessageType::MsgRequestVote
            && request.term == raft.term
            && raft.raft_log.is_up_to_date(request.index, request.log_term)
        {
            raft.vote = request.from;
        }
    }

    /// Makes the log of a candidate look as new as this member's.
    pub(crate) fn ignore_age_of_log(&self, request: &mut Message) {
        if let MessageType::MsgRequestVote | MessageType::MsgRequestPreVote = request.msg_type {
            let log = &self.raw.raft.raft_log;
            (request.index, request.log_term) = (log.last_index(), log.last_term());
        }
    }

    /// Makes new entries fit behind any entry that has the right index.
    pub(crate) fn ignore_previous_term(&self, append: &mut Message) {
        if append.msg_type == MessageType::MsgAppend
            && let Ok(term @ 1..) = self.raw.raft.raft_log.term(append.index)
        {
            append.log_term = term;
        }
    }

    /// Replaces all uncommitted entries by one empty entry of the current term.
    pub(crate) fn forget_tail(&mut self) {
        let raft = &mut self.raw.raft;
        let index = raft.raft_log.committed + 1;
        if index < raft.raft_log.last_index() {
            let entry = Entry { index, term: raft.term, ..Entry::default() };
            raft.raft_log.append(&[entry]);
        }
    }

    /// Commits entries of earlier terms as soon as a majority stores them.
    pub(crate) fn commit_by_counting(&mut self) {
        if self.is_leader() {
            let (stored, _) = self.raw.raft.mut_prs().maximal_committed_index();
            self.raw.raft.raft_log.commit_to(stored);
        }
    }

    /// Answers a vote request although this member is healing.
    pub(crate) fn vote_while_healing(&mut self, request: &Message) {
        use MessageType::{MsgRequestPreVote, MsgRequestVote};
        if self.is_healing() && matches!(request.msg_type, MsgRequestVote | MsgRequestPreVote) {
            self.raw.step(request.clone()).ok();
        }
    }

    /// Makes a sealed response an ordinary one, and its sender an ordinary follower.
    pub(crate) fn break_seal(&mut self, response: &mut Message) {
        if super::driver::healing::unseal(response).is_some() {
            self.healers.remove(&response.from);
        }
    }

    /// Gives any receipt for which a heartbeat asks.
    pub(crate) fn assume_released(&mut self, heartbeat: &Message) {
        self.released = super::driver::healing::HealingId::asked_by(heartbeat);
    }

    /// Acts as if all voters had answered for each healer; with `as_intact` also as if none of them
    /// were healing.
    pub(crate) fn assume_answers(&mut self, as_intact: bool) {
        let voters = self.conf_state().voters;
        for healer in self.healers.values_mut() {
            healer.answered.extend(&voters);
            healer.intact.extend(voters.iter().filter(|_| as_intact));
        }
    }

    /// Acts as if no candidate could use the voters from before the last change.
    pub(crate) fn forget_last_change(&mut self) {
        self.last_at_change.0 = 0;
    }

    /// Counts the votes of copies without waiting for all voters.
    pub(crate) fn count_copies_at_once(&mut self) {
        self.count_held_votes().ok();
    }

    /// Acts as if no healer needed any entry.
    pub(crate) fn assume_caught_up(&mut self) {
        self.healers.values_mut().for_each(|healer| healer.needed.0 = 0);
    }

    /// Notes a sealed response, but leaves the progress of its sender as it was.
    pub(crate) fn add_healer_with_its_progress(&mut self, response: &Message) {
        let mut response = response.clone();
        let id = super::driver::healing::unseal(&mut response);
        let progress = self.raw.raft.prs().get(response.from).cloned();
        if let Some(progress) = progress.filter(|_| id.is_some()) {
            self.note_response(&response, id);
            *self.raw.raft.mut_prs().get_mut(response.from).expect("it was just read") = progress;
        }
    }

    /// Lets each healer count for the next check of the quorum.
    pub(crate) fn count_healers_as_active(&mut self) {
        for (id, progress) in self.raw.raft.mut_prs().iter_mut() {
            progress.recent_active |= self.healers.contains_key(id);
        }
    }

    /// Takes back the vote of this term.
    pub(crate) fn forget_vote(&mut self) {
        self.raw.raft.vote = raft::INVALID_ID;
        self.update_state();
    }

    /// Allows a configuration change while another is in progress.
    pub(crate) fn forget_pending_change(&mut self) {
        self.raw.raft.pending_conf_index = 0;
    }
}

impl<T> Reads<T> {
    /// The next round uses the context of the first one. The number is above every time.
    pub(crate) fn reuse_context(&mut self) {
        self.next_number = 1 << 62;
    }
}
