//! Metrics of gRPC calls: their number, result and duration.
//!
//! All series exist from the start, with value zero, so that a rate includes the first error. A
//! call finds its counters by the position of its method, never by name.
//!
//! Source of the names: grpc-ecosystem/go-grpc-prometheus `server_metrics.go`, and etcd-io/etcd
//! `server/etcdserver/api/v3rpc/metrics.go`.

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use http::{HeaderMap, HeaderName};
use prometheus::{DEFAULT_BUCKETS, Histogram, IntCounter, IntCounterVec};
use tonic::Code;

use super::methods::{Method, MethodKind};
use super::timeout::{GRPC_TIMEOUT, read_timeout};
use node_core::metrics::{MetricFactory, Metrics};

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

/// The header in which etcd's Go client sends its version.
const CLIENT_VERSION: HeaderName = HeaderName::from_static("client-api-version");

/// Maximum number of client versions with their own series. Clients choose this label, so its
/// values must be limited.
const MAX_VERSIONS: usize = 32;

/// Maximum length of a client version with its own series, in bytes.
const MAX_VERSION_BYTES: usize = 32;

/// Metrics of the gRPC calls of one member.
pub struct CallMetrics {
    /// By the position of the method.
    methods: Vec<MethodMetrics>,
    requests: IntCounterVec,
    /// The client versions in the order of their first call.
    versions: [OnceLock<VersionCounters>; MAX_VERSIONS],
    /// Counters of all versions that are not in `versions`.
    other_versions: OnceLock<VersionCounters>,
    /// Size of the messages from clients, in bytes.
    pub(super) received_bytes: IntCounter,
    /// Size of the messages to clients, in bytes.
    pub(super) sent_bytes: IntCounter,
}

struct MethodMetrics {
    started: IntCounter,
    /// Ended calls, by status code.
    handled: [IntCounter; CODES.len()],
    /// `None` without `--metrics=extensive`.
    seconds: Option<Histogram>,
}

/// Calls of the clients with one version.
struct VersionCounters {
    version: String,
    unary: IntCounter,
    stream: IntCounter,
}

impl CallMetrics {
    /// Adds the series to `metrics`; with `extensive` also the histograms of the durations.
    ///
    /// # Panics
    /// If it is called twice with the same `metrics`.
    pub fn new(metrics: &Metrics, extensive: bool) -> Self {
        let factory = MetricFactory(metrics.registry());
        Self {
            methods: method_metrics(&factory, extensive),
            requests: factory.counters(
                "etcd_server_client_requests_total",
                "gRPC calls, by the version of the client.",
                &["type", "client_api_version"],
            ),
            versions: Default::default(),
            other_versions: OnceLock::new(),
            received_bytes: factory.counter(
                "etcd_network_client_grpc_received_bytes_total",
                "Bytes of the gRPC messages from clients.",
            ),
            sent_bytes: factory.counter(
                "etcd_network_client_grpc_sent_bytes_total",
                "Bytes of the gRPC messages to clients.",
            ),
        }
    }

    /// Returns the counters of the client that has sent these headers.
    fn version(&self, headers: &HeaderMap) -> &VersionCounters {
        let counters = |version: &str| VersionCounters {
            version: version.to_owned(),
            unary: self.requests.with_label_values(&["unary", version]),
            stream: self.requests.with_label_values(&["stream", version]),
        };
        let version = headers.get(CLIENT_VERSION).map_or(Ok("unknown"), |value| value.to_str());
        let version = version.ok().filter(|version| version.len() <= MAX_VERSION_BYTES);
        let own = version.and_then(|version| {
            let mut slots = self.versions.iter().map(|slot| slot.get_or_init(|| counters(version)));
            slots.find(|known| known.version == version)
        });
        own.unwrap_or_else(|| self.other_versions.get_or_init(|| counters("other")))
    }
}

