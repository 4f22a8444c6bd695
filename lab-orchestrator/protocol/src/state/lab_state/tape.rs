//! The tape: the data of the timeline at the bottom of the page. It covers the last five minutes of
//! the run and is computed from the events. Its size is bounded.
//!
//! ```text
//!  faults   ├──── m3 down ────┤      ├─ cut m1>m2 …
//!  leaders  ├── m3, term 7 ──┤   ├── m1, term 8 …
//!  buckets  ▂▂▃▂▂▂▂▂▃▂▂▂▂▂▂░░░░▅▂▂▂▂  100 ms each: ok, fail, info, waiting, latency
//!  gaps                    └──┘       between two acknowledged writes
//! ```
//!
//! The tape is a field of [`LabState`], so a page that reloads shows the same timeline. A fault
//! appears when it happens, not when it is requested.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use node_protocol::{ClusterId, Role, Term, TraceEvent};
use serde::{Deserialize, Serialize};

use super::write_flow::WriteFlow;
use crate::state::{LabState, Standing};
use crate::{
    Call, Command, CommandId, Event, Link, LinkCondition, MemberNo, OpId, Outcome, Process,
};

/// Length of a bucket. If the timeline shows 30 s, 100 ms are about four pixels.
pub const BUCKET_MICROS: u64 = 100_000;

/// Number of buckets kept: five minutes.
const MAX_BUCKETS: usize = 3_000;

/// Maximum number of leader spans, of faults, of gaps and of terms. The oldest are dropped.
const MAX_SPANS: usize = 200;

/// Maximum number of operations kept that a [`Command::Invoke`] requested. All other operations are
/// only counted.
const MAX_SINGLE_OPERATIONS: usize = 12;

/// Maximum number of open operations that are tracked. An operation that starts while there are so
/// many is not counted, neither as waiting nor by its outcome.
const MAX_OPEN: usize = 16_384;

/// A gap is a longer time than this without an acknowledged write, while at least one write waits.
pub const GAP_MICROS: u64 = 250_000;

/// Link changes within this time after the first one are shown as one fault, because a partition
/// cuts its links one after the other.
pub(crate) const ONE_FAULT_MICROS: u64 = 400_000;

/// A write with this latency is slow. The usual delay of the links is added to it.
const SLOW_MICROS: u64 = 100_000;

/// The history that the page's timeline shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tape {
    /// The time of each leader, ascending by start. Two can overlap, because an old leader may not
    /// know the new one yet.
    pub leaders: VecDeque<LeaderSpan>,
    /// The faults, ascending by start.
    pub faults: VecDeque<FaultSpan>,
    /// The start of the run; later than 0 after *start over*.
    pub began_micros: u64,
    /// Number of the first bucket: it covers `first_bucket * BUCKET_MICROS ..`.
    pub first_bucket: u64,
    /// Client operations in consecutive buckets.
    pub buckets: VecDeque<Bucket>,
    /// Gaps between acknowledged writes, ascending.
    pub gaps: VecDeque<Gap>,
    /// The newest operations that a [`Command::Invoke`] requested, oldest first.
    pub single_operations: VecDeque<SingleOperation>,
    /// Outcomes of all writes of the run.
    pub writes: Outcomes,
    /// Outcomes of all reads of the run.
    pub reads: Outcomes,
    /// The results of the newest writes.
    pub flow: WriteFlow,
    /// The highest number of leaders that one term has had so far.
    pub most_leaders_in_a_term: u8,
    /// Leaders of each term. The key contains the cluster, because the terms of a restored cluster
    /// start from the beginning again.
    leaders_by_term: Vec<((ClusterId, Term), BTreeSet<MemberNo>)>,
    /// Operations without an answer.
    open: BTreeMap<OpId, OpenOperation>,
    /// The newest [`Command::Invoke`]s whose operations have not begun, oldest first.
    requests: VecDeque<RequestedOperation>,
    /// Links that are cut.
    cut: BTreeSet<Link>,
    /// Links that are delayed.
    delayed: BTreeSet<Link>,
    /// Links that are not open, cut or delayed.
    disturbed: BTreeSet<Link>,
    /// Time of the last acknowledged write, or of the first write after a time without writes. The
    /// next gap begins there.
    acked_micros: Option<u64>,
    waiting_writes: u32,
    waiting_reads: u32,
}

