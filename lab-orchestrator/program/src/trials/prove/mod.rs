//! Proofs: long runs of real processes under one kind of load, each with its own list of rules.
//!
//! ```text
//!  command ─► a lab of real members ◄── faults: leaders crash, or transfer their leadership
//!     │                 ▲
//!     └─► clients ──────┘  each connects to another member when its connection breaks
//!            │
//!            └─► observations: requests and answers ─► rules ─► Verdict ─► table, JSON, exit code
//! ```
//!
//! A scenario judges the operations of the lab's own workload. A proof has clients of its own,
//! because it tests a certain way of using the cluster: informers that list and watch, holders of
//! leases, ten thousand watchers. The lab provides the processes, ports and faults; the proof
//! controls the lab by commands.
//!
//! A rule is decided by a check of `lab-check` wherever one is as strict: [`journal`] passes the
//! observations to it. The module of each other rule says why it has no such check.
//!
//! Each client has a [`contact`]: its connection to a member, and the other members that it tries
//! when the connection breaks. [`written`] lists the keys and leases that the clients have written,
//! so that they can be removed from a user's cluster at the end.
//!
//! With `--endpoints` the same clients and rules test a cluster that the user owns: [`existing`].
//! Then there are no faults, and rules that need faults are left out.
//!
//! Invariants:
//! - A write without an answer may have happened or not; no rule assumes one of the two.
//! - The rules are pure functions of the observations, and tests show that they find violations.
//! - A rule with too few cases is *unknown*, not *valid*.
//!
//! The same seed repeats the random choices of the clients, but not the order of events: the
//! members are real processes.

mod cluster;
mod command;
mod common;
mod contact;
mod existing;
mod journal;
mod kubernetes;
mod lease_end;
mod leases;
mod rule;
mod watchers;
mod written;

pub(crate) use command::{ProveArgs, prove};
