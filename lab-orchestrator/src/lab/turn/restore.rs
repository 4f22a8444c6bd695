//! The command *restore*: the loop types its lines one after the other, whatever its sender does.

use lab_core::terminal::RestoreSteps;
use lab_protocol::{Command, CommandId, CommandSource};
use tokio::sync::oneshot;

use super::Loop;
use super::context::Context;
use crate::handle::{Request, SubmitError};
use crate::lab::pending::Await;

/// The restore in progress, if there is one.
#[derive(Default)]
pub(super) struct Restore(Option<RunningRestore>);

struct RunningRestore {
    by: CommandSource,
    steps: RestoreSteps,
    /// The result of the running line; `None` before the first one.
    line: Option<oneshot::Receiver<Result<CommandId, SubmitError>>>,
}

impl Restore {
    /// Plans a restore. Its first line is due at once.
    pub(super) fn begin(
        &mut self,
        lab: &Context,
        by: CommandSource,
        file: &str,
    ) -> Result<Await, String> {
        if self.0.is_some() {
            return Err("a restore is in progress already; wait for its end".into());
        }
        if lab.parts.control_plane.is_some() {
            return Err("these members start only by their manifests; type the restore".into());
        }
        let workdir = lab.workdir()?;
        let steps = lab.journal.with_state(|state| RestoreSteps::plan(state, &workdir, file))?;
        self.0 = Some(RunningRestore { by, steps, line: None });
        Ok(Await::Restored)
    }

    /// Waits until the next line is due, and returns the command of the line before. Cancel safe.
    pub(super) async fn due(&mut self) -> Option<CommandId> {
        let Some(running) = &mut self.0 else { return std::future::pending().await };
        match running.line.as_mut()?.await {
            Ok(Ok(id) | Err(SubmitError::Refused { id, .. })) => Some(id),
            Ok(Err(SubmitError::Ended)) | Err(_) => None,
        }
    }

    /// Ends the command, if it is in progress.
    pub(super) fn end(&mut self, lab: &mut Context, result: &Result<(), String>) {
        self.0 = None;
        lab.journal.complete(Await::Restored, result);
    }
}

impl Loop {
    /// Types the next line of the restore, or ends it.
    pub(super) async fn continue_restore(&mut self, ended: Option<CommandId>) {
        let Some(running) = &mut self.restore.0 else { return };
        match self.lab.journal.with_state(|state| running.steps.next(&state.terminal, ended)) {
            Ok(Some(line)) => {
                let (reply, result) = oneshot::channel();
                running.line = Some(result);
                let request =
                    Request::Command { by: running.by, command: Command::Type { line }, reply };
                self.handle_request(request).await;
            }
            end => self.restore.end(&mut self.lab, &end.map(drop)),
        }
    }
}
