//! Moves 100,000 keys from `raft-node` to a real etcd and back; every key, revision, version and
//! lease must be the same each time.

use etcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, HashKvRequest, LeaseGrantRequest, LeaseLeasesRequest,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op,
};
use etcd_api::mvccpb::KeyValue;
use testkit::{Member, Programs, program};

use crate::member::{save_snapshot, start_member};

/// Number of keys.
const KEYS: usize = 100_000;
/// Number of keys that are written twice.
const REWRITTEN: usize = 20_000;
/// Number of keys that are deleted.
const DELETED: usize = 1_000;
/// Number of leases.
const LEASES: i64 = 50;
/// Number of keys attached to each lease.
const KEYS_PER_LEASE: usize = 100;
/// Number of puts in one transaction.
const PUTS_PER_TXN: usize = 100;

fn key(number: usize) -> Vec<u8> {
    format!("registry/{number:06}").into_bytes()
}

/// The content of a member's key space.
#[derive(Debug, PartialEq)]
struct Content {
    /// All keys at the newest revision.
    now: Vec<KeyValue>,
    /// All keys at an old revision.
    before: Vec<KeyValue>,
    /// Id and granted time to live of each lease.
    leases: Vec<(i64, i64)>,
    /// Hash of the keys, and compact revision.
    hash: (u32, i64),
}

impl Content {
    /// Reads the content of a member, at the newest revision and at `old_revision`.
    async fn of(member: &Member, old_revision: i64) -> Self {
        let mut leases = Vec::new();
        let mut client = member.lease();
        for lease in
            client.lease_leases(LeaseLeasesRequest {}).await.expect("a list").into_inner().leases
        {
            let request = LeaseTimeToLiveRequest { id: lease.id, keys: true };
            let answer = client.lease_time_to_live(request).await.expect("its time").into_inner();
            assert_eq!(answer.keys.len(), KEYS_PER_LEASE, "keys of lease {:x}", lease.id);
            leases.push((lease.id, answer.granted_ttl));
        }
        leases.sort_unstable();
        let hash = member.maintenance().hash_kv(HashKvRequest { revision: 0 }).await;
        let hash = hash.expect("a hash").into_inner();
        Self {
            now: read_all_keys(member, 0).await,
            before: read_all_keys(member, old_revision).await,
            leases,
            hash: (hash.hash, hash.compact_revision),
        }
    }
}

/// Reads all keys at a revision, page by page.
async fn read_all_keys(member: &Member, revision: i64) -> Vec<KeyValue> {
    let mut found: Vec<KeyValue> = Vec::new();
    loop {
        let from = found.last().map_or_else(|| vec![0], |kv| [&*kv.key, b"\0"].concat());
        let page = RangeRequest {
            key: from.into(),
            range_end: vec![0].into(),
            limit: 10_000,
            revision,
            ..RangeRequest::default()
        };
        let answer = member.kv().range(page).await.expect("a page").into_inner();
        found.extend(answer.kvs);
        if !answer.more {
            return found;
        }
    }
}

fn put(number: usize, value: String, lease: i64) -> RequestOp {
    let put = PutRequest {
        key: key(number).into(),
        value: value.into_bytes().into(),
        lease,
        ..PutRequest::default()
    };
    RequestOp { request: Some(request_op::Request::RequestPut(put)) }
}

/// Writes keys with several revisions, leases and a compaction; returns a revision after the
/// compacted one.
async fn fill(member: &Member) -> i64 {
    let mut granting = member.lease();
    for id in 1..=LEASES {
        let lease = LeaseGrantRequest { id, ttl: 1_000 + id };
        granting.lease_grant(lease).await.expect("a lease");
    }
    let mut kv = member.kv();
    let numbers: Vec<usize> = (0..KEYS).chain(0..REWRITTEN).collect();
    for (round, numbers) in numbers.chunks(PUTS_PER_TXN).enumerate() {
        // Only keys that are not written again get a lease.
        let lease_of = |number: usize| {
            let group = number.checked_sub(REWRITTEN).map(|index| (index / KEYS_PER_LEASE) as i64);
            group.filter(|group| *group < LEASES).map_or(0, |group| group + 1)
        };
        let success =
            numbers.iter().map(|n| put(*n, format!("{round} of {n}"), lease_of(*n))).collect();
        kv.txn(TxnRequest { success, ..TxnRequest::default() }).await.expect("a transaction");
    }
    let deleted = DeleteRangeRequest {
        key: key(KEYS - DELETED).into(),
        range_end: key(KEYS).into(),
        ..DeleteRangeRequest::default()
    };
    let answer = kv.delete_range(deleted).await.expect("deleted").into_inner();
    assert_eq!(answer.deleted, DELETED as i64);
    let revision = answer.header.expect("a header").revision;
    let compaction = CompactionRequest { revision: revision - 150, physical: true };
    kv.compact(compaction).await.expect("compacted");
    revision - 100
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hundred_thousand_keys_move_to_etcd_and_back() {
    let Programs { etcd, etcdctl, .. } = Programs::find();
    let (node, ctl) = (program("raft-node"), program("raft-ctl"));
    let folder = tempfile::tempdir().expect("a directory");

    let ours = start_member(&node, folder.path(), "ours", None).await;
    let old_revision = fill(&ours).await;
    let first = Content::of(&ours, old_revision).await;
    assert_eq!(first.now.len(), KEYS - DELETED);
    assert_eq!(first.leases.len(), LEASES as usize);
    let saved = save_snapshot(&ours, &etcdctl, &folder.path().join("ours.db"));
    drop(ours);

    let theirs = start_member(&etcd, folder.path(), "theirs", Some((&etcdctl, &saved))).await;
    assert!(Content::of(&theirs, old_revision).await == first, "etcd has the same content");
    let saved = save_snapshot(&theirs, &etcdctl, &folder.path().join("theirs.db"));
    drop(theirs);

    let again = start_member(&node, folder.path(), "again", Some((&ctl, &saved))).await;
    assert!(Content::of(&again, old_revision).await == first, "raft-node has the same content");
}
