//! Follows the run of a lesson: finds its decisive moments, and the answers to its questions.
//!
//! Each question and each moment has a period of the run, as an expectation does, and quantities
//! are counted from the start of this period. A question has no answer if its period did not
//! begin, or if none of its choices is true. Then the person's prediction is not graded.

use lab_protocol::node_protocol::Role;
use lab_protocol::{
    CheckResult, Event, Guess, Judgement, KeyMoment, LessonResult, LessonReview, MemberNo,
    Numbered, Prediction, Process, QuestionResult, QuestionReview,
};
use lab_scenario::{
    CANDIDATE, Choice, Learn, Predict, Scenario, Target, Template, TemplatePart, TransferQuestion,
    Unit, When,
};

use crate::condition::{holds, measure};
use crate::counters::{Baseline, RunCounters};
use crate::measure::{Measurements, grade};

/// The members' reports can come after the event that decides an answer. So a moment within this time
/// after it has the better picture. Microseconds.
const LATE_REPORT_MICROS: u64 = 1_000_000;

/// The questions and moments of a lesson, and what the run has shown so far.
#[derive(Debug)]
pub struct LessonObserver {
    learn: Learn,
    /// The person's repairs decide the answers of a drill, so they are not part of its verdict.
    is_drill: bool,
    counters: RunCounters,
    measurements: Measurements,
    /// One entry for each question of `learn`.
    questions: Vec<QuestionState>,
    /// One entry for each moment of `learn`: its period, and the moment once it has happened.
    moments: Vec<(Period, Option<KeyMoment>)>,
    /// Moments that [`Self::take_moments`] has not returned yet.
    new_moments: Vec<KeyMoment>,
}

/// Some steps of the run.
#[derive(Debug)]
struct Period {
    /// The number of the first step, and of the first step after the period.
    steps: (u32, u32),
    /// The counters at its start, while it runs.
    since: Option<Baseline>,
    has_ended: bool,
}

#[derive(Debug)]
struct QuestionState {
    period: Period,
    /// For each choice, the time at which its `sometimes` or `never` first held.
    first_held_micros: Vec<Option<u64>>,
    /// The answer, after the end of the period.
    answer: Option<MeasuredAnswer>,
}

#[derive(Clone, Debug, Default)]
struct MeasuredAnswer {
    /// Position of the first true choice.
    choice: Option<u32>,
    /// The measured values in words.
    because: String,
    /// A moment that shows the answer, microseconds of the run.
    at_micros: Option<u64>,
}

impl Period {
    fn new(scenario: &Scenario, [during, from, until]: [&Option<String>; 3]) -> Self {
        let steps = scenario.period(during.as_deref(), from.as_deref(), until.as_deref());
        Self { steps, since: None, has_ended: false }
    }

    /// Begins or ends the period at the start of a step. Returns its baseline if it has just ended.
    fn step(&mut self, number: u32, counters: &RunCounters) -> Option<Baseline> {
        if number >= self.steps.1 {
            self.has_ended = true;
            return self.since.take();
        }
        if number >= self.steps.0 && !self.has_ended {
            self.since.get_or_insert_with(|| counters.baseline());
        }
        None
    }
}

impl LessonObserver {
    /// Creates the observer, if the scenario is a lesson. It must see all events from the first.
    pub fn of(scenario: &Scenario) -> Option<Self> {
        let learn = scenario.learn.clone()?;
        let questions = learn.predict.iter().map(|predict| QuestionState {
            period: Period::new(scenario, [&predict.during, &predict.from, &predict.until]),
            first_held_micros: vec![None; predict.choices.len()],
            answer: None,
        });
        let moments = learn.moments.iter();
        let moments =
            moments.map(|at| (Period::new(scenario, [&at.during, &at.from, &at.until]), None));
        Some(Self {
            is_drill: scenario.drill.is_some(),
            counters: RunCounters::of(scenario),
            measurements: Measurements::default(),
            questions: questions.collect(),
            moments: moments.collect(),
            new_moments: Vec::new(),
            learn,
        })
    }

