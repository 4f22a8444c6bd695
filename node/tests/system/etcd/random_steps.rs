//! Generates the steps of [`random_calls`](super::random_calls).
//!
//! A positive revision in a step is an age: 1 is the next revision, 2 the current one, and so on.

use bytes::Bytes;
use etcd_api::etcdserverpb::{self as pb, compare::TargetUnion, request_op::Request as Op};
use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::prelude::*;

pub(super) const MAX_REQUEST_BYTES: usize = 16 << 10;

pub(super) const MAX_TXN_OPS: usize = 6;

/// A key that is in every range without an end.
pub(super) const LAST_KEY: &[u8] = b"\xff\xff\xff";

#[derive(Clone, Debug)]
pub(super) enum Step {
    Put(pb::PutRequest),
    Range(pb::RangeRequest),
    Delete(pb::DeleteRangeRequest),
    Txn(pb::TxnRequest),
    Compact(i64),
    Grant(pb::LeaseGrantRequest),
    Revoke(i64),
    TimeToLive(i64),
    Watch(pb::WatchCreateRequest),
    Restart,
    Restore { from_the_other: bool },
}

/// One of a few keys, rarely the empty one. Go sorts up to twelve keys in a stable way.
fn key() -> impl Strategy<Value = Bytes> {
    const KEYS: [&[u8]; 8] = [b"a", b"a\0", b"a/1", b"b", b"c", b"\0", b"\xff", &[b'v'; 4000]];
    let usual = prop::sample::select(&KEYS[..]).prop_map(Bytes::from_static);
    prop_oneof![60 => usual, 1 => Just(Bytes::new())]
}

fn range_end() -> impl Strategy<Value = Bytes> {
    prop_oneof![Just(Bytes::new()), Just(Bytes::from_static(b"\0")), key()]
}

fn value() -> impl Strategy<Value = Bytes> {
    // gRPC refuses a message that exceeds the limit by 512 KiB.
    let near = |limit: usize| limit - 60..limit + 10;
    let (request, message) = (near(MAX_REQUEST_BYTES), near(MAX_REQUEST_BYTES + (512 << 10)));
    prop_oneof![80 => 0..4_usize, 4 => request, 1 => message].prop_map(|n| vec![b'v'; n].into())
}

fn age() -> impl Strategy<Value = i64> {
    prop_oneof![8 => Just(0), 3 => 1..5_i64, 3 => 1..40_i64, 1 => Just(-1)]
}

fn lease() -> impl Strategy<Value = i64> {
    prop::sample::select(&[1, 2, i64::MAX, -1][..])
}

prop_compose! {
    fn put()(
        key in key(), value in value(), lease in prop_oneof![3 => Just(0), 1 => lease()],
        prev_kv: bool, ignore_value in weighted(0.1), ignore_lease in weighted(0.1),
    ) -> pb::PutRequest {
        let value = if ignore_value && value.len() != 1 { Bytes::new() } else { value };
        pb::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease }
    }
}

prop_compose! {
    fn range()(
        (key, range_end) in (key(), range_end()), revision in age(),
        limit in prop_oneof![3 => Just(0), 3 => -1..4_i64, 1 => Just(i64::MAX)],
        sort in prop::option::of((0..3, 0..5)),
        serializable: bool, keys_only in weighted(0.2), count_only in weighted(0.1),
        bounds in prop::array::uniform4(prop_oneof![9 => Just(0), 1 => -1..80_i64]),
    ) -> pb::RangeRequest {
        let (sort_order, sort_target) = sort.unwrap_or_default();
        let [min_mod_revision, max_mod_revision, min_create_revision, max_create_revision] = bounds;
        pb::RangeRequest {
            key, range_end, limit, revision, sort_order, sort_target, serializable, keys_only,
            count_only, min_mod_revision, max_mod_revision, min_create_revision, max_create_revision,
        }
    }
}

prop_compose! {
    fn delete()(key in key(), range_end in range_end(), prev_kv: bool) -> pb::DeleteRangeRequest {
        pb::DeleteRangeRequest { key, range_end, prev_kv }
    }
}

prop_compose! {
    /// The target of one comparison in ten does not fit its value.
    fn compare()(
        key in key(), range_end in range_end(), result in 0..4,
        other_target in prop::option::weighted(0.1, 0..5),
        (target, with) in prop_oneof![
            (0..4_i64).prop_map(|version| (0, TargetUnion::Version(version))),
            age().prop_map(|age| (1, TargetUnion::CreateRevision(age))),
            age().prop_map(|age| (2, TargetUnion::ModRevision(age))),
            value().prop_map(|value| (3, TargetUnion::Value(value))),
            (0..3_i64).prop_map(|lease| (4, TargetUnion::Lease(lease))),
        ],
    ) -> pb::Compare {
        let target = other_target.unwrap_or(target);
        pb::Compare { key, range_end, result, target, target_union: Some(with) }
    }
}

/// A transaction with `depth` levels below it.
fn txn(depth: u8) -> BoxedStrategy<pb::TxnRequest> {
    let plain = prop_oneof![
        3 => range().prop_map(Op::RequestRange),
        2 => put().prop_map(Op::RequestPut),
        1 => delete().prop_map(Op::RequestDeleteRange),
    ];
    let op = match depth {
        0 => plain.boxed(),
        _ => prop_oneof![5 => plain, 1 => txn(depth - 1).prop_map(Op::RequestTxn)].boxed(),
    };
    let op = op.prop_map(|op| pb::RequestOp { request: Some(op) });
    let ops = prop_oneof![9 => vec(op.clone(), 0..4), 1 => vec(op, MAX_TXN_OPS..=MAX_TXN_OPS + 1)];
    (vec(compare(), 0..3), ops.clone(), ops)
        .prop_map(|(compare, success, failure)| pb::TxnRequest { compare, success, failure })
        .boxed()
}

prop_compose! {
    fn watch()(
        key in key(), age in age(), prev_kv: bool, without_deletions in weighted(0.2),
    ) -> pb::WatchCreateRequest {
        let filters = if without_deletions { vec![1] } else { Vec::new() };
        let (range_end, start_revision) = ("\0".into(), age.max(0));
        let all = pb::WatchCreateRequest::default();
        pb::WatchCreateRequest { key, range_end, start_revision, prev_kv, filters, ..all }
    }
}

/// A sequence of steps. Most are calls that take a millisecond.
pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    // The longest time to live, and one second more.
    let ttl = prop::sample::select(&[5_000, 9_000_000_000, 9_000_000_001][..]);
    let step = prop_oneof![
        50 => put().prop_map(Step::Put),
        40 => range().prop_map(Step::Range),
        10 => delete().prop_map(Step::Delete),
        70 => txn(2).prop_map(Step::Txn),
        // A compaction at revision 0 is in `differences.md`.
        6 => age().prop_map(|age| Step::Compact(if age == 0 { 2 } else { age })),
        8 => (lease(), ttl).prop_map(|(id, ttl)| Step::Grant(pb::LeaseGrantRequest { id, ttl })),
        3 => lease().prop_map(Step::Revoke),
        4 => lease().prop_map(Step::TimeToLive),
        5 => watch().prop_map(Step::Watch),
        1 => Just(Step::Restart),
        1 => any::<bool>().prop_map(|from_the_other| Step::Restore { from_the_other }),
    ];
    vec(step, 0..400)
}
