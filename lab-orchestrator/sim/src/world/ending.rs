//! The end of a lifetime: all faults end, the members become equal and serve every call, and all keys
//! are read from them.

use etcd_api::etcdserverpb::AlarmMember;
use lab_protocol::{Call, Event};
use node_core::cluster::Membership;
use node_protocol::{Index, MemberId, Role, Status};

use super::progress::PROGRESS_TIMEOUTS;
use super::requests::read_back;
use super::{Member, Running, Violation, World, member_no};
use crate::plan::Action;

/// Maximum time until a restarted member serves clients, at the normal pace.
const RESTART_MICROS: u64 = 500_000;

/// Maximum time until all watches have received all events, after the members have converged.
const WATCHED_MICROS: u64 = 5_000_000;

impl World {
    /// Ends all faults, waits until the members are equal, and reads all keys from them.
    pub(super) fn end(&mut self) -> Result<(), Violation> {
        self.record_note(
            "The plan is done: everything is healed, and the members must become equal.",
        );
        self.planned_falls.clear();
        self.freeze_at_change = None;
        for action in [Action::HealNetwork, Action::SlowNetwork(0), Action::Lossy(0)] {
            self.perform(&action)?;
        }
        self.perform(&Action::Repeating(0))?;
        self.perform(&Action::NarrowLinks(0))?;
        self.restore_addresses();
        for member_index in 0..self.members.len() {
            let member = &mut self.members[member_index];
            // Cancel planned faults that have not happened yet.
            member.disk.fail_sync(u64::MAX);
            (member.power_loss_in_sync, member.sync_fails) = (false, false);
            member.planned_fall = None;
            self.perform(&Action::SlowDisk(member_index, 0))?;
            self.perform(&Action::Resume(member_index))?;
            self.perform(&Action::Restart(member_index))?;
        }
        let mut deadline = self.now() + self.progress_micros();
        if !self.converge_or_wait_for_operator()? {
            return Ok(());
        }
        if self.roll_back_the_rest()? {
            deadline = self.now() + self.progress_micros();
            self.converge()?;
        }
        self.stop_removed()?;
        self.check_progress(deadline)?;
        self.converge()?;
        self.restart_follower()?;
        self.converge()?;
        self.complete_watches();
        let revision = self.highest_revision();
        let limit = self.now() + WATCHED_MICROS * self.pace;
        if !self.run_until(limit, |world| world.incomplete_watches(revision).next().is_none())? {
            let incomplete_watches: Vec<_> =
                self.incomplete_watches(revision).map(|watch| watch.0).collect();
            return Err(format!(
                "watches: all members are equal, but the watches {incomplete_watches:?} have not \
                 received all events up to revision {revision} after {} s",
                WATCHED_MICROS * self.pace / 1_000_000
            ));
        }
        // A lease may have expired meanwhile.
        self.converge()?;
        self.check_long_leases()?;
        self.read_back()
    }

