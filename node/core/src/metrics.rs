//! Metrics for monitoring, with etcd's names.
//!
//! Each thread updates typed fields directly, which costs one atomic addition and no lookup by
//! name. Only the metrics that the simulation runs too are defined here. The program `raft-node`
//! adds those of gRPC and of the process, and the values that the member already has (leader,
//! indexes, sizes).
//!
//! Source of the names: etcd-io/etcd `server/etcdserver/metrics.go`,
//! `server/etcdserver/api/rafthttp/metrics.go` and `server/storage/{wal,backend,mvcc}/metrics.go`.

mod factory;
mod operations;

use node_protocol::{ClusterId, MemberId};
use prometheus::{
    Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry,
};

pub use factory::{MetricFactory, doubling_buckets};
pub(crate) use operations::ApplyDurations;
pub use operations::OperationMetrics;

use crate::version::OWN_VERSION;

/// Metrics of one member.
pub struct Metrics {
    registry: Registry,
    member: MemberId,
    /// Bytes written to the log. It only rises, but is a gauge in etcd too.
    pub wal_write_bytes: IntGauge,
    /// Duration of each fsync of the log, in seconds.
    pub wal_fsync_seconds: Histogram,
    /// Duration of each commit of the state, in seconds.
    pub backend_commit_seconds: Histogram,
    /// Duration of reading the whole state for a snapshot, in seconds.
    pub snapshot_seconds: Histogram,
    /// Proposals without a response in time, or refused before they were replicated.
    pub proposals_failed: IntCounter,
    /// Failed linearizable reads.
    pub read_indexes_failed: IntCounter,
    /// Linearizable reads that waited long for the leader.
    pub slow_read_indexes: IntCounter,
    /// Executed commands and reads.
    pub operations: OperationMetrics,
    /// Heartbeats that were sent too late.
    pub heartbeat_send_failures: IntCounter,
    /// Expired leases.
    pub leases_expired: IntCounter,
    /// Events sent to watches.
    pub sent_events: IntCounter,
    /// Events that are read from the store but not sent yet.
    pub pending_events: IntGauge,
    /// Duration of each defragmentation, in seconds.
    pub defragment_seconds: Histogram,
    /// Defragmentations in progress.
    pub defragments: IntGauge,
    peer_sent_bytes: IntCounterVec,
    peer_received_bytes: IntCounterVec,
    peer_sent_failures: IntCounterVec,
    peer_received_failures: IntCounterVec,
    peer_round_trip_seconds: HistogramVec,
    active_peers: IntGaugeVec,
    disconnected_peers: IntCounterVec,
}

