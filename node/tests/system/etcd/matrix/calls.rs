//! The rows of the matrix: every RPC, with each key or range that it can name.
//!
//! Calls that would change users or members name a target that is missing or taken. A permitted
//! call then fails with another error than a refused one, and the cluster stays as it is.

use std::fmt::Debug;

use bytes::Bytes;
use etcd_api::authpb::Permission;
use etcd_api::etcdserverpb as pb;
use etcd_api::etcdserverpb::alarm_request::AlarmAction;
use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::request_op::Request as Op;
use etcd_api::etcdserverpb::watch_client::WatchClient;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::v3electionpb::election_client::ElectionClient;
use etcd_api::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use etcd_api::v3lockpb::lock_client::LockClient;
use etcd_api::v3lockpb::{LockRequest, UnlockRequest};
use futures_util::future::LocalBoxFuture;
use testkit::TIMEOUT;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Status, Streaming};

use super::callers::User;
use crate::etcd::grpc::{Client, PASSWORD, call, error_text};

/// The answer to a call that succeeds.
pub(super) const OK: &str = "OK";

/// Id of the lease that calls use.
pub(super) const LEASE: i64 = 7;

/// Name of a user or role that does not exist.
const MISSING: &str = "missing";

/// Single keys. Here and in the next two lists, the first entry is the one for [`Targets::First`].
pub(super) const KEYS: &[&str] = &["b", "a", "b/7", "c", "d"];

/// Ranges: name, first key and end.
const RANGES: &[(&str, &str, &str)] = &[
    ("b", "b", ""),
    ("a", "a", ""),
    ("c", "c", ""),
    ("d", "d", ""),
    ("b as a range", "b", "b\0"),
    ("b to c", "b", "c"),
    ("b to d", "b", "d"),
    ("b to e", "b", "e"),
    ("a to c", "a", "c"),
    ("c to d", "c", "d"),
    ("prefix b/", "b/", "b0"),
    ("from b", "b", "\0"),
    ("from c", "c", "\0"),
    ("from 0x00", "\0", "\0"),
    ("c back to bb", "c", "bb"),
];

/// Keys that are attached to the lease.
const LEASED_KEYS: &[&[&str]] = &[&["b"], &[], &["c"], &["b", "c"]];

/// Choice of the keys and ranges that each RPC is called with.
#[derive(Clone, Copy, Debug)]
pub(super) enum Targets {
    All,
    First,
}

impl Targets {
    fn of<T>(self, list: &[T]) -> &[T] {
        match self {
            Self::All => list,
            Self::First => &list[..1],
        }
    }
}

/// Makes a call as a user, and returns the answer.
type Sender = Box<dyn Fn(Client, &'static User) -> LocalBoxFuture<'static, String>>;

/// A row of the matrix.
pub(super) struct Call {
    pub(super) rpc: &'static str,
    /// Description of its key, range or lease; can be empty.
    pub(super) target: String,
    /// If present, [`LEASE`] must exist with these keys before the call; otherwise it must not exist.
    pub(super) leased_keys: Option<&'static [&'static str]>,
    pub(super) send: Sender,
}

impl Call {
    /// Whether the call can be sent together with others. Members change one at a time, and the
    /// other exceptions need or change a state.
    pub(super) fn is_independent(&self) -> bool {
        let is_alone = self.changes_members()
            || matches!(self.rpc, "defragment" | "auth enable" | "auth disable");
        self.leased_keys.is_none() && !is_alone
    }

    pub(super) fn changes_members(&self) -> bool {
        matches!(self.rpc, "member add" | "member remove" | "member update" | "member promote")
    }

    /// Whether the call can change keys.
    pub(super) fn writes(&self) -> bool {
        let words = ["put", "delete", "lease revoke", "lock", "campaign", "proclaim", "resign"];
        words.iter().any(|word| self.rpc.contains(word))
    }
}

/// Returns a [`Sender`] for an RPC. The answer is [`OK`] or an error; for a stream of responses, a
/// function describes the first response.
macro_rules! rpc {
    ($service:ident.$method:ident, |$user:pat_param| $request:expr, $answer:expr) => {{
        let sender: Sender = Box::new(move |client, $user| {
            let request = $request;
            Box::pin(async move { $answer(call!(client, $service.$method, request)).await })
        });
        sender
    }};
    ($service:ident.$method:ident, $request:expr) => {{
        let request = $request;
        rpc!($service.$method, |_| Clone::clone(&request), answer)
    }};
}

async fn answer<T>(result: Result<T, Status>) -> String {
    result.map_or_else(|status| error_text(&status), |_| OK.to_owned())
}

