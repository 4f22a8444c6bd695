//! Locks: a fencing check stops writes of a client that has lost its lock.
//!
//! A lock works as in etcd's clients: a key with a lease, created only if it does not exist. A
//! holder may not notice that its lease has ended, so the lock alone does not guarantee mutual
//! exclusion (etcd's documentation, "Notes on the usage of lock and lease"). Each guarded write is
//! therefore a transaction with a condition: the lock's key must still have the create revision
//! that the writing client knows. The cluster must refuse a late write.
//!
//! `lock_fenced` may say *invalid* in three cases:
//!
//! 1. A guarded write succeeded at a later revision than another client's acquisition of the lock.
//!    A client can acquire a lock only while its key does not exist.
//! 2. A guarded write succeeded at a later revision than an acknowledged revoke of the lock's
//!    lease. No put may have attached the lock's key to another lease, or to none, in the meantime.
//! 3. A guarded write without other conditions was refused, although its answer shows that the
//!    client held the lock.
//!
//! It says *unknown* if:
//! - there are too few guarded writes; or
//! - the run had several clusters.
//!
//! It also says *unknown* instead of *invalid* if the lab's watch did not receive a revision that
//! another client may have made.

use std::collections::BTreeMap;

use lab_protocol::mix::{GUARDED, LOCKS, lock_of};
use lab_protocol::{
    Call, CheckResult, Compare, CompareResult, CompareTarget, Event, Numbered, ReportKind, TxnOp,
    TxnResult,
};

use crate::history::{History, Operation};
use crate::views::KeyReads;
use crate::{Check, Finding, Violation};

/// A guarded write succeeds only while the holder's lock exists, and is not refused while this lock
/// exists. The check also counts how often two clients believed that they held the same lock.
#[derive(Clone, Debug)]
pub struct LockFenced {
    at_least: u32,
    reads: KeyReads,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

/// One acquisition of a lock.
struct Acquisition<'a> {
    by: &'a Operation,
    /// The event that acknowledged the acquisition.
    since: u64,
    /// The event at which the holder learned that it had lost the lock, or released it.
    until: u64,
    /// A revision at which the lock was gone for certain, and the operation that ended it.
    gone: Option<(i64, &'a Operation)>,
    lease: i64,
}

/// Acquisitions by lock key and create revision.
type Locks<'a> = BTreeMap<&'a str, BTreeMap<i64, Acquisition<'a>>>;

#[derive(Default)]
struct LockSummary {
    /// Guarded writes that succeeded.
    written: usize,
    /// Guarded writes that were refused.
    refused: usize,
    /// Acquisitions of all locks.
    held: usize,
    /// Acquisitions of a lock whose previous holder did not know yet that it had lost the lock.
    overlaps: usize,
}

impl LockFenced {
    /// Unknown with fewer than `at_least` guarded writes that succeeded or were refused.
    pub fn new(at_least: u32) -> Self {
        Self { at_least, reads: KeyReads::default(), violation: None }
    }

    fn evaluate(&self) -> Result<LockSummary, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let history = &self.reads.history;
        let mut locks = acquisitions(history);
        let guarded: Vec<_> = history.iter().filter_map(guarded_write).collect();
        record_ends(history, &mut locks, &guarded);
        let mut summary =
            LockSummary { held: locks.values().map(BTreeMap::len).sum(), ..LockSummary::default() };
        for held in locks.values() {
            let holders: Vec<_> = held.values().collect();
            summary.overlaps +=
                holders.windows(2).filter(|pair| pair[1].since < pair[0].until).count();
        }
        for write in &guarded {
            let Some(answer) = write.operation.txn_answer() else { continue };
            let acquisitions = locks.get(write.lock.as_str());
            let held = acquisitions.and_then(|acquisitions| acquisitions.get(&write.created));
            match answer.succeeded {
                true => {
                    summary.written += 1;
                    self.check_write(write, answer.revision, held, &locks)?;
                }
                false => {
                    summary.refused += 1;
                    check_refusal(write, &answer.results)?;
                }
            }
        }
        Ok(summary)
    }

