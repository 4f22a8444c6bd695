//! Requests and answers of the proof's clients. After the run, [`judge`](super::judge) evaluates
//! them.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use etcd_api::mvccpb::{Event, KeyValue};

/// Condition of a guarded write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guard {
    /// Revision of the last change; 0 if the key must not exist.
    ModRevision(i64),
    /// Version of the key: the number of its puts since it was created. 0 if the key must not
    /// exist.
    Version(i64),
}

/// Change that a guarded write makes if its guard holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Values are unique, so that each change can be recognised.
    Put {
        value: Bytes,
        lease: i64,
    },
    Delete,
}

/// Outcome of a write.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Outcome {
    /// The write happened at this revision.
    At(i64),
    /// The guard did not hold. `found` is the key at this revision, if it exists.
    Conflict { revision: i64, found: Option<KeyValue> },
    /// The write certainly did not happen.
    Refused(String),
    /// The outcome is unknown.
    Unknown(String),
}

/// One guarded write.
#[derive(Clone, Debug)]
pub(super) struct Write {
    /// Name of the client.
    pub(super) client: String,
    pub(super) key: Bytes,
    pub(super) guard: Guard,
    pub(super) change: Change,
    pub(super) sent: Duration,
    /// Newest revision in any answer that a client had received before this request was sent.
    pub(super) newest_before: i64,
    pub(super) outcome: Outcome,
}

/// A range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Scope {
    pub(super) key: Bytes,
    pub(super) end: Bytes,
}

impl Scope {
    /// Returns the range of all keys with this prefix. An empty prefix means every key.
    pub(super) fn prefix(prefix: &str) -> Self {
        let mut end = prefix.as_bytes().to_vec();
        match end.last_mut() {
            Some(last) => *last += 1,
            None => {
                let all = Bytes::from_static(b"\0");
                return Self { key: all.clone(), end: all };
            }
        }
        Self { key: Bytes::copy_from_slice(prefix.as_bytes()), end: end.into() }
    }

    /// One key.
    pub(super) fn one(key: Bytes) -> Self {
        Self { key, end: Bytes::new() }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        match &self.end[..] {
            [] => key == &self.key[..],
            b"\0" => key >= &self.key[..],
            end => key >= &self.key[..] && key < end,
        }
    }
}

/// Result of a list, with all pages.
#[derive(Clone, Debug)]
pub(super) struct View {
    pub(super) client: String,
    pub(super) scope: Scope,
    pub(super) revision: i64,
    pub(super) rows: Vec<KeyValue>,
    pub(super) pages: usize,
    /// Whether the list was requested without values.
    pub(super) keys_only: bool,
    /// Newest revision in any answer that a client had received before this list was requested.
    pub(super) newest_before: i64,
    /// Violation that the pages alone show, such as a wrong number of keys.
    pub(super) violation: Option<String>,
}

impl View {
    /// Revision up to which an informer of `scope` must have received events to have the state of
    /// this list. Without bookmarks it is the revision of the last change in `scope`.
    pub(super) fn goal(&self, scope: &Scope, has_bookmarks: bool) -> i64 {
        if has_bookmarks {
            return self.revision;
        }
        let rows = self.rows.iter().filter(|row| scope.contains(&row.key));
        rows.map(|row| row.mod_revision).max().unwrap_or(0)
    }
}

/// A read at an old revision, which must be refused if the revision is compacted.
#[derive(Clone, Debug)]
pub(super) struct CompactedRead {
    pub(super) client: String,
    pub(super) revision: i64,
    pub(super) refused: bool,
    /// Highest revision whose compaction was requested before the answer.
    pub(super) requested: i64,
    /// Highest revision whose compaction was acknowledged before the request.
    pub(super) acknowledged: i64,
}

/// The answer to a read that named its revision.
#[derive(Clone, Debug)]
pub(super) struct ReadAtRevision {
    pub(super) client: String,
    /// Revision in the request.
    pub(super) requested: i64,
    /// Revision in the header of the answer, which is the current one.
    pub(super) answered_at: i64,
    /// Newest revision in any answer that a client had received before this request was sent.
    pub(super) newest_before: i64,
}

/// A watch that was cancelled because its next revision was compacted.
#[derive(Clone, Debug)]
pub(super) struct CompactedWatch {
    pub(super) client: String,
    /// Whether the watch belonged to an auditor. If so, a part of the history may be missing.
    pub(super) audits: bool,
    /// First revision that the watch had not received.
    pub(super) from: i64,
    /// Compacted revision, as given in the response that cancelled the watch.
    pub(super) compacted: i64,
    /// Highest revision whose compaction had been requested.
    pub(super) requested: i64,
}

/// Reason for which an informer continued at another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReconnectReason {
    /// Its stream ended.
    Ended,
    /// Its stream sent nothing, not even answers to progress requests.
    Silent,
    /// The member did not apply the revision before the watch in time.
    Behind,
}

