//! The things of clients that a picture follows: a lease, a watch, and keys that a person wrote.
//!
//! A member does not report the time of a lease. So the count begins at the grant, runs with the
//! leader's clock, and begins again when a leader reports that it has extended the leases.

use node_protocol::TraceEvent;
use serde::{Deserialize, Serialize};

use super::{LabState, tape::SingleOperation};
use crate::{Call, Event, MemberNo, Outcome, TxnOp, WatchEventKind, WatchId};

/// Maximum number of changes of keys.
const MAX_CHANGES: usize = 32;

/// Longer keys are not followed, and longer values are cut.
const MAX_TEXT_BYTES: usize = 256;

/// The first letters of the workload's keys, which are not followed.
pub const WORKLOAD_PREFIX: &str = "w/";

/// The followed things.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subjects {
    /// The newest lease that a single operation was granted.
    pub lease: Option<LeaseCount>,
    /// The newest watch.
    pub watch: Option<WatchPosition>,
    /// The newest changes by single operations and by other clients, ascending by revision.
    pub changes: Vec<KeyChange>,
}

/// The time of a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseCount {
    /// The time to live.
    pub ttl_seconds: u32,
    /// The time of the grant, microseconds of the run.
    pub granted_micros: u64,
    /// Time on the leader's clock since it began to count.
    pub counted_micros: u64,
    /// A new leader has begun the count again, so the lease has one more election timeout.
    pub is_extended: bool,
    /// The time at which the leader reported that it has no lease any more.
    pub ended_micros: Option<u64>,
    /// A leader has reported that it has a lease.
    is_reported: bool,
    updated_micros: u64,
}

/// The progress of a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchPosition {
    id: WatchId,
    /// The member that serves it; `None` while it is closed.
    pub member: Option<MemberNo>,
    /// The revision up to which it has received all changes.
    pub revision: Option<i64>,
}

/// A change of a key that has happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyChange {
    /// Its revision.
    pub revision: i64,
    /// The key.
    pub key: String,
    /// The new value; `None` for a deletion.
    pub value: Option<String>,
}

impl Subjects {
    /// Applies an event. `state` is the state before it.
    pub(super) fn observe(&mut self, state: &LabState, at_micros: u64, event: &Event) {
        if let Some(lease) = self.lease.as_mut().filter(|lease| lease.ended_micros.is_none()) {
            lease.observe(state, at_micros, event);
        }
        match (event, &mut self.watch) {
            (Event::Returned { op, outcome }, _) => {
                if let Some(single) = state.tape.single_operations.iter().find(|it| it.op == *op) {
                    self.returned(single, outcome, at_micros);
                }
            }
            (Event::ChangesSeen(seen), _) if seen.cluster == state.configuration.cluster => {
                for event in &seen.unexplained {
                    let value = (event.kind == WatchEventKind::Put).then_some(&*event.row.value);
                    self.add_change(event.row.mod_revision, &event.row.key, value);
                }
            }
            (Event::WatchOpened { watch, member, .. }, known) => {
                *known = Some(WatchPosition { id: *watch, member: Some(*member), revision: None });
            }
            (Event::WatchHeard { watch, response }, Some(known)) if known.id == *watch => {
                let next = response.resume_revision(known.revision.map(|last| last + 1));
                known.revision = next.map(|next| next - 1).or(known.revision);
            }
            (Event::WatchClosed { watch, .. }, Some(known)) if known.id == *watch => {
                known.member = None
            }
            (Event::WatchResumed { watch, member, .. }, Some(known)) if known.id == *watch => {
                known.member = Some(*member)
            }
            _ => {}
        }
    }

    fn returned(&mut self, single: &SingleOperation, outcome: &Outcome, at_micros: u64) {
        match (&single.call, single.call.made_revision(outcome)) {
            (Call::Put { key, value }, Some(revision)) => {
                self.add_change(revision, key, Some(value))
            }
            (Call::Txn { then, .. }, Some(revision)) if matches!(outcome, Outcome::Txn(it) if it.succeeded) => {
                if let [TxnOp::Put { key, value, .. }] = &then[..] {
                    self.add_change(revision, key, Some(value));
                }
            }
            (Call::Delete { key }, Some(revision)) => self.add_change(revision, key, None),
            (&Call::LeaseGrant { ttl_seconds }, _) if outcome.is_ok() => {
                let (granted_micros, updated_micros) = (at_micros, at_micros);
                self.lease = Some(LeaseCount {
                    ttl_seconds,
                    granted_micros,
                    updated_micros,
                    ..LeaseCount::default()
                });
            }
            _ => {}
        }
    }

    fn add_change(&mut self, revision: i64, key: &str, value: Option<&str>) {
        let is_known = |change: &KeyChange| change.revision == revision && change.key == key;
        if !is_named(key) || self.changes.iter().any(is_known) {
            return;
        }
        let value = value.map(|value| value[..value.floor_char_boundary(MAX_TEXT_BYTES)].into());
        let at = self.changes.partition_point(|change| change.revision <= revision);
        self.changes.insert(at, KeyChange { revision, key: key.into(), value });
        if self.changes.len() > MAX_CHANGES {
            self.changes.remove(0);
        }
    }
}

/// Whether a picture can show a key: a person or a lesson has chosen it, and it is short.
pub fn is_named(key: &str) -> bool {
    !key.is_empty() && !key.starts_with(WORKLOAD_PREFIX) && key.len() <= MAX_TEXT_BYTES
}

/// Forgets the changes that a new cluster lacks. `state` has the event.
pub(super) fn forget_lost_changes(state: &mut LabState, event: &Event) {
    let Event::Identified { member, .. } = event else { return };
    let history = &state.recovery;
    if let Some(record) = history.cluster_of(*member).filter(|record| record.origin.is_some()) {
        let now_micros = state.at_micros;
        state.subjects.changes.retain(|it| history.has_write(record.no, it.revision, now_micros));
    }
}

impl LeaseCount {
    fn observe(&mut self, state: &LabState, at_micros: u64, event: &Event) {
        let leader = state.leader();
        let passed =
            at_micros.saturating_sub(std::mem::replace(&mut self.updated_micros, at_micros));
        self.counted_micros +=
            passed * u64::from(leader.map_or(1_000, |no| state.clock_speed(no))) / 1_000;
        match event {
            Event::Trace { traced, .. }
                if matches!(traced.event, TraceEvent::LeasesExtended { .. }) =>
            {
                (self.counted_micros, self.is_extended) = (0, true);
            }
            Event::Status { member, status } if leader == Some(*member) => {
                self.is_reported |= status.leases > 0;
                self.ended_micros = (self.is_reported && status.leases == 0).then_some(at_micros);
            }
            _ => {}
        }
    }
}