/// The time of one member as leader, as it reported it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderSpan {
    /// The leader.
    pub member: MemberNo,
    /// The term.
    pub term: Term,
    /// Start, microseconds of the run.
    pub from_micros: u64,
    /// End; `None` while it lasts.
    pub until_micros: Option<u64>,
}

/// One fault and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultSpan {
    /// The fault.
    pub fault: TapeFault,
    /// Start, microseconds of the run.
    pub from_micros: u64,
    /// End; `None` while it lasts.
    pub until_micros: Option<u64>,
}

/// A fault as the timeline shows it.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TapeFault {
    /// A process is down.
    Down { member: MemberNo },
    /// A process is paused by SIGSTOP.
    Paused { member: MemberNo },
    /// These links are cut; ascending.
    Cut { links: Vec<Link> },
    /// These links are delayed; ascending.
    Delayed { links: Vec<Link> },
    /// These links have another condition; ascending.
    Disturbed { links: Vec<Link> },
    /// An injected fault.
    Injected { fault: crate::Fault },
}

/// The client operations of 100 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    /// Writes that returned.
    pub writes: Outcomes,
    /// Reads that returned.
    pub reads: Outcomes,
    /// Writes without an answer at the end of the bucket.
    pub waiting_writes: u32,
    /// Reads without an answer at the end of the bucket.
    pub waiting_reads: u32,
    /// Sum of the latencies of acknowledged writes, microseconds.
    pub write_micros_sum: u64,
    /// The highest latency of an acknowledged write, microseconds; 0 without any.
    pub write_micros_max: u64,
}

/// The number of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    /// Succeeded.
    pub ok: u64,
    /// Failed, without effect.
    pub fail: u64,
    /// Unknown.
    pub info: u64,
}

/// A gap between two acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Start, microseconds of the run: the last acknowledged write, or the first write after a time
    /// without writes.
    pub from_micros: u64,
    /// End, microseconds of the run: the next acknowledged write.
    pub until_micros: u64,
    /// Number of writes that waited at its end, the acknowledged one included.
    pub waited: u32,
}

/// An operation that a [`Command::Invoke`] requested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SingleOperation {
    /// Its number.
    pub op: OpId,
    /// The member that received it.
    pub member: MemberNo,
    /// The call.
    pub call: Call,
    /// Start, microseconds of the run.
    pub at_micros: u64,
    /// The outcome and its time; `None` while it is open.
    pub returned: Option<(u64, Outcome)>,
}

/// An operation without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct OpenOperation {
    at_micros: u64,
    member: MemberNo,
    write: bool,
}

/// A [`Command::Invoke`] whose operation has not begun yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RequestedOperation {
    id: CommandId,
    member: MemberNo,
    key: String,
    write: bool,
}

impl Outcomes {
    fn count(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Ok(_) | Outcome::Txn(_) => self.ok += 1,
            Outcome::Fail { .. } => self.fail += 1,
            Outcome::Info { .. } => self.info += 1,
        }
    }

    /// Number of operations that returned.
    pub fn all(&self) -> u64 {
        self.ok + self.fail + self.info
    }
}

impl Gap {
    /// Length in microseconds.
    pub fn micros(&self) -> u64 {
        self.until_micros - self.from_micros
    }
}

impl Tape {
    /// Returns the gap that has not ended: no write was acknowledged for [`GAP_MICROS`], and at
    /// least one waits. Its end is set to `now_micros`.
    pub fn open_gap(&self, now_micros: u64) -> Option<Gap> {
        let from_micros = self.acked_micros?;
        let is_long = now_micros.saturating_sub(from_micros) > GAP_MICROS;
        (is_long && self.waiting_writes > 0).then_some(Gap {
            from_micros,
            until_micros: now_micros,
            waited: self.waiting_writes,
        })
    }

    /// Number of writes without an answer.
    pub fn waiting_writes(&self) -> u32 {
        self.waiting_writes
    }

