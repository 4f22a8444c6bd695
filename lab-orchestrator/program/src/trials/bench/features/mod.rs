//! The groups `features` and `growth`: the time of each feature through each interface.
//!
//! ```text
//!  for each state: fill ─► reads ─► programs ─► writes ─► users ─► restore, start, join ─► delete
//!                            │          │
//!                     gRPC and JSON   etcdctl, raft-ctl, etcdutl
//! ```
//!
//! Each side is one member, and the sides take turns at each row. A row also has its *limit*: a
//! measured time that no member can save.

mod calls;
mod growth;
mod interface;
mod moves;
mod programs;
mod round;
mod state;
mod timing;

pub(super) use growth::measure_growth;
pub(super) use round::measure_features;
pub(super) use state::State;
