//! Judges the observations: compares every answer with the history.
//!
//! In a lab the auditors watch every key. Every revision changes a key, so a missing revision in
//! their events is a violation.
//!
//! On the user's cluster the auditors watch only the keys of the proof, and revisions of other
//! clients are missing in the history. There a lost event is found by an answer that contradicts
//! the history: an acknowledged write, a list, or the next version of the key.
//!
//! Two rules have no equal in `lab-check`, and are judged here:
//! - `answers_are_fresh`: `linearizable` does not count what a watch has received as known, and
//!   does not know reads of old or future revisions.
//! - `guarded_compaction`: no check knows reads that are refused as compacted.

use super::super::rule::Rule;
use super::expiry::judge_leases;
use super::history::{find_unwatched, history};
use super::informers::{InformerRules, judge_informers};
use super::lists::judge_lists;
use super::observations::{CompactedRead, CompactedWatch, Observations, Outcome, ReadAtRevision};
use super::writes::judge_writes;

/// Minimum number of cases for the result *valid*.
#[derive(Clone, Copy, Debug)]
pub(super) struct MinCases {
    pub(super) writes: u64,
    pub(super) lists: u64,
    pub(super) compactions: u64,
}

/// Returns the rules with their results.
pub(super) fn judge(observations: &Observations, min_cases: MinCases) -> Vec<Rule> {
    let (history, audit) = history(observations);
    let missing = match history.revisions.last_key_value() {
        None => Some("no auditor received any change".to_owned()),
        Some(_) if audit.result().judgement == lab_protocol::Judgement::Unknown => {
            Some("revisions are missing in the history".to_owned())
        }
        Some(_) => None,
    };
    let InformerRules { versions, gapless, bookmarks, previous, caches } =
        judge_informers(observations, &history, min_cases.writes);
    let mut rules = vec![
        judge_lists(observations, &history, min_cases.lists),
        judge_freshness(observations, min_cases.writes),
        judge_writes(observations, &history, min_cases.writes),
        versions,
        judge_leases(observations, &history),
        gapless,
        bookmarks,
        previous,
        caches,
        judge_compactions(observations, min_cases),
    ];
    if let Some(missing) = missing {
        rules.iter_mut().for_each(|rule| rule.mark_incomplete(missing.clone()));
    }
    if let Some(gap) = observations.others.and_then(|_| find_unwatched(observations)) {
        rules.iter_mut().for_each(|rule| rule.retract_violations(gap.clone()));
    }
    rules.insert(0, audit);
    rules
}

/// Checks that no answer is older than the newest revision that was known before its request.
fn judge_freshness(observations: &Observations, min_cases: u64) -> Rule {
    let mut rule = Rule::new(
        "answers_are_fresh",
        "no answer is older than any answer before its request",
        "answers",
        min_cases,
    );
    for write in &observations.writes {
        let (revision, is_fresh) = match write.outcome {
            // The write makes a new revision, which must be higher than all earlier answers.
            Outcome::At(revision) => (revision, revision > write.newest_before),
            Outcome::Conflict { revision, .. } => (revision, revision >= write.newest_before),
            Outcome::Refused(_) | Outcome::Unknown(_) => continue,
        };
        rule.judge(is_fresh, || {
            format!(
                "{} got an answer of revision {revision}, but {} was known before",
                write.client, write.newest_before
            )
        });
    }
    // A list without pages was refused; the rule `lists_at_one_revision` judges this.
    for view in observations.views.iter().filter(|view| view.pages > 0) {
        rule.judge(view.revision >= view.newest_before, || {
            format!(
                "{} got a list of revision {}, but {} was known before",
                view.client, view.revision, view.newest_before
            )
        });
    }
    // On the user's cluster the server may be kine, which is not held to etcd's headers.
    for read in observations.reads_at_revisions.iter().filter(|_| observations.others.is_none()) {
        let ReadAtRevision { client, requested, answered_at, newest_before } = read;
        rule.judge(answered_at >= requested.max(newest_before), || {
            format!(
                "{client} read revision {requested} and got an answer of revision {answered_at}; \
                 {newest_before} was known before"
            )
        });
    }
    rule
}

/// Checks that exactly the compacted revisions are refused.
fn judge_compactions(observations: &Observations, min_cases: MinCases) -> Rule {
    let mut rule = Rule::new(
        "guarded_compaction",
        "a read is refused exactly when a compactor has compacted its revision",
        "reads and watches at old revisions",
        1,
    );
    if observations.others.is_some() {
        rule.leave_out("the proof does not compact your cluster".into());
    }
    for compacted_read in &observations.compacted_reads {
        // For a revision between the acknowledged and the requested compaction, both answers are
        // correct.
        let CompactedRead { client, revision, refused, requested, acknowledged } = compacted_read;
        let (is_correct, result) = if *refused {
            let result =
                format!("was refused, but the highest requested compaction is {requested}");
            (revision < requested, result)
        } else {
            let result = format!("was answered, but {acknowledged} was already compacted");
            (revision >= acknowledged, result)
        };
        rule.judge(is_correct, || format!("the read of {client} at revision {revision} {result}"));
    }
    for CompactedWatch { client, from, compacted, requested, .. } in &observations.compacted_watches
    {
        rule.judge(from < compacted && compacted <= requested, || {
            format!(
                "the watch of {client} from {from} on was cancelled by a compaction at \
                 {compacted}; the highest requested one is {requested}"
            )
        });
    }
    for why in &observations.bad_compactions {
        rule.judge(false, || why.clone());
    }
    if observations.compactions < min_cases.compactions {
        let (made, wanted) = (observations.compactions, min_cases.compactions);
        rule.mark_incomplete(format!("only {made} compactions of the {wanted} wanted were made"));
    }
    rule.note(format!(
        "{} compactions, {} watches cancelled by them",
        observations.compactions,
        observations.compacted_watches.len()
    ));
    rule
}
