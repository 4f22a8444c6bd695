//! Tests of the tree of clusters.

use crate::{
    Answer, ChangesSeen, ClientNo, CommandId, FileContent, Integrity, Numbered, Row, SnapshotFile,
    WatchEvent, WatchEventKind, WorkdirEvent,
};
use node_protocol::{Revision, Status};

use super::*;
use crate::state::LabState;

const M1: MemberNo = MemberNo(1);

/// A run with two members. The id of a member is ten times that of its cluster, plus its number.
struct Run {
    state: LabState,
    cluster: ClusterId,
}

impl Run {
    fn new() -> Self {
        let mut run = Self { state: LabState::default(), cluster: ClusterId(1) };
        (1..=2).for_each(|no| run.identify(MemberNo(no)));
        run
    }

    fn apply(&mut self, event: Event) {
        let seq = self.state.seq + 1;
        self.state.apply(&Numbered { seq, at_micros: seq * 1_000, event }, true);
    }

    fn id(&self, member: MemberNo) -> MemberId {
        MemberId(self.cluster.0 * 10 + u64::from(member.0))
    }

    fn identify(&mut self, member: MemberNo) {
        self.apply(Event::Identified { member, id: self.id(member), cluster: self.cluster });
    }

    /// A client of the lab writes.
    fn put(&mut self, key: &str, revision: i64) {
        let op = OpId(self.state.seq);
        let call = Call::Put { key: key.into(), value: "v".into() };
        self.apply(Event::Invoked { op, client: ClientNo(1), member: M1, call });
        self.apply(Event::AnsweredBy { op, cluster: self.cluster });
        let answer = Answer { revision, term: 2, value: None, number: 0 };
        self.apply(Event::Returned { op, outcome: Outcome::Ok(answer) });
    }

    /// The watch reports a write.
    fn see(&mut self, key: &str, revision: i64) {
        let row = Row { key: key.into(), mod_revision: revision, ..Row::default() };
        self.apply(Event::ChangesSeen(Box::new(ChangesSeen {
            cluster: self.cluster,
            first: revision,
            last: revision,
            unexplained: vec![WatchEvent { kind: WatchEventKind::Put, row, prev: None }],
            compacted: None,
        })));
    }

    fn save(&mut self, name: &str, revision: i64) {
        let members = vec![self.id(M1)];
        let content = FileContent { name: name.into(), members, key_count: 1, keys: Vec::new() };
        self.apply(Event::Workdir(WorkdirEvent::FileRead(content)));
        let hash = u32::try_from(self.state.seq).expect("few events");
        let integrity = Integrity::Verified;
        let file = SnapshotFile { name: name.into(), bytes: 1, integrity, hash, revision, keys: 1 };
        self.apply(Event::Snapshots([self.state.snapshots.clone(), vec![file]].concat()));
    }

    /// The next file with this name has a last revision without a key.
    fn reach(&mut self, name: &str, revision: i64) {
        self.apply(Event::Workdir(WorkdirEvent::FileReaches { name: name.into(), revision }));
    }

    fn restore(&mut self, name: &str, cluster: u64) {
        let revision = self.state.recovery.workdir.file(name).expect("saved").file.revision;
        self.restore_at(name, cluster, [revision, revision]);
    }

    fn restore_at(&mut self, name: &str, cluster: u64, [revision, began_at]: [i64; 2]) {
        self.cluster = ClusterId(cluster);
        for member in (1..=2).map(MemberNo) {
            let (file, data_dir) = (name.to_owned(), format!("{member}-new.etcd"));
            let has_succeeded = true;
            self.apply(Event::Workdir(WorkdirEvent::Unpacked {
                member: None,
                file,
                data_dir,
                has_succeeded,
            }));
            let cluster = self.cluster;
            self.apply(Event::Restored { member, cluster, revision, began_at });
            self.identify(member);
        }
    }

    fn report(&mut self, revision: i64) {
        let status = Box::new(Status { revision: Revision(revision), ..Status::default_at(0) });
        self.apply(Event::Status { member: M1, status });
    }

    /// Returns the number and the keys of the writes that the newest recovery has lost.
    fn lost(&self) -> (u64, Vec<String>) {
        let (_, origin) = self.state.recovery.recoveries().next_back().expect("a recovery");
        let loss = self.state.recovery.loss(origin);
        assert!(!loss.at_least);
        (loss.count, loss.named.into_iter().map(|write| write.key).collect())
    }
}

