//! `raft-lab crash`: ends members at every failpoint and cuts their power, under load, and judges
//! the cluster.
//!
//! ```text
//!  raft-node-training --failpoints
//!     │ list of failpoints
//!     ▼                      ┌─► life of cluster 1: end, end, judge, end … ─┐
//!  ledger: planned ends of ──┼─► life of cluster 2                          ├─► ledger: results,
//!     ▲    members           └─► …                                          │   report
//!     └─────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! A *planned end* is one failpoint and one way to end there: a crash or a power loss. The
//! failpoints are drawn in random order, and each is drawn once before any is repeated. The run of
//! a cluster (a *life*) then brings a member to the failpoint: by load, an election, a follower
//! that is behind, or a start. Afterwards it starts the member again and waits until the cluster
//! has recovered.
//!
//! With `--changes` the trial makes membership changes instead. During each, one member ends
//! between the proposal and the write to disk.
//!
//! With `--users` the clusters have TLS and users, and rights are given and taken meanwhile.
//!
//! The trial fails if a process does not end at the ordered point and in the ordered way, if it
//! does not start again, or if a check is not valid. The directory and recording of a failed
//! cluster are kept. Each cluster starts without data.
//!
//! The same seed gives the same random choices, but not the same run, because the processes are
//! real.

mod accounts;
mod change;
mod changes;
mod gate;
mod ledger;
mod life;
mod planned_ends;
mod points;

pub(crate) use gate::{CrashArgs, crash};