    /// The member and the start of the oldest write without an answer.
    pub fn oldest_waiting_write(&self) -> Option<(MemberNo, u64)> {
        self.open.values().find(|open| open.write).map(|open| (open.member, open.at_micros))
    }

    /// Number of reads without an answer.
    pub fn waiting_reads(&self) -> u32 {
        self.waiting_reads
    }

    /// The bucket of this time, if it is still kept.
    pub fn bucket_at(&self, at_micros: u64) -> Option<&Bucket> {
        let number = (at_micros / BUCKET_MICROS).checked_sub(self.first_bucket)?;
        self.buckets.get(usize::try_from(number).ok()?)
    }

    /// Applies one event. Returns the gap that the event ended, if any. `state` is the lab's state
    /// before the event.
    pub(crate) fn observe(
        &mut self,
        state: &LabState,
        at_micros: u64,
        event: &Event,
    ) -> Option<Gap> {
        self.advance(at_micros);
        match event {
            Event::Process { member, process } => self.process(state, *member, process, at_micros),
            Event::Status { member, status } => {
                self.update_leader(state, *member, (status.role, status.term), at_micros);
                // A removed member is expected to stop, so its fault ends.
                for (&member, known) in &state.members {
                    if known.standing == Standing::Removed {
                        self.end_fault(&TapeFault::Down { member }, at_micros);
                        self.end_fault(&TapeFault::Paused { member }, at_micros);
                    }
                }
            }
            Event::Trace { member, traced } => {
                if let TraceEvent::Became { role, term, .. } = &traced.event {
                    self.update_leader(state, *member, (*role, *term), at_micros);
                }
            }
            Event::LinkChanged { link, condition } => {
                if state.links.contains_key(link) {
                    let is_usual = state.is_link_usual(*condition);
                    let condition = if is_usual { LinkCondition::Open } else { *condition };
                    self.link(*link, condition, at_micros);
                }
            }
            Event::FaultBegan { fault, .. } => {
                self.end_injected_fault(*fault, at_micros);
                self.begin_fault(TapeFault::Injected { fault: *fault }, at_micros);
            }
            Event::FaultEnded { fault } => self.end_injected_fault(*fault, at_micros),
            Event::Asked { id, command, .. } => self.requested(*id, command),
            Event::Refused { id, .. } => self.requests.retain(|request| request.id != *id),
            Event::Invoked { op, member, call, .. } => self.invoked(*op, *member, call, at_micros),
            Event::Returned { op, outcome } => {
                return self.returned(state, *op, outcome, at_micros);
            }
            Event::RunStarted { .. } => self.began_micros = at_micros,
            Event::Done { .. }
            | Event::Identified { .. }
            | Event::Telemetry { .. }
            | Event::TraceLost { .. }
            | Event::Message(_)
            | Event::MessageLost { .. }
            | Event::MessageReleased { .. }
            | Event::LinkReset { .. }
            | Event::ClockMoved { .. }
            | Event::TimersSet { .. }
            | Event::Named { .. }
            | Event::FileDamaged { .. }
            | Event::Traffic { .. }
            | Event::Reconnected { .. }
            | Event::ReadBack(_)
            | Event::WorkloadChanged { .. }
            | Event::Step { .. }
            | Event::Note { .. }
            | Event::Judged(_)
            | Event::WatchOpened { .. }
            | Event::WatchHeard { .. }
            | Event::WatchClosed { .. }
            | Event::WatchResumed { .. }
            | Event::MemberAdded { .. }
            | Event::Said(_)
            | Event::Restored { .. }
            | Event::AnsweredBy { .. }
            | Event::BackupsChanged { .. }
            | Event::Backup(_)
            | Event::Snapshots(_)
            | Event::Scored(_)
            | Event::MemberDiscovered { .. }
            | Event::Drill(_)
            | Event::Lesson(_)
            | Event::ChangesSeen(_)
            | Event::Workdir(_)
            | Event::Program { .. }
            | Event::Authentication(_)
            | Event::RunEnded => {}
        }
        None
    }

