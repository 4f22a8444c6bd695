//! Valid and invalid histories with their expected verdicts.

use super::Linearizable;
use crate::Check as _;
use crate::script::{Script, check};
use lab_protocol::Judgement::{Invalid, Unknown, Valid};
use lab_protocol::{
    Call, Compare, CompareResult, CompareTarget, Event, KeyRange, Row, TxnOp, TxnResult,
};

/// k = one at revision 2, then k = two at revision 3.
fn two_puts() -> Script {
    Script::new(3).put(1, 1, "k", "one").ok(1, 2, None).put(2, 2, "k", "two").ok(2, 3, None)
}

fn judge(script: Script, judgement: lab_protocol::Judgement, because_has: &str) {
    check(&mut Linearizable::new(3), script, judgement, because_has);
}

#[test]
fn an_order_that_agrees_with_time_is_valid() {
    judge(two_puts().get(3, 3, "k", false).ok(3, 3, Some(("two", 3))), Valid, "2 writes");
    // A read that overlaps the second write may see either value.
    let overlapping = Script::new(3)
        .put(1, 1, "k", "one")
        .ok(1, 2, None)
        .put(2, 2, "k", "two")
        .get(3, 3, "k", false)
        .ok(2, 3, None)
        .ok(3, 2, Some(("one", 2)));
    judge(overlapping, Valid, "1 reads");
    // A serializable read may be old.
    judge(two_puts().get(3, 3, "k", true).ok(3, 2, Some(("one", 2))), Valid, "1 reads");
    // After a write of unknown outcome, a read may see either value.
    let unknown = two_puts().put(3, 1, "k", "three").info(3).get(4, 2, "k", false);
    judge(unknown.clone().ok(4, 3, Some(("two", 3))), Valid, "1 writes unknown");
    judge(unknown.ok(4, 4, Some(("three", 4))), Valid, "1 writes unknown");
    let deleted = two_puts()
        .invoke(3, 1, Call::Delete { key: "k".into() })
        .ok(3, 4, None)
        .get(4, 2, "k", false)
        .ok(4, 4, None);
    judge(deleted, Valid, "3 writes");
}

/// Regression: a valid history was judged invalid, because a delete with an unknown outcome was
/// forgotten when a later delete of the same key had certainly failed.
#[test]
fn an_unknown_delete_is_not_forgotten_when_a_later_one_fails() {
    let delete = || Call::Delete { key: "k".into() };
    let script = two_puts().invoke(3, 1, delete()).info(3).invoke(4, 2, delete()).fail(4);
    judge(script.get(5, 3, "k", false).ok(5, 4, None), Valid, "1 writes unknown");
}

#[test]
fn too_few_operations_are_unknown() {
    judge(Script::new(3).put(1, 1, "k", "v").ok(1, 2, None), Unknown, "at least 3");
    let only_writes = two_puts().put(3, 1, "k", "x").ok(3, 4, None);
    judge(only_writes, Unknown, "0 reads");
}

#[test]
fn a_violation_of_each_rule_names_the_operation() {
    let get = |script: Script, serializable| script.get(9, 3, "k", serializable);
    for (what, script, reason) in [
        (
            "stale read",
            get(two_puts(), false).ok(9, 2, Some(("one", 2))),
            "operation 9 (read of k through m3) began after operation 2",
        ),
        (
            "stale content",
            get(two_puts(), false).ok(9, 3, Some(("one", 2))),
            "saw k of revision 2, but operation 2",
        ),
        ("acked write invisible", get(two_puts(), false).ok(9, 3, None), "found no k"),
        ("revision reused", two_puts().put(9, 3, "x", "y").ok(9, 3, None), "both made revision 3"),
        (
            "revision goes back",
            get(two_puts(), false).ok(9, 3, Some(("two", 3))).put(8, 1, "x", "y").ok(8, 1, None),
            "but happened at revision 1",
        ),
        (
            "from the future",
            get(two_puts(), false).ok(9, 3, Some(("two", 4))),
            "saw revision 4 of k at revision 3",
        ),
        (
            "wrong value",
            get(two_puts(), true).ok(9, 3, Some(("else", 3))),
            "another value of k at revision 3",
        ),
        ("invented", get(two_puts(), false).ok(9, 4, Some(("else", 4))), "that no client wrote"),
        (
            "a failed write is there",
            get(two_puts().put(8, 1, "k", "three").fail(8), false).ok(9, 4, Some(("three", 4))),
            "failed: refused",
        ),
        (
            "applied twice",
            get(two_puts(), false).ok(9, 5, Some(("two", 5))),
            "operation 2 (put k through m2), which wrote that value, was acknowledged",
        ),
        (
            "an unknown write applied twice",
            get(two_puts().put(8, 1, "k", "three").info(8), false)
                .ok(9, 4, Some(("three", 4)))
                .get(10, 1, "k", false)
                .ok(10, 5, Some(("three", 5))),
            "it had been seen at revision 4",
        ),
        (
            "read back differs",
            two_puts().get(9, 1, "k", false).ok(9, 3, Some(("two", 3))).read_back(
                2,
                3,
                &[("k", "one", 2)],
            ),
            "reading back m2",
        ),
    ] {
        println!("{what}");
        judge(script, Invalid, reason);
    }
}

