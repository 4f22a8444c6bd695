//! Sends requests directly with gRPC, including some that etcd's own clients never send. The
//! responses of `raft-node` are compared with those of etcd.

use std::fmt::Debug;
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb::alarm_request::AlarmAction;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::compare::{CompareResult, TargetUnion};
use etcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::request_op::Request as OpRequest;
use etcd_api::etcdserverpb::watch_client::WatchClient;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{
    AlarmRequest, AlarmType, CompactionRequest, Compare, DefragmentRequest, DeleteRangeRequest,
    DowngradeRequest, HashKvRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, MemberAddRequest, MemberListRequest,
    MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest, MoveLeaderRequest, PutRequest,
    RangeRequest, RequestOp, StatusRequest, TxnRequest, WatchCancelRequest, WatchCreateRequest,
    WatchRequest,
};
use regex::Regex;
use testkit::{Cluster, FIRST_MEMBERS, TIMEOUT, eventually};
use tokio_stream::StreamExt as _;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status, Streaming};

use crate::etcd::grpc::{block_on, error_text, finish_member_change};
use crate::etcd::raw_rules;

/// Time without a new message after which a stream is considered complete.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_millis(300);

/// Patterns of values that can differ between two clusters.
static VARYING_VALUES: LazyLock<[(Regex, &str); 3]> = LazyLock::new(|| {
    let regex = |pattern| Regex::new(pattern).expect("the pattern is valid");
    [
        (regex(r"raft_term: \d+"), "raft_term: <term>"),
        // The description of a malformed request depends on the gRPC library.
        (regex(r"Internal: .*(?:unmarshal|decode).*"), "Internal: <not a message>"),
        // etcd has this field only since 3.6.
        (regex(r", hash_revision: -?\d+"), ""),
    ]
});

/// A request and its complete response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CallOutput {
    pub(crate) request_name: &'static str,
    pub(crate) answer: String,
}

pub(crate) struct RawClient {
    pub(crate) channel: Channel,
    /// Whether the tested etcd is version 3.5 or later.
    since_3_5: bool,
    outputs: Vec<CallOutput>,
}

impl RawClient {
    pub(crate) fn record_text(&mut self, request_name: &'static str, answer: &str) {
        let mut answer = answer.to_owned();
        for (pattern, name) in VARYING_VALUES.iter() {
            answer = pattern.replace_all(&answer, *name).into_owned();
        }
        self.outputs.push(CallOutput { request_name, answer });
    }

    pub(crate) fn record<T: Debug>(
        &mut self,
        request_name: &'static str,
        answer: Result<Response<T>, Status>,
    ) {
        match answer {
            Ok(answer) => self.record_text(request_name, &format!("{:?}", answer.into_inner())),
            Err(status) => self.record_text(request_name, &error_text(&status)),
        }
    }

    /// Records the answer to a change of members, and waits until the next change is possible.
    async fn record_change<T: Debug>(
        &mut self,
        request_name: &'static str,
        answer: Result<Response<T>, Status>,
    ) {
        self.record(request_name, answer);
        finish_member_change(&self.channel).await;
    }

    /// Records the `expected` messages of a stream, and all that follow within [`IDLE_TIMEOUT`].
    pub(crate) async fn record_stream<T: Debug>(
        &mut self,
        request_name: &'static str,
        expected: usize,
        answer: Result<Response<Streaming<T>>, Status>,
    ) {
        let mut stream = match answer {
            Ok(answer) => answer.into_inner(),
            Err(status) => return self.record_text(request_name, &error_text(&status)),
        };
        let (mut all, mut limit) = (Vec::new(), TIMEOUT);
        while let Ok(message) = tokio::time::timeout(limit, stream.next()).await {
            match message {
                None => break,
                Some(Ok(message)) => all.push(format!("{message:?}")),
                Some(Err(status)) => all.push(error_text(&status)),
            }
            if all.len() >= expected {
                limit = IDLE_TIMEOUT;
            }
        }
        self.record_text(request_name, &all.join("\n"));
    }
}

