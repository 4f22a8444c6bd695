//! One round of the group `features`: the order of its rows.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::AuthenticateRequest;
use serde_json::json;

use super::calls::{self, Feature, PASSWORD, USER};
use super::interface::{Call, Caller, Interface};
use super::moves::Site;
use super::programs::{self, Line, SNAPSHOT, run};
use super::state::State;
use super::timing::{FileFloor, Floor, Timing, once, repeat};
use crate::trials::bench::cluster::Side;
use crate::trials::bench::groups::{revision_of, wait_for_files};
use crate::trials::bench::load::Load;
use crate::trials::bench::results::Results;
use crate::trials::bench::setup::Setup;

const LIMITS: &str = "The limit of a feature is the longest of these times, as far as it needs them: \
    the processor time of a client that is not ours; its calls to a server that does nothing, with \
    an fsync for each write and the start of a process; reading the snapshot, its SHA-256, or \
    writing it with an fsync; one bcrypt hash.";

/// Measures one round. Features that do not depend on the keys are measured only with the first state.
pub(in crate::trials::bench) async fn measure_features(
    setup: &Setup,
    states: &[State],
    root: &Path,
    results: &mut Results,
) -> Result<()> {
    results.note(LIMITS.into());
    let floor = Floor::measure(root, &setup.dialler).await?;
    for (number, &state) in states.iter().enumerate() {
        let mut sites = Vec::new();
        for program in &setup.programs {
            sites.push(Site::start(program, &setup.dialler, root).await?);
        }
        let mut round = FeatureRound { sites, setup, state, floor, results };
        let measured = Box::pin(round.measure(number == 0)).await;
        for site in round.sites {
            site.target.end().await;
        }
        measured?;
    }
    Ok(())
}

/// The members of both sides with one state.
struct FeatureRound<'a> {
    sites: Vec<Site>,
    setup: &'a Setup,
    state: State,
    floor: Floor,
    results: &'a mut Results,
}

