//! Judges what the informers received: every change once, and at the end a cache that equals a
//! list.
//!
//! The check `watch_guarantees` decides the first four rules. It accepts a watch whose last events
//! are missing, because they may only be late. So the caches are compared here.

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;
use lab_check::{WatchRule, WatchViolation};

use super::super::rule::Rule;
use super::history::{History, events_in, is_put, key_text};
use super::observations::{InformerEvent, InformerRun, Observations, ReconnectReason, View};
use super::watches::watch_violations;

const VERSIONS: &str = "versions_count";
const GAPLESS: &str = "watch_goes_on_from_list";
const BOOKMARKS: &str = "bookmarks";
const PREVIOUS: &str = "prev_kv_is_the_cache";

/// The rules for informers, with their results.
pub(super) struct InformerRules {
    pub(super) versions: Rule,
    pub(super) gapless: Rule,
    pub(super) bookmarks: Rule,
    pub(super) previous: Rule,
    pub(super) caches: Rule,
}

/// Compares all events of all informers with the history.
pub(super) fn judge_informers(
    observations: &Observations,
    history: &History,
    min_events: u64,
) -> InformerRules {
    let violations = watch_violations(observations, history);
    let decide = |rule: Rule, cases| with_violations(rule, cases, &violations);
    let received = || observations.informer_runs.iter().flat_map(|run| &run.informer_events);
    let event_count = received().flat_map(events_in).count();
    let bookmark_count =
        received().filter(|response| matches!(response, InformerEvent::Bookmark(_))).count();
    let changes = history.revisions.values().flat_map(|revised| &revised.events);
    let put_count = changes.filter(|event| is_put(event)).count();

    let guarantee = "version and create revision of a key match its history";
    let mut versions = decide(Rule::new(VERSIONS, guarantee, "puts", min_events), put_count);
    if !history.counts_versions {
        versions.note("the server does not count versions".into());
    }

    let guarantee = "an informer receives every change after its list once, in order and unchanged";
    let mut gapless = decide(Rule::new(GAPLESS, guarantee, "events", min_events), event_count);
    note_streams(observations, &mut gapless);

    let guarantee = "a bookmark never goes back, and no event at or before its revision follows it";
    let mut bookmarks = decide(Rule::new(BOOKMARKS, guarantee, "bookmarks", 1), bookmark_count);
    if let Some(why) = &observations.no_bookmarks
        && bookmarks.has_no_cases()
    {
        bookmarks.leave_out(why.clone());
    }

    let guarantee = "the previous value in an event is the one that the informer had";
    let previous = decide(Rule::new(PREVIOUS, guarantee, "events", min_events), event_count);

    InformerRules { versions, gapless, bookmarks, previous, caches: judge_caches(observations) }
}

/// Gives a rule its cases, and those of the violations that belong to it.
fn with_violations(
    mut rule: Rule,
    cases: usize,
    violations: &Result<Vec<WatchViolation>, String>,
) -> Rule {
    let mut own = Vec::new();
    match violations {
        Err(why) => rule.mark_incomplete(format!("the history contradicts itself: {why}")),
        Ok(violations) => {
            for violation in violations {
                let name = rule_name(violation.rule);
                if name == rule.name() {
                    own.push(violation.why.clone());
                } else {
                    let why = format!("a watch was judged only up to its violation of {name}");
                    rule.mark_incomplete(why);
                }
            }
        }
    }
    rule.judge_all(cases, own);
    rule
}

/// Returns the name of the proof's rule for a guarantee.
fn rule_name(guarantee: WatchRule) -> &'static str {
    match guarantee {
        WatchRule::Versioned => VERSIONS,
        WatchRule::Bookmarkable => BOOKMARKS,
        WatchRule::PrevKv => PREVIOUS,
        WatchRule::Ordered
        | WatchRule::Unique
        | WatchRule::Atomic
        | WatchRule::Reliable
        | WatchRule::Resumable
        | WatchRule::Filtered
        | WatchRule::Compacted => GAPLESS,
    }
}

/// Adds to the result how often streams ended, and why.
fn note_streams(observations: &Observations, rule: &mut Rule) {
    let (mut resumed, mut after_bookmark, mut silent, mut behind) = (0, 0, 0, 0);
    for informer_event in observations.informer_runs.iter().flat_map(|run| &run.informer_events) {
        if let InformerEvent::Resumed { by_bookmark, why } = informer_event {
            resumed += 1;
            after_bookmark += u64::from(*by_bookmark);
            silent += u64::from(*why == ReconnectReason::Silent);
            behind += u64::from(*why == ReconnectReason::Behind);
        }
    }
    rule.note(format!(
        "{} lists and watches of informers, resumed {resumed} times: {after_bookmark} of them after \
         a bookmark, {silent} because the stream was silent, {behind} because the member was behind",
        observations.informer_runs.len()
    ));
    for (how, times) in &observations.ends {
        rule.note(format!("{times} streams ended by `{how}`"));
    }
}

fn judge_caches(observations: &Observations) -> Rule {
    let mut rule = Rule::new(
        "caches_equal_a_final_list",
        "at the end each informer's cache equals a list",
        "caches",
        1,
    );
    let has_bookmarks = observations.no_bookmarks.is_none();
    for informer_run in observations.informer_runs.iter().filter(|run| run.lasted_until_end) {
        match &observations.last {
            Some(list) => rule.judge_violation(first_violation(list, has_bookmarks, informer_run)),
            None => rule.mark_incomplete("the last list could not be read".into()),
        }
    }
    rule
}

/// Compares an informer's cache at the end of the run with the last list of all keys, and returns
/// the first violation.
fn first_violation(list: &View, has_bookmarks: bool, informer_run: &InformerRun) -> Option<String> {
    let goal = list.goal(&informer_run.scope, has_bookmarks);
    if informer_run.reached() < goal {
        return Some(format!(
            "{} received changes up to {}, but not up to the last list at {goal} (last end of a \
             stream: {})",
            informer_run.client,
            informer_run.reached(),
            if informer_run.ended.is_empty() { "none" } else { &informer_run.ended }
        ));
    }
    let mut cached = cache(informer_run).into_values();
    let mut listed = list.rows.iter().filter(|row| informer_run.scope.contains(&row.key));
    loop {
        match (cached.next(), listed.next()) {
            (None, None) => return None,
            (row, expected) if row == expected => {}
            (row, expected) => {
                let (row, expected) = (describe_row(row), describe_row(expected));
                return Some(format!("{}: {row} instead of {expected}", informer_run.client));
            }
        }
    }
}

/// Returns the rows that an informer has after all its events.
fn cache(informer_run: &InformerRun) -> BTreeMap<&Bytes, &KeyValue> {
    let mut cache: BTreeMap<_, _> = informer_run.rows.iter().map(|row| (&row.key, row)).collect();
    for event in informer_run.informer_events.iter().flat_map(events_in) {
        let Some(kv) = &event.kv else { continue };
        if is_put(event) {
            cache.insert(&kv.key, kv);
        } else {
            cache.remove(&kv.key);
        }
    }
    cache
}

fn describe_row(row: Option<&KeyValue>) -> String {
    row.map_or("nothing more".to_owned(), |row| {
        format!("{} of revision {}", key_text(&row.key), row.mod_revision)
    })
}
