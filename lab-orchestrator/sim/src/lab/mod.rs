//! A simulated lab: it takes the commands of a lab and gives its events.
//!
//! ```text
//!  submit(command) ─► lab_core::decide ─► effects ─► World: simulated members, network, disks, time
//!                          ▲                           │
//!                          └── LabState ◄── events ◄───┘──► take_events
//! ```
//!
//! The members run the same code as `raft-node`. Time, the network and the disks are simulated, so
//! the events depend only on the settings, the commands and their times. The lab runs without
//! processes, sockets and files, also as WebAssembly.
//!
//! Time passes only when the caller calls [`SimulatedLab::run_until`]. Some commands need a thing
//! that is not simulated, such as a limit of open files. They are refused, with the reason.

mod backups;
mod by_moves;
mod client_links;
mod clients;
mod compaction;
mod effects;
mod faults;
mod logs;
mod other_clients;
mod restore;
mod sequences;
mod starts;
mod terminal;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use lab_core::{PlannedSequence, decide};
use lab_protocol::state::LabState;
use lab_protocol::{Command, CommandId, CommandSource, Event, MemberNo, Numbered, OpId, ReadBack};
use node_core::settings::MemberSettings;
use node_core::training::ActiveBug;
use node_protocol::{ClusterId, MemberId};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::world::{Clients, RequestId, World, WorldSettings};
use backups::Backups;
use client_links::Parcel;
use clients::LabClients;
use faults::Faults;
use other_clients::OtherClients;
use restore::RunningRestore;
use sequences::Sequences;
use starts::MemberStart;
use terminal::Terminal;

/// Number of members that a lab can have during its life. Numbers are never reused.
pub const MAX_MEMBERS: u8 = 9;

/// Time from the answer to a tool or to a change of the members until its command ends. On real
/// processes, the next command also needs some time to start a program and to connect.
const ANSWER_MICROS: u64 = 10_000;

/// Settings of a simulated lab. The defaults are those of `raft-node`.
#[derive(Clone, Debug)]
pub struct LabSettings {
    /// Seed of all random choices.
    pub seed: u64,
    /// Number of members at the start.
    pub members: u8,
    /// Election timeout in milliseconds; at least five heartbeats.
    pub election_timeout_millis: u32,
    /// Time between two heartbeats in milliseconds, at least 1.
    pub heartbeat_millis: u32,
    /// Members that do not start with the others.
    pub hold_back: BTreeSet<MemberNo>,
    /// Whether a candidate first asks if it could win.
    pub pre_vote: bool,
    /// Whether a leader steps down when it does not hear from a quorum.
    pub check_quorum: bool,
    /// Number of old revisions that automatic compaction keeps; `None` switches it off.
    pub kept_revisions: Option<i64>,
    /// Entries applied before the log is compacted.
    pub snapshot_count: u64,
    /// Entries that a compaction keeps.
    pub catchup_entries: u64,
    /// Whether members refuse a membership change that could cost the quorum.
    pub strict_reconfig_check: bool,
    /// Further flags of `raft-node` for all members. They override the settings above.
    pub flags: Vec<String>,
    /// The bug that is planted in all members.
    pub planted: ActiveBug,
    /// Whether every change of a status is reported, as a puzzle needs it.
    pub is_detailed: bool,
}

impl Default for LabSettings {
    fn default() -> Self {
        let MemberSettings {
            pre_vote,
            check_quorum,
            snapshot_count,
            catchup_entries,
            strict_reconfig_check,
            ..
        } = MemberSettings::default();
        Self {
            seed: 1,
            members: 3,
            election_timeout_millis: 1_000,
            heartbeat_millis: 100,
            hold_back: BTreeSet::new(),
            pre_vote,
            check_quorum,
            kept_revisions: None,
            snapshot_count,
            catchup_entries,
            strict_reconfig_check,
            flags: Vec::new(),
            planted: ActiveBug::default(),
            is_detailed: false,
        }
    }
}

