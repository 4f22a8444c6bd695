//! Performs a scenario: its steps, then its end, then the verdict.
//!
//! The steps are in `flow`, the actions in `verbs` and `faults`; all of them act through the
//! runner's [`JournalSession`].

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use lab_check::{
    CheckSuite, LessonObserver, Names, RunCounters, Scorer, excuse_after_refusal, goal_words,
};
use lab_protocol::{
    CheckResult, Command, DrillBrief, DrillEvent, Event, Goal, Judgement, MemberNo, Score,
    TerminalOutput, Verdict,
};
use lab_scenario::{Condition, Drill, Learn, Scenario, THE_END};

use crate::runner::connection::{LabConnection, LabFailure};
use crate::runner::draws::Draws;
use crate::runner::observed::Observed;
use crate::runner::play::{PREPARATION, Play};
use crate::runner::script::Script;
use crate::runner::session::{ActionError, CALL_DEADLINE, JournalSession, SessionChecks};
use crate::runner::stopping::stop_programs;

/// Time for a healed cluster to converge, in addition to ten election timeouts.
const CONVERGE_TIMEOUT: Duration = Duration::from_secs(15);

/// The same for a drill. It is shorter, because the person has finished all repairs before.
const DRILL_CONVERGE_TIMEOUT: Duration = Duration::from_secs(4);

/// Maximum time between two status reports of a member, also if nothing changes.
pub(crate) const STATUS_AGE: Duration = Duration::from_secs(2);

/// Time between two updates of the goals that a person sees in a drill.
const GOALS_INTERVAL: Duration = Duration::from_secs(1);

/// Time limit that each wait has at least while a drill is prepared. A slow machine needs it, and
/// the player is not judged by these waits.
const PREPARATION_LIMIT: Duration = Duration::from_secs(60);

/// The text of the step in which a person repairs the cluster.
const PERSONS_STEP: &str = "you repair the cluster";

/// Prints a line of progress for the user.
pub type Progress<'a> = &'a mut (dyn FnMut(&str) + Send);

/// State in which the cluster is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// After all faults were undone.
    Healed,
    /// As the player of a drill left it.
    AsLeft,
}

/// The performance of one scenario on one lab.
pub struct Runner<'a> {
    pub(crate) session: JournalSession,
    /// Results of the steps that failed, and of a script's turn.
    step_results: Vec<CheckResult>,
    /// The ids of the leases, by their names in the scenario.
    pub leases: BTreeMap<String, i64>,
    pub(crate) seed: u64,
    /// Random choices of the current action.
    pub(crate) draws: Draws,
    /// Number of single puts so far. It is part of their keys and values, so that each is unique.
    pub(crate) puts: u64,
    /// The key of the last single put, or one of the workload.
    pub(crate) last_key: String,
    /// Duration of the current action in milliseconds, if it is undone afterwards.
    pub(crate) lasts: Option<u64>,
    progress: Progress<'a>,
    /// The lesson, if a person takes it.
    pub(crate) lesson: Option<Learn>,
    /// The copies of the scenario's programs, and those of them that have not started yet.
    copies: BTreeSet<MemberNo>,
    pub(crate) unstarted: BTreeSet<MemberNo>,
    /// The output of the lines that it has typed.
    pub typed: Vec<TerminalOutput>,
    /// The user's time limit for waits.
    pub within: Option<Duration>,
    /// Whether only the declarations of the programs can make the run invalid. A step that fails then
    /// means that the test has not taken place.
    pub only_declarations_judge: bool,
    /// The time limit that each wait has at least while a drill is prepared.
    pub preparation_limit: Duration,
    /// The time limit that each wait has at least now.
    pub(crate) shortest_limit: Duration,
    /// Number of the last step that has begun.
    pub(crate) last_step: u32,
    /// The script that plays the drill in the place of a person.
    pub script: Option<Rc<dyn Script>>,
    /// Number of the step before which the script tests the data.
    pub(crate) disaster_step: u32,
    /// The result of that test, if it has failed.
    pub(crate) failed_test: Option<CheckResult>,
}

