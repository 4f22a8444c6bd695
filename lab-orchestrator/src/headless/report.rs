//! The report of one performed scenario, for a terminal and as JSON.

use std::path::PathBuf;

use lab_protocol::{Score, Verdict};
use serde::Serialize;

use crate::cli::{print_score, print_verdict};

/// The report of one performed scenario.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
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
}

impl Report {
    /// Prints verdict and score as wide as the terminal.
    pub(super) fn print(&self) {
        print_verdict(&self.verdict);
        self.score.iter().for_each(print_score);
    }
}
