//! A leader that is cut off from its quorum steps down, and its uncommitted entries are truncated.
//!
//! `minority_leader_leaves_office` may say *invalid* about a leader that cut links separated from
//! every majority, if:
//! - it reported that it led after the allowed time; or
//! - it reported that it stepped down too late.
//!
//! It says *unknown* if:
//! - no leader was separated for long enough;
//! - a leader was, but no report shows what it did; or
//! - a leader was late, but was paused or had another fault in this time.
//!
//! `minority_tail_truncated` judges the entries that such a leader appended after the cut. The links
//! of a partition are cut one after the other, so the first of these entries can still reach the
//! other side. Those do not count. It may say *invalid* in two cases:
//!
//! 1. A write that a client had sent to this leader after the cut was acknowledged before the
//!    leader could reach a majority again.
//! 2. After the leader could reach a majority again, it reported one of these entries as committed,
//!    but the leader of that term or of a later one has another entry at the same index.
//!
//! It says *unknown* if:
//! - no report shows what became of these entries; or
//! - they may have been committed after all: Raft allows that if the leader is elected again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lab_protocol::node_protocol::telemetry::Traced;
use lab_protocol::node_protocol::{Index, Role, Status, Term, TraceEvent};
use lab_protocol::{
    Call, CheckResult, Command, Event, Fault, MemberNo, Numbered, OpId, Process, ReportKind,
};
use lab_scenario::{Span, TimeUnitLengths};

use crate::cluster::Cluster;
use crate::history::{History, Moment};
use crate::logs::{ByCluster, LogView};
use crate::{Check, Finding, Violation, seconds};

/// A leader that lost its quorum because a link was cut.
#[derive(Clone, Debug)]
struct IsolatedLeader {
    member: MemberNo,
    term: Term,
    since: Moment,
    /// The newest time at which it reported to lead, microseconds.
    last_led_micros: u64,
    /// The newest time at which it was still cut off, microseconds.
    cut_until_micros: u64,
    /// The time at which it reported to have stepped down, microseconds.
    stepped_down: Option<u64>,
    /// The value of `last_led_micros` when it got another fault, which can explain a delay.
    disturbed_micros: Option<u64>,
    /// Whether its later reports are ignored: it could reach a quorum again, or its process ended.
    is_over: bool,
    /// Whether it could reach a quorum again.
    is_reconnected: bool,
}

/// All leaders that were cut off, in order.
#[derive(Clone, Debug, Default)]
struct IsolatedLeaders {
    cluster: Cluster,
    all: Vec<IsolatedLeader>,
    faults: Vec<Fault>,
    /// Members whose election timeout differs from the cluster's.
    with_own_timeout: BTreeSet<MemberNo>,
}

impl IsolatedLeaders {
    fn observe(&mut self, numbered: &Numbered) {
        let leader_before = self.cluster.leader();
        let had_quorum =
            leader_before.is_some_and(|(member, _)| self.cluster.reaches_quorum(member));
        self.cluster.observe(numbered);
        let moment = Moment::of(numbered);
        match &numbered.event {
            Event::RunStarted { .. } => {
                *self = Self { cluster: std::mem::take(&mut self.cluster), ..Self::default() };
            }
            Event::FaultBegan { fault, .. } => self.faults.push(*fault),
            Event::FaultEnded { fault } => self.faults.retain(|active| !fault.replaces(*active)),
            Event::TimersSet { member, ticks } => {
                _ = match ticks {
                    0 => self.with_own_timeout.remove(member),
                    _ => self.with_own_timeout.insert(*member),
                }
            }
            _ => {}
        }
        if let (Event::LinkChanged { .. }, Some((member, term)), true) =
            (&numbered.event, leader_before, had_quorum)
            && !self.cluster.reaches_quorum(member)
        {
            let is_disturbed = self.with_own_timeout.contains(&member)
                || self.faults.iter().any(|fault| fault.member() == Some(member));
            self.all.push(IsolatedLeader {
                member,
                term,
                since: moment,
                last_led_micros: moment.at_micros,
                cut_until_micros: moment.at_micros,
                stepped_down: None,
                disturbed_micros: is_disturbed.then_some(moment.at_micros),
                is_over: false,
                is_reconnected: false,
            });
        }
        let disturbed = disturbed(&numbered.event);
        for isolated in &mut self.all {
            isolated.is_reconnected |= self.cluster.reaches_quorum(isolated.member);
            if !isolated.is_over {
                isolated.cut_until_micros = moment.at_micros;
            }
            isolated.is_over |= isolated.is_reconnected;
            if !isolated.is_over && isolated.stepped_down.is_none() {
                if disturbed == Some(isolated.member) {
                    isolated.disturbed_micros.get_or_insert(isolated.last_led_micros);
                    isolated.is_over = matches!(
                        numbered.event,
                        Event::Process { process: Process::Down { .. }, .. }
                    );
                }
                isolated.report(&numbered.event);
            }
        }
    }