    /// Takes the next event of the journal. No event may be left out.
    pub fn observe(&mut self, numbered: &Numbered) {
        if self.learn.predict.iter().any(|predict| predict.measure.is_some()) {
            self.measurements.observe(numbered);
        }
        if let Event::Step { number, .. } = numbered.event {
            self.step(number, numbered.at_micros);
        }
        self.counters.observe(numbered);
        match numbered.event {
            // These events change only the message counters.
            Event::Message(_) | Event::Traffic { .. } => return,
            Event::Status { .. } | Event::Process { .. } => self.name_candidates(),
            _ => {}
        }
        self.evaluate_choices(numbered.at_micros);
        self.find_moments(numbered.at_micros);
    }

    /// Returns the decisive moments that were found since the last call.
    pub fn take_moments(&mut self) -> Vec<KeyMoment> {
        std::mem::take(&mut self.new_moments)
    }

    /// Compares the guesses with the answers of the run.
    pub fn reveal(&self, guesses: &[Guess]) -> LessonResult {
        let answers = guesses.iter().enumerate().map(|(index, guess)| self.result(index, *guess));
        LessonResult {
            answers: answers.collect(),
            explain: self.learn.explain.clone(),
            misconception: self.learn.misconception.clone(),
        }
    }

    /// Returns the reasons of all choices, and the last question.
    pub fn review(&self) -> LessonReview {
        let question = |(index, predict): (usize, &Predict)| QuestionReview {
            reasons: predict.choices.iter().map(|choice| choice.why.clone()).collect(),
            at_micros: predict.measure.map_or_else(|| self.answer(index).at_micros, |_| None),
        };
        LessonReview {
            questions: self.learn.predict.iter().enumerate().map(question).collect(),
            transfer: self.learn.transfer.as_ref().map(TransferQuestion::for_journal),
            experiment: self.learn.experiment.clone(),
        }
    }

    /// Returns one result for each question and each moment: *valid* if the run contains it, else
    /// *unknown*. A lesson that has only named measurements has no results.
    pub fn results(&self) -> Vec<CheckResult> {
        let Learn { predict, moments, .. } = &self.learn;
        if self.is_drill || (moments.is_empty() && predict.iter().all(|it| it.measure.is_some())) {
            return Vec::new();
        }
        let result = |check, rule: &str, is_valid, because| {
            let judgement = if is_valid { Judgement::Valid } else { Judgement::Unknown };
            CheckResult { check, rule: rule.to_owned(), judgement, because, evidence: vec![] }
        };
        let skipped = Guess { prediction: Prediction::Skipped, confidence_percent: 0 };
        let questions = predict.iter().enumerate().map(|(index, predict)| {
            let QuestionResult { id, was, because, .. } = self.result(index, skipped);
            let answer = was.map_or("no choice is true".into(), |was| was.words(&predict.kind()));
            let because = format!("{answer} ({because})");
            result(format!("question {id}"), &predict.ask, was.is_some(), because)
        });
        let moments = (1..).zip(moments).zip(&self.moments).map(|((number, at), (_, found))| {
            let missing = || format!("`{}` did not hold in this run", at.when);
            let because = found.as_ref().map_or_else(missing, |found| found.text.clone());
            let rule = "the run has this moment of the lesson";
            result(format!("moment {number}"), rule, found.is_some() || at.rare, because)
        });
        questions.chain(moments).collect()
    }

    fn result(&self, index: usize, guess: Guess) -> QuestionResult {
        let predict = &self.learn.predict[index];
        if let Some(measure) = predict.measure {
            let election_timeout = self.counters.unit_lengths.election_timeout;
            return self.measurements.reveal(measure, predict, guess, election_timeout);
        }
        let MeasuredAnswer { choice, because, .. } = self.answer(index);
        let was = choice.map(Prediction::Choice);
        let grade = grade(guess.prediction, was, 0);
        QuestionResult { id: predict.id.clone(), guess, was, because, evidence: Vec::new(), grade }
    }

    /// Returns the answer to a question with conditions. A period that still runs ends now.
    fn answer(&self, index: usize) -> MeasuredAnswer {
        let QuestionState { period, answer, .. } = &self.questions[index];
        let so_far = || Some(self.measure_answer(index, period.since.as_ref()?));
        answer.clone().or_else(so_far).unwrap_or_else(|| MeasuredAnswer {
            because: "The run did not reach the steps of this question.".to_owned(),
            ..MeasuredAnswer::default()
        })
    }

