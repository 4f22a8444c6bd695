//! Leases live for at least their TTL, end when revoked, and get their full TTL again from a new
//! leader.
//!
//! `lease_not_early` may say *invalid* in four cases, always for a lease that was granted in this
//! run:
//!
//! 1. An answer says that the lease is gone, but its TTL has not passed since the grant was
//!    requested. No revoke could have taken effect.
//! 2. An answer says that the lease is gone, but the remaining time that an earlier answer stated
//!    has not passed. Again, no revoke could have taken effect.
//! 3. An answer says that the lease exists, though a revoke was acknowledged before the request.
//! 4. A key of the lease was gone before the TTL had passed: see `leased_keys`.
//!
//! `lease_extended` may say *invalid* if a leader was elected well after the grant, and reports
//! less remaining time than the TTL minus the time since its election. If the lease was older than
//! its TTL when the leader was elected, the lease may be gone. If it exists, it must have its full
//! TTL again.
//!
//! Real etcd answers requests about leases from the memory of one leader, without a quorum. This
//! changes the rules for a run on etcd:
//!
//! - A leader that does not know yet that it was replaced can have leases that the new leader has
//!   revoked. So case 3 does not apply.
//! - Such a leader does not have leases that were granted in a later term, and a new leader may not
//!   have applied the grant yet. So an answer that a lease is gone counts only if the answer's term
//!   is not older than the grant's term. In addition, an operation that needs a quorum must have
//!   been acknowledged in the answer's term before the request.
//! - A leader that does not know yet that it was replaced can extend a lease. So case 2 applies
//!   only within one term.
//!
//! Both checks say *unknown* if there are too few answers. They also say *unknown* instead of
//! *invalid* if another client wrote in this run: this client may have revoked the lease, and a
//! revoke leaves no trace if no key is attached. Only the cluster that granted a lease can
//! violate these rules. If a restored cluster still has the lease, its answer counts as one that
//! shows a live lease.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::Term;
use lab_protocol::{Call, CheckResult, Event, Judgement, Numbered, Outcome, ReportKind};

use crate::cluster::Cluster;
use crate::history::{History, Moment, Operation};
use crate::leased_keys::deleted_early;
use crate::lineage::Lineage;
use crate::other_clients::OtherClients;
use crate::{Check, Finding, Violation, seconds};

/// Tolerance for the remaining time: it is rounded down to seconds, and some time passes until the
/// answer arrives.
const ROUNDING_SECONDS: i64 = 1;

/// The minimum time between a grant and the election of a new leader. After a shorter time, the
/// remaining time does not show whether the leader extended the lease.
const MIN_LEASE_AGE_MICROS: u64 = 3_000_000;

/// An answered time-to-live or keep-alive call for a lease that was granted in this run.
struct LeaseAnswer<'a> {
    lease: i64,
    grant: &'a Operation,
    granted: Moment,
    granted_term: u64,
    ttl_seconds: u32,
    request: &'a Operation,
    answered: Moment,
    answered_term: u64,
    /// Seconds left; negative when the lease does not exist.
    left_seconds: i64,
    /// Whether the answer was given by real etcd.
    is_of_etcd: bool,
    /// Whether the answer comes from another cluster than the grant, such as a restored one.
    is_of_other_cluster: bool,
    /// Whether a revoke may have taken effect before the answer.
    may_be_revoked: bool,
    /// A revoke that was acknowledged before the call.
    revoked: Option<&'a Operation>,
}

/// For each term, the event of the first answer that the leader could give only with a quorum.
fn first_answers(history: &History) -> BTreeMap<u64, u64> {
    let mut first = BTreeMap::new();
    for operation in history.iter() {
        let term = match (&operation.call, &operation.returned) {
            (
                Call::Get { serializable: true, .. }
                | Call::LeaseTimeToLive { .. }
                | Call::LeaseKeepAlive { .. },
                _,
            ) => None,
            (_, Some((moment, Outcome::Ok(answer)))) => Some((answer.term, moment.seq)),
            (_, Some((moment, Outcome::Txn(answer)))) => Some((answer.term, moment.seq)),
            (_, Some((_, Outcome::Fail { .. } | Outcome::Info { .. })) | None) => None,
        };
        if let Some((term, seq)) = term {
            first.entry(term).and_modify(|first: &mut u64| *first = seq.min(*first)).or_insert(seq);
        }
    }
    first
}

