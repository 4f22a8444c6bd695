//! Checks of requests that do not need the state. The API layer calls these functions before it
//! proposes a request. Nested transactions are checked too.
//!
//! Compare `etcd-io/etcd server/etcdserver/api/v3rpc/key.go`.

use std::collections::BTreeSet;

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    range_request::SortTarget, request_op::Request,
};

use super::command::Op;
use super::error::KvError;
use super::keys::KeyRange;
use super::range_set::RangeSet;

/// Longest time to live of a lease, in seconds. Larger values would overflow when converted to
/// nanoseconds.
pub const MAX_LEASE_TTL_SECONDS: i64 = 9_000_000_000;

/// Validates any operation before it is proposed. `max_txn_ops` is the flag `--max-txn-ops`.
pub fn check_op(op: &Op, max_txn_ops: usize) -> Result<(), KvError> {
    match op {
        Op::Put(request) => check_put(request),
        Op::DeleteRange(request) => check_delete_range(request),
        Op::Txn(request) => check_txn(request, max_txn_ops),
        Op::LeaseGrant { ttl_seconds, .. } => check_lease_ttl(*ttl_seconds),
        Op::Compact(_)
        | Op::RaiseRevision { .. }
        | Op::LeaseRevoke { .. }
        | Op::Publish { .. }
        | Op::ChangeMembers(_)
        | Op::Alarm(_)
        | Op::Auth(_) => Ok(()),
        Op::As(_, op) => check_op(op, max_txn_ops),
    }
}

/// Checks a range request.
pub fn check_range(request: &RangeRequest) -> Result<(), KvError> {
    check_key(&request.key)?;
    // Same as etcd 3.6. A 3.5 member crashes on an unknown sort target.
    let target = SortTarget::try_from(request.sort_target);
    target.map(|_| ()).map_err(|_| KvError::SortUnknown)
}

/// Checks a put request.
pub fn check_put(request: &PutRequest) -> Result<(), KvError> {
    check_key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(KvError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(KvError::LeaseProvided);
    }
    Ok(())
}

/// Checks a delete request.
pub fn check_delete_range(request: &DeleteRangeRequest) -> Result<(), KvError> {
    check_key(&request.key)
}

/// Checks the requested time to live of a lease.
pub fn check_lease_ttl(ttl_seconds: i64) -> Result<(), KvError> {
    if ttl_seconds > MAX_LEASE_TTL_SECONDS {
        return Err(KvError::LeaseTtlTooLarge);
    }
    Ok(())
}

/// Checks a transaction including nested ones: keys, number of operations, and that no key is
/// written twice.
pub fn check_txn(request: &TxnRequest, max_txn_ops: usize) -> Result<(), KvError> {
    check_txn_ops(request, max_txn_ops)?;
    branch_writes(&request.success)?;
    branch_writes(&request.failure)?;
    Ok(())
}

/// Whether an operation can make the state grow. Such operations are refused while a `NOSPACE`
/// alarm is active.
pub fn op_grows(op: &Op) -> bool {
    op_cost(op) > 0
}

/// Estimated size of a put besides its key and value, in bytes. etcd uses the same estimate for its
/// quota.
const PUT_COST: usize = 256;

/// Estimated size of a lease, in bytes, as in etcd.
const LEASE_COST: usize = 64;

/// Upper bound of the bytes an operation can add to the state, estimated as etcd does; 0 if the
/// operation cannot make the state grow. Unlike in etcd, the puts of nested transactions count.
pub fn op_cost(op: &Op) -> u64 {
    fn of_put(put: &PutRequest) -> usize {
        PUT_COST + put.key.len() + put.value.len()
    }
    fn of_branch(ops: &[RequestOp]) -> usize {
        let costs = ops.iter().map(|op| match &op.request {
            Some(Request::RequestPut(put)) => of_put(put),
            Some(Request::RequestTxn(nested)) => of_txn(nested),
            Some(Request::RequestRange(_) | Request::RequestDeleteRange(_)) | None => 0,
        });
        costs.sum()
    }
    fn of_txn(request: &TxnRequest) -> usize {
        of_branch(&request.success).max(of_branch(&request.failure))
    }
    let bytes = match op {
        Op::Put(request) => of_put(request),
        Op::Txn(request) => of_txn(request),
        Op::LeaseGrant { .. } => LEASE_COST,
        Op::DeleteRange(_)
        | Op::Compact(_)
        | Op::RaiseRevision { .. }
        | Op::LeaseRevoke { .. }
        | Op::Publish { .. }
        | Op::ChangeMembers(_)
        | Op::Alarm(_)
        | Op::Auth(_) => 0,
        Op::As(_, op) => return op_cost(op),
    };
    bytes as u64
}

