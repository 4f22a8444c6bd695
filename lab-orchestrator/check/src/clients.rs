//! The effect of dead members on clients: failed reads, reconnections, load on the other members.
//!
//! The checks judge the workload's clients in the fault period: from the first fault to the command
//! that undoes all faults. They say *unknown* if this period has too few cases. They may say
//! *invalid* if:
//!
//! - `reads_succeed`: a read failed, although there was a leader with a working majority, and no
//!   member was paused or cut off. Any other failed read makes it *unknown*.
//! - `reconnects_at_most`: a client connected to another member more often than allowed.
//! - `only_dead_members_clients_reconnected`: a client left a member, although the member and the
//!   cluster had worked since the client connected.
//! - `load_per_survivor_measured`: clients stayed with a dead member, or the other members got no
//!   more requests than before, although the workload did not change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use lab_protocol::{CheckResult, ClientNo, Event, MemberNo, Numbered, OpId, Process, ReportKind};

use crate::cluster::Cluster;
use crate::counters::is_read;
use crate::disturbances::Disturbances;
use crate::history::{History, Moment, Operation};
use crate::{Check, Finding, Violation};

/// Workload operations that overlap the fault period: from the first fault to the command that
/// undoes all faults.
fn operations_in_fault<'a>(
    history: &'a History,
    cluster: &'a Cluster,
) -> impl Iterator<Item = &'a Operation> {
    let (from, until) = (cluster.first_fault(), cluster.faults_undone());
    history.iter().filter(move |operation| {
        // Pinned clients make the single calls of a scenario's steps, not those of the workload.
        !operation.client.is_pinned()
            && from.is_some_and(|from| {
                operation.returned.as_ref().is_none_or(|(returned, _)| *returned > from)
            })
            && until.is_none_or(|until| operation.invoked < until)
    })
}

/// All reads of the workload that overlap the fault period succeeded.
#[derive(Clone, Debug)]
pub struct ReadsSucceed {
    at_least: u32,
    history: History,
    cluster: Cluster,
    disturbances: Disturbances,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

/// The reads of the fault period that have returned.
struct ReadCounts {
    /// Reads that succeeded in that period.
    reads: usize,
    /// Reads that were still open at its end, and then succeeded.
    late: usize,
    /// Reads whose failure a fault can explain.
    failed: usize,
}

impl ReadsSucceed {
    /// Unknown with fewer than `at_least` reads.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            history: History::default(),
            cluster: Cluster::default(),
            disturbances: Disturbances::default(),
            violation: None,
        }
    }

    fn evaluate(&self) -> Result<ReadCounts, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let reads = operations_in_fault(&self.history, &self.cluster)
            .filter(|operation| is_read(&operation.call));
        let (succeeded, failed): (Vec<_>, Vec<_>) = reads
            .filter(|read| read.returned.is_some())
            .partition(|operation| operation.happened());
        let is_unexplained = |read: &&&Operation| {
            let returned = read.returned.as_ref().map_or(u64::MAX, |(moment, _)| moment.at_micros);
            let sent = read.invoked.at_micros;
            !self.disturbances.affect_cluster(sent, returned)
                && !self.disturbances.affect_any_link(sent, returned)
        };
        let Some(first) = failed.iter().find(is_unexplained) else {
            // A read that has waited for the end of the faults shows nothing about their time.
            let is_in_time = |read: &&&Operation| {
                let both = read.returned.as_ref().zip(self.cluster.faults_undone());
                both.is_none_or(|((returned, _), undone)| *returned < undone)
            };
            let reads = succeeded.iter().filter(is_in_time).count();
            return Ok(ReadCounts { reads, late: succeeded.len() - reads, failed: failed.len() });
        };
        let why = format!(
            "{} of {} reads did not succeed; {} {}",
            failed.len(),
            failed.len() + succeeded.len(),
            first.describe(),
            first.describe_outcome()
        );
        Err((why, first.evidence()))
    }
}

impl Check for ReadsSucceed {
    fn name(&self) -> &'static str {
        "reads_succeed"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.evaluate().err();
        }
        self.history.observe(numbered);
        self.cluster.observe(numbered);
        self.disturbances.observe(numbered, &self.cluster);
    }

    fn verdict(&self) -> CheckResult {
        let finding = match self.evaluate() {
            Err((why, evidence)) => Finding::invalid(why, evidence),
            Ok(ReadCounts { failed: failed @ 1.., .. }) => Finding::unknown(format!(
                "{failed} reads failed while there was no leader or majority, or a member was paused \
                 or cut off"
            )),
            Ok(ReadCounts { reads, .. }) if reads < self.at_least as usize => {
                Finding::too_few(reads, self.at_least, "reads in the time of the fault")
            }
            Ok(ReadCounts { reads, late: late @ 1.., .. }) => Finding::valid(format!(
                "{reads} reads succeeded in the time of the fault, and {late} only after the repair"
            )),
            Ok(ReadCounts { reads, .. }) => {
                Finding::valid(format!("all {reads} reads in the time of the fault succeeded"))
            }
        };
        finding.into_result(self.name(), "clients that know all members hide a lost one from reads")
    }
}

