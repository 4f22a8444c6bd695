//! Tests each guarantee with watches that fulfil it and watches that break it.

use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
use lab_protocol::{
    Call, ClientNo, Event, KeyRange, MemberNo, Row, TxnOp, TxnResult, WatchContent, WatchEvent,
    WatchEventKind, WatchFilter, WatchId, WatchRequest, WatchResponse,
};

use super::WatchGuarantees;
use crate::script::{Script, check};

fn judge(script: Script, judgement: Judgement, because_has: &str) {
    check(&mut WatchGuarantees::new(1), script, judgement, because_has);
}

/// Revision 2: a = one. 3: b = two. 4: a = three and b = four. 5: a is deleted. 6: c = five.
fn written() -> Script {
    let puts = vec![put_op("a", "three", 0), put_op("b", "four", 0)];
    Script::new(3)
        .put(1, 1, "a", "one")
        .ok(1, 2, None)
        .put(2, 2, "b", "two")
        .ok(2, 3, None)
        .txn(3, 3, vec![], puts, vec![])
        .txn_answer(3, 4, true, vec![TxnResult::Put, TxnResult::Put])
        .invoke(4, 1, Call::Delete { key: "a".into() })
        .ok(4, 5, None)
        .put(5, 2, "c", "five")
        .ok(5, 6, None)
}

fn put_op(key: &str, value: &str, lease: i64) -> TxnOp {
    TxnOp::Put { key: key.into(), value: value.into(), lease }
}

fn row(key: &str, value: &str, create: i64, at: i64, version: i64) -> Row {
    let (key, value) = (key.to_owned(), value.to_owned());
    Row { key, value, create_revision: create, mod_revision: at, version, lease: 0 }
}

fn put(row: Row) -> WatchEvent {
    WatchEvent { kind: WatchEventKind::Put, row, prev: None }
}

fn delete(key: &str, at: i64) -> WatchEvent {
    let row = Row { key: key.into(), mod_revision: at, ..Row::default() };
    WatchEvent { kind: WatchEventKind::Delete, row, prev: None }
}

fn a2() -> Row {
    row("a", "one", 2, 2, 1)
}

fn b3() -> Row {
    row("b", "two", 3, 3, 1)
}

fn a4() -> Row {
    row("a", "three", 2, 4, 2)
}

fn b4() -> Row {
    row("b", "four", 3, 4, 2)
}

fn c6() -> Row {
    row("c", "five", 6, 6, 1)
}

/// A watch of all keys of the tests, from this revision on.
fn request_from(start_revision: i64) -> WatchRequest {
    let keys = KeyRange { key: "a".into(), end: Some("z".into()) };
    let filters = vec![];
    WatchRequest { keys, start_revision, filters, prev_kv: false, progress_notify: true }
}

fn open(script: Script, watch: u64, request: WatchRequest) -> Script {
    let (watch, client, member) = (WatchId(watch), ClientNo(9), MemberNo(1));
    script.then(Event::WatchOpened { watch, client, member, request })
}

fn respond(script: Script, watch: u64, revision: i64, content: WatchContent) -> Script {
    let response = Box::new(WatchResponse { revision, content });
    script.then(Event::WatchHeard { watch: WatchId(watch), response })
}

fn receive(script: Script, watch: u64, events: Vec<WatchEvent>) -> Script {
    respond(script, watch, 6, WatchContent::Events(events))
}

fn close(script: Script, watch: u64) -> Script {
    script.then(Event::WatchClosed { watch: WatchId(watch), why: "the member is gone".into() })
}

fn resume(script: Script, watch: u64, start_revision: i64) -> Script {
    let (watch, member) = (WatchId(watch), MemberNo(2));
    script.then(Event::WatchResumed { watch, member, start_revision })
}

/// The first watch, from revision 2 on, with these responses.
fn watched(responses: Vec<Vec<WatchEvent>>) -> Script {
    let script = respond(open(written(), 1, request_from(2)), 1, 6, WatchContent::Created);
    responses.into_iter().fold(script, |script, events| receive(script, 1, events))
}

