//! Elections: at most one leader per term, and no needless elections.
//!
//! `election_safety` may say *invalid* if two members of one cluster report that they lead in the
//! same term. It must say *unknown* if no member reported that it leads.
//!
//! `no_term_change` may say *invalid* if a member reports that it was elected after the first
//! fault, in a higher term than the leader at the time of the fault. It must say *unknown* if:
//! - there was no fault;
//! - there was no leader at the time of the fault; or
//! - the new leader is known only from a status, which does not say when it was elected.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::{Role, Term, TraceEvent};
use lab_protocol::{CheckResult, Command, Event, MemberNo, Numbered, Process, ReportKind};

use crate::cluster::{Cluster, Election};
use crate::logs::ByCluster;
use crate::{Check, Finding, Violation};

/// At most one leader in each term (Raft paper figure 3, *election safety*).
#[derive(Clone, Debug, Default)]
pub struct ElectionSafety {
    /// The first leader seen in each term, with the event.
    leaders: ByCluster<BTreeMap<Term, (MemberNo, u64)>>,
    elections: usize,
    violation: Option<(Term, MemberNo, MemberNo, [u64; 2])>,
}

impl Check for ElectionSafety {
    fn name(&self) -> &'static str {
        "election_safety"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Elections)
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.leaders.observe(numbered);
        let (member, term) = match &numbered.event {
            Event::Trace { member, traced } => match traced.event {
                TraceEvent::Became { role: Role::Leader, term, .. } => (*member, term),
                _ => return,
            },
            Event::Status { member, status } if status.role == Role::Leader => {
                (*member, status.term)
            }
            _ => return,
        };
        let leaders = self.leaders.of_member(member);
        match leaders.get(&term) {
            None => {
                self.elections += 1;
                leaders.insert(term, (member, numbered.seq));
            }
            Some((other, seq)) if *other != member => {
                self.violation.get_or_insert((term, *other, member, [*seq, numbered.seq]));
            }
            Some(_) => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match (&self.violation, self.elections) {
            (Some((term, one, other, seqs)), _) => Finding::invalid(
                format!("{one} and {other} both led in term {term}"),
                seqs.as_slice(),
            ),
            (None, 0) => Finding::unknown("no leader was seen in this run"),
            (None, 1) => Finding::valid("1 election, with one leader"),
            (None, count) => Finding::valid(format!("{count} elections, one leader in each term")),
        };
        finding.into_result(self.name(), "at most one leader in each term")
    }
}

/// No leader was elected after the first fault.
#[derive(Clone, Debug, Default)]
pub struct NoTermChange {
    cluster: Cluster,
    /// The time at which the leader of a term reported that it had stepped down, microseconds.
    stepped_down: BTreeMap<Term, u64>,
    /// The last term whose leader's process has ended while it led.
    ended_term: Option<Term>,
    /// The time of the first command to campaign, or to stop or remove a member. A leader hands over
    /// before its process ends.
    first_command_micros: Option<u64>,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

fn can_move_leader(command: &Command) -> bool {
    match command {
        Command::For { command, .. } => can_move_leader(command),
        command => matches!(
            command,
            Command::Stop { .. } | Command::RemoveMember { .. } | Command::Campaign { .. }
        ),
    }
}

impl NoTermChange {
    fn evaluate(&self) -> Result<Finding, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let Some(fault) = self.cluster.first_fault() else {
            return Ok(Finding::unknown("no fault happened in this run"));
        };
        let fault_micros = fault.at_micros.min(self.first_command_micros.unwrap_or(u64::MAX));
        // Compare times, not journal order: an election before the fault can be reported after it.
        let (before, after): (Vec<_>, Vec<_>) = self
            .cluster
            .elections()
            .partition(|election| election.moment.at_micros <= fault_micros);
        let still_led = |election: &&Election| {
            let stepped_down = self.stepped_down.get(&election.term);
            stepped_down.is_none_or(|at| *at > fault_micros)
        };
        let Some(Election { leader, term, .. }) = before.last().filter(still_led) else {
            return Ok(Finding::unknown("no fault happened while there was a leader"));
        };
        match after.last() {
            None if self.ended_term == Some(*term) => {
                Ok(Finding::unknown(format!("{leader} has ended as the leader of term {term}")))
            }
            None => {
                Ok(Finding::valid(format!("{leader} led in term {term} from the first fault on")))
            }
            Some(later) if later.is_traced => Err((
                format!(
                    "{leader} led in term {term}, then {} in term {}",
                    later.leader, later.term
                ),
                vec![later.moment.seq],
            )),
            Some(later) => Ok(Finding::unknown(format!(
                "{} led in term {}, but did not report when it was elected",
                later.leader, later.term
            ))),
        }
    }
}

