//! Compares a member that has healed with what it had promised before its rollback.
//!
//! A member that is released too early loses a write only if more faults follow at the right moment.
//! The simulation knows what the member has forgotten, so it need not wait for them.

use node_core::consensus::Driver;
use node_core::storage::MemoryDisk;
use node_protocol::{Index, MemberId, Term};

use super::{Member, World, member_no};

/// The facts that a member must not forget, from all its processes and disks.
#[derive(Debug, Default)]
pub(super) struct Promises {
    /// Its highest commit index.
    commit: Index,
    /// Its vote of the highest term.
    vote: Option<(Term, MemberId)>,
    /// The life of its process at the last step, if it was healing then.
    healing_in_life: Option<u64>,
}

impl World {
    /// Checks a member after one of its steps, and records its promises.
    pub(super) fn check_healing(&mut self, member_index: usize) {
        let Some(parts) = self.parts(member_index) else { return };
        let (member, driver) = (&self.members[member_index], parts.replica.driver());
        let Promises { commit, vote, healing_in_life } = member.promises;
        let has_healed = !driver.is_healing() && healing_in_life == Some(member.life);
        let fault = if driver.is_healing() {
            (!member.was_rolled_back && !member.was_moved)
                .then(|| "heals, but has lost nothing".to_owned())
        } else if has_healed {
            self.find_broken_promise(member, driver)
        } else {
            None
        };
        let state = driver.state();
        self.members[member_index].promises = Promises {
            commit: commit.max(driver.commit()),
            vote: vote.max(state.vote.map(|candidate| (state.term, candidate))),
            healing_in_life: driver.is_healing().then_some(member.life),
        };
        self.members[member_index].has_unhealed_loss &= !has_healed;
        self.had_only_voter |= self.members[member_index].last_status.voters.len() == 1;
        if let Some(fault) = fault {
            self.note_violation(format!("healing: {} {fault}", member_no(member_index)));
        }
    }

    /// Compares the present process with the promises as soon as it is not healing.
    pub(super) fn expect_healing(&mut self, member_index: usize) {
        let member = &mut self.members[member_index];
        member.promises.healing_in_life = Some(member.life);
    }

    /// Checks after one of its steps that a leader does not stay in office through healing members.
    pub(super) fn check_leader_of_healers(&mut self, member_index: usize, has_ticked: bool) {
        let Some(parts) = self.parts(member_index) else { return };
        let driver = parts.replica.driver();
        let is_healer = |member: &Member| driver.is_healer(member.id);
        let needs_healers = self.members.iter().any(is_healer) && {
            let voters = driver.conf_state().voters;
            let counts = |member: &&Member| {
                voters.contains(&member.id.0) && member.running.is_some() && !is_healer(member)
            };
            2 * self.members.iter().filter(counts).count() <= voters.len()
        };
        let ticks = &mut self.members[member_index].ticks_with_healers;
        *ticks = if needs_healers { *ticks + u32::from(has_ticked) } else { 0 };
        // One check can still count an earlier answer, and a transfer starts the timeout again.
        if *ticks == 4 * self.common.settings.election_ticks {
            let leader = member_no(member_index);
            self.note_violation(format!("healing: {leader} leads without an intact majority"));
        }
    }

    /// Describes what a member that has just healed still lacks.
    fn find_broken_promise(&self, member: &Member, driver: &Driver) -> Option<String> {
        let Promises { commit, vote, .. } = member.promises;
        if driver.last() < commit {
            return Some(format!("has healed without entry {commit}, which it had committed"));
        }
        let (term, candidate) = vote?;
        let state = driver.state();
        // A candidate that has forgotten its campaign, or has no vote, cannot use the old vote.
        let can_use_vote = |other: &Member| {
            other.id == candidate
                && !other.was_rolled_back
                && driver.conf_state().voters.contains(&candidate.0)
        };
        let is_open = state.term == term && state.vote.is_none()
            || state.term < term && self.members.iter().any(can_use_vote);
        is_open.then(|| format!("has healed in term {}, and can vote again in {term}", state.term))
    }

    /// Whether healing members leave no majority, by the list of any member. That includes the lists
    /// that they have lost, because a voter can be the last one that knew of its vote.
    ///
    /// Copies need no such majority, unless the members change or one is known to have gone back.
    pub(super) fn lacks_intact_majority(&self) -> bool {
        let can_change = self.members.len() > self.common.membership.members().count();
        let has_forgotten =
            |index| self.parts(index).is_some_and(|parts| parts.replica.driver().has_forgotten());
        if !can_change && !(0..self.members.len()).any(has_forgotten) {
            return false;
        }
        let running = (0..self.members.len()).filter_map(|member_index| self.parts(member_index));
        let lists = running.map(|parts| parts.replica.driver().conf_state().voters);
        let healing = self.members.iter().filter(|member| member.is_healing());
        lists.chain(healing.flat_map(|member| member.lost_voters.clone())).any(|voters| {
            let listed = || self.members.iter().filter(|member| voters.contains(&member.id.0));
            let intact = listed().filter(|member| member.is_intact());
            listed().any(Member::is_healing) && 2 * intact.count() <= voters.len()
        })
    }
}

impl Member {
    /// Gives a stopped member an older disk.
    pub(super) fn go_back_to(&mut self, disk: MemoryDisk) {
        self.disk = disk;
        self.was_rolled_back = true;
        self.lost_voters.push(self.final_voters.clone());
    }

    /// Whether it can help to elect a leader. A list can be older than its removal, and the vote of a
    /// member that has no data yet cannot be told from that of a member with a lost disk.
    fn is_intact(&self) -> bool {
        !self.is_healing() && !self.is_removed && self.last_status.last > Index(0)
    }

    pub(super) fn is_healing(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.shared().status.is_healing())
    }
}
