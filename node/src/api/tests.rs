//! Tests of all services over real connections. A thread that immediately applies every command
//! replaces the replica.

use std::{
    collections::BTreeMap, io::Cursor, net::SocketAddr, path::Path, sync::Arc, thread::JoinHandle,
    time::Duration,
};

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, CompactionRequest, Compare, DefragmentRequest,
    DeleteRangeRequest, HashKvRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, MemberAddRequest,
    MemberListRequest, MemberRemoveRequest, MemberUpdateRequest, MoveLeaderRequest, PutRequest,
    RangeRequest, RequestOp, SnapshotRequest, StatusRequest, TxnRequest, WatchCreateRequest,
    WatchProgressRequest, WatchRequest, WatchResponse, alarm_request::AlarmAction,
    cluster_client::ClusterClient, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient, request_op, watch_client::WatchClient,
    watch_request::RequestUnion,
};
use etcd_api::health::{HealthCheckRequest, health_client::HealthClient};
use node_protocol::{ClusterId, Index, MemberId, Revision, Term};
use raft::eraftpb::Message;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    task::JoinSet,
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Streaming, transport::Channel};

use super::{CallMetrics, ConnectionLimits, Dispatch, serve};
use crate::admin;
use crate::clocks::LabClock;
use node_core::apply::Apply;
use node_core::cluster::{Member, MemberChange, Membership};
use node_core::consensus::pending::Answer;
use node_core::flush::FlushItem;
use node_core::handle::{Handle, LeaseRequest, LeaseResponse, Refusal};
use node_core::inbox::Input;
use node_core::kv::{Command, Executed, Op};
use node_core::links::Links;
use node_core::member::Surroundings;
use node_core::metrics::Metrics;
use node_core::packet::Packet;
use node_core::recover::{self, Beginning, Options};
use node_core::replica::SnapshotSender;
use node_core::settings::MemberSettings;
use node_core::shared::Shared;
use node_core::storage::{DataDirectory, Disk, Identity, MemoryDisk, WalOptions};
use node_service::api::{ApiState, LeaseIds, Limits};

const MEMBER: MemberId = MemberId(0xa1);
const TIMEOUT: Duration = Duration::from_secs(10);

/// A member that serves clients on its own port, but has no replica.
struct TestServer {
    api: Arc<ApiState>,
    clock: Arc<LabClock>,
    address: SocketAddr,
    stop: CancellationToken,
    serving: JoinSet<()>,
    replica: Option<JoinHandle<()>>,
    /// Keeps the flush queue open.
    _apply: Apply,
}

/// Connections of a member that has no peers.
struct NoPeers;

impl Links for NoPeers {
    fn send(&mut self, _: &mut Vec<(MemberId, Packet)>, _: &mut Vec<MemberId>) {}

    fn set_peers(&mut self, _: &BTreeMap<MemberId, Vec<String>>) {}
}

impl SnapshotSender for NoPeers {
    fn send(&mut self, _: Message) {}
}

/// A new cluster of one member, on a disk in memory.
fn member(clock: Arc<LabClock>) -> node_core::member::MemberParts {
    let first = Member {
        id: MEMBER,
        name: "m1".into(),
        peer_urls: vec!["http://127.0.0.1:2380".into()],
        client_urls: vec!["http://127.0.0.1:2379".into()],
        learner: false,
    };
    let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::default());
    let directory = DataDirectory::lock(&*disk, Path::new("/data")).expect("a disk in memory");
    let identity = Identity { cluster_id: ClusterId(0xc1), member_id: MEMBER };
    let beginning = Beginning::New { members: Membership::bootstrap([first]) };
    let options = Options { wal: WalOptions::deterministic(16 * 1024, 1), ..Options::default() };
    recover::create_files(&disk, &directory, identity, &beginning, options).expect("an empty disk");
    let opened = recover::open(&disk, &directory, 0, options).expect("it has just begun");
    let settings =
        MemberSettings { request_timeout: Duration::from_secs(2), ..MemberSettings::default() };
    let metrics = Arc::new(Metrics::new(MEMBER, ClusterId(0xc1)));
    let no_peers =
        |_: &Arc<Shared>| Surroundings { links: Box::new(NoPeers), snapshots: Box::new(NoPeers) };
    node_core::member::MemberParts::assemble(opened, &settings, clock, metrics, no_peers)
        .expect("it starts")
}