impl Metrics {
    /// Creates the metrics of a member, all with value zero.
    pub fn new(member: MemberId, cluster: ClusterId) -> Self {
        let registry = Registry::new();
        let factory = MetricFactory(&registry);
        factory.info(
            "etcd_server_id",
            "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
            &[("server_id", &member.to_string())],
        );
        factory.info(
            "raftlab_build_info",
            "This program's own version.",
            &[("version", OWN_VERSION), ("cluster_id", &cluster.to_string())],
        );
        Self {
            member,
            wal_write_bytes: factory
                .gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the log."),
            wal_fsync_seconds: factory.seconds(
                "etcd_disk_wal_fsync_duration_seconds",
                "Seconds an fsync of the log took.",
                0.001,
                14,
            ),
            backend_commit_seconds: factory.seconds(
                "etcd_disk_backend_commit_duration_seconds",
                "Seconds a commit of the state took.",
                0.001,
                14,
            ),
            snapshot_seconds: factory.seconds(
                "etcd_disk_backend_snapshot_duration_seconds",
                "Seconds it took to read and send a snapshot.",
                0.01,
                17,
            ),
            proposals_failed: factory.counter(
                "etcd_server_proposals_failed_total",
                "Proposals without a response in time, or refused before they were replicated.",
            ),
            read_indexes_failed: factory.counter(
                "etcd_server_read_indexes_failed_total",
                "Linearizable reads that failed.",
            ),
            slow_read_indexes: factory.counter(
                "etcd_server_slow_read_indexes_total",
                "Linearizable reads that waited longer than 500 ms for the leader.",
            ),
            operations: OperationMetrics::new(&factory),
            heartbeat_send_failures: factory.counter(
                "etcd_server_heartbeat_send_failures_total",
                "Heartbeats that could not be sent in time.",
            ),
            leases_expired: factory
                .counter("etcd_debugging_server_lease_expired_total", "Expired leases."),
            sent_events: factory
                .counter("etcd_debugging_mvcc_events_total", "Events sent to watches."),
            pending_events: factory.gauge(
                "etcd_debugging_mvcc_pending_events_total",
                "Events that are read for a watch but not sent yet.",
            ),
            defragment_seconds: factory.seconds(
                "etcd_disk_backend_defrag_duration_seconds",
                "Seconds a defragmentation took.",
                0.1,
                13,
            ),
            defragments: factory
                .gauge("etcd_disk_defrag_inflight", "Defragmentations in progress; 0 or 1."),
            peer_sent_bytes: factory.counters(
                "etcd_network_peer_sent_bytes_total",
                "Bytes sent to a peer.",
                &["To"],
            ),
            peer_received_bytes: factory.counters(
                "etcd_network_peer_received_bytes_total",
                "Bytes received from a peer.",
                &["From"],
            ),
            peer_sent_failures: factory.counters(
                "etcd_network_peer_sent_failures_total",
                "Messages to a peer that could not be sent.",
                &["To"],
            ),
            peer_received_failures: factory.counters(
                "etcd_network_peer_received_failures_total",
                "Connections from a peer that ended with an error.",
                &["From"],
            ),
            active_peers: factory.gauges(
                "etcd_network_active_peers",
                "Whether a peer is connected. 1 is yes, 0 is no.",
                &["Local", "Remote"],
            ),
            disconnected_peers: factory.counters(
                "etcd_network_disconnected_peers_total",
                "Lost connections to a peer.",
                &["Local", "Remote"],
            ),
            peer_round_trip_seconds: factory.histograms(
                "etcd_network_peer_round_trip_time_seconds",
                "Seconds between a message to a peer and its answer.",
                &["To"],
                doubling_buckets(0.0001, 16),
            ),
            registry,
        }
    }

    /// Counter of bytes sent to a peer. The caller should store the counter, because each call of
    /// this function looks it up by name.
    pub fn peer_sent_bytes(&self, to: MemberId) -> IntCounter {
        self.peer_sent_bytes.with_label_values(&[to.to_string()])
    }

    /// Counter of bytes received from a peer. The caller should store it.
    pub fn peer_received_bytes(&self, from: MemberId) -> IntCounter {
        self.peer_received_bytes.with_label_values(&[from.to_string()])
    }

    /// Counter of messages to a peer that could not be sent. The caller should store it.
    pub fn peer_sent_failures(&self, to: MemberId) -> IntCounter {
        self.peer_sent_failures.with_label_values(&[to.to_string()])
    }

    /// Counter of connections from a peer that ended with an error.
    pub fn peer_received_failures(&self, from: MemberId) -> IntCounter {
        self.peer_received_failures.with_label_values(&[from.to_string()])
    }

    /// Gauge that is 1 while this member is connected to a peer, and else 0.
    pub fn active_peer(&self, peer: MemberId) -> IntGauge {
        self.active_peers.with_label_values(&[self.member.to_string(), peer.to_string()])
    }

    /// Counter of lost connections to a peer.
    pub fn peer_disconnects(&self, peer: MemberId) -> IntCounter {
        self.disconnected_peers.with_label_values(&[self.member.to_string(), peer.to_string()])
    }

    /// Round-trip times to a peer, in seconds. The caller should store the histogram.
    pub fn peer_round_trip_seconds(&self, to: MemberId) -> Histogram {
        self.peer_round_trip_seconds.with_label_values(&[to.to_string()])
    }

    /// The registry with all metrics. Other parts of the program add their own to it.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }
}
