//! `raft-lab bench`: a small load generator that treats all programs with etcd's v3 API equally.
//!
//! ```text
//!  BenchArgs ─► sides: ours, etcd, or endpoints ─► groups ─► rounds: each row on each side
//!                                                                │
//!   table, JSON, page ◄── results ◄── samples (all kept) ◄── load ─► client
//! ```
//!
//! A *side* is a measured cluster. Two sides are compared under equal conditions: the same clients,
//! values, machine and disk, and both fsync before they acknowledge a write. The sides are measured
//! in turns, and the order changes with every round, so that other load on the machine affects
//! both.
//!
//! Each round has new clusters. Percentiles are exact, because every sample is kept.
//!
//! `raft-lab curves` is also in this module. It changes one thing, such as the number of members,
//! and measures our members only.

mod client;
mod cluster;
mod curves;
mod distance;
mod draw;
mod features;
mod floor;
pub(crate) mod fsync;
mod groups;
mod kubernetes;
mod large;
mod limits;
mod load;
mod page;
mod prefix;
mod recovery;
mod results;
mod run;
mod samples;
mod setup;
mod table;
mod target;
mod tls;
mod watches;

pub(crate) use curves::{CurvesArgs, curves};
pub(crate) use run::{BenchArgs, bench};
