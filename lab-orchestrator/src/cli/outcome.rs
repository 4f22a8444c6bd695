//! Exit codes of commands that judge a run.

use std::process::ExitCode;

use lab_protocol::{Judgement, Verdict};

/// The result of a command that judges a run. The order is from the best to the worst result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// Exit code 0.
    Valid,
    /// Exit code 2.
    Unknown,
    /// Exit code 1.
    Invalid,
    /// Exit code 3: the lab failed, so there is no verdict.
    LabFailed,
}

/// The end of a command that judges one run.
#[derive(Clone, Debug)]
pub struct Judged {
    /// It gives the exit code.
    pub outcome: Outcome,
    /// The checks, for the JUnit file.
    pub verdict: Verdict,
}

impl From<Verdict> for Judged {
    fn from(verdict: Verdict) -> Self {
        Self { outcome: verdict.judgement.into(), verdict }
    }
}

impl From<Judgement> for Outcome {
    fn from(judgement: Judgement) -> Self {
        match judgement {
            Judgement::Valid => Self::Valid,
            Judgement::Unknown => Self::Unknown,
            Judgement::Invalid => Self::Invalid,
        }
    }
}

impl From<Outcome> for ExitCode {
    fn from(outcome: Outcome) -> Self {
        Self::from(match outcome {
            Outcome::Valid => 0u8,
            Outcome::Invalid => 1,
            Outcome::Unknown => 2,
            Outcome::LabFailed => 3,
        })
    }
}
