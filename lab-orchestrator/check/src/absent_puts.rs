//! Compares a read-back with the newest acknowledged put of each key.

use std::collections::BTreeMap;

use lab_protocol::{Call, KeyRange, ReadBack, TxnOp, TxnResult, WatchEventKind};

use crate::history::{History, Operation};
use crate::lineage::Lineage;
use crate::other_clients::OtherClients;

/// The reason why a read-back lacks a put.
pub(crate) enum Absence {
    /// Nothing explains it. The text says what the member holds instead.
    Lost(String),
    /// The revision `hidden`, which the lab's watch did not receive, may have deleted the key.
    Doubtful { why: String, hidden: i64 },
    /// Another client has deleted the key, in a revision that has deleted this number of keys.
    Deleted { keys: usize },
    /// Another client has given the key another value.
    Replaced,
}

/// Returns the puts that a read-back lacks, although none of the lab's clients has overwritten or
/// deleted them. Puts after the snapshot of a restore are left out.
pub(crate) fn absent_puts<'a>(
    read: &ReadBack,
    history: &'a History,
    lineage: &Lineage,
    other_clients: &OtherClients,
) -> Vec<(&'a Operation, Absence)> {
    let rows: BTreeMap<_, _> = read
        .rows
        .iter()
        .map(|(key, value, revision)| (key.as_str(), (value.as_str(), *revision)))
        .collect();
    let (mut newest, mut deleted) = (BTreeMap::new(), Vec::new());
    let cluster = lineage.of_member(read.member);
    let revision_limits = cluster.map(|cluster| lineage.revision_limits(cluster));
    let revision_limits = revision_limits.unwrap_or_default();
    let other_changes = match lineage.is_single_cluster() {
        true => other_clients.all_changes(),
        false => other_clients.within(&revision_limits),
    };
    for operation in history.iter().filter(|one| lineage.contains(&revision_limits, one)) {
        record_writes(operation, &mut newest, &mut deleted);
    }
    let may_be_deleted = |key: &str, since: i64| {
        deleted.iter().any(|(range, until): &(KeyRange, i64)| *until > since && range.contains(key))
    };
    // Ascending.
    let others_revisions =
        Vec::from_iter(other_changes.by_others(history).map(|change| change.row.mod_revision));
    let mut absent = Vec::new();
    for (key, Written { revision, operation, value, leased }) in newest {
        let member = read.member;
        let absence = match rows.get(key) {
            Some((found, at)) if *at == revision && *found != value => Absence::Lost(format!(
                "{member} holds another value of the same revision {revision}"
            )),
            Some((found, at))
                if *at > revision
                    && *found != value
                    && others_revisions.binary_search(at).is_ok() =>
            {
                Absence::Replaced
            }
            Some((_, at)) if *at >= revision => continue,
            Some((_, at)) => Absence::Lost(format!(
                "{member} holds {key} of revision {at}, older than {revision}"
            )),
            None if leased || may_be_deleted(key, revision) => continue,
            None if let Some(deletion) = other_changes.deletion_after(revision, key) => {
                let deleted =
                    deletion.iter().filter(|change| change.kind == WatchEventKind::Delete);
                Absence::Deleted { keys: deleted.count() }
            }
            None if let Some(hidden) =
                other_changes.first_hidden(history, revision + 1, read.revision) =>
            {
                let why = format!("{member} does not hold {key}, written at {revision}");
                Absence::Doubtful { why, hidden }
            }
            None => Absence::Lost(format!(
                "{member} does not hold {key}, written at revision {revision}"
            )),
        };
        absent.push((operation, absence));
    }
    absent
}

/// The acknowledged put with the highest revision of its key.
struct Written<'a> {
    revision: i64,
    operation: &'a Operation,
    value: &'a str,
    /// The key has a lease, so it can disappear at any time.
    leased: bool,
}

/// Records an operation's acknowledged puts in `newest`. Records in `deleted` the keys that the
/// operation may have deleted, each with the revision of the deletion. A delete that found no key
/// deleted nothing.
fn record_writes<'a>(
    operation: &'a Operation,
    newest: &mut BTreeMap<&'a str, Written<'a>>,
    deleted: &mut Vec<(KeyRange, i64)>,
) {
    if !operation.may_have_happened() {
        return;
    }
    let made = operation.revision();
    // An operation of unknown outcome can take effect after all others.
    let at = made.unwrap_or(i64::MAX);
    let mut write = |key: &'a str, value, leased| {
        let Some(revision) = made else { return };
        if newest.get(key).is_none_or(|other| other.revision < revision) {
            newest.insert(key, Written { revision, operation, value, leased });
        }
    };
    match (&operation.call, operation.txn_answer()) {
        (Call::Put { key, value }, _) => write(key, value.as_str(), false),
        (Call::Delete { key }, _)
            if operation.acknowledged().is_none_or(|(_, answer)| answer.number > 0) =>
        {
            deleted.push((KeyRange::one(key), at));
        }
        (Call::Txn { then, otherwise, .. }, answer) => {
            // `chain(&[])` gives all three iterators the same type.
            let ops = match answer {
                Some(answer) if answer.succeeded => then.iter().chain(&[]),
                Some(_) => otherwise.iter().chain(&[]),
                None => then.iter().chain(otherwise),
            };
            for (position, op) in ops.enumerate() {
                let result = answer.and_then(|answer| answer.results.get(position));
                match op {
                    TxnOp::Put { key, value, lease } => {
                        write(key, value, *lease != 0);
                        // If this put took effect, the key can disappear with the lease.
                        if made.is_none() && *lease != 0 {
                            deleted.push((KeyRange::one(key), at));
                        }
                    }
                    TxnOp::Delete { .. } if result == Some(&TxnResult::Deleted(0)) => {}
                    TxnOp::Delete { keys } => deleted.push((keys.clone(), at)),
                    TxnOp::Range { .. } => {}
                }
            }
        }
        _ => {}
    }
}
