//! The commands of `raft-lab` that test or measure a cluster without a scenario.
//!
//! [`bench`](mod@bench) measures speed, and [`doctor`] a machine and its disk. The trials run real
//! members under load and faults for minutes or hours:
//!
//! | trial | faults | judged by |
//! |---|---|---|
//! | `crash` | crashes at every failpoint, power losses, membership changes | the checks of scenarios |
//! | `crash_all` | all members crash at once | the checks of scenarios |
//! | `soak` | every fault that a cluster survives, drawn at random | the same checks, for each time window |
//! | `prove` | leaders crash or hand over | rules for the answers that its own clients received |
//!
//! The first three are sources of faults for one loop, in `rounds`.
//!
//! All of them act through a [`Session`](lab_orchestrator::session::Session) and end with an exit code of
//! [`Outcome`](lab_orchestrator::cli::Outcome).

pub(crate) mod bench;
mod crash;
mod crash_all;
pub(crate) mod doctor;
mod prove;
mod rounds;
mod soak;

pub(crate) use crash::{CrashArgs, crash};
pub(crate) use crash_all::{CrashAllArgs, crash_all};
pub(crate) use prove::{ProveArgs, prove};
pub(crate) use soak::{SoakArgs, soak};
