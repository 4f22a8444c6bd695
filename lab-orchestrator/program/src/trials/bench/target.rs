//! A running cluster that is measured, and connections to it.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use etcd_api::etcdserverpb::{PutRequest, StatusRequest};
use http::Uri;
use lab_orchestrator::workload::{CallError, Connection, Credentials, DialError, Dialler};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::cluster::{Cluster, Program, Side};

/// Time limit for connecting to a member and logging in.
const CONNECT_DEADLINE: Duration = Duration::from_secs(10);

/// Time limit for connecting to a member, logging in and getting its status.
const STATUS_DEADLINE: Duration = Duration::from_secs(3);

/// Time limit for finding a leader.
const LEADER_DEADLINE: Duration = Duration::from_secs(30);

/// A running cluster of one side.
pub(super) struct Target {
    pub(super) side: Side,
    /// The leader is the first one, if it is known. So a single connection goes to the leader.
    pub(super) endpoints: Vec<Uri>,
    /// Process ids of the members; empty without `cluster`.
    pub(super) pids: Vec<u32>,
    /// `None` if the cluster was not started for the measurement.
    pub(super) cluster: Option<Cluster>,
    dialler: Dialler,
}

impl Target {
    /// Returns the target for servers that run already. It connects with the settings of `dialler`.
    pub(super) fn at(endpoints: Vec<Uri>, dialler: &Dialler) -> Self {
        let dialler = dialler.sibling();
        Self { side: Side::Endpoints, endpoints, pids: Vec::new(), cluster: None, dialler }
    }

    /// Starts the members of a program, and waits until they have a leader.
    pub(super) async fn start(program: &Program, dialler: &Dialler, root: &Path) -> Result<Self> {
        let mut cluster = program.start(root).await?;
        let (side, pids) = (program.side, cluster.pids().await?);
        let target = Self::at(cluster.endpoints.clone(), dialler).with_leader_first().await;
        let target =
            target.with_context(|| format!("start {}:\n{}", side.word(), cluster.last_lines()))?;
        for endpoint in target.endpoints.chunks(1) {
            first_put(endpoint, dialler.credentials(), LEADER_DEADLINE).await?;
        }
        Ok(Self { side, pids, cluster: Some(cluster), ..target })
    }

    pub(super) async fn with_leader_first(mut self) -> Result<Self> {
        let leader = find_leader(&self.endpoints, self.credentials()).await?;
        self.endpoints.sort_by_key(|endpoint| *endpoint != leader);
        Ok(self)
    }

    /// The first endpoint, without a final `/`.
    pub(super) fn url(&self) -> String {
        self.endpoints[0].to_string().trim_end_matches('/').to_owned()
    }

    pub(super) fn credentials(&self) -> &Credentials {
        self.dialler.credentials()
    }

    /// Opens a connection. Consecutive numbers go to the members in turn, and 0 to the leader.
    pub(super) async fn connect(&self, number: usize) -> Result<Connection> {
        let connect = async {
            let endpoint = &self.endpoints[number % self.endpoints.len()];
            let connection = self.dialler.dial(endpoint).await?;
            // A login takes long, so it must end before the measurement begins.
            connection.log_in().await?;
            anyhow::Ok(connection)
        };
        let connection = tokio::time::timeout(CONNECT_DEADLINE, connect).await;
        connection.map_err(Into::into).flatten().context("connect to a member")
    }

    /// The members, if they were started for the measurement.
    pub(super) fn own_cluster(&self) -> Result<&Cluster> {
        self.cluster.as_ref().context("find the members' processes")
    }

    /// Closes all connections, and ends the members that were started.
    pub(super) async fn end(self) {
        self.dialler.shutdown().await;
        if let Some(cluster) = self.cluster {
            cluster.end().await;
        }
    }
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
