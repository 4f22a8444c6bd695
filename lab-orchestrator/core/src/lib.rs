//! The code that the lab on real processes and the simulated lab share.
//!
//! - [`decide()`] turns a command into effects, or into the reason why it cannot be done.
//! - [`Generator`] lists the puts and reads of a workload, and [`Mix`] its sequences, with start
//!   times. A [`SequenceClient`] makes the calls of a sequence.
//! - [`ClusterChanges`] finds the writes of other clients.
//! - [`runner`] performs scenarios, lessons and drills.
//! - [`terminal`] reads the lines of the page's terminal, and has its built-in commands.
//! - [`wire`] converts calls and watches to etcd's messages and back.
//!
//! Nothing here starts a process, opens a socket or reads a clock. Randomness comes from a seed, and
//! the terminal gets its files as an argument. It builds for WebAssembly.

mod changes;
mod decide;
mod generator;
mod mix;
pub mod runner;
mod sequence;
pub mod terminal;
pub mod wire;

pub use changes::{ClusterChanges, FIRST_REVISION, REPORT_CHANGES_MICROS};
pub use decide::{Change, Effect, decide};
pub use generator::{Generator, PlannedOperation};
pub use mix::{Mix, PlannedSequence, Sequence, WATCHERS};
pub use sequence::{SequenceClient, mix_watch};
