//! The lab's loop: each turn handles one input completely.
//!
//! Each field of [`Loop`] has its own state and methods, and gets the shared [`Context`] as an
//! argument. The loop itself only does the work that needs several of them: it waits for inputs
//! (here), carries out [`commands`], [`starts`] members, and ends a cluster ([`ending`]).

mod authentication;
mod backups;
mod by_hand;
mod clients;
mod commands;
mod context;
mod data_dirs;
mod ending;
mod faults;
mod journal;
mod kubelet;
mod links;
mod members;
mod named_clients;
mod processes;
mod programs;
mod restore;
mod snapshots;
mod starts;
mod terminal;
mod tools;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use lab_core::terminal::MemberAddresses;
use lab_protocol::{
    CallEvent, CommandId, CommandSource, Ended, Event, MemberNo, MemberPlan, Process, ProgramEvent,
    TerminalOutput, WorkdirEvent,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use self::authentication::AuthenticationTest;
use self::backups::{Backups, ToolReport};
use self::by_hand::{Adoptions, update_finder, write_running_lab};
use self::clients::{ClientInput, LabClients};
use self::context::Context;
use self::faults::{ControlReply, Faults};
use self::journal::CommandJournal;
use self::kubelet::Kubelet;
use self::links::LinkReports;
use self::members::MemberChanges;
use self::named_clients::NamedClients;
use self::processes::Processes;
pub(super) use self::programs::CAPACITY as PROGRAM_EVENTS_CAPACITY;
use self::programs::Programs;
use self::restore::Restore;
use self::snapshots::Snapshots;
use self::terminal::Terminal;
use super::change::ChangeResult;
use super::pending::Await;
use super::privacy::PrivateBackup;
use crate::clients::MakeClients;
use crate::clock::{RunClock, wall_millis};
use crate::engine::{Addresses, Engine};
use crate::handle::Request;
use crate::journal::JournalWriter;
use crate::kubernetes::ControlPlane;
use crate::network::{LinkEvent, Network, ProgramEvents, ProgramTls};
use crate::observer::{Finder, FoundProcess, Observer};
use crate::security::{Certificates, Password};
use crate::supervisor::{
    ApiAccess, LabDirectory, LabRecord, Output, ProcessEvent, ProgramPlan, Reservation, Supervisor,
    has_cluster,
};
use crate::workload::Dialler;

/// Maximum number of inputs of one kind that are handled in one turn.
const BATCH: usize = 1024;

/// The parts of the lab that the loop owns and controls.
pub(super) struct Parts {
    /// Members that may run, ascending.
    pub(super) plans: Vec<MemberPlan>,
    /// The record of the cluster on disk.
    pub(super) record: LabRecord,
    pub(super) ports: Reservation,
    pub(super) clock: RunClock,
    pub(super) seed: u64,
    pub(super) engine: Engine,
    pub(super) engine_version: String,
    pub(super) addresses: Addresses,
    /// The lab's CA, if the cluster has TLS.
    pub(super) certificates: Option<Arc<Certificates>>,
    /// The password of the programs, if they log in.
    pub(super) password: Option<Password>,
    /// The folder with the first members' certificates, if a person manages them.
    pub(super) own_certificates: Option<PathBuf>,
    pub(super) control_plane: Option<ControlPlane>,
    /// Connections as root, for changes of members and users.
    pub(super) dialler: Dialler,
    pub(super) directory: Arc<LabDirectory>,
    pub(super) outputs: Arc<BTreeMap<MemberNo, Output>>,
    pub(super) network: Network,
    pub(super) observer: Observer,
    pub(super) finder: Finder,
    pub(super) supervisor: Supervisor,
    /// Whether the members' program can simulate power losses.
    pub(super) power: bool,
    pub(super) make_clients: Option<MakeClients>,
    pub(super) programs: BTreeMap<MemberNo, ProgramPlan>,
    pub(super) program_tls: ProgramTls,
    pub(super) api: Option<ApiAccess>,
    pub(super) backup: Option<PrivateBackup>,
}

impl Parts {
    /// The addresses of all members, also of those that are not added yet.
    pub(super) fn member_addresses(&self) -> impl Iterator<Item = MemberAddresses> {
        (1..).map(MemberNo).zip(&self.ports.members).map(|(member, ports)| MemberAddresses {
            member,
            client_url: self.addresses.client_url(*ports),
            peer_url: self.addresses.peer_url(member),
            listen_peer_url: self.addresses.listen_peer_url(*ports),
        })
    }

    /// The data directory of a member's next start.
    fn data_dir(&self, member: MemberNo) -> PathBuf {
        let chosen = self.record.data_dirs.get(&member);
        chosen
            .map_or(self.directory.data_path(member), |dir| self.directory.workdir_path().join(dir))
    }

    /// Whether the members need certificates or manifests in the working directory.
    fn is_installed_on_workdir(&self) -> bool {
        self.own_certificates.is_some() || self.control_plane.is_some()
    }
}

/// Sources of the loop's inputs that belong to none of its fields.
pub(super) struct Inputs {
    pub(super) requests: mpsc::Receiver<Request>,
    pub(super) observed: mpsc::Receiver<Event>,
    pub(super) processes: mpsc::Receiver<ProcessEvent>,
    pub(super) found: mpsc::Receiver<FoundProcess>,
    /// Cancelled when the lab must end.
    pub(super) ended: CancellationToken,
}

/// The loop's state.
pub(super) struct Loop {
    lab: Context,
    /// Whether the lab is starting over: old processes are ending, new ones have not been started.
    starting_over: bool,
    adoptions: Adoptions,
    authentication: AuthenticationTest,
    backups: Backups,
    changes: MemberChanges,
    clients: LabClients,
    faults: Faults,
    kubelet: Kubelet,
    links: LinkReports,
    named_clients: NamedClients,
    programs: Programs,
    restore: Restore,
    snapshots: Snapshots,
    terminal: Terminal,
}

/// One input of the loop.
enum Input {
    /// `None`: every handle is gone.
    Request(Option<Request>),
    LinkEvents(Vec<LinkEvent>),
    /// Reports of the members.
    Observed(Vec<Event>),
    Clients(ClientInput),
    Program(MemberNo, ProgramEvent),
    /// A copy of a program must start again.
    RestartDue,
    /// `None`: the supervisor's thread is gone.
    Process(Option<ProcessEvent>),
    /// A process answers at the port of a member that is down.
    Found(FoundProcess),
    MembersChanged {
        id: CommandId,
        answer: Result<ChangeResult, String>,
    },
    /// Whether the cluster has authentication, or why this is unknown.
    AuthenticationTested(Result<bool, String>),
    LineEnded(TerminalOutput),
    /// A line of the command *restore* has ended, or none has begun yet.
    RestoreDue(Option<CommandId>),
    Backups(ToolReport),
    /// The list of database files in the working directory is ready.
    WorkdirScanned,
    /// Removed members did not end in time.
    LeavingDue,
    /// A fault must change or end, or a scheduled command is due.
    FaultsDue,
    ControlReply(ControlReply),
    /// The manifests must be read again.
    ManifestsDue,
    /// The traffic of the links must be reported.
    TrafficDue,
    /// The lab must end.
    End,
}

impl Input {
    /// Whether this input can change which members are down.
    fn is_about_processes(&self) -> bool {
        matches!(
            self,
            Self::ManifestsDue
                | Self::Request(_)
                | Self::RestoreDue(_)
                | Self::Process(_)
                | Self::Found(_)
                | Self::MembersChanged { .. }
        )
    }
}

impl Loop {
    pub(super) fn new(
        parts: Parts,
        journal: JournalWriter,
        link_events: mpsc::Receiver<LinkEvent>,
        program_events: (ProgramEvents, mpsc::Receiver<(MemberNo, ProgramEvent)>),
    ) -> Self {
        let journal = CommandJournal::new(journal, parts.password.clone(), parts.backup);
        Self {
            lab: Context { parts, journal, processes: Processes::default() },
            starting_over: false,
            adoptions: Adoptions::default(),
            authentication: AuthenticationTest::default(),
            backups: Backups::default(),
            changes: MemberChanges::default(),
            clients: LabClients::default(),
            faults: Faults::default(),
            kubelet: Kubelet::default(),
            links: LinkReports::new(link_events),
            named_clients: NamedClients::default(),
            programs: Programs::new(program_events.0, program_events.1),
            restore: Restore::default(),
            snapshots: Snapshots::default(),
            terminal: Terminal::default(),
        }
    }

    /// Runs until the lab ends.
    pub(super) async fn run(
        mut self,
        run: String,
        hold_back: BTreeSet<MemberNo>,
        mut inputs: Inputs,
    ) {
        self.begin_run(run);
        if has_cluster(self.lab.parts.directory.root()) {
            self.lab.journal.append(Event::Workdir(WorkdirEvent::Resumed));
        }
        write_running_lab(&mut self.lab).await;
        let members: Vec<_> = self.lab.parts.plans.iter().map(|plan| plan.member).collect();
        for member in members.into_iter().filter(|member| !hold_back.contains(member)) {
            if let Err(why) = self.start(member).await {
                let (ended, last_lines) = (Ended::NotStarted { why }, Vec::new());
                let event = ProcessEvent::Ended { member, ended, asked: false, last_lines };
                self.handle_process_event(event).await;
            }
        }
        update_finder(&self.lab, self.starting_over);
        self.snapshots.scan(&self.lab);
        loop {
            self.lab.journal.publish();
            let input = self.next_input(&mut inputs).await;
            let is_about_processes = input.is_about_processes();
            let lab = &mut self.lab;
            match input {
                Input::Request(Some(request)) => self.handle_request(request).await,
                Input::Request(None) | Input::End => break,
                Input::LinkEvents(events) => self.links.append(lab, events),
                Input::Observed(events) => {
                    for event in events {
                        lab.processes.append_report(&mut lab.journal, event);
                    }
                    members::record_removals(lab).await;
                }
                Input::Program(copy, event) => {
                    self.handle_program_event(copy, event);
                    self.drain_programs();
                }
                Input::RestartDue => self.programs.restart_due(lab),
                Input::Clients(input) => {
                    // A program's call comes before the change that it has made.
                    self.drain_programs();
                    self.clients.handle(&mut self.lab, input);
                }
                Input::Process(Some(event)) => self.handle_process_event(event).await,
                // The supervisor's thread is gone, and with it every process.
                Input::Process(None) => break,
                // The process belongs to the old cluster.
                Input::Found(_) if self.starting_over => {}
                Input::Found(found) => self.adoptions.adopt(lab, found).await,
                Input::MembersChanged { id, answer } => self.handle_change_answer(id, answer).await,
                Input::AuthenticationTested(result) => {
                    self.authentication.handle_result(lab, result)
                }
                Input::LineEnded(output) => self.handle_line_end(output),
                Input::RestoreDue(ended) => self.continue_restore(ended).await,
                Input::Backups(report) => {
                    self.backups.handle_report(lab, report);
                    self.snapshots.scan(lab);
                }
                Input::WorkdirScanned => self.snapshots.handle_scan(lab),
                Input::LeavingDue => self.changes.stop_leaving(lab).await,
                Input::FaultsDue => self.handle_due_faults().await,
                Input::ControlReply(reply) => self.faults.handle_reply(lab, reply),
                Input::ManifestsDue => self.follow_manifests().await,
                Input::TrafficDue => self.links.report_traffic(lab),
            }
            if is_about_processes {
                update_finder(&self.lab, self.starting_over);
            }
            self.authentication.begin_if_due(&self.lab);
        }
        self.finish(inputs).await;
    }

    /// Waits for the next input. Cancel safe, because every source is cancel safe.
    async fn next_input(&mut self, inputs: &mut Inputs) -> Input {
        let mut observed = Vec::new();
        let (leaving_at, faults_at) = (self.changes.due_at(), self.faults.due_at());
        let (traffic_at, restart_at) = (self.links.due_at(), self.programs.restart_at());
        tokio::select! {
            () = inputs.ended.cancelled() => Input::End,
            request = inputs.requests.recv() => Input::Request(request),
            event = inputs.processes.recv() => Input::Process(event),
            Some(found) = inputs.found.recv() => Input::Found(found),
            events = self.links.next() => Input::LinkEvents(events),
            _ = inputs.observed.recv_many(&mut observed, BATCH) => Input::Observed(observed),
            Some((copy, event)) = self.programs.next() => Input::Program(copy, event),
            input = self.clients.next() => Input::Clients(input),
            Some((id, answer)) = self.changes.next() => Input::MembersChanged { id, answer },
            Some(result) = self.authentication.next() => Input::AuthenticationTested(result),
            report = self.backups.next() => Input::Backups(report),
            Some(output) = self.terminal.next() => Input::LineEnded(output),
            ended = self.restore.due() => Input::RestoreDue(ended),
            () = self.snapshots.scanned() => Input::WorkdirScanned,
            () = wait_until(leaving_at) => Input::LeavingDue,
            Some(reply) = self.faults.next_reply() => Input::ControlReply(reply),
            () = wait_until(faults_at) => Input::FaultsDue,
            () = wait_until(self.kubelet.due_at()) => Input::ManifestsDue,
            () = wait_until(restart_at) => Input::RestartDue,
            () = wait_until(traffic_at) => Input::TrafficDue,
        }
    }

    /// Appends the first event of a run, and makes new clients.
    fn begin_run(&mut self, run: String) {
        let parts = &self.lab.parts;
        let token = parts.record.token.clone();
        let event = Event::RunStarted {
            run,
            seed: parts.seed,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            engine: parts.engine_version.clone(),
            token,
            wall_millis: wall_millis(),
            members: parts.plans.clone(),
        };
        self.clients.start(parts);
        self.links.reset_counters();
        self.lab.journal.append(event);
        for (&copy, plan) in &self.lab.parts.programs {
            let event = ProgramEvent::Planned(plan.name.clone());
            self.lab.journal.append(Event::Program { copy, event });
            if let Some(settings) = &plan.settings {
                let event = ProgramEvent::Configured(Box::new(settings.clone()));
                self.lab.journal.append(Event::Program { copy, event });
            }
            if let Some(declarations) = &plan.declarations {
                let event = ProgramEvent::Declared(Box::new(declarations.clone()));
                self.lab.journal.append(Event::Program { copy, event });
            }
        }
        self.named_clients.begin_run(&mut self.lab);
        self.authentication.plan_users(&mut self.lab);
    }

    /// Appends an event of a program. A hit ends its fault.
    fn handle_program_event(&mut self, copy: MemberNo, event: ProgramEvent) {
        let hit = match &event {
            ProgramEvent::Calls(call) => match **call {
                CallEvent::Hit { fault, .. } => Some(fault),
                _ => None,
            },
            _ => None,
        };
        self.programs.append(&mut self.lab, copy, event);
        if let Some(fault) = hit {
            self.faults.end_after_hit(&mut self.lab, copy, fault);
        }
    }

    /// Appends the events of programs that wait in their channel.
    fn drain_programs(&mut self) {
        for _ in 0..PROGRAM_EVENTS_CAPACITY {
            let Some((copy, event)) = self.programs.try_next() else { return };
            self.handle_program_event(copy, event);
        }
    }

    /// Appends a change of a process, and applies the lasting faults to a new process.
    async fn handle_process_event(&mut self, event: ProcessEvent) {
        let lab = &mut self.lab;
        let (member, process, note) = lab.processes.observe(&lab.parts, &lab.journal, event);
        let is_down = matches!(process, Process::Down { .. });
        if is_down {
            self.changes.process_ended(member);
            self.faults.process_ended(member);
        }
        let is_up = matches!(process, Process::Up { .. });
        lab.journal.append(Event::Process { member, process });
        if is_up {
            lab.processes.append_start(&mut lab.journal, member);
            self.faults.reapply(lab, member).await;
        }
        if let Some(text) = note {
            lab.journal.note(text);
        }
        self.start_after_faults().await;
        if is_down {
            self.await_next_process(member);
        }
        self.continue_starting_over().await;
    }

    /// Handles the answer to a membership change. The process of a new member is started.
    async fn handle_change_answer(&mut self, id: CommandId, answer: Result<ChangeResult, String>) {
        let result = match answer {
            Ok(ChangeResult::Added(added)) => return self.start_added_member(id, added).await,
            Ok(ChangeResult::Removed(member)) => {
                self.changes.handle_removal(&mut self.lab, member).await;
                Ok(())
            }
            Ok(ChangeResult::Other) => Ok(()),
            Err(why) => Err(why),
        };
        self.lab.journal.complete(Await::ChangeAnswered(id), &result);
    }

    /// Handles the end of a terminal line, which may have changed files or the authentication.
    fn handle_line_end(&mut self, output: TerminalOutput) {
        if lab_core::terminal::reports_authentication(&output.out) {
            self.authentication.repeat();
        }
        self.snapshots.scan(&self.lab);
        self.terminal.handle_line_end(&mut self.lab, output);
    }

    /// Switches the intermittent faults that are due, and carries out the commands that are due.
    async fn handle_due_faults(&mut self) {
        let commands = self.faults.handle_due(&mut self.lab).await;
        self.start_after_faults().await;
        for command in commands {
            let (reply, _) = oneshot::channel();
            self.handle_request(Request::Command { by: CommandSource::Lab, command, reply }).await;
        }
    }
}

/// Waits until a time; for ever if there is none.
async fn wait_until(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

/// Runs blocking work on a thread of its own.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(value) => value,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