#[test]
fn a_violation_is_explained_by_the_two_operations_that_contradict_each_other() {
    let stale = two_puts().get(3, 3, "x", false).ok(3, 3, None).get(4, 1, "k", false).ok(
        4,
        3,
        Some(("one", 2)),
    );
    let mut check = Linearizable::new(3);
    for event in &stale.events {
        check.observe(event);
    }
    let result = check.verdict();
    assert_eq!(
        result.because,
        "operation 4 (read of k through m1) at revision 3 saw k of revision 2, but operation 2 \
         (put k through m2) had made revision 3 of k"
    );
    let events_of = |op: u64| {
        let op_of = |event: &Event| match event {
            Event::Invoked { op, .. } | Event::Returned { op, .. } => op.0,
            _ => 0,
        };
        stale.events.iter().filter(move |one| op_of(&one.event) == op).map(|one| one.seq)
    };
    assert_eq!(result.evidence, events_of(2).chain(events_of(4)).collect::<Vec<_>>());
}

#[test]
fn a_violation_remains_after_starting_over() {
    let stale = two_puts().get(9, 3, "k", false).ok(9, 2, Some(("one", 2)));
    judge(stale.started_over(3), Invalid, "operation 9");
    let fine = two_puts().started_over(3).put(1, 1, "k", "one").ok(1, 2, None);
    judge(fine, Unknown, "1 acknowledged");
}

fn put(key: &str, value: &str) -> TxnOp {
    TxnOp::Put { key: key.into(), value: value.into(), lease: 0 }
}

fn delete(keys: KeyRange) -> TxnOp {
    TxnOp::Delete { keys }
}

fn range(keys: KeyRange) -> TxnOp {
    TxnOp::Range { keys }
}

/// A range with every key of the tests.
fn all() -> KeyRange {
    KeyRange { key: "a".into(), end: Some("z".into()) }
}

fn when(key: &str, result: CompareResult, target: CompareTarget) -> Vec<Compare> {
    vec![Compare { key: key.into(), result, target }]
}

fn row(key: &str, value: &str, create: i64, at: i64, version: i64) -> Row {
    let (key, value) = (key.to_owned(), value.to_owned());
    Row { key, value, create_revision: create, mod_revision: at, version, lease: 0 }
}

/// If k has revision 3, writes k and x between two reads of all keys; otherwise reads k.
fn swap(op: u64) -> impl Fn(Script) -> Script {
    move |script| {
        script.txn(
            op,
            3,
            when("k", CompareResult::Equal, CompareTarget::ModRevision(3)),
            vec![range(all()), put("k", "three"), put("x", "one"), range(all())],
            vec![range(KeyRange::one("k"))],
        )
    }
}

fn swapped() -> Vec<TxnResult> {
    vec![
        TxnResult::Range(vec![row("k", "two", 2, 3, 2)]),
        TxnResult::Put,
        TxnResult::Put,
        TxnResult::Range(vec![row("k", "three", 2, 4, 3), row("x", "one", 4, 4, 1)]),
    ]
}

