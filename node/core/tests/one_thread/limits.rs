//! Large entries: the log in memory is limited by bytes, and a cluster that cannot commit says so.

use node_cluster::Cluster;
use node_protocol::Index;

#[test]
fn a_few_large_entries_start_a_compaction_of_the_log() {
    let mut cluster = Cluster::with_snapshot_count(1, 1, 1_000_000);
    let member = cluster.await_leader();
    let value = "v".repeat(1 << 20);
    for _ in 0..100 {
        cluster.put(member, "key", &value);
    }
    cluster.await_flushes();
    cluster.put(member, "key", "small");
    assert!(cluster.first_index(member) > Index(30), "{}", cluster.first_index(member));
}

#[test]
fn a_leader_whose_entries_do_not_arrive_is_stalled_until_they_do() {
    let mut cluster = Cluster::new(1, 3);
    let leader = cluster.await_leader();
    let is_stalled = |cluster: &Cluster| cluster.parts(leader).shared().status.is_stalled();
    cluster.max_entry_bytes = 1_000;
    cluster.put(leader, "key", "small");
    cluster.run_millis(6_000);
    assert!(!is_stalled(&cluster), "an idle cluster is healthy");

    let large = cluster.begin_put(leader, "key", &"v".repeat(2_000));
    cluster.run_millis(6_000);
    assert!(cluster.believes_it_leads(leader) && is_stalled(&cluster));

    cluster.max_entry_bytes = usize::MAX;
    cluster.await_put(large);
    cluster.run_millis(100);
    assert!(!is_stalled(&cluster));
}