#[test]
fn events_that_agree_with_the_writes_are_valid() {
    let all = vec![
        vec![put(a2()), put(b3())],
        vec![put(a4()), put(b4()), delete("a", 5)],
        vec![put(c6())],
    ];
    judge(watched(all.clone()), Valid, "6 events and 0 bookmarks received by 1 watches");
    // A quiet watch may receive the rest later.
    judge(watched(all[..1].to_vec()), Valid, "2 events");
    // A watch without a start revision begins with the next change.
    let now = respond(open(written(), 1, request_from(0)), 1, 4, WatchContent::Created);
    judge(receive(now, 1, vec![delete("a", 5), put(c6())]), Valid, "2 events");
}

#[test]
fn too_few_events_or_no_valid_order_are_unknown() {
    judge(open(written(), 1, request_from(2)), Unknown, "0 events received by watches in this run");
    let two = written().put(9, 1, "x", "y").ok(9, 6, None);
    let two = receive(open(two, 1, request_from(2)), 1, vec![put(a2())]);
    judge(two, Unknown, "no valid order");
}

#[test]
fn events_out_of_order_are_found() {
    let reason = "watch ordered: watch 1 (a to z through m1, from revision 2) got the put of a at revision 2, after revision 3";
    judge(watched(vec![vec![put(b3()), put(a2())]]), Invalid, reason);
    // This rule does not need the order of operations.
    let disordered = written().put(9, 1, "x", "y").ok(9, 6, None);
    let disordered = receive(open(disordered, 1, request_from(2)), 1, vec![put(b3()), put(a2())]);
    judge(disordered, Invalid, reason);
}

#[test]
fn an_event_that_is_received_twice_is_found() {
    judge(watched(vec![vec![put(a2())], vec![put(b3())]]), Valid, "2 events");
    let twice = watched(vec![vec![put(a2())], vec![put(a2())]]);
    judge(twice, Invalid, "watch unique: watch 1");
    let twice = watched(vec![vec![put(a2()), put(b3()), put(a2())]]);
    judge(twice, Invalid, "watch unique: watch 1");
}

#[test]
fn a_revision_that_is_split_over_two_responses_is_found() {
    let start = || vec![put(a2()), put(b3())];
    judge(watched(vec![start(), vec![put(b4()), put(a4())]]), Valid, "4 events");
    let split = watched(vec![start(), vec![put(a4())], vec![put(b4())]]);
    let reason = "watch atomic: watch 1 (a to z through m1, from revision 2) got events up to revision 4, but not the put of b at revision 4 by operation 3 \
                  (transaction through m3)";
    judge(split, Invalid, reason);
    judge(
        watched(vec![start(), vec![put(a4()), delete("a", 5)]]),
        Invalid,
        "watch atomic: watch 1",
    );
    // The rule applies even if it is unknown what that revision changed.
    let unknown = written().put(9, 1, "x", "y").ok(9, 6, None);
    let unknown = receive(open(unknown, 1, request_from(4)), 1, vec![put(a4())]);
    judge(receive(unknown, 1, vec![put(b4())]), Invalid, "another response had events");
}

#[test]
fn missing_and_wrong_events_are_found() {
    let missing = watched(vec![vec![put(a2())], vec![put(a4()), put(b4())]]);
    let reason = "watch reliable: watch 1 (a to z through m1, from revision 2) got events up to revision 4, but not the put of b at revision 3 by operation 2 \
                  (put b through m2)";
    judge(missing, Invalid, reason);
    let wrong = |row| watched(vec![vec![put(row)]]);
    judge(wrong(Row { value: "else".into(), ..a2() }), Invalid, "watch reliable: watch 1");
    judge(wrong(Row { version: 2, ..a2() }), Invalid, "with creation at revision 2 and version 2");
    judge(wrong(Row { version: 2, ..a2() }), Invalid, "watch versioned: watch 1");
    judge(wrong(Row { lease: 7, ..a2() }), Invalid, "with lease 7, not 0, as operation 1");
    judge(wrong(row("b", "one", 2, 2, 1)), Invalid, "but operation 1 (put a through m1) did not");
    judge(wrong(row("c", "five", 7, 7, 1)), Invalid, "at revision 6, before it happened");
    let deleted = watched(vec![vec![put(a2()), put(b3())], vec![delete("a", 4), put(b4())]]);
    judge(deleted, Invalid, "but operation 3 (transaction through m3) wrote it");
    let early = respond(
        open(Script::new(3), 1, request_from(2)),
        1,
        2,
        WatchContent::Events(vec![put(a2())]),
    );
    let early = early.put(1, 1, "a", "one").ok(1, 2, None);
    judge(early, Invalid, "before operation 1 (put a through m1) was sent");
}

