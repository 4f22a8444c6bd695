//! Tests that change an artificial valid run in one place. Exactly the rules for this violation
//! must find it.

use std::time::Duration;

use bytes::Bytes;
use etcd_api::mvccpb::{Event, KeyValue, event::EventType};

use super::super::rule::Rule;
use super::judge::{MinCases, judge};
use super::observations::{
    Change, CompactedRead, CompactedWatch, Guard, InformerEvent, InformerRun, Lease, Observations,
    OtherClients, Outcome, ReadAtRevision, ReconnectReason, Scope, View, Write,
};

const MIN_CASES: MinCases = MinCases { writes: 1, lists: 1, compactions: 1 };
const LEASE: i64 = 77;

/// Returns a key with its create revision, its `mod_revision`, its version and its lease.
fn row(key: &'static str, created: i64, revision: i64, version: i64, lease: i64) -> KeyValue {
    KeyValue {
        key: key.into(),
        create_revision: created,
        mod_revision: revision,
        version,
        value: format!("at {revision}").into(),
        lease,
    }
}

fn put(row: &KeyValue, before: Option<&KeyValue>) -> Event {
    Event { r#type: EventType::Put.into(), kv: Some(row.clone()), prev_kv: before.cloned() }
}

fn delete(key: &'static str, revision: i64, before: &KeyValue) -> Event {
    let kv = KeyValue { key: key.into(), mod_revision: revision, ..KeyValue::default() };
    Event { r#type: EventType::Delete.into(), kv: Some(kv), prev_kv: Some(before.clone()) }
}

/// Returns a response that arrives `at_seconds` after the beginning of the run.
fn response(events: &[Event], at_seconds: u64) -> InformerEvent {
    let header = events[0].kv.as_ref().expect("an event has a row").mod_revision;
    let at = Duration::from_secs(at_seconds);
    InformerEvent::Events { header, events: events.to_vec(), at, compaction_requested: 0 }
}

/// Returns an acknowledged put that happened at `revision`.
fn write(key: &'static str, guard: i64, revision: i64, lease: i64) -> Write {
    Write {
        client: "writer".into(),
        key: key.into(),
        guard: Guard::ModRevision(guard),
        change: Change::Put { value: format!("at {revision}").into(), lease },
        sent: Duration::ZERO,
        newest_before: revision - 1,
        outcome: Outcome::At(revision),
    }
}

/// Returns a list that was read at `revision`.
fn view(scope: Scope, revision: i64, rows: &[&KeyValue]) -> View {
    View {
        client: "lister".into(),
        scope,
        revision,
        rows: rows.iter().map(|row| (*row).clone()).collect(),
        pages: 2,
        keys_only: false,
        newest_before: revision,
        violation: None,
    }
}

/// A run with the revisions 2 to 7. The key `p/a` is created at 2, updated at 4 and deleted at 6.
/// The keys `e/1` and `e/2` have a lease of 5 s and are deleted with it at 7. The compactors have
/// compacted up to 3.
fn valid_run() -> Observations {
    let a2 = row("p/a", 2, 2, 1, 0);
    let e3 = row("e/1", 3, 3, 1, LEASE);
    let a4 = row("p/a", 2, 4, 2, 0);
    let e5 = row("e/2", 5, 5, 1, LEASE);
    let auditor_events = vec![
        response(&[put(&a2, None)], 1),
        response(&[put(&e3, None)], 1),
        response(&[put(&a4, Some(&a2))], 2),
        response(&[put(&e5, None)], 2),
        response(&[delete("p/a", 6, &a4)], 3),
        response(&[delete("e/1", 7, &e3), delete("e/2", 7, &e5)], 9),
    ];
    let informer_run = |client: &str,
                        scope: Scope,
                        listed,
                        rows: &[&KeyValue],
                        informer_events: &[InformerEvent],
                        audits| {
        InformerRun {
            client: client.into(),
            scope,
            listed,
            rows: rows.iter().map(|row| (*row).clone()).collect(),
            informer_events: informer_events.to_vec(),
            ended: String::new(),
            audits,
            lasted_until_end: true,
        }
    };
    let auditor = informer_run("auditor", Scope::prefix(""), 1, &[], &auditor_events, true);
    // This informer listed `p/` at 2. Its stream broke after a bookmark.
    let pods = [
        InformerEvent::Bookmark(3),
        InformerEvent::Resumed { by_bookmark: true, why: ReconnectReason::Ended },
        auditor_events[2].clone(),
        auditor_events[4].clone(),
        InformerEvent::Bookmark(7),
    ];
    let informer = informer_run("informer", Scope::prefix("p/"), 2, &[&a2], &pods, false);
    let delete = Write { change: Change::Delete, ..write("p/a", 4, 6, 0) };
    let conflict = Write {
        outcome: Outcome::Conflict { revision: 5, found: Some(a4.clone()) },
        newest_before: 4,
        ..write("p/a", 2, 99, 0)
    };
    let unknown = Write { outcome: Outcome::Unknown("lost".into()), ..write("e/2", 0, 5, LEASE) };
    let lost = Write { outcome: Outcome::Unknown("lost".into()), ..write("p/b", 0, 98, 0) };
    Observations {
        writes: vec![
            write("p/a", 0, 2, 0),
            write("e/1", 0, 3, LEASE),
            write("p/a", 2, 4, 0),
            unknown,
            delete,
            conflict,
            lost,
        ],
        views: vec![
            view(Scope::prefix("p/"), 2, &[&a2]),
            view(Scope::prefix(""), 5, &[&e3, &e5, &a4]),
            view(Scope::prefix(""), 7, &[]),
        ],
        compacted_reads: vec![
            CompactedRead {
                client: "lister".into(),
                revision: 2,
                refused: true,
                requested: 3,
                acknowledged: 0,
            },
            CompactedRead {
                client: "lister".into(),
                revision: 3,
                refused: false,
                requested: 3,
                acknowledged: 3,
            },
        ],
        informer_runs: vec![auditor, informer],
        leases: [(LEASE, Lease { sent: Duration::from_secs(1), ttl: Duration::from_secs(5) })]
            .into(),
        compacted_watches: vec![CompactedWatch {
            client: "informer".into(),
            audits: false,
            from: 2,
            compacted: 3,
            requested: 3,
        }],
        ends: [("connection lost".to_owned(), 1)].into(),
        newest_revision: 7,
        compaction_requested: 3,
        compacted: 3,
        compactions: 1,
        bad_compactions: vec![],
        last: Some(view(Scope::prefix(""), 7, &[])),
        left_over: Some(vec![]),
        ..Observations::default()
    }
}

#[track_caller]
fn check(change: impl FnOnce(&mut Observations), violated: &[&str]) {
    let mut observations = valid_run();
    change(&mut observations);
    let rules = judge(&observations, MIN_CASES);
    let found: Vec<_> = rules.iter().filter(|rule| rule.is_violated()).map(Rule::name).collect();
    let results: Vec<_> = rules.iter().map(Rule::result).collect();
    assert_eq!(found, violated, "{results:#?}");
}

/// Returns the events of the informer that is no auditor.
fn informer(observations: &mut Observations) -> &mut Vec<InformerEvent> {
    &mut observations.informer_runs[1].informer_events
}

/// Returns the events of a response.
fn events(informer_event: &mut InformerEvent) -> &mut Vec<Event> {
    match informer_event {
        InformerEvent::Events { events, .. } => events,
        InformerEvent::Bookmark(_) | InformerEvent::Resumed { .. } => {
            panic!("this is no response with events")
        }
    }
}

#[test]
fn a_valid_run_violates_no_rule() {
    check(|_| {}, &[]);
    for result in judge(&valid_run(), MIN_CASES).iter().map(Rule::result) {
        assert_eq!(result.judgement, lab_protocol::Judgement::Valid, "{result:?}");
    }
}

#[test]
fn a_gap_in_the_history_is_a_violation() {
    let gap = |observations: &mut Observations| {
        observations.compacted_watches.clear();
        observations.informer_runs[0].informer_events.remove(1);
        // Remove the write, too, so that only the gap shows that a revision is missing.
        observations.writes.remove(1);
    };
    let mut observations = valid_run();
    gap(&mut observations);
    let rules = judge(&observations, MIN_CASES);
    assert!(rules[0].is_violated(), "{rules:?}");
}

#[test]
fn different_events_of_two_auditors_are_violations() {
    let change = |observations: &mut Observations| {
        let mut other = observations.informer_runs[0].clone();
        events(&mut other.informer_events[0])[0].kv.as_mut().expect("a row").value = "else".into();
        observations.informer_runs.push(other);
    };
    let mut observations = valid_run();
    change(&mut observations);
    assert!(judge(&observations, MIN_CASES)[0].is_violated());
}

#[test]
fn missing_repeated_and_swapped_events_of_an_informer_are_violations() {
    let gapless = "watch_goes_on_from_list";
    check(|observations| drop(informer(observations).remove(2)), &[gapless]);
    let twice = |observations: &mut Observations| {
        let again = informer(observations)[2].clone();
        informer(observations).insert(3, again);
    };
    check(twice, &[gapless]);
    check(
        |observations| informer(observations).swap(2, 3),
        &[gapless, "caches_equal_a_final_list"],
    );
    // The last change is missing, although a bookmark for a later revision follows.
    check(
        |observations| drop(informer(observations).remove(3)),
        &[gapless, "caches_equal_a_final_list"],
    );
}

#[test]
fn a_wrong_previous_value_is_a_violation() {
    let other = |observations: &mut Observations| {
        let prev = &mut events(&mut informer(observations)[2])[0].prev_kv;
        prev.as_mut().expect("a row").version = 9;
    };
    check(other, &["prev_kv_is_the_cache"]);
    check(
        |observations| events(&mut informer(observations)[2])[0].prev_kv = None,
        &["prev_kv_is_the_cache"],
    );
}

#[test]
fn only_an_earlier_compaction_excuses_a_missing_previous_value() {
    // The update at revision 4 has no previous value. One response arrives after a compaction at 4.
    let compaction_before = |response: usize| {
        move |observations: &mut Observations| {
            events(&mut informer(observations)[2])[0].prev_kv = None;
            let InformerEvent::Events { compaction_requested, .. } =
                &mut informer(observations)[response]
            else {
                panic!("events")
            };
            *compaction_requested = 4;
        }
    };
    check(compaction_before(2), &[]);
    check(compaction_before(3), &["prev_kv_is_the_cache"]);
}

#[test]
fn a_wrong_version_is_a_violation() {
    let mut observations = valid_run();
    let update = &mut events(&mut observations.informer_runs[0].informer_events[2])[0];
    update.kv.as_mut().expect("a row").version = 3;
    let rules = judge(&observations, MIN_CASES);
    let judgement = |name| {
        let rule = rules.iter().find(|rule| rule.name() == name).expect("a rule");
        rule.result().judgement
    };
    assert_eq!(judgement("versions_count"), lab_protocol::Judgement::Invalid);
    // The later events of this auditor were not judged.
    assert_eq!(judgement("watch_goes_on_from_list"), lab_protocol::Judgement::Unknown);
}

#[test]
fn a_bookmark_before_an_event_of_its_revision_is_a_violation() {
    check(|observations| informer(observations)[0] = InformerEvent::Bookmark(4), &["bookmarks"]);
    check(
        |observations| informer(observations).insert(1, InformerEvent::Bookmark(2)),
        &["bookmarks"],
    );
}

#[test]
fn a_bookmark_below_an_earlier_event_is_a_violation() {
    let after_event_6 = |revision| {
        move |observations: &mut Observations| {
            informer(observations).insert(4, InformerEvent::Bookmark(revision))
        }
    };
    check(after_event_6(6), &[]);
    check(after_event_6(5), &["bookmarks"]);
}

#[test]
fn a_list_of_keys_with_values_or_without_a_key_is_a_violation() {
    let keys_only = |observations: &mut Observations| observations.views[1].keys_only = true;
    let without_values = |observations: &mut Observations| {
        keys_only(observations);
        observations.views[1].rows.iter_mut().for_each(|row| row.value = Bytes::new());
    };
    check(without_values, &[]);
    check(keys_only, &["lists_at_one_revision"]);
    let incomplete = |observations: &mut Observations| {
        without_values(observations);
        observations.views[1].rows.pop();
    };
    check(incomplete, &["lists_at_one_revision"]);
}

#[test]
fn an_answer_for_a_future_revision_or_with_an_old_header_is_a_violation() {
    let read = |requested, answered_at| {
        let read =
            ReadAtRevision { client: "lister".into(), requested, answered_at, newest_before: 5 };
        move |observations: &mut Observations| observations.reads_at_revisions.push(read)
    };
    check(read(3, 5), &[]);
    check(read(7, 7), &[]);
    check(read(8, 7), &["answers_are_fresh"]);
    check(read(3, 4), &["answers_are_fresh"]);
}

#[test]
fn an_informer_that_does_not_reach_the_last_list_is_a_violation() {
    check(|observations| drop(informer(observations).pop()), &["caches_equal_a_final_list"]);
}

#[test]
fn a_list_with_pages_of_two_revisions_or_an_old_list_is_a_violation() {
    // A key is missing, as if the second page had been read at a later revision.
    let inconsistent = |observations: &mut Observations| drop(observations.views[1].rows.pop());
    check(inconsistent, &["lists_at_one_revision"]);
    let count = |observations: &mut Observations| {
        observations.views[1].violation = Some("shows 2 of 1".into())
    };
    check(count, &["lists_at_one_revision"]);
    // The list was refused at its first page. This is a violation, but not because of an old
    // answer.
    let refused = |observations: &mut Observations| {
        let violation = Some("refused: too long".into());
        let scope = Scope::prefix("");
        observations.views.push(View {
            pages: 0,
            newest_before: 7,
            violation,
            ..view(scope, 0, &[])
        });
    };
    check(refused, &["lists_at_one_revision"]);
    check(|observations| observations.views[1].newest_before = 6, &["answers_are_fresh"]);
    check(|observations| observations.writes[2].newest_before = 4, &["answers_are_fresh"]);
}

#[test]
fn a_lost_or_repeated_write_and_one_against_its_guard_are_violations() {
    let guarded = &["guarded_writes"][..];
    // The write was acknowledged at a revision with another change.
    let lost = Write { key: Bytes::from_static(b"p/c"), ..write("p/a", 0, 5, 0) };
    check(|observations| observations.writes.push(lost), guarded);
    check(|observations| observations.writes.push(write("p/c", 0, 8, 0)), guarded);
    check(|observations| observations.writes[2].guard = Guard::ModRevision(1), guarded);
    // The write was refused, but it happened.
    check(|observations| observations.writes[2].outcome = Outcome::Refused("no".into()), guarded);
    check(|observations| observations.writes[3].change = Change::Delete, guarded);
    // In the first case, the guard held, but the answer is a conflict. In the second case, the
    // conflict shows a wrong state of the key.
    check(|observations| observations.writes[5].guard = Guard::ModRevision(4), guarded);
    check(
        |observations| {
            observations.writes[5].outcome = Outcome::Conflict { revision: 5, found: None }
        },
        guarded,
    );
}

#[test]
fn a_write_of_unknown_outcome_happens_only_if_its_guard_holds() {
    let unknown = |index: usize, guard| {
        move |observations: &mut Observations| {
            observations.writes[index].outcome = Outcome::Unknown("lost".into());
            observations.writes[index].guard = Guard::ModRevision(guard);
        }
    };
    let (update, delete) = (2, 4);
    check(unknown(update, 2), &[]);
    check(unknown(update, 0), &["guarded_writes"]);
    check(unknown(delete, 4), &[]);
    check(unknown(delete, 2), &["guarded_writes"]);
}

#[test]
fn a_lease_that_ends_early_or_late_or_keeps_a_key_is_a_violation() {
    let leases = &["leases_over_many_keys"][..];
    let early = |observations: &mut Observations| {
        let InformerEvent::Events { at, .. } =
            &mut observations.informer_runs[0].informer_events[5]
        else {
            panic!("events")
        };
        *at = Duration::from_millis(5_900);
    };
    check(early, leases);
    check(|observations| observations.left_over = Some(vec!["e/1".into()]), leases);
    let part = |observations: &mut Observations| {
        drop(events(&mut observations.informer_runs[0].informer_events[5]).pop())
    };
    let mut observations = valid_run();
    part(&mut observations);
    observations.views.retain(|view| view.revision != 7);
    assert!(
        judge(&observations, MIN_CASES)
            .iter()
            .any(|rule| rule.is_violated() && rule.name() == leases[0])
    );
}

#[test]
fn a_wrong_refusal_and_a_readable_compacted_revision_are_violations() {
    let compaction = &["guarded_compaction"][..];
    check(|observations| observations.compacted_reads[0].revision = 3, compaction);
    check(|observations| observations.compacted_reads[1].revision = 2, compaction);
    check(|observations| observations.compacted_watches[0].from = 3, compaction);
    check(|observations| observations.compacted_watches[0].compacted = 4, compaction);
    check(|observations| observations.bad_compactions.push("refused".into()), compaction);
}

/// Multiplies all revisions by ten. The revisions between them belong to other clients.
fn make_room_for_other_revisions(observations: &mut Observations) {
    fn row(row: &mut KeyValue) {
        row.create_revision *= 10;
        row.mod_revision *= 10;
    }
    for write in &mut observations.writes {
        write.newest_before *= 10;
        if let Guard::ModRevision(revision) = &mut write.guard {
            *revision *= 10;
        }
        match &mut write.outcome {
            Outcome::At(revision) => *revision *= 10,
            Outcome::Conflict { revision, found } => {
                *revision *= 10;
                found.iter_mut().for_each(row);
            }
            Outcome::Refused(_) | Outcome::Unknown(_) => {}
        }
    }
    for view in observations.views.iter_mut().chain(&mut observations.last) {
        // Another client has written between the last change and this list.
        (view.revision, view.newest_before) = (view.revision * 10 + 5, view.newest_before * 10);
        view.rows.iter_mut().for_each(row);
    }
    for informer_run in &mut observations.informer_runs {
        informer_run.listed *= 10;
        informer_run.rows.iter_mut().for_each(row);
        for informer_event in &mut informer_run.informer_events {
            match informer_event {
                InformerEvent::Events { header, events, .. } => {
                    *header *= 10;
                    let rows =
                        events.iter_mut().flat_map(|event| [&mut event.kv, &mut event.prev_kv]);
                    rows.flatten().for_each(row);
                }
                InformerEvent::Bookmark(revision) => *revision = *revision * 10 + 5,
                InformerEvent::Resumed { .. } => {}
            }
        }
    }
    observations.informer_runs[0].informer_events.push(InformerEvent::Bookmark(75));
}

#[track_caller]
fn check_with_other_clients(change: impl FnOnce(&mut Observations), violated: &[&str]) {
    let change = |observations: &mut Observations| {
        make_room_for_other_revisions(observations);
        observations.others = Some(OtherClients::default());
        change(observations);
    };
    check(change, violated);
}

#[test]
fn writes_and_compactions_of_other_clients_are_no_violation() {
    check_with_other_clients(|_| {}, &[]);
    // In a lab there are no other clients, so the revisions between them count as missing.
    let mut observations = valid_run();
    make_room_for_other_revisions(&mut observations);
    assert!(judge(&observations, MIN_CASES)[0].is_violated());
    // Another client may also write a key with the prefix of the proof.
    let other_key = |observations: &mut Observations| {
        let other = put(&row("other", 72, 72, 1, 0), None);
        observations.informer_runs[0].informer_events.insert(6, response(&[other], 9));
        observations.views.retain(|view| view.revision < 70);
        observations.last.as_mut().expect("a list").rows.push(row("other", 72, 72, 1, 0));
    };
    check_with_other_clients(other_key, &[]);
    let compaction = |observations: &mut Observations| {
        events(&mut informer(observations)[2])[0].prev_kv = None;
        observations.others = Some(OtherClients { compacted: 45 });
    };
    check_with_other_clients(compaction, &[]);
}

#[test]
fn violations_are_found_in_spite_of_other_clients() {
    // The auditor and the informer did not receive an update that was acknowledged.
    let lost = |observations: &mut Observations| {
        observations.informer_runs[0].informer_events.remove(2);
        informer(observations).remove(2);
    };
    let mut observations = valid_run();
    make_room_for_other_revisions(&mut observations);
    observations.others = Some(OtherClients::default());
    lost(&mut observations);
    let rules = judge(&observations, MIN_CASES);
    let found: Vec<_> = rules.iter().filter(|rule| rule.is_violated()).map(Rule::name).collect();
    assert!(
        found.contains(&"guarded_writes") && found.contains(&"lists_at_one_revision"),
        "{found:?}"
    );
    let inconsistent = |observations: &mut Observations| drop(observations.views[1].rows.pop());
    check_with_other_clients(inconsistent, &["lists_at_one_revision"]);
    let prev =
        |observations: &mut Observations| events(&mut informer(observations)[2])[0].prev_kv = None;
    check_with_other_clients(prev, &["prev_kv_is_the_cache"]);
}

#[test]
fn events_that_others_compacted_too_early_are_no_violation() {
    let compacted_too_early = |observations: &mut Observations| {
        // The auditor lists again at 45. It has not received the update at 40.
        let mut again = observations.informer_runs[0].clone();
        observations.informer_runs[0].informer_events.truncate(2);
        again.informer_events.drain(..3);
        (again.listed, again.rows) = (45, vec![row("p/a", 20, 40, 2, 0)]);
        observations.informer_runs.push(again);
    };
    check_with_other_clients(compacted_too_early, &[]);
    let mut observations = valid_run();
    make_room_for_other_revisions(&mut observations);
    observations.others = Some(OtherClients::default());
    compacted_too_early(&mut observations);
    let rules = judge(&observations, MIN_CASES);
    assert!(
        rules.iter().skip(1).any(|rule| rule.result().because.contains("too soon")),
        "{rules:?}"
    );
}

#[test]
fn without_leases_each_key_expires_after_its_own_time_to_live() {
    // Changes the answers to those of kine: versions are 0, and the id of a lease is its time to
    // live.
    let like_kine = |observations: &mut Observations| {
        let as_in_kine = |row: &mut KeyValue| {
            row.version = 0;
            row.lease = if row.lease == 0 { 0 } else { 5 };
        };
        observations.keys_expire_alone = true;
        for write in &mut observations.writes {
            if let Outcome::Conflict { found, .. } = &mut write.outcome {
                found.iter_mut().for_each(as_in_kine);
            }
            if let Change::Put { lease, .. } = &mut write.change {
                *lease = if *lease == 0 { 0 } else { 5 };
            }
            write.sent = Duration::from_secs(1);
        }
        observations.views.iter_mut().flat_map(|view| &mut view.rows).for_each(as_in_kine);
        for informer_run in &mut observations.informer_runs {
            informer_run.rows.iter_mut().for_each(as_in_kine);
            let informer_events = informer_run.informer_events.iter_mut();
            for response in
                informer_events.filter(|event| matches!(event, InformerEvent::Events { .. }))
            {
                for event in events(response) {
                    event.kv.iter_mut().for_each(as_in_kine);
                    // Of the numbers in a previous value, kine sends only `mod_revision`.
                    if let Some(before) = &mut event.prev_kv {
                        (before.version, before.create_revision, before.lease) = (0, 0, 0);
                    }
                }
            }
        }
    };
    check(like_kine, &[]);
    let early = |observations: &mut Observations| {
        like_kine(observations);
        let InformerEvent::Events { at, .. } =
            &mut observations.informer_runs[0].informer_events[5]
        else {
            panic!("events")
        };
        *at = Duration::from_millis(5_900);
    };
    check(early, &["leases_over_many_keys"]);
}