    /// Returns a violation if a write succeeded after its lock was gone.
    fn check_write(
        &self,
        write: &GuardedWrite<'_>,
        at: i64,
        held: Option<&Acquisition<'_>>,
        locks: &Locks<'_>,
    ) -> Result<(), Violation> {
        let next = locks.get(write.lock.as_str()).and_then(|acquisitions| {
            let (revision, next) = acquisitions.range(write.created + 1..).next()?;
            Some((*revision, next.by))
        });
        let revoked = held.and_then(|held| held.gone);
        let revoked = revoked.filter(|(end, _)| !self.may_have_other_lease(write, *end));
        let ended = [revoked, next].into_iter().flatten().find(|(end, _)| at > *end);
        let Some((end, by)) = ended else { return Ok(()) };
        let why = format!(
            "{} wrote at revision {at} under {} of revision {}, which was gone at revision {end}: {}",
            write.operation.describe(),
            write.lock,
            write.created,
            by.describe()
        );
        Err((why, [by.evidence(), write.operation.evidence()].concat()))
    }

    /// Returns whether a put up to the revision `before` may have changed the lock's lease. Such a
    /// put keeps the create revision, so the lock survives the revoke of its first lease.
    fn may_have_other_lease(&self, write: &GuardedWrite<'_>, before: i64) -> bool {
        let own = self.reads.history.iter().any(|operation| {
            let mut puts = false;
            operation.each_value(|key, _| puts |= key == write.lock);
            let is_later = operation.revision().is_none_or(|at| at > write.created && at <= before);
            puts && is_later && operation.may_have_happened() && !takes_lock(operation, &write.lock)
        });
        own || self.reads.was_put_between(&write.lock, write.created, before)
    }
}

/// Returns whether the operation writes the lock only if it does not exist.
fn takes_lock(operation: &Operation, lock: &str) -> bool {
    let Call::Txn { compare, otherwise, .. } = &operation.call else { return false };
    compare.iter().any(|one| required_create_revision(one, lock) == Some(0))
        && !otherwise.iter().any(|op| matches!(op, TxnOp::Put { key, .. } if key == lock))
}

/// Collects all successful acquisitions.
fn acquisitions(history: &History) -> Locks<'_> {
    let mut locks: Locks<'_> = BTreeMap::new();
    for operation in history.iter() {
        let Call::Txn { compare, then, .. } = &operation.call else { continue };
        let Some(answer) = operation.txn_answer().filter(|answer| answer.succeeded) else {
            continue;
        };
        let Some((returned, _)) = &operation.returned else { continue };
        for op in then {
            let TxnOp::Put { key, lease, .. } = op else { continue };
            if key.starts_with(LOCKS)
                && compare.iter().any(|one| required_create_revision(one, key) == Some(0))
            {
                let (since, until) = (returned.seq, u64::MAX);
                let held = Acquisition { by: operation, since, until, gone: None, lease: *lease };
                locks.entry(key).or_default().insert(answer.revision, held);
            }
        }
    }
    locks
}

/// A write that is guarded by a lock.
struct GuardedWrite<'a> {
    operation: &'a Operation,
    lock: String,
    /// The create revision of the lock that the holder compares with.
    created: i64,
    /// Whether the lock is the only condition of the write.
    is_plain: bool,
}

/// The guarded write that an operation makes, if it is one.
fn guarded_write(operation: &Operation) -> Option<GuardedWrite<'_>> {
    let Call::Txn { compare, then, .. } = &operation.call else { return None };
    let lock = then.iter().find_map(|op| match op {
        TxnOp::Put { key, .. } if key.starts_with(GUARDED) => lock_of(key),
        _ => None,
    })?;
    let created =
        compare.iter().find_map(|one| required_create_revision(one, &lock)).filter(|at| *at > 0)?;
    Some(GuardedWrite { operation, lock, created, is_plain: compare.len() == 1 })
}

/// The create revision that a comparison requires of a key.
fn required_create_revision(compare: &Compare, key: &str) -> Option<i64> {
    match compare.target {
        CompareTarget::CreateRevision(at)
            if compare.key == key && compare.result == CompareResult::Equal =>
        {
            Some(at)
        }
        _ => None,
    }
}

