//! `raft-lab bench`: a small load generator that treats all programs with etcd's v3 API equally.
//!
//! ```text
//!  BenchArgs ─► sides: ours, etcd, or endpoints ─► rounds: each case on each side
//!                                                      │
//!                   samples (all kept, sorted) ◄── load (closed loop)
//!                      └─► medians over rounds, ratios, CPU use and fsync times
//! ```
//!
//! A *side* is a measured cluster. Two sides are compared under equal conditions: the same clients,
//! values, machine and disk, and both fsync before they acknowledge a write. The sides are measured
//! in turns, and the order changes with every round, so that other load on the machine affects
//! both.
//!
//! The load is a closed loop: each client sends its next request as soon as the last one is
//! answered. Percentiles are exact, because every sample is kept.
//!
//! `raft-lab curves` is also in this module. It measures the effect of slower disks, longer round
//! trips and more keys. Its members run in a lab, which can slow down their network.
//!
//! `raft-lab bench` does not measure watches, leases and transactions. It connects to the members
//! directly, without a lab. For a load with a fixed rate of requests (an open loop), use the
//! workload of the lab.

mod cluster;
mod curves;
mod limits;
mod load;
mod recovery;
mod run;
mod samples;
mod table;
mod tls;

pub use curves::{CurvesArgs, curves};
pub use run::{BenchArgs, bench};
