//! Histories of a scenario with expectations about counted quantities.

use lab_check::{Check, CheckSuite};
use lab_protocol::{CheckResult, Event, Numbered, Outcome, Process, ReportKind};
use lab_scenario::Scenario;

use super::judge_each;
use super::lab::Lab;

/// The result of the only expectation of a scenario.
struct Expected(CheckSuite);

impl Check for Expected {
    fn name(&self) -> &'static str {
        "expectation"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.0.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        self.0.results().remove(0)
    }
}

/// A scenario that expects a value at the end of its only step.
fn expects(quantity: &str, value: u64) -> Expected {
    let text = format!(
        "title = 't'\nabout = 'a'\n[[step]]\nsay = 's'\n\
         [[expect]]\nsay = 'it is so'\nat_end = '{quantity} = {value}'\n"
    );
    let scenario: Scenario = text.parse().unwrap_or_else(|error| panic!("{error}"));
    Expected(CheckSuite::of(&scenario))
}

#[test]
fn quantities_that_are_not_as_expected_are_found() {
    judge_each(|seed, plant| {
        let mut lab = Lab::new(seed, 3);
        let heartbeats = 1 + lab.random.below(20);
        lab.run(heartbeats);
        lab.converge();
        lab.client_pause = 4;
        lab.step(1);
        let began = lab.now;
        let number = 1 + lab.random.below(3) as u8;
        match lab.random.below(4) {
            0 => lab.crash(number),
            1 => lab.pause_process(number),
            2 => lab.cut_off(&[number]),
            _ => _ = lab.transfer(),
        }
        let heartbeats = 5 + lab.random.below(40);
        lab.run(heartbeats);
        lab.undo_faults();
        lab.converge();
        // The scenario has only one step. The start of another step ends this step.
        lab.step(2);
        let events = lab.journal();
        let first =
            events.iter().position(|one| matches!(one.event, Event::Step { number: 1, .. }))?;
        let count = |is_counted: &dyn Fn(&Event) -> bool| {
            events[first..].iter().filter(|numbered| is_counted(&numbered.event)).count() as u64
        };
        let is_write = |op| {
            events.iter().any(|numbered| match &numbered.event {
                Event::Invoked { op: invoked, call, .. } => *invoked == op && call.is_write(),
                _ => false,
            })
        };
        // A process that resumes after a pause is `Up` again with the same pid. It has not started.
        let started = |event: &Event| match event {
            Event::Process { member, process: Process::Up { pid } } => {
                let same = |numbered: &Numbered| match &numbered.event {
                    Event::Process { member: other, process: Process::Up { pid: old } } => {
                        other == member && old == pid
                    }
                    _ => false,
                };
                !events[..first].iter().any(same)
            }
            _ => false,
        };
        let (quantity, value) = match seed % 4 {
            0 => {
                let elections = lab.elections.iter().filter(|(_, at)| *at >= began);
                ("elections", elections.count() as u64)
            }
            1 => ("starts", count(&started)),
            2 => {
                let acked = |event: &Event| match event {
                    Event::Returned { op, outcome } => outcome.is_ok() && is_write(*op),
                    _ => false,
                };
                ("acked", count(&acked))
            }
            _ => {
                // `Info` means that the outcome is unknown.
                let unknown = |event: &Event| {
                    matches!(event, Event::Returned { outcome: Outcome::Info { .. }, .. })
                };
                ("unknown", count(&unknown))
            }
        };
        // To plant a violation, expect a value that is too high by one.
        Some((expects(quantity, value + u64::from(plant)), events))
    });
}
