//! Lets the check `watch_guarantees` compare the responses of all informers with the history.
//!
//! An informer's streams after one list are passed as one watch: it resumes exactly after its last
//! event or bookmark, so the guarantees of one stream hold across them.

use etcd_api::mvccpb::{Event as WireEvent, KeyValue};
use lab_check::{WatchGuarantees, WatchViolation};
use lab_protocol::{
    Call, Event, Row, WatchContent, WatchEvent, WatchEventKind, WatchId, WatchRequest,
    WatchResponse,
};

use super::super::journal::{CLIENT, Journal, NO_MEMBER, without_member};
use super::history::{History, is_put};
use super::observations::{InformerEvent, InformerRun, Observations};
use super::operations::{append, changes, key_range, row};

/// Returns the first violation of each watch. Its text begins with the name of the informer.
///
/// Errors: the history contradicts itself, so the right events are unknown.
pub(super) fn watch_violations(
    observations: &Observations,
    history: &History,
) -> Result<Vec<WatchViolation>, String> {
    let mut journal = Journal::new(WatchGuarantees::new(0).ignoring_other_revisions());
    append(&mut journal, changes(history));
    let watches = || (1..).map(WatchId).zip(&observations.informer_runs);

    // Each response, after the highest compaction that was requested before it arrived.
    let mut received = Vec::new();
    for (watch, informer_run) in watches() {
        open(&mut journal, watch, informer_run);
        let mut requested = 0;
        for informer_event in &informer_run.informer_events {
            if let InformerEvent::Events { compaction_requested, .. } = informer_event {
                requested = requested.max(*compaction_requested);
            }
            received.push((requested, watch, informer_event));
        }
    }
    // A requested compaction excuses a missing previous row only in later responses. The sort is
    // stable, so the responses of a watch keep their order.
    received.sort_by_key(|(requested, ..)| *requested);
    let mut compacted = observations.others.unwrap_or_default().compacted;
    journal.invoke(Call::Compact { revision: compacted });
    for (requested, watch, informer_event) in received {
        if requested > compacted {
            compacted = requested;
            journal.invoke(Call::Compact { revision: compacted });
        }
        if let Some(response) = response(informer_event, history) {
            journal.append(Event::WatchHeard { watch, response: Box::new(response) });
        }
    }

    let mut violations = journal.check.violations().map_err(|why| without_member(&why))?;
    for violation in &mut violations {
        if let Some((_, informer_run)) = watches().find(|(watch, _)| *watch == violation.watch) {
            violation.why = format!("{}: {}", informer_run.client, without_member(&violation.why));
        }
    }
    Ok(violations)
}

/// Appends the request of an informer's watch, and its confirmation.
fn open(journal: &mut Journal<WatchGuarantees>, watch: WatchId, informer_run: &InformerRun) {
    let request = WatchRequest {
        keys: key_range(&informer_run.scope),
        start_revision: informer_run.listed + 1,
        filters: Vec::new(),
        prev_kv: true,
        progress_notify: true,
    };
    journal.append(Event::WatchOpened { watch, client: CLIENT, member: NO_MEMBER, request });
    let created = WatchResponse { revision: informer_run.listed, content: WatchContent::Created };
    journal.append(Event::WatchHeard { watch, response: Box::new(created) });
}

fn response(informer_event: &InformerEvent, history: &History) -> Option<WatchResponse> {
    match informer_event {
        InformerEvent::Events { header, events, .. } => {
            let events = events.iter().map(|event| watch_event(event, history)).collect();
            Some(WatchResponse { revision: *header, content: WatchContent::Events(events) })
        }
        InformerEvent::Bookmark(revision) => {
            Some(WatchResponse { revision: *revision, content: WatchContent::Progress })
        }
        InformerEvent::Resumed { .. } => None,
    }
}

fn watch_event(event: &WireEvent, history: &History) -> WatchEvent {
    WatchEvent {
        kind: if is_put(event) { WatchEventKind::Put } else { WatchEventKind::Delete },
        row: event.kv.as_ref().map(|kv| row(kv, history)).unwrap_or_default(),
        prev: event.prev_kv.as_ref().map(|kv| previous_row(kv, history)),
    }
}

/// Converts the previous row in an event. Kine sends only the fields that Kubernetes reads: key,
/// value and revision. The others are then taken from the history.
fn previous_row(kv: &KeyValue, history: &History) -> Row {
    let sent = row(kv, history);
    if !history.counts_versions
        && let Some(written) = history.row_at(&kv.key, kv.mod_revision)
    {
        return Row { create_revision: written.create_revision, lease: written.lease, ..sent };
    }
    sent
}
