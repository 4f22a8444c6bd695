//! Scenarios: read from files, performed on a real cluster, judged.
//!
//! ```text
//!  file.toml ─ file ─► Scenario ─ runner ─► Command ─► lab
//!                                   ▲                   │
//!                                   └──── journal ◄─────┘
//!                                            └─► lab-check ─► Verdict ─► report, record
//! ```
//!
//! The runner is in the package `lab-runner`, because the simulated lab uses it too.

mod embedded;
mod file;
mod grade;
mod history_file;
mod junit;
mod language;
mod matrix;
mod performance;
mod recheck;
mod report;
mod run;
mod simulated;
mod ways;

pub use embedded::{BuiltIn, FOLDER, Group, NameError};
pub use file::{FileError, read_built_in, read_scenario};
pub use grade::Grader;
pub use history_file::judge_history;
pub use lab_runner::{Play, Progress, Runner};
pub use language::{LanguageArgs, language, schema};
pub use matrix::{MatrixArgs, matrix};
pub use performance::{held_back, plan};
pub use recheck::{CheckFileArgs, check_files, judge_recording};
pub use report::Report;
pub use run::{RunArgs, run};
