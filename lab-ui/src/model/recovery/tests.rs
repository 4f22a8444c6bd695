//! Tests of the picture of a restore.

use lab_protocol::{
    Answer, Call, ClientNo, Command, CommandId, CommandSource, Ended, Event, Numbered, OpId,
    Outcome, Process, TerminalOutput,
};
use lab_state::recovery::MemberRecord;
use node_protocol::{ClusterId, Index, MemberId, Revision, Status, Term, telemetry::TermRun};

use super::*;
use crate::model::fixtures::{plan, run_started};
use crate::model::{Flights, board::BoardView};

fn apply(state: &mut LabState, event: Event) {
    let at_micros = 41_200_000 + state.seq * 100_000;
    state.apply(&Numbered { seq: state.seq + 1, at_micros, event }, true);
}

fn start_member(state: &mut LabState, no: u8, cluster: u64, revision: i64) {
    let (member, id) = (MemberNo(no), MemberId(cluster * 10 + u64::from(no)));
    apply(state, Event::Process { member, process: Process::Up { pid: 1 } });
    apply(state, Event::Identified { member, id, cluster: ClusterId(cluster) });
    let status = Status { revision: Revision(revision), leader: Some(id), ..Status::default_at(0) };
    apply(state, Event::Status { member, status: Box::new(status) });
}

fn stop_member(state: &mut LabState, no: u8, wiped: bool) {
    let ended = Ended::Signal { number: 9 };
    let process = Process::Down { ended, asked: true, wiped };
    apply(state, Event::Process { member: MemberNo(no), process });
}

/// Three members, a snapshot at revision 1 204, and two writes after it.
fn lab() -> LabState {
    let mut state = LabState::default();
    let start = run_started("", (1..=3).map(plan));
    apply(&mut state, start);
    for no in 1..=3 {
        start_member(&mut state, no, 1, 1_206);
    }
    for revision in 1_203..=1_206 {
        let op = OpId(u64::try_from(revision).expect("positive"));
        let call = Call::Put { key: format!("k{revision}"), value: String::new() };
        let member = MemberNo(1);
        apply(&mut state, Event::Invoked { op, client: ClientNo(1), member, call });
        let answer = Answer { revision, term: 2, value: None, number: 0 };
        apply(&mut state, Event::Returned { op, outcome: Outcome::Ok(answer) });
    }
    let file = SnapshotFile {
        name: "a.db".into(),
        bytes: 53_000,
        integrity: Integrity::Verified,
        hash: 0xe10a_1959,
        revision: 1_204,
        keys: 318,
    };
    apply(&mut state, Event::Snapshots(vec![file]));
    state
}

fn picture(state: &LabState) -> RecoverySummary {
    let flights = &Flights::default();
    let view = BoardView { state, flights, now_micros: 0, is_still: true, held: None, step: None };
    RecoverySummary::of(state, &view.board())
}

fn type_line(state: &mut LabState, line: &str, code: i32) {
    let (id, command) = (CommandId(state.seq), Command::Type { line: line.into() });
    apply(state, Event::Asked { id, by: CommandSource::Page, command });
    let output = TerminalOutput { id, out: String::new(), errors: String::new(), code };
    apply(state, Event::Said(Box::new(output)));
}

/// Returns the name, the file and the first note of each member.
fn members(frame: Option<&ClusterFrame>) -> Vec<String> {
    let members = &frame.expect("a cluster").board.members;
    members.iter().map(|it| format!("{} [{}] {}", it.piece.text, it.keys, it.notes[0])).collect()
}

#[test]
fn before_a_restore_the_missing_writes_and_the_member_that_has_them_are_shown() {
    let mut state = lab();
    assert!(!picture(&state).is_subject, "a healthy cluster needs no restore");
    stop_member(&mut state, 1, true);
    stop_member(&mut state, 2, true);
    let RecoverySummary { missing, files, is_subject, .. } = picture(&state);
    assert!(is_subject);
    assert_eq!((missing.fate, missing.count), (WriteFate::Unsaved, 2));
    assert_eq!(missing.keys, ["k1205", "k1206"]);
    assert_eq!(missing.holder.expect("m3 runs").0, MemberNo(3));
    assert_eq!(files[0].restore_lines[0], "stop m3");
    stop_member(&mut state, 3, true);
    assert_eq!(picture(&state).missing.fate, WriteFate::Lost);
}

#[test]
fn the_log_with_the_higher_last_term_is_the_newest_although_it_is_shorter() {
    let mut state = lab();
    for (no, last, terms) in [(1, 50, &[(1, 2)][..]), (2, 20, &[(1, 2), (11, 3)])] {
        let run = |&(first, term)| TermRun { first: Index(first), term: Term(term) };
        let (last, terms) = (Index(last), terms.iter().map(run).collect());
        let status = Box::new(Status { last, persisted: last, terms, ..Status::default_at(0) });
        apply(&mut state, Event::Status { member: MemberNo(no), status });
        stop_member(&mut state, no, false);
    }
    stop_member(&mut state, 3, true);
    let old = picture(&state).old.expect("a cluster").board.members;
    let is_newest = old.iter().map(|member| member.notes.contains(&"has the newest log".into()));
    assert_eq!(Vec::from_iter(is_newest), [false, true, false]);
}