fn method_metrics(factory: &MetricFactory<'_>, extensive: bool) -> Vec<MethodMetrics> {
    let labels = ["grpc_type", "grpc_service", "grpc_method", "grpc_code"];
    let started =
        factory.counters("grpc_server_started_total", "Calls that have begun.", &labels[..3]);
    let handled = factory.counters("grpc_server_handled_total", "Calls that have ended.", &labels);
    let seconds = extensive.then(|| {
        let (name, help) = ("grpc_server_handling_seconds", "Seconds a call took.");
        factory.histograms(name, help, &labels[..3], DEFAULT_BUCKETS.to_vec())
    });
    let of_method = |method: Method| {
        let labels @ [kind, service, name] = method.labels();
        MethodMetrics {
            started: started.with_label_values(&labels),
            handled: CODES.map(|code| handled.with_label_values(&[kind, service, name, code])),
            seconds: seconds.as_ref().map(|seconds| seconds.with_label_values(&labels)),
        }
    };
    Method::all().map(of_method).collect()
}

/// A started call. It is counted as ended when it is dropped.
pub struct CallGuard {
    pub(super) metrics: Arc<CallMetrics>,
    pub(super) method: Method,
    started_at: Instant,
    /// The client's time limit.
    timeout: Option<Duration>,
    /// `None` while the call has no result.
    code: Option<Code>,
}

impl CallGuard {
    /// Counts a call that begins.
    pub(super) fn start(metrics: &Arc<CallMetrics>, method: Method, headers: &HeaderMap) -> Self {
        metrics.methods[method.position()].started.inc();
        let client = metrics.version(headers);
        if method.kind() == MethodKind::Unary { &client.unary } else { &client.stream }.inc();
        let timeout = headers.get(GRPC_TIMEOUT).and_then(|text| read_timeout(text.to_str().ok()?));
        Self { metrics: metrics.clone(), method, started_at: Instant::now(), timeout, code: None }
    }

    /// Counts the end of the call with this result.
    pub(super) fn finish(mut self, code: Code) {
        self.code = Some(code);
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        let code =
            self.code.unwrap_or_else(|| abandoned_code(self.started_at.elapsed(), self.timeout));
        let method = &self.metrics.methods[self.method.position()];
        method.handled[code as usize].inc();
        if let Some(seconds) = &method.seconds {
            seconds.observe(self.started_at.elapsed().as_secs_f64());
        }
    }
}

/// Returns the result of a call that the client has ended. Alerts count a timeout as a failure, but
/// not a cancellation. The client's timer starts earlier than the call here, so nine tenths of the
/// time are enough.
fn abandoned_code(waited: Duration, timeout: Option<Duration>) -> Code {
    match timeout {
        Some(timeout) if waited >= timeout - timeout / 10 => Code::DeadlineExceeded,
        Some(_) | None => Code::Cancelled,
    }
}

#[cfg(test)]
mod tests {
    use node_protocol::{ClusterId, MemberId};

    use super::*;

    #[test]
    fn an_abandoned_call_has_timed_out_only_near_its_deadline() {
        for (waited, timeout, code) in [
            (9_000, None, Code::Cancelled),
            (899, Some(1_000), Code::Cancelled),
            (900, Some(1_000), Code::DeadlineExceeded),
        ] {
            let timeout = timeout.map(Duration::from_millis);
            assert_eq!(abandoned_code(Duration::from_millis(waited), timeout), code);
        }
    }

    #[test]
    fn clients_can_add_only_a_limited_number_of_versions() {
        let calls = CallMetrics::new(&Metrics::new(MemberId(1), ClusterId(1)), false);
        let label = |version: &[u8]| {
            let value = version.try_into().expect("a header value");
            calls.version(&HeaderMap::from_iter([(CLIENT_VERSION, value)])).version.clone()
        };
        assert_eq!(label(b"\xff"), "other");
        assert_eq!(label(&[b'3'; MAX_VERSION_BYTES + 1]), "other");
        for version in (0..MAX_VERSIONS).map(|minor| format!("3.{minor}")) {
            assert_eq!(label(version.as_bytes()), version);
        }
        assert_eq!(label(b"4.0"), "other");
        assert_eq!(label(b"3.5"), "3.5");
    }
}
