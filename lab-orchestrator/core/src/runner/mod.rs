//! Performs scenarios on any lab that takes commands, gives events and has a clock.
//!
//! ```text
//!  Scenario ─ Runner ─ JournalSession ─ LabConnection ─┬─ a lab on real processes
//!                           │ events                   └─ a simulated lab
//!                           └─► lab-check ─► Verdict
//! ```
//!
//! The runner submits commands and reads the journal, as the page does. Conditions such as
//! `old_leader resigned` are evaluated from the journal alone, by `lab-check`, so that a run and
//! its recording are judged alike. A *drill* is a scenario in which a person repairs the cluster; a
//! *lesson* asks for predictions first.
//!
//! Every run ends in the same way: all faults are undone (not in a drill), the runner waits for the
//! cluster to converge, all keys are read, and every check is judged. If the lab itself fails,
//! there is no verdict but an error.
//!
//! The runner has no clock, thread or runtime of its own.
//!
//! Commands, events and time come only through `LabConnection`, so real and simulated labs have the
//! same runner.

mod connection;
mod data_tests;
mod draws;
mod faults;
mod flow;
mod keys;
mod lesson;
mod observed;
mod play;
mod programs;
mod run;
mod script;
mod session;
mod stopping;
mod target;
mod verbs;

pub use connection::{CommandResult, LabConnection, LabFailure, LabTime, SubmitError};
pub use futures_util::future::{BoxFuture, LocalBoxFuture};
pub use observed::Observed;
pub use play::{PREPARATION, Play};
pub use run::{Progress, Runner};
pub use script::Script;
pub use session::{ActionError, JournalSession};
