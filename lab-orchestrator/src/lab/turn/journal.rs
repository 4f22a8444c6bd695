//! The writer of the journal, together with the commands that wait for its events.

use lab_protocol::{Command, CommandId, CommandSource, Event};
use lab_state::LabState;
use lab_terminal::without_passwords;
use tokio::sync::oneshot;

use crate::handle::SubmitError;
use crate::journal::JournalWriter;
use crate::lab::pending::{Await, Pending, PendingCommands};

/// Appends events, and finishes each command when all that it waits for has happened.
pub(super) struct CommandJournal {
    writer: JournalWriter,
    pub(super) pending: PendingCommands,
    last_command: u64,
}

impl CommandJournal {
    pub(super) fn new(writer: JournalWriter) -> Self {
        Self { writer, pending: PendingCommands::default(), last_command: 0 }
    }

    /// Reads the state without a copy.
    pub(super) fn with_state<T>(&self, read: impl FnOnce(&LabState) -> T) -> T {
        self.writer.with_state(read)
    }

    /// Wakes the readers of the journal.
    pub(super) fn publish(&mut self) {
        self.writer.publish();
    }

    /// Appends an event and finishes the commands that waited for it.
    pub(super) fn append(&mut self, event: Event) {
        let completed = self.pending.complete_by_event(&event);
        self.writer.append(event);
        self.finish_all(completed);
    }

    pub(super) fn note(&mut self, text: String) {
        self.append(Event::Note { text });
    }

    /// Gives a new command its id, and appends it without passwords.
    pub(super) fn begin_command(&mut self, by: CommandSource, command: &Command) -> CommandId {
        self.last_command += 1;
        let id = CommandId(self.last_command);
        let command = match command {
            Command::Type { line } => Command::Type { line: without_passwords(line) },
            other => other.clone(),
        };
        self.append(Event::Asked { id, by, command });
        id
    }

    /// Reports a result that is not an event, and finishes the commands that waited for it.
    pub(super) fn complete(&mut self, awaited: Await, result: &Result<(), String>) {
        let completed = self.pending.complete(awaited, result);
        self.finish_all(completed);
    }

    /// Like [`complete`](Self::complete), for all for which `is_complete` returns true.
    pub(super) fn complete_all(
        &mut self,
        is_complete: impl Fn(&Await) -> bool,
        result: &Result<(), String>,
    ) {
        let completed = self.pending.complete_all(is_complete, result);
        self.finish_all(completed);
    }

    /// Appends the result of a command to the journal, and sends it to the caller.
    pub(super) fn finish_command(
        &mut self,
        id: CommandId,
        reply: oneshot::Sender<Result<CommandId, SubmitError>>,
        result: Result<(), String>,
    ) {
        let (event, answer) = match result {
            Ok(()) => (Event::Done { id }, Ok(id)),
            Err(why) => {
                (Event::Refused { id, why: why.clone() }, Err(SubmitError::Refused { id, why }))
            }
        };
        self.writer.append(event);
        self.writer.publish();
        reply.send(answer).ok(); // The caller may have left. The result is in the journal.
    }

    fn finish_all(&mut self, completed: Vec<(Pending, Result<(), String>)>) {
        for (pending, result) in completed {
            self.finish_command(pending.id, pending.reply, result);
        }
    }
}
