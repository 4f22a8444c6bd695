//! Deterministic simulation of whole clusters in one thread.
//!
//! ```text
//!  seed ─► Plan ──► World: members (replica, log, state machine and flush, as in `raft-node`),
//!          faults      │   a queue of scheduled events, and simulated time, network and disks
//!                      ▼
//!                   journal (the lab's own events) ──► lab-check ──► Outcome
//! ```
//!
//! One seed gives one *lifetime* of a cluster. Clients write, read, compact, keep leases and watch,
//! while faults occur. Then all faults end, the members converge, every watch receives all events,
//! and all keys are read from each member. The lab's own checks judge the journal. The same seed
//! always gives exactly the same lifetime; [`Outcome::trace`] is a hash of it.
//!
//! The members run the same code as `raft-node`, from the inbox of the replica to the bytes on the
//! disk. The simulation leaves out gRPC, sockets and threads; the lab tests these with real
//! processes.
//!
//! Invariants: nothing here reads a real clock, and all random numbers come from the seed.
//! Everything that affects the result is iterated in a defined order.
//!
//! Never run a simulation inside a tokio task; use `spawn_blocking`. In a task, tokio's channels
//! report "not ready" after a number of polls, so the members' answers would be late.

mod addresses;
mod branches;
mod clock;
mod files;
mod frames;
mod journal;
mod lab;
mod launch;
mod machine;
mod member;
mod plan;
mod run;
mod saved;
mod scenario;
mod scripted;
mod secrets;
mod service;
mod shrink;
mod tally;
mod twins;
mod world;

pub use frames::FramedLab;
pub use lab::{LabSettings, MAX_MEMBERS, NotSimulated, SimulatedLab, SimulationError, planted_bug};
pub use launch::{Launch, PageScenario, TimedCommand};
pub use plan::{Action, Plan, Saved};
pub use run::{Outcome, Settings, record_plan, run, run_plan};
pub use saved::{PLAN_FILE, SaveError, SavedPlan, save};
pub use scenario::{NoVerdict, Player, ScenarioLab, ScenarioRun};
pub use shrink::shrink;
pub use tally::{CALLS, MEASURES, Tally, Total};