#[test]
fn transactions_that_agree_with_the_order_are_valid() {
    let swapped = swap(3)(two_puts()).txn_answer(3, 4, true, swapped());
    let read = swapped.clone().get(4, 1, "x", false).ok(4, 4, Some(("one", 4)));
    judge(read, Valid, "3 writes and 1 reads");
    let again = swap(4)(swapped.clone()).txn_answer(
        4,
        4,
        false,
        vec![TxnResult::Range(vec![row("k", "three", 2, 4, 3)])],
    );
    judge(again, Valid, "3 writes and 1 reads");
    // A deletion of several keys makes one revision. A key that is written again is new.
    let gone = swapped
        .txn(4, 1, vec![], vec![delete(all()), range(all())], vec![])
        .txn_answer(4, 5, true, vec![TxnResult::Deleted(2), TxnResult::Range(vec![])])
        .put(5, 1, "k", "four")
        .ok(5, 6, None)
        .txn(6, 1, vec![], vec![range(all())], vec![])
        .txn_answer(6, 6, true, vec![TxnResult::Range(vec![row("k", "four", 6, 6, 1)])]);
    judge(gone, Valid, "5 writes and 1 reads");
}

#[test]
fn an_unknown_transaction_happened_completely_or_not_at_all() {
    let open = || swap(3)(two_puts()).info(3);
    let get = |script: Script, op, key| script.get(op, 1, key, false);
    judge(get(open(), 4, "k").ok(4, 3, Some(("two", 3))), Valid, "1 writes unknown");
    let happened = get(open(), 4, "k").ok(4, 4, Some(("three", 4)));
    judge(happened.clone(), Valid, "1 writes unknown");
    let both = get(happened.clone(), 5, "x").ok(5, 4, Some(("one", 4)));
    judge(both, Valid, "1 writes unknown");
    let half = get(happened, 5, "x").ok(5, 4, None);
    judge(
        half,
        Invalid,
        "found no x, but operation 3 (transaction through m3) had made revision 4",
    );
    // The transaction cannot have happened after a write that makes its comparisons fail.
    let late = open().put(4, 1, "k", "else").ok(4, 4, None);
    let late = get(late, 5, "x").ok(5, 5, Some(("one", 5)));
    judge(late, Invalid, "did not write x at revision 5, where it was seen");
}

#[test]
fn every_answer_of_a_transaction_is_judged() {
    let changed = |position: usize, result: TxnResult| {
        let mut results = swapped();
        results[position] = result;
        swap(9)(two_puts()).txn_answer(9, 4, true, results)
    };
    let read = |rows| {
        two_puts().txn(9, 3, vec![], vec![range(all())], vec![]).txn_answer(
            9,
            3,
            true,
            vec![TxnResult::Range(rows)],
        )
    };
    let compares = |target, result, succeeded| {
        two_puts().txn(9, 3, when("k", result, target), vec![], vec![]).txn_answer(
            9,
            3,
            succeeded,
            vec![],
        )
    };
    let equal = CompareResult::Equal;
    for (what, script, reason) in [
        (
            "wrong way",
            swap(9)(two_puts()).txn_answer(
                9,
                3,
                false,
                vec![TxnResult::Range(vec![row("k", "two", 2, 3, 2)])],
            ),
            "its comparisons did not hold, but operation 2 (put k through m2) had made revision 3 of k",
        ),
        (
            "value compares",
            compares(CompareTarget::Value("one".into()), equal, true),
            "its comparisons held, but operation 2",
        ),
        ("version", compares(CompareTarget::Version(2), CompareResult::Less, true), "held, but"),
        ("creation", compares(CompareTarget::CreateRevision(2), equal, false), "did not hold"),
        (
            "sees its own write too early",
            changed(0, TxnResult::Range(vec![row("k", "three", 2, 4, 3)])),
            "saw k of revision 4, but no client wrote it at that revision",
        ),
        (
            "does not see its own write",
            changed(3, TxnResult::Range(vec![row("k", "two", 2, 3, 2)])),
            "saw k of revision 3, but operation 9",
        ),
        (
            "a key of the range is missing",
            changed(3, TxnResult::Range(vec![row("k", "three", 2, 4, 3)])),
            "found no x, but operation 9",
        ),
        ("other result", changed(1, TxnResult::Deleted(1)), "do not fit its operations"),
        ("version counts", read(vec![row("k", "two", 2, 3, 3)]), "version 3, lease 0, which does"),
        ("creation counts", read(vec![row("k", "two", 3, 3, 2)]), "created at revision 3"),
        ("an unknown lease", read(vec![Row { lease: 5, ..row("k", "two", 2, 3, 2) }]), "lease 5"),
        ("twice", read(vec![row("k", "two", 2, 3, 2), row("k", "two", 2, 3, 2)]), "twice"),
        (
            "invented",
            read(vec![row("k", "two", 2, 3, 2), row("m", "x", 2, 2, 1)]),
            "no client wrote",
        ),
        (
            "deletes more than there is",
            two_puts().txn(9, 3, vec![], vec![delete(all())], vec![]).txn_answer(
                9,
                4,
                true,
                vec![TxnResult::Deleted(2)],
            ),
            "deleted 2 keys at revision 4, but 1 were there: operation 2",
        ),
        (
            "one revision for two",
            swap(9)(two_puts()).put(8, 1, "y", "y").ok(8, 4, None).txn_answer(
                9,
                4,
                true,
                swapped(),
            ),
            "both made revision 4",
        ),
        (
            "back in time",
            two_puts().txn(9, 3, vec![], vec![range(KeyRange::one("k"))], vec![]).txn_answer(
                9,
                2,
                true,
                vec![TxnResult::Range(vec![row("k", "one", 2, 2, 1)])],
            ),
            "operation 9 (transaction through m3) began after operation 2",
        ),
    ] {
        println!("{what}");
        judge(script, Invalid, reason);
    }
}

