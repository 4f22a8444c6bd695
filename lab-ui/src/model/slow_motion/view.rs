//! The cluster in the middle of a span.
//!
//! A member sends its status only a few times a second, and a whole election fits between two of
//! them. So a view also applies the member's trace events to its last status.

use std::collections::BTreeMap;

use lab_protocol::state::LabState;
use lab_protocol::{Event, MemberNo, Numbered};
use node_protocol::telemetry::EntryBrief;
use node_protocol::{Index, MemberId, Role, Status, Term, TraceEvent};

use crate::model::{Flights, logs, moment};

/// The cluster after some of a span's events.
#[derive(Clone, Debug)]
pub struct View {
    /// The lab's state, with all that the members have reported so far.
    pub state: LabState,
    /// The messages, of which the timers need the last arrivals.
    pub flights: Flights,
    played: usize,
    /// The last index of each member's log at the start of its process.
    started: BTreeMap<MemberNo, Index>,
}

impl View {
    /// Creates the view before the first event.
    pub(super) fn new(mut state: LabState) -> Self {
        for member in state.members.values_mut() {
            if let Some(status) = &mut member.status {
                logs::add_newer_entries(status, &member.briefs);
            }
        }
        let mut flights = Flights::default();
        flights.reduced_motion = true;
        Self { state, flights, played: 0, started: BTreeMap::new() }
    }

    /// Number of the events that the view has.
    pub(super) fn played(&self) -> usize {
        self.played
    }

    /// Adds the next event of the new order.
    pub(super) fn play(&mut self, numbered: &Numbered) {
        self.played += 1;
        let at_micros = numbered.at_micros.max(self.state.at_micros);
        let next = Numbered { seq: self.state.seq + 1, at_micros, event: numbered.event.clone() };
        if let Event::Identified { member, id, cluster } = next.event
            && let Some(known) = self.state.members.get_mut(&member)
            && (known.has_lost_disk || known.id != Some((id, cluster)))
        {
            // The last status is that of another disk.
            (known.status, known.has_lost_disk) = (None, false);
        }
        moment::apply(&mut self.state, &mut self.flights, &next);
        match &next.event {
            Event::Trace { member, traced } => {
                self.follow_trace(*member, &traced.event);
                self.complete_leader(*member);
            }
            Event::Status { member, .. } => self.complete_leader(*member),
            _ => {}
        }
    }

    /// Returns the status of a member that still has its disk.
    pub(super) fn status(&self, no: MemberNo) -> Option<&Status> {
        logs::status(self.state.members.get(&no)?)
    }

    fn follow_trace(&mut self, no: MemberNo, event: &TraceEvent) {
        let now_micros = self.state.at_micros;
        if let TraceEvent::Appended { entries } = event {
            self.copy_terms(no, entries);
        }
        let Some(member) = self.state.members.get_mut(&no) else { return };
        match *event {
            TraceEvent::Started { last, .. } => _ = self.started.insert(no, last),
            // These events have the member's term, which a picture needs first.
            TraceEvent::Became { .. }
            | TraceEvent::LeaderSeen { .. }
            | TraceEvent::VoteCast { pre: false, granted: true, .. }
                if member.status.is_none() =>
            {
                let last = self.started.get(&no).copied().unwrap_or_default();
                let first = Index(last.0 + 1);
                member.status =
                    Some(Status { first, last, persisted: last, ..Status::default_at(now_micros) });
            }
            _ => {}
        }
        let (Some((own_id, _)), Some(status)) = (member.id, &mut member.status) else { return };
        if apply_to_status(status, own_id, event) == TimerEffect::Reset {
            status.election_elapsed_ticks = 0;
            (status.at_micros, member.status_at_micros) = (now_micros, now_micros);
        }
    }

    /// Tells a member where the terms of new entries begin. It reports only the last entries of a batch.
    fn copy_terms(&mut self, no: MemberNo, entries: &[EntryBrief]) {
        let Some(last) = entries.last() else { return };
        let statuses = self.state.members.values().filter_map(logs::status);
        let mut logs = statuses.map(|status| &status.terms);
        let known = logs.find(|runs| runs.iter().any(|run| run.term == last.term)).cloned();
        if let Some(status) = self.state.members.get_mut(&no).and_then(|it| it.status.as_mut()) {
            for run in known.iter().flatten().filter(|run| run.first <= last.index) {
                logs::begin_term(status, run.first, run.term);
            }
        }
    }

    /// Gives a leader what its follower has reported first. The follower has each entry of the term,
    /// and each commit, from the leader.
    fn complete_leader(&mut self, follower: MemberNo) {
        let Some(known) = self.status(follower).filter(|it| it.role != Role::Leader) else {
            return;
        };
        let (term, commit) = (known.term, known.commit);
        let last = (logs::term_at(known, known.last.0) == term.0).then_some(known.last);
        let leader = known.leader.and_then(|id| self.state.member_of(id));
        let status = leader.and_then(|no| self.state.members.get_mut(&no)?.status.as_mut());
        let Some(status) = status.filter(|it| (it.role, it.term) == (Role::Leader, term)) else {
            return;
        };
        if let Some(last) = last.filter(|last| *last > status.last) {
            logs::begin_term(status, Index(status.last.0 + 1), term);
            status.last = last;
        }
        // A leader commits only entries that it has synced itself.
        status.commit = status.commit.max(commit.min(status.last));
        status.persisted = status.persisted.max(status.commit);
    }
}

/// The effect of a trace event on its member's election timer.
#[derive(PartialEq, Eq)]
enum TimerEffect {
    Reset,
    Nothing,
}

fn apply_to_status(status: &mut Status, own_id: MemberId, event: &TraceEvent) -> TimerEffect {
    match *event {
        TraceEvent::Started { last, .. } => {
            (status.last, status.persisted, status.leader) = (last, last, None);
            status.role = if status.role == Role::Learner { Role::Learner } else { Role::Follower };
            return TimerEffect::Reset;
        }
        TraceEvent::Became { role, term, .. } => {
            enter(status, term);
            status.role = role;
            match role {
                Role::PreCandidate => status.leader = None,
                Role::Candidate => (status.vote, status.leader) = (Some(own_id), None),
                Role::Leader => {
                    status.leader = Some(own_id);
                    logs::begin_term(status, Index(status.last.0 + 1), term);
                }
                Role::Follower | Role::Learner => {}
            }
            return TimerEffect::Reset;
        }
        TraceEvent::LeaderSeen { term, leader } => {
            enter(status, term);
            status.leader = leader;
            if leader.is_some() {
                return TimerEffect::Reset;
            }
        }
        TraceEvent::VoteCast { candidate, term, pre: false, granted: true, .. } => {
            enter(status, term);
            status.vote = Some(candidate);
            return TimerEffect::Reset;
        }
        TraceEvent::Appended { ref entries } => {
            entries.iter().for_each(|entry| logs::append(status, entry));
        }
        TraceEvent::Truncated { from, .. } => {
            status.last = status.last.min(Index(from.0.saturating_sub(1)));
            status.persisted = status.persisted.min(status.last);
            status.terms.retain(|run| run.first < from);
        }
        _ => {}
    }
    TimerEffect::Nothing
}

/// Moves a member to a later term.
fn enter(status: &mut Status, term: Term) {
    if term > status.term {
        (status.term, status.vote, status.leader) = (term, None, None);
    }
}
