//! The calls of a scenario's programs as lines of text.

use std::collections::BTreeMap;

use lab_protocol::{
    Call, CallEvent, Compare, CompareResult, CompareTarget, MemberNo, OpId, Outcome, TxnOp,
    TxnResult, WatchContent, WatchEventKind, WatchFilter, WatchRequest,
};

/// Number of rows or changes that a line names.
const MAX_NAMED: usize = 3;

/// Describes the events of connections, each answer with its request.
#[derive(Debug, Default)]
pub(super) struct CallLines {
    /// The requests without an answer.
    open: BTreeMap<(MemberNo, OpId), Option<Call>>,
}

impl CallLines {
    /// Returns the line of an event; `None` if it has none.
    pub(super) fn describe(&mut self, copy: MemberNo, event: &CallEvent) -> Option<String> {
        Some(match event {
            CallEvent::Connected { .. } | CallEvent::Disconnected { .. } => return None,
            CallEvent::Invoked { op, member, method, call } => {
                self.open.insert((copy, *op), call.clone());
                format!(
                    "#{} > {member} {method} {}",
                    op.0,
                    call.as_ref().map(request).unwrap_or_default()
                )
            }
            CallEvent::Returned { op, outcome, .. } => {
                format!("#{} < {}", op.0, answer(self.open.remove(&(copy, *op)).flatten(), outcome))
            }
            CallEvent::WatchOpened { watch, member, request } => {
                format!("#{} > {member} Watch {}", watch.0, watched(request))
            }
            CallEvent::WatchHeard { watch, response } => {
                format!("#{} < {}", watch.0, heard(&response.content, response.revision))
            }
            CallEvent::WatchClosed { watch, why, .. } => format!("#{} ended: {why}", watch.0),
            CallEvent::Hit { fault, op: Some(op) } => format!("#{} fault: {fault}", op.0),
            CallEvent::Hit { fault, op: None } => format!("fault: {fault}"),
            CallEvent::Unread(what) => format!("not read: {what}"),
            CallEvent::UnreadWrite => "this can contain writes".to_owned(),
            CallEvent::TooMany => "later calls are left out".to_owned(),
        })
    }
}

/// Joins the first items, and counts the others.
fn first_of(items: impl ExactSizeIterator<Item = String>) -> String {
    let more = items.len().checked_sub(MAX_NAMED + 1).map(|more| format!("{} more", more + 1));
    Vec::from_iter(items.take(MAX_NAMED).chain(more)).join(", ")
}

fn request(call: &Call) -> String {
    let operations = |all: &[TxnOp]| first_of(all.iter().map(operation));
    match call {
        Call::Txn { compare, then, .. } if compare.is_empty() => operations(then),
        Call::Txn { compare, then, otherwise } => {
            let otherwise = otherwise.first().map(|_| format!(" else {}", operations(otherwise)));
            let compare = first_of(compare.iter().map(comparison));
            format!("if {compare} then {}{}", operations(then), otherwise.unwrap_or_default())
        }
        Call::LeaseGrant { ttl_seconds } => format!("{ttl_seconds} s"),
        Call::LeaseKeepAlive { lease }
        | Call::LeaseRevoke { lease }
        | Call::LeaseTimeToLive { lease } => {
            format!("lease {lease:x}")
        }
        Call::Compact { revision } => format!("revision {revision}"),
        Call::Put { key, .. } | Call::Get { key, .. } | Call::Delete { key } => key.clone(),
    }
}

fn operation(operation: &TxnOp) -> String {
    match operation {
        TxnOp::Range { keys } => format!("get {keys}"),
        TxnOp::Put { key, value, lease: 0 } => format!("put {key}={value}"),
        TxnOp::Put { key, value, lease } => format!("put {key}={value} with lease {lease:x}"),
        TxnOp::Delete { keys } => format!("delete {keys}"),
    }
}

fn comparison(Compare { key, result, target }: &Compare) -> String {
    let operator = match result {
        CompareResult::Equal => "=",
        CompareResult::Greater => ">",
        CompareResult::Less => "<",
        CompareResult::NotEqual => "!=",
    };
    let (property, expected) = match target {
        CompareTarget::Value(value) => ("value", value.clone()),
        CompareTarget::Version(count) => ("version", count.to_string()),
        CompareTarget::CreateRevision(revision) => ("create", revision.to_string()),
        CompareTarget::ModRevision(revision) => ("mod", revision.to_string()),
        CompareTarget::Lease(lease) => ("lease", format!("{lease:x}")),
    };
    format!("{property}({key}) {operator} {expected}")
}

fn answer(call: Option<Call>, outcome: &Outcome) -> String {
    match (call, outcome) {
        (_, Outcome::Fail { error }) => format!("failed: {error}"),
        (_, Outcome::Info { error }) => format!("unknown: {error}"),
        (Some(Call::LeaseGrant { .. }), Outcome::Ok(answer)) => {
            format!("lease {:x}", answer.number)
        }
        (Some(Call::LeaseKeepAlive { .. } | Call::LeaseTimeToLive { .. }), Outcome::Ok(answer)) => {
            match answer.number {
                ..=0 => "the lease has ended".to_owned(),
                seconds => format!("{seconds} s left"),
            }
        }
        (_, Outcome::Ok(_)) => "ok".to_owned(),
        (_, Outcome::Txn(answer)) => {
            let result = |result: &TxnResult| match result {
                TxnResult::Range(rows) if rows.is_empty() => ": no key".to_owned(),
                TxnResult::Range(rows) => {
                    format!(
                        ": {}",
                        first_of(rows.iter().map(|row| format!("{}={}", row.key, row.value)))
                    )
                }
                TxnResult::Put => String::new(),
                TxnResult::Deleted(count) => format!(": {count} deleted"),
            };
            let start = if answer.succeeded { "ok" } else { "the comparison failed" };
            let results = String::from_iter(answer.results.iter().take(MAX_NAMED).map(result));
            format!("{start} in revision {}{results}", answer.revision)
        }
    }
}

fn watched(request: &WatchRequest) -> String {
    let start = match request.start_revision {
        ..=0 => "now".to_owned(),
        revision => format!("revision {revision}"),
    };
    let filters = request.filters.iter().map(|filter| match filter {
        WatchFilter::NoPut => ", without puts",
        WatchFilter::NoDelete => ", without deletions",
    });
    format!("{} from {start}{}", request.keys, filters.collect::<String>())
}

fn heard(content: &WatchContent, revision: i64) -> String {
    match content {
        WatchContent::Created => format!("created in revision {revision}"),
        WatchContent::Progress => format!("no change up to revision {revision}"),
        WatchContent::Compacted { compact_revision } => {
            format!("compacted up to revision {compact_revision}")
        }
        WatchContent::Canceled { why } => format!("cancelled: {why}"),
        WatchContent::Events(events) => first_of(events.iter().map(|event| {
            let row = &event.row;
            match event.kind {
                WatchEventKind::Put => {
                    format!("{}={} in revision {}", row.key, row.value, row.mod_revision)
                }
                WatchEventKind::Delete => {
                    format!("{} deleted in revision {}", row.key, row.mod_revision)
                }
            }
        })),
    }
}