impl<'a> Runner<'a> {
    /// Prepares a scenario on a lab that has just been started.
    pub fn of(
        lab: Box<dyn LabConnection>,
        scenario: &Scenario,
        seed: u64,
        progress: Progress<'a>,
    ) -> Self {
        let mut session =
            JournalSession::new(lab, RunCounters::of(scenario), CheckSuite::of(scenario));
        session.stop_if.clone_from(&scenario.stop_if);
        session.checks.scorer = scenario.drill.as_ref().map(|drill| Scorer::new(scenario, drill));
        session.checks.lesson = LessonObserver::of(scenario);
        let copies: BTreeSet<_> =
            scenario.copies().map(|(copy, _)| copy).chain(scenario.api_server()).collect();
        let disaster_step = scenario.disaster_step().unwrap_or(1);
        Self {
            unstarted: copies.clone(),
            copies,
            disaster_step,
            ..Self::new(session, seed, progress)
        }
    }

    /// Joins a lab in the middle of its run, without checks. `lab` has the events that follow the
    /// state of `counters`.
    pub fn joining(
        lab: Box<dyn LabConnection>,
        counters: RunCounters,
        progress: Progress<'a>,
    ) -> Self {
        // With the number of the last event, each runner has its own keys and random choices.
        let (seq, seed) = (counters.state.seq, counters.state.seed);
        let mut session = JournalSession::new(lab, counters, Vec::new().into());
        session.since = session.observed.counters.baseline();
        Self { puts: seq, ..Self::new(session, seed.wrapping_add(seq), progress) }
    }

    /// The members and copies that each name stands for now.
    pub fn names(&self) -> &Names {
        &self.session.observed.counters.names
    }

    fn new(session: JournalSession, seed: u64, progress: Progress<'a>) -> Self {
        Self {
            session,
            step_results: Vec::new(),
            leases: BTreeMap::new(),
            seed,
            draws: Draws::at(seed, [0; 4]),
            puts: 0,
            last_key: "w/0000".into(),
            lasts: None,
            progress,
            lesson: None,
            copies: BTreeSet::new(),
            unstarted: BTreeSet::new(),
            typed: Vec::new(),
            within: None,
            only_declarations_judge: false,
            preparation_limit: PREPARATION_LIMIT,
            shortest_limit: Duration::ZERO,
            last_step: 0,
            script: None,
            disaster_step: 1,
            failed_test: None,
        }
    }

    /// Performs the scenario to its end, whatever happens, and judges it.
    ///
    /// # Errors
    /// The lab failed.
    pub async fn perform(
        &mut self,
        name: &str,
        scenario: &Scenario,
        play: &Play,
    ) -> Result<(Verdict, Option<Score>), LabFailure> {
        self.ask_for_predictions(scenario).await?;
        let performed = match &scenario.drill {
            None => self.perform_all_steps(scenario).await,
            Some(drill) => match self.prepare_drill(name, scenario).await? {
                Some(verdict) => return Ok((verdict, None)),
                None => self.play_solution(drill, play, scenario.steps.len()).await,
            },
        };
        match performed {
            Ok(()) | Err(ActionError::Inconclusive(_) | ActionError::Violated(_)) => {}
            Err(ActionError::Lab(error)) => return Err(error),
        }
        self.session.ends_at_violation = false;
        self.finish(scenario).await?;
        self.reveal_answers().await?;
        let verdict = Verdict::of(name, self.results(scenario));
        let results = self.append_results(verdict).await?;
        self.resume_clients(scenario).await;
        Ok(results)
    }

    /// Performs a drill with a person or a script: the steps that damage the cluster, the repairs, and
    /// the steps that always follow. Then judges the cluster as the person left it.
    ///
    /// # Errors
    /// The lab failed.
    pub async fn perform_with_person(
        &mut self,
        name: &str,
        scenario: &Scenario,
        drill: &Drill,
    ) -> Result<(Verdict, Option<Score>), LabFailure> {
        let brief = DrillBrief {
            id: drill.id.clone(),
            title: scenario.title.clone(),
            brief: drill.brief.clone(),
            fog: drill.fog,
            millis: u64::try_from(drill.time.duration(scenario.cluster.unit_lengths()).as_millis())
                .unwrap_or(u64::MAX),
            hints: u32::try_from(drill.hints.len()).unwrap_or(u32::MAX),
            hint_points: drill.harm.hint,
        };
        self.ask_for_predictions(scenario).await?;
        self.append_drill_event(DrillEvent::Told(Box::new(brief))).await?;
        if let Some(verdict) = self.prepare_drill(name, scenario).await? {
            return Ok((verdict, None));
        }
        // The person's turn is a step, so that questions about the failure end before it.
        let number = u32::try_from(scenario.steps.len()).unwrap_or(u32::MAX).saturating_add(1);
        self.session.lab.append(Event::Step { number, text: PERSONS_STEP.to_owned() }).await?;
        self.last_step = number;
        self.wait_for_person(scenario, drill).await?;
        self.step_results.extend(self.script.as_ref().map(|script| script.end_turn()));
        self.say_judging("The lab tests the cluster as you left it.").await?;
        if let Err(ActionError::Lab(error)) = self.perform_steps(number, &drill.after).await {
            return Err(error);
        }
        self.say_judging("The lab waits until all members agree. Then it reads every key.").await?;
        self.finish(scenario).await?;
        self.reveal_answers().await?;
        let mut results = self.results(scenario);
        results.extend(self.test_after_recovery().await?);
        if self.script.is_none() {
            results = persons_results(scenario, results);
        }
        let verdict = Verdict::of(name, results);
        self.append_debrief(drill, &verdict).await?;
        self.append_results(verdict).await
    }

