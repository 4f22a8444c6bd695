//! The commands of the player's turn, and their summary in a few findings.
//!
//! An action is named only if its command has succeeded. The journal has no command of the player's
//! own shell, so on real processes the summary never says that nothing has changed.

use lab_protocol::state::{LabState, terminal::LineResult};
use lab_protocol::{Command, CommandId, CommandSource, EngineKind, Event, Numbered, Process};

use super::action::{Action, without_chain};
use super::finding::{DebriefFinding, DebriefLine, MemberVerb, PlayerDeed};
use super::wording::shortened;

/// Maximum number of findings about actions that succeeded.
const MAX_DEEDS: usize = 8;

/// Collects the commands of the player.
#[derive(Clone, Debug, Default)]
pub(super) struct Turn {
    attempts: Vec<Attempt>,
}

/// A command that can change something.
#[derive(Clone, Debug)]
struct Attempt {
    id: CommandId,
    at_micros: u64,
    /// The typed line, or the name of the command.
    text: String,
    action: Action,
    /// `None` until the command ends.
    has_succeeded: Option<bool>,
}

impl Turn {
    /// Takes the next event. `state` includes it.
    pub(super) fn observe(&mut self, numbered: &Numbered, state: &LabState) {
        let (id, has_succeeded) = match &numbered.event {
            Event::Asked { id, by: CommandSource::Page | CommandSource::Call, command } => {
                return self.begin_attempt(*id, command, state);
            }
            Event::Said(output) => (output.id, output.code == 0),
            Event::Done { id } => (*id, true),
            Event::Refused { id, .. } => (*id, false),
            Event::Process { process: Process::Down { .. }, .. } => {
                return self.notice_exits(state);
            }
            _ => return,
        };
        if let Some(attempt) = self.attempts.iter_mut().rfind(|attempt| attempt.id == id) {
            attempt.has_succeeded.get_or_insert(has_succeeded);
        }
    }

    /// Marks the lines as failed whose members have exited at their start.
    fn notice_exits(&mut self, state: &LabState) {
        let lines = state.terminal.lines();
        for line in lines.filter(|line| matches!(line.result, Some(LineResult::Exited(..)))) {
            if let Some(attempt) = self.attempts.iter_mut().rfind(|attempt| attempt.id == line.id) {
                attempt.has_succeeded = Some(false);
            }
        }
    }

    fn begin_attempt(&mut self, id: CommandId, command: &Command, state: &LabState) {
        let Some(action) = Action::of(command, state) else { return };
        if is_done_already(&action, state) {
            return;
        }
        let text = match command {
            Command::Type { line } => shortened(without_chain(line)),
            other => other.name().to_owned(),
        };
        let at_micros = state.at_micros;
        self.attempts.push(Attempt { id, at_micros, text, action, has_succeeded: None });
    }

    /// Returns whether the player has restored a data directory.
    pub(super) fn has_restored(&self) -> bool {
        self.ended(true).any(|attempt| matches!(attempt.action, Action::Restore(_)))
    }

    /// Says what the player did, and then what failed.
    pub(super) fn lines(&self, engine: EngineKind) -> Vec<DebriefLine> {
        if self.attempts.is_empty() {
            let has_own_shell = engine != EngineKind::Simulation;
            return vec![PlayerDeed::Nothing { has_own_shell }.at(None)];
        }
        [self.successes(), self.failures(), self.unfinished()].into_iter().flatten().collect()
    }