/// Returns the first response of a stream, or the reason why there is none.
async fn first<T>(result: Result<Streaming<T>, Status>) -> Result<T, String> {
    let mut stream = result.map_err(|status| error_text(&status))?;
    match tokio::time::timeout(TIMEOUT, stream.next()).await {
        Ok(Some(response)) => response.map_err(|status| error_text(&status)),
        Ok(None) => Err("the stream ends without a response".to_owned()),
        Err(_) => Err("no response".to_owned()),
    }
}

async fn stream_answer<T: Debug>(result: Result<Streaming<T>, Status>) -> String {
    first(result).await.map_or_else(|error| error, |_| OK.to_owned())
}

async fn watch_answer(result: Result<Streaming<pb::WatchResponse>, Status>) -> String {
    match first(result).await {
        Ok(response) if response.created && !response.canceled => OK.to_owned(),
        Ok(pb::WatchResponse { watch_id, created, cancel_reason, .. }) => {
            format!("watch {watch_id} is canceled, created = {created}: {cancel_reason}")
        }
        Err(error) => error,
    }
}

/// Returns a stream with one request that stays open.
fn open_stream<T>(request: T) -> impl Stream<Item = T> {
    tokio_stream::once(request).chain(tokio_stream::pending())
}

/// Returns a transaction with one operation for success.
fn then(op: Op) -> pb::TxnRequest {
    let success = vec![pb::RequestOp { request: Some(op) }];
    pb::TxnRequest { success, ..pb::TxnRequest::default() }
}

/// Returns a transaction with one operation that is never executed.
fn otherwise(op: Op) -> pb::TxnRequest {
    pb::TxnRequest { failure: then(op).success, ..pb::TxnRequest::default() }
}

fn nested(inner: pb::TxnRequest) -> pb::TxnRequest {
    then(Op::RequestTxn(inner))
}

fn txn(request: pb::TxnRequest) -> Sender {
    rpc!(KvClient.txn, request)
}

/// The generated client has no method for this RPC of etcd 3.7.
fn range_stream(request: pb::RangeRequest) -> Sender {
    Box::new(move |client, _| {
        let request = client.request(request.clone());
        Box::pin(async move {
            let mut grpc = tonic::client::Grpc::new(client.channel);
            grpc.ready().await.expect("the channel is open");
            let path = "/etcdserverpb.KV/RangeStream".parse().expect("a path");
            let codec = tonic_prost::ProstCodec::<_, pb::RangeStreamResponse>::default();
            let response = grpc.server_streaming(request, path, codec).await;
            stream_answer(response.map(tonic::Response::into_inner)).await
        })
    })
}

/// Returns all rows. `peer_url` belongs to a member.
pub(super) fn all(targets: Targets, peer_url: &str) -> Vec<Call> {
    let mut calls = Vec::new();
    let mut add = |target: String, leased_keys, senders: Vec<(&'static str, Sender)>| {
        for (rpc, send) in senders {
            calls.push(Call { rpc, target: target.clone(), leased_keys, send });
        }
    };
    for (name, key, range_end) in targets.of(RANGES) {
        add((*name).to_owned(), None, on_range(Bytes::from(*key), Bytes::from(*range_end)));
    }
    for key in targets.of(KEYS) {
        add((*key).to_owned(), None, on_key(key));
    }
    for keys in targets.of(LEASED_KEYS) {
        add(format!("lease of [{}]", keys.join(" ")), Some(*keys), on_lease());
    }
    add("name b".to_owned(), Some(&[]), on_free_name());
    add("name b".to_owned(), Some(&["b/7"]), on_taken_name());
    add(String::new(), Some(&[]), vec![("lease grant", lease_grant())]);
    add(String::new(), None, on_cluster(peer_url));
    add(String::new(), None, on_roles());
    add(String::new(), None, on_users());
    calls
}

