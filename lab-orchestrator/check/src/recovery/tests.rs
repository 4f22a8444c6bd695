//! Tests of the checks of a recovery, with scripts of events.

use super::*;
use crate::script::{Script, check};
use crate::{AckedNotLost, ElectionSafety, Linearizable, MembersEqual};
use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
use lab_protocol::node_protocol::{Index, Status, TraceEvent};
use lab_protocol::{
    ChangesSeen, ClientNo, CommandSource, DrillEvent, Integrity, KeyRange, Row, SnapshotFile,
    WatchContent, WatchEvent, WatchEventKind, WatchId, WatchRequest, WatchResponse, WorkdirEvent,
};

/// Cluster 1 with two members. Clients write k at revision 2, j at 3 and i at 4.
fn two_members() -> Script {
    let script = Script::new(2).up(&[1, 2]).identified(1, 11, 1).identified(2, 12, 1);
    let script = script.put(1, 1, "k", "one").answered_by(1, 1).ok(1, 2, None);
    script.put(2, 2, "j", "two").ok(2, 3, None).put(3, 1, "i", "three").ok(3, 4, None)
}

/// Both members are restored from a snapshot of revision 3, as cluster 2.
fn restored() -> Script {
    let script = two_members().down(1).down(2).up(&[1, 2]);
    script.restored(1, (21, 2), 3).restored(2, (22, 2), 3)
}

/// The rows of the snapshot.
const SNAPSHOT: [(&str, &str, i64); 2] = [("j", "two", 3), ("k", "one", 2)];

fn lost(at_most: u32, script: Script, judgement: Judgement, because_has: &str) {
    check(&mut LostWrites::new(at_most), script, judgement, because_has);
}

#[test]
fn writes_lost_by_a_restore_are_counted_and_named() {
    lost(0, two_members(), Valid, "none of 3");
    let script = restored().read_back(1, 3, &SNAPSHOT).read_back(2, 3, &SNAPSHOT);
    lost(0, script.clone(), Invalid, "1 of 3 acknowledged writes are lost: operation 3 (put i");
    lost(0, script.clone(), Invalid, "Keys that were put back later count as new writes");
    lost(1, script, Valid, "1 of 3");
    lost(0, Script::new(2), Unknown, "no write");
}

#[test]
fn empty_disks_lose_all_writes_although_the_cluster_keeps_its_id() {
    let emptied = two_members().down(1).down(2).up(&[1, 2]);
    lost(0, emptied.clone().read_back(1, 1, &[]), Invalid, "3 of 3");
    let written = emptied.put(4, 1, "x", "new").ok(4, 2, None);
    lost(0, written.clone(), Invalid, "3 of 4");
    lost(0, written.clone().read_back(1, 2, &[("x", "new", 2)]), Invalid, "3 of 4");
    let old_disk = written.read_back(1, 4, &[("i", "three", 4), SNAPSHOT[0], SNAPSHOT[1]]);
    lost(0, old_disk, Invalid, "1 of 4 acknowledged writes are lost: operation 4");
}

#[test]
fn a_restore_loses_the_writes_of_a_start_on_empty_disks() {
    let emptied = two_members().down(1).down(2).up(&[1, 2]).put(4, 1, "k", "new").ok(4, 2, None);
    let restored = |cluster: u64, revision: i64| {
        let script = emptied.clone().down(1).down(2).up(&[1, 2]);
        script.restored(1, (21, cluster), revision).restored(2, (22, cluster), revision)
    };
    // With the old token, and with a new one.
    for cluster in [1, 2] {
        lost(0, restored(cluster, 4), Invalid, "1 of 4 acknowledged writes are lost: operation 4");
    }
    // The snapshot is one of the emptied cluster.
    lost(0, restored(1, 2), Invalid, "3 of 4 acknowledged writes are lost: operation 1");
}

