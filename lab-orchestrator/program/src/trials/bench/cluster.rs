//! A cluster of one program, started for a measurement.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use http::Uri;
use lab_orchestrator::engine::control;
use lab_orchestrator::supervisor::{
    Launch, Order, Output, ProcessEvent, Reservation, Supervisor, reserve,
};
use lab_protocol::MemberNo;
use serde::Serialize;
use tempfile::TempDir;
use tokio::sync::mpsc;

use super::distance::Relay;
use super::limits::disk_bytes;

/// Quota of each member, in bytes: more than any measurement writes.
const QUOTA_BYTES: u64 = 32 << 30;

/// Capacity of the queue of process events. It is emptied whenever members are ended.
const PROCESS_EVENTS_CAPACITY: usize = 64;

/// Time for a member to reply to an order at its control socket.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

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
    /// This machine, without a cluster.
    Machine,
    /// The time of a feature that no member can save.
    Limit,
}

impl Side {
    /// Returns the name of this side in the results.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Etcd => "etcd",
            Self::Endpoints => "endpoints",
            Self::Machine => "machine",
            Self::Limit => "limit",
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
    /// Further flags of every member.
    pub(super) flags: Vec<String>,
    /// Whether the members have a control socket. Only our node can have one.
    pub(super) has_control_socket: bool,
    pub(super) members: u8,
    /// A command that runs the program in its own process; empty for none.
    pub(super) wrapper: Vec<OsString>,
    /// Time that is added to each round trip between two members.
    pub(super) round_trip: Option<Duration>,
}

/// Running members. Dropping this value kills the members and waits until they have ended.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) endpoints: Vec<Uri>,
    events: mpsc::Receiver<ProcessEvent>,
    program: PathBuf,
    members: Vec<Member>,
    supervisor: Option<Supervisor>,
    data: Option<TempDir>,
    /// One for each member, if the members are far apart.
    relays: Vec<Relay>,
    /// Keeps other labs from the ports of a member that is starting or down.
    _reservation: Reservation,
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
    /// Three members without TLS.
    pub(super) fn new(side: Side, path: PathBuf) -> Self {
        Self {
            side,
            path,
            tls_flags: Vec::new(),
            flags: Vec::new(),
            has_control_socket: false,
            members: 3,
            wrapper: Vec::new(),
            round_trip: None,
        }
    }

    /// Starts the members with empty data directories below `root`.
    pub(super) async fn start(&self, root: &Path) -> Result<Cluster> {
        let mut cluster = self.prepare(root).await?;
        cluster.start_ended_members().await;
        Ok(cluster)
    }

    /// Returns a cluster whose members are not started yet.
    pub(super) async fn prepare(&self, root: &Path) -> Result<Cluster> {
        let data = tempfile::Builder::new()
            .prefix(self.side.word())
            .tempdir_in(root)
            .context("make data directories")?;
        let reservation = reserve(self.members, &[]).context("find free ports")?;
        let ports = &reservation.members;
        let (process_events, events) = mpsc::channel(PROCESS_EVENTS_CAPACITY);
        let supervisor = Supervisor::start(process_events).context("start the supervisor")?;
        let scheme = if self.tls_flags.is_empty() { "http" } else { "https" };
        let url = |port: u16| format!("{scheme}://127.0.0.1:{port}");
        let mut advertised_ports: Vec<_> = ports.iter().map(|ports| ports.peer).collect();
        let relays = self.redirect_to_relays(&mut advertised_ports).await?;
        let peers: Vec<_> = (1..=self.members)
            .zip(&advertised_ports)
            .map(|(number, port)| format!("m{number}={}", url(*port)))
            .collect();
        let token = data.path().file_name().unwrap_or_default().to_string_lossy().into_owned();
        let mut command = [&self.wrapper[..], &[self.path.clone().into()]].concat();
        let program = command.remove(0).into();
        let mut endpoints = Vec::new();
        let mut members = Vec::new();
        for ((number, ports), advertised) in (1..=self.members).zip(ports).zip(advertised_ports) {
            let client = url(ports.client);
            let mut args = command.clone();
            args.extend(self.tls_flags.iter().chain(&self.flags).map(Into::into));
            let mut flag = |name: &str, value: &str| {
                args.push(name.into());
                args.push(value.into());
            };
            flag("--name", &format!("m{number}"));
            flag("--data-dir", &data.path().join(format!("m{number}")).to_string_lossy());
            flag("--listen-client-urls", &client);
            flag("--advertise-client-urls", &client);
            flag("--listen-peer-urls", &url(ports.peer));
            flag("--initial-advertise-peer-urls", &url(advertised));
            flag("--initial-cluster", &peers.join(","));
            flag("--initial-cluster-token", &token);
            flag("--initial-cluster-state", "new");
            flag("--quota-backend-bytes", &QUOTA_BYTES.to_string());
            if self.has_control_socket {
                let socket = data.path().join(format!("m{number}.control"));
                flag("--lab-control", &socket.to_string_lossy());
            }
            match self.side {
                Side::Ours => args.push("--exit-on-stdin-eof".into()),
                // Log only errors: writing warnings about slow disks would take time, too.
                Side::Etcd => {
                    flag("--log-level", "error");
                    flag("--logger", "zap");
                }
                Side::Endpoints | Side::Machine | Side::Limit => {
                    bail!("start a side without a program")
                }
            }
            let (number, output) = (MemberNo(number), Output::new(None));
            members.push(Member { number, args, output, is_started: false });
            endpoints.push(client.parse().context("write an address")?);
        }
        Ok(Cluster {
            endpoints,
            events,
            program,
            members,
            supervisor: Some(supervisor),
            data: Some(data),
            relays,
            _reservation: reservation,
        })
    }

    /// If the members are far apart, replaces each peer port by that of a new relay to it.
    async fn redirect_to_relays(&self, peer_ports: &mut [u16]) -> Result<Vec<Relay>> {
        let Some(round_trip) = self.round_trip else { return Ok(Vec::new()) };
        let mut relays = Vec::new();
        for port in peer_ports {
            let relay = Relay::start(*port, round_trip).await.context("start a relay")?;
            *port = relay.port;
            relays.push(relay);
        }
        Ok(relays)
    }
}

