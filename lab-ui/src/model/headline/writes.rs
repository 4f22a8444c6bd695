//! Judges the clients' newest writes by their results alone.

use lab_protocol::state::{LabState, write_flow::IDLE_MICROS};
use lab_protocol::{Fault, MemberNo};

use super::Availability;

/// Shortest pause without an acknowledged write that counts. Shorter pauses are usual on a busy
/// machine, and a title that appears only for a moment cannot be read.
const PAUSE_MICROS: u64 = 1_000_000;

/// The same while a fault is active. Then a pause is seldom an accident.
const PAUSE_WITH_FAULT_MICROS: u64 = 400_000;

/// Writes that were committed before a fault can be acknowledged this long after it.
const IN_FLIGHT_MICROS: u64 = 200_000;

/// Number of failed writes from which the failure is not that of one request.
const MANY_FAILURES: u32 = 3;

/// Parts of the errors that an alarm causes, and their meaning.
const ALARMS: [(&str, &str); 2] = [
    (
        "database space exceeded",
        "The database has reached its quota. Writes are refused until space is freed and the alarm \
         NOSPACE is disarmed.",
    ),
    (
        "corrupt cluster",
        "The data of the members differs. Writes are refused while the alarm CORRUPT is active.",
    ),
];

/// The result of the clients' newest writes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writes {
    pub(super) availability: Availability,
    /// Time for which clients have written without an acknowledgement.
    pub(super) pause_micros: u64,
    /// The member with the oldest write that waits.
    pub(super) waiting_at: Option<MemberNo>,
    /// Writes succeed, and one did so after the newest fault or end of a leadership.
    pub(super) succeed_since_change: bool,
    /// The meaning of the alarm that makes the writes fail.
    pub(super) alarm: Option<&'static str>,
    /// The lab's clients have a workload.
    pub(super) has_workload: bool,
}

impl Writes {
    pub(super) fn of(state: &LabState, has_faults: bool) -> Self {
        let (tape, flow) = (&state.tape, &state.tape.flow);
        let age = |micros: u64| state.at_micros.saturating_sub(micros);
        let is_recent = |micros: Option<u64>| micros.is_some_and(|at| age(at) <= IDLE_MICROS);
        let oldest = tape.oldest_waiting_write();
        let oldest_micros = oldest.map_or(0, |(_, since)| age(since));
        let pause_micros = flow.unacknowledged_micros.map_or(0, age);
        // With a fault that slows a disk, the first slow write is enough.
        let is_slow = flow.stays_slow
            || (flow.slow_since_micros.is_some()
                && state.faults.iter().any(|it| matches!(it.fault, Fault::SlowSync { .. })));
        // Slow writes are acknowledged in batches, and the time between two batches is no pause.
        let limit = if has_faults { PAUSE_WITH_FAULT_MICROS } else { PAUSE_MICROS }
            + if is_slow { 2 * flow.latency_micros } else { 0 };
        let alarm = ALARMS.iter().find(|(words, _)| flow.error.contains(words));
        let are_refused = alarm.is_some()
            || (flow.failures >= MANY_FAILURES && pause_micros >= limit && oldest_micros < limit);
        let availability = if oldest.is_none() && !is_recent(flow.active_micros) {
            Availability::Idle
        } else if are_refused {
            Availability::Unavailable
        } else if pause_micros >= limit && oldest.is_some() {
            Availability::Waiting
        } else if is_slow {
            Availability::Slow
        } else if !is_recent(flow.acknowledged_micros) {
            // The first write has just begun, or a single one has failed.
            Availability::Idle
        } else if has_overtaken_write(state, limit.max(PAUSE_MICROS)) {
            Availability::Partial
        } else {
            Availability::Available
        };
        let succeed = matches!(
            availability,
            Availability::Available | Availability::Partial | Availability::Slow
        );
        Self {
            availability,
            pause_micros,
            waiting_at: oldest.map(|(member, _)| member),
            succeed_since_change: succeed
                && flow.acknowledged_micros > Some(changed_micros(state) + IN_FLIGHT_MICROS),
            alarm: alarm.filter(|_| availability == Availability::Unavailable).map(|(_, it)| *it),
            has_workload: state.workload.as_ref().is_some_and(|spec| !spec.is_idle()),
        }
    }

    /// Describes the writes without a word about the members' state.
    pub(super) fn as_clients_see_them(&self) -> String {
        match (self.availability, self.waiting_at) {
            (Availability::Partial, Some(no)) => format!("Writes through {no} get no answer."),
            (Availability::Available | Availability::Partial, _) => {
                "The clients' writes are acknowledged.".to_owned()
            }
            (Availability::Slow, _) => "The clients' writes are acknowledged late.".to_owned(),
            (Availability::Waiting, _) => "The clients' writes get no answer.".to_owned(),
            (Availability::Unavailable, _) => "The clients' writes fail.".to_owned(),
            (Availability::Idle, _) => "Send a write to see whether it succeeds.".to_owned(),
        }
    }
}

/// Returns whether a write has waited this long, although others succeed. The writes that waited
/// for an election get a moment to be acknowledged.
fn has_overtaken_write(state: &LabState, limit_micros: u64) -> bool {
    let age = |micros: u64| state.at_micros.saturating_sub(micros);
    state.tape.oldest_waiting_write().is_some_and(|(_, since)| age(since) >= limit_micros)
        && state.tape.gaps.back().is_none_or(|gap| age(gap.until_micros) > IN_FLIGHT_MICROS)
}

/// Returns the time of the newest fault or end of a leadership. Links that change together share
/// one fault of the tape, so a fault of links can be a little newer than this.
fn changed_micros(state: &LabState) -> u64 {
    let faults = state.tape.faults.iter().map(|span| span.from_micros);
    let leaders = state.tape.leaders.iter().filter_map(|span| span.until_micros);
    faults.chain(leaders).max().unwrap_or(0)
}
