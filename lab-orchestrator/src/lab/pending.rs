//! Commands in progress, and the events that complete them.

use lab_protocol::{CommandId, Ended, Event, Link, MemberNo, OpId, Process, ProgramEvent};
use tokio::sync::oneshot;

use crate::handle::SubmitError;

/// Something that must happen before a command is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Await {
    /// The member's process runs.
    Up(MemberNo),
    /// The member's process is paused.
    Paused(MemberNo),
    /// The member's process has ended.
    Down(MemberNo),
    /// The process that an intermittent fault has killed has ended. [`Self::Up`] follows.
    CrashedByFault(MemberNo),
    /// The link reported a change.
    LinkChanged(Link),
    /// The operation returned.
    Returned(OpId),
    /// All members were read for this command.
    ReadBack(CommandId),
    /// A member answered the membership change of this command.
    ChangeAnswered(CommandId),
    /// The lab started over.
    StartedOver,
    /// The terminal line of this command has ended.
    LineEnded(CommandId),
    /// The result of this command's order to the member is known.
    ControlReply(CommandId, MemberNo),
    /// A held message was released, dropped or duplicated.
    MessageHandled(u64),
    /// The user's check of this copy has ended.
    Checked(MemberNo),
    /// The last line of a restore has ended.
    Restored,
}

/// The effect of an event on something awaited.
#[derive(Clone, Debug, PartialEq, Eq)]
enum AwaitResult {
    NotYet,
    Happened,
    Never(String),
}

/// A command in progress.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) id: CommandId,
    pub(super) awaits: Vec<Await>,
    pub(super) reply: oneshot::Sender<Result<CommandId, SubmitError>>,
}

/// All commands in progress, oldest first.
#[derive(Debug, Default)]
pub(super) struct PendingCommands(Vec<Pending>);

impl PendingCommands {
    pub(super) fn add(&mut self, pending: Pending) {
        self.0.push(pending);
    }

    /// Removes and returns the commands that an event completes, each with its result.
    pub(super) fn complete_by_event(
        &mut self,
        event: &Event,
    ) -> Vec<(Pending, Result<(), String>)> {
        if let Event::Program { copy, event: ProgramEvent::Process(process) } = event {
            return self
                .complete_by_event(&Event::Process { member: *copy, process: process.clone() });
        }
        if let Event::Program { copy, event: ProgramEvent::Checked { .. } } = event {
            return self.complete(Await::Checked(*copy), &Ok(()));
        }
        if !can_complete_commands(event) {
            return Vec::new();
        }
        self.update_awaits(|awaits| result_of_event(*awaits, event))
    }

    /// Reports the result of `awaited`, for results that are not events. Removes and returns the
    /// commands that are now complete or have failed.
    pub(super) fn complete(
        &mut self,
        awaited: Await,
        result: &Result<(), String>,
    ) -> Vec<(Pending, Result<(), String>)> {
        self.complete_all(|one| *one == awaited, result)
    }

    /// Like [`complete`](Self::complete), for each awaited event for which `is_complete` returns
    /// true.
    pub(super) fn complete_all(
        &mut self,
        is_complete: impl Fn(&Await) -> bool,
        result: &Result<(), String>,
    ) -> Vec<(Pending, Result<(), String>)> {
        self.update_awaits(|awaits| match result {
            _ if !is_complete(awaits) => AwaitResult::NotYet,
            Ok(()) => AwaitResult::Happened,
            Err(why) => AwaitResult::Never(why.clone()),
        })
    }

    /// Replaces `awaited` by `replacements` in the commands that wait for it.
    pub(super) fn replace(&mut self, awaited: Await, replacements: &[Await]) {
        for pending in &mut self.0 {
            if let Some(position) = pending.awaits.iter().position(|awaits| *awaits == awaited) {
                pending.awaits.splice(position..=position, replacements.iter().copied());
            }
        }
    }

    /// Number of commands in progress.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Removes and returns all commands.
    pub(super) fn clear(&mut self) -> Vec<Pending> {
        std::mem::take(&mut self.0)
    }

    /// Removes from each command the awaited events that have happened. Removes and returns the
    /// commands that are complete or have failed.
    fn update_awaits(
        &mut self,
        result_of: impl Fn(&Await) -> AwaitResult,
    ) -> Vec<(Pending, Result<(), String>)> {
        let mut completed = Vec::new();
        for mut pending in std::mem::take(&mut self.0) {
            let mut failed = None;
            pending.awaits.retain(|awaits| match result_of(awaits) {
                AwaitResult::NotYet => true,
                AwaitResult::Happened => false,
                AwaitResult::Never(why) => {
                    failed.get_or_insert(why);
                    false
                }
            });
            match failed {
                Some(why) => completed.push((pending, Err(why))),
                None if pending.awaits.is_empty() => completed.push((pending, Ok(()))),
                None => self.0.push(pending),
            }
        }
        completed
    }
}

