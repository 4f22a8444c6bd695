//! Submits commands to a lab, reads its journal event by event, and waits for conditions.
//!
//! ```text
//!  submit ─ Command ─► lab ─► journal ─ catch_up ─┬─► observed   counters since the run began
//!                                                 └─► checks     their results
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use futures_util::future::join_all;
use lab_check::{
    Baseline, CheckSuite, LessonObserver, RunCounters, Scorer, Unmet, convergence, copies_in,
    explain, holds,
};
use lab_protocol::state::{LabState, ProgramState};
use lab_protocol::{
    Call, Command, Ended, Event, Fault, Harm, Judgement, LessonEvent, MemberNo, Process, Verdict,
    WorkloadSpec,
};
use lab_scenario::{Condition, TimeUnitLengths};

use crate::runner::connection::{CommandResult, LabConnection, LabFailure, LabTime, SubmitError};
use crate::runner::observed::Observed;

/// Time for open calls to return at the end of a run. It is longer than the default deadlines of
/// calls.
pub(crate) const CALL_DEADLINE: Duration = Duration::from_secs(20);

/// Time after which the members' reports contain all earlier changes. Members report changes about
/// thirty times a second.
const REPORT_DELAY: Duration = Duration::from_millis(200);

/// Events taken from the journal at a time.
const BATCH: usize = 4096;

/// Why an action or a wait did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum ActionError {
    /// The action could not be done, so the run proves nothing, and its verdict is *unknown*.
    #[error("{0}")]
    Inconclusive(String),
    /// An expected condition did not hold, so the verdict is *invalid*.
    #[error("{0}")]
    Violated(String),
    /// The lab failed.
    #[error(transparent)]
    Lab(#[from] LabFailure),
}

/// The checks of a session, which see each event that it reads.
pub(crate) struct SessionChecks {
    pub(crate) suite: CheckSuite,
    /// Computes the score of a drill.
    pub(crate) scorer: Option<Scorer>,
    /// Finds the answers and the decisive moments of a lesson.
    pub(crate) lesson: Option<LessonObserver>,
}

/// A client of a running lab that reads every event of its journal.
pub struct JournalSession {
    pub(crate) lab: Box<dyn LabConnection>,
    /// Everything that was read in the journal so far.
    pub observed: Box<Observed>,
    pub(crate) checks: Box<SessionChecks>,
    /// Number of calls from `begin_call` whose result has not been taken yet.
    open_calls: usize,
    /// State of the counters at the beginning of the current wait or step. Conditions such as
    /// "three elections" count from there.
    pub(crate) since: Baseline,
    /// State of the counters at the beginning of the run.
    began: Baseline,
    /// Conditions that end the run at once.
    pub(crate) stop_if: Vec<Condition>,
    /// Whether a broken declaration of a program ends each wait.
    pub(crate) ends_at_violation: bool,
}

impl fmt::Debug for JournalSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JournalSession").field("now", &self.now()).finish_non_exhaustive()
    }
}

impl JournalSession {
    /// Joins a running lab, from its first event on; the checks in `suite` see every event that is
    /// read.
    pub fn new(lab: Box<dyn LabConnection>, counters: RunCounters, suite: CheckSuite) -> Self {
        Self {
            lab,
            observed: Box::new(Observed::new(counters)),
            checks: Box::new(SessionChecks { suite, scorer: None, lesson: None }),
            open_calls: 0,
            since: Baseline::default(),
            began: Baseline::default(),
            stop_if: Vec::new(),
            ends_at_violation: true,
        }
    }

    /// The lab's time.
    pub(crate) fn now(&self) -> LabTime {
        self.lab.now()
    }

    /// Submits a command and waits until it is done.
    ///
    /// # Errors
    /// It was refused, or the lab has ended.
    pub async fn ask(&self, command: Command) -> CommandResult {
        self.lab.submit(command).await
    }

    /// The lab's state as of the last event that was read.
    pub fn known_state(&self) -> &LabState {
        &self.observed.counters.state
    }

    /// Lengths of the cluster's time units, from which a scenario's spans are computed.
    pub(crate) fn unit_lengths(&self) -> TimeUnitLengths {
        self.observed.counters.unit_lengths
    }

    /// Reads everything that is in the journal now.
    pub fn catch_up(&mut self) -> Result<(), LabFailure> {
        self.read_events(None).map(drop)
    }

    /// Makes conditions count from the step that was just appended, as the checks do. A simulated
    /// lab has not recorded that step yet, but its time stands still until it has.
    pub(crate) fn count_from_step(&mut self, number: u32) -> Result<(), LabFailure> {
        let at_step = self.read_events(Some(number))?;
        self.since = at_step.unwrap_or_else(|| self.observed.counters.baseline());
        Ok(())
    }