#[test]
fn an_event_that_is_missing_after_a_resume_is_found() {
    let broken = || close(watched(vec![vec![put(a2()), put(b3())]]), 1);
    let rest = vec![put(a4()), put(b4()), delete("a", 5)];
    judge(
        receive(resume(broken(), 1, 4), 1, rest.clone()),
        Valid,
        "5 events and 0 bookmarks received",
    );
    // A watch may receive events again that it asked for again.
    let again = receive(resume(broken(), 1, 3), 1, vec![put(b3()), put(a4()), put(b4())]);
    judge(again, Valid, "1 resumed");
    // The watch need not receive events before the new start revision.
    judge(receive(resume(broken(), 1, 6), 1, vec![put(c6())]), Valid, "3 events");
    let missing = receive(resume(broken(), 1, 4), 1, vec![delete("a", 5)]);
    let reason = "watch resumable: watch 1 (a to z through m2, from revision 4) got events up to revision 5, but not the put of a at revision 4 by operation 3";
    judge(missing, Invalid, reason);
    judge(receive(resume(broken(), 1, 4), 1, vec![put(b3())]), Invalid, "watch unique");
    let before = receive(resume(broken(), 1, 6), 1, vec![delete("a", 5)]);
    judge(before, Invalid, "watch resumable: watch 1");
}

#[test]
fn an_event_that_comes_after_its_bookmark_is_found() {
    let bookmark = |script, at| respond(script, 1, at, WatchContent::Progress);
    let two = || watched(vec![vec![put(a2()), put(b3())]]);
    let fine = receive(bookmark(two(), 3), 1, vec![put(a4()), put(b4())]);
    judge(bookmark(fine, 4), Valid, "4 events and 2 bookmarks");
    let late = receive(bookmark(two(), 4), 1, vec![put(a4()), put(b4())]);
    let reason = "watch bookmarkable: watch 1 (a to z through m1, from revision 2) got the put of a at revision 4, after a bookmark for revision 4";
    judge(late, Invalid, reason);
    // The event never arrives, which breaks *reliable*.
    judge(bookmark(two(), 4), Invalid, "watch reliable: watch 1");
    judge(close(bookmark(two(), 5), 1), Invalid, "got a bookmark up to revision 5");
    let to_come = respond(open(written(), 1, request_from(7)), 1, 6, WatchContent::Created);
    judge(bookmark(to_come, 6), Unknown, "0 events received by watches");
    // A bookmark for other watches, sent before this watch was created.
    let others =
        respond(bookmark(open(written(), 1, request_from(2)), 6), 1, 6, WatchContent::Created);
    judge(receive(others, 1, vec![put(a2())]), Valid, "1 events and 0 bookmarks");
}

/// Regression: such bookmarks were accepted. Go's client resumes after the last one, and then
/// receives events twice.
#[test]
fn a_bookmark_that_goes_back_is_found() {
    let bookmark = |script, at| respond(script, 1, at, WatchContent::Progress);
    let two = || watched(vec![vec![put(a2()), put(b3())]]);
    judge(bookmark(bookmark(two(), 3), 3), Valid, "2 bookmarks");
    let reason = "watch bookmarkable: watch 1 (a to z through m1, from revision 2) got a bookmark for revision 2, after an event of revision 3";
    judge(bookmark(two(), 2), Invalid, reason);
    let only_c = WatchRequest { keys: KeyRange::one("c"), ..request_from(2) };
    let quiet = respond(open(written(), 1, only_c), 1, 6, WatchContent::Created);
    judge(bookmark(bookmark(quiet, 5), 4), Invalid, "after a bookmark for revision 5");
    // A member that lags behind must not take back what another member has sent.
    let resumed = || respond(resume(close(two(), 1), 1, 4), 1, 2, WatchContent::Created);
    judge(bookmark(resumed(), 3), Valid, "1 bookmarks");
    judge(bookmark(resumed(), 2), Invalid, "although its next revision was 4");
    let from_now = respond(open(written(), 1, request_from(0)), 1, 6, WatchContent::Created);
    judge(bookmark(from_now, 5), Invalid, "although its next revision was 7");
}

