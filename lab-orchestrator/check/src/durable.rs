//! Checks for the end of a run: all acknowledged writes exist, all members have the same data, and
//! after the faults all members follow one leader.
//!
//! `acked_not_lost` may say *invalid* when the read-back of a member contradicts an acknowledged
//! put. This is the case if:
//! - the key has a different value at the same revision;
//! - the key has an older revision; or
//! - the key is missing although no delete, lease or other client could have deleted it.
//!
//! It says *unknown* if:
//! - the lab's watch did not receive a revision that may have deleted the key;
//! - too few puts were acknowledged; or
//! - a member was not read back after the last acknowledged write.
//!
//! `members_equal` may say *invalid* if:
//! - two members of one cluster have different keys at the same revision;
//! - they have different hashes in one round of read-backs;
//! - in such a round, one has an older value of a key than the other had at that revision; or
//! - the members belong to several clusters.
//!
//! It says *unknown* if a member was not read back at the revision of the others.
//!
//! `converged` may say *invalid* if the members had not converged when they were read back after
//! healing: they did not all follow one leader and have its whole log. Before the read-back, the
//! lab waits for convergence. It says *unknown* if:
//! - nothing was healed;
//! - the run ended before the read-back; or
//! - reports were lost.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::state::LabState;
use lab_protocol::{
    Call, CheckResult, Command, Event, MemberNo, Numbered, Outcome, Process, ReadBack, ReportKind,
    TelemetryState, TxnResult,
};

use crate::absent_puts::{Absence, absent_puts};
use crate::cluster::Cluster;
use crate::history::{History, Operation};
use crate::lineage::Lineage;
use crate::other_clients::OtherClients;
use crate::{Check, Finding, Violation, convergence};

/// Each acknowledged put is in the final read-back of every member, or was overwritten or deleted
/// by a write of a later revision.
///
/// A cluster that was restored from a snapshot must contain only the writes up to that snapshot.
/// The writes after it are lost as expected, and [`LostWrites`](crate::LostWrites) counts them.
#[derive(Clone, Debug)]
pub struct AckedNotLost {
    at_least: u32,
    history: History,
    lineage: Lineage,
    cluster: Cluster,
    /// Members that were read back after the last acknowledged write.
    read: BTreeSet<MemberNo>,
    /// Members whose last read-back failed, with the error.
    unreadable: BTreeMap<MemberNo, String>,
    other_clients: OtherClients,
    violation: Option<Violation>,
    /// The description of a missing key that another client may have deleted, and a revision that
    /// the lab's watch did not receive.
    doubtful: Option<(String, i64)>,
    /// Number of keys that the last read-back lacks because other clients have deleted them.
    deleted_by_others: usize,
}

impl AckedNotLost {
    /// The verdict is unknown if there are fewer than `at_least` acknowledged puts.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            history: History::default(),
            lineage: Lineage::default(),
            cluster: Cluster::default(),
            read: BTreeSet::new(),
            unreadable: BTreeMap::new(),
            other_clients: OtherClients::default(),
            violation: None,
            doubtful: None,
            deleted_by_others: 0,
        }
    }

    /// Records the first put that a read-back lacks without a good reason.
    fn compare(&mut self, seq: u64, read: &ReadBack) {
        self.deleted_by_others = 0;
        for (put, absence) in absent_puts(read, &self.history, &self.lineage, &self.other_clients) {
            match absence {
                Absence::Lost(why) => {
                    let mut evidence = put.evidence();
                    evidence.push(seq);
                    let why = format!("{} was acknowledged, but {why}", put.describe());
                    self.violation = Some((why, evidence));
                    return;
                }
                Absence::Doubtful { why, hidden } => _ = self.doubtful.get_or_insert((why, hidden)),
                Absence::Deleted { .. } => self.deleted_by_others += 1,
                Absence::Replaced => {}
            }
        }
    }

    /// Describes a run without a violation, and the puts that were not required.
    fn describe_valid(&self, acknowledged: usize) -> String {
        let members = self.read.len();
        let lost = self
            .lineage
            .current()
            .into_iter()
            .flat_map(|cluster| self.lineage.lost(cluster, &self.history));
        let lost = lost.filter(|operation| is_acknowledged_put(operation)).count();
        let found = match lost {
            0 => format!(
                "{acknowledged} acknowledged puts, all found or overwritten at {members} members"
            ),
            _ => format!(
                "a restore or a new cluster has lost {lost} of {acknowledged} acknowledged puts, which \
                 only the check lost_writes judges; the others are found or overwritten at {members} \
                 members"
            ),
        };
        match self.deleted_by_others {
            0 => found,
            deleted => format!("{found}, except {deleted} that other clients have deleted"),
        }
    }
}

