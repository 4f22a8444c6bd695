//! Makes a snapshot from the directory of a stopped etcd, version 3.4 to 3.7.
//!
//! ```text
//!   member/wal/*.wal ─► frames ─► log ─► entries after the database's index ─► request
//!                                                                                 │
//!   member/snap/db ───► start: the newest sound state that the log continues ──► replay
//!                                 │                                               │
//!                                 └─► old rows ─────► snapshot ◄───── new rows ◄──┘
//! ```
//!
//! `rescue` runs these steps and makes the report, with the `traces` that the log has of the
//! member's past. `search` is the entry: it runs a rescue, and if other files can have more, a
//! `salvage`, which joins all readable rows with all readable entries.
//!
//! The replay does not use the state machine of `raft-node`. That has an index of all keys in
//! memory, and applies some requests differently on purpose.
//!
//! Left out: the keys of the v2 API, which etcd's own snapshots do not have either.
//!
//! Source: `etcd-io/etcd server/etcdserver/{apply,apply_auth,server}.go`, `server/auth/store.go`
//! and `server/wal/decoder.go` of 3.5.

mod alarms;
mod early_leases;
mod fatal;
mod frames;
mod guards;
mod keys;
mod log;
mod members;
mod ranges;
mod remains;
mod replay;
mod request;
mod rescue;
mod salvage;
mod search;
mod start;
mod traces;
mod user_messages;
mod users;

pub use replay::Disputed;
pub use rescue::{Rescue, Rescued};
pub use salvage::{KeyList, Loss, Salvaged, Span};
pub use search::{Exporter, Found};
