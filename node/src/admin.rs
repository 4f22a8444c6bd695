//! HTTP pages for operators and monitoring, and the telemetry websocket.
//!
//! | path | where | what |
//! |---|---|---|
//! | `/health` | client and metrics URLs | whether the member can serve requests (`?serializable=true`: only serializable reads) |
//! | `/livez`, `/readyz` | client and metrics URLs | several checks, for supervisors: `ok` or the failed checks; `/readyz/CHECK` runs one check |
//! | `/version` | client and metrics URLs | the etcd version reported to clients |
//! | `/metrics` | client and metrics URLs | Prometheus text |
//! | `/telemetry` | telemetry URLs, loopback | websocket of [`TelemetryFrame`]s |
//!
//! Only GET is supported, and no request changes anything. The response bodies are the same as in
//! etcd, because load balancers and supervisors compare them.
//!
//! The telemetry websocket has no authentication. It names keys and users only while clients need
//! neither a user nor a certificate. It is served only on loopback addresses, only if the `Host` header is exactly its own address, and never to a
//! browser, because a page of any website could connect to it. Browsers always send an `Origin`
//! header, so requests with this header are rejected.
//!
//! Source: etcd-io/etcd `server/etcdserver/api/etcdhttp/{health,version}.go`.

mod process;
mod scrape;

