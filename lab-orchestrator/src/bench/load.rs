//! The load: clients that send the next request as soon as the last was answered (a closed loop).
//!
//! Error texts complete the sentence "failed to …".

use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use etcd_api::etcdserverpb::{PutRequest, RangeRequest, StatusRequest};
use http::Uri;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::samples::{Figures, Samples};
use crate::workload::{CallError, Connection, Credentials, DialError, Dialler};

/// Duration of the load before each measurement. Requests in this time are not counted.
const WARM_UP: Duration = Duration::from_millis(500);

/// Time after which a call without an answer counts as an error.
const CALL_DEADLINE: Duration = Duration::from_secs(10);

/// Time limit for connecting to a member, logging in and getting its status.
const STATUS_DEADLINE: Duration = Duration::from_secs(3);

/// Time limit for finding a leader.
const LEADER_DEADLINE: Duration = Duration::from_secs(30);

/// Number of keys that each client writes or reads.
const KEYS_PER_CLIENT: usize = 100;

/// Kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// A put of a value.
    Put,
    /// A linearizable range of one key.
    Range,
}

/// Settings of a load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) kind: Kind,
    pub(super) clients: usize,
    pub(super) connections: usize,
    pub(super) value_bytes: usize,
    pub(super) duration: Duration,
}

/// Measures one load. The connections are distributed evenly over the endpoints.
///
/// Errors: a member cannot be reached, or no call was answered.
pub(super) async fn measure(
    load: Load,
    endpoints: &[Uri],
    credentials: &Credentials,
) -> Result<Figures> {
    let figures = observe(load, endpoints, credentials).await?;
    if figures.answers == 0 {
        bail!("get any answer from the cluster: all {} calls failed", figures.errors);
    }
    Ok(figures)
}

/// Like [`measure`], but if no call was answered, the latencies are NaN and there is no error.
pub(super) async fn observe(
    load: Load,
    endpoints: &[Uri],
    credentials: &Credentials,
) -> Result<Figures> {
    let dialler = Dialler::new(credentials.clone());
    let mut connections = Vec::new();
    for number in 0..load.connections {
        let endpoint = &endpoints[number % endpoints.len()];
        let connect = async {
            let connection = dialler.dial(endpoint).await?;
            // A login takes long, so it must end before the measurement begins.
            connection.log_in().await?;
            anyhow::Ok(connection)
        };
        let connection = tokio::time::timeout(CALL_DEADLINE, connect).await;
        connections.push(connection.map_err(Into::into).flatten().context("connect to a member")?);
    }
    let measured_from = Instant::now() + WARM_UP;
    let end = measured_from + load.duration;
    let mut clients = JoinSet::new();
    for number in 0..load.clients {
        let connection = connections[number % connections.len()].clone();
        clients.spawn(client(load, number, connection, measured_from, end));
    }
    let mut all = Samples::default();
    while let Some(samples) = clients.join_next().await {
        all.merge(samples.context("run a client")?);
    }
    drop(connections);
    dialler.shutdown().await;
    Ok(all.figures(load.duration.as_secs_f64()))
}