    /// Performs the steps that damage the cluster for a drill. If one fails, the drill is over, and
    /// its verdict is returned: it is unknown, because the player has done nothing.
    async fn prepare_drill(
        &mut self,
        name: &str,
        scenario: &Scenario,
    ) -> Result<Option<Verdict>, LabFailure> {
        self.shortest_limit = self.preparation_limit;
        let prepared = self.perform_all_steps(scenario).await;
        self.shortest_limit = Duration::ZERO;
        let why = match prepared {
            Ok(()) => return Ok(None),
            Err(ActionError::Lab(error)) => return Err(error),
            Err(ActionError::Inconclusive(why) | ActionError::Violated(why)) => why,
        };
        self.say_judging("The drill could not be prepared. Start it again.").await?;
        let result = self.failed_test.take().unwrap_or_else(|| {
            CheckResult {
                check: PREPARATION.to_owned(),
                rule: "the lab prepares the drill".to_owned(),
                judgement: Judgement::Unknown,
                because: format!(
                    "the drill did not begin, so no solution and no script has run; try again, on a less busy machine: {why}"
                ),
                evidence: vec![self.session.known_state().seq],
            }
        });
        let verdict = Verdict::of(name, vec![result]);
        self.session.lab.append(Event::Judged(Box::new(verdict.clone()))).await?;
        Ok(Some(verdict))
    }

    async fn say_judging(&self, text: &str) -> Result<(), LabFailure> {
        self.append_drill_event(DrillEvent::Judging { text: text.to_owned() }).await
    }

    /// Puts the debrief into the journal, and the solution if the person has lost.
    async fn append_debrief(&mut self, drill: &Drill, verdict: &Verdict) -> Result<(), LabFailure> {
        let scorer = self.session.checks.scorer.iter();
        let state = self.session.known_state();
        let lines = scorer.flat_map(|it| it.debrief(state, verdict));
        let mut events = Vec::from_iter(lines.map(|line| DrillEvent::Debriefed {
            text: line.to_string(),
            at_micros: line.at_micros,
        }));
        if verdict.judgement != Judgement::Valid {
            let step =
                |(say, lines): (&str, _)| DrillEvent::SolutionStep { say: say.into(), lines };
            events.extend(drill.solution_lines().map(step));
        }
        for event in events {
            if let DrillEvent::Debriefed { text, .. } = &event
                && self.script.is_none()
            {
                self.say(&format!("     {text}"));
            }
            self.append_drill_event(event).await?;
        }
        Ok(())
    }

    /// Puts the verdict, and the score of a drill, into the journal.
    async fn append_results(
        &self,
        verdict: Verdict,
    ) -> Result<(Verdict, Option<Score>), LabFailure> {
        let JournalSession { lab, checks, .. } = &self.session;
        lab.append(Event::Judged(Box::new(verdict.clone()))).await?;
        let score = checks.scorer.as_ref().map(|scorer| scorer.score(&verdict));
        if let Some(score) = &score {
            lab.append(Event::Scored(Box::new(score.clone()))).await?;
        }
        Ok((verdict, score))
    }

