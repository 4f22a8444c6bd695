//! The history of a run, merged from the events of the auditors.
//!
//! The checks of `lab-check` take the history as given, so `history_is_whole` is judged here.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use etcd_api::mvccpb::{Event, KeyValue, event::EventType};

use super::super::rule::Rule;
use super::observations::{InformerEvent, Observations};

/// One revision of the history.
#[derive(Clone, Debug)]
pub(super) struct Revision {
    pub(super) events: Vec<Event>,
    /// Time at which the first auditor received the revision.
    pub(super) at: Duration,
}

/// All changes that the auditors received.
pub(super) struct History {
    pub(super) revisions: BTreeMap<i64, Revision>,
    /// Whether the server counts the versions of a key. Kine reports version 0 for every key; its
    /// versions are then counted in `rows`.
    pub(super) counts_versions: bool,
    /// For each key, its row after each change; `None` after a deletion.
    rows: HashMap<Bytes, BTreeMap<i64, Option<KeyValue>>>,
}

impl History {
    fn of(revisions: BTreeMap<i64, Revision>) -> Self {
        let events = || revisions.values().flat_map(|revised| &revised.events);
        let counts_versions = events().flat_map(|event| &event.kv).any(|kv| kv.version > 0);
        let mut rows: HashMap<Bytes, BTreeMap<i64, Option<KeyValue>>> = HashMap::new();
        for event in events() {
            let Some(mut row) = event.kv.clone() else { continue };
            let changes = rows.entry(row.key.clone()).or_default();
            if !counts_versions {
                let before = changes.values().next_back().and_then(Option::as_ref);
                row.version = before.map_or(1, |before| before.version + 1);
            }
            changes.insert(row.mod_revision, is_put(event).then_some(row));
        }
        Self { revisions, counts_versions, rows }
    }

    /// Returns the row of a key at a revision; `None` if the key did not exist.
    pub(super) fn row_at(&self, key: &[u8], revision: i64) -> Option<&KeyValue> {
        let (_, row) = self.rows.get(key)?.range(..=revision).next_back()?;
        row.as_ref()
    }

    /// Returns the row that a key had before the changes of a revision.
    pub(super) fn row_before(&self, key: &[u8], revision: i64) -> Option<&KeyValue> {
        self.row_at(key, revision - 1)
    }
}

/// Merges the auditors' events into the history. The rule checks that the auditors received the
/// same events and that no revision is missing.
pub(super) fn history(observations: &Observations) -> (History, Rule) {
    let guarantee = match observations.others {
        None => "auditors of all keys receive every revision, with the same changes",
        Some(_) => "auditors of the proof's keys receive the same changes",
    };
    let mut rule = Rule::new("history_is_whole", guarantee, "revisions", 1);
    let mut history = BTreeMap::new();
    for informer_run in observations.informer_runs.iter().filter(|informer_run| informer_run.audits)
    {
        let mut received: BTreeMap<i64, (Vec<Event>, Duration)> = BTreeMap::new();
        for informer_event in &informer_run.informer_events {
            let InformerEvent::Events { at, .. } = informer_event else { continue };
            for event in events_in(informer_event) {
                let (events, _) =
                    received.entry(mod_revision(event)).or_insert_with(|| (Vec::new(), *at));
                events.push(without_prev_kv(event));
            }
        }
        for (revision, (events, at)) in received {
            let known =
                history.entry(revision).or_insert_with(|| Revision { events: events.clone(), at });
            known.at = known.at.min(at);
            if known.events != events {
                rule.judge(false, || {
                    format!(
                        "{} received another change at revision {revision}",
                        informer_run.client
                    )
                });
            }
        }
    }
    let mut next = None;
    for revision in history.keys() {
        let missing = next.filter(|next| next != revision && observations.others.is_none());
        if let Some(missing) = missing {
            // The change was lost, unless it was compacted before an auditor received it.
            if !observations.compacted_watches.iter().any(|watch| watch.audits) {
                rule.judge(false, || {
                    format!("revisions {missing} to {} are missing", revision - 1)
                });
            } else {
                rule.mark_incomplete(format!("no auditor received revisions from {missing} on"));
            }
        }
        rule.judge(true, String::new);
        next = Some(revision + 1);
    }
    (History::of(history), rule)
}

/// Returns a text about the first revisions that no auditor received, because another client
/// compacted them too early; `None` if there are none.
pub(super) fn find_unwatched(observations: &Observations) -> Option<String> {
    let mut runs: Vec<(i64, i64)> = observations
        .informer_runs
        .iter()
        .filter(|informer_run| informer_run.audits)
        .map(|informer_run| (informer_run.listed, informer_run.reached()))
        .collect();
    runs.sort_unstable();
    let mut watched = runs.first()?.0;
    for (listed, reached) in runs {
        if listed > watched {
            let first = watched + 1;
            return Some(format!(
                "another client compacted revisions {first} to {listed} too soon"
            ));
        }
        watched = watched.max(reached);
    }
    None
}

pub(super) fn is_put(event: &Event) -> bool {
    event.r#type() == EventType::Put
}

/// Returns the events of a response; none for a bookmark or a new stream.
pub(super) fn events_in(informer_event: &InformerEvent) -> impl Iterator<Item = &Event> {
    match informer_event {
        InformerEvent::Events { events, .. } => events.iter(),
        InformerEvent::Bookmark(_) | InformerEvent::Resumed { .. } => [].iter(),
    }
}

fn without_prev_kv(event: &Event) -> Event {
    Event { prev_kv: None, ..event.clone() }
}

pub(super) fn mod_revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

/// Returns at most the first 60 characters of a key.
pub(super) fn key_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).chars().take(60).collect()
}

pub(super) fn describe_event(event: &Event) -> String {
    let kv = event.kv.clone().unwrap_or_default();
    let what = if is_put(event) { "put" } else { "delete" };
    format!("{what} of {} at {}", key_text(&kv.key), kv.mod_revision)
}
