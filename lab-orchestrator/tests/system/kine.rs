//! A server that answers as kine does, in memory. kine offers etcd's API on top of an SQL database:
//! it knows the requests of a Kubernetes API server and refuses all others.
//!
//! Its answers follow k3s-io/kine, `pkg/server` and `pkg/ttl`: all versions are 0, the id of a
//! lease is its time to live, each key expires separately, and some fields of `prev_kv` are 0.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use etcd_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::kv_server::{Kv, KvServer};
use etcd_api::etcdserverpb::lease_server::{Lease, LeaseServer};
use etcd_api::etcdserverpb::request_op::Request as Op;
use etcd_api::etcdserverpb::response_op::Response as OpResponse;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::watch_server::{Watch, WatchServer};
use etcd_api::etcdserverpb::*;
use etcd_api::mvccpb::{Event, KeyValue, event::EventType};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming, async_trait};

type Answer<T> = Result<Response<T>, Status>;

/// Mistake or limit of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    None,
    /// Every fiftieth change is missing in all watches.
    LosesEvents,
    /// After two hundred changes it refuses to write, because its quota is reached.
    Full,
    /// It ends all watch streams as soon as there is a key with the name `end`. A member that is
    /// restarted also ends them.
    EndsStreams,
}

#[derive(Clone)]
pub(crate) struct Kine {
    store: Arc<Mutex<Store>>,
    /// The newest revision.
    changed: watch::Sender<i64>,
    flaw: Flaw,
}

#[derive(Default)]
struct Store {
    rows: BTreeMap<Bytes, (KeyValue, Instant)>,
    /// All events. The revision of an event is its position in the list, from 1.
    events: Vec<Event>,
    /// Number of watches so far. It is also the id of the newest one.
    watches: i64,
}

impl Store {
    fn revision(&self) -> i64 {
        i64::try_from(self.events.len()).expect("small")
    }

