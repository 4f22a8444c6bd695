//! The simulated lab of a page. It remembers the page's commands, so that its run can be repeated.
//!
//! The *trace hash* shows whether two runs are equal. It is a CRC-32C of all encoded events.

use std::collections::VecDeque;

use lab_protocol::state::{LabState, ScenarioSummary};
use lab_protocol::{Command, CommandId, CommandSource, MemberNo, Numbered, WorkloadSpec};

use crate::lab::NotSimulated;
use crate::launch::{Launch, TimedCommand};
use crate::scenario::{NoVerdict, ScenarioLab};

const SECOND_MICROS: u64 = 1_000_000;

/// Time from the start of a free lab to its first writes. By then it usually has a leader.
const FIRST_WRITE_MICROS: u64 = 2_500_000;

/// Time between two of these writes.
const WRITE_INTERVAL_MICROS: u64 = 200_000;

/// A simulated lab, with the commands that it has received.
pub(crate) struct ScriptedLab {
    lab: ScenarioLab,
    submitted: Vec<TimedCommand>,
    /// Whether a run without a scenario has a few writes in the place of a workload.
    has_few_writes: bool,
    /// Those of these writes that are still to come.
    first_writes: VecDeque<TimedCommand>,
    /// Hash of all events that were taken.
    trace: u32,
    /// At index `n`: the hash of the events before second `n`.
    traces: Vec<u32>,
}

impl ScriptedLab {
    /// Starts a lab with its scenario, or else with its clients. The commands of `launch` are not
    /// submitted.
    pub(crate) fn start(launch: &Launch) -> Result<Self, String> {
        let mut scripted = Self {
            lab: launch.start_lab()?,
            submitted: Vec::new(),
            has_few_writes: launch.has_few_writes(),
            first_writes: VecDeque::new(),
            trace: 0,
            traces: Vec::new(),
        };
        if launch.scenario.is_none() {
            scripted.start_clients();
        }
        Ok(scripted)
    }

    fn start_clients(&mut self) {
        if self.has_few_writes {
            let first = self.now_micros() + FIRST_WRITE_MICROS;
            let times = (0..).map(|number| first + number * WRITE_INTERVAL_MICROS);
            let writes = times.zip(Command::first_writes(MemberNo(1)));
            self.first_writes =
                writes.map(|(at_micros, command)| TimedCommand { at_micros, command }).collect();
        } else {
            let workload = Command::SetWorkload { spec: WorkloadSpec::default() };
            self.lab.submit(CommandSource::Lab, &workload);
        }
    }

    /// Lets the time pass, and makes the first writes that are due.
    fn advance(&mut self, end_micros: u64) {
        while let Some(write) = self.first_writes.pop_front_if(|next| next.at_micros <= end_micros)
        {
            self.lab.run_until(write.at_micros);
            self.lab.submit(CommandSource::Lab, &write.command);
        }
        self.lab.run_until(end_micros);
    }

    pub(crate) fn now_micros(&self) -> u64 {
        self.lab.now_micros()
    }

    pub(crate) fn state(&self) -> &LabState {
        self.lab.state()
    }

    /// Returns the thing that is not simulated, if the command was refused for this reason.
    pub(crate) fn not_simulated(&self, id: CommandId) -> Option<&NotSimulated> {
        self.lab.not_simulated(id)
    }

    /// Describes the scenario of `launch`, with its result in this lab.
    pub(crate) fn scenario(&self, launch: &Launch) -> Option<ScenarioSummary> {
        let summary = launch.scenario.as_ref()?.summary.clone();
        let result = self.lab.result().map(|result| match result {
            Ok((verdict, _)) => Ok(verdict.clone()),
            Err(NoVerdict::NotSimulated { place, missing }) => {
                Err(format!("{place}: {}", launch.with_real_command(missing)))
            }
            Err(NoVerdict::Lab(why)) => Err(why.clone()),
        });
        Some(ScenarioSummary { result, ..summary })
    }

    /// The page's commands so far.
    pub(crate) fn submitted(&self) -> &[TimedCommand] {
        &self.submitted
    }

    /// The earliest time at which the next event can happen.
    pub(crate) fn next_at_micros(&self) -> Option<u64> {
        let write = self.first_writes.front().map(|write| write.at_micros);
        self.lab.next_at_micros().into_iter().chain(write).min()
    }

    /// Submits a command of the page.
    pub(crate) fn submit(&mut self, command: Command) -> CommandId {
        let at_micros = self.now_micros();
        // Always handle due events first, so that a repeated run has the same order.
        self.advance(at_micros);
        let id = self.lab.submit(CommandSource::Page, &command);
        // The old workload ended with the old cluster.
        if command == Command::StartOver {
            self.start_clients();
        }
        self.submitted.push(TimedCommand { at_micros, command });
        id
    }

    /// Lets the time pass, and submits each command of `script` at its time. The script begins with
    /// the commands that are already submitted; they are skipped.
    pub(crate) fn run_until(&mut self, end_micros: u64, script: &[TimedCommand]) {
        let planned = script.iter().skip(self.submitted.len());
        for next in planned.take_while(|next| next.at_micros <= end_micros) {
            self.advance(next.at_micros);
            self.submit(next.command.clone());
        }
        self.advance(end_micros);
    }

    /// Takes the new events, and adds them to the trace hash.
    pub(crate) fn take_events(&mut self) -> Vec<Numbered> {
        let events = self.lab.take_events();
        for event in &events {
            while self.traces.len() as u64 <= event.at_micros / SECOND_MICROS {
                self.traces.push(self.trace);
            }
            let bytes = postcard::to_vec(event).expect("every event has an encoding");
            self.trace = crc32c::crc32c_append(self.trace, &bytes);
        }
        events
    }

    /// Returns the hash of the events before a moment. The moment is rounded down to a whole
    /// second. Call `take_events` first: only events that were taken are in the hash.
    pub(crate) fn trace_at(&self, at_micros: u64) -> u32 {
        let second = usize::try_from(at_micros / SECOND_MICROS).unwrap_or(usize::MAX);
        self.traces.get(second).copied().unwrap_or(self.trace)
    }
}
