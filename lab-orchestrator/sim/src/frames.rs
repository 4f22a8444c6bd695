//! A simulated lab that speaks the frames of the lab's websocket, so that the page can show it.
//!
//! The page can also change the speed of the lab's time, stop it, and go from event to event.
//!
//! To make a branch or to switch to one, the lab *seeks*: it simulates the branch up to a target
//! time, without sending the events. A seek normally begins with a new lab. In a browser, the
//! worker shortens it by restoring a copy of its memory (`worker/copies.js`).

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use lab_protocol::state::{ClientFrame, LAB_PROTOCOL_VERSION, Pace, ServerFrame, StepStart};
use lab_protocol::{Command, CommandId, Delivery, Event, Numbered};
use serde::{Deserialize, Serialize};

use crate::branches::Branches;
use crate::launch::{Launch, TimedCommand};
use crate::scripted::ScriptedLab;
use crate::twins::{self, TwinLab};

/// Maximum number of messages between members in one batch of events. The others are only counted.
const MAX_MESSAGES: usize = 400;

/// Longest time of one step. In a lab that does nothing, a step ends after it.
const LONGEST_STEP_MICROS: u64 = 1_000_000;

/// Simulated time of a seek in one call of [`FramedLab::run_for`].
const SEEK_MICROS: u64 = 200_000;

/// A shared run plays at the highest speed, except for this time before the shared moment. So the
/// page draws the messages of that moment as usual.
const APPROACH_MICROS: u64 = 300_000;

/// Simulated time between two updates of the branches' summaries.
const SUMMARY_MICROS: u64 = 500_000;

/// The name that marks the address of [`ServerFrame::Resume`].
const RESUME: &str = "resume";

/// The user's choices. They stay when an earlier copy replaces the lab.
#[derive(Serialize, Deserialize)]
struct Controls {
    branches: Branches,
    pace: Pace,
    /// The target time of the seek in progress.
    seek_micros: Option<u64>,
    /// The moment of a shared address, until the lab has reached it.
    shared_micros: Option<u64>,
    /// The address comes from a reload, so the lab reaches its moment at once and does not pause.
    is_resumed: bool,
}

/// A simulated lab with one page.
pub struct FramedLab {
    launch: Launch,
    controls: Controls,
    lab: ScriptedLab,
    twin: Option<TwinLab>,
    /// The page's number of each command in progress.
    tickets: BTreeMap<CommandId, u64>,
    /// Encoded frames for the page.
    frames: VecDeque<Vec<u8>>,
    /// New events that are not in a frame yet.
    events: Vec<Numbered>,
    /// Time that has passed and was too short to simulate, in hundredths of a microsecond.
    rest: u64,
    /// The time of the verdict. A reload repeats the run up to it, or up to a later command.
    finished_micros: Option<u64>,
}

impl fmt::Debug for FramedLab {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FramedLab").field("now_micros", &self.lab.now_micros()).finish()
    }
}

impl FramedLab {
    /// Starts the lab that the fragment of an address describes. If that fails, starts the usual
    /// lab and sends the reason to the page. `seed` is used if the fragment has no seed.
    pub fn open(fragment: &str, seed: u64) -> Self {
        Self::start_or_report(Launch::parse(fragment, seed), seed)
    }

    /// As [`Self::open`]. `json` is the file of the scenario that the fragment names.
    pub fn open_with_scenario(fragment: &str, seed: u64, json: &str) -> Self {
        let launch = Launch::parse(fragment, seed).and_then(|launch| launch.with_scenario(json));
        Self::start_or_report(launch, seed)
    }

    fn start_or_report(launch: Result<Launch, String>, seed: u64) -> Self {
        launch.and_then(Self::start).unwrap_or_else(|why| {
            let mut lab = Self::start(Launch::new(seed)).expect("the usual members start");
            let text = format!("This is a new lab, because the address cannot be used: {why}.");
            lab.send(&ServerFrame::Notice { text });
            lab
        })
    }

    /// Starts a lab. If `launch` has a moment, the lab runs quickly to it and pauses there.
    ///
    /// # Errors
    /// A member cannot start.
    pub fn start(mut launch: Launch) -> Result<Self, String> {
        let mut framed = Self {
            lab: ScriptedLab::start(&launch)?,
            twin: None,
            controls: Controls {
                branches: Branches::new(launch.commands.clone()),
                pace: Pace::default(),
                seek_micros: None,
                shared_micros: launch.at_micros,
                is_resumed: launch.other.remove(RESUME).is_some(),
            },
            launch,
            tickets: BTreeMap::new(),
            frames: VecDeque::new(),
            events: Vec::new(),
            rest: 0,
            finished_micros: None,
        };
        // The state contains the first events.
        framed.lab.take_events();
        framed.send(&ServerFrame::Hello {
            version: LAB_PROTOCOL_VERSION,
            may_command: true,
            now_micros: framed.lab.now_micros(),
        });
        framed.start_twin();
        framed.send_branches();
        framed.send_pace();
        framed.send_state();
        Ok(framed)
    }

