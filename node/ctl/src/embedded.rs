//! Runs a command line of `raft-ctl` inside another program, such as the simulated lab.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll, ready};

use futures_util::future::LocalBoxFuture;

use crate::args::{self, CommandLine};
use crate::client::Client;
use crate::commands::{self, Context};
use crate::failure::{Captured, Failure};
use crate::machine::Machine;
use crate::show::Style;

/// A command in progress. This future needs no runtime, and uses no standard stream.
pub struct EmbeddedCommand {
    work: LocalBoxFuture<'static, Result<(), Failure>>,
    captured: Captured,
}

/// The result of an [`EmbeddedCommand`].
#[derive(Debug)]
pub struct CommandOutput {
    /// Standard output.
    pub out: Vec<u8>,
    /// Standard error.
    pub errors: Vec<u8>,
    /// Exit code.
    pub code: u8,
}

impl EmbeddedCommand {
    /// Creates the command with these arguments and environment variables.
    ///
    /// # Errors
    /// If a command or flag needs a real process, returns its name. All other errors are reported
    /// in the command's output.
    pub fn new(
        machine: Arc<dyn Machine>,
        words: &[String],
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, &'static str> {
        let arguments = std::iter::once("raft-ctl".into()).chain(words.iter().map(OsString::from));
        let mut captured = Captured::default();
        let line = captured.during(|| {
            args::parse(arguments.collect(), |name| variables.get(name).map(OsString::from))
        });
        if let Ok(Some(line)) = &line
            && let Some(name) = commands::needs_process(line)
        {
            return Err(name);
        }
        let work = Box::pin(async move {
            let Some(CommandLine { global, command }) = line? else { return Ok(()) };
            let (style, client) = (Style::of(&global)?, Client::new(&global, machine)?);
            commands::run_on_machine(&Context { client, style, global }, &command).await
        });
        Ok(Self { work, captured })
    }
}

impl Future for EmbeddedCommand {
    type Output = CommandOutput;

    fn poll(self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<CommandOutput> {
        let Self { work, captured } = self.get_mut();
        let code = match ready!(captured.during(|| work.as_mut().poll(context))) {
            Ok(()) => 0,
            Err(failure) => {
                captured.during(|| failure.print());
                failure.code
            }
        };
        let Captured { out, errors } = std::mem::take(captured);
        Poll::Ready(CommandOutput { out, errors, code })
    }
}
