//! An informer: lists keys, then watches them from the revision of the list on. When a stream ends,
//! it continues at another member, after the last change or bookmark that it received.

use std::time::Duration;

use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use futures_util::{StreamExt as _, stream};
use lab_orchestrator::workload::CallError;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;

use super::calls::Caller;
use super::observations::{
    CompactedWatch, InformerEvent, InformerRun, ReconnectReason, Scope, View,
};

/// Time between two progress requests.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(400);

/// A stream that sends nothing for this time is closed.
const MAX_SILENCE: Duration = Duration::from_secs(5);

/// The same limit for members that get no progress requests. Their streams send nothing while no
/// key changes.
const MAX_SILENCE_WITHOUT_PROGRESS: Duration = Duration::from_secs(60);

/// Time limit for a member that is behind. Within this time it must apply the revision before the
/// first revision of the watch.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of keys in a page of a list.
const KEYS_PER_PAGE: i64 = 100;

/// How a stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamEnd {
    /// The stream broke or sent nothing. The watch continues at another member.
    Resume(ReconnectReason),
    /// The next revision is compacted, or it is time for a new list.
    Relist,
    /// The trial is over.
    End,
}

/// One informer.
pub(super) struct Informer<'a> {
    pub(super) caller: Caller<'a>,
    pub(super) scope: Scope,
    /// Whether this is an auditor.
    pub(super) audits: bool,
    /// Approximate time between two lists; `None` for auditors, which list once.
    pub(super) relist_after: Option<Duration>,
    pub(super) draws: ChaCha8Rng,
}

