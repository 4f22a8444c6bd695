//! Counts of messages, operations, faults and other events in lifetimes.

use std::collections::BTreeMap;

/// The counts of one lifetime.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Simulated time, in microseconds.
    pub simulated_micros: u64,
    /// Operations that clients requested.
    pub requested: u64,
    /// Acknowledged operations.
    pub acknowledged: u64,
    /// Acknowledged operations by kind, one of [`CALLS`] each.
    pub acknowledged_by_kind: BTreeMap<&'static str, u64>,
    /// Events that watches received.
    pub watch_events: u64,
    /// Watches resumed after their stream broke.
    pub resumed_watches: u64,
    /// Watches that ended because their next revision was compacted.
    pub compacted_watches: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    /// Reads and writes with a token that were allowed.
    pub allowed_to_users: u64,
    /// Calls of users that were refused.
    pub refused_to_users: u64,
    /// Elected leaders.
    pub elections: u64,
    /// Processes that ended abruptly, for any reason.
    pub crashes: u64,
    /// Messages sent between members.
    pub messages: u64,
    /// Snapshots installed.
    pub snapshots: u64,
    /// Logs whose uncommitted entries were overwritten.
    pub truncations: u64,
    /// Faults that took effect, by kind.
    pub faults: BTreeMap<&'static str, u64>,
}

impl Tally {
    pub(crate) fn count_fault(&mut self, kind: &'static str) {
        *self.faults.entry(kind).or_default() += 1;
    }

    pub(crate) fn count_acknowledged(&mut self, call: &'static str) {
        self.acknowledged += 1;
        *self.acknowledged_by_kind.entry(call).or_default() += 1;
    }
}

/// Kinds of operations.
pub const CALLS: [&str; 10] = [
    "put",
    "delete",
    "read",
    "serializable read",
    "transaction",
    "compaction",
    "lease grant",
    "lease question",
    "keep-alive",
    "lease revoke",
];

/// Counts that describe a lifetime, each with the smallest median of a useful search.
pub const MEASURES: [(&str, u64); 5] = [
    ("acknowledged operations", 200),
    ("watched events", 100),
    ("elections", 2),
    ("crashes", 1),
    ("partitions", 1),
];

/// The counts of many lifetimes.
#[derive(Clone, Debug, Default)]
pub struct Total {
    /// Sum of all counts.
    pub sum: Tally,
    /// Number of lifetimes.
    pub lifetimes: u64,
    /// Kind of fault or operation → lifetimes in which such a fault took effect or such an
    /// operation was acknowledged.
    pub lifetimes_with: BTreeMap<&'static str, u64>,
    /// For each of [`MEASURES`]: count → number of lifetimes with this count.
    spread: [BTreeMap<u64, u64>; MEASURES.len()],
}

impl Total {
    /// Adds a lifetime.
    pub fn add(&mut self, one: &Tally) {
        self.lifetimes += 1;
        let sum = &mut self.sum;
        sum.simulated_micros += one.simulated_micros;
        sum.requested += one.requested;
        sum.acknowledged += one.acknowledged;
        sum.unknown += one.unknown;
        sum.watch_events += one.watch_events;
        sum.resumed_watches += one.resumed_watches;
        sum.compacted_watches += one.compacted_watches;
        sum.allowed_to_users += one.allowed_to_users;
        sum.refused_to_users += one.refused_to_users;
        sum.elections += one.elections;
        sum.crashes += one.crashes;
        sum.messages += one.messages;
        sum.snapshots += one.snapshots;
        sum.truncations += one.truncations;
        for (sum, one) in [
            (&mut sum.faults, &one.faults),
            (&mut sum.acknowledged_by_kind, &one.acknowledged_by_kind),
        ] {
            for (kind, count) in one {
                *sum.entry(kind).or_default() += count;
                *self.lifetimes_with.entry(kind).or_default() += 1;
            }
        }
        let partitions = one.faults.get("partition").copied().unwrap_or(0);
        let measured = [one.acknowledged, one.watch_events, one.elections, one.crashes, partitions];
        for (spread, count) in self.spread.iter_mut().zip(measured) {
            *spread.entry(count).or_default() += 1;
        }
    }

    /// Returns the median of each of [`MEASURES`]; 0 without lifetimes.
    pub fn medians(&self) -> [u64; MEASURES.len()] {
        let half = self.lifetimes / 2;
        self.spread.each_ref().map(|spread| {
            let mut before = 0;
            let reached = |(_, lifetimes): &(&u64, &u64)| {
                before += **lifetimes;
                before > half
            };
            spread.iter().find(reached).map_or(0, |(count, _)| *count)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_that_of_the_lifetime_in_the_middle() {
        let mut total = Total::default();
        assert_eq!(total.medians(), [0; 5]);
        for (acknowledged, elections) in [(5, 1), (900, 2), (7, 1)] {
            total.add(&Tally { acknowledged, elections, ..Tally::default() });
        }
        assert_eq!(total.medians(), [7, 0, 1, 0, 0]);
        assert_eq!((total.lifetimes, total.sum.acknowledged), (3, 912));
    }
}