    /// Reads all unread events. Returns the counters at the beginning of `step`, if it is among them.
    fn read_events(&mut self, step: Option<u32>) -> Result<Option<Baseline>, LabFailure> {
        let mut at_step = None;
        loop {
            let events = self.lab.take_events(BATCH)?;
            for event in &events {
                self.observed.observe(event);
                if matches!(event.event, Event::Step { number, .. } if Some(number) == step) {
                    at_step = Some(self.observed.counters.baseline());
                }
                let SessionChecks { suite, scorer, lesson } = &mut *self.checks;
                suite.observe(event);
                let state = &self.observed.counters.state;
                scorer.iter_mut().for_each(|scorer| scorer.observe(event, state));
                lesson.iter_mut().for_each(|lesson| lesson.observe(event));
            }
            if events.len() < BATCH {
                return Ok(at_step);
            }
        }
    }

    /// Puts the decisive moments that the events so far contain into the journal.
    pub(crate) async fn append_moments(&mut self) -> Result<(), LabFailure> {
        let found = self.checks.lesson.as_mut().map(LessonObserver::take_moments);
        for moment in found.unwrap_or_default() {
            self.lab.append(Event::Lesson(LessonEvent::Moment(Box::new(moment)))).await?;
        }
        Ok(())
    }

    /// Like [`LabConnection::wait_for_change`]. First reports the decisive moments of a lesson, so
    /// that the page holds its picture without delay.
    pub(crate) async fn wait_for_change(&mut self, deadline: LabTime) -> Result<bool, LabFailure> {
        self.append_moments().await?;
        self.lab.wait_for_change(deadline).await
    }

    /// Like [`ask`](Self::ask), for an action of a scenario: if the command is refused, the run is
    /// inconclusive.
    pub async fn submit(&self, command: Command) -> Result<(), ActionError> {
        command_result(self.ask(command).await)
    }

    /// Submits one command for each member, all at the same time, and waits until all are done.
    pub async fn submit_each(
        &self,
        members: &BTreeSet<MemberNo>,
        command: impl Fn(MemberNo) -> Command,
    ) -> Result<(), ActionError> {
        let answers = join_all(members.iter().map(|member| self.ask(command(*member)))).await;
        answers.into_iter().try_for_each(command_result)
    }

    /// Begins a single call and does not wait for it. The condition `answered` waits for its end.
    pub(crate) fn begin_call(&mut self, member: MemberNo, call: Call, deadline_millis: u32) {
        self.open_calls += 1;
        self.lab.submit_in_background(Command::Invoke { member, call, deadline_millis });
    }

    /// Follows the journal until `enough` holds, and returns true. Returns false if the time
    /// `within` passes first.
    pub async fn follow_for(
        &mut self,
        within: Duration,
        enough: impl Fn(&Observed) -> bool,
    ) -> Result<bool, LabFailure> {
        self.follow_until(self.now() + within, enough).await
    }

    /// Follows the journal until `enough` holds, and returns true. Returns false if the deadline
    /// comes first.
    pub(crate) async fn follow_until(
        &mut self,
        deadline: LabTime,
        enough: impl Fn(&Observed) -> bool,
    ) -> Result<bool, LabFailure> {
        loop {
            self.catch_up()?;
            if enough(&self.observed) {
                return Ok(true);
            }
            if !self.wait_for_change(deadline).await? {
                return Ok(false);
            }
        }
    }

    /// Waits until the status of every member is from now or later, but no longer than `within`.
    pub(crate) async fn wait_for_new_statuses(
        &mut self,
        within: Duration,
    ) -> Result<(), LabFailure> {
        self.catch_up()?;
        let since = self.known_state().at_micros;
        let are_new =
            |observed: &Observed| convergence::all_reported_since(&observed.counters.state, since);
        self.follow_for(within, are_new).await.map(drop)
    }

    /// Undoes all faults. A member that is just ending for an error of its disk is started again
    /// too: it sends no new status, and is down after `status_age`.
    pub(crate) async fn undo_faults(&mut self, status_age: Duration) -> Result<(), ActionError> {
        self.catch_up()?;
        let faults = self.known_state().faults.iter().map(|active| active.fault);
        let with_bad_disk =
            faults.filter(|fault| fault.harm() == Some(Harm::MayEnd)).filter_map(Fault::member);
        let may_end =
            Vec::from_iter(with_bad_disk.filter(|member| !self.known_state().is_down(*member)));
        self.submit(Command::UndoFaults).await?;
        if !may_end.is_empty() {
            self.wait_for_new_statuses(status_age).await?;
        }
        if may_end.iter().any(|member| self.known_state().is_down(*member)) {
            self.submit(Command::UndoFaults).await?;
        }
        Ok(())
    }

