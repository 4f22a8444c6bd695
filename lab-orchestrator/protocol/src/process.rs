//! The condition of a process: a member, or a copy of a program.

use serde::{Deserialize, Serialize};

/// The condition of a process, as the supervisor sees it.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Process {
    /// Not started yet.
    #[default]
    Planned,
    /// Runs. The process id is 0 if the lab does not control the process, and in a simulation.
    Up { pid: u32 },
    /// Stopped by SIGSTOP.
    Paused { pid: u32 },
    /// Does not run.
    Down {
        /// How it ended.
        ended: Ended,
        /// Whether the lab ended the process on purpose.
        asked: bool,
        /// Whether the data directory was deleted afterwards.
        wiped: bool,
    },
}

/// How a process ended.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ended {
    /// It exited with this code.
    Exit { code: i32 },
    /// A signal ended it. The command *crash* uses SIGKILL, which is number 9.
    Signal { number: i32 },
    /// It could not be started.
    NotStarted { why: String },
    /// Unknown. The lab does not receive the exit code of a process that it did not start, or that
    /// it could not wait for.
    Unseen,
}

/// The last output of a process that ended by itself. The journal has it as the text of an
/// [`Event::Note`](crate::Event::Note), which `lab_core::terminal::describe_end` writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastOutput<'a> {
    /// Name of the process, such as `m2`.
    pub process: &'a str,
    /// The lines, separated by ` | `.
    pub lines: &'a str,
}

impl<'a> LastOutput<'a> {
    /// Returns `None` for any other note.
    pub fn parse(note: &'a str) -> Option<Self> {
        let (sentence, lines) = note.split_once("; its last lines: ")?;
        Some(Self { process: sentence.split(' ').next()?, lines })
    }

    /// Returns the last of the lines.
    pub fn last_line(self) -> &'a str {
        self.lines.rsplit(" | ").next().unwrap_or_default()
    }
}
