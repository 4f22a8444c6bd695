//! A store whose whole state is known, for the search in [`fill`](super::fill).

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::{Call, Compare, CompareTarget, KeyRange, Outcome, ReadBack, TxnOp, TxnResult};

use crate::history::Operation;

/// The store at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ExactStore<'a> {
    rows: BTreeMap<&'a str, ExactRow<'a>>,
    /// Leases that have ended. No key can be attached to them.
    ended: BTreeSet<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ExactRow<'a> {
    value: &'a str,
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    lease: i64,
}

impl<'a> ExactStore<'a> {
    /// The number of keys.
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Applies a successful operation at the revision of its answer. Returns whether the answer
    /// agrees with the store.
    pub(super) fn apply_acknowledged(&mut self, operation: &'a Operation, at: i64) -> bool {
        match (&operation.call, &operation.returned) {
            (Call::Put { key, value }, _) => self.put(key, value, 0, at),
            (Call::Get { key, .. }, Some((_, Outcome::Ok(answer)))) => {
                let found = self.rows.get(key.as_str()).map(|row| (row.value, row.mod_revision));
                found == answer.value.as_ref().map(|(value, revision)| (value.as_str(), *revision))
            }
            (Call::Delete { key }, Some((_, Outcome::Ok(answer)))) => {
                i64::from(self.rows.remove(key.as_str()).is_some()) == answer.number
            }
            // If the revoke deleted keys, it did so at this revision or an earlier one.
            (Call::LeaseRevoke { lease }, _) => {
                self.ended.insert(*lease);
                self.rows.values().all(|row| row.lease != *lease)
            }
            (Call::Txn { compare, then, otherwise }, Some((_, Outcome::Txn(answer)))) => {
                let succeeded = compare.iter().all(|one| self.holds(one));
                let ops = if succeeded { then } else { otherwise };
                succeeded == answer.succeeded && self.transact(ops, &answer.results, at).is_some()
            }
            _ => true,
        }
    }

    /// Applies an operation of unknown outcome. Returns whether it may have made this revision.
    pub(super) fn apply_unknown(&mut self, operation: &'a Operation, at: i64) -> bool {
        match &operation.call {
            Call::Put { key, value } => self.put(key, value, 0, at),
            Call::Delete { key } => self.rows.remove(key.as_str()).is_some(),
            Call::Txn { compare, then, otherwise } => {
                let ops = if compare.iter().all(|one| self.holds(one)) { then } else { otherwise };
                self.transact(ops, &[], at) == Some(true)
            }
            Call::Get { .. }
            | Call::LeaseGrant { .. }
            | Call::LeaseTimeToLive { .. }
            | Call::LeaseKeepAlive { .. }
            | Call::LeaseRevoke { .. }
            | Call::Compact { .. } => false,
        }
    }

    /// Returns whether a key is attached to the lease. Then the end of the lease makes a revision.
    pub(super) fn has_keys_of(&self, lease: i64) -> bool {
        self.rows.values().any(|row| row.lease == lease)
    }

    /// Ends a lease, and deletes its keys.
    pub(super) fn end_lease(&mut self, lease: i64) {
        self.rows.retain(|_, row| row.lease != lease);
        self.ended.insert(lease);
    }

    /// Returns whether a read-back found exactly these keys.
    pub(super) fn equals(&self, read: &ReadBack) -> bool {
        let rows = self.rows.iter().map(|(key, row)| (*key, row.value, row.mod_revision));
        rows.eq(read.rows.iter().map(|(key, value, at)| (key.as_str(), value.as_str(), *at)))
    }

    /// Writes a row. Returns false if the lease has ended.
    fn put(&mut self, key: &'a str, value: &'a str, lease: i64, at: i64) -> bool {
        let (create_revision, version) =
            self.rows.get(key).map_or((at, 1), |row| (row.create_revision, row.version + 1));
        let row = ExactRow { value, create_revision, mod_revision: at, version, lease };
        self.rows.insert(key, row);
        !self.ended.contains(&lease)
    }

    fn within(&self, keys: &'a KeyRange) -> impl Iterator<Item = (&'a str, ExactRow<'a>)> {
        let rows = self.rows.range::<&str, _>(keys.key.as_str()..);
        rows.take_while(move |(key, _)| keys.contains(key)).map(|(key, row)| (*key, *row))
    }

    /// Applies the operations of a transaction, and compares their results if there are any.
    /// Returns whether they wrote; `None` if a result differs or a lease has ended.
    fn transact(&mut self, ops: &'a [TxnOp], results: &'a [TxnResult], at: i64) -> Option<bool> {
        let mut wrote = false;
        for (position, op) in ops.iter().enumerate() {
            let agrees = match (op, results.get(position)) {
                (TxnOp::Put { key, value, lease }, _) => {
                    wrote = true;
                    self.put(key, value, *lease, at)
                }
                (TxnOp::Delete { keys }, result) => {
                    let deleted: Vec<&str> = self.within(keys).map(|(key, _)| key).collect();
                    deleted.iter().for_each(|key| _ = self.rows.remove(key));
                    wrote |= !deleted.is_empty();
                    match result {
                        Some(TxnResult::Deleted(number)) => {
                            usize::try_from(*number) == Ok(deleted.len())
                        }
                        _ => true,
                    }
                }
                (TxnOp::Range { keys }, Some(TxnResult::Range(rows))) => {
                    self.within(keys).eq(rows.iter().map(|row| {
                        let exact = ExactRow {
                            value: &row.value,
                            create_revision: row.create_revision,
                            mod_revision: row.mod_revision,
                            version: row.version,
                            lease: row.lease,
                        };
                        (row.key.as_str(), exact)
                    }))
                }
                (TxnOp::Range { .. }, _) => true,
            };
            if !agrees {
                return None;
            }
        }
        Some(wrote)
    }

    fn holds(&self, compare: &Compare) -> bool {
        let row = self.rows.get(compare.key.as_str());
        // A key that does not exist has version and revisions 0.
        let field = |read: fn(&ExactRow<'a>) -> i64| row.map_or(0, read);
        match &compare.target {
            CompareTarget::Value(target) => {
                row.is_some_and(|row| compare.result.holds(row.value, target.as_str()))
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