#[test]
fn a_creation_and_an_update_that_are_confused_are_found() {
    let created_again = row("a", "three", 4, 4, 1);
    let events = vec![put(a2()), put(b3()), put(created_again), put(b4())];
    judge(watched(vec![events]), Invalid, "with creation at revision 4 and version 1");
    let updated = row("b", "two", 2, 3, 2);
    let events = vec![put(a2()), put(updated)];
    judge(watched(vec![events]), Invalid, "with creation at revision 2 and version 2");
}

#[test]
fn events_that_were_not_requested_are_found() {
    let request = |filter| WatchRequest { filters: vec![filter], ..request_from(2) };
    let puts = || open(written(), 1, request(WatchFilter::NoDelete));
    let all = vec![put(a2()), put(b3()), put(a4()), put(b4()), put(c6())];
    judge(receive(puts(), 1, all), Valid, "5 events");
    let deletions = || open(written(), 1, request(WatchFilter::NoPut));
    judge(receive(deletions(), 1, vec![delete("a", 5)]), Valid, "1 events");
    judge(receive(deletions(), 1, vec![put(a2())]), Invalid, "which it did not ask for");
    judge(receive(puts(), 1, vec![delete("a", 5)]), Invalid, "watch filtered: watch 1");
    let one = || open(written(), 1, WatchRequest { keys: KeyRange::one("b"), ..request_from(2) });
    judge(receive(one(), 1, vec![put(b3()), put(b4())]), Valid, "2 events");
    judge(receive(one(), 1, vec![put(a2())]), Invalid, "watch filtered: watch 1 (b through m1");
    let late = receive(open(written(), 1, request_from(3)), 1, vec![put(a2())]);
    judge(late, Invalid, "watch filtered: watch 1 (a to z through m1, from revision 3)");
}

#[test]
fn wrong_previous_rows_are_found() {
    let with = |prev: Option<Row>, event: WatchEvent| WatchEvent { prev, ..event };
    let request = WatchRequest { prev_kv: true, ..request_from(2) };
    let heard = |script, events| receive(open(script, 1, request.clone()), 1, events);
    let start = || vec![with(None, put(a2())), with(None, put(b3()))];
    let all = |of_a: Option<Row>, of_deleted: Option<Row>| {
        let mut events = start();
        events.push(with(of_a, put(a4())));
        events.push(with(Some(b3()), put(b4())));
        events.push(with(of_deleted, delete("a", 5)));
        events
    };
    judge(heard(written(), all(Some(a2()), Some(a4()))), Valid, "5 events");
    for (what, events, reason) in [
        ("left out", all(None, Some(a4())), "the previous row, which was not compacted"),
        ("of the deleted", all(Some(a2()), None), "the previous row, which was not compacted"),
        ("older", all(Some(a2()), Some(a2())), "with a previous row of revision 2, not 4"),
        ("wrong", all(Some(Row { value: "x".into(), ..a2() }), None), "of another value"),
        ("of another key", all(Some(b3()), None), "with a previous row of another key"),
        ("of a new key", vec![with(Some(b3()), put(a2()))], "but there was none"),
    ] {
        println!("{what}");
        judge(heard(written(), events.clone()), Invalid, "watch prev_kv: watch 1");
        judge(heard(written(), events), Invalid, reason);
    }
    // A compaction may have dropped the previous row.
    let compacted = |at| heard(written().compact(6, 1, at).info(6), all(None, Some(a4())));
    judge(compacted(4), Valid, "5 events");
    judge(compacted(3), Invalid, "watch prev_kv: watch 1");
    let unasked =
        watched(vec![vec![put(a2()), put(b3())], vec![with(Some(a2()), put(a4())), put(b4())]]);
    judge(unasked, Invalid, "with the previous row, which it did not ask for");
}