    /// Waits while a person repairs the cluster. Gives hints and shows the goals, until the person
    /// has finished or the time limit is reached.
    async fn wait_for_person(
        &mut self,
        scenario: &Scenario,
        drill: &Drill,
    ) -> Result<(), LabFailure> {
        let deadline = self.session.now() + drill.time.duration(self.session.unit_lengths());
        self.session.catch_up()?;
        if let Some(scorer) = &mut self.session.checks.scorer {
            scorer.turn_begins(&self.session.observed.counters.state);
        }
        self.append_drill_event(DrillEvent::Opened).await?;
        if self.script.is_none() {
            self.say("     it is your turn");
        }
        let (mut hints_given, mut shown_goals) = (0, Vec::new());
        loop {
            let update = (self.session.now() + GOALS_INTERVAL).min(deadline);
            let acted = move |observed: &Observed| observed.is_done || observed.hints > hints_given;
            self.session.follow_until(update, acted).await?;
            while hints_given < self.session.observed.hints.min(drill.hints.len()) {
                let text = drill.hints[hints_given].clone();
                hints_given += 1;
                self.session.checks.scorer.iter_mut().for_each(Scorer::hinted);
                let number = u32::try_from(hints_given).unwrap_or(u32::MAX);
                self.say(&format!("     hint {number}: {text}"));
                self.append_drill_event(DrillEvent::Hinted { number, text }).await?;
            }
            if self.session.observed.is_done || self.session.now() >= deadline {
                return Ok(());
            }
            // Judging takes processor time from the recovery, and a script does not read the goals.
            let goals = if self.script.is_some() { Vec::new() } else { self.goals(scenario) };
            if goals != shown_goals {
                self.append_drill_event(DrillEvent::Goals(goals.clone())).await?;
                shown_goals = goals;
            }
        }
    }

    /// Returns the current results of the checks, which a person sees as goals in a drill.
    fn goals(&self, scenario: &Scenario) -> Vec<Goal> {
        let goal = |result: CheckResult| {
            let rule = goal_words(&result).to_owned();
            let CheckResult { check, judgement, because, .. } = result;
            Goal { check, rule, judgement, because }
        };
        // The verdict has this goal only if it is missed.
        let agrees = self.session.holds(&Condition::AllAgree);
        let the_end = CheckResult {
            check: THE_END.to_owned(),
            rule: "as it was left, the cluster converges".to_owned(),
            judgement: if agrees { Judgement::Valid } else { Judgement::Unknown },
            because: String::new(),
            evidence: Vec::new(),
        };
        persons_results(scenario, self.session.checks.suite.results())
            .into_iter()
            .chain([the_end])
            .map(goal)
            .collect()
    }

    async fn append_drill_event(&self, event: DrillEvent) -> Result<(), LabFailure> {
        self.session.lab.append(Event::Drill(event)).await
    }

    /// Performs one solution of a drill, then the steps that always follow.
    async fn play_solution(
        &mut self,
        drill: &Drill,
        play: &Play,
        before: usize,
    ) -> Result<(), ActionError> {
        let played = match play {
            Play::Solution => &drill.solution[..],
            Play::Nothing => &[],
            Play::Other(name) => {
                let other = drill.other.iter().find(|other| other.name == *name);
                &other.expect("the name was checked before the run").steps
            }
            Play::Wrong(name) => {
                let wrong = drill.wrong.iter().find(|wrong| wrong.name == *name);
                &wrong.expect("the name was checked before the run").steps
            }
        };
        self.say(&format!("     {play}"));
        let mut first = u32::try_from(before).unwrap_or(u32::MAX);
        for steps in [played, &drill.after] {
            self.perform_steps(first, steps).await?;
            first = first.saturating_add(u32::try_from(steps.len()).unwrap_or(u32::MAX));
        }
        Ok(())
    }

    /// Undoes all faults (not in a drill), waits until the cluster has converged, and reads all
    /// keys.
    async fn finish(&mut self, scenario: &Scenario) -> Result<(), LabFailure> {
        let workload = scenario.workload.is_some();
        let end = if scenario.drill.is_some() { End::AsLeft } else { End::Healed };
        let number = match end {
            End::Healed => u32::try_from(scenario.steps.len()).unwrap_or(u32::MAX),
            End::AsLeft => self.last_step,
        };
        let the_end = Event::Step { number: number.saturating_add(1), text: THE_END.to_owned() };
        self.session.lab.append(the_end).await?;
        let (converge, rule) = match end {
            End::Healed => (CONVERGE_TIMEOUT, "everything healed, the cluster converges"),
            End::AsLeft => (DRILL_CONVERGE_TIMEOUT, "as it was left, the cluster converges"),
        };
        self.say(&format!("     {rule}, and is read back"));
        let delay = Duration::from_millis(self.session.observed.longest_delay_millis.into());
        let within = converge + delay + self.session.unit_lengths().election_timeout * 10;
        let within = match end {
            End::Healed => within,
            End::AsLeft => within.max(self.within.unwrap_or_default()),
        };
        let (session, copies) = (&mut self.session, &self.copies);
        let result = async {
            if end == End::Healed {
                session.undo_faults(STATUS_AGE).await?;
            }
            session.wait_for(&Condition::Answered, CALL_DEADLINE).await?;
            session.wait_for(&Condition::AllAgree, within).await?;
            stop_programs(session, copies).await?;
            if workload {
                session.wait_for_watches(within).await?;
                session.stop_workload().await?;
            }
            session.wait_for_new_statuses(STATUS_AGE).await?;
            session.wait_for(&Condition::Converged, within).await
        }
        .await;
        let converged = result.is_ok();
        if let Err(ActionError::Lab(error)) = self.record_failure("the end", rule, result) {
            return Err(error);
        }
        // Stop the writers before reading back, or their newest writes look lost.
        stop_programs(&mut self.session, &self.copies).await?;
        if workload
            && !converged
            && let Err(ActionError::Lab(error)) = self.session.stop_workload().await
        {
            return Err(error);
        }
        // Read the keys also if the cluster did not converge: the checks then report the lost
        // writes. But do not read them in a drill that ends without a leader: no member would
        // answer.
        if end == End::AsLeft && self.session.known_state().leader().is_none() {
            return self.session.catch_up();
        }
        match self.session.submit(Command::ReadBack).await {
            Ok(()) | Err(ActionError::Inconclusive(_) | ActionError::Violated(_)) => {}
            Err(ActionError::Lab(error)) => return Err(error),
        }
        self.session.catch_up()
    }