/// Regression: only the snapshot's revision counted, so nothing seemed lost once the keys were written
/// again.
#[test]
fn the_log_of_a_cut_off_leader_loses_the_writes_whose_revisions_it_has() {
    // The snapshot has the unacknowledged put of x at revision 3, where the majority had j.
    let script = two_members().put(4, 1, "x", "cut off").info(4).down(1).down(2).up(&[1, 2]);
    let script = script.restored(1, (21, 2), 4).restored(2, (22, 2), 4);
    let written_again = |script: Script, op| {
        let script = script.put(op, 1, "j", "new").answered_by(op, 2).ok(op, 5, None);
        script.put(op + 1, 1, "i", "new").answered_by(op + 1, 2).ok(op + 1, 6, None)
    };
    let both = "2 of 5 acknowledged writes are lost: operation 2 (put j";

    let read = script.clone().get(5, 1, "x", false).answered_by(5, 2);
    lost(0, written_again(read.ok(5, 4, Some(("cut off", 3))), 6), Invalid, both);

    let rows = [("i", "new", 6), ("j", "new", 5), ("k", "one", 2), ("x", "cut off", 3)];
    lost(0, written_again(script.clone(), 5).read_back(1, 6, &rows), Invalid, both);

    lost(0, written_again(script, 5).then(history_of(2, &[("x", "cut off", 3)])), Invalid, both);
}

#[test]
fn the_history_in_a_snapshot_shows_which_of_two_clusters_it_is_from() {
    // Clusters 1 and 2 both have a revision 4. Cluster 3 overwrites it.
    let script = restored().put(4, 1, "x", "old").answered_by(4, 2).ok(4, 4, None);
    let script = script.down(1).down(2).up(&[1]).restored(1, (31, 3), 4);
    let script = script.put(5, 1, "x", "new").answered_by(5, 3).ok(5, 5, None);
    let of_first = script.clone().then(history_of(3, &[("i", "three", 4)]));
    lost(1, of_first, Valid, "1 of 5 acknowledged writes are lost: operation 4 (put x");
    let of_second = script.then(history_of(3, &[("x", "old", 4)]));
    lost(1, of_second, Valid, "1 of 5 acknowledged writes are lost: operation 3 (put i");
}

/// The report of the lab's watch with these puts from the snapshot of a cluster.
fn history_of(cluster: u64, puts: &[(&str, &str, i64)]) -> Event {
    let unexplained = Vec::from_iter(puts.iter().map(|&(key, value, mod_revision)| {
        let row = Row { key: key.into(), value: value.into(), mod_revision, ..Row::default() };
        WatchEvent { kind: WatchEventKind::Put, row, prev: None }
    }));
    let cluster = ClusterId(cluster);
    let seen = ChangesSeen { cluster, first: 2, last: 4, unexplained, compacted: None };
    Event::ChangesSeen(seen.into())
}

#[test]
fn an_unused_restore_can_be_repeated_with_a_better_file_and_the_same_token() {
    let led = || Status { leader: Some(MemberId(22)), ..Status::default_at(0) };
    let again = |script: Script| {
        let script = script.down(1).down(2).up(&[1, 2]);
        let script = script.restored(1, (21, 2), 4).restored(2, (22, 2), 4).status(2, led());
        script.put(5, 2, "x", "y").answered_by(5, 2).ok(5, 5, None)
    };
    let first = restored().status(2, led());
    lost(0, again(first.clone()), Valid, "none of 4");
    let used = first.put(4, 2, "w", "v").answered_by(4, 2).ok(4, 4, None);
    lost(0, again(used), Invalid, "1 of 5");
}

#[test]
fn after_a_failure_the_loss_is_unknown_until_a_member_answers() {
    for wiped in [true, false] {
        let ended = lab_protocol::Ended::Signal { number: 9 };
        let process = lab_protocol::Process::Down { ended, asked: true, wiped };
        let failed = two_members().then(Event::Process { member: MemberNo(1), process });
        lost(0, failed.clone(), Unknown, "since the last failure");
        lost(0, failed.put(4, 2, "x", "a").ok(4, 5, None), Valid, "none of 4");
    }
}

#[test]
fn concurrent_writes_may_get_their_revisions_in_any_order() {
    let script = two_members().put(4, 1, "x", "a").put(5, 2, "y", "b");
    lost(0, script.ok(4, 6, None).ok(5, 5, None), Valid, "none of 5");
}

