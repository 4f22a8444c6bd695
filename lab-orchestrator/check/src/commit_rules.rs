//! Raft's guarantees for committed entries: later leaders have them, and no member applies another
//! entry at the same index (Raft paper figure 3).
//!
//! `leader_completeness` may say *invalid* if a member reports an entry as committed in one term,
//! and a leader of a later term reports another entry at that index, or a log that ends before it.
//! It says *unknown* if no leader was seen after an entry was committed in an earlier term.
//!
//! `state_machine_safety` may say *invalid* if:
//! - two members of one cluster report that they applied entries of different terms at one index;
//!   or
//! - a member applied more than it knew to be committed.
//!
//! It says *unknown* if no index was reported twice.
//!
//! Both checks use only status reports, which contain the terms of the member's log together with
//! its commit and applied index. They do not see a leader that reported no status in its term.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use lab_protocol::node_protocol::{Index, Role, Status, Term};
use lab_protocol::{CheckResult, Event, MemberNo, Numbered, ReportKind};

use crate::logs::{ByCluster, LogView, TermRange};
use crate::{Check, Finding, Violation};

/// An entry that is committed in one term is in the logs of the leaders of all later terms (Raft
/// paper figure 3, *leader completeness*).
///
/// An entry that a member in term T knows to be committed was committed in T or before. Every
/// leader of a later term must have it, even if the report arrives after the election.
#[derive(Clone, Debug, Default)]
pub struct LeaderCompleteness {
    terms: ByCluster<KnownTerms>,
    /// Leaders that were compared with an entry committed in an earlier term.
    compared: u64,
    violation: Option<Violation>,
}

#[derive(Clone, Debug, Default)]
struct KnownTerms {
    /// For each term, the last entry that a member in this term knew to be committed.
    committed: BTreeMap<Term, CommittedEntry>,
    /// The newest known log of each term's leader.
    leaders: BTreeMap<Term, LogView>,
}

/// An entry that a member knew to be committed.
#[derive(Clone, Copy, Debug)]
struct CommittedEntry {
    index: Index,
    term: Term,
    /// The member's own term. The entry was committed in this term or before.
    known_in: Term,
    member: MemberNo,
    seq: u64,
}

impl CommittedEntry {
    /// Returns a violation if a later leader's log lacks the entry.
    fn missing_in(&self, leader: &LogView, leader_term: Term) -> Option<Violation> {
        let Self { index, term, known_in, member, seq } = self;
        // The leader has compacted this entry, so it had it.
        if *index < leader.first_index() {
            return None;
        }
        let found = match leader.term_at(*index) {
            Some(found) if found == *term => return None,
            Some(found) => format!("has one of term {found} there"),
            None => format!("has a log that ends at {}", leader.last_index),
        };
        let why = format!(
            "{member} knew in term {known_in} that entry {index} of term {term} was committed, but \
             {}, leader of term {leader_term}, {found}",
            leader.member
        );
        Some((why, vec![*seq, leader.seq]))
    }
}

impl LeaderCompleteness {
    fn observe_status(&mut self, status: &Status, log: LogView) {
        let terms = self.terms.of_member(log.member);
        let mut violation = None;
        if let Some(term) = log.term_at(status.commit) {
            let now = CommittedEntry {
                index: status.commit,
                term,
                known_in: status.term,
                member: log.member,
                seq: log.seq,
            };
            let known = terms.committed.entry(status.term).or_insert(now);
            // The events are the same if `now` was just inserted as the first entry of its term.
            if known.index < now.index || known.seq == now.seq {
                *known = now;
                let later = terms.leaders.range((Excluded(status.term), Unbounded));
                violation = later
                    .into_iter()
                    .find_map(|(leader_term, leader)| now.missing_in(leader, *leader_term));
            }
        }
        if status.role == Role::Leader {
            // A leader never removes entries, so it is enough to check its first status.
            if !terms.leaders.contains_key(&status.term) {
                let earlier = terms.committed.range(..status.term);
                let mut earlier = earlier.map(|(_, committed)| committed).peekable();
                self.compared += u64::from(earlier.peek().is_some());
                violation = violation
                    .or_else(|| earlier.find_map(|entry| entry.missing_in(&log, status.term)));
            }
            terms.leaders.insert(status.term, log);
        }
        if self.violation.is_none() {
            self.violation = violation;
        }
    }
}