    /// Handles a frame of the page. A frame that cannot be read is ignored.
    pub fn receive(&mut self, frame: &[u8]) {
        let Ok(frame) = ClientFrame::decode(frame) else { return };
        if self.is_seeking() || self.resume_micros().is_some() {
            // Other frames need no answer: the whole state follows the seek.
            if let ClientFrame::Command { ticket, .. } = frame {
                let refused = "the lab repeats a part of the run; try again in a moment".into();
                self.send(&ServerFrame::Answer { ticket, refused });
            }
            return;
        }
        match frame {
            ClientFrame::Command { ticket, command } => self.submit(ticket, command),
            ClientFrame::Resync => self.send_state(),
            ClientFrame::Pace(Pace { paused, percent }) => {
                self.controls.shared_micros = None;
                let percent = percent.clamp(Pace::MIN_PERCENT, Pace::MAX_PERCENT);
                self.set_pace(Pace { paused, percent });
            }
            ClientFrame::Step => self.step(),
            ClientFrame::Branch { at_micros } => {
                let at_micros = at_micros.min(self.lab.now_micros());
                self.leave_branch();
                self.controls.branches.fork(at_micros);
                self.controls.seek_micros = Some(at_micros);
            }
            ClientFrame::Switch { number } => {
                self.leave_branch();
                self.controls.seek_micros = self.controls.branches.select(number);
            }
            ClientFrame::SkipPlanned => self.skip_planned(),
            ClientFrame::Share { at_micros } => self.send_address(at_micros),
            // Acknowledgements are not needed: the page is in the same browser and reads all
            // frames.
            ClientFrame::Seen { .. } | ClientFrame::Class(_) => {}
        }
    }

    /// Lets this much real time pass. The simulated time depends on the speed that the page has
    /// set.
    pub fn run_for(&mut self, real_micros: u64) {
        if let Some(target_micros) = self.controls.seek_micros {
            return self.continue_seek(target_micros);
        }
        if let Some(target_micros) = self.resume_micros() {
            let end = target_micros.min(self.lab.now_micros() + SEEK_MICROS);
            self.lab.run_until(end, self.controls.branches.script());
            self.controls.shared_micros.take_if(|_| end == target_micros);
            return self.set_pace(self.controls.pace);
        }
        if self.controls.pace.paused {
            return;
        }
        let before = self.lab.now_micros();
        let limit = self.controls.shared_micros.map_or(u64::MAX, |shared| self.approach(shared));
        let passed = real_micros * u64::from(self.controls.pace.percent) + self.rest;
        self.rest = passed % 100;
        let end = limit.min(before + passed / 100);
        self.lab.run_until(end, self.controls.branches.script());
        match self.controls.shared_micros {
            Some(shared) if shared == end => self.pause_at_shared_moment(),
            // Small batches, so that the page's past gets all messages.
            Some(_) => self.send_events(),
            None if before / SUMMARY_MICROS != end / SUMMARY_MICROS => {
                self.send_branches();
                self.send_resume();
            }
            None => {}
        }
    }

    /// Pauses the lab if it runs, and sends the reason to the page.
    pub fn halt(&mut self, why: &str) {
        if !self.controls.pace.paused && !self.is_seeking() {
            self.set_pace(Pace { paused: true, ..self.controls.pace });
            self.send(&ServerFrame::Notice { text: why.to_owned() });
            self.send(&ServerFrame::Resume(String::new()));
        }
    }

    /// Whether a seek is in progress. [`Self::run_for`] continues it.
    pub fn is_seeking(&self) -> bool {
        self.controls.seek_micros.is_some()
    }

    /// Number of events so far. The time to simulate a part of the run grows with it.
    pub fn event_count(&self) -> u64 {
        self.lab.state().seq
    }

    /// Returns the lab's time and its commands so far, encoded. They identify a copy of the lab.
    pub fn position(&self) -> Vec<u8> {
        let position = (self.lab.now_micros(), self.lab.submitted());
        postcard::to_vec(&position).expect("every command has an encoding")
    }

    /// Returns the simulated time from a [position](Self::position) to the target of the seek.
    /// Returns `None` if the position is after the target, or on a different branch.
    pub fn micros_to_seek(&self, position: &[u8]) -> Option<u64> {
        let (at_micros, submitted): (u64, Vec<TimedCommand>) =
            postcard::from_bytes(position).ok()?;
        let planned = self.controls.branches.script().strip_prefix(submitted.as_slice())?;
        if planned.first().is_some_and(|next| next.at_micros < at_micros) {
            return None;
        }
        self.controls.seek_micros?.checked_sub(at_micros)
    }