#[test]
fn a_large_deletion_loses_writes_only_in_a_drill() {
    let deleted = |script: Script, keys: &str| {
        let unexplained = Vec::from_iter(keys.chars().map(|key| {
            let row = Row { key: key.into(), mod_revision: 5, ..Row::default() };
            let kind = if key == '+' { WatchEventKind::Put } else { WatchEventKind::Delete };
            WatchEvent { kind, row, prev: None }
        }));
        let seen =
            ChangesSeen { cluster: ClusterId(1), first: 2, last: 5, unexplained, compacted: None };
        script.then(Event::ChangesSeen(seen.into())).read_back(1, 5, &[]).read_back(2, 5, &[])
    };
    let drill = two_members().then(Event::Drill(DrillEvent::Opened));
    lost(0, deleted(drill.clone(), "abcdefghijk"), Invalid, "3 of 3");
    let row = [("k", "anew", 6)];
    let anew = deleted(drill.clone(), "abcdefghijk").put(9, 1, "k", "anew").ok(9, 6, None);
    lost(0, anew.read_back(1, 6, &row).read_back(2, 6, &row), Invalid, "3 of 4");
    // A put in the same transaction is no eleventh deletion.
    lost(0, deleted(drill, "+bcdefghijk"), Valid, "none of 3");
    let scenario = deleted(two_members(), "abcdefghijk");
    lost(0, scenario.clone(), Valid, "none of 3");
    check(&mut AckedNotLost::new(1), scenario, Valid, "except 3 that other clients have deleted");
}

#[test]
fn an_older_snapshot_loses_writes_only_if_its_member_joins() {
    let led = || Status { leader: Some(MemberId(22)), ..Status::default_at(0) };
    let script = two_members().down(1).down(2).up(&[1, 2]);
    let refused = script.restored(1, (21, 2), 3).restored(2, (22, 2), 4).status(2, led());
    let refused = refused.put(4, 2, "x", "y").answered_by(4, 2).ok(4, 5, None);
    lost(0, refused.clone(), Valid, "none of 4");
    lost(0, refused.clone().status(1, led()), Invalid, "put i");
    let restored_again = refused.down(1).up(&[1]).restored(1, (21, 2), 4).status(1, led());
    let answered = restored_again.put(5, 2, "x", "z").answered_by(5, 2).ok(5, 6, None);
    lost(0, answered, Valid, "none of 5");
}

#[test]
fn the_newest_row_shows_which_cluster_a_snapshot_came_from() {
    // Restored from revision 2 by mistake, then again from revision 3: j exists again.
    let script = two_members().down(1).up(&[1]).restored(1, (21, 2), 2);
    let script = script.put(4, 1, "x", "y").answered_by(4, 2).ok(4, 3, None);
    let script = script.down(1).up(&[1]).restored(1, (31, 3), 3).read_back(1, 3, &SNAPSHOT);
    lost(9, script.clone(), Valid, "2 of 4 acknowledged writes are lost: operation 4 (put x");
    check(&mut Linearizable::new(1), script, Valid, "order");
}

#[test]
fn a_snapshot_whose_newest_rows_are_overwritten_belongs_to_the_cluster_that_saved_it() {
    let file = SnapshotFile {
        name: "second.db".into(),
        bytes: 1,
        integrity: Integrity::Verified,
        hash: 1,
        revision: 4,
        keys: 3,
    };
    // Clusters 1 and 2 both have a revision 4. Cluster 3 overwrites the one of cluster 2.
    let script = restored().put(4, 1, "x", "old").answered_by(4, 2).ok(4, 4, None);
    let script = script.then(Event::Snapshots(vec![file])).down(1).down(2);
    let script = script.up(&[1]).restored(1, (31, 3), 4);
    let script = script.put(5, 1, "x", "new").answered_by(5, 3).ok(5, 5, None);
    let script = script.read_back(1, 5, &[SNAPSHOT[0], SNAPSHOT[1], ("x", "new", 5)]);
    lost(1, script.clone(), Valid, "1 of 5 acknowledged writes are lost: operation 3 (put i");
    check(&mut Linearizable::new(1), script, Valid, "order");
}

#[test]
fn writes_before_the_snapshot_must_exist_after_the_restore() {
    let whole = restored().read_back(1, 3, &SNAPSHOT).read_back(2, 3, &SNAPSHOT);
    check(&mut AckedNotLost::new(1), whole, Valid, "has lost 1 of 3 acknowledged puts");
    let gone = restored().read_back(1, 3, &SNAPSHOT[..1]);
    check(&mut AckedNotLost::new(1), gone, Invalid, "put k through m1");
}