#[test]
fn a_cancellation_without_a_compaction_is_found() {
    let compacted =
        |script, at| respond(script, 1, 6, WatchContent::Compacted { compact_revision: at });
    let dropped = |at| written().compact(6, 1, at).ok(6, 6, None);
    let valid = |script| receive(open(script, 2, request_from(6)), 2, vec![put(c6())]);
    judge(
        valid(compacted(open(dropped(4), 1, request_from(3)), 4)),
        Valid,
        "0 resumed, 1 compacted",
    );
    // A compaction of unknown outcome is enough.
    let unknown = written().compact(6, 1, 4).info(6);
    judge(valid(compacted(open(unknown, 1, request_from(3)), 4)), Valid, "1 compacted");
    // A compaction may overtake a slow watch.
    let slow = receive(open(dropped(4), 1, request_from(2)), 1, vec![put(a2())]);
    judge(compacted(slow, 4), Valid, "1 compacted");
    let at_start = compacted(open(dropped(4), 1, request_from(4)), 4);
    let reason = "watch compacted: watch 1 (a to z through m1, from revision 4) was cancelled because revision 4 is compacted, but its next revision was 4";
    judge(at_start, Invalid, reason);
    let nobody = compacted(open(dropped(4), 1, request_from(3)), 5);
    judge(nobody, Invalid, "but no client had asked for that compaction");
    let failed = written().compact(6, 1, 4).fail(6);
    judge(compacted(open(failed, 1, request_from(3)), 4), Invalid, "but no client had asked");
    let early = compacted(open(written(), 1, request_from(3)), 4).compact(6, 1, 4).ok(6, 6, None);
    judge(early, Invalid, "but no client had asked");
    let to_come = compacted(open(dropped(4), 1, request_from(0)), 4);
    judge(to_come, Invalid, "but had asked for future events");
    // A watch that is not cancelled must not skip events.
    let short = receive(open(dropped(4), 1, request_from(3)), 1, vec![put(a4()), put(b4())]);
    judge(short, Invalid, "watch reliable: watch 1");
}

/// A put of d with an unknown outcome comes before everything else.
fn unknown(then: impl Fn(Script) -> Script) -> Script {
    then(Script::new(3).put(7, 1, "d", "six").info(7))
}

#[test]
fn a_watch_can_show_that_an_unknown_write_happened() {
    let d2 = || row("d", "six", 2, 2, 1);
    let e3 = || row("e", "seven", 3, 3, 1);
    let skipped = || unknown(|script| script.put(8, 2, "e", "seven").ok(8, 3, None));
    judge(
        receive(open(skipped(), 1, request_from(2)), 1, vec![put(d2()), put(e3())]),
        Valid,
        "2 events",
    );
    // Only a watch can show that this put happened. If one watch shows it, every other watch must
    // receive the put.
    let other = receive(open(skipped(), 1, request_from(2)), 1, vec![put(e3())]);
    judge(other.clone(), Valid, "1 events");
    let both = receive(open(other, 2, request_from(2)), 2, vec![put(d2())]);
    judge(both, Invalid, "put of d at revision 2 by operation 7 (put d through m1)");
    let twice = receive(open(skipped(), 1, request_from(2)), 1, vec![put(d2()), put(e3())]);
    let twice = receive(twice, 1, vec![put(row("d", "six", 2, 4, 2))]);
    judge(twice, Invalid, "which wrote that value, had been seen at revision 2");
    let invented =
        receive(open(skipped(), 1, request_from(2)), 1, vec![put(row("d", "else", 2, 2, 1))]);
    judge(
        invented,
        Invalid,
        "watch reliable: watch 1 (a to z through m1, from revision 2) got the put of d at revision 2, but no client wrote that value",
    );
    let late = Script::new(3).put(8, 2, "e", "seven").ok(8, 2, None).put(7, 1, "d", "six").info(7);
    let late = receive(open(late, 1, request_from(2)), 1, vec![put(row("e", "seven", 2, 2, 1))]);
    let late = receive(late, 1, vec![put(row("d", "six", 3, 3, 1))]);
    judge(late, Valid, "2 events");
    let early = Script::new(3).put(8, 2, "e", "seven").ok(8, 3, None).put(6, 1, "f", "x").info(6);
    let early = receive(open(early, 1, request_from(2)), 1, vec![put(row("f", "x", 2, 2, 1))]);
    judge(early, Unknown, "no operation can have made revision 2");
}

