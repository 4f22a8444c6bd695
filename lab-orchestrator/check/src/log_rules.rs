//! Raft's guarantees for logs: leaders only append, and logs match (Raft paper figure 3).
//!
//! `leader_append_only` may say *invalid* if:
//! - a leader reports that it replaced an entry or wrote an index again; or
//! - a leader reports two statuses in one term, and the later one shows another entry at an index,
//!   or a shorter log.
//!
//! It says *unknown* if no leader was seen to append.
//!
//! `log_matching` may say *invalid* if:
//! - two members of one cluster report an entry with the same index and term, but with different
//!   fingerprints or after entries of different terms; or
//! - a log has an entry of a lower term after one of a higher term.
//!
//! It says *unknown* if no two members reported the same entry.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::{Index, Role, Term, TraceEvent};
use lab_protocol::{CheckResult, Event, MemberNo, Numbered, Process, ReportKind, TelemetryState};

use crate::logs::{ByCluster, LogView};
use crate::{Check, Finding, Violation};

/// A leader never overwrites or deletes entries of its log, it only appends (Raft paper figure 3,
/// *leader append-only*).
///
/// The check uses the leader's trace events, and any two consecutive statuses as leader of the same
/// term. If trace events were lost, the trace is ignored until the member's next election.
#[derive(Clone, Debug, Default)]
pub struct LeaderAppendOnly {
    members: BTreeMap<MemberNo, LeaderLog>,
    /// Entries that leaders appended.
    entries: u64,
    violation: Option<Violation>,
}

/// The state of a member as leader.
#[derive(Clone, Debug, Default)]
struct LeaderLog {
    /// The term in which it leads and the event of its election, from the trace.
    since: Option<(Term, u64)>,
    /// The last traced entry and its event.
    last: Option<(Index, u64)>,
    /// The log from its last status as leader.
    last_log: Option<(Term, LogView)>,
}

impl LeaderAppendOnly {
    fn observe_trace(&mut self, member: MemberNo, seq: u64, event: &TraceEvent) {
        let leader = self.members.entry(member).or_default();
        match event {
            TraceEvent::Became { role: Role::Leader, term, .. } => {
                leader.since = Some((*term, seq));
            }
            TraceEvent::Became { .. } => leader.since = None,
            // After a start, only durable entries remain.
            TraceEvent::Started { last, .. } => {
                *leader = LeaderLog { last: Some((*last, seq)), ..LeaderLog::default() };
            }
            TraceEvent::Truncated { from, old_last, old_term } => {
                leader.last = Some((Index(from.0 - 1), seq));
                if let Some((term, since)) = leader.since {
                    let why = format!(
                        "{member} led in term {term} and overwrote its entries {from} to \
                         {old_last}, the first of term {old_term}"
                    );
                    self.violation.get_or_insert((why, vec![since, seq]));
                }
            }
            TraceEvent::Appended { entries } => {
                let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
                if let Some((term, since)) = leader.since {
                    self.entries += entries.len() as u64;
                    if let Some((before, before_seq)) = leader.last
                        && first.index <= before
                    {
                        let why = format!(
                            "{member} led in term {term} and wrote entry {} again, its last was \
                             {before}",
                            first.index
                        );
                        self.violation.get_or_insert((why, vec![since, before_seq, seq]));
                    }
                }
                leader.last = Some((last.index, seq));
            }
            _ => {}
        }
    }

    fn observe_leader_status(&mut self, term: Term, log: LogView) {
        let leader = self.members.entry(log.member).or_default();
        if let Some((before_term, before)) = &leader.last_log
            && *before_term == term
        {
            let member = log.member;
            let why = match before.first_difference(&log) {
                Some((index, old, new)) => Some(format!(
                    "{member} led in term {term}, and its entry {index} was of term {old}, then of \
                     term {new}"
                )),
                None if log.last_index < before.last_index => Some(format!(
                    "{member} led in term {term}, and its log ended at {}, then at {}",
                    before.last_index, log.last_index
                )),
                None => None,
            };
            if let Some(why) = why {
                self.violation.get_or_insert((why, vec![before.seq, log.seq]));
            }
            self.entries += log.last_index.0.saturating_sub(before.last_index.0);
        }
        leader.last_log = Some((term, log));
    }
}

