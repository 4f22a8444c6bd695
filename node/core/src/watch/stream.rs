//! One watch stream: the watches of one client, its requests and the responses.

// Deliberate bugs for tests; `raft-node` does not contain their code.
mod planted;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_create_request::FilterType, watch_request::RequestUnion,
};
use etcd_api::mvccpb::Event;
use node_protocol::Revision;
use prost::Message;
use tokio::sync::Notify;

use super::hub::{StreamId, WatchHub};
use crate::kv::{
    AuthError, EventFilter, EventLimits, EventPage, KeyRange, KvError, ReadError, RowsError, Store,
    StreamUser,
};
use crate::training::ActiveBug;

/// Watch id of responses that belong to no single watch, as in etcd.
const NO_WATCH: i64 = -1;

/// Number of revisions in one read for one watch. Between two reads for one watch, the other watches
/// of the stream are read.
const REVISIONS_PER_READ: i64 = 1000;

/// Bytes of examined events after which a read for one watch ends. A poll ends after twice as many.
/// This limits the size of unsent responses, and the time for which other users of the store wait.
const BYTES_PER_READ: usize = 1 << 20;

/// The same while memory is short.
const BYTES_PER_SHORT_READ: usize = 32 << 10;

/// Number of reads after which a poll ends.
const READS_PER_POLL: usize = 32;

/// One watch.
#[derive(Debug)]
struct Watch {
    filter: EventFilter,
    /// Requested start revision; 0 if the watch starts at its creation.
    start: i64,
    /// First revision that is not sent yet.
    next: i64,
    /// Compact revision at the creation. The watch gets no earlier event, not even from RAM.
    compacted_at_creation: i64,
    /// Whether the watch is in the stream's queue.
    queued: bool,
    /// Whether the last read has ended before the current revision.
    behind: bool,
    /// Whether large responses may be split.
    fragment: bool,
    /// Whether the client wants periodic progress responses.
    progress_notify: bool,
    /// Whether nothing was sent since the last progress notification.
    quiet: bool,
}

/// Result of a poll.
#[derive(Debug, Default, PartialEq)]
pub struct Polled {
    /// Responses, in the order to send. Their headers contain only the revision; the API layer adds
    /// the rest.
    pub responses: Vec<WatchResponse>,
    /// Whether more events are available: poll again after sending these.
    pub more: bool,
}

/// The server side of one watch stream.
///
/// The API layer passes every request to [`request`](Self::request). After each request, and
/// whenever [`wake`](Self::wake) fires, it calls [`poll`](Self::poll) and sends the responses,
/// until there are no more.
pub struct WatchStream {
    hub: Arc<WatchHub>,
    id: StreamId,
    wake: Arc<Notify>,
    watches: BTreeMap<i64, Watch>,
    /// Watches that were cancelled by a compaction. As in etcd, such an id stays in use until the
    /// client cancels the watch too. The client gets an answer to this request. Each create request
    /// of the client adds at most one entry.
    compacted: BTreeSet<i64>,
    /// Next id to try if the client does not choose one.
    next_watch: i64,
    /// Watches with events to read, each listed once.
    queue: VecDeque<i64>,
    /// A watch and its events, while their previous versions are read over several polls.
    unfinished: Option<(i64, EventPage)>,
    /// Last revision that the watches read. No response so far has had a higher one.
    horizon: i64,
    /// Whether a progress request is not answered yet. One response answers all requests so far.
    progress_requested: bool,
    /// Whether progress notifications are due.
    notify_due: bool,
    /// Size above which responses are split, if the client allows it, in bytes.
    max_response_bytes: usize,
    /// [`BYTES_PER_READ`] or [`BYTES_PER_SHORT_READ`].
    bytes_per_read: usize,
    /// The client; `None` if it has not said who it is.
    user: Option<StreamUser>,
    /// Version of the users and roles with which all watches were last checked.
    checked_with: Option<(u64, bool)>,
    /// Deliberate bug for tests; never active in `raft-node`.
    planted: ActiveBug,
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        for (watch, Watch { filter, .. }) in &self.watches {
            self.hub.remove_watch(self.id, *watch, &filter.range);
        }
        self.hub.remove_stream(self.id);
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

impl WatchStream {
    /// Creates a stream without watches. `max_response_bytes` is `--max-request-bytes` plus
    /// 512 KiB, which is etcd's allowance for the overhead of gRPC.
    pub fn new(hub: Arc<WatchHub>, max_response_bytes: usize, planted: ActiveBug) -> Self {
        let wake = Arc::new(Notify::new());
        let id = hub.add_stream(Arc::clone(&wake));
        Self {
            hub,
            id,
            wake,
            watches: BTreeMap::new(),
            compacted: BTreeSet::new(),
            next_watch: 0,
            queue: VecDeque::new(),
            unfinished: None,
            horizon: 0,
            progress_requested: false,
            notify_due: false,
            max_response_bytes,
            bytes_per_read: BYTES_PER_READ,
            user: None,
            checked_with: None,
            planted,
        }
    }