impl FeatureRound<'_> {
    async fn measure(&mut self, is_first: bool) -> Result<()> {
        let Self { state, floor, .. } = *self;
        let file = self.fill().await?;
        let callers = self.connect().await?;
        let revision = revision_of(&callers[0].connection).await?;
        self.time_calls(&callers, calls::reads(state, revision, floor, file)).await?;
        self.time_lines(programs::reads(floor, file)).await?;
        self.time_calls(&callers, calls::writes(state, floor)).await?;
        if is_first {
            send_to_all(&callers, &[calls::grant_kept_lease()]).await?;
            self.time_calls(&callers, calls::others(floor)).await?;
            self.time_lines(programs::others(floor)).await?;
            self.time_mirror().await?;
            self.time_users(callers).await?;
        }
        self.time_recovery(file).await?;
        self.time_housekeeping(file).await
    }

    /// Writes the keys, and saves a snapshot.
    async fn fill(&self) -> Result<FileFloor> {
        let State { keys, value_bytes } = self.state;
        for site in &self.sites {
            Load::filling(0..keys, value_bytes).measure(&site.target).await?;
        }
        wait_for_files(keys.max(keys * value_bytes as u64 / 500)).await;
        let ours = self.sites.iter().find(|site| site.program.side == Side::Ours);
        let ours = ours.context("find our member")?;
        ours.ask(&ours.tools.own, &format!("snapshot save {SNAPSHOT}")).await?;
        FileFloor::measure(&ours.folder.path().join(SNAPSHOT)).await
    }

    async fn connect(&self) -> Result<Vec<Caller>> {
        let callers = self.sites.iter().map(|site| Caller::connect(&site.target));
        futures_util::future::try_join_all(callers).await
    }

    fn add(&mut self, site: usize, name: &str, took: Duration, limit: Duration) {
        let (side, name) = (self.sites[site].program.side, format!("{name}, {}", self.state));
        self.results.add_time(side, &name, took);
        if side == Side::Ours {
            self.results.add(Side::Limit, &name, "ms", limit.as_secs_f64() * 1e3);
        }
    }

    async fn time_calls(&mut self, callers: &[Caller], features: Vec<Feature>) -> Result<()> {
        for Feature { name, calls, limit } in features {
            for interface in [Interface::Grpc, Interface::Json] {
                let name = format!("{name}: {}", interface.word());
                for (site, caller) in callers.iter().enumerate() {
                    let timing = repeat(async || caller.send(interface, &calls).await).await;
                    let Timing { took, client } = timing.context(format!("measure {name}"))?;
                    self.add(site, &name, took, limit.max(client));
                }
            }
        }
        Ok(())
    }

    async fn time_lines(&mut self, lines: Vec<Line>) -> Result<()> {
        for Line { name, words, limit } in lines {
            for number in 0..self.sites.len() {
                let site = &self.sites[number];
                let (own, stock) = (site.tools.own.clone(), site.tools.stock.clone());
                let own_timing = repeat(async || site.ask(&own, &words).await).await?;
                let stock_timing = match &stock {
                    Some(stock) if *stock == own => Some(own_timing),
                    Some(stock) => Some(repeat(async || site.ask(stock, &words).await).await?),
                    None => None,
                };
                self.add(number, &format!("{name}: raft-ctl"), own_timing.took, limit);
                if let Some(Timing { took, client }) = stock_timing {
                    self.add(number, &format!("{name}: etcdctl"), took, limit.max(client));
                }
            }
        }
        Ok(())
    }

    async fn time_mirror(&mut self) -> Result<()> {
        for site in 0..self.sites.len() {
            let took = self.sites[site].mirror(self.state.keys, &self.setup.dialler).await?;
            self.add(site, "mirror: raft-ctl", took, self.floor.process + self.floor.fsync);
        }
        Ok(())
    }

    /// Leaves authentication on. The snapshot, which is restored next, does not have it.
    async fn time_users(&mut self, mut callers: Vec<Caller>) -> Result<()> {
        send_to_all(&callers, &calls::enable_users()).await?;
        for caller in &mut callers {
            let login = AuthenticateRequest { name: USER.into(), password: PASSWORD.into() };
            let answer = caller.connection.auth().authenticate(login).await?;
            caller.token = Some(answer.into_inner().token);
        }
        self.time_calls(&callers, calls::of_user(self.state, self.floor)).await?;
        let put = format!("--user {USER}:{PASSWORD} put bench/one x");
        let put = Line::new("put as a user", &put, self.floor).taking(self.floor.bcrypt);
        self.time_lines(vec![put]).await
    }

    async fn time_recovery(&mut self, file: FileFloor) -> Result<()> {
        let (process, keys) = (self.floor.process, self.state.keys);
        for number in 0..self.sites.len() {
            let site = &mut self.sites[number];
            site.stop().await?;
            let status = format!("snapshot status {SNAPSHOT}");
            let status = async || run(&site.tools.offline, &status, site.folder.path()).await;
            let status = repeat(status).await?.took;
            let restore = site.restore().await?;
            let first_start = site.start_again().await?;
            site.stop().await?;
            let start = site.start_again().await?;
            let join = site.join(keys, &self.setup.dialler).await?;
            self.add(number, "snapshot status: raft-ctl", status, process + file.hash);
            self.add(number, "snapshot restore: raft-ctl", restore, process + file.copy());
            // A restored file has etcd's format, so our member must write it again.
            self.add(number, "first put after a restore", first_start, process + file.write);
            self.add(number, "first put after a stop", start, process + self.floor.fsync);
            self.add(number, "a new member catches up", join, process + file.write);
        }
        Ok(())
    }

    async fn time_housekeeping(&mut self, file: FileFloor) -> Result<()> {
        let write = self.floor.round_trip + self.floor.fsync;
        let defragment = [Call::new("maintenance/defragment", &json!({}))];
        for (site, caller) in self.connect().await?.iter().enumerate() {
            let send = async |calls: &[Call]| caller.send(Interface::Grpc, calls).await;
            let took = repeat(async || send(&defragment).await).await?.took;
            self.add(site, "defragment: gRPC", took, write + file.write);
            let took = once(send(&[calls::delete_all()])).await?;
            self.add(site, "delete all keys: gRPC", took, write);
            // A compaction keeps the deletions of its own revision.
            send(&[Call::new("kv/put", &json!({ "key": "AA==" }))]).await?;
            let revision = revision_of(&caller.connection).await?;
            let compaction = json!({ "revision": revision, "physical": true });
            let took = once(send(&[Call::new("kv/compaction", &compaction)])).await?;
            self.add(site, "compact all keys: gRPC", took, write);
            let took = once(send(&defragment)).await?;
            self.add(site, "defragment after that: gRPC", took, write);
        }
        Ok(())
    }
}

async fn send_to_all(callers: &[Caller], calls: &[Call]) -> Result<()> {
    for caller in callers {
        caller.send(Interface::Grpc, calls).await?;
    }
    Ok(())
}