/// Sends requests one by one over one connection until `end`. Requests before `measured_from` are
/// not counted.
async fn client(
    load: Load,
    number: usize,
    connection: Connection,
    measured_from: Instant,
    end: Instant,
) -> Samples {
    let mut kv = connection.kv();
    let keys: Vec<_> = (0..KEYS_PER_CLIENT)
        .map(|key| Bytes::from(format!("bench/{number:04}/{key:04}")))
        .collect();
    let value = Bytes::from(vec![b'x'; load.value_bytes]);
    let mut samples = Samples::with_capacity(4096);
    for key in keys.iter().cycle() {
        let sent = Instant::now();
        if sent >= end {
            break;
        }
        let answered = match load.kind {
            Kind::Put => {
                let (key, value) = (key.clone(), value.clone());
                let request = PutRequest { key, value, ..PutRequest::default() };
                tokio::time::timeout(CALL_DEADLINE, kv.put(request))
                    .await
                    .map(|answer| answer.is_ok())
            }
            Kind::Range => {
                let request = RangeRequest { key: key.clone(), ..RangeRequest::default() };
                tokio::time::timeout(CALL_DEADLINE, kv.range(request))
                    .await
                    .map(|answer| answer.is_ok())
            }
        };
        let now = Instant::now();
        // Count only calls that were sent and answered within the measured time.
        if sent < measured_from || now > end {
            continue;
        }
        if matches!(answered, Ok(true)) {
            samples.add(now - sent);
        } else {
            samples.errors += 1;
            // A member can refuse calls immediately. Without a pause, this loop would use a whole
            // core.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    samples
}

/// Asks the members for their status, and returns the leader's endpoint.
pub(super) async fn find_leader(endpoints: &[Uri], credentials: &Credentials) -> Result<Uri> {
    let dialler = Dialler::new(credentials.clone());
    let search = async {
        let deadline = Instant::now() + LEADER_DEADLINE;
        let mut last_error = String::new();
        while Instant::now() < deadline {
            for endpoint in endpoints {
                match tokio::time::timeout(STATUS_DEADLINE, leads(&dialler, endpoint)).await {
                    Ok(Ok(true)) => return Ok(endpoint.clone()),
                    Ok(Err(error)) if is_refusal(&error) => return Err(error),
                    Ok(Err(error)) => last_error = format!("; it failed to {error:#}"),
                    Ok(Ok(false)) | Err(_) => {}
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let endpoints: Vec<_> = endpoints.iter().map(ToString::to_string).collect();
        Err(anyhow!("find a leader among {}{last_error}", endpoints.join(", ")))
    };
    let leader = search.await;
    dialler.shutdown().await;
    leader
}

/// Whether the member at this endpoint is the leader.
async fn leads(dialler: &Dialler, endpoint: &Uri) -> Result<bool> {
    let connection = dialler.dial(endpoint).await.with_context(|| format!("ask {endpoint}"))?;
    match connection.maintenance().status(StatusRequest {}).await {
        Ok(status) => {
            let status = status.into_inner();
            let own = status.header.unwrap_or_default().member_id;
            Ok(own != 0 && own == status.leader)
        }
        Err(status) => {
            let error = CallError::of(&status);
            let text = format!("ask {endpoint}: {}", error.with_advice());
            Err(if error.needs_user() { UserRefused(text).into() } else { anyhow!(text) })
        }
    }
}

/// A member has refused the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct UserRefused(String);

/// Whether an error is about the credentials, so that waiting does not help.
fn is_refusal(error: &anyhow::Error) -> bool {
    error.is::<UserRefused>() || matches!(error.downcast_ref(), Some(DialError::Tls { .. }))
}

/// Puts a key through all endpoints at the same time, until the first put is acknowledged.
///
/// Connections and puts that fail are repeated after a few milliseconds, so that the measured time
/// depends on the cluster and not on the retries of a client.
pub(super) async fn first_put(
    endpoints: &[Uri],
    credentials: &Credentials,
    within: Duration,
) -> Result<()> {
    const RETRY_PAUSE: Duration = Duration::from_millis(5);
    let dialler = Dialler::new(credentials.clone());
    let mut clients = JoinSet::new();
    for endpoint in endpoints {
        let (endpoint, dialler) = (endpoint.clone(), dialler.clone());
        clients.spawn(async move {
            loop {
                if let Ok(connection) = dialler.dial(&endpoint).await {
                    let mut kv = connection.kv();
                    while !connection.is_closed() {
                        let request = PutRequest {
                            key: Bytes::from_static(b"bench/first"),
                            value: Bytes::from_static(b"x"),
                            ..PutRequest::default()
                        };
                        if kv.put(request).await.is_ok() {
                            return;
                        }
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        });
    }
    let first = tokio::time::timeout(within, clients.join_next()).await;
    clients.shutdown().await;
    dialler.shutdown().await;
    match first {
        Ok(Some(Ok(()))) => Ok(()),
        Ok(_) | Err(_) => Err(anyhow!("get a first put acknowledged within {within:?}")),
    }
}