/// No client reconnected to another member more often than allowed during the fault period.
#[derive(Clone, Debug)]
pub struct ReconnectsAtMost {
    at_least: u32,
    max_reconnections: u32,
    history: History,
    cluster: Cluster,
    /// The events of each client's reconnections.
    reconnections: BTreeMap<ClientNo, Vec<u64>>,
    /// A client that reconnected too often in an earlier cluster of the same run, with the events.
    violation: Option<(ClientNo, Vec<u64>)>,
}

impl ReconnectsAtMost {
    /// Unknown with fewer than `at_least` reads in the fault period; invalid if a client reconnects
    /// more than `max_reconnections` times.
    pub fn new(at_least: u32, max_reconnections: u32) -> Self {
        Self {
            at_least,
            max_reconnections,
            history: History::default(),
            cluster: Cluster::default(),
            reconnections: BTreeMap::new(),
            violation: None,
        }
    }

    fn violation(&self) -> Option<(ClientNo, Vec<u64>)> {
        let worst = self.reconnections.iter().max_by_key(|(_, events)| events.len());
        let worst = worst.filter(|(_, events)| events.len() > self.max_reconnections as usize);
        self.violation.clone().or(worst.map(|(client, events)| (*client, events.clone())))
    }
}

impl Check for ReconnectsAtMost {
    fn name(&self) -> &'static str {
        "reconnects_at_most"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.violation();
            self.reconnections.clear();
        }
        self.history.observe(numbered);
        self.cluster.observe(numbered);
        if let Event::Reconnected { client, .. } = numbered.event
            && self.cluster.in_fault()
        {
            self.reconnections.entry(client).or_default().push(numbered.seq);
        }
    }

    fn verdict(&self) -> CheckResult {
        let reads = operations_in_fault(&self.history, &self.cluster)
            .filter(|operation| is_read(&operation.call))
            .count();
        let worst = self.reconnections.iter().max_by_key(|(_, events)| events.len());
        let finding = match worst {
            _ if let Some((client, events)) = self.violation() => Finding::invalid(
                format!("client {} turned to another member {} times", client.0, events.len()),
                events,
            ),
            _ if reads < self.at_least as usize => {
                Finding::too_few(reads, self.at_least, "reads in the time of the fault")
            }
            None => Finding::unknown("no client had to turn to another member"),
            Some((_, events)) => Finding::valid(format!(
                "{} clients turned to another member, none more than {} times",
                self.reconnections.len(),
                events.len()
            )),
        };
        finding.into_result(self.name(), "a client finds a living member without searching long")
    }
}

/// During the fault period, only clients of dead members reconnected to another member.
#[derive(Clone, Debug, Default)]
pub struct OnlyDeadMembersClients {
    cluster: Cluster,
    disturbances: Disturbances,
    /// The time at which each client connected to its current member, microseconds.
    connected: BTreeMap<ClientNo, u64>,
    moves: Vec<Move>,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Move>,
}

/// A client connected to another member.
#[derive(Clone, Copy, Debug)]
struct Move {
    client: ClientNo,
    from: MemberNo,
    /// The time at which the client had connected to `from`, microseconds.
    connected: u64,
    /// The time at which the client connected to the other member, microseconds.
    left: u64,
    seq: u64,
}

impl OnlyDeadMembersClients {
    fn violation(&self) -> Option<Move> {
        let is_unexplained = |one: &&Move| {
            !self.disturbances.affect_member(one.from, one.connected, one.left)
                && !self.disturbances.affect_cluster(one.connected, one.left)
        };
        self.violation.or(self.moves.iter().find(is_unexplained).copied())
    }
}

