//! The command *restore*: the lab types its lines one after the other.

use lab_core::terminal::RestoreSteps;
use lab_protocol::{Command, CommandId, CommandSource};

use super::{Done, SimulatedLab, SimulationError, Timer};

/// A restore in progress.
pub(super) struct RunningRestore {
    id: CommandId,
    by: CommandSource,
    steps: RestoreSteps,
}

impl SimulatedLab {
    /// Plans the restore of a command. Its first line is due at once.
    pub(super) fn begin_restore(
        &mut self,
        id: CommandId,
        file: &str,
    ) -> Result<Done, SimulationError> {
        if self.restore.is_some() {
            return Err("a restore is in progress already; wait for its end".to_owned().into());
        }
        let steps = RestoreSteps::plan(&self.state, &self.workdir(), file)?;
        self.restore = Some(RunningRestore { id, by: self.pending[&id].by, steps });
        self.start_timer(self.now_micros(), Timer::Restore(None));
        Ok(Done::Later)
    }

    /// Types the next line, or ends the command. `ended` is the line before.
    pub(super) fn continue_restore(&mut self, ended: Option<CommandId>) {
        let Some(RunningRestore { id, by, steps }) = &mut self.restore else { return };
        let (id, by) = (*id, *by);
        match steps.next(&self.state.terminal, ended) {
            Ok(Some(line)) => {
                let then = Timer::Restore(Some(CommandId(self.last_command + 1)));
                self.begin_command(by, &Command::Type { line }, Some(then));
            }
            end => {
                self.restore = None;
                self.effect_ended(id, end.map(drop).map_err(SimulationError::from));
            }
        }
    }
}
