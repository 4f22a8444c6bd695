//! Metrics for monitoring, with etcd's names.
//!
//! Each thread updates typed fields directly, which costs one atomic addition and no lookup by
//! name. Values that the member already has (leader, indexes, sizes) are copied only when the
//! metrics are requested.
//!
//! Source of the names: etcd-io/etcd `server/etcdserver/metrics.go` and
//! `server/storage/wal/metrics.go`.

use std::sync::OnceLock;

use node_protocol::{ClusterId, MemberId};
use prometheus::{
    Gauge, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry, TextEncoder, core::Collector, exponential_buckets,
};
use tonic::Code;

use crate::version::{ETCD_CLUSTER_VERSION, ETCD_VERSION, OWN_VERSION};

/// All served gRPC methods, as path and kind, sorted by path.
pub const METHODS: [(&str, MethodKind); 51] = {
    use MethodKind::{BidiStream, ServerStream, Unary};
    [
        ("/etcdserverpb.Auth/AuthDisable", Unary),
        ("/etcdserverpb.Auth/AuthEnable", Unary),
        ("/etcdserverpb.Auth/AuthStatus", Unary),
        ("/etcdserverpb.Auth/Authenticate", Unary),
        ("/etcdserverpb.Auth/RoleAdd", Unary),
        ("/etcdserverpb.Auth/RoleDelete", Unary),
        ("/etcdserverpb.Auth/RoleGet", Unary),
        ("/etcdserverpb.Auth/RoleGrantPermission", Unary),
        ("/etcdserverpb.Auth/RoleList", Unary),
        ("/etcdserverpb.Auth/RoleRevokePermission", Unary),
        ("/etcdserverpb.Auth/UserAdd", Unary),
        ("/etcdserverpb.Auth/UserChangePassword", Unary),
        ("/etcdserverpb.Auth/UserDelete", Unary),
        ("/etcdserverpb.Auth/UserGet", Unary),
        ("/etcdserverpb.Auth/UserGrantRole", Unary),
        ("/etcdserverpb.Auth/UserList", Unary),
        ("/etcdserverpb.Auth/UserRevokeRole", Unary),
        ("/etcdserverpb.Cluster/MemberAdd", Unary),
        ("/etcdserverpb.Cluster/MemberList", Unary),
        ("/etcdserverpb.Cluster/MemberPromote", Unary),
        ("/etcdserverpb.Cluster/MemberRemove", Unary),
        ("/etcdserverpb.Cluster/MemberUpdate", Unary),
        ("/etcdserverpb.KV/Compact", Unary),
        ("/etcdserverpb.KV/DeleteRange", Unary),
        ("/etcdserverpb.KV/Put", Unary),
        ("/etcdserverpb.KV/Range", Unary),
        ("/etcdserverpb.KV/RangeStream", ServerStream),
        ("/etcdserverpb.KV/Txn", Unary),
        ("/etcdserverpb.Lease/LeaseGrant", Unary),
        ("/etcdserverpb.Lease/LeaseKeepAlive", BidiStream),
        ("/etcdserverpb.Lease/LeaseLeases", Unary),
        ("/etcdserverpb.Lease/LeaseRevoke", Unary),
        ("/etcdserverpb.Lease/LeaseTimeToLive", Unary),
        ("/etcdserverpb.Maintenance/Alarm", Unary),
        ("/etcdserverpb.Maintenance/Defragment", Unary),
        ("/etcdserverpb.Maintenance/Downgrade", Unary),
        ("/etcdserverpb.Maintenance/Hash", Unary),
        ("/etcdserverpb.Maintenance/HashKV", Unary),
        ("/etcdserverpb.Maintenance/MoveLeader", Unary),
        ("/etcdserverpb.Maintenance/Snapshot", ServerStream),
        ("/etcdserverpb.Maintenance/Status", Unary),
        ("/etcdserverpb.Watch/Watch", BidiStream),
        ("/grpc.health.v1.Health/Check", Unary),
        ("/grpc.health.v1.Health/Watch", ServerStream),
        ("/v3electionpb.Election/Campaign", Unary),
        ("/v3electionpb.Election/Leader", Unary),
        ("/v3electionpb.Election/Observe", ServerStream),
        ("/v3electionpb.Election/Proclaim", Unary),
        ("/v3electionpb.Election/Resign", Unary),
        ("/v3lockpb.Lock/Lock", Unary),
        ("/v3lockpb.Lock/Unlock", Unary),
    ]
};