/// The clients' operations, and what is known of other clients and clusters.
#[derive(Clone, Debug, Default)]
struct LeaseRecords {
    history: History,
    lineage: Lineage,
    other_clients: OtherClients,
}

impl LeaseRecords {
    fn observe(&mut self, numbered: &Numbered) {
        self.history.observe(numbered);
        self.lineage.observe(numbered, &self.history);
        self.other_clients.observe(numbered);
    }

    /// Returns whether the cluster that answered the request has the effect of the grant: a
    /// restored cluster lacks the leases that were granted after its snapshot.
    fn has_grant(&self, grant: &Operation, request: &Operation) -> bool {
        let (cluster, other) = (self.lineage.cluster(grant), self.lineage.cluster(request));
        let restored = cluster.and_then(|cluster| self.lineage.restore_point(cluster));
        cluster == other && restored.is_none_or(|restored| grant.invoked.seq > restored.seq)
    }

    /// A deleted key shows nothing about its lease if another client can have deleted it.
    fn key_deleted_early(&self) -> Option<Violation> {
        let violation = deleted_early(&self.history, &self.other_clients.all_changes())?;
        (self.lineage.is_single_cluster() && self.other_clients.hint(&self.history).is_none())
            .then_some(violation)
    }

    /// Invalid, unless another client may have revoked the lease.
    fn contradiction(&self, (why, evidence): Violation) -> Finding {
        match self.other_clients.hint(&self.history) {
            None => Finding::invalid(why, evidence),
            Some(hint) => {
                Finding::unknown(format!("{why}; another client may have revoked it: {hint}"))
            }
        }
    }
}

/// The answers that come from the cluster that granted the lease.
fn lease_answers(records: &LeaseRecords) -> Vec<LeaseAnswer<'_>> {
    let mut answers = answers_of_all_clusters(records);
    answers.retain(|answer| !answer.is_of_other_cluster);
    answers
}

fn answers_of_all_clusters(records: &LeaseRecords) -> Vec<LeaseAnswer<'_>> {
    let history = &records.history;
    let is_of_etcd = history.is_etcd();
    let first_answers = if is_of_etcd { first_answers(history) } else { BTreeMap::new() };
    let mut grants = BTreeMap::new();
    let mut revokes: BTreeMap<i64, Vec<&Operation>> = BTreeMap::new();
    for operation in history.iter() {
        if let (Call::LeaseGrant { ttl_seconds }, Some((granted, answer))) =
            (&operation.call, operation.acknowledged())
        {
            // The number in the answer to a grant is the id of the lease.
            grants.insert(answer.number, (operation, granted, answer.term, *ttl_seconds));
        }
        if let Call::LeaseRevoke { lease } = operation.call
            && operation.may_have_happened()
        {
            revokes.entry(lease).or_default().push(operation);
        }
    }
    let lease_answer = |request| {
        let operation: &Operation = request;
        let (answered, answer) = operation.acknowledged()?;
        let (lease, left_seconds) = match operation.call {
            Call::LeaseTimeToLive { lease } => (lease, answer.number),
            Call::LeaseKeepAlive { lease } if answer.number > 0 => (lease, answer.number),
            // A keep-alive is answered with 0 if the lease does not exist.
            Call::LeaseKeepAlive { lease } => (lease, -1),
            _ => return None,
        };
        let (grant, granted, granted_term, ttl_seconds) = grants.get(&lease).copied()?;
        let may_lack_the_grant = is_of_etcd
            && (answer.term < granted_term
                || first_answers.get(&answer.term).is_none_or(|at| *at > operation.invoked.seq));
        if left_seconds < 0 && may_lack_the_grant {
            return None;
        }
        let revokes = revokes.get(&lease).map_or(&[][..], Vec::as_slice);
        let returned_before = |revoke: &Operation| {
            revoke.acknowledged().is_some_and(|(moment, _)| moment.seq < operation.invoked.seq)
        };
        Some(LeaseAnswer {
            lease,
            grant,
            granted,
            granted_term,
            ttl_seconds,
            request: operation,
            answered,
            answered_term: answer.term,
            left_seconds,
            is_of_etcd,
            is_of_other_cluster: !records.has_grant(grant, operation),
            may_be_revoked: revokes.iter().any(|revoke| revoke.invoked.seq < answered.seq),
            revoked: revokes.iter().copied().find(|revoke| returned_before(revoke)),
        })
    };
    history.iter().filter_map(lease_answer).collect()
}

