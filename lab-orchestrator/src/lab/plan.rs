//! The plan of a lab, its start and its end.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use lab_core::terminal::MemberAddresses;
use lab_protocol::MemberNo;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::installation::Installation;
use super::privacy::PrivateBackup;
use super::run_name::run_name;
use super::turn::{Inputs, Loop, PROGRAM_EVENTS_CAPACITY, run_blocking};
use super::users::PROBE;
use crate::clients::MakeClients;
use crate::clock::RunClock;
use crate::engine::{Engine, EngineError, EngineName};
use crate::handle::{LabHandle, REQUESTS_CAPACITY};
use crate::journal::{self, RING_BYTES};
use crate::network::{Encryption, Endpoint, LINK_EVENTS_CAPACITY, MemberKeys, Network, ProgramTls};
use crate::observer::{FOUND_CAPACITY, Finder, OBSERVATIONS_CAPACITY, Observer};
use crate::security::{Certificates, IssueError, NAMELESS, Password, ROOT, Security, credentials};
use crate::supervisor::{
    ApiAccess, DirectoryError, LabDirectory, LabRecord, MAX_MEMBERS, Output, PortError,
    ProgramPlan, Supervisor, reserve,
};
use crate::workload::Dialler;

/// Default number of members.
const DEFAULT_MEMBERS: u8 = 3;

/// Capacity of the channel of process events. When it is full, the supervisor waits for the loop.
/// It is large enough that this never happens while the loop waits for the supervisor.
const PROCESS_EVENTS_CAPACITY: usize = 256;

/// Settings of a lab.
pub struct LabPlan {
    /// Number of members, 1 to 9. With `None`, the cluster in the directory keeps its size, and a
    /// new cluster has three members.
    pub members: Option<u8>,
    /// Directory of the lab; with `None`, a temporary one is created.
    pub dir: Option<PathBuf>,
    /// Deletes the cluster that is in the directory.
    pub fresh: bool,
    /// Kind of the members' program.
    pub engine: EngineName,
    /// The program: our node, or etcd.
    pub node: PathBuf,
    /// Flags for every member, besides its own.
    pub node_args: Vec<OsString>,
    /// The least protection of the cluster. The cluster in the directory keeps a higher one.
    pub security: Security,
    /// Whether programs log in with a password. It needs [`Security::Users`].
    pub passwords: bool,
    /// The source of the members' certificates and flags, in a new cluster with TLS.
    pub installation: Installation,
    /// Seed of all random choices.
    pub seed: u64,
    /// Members whose process is not started with the lab; the command *restart* starts them.
    pub hold_back: BTreeSet<MemberNo>,
    /// Whether power losses can be simulated. Only the training program (`raft-node-training`)
    /// supports this.
    pub power: bool,
    /// Round trip between two members without any fault.
    pub round_trip: Duration,
    /// Constructor of the lab's own clients; without it workloads, puts and gets are refused.
    pub clients: Option<MakeClients>,
    /// The copies of programs; the command *restart* starts them.
    pub programs: BTreeMap<MemberNo, ProgramPlan>,
    /// The HTTP API that serves this lab, for `raft-lab env`.
    pub api: Option<ApiAccess>,
    /// The user's backup that the caller restores for the first start. The lab then reads no keys
    /// but those of its own clients, and no files.
    pub backup: Option<PrivateBackup>,
}

impl LabPlan {
    /// Settings of a temporary lab of default size, without clients.
    pub fn of(node: PathBuf, seed: u64) -> Self {
        Self {
            members: None,
            dir: None,
            fresh: false,
            engine: EngineName::RaftNode,
            node,
            node_args: Vec::new(),
            security: Security::Plain,
            passwords: false,
            installation: Installation::Lab,
            seed,
            hold_back: BTreeSet::new(),
            power: false,
            round_trip: Duration::ZERO,
            clients: None,
            programs: BTreeMap::new(),
            api: None,
            backup: None,
        }
    }
}

impl fmt::Debug for LabPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            members,
            dir,
            fresh,
            engine,
            node,
            node_args,
            security,
            passwords,
            installation,
            seed,
            hold_back,
            power,
            round_trip,
            clients,
            programs,
            api,
            backup,
        } = self;
        f.debug_struct("LabPlan")
            .field("members", members)
            .field("dir", dir)
            .field("fresh", fresh)
            .field("engine", engine)
            .field("node", node)
            .field("node_args", node_args)
            .field("security", security)
            .field("passwords", passwords)
            .field("installation", installation)
            .field("seed", seed)
            .field("hold_back", hold_back)
            .field("power", power)
            .field("round_trip", round_trip)
            .field("programs", programs)
            .field("api", api)
            .field("backup", backup)
            .field("clients", &clients.is_some())
            .finish()
    }
}