impl Check for OnlyDeadMembersClients {
    fn name(&self) -> &'static str {
        "only_dead_members_clients_reconnected"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            *self = Self { violation: self.violation(), ..Self::default() };
        }
        self.cluster.observe(numbered);
        self.disturbances.observe(numbered, &self.cluster);
        let now = numbered.at_micros;
        match &numbered.event {
            Event::Invoked { client, .. } => _ = self.connected.entry(*client).or_insert(now),
            Event::Reconnected { client, from, .. } => {
                let connected = self.connected.insert(*client, now).unwrap_or(now);
                if self.cluster.in_fault() {
                    let (client, from, seq) = (*client, *from, numbered.seq);
                    self.moves.push(Move { client, from, connected, left: now, seq });
                }
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let is_dead =
            |one: &&Move| self.disturbances.affect_member(one.from, one.connected, one.left);
        let moved = self.moves.iter().filter(is_dead).count();
        let finding = match (self.violation(), moved) {
            (Some(Move { client, from, seq, .. }), _) => {
                Finding::invalid(format!("client {} left {from}, which was up", client.0), [seq])
            }
            (None, _) if let others @ 1.. = self.moves.len() - moved => Finding::unknown(format!(
                "{others} times a client left a running member while the cluster did not work"
            )),
            (None, 0) => Finding::unknown("no client turned to another member"),
            (None, moved) => Finding::valid(format!(
                "{moved} turns, each away from a dead or unreachable member"
            )),
        };
        finding.into_result(
            self.name(),
            "clients of living members do not notice that others are dead",
        )
    }
}

/// Measures clients and requests of each surviving member before and during the fault period. Valid
/// if the survivors took over all clients and the total rate rose.
#[derive(Clone, Debug)]
pub struct LoadPerSurvivor {
    at_least: u32,
    cluster: Cluster,
    /// The member that each client is connected to.
    connected_to: BTreeMap<ClientNo, MemberNo>,
    before_fault: LoadPeriod,
    during_fault: LoadPeriod,
    dead: BTreeSet<MemberNo>,
    /// Clients that stayed with a dead member. Such a client sent an operation to the dead member,
    /// the operation has returned, and the client has not connected to another member.
    stayed: BTreeMap<ClientNo, MemberNo>,
    /// The operations that were sent to dead members, with their clients.
    sent_to_dead: BTreeMap<OpId, (ClientNo, MemberNo)>,
    /// Whether the workload changed between the first request and the end of the fault period.
    is_workload_changed: bool,
}

/// Requests and clients in one period of the run.
#[derive(Clone, Debug, Default)]
struct LoadPeriod {
    from: Option<Moment>,
    until: Option<Moment>,
    requests: BTreeMap<MemberNo, u64>,
    /// The number of clients of each member at the end of the period.
    clients: BTreeMap<MemberNo, u64>,
}

impl LoadPeriod {
    fn count_request(&mut self, moment: Moment, member: MemberNo) {
        self.from.get_or_insert(moment);
        self.until = Some(moment);
        *self.requests.entry(member).or_default() += 1;
    }

    fn total(&self) -> u64 {
        self.requests.values().sum()
    }

    fn per_second(&self, member: MemberNo) -> f64 {
        let (Some(from), Some(until)) = (self.from, self.until) else { return 0.0 };
        let seconds = (until.at_micros - from.at_micros).max(1) as f64 / 1e6;
        self.requests.get(&member).copied().unwrap_or(0) as f64 / seconds
    }

    fn clients(&self, member: MemberNo) -> u64 {
        self.clients.get(&member).copied().unwrap_or(0)
    }
}

impl LoadPerSurvivor {
    /// Unknown with fewer than `at_least` requests before or during the fault period.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            cluster: Cluster::default(),
            connected_to: BTreeMap::new(),
            before_fault: LoadPeriod::default(),
            during_fault: LoadPeriod::default(),
            dead: BTreeSet::new(),
            stayed: BTreeMap::new(),
            sent_to_dead: BTreeMap::new(),
            is_workload_changed: false,
        }
    }

    fn clients_by_member(&self) -> BTreeMap<MemberNo, u64> {
        let mut clients = BTreeMap::new();
        for member in self.connected_to.values() {
            *clients.entry(*member).or_default() += 1;
        }
        clients
    }

    fn survivors(&self) -> Vec<MemberNo> {
        self.cluster.members().filter(|member| !self.dead.contains(member)).collect()
    }
}

