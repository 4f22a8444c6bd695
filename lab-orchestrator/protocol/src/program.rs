//! Events of the programs that a scenario runs beside the members.

use serde::{Deserialize, Serialize};

use crate::Process;

/// An event of one copy of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramEvent {
    /// The lab can start this copy of the program with this name.
    Planned(String),
    /// Its process changed. An end by signal N has the exit code 128 + N, as in a shell.
    Process(Process),
    /// It printed a line, to standard output or standard error.
    Line(String),
    /// It has printed too much. Its later lines are not in the journal.
    OutputCut,
}