    /// Returns the branches, the speed and the target of the seek, encoded.
    pub fn controls(&self) -> Vec<u8> {
        postcard::to_vec(&self.controls).expect("the controls have an encoding")
    }

    /// Gives a restored copy the [controls](Self::controls) of the lab that it replaces.
    ///
    /// # Panics
    /// The bytes do not come from [`Self::controls`].
    pub fn set_controls(&mut self, controls: &[u8]) {
        self.controls = postcard::from_bytes(controls).expect("the same program encoded them");
    }

    /// Sets the speed on the way to a shared moment. Returns the time at which this speed ends.
    fn approach(&mut self, shared_micros: u64) -> u64 {
        let slow_from = shared_micros.saturating_sub(APPROACH_MICROS);
        let (percent, until_micros) = match self.lab.now_micros() < slow_from {
            true => (Pace::MAX_PERCENT, slow_from),
            false => (Pace::default().percent, shared_micros),
        };
        if self.controls.pace.percent != percent {
            self.set_pace(Pace { paused: false, percent });
        }
        until_micros
    }

    /// Pauses, and reports if the events differ from those of the shared run.
    fn pause_at_shared_moment(&mut self) {
        self.controls.shared_micros = None;
        self.set_pace(Pace { paused: true, ..Pace::default() });
        let trace = self.lab.trace_at(self.lab.now_micros());
        if self.launch.trace.is_some_and(|shared| shared != trace) {
            let text = "This run differs from the shared one: the address was edited, or another \
                        version of Raftlab made it. A saved file shows the same run in every version.";
            self.send(&ServerFrame::Notice { text: text.into() });
        }
    }

    /// Returns to the normal speed if the lab is still on its way to a shared moment.
    fn cancel_approach(&mut self) {
        if self.controls.shared_micros.take().is_some() {
            self.set_pace(Pace::default());
        }
    }

    /// Sends the last events and the summary of the current branch.
    fn leave_branch(&mut self) {
        self.cancel_approach();
        self.send_events();
        self.send_branches();
    }

    /// Simulates a part of the seek. At the target, sends the whole state.
    fn continue_seek(&mut self, target_micros: u64) {
        if self.micros_to_seek(&self.position()).is_none() {
            self.lab = ScriptedLab::start(&self.launch).expect("the same lab has started before");
            self.start_twin();
        }
        let end = target_micros.min(self.lab.now_micros() + SEEK_MICROS);
        self.lab.run_until(end, self.controls.branches.script());
        self.lab.take_events();
        self.follow_with_twin();
        if end == target_micros {
            self.controls.seek_micros = None;
            self.tickets.clear();
            self.send_branches();
            self.send_pace();
            self.send_state();
        }
    }

    fn start_twin(&mut self) {
        match TwinLab::start(&self.launch) {
            Ok(twin) => self.twin = twin,
            Err(why) => {
                self.send(&ServerFrame::Notice { text: format!("There is no twin: {why}.") })
            }
        }
    }

    /// Runs the twin to the lab's time, and returns its new events.
    fn follow_with_twin(&mut self) -> Vec<Numbered> {
        self.twin.as_mut().map_or_else(Vec::new, |twin| twin.follow(&self.lab))
    }

    fn submit(&mut self, ticket: u64, command: Command) {
        let id = self.lab.submit(command);
        self.tickets.insert(id, ticket);
        self.skip_planned();
        self.send_events();

        self.send_resume();
    }

    /// Removes the commands that the current branch has not reached yet.
    fn skip_planned(&mut self) {
        self.controls.branches.set_script(self.lab.submitted());
        self.cancel_approach();
        self.send_branches();
    }

    fn set_pace(&mut self, pace: Pace) {
        self.controls.pace = pace;
        self.send_events();
        self.send_branches();
        self.send_pace();
    }

    /// Takes the next frame for the page.
    pub fn next_frame(&mut self) -> Option<Vec<u8>> {
        if self.frames.is_empty() {
            self.send_events();
        }
        self.frames.pop_front()
    }

    /// Stops the time at the next event that changes the picture.
    fn step(&mut self) {
        self.cancel_approach();
        self.send_events();
        let start = StepStart::of(self.lab.state());
        let limit = self.lab.now_micros() + LONGEST_STEP_MICROS;
        loop {
            let script = self.controls.branches.script();
            let planned = script.get(self.lab.submitted().len()).map(|next| next.at_micros);
            let next = self.lab.next_at_micros().into_iter().chain(planned).fold(limit, u64::min);
            self.lab.run_until(next, script);
            self.events.extend(self.lab.take_events());
            if start.ends_with(&self.events, self.lab.state()) || next == limit {
                break;
            }
        }
        self.controls.pace.paused = true;
        self.send_branches();
        self.send_pace();
        self.send_events();
    }