    /// Notification that [`poll`](Self::poll) has something to return. It is stored if no task is
    /// waiting, so none is lost.
    pub fn wake(&self) -> Arc<Notify> {
        Arc::clone(&self.wake)
    }

    /// Handles a request and returns the immediate responses. The caller must poll afterwards.
    pub fn request(&mut self, request: WatchRequest, store: &Store) -> Vec<WatchResponse> {
        // A repeated progress request must not postpone the answer to the first one.
        let is_progress = matches!(request.request_union, Some(RequestUnion::ProgressRequest(_)));
        if !(is_progress && self.progress_requested) {
            self.horizon = store.revision().0;
        }
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => vec![self.create(create, store)],
            Some(RequestUnion::CancelRequest(cancel)) => {
                let watch_id = cancel.watch_id;
                if self.remove(watch_id).is_none() && !self.compacted.remove(&watch_id) {
                    return Vec::new();
                }
                vec![WatchResponse {
                    header: header(store.revision().0),
                    watch_id,
                    canceled: true,
                    ..WatchResponse::default()
                }]
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.progress_requested = true;
                Vec::new()
            }
            None => Vec::new(),
        }
    }

    /// Returns the response to a create request that is refused for this reason.
    pub fn refusal(reason: &str, store: &Store) -> WatchResponse {
        WatchResponse {
            header: header(store.revision().0),
            watch_id: NO_WATCH,
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..WatchResponse::default()
        }
    }

    /// Sets the user whose rights [`cancel_forbidden`](Self::cancel_forbidden) checks.
    pub fn set_user(&mut self, user: StreamUser) {
        self.user = Some(user);
    }

    /// Cancels the watches that the user may no longer have, and returns their last responses.
    /// Returns an error if no watch is left; the stream must then end.
    ///
    /// Must be called before each poll, under the same lock of the store.
    pub fn cancel_forbidden(&mut self, store: &Store) -> Result<Vec<WatchResponse>, AuthError> {
        let version = Some(store.auth().version());
        if self.checked_with == version || !store.auth().is_enabled() || self.watches.is_empty() {
            return Ok(Vec::new());
        }
        let forbidden: Vec<i64> = {
            let may_read = store.stream_access(self.user.as_ref())?.readable()?;
            let forbidden = self.watches.iter().filter(|(_, watch)| !may_read(&watch.filter.range));
            forbidden.map(|(watch_id, _)| *watch_id).collect()
        };
        if forbidden.len() == self.watches.len() {
            return Err(AuthError::Denied);
        }
        self.checked_with = version;
        let cancel = |watch_id| {
            self.remove(watch_id);
            WatchResponse {
                header: header(store.revision().0),
                watch_id,
                canceled: true,
                cancel_reason: AuthError::Denied.client_error().1.to_owned(),
                ..WatchResponse::default()
            }
        };
        Ok(forbidden.into_iter().map(cancel).collect())
    }

    /// Sends an empty response, with the next poll, to each watch that requested progress
    /// notifications and has received nothing since the last call. Called once per notification
    /// interval.
    pub fn notify_progress(&mut self) {
        self.notify_due = true;
    }

    /// Makes the next polls return few events at a time, or the usual amount again. A client that
    /// stops reading keeps the responses of one poll in memory.
    pub fn set_short_reads(&mut self, are_short: bool) {
        self.bytes_per_read = if are_short { BYTES_PER_SHORT_READ } else { BYTES_PER_READ };
    }

    /// The size so far of a large response that needs more polls, if there is one.
    pub fn unfinished_bytes(&self) -> Option<usize> {
        self.unfinished.as_ref().map(|(_, page)| page.bytes)
    }

    /// Frees the previous versions in the unfinished response. Later polls read them again.
    pub fn restart_unfinished(&mut self) {
        if let Some((_, page)) = &mut self.unfinished {
            page.forget_previous();
        }
    }

    /// Number of watches.
    pub fn watch_count(&self) -> usize {
        self.watches.len()
    }

