//! Members that contradict each other, because a machine was rolled back or is frozen.

use bytes::Bytes;
use node_cluster::Cluster;
use node_core::cluster::{ChangeError, MemberChange};
use node_core::packet::Packet;
use raft::eraftpb::{Entry, Message, MessageType};

/// Returns a converged cluster with one write, its leader, and a follower.
fn cluster_with_a_write() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::new(1, 3);
    let leader = cluster.await_leader();
    cluster.put(leader, "key", "first life");
    cluster.converge();
    (cluster, leader, (leader + 1) % 3)
}

/// Returns a message of the term `term`.
fn message(cluster: &Cluster, kind: MessageType, [from, to]: [usize; 2], term: u64) -> Message {
    let mut message = Message { term, ..Message::default() };
    message.set_msg_type(kind);
    message.from = cluster.id(from).0;
    message.to = cluster.id(to).0;
    message
}

/// Returns an append of `term` with other content for the last entry of the receiver.
fn append_with_another_entry(cluster: &Cluster, ends: [usize; 2], term: u64) -> Packet {
    let log = cluster.parts(ends[1]).replica.driver().log();
    let last = log.entry(log.last()).expect("the log has entries");
    let mut append = message(cluster, MessageType::MsgAppend, ends, term);
    append.index = last.index - 1;
    append.log_term = last.term;
    append.entries.push(Entry { data: Bytes::from_static(b"second life"), ..last.clone() });
    Packet::Raft(Box::new(append))
}

#[test]
fn a_leader_that_sends_another_entry_for_an_index_is_replaced() {
    let (mut cluster, leader, _) = cluster_with_a_write();
    let term = cluster.term(leader);
    for follower in (0..3).filter(|member| *member != leader) {
        let append = append_with_another_entry(&cluster, [leader, follower], term);
        cluster.deliver_as(leader, follower, append);
    }
    cluster.run_millis(5_000);
    let next = cluster.await_leader();
    assert!(cluster.term(next) > term, "the followers have stopped following");
    assert_eq!(cluster.get(next, "key").0, "first life");
}

#[test]
fn a_former_leader_whose_entry_the_cluster_has_in_another_form_takes_that_one() {
    let (mut cluster, leader, follower) = cluster_with_a_write();
    cluster.isolate(leader);
    let _uncommitted = cluster.begin_put(leader, "key", "second life");
    cluster.run_millis(50);
    let append = append_with_another_entry(&cluster, [follower, leader], cluster.term(leader) + 1);
    cluster.deliver_as(follower, leader, append);
    cluster.run_millis(50);
    assert!(cluster.is_healing(leader));
    let log = cluster.parts(leader).replica.driver().log();
    assert_eq!(log.entry(log.last()).expect("the log has entries").data, "second life");
}

/// The member was rolled back to before a new leader replaced its entry. It applied the old one.
#[test]
fn a_heartbeat_does_not_commit_an_entry_of_another_term() {
    let (mut cluster, old, new) = cluster_with_a_write();
    cluster.isolate(old);
    let _uncommitted = cluster.begin_put(old, "key", "never committed");
    cluster.run_millis(50);
    let term = cluster.term(old) + 1;
    let mut heartbeat = message(&cluster, MessageType::MsgHeartbeat, [new, old], term);
    heartbeat.commit = cluster.last_index(old).0;
    heartbeat.log_term = term;
    cluster.deliver_as(new, old, Packet::Raft(Box::new(heartbeat)));
    cluster.run_millis(50);
    assert!(cluster.is_healing(old));
    assert!(cluster.parts(old).replica.driver().commit() < cluster.last_index(old));
}

/// The member was rolled back to before a promotion. raft-rs ignores a second leader in its term.
#[test]
fn the_only_voter_ends_when_it_hears_another_leader() {
    for later_terms in [0, 1] {
        let mut cluster = Cluster::new(1, 2);
        let leader = cluster.await_leader();
        let other = 1 - leader;
        cluster.converge();
        assert_eq!(cluster.remove(leader, other), 1);
        cluster.run_millis(50);
        let term = cluster.term(leader) + later_terms;
        let heartbeat = message(&cluster, MessageType::MsgHeartbeat, [other, leader], term);
        cluster.deliver_as(other, leader, Packet::Raft(Box::new(heartbeat)));
        let why = cluster.await_failure(leader);
        assert!(why.contains("this member leads alone"), "{why}");
    }
}

/// Such a leader would answer linearizable reads without the writes that it has forgotten.
#[test]
fn a_leader_that_has_forgotten_a_commit_steps_down_and_heals() {
    let (mut cluster, leader, follower) = cluster_with_a_write();
    let kind = MessageType::MsgHeartbeatResponse;
    let mut response = message(&cluster, kind, [follower, leader], cluster.term(leader));
    response.commit = cluster.last_index(leader).0 + 1;
    cluster.deliver_as(follower, leader, Packet::Raft(Box::new(response)));
    cluster.run_millis(50);
    assert!(cluster.is_healing(leader) && !cluster.believes_it_leads(leader));
    cluster.await_leader_other_than(leader);
    cluster.converge();
    assert!(!cluster.is_healing(leader));
}

/// The majority was rolled back, and has elected a leader without this member's committed entries.
/// This member's answers ended each new leader, or a snapshot replaced the only copy of the entries.
#[test]
fn a_leader_whose_term_begins_among_committed_entries_is_not_followed() {
    for kind in [MessageType::MsgHeartbeat, MessageType::MsgAppend] {
        let mut cluster = Cluster::with_snapshot_count(1, 3, 10);
        let leader = cluster.await_leader();
        let [intact, stranger] = [1, 2].map(|offset| (leader + offset) % 3);
        for n in 0..100 {
            cluster.put(leader, "key", &n.to_string());
        }
        cluster.converge();
        cluster.await_flushes();
        let first_index = 8;
        assert!(cluster.first_index(intact).0 > first_index, "the entry is compacted");
        let term = cluster.term(leader);
        let mut from_stranger = message(&cluster, kind, [stranger, intact], term + 1);
        if kind == MessageType::MsgHeartbeat {
            from_stranger.reject_hint = first_index;
        } else {
            (from_stranger.index, from_stranger.log_term) = (first_index - 1, term);
            let entry = Entry { index: first_index, term: term + 1, ..Entry::default() };
            from_stranger.entries.push(entry);
        }
        cluster.deliver_as(stranger, intact, Packet::Raft(Box::new(from_stranger)));
        cluster.run_millis(50);
        assert_eq!(cluster.term(intact), term, "{kind:?}");
    }
}

/// A frozen process keeps its connections. It counted as healthy, and the removal stopped all writes.
#[test]
fn a_healthy_member_is_not_removed_while_another_is_frozen() {
    let (mut cluster, leader, frozen) = cluster_with_a_write();
    let removal = MemberChange::Remove(cluster.id((leader + 2) % 3));
    cluster.pause(frozen);
    cluster.run_millis(1_500);
    assert_eq!(cluster.try_change(leader, &removal).err(), Some(ChangeError::Unhealthy));
    cluster.resume(frozen);
    cluster.converge();
    assert_eq!(cluster.try_change(leader, &removal).err(), None);
}