    fn ended(&self, has_succeeded: bool) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(move |attempt| attempt.has_succeeded == Some(has_succeeded))
    }

    /// Names the actions in their order. Neighbours of one kind share a finding.
    fn successes(&self) -> Option<DebriefLine> {
        let first = self.ended(true).next()?;
        let actions: Vec<_> = self.ended(true).map(|attempt| &attempt.action).collect();
        let groups = actions.chunk_by(|one, next| match (one, next) {
            (Action::Member(verb, _), Action::Member(next_verb, _)) => verb == next_verb,
            _ => one == next,
        });
        let mut deeds: Vec<_> = groups.map(deed).collect();
        if deeds.len() > MAX_DEEDS {
            deeds.splice(MAX_DEEDS / 2..=deeds.len() - MAX_DEEDS / 2, [PlayerDeed::More]);
        }
        let findings = deeds.into_iter().map(DebriefFinding::Did).collect();
        Some(DebriefLine { findings, at_micros: Some(first.at_micros) })
    }

    fn failures(&self) -> Option<DebriefLine> {
        let last = self.ended(false).last()?;
        let count = self.ended(false).count();
        Some(PlayerDeed::Failed { count, last_line: last.text.clone() }.at(Some(last.at_micros)))
    }

    fn unfinished(&self) -> Option<DebriefLine> {
        let open = self.attempts.iter().rfind(|attempt| attempt.has_succeeded.is_none())?;
        Some(PlayerDeed::Unfinished { line: open.text.clone() }.at(Some(open.at_micros)))
    }
}

/// Returns whether a process is in the requested state already. The terminal accepts such a
/// command, and does nothing.
fn is_done_already(action: &Action, state: &LabState) -> bool {
    let Action::Member(verb, member) = action else { return false };
    matches!(
        (verb, state.members.get(member).map(|member| &member.process)),
        (MemberVerb::Stop | MemberVerb::Crash, Some(Process::Planned | Process::Down { .. }))
            | (MemberVerb::Start | MemberVerb::Resume, Some(Process::Up { .. }))
    )
}

/// Sums up actions of one kind. There is at least one.
fn deed(actions: &[&Action]) -> PlayerDeed {
    let member_of = |action: &&Action| match action {
        Action::Member(_, member) => Some(*member),
        Action::Save(_) | Action::Restore(_) | Action::Backups { .. } | Action::Other(_) => None,
    };
    match actions[0].clone() {
        Action::Member(verb, _) => {
            let mut members: Vec<_> = actions.iter().filter_map(member_of).collect();
            members.dedup();
            PlayerDeed::OnMembers(verb, members)
        }
        Action::Save(file) => PlayerDeed::Saved { file },
        Action::Restore(file) => PlayerDeed::Restored { file, directories: actions.len() },
        Action::Backups { every_millis } => PlayerDeed::SetBackups { every_millis },
        Action::Other(line) => PlayerDeed::Ran { line },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::Script;

    /// Types each line and ends it with success, or with a refusal if it begins with `!`.
    fn summary(lines: &[&str], engine: EngineKind) -> Vec<String> {
        let mut script = Script::new(3).up(&[1, 2]);
        for (id, line) in (1..).map(CommandId).zip(lines) {
            let command = Command::Type { line: line.trim_start_matches('!').to_owned() };
            script = script.then(Event::Asked { id, by: CommandSource::Page, command });
            script = script.then(match line.starts_with('!') {
                true => Event::Refused { id, why: String::new() },
                false => Event::Done { id },
            });
        }
        let (mut turn, mut state) = (Turn::default(), LabState::default());
        for numbered in &script.events {
            state.apply(numbered, true);
            turn.observe(numbered, &state);
        }
        turn.lines(engine).iter().map(DebriefLine::to_string).collect()
    }

    #[test]
    fn only_commands_with_an_effect_are_named_as_done() {
        let simulated = |lines| summary(lines, EngineKind::Simulation);
        assert_eq!(simulated(&["ls", "stop m3", "start m1"]), ["You changed nothing."]);
        assert_eq!(
            simulated(&["stop m1", "!wipe m2", "stop m2", "rm a.db"]),
            ["You stopped m1 and m2. You ran `rm a.db`.", "Your command `wipe m2` failed."]
        );
    }

    #[test]
    fn real_processes_can_be_changed_from_outside() {
        assert!(summary(&[], EngineKind::RaftNode)[0].contains("your own shell"));
    }

    #[test]
    fn a_long_turn_keeps_its_beginning_and_its_end() {
        let lines = ('a'..='z').map(|file| format!("rm {file}")).collect::<Vec<_>>();
        let lines: Vec<_> = lines.iter().map(String::as_str).collect();
        let text = summary(&lines, EngineKind::Simulation).concat();
        assert!(text.contains("`rm d`. More commands followed. You ran `rm x`."), "{text}");
    }
}