/// Whether any branch of a transaction can write. If not, the transaction is a read.
pub fn txn_writes(request: &TxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|op| match &op.request {
        Some(Request::RequestPut(_) | Request::RequestDeleteRange(_)) => true,
        Some(Request::RequestTxn(nested)) => txn_writes(nested),
        Some(Request::RequestRange(_)) | None => false,
    })
}

/// Whether a transaction has ranges, all of them serializable, and no other operation. It can then
/// be answered from the local store without asking the leader. As in etcd, a nested transaction is
/// always linearizable. Unlike in etcd, so is one without operations: its client has not asked for
/// old data.
pub fn txn_is_serializable(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure).peekable();
    ops.peek().is_some()
        && ops.all(|op| match &op.request {
            Some(Request::RequestRange(range)) => range.serializable,
            Some(
                Request::RequestPut(_) | Request::RequestDeleteRange(_) | Request::RequestTxn(_),
            )
            | None => false,
        })
}

fn check_key(key: &Bytes) -> Result<(), KvError> {
    if key.is_empty() { Err(KvError::KeyNotProvided) } else { Ok(()) }
}

/// Checks the keys and the number of operations. The size of a transaction is the length of the
/// longest of its three lists. It is subtracted from `max_txn_ops`, and the result is the limit for
/// each nested transaction.
fn check_txn_ops(request: &TxnRequest, max_txn_ops: usize) -> Result<(), KvError> {
    let TxnRequest { compare, success, failure } = request;
    let ops = compare.len().max(success.len()).max(failure.len());
    let left = max_txn_ops.checked_sub(ops).ok_or(KvError::TooManyOps)?;
    compare.iter().try_for_each(|Compare { key, .. }| check_key(key))?;
    success.iter().chain(failure).try_for_each(|RequestOp { request }| match request {
        Some(Request::RequestRange(request)) => check_range(request),
        Some(Request::RequestPut(request)) => check_put(request),
        Some(Request::RequestDeleteRange(request)) => check_delete_range(request),
        Some(Request::RequestTxn(request)) => check_txn_ops(request, left),
        None => Err(KvError::KeyNotFound),
    })
}

/// Keys that one branch of a transaction can write.
#[derive(Default)]
struct Writes {
    puts: BTreeSet<Bytes>,
    deletes: RangeSet,
}

impl Writes {
    fn put(&mut self, key: &Bytes) -> Result<(), KvError> {
        if self.deletes.contains(key) || !self.puts.insert(key.clone()) {
            return Err(KvError::DuplicateKey);
        }
        Ok(())
    }

    /// Records a deletion. Ranges without an end are ignored, as in etcd: clients delete all keys
    /// and write new ones in one transaction.
    fn delete(&mut self, delete: &DeleteRangeRequest) {
        match KeyRange::new(&delete.key, &delete.range_end) {
            KeyRange::From(_) => {}
            range => drop(self.deletes.insert(&range)),
        }
    }

    /// Adds other writes without a check. It moves the smaller sets into the larger ones, so that
    /// deep nesting does not copy all keys at each level.
    fn merge(&mut self, other: Self) {
        let Self { mut puts, deletes } = other;
        if puts.len() > self.puts.len() {
            std::mem::swap(&mut self.puts, &mut puts);
        }
        self.puts.extend(puts);
        self.deletes.merge(deletes);
    }
}

/// Collects the writes of one branch and of its nested transactions. Fails if a key is written
/// twice. The two branches of a nested transaction may write the same key, because only one of them
/// runs.
///
/// The order of the checks is the same as in etcd. A deletion of this level conflicts with every
/// put of the branch. A deletion of a nested transaction conflicts only with puts that are checked
/// after that transaction.
fn branch_writes(ops: &[RequestOp]) -> Result<Writes, KvError> {
    let mut all = Writes::default();
    for op in ops {
        if let Some(Request::RequestDeleteRange(delete)) = &op.request {
            all.delete(delete);
        }
    }
    for op in ops {
        if let Some(Request::RequestTxn(nested)) = &op.request {
            let mut either = branch_writes(&nested.success)?;
            either.merge(branch_writes(&nested.failure)?);
            if all.deletes.contains_any(&either.puts) || !all.puts.is_disjoint(&either.puts) {
                return Err(KvError::DuplicateKey);
            }
            all.merge(either);
        }
    }
    for op in ops {
        if let Some(Request::RequestPut(put)) = &op.request {
            all.put(&put.key)?;
        }
    }
    Ok(all)
}
