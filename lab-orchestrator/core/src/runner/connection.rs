//! Everything that the runner needs from a lab: commands, events and a clock.

use std::error::Error;
use std::ops::{Add, Sub};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use lab_protocol::{Command, CommandId, Event, Numbered};

/// A connection to a running lab. The connection reads the journal from the first event on.
pub trait LabConnection: Send + Sync {
    /// The lab's time. It never decreases.
    fn now(&self) -> LabTime;

    /// Submits a command and waits until it is done.
    fn submit(&self, command: Command) -> BoxFuture<'_, CommandResult>;

    /// Submits a command and does not wait for it.
    fn submit_in_background(&mut self, command: Command);

    /// Takes the result of one background command that has ended.
    fn take_background_result(&mut self) -> Option<CommandResult>;

    /// Appends an event to the journal, before the events of all later commands.
    fn append(&self, event: Event) -> BoxFuture<'_, Result<(), LabFailure>>;

    /// Takes up to `limit` unread events, without waiting.
    ///
    /// # Errors
    /// The events are no longer kept.
    fn take_events(&mut self, limit: usize) -> Result<Vec<Arc<Numbered>>, LabFailure>;

    /// Waits for an unread event or the end of a background command, and returns true. Returns
    /// false if the deadline comes first. Cancel safe.
    fn wait_for_change(&mut self, deadline: LabTime) -> BoxFuture<'_, Result<bool, LabFailure>>;
}

/// A time on the clock of a [`LabConnection`], counted from the start of this clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LabTime(pub Duration);

impl Add<Duration> for LabTime {
    type Output = Self;

    fn add(self, later: Duration) -> Self {
        Self(self.0 + later)
    }
}

impl Sub for LabTime {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// The number of a command that is done, or why it was not carried out.
pub type CommandResult = Result<CommandId, SubmitError>;

/// Why a command was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// It was refused, or it failed after it had begun.
    #[error("{why}")]
    Refused {
        /// Number of the command in the journal.
        id: CommandId,
        /// The reason, as a sentence.
        why: String,
    },
    /// The lab is ending.
    #[error("the lab is ending and takes no more commands")]
    Ended,
}

/// The lab failed, so there is no verdict.
#[derive(Debug, thiserror::Error)]
pub enum LabFailure {
    /// The lab ended while the run was still in progress.
    #[error("the lab ended before the run did")]
    Ended,
    /// Events were overwritten before the session read them.
    #[error("follow the journal")]
    Follow(#[source] Box<dyn Error + Send + Sync>),
}