#[test]
fn the_file_goes_into_each_member_and_the_later_writes_stay_behind() {
    let mut state = lab();
    (1..=3).for_each(|no| stop_member(&mut state, no, true));
    type_line(&mut state, "etcdutl snapshot restore --name=m1 ./a.db", 0);
    type_line(&mut state, "raft-ctl snapshot restore a.db --data-dir m2-new.etcd", 0);
    let (member, cluster) = (MemberNo(1), ClusterId(2));
    apply(&mut state, Event::Restored { member, cluster, revision: 1_204, began_at: 1_204 });
    start_member(&mut state, 1, 2, 1_204);
    let seen = picture(&state);
    assert_eq!(members(seen.old.as_ref()), [1, 2, 3].map(|no| format!("m{no} [] disk destroyed")));
    assert_eq!(
        members(seen.new.as_ref()),
        ["m1 [a.db] follower, term 0", "m2 [a.db] not started", "m3 [] has no data yet"]
    );
    assert_eq!((seen.old.expect("old").id, seen.new.expect("new").id), (Some(1), Some(2)));
    let write = |key: &str, fate| TimeMark::Write(key.into(), fate);
    let line = [
        write("k1203", WriteFate::Saved),
        write("k1204", WriteFate::Saved),
        TimeMark::File("a.db".into()),
        write("k1205", WriteFate::Lost),
        write("k1206", WriteFate::Lost),
        TimeMark::Disaster,
        TimeMark::Restore,
    ];
    assert_eq!(seen.missing.line, line);
}

#[test]
fn a_failed_hash_and_mixed_files_and_a_forced_start_each_look_different() {
    let mut state = lab();
    let first = state.snapshots[0].clone();
    let newer = SnapshotFile { name: "b.db".into(), revision: 1_206, ..first.clone() };
    let damaged = SnapshotFile {
        name: "c.db".into(),
        integrity: Integrity::Damaged("bad".into()),
        ..first.clone()
    };
    apply(&mut state, Event::Snapshots(vec![first, newer, damaged]));
    (1..=3).for_each(|no| stop_member(&mut state, no, false));

    let mut refused = state.clone();
    type_line(&mut refused, "raft-ctl snapshot restore c.db --name m1", 1);
    let seen = picture(&refused);
    assert_eq!(members(seen.new.as_ref())[0], "m1 [] the restore has failed");
    assert!(seen.files.iter().all(|file| file.was_refused == (file.name == "c.db")));

    let mut mixed = state.clone();
    type_line(&mut mixed, "raft-ctl snapshot restore a.db --name m1", 0);
    type_line(&mut mixed, "raft-ctl snapshot restore --skip-hash-check b.db --name m2", 0);
    assert!(picture(&mixed).new.expect("a cluster").harm.contains("different files"));

    type_line(&mut state, "raft-node --name m3 --force-new-cluster", 0);
    start_member(&mut state, 3, 1, 1_206);
    let seen = picture(&state);
    assert_eq!((seen.forced, members(seen.new.as_ref()).len()), (Some(MemberNo(3)), 1));
    assert_eq!(seen.new.expect("new").id, seen.old.expect("old").id);
}

#[test]
fn a_restore_beside_the_working_cluster_loses_nothing() {
    let mut state = lab();
    state.configuration.cluster = ClusterId(1);
    apply(&mut state, Event::MemberDiscovered { plan: plan(4) });
    let (member, cluster) = (MemberNo(4), ClusterId(2));
    apply(&mut state, Event::Restored { member, cluster, revision: 1_204, began_at: 1_204 });
    start_member(&mut state, 4, 2, 1_204);
    let seen = picture(&state);
    assert_eq!(members(seen.new.as_ref()).len(), 1);
    assert_eq!(seen.missing.fate, WriteFate::Unsaved);
    assert_eq!(seen.missing.holder.expect("all run").0, MemberNo(1));
}

#[test]
fn a_snapshot_is_doubted_beside_a_higher_revision_or_a_lower_majority() {
    for (revisions, is_doubted) in
        [([9, 9, 9], false), ([9, 9, 2], false), ([9, 9, 10], true), ([9, 2, 2], true)]
    {
        let (no, id) = (MemberNo(1), MemberId(1));
        let members = revisions.map(|revision| MemberRecord { no, id, revision, wiped: false });
        assert_eq!(writes::may_have_other_writes(&members, 9), is_doubted, "{revisions:?}");
    }
}
