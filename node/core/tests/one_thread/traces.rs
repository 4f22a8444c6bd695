//! Raft's messages in five situations, compared with the files in the folder `traces`.
//!
//! `UPDATE=1 cargo test --test one_thread traces` rewrites the files. Each test first asserts the
//! point of its situation, so an update cannot record a wrong outcome.

use std::{env, fs};

use node_cluster::Cluster;

/// Folder of the files. Tests run in the folder of their package.
const FOLDER: &str = "tests/one_thread/traces";

/// The last line of each file's comment.
const LEGEND: &str = "Times are in milliseconds. 5@2 is the entry with index 5 and term 2.";

/// Time for the remaining messages of an exchange, and for the tick that publishes the statuses.
/// It is much shorter than the heartbeat interval, so the files have few heartbeats.
const SETTLE_MILLIS: u64 = 20;

/// Compares a comment and a transcript with the file `NAME.txt`.
fn check(name: &str, comment: &str, transcript: &str) {
    let lines = comment.lines().chain([LEGEND]);
    let comment: Vec<_> = lines.map(|line| format!("# {}", line.trim())).collect();
    let actual = format!("{}\n\n{transcript}", comment.join("\n"));
    let path = format!("{FOLDER}/{name}.txt");
    if env::var_os("UPDATE").is_some_and(|value| value == "1") {
        fs::create_dir_all(FOLDER).expect("the folder is created");
        fs::write(&path, &actual).expect("the file is written");
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert!(actual == expected, "{path} differs from this run; UPDATE=1 rewrites it:\n{actual}");
}

/// Returns three members with equal logs, and their leader.
fn idle_cluster() -> (Cluster, usize) {
    let mut cluster = Cluster::new(1, 3);
    let leader = cluster.await_leader();
    cluster.converge();
    (cluster, leader)
}

/// Ends an exchange of messages, and notes its outcome.
fn settle(cluster: &mut Cluster) {
    cluster.run_millis(SETTLE_MILLIS);
    cluster.note_statuses();
}

#[test]
fn a_candidate_wins_a_pre_vote_and_then_the_election() {
    let mut cluster = Cluster::new(1, 3);
    let transcript = cluster.transcribe(|cluster| {
        cluster.await_leader();
        settle(cluster);
    });
    assert_eq!((0..3).filter(|member| cluster.believes_it_leads(*member)).count(), 1);
    assert_eq!([0, 1, 2].map(|member| cluster.term(member)), [2; 3], "one election is enough");
    let comment = "The first election of a new cluster (Raft paper §5.2).
        A member raises its term only after it has won a pre-vote (Raft thesis §9.6).
        The new leader commits an empty entry of its own term.";
    check("election", comment, &transcript);
}

#[test]
fn a_put_is_answered_after_a_quorum_has_its_entry() {
    let (mut cluster, leader) = idle_cluster();
    let transcript = cluster.transcribe(|cluster| {
        cluster.note(leader, "receives from a client: put a=1");
        let mut put = cluster.begin_put(leader, "a", "1");
        // One step for the leader, and one for the followers.
        cluster.run_millis(2);
        assert!(!cluster.has_answer(&mut put), "no acknowledgement has arrived yet");
        let revision = cluster.await_put(put);
        cluster.note(leader, &format!("answers the client: revision {revision}"));
        settle(cluster);
    });
    cluster.converge();
    assert_eq!([0, 1, 2].map(|member| cluster.get(member, "a").0), ["1"; 3]);
    let comment = "A put (Raft paper §5.3).
        The leader commits the entry and answers when a quorum has it.
        The followers learn the new commit index from the leader's next message.";
    check("put", comment, &transcript);
}

#[test]
fn a_follower_catches_up_from_the_log_of_the_leader() {
    let (mut cluster, leader) = idle_cluster();
    let follower = (leader + 1) % 3;
    cluster.isolate(follower);
    cluster.put(leader, "a", "1");
    cluster.put(leader, "b", "2");
    cluster.run_millis(SETTLE_MILLIS);
    let last = cluster.last_index(leader);
    assert_eq!(cluster.last_index(follower).0 + 2, last.0);
    let transcript = cluster.transcribe(|cluster| {
        cluster.note_statuses();
        cluster.note(follower, "is connected again");
        cluster.heal();
        cluster.run_until(1_000, |cluster| cluster.last_index(follower) == last);
        settle(cluster);
    });
    assert_eq!(["a", "b"].map(|key| cluster.get(follower, key).0), ["1", "2"]);
    assert_eq!(cluster.snapshots_installed(), 0);
    let comment = "A follower has missed two puts, and catches up (Raft paper §5.3).
        It rejects an append because it does not have the previous entry.
        Its hint says where its log ends, and the leader continues from there.";
    check("catch-up", comment, &transcript);
}

#[test]
fn the_entry_of_a_cut_off_leader_is_overwritten() {
    let (mut cluster, old) = idle_cluster();
    let before = cluster.transcribe(|cluster| {
        cluster.note(old, "is cut off");
        cluster.isolate(old);
        cluster.note(old, "receives from a client: put a=old");
        let mut put = cluster.begin_put(old, "a", "old");
        settle(cluster);
        assert!(!cluster.has_answer(&mut put), "the leader has no quorum");
        // If the client still waited, the member would send the put to the next leader.
        cluster.note(old, "has not answered, and the client stops waiting");
        cluster.drop_request(put);
    });
    let new = cluster.await_leader_other_than(old);
    cluster.put(new, "a", "new");
    cluster.run_until(3_000, |cluster| !cluster.believes_it_leads(old));
    cluster.run_millis(SETTLE_MILLIS);
    let after = cluster.transcribe(|cluster| {
        cluster.note_statuses();
        cluster.note(old, "is connected again");
        cluster.heal();
        cluster.run_until(1_000, |cluster| cluster.truncations(old) > 0);
        settle(cluster);
    });
    assert_eq!(cluster.truncations(old), 1);
    cluster.converge();
    for member in 0..3 {
        let (value, version, _) = cluster.get(member, "a");
        assert_eq!((value.as_str(), version), ("new", 1), "only the second put is applied");
    }
    let comment = "A leader that is cut off appends an entry, but cannot commit it.
        The next leader has another entry at this index, which replaces it (Raft paper §5.3).";
    let gap = "# Not shown: the leader steps down. The others elect a new one, and commit a=new.";
    check("cut-off-leader", comment, &format!("{before}\n{gap}\n\n{after}"));
}

#[test]
fn a_linearizable_read_waits_for_the_put_that_its_member_has_missed() {
    let (mut cluster, leader) = idle_cluster();
    let follower = (leader + 1) % 3;
    cluster.put(follower, "a", "old");
    cluster.isolate(follower);
    cluster.put(leader, "a", "new");
    cluster.run_millis(SETTLE_MILLIS);
    cluster.heal();
    assert_eq!(cluster.get(follower, "a").0, "old");
    let last = cluster.last_index(leader);
    let transcript = cluster.transcribe(|cluster| {
        cluster.note_statuses();
        cluster.note(follower, "receives from a client: get a");
        let read = cluster.begin_read_barrier(follower);
        cluster.await_read_barrier(read);
        assert_eq!(cluster.get(follower, "a").0, "new");
        cluster.note(follower, "answers the client: a=new");
        settle(cluster);
    });
    assert_eq!(cluster.last_index(leader), last, "a read appends no entry");
    let comment = "A linearizable read at a follower that has missed a put (Raft thesis §6.4).
        The leader confirms by heartbeats that it still leads, and returns its commit index.
        The follower answers when it has applied the log up to this index.";
    check("linearizable-read", comment, &transcript);
}