/// Something that an informer received, or that happened to its stream.
#[derive(Clone, Debug)]
pub(super) enum InformerEvent {
    /// One response with events. `header` is its revision, `at` the time of its arrival, and
    /// `compaction_requested` the highest revision whose compaction had been requested by then.
    Events { header: i64, events: Vec<Event>, at: Duration, compaction_requested: i64 },
    /// A bookmark: all changes up to this revision were sent.
    Bookmark(i64),
    /// A stream ended, and the informer continued at another member, after its last bookmark or its
    /// last change.
    Resumed { by_bookmark: bool, why: ReconnectReason },
}

/// A list of an informer, and all events from the list's revision until it lists again.
#[derive(Clone, Debug)]
pub(super) struct InformerRun {
    pub(super) client: String,
    pub(super) scope: Scope,
    /// Revision of the list.
    pub(super) listed: i64,
    pub(super) rows: Vec<KeyValue>,
    pub(super) informer_events: Vec<InformerEvent>,
    /// Reason for the last end of a stream; empty if none ended.
    pub(super) ended: String,
    /// Whether the informer is an auditor. The events of the auditors are the history.
    pub(super) audits: bool,
    /// Whether the informer watched from this list until the end of the trial.
    pub(super) lasted_until_end: bool,
}

impl InformerRun {
    /// Revision up to which the informer has received all changes.
    pub(super) fn reached(&self) -> i64 {
        let revisions = self.informer_events.iter().map(|event| match event {
            InformerEvent::Events { events, .. } => {
                events.iter().filter_map(|e| e.kv.as_ref()).map(|kv| kv.mod_revision).max()
            }
            InformerEvent::Bookmark(revision) => Some(*revision),
            InformerEvent::Resumed { .. } => None,
        });
        revisions.flatten().max().unwrap_or(0).max(self.listed)
    }
}

/// A lease that was granted.
#[derive(Clone, Debug)]
pub(super) struct Lease {
    /// Time at which the grant was sent.
    pub(super) sent: Duration,
    pub(super) ttl: Duration,
}

/// Other clients of the same cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OtherClients {
    /// Revision up to which they have compacted the history during the proof.
    pub(super) compacted: i64,
}

/// Everything that the clients observed.
#[derive(Clone, Debug, Default)]
pub(super) struct Observations {
    pub(super) writes: Vec<Write>,
    pub(super) views: Vec<View>,
    pub(super) compacted_reads: Vec<CompactedRead>,
    pub(super) reads_at_revisions: Vec<ReadAtRevision>,
    pub(super) informer_runs: Vec<InformerRun>,
    pub(super) leases: BTreeMap<i64, Lease>,
    pub(super) compacted_watches: Vec<CompactedWatch>,
    /// Reasons for which watch streams ended, and how often each occurred.
    pub(super) ends: BTreeMap<String, u64>,
    /// Newest revision in any answer.
    pub(super) newest_revision: i64,
    /// Newest term in any list.
    pub(super) term: u64,
    /// Set on a cluster that other clients use, too. Then the history lacks the revisions in which
    /// only those clients changed keys.
    pub(super) others: Option<OtherClients>,
    /// Reason for which informers do not ask for bookmarks; `None` if they do.
    pub(super) no_bookmarks: Option<String>,
    /// Answer of a server that refuses leases.
    pub(super) no_leases: Option<String>,
    /// Number of leases that were requested with an id.
    pub(super) requested_leases: i64,
    /// Whether the server has no real leases. Each key then expires by itself, when its time to
    /// live has passed since the key was written. Kine is such a server: the id of a lease is its
    /// time to live.
    pub(super) keys_expire_alone: bool,
    /// Highest revision whose compaction was requested.
    pub(super) compaction_requested: i64,
    /// Highest revision whose compaction was acknowledged.
    pub(super) compacted: i64,
    /// Number of acknowledged compactions.
    pub(super) compactions: u64,
    /// Descriptions of compactions that were refused although their revision was not compacted.
    pub(super) bad_compactions: Vec<String>,
    /// The last list of all keys, after all writes.
    pub(super) last: Option<View>,
    /// Keys with leases that still exist when all leases should have ended; `None` if they could
    /// not be read.
    pub(super) left_over: Option<Vec<String>>,
}

impl Observations {
    /// Whether at least this many puts were acknowledged.
    pub(super) fn has_puts(&self, wanted: u64) -> bool {
        let is_put = |write: &&Write| {
            matches!((&write.change, &write.outcome), (Change::Put { .. }, Outcome::At(_)))
        };
        self.writes.iter().filter(is_put).count() as u64 >= wanted
    }

    /// Notes the revision in an answer.
    pub(super) fn add_revision(&mut self, revision: i64) {
        self.newest_revision = self.newest_revision.max(revision);
    }
}
