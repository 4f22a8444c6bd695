//! The leader keeps its log for a follower that catches up from a snapshot, but not for ever.

use node_cluster::Cluster;

/// Writes enough for several compactions of the log.
fn write_many(cluster: &mut Cluster, leader: usize) {
    for n in 0..40 {
        cluster.put(leader, "key", &n.to_string());
    }
    cluster.await_flushes();
}

/// Returns a cluster, its leader, and a follower whose snapshot has just arrived after a long
/// transfer.
fn after_a_slow_snapshot() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::with_snapshot_count(24, 3, 5);
    let leader = cluster.await_leader();
    let follower = (leader + 1) % 3;
    cluster.crash(follower);
    write_many(&mut cluster, leader);
    cluster.restart(follower);
    cluster.begin_slow_snapshot(leader);
    write_many(&mut cluster, leader);
    cluster.finish_slow_snapshot(leader, follower);
    (cluster, leader, follower)
}

/// Whether the member's log is as short as `--snapshot-count` and the catch-up entries allow.
fn has_short_log(cluster: &Cluster, member: usize) -> bool {
    cluster.last_index(member).0 - cluster.first_index(member).0 <= 10
}

#[test]
fn one_snapshot_is_enough_although_transfer_and_installation_are_slow() {
    let (mut cluster, leader, follower) = after_a_slow_snapshot();
    cluster.pause(follower);
    write_many(&mut cluster, leader);
    cluster.resume(follower);
    cluster.converge();
    assert_eq!(cluster.snapshots_installed(), 1);
    assert_eq!(cluster.distinct_states(), 1);
    assert!(has_short_log(&cluster, leader), "the log is compacted again");
}

#[test]
fn a_follower_that_dies_after_its_snapshot_keeps_the_log_only_for_a_time() {
    let (mut cluster, leader, follower) = after_a_slow_snapshot();
    cluster.crash(follower);
    write_many(&mut cluster, leader);
    assert!(!has_short_log(&cluster, leader), "the follower may still be installing");
    cluster.run_until(40_000, |cluster| has_short_log(cluster, leader));
    assert!(has_short_log(&cluster, leader));
    cluster.restart(follower);
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1);
}