impl Check for LeaderCompleteness {
    fn name(&self) -> &'static str {
        "leader_completeness"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Log)
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.terms.observe(numbered);
        if let Event::Status { member, status } = &numbered.event
            && let Some(log) = LogView::of(*member, numbered.seq, status)
        {
            self.observe_status(status, log);
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match &self.violation {
            Some((why, evidence)) => Finding::invalid(why.clone(), evidence.as_slice()),
            None if self.compared == 0 => Finding::unknown(
                "no leader was seen after an entry was committed in an earlier term",
            ),
            None => Finding::valid(format!(
                "{} leaders had all that was committed before their terms",
                self.compared
            )),
        };
        finding.into_result(self.name(), "what is committed is in the log of every later leader")
    }
}

/// If a member has applied an entry at an index, no member ever applies a different entry there
/// (Raft paper figure 3, *state machine safety*). Members apply only committed entries.
#[derive(Clone, Debug, Default)]
pub struct StateMachineSafety {
    applied: ByCluster<AppliedEntries>,
    /// Number of entries that several statuses reported as applied.
    compared: u64,
    violation: Option<Violation>,
}

/// The applied entries of a cluster, in ranges of consecutive entries of one term. The key of a
/// range is its first index. The value also names the member and the event that reported the range
/// first.
#[derive(Clone, Debug, Default)]
struct AppliedEntries {
    term_ranges: BTreeMap<Index, (TermRange, MemberNo, u64)>,
    /// The index up to which each member's log has been compared.
    compared: BTreeMap<MemberNo, Index>,
}

impl AppliedEntries {
    /// Compares the entries that a member has applied since index `from` with the known ones, and
    /// adds new ones. Returns how many were already known.
    fn add(&mut self, log: &LogView, applied: Index, from: Index) -> Result<u64, Violation> {
        let mut known_before = 0;
        for TermRange { first, last, term } in log.term_ranges() {
            let (first, last) = (first.max(from), last.min(applied));
            // Each pass handles the indexes that one known range covers, or adds a range up to the
            // next known one.
            let mut next = first;
            while next <= last {
                let before = self.term_ranges.range(..=next).next_back().map(|(_, known)| known);
                if let Some((known, member, seq)) = before
                    && next <= known.last
                {
                    if known.term != term {
                        let why = format!(
                            "at index {next} {member} applied an entry of term {}, but {} one of \
                             term {term}",
                            known.term, log.member
                        );
                        return Err((why, vec![*seq, log.seq]));
                    }
                    known_before += known.last.min(last).0 + 1 - next.0;
                    next = Index(known.last.0 + 1);
                    continue;
                }
                let before_next_range =
                    self.term_ranges.range(next..).next().map(|(first, _)| Index(first.0 - 1));
                let end = before_next_range.map_or(last, |index| last.min(index));
                let fresh = TermRange { first: next, last: end, term };
                self.term_ranges.insert(next, (fresh, log.member, log.seq));
                next = Index(end.0 + 1);
            }
        }
        Ok(known_before)
    }
}

impl StateMachineSafety {
    fn observe_status(&mut self, status: &Status, log: &LogView) {
        let known = self.applied.of_member(log.member);
        let last_compared = known.compared.insert(log.member, status.applied).unwrap_or(Index(0));
        let mut violation = (status.applied > status.commit).then(|| {
            let why = format!(
                "{} applied entry {} and knew only {} to be committed",
                log.member, status.applied, status.commit
            );
            (why, vec![log.seq])
        });
        // Entries that the member had applied at its last status cannot change, so only newer ones
        // are compared. After a restart the applied index can be lower: then all entries are
        // compared.
        let from =
            if last_compared <= status.applied { Index(last_compared.0 + 1) } else { Index(0) };
        match known.add(log, status.applied, from) {
            Ok(known_before) => self.compared += known_before,
            Err(differs) => violation = violation.or(Some(differs)),
        }
        if self.violation.is_none() {
            self.violation = violation;
        }
    }
}

