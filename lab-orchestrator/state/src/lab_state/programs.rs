//! The programs of a scenario, with their newest lines.

use std::collections::VecDeque;

use lab_protocol::{Ended, MemberNo, Process, ProgramEvent};
use serde::{Deserialize, Serialize};

/// Number of lines that are kept of each copy, and their length in characters.
const MAX_LINES: usize = 6;
const MAX_LINE_CHARS: usize = 300;

/// One copy of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramState {
    /// Its number.
    pub copy: MemberNo,
    /// Name of the program.
    pub name: String,
    /// Its process.
    pub process: Process,
    /// Its newest lines, oldest first.
    pub lines: VecDeque<String>,
}

impl ProgramState {
    pub(super) fn observe(all: &mut Vec<Self>, copy: MemberNo, event: &ProgramEvent) {
        match (event, all.iter_mut().find(|it| it.copy == copy)) {
            (ProgramEvent::Planned(name), None) => {
                let (name, process) = (name.clone(), Process::Planned);
                all.push(Self { copy, name, process, lines: VecDeque::new() });
            }
            (ProgramEvent::Process(process), Some(known)) => known.process = process.clone(),
            (ProgramEvent::Line(text), Some(known)) => {
                if known.lines.len() == MAX_LINES {
                    known.lines.pop_front();
                }
                known.lines.push_back(text.chars().take(MAX_LINE_CHARS).collect());
            }
            (ProgramEvent::Planned(_) | ProgramEvent::OutputCut, Some(_)) | (_, None) => {}
        }
    }

    /// Describes the process of a copy in a sentence.
    pub fn describe(copy: MemberNo, process: &Process) -> String {
        match process {
            Process::Planned => format!("Program {copy} has not started."),
            Process::Up { .. } => format!("Program {copy} runs."),
            Process::Paused { .. } => format!("Program {copy} is paused."),
            Process::Down { ended: Ended::Exit { code }, asked: false, .. } => {
                format!("Program {copy} ended by itself, code {code}.")
            }
            Process::Down { .. } => format!("Program {copy} is down."),
        }
    }
}
