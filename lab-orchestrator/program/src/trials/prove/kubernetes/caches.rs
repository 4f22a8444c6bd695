//! Judges what the informers received: every change once, and at the end a cache that equals a
//! list.

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;

use super::super::rule::Rule;
use super::history::{
    History, counts_versions, describe_event, describe_row, events_in, first_difference, is_put,
    mod_revision, without_prev_kv,
};
use super::observations::{InformerEvent, InformerRun, Observations, ReconnectReason, View};

/// Compares all events of all informers with the history.
pub(super) fn judge_informers(
    observations: &Observations,
    history: &History,
    min_events: u64,
) -> Vec<Rule> {
    let mut gapless = Rule::new(
        "watch_goes_on_from_list",
        "an informer receives every change after its list once, in order and unchanged",
        "events",
        min_events,
    );
    let mut bookmarks = Rule::new(
        "bookmarks",
        "a bookmark never goes back, and no event at or before its revision follows it",
        "bookmarks",
        1,
    );
    let mut prev = Rule::new(
        "prev_kv_is_the_cache",
        "the previous value in an event is the one that the informer had",
        "events",
        min_events,
    );
    let mut caches = Rule::new(
        "caches_equal_a_final_list",
        "at the end each informer's cache equals a list",
        "caches",
        1,
    );
    let (mut resumed, mut by_bookmark, mut silent, mut behind) = (0, 0, 0, 0);
    let (others, counts_versions) =
        (observations.others.unwrap_or_default(), counts_versions(history));
    for informer_run in &observations.informer_runs {
        let mut cache: BTreeMap<Bytes, KeyValue> =
            informer_run.rows.iter().map(|row| (row.key.clone(), row.clone())).collect();
        let mut bookmark = 0;
        let mut last_event = 0;
        let reached = informer_run.reached();
        // The events that the informer must have received. The end of the range is never below its
        // beginning. Otherwise `range` would panic.
        let mut expected = history
            .range(informer_run.listed + 1..=reached.max(informer_run.listed + 1))
            .filter(|(revision, _)| **revision <= reached)
            .flat_map(|(_, revised)| &revised.events)
            .filter(|event| {
                event.kv.as_ref().is_some_and(|kv| informer_run.scope.contains(&kv.key))
            });
        for informer_event in &informer_run.informer_events {
            match informer_event {
                InformerEvent::Bookmark(revision) => {
                    let known = bookmark.max(last_event);
                    bookmarks.judge(*revision >= known, || {
                        format!(
                            "{}: bookmark {revision} after revision {known}",
                            informer_run.client
                        )
                    });
                    bookmark = bookmark.max(*revision);
                }
                InformerEvent::Resumed { by_bookmark: was_bookmark, why } => {
                    resumed += 1;
                    by_bookmark += u64::from(*was_bookmark);
                    silent += u64::from(*why == ReconnectReason::Silent);
                    behind += u64::from(*why == ReconnectReason::Behind);
                }
                InformerEvent::Events { .. } => {}
            }
            let InformerEvent::Events { header, compaction_requested, .. } = informer_event else {
                continue;
            };
            for event in events_in(informer_event) {
                let expected_event = expected.next();
                let same = expected_event == Some(&without_prev_kv(event))
                    && mod_revision(event) <= *header;
                gapless.judge(same, || {
                    format!(
                        "{} (listed at {}) received the {} instead of {}",
                        informer_run.client,
                        informer_run.listed,
                        describe_event(event),
                        expected_event.map_or("nothing".to_owned(), |event| format!(
                            "the {}",
                            describe_event(event)
                        ))
                    )
                });
                if mod_revision(event) <= bookmark {
                    bookmarks.judge(false, || {
                        format!(
                            "{}: the {} after bookmark {bookmark}",
                            informer_run.client,
                            describe_event(event)
                        )
                    });
                }
                last_event = last_event.max(mod_revision(event));
                let Some(kv) = &event.kv else { continue };
                let previous = if is_put(event) {
                    cache.insert(kv.key.clone(), kv.clone())
                } else {
                    cache.remove(&kv.key)
                };
                // The previous value is missing if the revision before the event was compacted.
                let compacted = others.compacted.max(*compaction_requested);
                let is_compacted = event.prev_kv.is_none() && mod_revision(event) <= compacted;
                let same = same_before(event.prev_kv.as_ref(), previous.as_ref(), counts_versions);
                prev.judge(same || is_compacted, || {
                    format!(
                        "{}: the {} has {} as previous value, the cache had {}",
                        informer_run.client,
                        describe_event(event),
                        describe_row(event.prev_kv.as_ref()),
                        describe_row(previous.as_ref())
                    )
                });
            }
        }
        if let Some(missed) = expected.next() {
            gapless.judge(false, || {
                format!(
                    "{} received {reached}, but not the {}",
                    informer_run.client,
                    describe_event(missed)
                )
            });
        }
        if informer_run.lasted_until_end {
            match &observations.last {
                Some(list) => {
                    caches.judge_violation(first_violation(
                        list,
                        observations.no_bookmarks.is_none(),
                        informer_run,
                        &cache,
                    ));
                }
                None => caches.mark_incomplete("the last list could not be read".into()),
            }
        }
    }
    if let Some(why) = &observations.no_bookmarks
        && bookmarks.has_no_cases()
    {
        bookmarks.leave_out(why.clone());
    }
    gapless.note(format!(
        "{} lists and watches of informers, resumed {resumed} times: {by_bookmark} of them after a \
         bookmark, {silent} because the stream was silent, {behind} because the member was behind",
        observations.informer_runs.len()
    ));
    for (how, times) in &observations.ends {
        gapless.note(format!("{times} streams ended by `{how}`"));
    }
    vec![gapless, bookmarks, prev, caches]
}

/// Whether the previous value in an event is the one that the informer had. Kine sends only the
/// fields that Kubernetes reads: key, value and revision. For kine `has_all_fields` is false.
fn same_before(prev: Option<&KeyValue>, cached: Option<&KeyValue>, has_all_fields: bool) -> bool {
    let fields = |row: &KeyValue| (row.key.clone(), row.value.clone(), row.mod_revision);
    if has_all_fields { prev == cached } else { prev.map(fields) == cached.map(fields) }
}

/// Compares an informer's cache at the end of the run with the last list of all keys, and returns
/// the first violation.
fn first_violation(
    list: &View,
    has_bookmarks: bool,
    informer_run: &InformerRun,
    cache: &BTreeMap<Bytes, KeyValue>,
) -> Option<String> {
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
    let state: BTreeMap<Bytes, KeyValue> =
        list.rows.iter().map(|row| (row.key.clone(), row.clone())).collect();
    let cached: Vec<KeyValue> = cache.values().cloned().collect();
    first_difference(&informer_run.scope, &cached, &state)
        .map(|difference| format!("{}: {difference}", informer_run.client))
}