#[test]
fn a_watch_must_receive_all_changes_of_an_unknown_transaction() {
    let ops = vec![put_op("a", "one", 0), put_op("b", "two", 0)];
    let open_txn = Script::new(3)
        .txn(7, 1, vec![], ops, vec![])
        .info(7)
        .put(8, 2, "e", "seven")
        .ok(8, 3, None);
    let (a, b) = (row("a", "one", 2, 2, 1), row("b", "two", 2, 2, 1));
    let watched = open(open_txn, 1, request_from(2));
    judge(receive(watched.clone(), 1, vec![put(a.clone()), put(b)]), Valid, "2 events");
    let half = receive(watched, 1, vec![put(a)]);
    judge(
        half,
        Invalid,
        "watch atomic: watch 1 (a to z through m1, from revision 2) got events up to revision 2, but not the put of b at revision 2 by \
                          operation 7",
    );
}

#[test]
fn an_unknown_delete_can_explain_a_received_deletion() {
    let script = || {
        let script = Script::new(3).put(1, 1, "a", "one").ok(1, 2, None);
        let script = script.invoke(2, 1, Call::Delete { key: "a".into() }).info(2);
        script.put(3, 2, "b", "two").ok(3, 4, None)
    };
    let b4 = row("b", "two", 4, 4, 1);
    let gone = vec![put(a2()), delete("a", 3), put(b4.clone())];
    judge(receive(open(script(), 1, request_from(2)), 1, gone.clone()), Valid, "3 events");
    let both = receive(open(script(), 1, request_from(2)), 1, gone);
    let both = receive(open(both, 2, request_from(2)), 2, vec![put(a2()), put(b4.clone())]);
    judge(both, Invalid, "by an unknown operation that watch 1 had seen");
    let other = vec![put(a2()), delete("b", 3)];
    judge(receive(open(script(), 1, request_from(2)), 1, other), Invalid, "but there was no b");
}

#[test]
fn a_watch_must_receive_all_deletions_of_an_ended_lease() {
    let leased = |lease| {
        let ops = vec![put_op("a", "one", lease), put_op("b", "two", lease)];
        let script = Script::new(3).txn(1, 1, vec![], ops, vec![]);
        let script = script.txn_answer(1, 2, true, vec![TxnResult::Put, TxnResult::Put]);
        open(script.put(2, 2, "c", "three").ok(2, 4, None), 1, request_from(3))
    };
    let c4 = row("c", "three", 4, 4, 1);
    let all = vec![delete("a", 3), delete("b", 3), put(c4.clone())];
    judge(receive(leased(7), 1, all), Valid, "3 events");
    let half = vec![delete("a", 3), put(c4.clone())];
    judge(receive(leased(7), 1, half), Invalid, "watch atomic: watch 1");
    // Without a lease, no operation could have made that revision, so there is no valid order.
    judge(receive(leased(0), 1, vec![delete("a", 3)]), Unknown, "no operation can have made");
    let free = leased(7).put(3, 1, "d", "four").ok(3, 5, None).put(4, 1, "x", "y").info(4);
    let free = receive(free, 1, vec![delete("a", 3), delete("b", 3), put(c4)]);
    let free = receive(free, 1, vec![put(row("d", "four", 5, 5, 1)), delete("c", 6)]);
    judge(free, Invalid, "no unknown operation and no end of a lease can have done that");
}

#[test]
fn events_with_impossible_revisions_are_violations() {
    for revision in [i64::MIN, -1, 0, 1, i64::MAX] {
        let one = respond(
            open(written(), 1, request_from(0)),
            1,
            revision,
            WatchContent::Events(vec![put(row("a", "one", revision, revision, 1))]),
        );
        judge(respond(one, 1, revision, WatchContent::Created), Invalid, "watch reliable: watch 1");
    }
}

#[test]
fn a_violation_remains_after_starting_over() {
    let broken = watched(vec![vec![put(b3()), put(a2())]]);
    judge(broken.started_over(3), Invalid, "watch ordered");
    let fine = watched(vec![vec![put(a2()), put(b3())]]).started_over(3);
    judge(fine, Unknown, "0 events");
}