/// A lease lives for its TTL, for the remaining time that a leader reported, and for the time that
/// a keep-alive gave it, unless it is revoked. After a revoke it must be gone.
#[derive(Clone, Debug)]
pub struct LeaseNotEarly {
    at_least: u32,
    records: LeaseRecords,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

impl LeaseNotEarly {
    /// Unknown with fewer than `at_least` answers that show a live lease.
    pub fn new(at_least: u32) -> Self {
        Self { at_least, records: LeaseRecords::default(), violation: None }
    }

    fn violation(&self, lease_answers: &[LeaseAnswer<'_>]) -> Option<Violation> {
        gone_before_reported_time(lease_answers)
            .or_else(|| lease_answers.iter().find_map(LeaseAnswer::ended_before_ttl))
            .or_else(|| lease_answers.iter().find_map(LeaseAnswer::outlives_revoke))
            .or_else(|| self.records.key_deleted_early())
    }
}

/// Finds an answer that states a remaining time, and a later answer that says that the lease is
/// gone although this time has not passed. The time counts from the invocation of the first call.
fn gone_before_reported_time(lease_answers: &[LeaseAnswer<'_>]) -> Option<Violation> {
    let end = |lease_answer: &LeaseAnswer<'_>| {
        let left = u64::try_from(lease_answer.left_seconds).unwrap_or(0);
        lease_answer.request.invoked.at_micros + left * 1_000_000
    };
    let mut latest: BTreeMap<(i64, u64), &LeaseAnswer<'_>> = BTreeMap::new();
    let mut found = None;
    let mut in_order: Vec<_> = lease_answers.iter().collect();
    in_order.sort_by_key(|lease_answer| lease_answer.answered.seq);
    for lease_answer in in_order {
        let term = if lease_answer.is_of_etcd { lease_answer.answered_term } else { 0 };
        let lease = (lease_answer.lease, term);
        if lease_answer.left_seconds < 0 {
            let early =
                |earlier: &&&LeaseAnswer<'_>| lease_answer.answered.at_micros < end(earlier);
            let violation =
                latest.get(&lease).filter(early).filter(|_| !lease_answer.may_be_revoked);
            found = found.or(violation.map(|earlier| (*earlier, lease_answer)));
        } else if latest.get(&lease).is_none_or(|earlier| end(earlier) < end(lease_answer)) {
            latest.insert(lease, lease_answer);
        }
    }
    let (earlier, lease_answer) = found?;
    let mut evidence = earlier.request.evidence();
    evidence.extend(lease_answer.request.evidence());
    let why = format!(
        "{} got {} s left, and {} found the lease gone {} later",
        earlier.request.describe(),
        earlier.left_seconds,
        lease_answer.request.describe(),
        seconds(lease_answer.answered.at_micros - earlier.request.invoked.at_micros)
    );
    Some((why, evidence))
}

impl LeaseAnswer<'_> {
    /// The maximum age of the lease, counted from the invocation of the grant, microseconds.
    fn age_micros(&self) -> u64 {
        self.answered.at_micros.saturating_sub(self.grant.invoked.at_micros)
    }

    /// Returns a violation if the lease was gone before its TTL had passed.
    fn ended_before_ttl(&self) -> Option<Violation> {
        let full_micros = u64::from(self.ttl_seconds) * 1_000_000;
        if self.left_seconds >= 0 || self.may_be_revoked || self.age_micros() >= full_micros {
            return None;
        }
        let mut evidence = self.grant.evidence();
        evidence.extend(self.request.evidence());
        let (grant, age) = (self.grant.describe(), seconds(self.age_micros()));
        Some((format!("the lease of {grant} was gone after {age}"), evidence))
    }