/// Returns the planted bug with this name, as `raft-node-training --break` takes it.
///
/// # Errors
/// This program has no such bug. Without the feature `training` it has only those of the puzzles.
pub fn planted_bug(name: &str) -> Result<ActiveBug, SimulationError> {
    #[cfg(all(feature = "training", not(target_family = "wasm")))]
    let bug = clap::ValueEnum::from_str(name, false).map_err(|_| format!("no bug `{name}`"))?;
    #[cfg(not(all(feature = "training", not(target_family = "wasm"))))]
    let Some((_, bug)) = node_core::training::BROKEN_RULES.into_iter().find(|it| it.0 == name)
    else {
        return Err(format!(
            "this program has no planted bug `{name}`; `cargo run --release -p raft-lab \
             --features training -- run --simulated FILE` has all"
        )
        .into());
    };
    Ok(ActiveBug::new(Some(bug)))
}

/// Whether an effect has happened.
enum Done {
    /// It has happened.
    Now,
    /// `effect_ended` will be called when it has happened.
    Later,
}

/// A command in progress.
struct Pending {
    by: CommandSource,
    /// Number of its effects that have not happened yet.
    effects: usize,
    /// The first reason why an effect cannot happen.
    failed: Option<SimulationError>,
    /// The timer that submits the next line of the same text.
    then: Option<Timer>,
}

/// The purpose of a request to a member.
enum Purpose {
    /// An automatic compaction. If it fails, the next one removes the same revisions.
    Compaction,
    /// An operation of a client.
    Operation(OpId),
    /// A change of the members.
    Change(CommandId, effects::MemberChange),
    /// A part of a read-back.
    ReadBack(CommandId, MemberNo),
}

/// What happens when a timer ends.
enum Timer {
    /// The next automatic compaction starts. The value is the request of the previous one.
    Compact(Option<RequestId>),
    /// The next operation of the workload starts.
    Workload { workload: u32 },
    /// The client of an operation stops waiting.
    Deadline(OpId),
    /// An operation is sent again.
    Retry(OpId),
    /// These commands are submitted.
    Submit(Vec<Command>),
    /// These lines of the terminal run, one after the other.
    Type(CommandSource, Vec<String>),
    /// The next line of a restore runs, after the line with this number.
    Restore(Option<CommandId>),
    /// A sequence begins.
    BeginSequence(PlannedSequence),
    /// The pause of the sequence with this number ends.
    ContinueSequence(u64),
    /// An effect of a command ends with this result.
    EndEffect(CommandId, Result<(), SimulationError>),
    /// The running tools continue.
    PollTools,
    /// The next backup begins.
    Backup,
    /// A removed member with this id is stopped.
    Leave(MemberNo, MemberId),
    /// A leader is stopped if it has handed over.
    Stop(CommandId, MemberNo),
    /// An intermittent fault switches.
    Switch(lab_protocol::Fault),
    /// A delayed request or answer of a client arrives.
    Arrival(Parcel),
    /// A busy member gets the next ticks of its stopped clock.
    GrantTicks { id: CommandId, order: (MemberNo, u32), left: u32 },
}

/// A simulated lab.
pub struct SimulatedLab {
    settings: LabSettings,
    world: World,
    state: LabState,
    /// Events that the caller has not taken.
    events: Vec<Numbered>,
    last_command: u64,
    pending: BTreeMap<CommandId, Pending>,
    /// The commands that were refused because they need real processes. The journal has only the
    /// text of a refusal.
    not_simulated: BTreeMap<CommandId, NotSimulated>,
    last_request: u64,
    purposes: BTreeMap<RequestId, Purpose>,
    /// Results of read-backs in progress.
    read_backs: BTreeMap<CommandId, Vec<ReadBack>>,
    last_timer: u64,
    timers: BTreeMap<u64, Timer>,
    clients: LabClients,
    /// Requests and answers of clients that wait for their link, in order.
    waiting: Vec<Parcel>,
    faults: Faults,
    /// The settings of each member, by its index.
    starts: [MemberStart; MAX_MEMBERS as usize],
    sequences: Sequences,
    terminal: Terminal,
    restore: Option<RunningRestore>,
    backups: Backups,
    other_clients: OtherClients,
}

