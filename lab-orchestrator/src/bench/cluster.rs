//! A cluster of three members of one program, started for a measurement.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use http::Uri;
use lab_protocol::MemberNo;
use serde::Serialize;
use tempfile::TempDir;
use tokio::sync::mpsc;

use crate::supervisor::{Launch, Order, Output, ProcessEvent, Supervisor, reserve};

/// Number of members of each cluster.
const MEMBERS: u8 = 3;

/// Capacity of the queue of process events. It is emptied whenever members are ended.
const PROCESS_EVENTS_CAPACITY: usize = 64;

/// The cluster that is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Side {
    /// Our node.
    Ours,
    /// Real etcd.
    Etcd,
    /// The cluster at the given endpoints.
    Endpoints,
}

impl Side {
    /// Returns the name of this side in the results.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Etcd => "etcd",
            Self::Endpoints => "endpoints",
        }
    }
}

/// The program to start.
#[derive(Clone, Debug)]
pub(super) struct Program {
    pub(super) side: Side,
    pub(super) path: PathBuf,
    /// The flags for TLS; empty for plaintext.
    pub(super) tls_flags: Vec<String>,
}

/// Three running members. Dropping this value kills the members and waits until they have ended.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) endpoints: Vec<Uri>,
    events: mpsc::Receiver<ProcessEvent>,
    program: PathBuf,
    members: Vec<Member>,
    supervisor: Option<Supervisor>,
    data: Option<TempDir>,
}

/// One member, which can be started again.
#[derive(Debug)]
struct Member {
    number: MemberNo,
    args: Vec<OsString>,
    output: Output,
    is_started: bool,
}

impl Program {
    /// Starts three members with empty data directories below `root`.
    pub(super) async fn start(&self, root: &Path) -> Result<Cluster> {
        let data = tempfile::Builder::new()
            .prefix(self.side.word())
            .tempdir_in(root)
            .context("make data directories")?;
        let reservation = reserve(MEMBERS, &[]).context("find free ports")?;
        let ports = &reservation.members;
        let (process_events, events) = mpsc::channel(PROCESS_EVENTS_CAPACITY);
        let supervisor = Supervisor::start(process_events).context("start the supervisor")?;
        let scheme = if self.tls_flags.is_empty() { "http" } else { "https" };
        let peers: Vec<_> = (1..=MEMBERS)
            .zip(ports)
            .map(|(number, ports)| format!("m{number}={scheme}://127.0.0.1:{}", ports.peer))
            .collect();
        let token = data.path().file_name().unwrap_or_default().to_string_lossy().into_owned();
        let mut endpoints = Vec::new();
        let mut members = Vec::new();
        for (number, ports) in (1..=MEMBERS).zip(ports) {
            let client = format!("{scheme}://127.0.0.1:{}", ports.client);
            let peer = format!("{scheme}://127.0.0.1:{}", ports.peer);
            let mut args: Vec<OsString> = self.tls_flags.iter().map(Into::into).collect();
            let mut flag = |name: &str, value: &str| {
                args.push(name.into());
                args.push(value.into());
            };
            flag("--name", &format!("m{number}"));
            flag("--data-dir", &data.path().join(format!("m{number}")).to_string_lossy());
            flag("--listen-client-urls", &client);
            flag("--advertise-client-urls", &client);
            flag("--listen-peer-urls", &peer);
            flag("--initial-advertise-peer-urls", &peer);
            flag("--initial-cluster", &peers.join(","));
            flag("--initial-cluster-token", &token);
            flag("--initial-cluster-state", "new");
            match self.side {
                Side::Ours => args.push("--exit-on-stdin-eof".into()),
                // Log only errors: writing warnings about slow disks would take time, too.
                Side::Etcd => {
                    flag("--log-level", "error");
                    flag("--logger", "zap");
                }
                Side::Endpoints => bail!("start a cluster that is given by its endpoints"),
            }
            let (number, output) = (MemberNo(number), Output::new(None));
            members.push(Member { number, args, output, is_started: false });
            endpoints.push(client.parse().context("write an address")?);
        }
        let (program, supervisor, data) = (self.path.clone(), Some(supervisor), Some(data));
        let mut cluster = Cluster { endpoints, events, program, members, supervisor, data };
        cluster.start_ended_members().await;
        Ok(cluster)
    }
}

impl Cluster {
    /// Starts each member that has no process.
    pub(super) async fn start_ended_members(&mut self) {
        let Some(supervisor) = &self.supervisor else { return };
        for member in self.members.iter_mut().filter(|member| !member.is_started) {
            member.is_started = true;
            let launch = Launch {
                member: member.number,
                program: self.program.clone(),
                args: member.args.clone(),
                environment: BTreeMap::new(),
                output: member.output.clone(),
            };
            supervisor.order(Order::Start(Box::new(launch))).await;
        }
    }

    /// Ends the members at these positions by `order`, and waits until they have ended.
    pub(super) async fn end_members(
        &mut self,
        positions: &[usize],
        order: fn(MemberNo) -> Order,
    ) -> Result<()> {
        let supervisor = self.supervisor.as_ref().context("reach the members' processes")?;
        for member in positions.iter().map(|position| &self.members[*position]) {
            supervisor.order(order(member.number)).await;
        }
        while positions.iter().any(|position| self.members[*position].is_started) {
            let event = self.events.recv().await.context("receive the members' processes")?;
            if let ProcessEvent::Ended { member, ended, asked, .. } = event {
                if !asked {
                    bail!("keep {member} running; it ended: {ended:?}\n{}", self.last_lines());
                }
                self.members[usize::from(member.0) - 1].is_started = false;
            }
        }
        Ok(())
    }

    /// Waits until all members run; returns their process ids.
    pub(super) async fn pids(&mut self) -> Result<Vec<u32>> {
        let mut pids = Vec::new();
        while pids.len() < usize::from(MEMBERS) {
            match self.events.recv().await {
                Some(ProcessEvent::Up { pid, .. }) => pids.push(pid),
                Some(ProcessEvent::Ended { member, ended, .. }) => {
                    bail!("start {member}, which ended: {ended:?}\n{}", self.last_lines());
                }
                Some(ProcessEvent::Paused { .. } | ProcessEvent::Resumed { .. }) => {}
                None => bail!("receive the members' processes"),
            }
        }
        Ok(pids)
    }

    /// Returns the last lines of the output of every member, for an error message.
    pub(super) fn last_lines(&self) -> String {
        let lines = |member: &Member| member.output.last_lines(5).join("\n");
        self.members.iter().map(lines).collect::<Vec<_>>().join("\n")
    }

    /// Kills every member and deletes its data.
    pub(super) async fn end(mut self) {
        let (supervisor, data) = (self.supervisor.take(), self.data.take());
        // Dropping the supervisor blocks a thread until the members have ended. An error means a
        // panic, which was already printed.
        tokio::task::spawn_blocking(move || {
            drop(supervisor);
            drop(data);
        })
        .await
        .ok();
    }
}