    /// Adds empty buckets up to this time. They repeat the number of waiting operations.
    fn advance(&mut self, at_micros: u64) {
        let number = at_micros / BUCKET_MICROS;
        let waiting = Bucket {
            waiting_writes: self.waiting_writes,
            waiting_reads: self.waiting_reads,
            ..Bucket::default()
        };
        let next = self.first_bucket + self.buckets.len() as u64;
        if self.buckets.is_empty() || number >= next + MAX_BUCKETS as u64 {
            self.buckets.clear();
            self.first_bucket = number;
            self.buckets.push_back(waiting);
            return;
        }
        for _ in next..=number {
            self.buckets.push_back(waiting);
        }
        while self.buckets.len() > MAX_BUCKETS {
            self.buckets.pop_front();
            self.first_bucket += 1;
        }
    }

    /// Records the new condition of a process.
    fn process(&mut self, state: &LabState, member: MemberNo, process: &Process, at_micros: u64) {
        let removed =
            state.members.get(&member).is_some_and(|known| known.standing == Standing::Removed);
        let down = TapeFault::Down { member };
        let paused = TapeFault::Paused { member };
        match process {
            Process::Planned | Process::Up { .. } => {
                self.end_fault(&down, at_micros);
                self.end_fault(&paused, at_micros);
            }
            Process::Paused { .. } => self.begin_fault(paused, at_micros),
            Process::Down { .. } => {
                self.end_fault(&paused, at_micros);
                // A removed member is expected to stop.
                if !removed {
                    self.begin_fault(down, at_micros);
                }
                self.end_leadership(member, at_micros);
            }
        }
    }

    /// Adds a fault that begins now, unless it already lasts.
    fn begin_fault(&mut self, fault: TapeFault, from_micros: u64) {
        let is_same = |span: &FaultSpan| span.until_micros.is_none() && span.fault == fault;
        if !self.faults.iter().any(is_same) {
            push(&mut self.faults, FaultSpan { fault, from_micros, until_micros: None });
        }
    }

    fn end_fault(&mut self, fault: &TapeFault, at_micros: u64) {
        for span in &mut self.faults {
            if span.until_micros.is_none() && span.fault == *fault {
                span.until_micros = Some(at_micros);
            }
        }
    }

    /// Ends the injected fault of the same kind at the same member or link. Its other values, such
    /// as the delay of a slow disk, can differ.
    fn end_injected_fault(&mut self, fault: crate::Fault, at_micros: u64) {
        for span in &mut self.faults {
            if span.until_micros.is_none()
                && matches!(span.fault, TapeFault::Injected { fault: known } if fault.replaces(known))
            {
                span.until_micros = Some(at_micros);
            }
        }
    }

    /// Records the new condition of a link.
    fn link(&mut self, link: Link, condition: LinkCondition, at_micros: u64) {
        let (cut, delayed, disturbed) = match condition {
            LinkCondition::Open => (false, false, false),
            LinkCondition::Cut => (true, false, false),
            LinkCondition::Delayed { .. } => (false, true, false),
            LinkCondition::Held
            | LinkCondition::Refused
            | LinkCondition::Throttled { .. }
            | LinkCondition::HalfOpen
            | LinkCondition::Mangled { .. } => (false, false, true),
        };
        if insert_or_remove(&mut self.cut, link, cut) {
            let links: Vec<_> = self.cut.iter().copied().collect();
            self.update_link_fault(links, at_micros, |links| TapeFault::Cut { links });
        }
        if insert_or_remove(&mut self.delayed, link, delayed) {
            let links: Vec<_> = self.delayed.iter().copied().collect();
            self.update_link_fault(links, at_micros, |links| TapeFault::Delayed { links });
        }
        if insert_or_remove(&mut self.disturbed, link, disturbed) {
            let links: Vec<_> = self.disturbed.iter().copied().collect();
            self.update_link_fault(links, at_micros, |links| TapeFault::Disturbed { links });
        }
    }