/// Records when each lock ended for certain, and when its holder learned of the end or released it.
fn record_ends<'a>(history: &'a History, locks: &mut Locks<'a>, guarded: &[GuardedWrite<'a>]) {
    let mut by_lease: BTreeMap<i64, &mut Acquisition<'a>> = BTreeMap::new();
    for held in locks.values_mut().flat_map(BTreeMap::values_mut) {
        by_lease.insert(held.lease, held);
    }
    // The holder releases the lock: it revokes the lease, or it deletes the lock's key.
    for operation in history.iter() {
        let Call::LeaseRevoke { lease } = operation.call else { continue };
        let Some(held) = by_lease.get_mut(&lease) else { continue };
        held.until = held.until.min(operation.invoked.seq);
        if let (Some((_, answer)), None) = (operation.acknowledged(), held.gone) {
            held.gone = Some((answer.revision, operation));
        }
    }
    for operation in history.iter() {
        let Call::Txn { compare, then, .. } = &operation.call else { continue };
        for op in then {
            let TxnOp::Delete { keys } = op else { continue };
            let created = compare.iter().find_map(|one| required_create_revision(one, &keys.key));
            let held = created.and_then(|at| locks.get_mut(keys.key.as_str())?.get_mut(&at));
            if let Some(held) = held {
                held.until = held.until.min(operation.invoked.seq);
            }
        }
    }
    // A refused write tells the holder that it has lost the lock.
    for GuardedWrite { operation, lock, created, .. } in guarded {
        let refused = operation.txn_answer().is_some_and(|answer| !answer.succeeded);
        let Some((returned, _)) = operation.returned.as_ref().filter(|_| refused) else { continue };
        let acquisitions = locks.get_mut(lock.as_str());
        if let Some(held) = acquisitions.and_then(|acquisitions| acquisitions.get_mut(created)) {
            held.until = held.until.min(returned.seq);
        }
    }
}

/// Returns a violation if a write was refused although its lock existed.
fn check_refusal(write: &GuardedWrite<'_>, results: &[TxnResult]) -> Result<(), Violation> {
    let shown = results.iter().flat_map(|result| match result {
        TxnResult::Range(rows) => rows.as_slice(),
        TxnResult::Put | TxnResult::Deleted(_) => &[],
    });
    let mut of_lock = shown.filter(|row| row.key == write.lock);
    if write.is_plain && of_lock.any(|row| row.create_revision == write.created) {
        let why = format!(
            "{} was refused, and was shown {} of revision {}, which it held",
            write.operation.describe(),
            write.lock,
            write.created
        );
        return Err((why, write.operation.evidence()));
    }
    Ok(())
}

