//! The flags and feature gates of etcd 3.4 to 3.7 that are not in `flags.rs`, and their treatment.
//!
//! A flag is one of these:
//!
//! - another name of a served flag;
//! - without effect: it tunes a part of etcd that does not exist here;
//! - missing: its feature does not exist, and a caller notices that at once. It gives a warning;
//! - refused: without its feature the member would be less safe, or form another cluster.
//!
//! Each of them is accepted without a word if its value turns it off.
//!
//! Source: etcd-io/etcd `server/embed/config.go`, `server/features/etcd_gate.go`.

/// Treatment of a flag that is not served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// Accepted with a warning.
    NoEffect,
    /// Accepted without a warning: only a refused flag would use it.
    Unused,
    /// Accepted with this warning.
    Missing(&'static str),
    /// Refused, with this alternative.
    Refused(&'static str),
}

/// Other names of served flags, each with its name in `flags.rs`.
const OTHER_NAMES: [(&str, &str); 6] = [
    ("compact-hash-check-time", "experimental-compact-hash-check-time"),
    ("corrupt-check-time", "experimental-corrupt-check-time"),
    ("experimental-max-learners", "max-learners"),
    ("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification"),
    ("snapshot-catchup-entries", "experimental-snapshot-catchup-entries"),
    ("watch-progress-notify-interval", "experimental-watch-progress-notify-interval"),
];

/// Feature gates of etcd 3.6 and 3.7 that were flags in 3.5.
const GATES_WITH_FLAG: [(&str, &str); 6] = [
    ("CompactHashCheck", "experimental-compact-hash-check-enabled"),
    ("InitialCorruptCheck", "experimental-initial-corrupt-check"),
    ("LeaseCheckpoint", "experimental-enable-lease-checkpoint"),
    ("LeaseCheckpointPersist", "experimental-enable-lease-checkpoint-persist"),
    ("StopGRPCServiceOnDefrag", "experimental-stop-grpc-service-on-defrag"),
    ("TxnModeWriteWithSharedBuffer", "experimental-txn-mode-write-with-shared-buffer"),
];

/// Flags without effect, separated by spaces.
const NO_EFFECT: &str = "\
    backend-batch-interval backend-batch-limit cluster-active-size cluster-remove-delay \
    cluster-sync-interval config debug experimental-stop-grpc-service-on-defrag \
    experimental-txn-mode-write-with-shared-buffer force log-package-levels max-result-buffer \
    max-retry-attempts max-snapshots max-wals peer-election-timeout peer-heartbeat-interval \
    raft-read-timeout raft-write-timeout retry-interval snapshot socket-reuse-address \
    socket-reuse-port test.coverprofile test.outputdir v v2-deprecation vv";

/// Flags without effect that exist with and without the prefix `experimental-`.
const NO_EFFECT_WITH_TWO_NAMES: &str = "\
    backend-bbolt-freelist-type bootstrap-defrag-threshold-megabytes compaction-batch-limit \
    compaction-sleep-interval downgrade-check-time memory-mlock warning-apply-duration \
    warning-unary-request-duration";

/// Options of discovery, of the v2 proxy and of tracing. Those of tracing also exist with the
/// prefix `experimental-`.
const UNUSED: &str = "\
    discovery-cacert discovery-cert discovery-dial-timeout discovery-fallback \
    discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time \
    discovery-keepalive-timeout discovery-key discovery-password discovery-proxy \
    discovery-request-timeout discovery-srv-name discovery-user distributed-tracing-address \
    distributed-tracing-instance-id distributed-tracing-sampling-rate \
    distributed-tracing-service-name proxy-dial-timeout proxy-failure-wait proxy-read-timeout \
    proxy-refresh-interval proxy-write-timeout";

const STATIC_LIST: &str = "give every member the same static list, \
                           --initial-cluster m1=http://HOST:2380,m2=http://HOST:2380,... and \
                           --initial-cluster-state new";

const NO_CHECKPOINTS: &str =
    "turn it off; every lease then gets its full time to live again when the leader changes";

/// Returns the name under which `flags.rs` would have this flag.
pub(super) fn main_name(name: &str) -> &str {
    OTHER_NAMES.iter().find(|(other, _)| *other == name).map_or(name, |(_, main)| main)
}

/// Returns the flag that has the effect of a feature gate, if there is one.
pub(super) fn flag_of_gate(gate: &str) -> Option<&'static str> {
    GATES_WITH_FLAG.iter().find(|(name, _)| *name == gate).map(|(_, flag)| *flag)
}

/// Returns the treatment of a feature gate that has no flag; `None` if etcd does not have it.
pub(super) fn treatment_of_gate(gate: &str) -> Option<Treatment> {
    Some(match gate {
        "AllBeta" | "FastLeaseKeepAlive" | "PriorityRequest" => Treatment::NoEffect,
        "SetMemberLocalAddr" => {
            Treatment::Missing("the system chooses the address from which peers are called")
        }
        "AllAlpha" => Treatment::Refused("it includes LeaseCheckpoint; name each gate instead"),
        _ => return None,
    })
}

/// Returns the treatment of a flag that is not served; `None` if etcd does not have it.
pub(super) fn treatment(name: &str) -> Option<Treatment> {
    let is_in = |list: &str, name: &str| list.split(' ').any(|entry| entry == name);
    let short_name = name.strip_prefix("experimental-").unwrap_or(name);
    Some(match name {
        "discovery" | "discovery-endpoints" | "discovery-srv" | "discovery-token" => {
            Treatment::Refused(STATIC_LIST)
        }
        "experimental-enable-lease-checkpoint" | "experimental-enable-lease-checkpoint-persist" => {
            Treatment::Refused(NO_CHECKPOINTS)
        }
        "proxy" => Treatment::Refused("there is no v2 proxy; give clients the members' URLs"),
        "enable-distributed-tracing" => Treatment::Refused("no traces are sent; turn it off"),
        "experimental-enable-distributed-tracing" => Treatment::Missing("no traces are sent"),
        "enable-v2" | "experimental-enable-v2v3" => {
            Treatment::Missing("the v2 API is not served, so clients must use v3")
        }
        "enable-pprof" => Treatment::Missing("/debug/pprof is not served"),
        "unsafe-no-fsync" => Treatment::Missing("every write is synced"),
        _ if is_in(NO_EFFECT, name) || is_in(NO_EFFECT_WITH_TWO_NAMES, short_name) => {
            Treatment::NoEffect
        }
        _ if is_in(UNUSED, short_name) => Treatment::Unused,
        _ => return None,
    })
}