    /// Records that the set of cut, delayed or disturbed links is now `links`. This updates the
    /// current fault of this kind if it began a moment ago; otherwise it ends that fault and starts
    /// a new one.
    fn update_link_fault(
        &mut self,
        links: Vec<Link>,
        at_micros: u64,
        make: fn(Vec<Link>) -> TapeFault,
    ) {
        let kind = std::mem::discriminant(&make(Vec::new()));
        let open = self.faults.iter_mut().rev().find(|span| {
            span.until_micros.is_none() && std::mem::discriminant(&span.fault) == kind
        });
        let is_recent = |span: &FaultSpan| at_micros - span.from_micros < ONE_FAULT_MICROS;
        match open {
            Some(span) if is_recent(span) && !links.is_empty() => {
                span.fault = make(links);
                return;
            }
            Some(span) => span.until_micros = Some(at_micros),
            None => {}
        }
        if links.is_empty() {
            // When links are healed one after the other, the first change starts a fault for the
            // remaining links. Remove this short fault.
            self.faults.retain(|span| {
                std::mem::discriminant(&span.fault) != kind
                    || span.until_micros != Some(at_micros)
                    || !is_recent(span)
            });
        } else {
            self.begin_fault(make(links), at_micros);
        }
    }

    /// Records the role that a member reports.
    fn update_leader(
        &mut self,
        state: &LabState,
        member: MemberNo,
        (role, term): (Role, Term),
        at_micros: u64,
    ) {
        if role != Role::Leader {
            self.end_leadership(member, at_micros);
            return;
        }
        // The last report of a killed leader can arrive after its end.
        let is_current = |span: &&LeaderSpan| {
            span.member == member && (span.until_micros.is_none() || state.is_down(member))
        };
        if self.leaders.iter().rfind(is_current).is_some_and(|span| span.term == term) {
            return;
        }
        self.end_leadership(member, at_micros);
        push(
            &mut self.leaders,
            LeaderSpan { member, term, from_micros: at_micros, until_micros: None },
        );
        let cluster = state.members.get(&member).and_then(|known| known.id);
        let cluster = cluster.map_or_else(ClusterId::default, |(_, cluster)| cluster);
        let key = (cluster, term);
        let index = match self.leaders_by_term.iter().rposition(|(known, _)| *known == key) {
            Some(index) => index,
            None => {
                self.leaders_by_term.push((key, BTreeSet::new()));
                self.leaders_by_term.len() - 1
            }
        };
        let leaders = &mut self.leaders_by_term[index].1;
        leaders.insert(member);
        let count = u8::try_from(leaders.len()).unwrap_or(u8::MAX);
        self.most_leaders_in_a_term = self.most_leaders_in_a_term.max(count);
        while self.leaders_by_term.len() > MAX_SPANS {
            self.leaders_by_term.remove(0);
        }
    }

    fn end_leadership(&mut self, member: MemberNo, at_micros: u64) {
        for span in &mut self.leaders {
            if span.member == member && span.until_micros.is_none() {
                span.until_micros = Some(at_micros);
            }
        }
    }

    /// Records a [`Command::Invoke`], so that [`Self::invoked`] can find its operation.
    fn requested(&mut self, id: CommandId, command: &Command) {
        let (member, key, write) = match command {
            Command::Invoke { member, call, .. } => {
                let key = call.key().unwrap_or_default().to_owned();
                (*member, key, call.is_write())
            }
            _ => return,
        };
        self.requests.push_back(RequestedOperation { id, member, key, write });
        while self.requests.len() > MAX_SINGLE_OPERATIONS {
            self.requests.pop_front();
        }
    }

    /// Records the start of an operation. The event does not name its command, so the command is
    /// found by member, key and kind of operation.
    fn invoked(&mut self, op: OpId, member: MemberNo, call: &Call, at_micros: u64) {
        let write = call.is_write();
        let request = self.requests.iter().position(|request| {
            request.member == member
                && request.write == write
                && call.key().unwrap_or_default() == request.key
        });
        if let Some(index) = request {
            self.requests.remove(index);
            self.single_operations.push_back(SingleOperation {
                op,
                member,
                call: call.clone(),
                at_micros,
                returned: None,
            });
            while self.single_operations.len() > MAX_SINGLE_OPERATIONS {
                self.single_operations.pop_front();
            }
        }
        if self.open.len() >= MAX_OPEN {
            return;
        }
        self.open.insert(op, OpenOperation { at_micros, member, write });
        if write {
            self.flow.invoked(at_micros, self.waiting_writes);
            let idle = self.waiting_writes == 0
                && self.acked_micros.is_none_or(|acked| at_micros - acked > GAP_MICROS);
            if idle {
                // No write was waiting since the last acknowledgement, so that time is no gap. A
                // gap can start only now.
                self.acked_micros = Some(at_micros);
            }
        }
        self.change_waiting(write, 1);
    }

