//! The command lines of the terminal and their results.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::{Command, CommandId, Ended, Event, MemberNo, Process, TerminalOutput};

/// Maximum number of command lines kept.
const MAX_LINES: usize = 100;

/// The command lines, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Terminal {
    lines: VecDeque<TerminalLine>,
}

/// A command line and its result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TerminalLine {
    /// The number of its command.
    pub id: CommandId,
    /// Start, microseconds since the run began.
    pub at_micros: u64,
    /// The text.
    pub line: String,
    /// The result; `None` while it runs.
    pub result: Option<LineResult>,
}

impl TerminalLine {
    /// Returns the words after a tool's command, such as `member add`, if it has ended with code 0.
    pub fn arguments_of(&self, command: [&str; 2]) -> Option<impl Iterator<Item = &str>> {
        let is_done = matches!(&self.result, Some(LineResult::Said(output)) if output.code == 0);
        let mut words = self.line.split_whitespace();
        let has_command = command.into_iter().all(|name| words.any(|word| word == name));
        (is_done && has_command).then_some(words)
    }
}

/// The result of a command line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum LineResult {
    /// It ran, with this output and exit code.
    Said(TerminalOutput),
    /// It was refused, with the reason.
    Refused(String),
    /// It succeeded without output, for example the start of a member.
    Done,
    /// It has started a member, which has exited with this code before its first status.
    Exited(MemberNo, i32),
}

impl Terminal {
    /// The command lines, oldest first.
    pub fn lines(&self) -> impl DoubleEndedIterator<Item = &TerminalLine> {
        self.lines.iter()
    }

    /// Applies an event. `starting_line` returns the line that is starting a member.
    pub(super) fn observe(
        &mut self,
        at_micros: u64,
        event: &Event,
        starting_line: impl Fn(MemberNo) -> Option<CommandId>,
    ) {
        match event {
            Event::Asked { id, command: Command::Type { line }, .. } => {
                if self.lines.len() == MAX_LINES {
                    self.lines.pop_front();
                }
                let line = line.clone();
                self.lines.push_back(TerminalLine { id: *id, at_micros, line, result: None });
            }
            Event::Said(said) => self.finish(said.id, LineResult::Said(said.as_ref().clone())),
            &Event::Process {
                member,
                process: Process::Down { ended: Ended::Exit { code }, asked: false, .. },
            } if code != 0 => {
                let id = starting_line(member);
                if let Some(line) = self.lines.iter_mut().rfind(|line| Some(line.id) == id) {
                    line.result = Some(LineResult::Exited(member, code));
                }
            }
            Event::Done { id } => self.finish(*id, LineResult::Done),
            Event::Refused { id, why } => self.finish(*id, LineResult::Refused(why.clone())),
            _ => {}
        }
    }

    /// Sets the result of a command line, unless it has one.
    fn finish(&mut self, id: CommandId, result: LineResult) {
        let open = |line: &&mut TerminalLine| line.id == id && line.result.is_none();
        if let Some(line) = self.lines.iter_mut().rev().find(open) {
            line.result = Some(result);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CommandSource;

    #[test]
    fn results_are_recorded_and_only_the_newest_lines_are_kept() {
        let mut terminal = Terminal::default();
        let no_line = |_| None;
        for id in 0..=MAX_LINES as u64 {
            let command = Command::Type { line: format!("line {id}") };
            terminal.observe(
                id,
                &Event::Asked { id: CommandId(id), by: CommandSource::Page, command },
                no_line,
            );
        }
        assert_eq!(terminal.lines().count(), MAX_LINES);
        let said =
            TerminalOutput { id: CommandId(7), out: "o".into(), errors: String::new(), code: 0 };
        terminal.observe(200, &Event::Said(Box::new(said.clone())), no_line);
        terminal.observe(201, &Event::Refused { id: CommandId(8), why: "w".into() }, no_line);
        terminal.observe(
            202,
            &Event::Refused { id: CommandId(7), why: "too late".into() },
            no_line,
        );
        let result = |id| {
            terminal.lines().find(|line| line.id == CommandId(id)).expect("kept").result.clone()
        };
        assert_eq!(result(7), Some(LineResult::Said(said)));
        assert_eq!(result(8), Some(LineResult::Refused("w".into())));
        assert_eq!(result(9), None);
        terminal.observe(203, &Event::Done { id: CommandId(9) }, no_line);
        terminal.observe(203, &Event::Done { id: CommandId(7) }, no_line);
        let result = |id| {
            terminal.lines().find(|line| line.id == CommandId(id)).expect("kept").result.clone()
        };
        assert_eq!(result(9), Some(LineResult::Done), "a line that starts a member has no output");
        assert!(matches!(result(7), Some(LineResult::Said(_))));
    }
}