#[test]
fn each_cluster_has_its_own_order_of_operations() {
    let again = restored().put(4, 1, "k", "new").answered_by(4, 2).ok(4, 4, None);
    let seen = again.clone().get(5, 2, "i", false).answered_by(5, 2).ok(5, 4, None);
    check(&mut Linearizable::new(1), seen, Valid, "4 writes and 1 reads");
    let back = again.get(5, 2, "k", false).answered_by(5, 2).ok(5, 4, Some(("one", 2)));
    check(&mut Linearizable::new(1), back, Invalid, "operation 5");
    // The new cluster cannot have rows of the old one that are newer than the snapshot.
    let ghost = restored().get(4, 1, "i", false).answered_by(4, 2).ok(4, 4, Some(("three", 4)));
    check(&mut Linearizable::new(1), ghost, Invalid, "no client wrote");
}

#[test]
fn writes_to_a_new_cluster_before_it_is_reported_are_not_lost() {
    let script = two_members().down(1).down(2).up(&[1, 2]);
    let script = script.put(4, 1, "k", "new").answered_by(4, 2).ok(4, 4, None);
    let script = script.restored(1, (21, 2), 3).restored(2, (22, 2), 3);
    lost(1, script, Valid, "1 of 4 acknowledged writes are lost: operation 3 (put i");
}

#[test]
fn a_restore_with_the_old_token_still_counts_lost_writes() {
    let script = two_members().down(1).down(2).up(&[1, 2]);
    let script = script.restored(1, (11, 1), 3).restored(2, (12, 1), 3);
    lost(0, script.clone(), Invalid, "put i");
    check(&mut IdentityChanged::default(), script.clone(), Invalid, "m1 has the old cluster id");
    check(&mut IdentityKept::default(), script, Valid, "2 members of the same");
}

/// If the member with the wrong flags reported first, the cluster of the others counted as new.
#[test]
fn both_clusters_of_a_failed_bootstrap_are_old() {
    let failed = Script::new(2).up(&[1, 2]).identified(2, 92, 9).identified(1, 11, 1);
    let repaired = failed.down(2).up(&[2]).identified(2, 12, 1);
    check(&mut IdentityChanged::default(), repaired.clone(), Invalid, "m1 has the old cluster id");
    check(&mut IdentityKept::default(), repaired, Valid, "2 members of the same");
}

#[test]
fn identity_changed_requires_new_members_in_one_new_cluster() {
    check(&mut IdentityChanged::default(), restored(), Valid, "2 members, all new");
    check(&mut IdentityKept::default(), restored(), Invalid, "m1 has another cluster id");
    let half = two_members().down(1).up(&[1]).restored(1, (21, 2), 3);
    check(&mut IdentityChanged::default(), half, Invalid, "m2 has the old cluster id");
    // m1 starts for the first time in the new cluster.
    let joined = Script::new(2).up(&[2]).identified(2, 12, 1).down(2).up(&[1, 2]);
    let joined = joined.restored(1, (21, 2), 3).restored(2, (22, 2), 3);
    check(&mut IdentityChanged::default(), joined.clone(), Valid, "2 members, all new");
    check(&mut IdentityKept::default(), joined, Invalid, "m1 has another cluster id");
    let two = restored().down(2).up(&[2]).restored(2, (32, 3), 3);
    check(&mut IdentityChanged::default(), two.clone(), Invalid, "2 clusters");
    let read = two.read_back(1, 3, &SNAPSHOT).read_back(2, 3, &SNAPSHOT);
    check(&mut MembersEqual::default(), read, Invalid, "m1 is a member of the cluster");
}

#[test]
fn a_watch_that_had_a_lost_change_must_be_cancelled() {
    let change = |script: Script, watch, mod_revision| {
        let row = Row { mod_revision, ..Row::default() };
        let events = vec![WatchEvent { kind: WatchEventKind::Put, row, prev: None }];
        let response =
            Box::new(WatchResponse { revision: 9, content: WatchContent::Events(events) });
        script.then(Event::WatchHeard { watch: WatchId(watch), response })
    };
    let before = change(change(two_members(), 1, 5), 2, 6).down(1).restored(1, (11, 8), 5);
    check(&mut WatchesResume::new(1), change(before.clone(), 1, 30), Valid, "1 events");
    check(&mut WatchesResume::new(1), change(before, 2, 30), Invalid, "revision 6");
}