use std::{collections::BTreeSet, fmt::Write, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{
        Path as UrlPath, Query, State,
        ws::{Message, WebSocket, WebSocketUpgrade},
    },
    response::{IntoResponse, Response},
    routing::get,
};
use bytes::Bytes;
use etcd_api::etcdserverpb::{AlarmMember, AlarmType, RangeRequest};
use http::{
    HeaderMap, StatusCode,
    header::{CONTENT_TYPE, HOST, ORIGIN, X_CONTENT_TYPE_OPTIONS},
};
use node_protocol::{TelemetryFrame, TraceEvent};
use prometheus::IntCounter;
use tokio::time::{sleep, timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::telemetry_reader::Reader;
use node_core::handle::Refusal;
use node_core::kv::Store;
use node_core::metrics::MetricFactory;
use node_core::telemetry::Telemetry;
use node_core::version::{ETCD_CLUSTER_VERSION, ETCD_VERSION};
use node_service::api::{ApiState, ClientError};

/// Time limit for sending the last frames to a telemetry client when the member stops.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Returns the pages of the client and metrics URLs.
///
/// # Panics
/// If it is called twice for one member.
pub fn pages(api: Arc<ApiState>) -> Router {
    let factory = MetricFactory(api.shared().metrics.registry());
    let checks = HealthChecks {
        api: api.clone(),
        successes: factory.counter("etcd_server_health_success", "Successful health checks."),
        failures: factory.counter("etcd_server_health_failures", "Failed health checks."),
    };
    Router::new()
        .route("/health", get(health).with_state(checks))
        .route("/livez", get(livez))
        .route("/livez/{check}", get(livez_one))
        .route("/readyz", get(readyz))
        .route("/readyz/{check}", get(readyz_one))
        .route("/version", get(version))
        .route("/metrics", get(metrics))
        .with_state(api)
}

/// State of the page `/health`.
#[derive(Clone)]
struct HealthChecks {
    api: Arc<ApiState>,
    successes: IntCounter,
    failures: IntCounter,
}

/// Why a member is not healthy. The texts are those of etcd.
#[derive(Debug, thiserror::Error)]
enum HealthError {
    #[error("RAFT NO LEADER")]
    NoLeader,
    /// etcd has no such check.
    #[error("RAFT NO COMMIT")]
    Stalled,
    /// etcd has no such state.
    #[error("RAFT HEALING")]
    Healing,
    #[error("RANGE ERROR:{0}")]
    Range(&'static str),
    /// `/health`: an alarm is active.
    #[error("ALARM {0}")]
    Alarm(&'static str),
    /// `/readyz`: an alarm is active.
    #[error("alarm activated: {0}")]
    AlarmActivated(&'static str),
    #[error("member is a learner")]
    Learner,
}

/// Reads one key as a client would, and with the same time limit: 5 s plus two election timeouts,
/// as in etcd.
async fn try_read(api: &ApiState, serializable: bool) -> Result<(), HealthError> {
    if !serializable {
        if api.handle.status().is_healing() {
            return Err(HealthError::Healing);
        }
        if api.handle.status().is_stalled() {
            return Err(HealthError::Stalled);
        }
        api.read_barrier().await.map_err(|error| match error {
            ClientError::Refused(Refusal::TimedOut) => {
                HealthError::Range("context deadline exceeded")
            }
            error => HealthError::Range(error.client_error().1),
        })?;
    }
    let request = RangeRequest { key: Bytes::from_static(b"\0"), ..RangeRequest::default() };
    api.read(|store: &Store| store.range(&request))
        .map(|_| ())
        .map_err(|error| HealthError::Range(error.client_error().1))
}

/// Returns an error for the first active alarm that the query does not exclude.
fn check_alarms(api: &ApiState, query: &[(String, String)]) -> Result<(), HealthError> {
    let excluded = |kind: AlarmType| has_parameter(query, "exclude", kind.as_str_name());
    let active: Vec<_> = api.handle.store().alarms().map(|active| active.alarm()).collect();
    match active.into_iter().find(|kind| !excluded(*kind)) {
        None => Ok(()),
        Some(AlarmType::None) => Err(HealthError::Alarm("UNKNOWN")),
        Some(kind) => Err(HealthError::Alarm(kind.as_str_name())),
    }
}

/// Whether the query has the parameter `name` with this value.
fn has_parameter(query: &[(String, String)], name: &str, value: &str) -> bool {
    query.iter().any(|(n, v)| n == name && v == value)
}

/// The health page. With `?serializable=true`, a local read is enough, and no leader is needed.
/// With `?exclude=NOSPACE`, the alarm `NOSPACE` is ignored.
async fn health(State(checks): State<HealthChecks>, Query(query): QueryParameters) -> Response {
    let HealthChecks { api, successes, failures } = checks;
    let serializable = has_parameter(&query, "serializable", "true");
    let status = api.handle.status();
    let result = match check_alarms(&api, &query) {
        Err(error) => Err(error),
        Ok(()) if !serializable && status.is_healing() => Err(HealthError::Healing),
        Ok(()) if !serializable && status.leader().is_none() => Err(HealthError::NoLeader),
        Ok(()) => try_read(&api, serializable).await,
    };
    if result.is_ok() { successes } else { failures }.inc();
    let (code, body) = match result {
        Ok(()) => (StatusCode::OK, r#"{"health":"true","reason":""}"#.to_owned()),
        Err(error) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("{{\"health\":\"false\",\"reason\":\"{error}\"}}\n"),
        ),
    };
    (code, [(CONTENT_TYPE, "application/json")], body).into_response()
}

/// Checks of `/livez`.
const LIVEZ_CHECKS: &[&str] = &["serializable_read"];

/// Checks of `/readyz`.
const READYZ_CHECKS: &[&str] =
    &["data_corruption", "serializable_read", "linearizable_read", "non_learner"];

/// Runs one of the checks in [`LIVEZ_CHECKS`] and [`READYZ_CHECKS`].
async fn check(api: &ApiState, name: &str) -> Result<(), HealthError> {
    match name {
        "serializable_read" => try_read(api, true).await,
        "linearizable_read" => try_read(api, false).await,
        "non_learner" if api.handle.status().is_learner() => Err(HealthError::Learner),
        "data_corruption" if api.handle.store().alarms().any(|active| is_corrupt(&active)) => {
            Err(HealthError::AlarmActivated("CORRUPT"))
        }
        // The check `non_learner` or `data_corruption` has found no problem.
        _ => Ok(()),
    }
}

fn is_corrupt(active: &AlarmMember) -> bool {
    active.alarm() == AlarmType::Corrupt
}

/// Runs all `checks` except those excluded with `?exclude=`. With `?verbose`, the response lists
/// the checks even if all succeed.
async fn run_checks(api: &ApiState, checks: &[&str], query: &[(String, String)]) -> Response {
    let mut list = String::new();
    let mut healthy = true;
    for name in checks.iter().filter(|name| !has_parameter(query, "exclude", name)) {
        match check(api, name).await {
            Ok(()) => writeln!(list, "[+]{name} ok"),
            Err(error) => {
                healthy = false;
                writeln!(list, "[-]{name} failed: {error}")
            }
        }
        .expect("writing to a string cannot fail");
    }
    let verbose = query.iter().any(|(name, _)| name == "verbose");
    let (code, body) = match healthy {
        false => (StatusCode::SERVICE_UNAVAILABLE, format!("{list}\n")),
        true if verbose => (StatusCode::OK, format!("{list}ok\n")),
        true => (StatusCode::OK, "ok\n".to_owned()),
    };
    let headers =
        [(CONTENT_TYPE, "text/plain; charset=utf-8"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (code, headers, body).into_response()
}

type QueryParameters = Query<Vec<(String, String)>>;

async fn livez(State(api): State<Arc<ApiState>>, Query(query): QueryParameters) -> Response {
    run_checks(&api, LIVEZ_CHECKS, &query).await
}

async fn readyz(State(api): State<Arc<ApiState>>, Query(query): QueryParameters) -> Response {
    run_checks(&api, READYZ_CHECKS, &query).await
}

/// Runs a single check, for example `/readyz/linearizable_read`.
async fn run_check(api: &ApiState, checks: &[&'static str], name: &str) -> Response {
    match checks.iter().find(|known| **known == name) {
        Some(known) => run_checks(api, &[known], &[]).await,
        None => (StatusCode::NOT_FOUND, "404 page not found\n").into_response(),
    }
}

async fn livez_one(State(api): State<Arc<ApiState>>, UrlPath(name): UrlPath<String>) -> Response {
    run_check(&api, LIVEZ_CHECKS, &name).await
}

async fn readyz_one(State(api): State<Arc<ApiState>>, UrlPath(name): UrlPath<String>) -> Response {
    run_check(&api, READYZ_CHECKS, &name).await
}

async fn version(State(api): State<Arc<ApiState>>) -> Response {
    let status = api.handle.status();
    // Like etcd's members, this one knows the cluster version only after the first election.
    let had_leader = status.leader().is_some() || status.leader_changes() > 0;
    let cluster = if had_leader { ETCD_CLUSTER_VERSION } else { "not_decided" };
    let body = format!(r#"{{"etcdserver":"{ETCD_VERSION}","etcdcluster":"{cluster}"}}"#);
    ([(CONTENT_TYPE, "application/json")], body).into_response()
}

async fn metrics(State(api): State<Arc<ApiState>>) -> Response {
    let text = scrape::render(&api);
    ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
}

/// Says whether telemetry must not name keys and users now.
type HidesKeys = Arc<dyn Fn() -> bool + Send + Sync>;

/// State of the telemetry websocket.
#[derive(Clone)]
struct TelemetryState {
    telemetry: Telemetry,
    /// Accepted values of the `Host` header, as `host:port`.
    hosts: Arc<BTreeSet<String>>,
    hides_keys: HidesKeys,
    stop: CancellationToken,
    readers: TaskTracker,
}

/// Returns the telemetry websocket. `hosts` are the accepted values of the `Host` header, as
/// `host:port`. `stop` ends all connections. `readers` tracks the connections, so that the caller
/// can wait for their end.
pub fn telemetry(
    telemetry: Telemetry,
    hosts: impl IntoIterator<Item = String>,
    hides_keys: HidesKeys,
    stop: CancellationToken,
    readers: TaskTracker,
) -> Router {
    let hosts = Arc::new(hosts.into_iter().collect());
    let state = TelemetryState { telemetry, hosts, hides_keys, stop, readers };
    Router::new().route("/telemetry", get(open_telemetry)).with_state(state)
}

/// Opens the telemetry websocket if the request is allowed.
async fn open_telemetry(
    State(state): State<TelemetryState>,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, axum::extract::ws::rejection::WebSocketUpgradeRejection>,
) -> Response {
    if let Err(reason) = check_access(&headers, &state.hosts) {
        return (StatusCode::FORBIDDEN, reason).into_response();
    }
    let upgrade = match upgrade {
        Ok(upgrade) => upgrade,
        Err(rejected) => return rejected.into_response(),
    };
    let TelemetryState { telemetry, hides_keys, stop, readers, .. } = state;
    // The library serves the connection in a new task. `readers` waits until that task drops the
    // token.
    let token = readers.token();
    upgrade.on_upgrade(move |socket| async move {
        send_frames(socket, &telemetry, hides_keys, &stop).await;
        drop(token);
    })
}

/// Checks whether the headers of a request allow access to telemetry.
fn check_access(headers: &HeaderMap, hosts: &BTreeSet<String>) -> Result<(), &'static str> {
    if headers.contains_key(ORIGIN) {
        return Err("telemetry is not available to browsers\n");
    }
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    if host.is_none_or(|host| !hosts.contains(host)) {
        return Err("telemetry requires its own address as Host\n");
    }
    Ok(())
}

/// Sends frames until the client disconnects or the member stops.
async fn send_frames(
    mut socket: WebSocket,
    telemetry: &Telemetry,
    hides_keys: HidesKeys,
    stop: &CancellationToken,
) {
    let message = move |mut frame: TelemetryFrame| {
        if hides_keys() {
            remove_names(&mut frame);
        }
        Message::Binary(frame.encode().into())
    };
    let mut reader = Reader::new(telemetry.subscribe());
    loop {
        let frame = tokio::select! {
            () = stop.cancelled() => break,
            frame = reader.next() => frame,
            // Clients send nothing except a close message; the library answers pings.
            message = socket.recv() => match message {
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => continue,
            },
        };
        // If the member stops while a frame is being sent, wait for a limited time.
        let timed_out = async {
            stop.cancelled().await;
            sleep(CLOSE_TIMEOUT).await;
        };
        tokio::select! {
            sent = socket.send(message(frame)) => if sent.is_err() {
                return;
            },
            () = timed_out => return,
        }
    }
    // The last events before the end are the most useful ones. A client that does not receive them
    // in time only sees the connection close.
    let last_frames = async {
        for frame in reader.remaining_frames() {
            socket.send(message(frame)).await?;
        }
        socket.send(Message::Close(None)).await
    };
    timeout(CLOSE_TIMEOUT, last_frames).await.ok();
}

/// Shortens the text of each log entry to its first word, such as `put`.
fn remove_names(frame: &mut TelemetryFrame) {
    let TelemetryFrame::Trace(events) = frame else { return };
    for traced in events {
        let TraceEvent::Appended { entries } = &mut traced.event else { continue };
        for entry in entries {
            entry.text.truncate(entry.text.find(' ').unwrap_or(entry.text.len()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn telemetry_rejects_browsers_and_other_hosts() {
        let hosts = BTreeSet::from(["127.0.0.1:7001".to_owned()]);
        for (host, origin, allowed) in [
            (Some("127.0.0.1:7001"), None, true),
            (Some("127.0.0.1:7001"), Some("http://127.0.0.1:7001"), false),
            (Some("127.0.0.1:7001"), Some("null"), false),
            (Some("localhost:7001"), None, false),
            (Some("evil.example:7001"), None, false),
            (Some("127.0.0.1"), None, false),
            (None, None, false),
        ] {
            let mut headers = HeaderMap::new();
            if let Some(host) = host {
                headers.insert(HOST, host.parse().expect("a header value"));
            }
            if let Some(origin) = origin {
                headers.insert(ORIGIN, origin.parse().expect("a header value"));
            }
            let seen = check_access(&headers, &hosts).is_ok();
            assert_eq!(seen, allowed, "host {host:?}, origin {origin:?}");
        }
    }
}