    fn measure_answer(&self, index: usize, since: &Baseline) -> MeasuredAnswer {
        let (predict, question) = (&self.learn.predict[index], &self.questions[index]);
        let is_true = |(choice, first_held): &(&Choice, &Option<u64>)| {
            choice.conditions().any(|(when, condition)| match when {
                When::Sometimes => first_held.is_some(),
                When::Never => first_held.is_none(),
                _ => holds(condition, &self.counters, since),
            })
        };
        let choices = predict.choices.iter().zip(&question.first_held_micros);
        let found = (0..).zip(choices).find(|(_, choice)| is_true(choice));
        let first_held = found.and_then(|(_, (_, first_held))| *first_held);
        MeasuredAnswer {
            choice: found.map(|(position, _)| position),
            because: predict
                .measured
                .iter()
                .map(|text| fill(text, &self.counters, since))
                .collect(),
            at_micros: Some(self.time_of_answer(first_held, since)),
        }
    }

    /// Returns the time whose picture shows the answer of a period that ends now. It is inside the
    /// period, because the next step can heal the cluster.
    fn time_of_answer(&self, first_held_micros: Option<u64>, since: &Baseline) -> u64 {
        let moments = self.moments.iter().filter_map(|(_, found)| Some(found.as_ref()?.at_micros));
        match first_held_micros {
            Some(held) => {
                let soon = held..held + LATE_REPORT_MICROS;
                moments.filter(|at_micros| soon.contains(at_micros)).min().unwrap_or(held)
            }
            None => {
                let last = moments.filter(|at_micros| *at_micros >= since.at_micros).max();
                last.unwrap_or(self.counters.state.at_micros.saturating_sub(1))
            }
        }
    }

    /// Ends and begins periods at the start of a step.
    fn step(&mut self, number: u32, at_micros: u64) {
        // Nothing has changed since the last event, so the state is valid up to this moment.
        self.counters.state.at_micros = at_micros;
        for index in 0..self.questions.len() {
            if let Some(since) = self.questions[index].period.step(number, &self.counters) {
                self.questions[index].answer = Some(self.measure_answer(index, &since));
            }
        }
        for (period, _) in &mut self.moments {
            period.step(number, &self.counters);
        }
    }

    fn name_candidates(&mut self) {
        let candidates = self.counters.state.current_members().filter(|(_, member)| {
            let role = member.status.as_ref().map(|status| status.role);
            matches!(member.process, Process::Up { .. })
                && matches!(role, Some(Role::PreCandidate | Role::Candidate))
        });
        let candidates = candidates.map(|(no, _)| no).collect();
        self.counters.names.insert(CANDIDATE.to_owned(), candidates);
    }

    fn evaluate_choices(&mut self, at_micros: u64) {
        for (predict, question) in self.learn.predict.iter().zip(&mut self.questions) {
            let Some(since) = &question.period.since else { continue };
            for (choice, first_held) in predict.choices.iter().zip(&mut question.first_held_micros)
            {
                let mut watched = choice.sometimes.iter().chain(&choice.never);
                if first_held.is_none() && watched.any(|it| holds(it, &self.counters, since)) {
                    *first_held = Some(at_micros);
                }
            }
        }
    }

    fn find_moments(&mut self, at_micros: u64) {
        let counters = &self.counters;
        for (at, (period, found)) in self.learn.moments.iter().zip(&mut self.moments) {
            let (Some(since), None) = (&period.since, &found) else { continue };
            if holds(&at.when, counters, since) {
                let beside = at.beside.iter().flat_map(|target| members(target, counters)).next();
                let moment = KeyMoment { at_micros, text: fill(&at.say, counters, since), beside };
                self.new_moments.push(moment.clone());
                *found = Some(moment);
            }
        }
    }
}

fn members(target: &Target, counters: &RunCounters) -> Vec<MemberNo> {
    match target {
        Target::Leader => counters.state.leader().into_iter().collect(),
        _ => counters.members_of(target).into_iter().collect(),
    }
}

/// Returns a text with the present values in the place of its placeholders.
fn fill(template: &Template, counters: &RunCounters, since: &Baseline) -> String {
    let part = |part: &TemplatePart| match part {
        TemplatePart::Words(words) => Some(words.clone()),
        TemplatePart::Members(target) => {
            let names: Vec<_> = members(target, counters).iter().map(MemberNo::to_string).collect();
            (!names.is_empty()).then(|| names.join(", "))
        }
        TemplatePart::Quantity(quantity) => {
            measure(quantity, counters, since).map(|value| in_words(value, quantity.unit()))
        }
    };
    template.parts().iter().map(|it| part(it).unwrap_or_else(|| "n/a".to_owned())).collect()
}

