//! Converts the answers of members to outcomes, as the lab's clients do.

use bytes::Bytes;
use etcd_api::etcdserverpb::{RangeRequest, TxnRequest};
use lab_protocol::{Answer, Outcome, TxnAnswer};
use node_core::handle::{LeaseResponse, Refusal};
use node_core::kv::Response;
use node_core::request::Request;
use node_protocol::Status;
use node_service::api::ClientError;

use crate::member::Running;

/// A call that waits for its answer.
pub(in crate::world) enum PendingRequest {
    /// A command.
    Write(Request<Result<Response, ClientError>>),
    /// A linearizable read.
    Barrier { passed: Request<Result<(), Refusal>>, read: Read },
    /// A lease request. `value_if_missing` is the answer for a lease that does not exist.
    Lease { answer: Request<Result<LeaseResponse, Refusal>>, value_if_missing: i64 },
}

/// Content of a read.
pub(in crate::world) enum Read {
    /// One key.
    Key(String),
    /// A transaction that only reads.
    Txn(TxnRequest),
}

impl PendingRequest {
    /// Returns the outcome if there is one.
    pub(in crate::world) fn poll(&mut self, running: &Running, status: &Status) -> Option<Outcome> {
        let result = match self {
            Self::Write(response) => response.poll()?.map(|response| to_outcome(response, status)),
            Self::Barrier { passed, read } => {
                passed.poll()?.map(|()| read.execute(running, status)).map_err(ClientError::from)
            }
            Self::Lease { answer, value_if_missing } => answer
                .poll()?
                .map(|answer| remaining_ttl(answer, *value_if_missing, running, status))
                .map_err(ClientError::from),
        };
        Some(result.unwrap_or_else(|error| error_to_outcome(&error)))
    }
}

/// Converts an error. A refused command has no effect; after any other error the outcome is
/// unknown.
fn error_to_outcome(error: &ClientError) -> Outcome {
    // The other errors come before the proposal.
    let ClientError::Refused(refusal) = error else {
        let (_, text) = error.client_error();
        return Outcome::Fail { error: text.into() };
    };
    let error = refusal.to_string();
    match refusal {
        Refusal::Kv(_) | Refusal::Cluster(_) | Refusal::TooManyRequests => Outcome::Fail { error },
        _ => Outcome::Info { error },
    }
}

impl Read {
    /// Reads the member's current state.
    pub(super) fn execute(&self, running: &Running, status: &Status) -> Outcome {
        let term = status.term.0;
        let store = running.shared().store.read();
        match self {
            Self::Key(key) => {
                let key = Bytes::copy_from_slice(key.as_bytes());
                let request = RangeRequest { key, ..RangeRequest::default() };
                let answer = store.range(&request).expect("a range of one key");
                let row = answer.kvs.first();
                let value = row.map(|row| (lab_core::wire::text(&row.value), row.mod_revision));
                let revision = answer.header.unwrap_or_default().revision;
                Outcome::Ok(Answer { revision, term, value, number: answer.count })
            }
            Self::Txn(request) => {
                let answer = store.read_txn(request).expect("ranges of the present");
                Outcome::Txn(Box::new(TxnAnswer { term, ..lab_core::wire::txn_answer(answer) }))
            }
        }
    }
}

/// Returns the remaining seconds of a lease, or `value_if_missing` if it does not exist.
fn remaining_ttl(
    response: LeaseResponse,
    value_if_missing: i64,
    running: &Running,
    status: &Status,
) -> Outcome {
    let number = match response {
        LeaseResponse::Known { ttl_seconds, .. } => ttl_seconds,
        LeaseResponse::Unknown => value_if_missing,
    };
    let revision = running.shared().store.read().revision().0;
    Outcome::Ok(Answer { revision, term: status.term.0, value: None, number })
}

fn to_outcome(response: Response, status: &Status) -> Outcome {
    let term = status.term.0;
    let (header, number) = match response {
        Response::Put(put) => (put.header, 0),
        Response::DeleteRange(deleted) => (deleted.header, deleted.deleted),
        Response::LeaseGrant(granted) => (granted.header, granted.id),
        Response::LeaseRevoke(revoked) => (revoked.header, 0),
        Response::Compact(compacted) => (compacted.header, 0),
        Response::Txn(txn) => {
            return Outcome::Txn(Box::new(TxnAnswer { term, ..lab_core::wire::txn_answer(txn) }));
        }
        other @ (Response::Unread(_)
        | Response::Range(_)
        | Response::Published
        | Response::ChangeMembers
        | Response::Alarm(_)
        | Response::Auth(_)) => {
            return Outcome::Info { error: format!("answered with {other:?}") };
        }
    };
    let revision = header.unwrap_or_default().revision;
    Outcome::Ok(Answer { revision, term, value: None, number })
}
