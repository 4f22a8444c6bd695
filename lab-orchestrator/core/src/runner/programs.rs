//! The actions on a user's program: its start, changes of its keys, and its check.

use std::collections::BTreeSet;
use std::time::Duration;

use lab_check::Judge;
use lab_protocol::{Call, Command, Event, MemberNo, ProgramEvent};
use lab_scenario::{KeyChange, Span, Target};

use crate::runner::observed::Observed;
use crate::runner::run::Runner;
use crate::runner::session::ActionError;

/// Number of attempts to write a key. A member can fail one just after an election.
const WRITE_ATTEMPTS: usize = 5;

/// Time in which the lab's own watch normally shows a write.
const SEEN_WITHIN: Duration = Duration::from_secs(2);

/// Pause before a check runs again.
const CHECK_PAUSE: Duration = Duration::from_millis(500);

impl Runner<'_> {
    fn judge(&self) -> Option<&Judge> {
        self.session.observed.counters.programs.judge()
    }

    /// Stores the first values of the programs' keys, and starts the copies, unless this is done.
    pub(crate) async fn start_programs(&mut self) -> Result<(), ActionError> {
        if self.unstarted.is_empty() {
            return Ok(());
        }
        for put in self.judge().map(Judge::first_puts).unwrap_or_default() {
            self.write_key(put).await?;
        }
        for member in std::mem::take(&mut self.unstarted) {
            self.submit(Command::Restart { member }).await?;
        }
        Ok(())
    }

    /// Changes a key that these copies follow.
    pub(crate) async fn change_key(
        &mut self,
        change: KeyChange,
        target: &Target,
    ) -> Result<(), ActionError> {
        let copies = self.find(target, &BTreeSet::new())?;
        let calls = match self.judge() {
            Some(judge) => judge.next_change(&copies, change),
            None => Err("only a scenario with [[program]] has keys for this action".into()),
        };
        for call in calls.map_err(ActionError::Inconclusive)? {
            self.write_key(call).await?;
        }
        Ok(())
    }

    /// Makes a write, and waits until the lab has seen its result. Before that, a copy
    /// would seem to be in sync.
    async fn write_key(&mut self, call: Call) -> Result<(), ActionError> {
        let seq = self.session.known_state().seq;
        let is_seen = |observed: &Observed| {
            observed.counters.programs.judge().is_some_and(|judge| judge.has_seen(&call, seq))
        };
        for _ in 0..WRITE_ATTEMPTS {
            if let Some(leader) = self.session.known_state().leader() {
                self.submit(Command::invoke(leader, call.clone())).await?;
            }
            if self.session.follow_for(SEEN_WITHIN, is_seen).await? {
                return Ok(());
            }
            // The watch can wait for a revision that a restore has taken back.
            self.submit(Command::ReadBack).await?;
            if self.session.follow_for(Duration::ZERO, is_seen).await? {
                return Ok(());
            }
        }
        Err(ActionError::Inconclusive("the lab could not write the program's keys".into()))
    }

    /// Runs the user's check for each of these copies, if there is one. With a time limit, repeats it
    /// until it passes.
    pub(crate) async fn check_copies(
        &mut self,
        target: &Target,
        within: Option<Span>,
    ) -> Result<(), ActionError> {
        let within =
            within.map(|span| self.within.unwrap_or(span.duration(self.session.unit_lengths())));
        let deadline = self.session.now() + within.unwrap_or_default();
        for copy in self.find(target, &BTreeSet::new())? {
            while let Some(why) = self.check_copy(copy).await? {
                // A copy that has exited during its check is not asked again.
                if self.session.now() >= deadline && self.has_check(copy) {
                    self.settle_check(copy, false).await?;
                    return Err(ActionError::Inconclusive(why));
                }
                self.session.wait_until_time(self.session.now() + CHECK_PAUSE).await?;
            }
            if self.has_check(copy) {
                self.settle_check(copy, true).await?;
            }
        }
        Ok(())
    }

    fn has_check(&self, copy: MemberNo) -> bool {
        self.judge().is_some_and(|judge| !judge.check_runs(copy).is_empty())
    }

    /// Reports the result of a check to the judge.
    async fn settle_check(&mut self, copy: MemberNo, passed: bool) -> Result<(), ActionError> {
        let event = ProgramEvent::CheckSettled { passed };
        self.session.lab.append(Event::Program { copy, event }).await?;
        Ok(self.session.catch_up()?)
    }

    /// Runs the check for each key. Returns the first failure.
    async fn check_copy(&mut self, copy: MemberNo) -> Result<Option<String>, ActionError> {
        let runs = self.judge().map(|judge| judge.check_runs(copy)).unwrap_or_default();
        // A program that asks the members in turn must not pass by a lucky turn.
        let count = match runs.iter().any(|variables| variables.key.is_some()) {
            true => runs.len().max(self.session.known_state().members.len()),
            false => runs.len(),
        };
        for variables in runs.into_iter().cycle().take(count) {
            self.submit(Command::Check { copy, variables: Box::new(variables) }).await?;
            self.session.catch_up()?;
            if let Some(why) = self.judge().and_then(|judge| judge.check_failure(copy)) {
                return Ok(Some(why.to_owned()));
            }
        }
        Ok(None)
    }
}