impl Informer<'_> {
    /// Lists and watches until the trial is over. `first` is the first list, if it was already
    /// read.
    pub(super) async fn run(mut self, mut first: Option<View>) {
        loop {
            let listed = match first.take() {
                Some(view) => Some(view),
                None => self.caller.list(self.scope.clone(), KEYS_PER_PAGE, 0).await,
            };
            let Some(view) = listed else {
                if self.caller.shared.end.is_cancelled() {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            let mut informer_run = InformerRun {
                client: self.caller.client.clone(),
                scope: self.scope.clone(),
                listed: view.revision,
                rows: view.rows,
                informer_events: Vec::new(),
                ended: String::new(),
                audits: self.audits,
                lasted_until_end: false,
            };
            let relist_at = self
                .relist_after
                .map(|time| Instant::now() + time.mul_f64(self.draws.random_range(0.5..1.5)));
            let next = self.watch_from_list(&mut informer_run, relist_at).await;
            informer_run.lasted_until_end = next == StreamEnd::End;
            self.caller.shared.observations.lock().informer_runs.push(informer_run);
            if next == StreamEnd::End {
                return;
            }
        }
    }

    /// Watches after a list, over as many streams as needed, until `relist_at` or the end of the
    /// trial.
    async fn watch_from_list(
        &mut self,
        informer_run: &mut InformerRun,
        relist_at: Option<Instant>,
    ) -> StreamEnd {
        // Revision up to which the informer has all changes, and whether it knows that from a
        // bookmark.
        let mut known = (informer_run.listed, false);
        loop {
            let end = self.caller.shared.end.clone();
            let time_to_relist = async {
                match relist_at {
                    Some(relist_at) => tokio::time::sleep_until(relist_at).await,
                    None => std::future::pending().await,
                }
            };
            let next = tokio::select! {
                next = follow_stream(&mut self.caller, informer_run, &mut known) => next,
                () = end.cancelled() => StreamEnd::End,
                () = time_to_relist => StreamEnd::Relist,
            };
            let StreamEnd::Resume(why) = next else { return next };
            self.caller.contact.switch_member();
            tokio::time::sleep(Duration::from_millis(20)).await;
            informer_run.informer_events.push(InformerEvent::Resumed { by_bookmark: known.1, why });
        }
    }
}

/// Records the responses of one stream until it ends. Each response is recorded before the next
/// await, so nothing is lost when the future is dropped.
///
/// `known` is the revision up to which the informer has all changes, and whether it knows this
/// revision from a bookmark.
async fn follow_stream(
    caller: &mut Caller<'_>,
    informer_run: &mut InformerRun,
    known: &mut (i64, bool),
) -> StreamEnd {
    let mut goal = caller.shared.goal.subscribe();
    let from = known.0 + 1;
    let member = caller.contact.connection().await;
    let create = WatchCreateRequest {
        key: informer_run.scope.key.clone(),
        range_end: informer_run.scope.end.clone(),
        start_revision: from,
        progress_notify: true,
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut progress = interval_at(Instant::now() + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    progress.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let reports_progress = caller.shared.reports_progress;
    let silence = if reports_progress { MAX_SILENCE } else { MAX_SILENCE_WITHOUT_PROGRESS };
    let progress_requests = stream::unfold(progress, move |mut progress| async move {
        if !reports_progress {
            return std::future::pending().await;
        }
        progress.tick().await;
        Some((lab_core::wire::progress_request(), progress))
    });
    // The request stream must end with this function. Otherwise it would keep the connection open
    // for ever.
    let end_of_requests = CancellationToken::new();
    let requests = stream::iter([create])
        .chain(progress_requests)
        .take_until(end_of_requests.clone().cancelled_owned());
    let _end_of_requests = end_of_requests.drop_guard();
    let mut request = tonic::Request::new(requests);
    // The API server sends this header, too. With it a member that has no leader ends the stream.
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let mut client = member.watches();
    let mut responses = match timeout(MAX_SILENCE, client.watch(request)).await {
        Ok(Ok(answer)) => answer.into_inner(),
        Ok(Err(status)) => {
            return record_stream_end(caller, informer_run, CallError::of(&status).to_string());
        }
        Err(_) => return StreamEnd::Resume(ReconnectReason::Silent),
    };
    let mut behind_deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        let reached = |list: &View| known.0 >= list.goal(&informer_run.scope, reports_progress);
        if goal.borrow_and_update().as_ref().is_some_and(reached) {
            return StreamEnd::End;
        }
        let response = tokio::select! {
            response = timeout(silence, responses.message()) => match response {
                Ok(Ok(Some(response))) => response,
                Ok(Ok(None)) => {
                    let why = "the member ended it".into();
                    return record_stream_end(caller, informer_run, why);
                }
                Ok(Err(status)) => {
                    let why = CallError::of(&status).to_string();
                    return record_stream_end(caller, informer_run, why);
                }
                Err(_) => return StreamEnd::Resume(ReconnectReason::Silent),
            },
            Ok(()) = goal.changed() => continue,
        };
        // The member is behind: it has not yet applied the revision before the watch.
        let header = response.header.unwrap_or_default().revision;
        if response.events.is_empty() && !response.canceled && header < from - 1 {
            if Instant::now() > behind_deadline {
                return StreamEnd::Resume(ReconnectReason::Behind);
            }
            continue;
        }
        behind_deadline = Instant::now() + CATCH_UP_TIMEOUT;
        if let Some(next) = record_response(caller, informer_run, known, response) {
            return next;
        }
    }
}

/// Records the reason for the end of a stream.
fn record_stream_end(
    caller: &Caller<'_>,
    informer_run: &mut InformerRun,
    reason: String,
) -> StreamEnd {
    *caller.shared.observations.lock().ends.entry(reason.clone()).or_default() += 1;
    informer_run.ended = reason;
    StreamEnd::Resume(ReconnectReason::Ended)
}

/// Records one response, and updates `known` as in [`follow_stream`]. Returns a value if the stream
/// must end.
fn record_response(
    caller: &Caller<'_>,
    informer_run: &mut InformerRun,
    known: &mut (i64, bool),
    response: WatchResponse,
) -> Option<StreamEnd> {
    let header = response.header.unwrap_or_default().revision;
    let mut observations = caller.shared.observations.lock();
    if response.canceled {
        if response.compact_revision == 0 {
            drop(observations);
            return Some(record_stream_end(caller, informer_run, response.cancel_reason));
        }
        let requested = observations.compaction_requested;
        let (client, compacted) = (caller.client.clone(), response.compact_revision);
        let audits = informer_run.audits;
        observations.compacted_watches.push(CompactedWatch {
            client,
            audits,
            from: known.0 + 1,
            compacted,
            requested,
        });
        return Some(StreamEnd::Relist);
    }
    if response.created {
        return None;
    }
    if response.events.is_empty() {
        observations.add_revision(header);
        informer_run.informer_events.push(InformerEvent::Bookmark(header));
        if header >= known.0 {
            *known = (header, true);
        }
        return None;
    }
    let newest = response.events.iter().filter_map(|event| event.kv.as_ref());
    let newest = newest.map(|kv| kv.mod_revision).max().unwrap_or(known.0);
    observations.add_revision(newest);
    *known = (newest.max(known.0), false);
    let (at, compaction_requested) =
        (caller.shared.began.elapsed(), observations.compaction_requested);
    informer_run.informer_events.push(InformerEvent::Events {
        header,
        events: response.events,
        at,
        compaction_requested,
    });
    None
}
