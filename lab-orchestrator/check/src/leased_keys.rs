//! Finds a key that ended with its lease before the lease's time, for `lease_not_early`.
//!
//! The lab's watch gives the revision of a deletion, but not its time. The first answer with that
//! revision or a later one shows when the key was gone for certain.

use std::collections::{BTreeMap, HashMap};

use lab_protocol::{Call, TxnOp, WatchEventKind};

use crate::history::{History, Operation};
use crate::other_clients::ClusterChanges;
use crate::{Violation, seconds};

/// Returns the first such key. The run must have one cluster, and no other client that writes.
pub(crate) fn deleted_early(history: &History, seen: &ClusterChanges) -> Option<Violation> {
    let deletions = seen.deletions_without_call(history);
    if deletions.is_empty() {
        return None;
    }
    let grants = unrevoked_grants(history);
    let leases = leases_of_keys(history, seen);
    let answers = newest_answers(history);
    deletions.into_iter().find_map(|row| {
        let key = row.key.as_str();
        let (_, lease) = leases.range((key, 0)..(key, row.mod_revision)).next_back()?;
        let grant = grants.get(lease)?;
        let Call::LeaseGrant { ttl_seconds } = grant.call else { return None };
        let witness =
            answers.get(answers.partition_point(|one| one.revision() < Some(row.mod_revision)))?;
        let (answered, _) = witness.returned.as_ref()?;
        let age_micros = answered.at_micros.checked_sub(grant.invoked.at_micros)?;
        (age_micros < u64::from(ttl_seconds) * 1_000_000).then(|| {
            let why = format!(
                "{key} had the lease of {}, and was gone after {}",
                grant.describe(),
                seconds(age_micros)
            );
            (why, [grant.evidence(), witness.evidence()].concat())
        })
    })
}

/// The grant of each lease that no call can have revoked.
fn unrevoked_grants(history: &History) -> HashMap<i64, &Operation> {
    let mut grants = HashMap::new();
    for operation in history.iter().filter(|operation| operation.may_have_happened()) {
        match (&operation.call, operation.acknowledged()) {
            (Call::LeaseGrant { .. }, Some((_, answer))) => {
                grants.insert(answer.number, operation);
            }
            (Call::LeaseRevoke { lease }, _) => {
                grants.remove(lease);
            }
            _ => {}
        }
    }
    grants
}

/// The lease of each put that can have one, by key and revision; 0 for none.
fn leases_of_keys<'a>(
    history: &'a History,
    seen: &'a ClusterChanges,
) -> BTreeMap<(&'a str, i64), i64> {
    let mut leases = BTreeMap::new();
    let changes = seen.changes().flat_map(|(_, _, changes)| changes);
    for put in changes.filter(|change| change.kind == WatchEventKind::Put) {
        leases.insert((put.row.key.as_str(), put.row.mod_revision), put.row.lease);
    }
    for operation in history.iter() {
        if let Call::Txn { then, otherwise, .. } = &operation.call
            && let Some(answer) = operation.txn_answer()
        {
            for op in if answer.succeeded { then } else { otherwise } {
                if let TxnOp::Put { key, lease, .. } = op {
                    leases.insert((key.as_str(), answer.revision), *lease);
                }
            }
        }
    }
    leases
}

/// The operations whose answer had a higher revision than all answers before it, in that order.
fn newest_answers(history: &History) -> Vec<&Operation> {
    let mut answers = Vec::from_iter(history.iter().filter(|operation| operation.happened()));
    answers.sort_unstable_by_key(|operation| operation.returned.as_ref().map(|(at, _)| at.seq));
    answers.dedup_by(|later, earlier| later.revision() <= earlier.revision());
    answers
}
