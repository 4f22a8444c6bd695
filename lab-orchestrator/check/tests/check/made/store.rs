//! A minimal model of etcd's store: keys, revisions, transactions, compactions and the ends of
//! leases.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::{
    Answer, Call, Compare, CompareTarget, KeyRange, Outcome, Row, TxnAnswer, TxnOp, TxnResult,
};

/// The store. It keeps only the newest revision of each key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Store {
    pub(crate) rows: BTreeMap<String, Row>,
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    /// Leases that have ended. All other leases exist, even if they were never granted.
    ended: BTreeSet<i64>,
}

impl Store {
    /// Creates an empty store at revision 1.
    pub(crate) fn new() -> Self {
        Self { rows: BTreeMap::new(), revision: 1, compacted: -1, ended: BTreeSet::new() }
    }

    /// Applies a call and returns its outcome.
    pub(crate) fn apply(&mut self, call: &Call) -> Outcome {
        match call {
            Call::Put { key, value } => {
                self.revision += 1;
                self.put(key, value, 0);
                self.answer(None, 0)
            }
            Call::Get { key, .. } => {
                let row = self.rows.get(key);
                let value = row.map(|row| (row.value.clone(), row.mod_revision));
                let count = i64::from(value.is_some());
                self.answer(value, count)
            }
            Call::Delete { key } => {
                let count = i64::from(self.rows.remove(key).is_some());
                self.revision += count;
                self.answer(None, count)
            }
            Call::Txn { compare, then, otherwise } => self.txn(compare, then, otherwise),
            Call::Compact { revision } => {
                if *revision <= self.compacted || *revision > self.revision {
                    let error = "the revision is compacted, or in the future".into();
                    return Outcome::Fail { error };
                }
                self.compacted = *revision;
                self.answer(None, 0)
            }
            Call::LeaseGrant { .. }
            | Call::LeaseTimeToLive { .. }
            | Call::LeaseKeepAlive { .. }
            | Call::LeaseRevoke { .. } => {
                panic!("the generated histories have no lease calls")
            }
        }
    }

    /// Ends a lease and deletes its keys. This makes one revision if the lease had keys.
    pub(crate) fn expire(&mut self, lease: i64) {
        let before = self.rows.len();
        self.rows.retain(|_, row| row.lease != lease);
        self.revision += i64::from(self.rows.len() < before);
        self.ended.insert(lease);
    }

    /// The answer to a call that found or deleted `count` keys.
    fn answer(&self, value: Option<(String, i64)>, count: i64) -> Outcome {
        Outcome::Ok(Answer { revision: self.revision, term: 2, value, number: count })
    }

    fn txn(&mut self, compare: &[Compare], then: &[TxnOp], otherwise: &[TxnOp]) -> Outcome {
        let succeeded = compare.iter().all(|compare| self.holds(compare));
        let chosen = if succeeded { then } else { otherwise };
        let ended = |op: &TxnOp| match op {
            TxnOp::Put { lease, .. } => self.ended.contains(lease),
            TxnOp::Range { .. } | TxnOp::Delete { .. } => false,
        };
        if chosen.iter().any(ended) {
            return Outcome::Fail { error: "lease not found".into() };
        }
        let before = self.revision;
        // Writes use the next revision, which is kept only if something was written.
        self.revision += 1;
        let mut wrote = false;
        let mut results = Vec::new();
        for op in chosen {
            results.push(match op {
                TxnOp::Range { keys } => {
                    TxnResult::Range(self.within(keys).map(|row| row.1.clone()).collect())
                }
                TxnOp::Put { key, value, lease } => {
                    wrote = true;
                    self.put(key, value, *lease);
                    TxnResult::Put
                }
                TxnOp::Delete { keys } => {
                    let deleted: Vec<_> = self.within(keys).map(|(key, _)| key.clone()).collect();
                    wrote |= !deleted.is_empty();
                    deleted.iter().for_each(|key| drop(self.rows.remove(key)));
                    TxnResult::Deleted(i64::try_from(deleted.len()).expect("few"))
                }
            });
        }
        if !wrote {
            self.revision = before;
        }
        Outcome::Txn(Box::new(TxnAnswer { revision: self.revision, term: 2, succeeded, results }))
    }

    fn within(&self, keys: &KeyRange) -> impl Iterator<Item = (&String, &Row)> {
        let keys = keys.clone();
        let rows = self.rows.range(keys.key.clone()..);
        rows.take_while(move |(key, _)| keys.contains(key))
    }

    fn put(&mut self, key: &str, value: &str, lease: i64) {
        let at = self.revision;
        let new = || Row { key: key.into(), create_revision: at, ..Row::default() };
        let row = self.rows.entry(key.into()).or_insert_with(new);
        row.value = value.into();
        row.mod_revision = at;
        row.version += 1;
        row.lease = lease;
    }

    fn holds(&self, compare: &Compare) -> bool {
        let row = self.rows.get(&compare.key);
        // A key that does not exist has version and revisions 0.
        let field = |read: fn(&Row) -> i64| row.map_or(0, read);
        match &compare.target {
            CompareTarget::Value(target) => {
                row.is_some_and(|row| compare.result.holds(&row.value, target))
            }
            CompareTarget::Version(target) => {
                compare.result.holds(&field(|row| row.version), target)
            }
            CompareTarget::CreateRevision(target) => {
                compare.result.holds(&field(|row| row.create_revision), target)
            }
            CompareTarget::ModRevision(target) => {
                compare.result.holds(&field(|row| row.mod_revision), target)
            }
            CompareTarget::Lease(target) => compare.result.holds(&field(|row| row.lease), target),
        }
    }
}