    fn put(&mut self, key: &Bytes, value: Bytes, lease: i64) {
        let revision = self.revision() + 1;
        let before = self.rows.get(key).map(|(row, _)| row.clone());
        let row = KeyValue {
            key: key.clone(),
            value,
            lease,
            create_revision: before.as_ref().map_or(revision, |before| before.create_revision),
            mod_revision: revision,
            version: 0,
        };
        let prev_kv = before.map(|before| KeyValue { lease, ..before });
        self.events.push(Event { r#type: EventType::Put.into(), kv: Some(row.clone()), prev_kv });
        self.rows.insert(key.clone(), (row, Instant::now()));
    }

    fn delete(&mut self, key: &Bytes) -> Option<KeyValue> {
        let (before, _) = self.rows.remove(key)?;
        let mod_revision = self.revision() + 1;
        let kv = KeyValue { key: key.clone(), mod_revision, ..KeyValue::default() };
        let prev_kv = KeyValue { lease: 0, create_revision: 0, ..before.clone() };
        let r#type = EventType::Delete.into();
        self.events.push(Event { r#type, kv: Some(kv), prev_kv: Some(prev_kv) });
        Some(before)
    }

    /// The rows of a range at a revision; 0 for the newest.
    fn list(&self, key: &Bytes, end: &Bytes, revision: i64) -> Vec<KeyValue> {
        let mut rows = BTreeMap::new();
        let last =
            if revision == 0 { self.events.len() } else { usize::try_from(revision).unwrap() };
        for event in &self.events[..last] {
            let kv = event.kv.clone().expect("a row");
            if event.r#type() == EventType::Put {
                rows.insert(kv.key.clone(), kv);
            } else {
                rows.remove(&kv.key);
            }
        }
        rows.into_values().filter(|row| contains(key, end, &row.key)).collect()
    }
}

fn contains(key: &Bytes, end: &Bytes, other: &Bytes) -> bool {
    if end.is_empty() { key == other } else { key <= other && other < end }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

fn unsupported<T>(what: &str) -> Answer<T> {
    Err(Status::unknown(format!("{what} is not supported")))
}

impl Kine {
    pub(crate) fn new(flaw: Flaw) -> Self {
        Self { store: Arc::default(), changed: watch::Sender::new(0), flaw }
    }

    /// All keys that it has.
    pub(crate) fn keys(&self) -> Vec<String> {
        let store = self.store.lock();
        store.rows.keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
    }

    /// Number of changes so far.
    pub(crate) fn revision(&self) -> i64 {
        self.store.lock().revision()
    }

    /// Serves until the future is dropped.
    pub(crate) async fn serve(self, listener: TcpListener) {
        let incoming = stream::unfold(listener, |listener| async {
            let accepted = listener.accept().await.map(|(socket, _)| socket);
            Some((accepted, listener))
        });
        let serving = tonic::transport::Server::builder()
            .add_service(KvServer::new(self.clone()))
            .add_service(WatchServer::new(self.clone()))
            .add_service(LeaseServer::new(self.clone()))
            .serve_with_incoming(incoming);
        tokio::select! {
            served = serving => served.expect("serves"),
            () = self.expire() => unreachable!("it does not end"),
        }
    }

    /// Deletes keys whose lease has expired.
    async fn expire(&self) {
        loop {
            tokio::time::sleep(Duration::from_millis(50)).await;
            self.change(|store| {
                let is_over = |(row, since): &(KeyValue, Instant)| {
                    row.lease > 0 && since.elapsed().as_secs() >= row.lease.unsigned_abs()
                };
                let over = store.rows.values().filter(|row| is_over(row));
                let over: Vec<_> = over.map(|(row, _)| row.key.clone()).collect();
                over.iter().for_each(|key| drop(store.delete(key)));
            });
        }
    }

    fn ends_streams(&self) -> bool {
        self.flaw == Flaw::EndsStreams
            && self.store.lock().rows.keys().any(|key| key.ends_with(b"/end"))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let mut store = self.store.lock();
        let changed = change(&mut store);
        self.changed.send_replace(store.revision());
        changed
    }

    /// Returns the events that a watch has not received yet.
    fn events(&self, open: &mut OpenWatch) -> Vec<Event> {
        let store = self.store.lock();
        let first = usize::try_from(open.next - 1).expect("from 1 on");
        let events = store.events.iter().skip(first).filter(|event| {
            let kv = event.kv.as_ref().expect("a row");
            let lost = self.flaw == Flaw::LosesEvents && kv.mod_revision % 50 == 0;
            !lost && contains(&open.key, &open.end, &kv.key)
        });
        let events = events.cloned().collect();
        open.next = open.next.max(store.revision() + 1);
        events
    }
}

#[async_trait]
impl Kv for Kine {
    async fn range(&self, request: Request<RangeRequest>) -> Answer<RangeResponse> {
        let request = request.into_inner();
        if request.serializable {
            return Err(Status::unimplemented("serializable is not implemented by kine"));
        }
        let store = self.store.lock();
        let mut kvs = store.list(&request.key, &request.range_end, request.revision);
        let count = i64::try_from(kvs.len()).expect("small");
        let more = request.limit > 0 && count > request.limit;
        if more {
            kvs.truncate(usize::try_from(request.limit).expect("positive"));
        }
        if request.count_only {
            kvs.clear();
        }
        Ok(Response::new(RangeResponse { header: header(store.revision()), kvs, more, count }))
    }

    async fn put(&self, request: Request<PutRequest>) -> Answer<PutResponse> {
        let PutRequest { key, value, lease, .. } = request.into_inner();
        if self.flaw == Flaw::Full && self.revision() >= 200 {
            return Err(Status::resource_exhausted("etcdserver: mvcc: database space exceeded"));
        }
        let revision = self.change(|store| {
            store.put(&key, value, lease);
            store.revision()
        });
        Ok(Response::new(PutResponse { header: header(revision), prev_kv: None }))
    }

    async fn delete_range(&self, _: Request<DeleteRangeRequest>) -> Answer<DeleteRangeResponse> {
        Err(Status::unimplemented("delete is not implemented by kine"))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Answer<TxnResponse> {
        let refused =
            || Status::invalid_argument("etcdserver: unsupported operations in txn request");
        let TxnRequest { compare, mut success, failure } = request.into_inner();
        let [compare] = &compare[..] else { return Err(refused()) };
        let (Some(TargetUnion::ModRevision(guard)), CompareTarget::Mod) =
            (compare.target_union.clone(), compare.target())
        else {
            return Err(refused());
        };
        let [Some(Op::RequestRange(_))] =
            failure.iter().map(|op| &op.request).collect::<Vec<_>>()[..]
        else {
            return Err(refused());
        };
        let op = success.pop().and_then(|op| op.request).filter(|_| success.is_empty());
        let answer = self.change(|store| {
            let found = store.rows.get(&compare.key).map(|(row, _)| row.clone());
            let succeeded = found.as_ref().map_or(0, |row| row.mod_revision) == guard;
            let response = match op {
                _ if !succeeded => {
                    let kvs: Vec<_> = found.into_iter().collect();
                    OpResponse::ResponseRange(RangeResponse { kvs, ..RangeResponse::default() })
                }
                Some(Op::RequestPut(put)) => {
                    store.put(&put.key, put.value, put.lease);
                    OpResponse::ResponsePut(PutResponse::default())
                }
                Some(Op::RequestDeleteRange(delete)) => {
                    let prev_kvs = store.delete(&delete.key).into_iter().collect();
                    OpResponse::ResponseDeleteRange(DeleteRangeResponse {
                        prev_kvs,
                        ..DeleteRangeResponse::default()
                    })
                }
                Some(Op::RequestRange(_) | Op::RequestTxn(_)) | None => return None,
            };
            let responses = vec![ResponseOp { response: Some(response) }];
            Some(TxnResponse { header: header(store.revision()), succeeded, responses })
        });
        answer.map(Response::new).ok_or_else(refused)
    }

    async fn compact(&self, _: Request<CompactionRequest>) -> Answer<CompactionResponse> {
        panic!("a proof must not compact the server of its user");
    }
}

/// An open watch.
struct OpenWatch {
    id: i64,
    key: Bytes,
    end: Bytes,
    next: i64,
}

/// A stream of watches.
struct Watches {
    kine: Kine,
    requests: Streaming<WatchRequest>,
    changed: watch::Receiver<i64>,
    open: Vec<OpenWatch>,
    ready: VecDeque<WatchResponse>,
}

impl Watches {
    async fn next(&mut self) -> Option<WatchResponse> {
        while self.ready.is_empty() {
            if self.kine.ends_streams() {
                return None;
            }
            tokio::select! {
                request = self.requests.message() => self.answer(request.ok()??.request_union?),
                changed = self.changed.changed() => {
                    changed.ok()?;
                    self.send_new_events();
                }
            }
        }
        self.ready.pop_front()
    }

    fn send_new_events(&mut self) {
        if self.kine.ends_streams() {
            return;
        }
        for open in &mut self.open {
            let events = self.kine.events(open);
            if let Some(last) = events.last().and_then(|event| event.kv.as_ref()) {
                let header = header(last.mod_revision);
                let watch_id = open.id;
                self.ready.push_back(WatchResponse {
                    header,
                    watch_id,
                    events,
                    ..Default::default()
                });
            }
        }
    }

    fn answer(&mut self, request: RequestUnion) {
        match request {
            RequestUnion::CreateRequest(create) => {
                let id = self.kine.change(|store| {
                    store.watches += 1;
                    store.watches
                });
                let next = if create.start_revision > 0 {
                    create.start_revision
                } else {
                    self.kine.revision() + 1
                };
                self.open.push(OpenWatch { id, key: create.key, end: create.range_end, next });
                self.ready.push_back(WatchResponse {
                    header: header(0),
                    watch_id: id,
                    created: true,
                    ..Default::default()
                });
                self.send_new_events();
            }
            RequestUnion::ProgressRequest(_) => {
                self.send_new_events();
                let header = header(*self.changed.borrow());
                self.ready.push_back(WatchResponse { header, watch_id: -1, ..Default::default() });
            }
            RequestUnion::CancelRequest(cancel) => {
                self.open.retain(|open| open.id != cancel.watch_id);
            }
        }
    }
}

#[async_trait]
impl Watch for Kine {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Answer<Self::WatchStream> {
        let watches = Watches {
            kine: self.clone(),
            requests: request.into_inner(),
            changed: self.changed.subscribe(),
            open: Vec::new(),
            ready: VecDeque::new(),
        };
        let responses = stream::unfold(watches, |mut watches| async {
            let response = watches.next().await?;
            Some((Ok(response), watches))
        });
        Ok(Response::new(responses.boxed()))
    }
}

#[async_trait]
impl Lease for Kine {
    type LeaseKeepAliveStream = BoxStream<'static, Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_grant(&self, request: Request<LeaseGrantRequest>) -> Answer<LeaseGrantResponse> {
        let ttl = request.into_inner().ttl;
        Ok(Response::new(LeaseGrantResponse { id: ttl, ttl, ..LeaseGrantResponse::default() }))
    }

    async fn lease_revoke(&self, _: Request<LeaseRevokeRequest>) -> Answer<LeaseRevokeResponse> {
        unsupported("lease revoke")
    }

    async fn lease_keep_alive(
        &self,
        _: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Answer<Self::LeaseKeepAliveStream> {
        unsupported("lease keep alive")
    }

    async fn lease_time_to_live(
        &self,
        _: Request<LeaseTimeToLiveRequest>,
    ) -> Answer<LeaseTimeToLiveResponse> {
        unsupported("lease time to live")
    }

    async fn lease_leases(&self, _: Request<LeaseLeasesRequest>) -> Answer<LeaseLeasesResponse> {
        unsupported("lease leases")
    }
}
