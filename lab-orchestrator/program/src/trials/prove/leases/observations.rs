//! The requests and ends of each lease, and the rules that judge them.
//!
//! The check `lease_not_early` decides `none_ends_early`. The other two rules have no equal in
//! `lab-check`: no check requires that a lease ends in time, and `watch_guarantees` would need the
//! revision of each write, which these clients do not learn when they repeat one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::super::lease_end::LeaseEnd;
use super::super::rule::Rule;

/// Allowance for the end of a lease after the last change of leader: the election timeout (1 s)
/// that a new leader adds, the half second between two checks for expired leases, and a slow
/// machine.
pub(super) const ALLOWANCE: Duration = Duration::from_secs(6);

/// Name in the result for the transaction that writes both keys of a lease. A server that refuses
/// it, such as kine, has no real leases: each key expires by itself.
pub(super) const TWO_WRITES: &str = "a transaction with two writes";

/// An answered request that gave the lease its full time to live: the grant or a keep-alive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Renewal {
    pub(super) sent: Duration,
    pub(super) answered: Duration,
}

/// An observation that the lease has ended.
#[derive(Clone, Debug)]
pub(super) struct EndObserved {
    /// Name of the client that observed it.
    pub(super) observer: String,
    /// The deleted key and the revision of its deletion; `None` if the lease itself was queried.
    pub(super) key: Option<(String, i64)>,
    pub(super) at: Duration,
}

/// One lease. Times count from the beginning of the run.
#[derive(Clone, Debug)]
pub(super) struct Lease {
    pub(super) ttl: Duration,
    pub(super) keys: Vec<String>,
    /// The grant, then every keep-alive that was answered.
    pub(super) renewals: Vec<Renewal>,
    pub(super) observed_ends: Vec<EndObserved>,
}

impl Lease {
    /// Describes the violation if an observed end of this lease was early.
    fn ended_early(&self, id: i64, end: &EndObserved) -> Option<String> {
        let (grant, keep_alives) = self.renewals.split_first()?;
        let answered = keep_alives.iter().filter(|renewal| renewal.answered <= end.at);
        let kept_alive = answered.map(|renewal| renewal.sent).collect();
        let lease_end =
            LeaseEnd { lease: id, ttl: self.ttl, granted: grant.sent, kept_alive, ended: end.at };
        let why = lease_end.violation()?;
        let what = end.key.as_ref().map_or_else(
            || "it has ended".to_owned(),
            |(key, revision)| format!("{key} is deleted at revision {revision}"),
        );
        let (observer, at) = (&end.observer, end.at.as_secs_f64());
        Some(format!("lease {id:x}: {observer} learnt at {at:.2} s that {what}: {why}"))
    }

    /// Time at which the last key of the lease was deleted; `None` while a key exists.
    fn ended_at(&self) -> Option<Duration> {
        let deleted_at = |key: &String| {
            let ends = self.observed_ends.iter();
            let ends = ends.filter(|end| end.key.as_ref().is_some_and(|(name, _)| name == key));
            ends.map(|end| end.at).min()
        };
        self.keys.iter().map(deleted_at).collect::<Option<Vec<_>>>()?.into_iter().max()
    }
}

/// All leases by id.
#[derive(Clone, Debug, Default)]
pub(super) struct Leases {
    pub(super) by_id: BTreeMap<i64, Lease>,
    /// Time from which the leader did not change and no lease was renewed; `None` if the leaders
    /// did not stop changing.
    pub(super) quiet_since: Option<Duration>,
    /// Numbers of leases and keys that still existed when all leases should have ended; `None` if
    /// they could not be read.
    pub(super) remaining: Option<(usize, i64)>,
    /// Names of the requests that the server does not support, with its answers.
    pub(super) refused: BTreeMap<&'static str, String>,
    /// Whether another client compacted revisions that a watch had not received yet.
    pub(super) missed_by_compaction: bool,
}

impl Leases {
    /// Whether the deletion of every key of every lease was observed.
    pub(super) fn all_ended(&self) -> bool {
        self.by_id.values().all(|lease| lease.ended_at().is_some())
    }

    /// Whether the server does not support this request.
    pub(super) fn refuses(&self, request: &str) -> bool {
        self.refused.contains_key(request)
    }

    /// Time at which all leases must have ended if the cluster is quiet from `quiet_since` on.
    pub(super) fn latest_end(&self, quiet_since: Duration) -> Duration {
        let ends = self.by_id.values().map(|lease| quiet_since + lease.ttl + ALLOWANCE);
        ends.max().unwrap_or(quiet_since)
    }