    /// Returns a violation if the lease existed after an acknowledged revoke.
    fn outlives_revoke(&self) -> Option<Violation> {
        let revoke = self.revoked.filter(|_| self.left_seconds >= 0 && !self.is_of_etcd)?;
        let mut evidence = revoke.evidence();
        evidence.extend(self.request.evidence());
        let (revoke, left) = (revoke.describe(), self.left_seconds);
        let why = format!("{} got {left} s left, after {revoke}", { self.request.describe() });
        Some((why, evidence))
    }
}

impl Check for LeaseNotEarly {
    fn name(&self) -> &'static str {
        "lease_not_early"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event
            && self.violation.is_none()
            && let Some(violation) = self.violation(&lease_answers(&self.records))
            && self.records.contradiction(violation.clone()).judgement == Judgement::Invalid
        {
            self.violation = Some(violation);
        }
        self.records.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let lease_answers = lease_answers(&self.records);
        let mut alive = answers_of_all_clusters(&self.records);
        alive.retain(|lease_answer| lease_answer.left_seconds >= 0);
        let finding = if let Some((why, evidence)) = &self.violation {
            Finding::invalid(why.clone(), evidence.as_slice())
        } else if let Some(violation) = self.violation(&lease_answers) {
            self.records.contradiction(violation)
        } else if alive.len() < self.at_least as usize {
            Finding::too_few(alive.len(), self.at_least, "answers about leases that live")
        } else {
            let oldest = alive.iter().map(LeaseAnswer::age_micros).max().unwrap_or(0);
            let of_others = alive.iter().filter(|answer| answer.is_of_other_cluster).count();
            Finding::valid(format!(
                "{} answers, no lease gone early, the oldest seen alive at {}",
                lease_answers.len() + of_others,
                seconds(oldest)
            ))
        };
        finding
            .into_result(self.name(), "a lease never ends before its time, and ends when revoked")
    }
}

/// A leader that is elected after a grant gives the lease its full TTL again.
#[derive(Clone, Debug)]
pub struct LeaseExtended {
    at_least: u32,
    records: LeaseRecords,
    cluster: Cluster,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

impl LeaseExtended {
    /// Unknown with fewer than `at_least` answers that can show whether a lease was extended.
    pub fn new(at_least: u32) -> Self {
        let (records, cluster) = (LeaseRecords::default(), Cluster::default());
        Self { at_least, records, cluster, violation: None }
    }

    /// Judges the present cluster.
    fn evaluate(&self) -> Finding {
        // A status shows only that there was an election, not its time.
        let traced = self.cluster.elections().filter(|election| election.is_traced);
        let elected: BTreeMap<Term, Moment> =
            traced.map(|election| (election.term, election.moment)).collect();
        let mut relevant = 0;
        let mut last_description = String::new();
        let mut violation = None;
        for lease_answer in lease_answers(&self.records) {
            let Some(since) = elected.get(&Term(lease_answer.answered_term)) else { continue };
            let is_old_enough =
                since.at_micros >= lease_answer.granted.at_micros + MIN_LEASE_AGE_MICROS;
            // The old leader may have ended a lease that was older than its TTL.
            let ttl_micros = u64::from(lease_answer.ttl_seconds) * 1_000_000;
            let may_have_ended = lease_answer.left_seconds < 0
                && since.at_micros >= lease_answer.grant.invoked.at_micros + ttl_micros;
            let can_show_extension = lease_answer.answered_term > lease_answer.granted_term
                && !lease_answer.may_be_revoked;
            if !can_show_extension || !is_old_enough || may_have_ended {
                continue;
            }
            let leader_micros = lease_answer.answered.at_micros.saturating_sub(since.at_micros);
            let passed_seconds =
                i64::try_from(leader_micros.div_ceil(1_000_000)).unwrap_or(i64::MAX);
            let expected_seconds =
                i64::from(lease_answer.ttl_seconds) - passed_seconds - ROUNDING_SECONDS;
            if expected_seconds < 0 {
                continue;
            }
            let description = format!(
                "{} after the election of term {} a lease of {} s had {} s left, at least \
                 {expected_seconds} s are required",
                seconds(leader_micros),
                lease_answer.answered_term,
                lease_answer.ttl_seconds,
                lease_answer.left_seconds
            );
            if lease_answer.left_seconds < expected_seconds && violation.is_none() {
                let mut evidence = lease_answer.grant.evidence();
                evidence.extend(lease_answer.request.evidence());
                violation = Some((description.clone(), evidence));
            }
            relevant += 1;
            last_description = description;
        }
        match violation {
            Some(violation) => self.records.contradiction(violation),
            None if relevant < self.at_least as usize => {
                let cases = "answers of a new leader about leases older than itself";
                Finding::too_few(relevant, self.at_least, cases)
            }
            None => Finding::valid(last_description),
        }
    }
}

impl Check for LeaseExtended {
    fn name(&self) -> &'static str {
        "lease_extended"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event
            && self.violation.is_none()
        {
            let Finding { judgement, because, evidence } = self.evaluate();
            self.violation = (judgement == Judgement::Invalid).then_some((because, evidence));
        }
        self.records.observe(numbered);
        self.cluster.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let finding = match &self.violation {
            Some((why, evidence)) => Finding::invalid(why.clone(), evidence.as_slice()),
            None => self.evaluate(),
        };
        finding.into_result(self.name(), "a new leader gives every lease its full time again")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::{ChangesSeen, Command, Row, WatchEvent, WatchEventKind};

