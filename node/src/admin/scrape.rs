//! The text of `/metrics`.
//!
//! Values that the member already has, such as its leader, indexes and sizes, are not kept as
//! metrics. Each request copies them into a new registry.

use prometheus::{Registry, TextEncoder};

use super::process;
use node_core::metrics::MetricFactory;
use node_core::version::{ETCD_CLUSTER_VERSION, ETCD_VERSION};
use node_service::api::ApiState;

/// Returns all metrics in the text format of Prometheus.
pub(super) fn render(api: &ApiState) -> String {
    let current = Registry::new();
    let factory = MetricFactory(&current);
    add_versions(&factory);
    add_consensus(&factory, api);
    add_store(&factory, api);
    process::add_usage(&factory);
    let mut families = api.shared().metrics.registry().gather();
    families.extend(current.gather());
    families.sort_by(|a, b| a.name().cmp(b.name()));
    TextEncoder::new().encode_to_string(&families).expect("each family has a name and a series")
}

/// Adds a gauge with this value.
fn gauge(factory: &MetricFactory<'_>, name: &str, help: &str, value: impl TryInto<i64>) {
    factory.gauge(name, help).set(value.try_into().unwrap_or(i64::MAX));
}

fn add_versions(factory: &MetricFactory<'_>) {
    factory.info(
        "etcd_server_version",
        "The etcd version whose behaviour this member reports.",
        &[("server_version", ETCD_VERSION)],
    );
    // etcd leaves out the third number here.
    let (cluster_version, _) = ETCD_CLUSTER_VERSION.rsplit_once('.').expect("three numbers");
    factory.info(
        "etcd_cluster_version",
        "The cluster version that belongs to this etcd version.",
        &[("cluster_version", cluster_version)],
    );
}

fn add_consensus(factory: &MetricFactory<'_>, api: &ApiState) {
    let (shared, status) = (api.shared(), api.handle.status());
    let leader = status.leader();
    // No help begins with a number, because scripts search for `etcd_server_has_leader 1`.
    for (name, help, value) in [
        ("etcd_server_has_leader", "Whether there is a leader.", leader.is_some()),
        ("etcd_server_is_leader", "Whether this member leads.", leader == Some(shared.member)),
        ("etcd_server_is_learner", "Whether this member is a learner.", status.is_learner()),
        (
            "raftlab_is_healing",
            "Whether this member counts for no quorum yet.",
            status.is_healing(),
        ),
    ] {
        gauge(factory, name, help, value);
    }
    let pending = shared.pending.len() as u64;
    // In spite of their names, the two indexes are gauges in etcd too.
    for (name, help, value) in [
        ("etcd_server_proposals_committed_total", "Commit index.", status.commit().0),
        ("etcd_server_proposals_applied_total", "Applied index.", status.applied().0),
        ("etcd_server_proposals_pending", "Commands waiting for their result.", pending),
    ] {
        gauge(factory, name, help, value);
    }
    factory
        .counter("etcd_server_leader_changes_seen_total", "Number of leader changes seen.")
        .inc_by(status.leader_changes());
}

fn add_store(factory: &MetricFactory<'_>, api: &ApiState) {
    let status = api.handle.status();
    let (bytes, in_use) = (status.state_bytes(), status.state_bytes_in_use());
    for (name, help, value) in [
        ("etcd_mvcc_db_total_size_in_bytes", "Bytes of the state on disk.", bytes),
        ("etcd_debugging_mvcc_db_total_size_in_bytes", "Bytes of the state on disk.", bytes),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of the state in use.", in_use),
        ("etcd_server_quota_backend_bytes", "Maximum size of the state.", api.limits.quota_bytes),
    ] {
        gauge(factory, name, help, value);
    }
    let (revision, compacted, keys) = {
        let store = api.handle.store();
        (store.revision().0, store.compact_revision().0, store.key_count())
    };
    gauge(factory, "etcd_debugging_mvcc_current_revision", "Current revision.", revision);
    gauge(factory, "etcd_debugging_mvcc_compact_revision", "Last compacted revision.", compacted);
    let hub = &api.shared().hub;
    let ((streams, watches), slow) = (hub.counts(), hub.slow_watches());
    for (name, help, value) in [
        ("etcd_debugging_mvcc_keys_total", "Keys at the current revision.", keys),
        ("etcd_debugging_mvcc_watch_stream_total", "Watch streams that are open.", streams),
        ("etcd_debugging_mvcc_watcher_total", "Watches that are open.", watches),
        ("etcd_debugging_mvcc_slow_watcher_total", "Watches that are far behind.", slow),
    ] {
        gauge(factory, name, help, value);
    }
}
