//! Reads scenarios, from files or built in, and plans the lab that each needs.
//!
//! The checks of a file are in the package `lab-scenario`, and the runner is in `lab-core`, because
//! the simulated lab and its tests use them too.

mod embedded;
mod file;
mod plan;
mod recorded;

pub use embedded::{BuiltIn, FOLDER, Group, NameError};
pub use file::{
    FileError, read_at_most, read_built_in, read_bytes, read_scenario, scenario_warnings,
};
pub use lab_core::runner::{Play, Progress, Runner};
pub use lab_scenario::Place;
pub use plan::{held_back, plan};
pub use recorded::read_recorded;
