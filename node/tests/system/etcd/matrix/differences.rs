//! Lists the answers in which a version of etcd is known to differ from `raft-node`.

use testkit::Programs;

use super::callers::Token;
use super::calls::OK;
use super::table::Cell;

/// The answer of etcd to a call for which [`is_too_slow`] is true.
pub(super) const NOT_SENT: &str = "not sent";

/// A reason for different answers.
struct Difference {
    /// A version of etcd that is known to answer as `raft-node` does.
    equal_in: &'static str,
    reason: &'static str,
    /// Whether the reason explains this answer of etcd.
    explains: fn(&Cell, &str) -> bool,
}

const DIFFERENCES: &[Difference] = &[
    Difference {
        equal_in: "3.7.1",
        reason: "etcd checks only the first key of a watch without an end",
        explains: |cell, etcd| {
            cell.rpc == "watch" && cell.target.starts_with("from ") && etcd == OK
        },
    },
    Difference {
        equal_in: "3.7.1",
        reason: "etcd 3.5.30 reports its status only to root",
        explains: |cell, etcd| {
            let is_refused =
                ["permission denied", "not found"].iter().any(|end| etcd.ends_with(end));
            cell.rpc == "status" && is_refused
        },
    },
    Difference {
        equal_in: "3.7.1",
        reason: "etcd has no RangeStream",
        explains: |cell, etcd| cell.rpc == "get as a stream" && etcd.starts_with("Unimplemented"),
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd has neither AuthStatus nor Downgrade",
        explains: |cell, etcd| {
            matches!(cell.rpc, "auth status" | "downgrade") && etcd.starts_with("Unimplemented")
        },
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd checks no permission in a nested transaction",
        explains: |cell, etcd| cell.rpc.starts_with("nested txn") && etcd == OK,
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd checks neither prev_kv nor the lease of a put in a transaction",
        explains: |cell, etcd| {
            matches!(cell.rpc, "txn: put with prev_kv" | "txn: put b") && etcd == OK
        },
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd lets every client make this call",
        explains: |cell, etcd| match cell.rpc {
            "keep alive"
            | "time to live"
            | "time to live with keys"
            | "lease list"
            | "status"
            | "member list"
            | "linearizable member list"
            | "alarm list"
            | "alarm disarm" => etcd == OK,
            "lease grant" => etcd.ends_with("lease already exists"),
            "compact" => etcd.ends_with("future revision"),
            "move leader" => {
                etcd.ends_with("bad leader transferee") || etcd.ends_with("not leader")
            }
            _ => false,
        },
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd has another code for a bad token in an alarm call",
        explains: |cell, etcd| {
            cell.rpc.starts_with("alarm") && etcd == "Unknown: auth: invalid auth token"
        },
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd checks a token where none is needed",
        explains: |cell, etcd| {
            let needs_none = cell.token == Token::SentWhileOff || cell.rpc == "authenticate";
            let refusals = ["invalid auth token", "auth store is old", "ends without a response"];
            needs_none && refusals.iter().any(|refusal| etcd.contains(refusal))
        },
    },
    Difference {
        equal_in: "3.5.30",
        reason: "etcd refuses an old JWT of an administrator who revokes a lease",
        explains: |cell, etcd| {
            cell.rpc == "lease revoke" && cell.user == "administrator" && etcd.ends_with("is old")
        },
    },
    Difference {
        equal_in: "3.5.30",
        reason: "a follower of etcd forwards a promotion without the token",
        explains: |_, etcd| etcd == NOT_SENT,
    },
];

/// Returns the reason why the tested etcd gives this answer and `raft-node` the answer `ours`.
pub(super) fn reason(
    programs: &Programs,
    cell: &Cell,
    etcd: &str,
    ours: &str,
) -> Option<&'static str> {
    let has_ended =
        matches!(cell.token, Token::UserDeleted | Token::UserReplaced | Token::PasswordChanged);
    if has_ended && ours.ends_with("is old") {
        return Some("etcd accepts a JWT that is older than its user or its password");
    }
    let mut known = DIFFERENCES.iter().filter(|known| !programs.is_since(known.equal_in));
    known.find(|known| (known.explains)(cell, etcd)).map(|known| known.reason)
}

/// Whether the tested etcd would keep a processor busy with this call, until it times out.
pub(super) fn is_too_slow(programs: &Programs, cell: &Cell) -> bool {
    !programs.is_since("3.5.30")
        && cell.rpc == "member promote"
        && cell.token == Token::SentToFollower
        && cell.user == "administrator"
}