impl Check for StateMachineSafety {
    fn name(&self) -> &'static str {
        "state_machine_safety"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Log)
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.applied.observe(numbered);
        if let Event::Status { member, status } = &numbered.event
            && let Some(log) = LogView::of(*member, numbered.seq, status)
        {
            self.observe_status(status, &log);
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match &self.violation {
            Some((why, evidence)) => Finding::invalid(why.clone(), evidence.as_slice()),
            None if self.compared == 0 => {
                Finding::unknown("no two members reported that they applied the same index")
            }
            None => {
                Finding::valid(format!("{} applied entries, the same everywhere", self.compared))
            }
        };
        finding.into_result(self.name(), "no two members apply different entries at one index")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check, log_status};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};

    /// A leader reports its log: `runs` has the first index of each term, and the term.
    fn leader(script: Script, member: u8, term: u64, runs: &[(u64, u64)], last: u64) -> Script {
        log_status(script, member, Role::Leader, term, runs, (last, 0, 0))
    }

    /// A follower reports its log. `indexes` are the last index, the commit index and the applied
    /// index.
    fn follower(
        script: Script,
        member: u8,
        term: u64,
        runs: &[(u64, u64)],
        indexes: (u64, u64, u64),
    ) -> Script {
        log_status(script, member, Role::Follower, term, runs, indexes)
    }

    #[test]
    fn a_leader_without_a_committed_entry_is_found() {
        let judge = |script, judgement, because_has: &str| {
            check(&mut LeaderCompleteness::default(), script, judgement, because_has);
        };
        let committed = || follower(Script::new(3), 2, 2, &[(1, 1), (4, 2)], (7, 6, 6));
        judge(committed(), Unknown, "no leader was seen");
        judge(leader(committed(), 3, 3, &[(1, 1), (4, 2), (7, 3)], 7), Valid, "1 leaders");
        judge(leader(committed(), 3, 3, &[(9, 3)], 9), Valid, "1 leaders");
        let short = "m2 knew in term 2 that entry 6 of term 2 was committed, but m3, leader of \
                     term 3, has a log that ends at 5";
        judge(leader(committed(), 3, 3, &[(1, 1), (4, 2)], 5), Invalid, short);
        let other = leader(committed(), 3, 3, &[(1, 1), (4, 2), (6, 3)], 7);
        judge(other, Invalid, "has one of term 3 there");
        // The commit is reported after the election. A report from the new leader's term proves
        // nothing, because the entry may have been committed in that term.
        let late = |term| {
            let script = leader(Script::new(3), 3, 3, &[(1, 1), (4, 2)], 5);
            follower(script, 2, term, &[(1, 1), (4, 2)], (7, 6, 6))
        };
        judge(late(2), Invalid, "has a log that ends at 5");
        judge(late(3), Unknown, "no leader was seen");
    }

    #[test]
    fn members_that_apply_different_entries_are_found() {
        let judge = |script, judgement, because_has: &str| {
            check(&mut StateMachineSafety::default(), script, judgement, because_has);
        };
        let one = || follower(Script::new(3), 1, 3, &[(1, 1), (4, 2), (6, 3)], (8, 7, 6));
        judge(one(), Unknown, "no two members");
        judge(follower(one(), 2, 3, &[(1, 1), (4, 2), (6, 3)], (8, 8, 8)), Valid, "6 applied");
        judge(follower(one(), 2, 3, &[(5, 2)], (5, 5, 5)), Valid, "1 applied");
        judge(
            follower(one(), 2, 3, &[(1, 1), (4, 2)], (6, 6, 6)),
            Invalid,
            "at index 6 m1 applied an entry of term 3, but m2 one of term 2",
        );
        // m2 has another entry 6, but has not applied it.
        judge(follower(one(), 2, 3, &[(1, 1), (4, 2)], (6, 5, 5)), Valid, "5 applied");
        judge(
            follower(one(), 2, 3, &[(1, 1)], (3, 2, 3)),
            Invalid,
            "m2 applied entry 3 and knew only 2",
        );
        // Applied entries in two parts, with a gap between them.
        let later = follower(one(), 2, 3, &[(10, 3)], (12, 12, 12));
        let all = [(1, 1), (4, 2), (6, 3)];
        judge(follower(later.clone(), 3, 3, &all, (12, 12, 12)), Valid, "9 applied");
        judge(
            follower(later, 3, 3, &[(1, 1), (4, 2), (6, 3), (11, 4)], (12, 12, 12)),
            Invalid,
            "at index 11 m2 applied an entry of term 3, but m3 one of term 4",
        );
    }
}