pub(crate) fn bytes(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

pub(crate) fn put(key: &'static str, value: &'static str) -> PutRequest {
    PutRequest { key: bytes(key), value: bytes(value), ..PutRequest::default() }
}

pub(crate) fn get(key: &'static str) -> RangeRequest {
    RangeRequest { key: bytes(key), ..RangeRequest::default() }
}

pub(crate) fn op(request: OpRequest) -> RequestOp {
    RequestOp { request: Some(request) }
}

/// Sends all requests to the first member. Returns the responses in order.
pub(crate) fn send_all(cluster: &Cluster<'_>) -> Vec<CallOutput> {
    let endpoint = Endpoint::from_shared(cluster.client_urls[0].clone()).expect("a URL");
    block_on(async {
        let channel = endpoint.timeout(TIMEOUT).connect().await.expect("it listens");
        make_first_member_leader(cluster).await;
        let since_3_5 = cluster.programs.is_since("3.5");
        let mut raw = RawClient { channel, since_3_5, outputs: Vec::new() };
        send_key_requests(&mut raw).await;
        send_transactions(&mut raw).await;
        send_watch_requests(&mut raw).await;
        send_lease_requests(&mut raw).await;
        raw_rules::send_all(&mut raw, cluster.programs).await;
        send_member_requests(&mut raw).await;
        send_maintenance_requests(&mut raw).await;
        if since_3_5 {
            send_alarm_requests(&mut raw).await;
        }
        if since_3_5 && !cluster.programs.is_since("3.6") {
            send_downgrade_requests(&mut raw).await;
        }
        send_requests_during_corrupt_alarm(&mut raw).await;
        raw_rules::lose_the_quorum(&mut raw, cluster).await;
        raw.outputs
    })
}

/// Moves leadership to the first member, because it receives all requests and some are answered
/// only by the leader.
async fn make_first_member_leader(cluster: &Cluster<'_>) {
    let (mut first, mut urls) = (None, cluster.client_urls[..FIRST_MEMBERS].iter().cycle());
    eventually("the first member to lead", async || {
        let endpoint = Endpoint::from_shared(urls.next().expect("a cycle").clone()).expect("a URL");
        let mut maintenance = MaintenanceClient::new(endpoint.connect().await.expect("it listens"));
        let status = maintenance.status(StatusRequest {}).await.expect("a status").into_inner();
        let id = status.header.expect("a header").member_id;
        let target_id = *first.get_or_insert(id);
        if status.leader == id && id != target_id {
            // This fails if the member has lost leadership again. Then the next round repeats it.
            maintenance.move_leader(MoveLeaderRequest { target_id }).await.ok();
        }
        status.leader == target_id
    })
    .await;
}

async fn send_key_requests(raw: &mut RawClient) {
    let mut kv = KvClient::new(raw.channel.clone());
    for (key, value) in [("a", "1"), ("b", "2"), ("c", "3")] {
        raw.record("put", kv.put(put(key, value)).await);
    }
    raw.record("range without a key", kv.range(RangeRequest::default()).await);
    let all = || RangeRequest { range_end: bytes("z"), ..get("a") };
    let ranges = [
        ("unknown sort order", RangeRequest { sort_order: 9, ..all() }),
        ("negative sort order", RangeRequest { sort_order: -1, ..all() }),
        ("negative limit", RangeRequest { limit: -5, ..all() }),
        ("negative revision", RangeRequest { revision: -7, ..all() }),
        ("future revision", RangeRequest { revision: 1 << 40, ..all() }),
        ("negative bounds", RangeRequest { min_mod_revision: -1, max_mod_revision: -1, ..all() }),
        ("bounds that cross", RangeRequest { min_mod_revision: 9, max_mod_revision: 1, ..all() }),
        ("count of keys only", RangeRequest { count_only: true, keys_only: true, ..all() }),
        ("an end before the key", RangeRequest { range_end: bytes("A"), ..all() }),
        ("an end equal to the key", RangeRequest { range_end: bytes("a"), ..all() }),
        ("from a key on", RangeRequest { range_end: bytes("\0"), ..get("b") }),
    ];
    for (request_name, range) in ranges {
        raw.record(request_name, kv.range(range).await);
    }
    let puts = [
        ("put without a key", PutRequest { key: Bytes::new(), ..put("a", "1") }),
        ("put with an unknown lease", PutRequest { lease: 77, ..put("a", "1") }),
        ("put with a negative lease", PutRequest { lease: -7, ..put("a", "1") }),
        ("put with ignore_value and a value", PutRequest { ignore_value: true, ..put("a", "1") }),
        (
            "put with ignore_lease and a lease",
            PutRequest { ignore_lease: true, lease: 1, ..put("a", "1") },
        ),
        (
            "put with ignore_value of a missing key",
            PutRequest { ignore_value: true, ..put("none", "") },
        ),
        (
            "put of slightly more than 1.5 MiB",
            PutRequest { value: vec![0; 1_572_864].into(), ..put("a", "") },
        ),
        ("put of 3 MiB", PutRequest { value: vec![0; 3 << 20].into(), ..put("a", "") }),
    ];
    for (request_name, request) in puts {
        raw.record(request_name, kv.put(request).await);
    }
    raw.record("delete without a key", kv.delete_range(DeleteRangeRequest::default()).await);
    for (request_name, revision) in
        [("compact at 0", 0), ("compact at -3", -3), ("compact in the future", 1 << 40)]
    {
        let request = CompactionRequest { revision, physical: false };
        raw.record(request_name, kv.compact(request).await);
    }
    raw.record("all", kv.range(all()).await);
}

async fn send_transactions(raw: &mut RawClient) {
    let mut kv = KvClient::new(raw.channel.clone());
    let compare_key = |key| Compare { key: bytes(key), ..Compare::default() };
    let yes = || vec![op(OpRequest::RequestPut(put("t", "yes")))];
    let no = || vec![op(OpRequest::RequestRange(get("t")))];
    let txn_with_compare =
        |compare| TxnRequest { compare: vec![compare], success: yes(), failure: no() };
    let less = CompareResult::Less as i32;
    let compares = [
        ("unknown result", Compare { result: 9, ..compare_key("a") }),
        ("unknown target", Compare { target: 9, ..compare_key("a") }),
        ("no operand", Compare { target: 1, result: less, ..compare_key("a") }),
        (
            "target VALUE with a version as operand",
            Compare { target: 3, target_union: Some(TargetUnion::Version(1)), ..compare_key("a") },
        ),
        ("no key", Compare::default()),
        ("a missing key", compare_key("none")),
    ];
    for (request_name, compare) in compares {
        raw.record(request_name, kv.txn(txn_with_compare(compare)).await);
    }
    let txn_of = |success| TxnRequest { success, ..TxnRequest::default() };
    let puts = |count| -> Vec<_> {
        let each = |n: u32| {
            let key = format!("many/{n}").into();
            op(OpRequest::RequestPut(PutRequest { key, ..put("", "") }))
        };
        (0..count).map(each).collect()
    };
    let nested = |txn| vec![op(OpRequest::RequestTxn(txn))];
    let delete = DeleteRangeRequest {
        key: bytes("t"),
        range_end: bytes("u"),
        ..DeleteRangeRequest::default()
    };
    let both = || {
        vec![op(OpRequest::RequestPut(put("t", "1"))), op(OpRequest::RequestDeleteRange(delete))]
    };
    let txns = [
        ("nothing", txn_of(vec![])),
        ("an empty operation", txn_of(vec![RequestOp { request: None }])),
        ("129 operations", txn_of(puts(129))),
        ("128 operations", txn_of(puts(128))),
        (
            "129 comparisons",
            TxnRequest { compare: vec![compare_key("a"); 129], ..TxnRequest::default() },
        ),
        ("a key twice", txn_of([yes(), yes()].concat())),
        ("a put and its deletion", txn_of(both())),
        ("a txn in a txn", txn_of(nested(txn_with_compare(compare_key("a"))))),
        ("a key twice in two txns", txn_of([yes(), nested(txn_of(yes()))].concat())),
        (
            "a range without a key",
            txn_of(vec![op(OpRequest::RequestRange(RangeRequest::default()))]),
        ),
        ("a put without a key", txn_of(vec![op(OpRequest::RequestPut(PutRequest::default()))])),
        ("129 operations in a txn in a txn", txn_of(nested(txn_of(puts(129))))),
    ];
    for (request_name, txn) in txns {
        raw.record(request_name, kv.txn(txn).await);
    }
}

async fn send_watch_requests(raw: &mut RawClient) {
    let mut watch = WatchClient::new(raw.channel.clone());
    let watch_request = |union| WatchRequest { request_union: Some(union) };
    // Creates a watch of the key `t`, with the changes that a test case needs.
    let create = |change: fn(WatchCreateRequest) -> WatchCreateRequest| {
        let watch = WatchCreateRequest { key: bytes("t"), ..WatchCreateRequest::default() };
        watch_request(RequestUnion::CreateRequest(change(watch)))
    };
    let cancel =
        |watch_id| watch_request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    let streams = [
        ("an unknown filter", vec![create(|w| WatchCreateRequest { filters: vec![7], ..w })]),
        (
            "from a negative revision",
            vec![create(|w| WatchCreateRequest { start_revision: -3, ..w })],
        ),
        ("from the beginning", vec![create(|w| WatchCreateRequest { start_revision: 1, ..w })]),
        ("with a negative id", vec![create(|w| WatchCreateRequest { watch_id: -2, ..w })]),
        (
            "an id twice",
            vec![
                create(|w| WatchCreateRequest { watch_id: 5, ..w }),
                create(|w| WatchCreateRequest { watch_id: 5, ..w }),
            ],
        ),
        (
            "without a key",
            vec![create(|w| WatchCreateRequest { key: Bytes::new(), start_revision: 5, ..w })],
        ),
        (
            "an end before the key",
            vec![create(|w| WatchCreateRequest { range_end: bytes("a"), ..w })],
        ),
        ("a cancel of an unknown watch, then a watch", vec![cancel(77), create(|w| w)]),
        ("a cancel twice", vec![create(|w| w), cancel(0), cancel(0), create(|w| w)]),
        (
            "an empty request, then a watch",
            vec![WatchRequest { request_union: None }, create(|w| w)],
        ),
    ];
    for (request_name, requests) in streams {
        // etcd 3.4 and 3.5 respond differently to this request.
        if request_name == "from a negative revision" && !raw.since_3_5 {
            continue;
        }
        // Keep the request stream open, because the response stream ends with it.
        let requests = tokio_stream::iter(requests).chain(tokio_stream::pending());
        let answer = watch.watch(requests).await;
        let expected = match request_name {
            "from the beginning" | "an id twice" => 2,
            "a cancel twice" => 3,
            _ => 1,
        };
        raw.record_stream(request_name, expected, answer).await;
    }
}

async fn send_lease_requests(raw: &mut RawClient) {
    let mut lease = LeaseClient::new(raw.channel.clone());
    let grants = [
        ("grant with TTL 0", LeaseGrantRequest { ttl: 0, id: 11 }),
        ("grant with a negative TTL", LeaseGrantRequest { ttl: -5, id: 12 }),
        ("grant with more than the maximum TTL", LeaseGrantRequest { ttl: 9_000_000_001, id: 13 }),
        ("grant with the maximum TTL", LeaseGrantRequest { ttl: 9_000_000_000, id: 14 }),
        ("grant with a negative id", LeaseGrantRequest { ttl: 500, id: -3 }),
        ("grant twice", LeaseGrantRequest { ttl: 500, id: 14 }),
    ];
    for (request_name, grant) in grants {
        raw.record(request_name, lease.lease_grant(grant).await);
    }
    for (request_name, id) in
        [("revoke lease 0", 0), ("revoke an unknown lease", 99), ("revoke a negative id", -3)]
    {
        raw.record(request_name, lease.lease_revoke(LeaseRevokeRequest { id }).await);
    }
    for (request_name, id) in [("TTL of lease 0", 0), ("TTL of an unknown lease", 99)] {
        let request = LeaseTimeToLiveRequest { id, keys: true };
        raw.record(request_name, lease.lease_time_to_live(request).await);
    }
    let requests = [0, 99, -8].map(|id| LeaseKeepAliveRequest { id });
    let requests = tokio_stream::iter(requests).chain(tokio_stream::pending());
    let answer = lease.lease_keep_alive(requests).await;
    raw.record_stream("keep-alive of unknown leases", 3, answer).await;
    for id in [11, 12, 14] {
        raw.record("revoke", lease.lease_revoke(LeaseRevokeRequest { id }).await);
    }
    raw.record("leases", lease.lease_leases(LeaseLeasesRequest {}).await);
}

async fn send_member_requests(raw: &mut RawClient) {
    let mut cluster = ClusterClient::new(raw.channel.clone());
    let list = MemberListRequest::default();
    let listed = cluster.member_list(list).await.expect("a list").into_inner().members;
    let known = listed[0].peer_urls.clone();
    let urls = |urls: &[&str]| -> Vec<String> { urls.iter().map(|&url| url.to_owned()).collect() };
    let malformed = [
        ("no URL", urls(&[])),
        ("an empty URL", urls(&[""])),
        ("a word", urls(&["abc"])),
        ("no scheme", urls(&["127.0.0.1:2380"])),
        ("no port", urls(&["http://127.0.0.1"])),
        ("a path", urls(&["http://127.0.0.1:2380/path"])),
        ("an unknown scheme", urls(&["ftp://127.0.0.1:2380"])),
        ("a port that is not a number", urls(&["http://127.0.0.1:port"])),
        ("one good, one bad", urls(&["http://127.0.0.1:2380", "abc"])),
        ("a control character", urls(&["http://127.0.0.1:23\u{1}80"])),
    ];
    for (request_name, urls) in malformed {
        let request = MemberAddRequest { peer_urls: urls, is_learner: false };
        raw.record(request_name, cluster.member_add(request).await);
    }
    let request = MemberAddRequest { peer_urls: known.clone(), is_learner: false };
    // etcd refuses all membership changes in its first five seconds.
    let added =
        eventually("connected members", async || match cluster.member_add(request.clone()).await {
            Err(status) if status.message().contains("unhealthy") => Err(status),
            added => Ok(added),
        })
        .await;
    raw.record_change("add a member with the URLs of another", added).await;
    let request = MemberUpdateRequest { id: listed[1].id, peer_urls: known };
    raw.record_change(
        "update a member to the URLs of another",
        cluster.member_update(request).await,
    )
    .await;
    for (request_name, id) in [("remove member 0", 0), ("remove an unknown member", 99)] {
        raw.record_change(request_name, cluster.member_remove(MemberRemoveRequest { id }).await)
            .await;
    }
    for (request_name, id) in [("promote member 0", 0), ("promote a voter", listed[1].id)] {
        raw.record_change(request_name, cluster.member_promote(MemberPromoteRequest { id }).await)
            .await;
    }
    let update = MemberUpdateRequest { id: 99, peer_urls: urls(&["http://127.0.0.1:2380"]) };
    raw.record_change("update an unknown member", cluster.member_update(update).await).await;
    let after = cluster.member_list(MemberListRequest::default()).await;
    let after = after.expect("a list").into_inner().members;
    assert_eq!(after, listed, "the members are unchanged");
}

/// Called only if the tested etcd is version 3.5 or later. In older versions these responses have
/// no header, and an alarm of the kind `NONE` can be raised.
async fn send_alarm_requests(raw: &mut RawClient) {
    let mut maintenance = MaintenanceClient::new(raw.channel.clone());
    let (get, activate) = (AlarmAction::Get as i32, AlarmAction::Activate as i32);
    let deactivate = AlarmAction::Deactivate as i32;
    let alarms = [
        ("alarms", get, 0, 0),
        ("alarms of an unknown kind", get, 0, 9),
        ("activate NONE", activate, 5, 0),
        ("alarms with NONE active", get, 0, 0),
        ("deactivate NONE", deactivate, 5, 0),
        ("deactivate an inactive alarm", deactivate, 5, 1),
        ("alarms again", get, 0, 0),
    ];
    for (request_name, action, member_id, alarm) in alarms {
        let request = AlarmRequest { action, member_id, alarm };
        raw.record(request_name, maintenance.alarm(request).await);
    }
}

async fn send_maintenance_requests(raw: &mut RawClient) {
    let mut maintenance = MaintenanceClient::new(raw.channel.clone());
    for (request_name, revision) in
        [("hash of a negative revision", -1), ("hash of a future revision", 1 << 40)]
    {
        raw.record(request_name, maintenance.hash_kv(HashKvRequest { revision }).await);
    }
    for (request_name, target_id) in [("move leader to 0", 0), ("move leader to 99", 99)] {
        raw.record(request_name, maintenance.move_leader(MoveLeaderRequest { target_id }).await);
    }
    raw.record("defragment", maintenance.defragment(DefragmentRequest {}).await);
}

/// Tests the validation of all requests. Called only if the tested etcd is version 3.5, which
/// refuses all of them: its only valid target is 3.4. etcd 3.6 would start a downgrade to 3.5. Our
/// server never starts a downgrade, because no other version of it is a valid target.
async fn send_downgrade_requests(raw: &mut RawClient) {
    let mut maintenance = MaintenanceClient::new(raw.channel.clone());
    let (validate, enable) = (DowngradeAction::Validate as i32, DowngradeAction::Enable as i32);
    let cancel = DowngradeAction::Cancel as i32;
    for (request_name, action, version) in [
        ("validate nothing", validate, ""),
        ("validate a word", validate, "abc"),
        ("validate four numbers", validate, "3.5.0.0"),
        ("validate two numbers", validate, "3.5"),
        ("validate no numbers", validate, "3.."),
        ("validate a release candidate", validate, "3.5.0-rc.1"),
        ("validate 3.3.0", validate, "3.3.0"),
        ("validate 3.5.0", validate, "3.5.0"),
        ("validate 3.6.0", validate, "3.6.0"),
        ("enable a word", enable, "abc"),
        ("enable 3.3.0", enable, "3.3.0"),
        ("enable 3.5.0", enable, "3.5.0"),
        ("cancel", cancel, ""),
        ("unknown action", 9, "3.4.0"),
    ] {
        let request = DowngradeRequest { action, version: version.into() };
        raw.record(request_name, maintenance.downgrade(request).await);
    }
}

/// Tests responses while the alarm CORRUPT is active and after it is disarmed.
async fn send_requests_during_corrupt_alarm(raw: &mut RawClient) {
    let mut maintenance = MaintenanceClient::new(raw.channel.clone());
    let mut kv = KvClient::new(raw.channel.clone());
    let mut lease = LeaseClient::new(raw.channel.clone());
    let mut cluster = ClusterClient::new(raw.channel.clone());
    let mut watch = WatchClient::new(raw.channel.clone());
    let alarm = |action: AlarmAction| AlarmRequest {
        action: action as i32,
        member_id: 5,
        alarm: AlarmType::Corrupt as i32,
    };
    let raised = maintenance.alarm(alarm(AlarmAction::Activate)).await.expect("it is raised");
    raw.record_text("activate CORRUPT", &format!("{:?}", raised.into_inner().alarms));
    raw.record("range", kv.range(get("a")).await);
    let serializable = RangeRequest { serializable: true, ..get("a") };
    raw.record("serializable range", kv.range(serializable).await);
    raw.record("put", kv.put(put("a", "corrupt")).await);
    let delete = DeleteRangeRequest { key: bytes("a"), ..DeleteRangeRequest::default() };
    raw.record("delete", kv.delete_range(delete).await);
    let reading = |serializable| TxnRequest {
        success: vec![op(OpRequest::RequestRange(RangeRequest { serializable, ..get("a") }))],
        ..TxnRequest::default()
    };
    raw.record("txn that reads", kv.txn(reading(false)).await);
    raw.record("txn that reads, serializable", kv.txn(reading(true)).await);
    let writing = TxnRequest {
        success: vec![op(OpRequest::RequestPut(put("a", "corrupt")))],
        ..TxnRequest::default()
    };
    raw.record("txn that writes", kv.txn(writing).await);
    let compaction = CompactionRequest { revision: 2, physical: false };
    raw.record("compaction", kv.compact(compaction).await);
    raw.record("grant", lease.lease_grant(LeaseGrantRequest { ttl: 500, id: 21 }).await);
    raw.record("revoke", lease.lease_revoke(LeaseRevokeRequest { id: 21 }).await);
    let time = LeaseTimeToLiveRequest { id: 99, keys: false };
    raw.record("time to live", lease.lease_time_to_live(time).await);
    let create = WatchCreateRequest { key: bytes("a"), ..WatchCreateRequest::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let create = tokio_stream::iter([create]).chain(tokio_stream::pending());
    let answer = watch.watch(create).await;
    raw.record_stream("watch", 1, answer).await;
    let list = cluster.member_list(MemberListRequest { linearizable: true }).await;
    raw.record_text(
        "members",
        &list.map_or_else(|status| error_text(&status), |_| "a list".to_owned()),
    );
    let hash = maintenance.hash_kv(HashKvRequest { revision: 2 }).await;
    raw.record("hash", hash);
    let lowered = maintenance.alarm(alarm(AlarmAction::Deactivate)).await.expect("it is lowered");
    raw.record_text("deactivate CORRUPT", &format!("{:?}", lowered.into_inner().alarms));
    raw.record("put after it", kv.put(put("a", "after")).await);
    raw.record("range after it", kv.range(get("a")).await);
}
