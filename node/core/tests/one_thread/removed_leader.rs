//! A leader that has applied its own removal confirms nothing, because the only remaining voter can
//! elect itself and commit without it.

use node_cluster::Cluster;
use node_core::packet::Packet;
use raft::eraftpb::{Entry, Message, MessageType};

const LEASE: i64 = 5;

/// Returns a cluster that had two members, its only voter, and the removed member, which leads.
fn led_by_removed_member() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::new(31, 2);
    let voter = cluster.await_leader();
    let removed = 1 - voter;
    cluster.put(voter, "k", "old");
    cluster.grant(voter, LEASE, 60);
    cluster.converge();
    // The removal reaches the other log, but its acknowledgement is lost.
    cluster.pause(removed);
    let removal = cluster.begin_remove(voter, removed);
    cluster.run_millis(10);
    cluster.isolate(removed);
    cluster.resume(removed);
    cluster.run_until(5_000, |cluster| !cluster.believes_it_leads(voter));
    cluster.heal();
    cluster.campaign(removed);
    cluster.run_until(500, |cluster| (0..2).all(|member| cluster.voter_count(member) == 1));
    cluster.drop_request(removal);
    assert!(cluster.believes_it_leads(removed) && cluster.voter_count(removed) == 1);
    (cluster, voter, removed)
}

#[test]
fn it_answers_no_read_and_no_lease_request_after_a_newer_write() {
    let (mut cluster, voter, removed) = led_by_removed_member();
    cluster.pause(removed);
    cluster.isolate(removed);
    cluster.put(voter, "k", "new");
    cluster.resume(removed);
    let mut read = cluster.begin_read_barrier(removed);
    let mut time_to_live = cluster.begin_time_to_live(removed, LEASE);
    cluster.run_millis(100);
    assert!(cluster.believes_it_leads(removed));
    assert_eq!(cluster.get(removed, "k").0, "old");
    assert!(!cluster.has_answer(&mut read));
    assert!(!cluster.has_answer(&mut time_to_live));
}

/// A learner that still follows the removed leader would get a stale index.
#[test]
fn it_does_not_answer_the_read_request_of_a_peer() {
    let trace = |has_request: bool| {
        let (mut cluster, voter, removed) = led_by_removed_member();
        let mut request = Message::default();
        request.set_msg_type(MessageType::MsgReadIndex);
        (request.from, request.to) = (cluster.id(voter).0, cluster.id(removed).0);
        request.entries.push(Entry::default());
        if has_request {
            cluster.deliver_as(voter, removed, Packet::Raft(Box::new(request)));
        }
        cluster.run_millis(100);
        cluster.trace_hash()
    };
    assert_eq!(trace(true), trace(false), "the request causes no message");
}