    /// Waits for a condition. Counts in it, such as "three elections", begin now.
    pub async fn wait_for(
        &mut self,
        condition: &Condition,
        within: Duration,
    ) -> Result<(), ActionError> {
        self.catch_up()?;
        self.since = self.observed.counters.baseline();
        self.wait_since(condition, within).await
    }

    /// Waits for a condition. Counts in it begin at [`since`](Self::since).
    pub(crate) async fn wait_since(
        &mut self,
        condition: &Condition,
        within: Duration,
    ) -> Result<(), ActionError> {
        let deadline = self.now() + within;
        loop {
            self.check()?;
            if self.holds(condition) {
                return Ok(());
            }
            self.check_programs_run(condition)?;
            if !self.wait_for_change(deadline).await? {
                return Err(self.timeout_error(condition, within));
            }
        }
    }

    /// Ends a wait for the work of a program if its copies have ended by themselves, for good.
    pub(crate) fn check_programs_run(&self, condition: &Condition) -> Result<(), ActionError> {
        let counters = &self.observed.counters;
        let has_ended = |copy: &MemberNo| match counters.state.process(*copy) {
            Some(Process::Down { ended: Ended::Exit { code }, asked: false, .. }) => {
                let settings = counters.programs.judge().and_then(|judge| judge.settings(*copy));
                settings.is_none_or(|settings| !settings.restarts_after(*code))
            }
            _ => false,
        };
        let copies = copies_in(condition, counters);
        // A lease ends without its program.
        if copies.is_empty()
            || !copies.iter().all(has_ended)
            || matches!(condition, Condition::Expired(_) | Condition::Outlasted(_))
        {
            return Ok(());
        }
        let all = counters.state.programs.len() == copies.len();
        let ended = if all { "all programs have" } else { "the program has" };
        Err(self.unmet(condition, &format!("{ended} ended before `{condition}`"), ""))
    }

    /// Follows the journal until the time `at`.
    pub(crate) async fn wait_until_time(&mut self, at: LabTime) -> Result<(), ActionError> {
        loop {
            self.check()?;
            if !self.wait_for_change(at).await? {
                return Ok(());
            }
        }
    }

    /// Reads all new events, and takes the results of the single calls that have ended.
    ///
    /// # Errors
    /// A call was refused, a program has broken a declaration, or a condition in `stop_if` holds.
    pub(crate) fn check(&mut self) -> Result<(), ActionError> {
        self.catch_up()?;
        while let Some(done) = self.lab.take_background_result() {
            self.open_calls -= 1;
            done.map_err(|error| ActionError::Inconclusive(error.to_string()))?;
        }
        if let Some(why) = self.broken_declaration().filter(|_| self.ends_at_violation) {
            return Err(ActionError::Violated(why.to_owned()));
        }
        let stops = |condition: &&Condition| holds(condition, &self.observed.counters, &self.began);
        match self.stop_if.iter().find(stops) {
            None => Ok(()),
            Some(condition) => {
                let description = convergence::describe(self.known_state());
                let why = format!("the run was stopped, because `{condition}`; {description}");
                Err(ActionError::Inconclusive(why))
            }
        }
    }

    /// Describes a declaration that a program has broken.
    pub(crate) fn broken_declaration(&self) -> Option<&str> {
        self.observed.counters.programs.judge()?.violation()
    }

    /// Whether a condition holds, counted from [`since`](Self::since).
    pub(crate) fn holds(&self, condition: &Condition) -> bool {
        // A call that has just begun may not be in the journal yet. The journal alone would then
        // say that all calls are answered.
        (self.open_calls == 0 || !concerns_answers(condition))
            && holds(condition, &self.observed.counters, &self.since)
    }

    /// Returns the error for a condition that did not hold in time.
    pub(crate) fn timeout_error(&self, condition: &Condition, within: Duration) -> ActionError {
        let waited = format!("waited {:.1} s for `{condition}`", within.as_secs_f64());
        let waited = waited.replace('\n', "\\n");
        let mut cluster = format!("; then {}", convergence::describe(self.known_state()));
        if let (Condition::Acked(_), Some(error)) = (condition, &self.observed.write_error) {
            cluster += &format!("; the last write got `{error}`");
        }
        self.unmet(condition, &waited, &cluster)
    }

