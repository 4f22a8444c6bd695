//! Runs a script's tests of the data, before the disaster and after the recovery.

use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select};
use lab_protocol::CheckResult;

use crate::runner::connection::LabFailure;
use crate::runner::run::Runner;
use crate::runner::session::ActionError;

/// Any time will do: after it, the runner waits again.
const WAIT: Duration = Duration::from_secs(60);

impl Runner<'_> {
    /// Lets the script test the data, if this step is the disaster.
    pub(crate) async fn test_before_step(&mut self, number: u32) -> Result<(), ActionError> {
        let script = self.script.clone().filter(|_| number == self.disaster_step);
        let Some(script) = script else { return Ok(()) };
        self.failed_test = self.read_journal_during(script.test_before()).await?;
        match &self.failed_test {
            Some(result) => Err(ActionError::Violated(result.because.clone())),
            None => Ok(()),
        }
    }

    /// Returns the results of the script's tests after the recovery.
    pub(crate) async fn test_after_recovery(&mut self) -> Result<Vec<CheckResult>, LabFailure> {
        let Some(script) = self.script.clone() else { return Ok(Vec::new()) };
        self.read_journal_during(script.test_after()).await
    }

    /// Waits for long work. The journal would otherwise overwrite events before they are read.
    async fn read_journal_during<T>(
        &mut self,
        mut work: LocalBoxFuture<'_, T>,
    ) -> Result<T, LabFailure> {
        loop {
            self.session.catch_up()?;
            let deadline = self.session.now() + WAIT;
            match select(&mut work, self.session.lab.wait_for_change(deadline)).await {
                Either::Left((result, _)) => return Ok(result),
                Either::Right((changed, _)) => _ = changed?,
            }
        }
    }
}
