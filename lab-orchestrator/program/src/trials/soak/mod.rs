//! `raft-lab soak`: for minutes or hours, injects all kinds of faults that a cluster must survive,
//! and judges the cluster.
//!
//! ```text
//!  window 1: sequences ────────────────────────────► idle, converged, read back ─► checks ─► verdict
//!            fault ─ fault ─┬ fault ─ …   all healed ┘            │
//!                           └ fault                               └─► the initial keys of window 2
//! ```
//!
//! A *sequence* has a few operations of one client.
//!
//! Each fault (`TimedFault`) lasts for a random time. It acts on processes, links, messages, disks,
//! clocks or timers. The nemesis (Jepsen's word for the part that injects faults) draws the faults
//! from the seed: up to three at a time, and never two on one member. Once in each window, while
//! there is no fault, it can replace a member.
//!
//! The run is divided into windows so that the memory of the checks is bounded: [`observations`]
//! follows the journal and keeps only the current window. Between two windows nothing is in
//! progress: all leases have ended, and the members have given up all old requests.
//!
//! `measure` measures memory, open files and disk space of each member, and memory and open files
//! of the lab. A soak is valid only if they are bounded.
//!
//! Some faults are left out on purpose: damaged files and lost directories, because a cluster
//! cannot recover from them by itself, and fast clocks, because they end leases early although the
//! cluster works correctly.

mod command;
mod fault;
mod judge;
mod measure;
mod nemesis;
mod observations;
mod results;
mod windows;

pub(crate) use command::{SoakArgs, soak};
