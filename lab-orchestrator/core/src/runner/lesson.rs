//! The part of the runner for a lesson that a person takes: predictions before the steps, answers
//! and a task after them.

use std::time::Duration;

use lab_check::{Baseline, holds};
use lab_protocol::{Command, Event, Goal, Judgement, LessonDetail, LessonEvent};
use lab_scenario::{Condition, Learn, LearnerTask, Scenario, Step};

use crate::runner::connection::LabFailure;
use crate::runner::observed::Observed;
use crate::runner::run::Runner;
use crate::runner::session::ActionError;

/// Maximum length of one wait for a person. The waits are repeated without end.
const PERSON_WAIT: Duration = Duration::from_secs(60);

/// Time for the cluster to heal before the lab shows a solution.
const HEAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Time for which the goal of a task must hold.
const GOAL_HOLD: Duration = Duration::from_millis(300);

impl Runner<'_> {
    /// Lets a person take the lesson: the steps begin when the person has made the predictions.
    pub fn with_lesson(mut self, learn: Learn) -> Self {
        self.lesson = Some(learn);
        self
    }

    /// Shows the questions of a lesson.
    pub(crate) async fn ask_for_predictions(
        &mut self,
        scenario: &Scenario,
    ) -> Result<(), LabFailure> {
        let Some(learn) = &self.lesson else { return Ok(()) };
        self.append_lesson_event(LessonEvent::Details(learn.details(&scenario.cluster))).await?;
        self.append_lesson_event(LessonEvent::Opened(Box::new(learn.brief(&scenario.title)))).await
    }

    /// Waits until the person has answered the questions of a lesson.
    pub(crate) async fn wait_for_predictions(&mut self) -> Result<(), LabFailure> {
        if self.lesson.is_none() {
            return Ok(());
        }
        let has_predictions = |observed: &Observed| {
            observed.counters.state.lesson.as_ref().is_some_and(|lesson| lesson.guesses.is_some())
        };
        while !self.session.follow_for(PERSON_WAIT, has_predictions).await? {}
        self.append_lesson_event(LessonEvent::Began).await
    }

    /// Shows the measured answers of a lesson beside the predictions.
    pub(crate) async fn reveal_answers(&mut self) -> Result<(), LabFailure> {
        self.session.append_moments().await?;
        let lesson = self.session.known_state().lesson.as_ref();
        let guesses = lesson.and_then(|lesson| lesson.guesses.as_ref());
        let (Some(observer), Some(guesses)) = (&self.session.checks.lesson, guesses) else {
            return Ok(());
        };
        let (review, result) = (observer.review(), observer.reveal(guesses));
        self.append_lesson_event(LessonEvent::Reviewed(Box::new(review))).await?;
        self.append_lesson_event(LessonEvent::Revealed(Box::new(result))).await
    }

    /// Starts the clients again after a lesson, for the person's own experiments.
    pub(crate) async fn resume_clients(&mut self, scenario: &Scenario) {
        if let (Some(_), Some(workload)) = (&self.lesson, &scenario.workload) {
            let spec = workload.spec(self.session.unit_lengths());
            // The lesson is complete, and the person can start the clients too.
            self.session.ask(Command::SetWorkload { spec }).await.ok();
        }
    }

    /// Gives the person the lesson's task, if it has one, and waits until it is solved. Call this
    /// after [`perform`](Self::perform).
    ///
    /// # Errors
    /// The lab failed.
    pub async fn offer_task(&mut self) -> Result<(), LabFailure> {
        let Some(task) = self.lesson.take().and_then(|learn| learn.task) else { return Ok(()) };
        let goal = |judgement, because: &str| {
            let (check, rule) = (task.goal.to_string(), task.say.clone());
            LessonDetail::Task(Goal { check, rule, judgement, because: because.into() })
        };
        self.session.catch_up()?;
        // The run is judged, and the person's faults are no part of it.
        self.session.checks.lesson = None;
        self.session.stop_if.clear();
        let since = self.session.observed.counters.baseline();
        // A goal can forbid an event, such as an election. So a healed cluster begins a new try.
        let mut this_try = self.session.observed.counters.baseline();
        let is_solved = |observed: &Observed, this_try: &Baseline| {
            [&since, this_try].iter().any(|since| holds(&task.goal, &observed.counters, since))
        };
        let is_healed =
            |observed: &Observed| holds(&Condition::AllAgree, &observed.counters, &since);
        let mut was_healed = true;
        let open = vec![LessonDetail::Hint(task.hint.clone()), goal(Judgement::Unknown, "")];
        self.append_lesson_event(LessonEvent::Details(open)).await?;
        let mut shown = 0;
        // Several crashes are seen one after the other, and must not pass through the goal.
        while !is_solved(&self.session.observed, &this_try)
            || self
                .session
                .follow_for(GOAL_HOLD, |observed| !is_solved(observed, &this_try))
                .await?
        {
            if !was_healed && is_healed(&self.session.observed) {
                this_try = self.session.observed.counters.baseline();
            }
            if self.session.observed.hints > shown {
                match self.show_solution(&task, &mut this_try).await {
                    Ok(()) => {}
                    Err(ActionError::Lab(error)) => return Err(error),
                    Err(ActionError::Inconclusive(_) | ActionError::Violated(_)) => {
                        let why = "The solution does not fit this cluster any more. Press Again for a new one.";
                        let failed = vec![goal(Judgement::Unknown, why)];
                        self.append_lesson_event(LessonEvent::Details(failed)).await?;
                    }
                }
                shown = self.session.observed.hints;
            }
            was_healed = is_healed(&self.session.observed);
            let has_news = |observed: &Observed| {
                observed.hints > shown
                    || is_solved(observed, &this_try)
                    || is_healed(observed) != was_healed
            };
            self.session.follow_for(PERSON_WAIT, has_news).await?;
        }
        let because = if shown == 0 { "You have solved it." } else { "This is one solution." };
        self.append_lesson_event(LessonEvent::Details(vec![goal(Judgement::Valid, because)])).await
    }

    async fn show_solution(
        &mut self,
        task: &LearnerTask,
        this_try: &mut Baseline,
    ) -> Result<(), ActionError> {
        self.submit(Command::UndoFaults).await?;
        self.session.wait_for(&Condition::AllAgree, HEAL_TIMEOUT).await?;
        *this_try = self.session.observed.counters.baseline();
        self.perform_step(0, 0, &Step { actions: task.solution.clone(), ..Step::default() }).await
    }

    async fn append_lesson_event(&self, event: LessonEvent) -> Result<(), LabFailure> {
        self.session.lab.append(Event::Lesson(event)).await
    }
}
