//! A simulated lab that contains the runner of a scenario, lesson or drill.
//!
//! ```text
//!  submit, run_until ─► SimulatedLab ─ events ─┬─► take_events
//!                            ▲                 ▼
//!                            └─ commands ── Runner
//! ```
//!
//! The runner is polled at each full millisecond of simulated time, and after each command of the
//! caller. So the events depend only on the settings, the scenario, and the caller's commands with
//! their times. So a drill repeats exactly if a person's commands are submitted at the same times.

mod connection;
mod settings;

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use lab_core::runner::{LabFailure, LabTime, LocalBoxFuture, Play, Runner, SubmitError};
use lab_protocol::state::LabState;
use lab_protocol::{Command, CommandId, CommandSource, Event, Numbered, Score, Verdict};
use lab_scenario::Scenario;
use parking_lot::Mutex;

use crate::lab::{LabSettings, NotSimulated, SimulatedLab, SimulationError};
use connection::{Queues, Reply, Request, SimulatedConnection};

/// Simulated time between two polls of the runner. Scenarios have no shorter times.
const POLL_MICROS: u64 = 1_000;

/// A scenario, and the way in which it is performed.
#[derive(Clone, Debug)]
pub struct ScenarioRun {
    /// Name in the verdict.
    pub name: String,
    /// The scenario, with the changes of its variant.
    pub scenario: Scenario,
    /// The player.
    pub player: Player,
}

/// The player of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Player {
    /// No person takes part. In a drill, this solution is performed.
    Automatic(Play),
    /// A person answers the questions of a lesson, and repairs the cluster in a drill.
    Person,
}

/// Why a scenario has no verdict.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoVerdict {
    /// The scenario needs something that only a lab on real processes has.
    #[error("{place}: {missing}")]
    NotSimulated {
        /// The place in the scenario: `the start`, or a step such as `step 3`.
        place: String,
        /// The thing that is not simulated.
        missing: NotSimulated,
    },
    /// The lab failed.
    #[error("{0}")]
    Lab(String),
}

impl NoVerdict {
    /// `step` is `None` before the first step.
    fn not_simulated(step: Option<u32>, missing: NotSimulated) -> Self {
        let place = step.map_or("the start".into(), |number| format!("step {number}"));
        Self::NotSimulated { place, missing }
    }
}

impl From<SimulationError> for NoVerdict {
    /// Converts an error at the start of the lab.
    fn from(error: SimulationError) -> Self {
        match error {
            SimulationError::NotSimulated(missing) => Self::not_simulated(None, missing),
            SimulationError::Other(why) => Self::Lab(why),
        }
    }
}

/// The verdict of a scenario, and the score of a drill.
type Judged = (Verdict, Option<Score>);

/// A simulated lab with an optional scenario. The lab continues after the end of the scenario.
pub struct ScenarioLab {
    lab: SimulatedLab,
    /// Events that the caller has not taken.
    events: Vec<Numbered>,
    /// The runner, until the scenario ends.
    runner: Option<LocalBoxFuture<'static, Result<Judged, LabFailure>>>,
    queues: Arc<Mutex<Queues>>,
    /// The runner's commands in progress.
    replies: BTreeMap<CommandId, Reply>,
    /// Number of the current step; `None` before the first one.
    step: Option<u32>,
    result: Option<Result<Judged, NoVerdict>>,
}

impl ScenarioLab {
    /// Starts a lab without a scenario.
    ///
    /// # Errors
    /// A member cannot start.
    pub fn start(settings: LabSettings) -> Result<Self, SimulationError> {
        let mut lab = SimulatedLab::start(settings)?;
        let (events, (queues, replies)) = (lab.take_events(), Default::default());
        Ok(Self { lab, events, runner: None, queues, replies, step: None, result: None })
    }

    /// Starts a lab and a scenario. [`LabSettings::of_scenario`] returns the settings for it.
    ///
    /// # Errors
    /// A member cannot start.
    pub fn start_with(settings: LabSettings, run: ScenarioRun) -> Result<Self, SimulationError> {
        let seed = settings.seed;
        let mut lab = Self::start(settings)?;
        lab.queues.lock().events.extend(lab.events.iter().cloned().map(Arc::new));
        lab.runner = Some(Box::pin(perform_run(run, seed, Arc::clone(&lab.queues))));
        lab.poll_runner();
        Ok(lab)
    }

    /// Runs a scenario to its end. No person takes part. `say` receives the lines of progress.
    ///
    /// # Errors
    /// The scenario has no verdict.
    ///
    /// # Panics
    /// The scenario needs a person.
    pub fn perform(
        settings: LabSettings,
        run: ScenarioRun,
        say: &mut dyn FnMut(&str),
    ) -> Result<Judged, NoVerdict> {
        assert_ne!(run.player, Player::Person, "a lesson would wait for ever");
        let mut lab = Self::start_with(settings, run)?;
        loop {
            lab.run_until(lab.now_micros() + POLL_MICROS);
            lab.events.clear();
            lab.queues.lock().progress.drain(..).for_each(|line| say(&line));
            if let Some(result) = lab.result.take() {
                return result;
            }
        }
    }