    /// Records the outcome of an operation. Returns the gap that it ended, if any.
    fn returned(
        &mut self,
        state: &LabState,
        op: OpId,
        outcome: &Outcome,
        at_micros: u64,
    ) -> Option<Gap> {
        if let Some(single) = self.single_operations.iter_mut().find(|single| single.op == op) {
            single.returned = Some((at_micros, outcome.clone()));
        }
        let OpenOperation { at_micros: invoked_micros, write, .. } = self.open.remove(&op)?;
        let latency_micros = at_micros.saturating_sub(invoked_micros);
        let acknowledged = write && outcome.is_ok();
        let gap = if acknowledged { self.open_gap(at_micros) } else { None };
        self.change_waiting(write, -1);
        if write {
            // A write through a follower crosses four links; the limit allows twice that.
            let slow = SLOW_MICROS + 8_000 * u64::from(state.usual_delay_millis.unwrap_or(0));
            self.flow.returned((invoked_micros, at_micros), outcome, self.waiting_writes, slow);
        }
        if write { &mut self.writes } else { &mut self.reads }.count(outcome);
        if let Some(bucket) = self.buckets.back_mut() {
            if write { &mut bucket.writes } else { &mut bucket.reads }.count(outcome);
            if acknowledged {
                bucket.write_micros_sum += latency_micros;
                bucket.write_micros_max = bucket.write_micros_max.max(latency_micros);
            }
        }
        if acknowledged {
            self.acked_micros = Some(at_micros);
        }
        if let Some(gap) = gap {
            push(&mut self.gaps, gap);
        }
        gap
    }

    fn change_waiting(&mut self, write: bool, change: i32) {
        let count = if write { &mut self.waiting_writes } else { &mut self.waiting_reads };
        *count = count.saturating_add_signed(change);
        if let Some(bucket) = self.buckets.back_mut() {
            bucket.waiting_writes = self.waiting_writes;
            bucket.waiting_reads = self.waiting_reads;
        }
    }
}

/// Appends a span, and drops the oldest ones above the limit.
fn push<T>(spans: &mut VecDeque<T>, span: T) {
    spans.push_back(span);
    while spans.len() > MAX_SPANS {
        spans.pop_front();
    }
}