fn is_acknowledged_put(operation: &Operation) -> bool {
    match &operation.call {
        Call::Put { .. } => operation.happened(),
        _ => operation.txn_answer().is_some_and(|answer| answer.results.contains(&TxnResult::Put)),
    }
}

impl Check for AckedNotLost {
    fn name(&self) -> &'static str {
        "acked_not_lost"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.history.observe(numbered);
        self.lineage.observe(numbered, &self.history);
        self.cluster.observe(numbered);
        self.other_clients.observe(numbered);
        match &numbered.event {
            Event::RunStarted { .. } => {
                self.read.clear();
                self.unreadable.clear();
            }
            Event::Returned { op, outcome: Outcome::Ok(_) | Outcome::Txn(_) }
                if self.history.get(*op).is_some_and(|operation| operation.call.is_write()) =>
            {
                self.read.clear();
            }
            Event::ReadBack(read) if read.failed.is_empty() => {
                self.read.insert(read.member);
                self.unreadable.remove(&read.member);
                if self.violation.is_none() {
                    self.compare(numbered.seq, read);
                }
            }
            Event::ReadBack(read) => {
                self.read.remove(&read.member);
                self.unreadable.insert(read.member, read.failed.clone());
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let acknowledged = self.history.iter().filter(|one| is_acknowledged_put(one)).count();
        let missing = self.cluster.members().find(|member| !self.read.contains(member));
        let finding = if let Some((why, evidence)) = &self.violation {
            Finding::invalid(why.clone(), evidence.as_slice())
        } else if let Some((why, hidden)) = &self.doubtful {
            Finding::contradiction(why.clone(), [], Some(*hidden))
        } else if acknowledged < self.at_least as usize {
            Finding::too_few(acknowledged, self.at_least, "acknowledged puts")
        } else if let Some(member) = missing {
            let why = self.unreadable.get(&member).map_or("it was not asked", String::as_str);
            Finding::unknown(format!("{member} was not read back at the end: {why}"))
        } else {
            Finding::valid(self.describe_valid(acknowledged))
        };
        finding.into_result(self.name(), "an acknowledged write is never lost")
    }
}

/// All members have the same keys, values and revisions, and report the same hash.
///
/// A hash depends on how far a member has compacted its history. Within one round of read-backs the
/// lab marks the hashes of members that had compacted less than the others, so only hashes of the
/// same round are compared.
#[derive(Clone, Debug, Default)]
pub struct MembersEqual {
    cluster: Cluster,
    /// Number of the current round of read-backs.
    round: u32,
    /// The last read-back of each member.
    last: BTreeMap<MemberNo, LastRead>,
    clusters: BTreeMap<MemberNo, ClusterId>,
    violation: Option<Violation>,
}

#[derive(Clone, Debug)]
struct LastRead {
    round: u32,
    /// Number of the event.
    seq: u64,
    read: ReadBack,
}

impl MembersEqual {
    /// Names two members that belong to different clusters.
    fn different_clusters(&self) -> Option<String> {
        let mut clusters = self.cluster.members().filter_map(|member| {
            self.last.get(&member)?;
            Some((member, *self.clusters.get(&member)?))
        });
        let (one, cluster) = clusters.next()?;
        let (two, other) = clusters.find(|(_, other)| *other != cluster)?;
        Some(format!("{one} is a member of the cluster {cluster}, {two} of {other}"))
    }