impl Member {
    /// Returns the position of a flag's value among the arguments. Panics without this flag.
    fn position_of(&self, flag: &str) -> usize {
        self.args.iter().position(|word| word == flag).expect("each member has this flag") + 1
    }

    fn value_of(&self, flag: &str) -> &OsString {
        &self.args[self.position_of(flag)]
    }
}

impl Cluster {
    /// The data directory of the member at a position.
    pub(super) fn data_dir(&self, position: usize) -> PathBuf {
        self.members[position].value_of("--data-dir").into()
    }

    /// The URL at which peers reach the member at a position.
    pub(super) fn peer_url(&self, position: usize) -> String {
        self.members[position].value_of("--initial-advertise-peer-urls").display().to_string()
    }

    /// Gives flags of all members other values, from their next start on.
    pub(super) fn replace_flags(&mut self, flags: &[(&str, &str)]) {
        for member in &mut self.members {
            for (flag, value) in flags {
                let position = member.position_of(flag);
                member.args[position] = value.into();
            }
        }
    }

    /// Changes the time that is added to each round trip, if the program has such a time.
    pub(super) fn set_round_trip(&self, round_trip: Duration) {
        for relay in &self.relays {
            relay.set_round_trip(round_trip);
        }
    }

    /// Makes each fsync of each member slower by `millis`. Panics without control sockets.
    pub(super) async fn slow_syncs(&self, millis: u32) -> Result<()> {
        let order = control::Order::SlowSyncs { millis };
        for member in &self.members {
            let socket = Path::new(member.value_of("--lab-control"));
            let sent = control::send_order(socket, &order, REPLY_TIMEOUT).await;
            sent.with_context(|| format!("slow the disk of {}", member.number))?;
        }
        Ok(())
    }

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

    /// Waits until all members run; returns their process ids in the order of the endpoints.
    pub(super) async fn pids(&mut self) -> Result<Vec<u32>> {
        let mut pids = BTreeMap::new();
        while pids.len() < self.members.len() {
            match self.events.recv().await {
                Some(ProcessEvent::Up { member, pid, .. }) => {
                    pids.insert(member, pid);
                }
                Some(ProcessEvent::Ended { member, ended, .. }) => {
                    bail!("start {member}, which ended: {ended:?}\n{}", self.last_lines());
                }
                Some(ProcessEvent::Paused { .. } | ProcessEvent::Resumed { .. }) => {}
                None => bail!("receive the members' processes"),
            }
        }
        Ok(pids.into_values().collect())
    }

    /// Mean disk space of a member, in bytes.
    pub(super) fn disk_bytes(&self) -> Option<u64> {
        Some(disk_bytes(self.data.as_ref()?.path()) / self.members.len() as u64)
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

/// Looks for a program in the directories of `PATH`.
pub(super) fn find_in_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|path| path.is_file())
}

/// Returns the sides in the order of a round: the first one changes with every round.
pub(super) fn in_turns(programs: &[Program], round: u32) -> Vec<&Program> {
    let mut order: Vec<_> = programs.iter().collect();
    if round.is_multiple_of(2) {
        order.reverse();
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lab took the ports of a cluster whose members did not listen yet.
    #[test]
    fn a_cluster_keeps_its_ports_while_its_members_are_down() {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let root = tempfile::tempdir().expect("a directory");
        let never_listens = Program::new(Side::Ours, "true".into());
        let start = || runtime.block_on(never_listens.start(root.path())).expect("a cluster");
        let first = start();
        let second = start();
        assert_ne!(first.endpoints, second.endpoints);
    }
}
