//! The calls of the second client, drawn from a seed.

use std::time::Duration;

use lab_protocol::{Call, Compare, CompareResult, CompareTarget, KeyRange, TxnOp};
use lab_scenario::OnlyTheLab;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Pauses between two calls, milliseconds: ten calls a second on average.
const PAUSE_MILLIS: std::ops::RangeInclusive<u64> = 40..=160;

/// Number of the client's own keys.
const OWN_KEYS: u32 = 20;

/// On average, one of this many calls uses keys of the lab.
const LAB_KEYS_EVERY: u32 = 5;

/// Number of revisions that a compaction leaves. Users keep the recent history too: a watch that
/// reconnects needs it.
const KEPT_REVISIONS: std::ops::RangeInclusive<i64> = 50..=200;

/// Changes the run's seed, so that this client's choices do not depend on the lab's.
const SEED_MASK: u64 = 0x5ec0_4dc1;

/// Results of earlier calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Results {
    /// Revision in the newest answer; 0 before the first.
    pub(super) revision: i64,
    /// The newest lease; 0 if there is none.
    pub(super) lease: i64,
}

/// The next call, and the time to wait before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Planned {
    pub(super) pause: Duration,
    /// `None` if only the lab may make this call.
    pub(super) call: Option<Call>,
}

/// An endless series of calls. Only revisions and leases in them depend on earlier answers.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    draws: ChaCha8Rng,
    /// Number of values written so far: each value is unique.
    values: u64,
    writes: bool,
    changes_lab_keys: bool,
    compacts: bool,
}

impl Plan {
    pub(super) fn new(seed: u64, only_the_lab: &OnlyTheLab) -> Self {
        let OnlyTheLab { writes, changes_its_keys, compacts } = only_the_lab;
        Self {
            draws: ChaCha8Rng::seed_from_u64(seed ^ SEED_MASK),
            values: 0,
            writes: writes.is_none(),
            changes_lab_keys: changes_its_keys.is_none(),
            compacts: compacts.is_none(),
        }
    }

    pub(super) fn next(&mut self, results: Results) -> Planned {
        let pause = Duration::from_millis(self.draws.random_range(PAUSE_MILLIS));
        let call = self.draw_call(results);
        let is_compaction = matches!(call, Call::Compact { .. });
        let is_reserved = call.is_write() && !self.writes || is_compaction && !self.compacts;
        Planned { pause, call: (!is_reserved).then_some(call) }
    }

    fn draw_call(&mut self, Results { revision, lease }: Results) -> Call {
        let (key, range) = (self.draw_key(), self.draw_range());
        let kept = self.draws.random_range(KEPT_REVISIONS);
        let ttl_seconds = self.draws.random_range(2..=10);
        // The ranges are the percentages of the kinds of calls.
        match self.draws.random_range(0..100) {
            0..40 => Call::Put { key, value: self.next_value() },
            40..50 => Call::Delete { key },
            50..55 => transaction(vec![], vec![TxnOp::Delete { keys: range }]),
            55..70 => self.exchange(key, range),
            70..80 => Call::Get { key, serializable: false },
            80..86 => Call::LeaseGrant { ttl_seconds },
            86..94 => {
                let value = self.next_value();
                transaction(vec![], vec![TxnOp::Put { key, value, lease }])
            }
            94..97 => Call::LeaseKeepAlive { lease },
            97..98 => Call::LeaseRevoke { lease },
            _ => Call::Compact { revision: (revision - kept).max(1) },
        }
    }

    /// A transaction that creates a key, or replaces it and deletes others.
    fn exchange(&mut self, key: String, others: KeyRange) -> Call {
        let put = |value| TxnOp::Put { key: key.clone(), value, lease: 0 };
        let then = vec![put(self.next_value())];
        let mut otherwise = vec![TxnOp::Range { keys: others.clone() }, put(self.next_value())];
        // etcd refuses a transaction that deletes a key and writes it.
        if !others.contains(&key) {
            otherwise.push(TxnOp::Delete { keys: others });
        }
        let target = CompareTarget::CreateRevision(0);
        let is_new = Compare { key, result: CompareResult::Equal, target };
        Call::Txn { compare: vec![is_new], then, otherwise }
    }

    fn next_value(&mut self) -> String {
        self.values += 1;
        format!("second client {}", self.values)
    }