    fn create(&mut self, create: WatchCreateRequest, store: &Store) -> WatchResponse {
        let revision = store.revision().0;
        let refused = |reason: &str| Self::refusal(reason, store);
        // As in etcd, an empty key means the smallest possible key.
        let key = if create.key.is_empty() { Bytes::from_static(b"\0") } else { create.key };
        let range = KeyRange::new(&key, &create.range_end);
        if range.is_empty() {
            return refused("mvcc: watcher range is empty");
        }
        if create.start_revision < 0 {
            return refused(KvError::Compacted.client_error().1);
        }
        let watch_id = match create.watch_id {
            0 => self.free_id(),
            taken if self.is_taken(taken) => {
                return refused("mvcc: duplicate watch ID provided on the WatchStream");
            }
            wanted => wanted,
        };
        let wants = |kind: FilterType| !create.filters.contains(&i32::from(kind));
        let next = if create.start_revision == 0 { revision + 1 } else { create.start_revision };
        let behind = next <= revision;
        // From here on every new revision marks this watch. None can be missed, because the caller
        // has locked the store, so the next revision cannot be applied yet.
        self.hub.add_watch(self.id, watch_id, &range);
        let filter = EventFilter {
            range,
            puts: wants(FilterType::Noput),
            deletes: wants(FilterType::Nodelete),
            prev_kv: create.prev_kv,
        };
        let watch = Watch {
            filter,
            start: create.start_revision,
            next,
            compacted_at_creation: store.compact_revision().0,
            queued: behind,
            behind: false,
            fragment: create.fragment,
            progress_notify: create.progress_notify,
            quiet: true,
        };
        self.watches.insert(watch_id, watch);
        if behind {
            self.queue.push_back(watch_id);
        }
        WatchResponse { header: header(revision), watch_id, created: true, ..Default::default() }
    }

    fn is_taken(&self, watch_id: i64) -> bool {
        self.watches.contains_key(&watch_id) || self.compacted.contains(&watch_id)
    }

    fn free_id(&mut self) -> i64 {
        while self.is_taken(self.next_watch) {
            self.next_watch += 1;
        }
        let free = self.next_watch;
        self.next_watch += 1;
        free
    }

    fn remove(&mut self, watch_id: i64) -> Option<Watch> {
        let watch = self.watches.remove(&watch_id)?;
        self.hub.remove_watch(self.id, watch_id, &watch.filter.range);
        self.unfinished.take_if(|(of, _)| *of == watch_id);
        if watch.queued {
            self.queue.retain(|queued| *queued != watch_id);
        }
        Some(watch)
    }

    /// Reads the events of the stream's watches, up to a limit.
    pub fn poll(&mut self, store: &Store) -> Result<Polled, RowsError> {
        let marks = self.hub.take_marks(self.id);
        // A progress response waits until the hub has reached the horizon. Under steady writes that
        // would never happen if the horizon went on following the store.
        let is_progress_due = self.progress_requested || self.notify_due;
        self.horizon = match is_progress_due {
            true => self.horizon.max(marks.published),
            false => store.revision().0,
        };
        for (watch_id, first) in marks.watches {
            let Some(watch) = self.watches.get_mut(&watch_id) else { continue };
            if !watch.queued {
                // A watch that had caught up has no events before its first mark.
                watch.next = watch.next.max(first);
                watch.queued = true;
                self.queue.push_back(watch_id);
            }
        }
        let mut responses = Vec::new();
        let mut bytes = 0;
        if let Some((watch_id, mut page)) = self.unfinished.take() {
            store.add_previous(&mut page)?;
            bytes = page.bytes;
            self.respond(watch_id, page, &mut responses);
        }
        for _ in 0..READS_PER_POLL {
            if bytes >= 2 * self.bytes_per_read || self.unfinished.is_some() {
                break;
            }
            let Some(watch_id) = self.queue.pop_front() else { break };
            bytes += self.read_events(watch_id, store, &mut responses)?;
        }
        let more = !self.queue.is_empty() || self.unfinished.is_some();
        if is_progress_due && !more {
            if marks.published >= self.horizon || planted::sends_progress_early(self.planted) {
                self.send_progress(marks.published, &mut responses);
            } else {
                self.hub.wake_after(self.id, marks.published);
            }
        }
        Ok(Polled { responses, more })
    }

