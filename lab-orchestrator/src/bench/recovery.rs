//! Measures how soon a cluster acknowledges a put: after its first start, after a restart of all
//! members, and after the death of its leader. The sides take turns.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use etcd_api::etcdserverpb::PutRequest;
use http::Uri;
use tokio::task::JoinSet;

use super::cluster::{Cluster, Program, Side};
use super::load::{find_leader, first_put};
use crate::supervisor::Order;
use crate::workload::{Connection, Credentials, Dialler};

/// Time limit for a cluster to acknowledge a put.
const DEADLINE: Duration = Duration::from_secs(60);

/// Number of clients that fill a cluster with keys.
const FILLING_CLIENTS: usize = 100;

/// Interval of the puts after the death of a leader.
const PUT_INTERVAL: Duration = Duration::from_millis(5);

/// The measured times of each side, milliseconds.
pub(super) type Times = BTreeMap<Side, Vec<f64>>;

/// The conditions that all measurements share.
pub(super) struct Recovery<'a> {
    pub(super) programs: &'a [Program],
    pub(super) credentials: &'a Credentials,
    /// Directory for the members' data.
    pub(super) root: &'a Path,
}

impl Recovery<'_> {
    /// Measures the time from the start of the first of three empty members to the first put.
    pub(super) async fn starts(&self, count: u32) -> Result<Times> {
        let mut times = Times::new();
        for number in 1..=count {
            for program in in_turns(self.programs, number) {
                let began = Instant::now();
                let cluster = program.start(self.root).await?;
                self.wait_for_put(&cluster, &cluster.endpoints).await?;
                record(&mut times, program.side, began, &format!("start {number} of {count}"));
                cluster.end().await;
            }
        }
        Ok(times)
    }

    /// Measures the time from the restart of all members to the first put: after a crash directly
    /// after the last write, and after a stop by SIGTERM. Each round fills a new cluster.
    pub(super) async fn restarts(
        &self,
        count: u32,
        keys: usize,
        value_bytes: usize,
    ) -> Result<(Times, Times)> {
        let (mut after_crash, mut after_stop) = (Times::new(), Times::new());
        for number in 1..=count {
            for program in in_turns(self.programs, number) {
                let mut cluster = program.start(self.root).await?;
                self.wait_for_put(&cluster, &cluster.endpoints).await?;
                self.fill(&cluster.endpoints[0], keys, value_bytes).await?;
                let all: Vec<_> = (0..cluster.endpoints.len()).collect();
                for (name, order, times) in [
                    ("crash", Order::Crash as fn(_) -> _, &mut after_crash),
                    ("stop", Order::Stop, &mut after_stop),
                ] {
                    cluster.end_members(&all, order).await?;
                    let began = Instant::now();
                    cluster.start_ended_members().await;
                    self.wait_for_put(&cluster, &cluster.endpoints).await?;
                    record(times, program.side, began, &format!("{name} {number} of {count}"));
                    self.wait_for_each_member(&cluster).await?;
                }
                cluster.end().await;
            }
        }
        Ok((after_crash, after_stop))
    }

    /// Measures the time from SIGKILL of the leader to the next put through a follower.
    pub(super) async fn leader_kills(&self, count: u32) -> Result<Times> {
        let mut times = Times::new();
        let mut clusters = BTreeMap::new();
        for number in 1..=count {
            for program in in_turns(self.programs, number) {
                let mut cluster = match clusters.remove(&program.side) {
                    Some(cluster) => cluster,
                    None => program.start(self.root).await?,
                };
                let began = self.kill_leader_and_put(&mut cluster).await?;
                record(&mut times, program.side, began, &format!("kill {number} of {count}"));
                cluster.start_ended_members().await;
                clusters.insert(program.side, cluster);
            }
        }
        for cluster in clusters.into_values() {
            cluster.end().await;
        }
        Ok(times)
    }

    /// Returns the time of the kill as soon as a put is acknowledged again.
    ///
    /// A new put starts every few milliseconds, because etcd loses a put that it has forwarded to
    /// the dead leader. So the result does not depend on the timeout of a client.
    async fn kill_leader_and_put(&self, cluster: &mut Cluster) -> Result<Instant> {
        self.wait_for_each_member(cluster).await?;
        let leader = find_leader(&cluster.endpoints, self.credentials).await?;
        let leader = cluster.endpoints.iter().position(|endpoint| *endpoint == leader);
        let leader = leader.context("find the leader among the members")?;
        let dialler = Dialler::new(self.credentials.clone());
        let follower = &cluster.endpoints[(leader + 1) % cluster.endpoints.len()];
        let connection = dialler.dial(follower).await.context("connect to a follower")?;
        // As under load, the followers have heard from the leader a moment before its death.
        put(connection.clone(), "bench/gap".into(), Bytes::new()).await?;
        let killed_at = Instant::now();
        cluster.end_members(&[leader], Order::Crash).await?;
        let mut puts = JoinSet::new();
        let mut interval = tokio::time::interval(PUT_INTERVAL);
        let acknowledged = tokio::time::timeout(DEADLINE, async {
            loop {
                tokio::select! {
                    _ = interval.tick() => {
                        puts.spawn(put(connection.clone(), "bench/gap".into(), Bytes::new()));
                    }
                    Some(ended) = puts.join_next() => if matches!(ended, Ok(Ok(()))) { break },
                }
            }
        });
        acknowledged.await.context("get a put acknowledged after the leader's death")?;
        puts.shutdown().await;
        dialler.shutdown().await;
        Ok(killed_at)
    }

    /// Writes `keys` different keys.
    async fn fill(&self, endpoint: &Uri, keys: usize, value_bytes: usize) -> Result<()> {
        let dialler = Dialler::new(self.credentials.clone());
        let connection = dialler.dial(endpoint).await.context("connect to a member")?;
        let value = Bytes::from(vec![b'x'; value_bytes]);
        let mut clients = JoinSet::new();
        for client in 0..FILLING_CLIENTS {
            let (connection, value) = (connection.clone(), value.clone());
            clients.spawn(async move {
                for key in (client..keys).step_by(FILLING_CLIENTS) {
                    put(connection.clone(), format!("bench/{key:08}").into(), value.clone())
                        .await?;
                }
                anyhow::Ok(())
            });
        }
        let results = clients.join_all().await;
        dialler.shutdown().await;
        results.into_iter().collect::<Result<()>>().context("fill the cluster with keys")
    }

    async fn wait_for_each_member(&self, cluster: &Cluster) -> Result<()> {
        for endpoint in &cluster.endpoints {
            self.wait_for_put(cluster, std::slice::from_ref(endpoint)).await?;
        }
        Ok(())
    }

    async fn wait_for_put(&self, cluster: &Cluster, endpoints: &[Uri]) -> Result<()> {
        let acknowledged = first_put(endpoints, self.credentials, DEADLINE).await;
        acknowledged.with_context(|| format!("start the members:\n{}", cluster.last_lines()))
    }
}

async fn put(connection: Connection, key: Bytes, value: Bytes) -> Result<()> {
    connection.kv().put(PutRequest { key, value, ..PutRequest::default() }).await?;
    Ok(())
}

/// Returns the programs in the order of a round: the first one changes with every round.
fn in_turns(programs: &[Program], round: u32) -> Vec<&Program> {
    let mut order: Vec<_> = programs.iter().collect();
    if round.is_multiple_of(2) {
        order.reverse();
    }
    order
}

/// Records and prints the time since `began`.
fn record(times: &mut Times, side: Side, began: Instant, what: &str) {
    let millis = began.elapsed().as_secs_f64() * 1000.0;
    eprintln!("{what}: {} acknowledges a put after {millis:.0} ms", side.word());
    times.entry(side).or_default().push(millis);
}
