//! Moves a cluster with users, leases and keys from etcd to `raft-node` by snapshot, and back.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use etcd_api::authpb::permission::Type::{Read, Readwrite, Write};
use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::request_op::Request as Op;
use etcd_api::mvccpb::KeyValue;
use etcd_api::{authpb, etcdserverpb as pb};
use testkit::{Cluster, FIRST_MEMBERS, Kind, MAX_MEMBERS, Programs, TIMEOUT};
use tonic::Code;

use crate::etcd::grpc::{Client, PASSWORD, Root, as_root, block_on, call, error_text};

/// Number of keys in one transaction, and of keys that are attached to one lease.
const BATCH_KEYS: usize = 100;

/// Number of leases.
const LEASES: i64 = 10;

/// Number of keys in one response.
const PAGE_KEYS: i64 = 10_000;

/// Names and passwords that are tried on each cluster. Some are valid only before the changes on
/// `raft-node`, some only after them.
const LOGINS: [(&str, &str); 6] = [
    ("alice", PASSWORD),
    ("alice", "changed"),
    ("bob", PASSWORD),
    ("carol", PASSWORD),
    ("dave", PASSWORD),
    ("keyless", PASSWORD),
];

#[test]
fn users_leases_and_keys_move_from_etcd_and_back() {
    migrate(2_000);
}

/// Moves a cluster with this number of keys.
pub(crate) fn migrate(keys: usize) {
    let programs = Programs::find();
    let folder = tempfile::tempdir().expect("a directory");
    let snapshot = folder.path().join("snapshot.db");
    let flags = ["--bcrypt-cost=4".to_owned()];
    let ports = || testkit::free_ports(2 * MAX_MEMBERS);

    let etcd = Cluster::start(&programs, Kind::Etcd, &ports(), &flags);
    let old_revision = block_on(fill(&etcd, keys));
    let original = State::of(&etcd, old_revision, &snapshot);
    // There is also the key `first`, and one batch was deleted.
    assert_eq!(original.keys.len(), keys + 1 - BATCH_KEYS);
    assert_eq!(original.permitted(), ["alice read", "alice write", "bob read"]);
    drop(etcd);

    let mut ours = Cluster::restore(&programs, crate::etcd::ours(), &ports(), &flags, &snapshot);
    start_and_check_protection(&mut ours);
    State::of(&ours, old_revision, &snapshot).assert_equal(&original, "on raft-node");

    block_on(change(&ours));
    let changed = State::of(&ours, old_revision, &snapshot);
    assert_eq!(changed.permitted(), ["alice read", "dave read", "dave write"]);
    drop(ours);

    let mut etcd = Cluster::restore(&programs, Kind::Etcd, &ports(), &flags, &snapshot);
    start_and_check_protection(&mut etcd);
    State::of(&etcd, old_revision, &snapshot).assert_equal(&changed, "back on etcd");
    println!("{keys} keys moved from etcd {} and back", programs.version);
}

fn root(cluster: &Cluster<'_>) -> Root {
    Root { client: Client::new(&cluster.client_urls[0]) }
}

fn key(number: usize) -> String {
    format!("app/{number:07}")
}

/// Writes keys, leases and users. Returns a revision before the last changes of keys.
async fn fill(cluster: &Cluster<'_>, keys: usize) -> i64 {
    let mut root = root(cluster);
    for id in 1..=LEASES {
        let request = pb::LeaseGrantRequest { id, ttl: 3_600 + id };
        as_root!(root, LeaseClient.lease_grant, request).expect("a lease");
    }
    let mut revision = 0;
    for (batch, first) in (0..).zip((0..keys).step_by(BATCH_KEYS)) {
        let put = |number| pb::RequestOp {
            request: Some(Op::RequestPut(pb::PutRequest {
                key: key(number).into(),
                value: format!("value {number}").into(),
                lease: if batch <= LEASES { batch } else { 0 },
                ..Default::default()
            })),
        };
        let success = (first..keys.min(first + BATCH_KEYS)).map(put).collect();
        let request = pb::TxnRequest { success, ..Default::default() };
        let response = as_root!(root, KvClient.txn, request.clone()).expect("a batch");
        revision = response.header.expect("a header").revision;
    }
    let (key, range_end) = (key(0).into(), key(BATCH_KEYS).into());
    let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
    as_root!(root, KvClient.delete_range, delete.clone()).expect("a delete");
    let compaction = pb::CompactionRequest { revision: 3, physical: true };
    as_root!(root, KvClient.compact, compaction).expect("a compaction");

    root.add_role("reader", &[(Read, "app/", "app0"), (Read, "first", "")]).await;
    root.add_role("writer", &[(Write, "app/", "\0")]).await;
    root.add_role("unused", &[]).await;
    root.add_user("alice", &["writer", "reader"]).await;
    root.add_user("bob", &["reader"]).await;
    root.add_user("carol", &["unused"]).await;
    let options = Some(authpb::UserAddOptions { no_password: true });
    let keyless = pb::AuthUserAddRequest { name: "keyless".into(), options, ..Default::default() };
    as_root!(root, AuthClient.user_add, keyless.clone()).expect("a user without a password");
    root.protect_cluster().await;
    revision
}

