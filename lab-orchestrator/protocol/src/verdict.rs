//! Verdicts on a run.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The judgement of a check or of a run. [`CheckResult::because`] gives the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Judgement {
    /// The rule holds in this run.
    Valid,
    /// This run does not show whether the rule holds.
    Unknown,
    /// The rule is violated.
    Invalid,
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "valid",
            Self::Unknown => "unknown",
            Self::Invalid => "invalid",
        })
    }
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckResult {
    /// Name of the check, such as `election_safety`.
    pub check: String,
    /// The rule that the check verifies, in one sentence.
    #[serde(rename = "guards")] // Its name in JSON and in stored files.
    pub rule: String,
    /// The judgement.
    pub judgement: Judgement,
    /// The reason in one sentence, with operations and times.
    pub because: String,
    /// Sequence numbers of the events that prove the judgement.
    pub evidence: Vec<u64>,
}

impl CheckResult {
    /// Returns whether the rule is violated.
    pub fn is_violated(&self) -> bool {
        self.judgement == Judgement::Invalid
    }
}

/// The score of a drill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Score {
    /// Whether every check holds.
    pub won: bool,
    /// Points from 0 to 100. A lost drill has none.
    pub points: u32,
    /// The deductions: the reason and the number of points.
    pub harm: Vec<(String, u32)>,
    /// The explanation: the mistake, if it is known, and the lesson of the drill.
    pub debrief: Vec<String>,
}

/// The verdict on a run: the worst result of its checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// Name of the scenario.
    pub scenario: String,
    /// The worst judgement of all checks; unknown when there are none.
    pub judgement: Judgement,
    /// The results of all checks.
    pub checks: Vec<CheckResult>,
}

impl Verdict {
    /// Returns the verdict of these checks.
    pub fn of(scenario: impl Into<String>, checks: Vec<CheckResult>) -> Self {
        let judgement =
            checks.iter().map(|check| check.judgement).max().unwrap_or(Judgement::Unknown);
        Self { scenario: scenario.into(), judgement, checks }
    }
}
