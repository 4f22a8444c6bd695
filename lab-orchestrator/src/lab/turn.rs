//! The lab's loop: each turn handles one input completely.

mod authentication;
mod backups;
mod by_hand;
mod ending;
mod faults;
mod members;
mod snapshots;
mod starts;
mod typed;
mod wipe;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use lab_core::{Change, Effect, decide};
use lab_protocol::{
    Command, CommandId, CommandSource, Ended, Endpoints, Event, MemberNo, MemberPlan, MixSpec,
    Process, TerminalOutput, WorkloadSpec,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use self::authentication::AuthenticationTest;
use self::faults::{ControlReply, Faults};
use self::snapshots::Snapshots;
use super::change::ChangeResult;
use super::pending::{Await, Pending, PendingCommands};
use super::traffic::Traffic;
use crate::clients::{CLIENT_EVENTS_CAPACITY, ClientSettings, Clients, MakeClients, MemberUrls};
use crate::clock::{RunClock, wall_millis};
use crate::engine::control::Order as ControlOrder;
use crate::engine::{Addresses, Engine, Restored};
use crate::fabric::{Fabric, LinkEvent};
use crate::handle::{Request, SubmitError};
use crate::journal::JournalWriter;
use crate::observer::{ExpectedReports, Finder, FoundProcess, Observer};
use crate::security::{APP, Certificates, ROOT, credentials};
use crate::supervisor::{
    LabDirectory, LabRecord, Order, Output, ProcessEvent, Reservation, Supervisor,
};
use crate::workload::Dialler;
use lab_terminal::{describe_end, with_causes, without_passwords};

/// Minimum time between two reports of the links' traffic.
const TRAFFIC_EVERY: Duration = Duration::from_millis(100);

/// Maximum number of inputs of one kind that are handled in one turn.
const BATCH: usize = 1024;

/// Time for processes to end by themselves at the end of a run.
const STOP_DEADLINE: Duration = Duration::from_secs(5);

/// Maximum number of commands in progress; more are refused.
const MAX_PENDING: usize = 256;

const NO_POWER_LOSS: &str = "only the training program can lose its disk's power or end at a \
    failpoint; a scenario uses this program with `training = true`";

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
    pub(super) directory: Arc<LabDirectory>,
    pub(super) outputs: Arc<BTreeMap<MemberNo, Output>>,
    pub(super) fabric: Fabric,
    pub(super) observer: Observer,
    pub(super) finder: Finder,
    pub(super) supervisor: Supervisor,
    /// Whether the members' program can simulate power losses.
    pub(super) power: bool,
    pub(super) make_clients: Option<MakeClients>,
}

/// Sources of the loop's inputs.
pub(super) struct Inputs {
    pub(super) requests: mpsc::Receiver<Request>,
    pub(super) link_events: mpsc::Receiver<LinkEvent>,
    pub(super) observed: mpsc::Receiver<Event>,
    pub(super) processes: mpsc::Receiver<ProcessEvent>,
    pub(super) found: mpsc::Receiver<FoundProcess>,
    /// Cancelled when the lab must end.
    pub(super) ended: CancellationToken,
}

/// The lab's own clients, and their reports.
struct ClientsAndReports {
    clients: Box<dyn Clients>,
    reports: mpsc::Receiver<Event>,
}