/// Changes users, roles, a lease and a key.
async fn change(cluster: &Cluster<'_>) {
    let mut root = root(cluster);
    root.change_password("alice", "changed").await;
    root.revoke_role("alice", "writer").await;
    root.delete_user("bob").await;
    root.add_role("owner", &[(Readwrite, "\0", "\0")]).await;
    root.add_user("dave", &["owner"]).await;
    let unused = pb::AuthRoleDeleteRequest { role: "unused".into() };
    as_root!(root, AuthClient.role_delete, unused.clone()).expect("delete a role");
    as_root!(root, LeaseClient.lease_revoke, pb::LeaseRevokeRequest { id: 1 }).expect("revoke");
    let put = pb::PutRequest { key: "new".into(), lease: 2, ..Default::default() };
    as_root!(root, KvClient.put, put.clone()).expect("a put");
}

/// Starts the members. The first answer of each to a client without a user must be a refusal.
fn start_and_check_protection(cluster: &mut Cluster<'_>) {
    let urls = cluster.client_urls[..FIRST_MEMBERS].to_vec();
    let first_answer = async |url: &String| {
        let client = Client::new(url);
        // A member can answer a serializable read before it has a leader.
        let read =
            pb::RangeRequest { key: "first".into(), serializable: true, ..Default::default() };
        // The attempts follow each other closely, so that a short time without protection is found.
        let since = Instant::now();
        loop {
            match call!(client, KvClient.range, read.clone()) {
                Err(status)
                    if status.code() == Code::Unavailable && since.elapsed() < 4 * TIMEOUT =>
                {
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
                result => return result.map_err(|status| error_text(&status)),
            }
        }
    };
    let answers = std::thread::scope(|scope| {
        let answers =
            scope.spawn(|| block_on(futures_util::future::join_all(urls.iter().map(first_answer))));
        (1..=FIRST_MEMBERS).for_each(|member| cluster.run(member));
        answers.join().expect("the members answer")
    });
    for answer in answers {
        assert_eq!(answer, Err("InvalidArgument: etcdserver: user name is empty".to_owned()));
    }
    cluster.await_answer("a leader", &["get", "first", &format!("--user=root:{PASSWORD}")]);
}

/// The state of a cluster that a move must keep.
struct State {
    revision: i64,
    keys: Vec<KeyValue>,
    /// The keys at an old revision.
    old_keys: Vec<KeyValue>,
    /// Granted time to live and sorted keys of each lease.
    leases: BTreeMap<i64, (i64, Vec<bytes::Bytes>)>,
    /// Users with their roles, and roles with their permissions, as the API reports them.
    accounts: Vec<String>,
    /// The result of each attempt of [`LOGINS`].
    attempts: Vec<(String, Result<(), String>)>,
    /// The rows about users in a snapshot: password hashes and the revision are only there.
    stored: Vec<String>,
}

impl State {
    /// Reads the state, and saves a snapshot.
    fn of(cluster: &Cluster<'_>, old_revision: i64, snapshot: &Path) -> Self {
        let (user, path) = (format!("--user=root:{PASSWORD}"), snapshot.display().to_string());
        let saved = cluster.call(&[1], &[&user, "snapshot", "save", &path], "");
        assert!(saved.contains("Snapshot saved"), "{saved}");
        block_on(async {
            let root = &mut root(cluster);
            let (revision, keys) = read_keys(root, 0).await;
            Self {
                revision,
                keys,
                old_keys: read_keys(root, old_revision).await.1,
                leases: read_leases(root).await,
                accounts: read_accounts(root, cluster.programs).await,
                attempts: try_logins(&root.client).await,
                stored: stored_users(snapshot),
            }
        })
    }

    fn permitted(&self) -> Vec<&str> {
        let permitted = self.attempts.iter().filter(|(_, result)| result.is_ok());
        permitted.map(|(attempt, _)| attempt.as_str()).collect()
    }

    fn assert_equal(&self, before: &Self, place: &str) {
        let Self { revision, keys, old_keys, leases, accounts, attempts, stored } = self;
        assert_eq!(*revision, before.revision, "the revision {place}");
        // The lists are too long to print.
        assert!(*keys == before.keys, "the keys {place}");
        assert!(*old_keys == before.old_keys, "the keys at an old revision {place}");
        assert_eq!(*leases, before.leases, "the leases {place}");
        assert_eq!(*accounts, before.accounts, "users and roles {place}");
        assert_eq!(*attempts, before.attempts, "passwords and rights {place}");
        assert_eq!(*stored, before.stored, "the stored users {place}");
    }
}

/// Returns the newest revision, and all keys at `revision`.
async fn read_keys(root: &mut Root, revision: i64) -> (i64, Vec<KeyValue>) {
    let mut keys: Vec<KeyValue> = Vec::new();
    loop {
        let key = [keys.last().map_or(&[][..], |last| &last.key), &[0]].concat().into();
        let (range_end, limit) = ("\0".into(), PAGE_KEYS);
        let request = pb::RangeRequest { key, range_end, limit, revision, ..Default::default() };
        let page = as_root!(root, KvClient.range, request.clone()).expect("a page of keys");
        keys.extend(page.kvs);
        if !page.more {
            return (page.header.expect("a header").revision, keys);
        }
    }
}

async fn read_leases(root: &mut Root) -> BTreeMap<i64, (i64, Vec<bytes::Bytes>)> {
    let list = as_root!(root, LeaseClient.lease_leases, pb::LeaseLeasesRequest {});
    let mut leases = BTreeMap::new();
    for pb::LeaseStatus { id } in list.expect("a list").leases {
        let request = pb::LeaseTimeToLiveRequest { id, keys: true };
        let mut lease = as_root!(root, LeaseClient.lease_time_to_live, request).expect("a lease");
        lease.keys.sort();
        leases.insert(id, (lease.granted_ttl, lease.keys));
    }
    leases
}

async fn read_accounts(root: &mut Root, programs: &Programs) -> Vec<String> {
    let mut accounts = Vec::new();
    let users = as_root!(root, AuthClient.user_list, pb::AuthUserListRequest {}).expect("users");
    for name in users.users {
        let request = pb::AuthUserGetRequest { name };
        let user = as_root!(root, AuthClient.user_get, request.clone()).expect("a user");
        accounts.push(format!("user {}: {:?}", request.name, user.roles));
    }
    let roles = as_root!(root, AuthClient.role_list, pb::AuthRoleListRequest {}).expect("roles");
    // Since 3.5, etcd reports a permission for the role `root` that it does not store.
    for role in roles.roles.into_iter().filter(|role| role != "root" || programs.is_since("3.5")) {
        let request = pb::AuthRoleGetRequest { role };
        let role = as_root!(root, AuthClient.role_get, request.clone()).expect("a role");
        accounts.push(format!("role {}: {:?}", request.role, role.perm));
    }
    if programs.is_since("3.5") {
        let status = as_root!(root, AuthClient.auth_status, pb::AuthStatusRequest {});
        accounts.push(format!("revision {}", status.expect("a status").auth_revision));
    }
    accounts
}

/// Tries to read and to write as each user of [`LOGINS`]. Changes no key.
async fn try_logins(member: &Client) -> Vec<(String, Result<(), String>)> {
    let mut attempts = Vec::new();
    for (name, password) in LOGINS {
        let Ok(user) = member.log_in(name, password).await else {
            attempts.push((format!("{name}:{password}"), Err("refused".to_owned())));
            continue;
        };
        let key = "app/missing";
        let read = pb::RangeRequest { key: key.into(), ..Default::default() };
        let write = pb::DeleteRangeRequest { key: key.into(), ..Default::default() };
        let read = call!(user, KvClient.range, read).map(drop);
        let write = call!(user, KvClient.delete_range, write).map(drop);
        for (action, result) in [("read", read), ("write", write)] {
            attempts.push((format!("{name} {action}"), result.map_err(|error| error_text(&error))));
        }
    }
    attempts
}

/// Returns the rows of etcd's three buckets about users in a snapshot.
fn stored_users(snapshot: &Path) -> Vec<String> {
    let file = File::open(snapshot).expect("the snapshot was saved");
    let mut reader = node_restore::bolt::Reader::open(file).expect("a snapshot");
    let mut rows = Vec::new();
    for bucket in ["auth", "authUsers", "authRoles"] {
        let pairs = reader.bucket(bucket.as_bytes()).expect("a valid page").expect("the bucket");
        for pair in pairs {
            let pair = pair.expect("a valid page");
            let (key, value) = (pair.key.escape_ascii(), pair.value.escape_ascii());
            rows.push(format!("{bucket} {key}: {value}"));
        }
    }
    assert!(rows.iter().any(|row| row.starts_with("auth authRevision")), "{rows:?}");
    rows
}
