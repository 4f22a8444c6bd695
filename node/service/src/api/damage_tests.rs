//! Tests that a member stops when a call that reads its whole state finds damage.

use etcd_api::etcdserverpb::HashKvRequest;
use node_cluster::Cluster;

use super::tests::{CALLED, answer, call};
use super::{ApiState, Credentials};
use crate::image::StateImage;

/// The beginning of each value.
const MARK: &str = "easily found";

/// Returns a cluster whose state is larger than its cache.
fn cluster_with_values() -> Cluster {
    let mut cluster = Cluster::new(43, 3);
    for key in 0..3 {
        cluster.put(0, &key.to_string(), &format!("{MARK}{}", " ".repeat(500_000)));
    }
    cluster.converge();
    cluster.await_flushes();
    // Afterwards the member has no rows in RAM.
    cluster.crash(CALLED);
    cluster.restart(CALLED);
    cluster.converge();
    cluster
}

async fn is_defragmented(api: ApiState) -> bool {
    api.defragment(async { Ok(api.rewrite_state()) }).await.is_ok()
}

fn check_that_damage_stops(succeeds: impl AsyncFnOnce(ApiState) -> bool + 'static) {
    let mut cluster = cluster_with_values();
    cluster.damage_state(CALLED, MARK);
    let mut request = call(&cluster, succeeds);
    assert_eq!(answer(&mut cluster, &mut request), Some(false));
    let why = cluster.await_failure(CALLED);
    assert!(why.contains("state.redb is damaged") && why.contains("member add"), "{why}");
}

/// Regression: only the client got the error.
#[test]
fn damage_that_a_defragmentation_finds_stops_the_member() {
    check_that_damage_stops(is_defragmented);
}

#[test]
fn damage_that_a_snapshot_finds_stops_the_member() {
    check_that_damage_stops(async |api| {
        let pinned = api.pin_state(&Credentials::default()).await.expect("there are no users");
        StateImage::new(&api.shared().state, pinned)
            .and_then(|image| image.write(&mut std::io::sink()))
            .inspect_err(|error| error.stop_if_unreadable(api.shared()))
            .is_ok()
    });
}

#[test]
fn damage_that_a_hash_finds_stops_the_member() {
    check_that_damage_stops(async |api| api.hash_kv(HashKvRequest { revision: 0 }).is_ok());
}

#[test]
fn a_member_goes_on_if_its_disk_has_no_room_for_a_defragmentation() {
    let mut cluster = cluster_with_values();
    cluster.await_flushes();
    for is_full in [true, false] {
        cluster.set_disk_full(CALLED, is_full);
        let mut request = call(&cluster, is_defragmented);
        assert_eq!(answer(&mut cluster, &mut request), Some(!is_full));
    }
    cluster.put(CALLED, "key", "value");
}
