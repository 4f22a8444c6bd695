//! Without a quorum no write succeeds, but serializable reads succeed.
//!
//! Both checks judge operations that were sent to a running member during an outage: while no
//! majority of the voters ran. They say *unknown* if there are too few such operations.
//!
//! `writes_stop_without_quorum` may say *invalid* if a write was sent in an outage, and
//! acknowledged well after the outage began and well before it ended. The reports of clients and
//! processes can arrive in the wrong order, so an answer near the beginning or the end is not
//! judged. A member that started during the outage may have a new configuration, so it counts only
//! after it reported a status.
//!
//! `serializable_reads_answer` may say *invalid* if a serializable read failed, although its member
//! ran without a fault and clients could reach it.

use std::collections::BTreeSet;

use lab_protocol::{Call, CheckResult, Event, Numbered, OpId, ReportKind};

use crate::cluster::{Cluster, LATE_MICROS};
use crate::disturbances::Disturbances;
use crate::history::{History, Operation};
use crate::{Check, Finding, Violation};

/// Finds the operations that were sent and returned during an outage. An outage is a period without
/// a majority of running voters. The time before the first fault does not count, because not all
/// members have started.
#[derive(Clone, Debug, Default)]
struct Outage {
    history: History,
    cluster: Cluster,
    /// Operations that were sent during the current outage, to a member that was up.
    sent: BTreeSet<OpId>,
    /// Time at which the current outage began, microseconds.
    since: Option<u64>,
}

impl Outage {
    /// Takes the next event. If it is the end of an operation that was sent in the same outage,
    /// returns this operation, and whether it ended well after the beginning of the outage.
    fn observe(&mut self, numbered: &Numbered) -> Option<(&Operation, bool)> {
        self.history.observe(numbered);
        self.cluster.observe(numbered);
        if self.cluster.first_fault().is_none() || self.cluster.majority_is_up() {
            self.since = None;
            self.sent.clear();
            return None;
        }
        let since = *self.since.get_or_insert(numbered.at_micros);
        match &numbered.event {
            Event::Invoked { op, member, .. }
                if self.cluster.is_up(*member) && !self.cluster.may_be_reconfigured(*member) =>
            {
                self.sent.insert(*op);
                None
            }
            Event::Returned { op, .. } if self.sent.contains(op) => {
                Some((self.history.get(*op)?, numbered.at_micros > since + LATE_MICROS))
            }
            _ => None,
        }
    }
}

/// No write was acknowledged while a majority was down.
#[derive(Clone, Debug)]
pub struct WritesStopWithoutQuorum {
    at_least: u32,
    outage: Outage,
    /// Writes that clients sent during an outage.
    attempts: usize,
    violation: Option<Violation>,
    /// An acknowledged write, with the time of its answer. It is a violation unless the outage ends
    /// at about the same time.
    suspect: Option<(Violation, u64)>,
}

impl WritesStopWithoutQuorum {
    /// Creates the check. The result is unknown if clients sent fewer than `at_least` writes during
    /// an outage.
    pub fn new(at_least: u32) -> Self {
        let outage = Outage::default();
        Self { at_least, outage, attempts: 0, violation: None, suspect: None }
    }
}

impl Check for WritesStopWithoutQuorum {
    fn name(&self) -> &'static str {
        "writes_stop_without_quorum"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Some((operation, true)) = self.outage.observe(numbered)
            && operation.call.is_write()
            && operation.happened()
            && self.suspect.is_none()
        {
            let violation = (operation.describe(), operation.evidence());
            self.suspect = Some((violation, numbered.at_micros));
        }
        if let Some((violation, answered)) = self.suspect.take() {
            if numbered.at_micros > answered + LATE_MICROS {
                self.violation.get_or_insert(violation);
            } else if self.outage.since.is_some() {
                self.suspect = Some((violation, answered));
            }
        }
        if let Event::Invoked { op, call, .. } = &numbered.event
            && call.is_write()
            && self.outage.sent.contains(op)
        {
            self.attempts += 1;
        }
    }

    fn verdict(&self) -> CheckResult {
        let suspect = self.suspect.as_ref().map(|(violation, _)| violation);
        let finding = match self.violation.as_ref().or(suspect) {
            Some((operation, evidence)) => Finding::invalid(
                format!("{operation} was sent and acknowledged while a majority was down"),
                evidence.as_slice(),
            ),
            None if self.attempts < self.at_least as usize => Finding::too_few(
                self.attempts,
                self.at_least,
                "writes sent while a majority was down",
            ),
            None => Finding::valid(format!(
                "{} writes sent without a majority, none acknowledged",
                self.attempts
            )),
        };
        finding.into_result(self.name(), "without a majority no write is acknowledged")
    }
}