impl Check for NoTermChange {
    fn name(&self) -> &'static str {
        "no_term_change"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Elections)
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            *self = Self { violation: self.evaluate().err(), ..Self::default() };
        }
        if let Event::Trace { member, traced } = &numbered.event
            && let TraceEvent::Became { role, .. } = traced.event
            && role != Role::Leader
            && let Some(term) = self.cluster.leading_term(*member)
        {
            self.stepped_down.insert(term, traced.at_micros);
        }
        if let Event::Asked { command, .. } = &numbered.event
            && can_move_leader(command)
        {
            self.first_command_micros.get_or_insert(numbered.at_micros);
        }
        if let Event::Process { member, process: Process::Down { .. } } = numbered.event
            && !self.cluster.is_ending()
        {
            self.ended_term = self.cluster.leading_term(member).or(self.ended_term);
        }
        self.cluster.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let finding =
            self.evaluate().unwrap_or_else(|(why, evidence)| Finding::invalid(why, evidence));
        finding
            .into_result(self.name(), "losing a minority of followers does not disturb the leader")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::node_protocol::Status;

    #[test]
    fn two_leaders_in_one_term_are_found() {
        check(&mut ElectionSafety::default(), Script::new(3), Unknown, "no leader");
        let fine = Script::new(3).leads(1, 2).leads(2, 3).leads(2, 3);
        check(&mut ElectionSafety::default(), fine, Valid, "2 elections");
        let two_leaders = Script::new(3).leads(1, 2).leads(2, 3).leads(3, 3);
        check(&mut ElectionSafety::default(), two_leaders, Invalid, "m2 and m3 both led in term 3");
    }

    #[test]
    fn a_violation_remains_after_a_new_cluster_starts() {
        let script = Script::new(3).leads(1, 2).leads(2, 2).started_over(3).leads(1, 2);
        check(&mut ElectionSafety::default(), script, Invalid, "term 2");
        let script = Script::new(3).leads(1, 2).started_over(3).leads(2, 2);
        check(&mut ElectionSafety::default(), script, Valid, "2 elections");
    }

    #[test]
    fn an_election_after_the_loss_of_a_follower_is_invalid() {
        let quiet = Script::new(3).up(&[1, 2, 3]).leads(1, 2);
        check(&mut NoTermChange::default(), quiet.clone(), Unknown, "no fault");
        let undisturbed = quiet.clone().down(3).up(&[3]);
        check(&mut NoTermChange::default(), undisturbed, Valid, "term 2");
        check(&mut NoTermChange::default(), quiet.clone().down(1), Unknown, "m1 has ended");
        let stopping = quiet.clone().asked(Command::Stop { member: MemberNo(1) }).wait(10);
        check(&mut NoTermChange::default(), stopping.leads(2, 3).down(1), Invalid, "then m2");
        let disturbed = quiet.clone().down(3).leads(2, 3);
        check(&mut NoTermChange::default(), disturbed.clone(), Invalid, "then m2 in term 3");
        // A new cluster has its own terms. A violation in an earlier cluster remains.
        let new_cluster = || Script::new(3).up(&[1, 2, 3]).leads(1, 2).down(3).started_over(3);
        check(&mut NoTermChange::default(), new_cluster().leads(2, 3), Unknown, "no fault");
        check(&mut NoTermChange::default(), disturbed.started_over(3), Invalid, "term 3");
        // The status does not show whether the election was before the fault.
        let status = Status { role: Role::Leader, term: Term(3), ..Status::default_at(0) };
        check(&mut NoTermChange::default(), quiet.down(3).status(2, status), Unknown, "when it");
    }

    #[test]
    fn an_election_that_is_reported_after_the_fault_can_be_older() {
        let mut script = Script::new(3).up(&[1, 2, 3]).leads(1, 2).wait(100).down(3).leads(2, 3);
        if let Some(Event::Trace { traced, .. }) =
            script.events.last_mut().map(|numbered| &mut numbered.event)
        {
            traced.at_micros -= 50_000;
        }
        check(&mut NoTermChange::default(), script, Valid, "m2 led in term 3");
    }
}
