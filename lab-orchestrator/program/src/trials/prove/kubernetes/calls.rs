//! The calls of a Kubernetes API server to its storage. Each is recorded in [`Observations`].

use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::request_op::Request;
use etcd_api::etcdserverpb::response_op::Response;
use etcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, Compare, DeleteRangeRequest, LeaseGrantRequest,
    PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use lab_orchestrator::workload::{CallError, EtcdError};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::super::contact::{Contact, is_unsupported};
use super::observations::{
    Change, CompactedRead, Guard, Lease, Observations, Outcome, ReadAtRevision, Scope, View, Write,
};

/// The key that the compactors write: only the client whose write succeeds may compact.
pub(super) const COMPACT_KEY: &str = "compact_rev_key";

/// Timeout of a write. After this time the outcome is unknown.
const WRITE_TIMEOUT: Duration = Duration::from_secs(4);

/// Time limit for a read, with all retries at other members.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// A revision that no proof reaches.
const FUTURE_REVISION: i64 = 1 << 50;

/// State that all clients of the proof share.
pub(super) struct Shared {
    pub(super) observations: Mutex<Observations>,
    pub(super) began: Instant,
    /// Cancelled to end writers, listers and compactors.
    pub(super) stop: CancellationToken,
    /// Cancelled to end the informers.
    pub(super) end: CancellationToken,
    /// The last list of all keys. Informers end when they have received everything up to it.
    pub(super) goal: tokio::sync::watch::Sender<Option<View>>,
    /// Prefix of all keys of the proof.
    pub(super) prefix: String,
    /// The ids of leases begin after this number; `None` if the members choose the ids.
    pub(super) first_lease: Option<i64>,
    /// Whether the members answer progress requests of watches correctly.
    pub(super) reports_progress: bool,
}

impl Shared {
    /// Waits for this time. If the clients must stop, returns false immediately.
    pub(super) async fn pause(&self, millis: u64) -> bool {
        let pause = tokio::time::sleep(Duration::from_millis(millis));
        self.stop.run_until_cancelled(pause).await.is_some()
    }

    /// Returns the key of an object, such as `pods/default/p1`, or the prefix of several keys.
    pub(super) fn key(&self, object: &str) -> String {
        format!("{}registry/{object}", self.prefix)
    }
}

/// A client that records its calls.
pub(super) struct Caller<'a> {
    pub(super) shared: &'a Shared,
    /// Name of the client.
    pub(super) client: String,
    pub(super) contact: Contact,
}

/// Returns the transaction by which the API server creates, updates and deletes a key: the change
/// if the guard holds, otherwise a read of the key.
fn guarded_txn(key: &Bytes, guard: Guard, change: &Change) -> TxnRequest {
    let (target, operand) = match guard {
        Guard::ModRevision(revision) => (CompareTarget::Mod, TargetUnion::ModRevision(revision)),
        Guard::Version(version) => (CompareTarget::Version, TargetUnion::Version(version)),
    };
    let compare = Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: key.clone(),
        range_end: Bytes::new(),
        target_union: Some(operand),
    };
    let write = match change {
        Change::Put { value, lease } => Request::RequestPut(PutRequest {
            key: key.clone(),
            value: value.clone(),
            lease: *lease,
            ..PutRequest::default()
        }),
        Change::Delete => Request::RequestDeleteRange(DeleteRangeRequest {
            key: key.clone(),
            ..DeleteRangeRequest::default()
        }),
    };
    let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
    let op = |request| vec![RequestOp { request: Some(request) }];
    TxnRequest {
        compare: vec![compare],
        success: op(write),
        failure: op(Request::RequestRange(read)),
    }
}