#[test]
fn one_unknown_write_cannot_explain_two_answers_in_different_ways() {
    let held = when("k", CompareResult::Equal, CompareTarget::ModRevision(2));
    let either = || {
        let puts = Script::new(3).put(1, 1, "k", "one").ok(1, 2, None).put(2, 1, "x", "two");
        let (one, other) = (vec![delete(KeyRange::one("k"))], vec![delete(KeyRange::one("x"))]);
        puts.ok(2, 3, None).txn(3, 1, held.clone(), one, other).info(3)
    };
    let deleted = either().get(4, 1, "k", false).ok(4, 4, None);
    judge(deleted.clone(), Valid, "1 revisions made by one of those");
    let both = deleted.get(5, 1, "x", false).ok(5, 4, None);
    judge(both, Invalid, "contradicts other answers");
}

#[test]
fn a_lease_that_ends_may_delete_its_keys() {
    let leased = |lease| {
        let put = TxnOp::Put { key: "k".into(), value: "one".into(), lease };
        let script = Script::new(3)
            .txn(1, 1, vec![], vec![put], vec![])
            .txn_answer(1, 2, true, vec![TxnResult::Put])
            .put(2, 2, "x", "two");
        script.ok(2, 4, None).get(3, 1, "k", false).ok(3, 4, None)
    };
    judge(leased(7), Valid, "1 revisions made by one of those");
    judge(leased(0), Invalid, "found no k, but operation 1");
}

#[test]
fn every_revision_needs_an_operation_that_can_have_made_it() {
    let skipped = two_puts().put(3, 1, "x", "y").ok(3, 5, None);
    judge(skipped.clone(), Invalid, "no operation can have made revision 4");
    let open = |script: Script| script.put(4, 1, "x", "z").info(4).get(5, 1, "x", false);
    let late = open(skipped).ok(5, 5, Some(("y", 5)));
    judge(late, Invalid, "no operation can have made revision 4");
    let early = two_puts().put(4, 1, "x", "z").info(4).put(3, 1, "x", "y").ok(3, 5, None);
    let early = early.get(5, 1, "x", false).ok(5, 5, Some(("y", 5)));
    judge(early, Valid, "1 revisions made by one of those");
}