/// The loop's state.
pub(super) struct Loop {
    parts: Parts,
    journal: JournalWriter,
    clients: Option<ClientsAndReports>,
    pending_commands: PendingCommands,
    last_command: u64,
    /// Read-backs in progress; each returns whether it was complete.
    read_backs: JoinSet<(CommandId, bool)>,
    /// Membership changes in progress.
    changes: JoinSet<(CommandId, Result<ChangeResult, String>)>,
    /// Connections as root, for changes of members and users.
    dialler: Dialler,
    authentication: AuthenticationTest,
    /// Removed members that still run, with the time at which they are stopped.
    leaving: BTreeMap<MemberNo, Instant>,
    /// Terminal lines in progress.
    terminal_lines: JoinSet<TerminalOutput>,
    /// Member id in the output of the last `member add` at the terminal.
    last_added_id: Option<String>,
    /// Variables that the user has set at the terminal.
    exported: BTreeMap<String, String>,
    /// Database files that were found on the desk, which is the working directory of the terminal.
    snapshots: Snapshots,
    /// Data directories of members that were started by a terminal line or by hand. They can differ
    /// from the directory that the lab would choose.
    data_dirs: BTreeMap<MemberNo, PathBuf>,
    /// First revisions of members without telemetry that start from a restored snapshot.
    restored: BTreeMap<MemberNo, Restored>,
    /// Cluster tokens of members whose token differs from the lab's.
    tokens: BTreeMap<MemberNo, String>,
    /// Members whose process was ordered to start and has not been reported yet.
    starting: BTreeSet<MemberNo>,
    /// For each member that is down, the last note about a process that answered at the member's
    /// port but was not adopted. The same note is not appended twice.
    adoption_notes: BTreeMap<MemberNo, String>,
    /// Whether the lab is starting over: old processes are ending, new ones have not been started.
    starting_over: bool,
    /// The lab's own backups.
    backups: backups::Backups,
    /// Active faults.
    faults: Faults,
    /// Orders at members' control sockets that have no reply yet.
    controls: JoinSet<ControlReply>,
    /// Members whose process was ordered to end itself.
    ending: BTreeSet<MemberNo>,
    traffic: Traffic,
    /// Time of the next report of the links' traffic.
    traffic_at: Option<Instant>,
}

/// One input of the loop.
enum Input {
    /// `None`: every handle is gone.
    Request(Option<Request>),
    LinkEvents(Vec<LinkEvent>),
    /// Reports of the members.
    Observed(Vec<Event>),
    /// Reports of the lab's own clients.
    Clients(Vec<Event>),
    /// `None`: the supervisor's thread is gone.
    Process(Option<ProcessEvent>),
    /// A process answers at the port of a member that is down.
    Found(FoundProcess),
    ReadBack {
        id: CommandId,
        complete: bool,
    },
    MembersChanged {
        id: CommandId,
        answer: Result<ChangeResult, String>,
    },
    /// Whether the cluster has authentication, or why this is unknown.
    AuthenticationTested(Result<bool, String>),
    LineEnded(TerminalOutput),
    Backups(backups::ToolReport),
    /// The list of database files on the desk is ready.
    DeskScanned,
    /// Removed members did not end in time.
    LeavingDue,
    /// A fault must change or end, or a scheduled command is due.
    FaultsDue,
    ControlReply(ControlReply),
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
            Self::Request(_) | Self::Process(_) | Self::Found(_) | Self::MembersChanged { .. }
        )
    }
}

