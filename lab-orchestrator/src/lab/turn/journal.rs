//! The writer of the journal, together with the commands that wait for its events.

use lab_core::terminal::without_passwords;
use lab_protocol::state::LabState;
use lab_protocol::{Command, CommandId, CommandSource, Event};
use tokio::sync::oneshot;

use crate::handle::SubmitError;
use crate::journal::JournalWriter;
use crate::lab::pending::{Await, Pending, PendingCommands};
use crate::lab::privacy::{Privacy, PrivateBackup};
use crate::security::Password;

/// Appends events, and finishes each command when all that it waits for has happened.
pub(super) struct CommandJournal {
    writer: JournalWriter,
    pub(super) pending: PendingCommands,
    last_command: u64,
    /// The password of the programs, which no event may contain.
    password: Option<Password>,
    privacy: Option<Privacy>,
}

impl CommandJournal {
    pub(super) fn new(
        writer: JournalWriter,
        password: Option<Password>,
        backup: Option<PrivateBackup>,
    ) -> Self {
        let privacy = backup.map(Privacy::new);
        Self { writer, pending: PendingCommands::default(), last_command: 0, password, privacy }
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
        let allowed = match &mut self.privacy {
            Some(privacy) => privacy.filter(event),
            None => Some(event),
        };
        let Some(event) = allowed else { return };
        let hidden = self.password.as_ref().and_then(|password| without_password(&event, password));
        let event = hidden.unwrap_or(event);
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

/// Number of a password's first bytes that are searched. Fewer are too often a part of another text.
const SEARCHED_BYTES: usize = 4;

/// Returns the event with stars for the password; `None` if it does not contain it. A program can put
/// it into lines, keys and values, so the encoded event is searched. A long value can be cut inside it.
fn without_password(event: &Event, password: &Password) -> Option<Event> {
    let mut bytes = postcard::to_vec(event).ok()?;
    let secret = password.reveal().as_bytes();
    let place = |start: usize| {
        let same = bytes[start..].iter().zip(secret).take_while(|(byte, own)| byte == own).count();
        let is_cut = same >= SEARCHED_BYTES && bytes[start + same..].starts_with("…".as_bytes());
        (same == secret.len() || is_cut).then_some(start..start + same)
    };
    let places = Vec::from_iter((0..bytes.len()).filter_map(place));
    places.iter().for_each(|place| bytes[place.clone()].fill(b'*'));
    (!places.is_empty()).then(|| postcard::from_bytes(&bytes).expect("each text keeps its length"))
}

#[cfg(test)]
mod tests {
    use lab_protocol::short_value;

    use super::*;

    #[test]
    fn a_password_is_hidden_also_where_a_long_value_is_cut() {
        let password = Password::new();
        for (before, stars) in [(0, 16), (241, 15), (252, 4)] {
            let text = short_value(&("x".repeat(before) + password.reveal()));
            let hidden = without_password(&Event::Step { number: 1, text }, &password);
            assert_eq!(format!("{hidden:?}").matches('*').count(), stars);
        }
    }
}
