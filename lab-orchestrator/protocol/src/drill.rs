//! A drill that a person plays: the description, the events and the goals.

use serde::{Deserialize, Serialize};

use crate::Judgement;

/// An event of a drill that a person plays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DrillEvent {
    /// The description of the drill. The faults of the scenario follow.
    Told(Box<DrillBrief>),
    /// The faults have happened, and the person can act.
    Opened,
    /// A hint.
    Hinted {
        /// Its number, from 1.
        number: u32,
        /// Its text.
        text: String,
    },
    /// The current results of the checks, sent when they change, at most once a second.
    Goals(Vec<Goal>),
    /// The person's turn has ended, and the lab judges the cluster.
    Judging {
        /// The present activity of the lab, as a sentence.
        text: String,
    },
    /// A part of the debrief of this run. All parts come before the verdict.
    Debriefed {
        /// The text.
        text: String,
        /// The moment that shows it, microseconds of the run.
        at_micros: Option<u64>,
    },
    /// A step of the best solution, for a person who has lost.
    SolutionStep {
        /// Its description.
        say: String,
        /// Its commands, as a person types them in the terminal.
        lines: Vec<String>,
    },
}

/// The description of a drill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillBrief {
    /// Name in the catalogue, such as `DR-02`.
    pub id: String,
    /// Title.
    pub title: String,
    /// The task.
    pub brief: String,
    /// The information that the page shows during the drill.
    pub fog: Fog,
    /// The time limit.
    pub millis: u64,
    /// Number of hints.
    pub hints: u32,
    /// Points that a hint costs.
    pub hint_points: u32,
}

/// The information that the page shows while a drill is played.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Fog {
    /// The page shows everything.
    #[default]
    None,
    /// An operator's view: the results of client calls, and the output of commands.
    Operator,
}

/// One check of a drill, and its current result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Goal {
    /// The check, such as `members_equal`.
    pub check: String,
    /// The rule that it checks, in one sentence.
    #[serde(rename = "guards")] // Its name in JSON and in stored files.
    pub rule: String,
    /// The current result. Unknown means *not yet*.
    pub judgement: Judgement,
    /// The reason.
    pub because: String,
}
