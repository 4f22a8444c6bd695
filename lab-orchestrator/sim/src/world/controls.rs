//! Functions with which a `SimulatedLab` changes processes, data, links, disks and clocks.

use lab_protocol::{Ended, MemberPlan, Numbered, Process, TelemetryState};
use node_core::cluster::Member as ClusterMember;
use node_core::inbox::Input;
use node_core::member::MemberParts;
use node_core::shared::Shared;
use node_core::storage::MemoryDisk;
use node_protocol::MemberId;

use super::{ScheduledEvent, World, member_plan};
use crate::journal::Journal;

impl World {
    /// Whether a member's process runs.
    pub(crate) fn is_up(&self, member_index: usize) -> bool {
        self.members[member_index].running.is_some()
    }

    /// The cluster token of the first members.
    pub(crate) fn token(&self) -> &str {
        &self.common.token
    }

    /// The state of a member that runs and is not paused.
    pub(crate) fn shared(&self, member_index: usize) -> Option<&Shared> {
        let member = &self.members[member_index];
        member.running.as_ref().filter(|_| !member.paused).map(|running| running.shared())
    }

    /// The parts of a member that runs.
    pub(crate) fn parts(&self, member_index: usize) -> Option<&MemberParts> {
        self.members.get(member_index)?.running.as_ref().map(|running| &running.member)
    }

    /// Lets each leader send a heartbeat, and each member take a step.
    pub(crate) fn send_heartbeats(&mut self) {
        for member_index in 0..self.members.len() {
            if let Some(running) = &mut self.members[member_index].running {
                running.member.replica.send_heartbeat();
                self.wake(member_index);
            }
        }
    }

    /// Takes the events that were not taken yet.
    pub(crate) fn take_events(&mut self) -> Vec<Numbered> {
        let now = self.now();
        self.journal.take(now)
    }

    /// Starts a timer of the lab.
    pub(crate) fn start_timer(&mut self, at: u64, number: u64) {
        self.schedule(at, ScheduledEvent::Timer { number });
    }

    /// Takes the members whose process has ended since the last call.
    pub(crate) fn take_ended_processes(&mut self) -> Vec<usize> {
        std::mem::take(&mut self.ended_processes)
    }

    /// Takes the timers that have ended.
    pub(crate) fn take_ended_timers(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.ended_timers)
    }

    /// Returns the entry of a new member in the member list.
    pub(crate) fn new_list_entry(&self, member_index: usize, learner: bool) -> ClusterMember {
        ClusterMember { learner, name: String::new(), ..self.members[member_index].listed.clone() }
    }

    /// Returns the number, the URLs and the id of a new member.
    pub(crate) fn new_member_plan(&self, member_index: usize) -> (MemberPlan, MemberId) {
        (member_plan(member_index), self.members[member_index].listed.id)
    }

    pub(crate) fn pause(&mut self, member_index: usize) {
        self.members[member_index].paused = true;
        self.record_process(member_index, Process::Paused { pid: 0 });
        self.record_telemetry(member_index, TelemetryState::Quiet);
    }

    pub(crate) fn resume(&mut self, member_index: usize) {
        self.members[member_index].paused = false;
        self.record_process(member_index, Process::Up { pid: 0 });
        self.record_telemetry(member_index, TelemetryState::Live);
        self.wake(member_index);
    }

    /// Sets the additional duration of each sync of a member's disk. If the disk is stuck, no sync
    /// returns.
    pub(crate) fn set_sync(&mut self, member_index: usize, micros: u64, is_stuck: bool) {
        let member = &mut self.members[member_index];
        (member.sync_micros, member.is_stuck) = (micros, is_stuck);
    }

    pub(crate) fn disk(&self, member_index: usize) -> &MemoryDisk {
        &self.members[member_index].disk
    }

    /// Makes each sync of a member's disk fail from now on, or ends this.
    pub(crate) fn set_dying(&mut self, member_index: usize, is_dying: bool) {
        let member = &mut self.members[member_index];
        member.is_dying = is_dying;
        member.sync_fails = is_dying;
        member.disk.fail_sync(if is_dying { 0 } else { u64::MAX });
    }

    /// Stops a member's process for a moment without a report, or lets it run again.
    pub(crate) fn set_starved(&mut self, member_index: usize, starved: bool) {
        self.members[member_index].starved = starved;
        if !starved {
            self.wake(member_index);
        }
    }

    /// Moves a member's wall clock.
    pub(crate) fn jump_clock(&mut self, member_index: usize, millis: i64) {
        self.members[member_index].wall_ahead_millis += millis;
    }

    /// Puts an input into the queue of a member that runs.
    pub(crate) fn send_input(&mut self, member_index: usize, input: Input) {
        if let Some(running) = &self.members[member_index].running {
            running.send(input);
            self.wake(member_index);
        }
    }

    /// Ends all processes and replaces this world by a new one. The time and the event numbers
    /// continue.
    pub(crate) fn replace_by(&mut self, mut world: Self) {
        for member_index in 0..self.members.len() {
            self.end_process(member_index, false, Ended::Signal { number: 9 }, true);
        }
        let now = self.now();
        let events = self.take_events();
        world.common.clock.advance_micros(now);
        world.journal = Journal::after(self.journal.last(), true);
        world.journal.keep(events);
        *self = world;
    }
}
