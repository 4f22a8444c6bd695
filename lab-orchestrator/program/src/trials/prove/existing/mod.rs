//! A cluster that the user owns and that other clients use at the same time.
//!
//! ```text
//!  connect ─► clients of the proof, below one prefix ─► remove
//! ```
//!
//! Invariants:
//! - The proof writes only keys with one prefix. No key had this prefix before.
//! - There are no faults, and nothing is compacted or defragmented.
//! - After the proof, also after an error or a signal, its keys and leases are removed, and nothing
//!   else.
//!
//! The proof refuses a cluster whose quota it could reach.

mod connect;
mod quota;
mod remove;

pub(super) use connect::{ExistingCluster, connect};
