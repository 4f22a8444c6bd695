//! The part of the runner for a lesson that a person takes: predictions before the steps, answers
//! after them.

use std::time::Duration;

use lab_protocol::{Command, Event, LessonEvent};
use lab_scenario::{Learn, Scenario};

use crate::connection::LabFailure;
use crate::observed::Observed;
use crate::runner::Runner;

/// Maximum length of one wait for a person's predictions. The waits are repeated without end.
const PREDICTIONS_WAIT: Duration = Duration::from_secs(60);

impl Runner<'_> {
    /// Lets a person take the lesson: the steps begin when the person has made the predictions.
    pub fn with_lesson(mut self, learn: Learn) -> Self {
        self.lesson = Some(learn);
        self
    }

    /// Shows the questions of a lesson.
    pub(crate) async fn ask_for_predictions(&mut self, title: &str) -> Result<(), LabFailure> {
        let Some(learn) = &self.lesson else { return Ok(()) };
        self.append_lesson_event(LessonEvent::Opened(Box::new(learn.brief(title)))).await
    }

    /// Waits until the person has answered the questions of a lesson.
    pub(crate) async fn wait_for_predictions(&mut self) -> Result<(), LabFailure> {
        if self.lesson.is_none() {
            return Ok(());
        }
        let has_predictions = |observed: &Observed| {
            observed.counters.state.lesson.as_ref().is_some_and(|lesson| lesson.guesses.is_some())
        };
        while !self.session.follow_for(PREDICTIONS_WAIT, has_predictions).await? {}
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

    async fn append_lesson_event(&self, event: LessonEvent) -> Result<(), LabFailure> {
        self.session.lab.append(Event::Lesson(event)).await
    }
}