impl Check for LockFenced {
    fn name(&self) -> &'static str {
        "lock_fenced"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.evaluate().err();
        }
        self.reads.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let finding = match self.evaluate() {
            _ if let Some(unknown) = self.reads.finding_for_several_clusters() => unknown,
            Err((why, evidence)) => {
                Finding::contradiction(why, evidence, self.reads.first_hidden())
            }
            Ok(summary) if summary.written + summary.refused < self.at_least as usize => {
                let found = summary.written + summary.refused;
                Finding::too_few(found, self.at_least, "writes under the guard of a lock")
            }
            Ok(LockSummary { written, refused, held, overlaps }) => Finding::valid(format!(
                "{held} locks held, {written} writes under their guard, {refused} of holders whose \
                 lock was gone, all refused; {overlaps} times two believed to hold one, which a lock \
                 alone allows"
            )),
        };
        finding
            .into_result(self.name(), "a client that has lost a lock cannot write under its guard")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::{ChangesSeen, KeyRange, Row, WatchEvent, WatchEventKind};

    const LOCK: &str = "w/l/0";

    fn created_at(revision: i64) -> Vec<Compare> {
        let target = CompareTarget::CreateRevision(revision);
        vec![Compare { key: LOCK.into(), result: CompareResult::Equal, target }]
    }

    fn read_lock() -> Vec<TxnOp> {
        vec![TxnOp::Range { keys: KeyRange::one(LOCK) }]
    }

    /// A client acquires the lock at this revision.
    fn takes(script: Script, op: u64, lease: i64, revision: i64) -> Script {
        let put = TxnOp::Put { key: LOCK.into(), value: format!("h{op}"), lease };
        script.txn(op, 1, created_at(0), vec![put], read_lock()).txn_answer(
            op,
            revision,
            true,
            vec![TxnResult::Put],
        )
    }

    fn writes(script: Script, op: u64, created: i64) -> Script {
        let put = TxnOp::Put { key: "w/g/0".into(), value: format!("g{op}"), lease: 0 };
        script.txn(op, 1, created_at(created), vec![put], read_lock())
    }

    fn written(script: Script, op: u64, created: i64, revision: i64) -> Script {
        writes(script, op, created).txn_answer(op, revision, true, vec![TxnResult::Put])
    }

    fn refused(script: Script, op: u64, created: i64, shown: Option<i64>) -> Script {
        let row = |create_revision| Row { key: LOCK.into(), create_revision, ..Row::default() };
        let rows = TxnResult::Range(shown.map(row).into_iter().collect());
        writes(script, op, created).txn_answer(op, 9, false, vec![rows])
    }

    fn judge(script: Script, judgement: lab_protocol::Judgement, because_has: &str) {
        check(&mut LockFenced::new(1), script, judgement, because_has);
    }

    #[test]
    fn writes_of_the_holder_are_valid_and_an_overlap_is_counted() {
        let held = || takes(Script::new(3), 1, 7, 2);
        judge(held(), Unknown, "0 writes under the guard");
        judge(written(held(), 2, 2, 3), Valid, "1 locks held, 1 writes");
        // The first lease ended and another client took the lock, but the first holder did not
        // notice.
        let overlap = refused(takes(written(held(), 2, 2, 3), 3, 8, 5), 4, 2, Some(5));
        judge(overlap, Valid, "1 of holders whose lock was gone, all refused; 1 times");
        let released = written(held(), 2, 2, 3).invoke(5, 1, Call::LeaseRevoke { lease: 7 });
        judge(takes(released.ok(5, 4, None), 3, 8, 5), Valid, "0 times two believed");
    }

    #[test]
    fn a_write_after_the_end_of_its_lock_is_found() {
        let held = || takes(Script::new(3), 1, 7, 2);
        let another = written(takes(held(), 3, 8, 5), 4, 2, 6);
        judge(another, Invalid, "gone at revision 5: operation 3");
        let revoked = held().invoke(5, 1, Call::LeaseRevoke { lease: 7 }).ok(5, 3, None);
        judge(written(revoked, 4, 2, 4), Invalid, "gone at revision 3: operation 5 (revoke");
        // A write before the end of the lock is allowed.
        let before = takes(written(held(), 4, 2, 3), 3, 8, 5);
        judge(before, Valid, "2 locks held");
    }

    #[test]
    fn a_lock_that_was_written_without_its_lease_survives_the_revoke() {
        let held = || takes(Script::new(3), 1, 7, 2);
        let after = |script: Script| {
            let revoked = script.invoke(5, 1, Call::LeaseRevoke { lease: 7 }).ok(5, 3, None);
            written(revoked, 4, 2, 5)
        };
        judge(after(held()), Invalid, "gone at revision 3");
        judge(after(held().put(6, 1, LOCK, "mine").ok(6, 3, None)), Valid, "1 writes");
        let own = held().put(6, 1, LOCK, "mine").ok(6, 3, None);
        let revoked = own.invoke(5, 1, Call::LeaseRevoke { lease: 7 }).ok(5, 4, None);
        judge(written(revoked, 4, 2, 5), Valid, "1 writes");
        // A client outside the lab wrote the lock's key.
        let row = Row { key: LOCK.into(), mod_revision: 3, version: 2, ..Row::default() };
        let put = WatchEvent { kind: WatchEventKind::Put, row, prev: None };
        let report = |last, unexplained| {
            let cluster = lab_protocol::node_protocol::ClusterId(1);
            let report = ChangesSeen { cluster, first: 2, last, unexplained, compacted: None };
            Event::ChangesSeen(Box::new(report))
        };
        let revoked = || held().invoke(5, 1, Call::LeaseRevoke { lease: 7 }).ok(5, 4, None);
        judge(written(revoked(), 4, 2, 5).then(report(5, vec![put])), Valid, "1 writes");
        judge(written(revoked(), 4, 2, 5).then(report(2, vec![])), Unknown, "receive revision 3");
    }

    #[test]
    fn a_write_that_is_refused_while_its_lock_exists_is_found() {
        let held = takes(Script::new(3), 1, 7, 2);
        judge(refused(held, 2, 2, Some(2)), Invalid, "was shown w/l/0 of revision 2");
    }
}
