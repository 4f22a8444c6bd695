//! `raft-lab test`: performs each situation that fits the declarations of a user's program.
//!
//! ```text
//!  options ─► situations: steps, with the declarations in [[program]] ─► a lab for each ─► command:
//!                                                                    a line for each, and the proof
//! ```
//!
//! Only a rule makes a run *invalid*. A step that fails makes it *unknown*.

mod args;
mod command;
mod situations;
mod suggestion;

pub(crate) use args::TestArgs;
pub(crate) use command::test;