    fn send(&mut self, frame: &ServerFrame) {
        self.frames.push_back(frame.encode());
    }

    fn send_pace(&mut self) {
        self.send(&ServerFrame::Pace {
            now_micros: self.lab.now_micros(),
            pace: self.controls.pace,
        });
    }

    fn send_branches(&mut self) {
        let branches = &mut self.controls.branches;
        branches.update(self.lab.now_micros(), self.lab.submitted().len(), self.lab.state());
        let (current, all) = branches.summaries();
        self.send(&ServerFrame::Branches { current, all });
    }

    /// Sends the address that opens the current branch at a moment.
    fn send_address(&mut self, at_micros: u64) {
        self.send_events();
        let at_micros = at_micros.min(self.lab.now_micros());
        let launch = Launch {
            commands: self.controls.branches.script().to_vec(),
            at_micros: Some(at_micros),
            trace: Some(self.lab.trace_at(at_micros)),
            ..self.launch.clone()
        };
        let seconds = 0..=self.lab.now_micros() / 1_000_000;
        let by_second = seconds.map(|second| self.lab.trace_at(second * 1_000_000)).collect();
        self.send(&ServerFrame::Traces { by_second });
        self.send(&ServerFrame::Address { at_micros, fragment: launch.to_string() });
    }

    /// The moment before a reload, until the lab has reached it again.
    fn resume_micros(&self) -> Option<u64> {
        self.controls.shared_micros.filter(|_| self.controls.is_resumed)
    }

    /// Sends the address that continues a scenario, if the person has done anything in it.
    fn send_resume(&mut self) {
        let commands = self.controls.branches.script();
        let (Some(last), Some(_)) = (commands.last(), &self.launch.scenario) else { return };
        let limit = self.finished_micros.map_or(u64::MAX, |at| at.max(last.at_micros));
        let at_micros = Some(self.lab.now_micros().min(limit));
        let launch =
            Launch { commands: commands.to_vec(), at_micros, trace: None, ..self.launch.clone() };
        self.send(&ServerFrame::Resume(format!("{launch}&{RESUME}")));
    }

    fn send_scenario(&mut self) {
        if let Some(scenario) = self.lab.scenario(&self.launch) {
            self.send(&ServerFrame::Scenario(scenario));
        }
    }

    /// Reports the end of the scenario, and each command that needs real processes.
    fn report(&mut self, event: &Event) {
        if let Event::Refused { id, .. } = event
            && let Some(missing) = self.lab.not_simulated(*id)
        {
            let why = self.launch.with_real_command(missing);
            self.send(&ServerFrame::Notice { text: format!("Not done: {why}.") });
            self.send_scenario();
        } else if let Event::Judged(_) = event {
            self.finished_micros = Some(self.lab.now_micros());
            self.send_scenario();
        }
    }

    fn send_state(&mut self) {
        self.send_scenario();
        self.send_events();
        let state = Box::new(self.lab.state().clone());
        self.send(&ServerFrame::State { state });
        if let Some(frame) = self.twin.as_ref().map(TwinLab::state_frame) {
            self.send(&frame);
        }
    }

    /// Sends the new events, and the answers to commands that have ended.
    fn send_events(&mut self) {
        let mut events = std::mem::take(&mut self.events);
        events.extend(self.lab.take_events());
        let mut answers = Vec::new();
        for numbered in &events {
            self.report(&numbered.event);
            let (id, refused) = match &numbered.event {
                Event::Done { id } => (id, String::new()),
                Event::Refused { id, why } => (id, why.clone()),
                _ => continue,
            };
            if let Some(ticket) = self.tickets.remove(id) {
                answers.push(ServerFrame::Answer { ticket, refused });
            }
        }
        let unsent_messages = leave_out_messages(&mut events);
        if !events.is_empty() {
            let now_micros = self.lab.now_micros();
            self.send(&ServerFrame::Events { now_micros, events, unsent_messages });
        }
        answers.iter().for_each(|answer| self.send(answer));
        let mut events = self.follow_with_twin();
        leave_out_messages(&mut events);
        twins::event_frames(events).for_each(|frame| self.send(&frame));
    }
}

/// Removes the messages beyond [`MAX_MESSAGES`], and returns their number. Held messages stay,
/// because a person can release them.
fn leave_out_messages(events: &mut Vec<Numbered>) -> u32 {
    let mut messages = 0;
    events.retain(|numbered| match &numbered.event {
        Event::Message(message) if message.fate != Delivery::Held => {
            messages += 1;
            messages <= MAX_MESSAGES
        }
        _ => true,
    });
    u32::try_from(messages.saturating_sub(MAX_MESSAGES)).unwrap_or(u32::MAX)
}