#[test]
fn writes_of_all_clients_are_lost_and_each_counts_once() {
    let mut run = Run::new();
    run.put("kept", 2);
    run.save("a.db", 2);
    run.see("both", 3);
    run.put("both", 3);
    run.see("typed", 4);
    run.put("w/0002", 5);
    run.restore("a.db", 2);
    assert_eq!(run.lost(), (3, vec!["both".into(), "typed".into()]));
}

#[test]
fn a_file_of_another_branch_lacks_writes_with_lower_revisions() {
    let mut run = Run::new();
    run.put("first", 2);
    run.save("a.db", 2);
    run.restore("a.db", 2);
    (3..=5).for_each(|revision| run.put("of-b", revision));
    run.save("b.db", 5);
    run.restore("a.db", 3);
    assert_eq!(run.lost().0, 3);
    run.put("order/6", 3);
    let answered_micros = run.state.at_micros;
    run.restore("b.db", 4);
    assert_eq!(run.lost(), (1, vec!["order/6".into()]));
    let history = &run.state.recovery;
    assert!(!history.has_write(ClusterNo(4), 3, answered_micros));
    assert!(history.has_write(ClusterNo(4), 2, answered_micros));
}

#[test]
fn a_restore_with_the_old_id_is_a_new_cluster_and_a_restart_is_none() {
    let mut run = Run::new();
    run.put("kept", 2);
    run.save("a.db", 2);
    for (key, clusters) in [("one", 2), ("two", 3)] {
        run.put(key, 3);
        run.restore("a.db", 1);
        run.apply(Event::Restored { member: M1, cluster: ClusterId(1), revision: 2, began_at: 2 });
        run.identify(M1);
        assert_eq!(run.lost(), (1, vec![key.into()]));
        assert_eq!(run.state.recovery.clusters().count(), clusters);
    }
}

#[test]
fn an_attempt_without_a_write_does_not_hide_the_loss() {
    let mut run = Run::new();
    run.put("kept", 2);
    run.save("a.db", 2);
    run.put("late", 3);
    run.restore("a.db", 2);
    run.restore("a.db", 3);
    assert_eq!(run.lost(), (1, vec!["late".into()]));
}

#[test]
fn the_high_revision_of_an_attempt_does_not_hide_the_loss() {
    // The reports of raft-node, of etcd, and of a restore from a file that the lab has not seen.
    for (name, revisions) in [("b.db", [900, 900]), ("b.db", [2, 950]), ("unseen.db", [900, 900])] {
        let mut run = Run::new();
        run.put("kept", 2);
        run.save("a.db", 2);
        run.put("late", 3);
        run.restore_at("a.db", 2, [2, 900]);
        run.report(900);
        if name == "b.db" {
            run.reach(name, 900);
            run.save(name, 2);
        }
        run.restore_at(name, 3, revisions);
        assert_eq!(run.lost(), (1, vec!["late".into()]), "{name} {revisions:?}");
        let member = run.state.recovery.cluster_of(M1).and_then(|record| record.member(M1));
        assert_eq!(member.and_then(|it| it.file.as_deref()), Some(name));
    }
}

#[test]
fn a_file_has_the_deletion_that_a_compaction_has_removed() {
    let mut run = Run::new();
    run.put("kept", 2);
    run.see("deleted", 3);
    run.reach("a.db", 3);
    run.save("a.db", 2);
    let history = &run.state.recovery;
    let file = history.workdir.file("a.db").expect("saved");
    assert_eq!(history.missing(ClusterNo(1), file.data()).count, 0);
}

#[test]
fn a_forced_survivor_loses_only_the_writes_that_its_log_lacks() {
    for (revision, lost) in [(3, vec![]), (2, vec!["late".to_owned()])] {
        let mut run = Run::new();
        run.put("kept", 2);
        run.put("late", 3);
        run.report(revision);
        let (line, data_dir) = (CommandId(1), "m1.etcd".to_owned());
        run.apply(Event::Workdir(WorkdirEvent::Launched {
            line,
            member: M1,
            data_dir,
            is_forced: true,
        }));
        run.identify(M1);
        assert_eq!(run.lost().1, lost);
    }
}

#[test]
fn a_snapshot_has_only_one_write_of_each_revision() {
    let mut run = Run::new();
    [2, 3, 4, 5, 2, 3].into_iter().for_each(|revision| run.put("k", revision));
    let data = DataPoint { cluster: Some(ClusterNo(1)), revision: 4 };
    assert_eq!(run.state.recovery.missing(ClusterNo(1), data).count, 3);
}