/// Kind of a gRPC method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MethodKind {
    /// One request, one response.
    Unary,
    /// One request, a stream of responses.
    ServerStream,
    /// Streams of requests and responses.
    BidiStream,
}

impl MethodKind {
    fn label(self) -> &'static str {
        match self {
            Self::Unary => "unary",
            Self::ServerStream => "server_stream",
            Self::BidiStream => "bidi_stream",
        }
    }
}

/// Names of the gRPC status codes, by number.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// Position of a method in [`METHODS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Method(usize);

impl Method {
    /// Returns the method with this path.
    pub fn of(path: &str) -> Option<Self> {
        METHODS.binary_search_by(|(known, _)| (*known).cmp(path)).ok().map(Self)
    }

    /// Kind of the method.
    pub fn kind(self) -> MethodKind {
        METHODS[self.0].1
    }

    /// Name of its service.
    pub fn service(self) -> &'static str {
        self.labels()[1]
    }

    /// Whether a service with this name exists.
    pub fn has_service(name: &str) -> bool {
        (0..METHODS.len()).any(|number| Self(number).service() == name)
    }

    /// Whether a learner answers this method. For `Range` this applies only to serializable reads.
    pub fn learner_answers(self) -> bool {
        matches!(
            METHODS[self.0].0,
            "/etcdserverpb.KV/Range"
                | "/etcdserverpb.Maintenance/Status"
                | "/etcdserverpb.Maintenance/Snapshot"
        ) || self.service() == "grpc.health.v1.Health"
    }

    fn labels(self) -> [&'static str; 3] {
        let (path, kind) = METHODS[self.0];
        let (service, method) =
            path[1..].split_once('/').expect("every path has a service and a method");
        [kind.label(), service, method]
    }
}

/// Counters of one method, stored so that they are looked up only once.
struct MethodCounters {
    started: IntCounter,
    /// Completed calls, by status code. Each counter is created when a call ends with its code for
    /// the first time.
    handled: [OnceLock<IntCounter>; CODES.len()],
}

/// All metrics of one member.
pub struct Metrics {
    registry: Registry,
    member: MemberId,
    /// Bytes written to the log.
    pub wal_write_bytes: IntCounter,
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
    /// Batches of entries that took longer than 100 ms to apply. Not recorded yet.
    pub slow_applies: IntCounter,
    /// Heartbeats that were sent too late.
    pub heartbeat_send_failures: IntCounter,
    /// Expired leases.
    pub leases_expired: IntCounter,
    /// Bytes received from clients.
    pub client_received_bytes: IntCounter,
    /// Bytes sent to clients.
    pub client_sent_bytes: IntCounter,
    /// Defragmentations in progress.
    pub defragments: IntGauge,
    health_success: IntCounter,
    health_failures: IntCounter,
    peer_sent_bytes: IntCounterVec,
    peer_received_bytes: IntCounterVec,
    peer_sent_failures: IntCounterVec,
    peer_received_failures: IntCounterVec,
    peer_round_trip_seconds: HistogramVec,
    active_peers: IntGaugeVec,
    disconnected_peers: IntCounterVec,
    grpc_handled: IntCounterVec,
    methods: Vec<MethodCounters>,
    gauges: Gauges,
}

/// Metrics that are set only when they are requested.
struct Gauges {
    has_leader: IntGauge,
    is_leader: IntGauge,
    is_learner: IntGauge,
    leader_changes: IntGauge,
    proposals_committed: IntGauge,
    proposals_applied: IntGauge,
    proposals_pending: IntGauge,
    db_total_bytes: IntGauge,
    db_total_bytes_old_name: IntGauge,
    db_in_use_bytes: IntGauge,
    quota_bytes: IntGauge,
    current_revision: IntGauge,
    compact_revision: IntGauge,
    watch_streams: IntGauge,
    watchers: IntGauge,
    resident_bytes: IntGauge,
    cpu_seconds: Gauge,
}

