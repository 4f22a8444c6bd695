//! The groups that put loads on running clusters. The sides take turns at each row.

use std::time::Duration;

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::{CompactionRequest, DeleteRangeRequest, StatusRequest};
use futures_util::future::try_join_all;
use lab_orchestrator::workload::Connection;

use super::client::Kind;
use super::kubernetes::OBJECT_BYTES;
use super::limits::memory_bytes;
use super::load::{Length, Load};
use super::prefix::OBJECTS;
use super::results::Results;
use super::samples::Figures;
use super::target::Target;
use super::watches::{self, Watchers};

/// Rate of the puts in an open loop, per second.
const OPEN_LOOP_RATE: u32 = 1_000;

/// Shortest duration of a measurement between far members, in round trips.
const MIN_ROUND_TRIPS: u32 = 20;

/// One round on new clusters.
pub(super) struct Round<'a> {
    pub(super) targets: &'a [Target],
    /// The puts of many clients, from which all other loads are made.
    pub(super) load: Load,
    /// Duration of one measurement.
    pub(super) time: Duration,
    pub(super) results: &'a mut Results,
}

impl Round<'_> {
    pub(super) async fn calls(&mut self) -> Result<()> {
        self.fill().await?;
        let load @ Load { clients, connections, .. } = self.load;
        let spread = format!("{clients} clients on {connections} connections over all members");
        for (name, kind) in [("put", Kind::Put), ("linearizable range", Kind::Range)] {
            self.closed(&format!("{name}, 1 client to the leader"), kind, 1).await?;
            self.closed(&format!("{name}, {spread}"), kind, clients).await?;
        }
        for (name, kind) in [
            ("serializable range", Kind::SerializableRange),
            ("half reads", Kind::Mixed { reads_percent: 50 }),
            ("nine tenths reads", Kind::Mixed { reads_percent: 90 }),
        ] {
            self.closed(&format!("{name}, {clients} clients"), kind, clients).await?;
        }
        let many = Load { clients: 10 * clients, connections: 10 * connections, ..load };
        let name = format!("put, {} clients on {} connections", many.clients, many.connections);
        self.each(&name, false, async |target| many.measure(target).await).await?;
        let time = self.time;
        let open_loop = async |target: &Target| {
            let wait = async {
                tokio::time::sleep(time).await;
                Ok(())
            };
            Ok(load.beside(target, OPEN_LOOP_RATE, wait).await?.0)
        };
        self.each(&format!("put, {OPEN_LOOP_RATE} a second, open loop"), true, open_loop).await?;
        for Target { side, pids, cluster, .. } in self.targets {
            let memory = pids.iter().filter_map(|pid| memory_bytes(*pid, "VmRSS")).max();
            self.results.add_size(*side, "memory of the largest member after these loads", memory);
            let disk = cluster.as_ref().and_then(|cluster| cluster.disk_bytes());
            self.results.add_size(*side, "disk of a member after these loads", disk);
        }
        self.disk_after_equal_puts().await
    }

    /// The faster program has written more. So the other one catches up before the disks are compared.
    async fn disk_after_equal_puts(&mut self) -> Result<()> {
        let [one, other] = self.targets else { return Ok(()) };
        let lead = revision_of(&one.connect(0).await?).await?
            - revision_of(&other.connect(0).await?).await?;
        let slower = if lead > 0 { other } else { one };
        if lead != 0 {
            self.load.calls(Kind::Put, lead.unsigned_abs()).measure(slower).await?;
        }
        wait_for_files(self.load.keys).await;
        for Target { side, cluster, .. } in self.targets {
            let disk = cluster.as_ref().and_then(|cluster| cluster.disk_bytes());
            self.results.add_size(*side, "the same after an equal number of puts", disk);
        }
        Ok(())
    }

    pub(super) async fn cloud_disk(&mut self, delay_millis: u32) -> Result<()> {
        self.load.keys = self.load.keys.min(5_000);
        self.fill().await?;
        let disk = format!("fsync + {delay_millis} ms");
        self.closed(&format!("put, 1 client, {disk}"), Kind::Put, 1).await?;
        for clients in [16, 100] {
            self.closed(&format!("put, {clients} clients, {disk}"), Kind::Put, clients).await?;
        }
        let name = format!("linearizable range beside puts, 16 clients, {disk}");
        self.closed(&name, Kind::RangeBesidePuts, 16).await
    }

    pub(super) async fn far_members(&mut self, round_trip: Duration) -> Result<()> {
        self.load.keys = self.load.keys.min(1_000);
        self.load.length = Length::Time(self.time.max(MIN_ROUND_TRIPS * round_trip));
        self.fill().await?;
        let distance = format!("round trip {} ms", round_trip.as_millis());
        let clients = self.load.clients;
        for (name, kind) in [("put", Kind::Put), ("linearizable range", Kind::Range)] {
            self.closed(&format!("{name}, 1 client to the leader, {distance}"), kind, 1).await?;
            self.closed(&format!("{name}, {clients} clients, {distance}"), kind, clients).await?;
        }
        Ok(())
    }

    pub(super) async fn watches(&mut self) -> Result<()> {
        let (load, time) = (self.load, self.time);
        let latency = async |target: &Target| watches::latency(target, load, time).await;
        self.each("from a put to its event", true, latency).await?;
        let events = 5_000 * load.clients * time.as_secs() as usize;
        for count in [100, 1_000] {
            let fan_out = async |it: &Target| watches::fan_out(it, load, count, events).await;
            self.each(&format!("events to {count} watchers (ms: the puts)"), false, fan_out)
                .await?;
        }
        Ok(())
    }

    pub(super) async fn leases(&mut self) -> Result<()> {
        let count = 10 * self.load.clients as u64 * self.time.as_secs().min(10);
        for (name, load) in [
            ("lease grant", self.load.calls(Kind::Grant, count)),
            ("keep-alive", Load { kind: Kind::KeepAlive, keys: count, ..self.load }),
            ("lease revoke", self.load.calls(Kind::Revoke, count)),
        ] {
            self.each(name, false, async |target| load.measure(target).await).await?;
        }
        Ok(())
    }

    /// Each member has one watcher of all objects, like an API server. `suffix` ends the row's name.
    pub(super) async fn kubernetes(&mut self, suffix: &str) -> Result<()> {
        let load = Load { kind: Kind::Kubernetes, value_bytes: OBJECT_BYTES.1, ..self.load };
        let measure = async |target: &Target| {
            let (key, range_end) = (OBJECTS.0.clone().into(), OBJECTS.1.clone().into());
            let all = DeleteRangeRequest { key, range_end, prev_kv: false };
            target.connect(0).await?.kv().delete_range(all).await?;
            let open = |number| Watchers::open(target, number, &OBJECTS, 1);
            let mut caches = try_join_all((0..target.endpoints.len()).map(open)).await?;
            let events = try_join_all(caches.iter_mut().map(|cache| cache.receive(usize::MAX)));
            tokio::select! {
                figures = load.measure(target) => figures,
                Err(error) = events => Err(error),
                // A compaction would remove the history of a user's own keys.
                Err(error) = compact_often(target), if target.cluster.is_some() => Err(error),
            }
        };
        let name = format!("reads, writes and lists, {} clients{suffix}", load.clients);
        self.each(&name, false, measure).await
    }

    async fn fill(&self) -> Result<()> {
        let Load { keys, value_bytes, .. } = self.load;
        for target in self.targets {
            let load = match target.cluster {
                Some(_) => Load::filling(0..keys, value_bytes),
                // Its limits for transactions are unknown.
                None => self.load.calls(Kind::Fill { first: 0, per_call: 1 }, keys),
            };
            load.measure(target).await.context("write the keys")?;
        }
        wait_for_files(keys).await;
        Ok(())
    }

    /// Measures a closed loop.
    async fn closed(&mut self, name: &str, kind: Kind, clients: usize) -> Result<()> {
        let load = Load { kind, clients, ..self.load };
        self.each(name, clients == 1, async |target| load.measure(target).await).await
    }

    async fn each(
        &mut self,
        name: &str,
        by_latency: bool,
        measure: impl AsyncFn(&Target) -> Result<Figures>,
    ) -> Result<()> {
        for target in self.targets {
            let (side, figures) = (target.side, Box::pin(measure(target)).await);
            let figures = figures.with_context(|| format!("measure {}: {name}", side.word()))?;
            self.results.add_load(side, name, by_latency, figures);
        }
        Ok(())
    }
}

/// Asks a member for its revision.
pub(super) async fn revision_of(connection: &Connection) -> Result<i64> {
    let status = connection.maintenance().status(StatusRequest {}).await?.into_inner();
    Ok(status.header.unwrap_or_default().revision)
}

/// Both programs write a part of their files some seconds after the keys.
pub(super) async fn wait_for_files(keys: u64) {
    tokio::time::sleep(Duration::from_micros(50 * keys.min(100_000))).await;
}

/// Compacts each second, at the revision of a second ago. Returns only an error.
async fn compact_often(target: &Target) -> Result<()> {
    let (connection, mut compacted) = (target.connect(0).await?, 0);
    loop {
        let revision = revision_of(&connection).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if std::mem::replace(&mut compacted, revision) < revision {
            connection.kv().compact(CompactionRequest { revision, physical: false }).await?;
        }
    }
}
