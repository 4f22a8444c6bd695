//! The report of one performed scenario, for a terminal and as JSON.

use std::path::PathBuf;

use lab_protocol::{Score, Verdict};
use serde::Serialize;

use super::Record;
use super::rubric::Rubric;
use lab_orchestrator::cli::{Outcome, TextOutput, printable};

/// The report of one performed scenario.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// Title of the scenario.
    pub title: String,
    /// Name of the solution that was performed, if it is a drill.
    pub play: Option<String>,
    /// Seed of all random choices. Another run with this seed makes the same choices.
    pub seed: u64,
    /// Duration in seconds.
    pub seconds: f64,
    /// Folder of the recording.
    pub run: Option<PathBuf>,
    /// Results of all checks.
    pub verdict: Verdict,
    /// Points, if it is a drill.
    pub score: Option<Score>,
    /// The record, if a user's script has solved a drill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<Box<Record>>,
}

/// A run that has ended.
pub(super) struct FinishedRun {
    /// Name in the JUnit file and for a grader.
    pub(super) name: String,
    pub(super) seed: u64,
    /// The report, or why there is none.
    pub(super) report: Result<Report, String>,
    /// Its share in the exit code.
    pub(super) outcome: Outcome,
    pub(super) rubric: Rubric,
}

impl Report {
    /// Prints verdict and score as wide as the terminal.
    pub(super) fn print(&self, output: TextOutput) {
        match &self.record {
            Some(record) => {
                let facts = record.main_facts().into_iter();
                let facts =
                    String::from_iter(facts.map(|(name, text)| format!("  {name:<11}{text}\n")));
                output.print_line(&printable(&format!("\n{}\n\n{facts}", record.summary)));
                output.print_verdict(&record.as_verdict(&self.verdict.scenario));
            }
            None => output.print_verdict(&self.verdict),
        }
        self.score.iter().for_each(|score| output.print_score(score));
    }
}