/// Returns the outcome of a guarded write.
fn outcome(answer: Result<TxnResponse, CallError>) -> Outcome {
    match answer {
        Ok(answer) => {
            let revision = answer.header.unwrap_or_default().revision;
            if answer.succeeded {
                return Outcome::At(revision);
            }
            let read = answer.responses.into_iter().find_map(|op| match op.response? {
                Response::ResponseRange(range) => Some(range),
                Response::ResponsePut(_)
                | Response::ResponseDeleteRange(_)
                | Response::ResponseTxn(_) => None,
            });
            let found = read.unwrap_or_default().kvs.into_iter().next();
            Outcome::Conflict { revision, found }
        }
        // etcd can apply a write that it refuses because of its quota.
        Err(error) if error.is(EtcdError::NoSpace) => Outcome::Unknown(error.to_string()),
        Err(error) if error.is_certain_failure() => Outcome::Refused(error.to_string()),
        Err(error) => Outcome::Unknown(error.to_string()),
    }
}

/// Returns the smallest key that is greater than this one.
fn next_key(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}

impl Caller<'_> {
    /// Makes one guarded write.
    pub(super) async fn write(&mut self, key: Bytes, guard: Guard, change: Change) -> Outcome {
        let newest_before = self.shared.observations.lock().newest_revision;
        let sent = self.shared.began.elapsed();
        self.contact.written.add_key(&key);
        let request = guarded_txn(&key, guard, &change);
        let answer = self
            .contact
            .call_once(WRITE_TIMEOUT, |member| async move { member.kv().txn(request).await });
        let outcome = outcome(answer.await);
        let mut observations = self.shared.observations.lock();
        if let Outcome::At(revision) | Outcome::Conflict { revision, .. } = &outcome {
            observations.add_revision(*revision);
        }
        let (client, result) = (self.client.clone(), outcome.clone());
        observations.writes.push(Write {
            client,
            key,
            guard,
            change,
            sent,
            newest_before,
            outcome,
        });
        result
    }

    /// Reads one key. Returns the revision of its last change, which is 0 if the key does not
    /// exist, or `None` if it could not be read.
    pub(super) async fn get(&mut self, key: Bytes) -> Option<i64> {
        let view = self.list(Scope::one(key), 0, 0).await?;
        Some(view.rows.first().map_or(0, |row| row.mod_revision))
    }

    async fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        let newest_before = self.shared.observations.lock().newest_revision;
        let deadline = Instant::now() + READ_TIMEOUT;
        let read = self.contact.call_with_retries(deadline, |member| {
            let request = request.clone();
            async move { member.kv().range(request).await }
        });
        let answer = read.await?;
        if request.revision != 0 {
            self.shared.observations.lock().reads_at_revisions.push(ReadAtRevision {
                client: self.client.clone(),
                requested: request.revision,
                answered_at: answer.header.unwrap_or_default().revision,
                newest_before,
            });
        }
        Ok(answer)
    }

    /// Lists a range without its values.
    async fn list_keys(&mut self, scope: Scope) {
        let newest_before = self.shared.observations.lock().newest_revision;
        let request = RangeRequest {
            key: scope.key.clone(),
            range_end: scope.end.clone(),
            keys_only: true,
            ..RangeRequest::default()
        };
        let Ok(answer) = self.range(request).await else { return };
        self.shared.observations.lock().views.push(View {
            client: self.client.clone(),
            scope,
            revision: answer.header.unwrap_or_default().revision,
            rows: answer.kvs,
            pages: 1,
            keys_only: true,
            newest_before,
            violation: None,
        });
    }

    /// Reads a revision that does not exist. An answer is recorded, and is a violation.
    async fn read_future(&mut self) {
        let key = Bytes::from_static(COMPACT_KEY.as_bytes());
        let request = RangeRequest { key, revision: FUTURE_REVISION, ..RangeRequest::default() };
        self.range(request).await.ok();
    }

    /// Lists a range in pages of `limit` keys; 0 means one page with all keys. Every page shows the
    /// revision of the first one. Between two pages the client waits for `pause_millis`. Returns
    /// `None` if a page could not be read.
    pub(super) async fn list(
        &mut self,
        scope: Scope,
        limit: i64,
        pause_millis: u64,
    ) -> Option<View> {
        let newest_before = self.shared.observations.lock().newest_revision;
        let mut view = View {
            client: self.client.clone(),
            scope: scope.clone(),
            revision: 0,
            rows: Vec::new(),
            pages: 0,
            keys_only: false,
            newest_before,
            violation: None,
        };
        let mut key = scope.key.clone();
        // Number of keys that the next page must count: those that were not listed yet.
        let mut expected_count = None;
        loop {
            let acknowledged = self.shared.observations.lock().compacted;
            let request = RangeRequest {
                key: key.clone(),
                range_end: scope.end.clone(),
                limit,
                revision: view.revision,
                ..RangeRequest::default()
            };
            let answer = self.range(request).await;
            let compacted_read = |refused, observations: &Observations| CompactedRead {
                client: self.client.clone(),
                revision: view.revision,
                refused,
                requested: observations.compaction_requested,
                acknowledged,
            };
            let page = match answer {
                Ok(page) => page,
                Err(error) => {
                    let mut observations = self.shared.observations.lock();
                    if error.is(EtcdError::Compacted) {
                        let compacted_read = compacted_read(true, &observations);
                        observations.compacted_reads.push(compacted_read);
                    } else if error.is_certain_failure() && !matches!(error, CallError::NotSent(_))
                    {
                        view.violation = Some(format!("refused: {error}"));
                        observations.views.push(view);
                    }
                    return None;
                }
            };
            let header = page.header.unwrap_or_default();
            let revision = header.revision;
            let newest_term = header.raft_term.max(self.shared.observations.lock().term);
            self.shared.observations.lock().term = newest_term;
            if view.pages == 0 {
                view.revision = revision;
            } else {
                let mut observations = self.shared.observations.lock();
                let compacted_read = compacted_read(false, &observations);
                observations.compacted_reads.push(compacted_read);
            }
            view.pages += 1;
            let shown = i64::try_from(page.kvs.len()).unwrap_or(i64::MAX);
            let expected = expected_count.unwrap_or(page.count);
            if page.count != expected || page.more != (shown < page.count) {
                view.violation.get_or_insert(format!(
                    "page {} shows {shown} keys of {} (more: {}), but {expected} were not \
                     listed yet",
                    view.pages, page.count, page.more
                ));
            }
            expected_count = Some(page.count - shown);
            let more = page.more && !page.kvs.is_empty();
            view.rows.extend(page.kvs);
            if !more {
                break;
            }
            key = view.rows.last().map_or(key, |row| next_key(&row.key));
            if pause_millis > 0 && !self.shared.pause(pause_millis).await {
                return None;
            }
        }
        let mut observations = self.shared.observations.lock();
        observations.add_revision(view.revision);
        observations.views.push(view.clone());
        Some(view)
    }

    /// Writes one more key of each resource. An informer without bookmarks recognises by this key
    /// that it has received everything.
    pub(super) async fn write_last_keys(&mut self) {
        for resource in ["pods", "configmaps", "events"] {
            let key = Bytes::from(self.shared.key(&format!("{resource}/default/~end")));
            for attempt in 1..=5 {
                let value = format!("the end of {resource}, attempt {attempt}").into();
                let change = Change::Put { value, lease: 0 };
                match self.write(key.clone(), Guard::ModRevision(0), change).await {
                    Outcome::At(_) | Outcome::Conflict { .. } => break,
                    Outcome::Refused(_) | Outcome::Unknown(_) => {}
                }
            }
        }
    }

    /// Finds the revision up to which other clients have compacted since the revision `from`, by a
    /// binary search. Returns 0 if the revision `from` can be read.
    pub(super) async fn compacted_since(&mut self, from: i64) -> i64 {
        let newest = self.shared.observations.lock().newest_revision;
        let (mut compacted, mut readable) = (from, newest);
        if !self.is_compacted_at(from).await {
            return 0;
        }
        while compacted + 1 < readable {
            let middle = compacted + (readable - compacted) / 2;
            if self.is_compacted_at(middle).await {
                compacted = middle;
            } else {
                readable = middle;
            }
        }
        // The compacted revision itself is the lowest one that can be read.
        readable
    }

    async fn is_compacted_at(&mut self, revision: i64) -> bool {
        let key = Bytes::from(self.shared.key("none"));
        let read = self.range(RangeRequest { key, revision, ..RangeRequest::default() });
        read.await.is_err_and(|error| error.is(EtcdError::Compacted))
    }

    /// Requests a lease, and returns its id; `None` if it was not granted.
    pub(super) async fn grant(&mut self, ttl_seconds: u32) -> Option<i64> {
        let sent = self.shared.began.elapsed();
        let id = self.shared.first_lease.map_or(0, |first| {
            let mut observations = self.shared.observations.lock();
            observations.requested_leases += 1;
            first + observations.requested_leases
        });
        if id != 0 {
            self.contact.written.add_lease(id);
        }
        let request = LeaseGrantRequest { ttl: i64::from(ttl_seconds), id };
        let granted = self.contact.call_once(WRITE_TIMEOUT, |member| async move {
            member.leases().lease_grant(request).await
        });
        let granted = match granted.await {
            Ok(granted) => granted,
            Err(error) => {
                if is_unsupported(&error) {
                    self.shared.observations.lock().no_leases = Some(error.to_string());
                }
                return None;
            }
        };
        let ttl = Duration::from_secs(u64::try_from(granted.ttl).unwrap_or(0));
        let mut observations = self.shared.observations.lock();
        // Only a server without real leases ignores the requested id.
        observations.keys_expire_alone |= id != 0 && granted.id != id;
        observations.leases.insert(granted.id, Lease { sent, ttl });
        drop(observations);
        Some(granted.id)
    }

    /// Compacts up to `revision`, then reads an older revision and a future one, which must be
    /// refused, and lists the keys that are left.
    pub(super) async fn compact(&mut self, revision: i64) {
        let requested_before = {
            let mut observations = self.shared.observations.lock();
            let requested_before = observations.compaction_requested;
            observations.compaction_requested = requested_before.max(revision);
            requested_before
        };
        let request = CompactionRequest { revision, physical: false };
        let answer = self
            .contact
            .call_once(WRITE_TIMEOUT, |member| async move { member.kv().compact(request).await });
        let answer = answer.await;
        if self.record_compaction(revision, requested_before, answer) {
            self.read_compacted(revision - 1).await;
            self.read_future().await;
            self.list_keys(Scope::prefix(&self.shared.key("pods/"))).await;
        }
    }

    /// Records the result of a compaction; returns whether it succeeded. `requested_before` is the
    /// highest revision whose compaction had been requested before.
    fn record_compaction(
        &self,
        revision: i64,
        requested_before: i64,
        answer: Result<CompactionResponse, CallError>,
    ) -> bool {
        let mut observations = self.shared.observations.lock();
        let error = match answer {
            Ok(_) => {
                observations.compacted = observations.compacted.max(revision);
                observations.compactions += 1;
                return true;
            }
            Err(error) => error,
        };
        // A refusal is correct if another compactor requested this revision or a higher one.
        let is_expected = error.is(EtcdError::Compacted)
            && (requested_before >= revision || observations.compaction_requested > revision);
        let sent = !matches!(error, CallError::NotSent(_));
        if error.is_certain_failure() && sent && !is_expected {
            let why = format!("{}: compaction at {revision} was refused: {error}", self.client);
            observations.bad_compactions.push(why);
        }
        false
    }

    /// Reads at a compacted revision, and records whether the read was refused.
    async fn read_compacted(&mut self, revision: i64) {
        if revision < 1 {
            return;
        }
        let acknowledged = self.shared.observations.lock().compacted;
        let key = Bytes::from_static(COMPACT_KEY.as_bytes());
        let answer = self.range(RangeRequest { key, revision, ..RangeRequest::default() }).await;
        let refused = match answer {
            Ok(_) => false,
            Err(error) if error.is(EtcdError::Compacted) => true,
            Err(_) => return,
        };
        let mut observations = self.shared.observations.lock();
        let (client, requested) = (self.client.clone(), observations.compaction_requested);
        observations.compacted_reads.push(CompactedRead {
            client,
            revision,
            refused,
            requested,
            acknowledged,
        });
    }
}