/// Values of a member at the time of a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observed {
    /// Whether there is a leader.
    pub has_leader: bool,
    /// Whether this member is the leader.
    pub is_leader: bool,
    /// Whether this member is a learner.
    pub is_learner: bool,
    /// Number of leader changes seen.
    pub leader_changes: u64,
    /// Commit index.
    pub committed: u64,
    /// Applied index.
    pub applied: u64,
    /// Number of commands that wait for their result.
    pub pending: u64,
    /// Size of the state on disk, in bytes.
    pub state_bytes: u64,
    /// Part of this size that contains rows, in bytes.
    pub state_bytes_in_use: u64,
    /// Size of the state at which writes are refused, in bytes.
    pub quota_bytes: u64,
    /// Current revision.
    pub current_revision: i64,
    /// Revision of the last compaction.
    pub compact_revision: i64,
    /// Open watch streams.
    pub watch_streams: usize,
    /// Open watches.
    pub watchers: usize,
    /// Resident memory of the process, in bytes.
    pub resident_bytes: u64,
    /// Processor time of the process so far, in seconds.
    pub cpu_seconds: f64,
}

/// Creates metrics and adds them to a registry.
struct MetricFactory<'a>(&'a Registry);

impl MetricFactory<'_> {
    fn add<C: Collector + Clone + 'static>(&self, collector: Result<C, prometheus::Error>) -> C {
        let collector = collector.expect("all names and buckets are valid constants");
        self.0.register(Box::new(collector.clone())).expect("each name is registered once");
        collector
    }

    fn counter(&self, name: &str, help: &str) -> IntCounter {
        self.add(IntCounter::new(name, help))
    }

    fn counters(&self, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
        self.add(IntCounterVec::new(Opts::new(name, help), labels))
    }

    fn gauge(&self, name: &str, help: &str) -> IntGauge {
        self.add(IntGauge::new(name, help))
    }

    /// Registers a histogram of durations with `count` buckets. The first one is up to `first`
    /// seconds, and each next one is twice as large.
    fn seconds(&self, name: &str, help: &str, first: f64, count: usize) -> Histogram {
        let buckets = exponential_buckets(first, 2.0, count).expect("a positive first bucket");
        self.add(Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets)))
    }

    /// Registers a gauge that is always 1 and provides information in its labels.
    fn info(&self, name: &str, help: &str, labels: &[(&str, &str)]) {
        let (label_names, values): (Vec<&str>, Vec<&str>) = labels.iter().copied().unzip();
        let info = self.add(IntGaugeVec::new(Opts::new(name, help), &label_names));
        info.with_label_values(&values).set(1);
    }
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
            "etcd_server_version",
            "The etcd version whose behaviour this member reports.",
            &[("server_version", ETCD_VERSION)],
        );
        factory.info(
            "etcd_cluster_version",
            "The cluster version that belongs to this etcd version.",
            &[("cluster_version", ETCD_CLUSTER_VERSION)],
        );
        factory.info(
            "raftlab_build_info",
            "This program's own version.",
            &[("version", OWN_VERSION), ("cluster_id", &cluster.to_string())],
        );
        let grpc_started = factory.counters(
            "grpc_server_started_total",
            "RPCs started on the server.",
            &["grpc_type", "grpc_service", "grpc_method"],
        );
        let methods = (0..METHODS.len())
            .map(|number| MethodCounters {
                started: grpc_started.with_label_values(&Method(number).labels()),
                handled: Default::default(),
            })
            .collect();
        Self {
            member,
            wal_write_bytes: factory
                .counter("etcd_disk_wal_write_bytes_total", "Bytes written to the log."),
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
                "Seconds it took to build a snapshot.",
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
            slow_applies: factory.counter(
                "etcd_server_slow_apply_total",
                "Batches of entries that took longer than 100 ms to apply.",
            ),
            heartbeat_send_failures: factory.counter(
                "etcd_server_heartbeat_send_failures_total",
                "Heartbeats that could not be sent in time.",
            ),
            leases_expired: factory
                .counter("etcd_debugging_server_lease_expired_total", "Expired leases."),
            client_received_bytes: factory.counter(
                "etcd_network_client_grpc_received_bytes_total",
                "Bytes read from client connections.",
            ),
            client_sent_bytes: factory.counter(
                "etcd_network_client_grpc_sent_bytes_total",
                "Bytes written to client connections.",
            ),
            defragments: factory
                .gauge("etcd_disk_defrag_inflight", "Defragmentations in progress; 0 or 1."),
            health_success: factory
                .counter("etcd_server_health_success", "Successful health checks."),
            health_failures: factory
                .counter("etcd_server_health_failures", "Failed health checks."),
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
            active_peers: factory.add(IntGaugeVec::new(
                Opts::new("etcd_network_active_peers", "Whether a peer is connected. 1 is yes."),
                &["Local", "Remote"],
            )),
            disconnected_peers: factory.counters(
                "etcd_network_disconnected_peers_total",
                "Lost connections to a peer.",
                &["Local", "Remote"],
            ),
            peer_round_trip_seconds: {
                let buckets =
                    exponential_buckets(0.0001, 2.0, 16).expect("a positive first bucket");
                let name = "etcd_network_peer_round_trip_time_seconds";
                let help = "Seconds between a message to a peer and its answer.";
                let options = HistogramOpts::new(name, help).buckets(buckets);
                factory.add(HistogramVec::new(options, &["To"]))
            },
            grpc_handled: factory.counters(
                "grpc_server_handled_total",
                "RPCs completed on the server, successful or not.",
                &["grpc_type", "grpc_service", "grpc_method", "grpc_code"],
            ),
            methods,
            gauges: Gauges::new(&factory),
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

    /// Counts a call that begins.
    pub fn count_started(&self, method: Method) {
        self.methods[method.0].started.inc();
    }

    /// Counts a call that has ended with this code.
    pub fn count_handled(&self, method: Method, code: Code) {
        let number = usize::try_from(code as i32).unwrap_or_default();
        self.methods[method.0].handled[number]
            .get_or_init(|| {
                let [kind, service, name] = method.labels();
                self.grpc_handled.with_label_values(&[kind, service, name, CODES[number]])
            })
            .inc();
    }

    /// Counts a health check.
    pub fn count_health_check(&self, healthy: bool) {
        if healthy { &self.health_success } else { &self.health_failures }.inc();
    }

    /// Returns all metrics in the text format of Prometheus.
    pub fn render(&self, observed: &Observed) -> String {
        self.gauges.set(observed);
        let mut text = String::new();
        TextEncoder::new()
            .encode_utf8(&self.registry.gather(), &mut text)
            .expect("writing to a string cannot fail");
        text
    }
}