    fn compare(&self, seq: u64, read: &ReadBack) -> Option<Violation> {
        let cluster_of = |member| self.clusters.get(&member);
        let comparable = |other: &&LastRead| {
            other.read.member != read.member
                && cluster_of(other.read.member) == cluster_of(read.member)
                && other.read.failed.is_empty()
        };
        for LastRead { round, seq: other_seq, read: other } in self.last.values().filter(comparable)
        {
            let (one, two) = (other.member, read.member);
            // The lab sets the revision of the hash to 0 for a member that had compacted less than
            // the others.
            let are_hashes_comparable =
                *round == self.round && other.hash.0 == read.hash.0 && read.hash.0 != 0;
            let why = if are_hashes_comparable && other.hash.1 != read.hash.1 {
                format!(
                    "the hash of {one} is {:08x}, of {two} {:08x}, both at revision {}",
                    other.hash.1, read.hash.1, read.hash.0
                )
            } else if other.revision == read.revision && other.rows != read.rows {
                let key = first_difference(other, read);
                format!("{one} and {two} differ in {key} at revision {}", read.revision)
            } else if *round == self.round
                && let Some(why) = missed_write(other, read).or_else(|| missed_write(read, other))
            {
                why
            } else {
                continue;
            };
            return Some((why, vec![*other_seq, seq]));
        }
        None
    }
}

/// Describes a write that `one` holds, and that `two` lacks although it has passed its revision.
/// This needs no hashes: members with different data can refuse different compactions, and their
/// hashes then never become comparable.
fn missed_write(one: &ReadBack, two: &ReadBack) -> Option<String> {
    let written: BTreeMap<_, _> = one.rows.iter().map(|(key, _, at)| (key, *at)).collect();
    two.rows.iter().find_map(|(key, _, older)| {
        let at = written.get(key).filter(|at| *at > older && **at <= two.revision)?;
        let (one, revision, two) = (one.member, two.revision, two.member);
        Some(format!("{one} has {key} of revision {at}, but {two} at {revision} has it of {older}"))
    })
}

fn first_difference<'a>(one: &'a ReadBack, two: &'a ReadBack) -> &'a str {
    let rows = |read: &'a ReadBack| -> BTreeSet<_> { read.rows.iter().collect() };
    let (one, two) = (rows(one), rows(two));
    one.symmetric_difference(&two).next().map_or("nothing", |row| row.0.as_str())
}

impl Check for MembersEqual {
    fn name(&self) -> &'static str {
        "members_equal"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.cluster.observe(numbered);
        match &numbered.event {
            Event::RunStarted { .. } => self.last.clear(),
            // A wiped member can reach the same revision again with other keys.
            Event::Process { member, process: Process::Down { wiped: true, .. } } => {
                self.last.remove(member);
            }
            Event::Identified { member, cluster, .. } => {
                self.clusters.insert(*member, *cluster);
            }
            Event::Asked { command: Command::ReadBack, .. } => self.round += 1,
            Event::ReadBack(read) => {
                // A second read-back of the same member begins a new round, even without a command.
                if self.last.get(&read.member).is_some_and(|last| last.round == self.round) {
                    self.round += 1;
                }
                if self.violation.is_none() && read.failed.is_empty() {
                    self.violation = self.compare(numbered.seq, read);
                }
                let (round, seq, read) = (self.round, numbered.seq, read.as_ref().clone());
                self.last.insert(read.member, LastRead { round, seq, read });
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        // A member of an earlier round can have been removed since.
        let is_voter = |last: &LastRead| self.cluster.members().any(|no| no == last.read.member);
        let reads: Vec<_> =
            self.last.values().filter(|last| last.round == self.round || is_voter(last)).collect();
        // A learner can have no hash. Its keys are compared with those of the same revision.
        let compared_at = |last: &LastRead| match last.read.hash {
            (0, _) if !is_voter(last) => (last.round, last.read.revision),
            (revision, _) => (last.round, revision),
        };
        let missing = self.cluster.members().find(|member| !self.last.contains_key(member));
        let failed = reads.iter().map(|last| &last.read).find(|read| !read.failed.is_empty());
        let finding = if let Some((why, evidence)) = &self.violation {
            Finding::invalid(why.clone(), evidence.as_slice())
        } else if let Some(why) = self.different_clusters() {
            Finding::invalid(why, [])
        } else if let Some(read) = failed {
            Finding::unknown(format!("{} was not read back: {}", read.member, read.failed))
        } else if let Some(member) = missing {
            Finding::unknown(format!("{member} was not read back"))
        } else if reads.len() < 2 {
            Finding::unknown("a single member cannot be compared")
        } else if reads.iter().any(|last| compared_at(last) != compared_at(reads[0])) {
            Finding::unknown("the members were not read back at one revision")
        } else {
            let LastRead { read, .. } =
                reads.iter().find(|last| is_voter(last)).unwrap_or(&reads[0]);
            Finding::valid(format!(
                "{} members hold the same keys at revision {}, hash {:08x}",
                reads.len(),
                read.hash.0,
                read.hash.1
            ))
        };
        finding.into_result(self.name(), "all members hold the same state")
    }
}

/// After all faults are undone, all members follow one leader and have applied its whole log.
#[derive(Clone, Debug, Default)]
pub struct Converged {
    state: LabState,
    /// Event and time of the last command that undoes all faults.
    healed: Option<(u64, u64)>,
    /// Event and time at which the members had converged after that command.
    converged: Option<(u64, u64)>,
    /// Whether the lab has stopped waiting for convergence: then it reads the members back.
    has_waited: bool,
    /// Members whose reports were lost and did not come back.
    silent: BTreeSet<MemberNo>,
}

impl Check for Converged {
    fn name(&self) -> &'static str {
        "converged"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.state.apply(numbered, false);
        if let Event::Asked { command: Command::UndoFaults | Command::StartOver, .. } =
            numbered.event
        {
            self.healed = Some((numbered.seq, numbered.at_micros));
            self.converged = None;
            self.has_waited = false;
        }
        match &numbered.event {
            Event::Telemetry { member, feed: TelemetryState::Lost | TelemetryState::Quiet } => {
                self.silent.insert(*member);
            }
            Event::Status { member, .. } => _ = self.silent.remove(member),
            _ => {}
        }
        if let Event::Asked { command: Command::ReadBack, .. } | Event::ReadBack(_) = numbered.event
        {
            self.has_waited = true;
        }
        if self.healed.is_some()
            && self.converged.is_none()
            && matches!(
                numbered.event,
                Event::Status { .. }
                    | Event::Process { .. }
                    | Event::LinkChanged { .. }
                    | Event::ReadBack(_)
            )
            && convergence::converged(&self.state)
        {
            self.converged = Some((numbered.seq, numbered.at_micros));
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match (self.healed, self.converged) {
            (None, _) => Finding::unknown("nothing was healed in this run"),
            (Some(_), None) if !self.has_waited => Finding::unknown(format!(
                "the run ended before the members converged: {}",
                convergence::describe(&self.state)
            )),
            (Some(_), None) if let Some(member) = self.silent.first() => {
                Finding::unknown(format!("the reports of {member} were lost"))
            }
            (Some((seq, _)), None) => Finding::invalid(
                format!(
                    "after healing the members did not converge: {}",
                    convergence::describe(&self.state)
                ),
                [seq],
            ),
            (Some((_, healed)), Some((_, at))) => Finding::valid(format!(
                "all members equal {} after healing began",
                crate::seconds(at.saturating_sub(healed))
            )),
        };
        finding
            .into_result(self.name(), "after healing the members become one cluster by themselves")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check, follow_m1};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::{KeyRange, TxnOp};