    /// Returns the terms of the leaders that are still cut off, and cannot reach this member.
    fn terms_cut_off_from(&self, member: MemberNo) -> impl Iterator<Item = Term> {
        let is_cut_off = move |isolated: &&IsolatedLeader| {
            !isolated.is_reconnected && !self.cluster.reachable(isolated.member).contains(&member)
        };
        self.all.iter().filter(is_cut_off).map(|isolated| isolated.term)
    }
}

/// The member whose process or clock an event changes.
fn disturbed(event: &Event) -> Option<MemberNo> {
    match event {
        Event::Process { member, .. }
        | Event::ClockMoved { member, .. }
        | Event::TimersSet { member, .. } => Some(*member),
        Event::FaultBegan { fault, .. } | Event::FaultEnded { fault } => fault.member(),
        _ => None,
    }
}

impl IsolatedLeader {
    /// Takes a report of this leader's role.
    fn report(&mut self, event: &Event) {
        match event {
            Event::Trace { member, traced } if *member == self.member => {
                if let TraceEvent::Became { role, .. } = traced.event
                    && role != Role::Leader
                    && traced.at_micros >= self.since.at_micros
                {
                    self.stepped_down = Some(traced.at_micros);
                }
            }
            Event::Status { member, status } if *member == self.member => {
                match status.role == Role::Leader && status.term == self.term {
                    true => self.last_led_micros = self.last_led_micros.max(status.at_micros),
                    // The time is not known exactly: it was between two statuses.
                    false => self.stepped_down = Some(self.last_led_micros),
                }
            }
            _ => {}
        }
    }
}

/// Every leader that was cut off from its quorum stepped down in time.
#[derive(Clone, Debug)]
pub struct MinorityLeaderResigns {
    limit: Duration,
    isolated_leaders: IsolatedLeaders,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

impl MinorityLeaderResigns {
    /// `within` counts from the cut. A correct leader can need two election timeouts, and measures
    /// them in ticks, which a busy machine delays. So a time that allows them gets half of one more.
    pub fn new(within: Span, unit_lengths: TimeUnitLengths) -> Self {
        let limit = within.duration(unit_lengths);
        let timeout = unit_lengths.election_timeout;
        Self {
            limit: if limit < 2 * timeout { limit } else { limit + timeout / 2 },
            isolated_leaders: IsolatedLeaders::default(),
            violation: None,
        }
    }

    fn evaluate(&self) -> Result<Finding, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let limit = u64::try_from(self.limit.as_micros()).unwrap_or(u64::MAX);
        let mut in_time = Vec::new();
        let mut undecided = None;
        let mut doubt = None;
        for isolated in &self.isolated_leaders.all {
            let IsolatedLeader { member, term, since, last_led_micros, stepped_down, .. } =
                isolated;
            let end = stepped_down.unwrap_or(*last_led_micros);
            let after = end.saturating_sub(since.at_micros);
            let is_excused =
                isolated.disturbed_micros.is_some_and(|at| at - since.at_micros <= limit);
            if after > limit && !is_excused {
                let verb = if stepped_down.is_some() { "resigned only" } else { "still led" };
                let why = format!(
                    "{member}, leader of term {term}, {verb} {} after it was cut off; at most {} are \
                     allowed",
                    seconds(after),
                    seconds(limit)
                );
                return Err((why, vec![since.seq]));
            } else if after <= limit && stepped_down.is_some() {
                in_time.push(format!("{member} resigned {} after it was cut off", seconds(after)));
            } else if isolated.cut_until_micros <= since.at_micros.saturating_add(limit) {
                undecided = Some(format!("{member} was not cut off long enough to have to resign"));
            } else if is_excused {
                doubt =
                    Some(format!("{member} had another fault, and was not seen to resign in time"));
            } else {
                doubt = Some(format!("{member} did not report whether it resigned in time"));
            }
        }
        Ok(match undecided {
            _ if let Some(why) = doubt => Finding::unknown(why),
            _ if !in_time.is_empty() => Finding::valid(in_time.join("; ")),
            Some(why) => Finding::unknown(why),
            None => Finding::unknown("no leader was cut off from its quorum"),
        })
    }
}