impl SimulatedLab {
    /// Creates a lab, and starts its members.
    ///
    /// # Errors
    /// A member cannot start.
    pub fn start(settings: LabSettings) -> Result<Self, SimulationError> {
        let mut lab = Self {
            world: new_world(&settings),
            clients: LabClients::new(settings.seed),
            settings,
            state: LabState::default(),
            events: Vec::new(),
            last_command: 0,
            pending: BTreeMap::new(),
            not_simulated: BTreeMap::new(),
            last_request: 0,
            purposes: BTreeMap::new(),
            read_backs: BTreeMap::new(),
            last_timer: 0,
            timers: BTreeMap::new(),
            waiting: Vec::new(),
            faults: Faults::default(),
            starts: Default::default(),
            sequences: Sequences::default(),
            terminal: Terminal::default(),
            restore: None,
            backups: Backups::default(),
            other_clients: OtherClients::default(),
        };
        lab.begin()?;
        Ok(lab)
    }

    /// Records the start of a run, and starts its members.
    fn begin(&mut self) -> Result<(), SimulationError> {
        self.world.begin(usize::from(self.settings.members));
        for member in (1..=self.settings.members).map(MemberNo) {
            if !self.settings.hold_back.contains(&member) {
                self.start_member(member)?;
            }
        }
        self.collect_events();
        self.compact(None);
        Ok(())
    }

    /// Replaces the cluster by a new one, for this command. All other commands in progress are
    /// refused.
    fn start_over(&mut self, id: CommandId) -> Result<(), SimulationError> {
        let others = self.pending.extract_if(.., |other, _| *other != id);
        for other in others.map(|(other, _)| other).collect::<Vec<_>>() {
            let why = "the lab started over meanwhile".into();
            self.append(Event::Refused { id: other, why });
        }
        self.settings.seed = self.settings.seed.wrapping_add(1);
        // All members start, as in a lab on real processes.
        self.settings.hold_back.clear();
        let world = new_world(&self.settings);
        self.world.replace_by(world);
        self.clients = LabClients::new(self.settings.seed);
        self.faults = Faults::default();
        self.starts = Default::default();
        self.sequences = Sequences::default();
        self.terminal = Terminal::default();
        self.restore = None;
        self.backups = Backups::default();
        self.other_clients = OtherClients::default();
        self.waiting.clear();
        self.timers.clear();
        self.purposes.clear();
        self.read_backs.clear();
        self.begin()
    }

    /// Simulated time since the start, in microseconds.
    pub fn now_micros(&self) -> u64 {
        self.world.now()
    }

    /// The time of the next event inside the lab.
    pub fn next_at_micros(&self) -> Option<u64> {
        self.world.next_at()
    }

    /// The state after all events so far.
    pub fn state(&self) -> &LabState {
        &self.state
    }

    /// Returns the thing that is not simulated, if the command was refused for this reason.
    pub fn not_simulated(&self, id: CommandId) -> Option<&NotSimulated> {
        self.not_simulated.get(&id)
    }

    /// Takes the events that were not taken yet.
    pub fn take_events(&mut self) -> Vec<Numbered> {
        std::mem::take(&mut self.events)
    }

    /// Submits a command. An [`Event::Done`] or [`Event::Refused`] with the returned number
    /// follows, now or later.
    ///
    /// The text of a [`Command::Type`] can have several lines, and each line becomes a command.
    /// They run one after the other, as in a shell. The returned number is that of the first.
    pub fn submit(&mut self, by: CommandSource, command: &Command) -> CommandId {
        let id = match command {
            Command::Type { line } => self.begin_lines(by, lab_core::terminal::split(line)),
            _ => self.begin_command(by, command, None),
        };
        self.process_results();
        id
    }

    /// Begins the first line. There must be one.
    fn begin_lines(&mut self, by: CommandSource, mut lines: Vec<String>) -> CommandId {
        let first = Command::Type { line: lines.remove(0) };
        self.begin_command(by, &first, (!lines.is_empty()).then_some(Timer::Type(by, lines)))
    }