    fn two_puts() -> Script {
        Script::new(2).put(1, 1, "k", "one").ok(1, 2, None).put(2, 2, "k", "two").ok(2, 3, None)
    }

    #[test]
    fn every_member_must_have_the_acknowledged_writes() {
        let row = [("k", "two", 3)];
        let all = two_puts().read_back(1, 3, &row).read_back(2, 3, &row);
        check(&mut AckedNotLost::new(2), all.clone(), Valid, "2 acknowledged puts");
        check(&mut AckedNotLost::new(3), all.clone(), Unknown, "at least 3");
        let late = all.put(3, 1, "x", "y").ok(3, 4, None);
        check(&mut AckedNotLost::new(2), late, Unknown, "not read back");
        let one_only = two_puts().read_back(1, 3, &row);
        check(&mut AckedNotLost::new(2), one_only, Unknown, "m2 was not read back");
    }

    #[test]
    fn the_verdict_on_a_lost_write_names_operation_key_and_member() {
        for (rows, reason) in [
            (vec![("k", "one", 2)], "older than 3"),
            (vec![], "does not hold k"),
            (vec![("k", "else", 3)], "another value"),
        ] {
            let script = two_puts().read_back(1, 3, &rows);
            check(&mut AckedNotLost::new(1), script.clone(), Invalid, reason);
            check(&mut AckedNotLost::new(1), script.clone(), Invalid, "operation 2 (put k");
            check(&mut AckedNotLost::new(1), script, Invalid, "m1");
        }
    }

