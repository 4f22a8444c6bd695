//! The state of the lesson that a person takes.

use serde::{Deserialize, Serialize};

use crate::{
    Command, CommandId, Event, Guess, KeyMoment, LessonBrief, LessonEvent, LessonResult,
    LessonReview,
};

/// A lesson that is or was taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonState {
    /// The introduction and the questions.
    pub brief: LessonBrief,
    /// The predictions of the last `Predict` command, until it is done.
    asked: Option<(CommandId, Vec<Guess>)>,
    /// The accepted predictions, in the order of the questions.
    pub guesses: Option<Vec<Guess>>,
    /// The time when the run began.
    pub began_at_micros: Option<u64>,
    /// The description of the current step.
    pub step: String,
    /// The decisive moments so far, oldest first.
    pub moments: Vec<KeyMoment>,
    /// The reasons and the last question. They are empty before the answers.
    pub review: LessonReview,
    /// The answers.
    pub reveal: Option<LessonResult>,
}

impl LessonState {
    /// Applies an event to the current lesson, if there is one.
    pub(super) fn observe(lesson: &mut Option<Self>, at_micros: u64, event: &Event) {
        if let Event::Lesson(LessonEvent::Opened(brief)) = event {
            *lesson = Some(Self {
                brief: brief.as_ref().clone(),
                asked: None,
                guesses: None,
                began_at_micros: None,
                step: String::new(),
                moments: Vec::new(),
                review: LessonReview::default(),
                reveal: None,
            });
        }
        let Some(lesson) = lesson else { return };
        match event {
            Event::Asked { id, command: Command::Predict { guesses }, .. } => {
                lesson.asked = Some((*id, guesses.clone()));
            }
            Event::Done { id } => {
                if let Some((_, guesses)) = lesson.asked.take_if(|(asked, _)| asked == id) {
                    lesson.guesses = Some(guesses);
                }
            }
            Event::Lesson(LessonEvent::Began) => lesson.began_at_micros = Some(at_micros),
            Event::Lesson(LessonEvent::Revealed(reveal)) => {
                lesson.reveal = Some(reveal.as_ref().clone());
            }
            Event::Step { text, .. } => lesson.step.clone_from(text),
            Event::Lesson(LessonEvent::Moment(moment)) => lesson.moments.push((**moment).clone()),
            Event::Lesson(LessonEvent::Reviewed(review)) => lesson.review = (**review).clone(),
            _ => {}
        }
    }

    /// Checks whether these predictions can be accepted.
    ///
    /// # Errors
    ///
    /// The reason: they are too late, too many or too few, or of the wrong kind.
    pub fn check_predictions(&self, guesses: &[Guess]) -> Result<(), String> {
        if self.guesses.is_some() {
            return Err("the predictions are already made and cannot be changed".to_owned());
        }
        let questions = &self.brief.questions;
        if guesses.len() != questions.len() {
            return Err(format!("there are {} questions; answer or skip each", questions.len()));
        }
        for (question, guess) in questions.iter().zip(guesses) {
            if !guess.prediction.answers(&question.kind) || guess.confidence_percent > 100 {
                return Err(format!("that is no answer to `{}`: {}", question.id, question.ask));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CommandSource, Prediction, Question, QuestionKind};

    #[test]
    fn predictions_are_accepted_when_their_command_is_done() {
        let mut lesson = None;
        let kind = QuestionKind::Member;
        let questions = vec![Question { id: "who".into(), ask: "Who leads?".into(), kind }];
        let brief = LessonBrief { title: "t".into(), hook: "h".into(), questions };
        let opened = Event::Lesson(LessonEvent::Opened(Box::new(brief)));
        LessonState::observe(&mut lesson, 1, &opened);
        let guess = |prediction| Guess { prediction, confidence_percent: 50 };
        let open = lesson.clone().expect("open");
        assert!(open.check_predictions(&[]).is_err());
        assert!(
            open.check_predictions(&[guess(Prediction::Choice(0))])
                .expect_err("no")
                .contains("`who`")
        );
        let guesses = vec![guess(Prediction::Member(None))];
        assert_eq!(open.check_predictions(&guesses), Ok(()));
        let asked = |id, guesses: &Vec<Guess>| Event::Asked {
            id: CommandId(id),
            by: CommandSource::Page,
            command: Command::Predict { guesses: guesses.clone() },
        };
        LessonState::observe(&mut lesson, 2, &asked(1, &vec![]));
        LessonState::observe(&mut lesson, 3, &asked(2, &guesses));
        LessonState::observe(&mut lesson, 3, &Event::Done { id: CommandId(2) });
        let made = lesson.expect("open");
        assert_eq!(made.guesses.as_deref(), Some(&guesses[..]));
        assert!(made.check_predictions(&guesses).is_err(), "only once");
    }
}