fn on_range(key: Bytes, range_end: Bytes) -> Vec<(&'static str, Sender)> {
    let get =
        pb::RangeRequest { key: key.clone(), range_end: range_end.clone(), ..Default::default() };
    let local = pb::RangeRequest { serializable: true, count_only: true, ..get.clone() };
    let delete = |prev_kv| pb::DeleteRangeRequest {
        key: key.clone(),
        range_end: range_end.clone(),
        prev_kv,
    };
    let (delete, swap) = (delete(false), delete(true));
    let compare =
        pb::Compare { key: key.clone(), range_end: range_end.clone(), ..Default::default() };
    let compare = pb::TxnRequest { compare: vec![compare], ..Default::default() };
    let create = pb::WatchCreateRequest { key, range_end, ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    vec![
        ("get", rpc!(KvClient.range, get.clone())),
        ("get as a stream", range_stream(get.clone())),
        ("serializable count", rpc!(KvClient.range, local)),
        ("delete", rpc!(KvClient.delete_range, delete.clone())),
        ("delete with prev_kv", rpc!(KvClient.delete_range, swap.clone())),
        ("watch", rpc!(WatchClient.watch, |_| open_stream(create.clone()), watch_answer)),
        ("txn: compare", txn(compare.clone())),
        ("txn: get", txn(then(Op::RequestRange(get.clone())))),
        ("txn: else delete", txn(otherwise(Op::RequestDeleteRange(delete)))),
        ("txn: delete with prev_kv", txn(then(Op::RequestDeleteRange(swap.clone())))),
        ("nested txn: compare", txn(nested(compare))),
        ("nested txn: get", txn(nested(then(Op::RequestRange(get))))),
        ("nested txn: else delete", txn(nested(otherwise(Op::RequestDeleteRange(swap))))),
    ]
}

fn on_key(key: &'static str) -> Vec<(&'static str, Sender)> {
    let put = pb::PutRequest { key: key.into(), ..Default::default() };
    let swap = pb::PutRequest { prev_kv: true, ..put.clone() };
    vec![
        ("put", rpc!(KvClient.put, put.clone())),
        ("put with prev_kv", rpc!(KvClient.put, swap.clone())),
        ("txn: put", txn(then(Op::RequestPut(put.clone())))),
        ("txn: put with prev_kv", txn(then(Op::RequestPut(swap)))),
        ("nested txn: put", txn(nested(then(Op::RequestPut(put))))),
        ("unlock", rpc!(LockClient.unlock, UnlockRequest { key: key.into() })),
    ]
}

fn on_lease() -> Vec<(&'static str, Sender)> {
    let put = pb::PutRequest { key: "b".into(), lease: LEASE, ..Default::default() };
    let time = |keys| pb::LeaseTimeToLiveRequest { id: LEASE, keys };
    let renew = pb::LeaseKeepAliveRequest { id: LEASE };
    vec![
        ("put b", rpc!(KvClient.put, put.clone())),
        ("txn: put b", txn(then(Op::RequestPut(put.clone())))),
        ("nested txn: put b", txn(nested(then(Op::RequestPut(put))))),
        ("lease revoke", rpc!(LeaseClient.lease_revoke, pb::LeaseRevokeRequest { id: LEASE })),
        ("keep alive", rpc!(LeaseClient.lease_keep_alive, |_| open_stream(renew), stream_answer)),
        ("time to live", rpc!(LeaseClient.lease_time_to_live, time(false))),
        ("time to live with keys", rpc!(LeaseClient.lease_time_to_live, time(true))),
        ("lease list", rpc!(LeaseClient.lease_leases, pb::LeaseLeasesRequest {})),
    ]
}

/// Grants the lease that exists already.
fn lease_grant() -> Sender {
    rpc!(LeaseClient.lease_grant, pb::LeaseGrantRequest { id: LEASE, ttl: 600 })
}

fn on_free_name() -> Vec<(&'static str, Sender)> {
    let campaign = CampaignRequest { name: "b".into(), lease: LEASE, value: "v".into() };
    vec![
        ("lock", rpc!(LockClient.lock, LockRequest { name: "b".into(), lease: LEASE })),
        ("campaign", rpc!(ElectionClient.campaign, campaign)),
    ]
}

fn on_taken_name() -> Vec<(&'static str, Sender)> {
    // The revision is wrong, so a permitted call finds that the caller does not lead.
    let key = Some(LeaderKey { name: "b".into(), key: "b/7".into(), rev: 1, lease: LEASE });
    let proclaim = ProclaimRequest { leader: key.clone(), value: "v".into() };
    let name = || LeaderRequest { name: "b".into() };
    vec![
        ("proclaim", rpc!(ElectionClient.proclaim, proclaim)),
        ("resign", rpc!(ElectionClient.resign, ResignRequest { leader: key })),
        ("leader", rpc!(ElectionClient.leader, name())),
        ("observe", rpc!(ElectionClient.observe, |_| name(), stream_answer)),
    ]
}

fn on_cluster(peer_url: &str) -> Vec<(&'static str, Sender)> {
    let id = 99;
    let peer_urls = vec![peer_url.to_owned()];
    let add = pb::MemberAddRequest { peer_urls: peer_urls.clone(), is_learner: true };
    let list = |linearizable| pb::MemberListRequest { linearizable };
    let alarm = |action: AlarmAction| pb::AlarmRequest {
        action: action as i32,
        member_id: id,
        alarm: pb::AlarmType::None as i32,
    };
    let compaction = pb::CompactionRequest { revision: i64::MAX, physical: false };
    let downgrade = pb::DowngradeRequest { action: 0, version: "3.3.0".into() };
    vec![
        ("compact", rpc!(KvClient.compact, compaction)),
        ("member add", rpc!(ClusterClient.member_add, add)),
        ("member remove", rpc!(ClusterClient.member_remove, pb::MemberRemoveRequest { id })),
        (
            "member update",
            rpc!(ClusterClient.member_update, pb::MemberUpdateRequest { id, peer_urls }),
        ),
        ("member promote", rpc!(ClusterClient.member_promote, pb::MemberPromoteRequest { id })),
        ("member list", rpc!(ClusterClient.member_list, list(false))),
        ("linearizable member list", rpc!(ClusterClient.member_list, list(true))),
        ("alarm list", rpc!(MaintenanceClient.alarm, alarm(AlarmAction::Get))),
        ("alarm disarm", rpc!(MaintenanceClient.alarm, alarm(AlarmAction::Deactivate))),
        ("status", rpc!(MaintenanceClient.status, pb::StatusRequest {})),
        ("defragment", rpc!(MaintenanceClient.defragment, pb::DefragmentRequest {})),
        ("hash", rpc!(MaintenanceClient.hash, pb::HashRequest {})),
        ("hash of keys", rpc!(MaintenanceClient.hash_kv, pb::HashKvRequest { revision: 0 })),
        ("snapshot", rpc!(MaintenanceClient.snapshot, |_| pb::SnapshotRequest {}, stream_answer)),
        (
            "move leader",
            rpc!(MaintenanceClient.move_leader, pb::MoveLeaderRequest { target_id: id }),
        ),
        ("downgrade", rpc!(MaintenanceClient.downgrade, downgrade)),
    ]
}

fn on_roles() -> Vec<(&'static str, Sender)> {
    let role = || MISSING.to_owned();
    let own = |user: &User| pb::AuthRoleGetRequest {
        role: user.role_names().pop().unwrap_or_else(|| MISSING.to_owned()),
    };
    let perm = Some(Permission { key: "b".into(), ..Default::default() });
    let grant = pb::AuthRoleGrantPermissionRequest { name: role(), perm };
    let revoke =
        pb::AuthRoleRevokePermissionRequest { role: role(), key: "b".into(), ..Default::default() };
    vec![
        ("role add", rpc!(AuthClient.role_add, pb::AuthRoleAddRequest { name: "root".into() })),
        ("role get", rpc!(AuthClient.role_get, pb::AuthRoleGetRequest { role: "root".into() })),
        ("role get, its own", rpc!(AuthClient.role_get, |user| own(user), answer)),
        ("role list", rpc!(AuthClient.role_list, pb::AuthRoleListRequest {})),
        ("role delete", rpc!(AuthClient.role_delete, pb::AuthRoleDeleteRequest { role: role() })),
        ("role grant permission", rpc!(AuthClient.role_grant_permission, grant)),
        ("role revoke permission", rpc!(AuthClient.role_revoke_permission, revoke)),
    ]
}

fn on_users() -> Vec<(&'static str, Sender)> {
    let (name, password) = (|| MISSING.to_owned(), || PASSWORD.to_owned());
    let add =
        pb::AuthUserAddRequest { name: "root".into(), password: password(), ..Default::default() };
    let get = |name: &str| pb::AuthUserGetRequest { name: name.into() };
    let change = pb::AuthUserChangePasswordRequest {
        name: name(),
        password: password(),
        ..Default::default()
    };
    let grant = pb::AuthUserGrantRoleRequest { user: name(), role: "root".into() };
    let revoke = pb::AuthUserRevokeRoleRequest { name: name(), role: "root".into() };
    let log_in =
        move |user: &User| pb::AuthenticateRequest { name: user.name.into(), password: password() };
    vec![
        ("user add", rpc!(AuthClient.user_add, add)),
        ("user get", rpc!(AuthClient.user_get, get("root"))),
        ("user get, itself", rpc!(AuthClient.user_get, |user| get(user.name), answer)),
        ("user list", rpc!(AuthClient.user_list, pb::AuthUserListRequest {})),
        ("user delete", rpc!(AuthClient.user_delete, pb::AuthUserDeleteRequest { name: name() })),
        ("user change password", rpc!(AuthClient.user_change_password, change)),
        ("user grant role", rpc!(AuthClient.user_grant_role, grant)),
        ("user revoke role", rpc!(AuthClient.user_revoke_role, revoke)),
        ("authenticate", rpc!(AuthClient.authenticate, |user| log_in(user), answer)),
        ("auth status", rpc!(AuthClient.auth_status, pb::AuthStatusRequest {})),
        // These two are last, because they can end all tokens.
        ("auth enable", rpc!(AuthClient.auth_enable, pb::AuthEnableRequest {})),
        ("auth disable", rpc!(AuthClient.auth_disable, pb::AuthDisableRequest {})),
    ]
}