    /// Waits until the members are equal. Returns `false` if they rightly wait for an operator.
    fn converge_or_wait_for_operator(&mut self) -> Result<bool, Violation> {
        match self.converge() {
            Err(why) if why.starts_with("convergence") && self.lacks_intact_majority() => {
                self.record_note("No majority is left that has forgotten nothing.");
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }

    /// Time after the end of the faults within which the cluster must work again.
    fn progress_micros(&self) -> u64 {
        PROGRESS_TIMEOUTS * self.timeout_micros()
    }

    /// Restarts a follower while no other entries are written, and then writes through it. This
    /// tests that a restarted member serves clients without first receiving a new entry.
    fn restart_follower(&mut self) -> Result<(), Violation> {
        let Some((leader, list)) = self.newest_leader() else { return Ok(()) };
        let leader = leader.leader;
        let is_follower =
            |member: &Member| Some(member.id) != leader && list.get(member.id).is_some();
        let Some(member_index) = self.members.iter().position(is_follower) else { return Ok(()) };
        if self.members[member_index].has_alarm() {
            return Ok(()); // The cluster refuses writes until the alarm is disarmed.
        }
        // First wait until it has flushed all entries. Otherwise it would apply some of them again
        // after the restart, as if it had received new ones.
        let limit = self.now() + self.progress_micros();
        if !self.run_until(limit, |world| world.members[member_index].has_flushed())? {
            return Err(format!(
                "restart: {} did not flush what it applied",
                member_no(member_index)
            ));
        }
        self.stop(member_index, false)?;
        self.start(member_index)?;
        // Give it time to start.
        // A member that cannot be called offers its way back after an election timeout.
        let way_back_micros = if self.has_moved_member() { 2 * self.timeout_micros() } else { 0 };
        let limit_micros = RESTART_MICROS * self.pace + 4 * self.round_trip_micros;
        let ready = self.now() + limit_micros + way_back_micros;
        self.run_until(ready, |_| false)?;
        let call = Call::Put { key: "restarted".into(), value: "written".into() };
        // Messages can overtake each other, and then only a heartbeat brings the commit index.
        self.invoke(0, member_index, call, limit_micros);
        let limit = self.now() + self.progress_micros();
        if !self.clients.are_answered() {
            self.run_until(limit, |world| world.clients.are_answered())?;
        }
        match &self.clients.last {
            Some(outcome) if outcome.is_ok() => Ok(()),
            other => Err(format!(
                "restart: {} was restarted in a quiet cluster and did not take a write: {other:?}",
                member_no(member_index)
            )),
        }
    }

    /// Waits until all operations and changes of the members have an answer, and all members are
    /// equal.
    fn converge(&mut self) -> Result<(), Violation> {
        // A change that has no answer yet can remove a member later.
        let is_answered = |world: &Self| {
            world.clients.are_answered()
                && world.pending_changes.is_empty()
                && world.now() >= world.changes_possible_until
        };
        let is_over = |world: &Self| is_answered(world) && world.is_equal();
        let limit = self.now() + self.progress_micros();
        if is_over(self) || self.run_until(limit, is_over)? {
            return Ok(());
        }
        let seen: Vec<_> = (0..self.members.len())
            .filter_map(|member_index| self.describe_member(member_index))
            .collect();
        Err(format!(
            "convergence: healed, and not equal after {} s: {}",
            self.progress_micros() / 1_000_000,
            seen.join("; ")
        ))
    }

    /// Describes the state of a running member; `None` if it is down.
    fn describe_member(&self, member_index: usize) -> Option<String> {
        let member = &self.members[member_index];
        let Status { role, term, last, commit, voters, learners, .. } = &*member.last_status;
        let applied = member.running.as_ref()?.shared().status.applied();
        let healing = if member.is_healing() { " (healing)" } else { "" };
        let names_of = |ids: &[MemberId]| {
            let member_index =
                |id: &MemberId| self.members.iter().position(|member| member.id == *id);
            let names = ids
                .iter()
                .filter_map(member_index)
                .map(|member_index| member_no(member_index).to_string());
            names.collect::<Vec<_>>().join(" ")
        };
        Some(format!(
            "{}: {role:?}{healing} in term {term}, last {last}, commit {commit}, applied {applied}, voters \
             {}, learners {}",
            member_no(member_index),
            names_of(voters),
            if learners.is_empty() { "none".into() } else { names_of(learners) },
        ))
    }

    /// The highest revision that any member has.
    fn highest_revision(&self) -> i64 {
        let running = self.members.iter().filter_map(|member| member.running.as_ref());
        running.map(|running| running.shared().store.read().revision().0).max().unwrap_or(0)
    }

    /// Whether all members of the newest configuration are running, know it, and have applied all
    /// entries.
    fn is_equal(&self) -> bool {
        let Some((Status { commit, last, .. }, list)) = self.newest_leader() else { return false };
        commit == last
            && list.members().all(|listed| {
                let member = self.members.iter().find(|member| member.id == listed.id);
                member.is_some_and(|member| member.is_up_to_date(*last, &list))
            })
    }

    /// Returns the status and the member list of the leader with the highest term.
    pub(super) fn newest_leader(&self) -> Option<(&Status, Membership)> {
        let leads = |member: &&Member| member.last_status.role == Role::Leader;
        let leaders = self.members.iter().filter(leads);
        let leader = leaders.max_by_key(|member| member.last_status.term)?;
        Some((&leader.last_status, leader.running.as_ref()?.shared().membership.read().clone()))
    }

    /// Records all keys of each member. Fails if the members have different alarms, users or
    /// revisions.
    fn read_back(&mut self) -> Result<(), Violation> {
        let mut reads = Vec::new();
        let mut alarms: Option<(usize, Vec<AlarmMember>)> = None;
        let list = self.newest_leader().map(|(_, list)| list).unwrap_or_default();
        for (member_index, member) in self.members.iter().enumerate() {
            let Some(running) = &member.running else { continue };
            if list.get(member.id).is_none() {
                continue;
            }
            let store = running.shared().store.read();
            let active: Vec<_> = store.alarms().collect();
            match &alarms {
                None => alarms = Some((member_index, active)),
                Some((_, others)) if *others == active => {}
                Some((other, others)) => {
                    let (one, two) = (member_no(member_index), member_no(*other));
                    return Err(format!("alarms: {active:?} on {one}, {others:?} on {two}"));
                }
            }
            drop(store);
            let read = read_back(running, member_index)
                .map_err(|why| format!("{} cannot be read back: {why}", member_no(member_index)))?;
            reads.push(read);
        }
        let listed = self.members.iter().filter(|member| list.get(member.id).is_some());
        let stores =
            listed.filter_map(|member| Some(member.running.as_ref()?.shared().store.read()));
        let users: Vec<_> = stores.clone().map(|store| store.auth().clone()).collect();
        if users.iter().any(|other| *other != users[0]) {
            return Err("users: the members have different users or roles".into());
        }
        let revisions: Vec<_> =
            stores.map(|store| (store.revision().0, store.compact_revision().0)).collect();
        for read in reads {
            self.record(Event::ReadBack(Box::new(read)));
        }
        // This comes last, so that the checks can say which write is lost.
        if revisions.iter().any(|other| *other != revisions[0]) {
            return Err(format!("revisions: the current and compact ones differ: {revisions:?}"));
        }
        Ok(())
    }
}

impl Member {
    pub(super) fn has_alarm(&self) -> bool {
        let alarm = |running: &Running| running.shared().store.read().alarms().next().is_some();
        self.running.as_ref().is_some_and(alarm)
    }

    fn has_flushed(&self) -> bool {
        let flushed = |running: &Running| {
            let status = &running.shared().status;
            status.flushed() == status.applied()
        };
        self.running.as_ref().is_some_and(flushed)
    }

    /// Whether it has applied the entry `last`, is not healing, and both its member list and its Raft
    /// configuration match `list`.
    fn is_up_to_date(&self, last: Index, list: &Membership) -> bool {
        let Some(running) = &self.running else { return false };
        running.shared().status.applied() == last
            && !running.shared().status.is_healing()
            && *running.shared().membership.read() == *list
            && self.last_status.voters == list.voters()
            && self.last_status.learners == list.learners()
    }
}
