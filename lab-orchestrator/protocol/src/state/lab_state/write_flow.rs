//! Measures how the clients' newest writes end: acknowledged, slow, waiting or failed. The tape
//! passes each write to it, and the page's headline reads the result.

use crate::Outcome;
use serde::{Deserialize, Serialize};

/// After this time without a write, the clients count as idle. A workload starts at least one
/// operation a second.
pub const IDLE_MICROS: u64 = 3_000_000;

/// Writes must be slow for this time. A shorter delay is usual on a busy machine.
const STAYS_SLOW_MICROS: u64 = 1_500_000;

/// The recent writes of the lab's clients. All times are microseconds of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteFlow {
    /// Time of the newest start or end of a write.
    pub active_micros: Option<u64>,
    /// Time of the newest acknowledgement.
    pub acknowledged_micros: Option<u64>,
    /// Latency of the newest acknowledged write, microseconds.
    pub latency_micros: u64,
    /// The time since which clients write without an acknowledgement.
    pub unacknowledged_micros: Option<u64>,
    /// Number of writes that failed or timed out since that time.
    pub failures: u32,
    /// The error of the newest of these writes.
    pub error: String,
    /// Time of the first of the acknowledgements that were all slow.
    pub slow_since_micros: Option<u64>,
    /// A write that began well after that time was slow too. The writes that waited for an election
    /// are also slow, but the writes after them are not.
    pub stays_slow: bool,
}

impl WriteFlow {
    /// Records the start of a write. `waiting` is the number of other writes without an answer.
    pub(super) fn invoked(&mut self, at_micros: u64, waiting: u32) {
        let is_old = |active: u64| at_micros.saturating_sub(active) > IDLE_MICROS;
        if waiting == 0 && self.active_micros.is_some_and(is_old) {
            *self = Self::default();
        }
        self.active_micros = Some(at_micros);
        self.unacknowledged_micros.get_or_insert(at_micros);
    }

    /// Records the end of a write. `waiting` is the number of other writes without an answer. A
    /// latency of `slow_micros` or more is slow.
    pub(super) fn returned(
        &mut self,
        (invoked_micros, at_micros): (u64, u64),
        outcome: &Outcome,
        waiting: u32,
        slow_micros: u64,
    ) {
        self.active_micros = Some(at_micros);
        if let Outcome::Fail { error } | Outcome::Info { error } = outcome {
            self.failures = self.failures.saturating_add(1);
            self.error.clone_from(error);
            return;
        }
        self.acknowledged_micros = Some(at_micros);
        self.latency_micros = at_micros.saturating_sub(invoked_micros);
        self.unacknowledged_micros = (waiting > 0).then_some(at_micros);
        self.failures = 0;
        self.error.clear();
        // Slow writes end at a lower latency than they begin, so that a latency near the limit does
        // not change the result all the time.
        let limit = if self.stays_slow { slow_micros / 2 } else { slow_micros };
        if self.latency_micros < limit {
            (self.slow_since_micros, self.stays_slow) = (None, false);
        } else {
            let since = *self.slow_since_micros.get_or_insert(at_micros);
            self.stays_slow |= invoked_micros > since + STAYS_SLOW_MICROS;
        }
    }
}