impl Check for LoadPerSurvivor {
    fn name(&self) -> &'static str {
        "load_per_survivor_measured"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        let was_before_fault = self.cluster.first_fault().is_none();
        self.cluster.observe(numbered);
        let is_before_fault = self.cluster.first_fault().is_none();
        if was_before_fault && !is_before_fault {
            self.before_fault.clients = self.clients_by_member();
        }
        match &numbered.event {
            Event::RunStarted { .. } => {
                *self = Self { cluster: self.cluster.clone(), ..Self::new(self.at_least) }
            }
            Event::Process { member, process: Process::Down { .. } }
                if self.cluster.in_first_fault() =>
            {
                self.dead.insert(*member);
            }
            Event::WorkloadChanged { .. } => {
                self.is_workload_changed |=
                    self.before_fault.total() > 0 && self.cluster.faults_undone().is_none();
            }
            Event::Returned { op, outcome } => {
                // A call that begins during a reconnection still names the old member.
                if let Some((client, member)) = self.sent_to_dead.remove(op)
                    && !outcome.is_ok()
                    && self.connected_to.get(&client) == Some(&member)
                    && self.cluster.in_first_fault()
                {
                    self.stayed.insert(client, member);
                }
            }
            Event::Invoked { op, client, member, .. } if !client.is_pinned() => {
                self.connected_to.insert(*client, *member);
                if self.dead.contains(member) && !self.cluster.is_up(*member) {
                    self.sent_to_dead.insert(*op, (*client, *member));
                }
                if is_before_fault {
                    self.before_fault.count_request(Moment::of(numbered), *member);
                } else if self.cluster.in_first_fault() {
                    self.during_fault.count_request(Moment::of(numbered), *member);
                    self.during_fault.clients = self.clients_by_member();
                }
            }
            Event::Reconnected { client, to, .. } => {
                self.connected_to.insert(*client, *to);
                self.stayed.remove(client);
                if self.cluster.in_first_fault() {
                    self.during_fault.clients = self.clients_by_member();
                }
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let at_least = u64::from(self.at_least);
        let mut table = String::new();
        let survivors = self.survivors();
        for &member in &survivors {
            // Writing to a string cannot fail.
            write!(
                table,
                "{}{member} {} → {} clients, {:.0} → {:.0} requests/s",
                if table.is_empty() { "" } else { "; " },
                self.before_fault.clients(member),
                self.during_fault.clients(member),
                self.before_fault.per_second(member),
                self.during_fault.per_second(member)
            )
            .ok();
        }
        let rate = |period: &LoadPeriod| -> f64 {
            survivors.iter().map(|member| period.per_second(*member)).sum()
        };
        let has_survivor = survivors.iter().any(|member| self.cluster.is_up(*member));
        let dead_with_clients = self.stayed.values().next().filter(|_| has_survivor);
        let had_clients = self.dead.iter().any(|member| self.before_fault.clients(*member) > 0);
        let finding = if self.before_fault.total() < at_least
            || self.during_fault.total() < at_least
        {
            let fewer = self.before_fault.total().min(self.during_fault.total());
            let cases = "requests before or in the time of the fault";
            Finding::too_few(usize::try_from(fewer).unwrap_or(usize::MAX), self.at_least, cases)
        } else if self.dead.is_empty() {
            Finding::unknown("no member died")
        } else if survivors.is_empty() {
            Finding::unknown("no member survived")
        } else if let Some(member) = dead_with_clients {
            Finding::invalid(format!("clients stayed with {member}, which is dead ({table})"), [])
        } else if self.is_workload_changed {
            Finding::unknown(format!("the workload changed meanwhile: {table}"))
        } else if !had_clients {
            Finding::unknown(format!("the dead members had no clients: {table}"))
        } else if rate(&self.during_fault) <= rate(&self.before_fault) {
            Finding::invalid(format!("the survivors did not take over the load: {table}"), [])
        } else {
            Finding::valid(table)
        };
        finding.into_result(self.name(), "the survivors take over the dead members' load")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Call;
    use lab_protocol::Command;
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};

    /// Three members with one client each; after some reads m3 crashes.
    fn m3_dies() -> Script {
        let mut script = Script::new(3).up(&[1, 2, 3]).leads(1, 2).wait(500);
        for op in 1..=6 {
            let member = u8::try_from(op % 3 + 1).expect("small");
            script = script.get(op, member, "k", false).ok(op, 2, None).wait(10);
        }
        script.asked(Command::Crash { member: MemberNo(3) }).down(3)
    }

    fn read(script: Script, op: u64, member: u8) -> Script {
        script.get(op, member, "k", false).ok(op, 2, None)
    }

    #[test]
    fn a_failed_read_is_found() {
        let script = read(read(m3_dies(), 10, 1), 11, 2);
        check(&mut ReadsSucceed::new(2), script.clone(), Valid, "all 2 reads");
        check(&mut ReadsSucceed::new(3), script.clone(), Unknown, "at least 3");
        let failed = script.get(12, 3, "k", false).fail(12);
        check(&mut ReadsSucceed::new(2), failed.clone(), Invalid, "operation 12");
        let late =
            read(m3_dies(), 10, 1).asked(Command::UndoFaults).get(12, 3, "k", false).fail(12);
        check(&mut ReadsSucceed::new(1), late, Valid, "all 1 reads");
        let both = read(m3_dies(), 10, 1).get(11, 1, "k", false).asked(Command::UndoFaults);
        check(&mut ReadsSucceed::new(1), both.ok(11, 2, None), Valid, "1 only after the repair");
        let waiting = m3_dies().get(10, 1, "k", false).asked(Command::UndoFaults);
        check(&mut ReadsSucceed::new(1), waiting.ok(10, 2, None), Unknown, "0 reads");
        // Without a majority no linearizable read succeeds.
        check(&mut ReadsSucceed::new(2), failed.clone().down(2), Unknown, "1 reads failed");
        check(&mut ReadsSucceed::new(2), failed.started_over(3), Invalid, "operation 12");
    }

    #[test]
    fn a_client_that_reconnects_too_often_is_found() {
        let script = read(m3_dies().reconnected(3, 3, 1), 10, 1);
        check(&mut ReconnectsAtMost::new(1, 1), script.clone(), Valid, "1 clients");
        check(&mut ReconnectsAtMost::new(9, 1), script.clone(), Unknown, "at least 9");
        check(&mut ReconnectsAtMost::new(1, 1), read(m3_dies(), 10, 1), Unknown, "no client");
        let undone = script.clone().asked(lab_protocol::Command::UndoFaults);
        let second_round = undone.down(1).reconnected(3, 1, 2);
        check(&mut ReconnectsAtMost::new(1, 1), second_round, Invalid, "client 3 turned");
        let twice = script.reconnected(3, 1, 2);
        check(&mut ReconnectsAtMost::new(1, 1), twice.clone(), Invalid, "client 3 turned");
        check(&mut ReconnectsAtMost::new(1, 1), twice.started_over(3), Invalid, "client 3");
    }

    #[test]
    fn a_client_that_left_a_living_member_is_found() {
        let moved = m3_dies().reconnected(3, 3, 1);
        check(&mut OnlyDeadMembersClients::default(), m3_dies(), Unknown, "no client");
        check(&mut OnlyDeadMembersClients::default(), moved.clone(), Valid, "1 turns");
        let wrong = moved.reconnected(1, 1, 2);
        check(&mut OnlyDeadMembersClients::default(), wrong, Invalid, "client 1 left m1");
        // m3 runs again before its client has noticed the crash.
        let restarted = m3_dies().up(&[3]).wait(500).reconnected(3, 3, 1);
        check(&mut OnlyDeadMembersClients::default(), restarted, Valid, "1 turns");
        // Without a leader a member refuses reads.
        let leaderless = m3_dies().down(2).reconnected(1, 1, 2);
        check(
            &mut OnlyDeadMembersClients::default(),
            leaderless.clone(),
            Unknown,
            "a running member",
        );
        let both = leaderless.reconnected(3, 3, 1);
        check(&mut OnlyDeadMembersClients::default(), both, Unknown, "a running member");
    }

    #[test]
    fn the_load_moves_to_the_survivors() {
        let busy = |mut script: Script| {
            for op in 20..32 {
                let member = u8::try_from(op % 2 + 1).expect("small");
                let client = lab_protocol::ClientNo(u32::try_from(op % 3 + 1).expect("small"));
                let call = Call::Get { key: "k".into(), serializable: false };
                let op = lab_protocol::OpId(op);
                let member = MemberNo(member);
                script = script.then(Event::Invoked { op, client, member, call });
            }
            script
        };
        let moved = busy(m3_dies().reconnected(3, 3, 1));
        check(&mut LoadPerSurvivor::new(5), moved.clone(), Valid, "m1 1 → ");
        check(&mut LoadPerSurvivor::new(50), moved, Unknown, "at least 50");
        let stayed = busy(m3_dies()).get(40, 3, "k", false);
        // The operation has not returned, so the client can connect to another member later.
        check(&mut LoadPerSurvivor::new(5), stayed.clone(), Valid, "m1 1 → ");
        check(&mut LoadPerSurvivor::new(5), stayed.clone().ok(40, 2, None), Valid, "m1 1 → ");
        check(&mut LoadPerSurvivor::new(5), stayed.fail(40), Invalid, "stayed with m3");
        let spec = lab_protocol::WorkloadSpec::idle();
        let slower = m3_dies().then(Event::WorkloadChanged { spec });
        check(&mut LoadPerSurvivor::new(5), busy(slower), Unknown, "workload changed");
    }
}