impl Check for LeaderAppendOnly {
    fn name(&self) -> &'static str {
        "leader_append_only"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Log)
    }

    fn observe(&mut self, numbered: &Numbered) {
        match &numbered.event {
            Event::RunStarted { .. } => self.members.clear(),
            Event::Trace { member, traced } => {
                self.observe_trace(*member, numbered.seq, &traced.event);
            }
            Event::Status { member, status } if status.role == Role::Leader => {
                if let Some(log) = LogView::of(*member, numbered.seq, status) {
                    self.observe_leader_status(status.term, log);
                }
            }
            Event::TraceLost { member, .. }
            | Event::Telemetry { member, feed: TelemetryState::Lost }
            | Event::Process { member, process: Process::Down { .. } | Process::Planned } => {
                self.members.remove(member);
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match &self.violation {
            Some((why, evidence)) => Finding::invalid(why.clone(), evidence.as_slice()),
            None if self.entries == 0 => Finding::unknown("no leader was seen to append"),
            None => Finding::valid(format!("leaders appended {} entries", self.entries)),
        };
        finding.into_result(self.name(), "a leader only appends to its log")
    }
}

/// If two logs have an entry with the same index and term, they are identical up to that entry
/// (Raft paper figure 3, *log matching*).
///
/// The check compares single entries: two entries with the same index and term must have the same
/// content and must follow an entry of the same term. By induction the logs before them are
/// identical. Contents are compared by fingerprint; the previous term is known from fingerprints
/// and statuses.
#[derive(Clone, Debug, Default)]
pub struct LogMatching {
    logs: ByCluster<ReportedEntries>,
    /// Entries reported by at least two members.
    matched: u64,
    violation: Option<Violation>,
}

/// All reported entries of one cluster.
#[derive(Clone, Debug, Default)]
struct ReportedEntries {
    entries: BTreeMap<(Index, Term), FirstReport>,
    /// The first entry of each term, and the term of the entry before it.
    starts: BTreeMap<Term, TermStart>,
    /// The lowest reported entry of each term, with the member and the event of the report. Needed
    /// for logs that do not show where the term begins.
    lowest: BTreeMap<Term, (Index, MemberNo, u64)>,
}

/// The first report of an entry's fingerprint.
#[derive(Clone, Copy, Debug)]
struct FirstReport {
    crc: u32,
    member: MemberNo,
    seq: u64,
    /// Whether another member has reported the entry too.
    is_matched: bool,
}

/// The first entry of a term.
#[derive(Clone, Copy, Debug)]
struct TermStart {
    first: Index,
    before: Term,
    member: MemberNo,
    seq: u64,
}

impl ReportedEntries {
    /// Records the first entry of a term, and compares it with other logs.
    fn add_term_start(&mut self, term: Term, start: TermStart) -> Option<Violation> {
        let TermStart { first, before, member, seq } = start;
        if before > term {
            let why = format!(
                "in the log of {member} entry {first} of term {term} stands behind \
                 one of term {before}"
            );
            return Some((why, vec![seq]));
        }
        let known = *self.starts.entry(term).or_insert(start);
        if (known.first, known.before) != (first, before) {
            let why = format!(
                "entries of term {term} begin at {} behind term {} in the log of {}, but at {first} \
                 behind term {before} in the log of {member}",
                known.first, known.before, known.member
            );
            return Some((why, vec![known.seq, seq]));
        }
        self.compare_start(term, known)
    }

    /// Records an entry whose term may begin at a lower index.
    fn add_entry(
        &mut self,
        term: Term,
        index: Index,
        member: MemberNo,
        seq: u64,
    ) -> Option<Violation> {
        let lowest = self.lowest.entry(term).or_insert((index, member, seq));
        if index < lowest.0 {
            *lowest = (index, member, seq);
        }
        let start = self.starts.get(&term).copied()?;
        self.compare_start(term, start)
    }

    fn compare_start(&self, term: Term, start: TermStart) -> Option<Violation> {
        let (index, member, seq) = *self.lowest.get(&term)?;
        (index < start.first).then(|| {
            let why = format!(
                "entry {index} of {member} is of term {term}, but in the log of {} entries of that \
                 term begin at {} behind term {}",
                start.member, start.first, start.before
            );
            (why, vec![seq, start.seq])
        })
    }
}

impl LogMatching {
    fn add_log(&mut self, log: &LogView) {
        let LogView { member, seq, .. } = *log;
        let reported = self.logs.of_member(member);
        let mut before = None;
        for range in log.term_ranges() {
            let violation = match before.replace(range.term) {
                None => reported.add_entry(range.term, range.first, member, seq),
                Some(before) => {
                    let start = TermStart { first: range.first, before, member, seq };
                    reported.add_term_start(range.term, start)
                }
            };
            if self.violation.is_none() {
                self.violation = violation;
            }
        }
    }

    fn observe_trace(&mut self, member: MemberNo, seq: u64, event: &TraceEvent) {
        let TraceEvent::Fingerprints { first, entries } = event else { return };
        let reported = self.logs.of_member(member);
        let mut before: Option<Term> = None;
        for (index, entry) in (first.0..).map(Index).zip(entries) {
            let violation = match before.replace(entry.term) {
                Some(before) if before != entry.term => reported
                    .add_term_start(entry.term, TermStart { first: index, before, member, seq }),
                Some(_) => None,
                None => reported.add_entry(entry.term, index, member, seq),
            };
            let fresh = FirstReport { crc: entry.crc, member, seq, is_matched: false };
            let known = reported.entries.entry((index, entry.term)).or_insert(fresh);
            let differs = (known.crc != entry.crc).then(|| {
                let why = format!(
                    "entry {index} of term {} is another at {} (fingerprint {:08x}) than at \
                     {member} ({:08x})",
                    entry.term, known.member, known.crc, entry.crc
                );
                (why, vec![known.seq, seq])
            });
            if known.member != member && !known.is_matched {
                known.is_matched = true;
                self.matched += 1;
            }
            if self.violation.is_none() {
                self.violation = violation.or(differs);
            }
        }
    }
}

impl Check for LogMatching {
    fn name(&self) -> &'static str {
        "log_matching"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Log)
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.logs.observe(numbered);
        match &numbered.event {
            Event::Status { member, status } => {
                if let Some(log) = LogView::of(*member, numbered.seq, status) {
                    self.add_log(&log);
                }
            }
            Event::Trace { member, traced } => {
                self.observe_trace(*member, numbered.seq, &traced.event);
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match &self.violation {
            Some((why, evidence)) => Finding::invalid(why.clone(), evidence.as_slice()),
            None if self.matched == 0 => Finding::unknown("no two members reported the same entry"),
            None => Finding::valid(format!("{} entries, the same where they met", self.matched)),
        };
        finding.into_result(self.name(), "logs with one entry in common are the same up to it")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check, log_status};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::node_protocol::telemetry::{EntryBrief, Fingerprint};

    fn appended(script: Script, member: u8, indexes: &[u64], term: u64) -> Script {
        let entry = |&index: &u64| EntryBrief {
            index: Index(index),
            term: Term(term),
            text: String::new(),
        };
        let entries = indexes.iter().map(entry).collect();
        script.trace(member, TraceEvent::Appended { entries })
    }

    fn fingerprints(script: Script, member: u8, first: u64, entries: &[(u64, u32)]) -> Script {
        let entry = |&(term, crc): &(u64, u32)| Fingerprint { term: Term(term), crc };
        let entries = entries.iter().map(entry).collect();
        script.trace(member, TraceEvent::Fingerprints { first: Index(first), entries })
    }

    #[test]
    fn a_leader_that_overwrites_its_log_is_found() {
        let judge = |script, judgement, because_has: &str| {
            check(&mut LeaderAppendOnly::default(), script, judgement, because_has);
        };
        let quiet = || Script::new(3).up(&[1, 2, 3]);
        judge(quiet(), Unknown, "no leader");
        let led = || appended(quiet().leads(1, 2), 1, &[4, 5], 2);
        judge(led(), Valid, "2 entries");
        judge(led().truncated(1, 5, 5, 2), Invalid, "m1 led in term 2 and overwrote its entries 5");
        judge(appended(led(), 1, &[5], 2), Invalid, "wrote entry 5 again");
        // After the member follows another leader, truncation is allowed. If trace events were
        // lost, a truncation is not judged.
        let follows = led().became(1, Role::Follower, 3);
        judge(follows.truncated(1, 5, 5, 2), Valid, "2 entries");
        let lost = led().then(Event::TraceLost { member: MemberNo(1), count: 1 });
        judge(lost.truncated(1, 5, 5, 2), Valid, "2 entries");
        judge(led().down(1).up(&[1]).truncated(1, 5, 5, 2), Valid, "2 entries");
    }

    #[test]
    fn a_leader_whose_log_shrinks_or_changes_is_found() {
        let judge = |script, judgement, because_has: &str| {
            check(&mut LeaderAppendOnly::default(), script, judgement, because_has);
        };
        let leader = |script, runs: &[(u64, u64)], last| {
            log_status(script, 1, Role::Leader, 3, runs, (last, 0, 0))
        };
        let led = || leader(Script::new(3), &[(1, 2), (5, 3)], 7);
        judge(leader(led(), &[(1, 2), (5, 3)], 9), Valid, "2 entries");
        judge(leader(led(), &[(3, 2), (5, 3)], 9), Valid, "2 entries");
        judge(leader(led(), &[(1, 2), (5, 3)], 6), Invalid, "ended at 7, then at 6");
        judge(
            leader(led(), &[(1, 2), (6, 3)], 9),
            Invalid,
            "entry 5 was of term 3, then of term 2",
        );
    }

    #[test]
    fn entries_that_differ_are_found() {
        let judge = |script, judgement, because_has: &str| {
            check(&mut LogMatching::default(), script, judgement, because_has);
        };
        let one = || fingerprints(Script::new(3), 1, 4, &[(2, 10), (2, 11), (3, 12)]);
        judge(one(), Unknown, "no two members");
        judge(fingerprints(one(), 2, 4, &[(2, 10), (2, 11), (3, 12)]), Valid, "3 entries");
        // An uncommitted entry can be replaced.
        judge(fingerprints(one(), 2, 4, &[(2, 10), (4, 13)]), Valid, "1 entries");
        judge(
            fingerprints(one(), 2, 5, &[(2, 99)]),
            Invalid,
            "entry 5 of term 2 is another at m1 (fingerprint 0000000b) than at m2 (00000063)",
        );
        judge(
            fingerprints(one(), 2, 5, &[(1, 9), (3, 12)]),
            Invalid,
            "entries of term 3 begin at 6 behind term 2 in the log of m1, but at 6 behind term 1",
        );
        judge(fingerprints(one(), 2, 4, &[(3, 8)]), Invalid, "entry 4 of m2 is of term 3, but");
        // m2 now belongs to another cluster, so its log is unrelated.
        let new_cluster = Event::Identified {
            member: MemberNo(2),
            id: lab_protocol::node_protocol::MemberId(2),
            cluster: lab_protocol::node_protocol::ClusterId(9),
        };
        judge(fingerprints(one().then(new_cluster), 2, 5, &[(2, 99)]), Unknown, "no two members");
    }

    #[test]
    fn logs_whose_terms_do_not_match_are_found() {
        let judge = |script, judgement, because_has: &str| {
            check(&mut LogMatching::default(), script, judgement, because_has);
        };
        let follower = |script, member, runs: &[(u64, u64)], last| {
            log_status(script, member, Role::Follower, 5, runs, (last, 0, 0))
        };
        let one = || follower(Script::new(3), 1, &[(1, 1), (4, 2), (8, 5)], 9);
        judge(follower(one(), 2, &[(1, 1), (4, 2)], 6), Unknown, "no two members");
        judge(follower(one(), 2, &[(6, 2), (8, 5)], 9), Unknown, "no two members");
        judge(follower(one(), 2, &[(1, 1), (5, 2)], 6), Invalid, "begin at 4 behind term 1");
        judge(follower(one(), 2, &[(3, 2), (8, 5)], 9), Invalid, "entry 3 of m2 is of term 2");
        judge(follower(one(), 2, &[(1, 7), (4, 6)], 9), Invalid, "stands behind one of term 7");
    }
}