impl TestServer {
    async fn start() -> Self {
        let clock = Arc::new(LabClock::default());
        let node_core::member::MemberParts {
            handle, inputs, apply, flush_items, flush_queue, ..
        } = member(clock.clone());
        handle.status().set_raft_state(Term(2), Index(5), false);
        handle.status().set_state_bytes(4096, 1024);
        handle.status().set_leader(Some(MEMBER), Term(2));
        let replica = {
            let handle = handle.clone();
            std::thread::spawn(move || run_replica_stub(&handle, &inputs))
        };
        std::thread::spawn(move || {
            for item in flush_items {
                if let FlushItem::Sync { done } = item {
                    done.send(()).expect("the request waits");
                }
            }
        });
        let stop = CancellationToken::new();
        let metrics = CallMetrics::new(&handle.shared().metrics, false);
        let api = Arc::new(ApiState {
            secrets: crate::auth::secrets(&Default::default()).expect("the default settings"),
            handle,
            flush: flush_queue,
            limits: Limits {
                max_request_bytes: 100_000,
                max_txn_ops: 4,
                min_lease_ttl_seconds: 2,
                quota_bytes: 1 << 30,
                election_timeout: Duration::from_millis(20),
                watch_progress_interval: Duration::from_secs(600),
                token_ttl: Duration::from_secs(300),
            },
            budget: Default::default(),
            started_at_micros: 0,
            token: "token".into(),
            lease_ids: LeaseIds::new(MEMBER, 1, 0),
            stop: stop.clone(),
            alarm_attempts: Default::default(),
            on_unreadable_state: Arc::new(|error| panic!("the store cannot be read: {error}")),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("is bound");
        let dispatch = Dispatch::new(&api, admin::pages(api.clone()), metrics);
        let drain = Duration::from_secs(1);
        let mut serving = JoinSet::new();
        serving.spawn(serve(
            listener,
            dispatch,
            ConnectionLimits::default(),
            api.budget.clone(),
            stop.clone(),
            drain,
        ));
        let replica = Some(replica);
        Self { api, clock, address, stop, serving, replica, _apply: apply }
    }

    async fn channel(&self) -> Channel {
        let endpoint = Channel::from_shared(format!("http://{}", self.address));
        endpoint.expect("well formed").connect().await.expect("listens")
    }

    async fn shut_down(mut self) {
        self.stop.cancel();
        timeout(TIMEOUT, self.serving.join_all()).await.expect("all connections end");
        self.api.shared().inbox.send(Input::Stop).expect("the stub listens");
        self.replica
            .take()
            .expect("it is shut down once")
            .join()
            .expect("the stub ends without a panic");
    }

    /// Sends one HTTP/1.1 request. Returns head and body of the response.
    async fn page(&self, request: &str) -> (String, String) {
        let mut stream = TcpStream::connect(self.address).await.expect("listens");
        let request = format!("{request} HTTP/1.1\r\nhost: any\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("is read");
        let mut answer = String::new();
        timeout(TIMEOUT, stream.read_to_string(&mut answer))
            .await
            .expect("an answer in time")
            .expect("text");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
        (head.to_owned(), body.to_owned())
    }
}

/// Answers requests like a replica, but immediately and without peers, until it receives `Stop`.
fn run_replica_stub(handle: &Handle, inputs: &flume::Receiver<Input>) {
    while let Ok(input) = inputs.recv() {
        let has_leader = handle.status().leader().is_some();
        match input {
            Input::Propose { seq } if has_leader => {
                let bytes = handle.shared().pending.command(seq).expect("a service waits");
                let command = Command::decode(&bytes).expect("services encode commands correctly");
                let id = command.id;
                handle.shared().pending.answer(id, execute(handle, &command));
            }
            Input::Read { answer } => {
                let result = if has_leader { Ok(()) } else { Err(Refusal::TimedOut) };
                answer.send(result).ok();
            }
            Input::LeaseRequest { request, answer } => {
                let (LeaseRequest::KeepAlive { lease } | LeaseRequest::TimeToLive { lease }) =
                    request;
                let known = handle.store().lease(lease).map(|lease| lease.ttl_seconds);
                let response = known.map_or(LeaseResponse::Unknown, |seconds| {
                    LeaseResponse::Known { ttl_seconds: seconds, granted_seconds: seconds }
                });
                answer.send(if has_leader { Ok(response) } else { Err(Refusal::NoLeader) }).ok();
            }
            Input::Stop => return,
            other => drop(other),
        }
    }
}

fn execute(handle: &Handle, command: &Command) -> Answer {
    if let Op::ChangeMembers(change) = &command.op {
        let change = MemberChange::decode(change).expect("services encode commands correctly");
        let mut membership = handle.shared().membership.write();
        return Answer::Members(membership.check(&change).map(|()| {
            membership.apply(&change);
            membership.members().cloned().collect()
        }));
    }
    let executed = handle.shared().store.write().execute(command).expect("rows are in memory");
    let Executed::Applied(applied) = executed else { panic!("sent once") };
    if let Some(revision_events) = &applied.revision_events {
        handle.shared().hub.publish(revision_events);
    }
    Answer::Kv(applied.result)
}

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: Bytes::from(key.to_owned()),
        value: Bytes::from(value.to_owned()),
        ..PutRequest::default()
    }
}

fn get(key: &str) -> RangeRequest {
    RangeRequest { key: Bytes::from(key.to_owned()), ..RangeRequest::default() }
}

fn refused<T: std::fmt::Debug>(answer: Result<T, tonic::Status>) -> (Code, String) {
    let status = answer.expect_err("is refused");
    (status.code(), status.message().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_to_reads_and_writes_of_keys_have_complete_headers() {
    let server = TestServer::start().await;
    let mut kv = KvClient::new(server.channel().await);
    let header = kv.put(put("a", "1")).await.expect("is put").into_inner().header;
    let header = header.expect("a header");
    assert_eq!((header.cluster_id, header.member_id), (0xc1, 0xa1));
    assert_eq!((header.revision, header.raft_term), (2, 2));
    let read = kv.range(get("a")).await.expect("is read").into_inner();
    assert_eq!((read.count, &read.kvs[0].value[..]), (1, &b"1"[..]));
    assert_eq!(read.header.expect("a header").member_id, 0xa1);
    let txn = TxnRequest {
        compare: vec![Compare { key: "a".into(), ..Compare::default() }],
        success: Vec::new(),
        failure: vec![
            RequestOp { request: Some(request_op::Request::RequestPut(put("b", "2"))) },
            RequestOp { request: Some(request_op::Request::RequestRange(get("b"))) },
        ],
    };
    let done = kv.txn(txn).await.expect("is done").into_inner();
    assert!(!done.succeeded);
    assert_eq!((done.responses.len(), done.header.expect("a header").revision), (2, 3));
    let deleted = kv
        .delete_range(DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() })
        .await
        .expect("is deleted")
        .into_inner();
    assert_eq!(deleted.deleted, 1);
    kv.compact(CompactionRequest { revision: 4, physical: true }).await.expect("is compacted");
    let old = RangeRequest { revision: 2, ..get("a") };
    assert_eq!(
        refused(kv.range(old).await),
        (Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted".into())
    );
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_are_refused_before_they_are_proposed() {
    let server = TestServer::start().await;
    let mut kv = KvClient::new(server.channel().await);
    let invalid = |text: &str| (Code::InvalidArgument, format!("etcdserver: {text}"));
    assert_eq!(refused(kv.put(put("", "v")).await), invalid("key is not provided"));
    assert_eq!(refused(kv.range(get("")).await), invalid("key is not provided"));
    let unsorted = RangeRequest { sort_target: 9, ..get("k") };
    assert_eq!(refused(kv.range(unsorted).await), invalid("invalid sort option"));
    let large = put("k", &"v".repeat(150_000));
    assert_eq!(refused(kv.put(large).await), invalid("request is too large"));
    let op = RequestOp { request: Some(request_op::Request::RequestPut(put("a", ""))) };
    let txn = |count| TxnRequest { success: vec![op.clone(); count], ..TxnRequest::default() };
    assert_eq!(refused(kv.txn(txn(5)).await), invalid("too many operations in txn request"));
    assert_eq!(refused(kv.txn(txn(2)).await), invalid("duplicate key given in txn request"));
    assert_eq!(server.api.handle.store().revision(), Revision(1));
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_member_refuses_requests_that_need_space() {
    let server = TestServer::start().await;
    let mut kv = KvClient::new(server.channel().await);
    kv.put(put("a", "1")).await.expect("there is room");
    server.api.handle.status().set_state_bytes(u64::MAX, 0);
    let full = (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded".to_owned());
    assert_eq!(refused(kv.put(put("a", "2")).await), full);
    let mut lease = LeaseClient::new(server.channel().await);
    let grant = LeaseGrantRequest { ttl: 60, id: 0 };
    assert_eq!(refused(lease.lease_grant(grant).await), full);
    let delete = DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() };
    let deleted = kv.delete_range(delete).await.expect("room is made").into_inner().deleted;
    assert_eq!(deleted, 1);

    // The alarm stays active after space is freed, and all services report it.
    let active = AlarmMember { member_id: MEMBER.0, alarm: AlarmType::Nospace.into() };
    let mut maintenance = MaintenanceClient::new(server.channel().await);
    let list = maintenance.alarm(AlarmRequest::default()).await.expect("answers");
    assert_eq!(list.into_inner().alarms, [active]);
    let status = maintenance.status(StatusRequest {}).await.expect("answers").into_inner();
    assert_eq!(status.errors, ["memberID:161 alarm:NOSPACE "]);
    for (request, code, text) in [
        ("GET /health", 503, "{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n"),
        ("GET /health?exclude=NOSPACE", 200, r#"{"health":"true","reason":""}"#),
        ("GET /readyz", 200, "ok\n"),
    ] {
        let (head, body) = server.page(request).await;
        assert!(head.starts_with(&format!("HTTP/1.1 {code}")), "{request}: {head}");
        assert_eq!(body, text, "{request}");
    }
    maintenance.defragment(DefragmentRequest {}).await.expect("is done");
    assert!(server.api.handle.status().state_bytes() < 1 << 30, "it was measured again");
    assert_eq!(refused(kv.put(put("a", "2")).await), full);
    let disarm = AlarmRequest {
        action: AlarmAction::Deactivate.into(),
        member_id: MEMBER.0,
        alarm: AlarmType::Nospace.into(),
    };
    let ended = maintenance.alarm(disarm).await.expect("is ended").into_inner();
    assert_eq!(ended.alarms, [active]);
    kv.put(put("a", "2")).await.expect("there is room");
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_leader_only_serializable_reads_are_answered() {
    let server = TestServer::start().await;
    let mut kv = KvClient::new(server.channel().await);
    kv.put(put("other", "value")).await.expect("is put");
    server.api.handle.status().set_leader(None, Term(2));
    let unavailable = |text: &str| (Code::Unavailable, format!("etcdserver: {text}"));
    assert_eq!(refused(kv.range(get("a")).await), unavailable("request timed out"));
    let serializable = RangeRequest { serializable: true, ..get("a") };
    assert_eq!(kv.range(serializable).await.expect("is answered").into_inner().count, 0);
    assert_eq!(
        refused(kv.put(put("a", "1")).await),
        (Code::DeadlineExceeded, "context deadline exceeded".into())
    );
    let mut request = Request::new(put("a", "1"));
    request.metadata_mut().insert("hasleader", "true".parse().expect("metadata"));
    assert_eq!(refused(kv.put(request).await), unavailable("no leader"));
    let mut maintenance = MaintenanceClient::new(server.channel().await);
    let status = maintenance.status(StatusRequest {}).await.expect("is answered").into_inner();
    assert_eq!((status.leader, status.errors), (0, vec!["etcdserver: no leader".to_owned()]));
    let (head, body) = server.page("GET /health").await;
    assert!(head.starts_with("HTTP/1.1 503"), "{head}");
    assert_eq!(body, "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n");
    let (head, _) = server.page("GET /health?serializable=true").await;
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_answers_only_serializable_reads_and_its_status() {
    let server = TestServer::start().await;
    server.api.handle.status().set_raft_state(Term(2), Index(5), true);
    let mut kv = KvClient::new(server.channel().await);
    let not_supported = (Code::Unavailable, "etcdserver: rpc not supported for learner".to_owned());
    assert_eq!(refused(kv.put(put("a", "1")).await), not_supported);
    assert_eq!(refused(kv.range(get("a")).await), not_supported);
    kv.range(RangeRequest { serializable: true, ..get("a") }).await.expect("is answered");
    let mut maintenance = MaintenanceClient::new(server.channel().await);
    let status = maintenance.status(StatusRequest {}).await.expect("is answered").into_inner();
    assert!(status.is_learner);
    server.shut_down().await;
}

async fn next(stream: &mut Streaming<WatchResponse>) -> WatchResponse {
    timeout(TIMEOUT, stream.message())
        .await
        .expect("a response in time")
        .expect("no error")
        .expect("the stream is still open")
}

fn create(start_revision: i64) -> WatchRequest {
    WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
            key: "a".into(),
            range_end: "b".into(),
            start_revision,
            ..WatchCreateRequest::default()
        })),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_gets_the_history_then_new_events_then_the_end() {
    let server = TestServer::start().await;
    let mut kv = KvClient::new(server.channel().await);
    kv.put(put("a1", "old")).await.expect("is put");
    let (requests, outgoing) = mpsc::channel(4);
    requests.send(create(2)).await.expect("is open");
    let mut watch = WatchClient::new(server.channel().await);
    let answer = watch.watch(ReceiverStream::new(outgoing)).await.expect("is opened");
    let mut stream = answer.into_inner();
    let created = next(&mut stream).await;
    assert!(created.created && created.events.is_empty());
    assert_eq!(created.header.expect("a header").member_id, 0xa1);
    let history = next(&mut stream).await;
    assert_eq!(history.events[0].kv.as_ref().expect("a key").mod_revision, 2);
    kv.put(put("z", "elsewhere")).await.expect("is put");
    kv.put(put("a2", "new")).await.expect("is put");
    let change = next(&mut stream).await;
    assert_eq!(change.events[0].kv.as_ref().expect("a key").key, "a2");
    assert_eq!(change.header.expect("a header").revision, 4);
    let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
    requests.send(WatchRequest { request_union: Some(progress) }).await.expect("is open");
    let progress = next(&mut stream).await;
    assert_eq!((progress.watch_id, progress.header.expect("a header").revision), (-1, 4));
    server.stop.cancel();
    let ended = timeout(TIMEOUT, stream.message()).await.expect("ends in time");
    assert_eq!(refused(ended), (Code::Unavailable, "etcdserver: server stopped".into()));
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_that_requires_a_leader_ends_when_there_is_none() {
    let server = TestServer::start().await;
    let mut stream = watch_with_leader(&server).await.expect("is opened");
    assert!(next(&mut stream).await.created);
    server.api.handle.status().set_leader(None, Term(2));
    let ended = timeout(TIMEOUT, stream.message()).await.expect("ends in time");
    assert_eq!(refused(ended), (Code::Unavailable, "etcdserver: no leader".into()));
    server.shut_down().await;
}

/// Opens a watch that requires a leader.
async fn watch_with_leader(server: &TestServer) -> Result<Streaming<WatchResponse>, tonic::Status> {
    let mut request = Request::new(tokio_stream::iter([create(0)]));
    request.metadata_mut().insert("hasleader", "true".parse().expect("metadata"));
    Ok(WatchClient::new(server.channel().await).watch(request).await?.into_inner())
}

/// Regression: the error was `no leader`, after which Go's client gives its watches up. etcd is not
/// reachable at that time, so its clients try again.
#[tokio::test(flavor = "multi_thread")]
async fn streams_that_require_a_leader_get_another_error_during_a_start() {
    let server = TestServer::start().await;
    let status = server.api.handle.status();
    status.set_leader(None, Term(2));
    let starting = "raft-node: the member has not reached a quorum since its start";
    let mut stream = watch_with_leader(&server).await.expect("is opened");
    assert_eq!(refused(stream.message().await), (Code::Unavailable, starting.into()));
    let mut request = Request::new(tokio_stream::pending::<LeaseKeepAliveRequest>());
    request.metadata_mut().insert("hasleader", "true".parse().expect("metadata"));
    let renewals = LeaseClient::new(server.channel().await).lease_keep_alive(request).await;
    let mut renewals = renewals.expect("is opened").into_inner();
    assert_eq!(refused(renewals.message().await), (Code::Unavailable, starting.into()));

    status.set_leader(Some(MEMBER), Term(2));
    assert!(next(&mut watch_with_leader(&server).await.expect("is opened")).await.created);
    status.set_leader(None, Term(2));
    let no_leader = (Code::Unavailable, "etcdserver: no leader".into());
    assert_eq!(refused(watch_with_leader(&server).await), no_leader);
    server.shut_down().await;
}

/// Regression: watches whose clients did not read filled the memory of all large responses, and
/// every large list failed with `too many requests`.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_watches_hold_back_neither_lists_nor_other_watches() {
    const KEYS: usize = 30;
    let server = TestServer::start().await;
    let budget = &server.api.budget;
    let mut kv = KvClient::new(server.channel().await);
    for number in 0..KEYS {
        kv.put(put(&format!("a{number}"), &"v".repeat(90_000))).await.expect("is put");
    }
    let endpoint = Channel::from_shared(format!("http://{}", server.address)).expect("a URL");
    let narrow = endpoint.initial_stream_window_size(65_535).connect().await.expect("listens");
    let stalled = WatchClient::new(narrow).watch(tokio_stream::iter([create(1)])).await;
    let is_counted = async {
        while budget.watches.reserved_bytes() == 0 {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, is_counted).await.expect("the stalled stream has a reservation");
    assert_eq!(budget.calls.reserved_bytes(), 0);

    // These stand for many more stalled streams.
    let _others = [budget.watches.reserve(200 << 20), budget.watches.reserve(200 << 20)];
    let list = kv.range(RangeRequest { range_end: "b".into(), ..get("a") }).await;
    assert_eq!(list.expect("is answered").into_inner().kvs.len(), KEYS);
    let mut watch = WatchClient::new(server.channel().await);
    let stream = watch.watch(tokio_stream::iter([create(1)])).await;
    let mut stream = stream.expect("is opened").into_inner();
    assert!(next(&mut stream).await.created);
    for _ in 0..KEYS {
        assert_eq!(next(&mut stream).await.events.len(), 1, "responses are small now");
    }
    drop(stalled);
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_are_granted_renewed_and_revoked() {
    let server = TestServer::start().await;
    let mut leases = LeaseClient::new(server.channel().await);
    let granted = leases
        .lease_grant(LeaseGrantRequest { ttl: 0, id: 0 })
        .await
        .expect("is granted")
        .into_inner();
    assert_eq!(granted.ttl, 2);
    assert!(granted.id > 0);
    let id = granted.id;
    assert_eq!(
        refused(leases.lease_grant(LeaseGrantRequest { ttl: 5, id }).await),
        (Code::FailedPrecondition, "etcdserver: lease already exists".into())
    );
    assert_eq!(
        refused(leases.lease_grant(LeaseGrantRequest { ttl: i64::MAX, id: 0 }).await),
        (Code::OutOfRange, "etcdserver: too large lease TTL".into())
    );
    let mut kv = KvClient::new(server.channel().await);
    kv.put(PutRequest { lease: id, ..put("k", "v") }).await.expect("is put");
    let request = LeaseTimeToLiveRequest { id, keys: true };
    let response = leases.lease_time_to_live(request).await.expect("answers").into_inner();
    assert_eq!((response.ttl, response.granted_ttl, response.keys), (2, 2, vec![Bytes::from("k")]));
    let (requests, outgoing) = mpsc::channel(4);
    let renewals = leases.lease_keep_alive(ReceiverStream::new(outgoing));
    for wanted in [id, 7] {
        requests.send(LeaseKeepAliveRequest { id: wanted }).await.expect("is open");
    }
    let mut renewals = renewals.await.expect("is opened").into_inner();
    for expected in [(id, 2), (7, 0)] {
        let renewed =
            renewals.message().await.expect("no error").expect("the stream is still open");
        assert_eq!((renewed.id, renewed.ttl), expected);
    }
    drop(requests);
    assert!(renewals.message().await.expect("no error").is_none());
    let all = leases.lease_leases(LeaseLeasesRequest {}).await.expect("answers").into_inner();
    assert_eq!(all.leases.len(), 1);
    leases.lease_revoke(LeaseRevokeRequest { id }).await.expect("is revoked");
    assert_eq!(
        refused(leases.lease_revoke(LeaseRevokeRequest { id }).await),
        (Code::NotFound, "etcdserver: requested lease not found".into())
    );
    let unknown = LeaseTimeToLiveRequest { id, keys: true };
    let response = leases.lease_time_to_live(unknown).await.expect("answers").into_inner();
    assert_eq!((response.ttl, response.granted_ttl), (-1, 0));
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_listed_added_and_removed() {
    let server = TestServer::start().await;
    let mut cluster = ClusterClient::new(server.channel().await);
    let request = MemberListRequest { linearizable: true };
    let list = cluster.member_list(request).await.expect("is listed").into_inner();
    assert_eq!((list.members.len(), list.members[0].name.as_str()), (1, "m1"));
    assert_eq!(list.header.expect("a header").revision, 0);
    let add = |url: &str| MemberAddRequest { peer_urls: vec![url.into()], is_learner: false };
    let added = cluster.member_add(add("http://10.0.0.2:2380")).await.expect("is added");
    let added = added.into_inner();
    let id = added.member.expect("the new one").id;
    assert_eq!(added.members.len(), 2);
    // Within the same second the same URLs would give the same id.
    server.clock.jump_wall(1_000);
    assert_eq!(
        refused(cluster.member_add(add("http://10.0.0.2:2380")).await),
        (Code::FailedPrecondition, "etcdserver: Peer URLs already exists".into())
    );
    assert_eq!(
        refused(cluster.member_add(add("10.0.0.2:2380")).await),
        (Code::InvalidArgument, "etcdserver: given member URLs are invalid".into())
    );
    for peer_urls in [vec![], vec!["".into()], vec!["abc".into()], vec!["http://a:1/b".into()]] {
        assert_eq!(
            refused(cluster.member_update(MemberUpdateRequest { id, peer_urls }).await),
            (Code::InvalidArgument, "etcdserver: given member URLs are invalid".into())
        );
    }
    let left = cluster.member_remove(MemberRemoveRequest { id }).await.expect("is removed");
    assert_eq!(left.into_inner().members.len(), 1);
    assert_eq!(
        refused(cluster.member_remove(MemberRemoveRequest { id }).await),
        (Code::NotFound, "etcdserver: member not found".into())
    );
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_maintenance_service_returns_status_hash_alarms_and_snapshot() {
    let server = TestServer::start().await;
    let mut maintenance = MaintenanceClient::new(server.channel().await);
    let status = maintenance.status(StatusRequest {}).await.expect("answers").into_inner();
    assert_eq!((status.leader, status.raft_index, status.db_size), (0xa1, 5, 4096));
    assert!(status.version.starts_with("3.5."));
    let hash = maintenance.hash_kv(HashKvRequest { revision: 0 }).await.expect("is hashed");
    assert_eq!(hash.into_inner().hash_revision, 1);
    let alarms = maintenance.alarm(AlarmRequest::default()).await.expect("answers");
    assert!(alarms.into_inner().alarms.is_empty());
    // Unknown actions and unknown alarms are accepted, but change nothing. The same is true of the
    // activation of the alarm `NONE` (1, 0).
    for (action, alarm) in [(1, 0), (1, 9), (1, -1), (2, 9), (9, 1), (-1, 1)] {
        let request = AlarmRequest { action, member_id: 5, alarm };
        let alarms = maintenance.alarm(request).await.expect("answers").into_inner().alarms;
        assert!(alarms.is_empty(), "no alarm is active: {action} {alarm}");
    }
    assert_eq!(
        refused(maintenance.move_leader(MoveLeaderRequest { target_id: 9 }).await),
        (Code::FailedPrecondition, "etcdserver: bad leader transferee".into())
    );
    let mut snapshot =
        maintenance.snapshot(SnapshotRequest {}).await.expect("is sent").into_inner();
    let mut remaining = Vec::new();
    let mut image = Vec::new();
    while let Some(piece) = snapshot.message().await.expect("no error") {
        remaining.push(piece.remaining_bytes);
        image.extend_from_slice(&piece.blob);
    }
    assert_eq!(image.len() % 512, 32, "whole pages, then a hash");
    assert_eq!(remaining[remaining.len() - 2..], [0, 0]);
    node_restore::bolt::verify_hash(&mut Cursor::new(image)).expect("the hash is right");
    let mut health = HealthClient::new(server.channel().await);
    let serving = health.check(HealthCheckRequest::default()).await.expect("answers");
    assert_eq!(serving.into_inner().status, 1);
    server.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_share_the_port_with_grpc() {
    let server = TestServer::start().await;
    KvClient::new(server.channel().await).put(put("a", "1")).await.expect("is put");
    for (request, code, text) in [
        ("GET /health", 200, r#"{"health":"true","reason":""}"#),
        ("POST /health", 405, ""),
        ("GET /livez", 200, "ok\n"),
        ("GET /readyz?verbose", 200, "[+]linearizable_read ok\n[+]non_learner ok\nok\n"),
        ("GET /readyz/data_corruption", 200, "ok\n"),
        ("GET /livez/data_corruption", 404, ""),
        ("GET /version", 200, r#""etcdserver":"3.5."#),
        ("GET /metrics", 200, "etcd_server_has_leader 1"),
        ("GET /metrics", 200, r#"grpc_server_handled_total{grpc_code="OK",grpc_method="Put""#),
        ("GET /nothing", 404, ""),
    ] {
        let (head, body) = server.page(request).await;
        assert!(head.starts_with(&format!("HTTP/1.1 {code}")), "{request}: {head}");
        assert!(body.contains(text), "{request}: {body}");
    }
    let mut auth = etcd_api::etcdserverpb::auth_client::AuthClient::new(server.channel().await);
    let request = etcd_api::etcdserverpb::AuthStatusRequest {};
    assert!(!auth.auth_status(request).await.expect("is answered").into_inner().enabled);
    server.shut_down().await;
}