/// Adds a link to the set or removes it. Returns whether the set changed.
fn insert_or_remove(set: &mut BTreeSet<Link>, link: Link, insert: bool) -> bool {
    if insert { set.insert(link) } else { set.remove(&link) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, ClientNo, Ended, MemberPlan, Numbered};

    fn state_after(events: Vec<(u64, Event)>) -> LabState {
        let mut state = LabState::default();
        let members = (1..=3)
            .map(|n| MemberPlan {
                member: MemberNo(n),
                client_url: String::new(),
                peer_url: String::new(),
            })
            .collect();
        let start = Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: String::new(),
            engine: String::new(),
            token: String::new(),
            wall_millis: 0,
            members,
        };
        let all = std::iter::once((0, start)).chain(events);
        for (seq, (at_millis, event)) in (1..).zip(all) {
            state.apply(&Numbered { seq, at_micros: at_millis * 1_000, event }, true);
        }
        state
    }

    fn invoke(op: u64) -> Event {
        let call = Call::Put { key: "k".into(), value: op.to_string() };
        Event::Invoked { op: OpId(op), client: ClientNo(1), member: MemberNo(1), call }
    }

    fn ok(op: u64) -> Event {
        let answer = Answer { revision: 2, term: 2, value: None, number: 0 };
        Event::Returned { op: OpId(op), outcome: Outcome::Ok(answer) }
    }

    #[test]
    fn a_gap_lasts_from_one_acknowledged_write_to_the_next() {
        let state = state_after(vec![
            (100, invoke(1)),
            (105, ok(1)),
            (120, invoke(2)),
            (140, invoke(3)),
            (1_540, ok(2)),
            (1_541, ok(3)),
        ]);
        let gap = Gap { from_micros: 105_000, until_micros: 1_540_000, waited: 2 };
        assert_eq!(state.tape.gaps, [gap]);
        assert_eq!(state.tape.writes, Outcomes { ok: 3, fail: 0, info: 0 });
        let waiting: Vec<u32> = state.tape.buckets.iter().map(|b| b.waiting_writes).collect();
        assert_eq!(waiting, [0, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 0]);
    }

    #[test]
    fn a_late_report_of_a_killed_leader_begins_no_leadership() {
        let member = MemberNo(1);
        let status = node_protocol::Status {
            role: Role::Leader,
            term: Term(2),
            ..node_protocol::Status::default_at(0)
        };
        let leads = Event::Status { member, status: Box::new(status) };
        let process =
            Process::Down { ended: Ended::Signal { number: 9 }, wiped: false, asked: true };
        let state = state_after(vec![
            (1, leads.clone()),
            (2, Event::Process { member, process }),
            (3, leads),
        ]);
        let ends = Vec::from_iter(state.tape.leaders.iter().map(|span| span.until_micros));
        assert_eq!(ends, [Some(2_000)]);
    }

    #[test]
    fn time_without_any_write_is_no_gap() {
        let state =
            state_after(vec![(0, invoke(1)), (2, ok(1)), (9_000, invoke(2)), (9_003, ok(2))]);
        assert!(state.tape.gaps.is_empty());
        assert_eq!(state.tape.open_gap(20_000_000), None);
    }

    #[test]
    fn a_partition_is_one_fault_and_a_later_cut_is_another() {
        let cut = |from, to, condition| Event::LinkChanged {
            link: Link { from: MemberNo(from), to: MemberNo(to) },
            condition,
        };
        let state = state_after(vec![
            (10, cut(1, 2, LinkCondition::Cut)),
            (11, cut(2, 1, LinkCondition::Cut)),
            (5_000, cut(1, 2, LinkCondition::Open)),
            (5_001, cut(2, 1, LinkCondition::Open)),
            (8_000, cut(1, 3, LinkCondition::Cut)),
        ]);
        let spans: Vec<_> = state
            .tape
            .faults
            .iter()
            .map(|span| (span.from_micros / 1_000, span.until_micros.map(|t| t / 1_000)))
            .collect();
        assert_eq!(spans, [(10, Some(5_000)), (8_000, None)]);
    }

    #[test]
    fn a_crash_of_the_leader_ends_its_leadership_and_starts_a_fault() {
        let became = Event::Trace {
            member: MemberNo(2),
            traced: node_protocol::telemetry::Traced {
                seq: 1,
                at_micros: 0,
                event: TraceEvent::Became { role: Role::Leader, term: Term(2), why: "".into() },
            },
        };
        let down = Process::Down { ended: Ended::Signal { number: 9 }, asked: true, wiped: false };
        let state = state_after(vec![
            (10, became),
            (50, Event::Process { member: MemberNo(2), process: down }),
        ]);
        assert_eq!(state.tape.leaders[0].until_micros, Some(50_000));
        assert_eq!(state.tape.faults[0].fault, TapeFault::Down { member: MemberNo(2) });
        assert_eq!(state.tape.most_leaders_in_a_term, 1);
    }

    #[test]
    fn a_long_run_keeps_a_bounded_number_of_buckets() {
        let state =
            state_after(vec![(1_000, invoke(1)), (90_000_000, ok(1)), (90_400_000, invoke(2))]);
        assert!(state.tape.buckets.len() <= MAX_BUCKETS);
        assert!(state.tape.bucket_at(90_400_000_000).is_some());
        assert!(state.tape.bucket_at(1_000_000).is_none());
    }
}