/// Why a lab did not start.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum StartError {
    #[error("a lab has 1 to 9 members, not {0}")]
    Size(u8),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Ports(#[from] PortError),
    #[error(transparent)]
    Certificates(#[from] IssueError),
    #[error("cannot read the members' certificates")]
    Keys(#[source] io::Error),
    #[error(transparent)]
    Installation(anyhow::Error),
    #[error("cannot start the supervisor's thread")]
    Supervisor(#[source] io::Error),
    #[error("cannot open the network's listeners on loopback")]
    Network(#[source] io::Error),
}

/// A running lab. It must be [`shutdown`](Self::shutdown); when it is dropped instead, every
/// process is killed.
#[derive(Debug)]
pub struct Lab {
    handle: LabHandle,
    directory: Arc<LabDirectory>,
    certificates: Option<Arc<Certificates>>,
    addresses: Vec<MemberAddresses>,
    ended: CancellationToken,
    running: JoinSet<()>,
}

impl Lab {
    /// Starts the lab and orders every member's process to start. The results are in the journal.
    pub async fn start(plan: LabPlan) -> Result<Self, StartError> {
        let engine = Engine::new(plan.engine, &plan.node, plan.node_args)?;
        if let Some(size) = plan.members.filter(|size| !(1..=9).contains(size)) {
            return Err(StartError::Size(size));
        }
        let directory = Arc::new(LabDirectory::open(plan.dir.as_deref(), plan.fresh)?);
        let record = directory.record(plan.members)?;
        // The peer URLs are in the members' data, so a cluster cannot get TLS here.
        if !plan.security.is_plain() && record.as_ref().is_some_and(|it| it.security.is_plain()) {
            return Err(DirectoryError::WithoutTls { path: directory.root().to_owned() }.into());
        }
        // Members may be added later, so each possible member has its ports, proxy, certificate and
        // observer from the start.
        let old_ports = record.as_ref().map_or(&[][..], |record| &record.ports);
        let ports = reserve(MAX_MEMBERS, old_ports)?;
        let run = run_name();
        let mut record = record.unwrap_or_else(|| {
            let size = plan.members.unwrap_or(DEFAULT_MEMBERS);
            LabRecord::new(size, format!("raftlab-{run}"), Vec::new(), plan.security)
        });
        record.security = record.security.max(plan.security);
        record.ports.clone_from(&ports.members);
        directory.write_record(&record)?;

        let clock = RunClock::start();
        let all_members: Vec<MemberNo> = (1..=MAX_MEMBERS).map(MemberNo).collect();
        let certificates = match record.security {
            Security::Plain => None,
            Security::Tls | Security::Users => Some(issue_certificates(&directory, &all_members)?),
        };
        let addresses = engine.addresses(certificates.is_some());
        let encryption = encryption(&engine, certificates.as_deref(), &all_members)?;
        let (link_event_sender, link_events) = mpsc::channel(LINK_EVENTS_CAPACITY);
        let (observations, observed) = mpsc::channel(OBSERVATIONS_CAPACITY);
        let (process_events, processes) = mpsc::channel(PROCESS_EVENTS_CAPACITY);
        let (requests, request_receiver) = mpsc::channel(REQUESTS_CAPACITY);

        let members = all_members.iter().copied().zip(ports.members.iter().copied());
        let endpoints: Vec<_> = members
            .clone()
            .map(|(member, ports)| Endpoint {
                member,
                peer_port: ports.peer,
                client_port: ports.client,
            })
            .collect();
        let mut network =
            Network::open(&endpoints, encryption, plan.seed, clock, link_event_sender)
                .await
                .map_err(StartError::Network)?;
        network.set_round_trip(plan.round_trip);
        let program_events = mpsc::channel(PROGRAM_EVENTS_CAPACITY);
        let tls = match (&certificates, &plan.installation) {
            (None, _) => ProgramTls::None,
            (Some(certificates), Installation::Lab) => ProgramTls::Ended(certificates.clone()),
            (Some(_), Installation::OwnCertificates | Installation::Kubeadm(..)) => {
                ProgramTls::Opaque
            }
        };
        let read = plan.programs.iter().map(|(copy, program)| {
            let keys = program.settings.iter().flat_map(|settings| settings.keys.keys().cloned());
            (*copy, Some((tls.clone(), program_events.0.clone(), keys.collect())))
        });
        for (copy, calls) in read.chain(plan.installation.program().map(|copy| (copy, None))) {
            network.listen_to(copy, calls).await.map_err(StartError::Network)?;
        }
        let declared = plan.programs.iter();
        network
            .aim_faults(declared.filter_map(|(copy, it)| Some((*copy, it.declarations.clone()?))));
        if let Some(certificates) = certificates.as_ref().filter(|_| plan.passwords) {
            certificates.issue_to_user(NAMELESS)?;
        }
        // Members without telemetry are polled, and their output is read.
        let (telemetry_ports, client_urls): (Vec<_>, Vec<_>) = match engine.has_control_socket() {
            true => {
                (members.clone().map(|(no, ports)| (no, ports.telemetry)).collect(), Vec::new())
            }
            false => {
                let url = |ports| addresses.client_url(ports).parse().expect("the lab's own URL");
                (Vec::new(), members.clone().map(|(no, ports)| (no, url(ports))).collect())
            }
        };
        let mut outputs = BTreeMap::new();
        let mut log_lines = BTreeMap::new();
        for &member in &all_members {
            let output = Output::new(Some(directory.output_path(member)));
            if !client_urls.is_empty() {
                log_lines.insert(member, output.listen());
            }
            outputs.insert(member, output);
        }
        let outputs = Arc::new(outputs);
        let observer = match engine.has_control_socket() {
            true => Observer::start(&telemetry_ports, clock, &observations),
            false => {
                let root = Dialler::new(credentials(certificates.as_deref(), ROOT));
                Observer::poll(client_urls, log_lines, &root, clock, &observations)
            }
        };
        let (found_sender, found) = mpsc::channel(FOUND_CAPACITY);
        let finder = Finder::start(&telemetry_ports, found_sender);
        let supervisor = Supervisor::start(process_events).map_err(StartError::Supervisor)?;
        let plans = record.current_members().into_iter();
        let plans = plans.map(|member| addresses.member_plan(member, &ports)).collect();
        let (writer, journal) = journal::open(clock, RING_BYTES);
        let engine_version = engine.version().await;
        let ended = CancellationToken::new();
        let ended_for_loop = ended.clone();
        let inputs = Inputs {
            requests: request_receiver,
            observed,
            processes,
            found,
            ended: ended_for_loop,
        };
        let mut parts = super::turn::Parts {
            plans,
            record,
            ports,
            clock,
            seed: plan.seed,
            engine,
            engine_version,
            addresses,
            certificates: certificates.clone(),
            password: plan.passwords.then(Password::new),
            own_certificates: None,
            control_plane: None,
            dialler: Dialler::new(credentials(certificates.as_deref(), ROOT)),
            directory: directory.clone(),
            outputs: outputs.clone(),
            network,
            observer,
            finder,
            supervisor,
            power: plan.power,
            make_clients: plan.clients,
            programs: plan.programs,
            program_tls: tls,
            api: plan.api,
            backup: plan.backup,
        };
        let parts = run_blocking(move || plan.installation.install(&mut parts).map(|()| parts));
        let parts = parts.await.map_err(StartError::Installation)?;
        let addresses = parts.member_addresses().collect();
        let lab = Loop::new(parts, writer, link_events, program_events);
        let mut running = JoinSet::new();
        running.spawn(lab.run(run, plan.hold_back, inputs));
        // Wait for the first event, so that callers never see an empty state.
        journal.follow(0).ready().await.ok();
        let handle = LabHandle { requests, journal, outputs };
        Ok(Self { handle, directory, certificates, addresses, ended, running })
    }

    /// The handle through which commands are submitted and the journal is read.
    pub fn handle(&self) -> &LabHandle {
        &self.handle
    }

    /// Directory of the lab.
    pub fn directory(&self) -> &LabDirectory {
        &self.directory
    }

    /// The addresses of all members, also of those that are not added yet.
    pub fn addresses(&self) -> &[MemberAddresses] {
        &self.addresses
    }

    /// The lab's CA, if the cluster has TLS.
    pub fn certificates(&self) -> Option<&Certificates> {
        self.certificates.as_deref()
    }

    /// Heals everything, stops every process (SIGTERM, after a deadline SIGKILL) and ends the
    /// journal. A temporary directory is deleted when its last user drops it.
    pub async fn shutdown(mut self) {
        self.ended.cancel();
        // If the loop panicked, the panic was printed and the supervisor has ended its processes.
        while self.running.join_next().await.is_some() {}
    }
}

/// Makes a new CA in the lab's directory, with certificates for these members and the lab's clients.
fn issue_certificates(
    directory: &LabDirectory,
    members: &[MemberNo],
) -> Result<Arc<Certificates>, StartError> {
    let certificates = Certificates::create(directory.new_certificates_dir()?)?;
    certificates.issue_to_user(PROBE)?;
    for &member in members {
        let [name, address] = Network::virtual_hosts(member);
        certificates.issue_to_member(member, &[&name, &address, "localhost", "127.0.0.1"])?;
    }
    Ok(Arc::new(certificates))
}

/// Returns what the network does with the TLS of these members.
fn encryption(
    engine: &Engine,
    certificates: Option<&Certificates>,
    members: &[MemberNo],
) -> Result<Encryption, StartError> {
    match (certificates, engine) {
        (None, _) => Ok(Encryption::None),
        (Some(_), Engine::Etcd(_)) => Ok(Encryption::Opaque),
        (Some(certificates), Engine::RaftNode(_)) => {
            let keys = |&member| Ok((member, MemberKeys::read(&certificates.of_member(member))?));
            let keys: io::Result<_> = members.iter().map(keys).collect();
            keys.map(Encryption::Ended).map_err(StartError::Keys)
        }
    }
}