    /// Submits a command and waits until it is done.
    pub(crate) async fn submit(&mut self, command: Command) -> Result<(), ActionError> {
        self.session.submit(lasting(self.lasts, command)).await
    }

    /// Submits one command for each member at once, and waits until all are done.
    pub(crate) async fn submit_each(
        &mut self,
        members: &BTreeSet<MemberNo>,
        command: impl Fn(MemberNo) -> Command,
    ) -> Result<(), ActionError> {
        let lasts = self.lasts;
        self.session.submit_each(members, |member| lasting(lasts, command(member))).await
    }

    /// Records the result of a step if it failed, and returns it.
    pub(crate) fn record_failure(
        &mut self,
        check: &str,
        rule: &str,
        result: Result<(), ActionError>,
    ) -> Result<(), ActionError> {
        let (judgement, because) = match &result {
            Ok(()) | Err(ActionError::Lab(_)) => return result,
            // The broken rule has its own result, and has ended the step.
            Err(_) if self.session.broken_declaration().is_some() => return result,
            Err(ActionError::Inconclusive(why)) => (Judgement::Unknown, why.clone()),
            Err(ActionError::Violated(why)) if self.only_declarations_judge => {
                (Judgement::Unknown, why.clone())
            }
            Err(ActionError::Violated(why)) => (Judgement::Invalid, why.clone()),
        };
        self.say(&format!("     {because}"));
        let evidence = vec![self.session.known_state().seq];
        let (check, rule) = (check.to_owned(), rule.to_owned());
        self.step_results.push(CheckResult { check, rule, judgement, because, evidence });
        result
    }

    /// Returns the results of the steps and the checks so far.
    fn results(&self, scenario: &Scenario) -> Vec<CheckResult> {
        let steps = self.step_results.iter().cloned();
        let SessionChecks { suite, lesson, .. } = &*self.session.checks;
        let of_lesson = lesson.iter().flat_map(LessonObserver::results);
        let mut results = Vec::from_iter(steps.chain(suite.results()).chain(of_lesson));
        excuse_after_refusal(scenario, &self.step_results, &mut results);
        results
    }

    pub(crate) fn say(&mut self, line: &str) {
        (self.progress)(line);
    }
}

/// Returns the results for a person. Expectations that end before the person's turn test the drill:
/// they are left out if they hold, and make the run unknown otherwise.
fn persons_results(scenario: &Scenario, mut results: Vec<CheckResult>) -> Vec<CheckResult> {
    for (number, expectation) in (1..).zip(&scenario.expectations) {
        let (_, end) = expectation.period(scenario);
        let name = expectation.name(number);
        if end as usize <= scenario.steps.len() + 1 {
            results.retain(|result| result.check != name || result.judgement != Judgement::Valid);
            for result in results.iter_mut().filter(|result| result.check == name) {
                result.judgement = Judgement::Unknown;
            }
        }
    }
    results
}

/// Returns a command that is undone after `lasts` milliseconds, if that is given.
fn lasting(lasts: Option<u64>, command: Command) -> Command {
    match lasts {
        Some(millis) => Command::For { millis, command: Box::new(command) },
        None => command,
    }
}