impl Check for MinorityLeaderResigns {
    fn name(&self) -> &'static str {
        "minority_leader_leaves_office"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Elections)
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.evaluate().err();
        }
        self.isolated_leaders.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let finding =
            self.evaluate().unwrap_or_else(|(why, evidence)| Finding::invalid(why, evidence));
        finding.into_result(self.name(), "a leader without a quorum steps down")
    }
}

/// Entries that a cut-off leader appended alone were truncated after healing, and no write among
/// them had been acknowledged.
#[derive(Clone, Debug)]
pub struct MinorityTailTruncated {
    at_least: u32,
    isolated_leaders: IsolatedLeaders,
    history: History,
    /// The commands for single calls that were not sent yet, with their events.
    asked: Vec<(Call, u64)>,
    /// The event of the command for each single call.
    commands: BTreeMap<OpId, u64>,
    clusters: ByCluster<Tail>,
    violation: Option<Violation>,
}

/// The entries that cut-off leaders of one cluster appended.
#[derive(Clone, Debug, Default)]
struct Tail {
    /// The entries that these leaders appended in their own term, and what became of them.
    entries: BTreeMap<Entry, Fate>,
    /// The newest log of each term's leader.
    leaders: BTreeMap<Term, LogView>,
    /// For the term of each cut-off leader, the last entry that the other side had meanwhile.
    last_shared: BTreeMap<Term, Index>,
}

/// An entry in the log of a cut-off leader.
type Entry = (MemberNo, Term, Index);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// The entry was in the log at the last report.
    Unknown,
    Truncated,
    /// The member could reach a majority again and reported the entry as committed.
    Kept {
        /// The event of the first such report.
        seq: u64,
        /// The member's term in this report.
        reported_in: Term,
    },
}

impl Tail {
    /// Returns the entries that only the side of their leader had.
    fn unshared(&self) -> impl Iterator<Item = (&Entry, &Fate)> {
        self.entries.iter().filter(|((_, term, index), _)| {
            self.last_shared.get(term).is_none_or(|last_shared| index > last_shared)
        })
    }

    fn set_fate(&mut self, now: Fate, applies: impl Fn(&Entry) -> bool) {
        for (_, fate) in self.entries.iter_mut().filter(|(entry, _)| applies(entry)) {
            *fate = match (*fate, now) {
                (Fate::Truncated, _) => Fate::Truncated,
                (first @ Fate::Kept { .. }, Fate::Kept { .. }) => first,
                (Fate::Unknown | Fate::Kept { .. }, now) => now,
            };
        }
    }

    /// Finds an entry that was reported as committed, although a leader of this term or of a later
    /// one has another entry there. A leader has all entries that were committed before its term.
    fn wrongly_kept(&self) -> Option<Violation> {
        self.entries.iter().find_map(|((member, term, index), fate)| {
            let Fate::Kept { seq, reported_in } = fate else { return None };
            let mut later = self.leaders.range(*reported_in..);
            let (_, other) =
                later.find(|(_, log)| log.term_at(*index).is_some_and(|found| found != *term))?;
            let why = format!(
                "{member} kept entry {index} of term {term}, which only it had appended, but {} has \
                 another one",
                other.member
            );
            Some((why, vec![*seq, other.seq]))
        })
    }
}