    #[test]
    fn writes_with_an_unknown_outcome_may_exist_or_not() {
        let row = [("k", "three", 4)];
        let script = two_puts().put(3, 1, "k", "three").info(3);
        let there = script.clone().read_back(1, 4, &row).read_back(2, 4, &row);
        check(&mut AckedNotLost::new(2), there, Valid, "2 acknowledged");
        let row = [("k", "two", 3)];
        let not = script.read_back(1, 3, &row).read_back(2, 3, &row);
        check(&mut AckedNotLost::new(2), not, Valid, "2 acknowledged");
    }

    #[test]
    fn transactions_and_ended_leases_may_delete_keys() {
        let put = |lease| TxnOp::Put { key: "k".into(), value: "x".into(), lease };
        let all = KeyRange { key: "a".into(), end: Some("z".into()) };
        let txn = |op| two_puts().txn(3, 1, vec![], vec![op], vec![]);
        let done = |op, result| txn(op).txn_answer(3, 4, true, vec![result]);
        let read = |script: Script, at, rows: &[_]| script.read_back(1, at, rows);
        let valid = |script: Script, at, rows: &[_]| {
            let script = read(script, at, rows).read_back(2, at, rows);
            check(&mut AckedNotLost::new(2), script, Valid, "acknowledged puts");
        };
        let lost = |script, at, rows: &[_], because_has| {
            check(&mut AckedNotLost::new(2), read(script, at, rows), Invalid, because_has);
        };
        let (old, new) = (("k", "two", 3), ("k", "x", 4));
        valid(done(put(0), TxnResult::Put), 4, &[new]);
        lost(done(put(0), TxnResult::Put), 4, &[], "operation 3 (transaction");
        lost(done(put(0), TxnResult::Put), 4, &[old], "older than 4");
        valid(done(put(7), TxnResult::Put), 5, &[]);
        valid(txn(put(7)).info(3), 5, &[]);
        lost(txn(put(0)).info(3), 5, &[], "operation 2 (put k");
        let delete = || TxnOp::Delete { keys: all.clone() };
        valid(done(delete(), TxnResult::Deleted(1)), 4, &[]);
        valid(txn(delete()).info(3), 4, &[]);
        lost(txn(delete()).fail(3), 3, &[], "operation 2 (put k");
        let later = done(delete(), TxnResult::Deleted(1)).put(4, 1, "k", "y").ok(4, 5, None);
        lost(later, 5, &[], "operation 4 (put k");
        lost(done(delete(), TxnResult::Deleted(0)), 3, &[], "operation 2 (put k");
    }

    #[test]
    fn a_delete_that_found_nothing_does_not_explain_a_missing_key() {
        let deleted = |number| {
            let script = two_puts().invoke(3, 1, Call::Delete { key: "k".into() });
            script.answer(3, 4, 2, None, number).read_back(1, 4, &[]).read_back(2, 4, &[])
        };
        check(&mut AckedNotLost::new(2), deleted(1), Valid, "2 acknowledged puts");
        check(&mut AckedNotLost::new(2), deleted(0), Invalid, "does not hold k");
    }

