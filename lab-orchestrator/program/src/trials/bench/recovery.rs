//! Measures how soon a cluster acknowledges a put: after its first start, after a restart of all
//! members, and after the death of its leader. The sides take turns.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use etcd_api::etcdserverpb::PutRequest;
use http::Uri;
use lab_orchestrator::supervisor::Order;
use lab_orchestrator::workload::{Connection, Dialler};
use tokio::task::JoinSet;

use super::client::Kind;
use super::cluster::{Cluster, Program, in_turns};
use super::load::Load;
use super::results::Results;
use super::target::{Target, find_leader, first_put};

/// Time limit for a cluster to acknowledge a put.
const DEADLINE: Duration = Duration::from_secs(60);

/// Interval of the puts after the death of a leader.
const PUT_INTERVAL: Duration = Duration::from_millis(5);

/// Names of the rows that the results also have as fields.
const AFTER_START: &str = "first put after a start of three empty members";
const AFTER_CRASH: &str = "first put after a crash of all members";
const AFTER_STOP: &str = "first put after a stop of all members";
const AFTER_KILL: &str = "first put after the leader's death";

/// The conditions that all measurements share.
pub(super) struct Recovery<'a> {
    pub(super) programs: &'a [Program],
    pub(super) dialler: &'a Dialler,
    /// Directory for the members' data.
    pub(super) root: &'a Path,
    pub(super) results: &'a mut Results,
}

impl Recovery<'_> {
    /// Measures the time from the start of the first of three empty members to the first put.
    pub(super) async fn starts(&mut self, count: u32) -> Result<()> {
        for number in 1..=count {
            for program in in_turns(self.programs, number) {
                let began = Instant::now();
                let cluster = program.start(self.root).await?;
                self.wait_for_put(&cluster, &cluster.endpoints).await?;
                self.results.add_time(program.side, AFTER_START, began.elapsed());
                cluster.end().await;
            }
        }
        self.results.first_put_millis = self.results.times(AFTER_START);
        Ok(())
    }

    /// Measures the time from the restart of all members to the first put: after a crash directly
    /// after the last write, and after a stop by SIGTERM. Each round fills a new cluster.
    pub(super) async fn restarts(&mut self, count: u32, load: Load) -> Result<()> {
        let filling = load.calls(Kind::Fill { first: 0, per_call: 1 }, load.keys);
        for number in 1..=count {
            for program in in_turns(self.programs, number) {
                let mut target = Target::start(program, self.dialler, self.root).await?;
                filling.observe(&target).await.context("fill the cluster with keys")?;
                let cluster = target.cluster.as_mut().context("find the members")?;
                for (name, order) in
                    [(AFTER_CRASH, Order::Crash as fn(_) -> _), (AFTER_STOP, Order::Stop)]
                {
                    let took = self.restart(cluster, &[0, 1, 2], order).await?;
                    self.results.add_time(program.side, name, took);
                }
                let follower = (self.leader(cluster).await? + 1) % cluster.endpoints.len();
                let took = self.restart(cluster, &[follower], Order::Crash).await?;
                self.results.add_time(program.side, "first put at a restarted follower", took);
                target.end().await;
            }
        }
        self.results.after_crash_millis = self.results.times(AFTER_CRASH);
        self.results.after_stop_millis = self.results.times(AFTER_STOP);
        Ok(())
    }

    /// Ends some members. Returns the time from their restart to a put through one of them.
    async fn restart(
        &self,
        cluster: &mut Cluster,
        positions: &[usize],
        order: fn(lab_protocol::MemberNo) -> Order,
    ) -> Result<Duration> {
        let endpoints: Vec<_> = positions.iter().map(|at| cluster.endpoints[*at].clone()).collect();
        cluster.end_members(positions, order).await?;
        let began = Instant::now();
        cluster.start_ended_members().await;
        self.wait_for_put(cluster, &endpoints).await?;
        let took = began.elapsed();
        self.wait_for_each_member(cluster).await?;
        Ok(took)
    }

    /// Measures the time from SIGKILL of the leader to the next put through a follower.
    pub(super) async fn leader_kills(&mut self, count: u32) -> Result<()> {
        let mut clusters = BTreeMap::new();
        for number in 1..=count {
            for program in in_turns(self.programs, number) {
                let mut cluster = match clusters.remove(&program.side) {
                    Some(cluster) => cluster,
                    None => program.start(self.root).await?,
                };
                let began = self.kill_leader_and_put(&mut cluster).await?;
                self.results.add_time(program.side, AFTER_KILL, began.elapsed());
                cluster.start_ended_members().await;
                clusters.insert(program.side, cluster);
            }
        }
        for cluster in clusters.into_values() {
            cluster.end().await;
        }
        self.results.leader_gap_millis = self.results.times(AFTER_KILL);
        Ok(())
    }

    /// Returns the time of the kill as soon as a put is acknowledged again.
    ///
    /// A new put starts every few milliseconds, because etcd loses a put that it has forwarded to
    /// the dead leader. So the result does not depend on the timeout of a client.
    async fn kill_leader_and_put(&self, cluster: &mut Cluster) -> Result<Instant> {
        self.wait_for_each_member(cluster).await?;
        let leader = self.leader(cluster).await?;
        let dialler = self.dialler.sibling();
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

    /// Returns the position of the leader among the members.
    async fn leader(&self, cluster: &Cluster) -> Result<usize> {
        let leader = find_leader(&cluster.endpoints, self.dialler.credentials()).await?;
        let leader = cluster.endpoints.iter().position(|endpoint| *endpoint == leader);
        leader.context("find the leader among the members")
    }

    async fn wait_for_each_member(&self, cluster: &Cluster) -> Result<()> {
        for endpoint in &cluster.endpoints {
            self.wait_for_put(cluster, std::slice::from_ref(endpoint)).await?;
        }
        Ok(())
    }

    async fn wait_for_put(&self, cluster: &Cluster, endpoints: &[Uri]) -> Result<()> {
        let acknowledged = first_put(endpoints, self.dialler.credentials(), DEADLINE).await;
        acknowledged.with_context(|| format!("start the members:\n{}", cluster.last_lines()))
    }
}

async fn put(connection: Connection, key: Bytes, value: Bytes) -> Result<()> {
    connection.kv().put(PutRequest { key, value, ..PutRequest::default() }).await?;
    Ok(())
}
