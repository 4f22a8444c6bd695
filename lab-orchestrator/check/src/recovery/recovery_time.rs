//! The time in which clients could not write.
//!
//! An *outage* begins when a client sends a write, and ends when any write is acknowledged. It counts
//! if it lasts a second or more, and ends after the disaster. The recovery time is the sum of the
//! outages, so a cluster that works for a moment in between gains nothing. Without an outage it is
//! the longest wait.
//!
//! `recovery_time` is *invalid* if this time is above the limit, or if the last outage has not ended.
//! It is *unknown* if nothing has failed, or no write was sent since.

use std::time::Duration;

use lab_protocol::{CheckResult, Event, Numbered, ReportKind};
use lab_scenario::Scenario;
use node_text::duration::rounded;

use crate::cluster::Cluster;
use crate::history::{History, Moment};
use crate::{Check, Finding};

/// A shorter wait is no outage: a busy disk or processor causes such waits too.
const SHORTEST_OUTAGE_MICROS: u64 = 1_000_000;

/// A time in which clients tried to write, and no write succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// Its beginning, microseconds of the run.
    pub from_micros: u64,
    /// Its end, microseconds of the run.
    pub until_micros: u64,
}

/// The check `recovery_time`.
#[derive(Clone, Debug, Default)]
pub struct RecoveryTime {
    limit: Option<Duration>,
    /// The step before which nothing counts, until it has begun.
    disaster_step: Option<u32>,
    history: History,
    cluster: Cluster,
    /// The first write that was sent since the last acknowledgement.
    waiting_since: Option<Moment>,
    outages: Vec<Outage>,
    /// The first event of each outage.
    evidence: Vec<u64>,
    /// The longest wait since the disaster.
    longest_micros: Option<u64>,
    last_micros: u64,
}

impl RecoveryTime {
    /// Takes the limit and the disaster of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        let limit = scenario.checks.recovery_time.and_then(|objective| objective.within);
        Self {
            limit: limit.map(|limit| limit.duration(scenario.cluster.unit_lengths())),
            disaster_step: scenario.disaster_step(),
            ..Self::default()
        }
    }

    /// The outages that have ended.
    pub fn outages(&self) -> &[Outage] {
        &self.outages
    }

    /// The beginning of an outage that has not ended, microseconds of the run.
    pub fn open_outage(&self) -> Option<u64> {
        let since = self.waiting_since?.at_micros;
        (self.last_micros >= since + SHORTEST_OUTAGE_MICROS).then_some(since)
    }

    /// The recovery time; `None` unless clients can write again.
    pub fn measured(&self) -> Option<Duration> {
        let lengths = self.outages.iter().map(|outage| outage.until_micros - outage.from_micros);
        let longest = self.longest_micros.filter(|_| self.open_outage().is_none())?;
        Some(Duration::from_micros(longest.max(lengths.sum())))
    }

    fn end_wait(&mut self, until_micros: u64) {
        let since = self.waiting_since.take();
        let Some(since) = since.filter(|_| self.disaster_step.is_none()) else { return };
        let waited = until_micros - since.at_micros;
        self.longest_micros = self.longest_micros.max(Some(waited));
        if waited >= SHORTEST_OUTAGE_MICROS {
            self.outages.push(Outage { from_micros: since.at_micros, until_micros });
            self.evidence.push(since.seq);
        }
    }

    fn finding(&self) -> Finding {
        if self.disaster_step.is_some() {
            return Finding::unknown("the run has not reached its disaster");
        }
        if let Some(since) = self.open_outage() {
            let time = rounded(Duration::from_micros(self.last_micros - since));
            let why = format!("clients still could not write after {time}");
            return Finding::invalid(
                why,
                Vec::from_iter(self.waiting_since.map(|since| since.seq)),
            );
        }
        let Some(measured) = self.measured() else {
            return Finding::unknown("no write was acknowledged in this run");
        };
        let time = rounded(measured);
        let found = match self.outages.len() {
            0 if self.cluster.first_fault().is_none() => {
                return Finding::unknown("nothing ever failed in this run");
            }
            0 => format!("clients waited at most {time} for a write"),
            1 => format!("no write succeeded for {time}"),
            count => format!("no write succeeded for {time}, in {count} outages"),
        };
        match self.limit.filter(|limit| measured > *limit).map(rounded) {
            Some(limit) => {
                Finding::invalid(format!("{found}; the objective is {limit}"), &*self.evidence)
            }
            None => Finding::valid(found),
        }
    }
}

impl Check for RecoveryTime {
    fn name(&self) -> &'static str {
        "recovery_time"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.history.observe(numbered);
        self.cluster.observe(numbered);
        self.last_micros = numbered.at_micros;
        match &numbered.event {
            Event::Step { number, .. } => _ = self.disaster_step.take_if(|step| number >= step),
            Event::Invoked { call, .. } if call.is_write() => {
                self.waiting_since.get_or_insert(Moment::of(numbered));
            }
            Event::Returned { op, outcome }
                if outcome.is_ok()
                    && self.history.get(*op).is_some_and(|write| write.call.is_write()) =>
            {
                self.end_wait(numbered.at_micros);
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        self.finding().into_result(self.name(), "clients can write again in time")
    }
}