    #[test]
    fn members_that_differ_are_found() {
        let row = [("k", "two", 3)];
        let equal = Script::new(2).read_back(1, 3, &row).read_back(2, 3, &row);
        check(&mut MembersEqual::default(), equal, Valid, "2 members hold the same keys");
        let one = Script::new(2).read_back(1, 3, &row);
        check(&mut MembersEqual::default(), one, Unknown, "m2 was not read back");
        let values = Script::new(2).read_back(1, 3, &row).read_back(2, 3, &[("k", "x", 3)]);
        check(&mut MembersEqual::default(), values, Invalid, "m1 and m2 differ in k");
        let hashes = Script::new(2).read_back(1, 3, &row).read_back(2, 3, &[("k", "two", 2)]);
        check(&mut MembersEqual::default(), hashes, Invalid, "the hash of m1");
        let missed = Script::new(2).read_back(1, 3, &row).read_back(2, 5, &[("k", "one", 2)]);
        check(&mut MembersEqual::default(), missed, Invalid, "m1 has k of revision 3, but m2");
        let behind = Script::new(2).read_back(1, 3, &row).read_back(2, 2, &[("k", "one", 2)]);
        check(&mut MembersEqual::default(), behind, Unknown, "not read back at one revision");
    }

    #[test]
    fn hashes_before_and_after_a_compaction_are_not_compared() {
        let row = [("k", "two", 3)];
        let hashed = |script: Script, member, hash| {
            let mut script = script.read_back(member, 3, &row);
            if let Some(Event::ReadBack(read)) = script.events.last_mut().map(|one| &mut one.event)
            {
                read.hash.1 = hash;
            }
            script
        };
        let first = || hashed(hashed(Script::new(2), 1, 1), 2, 1);
        let second = hashed(first().compact(1, 1, 3).ok(1, 3, None), 1, 2);
        check(&mut MembersEqual::default(), second.clone(), Unknown, "not read back at one");
        check(&mut MembersEqual::default(), hashed(second.clone(), 2, 2), Valid, "2 members");
        check(&mut MembersEqual::default(), hashed(second, 2, 1), Invalid, "the hash of m1");
        // m1 and m2 had compacted less than m3, each up to another revision.
        let compacted_less = |script, member, hash| {
            let mut script = hashed(script, member, hash);
            if let Some(Event::ReadBack(read)) = script.events.last_mut().map(|one| &mut one.event)
            {
                read.hash.0 = 0;
            }
            script
        };
        let compacting = compacted_less(compacted_less(Script::new(3), 1, 1), 2, 2);
        let compacting = hashed(compacting, 3, 3);
        check(&mut MembersEqual::default(), compacting, Unknown, "not read back at one");
        // The keys are compared also across rounds, because a compaction does not change them.
        let other = first().read_back(1, 3, &[("k", "x", 3)]);
        check(&mut MembersEqual::default(), other, Invalid, "m2 and m1 differ in k");
    }

    #[test]
    fn members_without_a_common_leader_have_not_converged() {
        let script = Script::new(1).up(&[1]);
        check(&mut Converged::default(), script.clone(), Unknown, "nothing was healed");
        let apart = script.asked(Command::UndoFaults);
        check(&mut Converged::default(), apart.clone(), Unknown, "ended before");
        let waited = apart.asked(Command::ReadBack);
        check(&mut Converged::default(), waited.clone(), Invalid, "did not converge");
        let lost = Event::Telemetry { member: MemberNo(1), feed: TelemetryState::Lost };
        check(&mut Converged::default(), waited.then(lost), Unknown, "reports of m1 were lost");
        let converged = follow_m1(Script::new(2).up(&[1, 2]).asked(Command::UndoFaults));
        check(&mut Converged::default(), converged, Valid, "all members equal");
    }
}