    /// Returns the error for a wait that has ended, with all that is known about the programs.
    fn unmet(&self, condition: &Condition, start: &str, cluster: &str) -> ActionError {
        let mut lines = String::new();
        let mut programs = self.known_state().programs.iter().filter(|program| program.has_process);
        for ProgramState { copy, lines: printed, .. } in programs.clone() {
            lines += &match printed.back() {
                Some(line) => format!("; the last line of {copy} is `{line}`"),
                None if matches!(condition, Condition::Printed(..)) => {
                    format!("; {copy} has printed nothing, or has not flushed its output")
                }
                None => String::new(),
            };
        }
        let has_ended = |copy: &ProgramState| matches!(copy.process, Process::Down { .. });
        let advice = match programs.all(has_ended) {
            true => "",
            false => "; if it is only slow, raise --within",
        };
        match explain(condition, &self.observed.counters, &self.since) {
            Some(Unmet::Inconclusive(why)) => {
                ActionError::Inconclusive(format!("{start}: {why}{lines}"))
            }
            Some(Unmet::Violated(why)) => {
                ActionError::Violated(format!("{start}: {why}{lines}{advice}"))
            }
            None => ActionError::Violated(format!("{start}{cluster}{lines}{advice}")),
        }
    }

    /// Waits until the watches have caught up after a restore, if the scenario checks that. They need
    /// the clients' writes to show it.
    pub(crate) async fn wait_for_watches(&mut self, within: Duration) -> Result<(), LabFailure> {
        let deadline = self.now() + within;
        self.catch_up()?;
        while self.checks.suite.judgement_of("watches_see").is_some_and(|it| it != Judgement::Valid)
            && self.now() < deadline
        {
            self.follow_for(REPORT_DELAY, |_| false).await?;
        }
        Ok(())
    }

    /// Ends the workload and waits until all its operations have returned.
    pub async fn stop_workload(&mut self) -> Result<(), ActionError> {
        self.submit(Command::SetWorkload { spec: WorkloadSpec::idle() }).await?;
        let deadline = self.now() + CALL_DEADLINE;
        while self.follow_until(deadline, |observed| observed.open.is_empty()).await? {
            // The members' newest reports may be older than the last operation, and an operation
            // may have begun while the workload was being stopped.
            self.follow_for(REPORT_DELAY, |_| false).await?;
            if self.observed.open.is_empty() {
                return Ok(());
            }
        }
        let open = self.observed.open.len();
        Err(ActionError::Inconclusive(format!("{open} operations never returned")))
    }

    /// Returns the verdict of the checks on everything that was read so far.
    pub fn verdict(&self, name: &str) -> Verdict {
        Verdict::of(name, self.checks.suite.results())
    }
}

/// Converts the result of a command to the result of an action.
fn command_result(answer: CommandResult) -> Result<(), ActionError> {
    match answer {
        Ok(_) => Ok(()),
        Err(SubmitError::Refused { why, .. }) => Err(ActionError::Inconclusive(why)),
        Err(SubmitError::Ended) => Err(ActionError::Lab(LabFailure::Ended)),
    }
}

/// Whether a condition depends on the end of single calls.
fn concerns_answers(condition: &Condition) -> bool {
    match condition {
        Condition::Answered | Condition::Settled => true,
        Condition::Not(condition) => concerns_answers(condition),
        Condition::Both(one, other) => concerns_answers(one) || concerns_answers(other),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::future::BoxFuture;
    use lab_protocol::Numbered;

    use super::*;

    /// A lab that only has unread events.
    struct Recorded(Vec<Arc<Numbered>>);

    impl LabConnection for Recorded {
        fn take_events(&mut self, _: usize) -> Result<Vec<Arc<Numbered>>, LabFailure> {
            Ok(std::mem::take(&mut self.0))
        }

        fn now(&self) -> LabTime {
            unreachable!()
        }

        fn submit(&self, _: Command) -> BoxFuture<'_, CommandResult> {
            unreachable!()
        }

        fn submit_in_background(&mut self, _: Command) {
            unreachable!()
        }

        fn take_background_result(&mut self) -> Option<CommandResult> {
            unreachable!()
        }

        fn append(&self, _: Event) -> BoxFuture<'_, Result<(), LabFailure>> {
            unreachable!()
        }

        fn wait_for_change(&mut self, _: LabTime) -> BoxFuture<'_, Result<bool, LabFailure>> {
            unreachable!()
        }
    }

    #[test]
    fn conditions_count_from_the_event_of_their_step() {
        let step = |number: u32| {
            let event = Event::Step { number, text: String::new() };
            Arc::new(Numbered { seq: number.into(), at_micros: number.into(), event })
        };
        // Step 4 is not recorded yet.
        for (number, expected_micros) in [(2, 2), (4, 3)] {
            let lab = Box::new(Recorded(Vec::from([1, 2, 3].map(step))));
            let unit = Duration::from_secs(1);
            let counters = RunCounters::new(TimeUnitLengths {
                election_timeout: unit,
                heartbeat: unit,
                round_trip: unit,
            });
            let mut session = JournalSession::new(lab, counters, Vec::new().into());
            session.count_from_step(number).unwrap();
            assert_eq!(session.since.at_micros, expected_micros);
        }
    }
}