    /// Reads events for one watch and adds them to `responses`. Returns the size of the examined
    /// events, in bytes.
    fn read_events(
        &mut self,
        watch_id: i64,
        store: &Store,
        responses: &mut Vec<WatchResponse>,
    ) -> Result<usize, RowsError> {
        let Some(watch) = self.watches.get_mut(&watch_id) else { return Ok(0) };
        watch.queued = false;
        let until = Revision(self.horizon);
        let limits =
            EventLimits { until, revisions: REVISIONS_PER_READ, bytes: self.bytes_per_read };
        let is_refused = watch.next < watch.compacted_at_creation
            || planted::cancels_watch(self.planted, watch.next, store);
        let read = match is_refused {
            true => Err(KvError::Compacted.into()),
            false => store.events_since(&watch.filter, Revision(watch.next), limits),
        };
        let read = match read {
            Ok(read) => read,
            Err(ReadError::Rows(failed)) => return Err(failed),
            Err(ReadError::Refused(_)) if planted::skips_compacted(self, watch_id, store) => {
                return Ok(0);
            }
            Err(ReadError::Refused(_)) => {
                // The only possible refusal: the next revision of the watch is compacted.
                self.remove(watch_id);
                self.compacted.insert(watch_id);
                responses.push(WatchResponse {
                    header: header(0),
                    watch_id,
                    canceled: true,
                    compact_revision: store.compact_revision().0,
                    ..WatchResponse::default()
                });
                return Ok(0);
            }
        };
        watch.next = read.next.0;
        let behind = read.next <= until;
        if std::mem::replace(&mut watch.behind, behind) != behind {
            self.hub.set_behind(self.id, watch_id, behind);
        }
        if behind {
            watch.queued = true;
            self.queue.push_back(watch_id);
        }
        let bytes = read.bytes;
        self.respond(watch_id, read, responses);
        Ok(bytes)
    }

    /// Adds the events of a watch to `responses`, or keeps them if they are not finished.
    fn respond(&mut self, watch_id: i64, page: EventPage, responses: &mut Vec<WatchResponse>) {
        if page.unfinished.is_some() {
            self.unfinished = Some((watch_id, page));
            return;
        }
        let watch = self.watches.get_mut(&watch_id);
        let Some(watch) = watch.filter(|_| !page.events.is_empty()) else { return };
        watch.quiet = false;
        let header = header(self.horizon);
        let response =
            WatchResponse { header, watch_id, events: page.events, ..WatchResponse::default() };
        if watch.fragment && response.encoded_len() > self.max_response_bytes {
            split(response, self.max_response_bytes, responses);
        } else {
            responses.push(response);
        }
    }

    /// Answers progress requests, and sends progress notifications if they are due. Must be called
    /// only when every watch has received all events up to `published`, and no later one.
    fn send_progress(&mut self, published: i64, responses: &mut Vec<WatchResponse>) {
        let progress = |watch_id: i64| WatchResponse {
            header: header(published),
            watch_id,
            ..WatchResponse::default()
        };
        // A client resumes its watches after the revision of a progress response. So a watch that
        // starts at a future revision must not get one. As in etcd, the request is then dropped.
        let has_started = |watch: &Watch| watch.start <= published;
        if std::mem::take(&mut self.progress_requested)
            && !self.watches.is_empty()
            && self.watches.values().all(has_started)
        {
            responses.push(progress(NO_WATCH));
        }
        if std::mem::take(&mut self.notify_due) {
            for (watch_id, watch) in &mut self.watches {
                let was_quiet = std::mem::replace(&mut watch.quiet, true);
                if was_quiet && watch.progress_notify && has_started(watch) {
                    responses.push(progress(*watch_id));
                }
            }
        }
    }
}

/// Splits a response into parts of at most `max_bytes`. A part with a single event can be larger.
/// All parts except the last have the `fragment` flag.
fn split(whole: WatchResponse, max_bytes: usize, responses: &mut Vec<WatchResponse>) {
    let empty = WatchResponse { events: Vec::new(), fragment: true, ..whole };
    let overhead = empty.encoded_len();
    let mut piece = empty.clone();
    let mut bytes = overhead;
    for event in whole.events {
        let more = framed_len(&event);
        if bytes + more > max_bytes && !piece.events.is_empty() {
            responses.push(std::mem::replace(&mut piece, empty.clone()));
            bytes = overhead;
        }
        bytes += more;
        piece.events.push(event);
    }
    piece.fragment = false;
    responses.push(piece);
}

/// Size of an event inside a response, in bytes.
fn framed_len(event: &Event) -> usize {
    let length = event.encoded_len();
    // One byte for the field's tag, then the length and the event.
    1 + prost::length_delimiter_len(length) + length
}