/// Formats a count, microseconds or thousandths for a person.
fn in_words(value: u64, unit: Unit) -> String {
    match unit {
        Unit::Count => value.to_string(),
        Unit::Time if value < 10_000 => format!("{}.{} ms", value / 1_000, value % 1_000 / 100),
        Unit::Time if value < 1_000_000 => format!("{} ms", value / 1_000),
        Unit::Time => format!("{}.{} s", value / 1_000_000, value % 1_000_000 / 100_000),
        Unit::Share => format!("{} %", value / 10),
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Grade;

    use super::*;
    use crate::script::{Script, follow_m1};

    const LESSON: &str = "title = 't'\nabout = 'a'\n\
        step = [{ say = 's' }, { say = 's', name = 'crash' }, { say = 's' }]\n\
        [learn]\nhook = 'h'\nexplain = 'e'\nmisconception = 'm'\n\
        moment = [{ during = 'crash', when = 'm1 down', say = '{up} run', beside = 'm1' }]\n\
        [[learn.predict]]\nid = 'gap'\nask = 'a'\nduring = 'crash'\nmeasured = 'It was {gap}.'\n\
        choices = [\n\
          { say = 'short', at_end = 'gap < 1s', why = 'usual' },\n\
          { say = 'long', at_end = 'gap in 1s..3s', why = 'rare' },\n\
        ]";

    /// Observes a run in which no write succeeds for this time.
    fn run(pause_millis: u64, crashes: bool) -> LessonObserver {
        let script = follow_m1(Script::new(3).up(&[1, 2, 3])).step(1);
        let script = script.put(1, 2, "k", "v").ok(1, 2, None).step(2);
        let script = if crashes { script.down(1) } else { script }.wait(pause_millis);
        let script = script.put(2, 2, "k", "w").ok(2, 3, None).step(3).wait(9_000).step(4);
        let scenario = LESSON.parse().expect("a scenario");
        let mut observer = LessonObserver::of(&scenario).expect("a lesson");
        script.events.iter().for_each(|event| observer.observe(event));
        observer
    }

    #[test]
    fn a_prediction_is_graded_by_the_path_that_the_run_took() {
        let guess = Guess { prediction: Prediction::Choice(0), confidence_percent: 50 };
        for (pause_millis, grade) in
            [(300, Grade::Right), (2_200, Grade::Wrong), (5_000, Grade::Unknown)]
        {
            let answer = run(pause_millis, true).reveal(&[guess]).answers.remove(0);
            assert_eq!(answer.grade, grade, "{answer:?}");
        }
        assert_eq!(run(2_200, true).reveal(&[guess]).answers[0].because, "It was 2.2 s.");
        assert_eq!(run(300, true).review().questions[0].reasons, ["usual", "rare"]);
    }

    #[test]
    fn a_moment_is_found_once_with_the_values_of_its_time() {
        let mut observer = run(300, true);
        let [moment] = &observer.take_moments()[..] else { panic!("one moment") };
        assert_eq!((moment.text.as_str(), moment.beside), ("2 run", Some(MemberNo(1))));
        assert_eq!(observer.review().questions[0].at_micros, Some(moment.at_micros));
        assert!(observer.take_moments().is_empty());
    }

    /// The answer about a partition stood beside the healed cluster.
    #[test]
    fn an_answer_without_a_moment_is_shown_before_the_next_step() {
        let observer = run(300, false);
        let shown_micros = observer.review().questions[0].at_micros.expect("a time");
        assert!(shown_micros + 9_000_000 < observer.counters.state.at_micros);
        assert!(shown_micros > 299_000);
    }

    #[test]
    fn a_missing_answer_or_moment_is_unknown() {
        let judgements = |observer: LessonObserver| -> Vec<_> {
            observer.results().iter().map(|result| result.judgement).collect()
        };
        assert_eq!(judgements(run(300, true)), [Judgement::Valid; 2]);
        assert_eq!(judgements(run(5_000, false)), [Judgement::Unknown; 2]);
    }
}