impl Gauges {
    fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            has_leader: factory
                .gauge("etcd_server_has_leader", "Whether there is a leader. 1 is yes, 0 is no."),
            is_leader: factory.gauge(
                "etcd_server_is_leader",
                "Whether this member is the leader. 1 is yes, 0 is no.",
            ),
            is_learner: factory
                .gauge("etcd_server_is_learner", "Whether this member is a learner. 1 is yes."),
            leader_changes: factory
                .gauge("etcd_server_leader_changes_seen_total", "Number of leader changes seen."),
            proposals_committed: factory
                .gauge("etcd_server_proposals_committed_total", "Entries committed."),
            proposals_applied: factory
                .gauge("etcd_server_proposals_applied_total", "Entries applied."),
            proposals_pending: factory
                .gauge("etcd_server_proposals_pending", "Commands waiting for their result."),
            db_total_bytes: factory
                .gauge("etcd_mvcc_db_total_size_in_bytes", "Bytes of the state on disk."),
            db_total_bytes_old_name: factory
                .gauge("etcd_debugging_mvcc_db_total_size_in_bytes", "Bytes of the state on disk."),
            db_in_use_bytes: factory.gauge(
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "Bytes of the state on disk that are in use.",
            ),
            quota_bytes: factory.gauge(
                "etcd_server_quota_backend_bytes",
                "Size of the state above which writes are refused.",
            ),
            current_revision: factory
                .gauge("etcd_debugging_mvcc_current_revision", "Revision of the key space."),
            compact_revision: factory
                .gauge("etcd_debugging_mvcc_compact_revision", "Last compacted revision."),
            watch_streams: factory
                .gauge("etcd_debugging_mvcc_watch_stream_total", "Watch streams that are open."),
            watchers: factory.gauge("etcd_debugging_mvcc_watcher_total", "Watches that are open."),
            resident_bytes: factory
                .gauge("process_resident_memory_bytes", "Resident memory of this process."),
            cpu_seconds: factory.add(Gauge::new(
                "process_cpu_seconds_total",
                "Processor time of this process, in seconds.",
            )),
        }
    }

    fn set(&self, observed: &Observed) {
        let Observed {
            has_leader,
            is_leader,
            is_learner,
            leader_changes,
            committed,
            applied,
            pending,
            state_bytes,
            state_bytes_in_use,
            quota_bytes,
            current_revision,
            compact_revision,
            watch_streams,
            watchers,
            resident_bytes,
            cpu_seconds,
        } = *observed;
        let as_i64 = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        self.has_leader.set(i64::from(has_leader));
        self.is_leader.set(i64::from(is_leader));
        self.is_learner.set(i64::from(is_learner));
        self.leader_changes.set(as_i64(leader_changes));
        self.proposals_committed.set(as_i64(committed));
        self.proposals_applied.set(as_i64(applied));
        self.proposals_pending.set(as_i64(pending));
        self.db_total_bytes.set(as_i64(state_bytes));
        self.db_total_bytes_old_name.set(as_i64(state_bytes));
        self.db_in_use_bytes.set(as_i64(state_bytes_in_use));
        self.quota_bytes.set(as_i64(quota_bytes));
        self.current_revision.set(current_revision);
        self.compact_revision.set(compact_revision);
        self.watch_streams.set(i64::try_from(watch_streams).unwrap_or(i64::MAX));
        self.watchers.set(i64::try_from(watchers).unwrap_or(i64::MAX));
        self.resident_bytes.set(as_i64(resident_bytes));
        self.cpu_seconds.set(cpu_seconds);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_is_found_by_its_path() {
        assert!(METHODS.is_sorted_by_key(|(path, _)| path));
        for (number, (path, kind)) in METHODS.into_iter().enumerate() {
            assert_eq!(Method::of(path), Some(Method(number)));
            assert_eq!(Method(number).kind(), kind);
        }
        assert_eq!(Method::of("/etcdserverpb.KV/Nope"), None);
    }

    #[test]
    fn metrics_have_the_same_names_as_in_etcd() {
        let metrics = Metrics::new(MemberId(0x8e9e), ClusterId(2));
        metrics.wal_fsync_seconds.observe(0.002);
        metrics.peer_sent_bytes(MemberId(0xab)).inc_by(7);
        let put = Method::of("/etcdserverpb.KV/Put").expect("is served");
        metrics.count_started(put);
        metrics.count_handled(put, Code::Ok);
        metrics.count_handled(put, Code::Unavailable);
        let text =
            metrics.render(&Observed { has_leader: true, applied: 9, ..Observed::default() });
        for line in [
            "etcd_server_has_leader 1",
            "etcd_server_is_leader 0",
            "etcd_server_proposals_applied_total 9",
            "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.002\"} 1",
            "etcd_network_peer_sent_bytes_total{To=\"ab\"} 7",
            "etcd_server_id{server_id=\"8e9e\"} 1",
            "grpc_server_started_total{grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
            "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
            "grpc_server_handled_total{grpc_code=\"Unavailable\",grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
        ] {
            assert!(text.lines().any(|seen| seen == line), "{line} is missing from\n{text}");
        }
        assert!(text.contains("process_resident_memory_bytes"));
    }
}