/// The remaining members answered serializable reads while a majority was down.
#[derive(Clone, Debug)]
pub struct SerializableReadsAnswer {
    at_least: u32,
    outage: Outage,
    disturbances: Disturbances,
    answered: usize,
    failed: Vec<Operation>,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

impl SerializableReadsAnswer {
    /// Creates the check. The result is unknown if there are fewer than `at_least` answers during
    /// an outage.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            outage: Outage::default(),
            disturbances: Disturbances::default(),
            answered: 0,
            failed: Vec::new(),
            violation: None,
        }
    }

    /// The first read that failed without a fault of its member.
    fn violation(&self) -> Option<Violation> {
        let is_unexplained = |read: &&Operation| {
            let returned = read.returned.as_ref().map_or(u64::MAX, |(moment, _)| moment.at_micros);
            !self.disturbances.affect_member(read.member, read.invoked.at_micros, returned)
        };
        let found = self.failed.iter().find(is_unexplained);
        let found = found.map(|read| {
            (format!("{} {}", read.describe(), read.describe_outcome()), read.evidence())
        });
        self.violation.clone().or(found)
    }
}

impl Check for SerializableReadsAnswer {
    fn name(&self) -> &'static str {
        "serializable_reads_answer"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.violation();
            self.failed.clear();
        }
        if let Some((operation, _)) = self.outage.observe(numbered)
            && matches!(operation.call, Call::Get { serializable: true, .. })
        {
            if operation.happened() {
                self.answered += 1;
            } else {
                self.failed.push(operation.clone());
            }
        }
        self.disturbances.observe(numbered, &self.outage.cluster);
    }

    fn verdict(&self) -> CheckResult {
        let finding = match self.violation() {
            Some((why, evidence)) => {
                Finding::invalid(format!("while a majority was down, {why}"), evidence)
            }
            None if self.answered < self.at_least as usize => {
                let cases = "serializable reads answered without a majority";
                Finding::too_few(self.answered, self.at_least, cases)
            }
            None => Finding::valid(format!(
                "{} serializable reads answered without a majority",
                self.answered
            )),
        };
        finding
            .into_result(self.name(), "a member without a quorum still answers serializable reads")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};

    fn majority_down() -> Script {
        let led = Script::new(3).up(&[1, 2, 3]).leads(1, 2).wait(500);
        led.put(1, 3, "k", "early").down(1).down(2).wait(500)
    }

    #[test]
    fn a_write_acknowledged_without_a_majority_is_found() {
        let sent = majority_down().put(2, 3, "k", "v");
        check(&mut WritesStopWithoutQuorum::new(1), sent.clone().info(2), Valid, "1 writes");
        check(&mut WritesStopWithoutQuorum::new(2), sent.clone().info(2), Unknown, "at least 2");
        let acked = sent.clone().ok(2, 3, None);
        check(&mut WritesStopWithoutQuorum::new(1), acked, Invalid, "operation 2");
        // A write that was sent before the outage can be committed before the outage. A write that
        // returns after the outage can be committed after the outage. Both are allowed.
        let early = sent.clone().ok(1, 2, None).info(2);
        check(&mut WritesStopWithoutQuorum::new(1), early, Valid, "none acknowledged");
        let back = sent.clone().up(&[1]).ok(2, 3, None);
        check(&mut WritesStopWithoutQuorum::new(1), back, Valid, "none acknowledged");
        // The answer is reported before the start of m1, but may have been after it.
        let resumed = sent.clone().ok(2, 3, None).up(&[1]);
        check(&mut WritesStopWithoutQuorum::new(1), resumed, Valid, "none acknowledged");
        let led = || Script::new(3).up(&[1, 2, 3]).leads(1, 2).wait(500);
        let before = led().down(1).down(2).put(2, 3, "k", "v").ok(2, 3, None).wait(500).step(1);
        check(&mut WritesStopWithoutQuorum::new(1), before, Valid, "none acknowledged");
        let late = sent.ok(2, 3, None).wait(500).step(1).up(&[1]);
        check(&mut WritesStopWithoutQuorum::new(1), late, Invalid, "operation 2");
        // m1 continues alone with --force-new-cluster, and has not reported that yet.
        let forced = majority_down().down(3).up(&[1]).wait(500).put(2, 1, "k", "v").ok(2, 3, None);
        check(&mut WritesStopWithoutQuorum::new(1), forced.wait(500).step(1), Unknown, "0 writes");
    }

    #[test]
    fn a_serializable_read_that_failed_is_found() {
        let sent = majority_down().get(2, 3, "k", true);
        check(&mut SerializableReadsAnswer::new(1), majority_down(), Unknown, "0 serializable");
        check(&mut SerializableReadsAnswer::new(1), sent.clone().ok(2, 2, None), Valid, "1 ser");
        check(&mut SerializableReadsAnswer::new(1), sent.clone().fail(2), Invalid, "operation 2");
        // The last member had ended too, but its end is reported after the failed read.
        let down = sent.clone().fail(2).down(3);
        check(&mut SerializableReadsAnswer::new(1), down, Unknown, "0 serializable");
        let cut = sent.cut(0, 3).fail(2);
        check(&mut SerializableReadsAnswer::new(1), cut, Unknown, "0 serializable");
    }
}
