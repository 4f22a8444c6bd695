//! The journal of the model: reports of members, processes, links and clients.

use lab_protocol::node_protocol::telemetry::{TermRun, Traced};
use lab_protocol::node_protocol::{ClusterId, MemberId, Revision, Role, Status, Term, TraceEvent};
use lab_protocol::{
    Command, CommandId, CommandSource, Event, MemberNo, Numbered, OpId, Process, TelemetryState,
};

use super::{HEARTBEAT, Lab, index};

impl Lab {
    /// Adds an event that reaches the journal at once.
    pub(super) fn record(&mut self, event: Event) {
        self.events.push((self.now, event));
    }

    pub(crate) fn command(&mut self, command: Command) {
        self.last_command += 1;
        let (id, by) = (CommandId(self.last_command), CommandSource::Drill);
        self.record(Event::Asked { id, by, command });
    }

    /// Begins a step of the scenario.
    pub(crate) fn step(&mut self, number: u32) {
        self.record(Event::Step { number, text: String::new() });
    }

    /// Adds an event with a delay, after all earlier ones of its source.
    fn record_late(&mut self, source: u8, delay: u64, event: Event) -> u64 {
        let arrived = self.arrived.entry(source).or_default();
        *arrived = (*arrived).max(self.now + delay);
        self.events.push((*arrived, event));
        *arrived
    }

    pub(super) fn record_process(&mut self, number: u8, process: Process) {
        let delay = self.random.below(20_000) as u64;
        let event = Event::Process { member: MemberNo(number), process };
        let arrived = self.record_late(0, delay, event);
        let of_member = self.arrived.entry(number).or_default();
        // The lab listens to a process after it knows that the process runs.
        if self.members.get(&number).is_some_and(|member| member.runs()) {
            *of_member = arrived.max(*of_member);
        }
    }

    /// Adds a report of a member.
    fn record_report(&mut self, number: u8, event: Event) {
        let delay = self.members[&number].report_delay;
        self.record_late(number, delay, event);
    }

    /// Starts a process.
    pub(super) fn start(&mut self, number: u8) {
        let now = self.now;
        // The delay is mostly short. Reports from a busy machine take longer.
        let delay = [0, 2_000, 20_000, 150_000][self.random.below(4)];
        let member = self.members.get_mut(&number).expect("it exists");
        member.starts += 1;
        (member.is_up, member.is_paused, member.last_contact) = (true, false, now);
        member.report_delay = delay;
        (member.role, member.leader, member.reported) = (Role::Follower, None, None);
        member.traced = 0;
        let (id, pid) = (MemberId(member.id), member.starts);
        let started = TraceEvent::Started {
            boot: pid.into(),
            last: index(member.log.len()),
            applied: index(member.applied),
        };
        self.record_process(number, Process::Up { pid });
        let (member, cluster) = (MemberNo(number), ClusterId(self.cluster));
        if let Some(revision) = self.restored {
            let began_at = revision;
            self.record_report(number, Event::Restored { member, cluster, revision, began_at });
        }
        self.record_report(number, Event::Identified { member, id, cluster });
        self.record_report(number, Event::Telemetry { member, feed: TelemetryState::Live });
        self.trace(number, started);
    }

    pub(super) fn trace(&mut self, number: u8, event: TraceEvent) {
        let member = self.members.get_mut(&number).expect("it exists");
        member.traced += 1;
        let traced = Traced { seq: member.traced, at_micros: self.now, event };
        self.record_report(number, Event::Trace { member: MemberNo(number), traced });
    }

    /// Reports the status of a member if it is due.
    pub(super) fn report(&mut self, number: u8) {
        let status = self.status(number);
        let last = self.members[&number].reported.as_ref();
        let is_old = last.is_none_or(|last| {
            last.role != status.role
                || last.term != status.term
                || self.now - last.at_micros >= 10 * HEARTBEAT
        });
        let is_new = last.is_none_or(|last| !status.equals_except_time(last));
        if is_old || is_new && self.random.below(3) == 0 {
            self.members.get_mut(&number).expect("it runs").reported = Some(status.clone());
            let status = Box::new(status);
            self.record_report(number, Event::Status { member: MemberNo(number), status });
        }
    }

    fn status(&self, number: u8) -> Status {
        let member = &self.members[&number];
        let mut terms: Vec<TermRun> = Vec::new();
        for (first, (term, _)) in (1..).zip(&member.log) {
            if terms.last().is_none_or(|run| run.term != Term(*term)) {
                terms.push(TermRun { first: index(first), term: Term(*term) });
            }
        }
        let id = |number: &u8| self.members.get(number).map(|member| MemberId(member.id));
        Status {
            role: member.role,
            term: Term(member.term),
            leader: member.leader.as_ref().and_then(id),
            last: index(member.log.len()),
            persisted: index(member.log.len()),
            commit: index(member.commit),
            applied: index(member.applied),
            terms,
            revision: Revision(self.stores[member.applied].revision),
            voters: member.voters.iter().filter_map(id).collect(),
            ..Status::default_at(self.now)
        }
    }

    /// Adds the event that names the cluster of an answer. Like the lab, the model adds it only for
    /// the first answer and for answers of a restored cluster.
    pub(super) fn answered(&mut self, op: u64) {
        if self.cluster > 1 || !self.has_answered {
            self.has_answered = true;
            self.record(Event::AnsweredBy { op: OpId(op), cluster: ClusterId(self.cluster) });
        }
    }

    /// The events in the order in which they arrive.
    pub(crate) fn journal(&self) -> Vec<Numbered> {
        let mut events = self.events.clone();
        events.sort_by_key(|(arrived, _)| *arrived);
        let numbered = |(seq, (at_micros, event))| Numbered { seq, at_micros, event };
        (1..).zip(events).map(numbered).collect()
    }
}