    fn begin_command(
        &mut self,
        by: CommandSource,
        command: &Command,
        then: Option<Timer>,
    ) -> CommandId {
        self.read_changes();
        self.last_command += 1;
        let id = CommandId(self.last_command);
        let shown = match command {
            Command::Type { line } => {
                Command::Type { line: lab_core::terminal::without_passwords(line) }
            }
            other => other.clone(),
        };
        self.append(Event::Asked { id, by, command: shown });
        // Begin with 1, so that the command cannot end before the last effect has started.
        self.pending.insert(id, Pending { by, effects: 1, failed: None, then });
        match decide(&self.state, command) {
            Ok(effects) => {
                for effect in effects {
                    self.expect_effect(id);
                    match self.perform(id, effect) {
                        Ok(Done::Now) => self.effect_ended(id, Ok(())),
                        Ok(Done::Later) => {}
                        Err(why) => {
                            self.effect_ended(id, Err(why));
                            break;
                        }
                    }
                }
                self.effect_ended(id, Ok(()));
            }
            Err(why) => self.effect_ended(id, Err(why.into())),
        }
        id
    }

    /// Appends an event to the journal. The caller can add events that the lab itself does not
    /// cause, such as the beginning of a step.
    pub fn append(&mut self, event: Event) {
        self.world.record(event);
        self.collect_events();
    }

    /// Lets the time pass until `end_micros`.
    pub fn run_until(&mut self, end_micros: u64) {
        while self.run_next(end_micros) {}
        self.collect_events();
    }

    /// Processes the next event up to this time. Without one, it moves the clock there and returns
    /// false.
    fn run_next(&mut self, end_micros: u64) -> bool {
        match self.world.run_next(end_micros) {
            Ok(true) => self.process_results(),
            Ok(false) => return false,
            // A member could not start again; the journal has the reason.
            Err(why) => self.append(Event::Note { text: why }),
        }
        true
    }

    /// Adds the world's new events to the state.
    fn collect_events(&mut self) {
        for event in self.world.take_events() {
            self.state.apply(&event, true);
            self.terminal.logs.observe(&event);
            self.events.push(event);
        }
    }

    /// Processes results of requests and ended timers until there are none.
    fn process_results(&mut self) {
        loop {
            let (results, timers) = (self.world.take_results(), self.world.take_ended_timers());
            let ended = self.world.take_ended_processes();
            if results.is_empty() && timers.is_empty() && ended.is_empty() {
                break;
            }
            for (request, result) in results {
                match self.purposes.remove(&request) {
                    Some(Purpose::Operation(op)) => self.send_answer(op, request, result),
                    Some(Purpose::Change(id, change)) => self.change_result(id, change, result),
                    Some(Purpose::ReadBack(id, member)) => {
                        self.read_back_result(id, member, result)
                    }
                    Some(Purpose::Compaction) | None => {}
                }
            }
            for member in ended {
                // This also loses requests and answers on their way.
                self.lose_connections(member);
            }
            for timer in timers {
                match self.timers.remove(&timer) {
                    Some(Timer::Compact(previous)) => self.compact(previous),
                    Some(Timer::Workload { workload }) => self.start_operation(workload),
                    Some(Timer::Deadline(op)) => self.end_at_deadline(op),
                    Some(Timer::Retry(op)) => self.send_operation(op),
                    Some(Timer::Submit(commands)) => {
                        for command in commands {
                            self.submit(CommandSource::Lab, &command);
                        }
                    }
                    Some(Timer::Type(by, lines)) => drop(self.begin_lines(by, lines)),
                    Some(Timer::Restore(ended)) => self.continue_restore(ended),
                    Some(Timer::BeginSequence(planned)) => self.begin_sequence(planned),
                    Some(Timer::ContinueSequence(sequence)) => {
                        self.continue_sequence(sequence, None)
                    }
                    Some(Timer::EndEffect(id, result)) => self.effect_ended(id, result),
                    Some(Timer::PollTools) => self.poll_tools(),
                    Some(Timer::Backup) => self.begin_backup(),
                    Some(Timer::Leave(member, id)) => self.stop_removed(member, id),
                    Some(Timer::Stop(id, member)) => self.finish_stop(id, member),
                    Some(Timer::Switch(fault)) => self.switch_fault(fault),
                    Some(Timer::Arrival(parcel)) => self.parcel_arrives(parcel),
                    Some(Timer::GrantTicks { id, order, left }) => {
                        self.grant_ticks(id, order, left)
                    }
                    None => {}
                }
            }
        }
        self.report_settled_changes();
        self.collect_events();
    }

