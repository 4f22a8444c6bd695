//! Judges the end of the events' leases.
//!
//! The check `lease_not_early` judges the time of each end. The other two demands are judged here:
//! no check requires that a lease ends at all, and the checks are told which keys an end deleted.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;

use super::super::lease_end::LeaseEnd;
use super::super::rule::Rule;
use super::history::{History, Revision, is_put, key_text};
use super::observations::{Change, Lease, Observations};

/// Returns the rule `leases_over_many_keys` with its result.
pub(super) fn judge_leases(observations: &Observations, history: &History) -> Rule {
    let mut rule = Rule::new(
        "leases_over_many_keys",
        "all keys of a lease are deleted in one revision, not early, and none remains",
        "leases that ended",
        1,
    );
    if observations.keys_expire_alone {
        judge_single_keys(observations, history, &mut rule);
        rule.note("the server has no leases: each key expires by itself".into());
    } else {
        judge_ends(observations, history, &mut rule);
        rule.note(format!("{} granted", observations.leases.len()));
    }
    match &observations.left_over {
        Some(keys) => rule.judge(keys.is_empty(), || {
            let (count, names) = (keys.len(), keys.join(", "));
            format!("{count} keys still exist after the end of all leases: {names}")
        }),
        None => rule.mark_incomplete("the remaining keys could not be read at the end".into()),
    }
    if let Some(answer) = &observations.no_leases {
        rule.leave_out(format!("the server refuses leases ({answer})"));
    }
    rule
}

/// Checks that all keys of an ended lease are deleted in one revision, and not early.
fn judge_ends(observations: &Observations, history: &History, rule: &mut Rule) {
    let mut keys_by_lease: BTreeMap<i64, BTreeSet<&Bytes>> = BTreeMap::new();
    for (&revision, revised) in &history.revisions {
        let rows = deleted_rows(history, revision, revised);
        let deleted: BTreeSet<&Bytes> = rows.iter().map(|row| &row.key).collect();
        let ended: BTreeSet<i64> = rows.iter().map(|row| row.lease).filter(|id| *id != 0).collect();
        for id in ended {
            let keys = keys_by_lease.entry(id).or_default();
            let violation = if *keys != deleted {
                Some(format!(
                    "{} keys were deleted at {revision}, not the {} keys of lease {id:x}",
                    deleted.len(),
                    keys.len()
                ))
            } else if let Some(lease) = observations.leases.get(&id) {
                ended_early(id, lease, revised.at).map(|why| format!("lease {id:x}: {why}"))
            } else {
                Some(format!("lease {id:x} was never granted"))
            };
            rule.judge_violation(violation);
        }
        for event in &revised.events {
            let Some(kv) = &event.kv else { continue };
            if let Some(before) = history.row_before(&kv.key, revision) {
                keys_by_lease.entry(before.lease).or_default().remove(&kv.key);
            }
            if is_put(event) {
                keys_by_lease.entry(kv.lease).or_default().insert(&kv.key);
            }
        }
    }
}

/// For a server without leases: checks that no key is deleted before its own time to live has
/// passed since its write was sent.
fn judge_single_keys(observations: &Observations, history: &History, rule: &mut Rule) {
    let puts = observations.writes.iter().filter_map(|write| match &write.change {
        Change::Put { value, .. } => Some((value, write.sent)),
        Change::Delete => None,
    });
    let sent_by_value: HashMap<&Bytes, Duration> = puts.collect();
    for (&revision, revised) in &history.revisions {
        for row in deleted_rows(history, revision, revised) {
            let Ok(ttl_seconds @ 1..) = u64::try_from(row.lease) else { continue };
            let Some(&sent) = sent_by_value.get(&row.value) else { continue };
            let lease = Lease { sent, ttl: Duration::from_secs(ttl_seconds) };
            let violation = ended_early(row.lease, &lease, revised.at);
            rule.judge_violation(violation.map(|why| format!("{}: {why}", key_text(&row.key))));
        }
    }
}

/// Returns the rows that a revision has deleted.
fn deleted_rows<'a>(history: &'a History, revision: i64, revised: &Revision) -> Vec<&'a KeyValue> {
    let deletions = revised.events.iter().filter(|event| !is_put(event));
    deletions.filter_map(|event| history.row_before(&event.kv.as_ref()?.key, revision)).collect()
}

fn ended_early(id: i64, lease: &Lease, ended: Duration) -> Option<String> {
    let Lease { sent, ttl } = *lease;
    LeaseEnd { lease: id, ttl, granted: sent, kept_alive: Vec::new(), ended }.violation()
}