    /// A lease of 10 s granted in term 2, and 4 s later a leader of term 3.
    fn granted() -> Script {
        Script::new(3)
            .up(&[1, 2, 3])
            .leads(1, 2)
            .invoke(1, 1, Call::LeaseGrant { ttl_seconds: 10 })
            .answer(1, 1, 2, None, 77)
            .wait(4000)
            .leads(2, 3)
    }

    fn lease_answer(script: Script, left_seconds: i64) -> Script {
        script.invoke(2, 2, Call::LeaseTimeToLive { lease: 77 }).answer(2, 1, 3, None, left_seconds)
    }

    #[test]
    fn a_lease_gone_early_is_found() {
        check(&mut LeaseNotEarly::new(1), granted(), Unknown, "0 answers");
        check(&mut LeaseNotEarly::new(1), lease_answer(granted(), 9), Valid, "no lease gone early");
        check(
            &mut LeaseNotEarly::new(1),
            lease_answer(granted(), -1),
            Invalid,
            "was gone after 4.",
        );
        let late = lease_answer(lease_answer(granted(), 9).wait(11_000), -1);
        check(&mut LeaseNotEarly::new(0), late, Valid, "no lease gone early");
    }

    fn kept_alive(script: Script, op: u64, left_seconds: i64) -> Script {
        let call = Call::LeaseKeepAlive { lease: 77 };
        script.invoke(op, 2, call).answer(op, 1, 3, None, left_seconds)
    }

    #[test]
    fn a_lease_lives_for_the_time_that_a_keep_alive_gave() {
        let late = || kept_alive(granted().wait(3000), 3, 10).wait(6000);
        check(&mut LeaseNotEarly::new(1), lease_answer(late(), 3), Valid, "no lease gone early");
        check(&mut LeaseNotEarly::new(1), lease_answer(late(), -1), Invalid, "got 10 s left");
        check(&mut LeaseNotEarly::new(1), kept_alive(late(), 2, 0), Invalid, "got 10 s left");
        check(&mut LeaseNotEarly::new(1), lease_answer(late().wait(5000), -1), Valid, "2 answers");
    }

    #[test]
    fn a_revoke_with_unknown_outcome_may_have_ended_the_lease() {
        let revoke = || granted().invoke(4, 1, Call::LeaseRevoke { lease: 77 });
        check(&mut LeaseNotEarly::new(0), lease_answer(revoke().info(4), -1), Valid, "1 answers");
        check(&mut LeaseNotEarly::new(0), lease_answer(revoke().info(4), 5), Valid, "1 answers");
        check(
            &mut LeaseNotEarly::new(0),
            lease_answer(revoke().fail(4), -1),
            Invalid,
            "gone after 4.",
        );
        let revoked = || revoke().answer(4, 1, 3, None, 0);
        check(&mut LeaseNotEarly::new(0), lease_answer(revoked(), -1), Valid, "1 answers");
        check(
            &mut LeaseNotEarly::new(0),
            lease_answer(revoked(), 5),
            Invalid,
            "after operation 4 (revoke",
        );
        check(&mut LeaseExtended::new(1), lease_answer(revoke().info(4), -1), Unknown, "0 answers");
        // The client sent its request before the revoke returned.
        let request = Call::LeaseTimeToLive { lease: 77 };
        let beside = revoke().invoke(2, 2, request).answer(4, 1, 3, None, 0);
        check(&mut LeaseNotEarly::new(0), beside.answer(2, 1, 3, None, 5), Valid, "1 answers");
    }