    /// Counts one more effect that must happen before a command is done.
    fn expect_effect(&mut self, id: CommandId) {
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.effects += 1;
        }
    }

    /// Records that an effect of a command has happened, or the reason why it cannot happen. After
    /// the last effect, the command is done or refused.
    fn effect_ended(&mut self, id: CommandId, result: Result<(), SimulationError>) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        pending.effects -= 1;
        if let Err(why) = result {
            pending.failed.get_or_insert(why);
        }
        if pending.effects > 0 {
            return;
        }
        if let Some(then) = pending.then.take() {
            self.start_timer(self.now_micros(), then);
        }
        let event = match self.pending.remove(&id).and_then(|pending| pending.failed) {
            None => Event::Done { id },
            Some(SimulationError::Other(why)) => Event::Refused { id, why },
            Some(SimulationError::NotSimulated(missing)) => {
                let why = missing.to_string();
                self.not_simulated.insert(id, missing);
                Event::Refused { id, why }
            }
        };
        self.append(event);
    }

    /// The id and the cluster of a member's newest process.
    fn identity(&self, member: MemberNo) -> Option<(MemberId, ClusterId)> {
        self.state.members.get(&member)?.id
    }

    fn start_timer(&mut self, at_micros: u64, timer: Timer) -> u64 {
        self.last_timer += 1;
        self.timers.insert(self.last_timer, timer);
        self.world.start_timer(at_micros, self.last_timer);
        self.last_timer
    }

    fn new_request(&mut self, purpose: Purpose) -> RequestId {
        self.last_request += 1;
        let id = RequestId(self.last_request);
        self.purposes.insert(id, purpose);
        id
    }
}

/// Why the lab cannot start, or cannot do what a command asks for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulationError {
    /// Only a lab on real processes can do it.
    #[error(transparent)]
    NotSimulated(NotSimulated),
    /// Any other reason.
    #[error("{0}")]
    Other(String),
}

impl From<String> for SimulationError {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

/// Something that exists only in a lab on real processes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct NotSimulated {
    /// Its name, such as `TLS`.
    pub what: String,
}

/// The words that follow the name of a [`NotSimulated`] in messages.
pub(crate) const NOT_SIMULATED: &str = "not simulated";

impl fmt::Display for NotSimulated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { what } = self;
        write!(f, "{what}: {NOT_SIMULATED}; a lab on real processes has it (`raft-lab up`)")
    }
}

/// Returns the error for `what`, which exists only in a lab on real processes.
pub(crate) fn not_simulated(what: &str) -> SimulationError {
    SimulationError::NotSimulated(NotSimulated { what: what.to_owned() })
}

/// Returns the index of a member in the world.
fn index_of(member: MemberNo) -> usize {
    usize::from(member.0) - 1
}

/// Creates the world of a lab. No member has data yet.
fn new_world(settings: &LabSettings) -> World {
    let LabSettings { seed, members, is_detailed, .. } = *settings;
    let settings = WorldSettings {
        seed,
        token: cluster_token(seed),
        members: usize::from(members),
        joiners: usize::from(MAX_MEMBERS.saturating_sub(members)),
        // All other settings come from the flags of each start.
        member: MemberSettings {
            check_quorum: settings.check_quorum,
            planted: settings.planted,
            ..MemberSettings::default()
        },
        flush_late_micros: 1_000_000,
        recorded: true,
        is_lab: true,
    };
    let random = ChaCha8Rng::seed_from_u64(seed);
    let mut world = World::empty(settings, Clients::none(), random);
    if is_detailed {
        world.status_interval_micros = 0;
    }
    world
}

fn cluster_token(seed: u64) -> String {
    format!("simulated-{seed}")
}
