//! The state machine: etcd's multi-version key space, its leases, and the users.
//!
//! ```text
//!   log entry ─► Command ─► Store::apply ───┬─► Response, the same on every member
//!                                           ├─► RevisionEvents ─► watches
//!                                           └─► Changes ─► flush thread ─► Rows (on disk)
//!                                                                            │
//!   reads  ─────────────────► Store::range ◄── index and newest rows in RAM ◄┘
//! ```
//!
//! Every write of a key adds a new *row*, named by its revision; no row is overwritten. An index in
//! RAM maps each key to the rows of its versions. Rows are written to disk after the client has its
//! response. This is safe because the write is already in the Raft log: after a crash it is
//! replayed.
//!
//! Invariants
//! - Deterministic: no clock, file, socket or random number. The same commands in the same order
//!   produce the same store, the same responses and the same refusals.
//! - Each write has one revision, however many keys it changes. A write that changes no key has
//!   none.
//! - All checks that can refuse a request run before anything is changed.
//! - A failed disk read is never a response. It is a [`RowsError`], and the node stops.
//!
//! This module does not contain members or time. The leader's
//! [`Lessor`](crate::lease::Lessor) decides when a lease expires. The leader then proposes a
//! revoke, which comes through the log like any other command.

mod auth;
mod bootstrap_mark;
mod change;
mod check;
mod command;
mod error;
mod few;
mod history;
mod index;
mod index_key;
mod keys;
mod origin;
mod range_set;
mod row;
mod session;
mod store;
#[cfg(test)]
mod tests;
mod work;

pub use auth::{
    Actor, Auth, AuthChange, AuthError, ETCD_BUCKETS, StreamUser, TokenChange, TokenDigest, User,
    etcd_row_key,
};
pub use bootstrap_mark::{BootstrapMark, OTHER_BOOTSTRAP};
pub use change::{Change, Table};
pub use check::{
    MAX_LEASE_TTL_SECONDS, check_delete_range, check_lease_ttl, check_op, check_put, check_range,
    check_txn, op_cost, op_grows, txn_is_serializable, txn_writes,
};
pub use command::{Command, CommandError, CommandId, Op, brief};
pub use error::{CodeNumber, KvError, LoadError, ReadError, RowsError};
pub use history::RevisionEvents;
pub use keys::KeyRange;
pub use origin::Origin;
pub use row::{ROW_KEY_BYTES, RowError, RowKey, RowKind, decode_row};
pub use session::{Admission, MAX_RUNS, Sessions};
pub use store::{
    Access, ApplyResult, EventFilter, EventLimits, EventPage, Executed, HashKv, Hashing,
    KEY_OVERHEAD_BYTES, Lease, LeaseChange, Loader, Measuring, MemoryRows, Reading, Reads,
    Response, Right, Rows, STEP_BYTES, Store, TxnCost, changes_after_import, origin_row,
    raise_due_row,
};