#[test]
fn compactions_are_in_order_and_not_ahead() {
    let compacted =
        |first, second| two_puts().compact(3, 1, first).ok(3, 3, None).compact(4, 2, second);
    let get =
        |script: Script| script.ok(4, 3, None).get(5, 1, "k", false).ok(5, 3, Some(("two", 3)));
    judge(get(compacted(2, 3)), Valid, "4 writes and 1 reads");
    judge(get(compacted(3, 3)), Invalid, "(compaction at 3 through m1) had returned before");
    judge(get(compacted(3, 2)), Invalid, "(compaction at 3 through m1) had returned before");
    judge(get(compacted(2, 4)), Invalid, "dropped the future");
    let late = compacted(2, 3).ok(4, 2, None);
    judge(late, Invalid, "operation 4 (compaction at 3 through m2) began after");
    let overlapping =
        |first, second| two_puts().compact(3, 1, first).compact(4, 2, second).ok(4, 3, None);
    judge(overlapping(3, 3).ok(3, 3, None), Invalid, "(compaction at 3 through m1) had happened");
}

/// Etcd fills in the revision of an answer when it answers, not when it applies the compaction.
#[test]
fn overlapping_compactions_can_be_answered_in_any_order() {
    let put = |script: Script, op, revision| script.put(op, 3, "x", "x").ok(op, revision, None);
    let get = |script: Script| script.get(9, 1, "k", false).ok(9, 5, Some(("two", 3)));
    // The lower compaction is applied first and answered last, after two more puts.
    let both = two_puts().compact(3, 1, 2).compact(4, 2, 3).ok(4, 3, None);
    let late = put(put(both, 5, 4), 6, 5).ok(3, 5, None);
    judge(get(late), Valid, "6 writes and 1 reads");
    // The higher one was applied at revision 3, before the lower one was requested at revision 4.
    let higher = put(two_puts().compact(4, 2, 3), 5, 4).compact(3, 1, 2).ok(4, 3, None);
    let late = put(higher, 6, 5).ok(3, 5, None);
    judge(get(late), Invalid, "(compaction at 3 through m2) had happened before");
}

#[test]
fn a_revoke_deletes_exactly_the_keys_of_its_lease() {
    let put = |key: &str, lease| TxnOp::Put { key: key.into(), value: key.into(), lease };
    let attached = || {
        let puts = vec![put("k", 7), put("l", 7), put("m", 0)];
        Script::new(3).txn(1, 1, vec![], puts, vec![]).txn_answer(
            1,
            2,
            true,
            vec![TxnResult::Put, TxnResult::Put, TxnResult::Put],
        )
    };
    let revoke = |script: Script| script.invoke(2, 1, Call::LeaseRevoke { lease: 7 });
    let read = |script: Script, op, key, at, found: Option<&'static str>| {
        script.get(op, 3, key, false).ok(op, at, found.map(|value| (value, 2)))
    };
    let revoked = || revoke(attached()).ok(2, 3, None);
    let all = read(read(read(revoked(), 3, "k", 3, None), 4, "l", 3, None), 5, "m", 3, Some("m"));
    judge(all, Valid, "1 revisions made by one of those");
    judge(read(revoked(), 3, "k", 3, Some("k")), Invalid, "operation 2 (revoke of lease 7");
    judge(read(revoked(), 3, "m", 3, None), Invalid, "found no m");
    // The revoke may have happened or not.
    let unknown = || read(revoke(attached()).info(2), 3, "k", 2, Some("k"));
    judge(read(unknown(), 4, "k", 2, Some("k")), Valid, "2 reads");
    judge(read(unknown(), 4, "k", 3, None), Valid, "1 revisions made by one of those");
    // A put at the revision of the revoke happened before it, and detached its key from the lease.
    let before = revoke(attached()).put(3, 2, "k", "new").ok(3, 3, None);
    let before = before.put(4, 2, "l", "new").ok(4, 4, None).ok(2, 4, None);
    judge(read(before, 5, "m", 4, Some("m")), Valid, "0 revisions made");
    // Only the deletion shows that the put of unknown outcome happened.
    let unseen = attached().put(4, 2, "k", "new").info(4);
    let unseen = revoke(unseen).ok(2, 4, None).invoke(5, 3, Call::Delete { key: "k".into() });
    judge(unseen.answer(5, 5, 2, None, 1), Unknown, "do not show an order");
    // Revisions do not go back.
    judge(revoke(attached()).ok(2, 1, None), Invalid, "but happened at revision 1");
}