#[test]
fn a_watch_without_events_after_a_restore_is_invalid() {
    check(&mut WatchesResume::new(1), two_members(), Unknown, "nothing was restored");
    let respond = |script: Script, content| {
        let response = Box::new(WatchResponse { revision: 9, content });
        script.then(Event::WatchHeard { watch: WatchId(1), response })
    };
    let request = WatchRequest {
        keys: KeyRange::one("k"),
        start_revision: 0,
        filters: vec![],
        prev_kv: false,
        progress_notify: false,
    };
    let (watch, client, member) = (WatchId(1), ClientNo(800), MemberNo(1));
    let opened = Event::WatchOpened { watch, client, member, request };
    let script = two_members().then(opened).down(1).down(2).up(&[1, 2]).restored(1, (21, 2), 3);
    let blind = respond(respond(script, WatchContent::Created), WatchContent::Progress);
    check(&mut WatchesResume::new(1), blind.clone(), Unknown, "0 writes since the recovery");
    let other = blind.clone().put(4, 1, "j", "v").ok(4, 4, None).wait(500).step(1);
    check(&mut WatchesResume::new(1), other, Unknown, "0 writes since the recovery");
    let blind = blind.put(4, 1, "k", "v").ok(4, 4, None).wait(500).step(1);
    check(&mut WatchesResume::new(1), blind.clone(), Invalid, "0 events");
    // Regression: a right restore lost when the last write came before the watches were back.
    let cancelled = respond(blind.clone(), WatchContent::Compacted { compact_revision: 900 });
    check(&mut WatchesResume::new(1), cancelled, Unknown, "while a watch was open");
    let resumed = Event::WatchResumed { watch, member, start_revision: 9 };
    let late = blind.clone().then(resumed).wait(500).step(1);
    check(&mut WatchesResume::new(1), late, Unknown, "while a watch was open");
    let kind = WatchEventKind::Delete;
    let change = WatchEvent { kind, row: Row::default(), prev: None };
    let sees = respond(blind, WatchContent::Events(vec![change]));
    check(&mut WatchesResume::new(1), sees, Valid, "1 events");
}

#[test]
fn the_verdict_names_a_member_that_ended_by_itself() {
    check(&mut NoUnexpectedExit::default(), Script::new(1), Unknown, "no process");
    check(&mut NoUnexpectedExit::default(), restored(), Valid, "only when");
    let ends = |ended| {
        let process = Process::Down { ended, asked: false, wiped: false };
        two_members().then(Event::Process { member: MemberNo(2), process })
    };
    let exit = ends(Ended::Exit { code: 1 });
    check(&mut NoUnexpectedExit::default(), exit.clone(), Invalid, "m2 ended");
    check(&mut NoUnexpectedExit::default(), exit.clone().started_over(2), Invalid, "m2 ended");
    check(&mut NoUnexpectedExit::default(), ends(Ended::Signal { number: 6 }), Invalid, "m2");
    // A person ended the process, or the kernel did because memory ran out.
    // SIGXFSZ: the member has written past its limit of a file's size.
    check(&mut NoUnexpectedExit::default(), ends(Ended::Signal { number: 25 }), Invalid, "m2");
    let killed = ends(Ended::Signal { number: 9 });
    check(&mut NoUnexpectedExit::default(), killed, Unknown, "m2 with signal 9");
    check(&mut NoUnexpectedExit::default(), ends(Ended::Unseen), Unknown, "how m2 ended");
    // A removed member ends by itself.
    let voters = |ids: &[u64]| {
        let voters = ids.iter().copied().map(MemberId).collect();
        Status { voters, ..Status::default_at(0) }
    };
    let process = Process::Down { ended: Ended::Exit { code: 0 }, asked: false, wiped: false };
    let exits = Event::Process { member: MemberNo(2), process };
    let removes = Command::RemoveMember { member: MemberNo(2) };
    let exited = two_members().status(1, voters(&[11, 12])).asked(removes).then(exits.clone());
    let left = exited.clone().status(1, voters(&[11]));
    check(&mut NoUnexpectedExit::default(), left, Valid, "only when");
    // The run ends before the other member reports the change.
    check(&mut NoUnexpectedExit::default(), exited.clone(), Unknown, "no report shows");
    let stays = exited.wait(3000).status(1, voters(&[11, 12]));
    check(&mut NoUnexpectedExit::default(), stays, Invalid, "m2 ended");
    // Regression: an exit was excused by a removal that followed it at once.
    let (id, command) = (CommandId(99), Command::RemoveMember { member: MemberNo(2) });
    let crashed = two_members().status(1, voters(&[11, 12])).then(exits.clone());
    let asked = crashed.then(Event::Asked { id, by: CommandSource::Drill, command });
    let replaced = asked.then(Event::Done { id }).status(1, voters(&[11]));
    check(&mut NoUnexpectedExit::default(), replaced, Invalid, "m2 ended");
    // m2 ended long before it was removed.
    let before_removal = two_members().status(1, voters(&[11, 12])).then(exits).wait(3000);
    let removed = before_removal.status(1, voters(&[11]));
    check(&mut NoUnexpectedExit::default(), removed, Invalid, "m2 ended");
}