impl MinorityTailTruncated {
    /// Unknown with fewer than `at_least` entries.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            isolated_leaders: IsolatedLeaders::default(),
            history: History::default(),
            asked: Vec::new(),
            commands: BTreeMap::new(),
            clusters: ByCluster::default(),
            violation: None,
        }
    }

    fn observe_trace(&mut self, member: MemberNo, traced: &Traced) {
        match &traced.event {
            TraceEvent::Appended { entries } => {
                let mut isolated = self.isolated_leaders.all.iter().rev();
                let isolated = isolated.find(|one| one.member == member && !one.is_reconnected);
                // Entries appended before the cut may have reached other members.
                let Some(isolated) = isolated.filter(|one| traced.at_micros > one.since.at_micros)
                else {
                    return;
                };
                let term = isolated.term;
                let own = entries.iter().filter(|entry| entry.term == term);
                let own = own.map(|entry| ((member, term, entry.index), Fate::Unknown));
                self.clusters.of_member(member).entries.extend(own);
            }
            TraceEvent::Truncated { from, old_last, .. } => {
                self.clusters.of_member(member).set_fate(Fate::Truncated, |(leader, _, index)| {
                    *leader == member && index >= from && index <= old_last
                });
            }
            _ => {}
        }
    }

    fn observe_status(&mut self, member: MemberNo, seq: u64, status: &Status) {
        let Some(log) = LogView::of(member, seq, status) else { return };
        let tail = self.clusters.of_member(member);
        for term in self.isolated_leaders.terms_cut_off_from(member) {
            if let Some(range) = log.term_ranges().find(|range| range.term == term) {
                let last_shared = tail.last_shared.entry(term).or_insert(range.last);
                *last_shared = range.last.max(*last_shared);
            }
        }
        if !tail.entries.is_empty() {
            let mut isolated = self.isolated_leaders.all.iter();
            let is_reconnected = isolated.any(|one| one.member == member && one.is_reconnected);
            let commit = status.commit;
            tail.set_fate(Fate::Truncated, |(leader, term, index)| {
                let other = log.term_at(*index).is_some_and(|found| found != *term);
                *leader == member && (other || *index > log.last_index)
            });
            if is_reconnected {
                let kept = Fate::Kept { seq, reported_in: status.term };
                tail.set_fate(kept, |(leader, term, index)| {
                    *leader == member && *index <= commit && log.term_at(*index) == Some(*term)
                });
            }
        }
        if status.role == Role::Leader {
            tail.leaders.insert(status.term, log);
        }
    }

    /// Returns a violation if a cut-off leader acknowledged a write that a client sent after the
    /// cut.
    fn acknowledged_alone(&self, op: OpId) -> Option<Violation> {
        let (operation, asked) = (self.history.get(op)?, *self.commands.get(&op)?);
        let is_alone = |isolated: &IsolatedLeader| {
            isolated.member == operation.member
                && !isolated.is_reconnected
                && asked > isolated.since.seq
        };
        (operation.call.is_write() && self.isolated_leaders.all.iter().any(is_alone)).then(|| {
            let description = operation.describe();
            let why = format!("{description} was acknowledged by a leader without a quorum");
            (why, operation.evidence())
        })
    }

    fn wrongly_kept(&self) -> Option<Violation> {
        self.clusters.values().find_map(Tail::wrongly_kept)
    }
}