    #[test]
    fn etcd_answers_about_leases_without_a_quorum() {
        let etcd = |script: Script| script.of_engine("etcd 3.5.17");
        // m1 was replaced and does not know it yet, so it has the lease in its memory.
        let revoked = || granted().invoke(4, 2, Call::LeaseRevoke { lease: 77 }).ok(4, 1, None);
        let stale = |script: Script| {
            let request = Call::LeaseTimeToLive { lease: 77 };
            script.invoke(5, 1, request).answer(5, 1, 2, None, 5)
        };
        check(&mut LeaseNotEarly::new(1), stale(revoked()), Invalid, "after operation 4 (revoke");
        check(&mut LeaseNotEarly::new(1), stale(etcd(revoked())), Valid, "1 answers");
        // m2 has just been elected and has not applied the grant yet.
        let gone = |script| lease_answer(script, -1);
        check(&mut LeaseNotEarly::new(0), gone(etcd(granted())), Valid, "0 answers");
        let applied = || granted().put(6, 2, "k", "v").answer(6, 2, 3, None, 0);
        check(&mut LeaseNotEarly::new(0), gone(etcd(applied())), Invalid, "was gone after 4.");
        // The leader that was replaced extends the lease once more.
        let kept = || kept_alive(granted(), 3, 10).wait(9000);
        let late = || kept().put(6, 2, "k", "v").answer(6, 2, 4, None, 0);
        let gone = |script: Script| {
            let request = Call::LeaseTimeToLive { lease: 77 };
            script.invoke(7, 2, request).answer(7, 1, 4, None, -1)
        };
        check(&mut LeaseNotEarly::new(1), gone(late()), Invalid, "got 10 s left");
        check(&mut LeaseNotEarly::new(1), gone(etcd(late())), Valid, "2 answers");
    }

    #[test]
    fn another_client_may_have_revoked_a_lease() {
        let gone = || lease_answer(granted(), -1);
        let report = |unexplained| {
            let cluster = lab_protocol::node_protocol::ClusterId(1);
            let report = ChangesSeen { cluster, first: 2, last: 9, unexplained, compacted: None };
            Event::ChangesSeen(Box::new(report))
        };
        check(&mut LeaseNotEarly::new(0), gone().then(report(vec![])), Invalid, "was gone after");
        let row = Row { key: "greeting".into(), mod_revision: 2, ..Row::default() };
        let put = || WatchEvent { kind: WatchEventKind::Put, row: row.clone(), prev: None };
        let beside = gone().then(report(vec![put()]));
        check(&mut LeaseNotEarly::new(0), beside, Unknown, "another client changed greeting");
        let typed = gone().asked(Command::Type { line: "raft-ctl lease revoke 4d".into() });
        check(&mut LeaseNotEarly::new(0), typed, Unknown, "was typed");
        let short = lease_answer(granted(), 5).then(report(vec![put()]));
        check(&mut LeaseExtended::new(1), short, Unknown, "another client changed greeting");
    }

    #[test]
    fn a_restored_cluster_lacks_later_leases() {
        let restored = granted().down(1).down(2).up(&[1, 2]).restored(1, (21, 2), 1);
        let request = Call::LeaseTimeToLive { lease: 77 };
        let script = restored.invoke(2, 1, request).answered_by(2, 2).answer(2, 1, 3, None, -1);
        check(&mut LeaseNotEarly::new(0), script, Valid, "0 answers");
    }

    /// Regression: the answer did not count, so the verdict of Q-05 was always unknown.
    #[test]
    fn a_lease_that_survives_a_restore_counts_as_alive() {
        let restored = granted().down(1).down(2).up(&[1, 2]).restored(1, (21, 2), 1);
        let request = Call::LeaseTimeToLive { lease: 77 };
        let script = restored.invoke(2, 1, request).answered_by(2, 2).answer(2, 1, 3, None, 9);
        check(&mut LeaseNotEarly::new(1), script, Valid, "1 answers");
    }

    #[test]
    fn a_lease_that_ended_before_the_election_is_not_extended() {
        let script = Script::new(3).up(&[1, 2, 3]).leads(1, 2);
        let script = script.invoke(1, 1, Call::LeaseGrant { ttl_seconds: 4 });
        let script = script.answer(1, 1, 2, None, 77).wait(6000).leads(2, 3);
        check(&mut LeaseExtended::new(1), lease_answer(script, -1), Unknown, "0 answers");
    }

    #[test]
    fn a_lease_that_was_not_extended_is_found() {
        check(&mut LeaseExtended::new(1), granted(), Unknown, "0 answers");
        check(&mut LeaseExtended::new(1), lease_answer(granted(), 9), Valid, "9 s left");
        check(&mut LeaseExtended::new(1), lease_answer(granted(), 5), Invalid, "5 s left");
        let over = lease_answer(granted(), 5).started_over(3);
        check(&mut LeaseExtended::new(1), over, Invalid, "5 s left");
        check(
            &mut LeaseExtended::new(1),
            lease_answer(granted().wait(12_000), 0),
            Unknown,
            "0 answers",
        );
    }
}