#[test]
fn a_new_cluster_may_repeat_terms() {
    let script = two_members().leads(1, 2).down(1).down(2).up(&[2]).restored(2, (22, 2), 3);
    check(&mut ElectionSafety::default(), script.leads(2, 2), Valid, "2 elections");
}

#[test]
fn writes_before_the_last_loss_of_a_quorum_do_not_count() {
    check(&mut WritesResumed::new(1), two_members(), Unknown, "nothing ever failed");
    check(&mut WritesResumed::new(1), restored(), Unknown, "0 writes sent");
    let fault = lab_protocol::Fault::StuckSync { member: MemberNo(1) };
    let stuck = two_members().then(Event::FaultBegan { fault, until_micros: None });
    check(&mut WritesResumed::new(1), stuck, Unknown, "0 writes sent");
    let sent = restored().put(4, 1, "k", "new");
    check(&mut WritesResumed::new(1), sent.clone(), Unknown, "have not ended");
    check(&mut WritesResumed::new(1), sent.info(4), Invalid, "0 writes");
    let served = restored().put(4, 1, "k", "new").answered_by(4, 2).ok(4, 4, None);
    check(&mut WritesResumed::new(1), served.clone(), Valid, "1 writes");
    check(&mut WritesResumed::new(1), served.cut(1, 2), Unknown, "0 writes sent");
}

#[test]
fn only_writes_after_the_outage_show_whether_writes_have_resumed() {
    let led = || Script::new(3).up(&[1, 2, 3]).leads(1, 2).put(1, 1, "k", "a").ok(1, 2, None);
    check(&mut WritesResumed::new(1), led().down(1), Unknown, "0 writes sent");
    let outage = led().down(2).down(3).put(2, 1, "k", "b").info(2);
    check(&mut WritesResumed::new(1), outage.clone(), Invalid, "0 writes");
    let back = outage.up(&[2]);
    check(&mut WritesResumed::new(1), back.clone(), Unknown, "0 writes sent");
    let resumed = back.put(3, 1, "k", "c").ok(3, 3, None);
    let stopped = resumed.put(4, 1, "k", "d").info(4).put(5, 1, "k", "e").info(5);
    check(&mut WritesResumed::new(1), stopped, Unknown, "the last 2 writes");
}

/// A scenario whose second step is its disaster, with both objectives at five seconds.
fn with_objectives() -> lab_scenario::Scenario {
    let text = "title = 't'\nabout = 'a'\n[[step]]\nsay = 's'\n[[step]]\nsay = 's'\nname = 'disaster'\n\
                [checks]\nrecovery_time = { within = '5s' }\ndata_loss = { within = '5s' }";
    text.parse().expect("a scenario")
}

#[test]
fn the_recovery_time_is_the_sum_of_the_outages_since_the_disaster() {
    let time = |script, judgement, words| {
        check(&mut RecoveryTime::of(&with_objectives()), script, judgement, words);
    };
    let outage = |script: Script, op, millis| {
        script.put(op, 1, "k", "v").wait(millis).ok(op, op.cast_signed() + 1, None)
    };
    let before = outage(two_members().step(1), 4, 9_000);
    time(before.clone(), Unknown, "not reached its disaster");
    time(outage(before.clone().step(2), 5, 10), Unknown, "nothing ever failed");
    let failed = before.step(2).down(2);
    time(outage(failed.clone(), 5, 500), Valid, "waited at most 0.5 s");
    let once = outage(failed.clone(), 5, 3_000);
    time(once.clone(), Valid, "no write succeeded for 3 s");
    time(outage(once, 6, 3_000), Invalid, "for 6 s, in 2 outages; the objective is 5 s");
    time(failed.put(5, 1, "k", "v").wait(2_000).info(5), Invalid, "still could not write");
}