#[test]
fn a_compaction_that_is_refused_without_a_reason_is_found() {
    let read = || two_puts().get(3, 1, "k", false).ok(3, 3, Some(("two", 3)));
    for compacted in
        ["etcdserver: mvcc: required revision has been compacted", "the revision is compacted"]
    {
        let refused = |script: Script, at| script.compact(9, 2, at).fail_with(9, compacted);
        let reason = "(compaction at 3 through m2) was refused as compacted, but no client had";
        judge(refused(read(), 3), Invalid, reason);
        judge(refused(read().compact(4, 1, 2).ok(4, 3, None), 3), Invalid, reason);
        judge(refused(read(), 3).compact(10, 1, 3).ok(10, 3, None), Invalid, reason);
        judge(refused(read().compact(4, 1, 3).ok(4, 3, None), 3), Valid, "1 reads");
        judge(refused(read().compact(4, 1, 3).info(4), 2), Valid, "1 reads");
    }
    for future in [
        "etcdserver: mvcc: required revision is a future revision",
        "the revision is in the future",
    ] {
        let refused = |at| read().compact(9, 2, at).fail_with(9, future);
        judge(refused(4), Valid, "1 reads");
        judge(refused(3), Invalid, "was refused as a future revision, but operation 2");
    }
}

#[test]
fn a_grant_with_an_old_or_a_new_revision_of_its_own_is_found() {
    let granted = |at| {
        let read = two_puts().get(3, 1, "k", false).ok(3, 3, Some(("two", 3)));
        read.invoke(4, 2, Call::LeaseGrant { ttl_seconds: 5 }).answer(4, at, 2, None, 7)
    };
    judge(granted(3), Valid, "1 reads");
    judge(granted(2), Invalid, "but happened at revision 2");
    judge(granted(4), Invalid, "no operation can have made revision 4");
}

#[test]
fn a_put_with_a_revoked_lease_is_found() {
    let read = || two_puts().get(3, 1, "k", false).ok(3, 3, Some(("two", 3)));
    let revoke =
        |script: Script, op| script.invoke(op, 1, Call::LeaseRevoke { lease: 7 }).ok(op, 3, None);
    let grant = |script: Script, op| {
        script.invoke(op, 1, Call::LeaseGrant { ttl_seconds: 5 }).answer(op, 3, 2, None, 7)
    };
    let attach = |script: Script, lease| {
        let put = TxnOp::Put { key: "x".into(), value: "one".into(), lease };
        script.txn(9, 2, vec![], vec![put], vec![]).txn_answer(9, 4, true, vec![TxnResult::Put])
    };
    let revoked = || revoke(grant(read(), 4), 5);
    let reason = "wrote x with lease 7 at revision 4, but operation 5 (revoke of lease 7";
    judge(attach(revoked(), 7), Invalid, reason);
    judge(attach(revoked(), 8), Valid, "1 reads");
    judge(attach(grant(revoked(), 6), 7), Valid, "1 reads");
}

/// Regression: a range up to `\0` counted as empty, so its rows were not compared.
#[test]
fn a_range_without_an_end_is_compared() {
    let keys = KeyRange { key: "a".into(), end: Some("\0".into()) };
    let read = two_puts().txn(3, 3, vec![], vec![TxnOp::Range { keys }], vec![]);
    judge(read.txn_answer(3, 3, true, vec![TxnResult::Range(vec![])]), Invalid, "found no k");
}

#[test]
fn revisions_of_other_keys_can_be_ignored() {
    let written = || Script::new(3).put(1, 1, "k", "one").ok(1, 10, None).get(2, 1, "k", false);
    let verdict = |script: Script| {
        let mut check = Linearizable::new(1).ignoring_other_revisions();
        let events = script.events.iter();
        let events = events.filter(|numbered| !matches!(numbered.event, Event::RunStarted { .. }));
        events.for_each(|numbered| check.observe(numbered));
        check.verdict().judgement
    };
    assert_eq!(verdict(written().ok(2, 20, Some(("one", 10)))), Valid);
    assert_eq!(verdict(written().ok(2, 20, None)), Invalid);
    check(&mut Linearizable::new(1), written().ok(2, 20, Some(("one", 10))), Invalid, "revision 2");
}