    /// Decides at random whether the next key is one of the lab.
    fn draws_lab_key(&mut self) -> bool {
        let drawn = self.draws.random_range(0..LAB_KEYS_EVERY) == 0;
        drawn && self.changes_lab_keys
    }

    /// Draws a key: one of its own, or one that the lab may write.
    fn draw_key(&mut self) -> String {
        let number = self.draws.random_range(0..64);
        if !self.draws_lab_key() {
            return format!("user/{:02}", number % OWN_KEYS);
        }
        let few = number % 4;
        // Keys of sequences (registers, transactions, locks and lists), of a scenario's single puts,
        // and of the workload's puts.
        match self.draws.random_range(0..8) {
            0 => format!("w/r/{number:04}"),
            1 => format!("w/t/{few:04}"),
            2 => format!("w/l/{few}"),
            3 => format!("w/a/0-{few}"),
            4 => format!("d/{number:04}"),
            _ => format!("w/{number:04}"),
        }
    }

    /// Draws a range of up to ten keys.
    fn draw_range(&mut self) -> KeyRange {
        let tens = self.draws.random_range(0..6);
        match self.draws_lab_key() {
            true => KeyRange { key: format!("w/00{tens}"), end: Some(format!("w/00{}", tens + 1)) },
            false => KeyRange {
                key: format!("user/{}", tens % 2),
                end: Some(format!("user/{}", tens % 2 + 1)),
            },
        }
    }
}

fn transaction(compare: Vec<Compare>, then: Vec<TxnOp>) -> Call {
    Call::Txn { compare, then, otherwise: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESULTS: Results = Results { revision: 500, lease: 7 };

    fn calls(seed: u64, only_the_lab: &OnlyTheLab) -> Vec<Call> {
        let mut plan = Plan::new(seed, only_the_lab);
        (0..2_000).filter_map(|_| plan.next(RESULTS).call).collect()
    }

    /// Returns the calls in a scenario that reserves something for the lab: the field that `rule`
    /// returns.
    fn calls_if_reserved(rule: fn(&mut OnlyTheLab) -> &mut Option<String>) -> Vec<Call> {
        let mut only_the_lab = OnlyTheLab::default();
        *rule(&mut only_the_lab) = Some("a reason".into());
        calls(1, &only_the_lab)
    }

    /// Whether a call names a key of the lab.
    fn has_lab_key(call: &Call) -> bool {
        let text = format!("{call:?}");
        text.contains("\"w/") || text.contains("\"d/")
    }

    #[test]
    fn the_seed_decides_the_calls() {
        let nothing_reserved = OnlyTheLab::default();
        assert_eq!(calls(1, &nothing_reserved), calls(1, &nothing_reserved));
        assert_ne!(calls(1, &nothing_reserved), calls(2, &nothing_reserved));
    }

    #[test]
    fn the_client_leaves_out_only_calls_that_are_reserved_for_the_lab() {
        let compacts = |call: &Call| matches!(call, Call::Compact { .. });
        let all = calls(1, &OnlyTheLab::default());
        assert!(all.iter().any(compacts) && all.iter().any(has_lab_key));
        let others = calls_if_reserved(|rules| &mut rules.compacts);
        let without: Vec<_> = all.iter().filter(|call| !compacts(call)).cloned().collect();
        assert_eq!(others, without);
        let others = calls_if_reserved(|rules| &mut rules.changes_its_keys);
        assert!(others.iter().any(compacts) && !others.iter().any(has_lab_key));
        let others = calls_if_reserved(|rules| &mut rules.writes);
        assert!(!others.is_empty() && !others.iter().any(Call::is_write));
    }

    #[test]
    fn no_transaction_deletes_a_key_that_it_writes() {
        let transactions = calls(1, &OnlyTheLab::default()).into_iter().filter_map(|call| {
            let Call::Txn { then, otherwise, .. } = call else { return None };
            Some([then, otherwise])
        });
        for ops in transactions.flatten() {
            for (put, deleted) in ops.iter().flat_map(|one| ops.iter().map(move |two| (one, two))) {
                if let (TxnOp::Put { key, .. }, TxnOp::Delete { keys }) = (put, deleted) {
                    assert!(!keys.contains(key), "{ops:?}");
                }
            }
        }
    }
}