/// Whether any command can wait for events of this kind.
fn can_complete_commands(event: &Event) -> bool {
    matches!(
        event,
        Event::Process { .. }
            | Event::LinkChanged { .. }
            | Event::Returned { .. }
            | Event::MessageReleased { .. }
            | Event::MessageLost { .. }
    )
}

/// Returns the effect of an event on something that a command waits for.
fn result_of_event(awaits: Await, event: &Event) -> AwaitResult {
    match (awaits, event) {
        (Await::Up(awaited), Event::Process { member, process }) if awaited == *member => {
            match process {
                Process::Up { .. } => AwaitResult::Happened,
                Process::Down { ended: Ended::NotStarted { why }, .. } => {
                    AwaitResult::Never(why.clone())
                }
                Process::Down { .. } => AwaitResult::Never(format!("{member} ended meanwhile")),
                Process::Planned | Process::Paused { .. } => AwaitResult::NotYet,
            }
        }
        (Await::Paused(awaited), Event::Process { member, process }) if awaited == *member => {
            match process {
                Process::Paused { .. } => AwaitResult::Happened,
                Process::Down { .. } => AwaitResult::Never(format!("{member} ended meanwhile")),
                Process::Planned | Process::Up { .. } => AwaitResult::NotYet,
            }
        }
        (Await::Down(awaited), Event::Process { member, process }) if awaited == *member => {
            match process {
                Process::Down { .. } => AwaitResult::Happened,
                Process::Planned | Process::Up { .. } | Process::Paused { .. } => {
                    AwaitResult::NotYet
                }
            }
        }
        // Any new condition completes the command: a later command may have set another one.
        (Await::LinkChanged(awaited), Event::LinkChanged { link, .. }) if awaited == *link => {
            AwaitResult::Happened
        }
        (Await::Returned(awaited), Event::Returned { op, .. }) if awaited == *op => {
            AwaitResult::Happened
        }
        (
            Await::MessageHandled(awaited),
            Event::MessageReleased { number, .. } | Event::MessageLost { number, .. },
        ) if awaited == *number => AwaitResult::Happened,
        (
            Await::Up(_)
            | Await::MessageHandled(_)
            | Await::ControlReply(..)
            | Await::Paused(_)
            | Await::Down(_)
            | Await::CrashedByFault(_)
            | Await::LinkChanged(_)
            | Await::Returned(_)
            | Await::ReadBack(_)
            | Await::ChangeAnswered(_)
            | Await::LineEnded(_)
            | Await::Checked(_)
            | Await::Restored
            | Await::StartedOver,
            _,
        ) => AwaitResult::NotYet,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const M1: MemberNo = MemberNo(1);

    /// Returns the result of a command after these events; `None` while it is in progress.
    fn result_after(awaits: Vec<Await>, events: &[Event]) -> Option<Result<(), String>> {
        let (reply, _) = oneshot::channel();
        let mut pending_commands = PendingCommands::default();
        pending_commands.add(Pending { id: CommandId(1), awaits, reply });
        events.iter().find_map(|event| {
            pending_commands.complete_by_event(event).pop().map(|(_, result)| result)
        })
    }

    #[test]
    fn a_command_is_done_when_everything_that_it_awaits_has_happened() {
        let process = |no, process| Event::Process { member: MemberNo(no), process };
        let up = |no| process(no, Process::Up { pid: 1 });
        let down = |ended| process(1, Process::Down { ended, asked: true, wiped: false });
        let crashed = || down(Ended::Signal { number: 9 });
        let both = vec![Await::Up(M1), Await::Up(MemberNo(2))];
        for (awaits, events, expected) in [
            (vec![Await::Up(M1)], vec![up(2)], None),
            (vec![Await::Up(M1)], vec![up(2), up(1)], Some(Ok(()))),
            (both.clone(), vec![up(2)], None),
            (both, vec![up(2), up(1)], Some(Ok(()))),
            (vec![Await::Down(M1)], vec![up(1)], None),
            (vec![Await::Down(M1)], vec![up(1), crashed()], Some(Ok(()))),
            (vec![Await::Paused(M1)], vec![crashed()], Some(Err("m1 ended meanwhile".to_owned()))),
            (
                vec![Await::Up(M1)],
                vec![down(Ended::NotStarted { why: "no such file".into() })],
                Some(Err("no such file".to_owned())),
            ),
        ] {
            assert_eq!(result_after(awaits.clone(), &events), expected, "{awaits:?} {events:?}");
        }
    }
}