fn loss(script: Script, judgement: Judgement, words: &str) {
    check(&mut DataLoss::of(&with_objectives()), script, judgement, words);
}

#[test]
fn the_data_loss_reaches_from_the_first_lost_write_to_the_last() {
    loss(two_members(), Valid, "no acknowledged write is lost");
    for (millis, judgement, words) in [(4_000, Valid, "of 4 s"), (6_000, Invalid, "objective")] {
        let script = two_members().wait(millis).put(4, 1, "h", "four").ok(4, 5, None);
        let script = script.down(1).down(2).wait(60_000).up(&[1, 2]);
        let script = script.restored(1, (21, 2), 3).restored(2, (22, 2), 3);
        loss(script.read_back(1, 3, &SNAPSHOT), judgement, words);
    }
    let emptied = two_members().down(1).down(2).up(&[1, 2]);
    loss(emptied.read_back(1, 1, &[]), Invalid, "the cluster is empty");
}

/// Starts a member of `raft-node`.
fn start_node(script: Script, member: u8, has_data: bool) -> Script {
    let last = Index(if has_data { 7 } else { 0 });
    script.up(&[member]).trace(member, TraceEvent::Started { boot: 2, last, applied: Index(0) })
}

/// Starts a member of real etcd.
fn start_etcd(script: Script, member: u8, has_data: bool) -> Script {
    let started = WorkdirEvent::StartedEtcd { member: MemberNo(member), has_data };
    script.up(&[member]).then(Event::Workdir(started))
}

#[test]
fn starts_without_data_show_a_loss_that_the_revisions_hide() {
    for start in [start_node, start_etcd] {
        let write = |script: Script| script.put(4, 1, "k", "new").ok(4, 9, None);
        let one_is_empty = start(two_members().down(1).down(2), 1, false);
        let emptied = start(one_is_empty.clone(), 2, false);
        loss(write(emptied.clone()), Invalid, "the cluster is empty");
        lost(0, write(emptied.clone()), Invalid, "3 of 4");
        lost(0, emptied, Unknown, "no member has answered");
        loss(write(start(one_is_empty, 2, true)), Valid, "no acknowledged write is lost");
        // Members that are replaced in turn get the data from each other.
        let replaced = start(start(two_members().down(1), 1, false).down(2), 2, false);
        loss(write(replaced), Valid, "no acknowledged write is lost");
    }
}

#[test]
fn an_early_copy_of_the_directories_is_not_an_empty_cluster() {
    for start in [start_node, start_etcd] {
        let copies = start(start(two_members().down(1).down(2), 1, true), 2, true);
        let script = copies.put(4, 1, "k", "late").info(4).put(5, 1, "k", "new").ok(5, 3, None);
        loss(script, Valid, "acknowledged among them: 2");
    }
}

#[test]
fn a_restored_cluster_is_empty_only_after_a_start_without_data() {
    let start_both =
        |script: Script| start_node(start_node(script.down(1).down(2), 1, false), 2, false);
    // The restore keeps the cluster's id, and has all writes.
    let restored = start_both(two_members()).restored(1, (11, 1), 4).restored(2, (12, 1), 4);
    let written = restored.put(4, 1, "k", "new").ok(4, 5, None);
    loss(written.clone(), Valid, "no acknowledged write is lost");
    let emptied = start_both(written).put(5, 1, "k", "last").ok(5, 9, None);
    loss(emptied, Invalid, "the cluster is empty");
}

#[test]
fn a_return_to_the_users_backup_loses_its_whole_age() {
    for (age_millis, restored, judgement, words) in [
        (Some(2_000), 50, Valid, "the writes of 2 s are lost"),
        (Some(7_200_000), 50, Invalid, "the writes of 2 h are lost"),
        (None, 50, Unknown, "--taken-at"),
        (Some(2_000), 40, Invalid, "older data"),
    ] {
        let began = WorkdirEvent::BeganWithBackup { revision: 50, age_millis };
        let script = Script::new(1).up(&[1]).identified(1, 11, 1).then(Event::Workdir(began));
        let script = script.put(1, 1, "k", "one").answered_by(1, 1).ok(1, 51, None);
        let script = script.down(1).up(&[1]).restored(1, (21, 2), restored);
        loss(script.read_back(1, restored, &[]), judgement, words);
    }
}
