//! The commands that perform and judge scenarios without the page.
//!
//! ```text
//!  Scenario ─ runner ─► Command ─► lab
//!               ▲                   │
//!               └──── journal ◄─────┘
//!                        └─► lab-check ─► Verdict ─► report, record
//! ```

mod args;
mod declarations;
mod drill;
mod grade;
mod history_file;
mod junit;
mod language;
mod lines;
mod performance;
mod programs;
mod recheck;
mod report;
mod rubric;
mod run;
mod runbook;
mod saved_command;
mod second_client;
mod simulated;
mod test;
mod ways;

pub(crate) use args::RunArgs;
pub(crate) use drill::{DrillArgs, drill};
pub(crate) use history_file::judge_history;
pub(crate) use junit::{WithJUnit, replace_old_junit};
pub(crate) use language::{LanguageArgs, language, schema};
pub(crate) use recheck::{CheckFileArgs, check_files, judge_recording};
pub(crate) use report::Report;
pub(crate) use run::run;
pub(crate) use runbook::Record;
pub(crate) use test::{TestArgs, test};
