//! Judges the guarded writes.
//!
//! The check `linearizable` judges each guard, and the key that a conflict returned. It learns from
//! this module which write made a revision. By itself it would accept any deletion while a write
//! has no answer or a lease can end, and would not look for the event of an acknowledged write.

use std::collections::BTreeMap;

use etcd_api::mvccpb::Event;
use lab_core::wire::text;
use lab_protocol::{Compare, CompareResult, CompareTarget};

use super::super::rule::Rule;
use super::history::{History, describe_event, is_put, key_text, mod_revision};
use super::observations::{Change, Guard, Observations, Outcome, Scope, Write};
use super::operations::{Transaction, changes, first_contradiction, read, row};

/// The write that made each revision.
type Makers<'a> = BTreeMap<i64, &'a Write>;

/// Returns the rule `guarded_writes` with its result.
pub(super) fn judge_writes(observations: &Observations, history: &History, min_cases: u64) -> Rule {
    let mut rule = Rule::new(
        "guarded_writes",
        "a guarded write happens once and only if its guard holds",
        "changes and answers",
        min_cases,
    );
    let mut makers = find_acknowledged(observations, history, &mut rule);
    explain_other_revisions(observations, history, &mut makers, &mut rule);

    let mut transactions = changes(history);
    for transaction in &mut transactions {
        if let Some(write) = makers.get(&transaction.revision) {
            transaction.client = Some(&write.client);
            transaction.compare = vec![comparison(write)];
        }
    }
    transactions.extend(observations.writes.iter().filter_map(|write| conflict(write, history)));
    rule.judge_all(transactions.len(), first_contradiction(transactions));
    note_outcomes(&observations.writes, &mut rule);
    rule
}

/// Checks that the change of each acknowledged write is in the history, at its revision.
fn find_acknowledged<'a>(
    observations: &'a Observations,
    history: &History,
    rule: &mut Rule,
) -> Makers<'a> {
    let mut makers = Makers::new();
    for write in &observations.writes {
        let Outcome::At(revision) = write.outcome else { continue };
        let events = history.revisions.get(&revision).map_or(&[][..], |revised| &revised.events);
        let happened = matches!(events, [event] if is_change_of(write, event))
            && !makers.contains_key(&revision);
        if happened {
            makers.insert(revision, write);
        }
        rule.judge(happened, || {
            format!(
                "the write of {} to {} was acknowledged at {revision}, but no auditor received it",
                write.client,
                key_text(&write.key)
            )
        });
    }
    makers
}

/// Checks that each revision without a maker belongs to a write of unknown outcome, or to the end
/// of a lease. Adds these writes to `makers`; each can have happened only once.
fn explain_other_revisions<'a>(
    observations: &'a Observations,
    history: &History,
    makers: &mut Makers<'a>,
    rule: &mut Rule,
) {
    let writes = &observations.writes;
    let mut unknown: Vec<&Write> =
        writes.iter().filter(|write| matches!(write.outcome, Outcome::Unknown(_))).collect();
    for (&revision, revised) in &history.revisions {
        if makers.contains_key(&revision) {
            continue;
        }
        if let [event] = &revised.events[..]
            && let Some(index) = unknown.iter().position(|write| has_made(write, event, history))
        {
            makers.insert(revision, unknown.swap_remove(index));
            continue;
        }
        for event in &revised.events {
            let Some(kv) = &event.kv else { continue };
            let had_lease = history.row_before(&kv.key, revision).is_some_and(|row| row.lease != 0);
            if had_lease && !is_put(event) {
                continue;
            }
            if observations.others.is_some() && writes.iter().all(|write| write.key != kv.key) {
                rule.mark_incomplete(format!("another client wrote {}", key_text(&kv.key)));
            } else {
                let change = describe_event(event);
                rule.judge(false, || format!("no acknowledged or unknown write made the {change}"));
            }
        }
    }
}

/// Whether this event is the change of the write.
fn is_change_of(write: &Write, event: &Event) -> bool {
    let Some(kv) = &event.kv else { return false };
    let same = match &write.change {
        Change::Put { value, lease } => is_put(event) && kv.value == *value && kv.lease == *lease,
        Change::Delete => !is_put(event),
    };
    same && kv.key == write.key
}

/// Whether a write of unknown outcome has made this event. A put is recognised by its unique value,
/// and a delete by its guard.
fn has_made(write: &Write, event: &Event, history: &History) -> bool {
    let names_deleted_row = || {
        let deleted = history.row_before(&write.key, mod_revision(event));
        deleted.is_some_and(|row| write.guard == Guard::ModRevision(row.mod_revision))
    };
    is_change_of(write, event) && (is_put(event) || names_deleted_row())
}

fn comparison(write: &Write) -> Compare {
    let target = match write.guard {
        Guard::ModRevision(revision) => CompareTarget::ModRevision(revision),
        Guard::Version(version) => CompareTarget::Version(version),
    };
    Compare { key: text(&write.key), result: CompareResult::Equal, target }
}

/// Returns the transaction of a write that got a conflict; `None` for another outcome.
fn conflict<'a>(write: &'a Write, history: &History) -> Option<Transaction<'a>> {
    let Outcome::Conflict { revision, found } = &write.outcome else { return None };
    let rows = found.iter().map(|kv| row(kv, history)).collect();
    // Kine may return a key that was just deleted. It is recognised here because it does not count
    // versions.
    let is_reliable = history.counts_versions || history.row_at(&write.key, *revision).is_some();
    let lookup = is_reliable.then(|| read(&Scope::one(write.key.clone()), rows));
    Some(Transaction {
        client: Some(&write.client),
        compare: vec![comparison(write)],
        succeeded: false,
        performed: lookup.into_iter().collect(),
        revision: *revision,
    })
}

/// Adds the number of writes of each outcome to the result.
fn note_outcomes(writes: &[Write], rule: &mut Rule) {
    let (mut acknowledged, mut conflicts, mut unknown, mut refusal) = (0, 0, 0, None);
    for write in writes {
        match &write.outcome {
            Outcome::At(_) => acknowledged += 1,
            Outcome::Conflict { .. } => conflicts += 1,
            Outcome::Unknown(_) => unknown += 1,
            Outcome::Refused(answer) => refusal = refusal.or(Some(answer)),
        }
    }
    rule.note(format!("{acknowledged} acknowledged, {conflicts} conflicts, {unknown} unknown"));
    if let Some(answer) = refusal.filter(|_| acknowledged + conflicts == 0) {
        rule.mark_incomplete(format!("the server refuses guarded transactions ({answer})"));
    }
}