impl Check for MinorityTailTruncated {
    fn name(&self) -> &'static str {
        "minority_tail_truncated"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Log)
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.violation.take().or_else(|| self.wrongly_kept());
            self.commands.clear();
        }
        self.clusters.observe(numbered);
        self.isolated_leaders.observe(numbered);
        self.history.observe(numbered);
        match &numbered.event {
            Event::Trace { member, traced } => self.observe_trace(*member, traced),
            Event::Status { member, status } => self.observe_status(*member, numbered.seq, status),
            Event::Asked { command: Command::Invoke { call, .. }, .. } => {
                self.asked.push((call.clone(), numbered.seq));
            }
            // Only the clients of single calls stay with their member. A client of the workload may
            // have reconnected to a member that has a majority.
            Event::Invoked { op, client, call, .. } if client.is_pinned() => {
                let position = self.asked.iter().position(|(asked, _)| asked == call);
                let command = position.map(|position| self.asked.swap_remove(position).1);
                self.commands.extend(command.map(|seq| (*op, seq)));
            }
            Event::Returned { op, outcome } if outcome.is_ok() && self.violation.is_none() => {
                self.violation = self.acknowledged_alone(*op);
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let entries: Vec<_> = self.clusters.values().flat_map(Tail::unshared).collect();
        let truncated = entries.iter().filter(|(_, fate)| **fate == Fate::Truncated).count();
        let kept = entries.iter().find(|(_, fate)| **fate != Fate::Truncated);
        let finding = match (self.violation.clone().or_else(|| self.wrongly_kept()), kept) {
            (Some((why, evidence)), _) => Finding::invalid(why, evidence),
            (None, _) if entries.len() < self.at_least as usize => {
                let cases = "entries appended by a leader without a quorum";
                Finding::too_few(entries.len(), self.at_least, cases)
            }
            (None, Some(((member, term, index), Fate::Kept { .. }))) => Finding::unknown(format!(
                "{member} kept entry {index} of term {term}, which can have been committed after all"
            )),
            (None, Some(((member, term, index), _))) => Finding::unknown(format!(
                "{member} did not report what became of entry {index} of term {term}"
            )),
            (None, None) => Finding::valid(format!(
                "{truncated} entries of a leader without a quorum, all truncated, none acknowledged"
            )),
        };
        finding.into_result(
            self.name(),
            "what only a cut-off leader had is given up, and was never promised",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check, log_status};
    use lab_protocol::ClientNo;
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::node_protocol::telemetry::EntryBrief;
    use lab_scenario::ClusterSettings;

    fn resigns_in_time() -> MinorityLeaderResigns {
        let within = "2ET".parse().expect("a time");
        MinorityLeaderResigns::new(within, ClusterSettings::default().unit_lengths())
    }

    fn leader_cut_off() -> Script {
        Script::new(3).up(&[1, 2, 3]).leads(1, 2).cut(1, 2).cut(1, 3)
    }

    #[test]
    fn a_leader_that_stays_too_long_is_found() {
        check(
            &mut resigns_in_time(),
            Script::new(3).up(&[1, 2, 3]).leads(1, 2),
            Unknown,
            "no leader",
        );
        let stepped_down = leader_cut_off().wait(1500).became(1, Role::Follower, 2);
        check(&mut resigns_in_time(), stepped_down, Valid, "m1 resigned 1.");
        let late = leader_cut_off().wait(2600).became(1, Role::Follower, 2);
        check(&mut resigns_in_time(), late.clone(), Invalid, "resigned only 2.");
        check(&mut resigns_in_time(), late.started_over(3), Invalid, "resigned only 2.");
        let leads_at = |script: Script, at_micros| {
            let status =
                Status { role: Role::Leader, term: Term(2), ..Status::default_at(at_micros) };
            script.status(1, status)
        };
        let never = leads_at(leader_cut_off().wait(3000), 3_000_000);
        check(&mut resigns_in_time(), never, Invalid, "m1, leader of term 2, still led");
        // The report that m1 stepped down was lost.
        let silent = leads_at(leader_cut_off().wait(1000), 1_000_000).wait(3000).leads(2, 3);
        check(&mut resigns_in_time(), silent, Unknown, "did not report");
        // A paused process cannot step down.
        let process = Process::Paused { pid: 1 };
        let pause = Event::Process { member: MemberNo(1), process };
        let paused = leader_cut_off().then(pause).wait(5000).up(&[1]).became(1, Role::Follower, 2);
        check(&mut resigns_in_time(), paused, Unknown, "had another fault");
        let short = leader_cut_off().wait(100).heal(1, 2).wait(5000).step(1);
        check(&mut resigns_in_time(), short, Unknown, "not cut off long enough");
        // One of the two followers is enough for a quorum.
        let one_side = Script::new(3).up(&[1, 2, 3]).leads(1, 2).cut(1, 2).wait(9000).step(1);
        check(&mut resigns_in_time(), one_side, Unknown, "no leader was cut off");
    }

    fn appended(script: Script) -> Script {
        let entry = |index, term| EntryBrief {
            index: Index(index),
            term: Term(term),
            text: "put d/1".into(),
        };
        script.trace(1, TraceEvent::Appended { entries: vec![entry(7, 2), entry(8, 2)] })
    }

    fn put_at_m1(script: Script) -> Script {
        let client = ClientNo(ClientNo::FIRST_PINNED + 1);
        let call = Call::Put { key: "d/1".into(), value: "v".into() };
        let script = script.asked(Command::invoke(MemberNo(1), call.clone()));
        script.then(Event::Invoked { op: OpId(1), client, member: MemberNo(1), call })
    }

    #[test]
    fn a_tail_that_was_kept_or_acknowledged_is_found() {
        let healed = |script: Script| script.heal(1, 2).heal(1, 3);
        let judge = |script, judgement, because_has: &str| {
            check(&mut MinorityTailTruncated::new(2), script, judgement, because_has);
        };
        judge(healed(leader_cut_off()), Unknown, "0 entries");
        let tail = appended(put_at_m1(leader_cut_off()));
        judge(healed(tail.clone()).truncated(1, 7, 8, 2), Valid, "2 entries");
        judge(healed(tail.clone()), Unknown, "did not report what became of entry 7");
        let log = |script, member, role, runs: &[_], commit| {
            log_status(script, member, role, 3, runs, (9, commit, commit))
        };
        let later = || log(healed(tail.clone()), 2, Role::Leader, &[(1, 1), (6, 2), (7, 3)], 9);
        let (old, new) = ([(1, 1), (6, 2), (9, 3)], [(1, 1), (6, 2), (7, 3)]);
        judge(log(later(), 1, Role::Follower, &new, 9), Valid, "2 entries");
        judge(log(later(), 1, Role::Follower, &old, 9), Invalid, "m1 kept entry 7 of term 2");
        // m1 has not heard from the new leader yet.
        judge(log(later(), 1, Role::Follower, &old, 6), Unknown, "did not report");
        // A restored cluster begins again with the same terms and indexes.
        let restored = later().restored(1, (21, 2), 3);
        let new_cluster = log(restored, 1, Role::Follower, &old, 9);
        judge(new_cluster, Unknown, "did not report what became of entry 7");
        // m1 was elected again and has kept its entries.
        let again = log(healed(tail.clone()), 1, Role::Leader, &old, 9);
        judge(again, Unknown, "committed after all");
        // The leader between the two terms of m1 had another entry, which was not committed.
        let again = log_status(later(), 1, Role::Leader, 4, &old, (9, 9, 9));
        judge(again, Unknown, "committed after all");
        let acked = healed(tail.clone().ok(1, 3, None)).truncated(1, 7, 8, 2);
        judge(acked, Invalid, "operation 1 (put d/1 through m1) was acknowledged");
        // After healing, a write that is sent again to the new leader can succeed.
        judge(healed(tail).truncated(1, 7, 8, 2).ok(1, 9, None), Valid, "2 entries");
    }

    /// The links to the leader were cut first, and entry 7 still reached m2. The next leader
    /// committed it, as Raft allows, and the run was *unknown*.
    #[test]
    fn an_entry_that_passed_before_the_last_link_was_cut_does_not_count() {
        let deaf = Script::new(3).up(&[1, 2, 3]).leads(1, 2).cut(2, 1).cut(3, 1);
        let cut_off = appended(deaf).cut(1, 2).cut(1, 3);
        let runs = [(1, 1), (6, 2), (8, 3)];
        let elected = log_status(cut_off, 2, Role::Leader, 3, &runs, (9, 9, 9));
        let healed = elected.heal(1, 2).heal(2, 1).truncated(1, 8, 8, 2);
        let script = log_status(healed, 1, Role::Follower, 3, &runs, (9, 9, 9));
        check(&mut MinorityTailTruncated::new(1), script.clone(), Valid, "1 entries");
        check(&mut MinorityTailTruncated::new(2), script, Unknown, "1 entries");
    }
}