impl Loop {
    pub(super) fn new(parts: Parts, journal: JournalWriter) -> Self {
        Self {
            dialler: Dialler::new(credentials(parts.certificates.as_deref(), ROOT)),
            authentication: AuthenticationTest::default(),
            parts,
            journal,
            clients: None,
            pending_commands: PendingCommands::default(),
            last_command: 0,
            read_backs: JoinSet::new(),
            changes: JoinSet::new(),
            terminal_lines: JoinSet::new(),
            last_added_id: None,
            exported: BTreeMap::new(),
            snapshots: Snapshots::default(),
            data_dirs: BTreeMap::new(),
            restored: BTreeMap::new(),
            leaving: BTreeMap::new(),
            tokens: BTreeMap::new(),
            starting: BTreeSet::new(),
            adoption_notes: BTreeMap::new(),
            starting_over: false,
            backups: backups::Backups::default(),
            faults: Faults::default(),
            controls: JoinSet::new(),
            ending: BTreeSet::new(),
            traffic: Traffic::default(),
            traffic_at: None,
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
        self.write_running_lab().await;
        let members: Vec<_> = self.parts.plans.iter().map(|plan| plan.member).collect();
        for member in members.into_iter().filter(|member| !hold_back.contains(member)) {
            if let Err(why) = self.start(member).await {
                let (ended, last_lines) = (Ended::NotStarted { why }, Vec::new());
                let event = ProcessEvent::Ended { member, ended, asked: false, last_lines };
                self.handle_process_event(event, &mut inputs).await;
            }
        }
        self.update_finder();
        self.scan_desk();
        loop {
            self.journal.publish();
            let input = self.next_input(&mut inputs).await;
            let is_about_processes = input.is_about_processes();
            match input {
                Input::Request(Some(request)) => self.handle_request(request, &mut inputs).await,
                Input::Request(None) | Input::End => break,
                Input::LinkEvents(events) => self.append_link_events(events),
                Input::Observed(events) => {
                    for event in events {
                        self.append_report(event);
                    }
                }
                Input::Clients(events) => self.append_client_events(events),
                Input::Process(Some(event)) => self.handle_process_event(event, &mut inputs).await,
                // The supervisor's thread is gone, and with it every process.
                Input::Process(None) => break,
                Input::Found(found) => self.handle_found_process(found).await,
                Input::ReadBack { id, complete } => self.finish_read_back(id, complete),
                Input::MembersChanged { id, answer } => self.handle_change_answer(id, answer).await,
                Input::AuthenticationTested(result) => self.handle_authentication_test(result),
                Input::LineEnded(output) => self.handle_line_end(output),
                Input::Backups(report) => self.handle_tool_report(report),
                Input::DeskScanned => self.handle_desk_scan(),
                Input::LeavingDue => self.stop_leaving().await,
                Input::FaultsDue => {
                    for command in self.handle_due_faults().await {
                        let (reply, _) = oneshot::channel();
                        let by = CommandSource::Lab;
                        self.handle_request(Request::Command { by, command, reply }, &mut inputs)
                            .await;
                    }
                }
                Input::ControlReply(reply) => self.handle_control_reply(reply),
                Input::TrafficDue => self.report_traffic(&mut inputs),
            }
            if is_about_processes {
                self.update_finder();
            }
            self.test_authentication();
        }
        self.finish(inputs).await;
    }

    /// Waits for the next input. Cancel safe, because every source is cancel safe.
    async fn next_input(&mut self, inputs: &mut Inputs) -> Input {
        let (mut link_events, mut observed, mut reported) = (Vec::new(), Vec::new(), Vec::new());
        let traffic_at = self.traffic_at;
        let leaving_at = self.leaving.values().min().copied();
        let faults_at = self.faults.due_at();
        let clients = &mut self.clients;
        tokio::select! {
            () = inputs.ended.cancelled() => Input::End,
            request = inputs.requests.recv() => Input::Request(request),
            event = inputs.processes.recv() => Input::Process(event),
            Some(found) = inputs.found.recv() => Input::Found(found),
            _ = inputs.link_events.recv_many(&mut link_events, BATCH) => {
                Input::LinkEvents(link_events)
            }
            _ = inputs.observed.recv_many(&mut observed, BATCH) => Input::Observed(observed),
            () = receive_reports(clients, &mut reported) => Input::Clients(reported),
            Some(Ok((id, complete))) = self.read_backs.join_next() => Input::ReadBack { id, complete },
            Some(Ok((id, answer))) = self.changes.join_next() => Input::MembersChanged { id, answer },
            Some(Ok(result)) = self.authentication.running.join_next() => {
                Input::AuthenticationTested(result)
            }
            report = self.backups.next() => Input::Backups(report),
            Some(Ok(output)) = self.terminal_lines.join_next() => Input::LineEnded(output),
            () = self.snapshots.scanned() => Input::DeskScanned,
            () = sleep_until(leaving_at.unwrap_or_else(Instant::now)), if leaving_at.is_some() => {
                Input::LeavingDue
            }
            Some(Ok(reply)) = self.controls.join_next() => Input::ControlReply(reply),
            () = sleep_until(faults_at.unwrap_or_else(Instant::now)), if faults_at.is_some() => {
                Input::FaultsDue
            }
            () = sleep_until(traffic_at.unwrap_or_else(Instant::now)), if traffic_at.is_some() => {
                Input::TrafficDue
            }
        }
    }

    /// Appends the first event of a run, and makes new clients.
    fn begin_run(&mut self, run: String) {
        let parts = &self.parts;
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
        self.clients = parts.make_clients.as_ref().map(|make| {
            let (events, reports) = mpsc::channel(CLIENT_EVENTS_CAPACITY);
            let members = parts.plans.iter().map(|plan| member_urls(&parts.fabric, plan)).collect();
            let [app, root] =
                [APP, ROOT].map(|user| credentials(parts.certificates.as_deref(), user));
            let settings = ClientSettings { members, app, root, seed: parts.seed, events };
            ClientsAndReports { clients: make(settings), reports }
        });
        self.traffic = Traffic::default();
        self.append(event);
        self.plan_users();
    }

    /// Appends a member's report. Real etcd does not report that its cluster was restored from a
    /// snapshot, so the lab itself appends the event `Restored` before the first report of such a
    /// member.
    fn append_report(&mut self, event: Event) {
        if let Event::Identified { member, cluster, .. } = &event
            && let Some(restored) = self.restored.remove(member)
            && restored.cluster == *cluster
        {
            let Restored { cluster, snapshot: revision, began_at } = restored;
            self.append(Event::Restored { member: *member, cluster, revision, began_at });
        }
        self.append(event);
    }

    /// Appends an event to the journal and completes the commands that waited for it.
    fn append(&mut self, event: Event) {
        let completed = self.pending_commands.complete_by_event(&event);
        self.journal.append(event);
        for (pending, result) in completed {
            self.finish_command(pending.id, pending.reply, result);
        }
    }

    /// Appends the result of a command to the journal, and sends it to the caller.
    fn finish_command(
        &mut self,
        id: CommandId,
        reply: oneshot::Sender<Result<CommandId, SubmitError>>,
        result: Result<(), String>,
    ) {
        let (event, answer) = match result {
            Ok(()) => (Event::Done { id }, Ok(id)),
            Err(why) => {
                (Event::Refused { id, why: why.clone() }, Err(SubmitError::Refused { id, why }))
            }
        };
        self.journal.append(event);
        self.journal.publish();
        reply.send(answer).ok(); // The caller may have left. The result is in the journal.
    }

    /// Handles a request. A command is finished here if it has nothing to wait for.
    async fn handle_request(&mut self, request: Request, inputs: &mut Inputs) {
        match request {
            Request::Append { event } => self.append(event),
            Request::Command { by, command, reply } => {
                self.last_command += 1;
                let id = CommandId(self.last_command);
                let recorded = match &command {
                    Command::Type { line } => Command::Type { line: without_passwords(line) },
                    other => other.clone(),
                };
                self.append(Event::Asked { id, by, command: recorded });
                // Make room in the channel, so that a change of a link can be reported.
                self.drain_link_events(inputs);
                match self.carry_out(id, &command).await {
                    Ok(awaits) if awaits.is_empty() => self.finish_command(id, reply, Ok(())),
                    Ok(awaits) => self.pending_commands.add(Pending { id, awaits, reply }),
                    Err(why) => self.finish_command(id, reply, Err(why)),
                }
                self.drain_link_events(inputs);
                self.continue_starting_over(inputs).await;
            }
        }
    }

    /// Begins a command. Returns the events that complete it; none if it is already complete.
    async fn carry_out(&mut self, id: CommandId, command: &Command) -> Result<Vec<Await>, String> {
        if self.starting_over {
            return Err("the lab is starting over; try again in a moment".into());
        }
        if self.pending_commands.len() >= MAX_PENDING {
            return Err(format!("{MAX_PENDING} commands are in progress already; wait for one"));
        }
        let effects = self.journal.with_state(|state| decide(state, command))?;
        let mut awaits = Vec::new();
        for effect in effects {
            awaits.extend(self.perform_effect(id, effect).await?);
        }
        Ok(awaits)
    }

    /// Performs one effect of a command. Returns the event that completes it; `None` if it is
    /// already complete.
    async fn perform_effect(
        &mut self,
        id: CommandId,
        effect: Effect,
    ) -> Result<Option<Await>, String> {
        let supervisor = &self.parts.supervisor;
        match effect {
            Effect::Start(member) => {
                // Another command may have started it already.
                if !self.starting.contains(&member) {
                    self.start(member).await?;
                }
                Ok(Some(Await::Up(member)))
            }
            Effect::Crash(member) => {
                supervisor.order(Order::Crash(member)).await;
                Ok(Some(Await::Down(member)))
            }
            Effect::Stop(member) => {
                supervisor.order(Order::Stop(member)).await;
                Ok(Some(Await::Down(member)))
            }
            Effect::Pause(member) => {
                supervisor.order(Order::Pause(member)).await;
                Ok(Some(Await::Paused(member)))
            }
            Effect::Resume(member) => {
                supervisor.order(Order::Resume(member)).await;
                Ok(Some(Await::Up(member)))
            }
            Effect::Wipe(member) => {
                self.wipe(member).await?;
                Ok(None)
            }
            Effect::Set(link, condition) => Ok(self
                .parts
                .fabric
                .set_condition(link, condition)
                .then_some(Await::LinkChanged(link))),
            Effect::StartOver => {
                self.starting_over = true;
                for member in self.running_members() {
                    self.parts.supervisor.order(Order::Crash(member)).await;
                }
                Ok(Some(Await::StartedOver))
            }
            Effect::SetWorkload(spec) => self.set_workload(spec).map(|()| None),
            Effect::SetWatches(count) => {
                self.clients_and_reports()?.clients.set_watches(count);
                Ok(None)
            }
            Effect::Invoke { member, call, deadline_millis } => {
                let deadline = Duration::from_millis(u64::from(deadline_millis));
                let op = self.clients_and_reports()?.clients.invoke(member, call, deadline);
                Ok(Some(Await::Returned(op)))
            }
            Effect::ReadBack(members) => {
                let done = self.clients_and_reports()?.clients.read_back(&members);
                self.read_backs.spawn(async move { (id, done.await.is_ok()) });
                Ok(Some(Await::ReadBack(id)))
            }
            Effect::SetToken { member, token } => {
                if token.is_empty() {
                    self.tokens.remove(&member);
                } else {
                    self.tokens.insert(member, token);
                }
                Ok(None)
            }
            Effect::AddMember { ask, learner } => {
                let Some(member) = self.parts.record.next_member() else {
                    return Err("this lab has no unused member number; start over".into());
                };
                Ok(Some(self.begin_change(id, ask, Change::Add { member, learner })?))
            }
            Effect::ChangeMembers { ask, change } => Ok(Some(self.begin_change(id, ask, change)?)),
            Effect::Type(line) => self.run_line(id, &line).await,
            Effect::DamageSnapshot(name) => self.damage_snapshot(&name).await.map(|()| None),
            Effect::SetBackups { every_millis, keep, verify } => {
                self.set_backups(every_millis, keep, verify);
                Ok(None)
            }
            Effect::ResetLink(link) => {
                let connections = self.parts.fabric.reset_connections(link);
                self.append(Event::LinkReset { link, connections });
                Ok(None)
            }
            Effect::Held(link, number, order) => {
                self.parts.fabric.order_held_message(link, number, order);
                Ok(Some(Await::MessageHandled(number)))
            }
            Effect::Inject { fault, millis } => self.inject(id, fault, millis).await,
            Effect::Lift(fault) => Ok(self.lift(id, fault).await),
            Effect::Later { millis, commands } => {
                self.schedule(millis, commands);
                Ok(None)
            }
            Effect::JumpClock(member, millis) => {
                self.order_by_command(id, member, ControlOrder::ClockJump { millis })
            }
            Effect::GrantTicks(member, count) => {
                self.order_by_command(id, member, ControlOrder::Tick { count })
            }
            Effect::SetTimers(member, ticks) => {
                self.order_by_command(id, member, ControlOrder::Timers { ticks })
            }
            Effect::Campaign(member) => self.order_by_command(id, member, ControlOrder::Campaign),
            Effect::DamageMember(member, file, damage) => {
                self.damage_member(member, file, damage).await.map(|()| None)
            }
            Effect::LosePower(member) => {
                if !self.parts.power {
                    return Err(NO_POWER_LOSS.into());
                }
                self.expect_end(member);
                // Each power loss gets its own seed. The member refuses a seed of 0.
                let seed = self.parts.seed.rotate_left(7) ^ id.0.max(1);
                self.order_by_command(id, member, ControlOrder::LosePower { seed: seed.max(1) })?;
                Ok(Some(Await::Down(member)))
            }
            Effect::CrashAt(member, point) => {
                if !self.parts.power {
                    return Err(NO_POWER_LOSS.into());
                }
                self.expect_end(member);
                self.order_by_command(id, member, ControlOrder::CrashAt { point, hits: 1 })
            }
        }
    }

    /// Completes a read-back, after all its reports are in the journal.
    fn finish_read_back(&mut self, id: CommandId, complete: bool) {
        let mut events = Vec::new();
        if let Some(pool) = &mut self.clients {
            while let Ok(event) = pool.reports.try_recv() {
                events.push(event);
            }
        }
        self.append_client_events(events);
        let result = if complete {
            Ok(())
        } else {
            Err("the lab's clients could not read the members; try again".to_owned())
        };
        for (pending, result) in self.pending_commands.complete(Await::ReadBack(id), &result) {
            self.finish_command(pending.id, pending.reply, result);
        }
    }

    /// Replaces the workload. If the errands do not change, they keep running.
    fn set_workload(&mut self, spec: WorkloadSpec) -> Result<(), String> {
        let running = self.journal.with_state(|state| {
            state.workload.as_ref().map_or_else(MixSpec::idle, |spec| spec.errands.clone())
        });
        let mut puts_and_reads = spec.clone();
        if puts_and_reads.members.is_empty() {
            puts_and_reads.members = self.workload_members();
        }
        let members = match &spec.errands.endpoints {
            Endpoints::These(members) => members.clone(),
            Endpoints::All | Endpoints::OneEach => self.workload_members(),
        };
        let clients = &mut self.clients_and_reports()?.clients;
        clients.set_puts_and_reads(puts_and_reads);
        if spec.errands != running {
            clients.set_errands(spec.errands.clone(), members);
        }
        self.append(Event::WorkloadChanged { spec });
        Ok(())
    }

    fn clients_and_reports(&mut self) -> Result<&mut ClientsAndReports, String> {
        self.clients.as_mut().ok_or_else(|| "this lab runs without clients".to_owned())
    }

    /// Members whose process runs, is paused, or is about to run.
    fn running_members(&self) -> Vec<MemberNo> {
        self.journal.with_state(|state| {
            state
                .members
                .iter()
                .filter(|(no, member)| match member.process {
                    Process::Up { .. } | Process::Paused { .. } => true,
                    Process::Planned | Process::Down { .. } => self.starting.contains(no),
                })
                .map(|(&no, _)| no)
                .collect()
        })
    }

    /// Appends a change of a process, and applies the lasting faults to a new process.
    async fn handle_process_event(&mut self, event: ProcessEvent, inputs: &mut Inputs) {
        let observer = &self.parts.observer;
        let (member, process, note) = match event {
            ProcessEvent::Up { member, pid } | ProcessEvent::Resumed { member, pid } => {
                observer.expect_reports(member, ExpectedReports::Regular);
                (member, Process::Up { pid }, None)
            }
            ProcessEvent::Paused { member, pid } => {
                observer.expect_reports(member, ExpectedReports::Paused);
                (member, Process::Paused { pid }, None)
            }
            ProcessEvent::Ended { member, ended, asked, last_lines } => {
                let asked = self.ending.remove(&member) || asked;
                observer.expect_reports(member, ExpectedReports::Nothing);
                self.parts.fabric.process_ended(member);
                let note = (!asked).then(|| describe_end(member, &ended, &last_lines));
                let wiped = self.is_still_wiped(member, &ended);
                (member, Process::Down { ended, asked, wiped }, note)
            }
        };
        self.starting.remove(&member);
        if let Process::Down { .. } = process {
            self.leaving.remove(&member);
        }
        let is_up = matches!(process, Process::Up { .. });
        self.append(Event::Process { member, process });
        if is_up {
            self.reapply_process_faults(member).await;
            self.reapply_disk_faults(member);
        }
        if let Some(text) = note {
            self.append(Event::Note { text });
        }
        self.continue_starting_over(inputs).await;
    }

    /// Appends all reports of the links that wait in the channel.
    fn drain_link_events(&mut self, inputs: &mut Inputs) {
        let mut events = Vec::new();
        while let Ok(event) = inputs.link_events.try_recv() {
            events.push(event);
        }
        self.append_link_events(events);
    }

    fn append_link_events(&mut self, events: Vec<LinkEvent>) {
        if events.is_empty() {
            return;
        }
        for event in events {
            let event = self.traffic.count(event);
            self.append(event);
        }
        self.traffic_at.get_or_insert_with(|| Instant::now() + TRAFFIC_EVERY);
    }

    /// Reports the traffic of the links whose counters have changed. If messages are in flight, the
    /// next report follows later.
    fn report_traffic(&mut self, inputs: &mut Inputs) {
        for event in self.traffic.take_reports(&self.parts.fabric, &mut inputs.link_events) {
            self.append(event);
        }
        let in_flight = self.traffic.has_messages_in_flight();
        self.traffic_at = in_flight.then(|| Instant::now() + TRAFFIC_EVERY);
    }

    /// Appends reports of the lab's own clients. They may only report certain kinds of events.
    fn append_client_events(&mut self, events: Vec<Event>) {
        for event in events {
            match event {
                Event::Invoked { .. }
                | Event::Returned { .. }
                | Event::AnsweredBy { .. }
                | Event::Reconnected { .. }
                | Event::ReadBack(_)
                | Event::WatchOpened { .. }
                | Event::WatchHeard { .. }
                | Event::WatchClosed { .. }
                | Event::WatchResumed { .. }
                | Event::ChangesSeen(_)
                | Event::Note { .. } => self.append(event),
                other => {
                    tracing::error!(?other, "the clients sent an event that they may not report");
                }
            }
        }
    }
}

/// Returns the URLs at which the lab's own clients reach a member.
fn member_urls(fabric: &Fabric, plan: &MemberPlan) -> MemberUrls {
    let direct = plan.client_url.clone();
    let over_links = fabric.client_url(plan.member).unwrap_or_else(|| direct.clone());
    MemberUrls { member: plan.member, over_links, direct }
}

/// Reads the clients' reports. If there are no clients, waits for ever.
async fn receive_reports(clients: &mut Option<ClientsAndReports>, events: &mut Vec<Event>) {
    match clients {
        // After the clients have ended, their last reports are still read.
        Some(pool) if !pool.reports.is_closed() || !pool.reports.is_empty() => {
            pool.reports.recv_many(events, BATCH).await;
        }
        Some(_) | None => std::future::pending().await,
    }
}

/// Runs blocking work on a thread of its own.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(value) => value,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
