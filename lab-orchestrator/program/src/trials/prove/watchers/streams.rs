//! Many watches on one stream, one stream for each connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use futures_util::{StreamExt as _, stream};
use lab_orchestrator::workload::Connection;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::events::{WatchLog, WatchRange};

/// All keys of this proof begin with [`Shared::prefix`], followed by this text.
pub(super) const KEY_PREFIX: &str = "w/";

/// Number of the group of keys whose values are large.
pub(super) const LARGE_GROUP: u32 = u32::MAX;

/// Returns the prefix of a group's keys, without [`Shared::prefix`].
pub(super) fn group_prefix(group: u32) -> String {
    if group == LARGE_GROUP {
        format!("{KEY_PREFIX}large/")
    } else {
        format!("{KEY_PREFIX}g{group:05}/")
    }
}

/// Returns the group of a key, given without [`Shared::prefix`].
pub(super) fn group_of(key: &[u8]) -> Option<u32> {
    let name = std::str::from_utf8(key).ok()?.strip_prefix(KEY_PREFIX)?.split('/').next()?;
    if name == "large" { Some(LARGE_GROUP) } else { name.strip_prefix('g')?.parse().ok() }
}

/// State that all watches share.
pub(super) struct Shared {
    /// Prefix of all keys of the proof.
    pub(super) prefix: String,
    pub(super) began: Instant,
    /// Time at which each write was sent, in microseconds since the beginning of the run. The index
    /// is the number of the write.
    pub(super) sent: Vec<AtomicU64>,
    /// Number of watches that were created.
    pub(super) created: AtomicU64,
    /// Number of watches that have received the last event of their range, or have ended.
    pub(super) done: AtomicU64,
    /// Cancelled to end all watches.
    pub(super) end: CancellationToken,
}

/// Returns the value of a write: its number, then padding.
pub(super) fn value(number: u64, bytes: usize) -> Bytes {
    let mut value = number.to_be_bytes().to_vec();
    value.resize(bytes.max(8), b'.');
    value.into()
}

/// Returns the number of the write that had this value.
fn number_of(value: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(value.get(..8)?.try_into().ok()?))
}

/// Events of one stream.
pub(super) struct StreamLog {
    pub(super) watch_logs: Vec<WatchLog>,
    /// Revision and group of each event, if requested.
    pub(super) groups: Vec<(i64, u32)>,
    /// For each event, the number of its write and its delay in microseconds.
    pub(super) delays: Vec<(u64, u64)>,
    /// Number of watches that have received the last event of their range, or have ended.
    done: usize,
}

/// Runs these watches on one stream until `shared.end` is cancelled or the stream breaks.
///
/// `is_last_event` decides by the key whether an event is the last one of a range.
pub(super) async fn run_watches(
    shared: Arc<Shared>,
    connection: Connection,
    watch_logs: Vec<WatchLog>,
    remember_groups: bool,
    is_last_event: fn(WatchRange, &[u8]) -> bool,
) -> StreamLog {
    let mut stream_log = StreamLog { watch_logs, groups: Vec::new(), delays: Vec::new(), done: 0 };
    let end = shared.end.clone();
    let why = end
        .run_until_cancelled(read_responses(
            &shared,
            &connection,
            &mut stream_log,
            remember_groups,
            is_last_event,
        ))
        .await;
    if let Some(why) = why {
        stream_log
            .watch_logs
            .iter_mut()
            .for_each(|watch_log| watch_log.stream_error = Some(why.clone()));
        // With the stream, the watches that were not done have ended, too.
        let ended = stream_log.watch_logs.len().saturating_sub(stream_log.done);
        shared.done.fetch_add(ended as u64, Ordering::Relaxed);
    }
    stream_log
}

/// Records the responses of the stream, and returns the reason for its end. Every response is
/// recorded before the next one is awaited, so nothing is lost when the future is dropped.
async fn read_responses(
    shared: &Shared,
    connection: &Connection,
    stream_log: &mut StreamLog,
    remember_groups: bool,
    is_last_event: fn(WatchRange, &[u8]) -> bool,
) -> String {
    let create = |watch_log: &WatchLog| {
        let key = match watch_log.range {
            WatchRange::Group(group) => group_prefix(group),
            WatchRange::All => KEY_PREFIX.to_owned(),
        };
        let key = format!("{}{key}", shared.prefix);
        // In ASCII, `0` comes directly after the slash.
        let range_end = format!("{}0", key.trim_end_matches('/'));
        let create = WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision: watch_log.after + 1,
            ..WatchCreateRequest::default()
        };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
    };
    let creates: Vec<_> = stream_log.watch_logs.iter().map(create).collect();
    let requests = stream::iter(creates).chain(stream::pending());
    let mut client = connection.watches();
    let mut responses = match client.watch(requests).await {
        Ok(answer) => answer.into_inner(),
        Err(status) => return status.message().to_owned(),
    };
    // Ids of the watches, ascending. Each id has the same index here as its watch in `watch_logs`,
    // because servers number watches in the order of the requests. (etcd counts from 0 on each
    // stream, kine counts all streams together.)
    let mut ids = Vec::with_capacity(stream_log.watch_logs.len());
    loop {
        let response = match responses.message().await {
            Ok(Some(response)) => response,
            Ok(None) => return "the member ended the stream".into(),
            Err(status) => return status.message().to_owned(),
        };
        let now = u64::try_from(shared.began.elapsed().as_micros()).unwrap_or(u64::MAX);
        if response.created && !response.canceled {
            let index = ids.partition_point(|id| *id < response.watch_id);
            ids.insert(index, response.watch_id);
            shared.created.fetch_add(1, Ordering::Relaxed);
        }
        // No key is written before all watches are open, so the indexes do not change any more.
        let index = ids.binary_search(&response.watch_id).ok();
        let Some(watch_log) = index.and_then(|index| stream_log.watch_logs.get_mut(index)) else {
            return format!("the member answered for the unknown watch {}", response.watch_id);
        };
        if response.canceled {
            if response.compact_revision == 0 {
                return format!("the member cancelled a watch: {}", response.cancel_reason);
            }
            watch_log.compacted = Some(response.compact_revision);
            stream_log.done += 1;
            shared.done.fetch_add(1, Ordering::Relaxed);
        }
        for event in response.events {
            let Some(kv) = event.kv else { continue };
            watch_log.revisions.push(kv.mod_revision);
            let name = kv.key.strip_prefix(shared.prefix.as_bytes()).unwrap_or_default();
            if remember_groups && let Some(group) = group_of(name) {
                stream_log.groups.push((kv.mod_revision, group));
            }
            if let Some(number) = number_of(&kv.value)
                && let Some(sent) = usize::try_from(number).ok().and_then(|at| shared.sent.get(at))
            {
                let sent = sent.load(Ordering::Relaxed);
                stream_log.delays.push((number, now.saturating_sub(sent)));
            }
            if is_last_event(watch_log.range, name) {
                stream_log.done += 1;
                shared.done.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_values_show_their_group_and_number() {
        for group in [0, 7, 12_345, LARGE_GROUP] {
            assert_eq!(group_of(format!("{}k1", group_prefix(group)).as_bytes()), Some(group));
        }
        assert_eq!(group_of(b"elsewhere"), None);
        assert_eq!(number_of(&value(7, 64)), Some(7));
    }
}
