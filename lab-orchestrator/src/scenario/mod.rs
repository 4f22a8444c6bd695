//! Reads and checks scenarios, from files or built in, and plans the lab that each needs.
//!
//! The runner is in the package `lab-runner`, because the simulated lab uses it too.

mod embedded;
mod file;
mod plan;

pub use embedded::{BuiltIn, FOLDER, Group, NameError};
pub use file::{FileError, Place, read_built_in, read_bytes, read_scenario, scenario_warnings};
pub use lab_runner::{Play, Progress, Runner};
pub use plan::{held_back, plan};