    /// The result of the scenario, after its end. A person's lesson ends with its task.
    pub fn result(&self) -> Option<&Result<Judged, NoVerdict>> {
        self.result.as_ref()
    }

    /// As [`SimulatedLab::now_micros`].
    pub fn now_micros(&self) -> u64 {
        self.lab.now_micros()
    }

    /// The time of the next event inside the lab, or of the next poll of the runner.
    pub fn next_at_micros(&self) -> Option<u64> {
        self.lab.next_at_micros().into_iter().chain(self.next_poll_micros()).min()
    }

    /// As [`SimulatedLab::state`].
    pub fn state(&self) -> &LabState {
        self.lab.state()
    }

    /// As [`SimulatedLab::not_simulated`].
    pub fn not_simulated(&self, id: CommandId) -> Option<&NotSimulated> {
        self.lab.not_simulated(id)
    }

    /// As [`SimulatedLab::take_events`].
    pub fn take_events(&mut self) -> Vec<Numbered> {
        mem::take(&mut self.events)
    }

    /// As [`SimulatedLab::submit`].
    pub fn submit(&mut self, by: CommandSource, command: &Command) -> CommandId {
        let id = self.lab.submit(by, command);
        self.poll_runner();
        id
    }

    /// As [`SimulatedLab::run_until`].
    pub fn run_until(&mut self, end_micros: u64) {
        while let Some(next) = self.next_poll_micros().filter(|next| *next <= end_micros) {
            self.lab.run_until(next);
            self.poll_runner();
        }
        self.lab.run_until(end_micros);
        // The runner gets these events at its next poll.
        self.collect_events();
    }

    fn next_poll_micros(&self) -> Option<u64> {
        self.runner.as_ref().map(|_| (self.now_micros() + 1).next_multiple_of(POLL_MICROS))
    }

    /// Polls the runner and carries out its requests, until it waits for a later time.
    fn poll_runner(&mut self) {
        self.collect_events();
        self.queues.lock().now = LabTime(Duration::from_micros(self.now_micros()));
        while let Some(runner) = &mut self.runner {
            let polled = runner.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            let requests = mem::take(&mut self.queues.lock().requests);
            match polled {
                Poll::Ready(result) => {
                    self.end(result.map_err(|error| NoVerdict::Lab(error.to_string())));
                }
                Poll::Pending if requests.is_empty() => return,
                Poll::Pending => {}
            }
            for request in requests {
                match request {
                    Request::Append(event) => self.lab.append(event),
                    Request::Submit(command, reply) => {
                        self.replies.insert(self.lab.submit(CommandSource::Drill, &command), reply);
                    }
                }
            }
            self.collect_events();
        }
    }

    /// Queues the lab's new events for the caller and for the runner.
    fn collect_events(&mut self) {
        for numbered in self.lab.take_events() {
            if self.runner.is_some() {
                self.queues.lock().events.push_back(Arc::new(numbered.clone()));
                self.observe(&numbered.event);
            }
            self.events.push(numbered);
        }
    }

    /// Records the number of the current step, and passes the result of a command to the runner.
    fn observe(&mut self, event: &Event) {
        let (id, result) = match event {
            Event::Step { number, .. } => return self.step = Some(*number),
            Event::Done { id } => (id, Ok(*id)),
            Event::Refused { id, why } => {
                (id, Err(SubmitError::Refused { id: *id, why: why.clone() }))
            }
            _ => return,
        };
        let Some(reply) = self.replies.remove(id) else { return };
        match (self.lab.not_simulated(*id), reply) {
            // End without a verdict: the checks mean nothing if a part of the scenario is left out.
            (Some(missing), _) => {
                self.end(Err(NoVerdict::not_simulated(self.step, missing.clone())))
            }
            // The runner may have stopped waiting; the journal has the result.
            (None, Reply::Caller(caller)) => drop(caller.send(result)),
            (None, Reply::Background) => self.queues.lock().background_results.push_back(result),
        }
    }

    fn end(&mut self, result: Result<Judged, NoVerdict>) {
        self.runner = None;
        self.result = Some(result);
    }
}

/// Performs a scenario on the lab behind these queues.
async fn perform_run(
    run: ScenarioRun,
    seed: u64,
    queues: Arc<Mutex<Queues>>,
) -> Result<Judged, LabFailure> {
    let ScenarioRun { name, scenario, player } = &run;
    let connection = Box::new(SimulatedConnection(Arc::clone(&queues)));
    let mut progress = |line: &str| queues.lock().progress.push(line.to_owned());
    let mut runner = Runner::of(connection, scenario, seed, &mut progress);
    if let (Player::Person, Some(learn)) = (player, &scenario.learn) {
        runner = runner.with_lesson(learn.clone());
    }
    match (player, &scenario.drill) {
        (Player::Person, Some(drill)) => runner.perform_with_person(name, scenario, drill).await,
        (Player::Person, None) => {
            let judged = runner.perform(name, scenario, &Play::Nothing).await?;
            runner.offer_task().await.map(|()| judged)
        }
        (Player::Automatic(play), _) => runner.perform(name, scenario, play).await,
    }
}
