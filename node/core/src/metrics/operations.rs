//! Counts the operations on keys and leases, and measures how long commands take to apply.
//!
//! Every member counts each write, and only its own clients' reads. As in etcd, a comparison counts
//! as a range, and a "transaction" is one access to the store with more than one operation.
//!
//! Source: etcd-io/etcd `server/storage/mvcc/metrics_txn.go` and `server/etcdserver/apply`.

use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use etcd_api::etcdserverpb::{TxnRequest, TxnResponse, response_op::Response as OpResponse};
use prometheus::{Histogram, HistogramVec, IntCounter};

use super::factory::{MetricFactory, doubling_buckets};
use crate::kv::{ApplyResult, AuthChange, KvError, Op, Response, txn_writes};

/// A command that takes longer to apply is slow. Same as in etcd.
const SLOW_APPLY: Duration = Duration::from_millis(100);

/// Metrics of executed commands and reads.
pub struct OperationMetrics {
    ranges: IntCounter,
    puts: IntCounter,
    deletes: IntCounter,
    txns: IntCounter,
    leases_granted: IntCounter,
    leases_revoked: IntCounter,
    slow_applies: IntCounter,
    apply_seconds: HistogramVec,
}

impl OperationMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        Self {
            ranges: factory.counter("etcd_mvcc_range_total", "Ranges read on this member."),
            puts: factory.counter("etcd_mvcc_put_total", "Puts applied."),
            deletes: factory.counter("etcd_mvcc_delete_total", "Deletes applied."),
            txns: factory
                .counter("etcd_mvcc_txn_total", "Transactions with more than one operation."),
            leases_granted: factory.counter("etcd_debugging_lease_granted_total", "New leases."),
            leases_revoked: factory
                .counter("etcd_debugging_lease_revoked_total", "Revoked or expired leases."),
            slow_applies: factory.counter(
                "etcd_server_slow_apply_total",
                "Commands that took longer than 100 ms to apply.",
            ),
            apply_seconds: factory.histograms(
                "etcd_server_apply_duration_seconds",
                "Seconds it took to apply a command.",
                &["version", "op", "success"],
                doubling_buckets(0.0001, 20),
            ),
        }
    }

    /// Counts a range outside a transaction.
    pub fn count_range(&self) {
        self.ranges.inc();
    }

    /// Counts an executed transaction.
    pub fn count_txn(&self, request: &TxnRequest, response: &TxnResponse) {
        let compares = request.compare.len() as u64;
        self.ranges.inc_by(compares);
        let operations = self.count_branch(response);
        // etcd compares and writes in two accesses.
        if txn_writes(request) {
            self.count_access(compares);
            self.count_access(operations);
        } else {
            self.count_access(compares + operations);
        }
    }

    /// Counts the operations of the executed branches. Returns their number.
    fn count_branch(&self, response: &TxnResponse) -> u64 {
        let count = |response: &OpResponse| {
            match response {
                OpResponse::ResponseRange(_) => self.ranges.inc(),
                OpResponse::ResponsePut(_) => self.puts.inc(),
                OpResponse::ResponseDeleteRange(_) => self.deletes.inc(),
                OpResponse::ResponseTxn(nested) => return self.count_branch(nested),
            }
            1
        };
        response.responses.iter().filter_map(|op| op.response.as_ref()).map(count).sum()
    }

    fn count_access(&self, operations: u64) {
        if operations > 1 {
            self.txns.inc();
        }
    }

    /// Counts the effects of a command.
    fn count_command(&self, op: &Op, applied: &ApplyResult) {
        match (op, &applied.result) {
            (Op::Put(_), Ok(_)) => self.puts.inc(),
            (Op::DeleteRange(_), Ok(_)) => self.deletes.inc(),
            (Op::Txn(request), Ok(Response::Txn(response))) => self.count_txn(request, response),
            (Op::LeaseGrant { .. }, Ok(_)) => self.leases_granted.inc(),
            (Op::LeaseRevoke { .. }, Ok(_)) => {
                let keys = applied.revision_events.as_ref().map_or(0, |new| new.events.len());
                self.leases_revoked.inc();
                self.deletes.inc_by(keys as u64);
                self.count_access(keys as u64);
            }
            // All other commands, and refused ones, change no key.
            _ => {}
        }
    }
}

/// The kind of a command and whether it has succeeded. It decides the labels of the duration.
type CommandKind = (Discriminant<Op>, Option<Discriminant<AuthChange>>, bool);

/// The histograms that the apply thread has used, so that each is looked up by name only once.
#[derive(Default)]
pub(crate) struct ApplyDurations(Vec<(CommandKind, Histogram)>);

impl ApplyDurations {
    /// Records a command that was applied or refused.
    pub(crate) fn record(
        &mut self,
        metrics: &OperationMetrics,
        op: &Op,
        applied: &ApplyResult,
        took: Duration,
    ) {
        let (_, op) = op.split();
        metrics.count_command(op, applied);
        if took > SLOW_APPLY {
            metrics.slow_applies.inc();
        }
        // As in etcd, a repeated compaction is no failure.
        let success = matches!(applied.result, Ok(_) | Err(KvError::Compacted));
        let change = if let Op::Auth(change) = op { Some(discriminant(change)) } else { None };
        let kind = (discriminant(op), change, success);
        let at = self.0.iter().position(|(known, _)| *known == kind).unwrap_or_else(|| {
            let labels = ["v3", label(op), if success { "true" } else { "false" }];
            self.0.push((kind, metrics.apply_seconds.with_label_values(&labels)));
            self.0.len() - 1
        });
        self.0[at].1.observe(took.as_secs_f64());
    }
}

/// Returns etcd's name of a command.
fn label(op: &Op) -> &'static str {
    match op {
        Op::Put(_) => "Put",
        Op::DeleteRange(_) => "DeleteRange",
        Op::Txn(_) => "Txn",
        Op::Compact(_) | Op::RaiseRevision { .. } => "Compaction",
        Op::LeaseGrant { .. } => "LeaseGrant",
        Op::LeaseRevoke { .. } => "LeaseRevoke",
        Op::Alarm(_) => "Alarm",
        Op::Auth(AuthChange::Enable) => "AuthEnable",
        Op::Auth(AuthChange::Disable) => "AuthDisable",
        Op::Auth(AuthChange::LogIn { .. }) => "Authenticate",
        Op::Auth(AuthChange::AddUser { .. }) => "AuthUserAdd",
        Op::Auth(AuthChange::DeleteUser { .. }) => "AuthUserDelete",
        Op::Auth(AuthChange::ChangePassword { .. }) => "AuthUserChangePassword",
        Op::Auth(AuthChange::GrantRole { .. }) => "AuthUserGrantRole",
        Op::Auth(AuthChange::RevokeRole { .. }) => "AuthUserRevokeRole",
        Op::Auth(AuthChange::AddRole { .. }) => "AuthRoleAdd",
        Op::Auth(AuthChange::DeleteRole { .. }) => "AuthRoleDelete",
        Op::Auth(AuthChange::GrantPermission { .. }) => "AuthRoleGrantPermission",
        Op::Auth(AuthChange::RevokePermission { .. }) => "AuthRoleRevokePermission",
        Op::Publish { .. } | Op::ChangeMembers(_) | Op::As(..) => "unknown",
    }
}
