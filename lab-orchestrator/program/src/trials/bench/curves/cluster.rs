//! The cluster for a curve: three members of a lab, the load on them, and the number of elections.

use std::ffi::OsString;
use std::time::Duration;

use anyhow::{Context, Result};
use http::Uri;
use lab_check::convergence;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::session::Session;
use lab_orchestrator::workload::Dialler;
use lab_protocol::{Command, Fault, Link, LinkCondition, MemberNo, Process};
use tokio::time::Instant;

use super::Settings;
use crate::trials::bench::client::Kind;
use crate::trials::bench::load::{Length, Load};
use crate::trials::bench::samples::Figures;
use crate::trials::bench::target::Target;

/// Number of members of each cluster.
const MEMBERS: u8 = 3;

/// Time limit for a cluster to form.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of clients. Each sends its next put as soon as the last one is answered. With this number
/// the members write batches of entries, but the cores are not the limit yet.
const CLIENTS: usize = 16;

/// Size of a value, bytes.
pub(super) const VALUE_BYTES: usize = 256;

/// The measured values under load.
pub(super) struct LoadResults {
    pub(super) figures: Figures,
    /// Number of elections per minute, counted by the increase of the term.
    pub(super) elections_per_minute: f64,
}

/// A running lab.
pub(super) struct LoadedCluster {
    lab: Lab,
    session: Session,
    endpoints: Vec<Uri>,
}

impl LoadedCluster {
    /// Starts three members with these flags, and waits until they follow one leader.
    pub(super) async fn start(settings: &Settings, flags: &[String]) -> Result<Self> {
        let plan = LabPlan {
            members: Some(MEMBERS),
            node_args: flags.iter().map(OsString::from).collect(),
            ..LabPlan::of(settings.node.clone(), 1)
        };
        let (lab, session) = Session::start(plan, FORMATION_TIMEOUT).await?;
        let endpoints = session.state(|state| {
            let urls = state.members.values().map(|member| member.plan.client_url.parse());
            urls.collect::<Result<_, _>>()
        });
        Ok(Self { lab, session, endpoints: endpoints.context("read the members' addresses")? })
    }

    /// Makes each fsync of each member slower by `millis`; 0 changes nothing.
    pub(super) async fn slow_syncs(&self, millis: u32) -> Result<()> {
        for member in self.members().into_iter().filter(|_| millis > 0) {
            let fault = Fault::SlowSync { member, millis };
            let done = self.session.ask(Command::Inject { fault }).await;
            done.with_context(|| format!("slow the disk of {member}"))?;
        }
        Ok(())
    }

    pub(super) async fn end(self) {
        self.lab.shutdown().await;
    }

    pub(super) async fn observe(&self, load: Load) -> Result<Figures> {
        let target = Target::at(self.endpoints.clone(), &Dialler::default());
        let figures = load.observe(&target).await;
        target.end().await;
        figures
    }

    fn members(&self) -> Vec<MemberNo> {
        self.session.state(|state| state.members.keys().copied().collect())
    }

    /// Process ids of the leader and of a follower.
    pub(super) fn processes(&self) -> Option<(u32, u32)> {
        self.session.state(|state| {
            let leader = convergence::agreed_leader(state)?;
            let pid = |no: MemberNo| match state.members.get(&no)?.process {
                Process::Up { pid } => Some(pid),
                Process::Planned | Process::Paused { .. } | Process::Down { .. } => None,
            };
            let follower = state.members.keys().copied().find(|no| *no != leader)?;
            Some((pid(leader)?, pid(follower)?))
        })
    }

    /// Delays every message between two members by `millis`.
    pub(super) async fn delay(&self, millis: u32) -> Result<()> {
        let members = self.members();
        for from in &members {
            for to in members.iter().filter(|to| *to != from) {
                let link = Link { from: *from, to: *to };
                let condition = LinkCondition::Delayed { millis, jitter_millis: 0 };
                let command = Command::SetLink { link, condition };
                self.session.ask(command).await.context("delay a link")?;
            }
        }
        Ok(())
    }

    /// Highest term that a member has reported.
    fn term(&self) -> u64 {
        self.session.state(|state| {
            let terms = state.members.values().filter_map(|member| member.status.as_ref());
            terms.map(|status| status.term.0).max().unwrap_or(0)
        })
    }

    /// Puts keys through all members for this time, and measures the load.
    pub(super) async fn load(&self, duration: Duration) -> Result<LoadResults> {
        let (term, began) = (self.term(), Instant::now());
        let load = Load {
            kind: Kind::Put,
            clients: CLIENTS,
            connections: self.endpoints.len(),
            value_bytes: VALUE_BYTES,
            keys: 100 * CLIENTS as u64,
            length: Length::Time(duration),
        };
        let figures = self.observe(load).await?;
        let minutes = began.elapsed().as_secs_f64() / 60.0;
        let elections_per_minute = (self.term() - term) as f64 / minutes;
        Ok(LoadResults { figures, elections_per_minute })
    }
}