    /// Returns the rules with their results. Each rule needs `min_cases` cases.
    pub(super) fn judge(&self, min_cases: u64) -> Vec<Rule> {
        let mut early = Rule::new(
            "none_ends_early",
            "no lease ends before its time to live has passed since its last answered renewal",
            "observed ends",
            min_cases,
        );
        let mut together = Rule::new(
            "keys_go_together",
            "all keys of a lease are deleted in one revision",
            "leases",
            min_cases,
        );
        let mut late = Rule::new(
            "all_end_when_quiet",
            "each lease ends in time when no leader changes and no lease is renewed",
            "leases",
            min_cases,
        );
        let Some(quiet_since) = self.quiet_since else {
            late.mark_incomplete("the leaders did not stop changing".into());
            return vec![early, together, late];
        };
        let (mut ended_after_quiet, mut longest_delay) = (0, Duration::ZERO);
        for (id, lease) in &self.by_id {
            for end in &lease.observed_ends {
                early.judge_violation(lease.ended_early(*id, end));
            }
            let revisions: BTreeSet<_> =
                lease.observed_ends.iter().filter_map(|end| Some(end.key.as_ref()?.1)).collect();
            together.judge(revisions.len() <= 1, || {
                format!("the keys of lease {id:x} were deleted at revisions {revisions:?}")
            });
            let ended = lease.ended_at();
            if ended.is_none() && self.missed_by_compaction {
                late.mark_incomplete(
                    "another client compacted revisions before a watch received them".into(),
                );
                continue;
            }
            let latest = quiet_since + lease.ttl + ALLOWANCE;
            late.judge(ended.is_some_and(|ended| ended <= latest), || {
                let when = ended.map_or("did not end".to_owned(), |ended| {
                    let after = ended.saturating_sub(quiet_since).as_secs_f64();
                    format!("ended {after:.1} s after the last change of leader or renewal")
                });
                format!("lease {id:x} of {} s {when}", lease.ttl.as_secs())
            });
            if let Some(ended) = ended.filter(|ended| *ended > quiet_since) {
                ended_after_quiet += 1;
                longest_delay = longest_delay.max(ended.saturating_sub(quiet_since + lease.ttl));
            }
        }
        late.note(format!(
            "{ended_after_quiet} ended after the last change of leader, at most {:.1} s after \
             their time to live ({} s are allowed)",
            longest_delay.as_secs_f64(),
            ALLOWANCE.as_secs()
        ));
        // The first renewal of each lease is its grant.
        let keep_alives = self.by_id.values().map(|lease| lease.renewals.len().saturating_sub(1));
        early.note(format!("{} keep-alives answered", keep_alives.sum::<usize>()));
        for (request, answer) in &self.refused {
            early.note(format!("the server refuses {request} ({answer})"));
        }
        if let Some(answer) = self.refused.get(TWO_WRITES) {
            together.leave_out(format!("the server refuses {TWO_WRITES} ({answer})"));
        }
        match self.remaining {
            Some((0, 0)) => {}
            Some((leases, keys)) => {
                late.judge(false, || {
                    format!("{leases} leases and {keys} keys still exist at the end")
                });
            }
            None => late.mark_incomplete(
                "the remaining leases and keys could not be read at the end".into(),
            ),
        }
        vec![early, together, late]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A time in seconds.
    const S: fn(f64) -> Duration = Duration::from_secs_f64;

    fn deleted(key: &str, revision: i64, at: f64) -> EndObserved {
        EndObserved { observer: "watcher".into(), key: Some((key.into(), revision)), at: S(at) }
    }

    /// A lease of 5 s, granted at 1 s and renewed at 3 s. It ends at 8.2 s. The cluster is quiet
    /// from 4 s on.
    fn valid_run() -> Leases {
        let renewal = |sent, answered| Renewal { sent: S(sent), answered: S(answered) };
        let lease = Lease {
            ttl: S(5.0),
            keys: vec!["a".into(), "b".into()],
            renewals: vec![renewal(1.0, 1.1), renewal(3.0, 3.5)],
            observed_ends: vec![deleted("a", 9, 8.2), deleted("b", 9, 8.2)],
        };
        Leases {
            by_id: [(7, lease)].into(),
            quiet_since: Some(S(4.0)),
            remaining: Some((0, 0)),
            ..Leases::default()
        }
    }

    #[track_caller]
    fn check(change: impl FnOnce(&mut Leases), violated: &[&str]) {
        let mut leases = valid_run();
        change(&mut leases);
        let rules = leases.judge(1);
        let found: Vec<_> =
            rules.iter().filter(|rule| rule.is_violated()).map(Rule::name).collect();
        assert_eq!(found, violated, "{rules:?}");
    }

    fn lease(leases: &mut Leases) -> &mut Lease {
        leases.by_id.get_mut(&7).expect("it is there")
    }

    #[test]
    fn a_lease_that_ends_in_time_violates_no_rule() {
        check(|_| {}, &[]);
    }

    #[test]
    fn a_key_that_is_deleted_too_early_is_a_violation() {
        check(|leases| lease(leases).observed_ends[0].at = S(7.9), &["none_ends_early"]);
    }

    #[test]
    fn a_query_that_reports_the_end_too_early_is_a_violation() {
        let end = EndObserved { observer: "client".into(), key: None, at: S(6.0) };
        check(|leases| lease(leases).observed_ends.push(end), &["none_ends_early"]);
    }

    #[test]
    fn a_keep_alive_counts_only_after_its_answer() {
        // The lease ends at 6.1 s, as the grant at 1 s allows. The keep-alive was answered after
        // that.
        let change = |leases: &mut Leases| {
            let lease = lease(leases);
            lease.renewals[1] = Renewal { sent: S(3.0), answered: S(6.5) };
            lease.observed_ends.iter_mut().for_each(|end| end.at = S(6.1));
        };
        check(change, &[]);
    }

    #[test]
    fn a_lease_that_ends_too_late_or_never_is_a_violation() {
        check(|leases| lease(leases).observed_ends[1].at = S(15.1), &["all_end_when_quiet"]);
        check(|leases| drop(lease(leases).observed_ends.pop()), &["all_end_when_quiet"]);
        check(|leases| leases.remaining = Some((1, 2)), &["all_end_when_quiet"]);
    }

    #[test]
    fn keys_of_a_lease_that_are_deleted_one_by_one_are_a_violation() {
        check(
            |leases| lease(leases).observed_ends[1] = deleted("b", 10, 8.3),
            &["keys_go_together"],
        );
    }
}
