//! Takes the named measurements of a lesson, such as `writes lost`, from the journal of the run.
//!
//! A question has no answer if:
//! - the run did not reach its steps; or
//! - the check that measures it says *unknown*.
//!
//! Then the reader's prediction is not graded.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lab_protocol::node_protocol::{ClusterId, Role, TraceEvent};
use lab_protocol::state::LabState;
use lab_protocol::{
    Command, CommandSource, Event, Grade, Guess, Judgement, MemberNo, Numbered, OpId, Outcome,
    Prediction, Process, QuestionKind, QuestionResult,
};
use lab_scenario::{Measure, Predict, Range};

use crate::{AckedNotLost, Check, LostWrites};

/// The lesson's step, the time and the event of an observation. Step 0 is the time before the first
/// step.
#[derive(Clone, Copy, Debug)]
struct Observation {
    step: u32,
    at_micros: u64,
    seq: u64,
}

/// The leader and the highest term at the start of a step.
#[derive(Clone, Copy, Debug)]
struct StepStart {
    at_micros: u64,
    leader: Option<MemberNo>,
    term: u64,
}

/// A measured value, with the reason in words and the events that show it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Measurement {
    /// The measured value; `None` if the run does not contain the answer.
    was: Option<Value>,
    because: String,
    evidence: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Value {
    /// A number in thousandths.
    Thousandths(i64),
    Member(Option<MemberNo>),
}

/// All measurements of a lesson's run.
#[derive(Clone, Debug)]
pub(crate) struct Measurements {
    state: LabState,
    step: u32,
    /// By step number.
    step_starts: BTreeMap<u32, StepStart>,
    /// The number of running members without a leader at the end of each step.
    leaderless: BTreeMap<u32, usize>,
    /// Time of the newest event that ended a step, microseconds. Before the first step, only the
    /// first such event counts.
    ended_at_micros: Option<u64>,
    /// Writes that have not returned.
    writes: BTreeSet<OpId>,
    acknowledged: Vec<Observation>,
    unknown: Vec<Observation>,
    /// Elections, each with the new leader.
    elections: Vec<(Observation, MemberNo)>,
    /// By step: the highest number of simultaneous leaders, and the event that shows it.
    most_leaders: BTreeMap<u32, (usize, u64)>,
    first_cluster: Option<ClusterId>,
    acked_not_lost: AckedNotLost,
    lost_writes: LostWrites,
}

impl Default for Measurements {
    fn default() -> Self {
        Self {
            state: LabState::default(),
            step: 0,
            step_starts: BTreeMap::new(),
            leaderless: BTreeMap::new(),
            ended_at_micros: None,
            writes: BTreeSet::new(),
            acknowledged: Vec::new(),
            unknown: Vec::new(),
            elections: Vec::new(),
            most_leaders: BTreeMap::new(),
            first_cluster: None,
            acked_not_lost: AckedNotLost::new(0),
            lost_writes: LostWrites::new(0),
        }
    }
}

impl Measurements {
    /// Takes the next event of the journal.
    pub(crate) fn observe(&mut self, numbered: &Numbered) {
        self.acked_not_lost.observe(numbered);
        self.lost_writes.observe(numbered);
        let (seq, at_micros) = (numbered.seq, numbered.at_micros);
        if self.ends_step(&numbered.event) {
            self.end_step(at_micros);
        }
        self.state.apply(numbered, false);
        let observation = Observation { step: self.step, at_micros, seq };
        match &numbered.event {
            Event::Step { number, .. } => {
                self.step = *number;
                let (leader, term) = (self.state.leader(), self.term());
                self.step_starts.insert(*number, StepStart { at_micros, leader, term });
                self.count_leaders(seq);
            }
            Event::Identified { cluster, .. } => {
                self.first_cluster.get_or_insert(*cluster);
            }
            Event::Invoked { op, call, .. } if call.is_write() => {
                self.writes.insert(*op);
            }
            Event::Returned { op, outcome } if self.writes.remove(op) => match outcome {
                Outcome::Ok(_) | Outcome::Txn(_) => self.acknowledged.push(observation),
                Outcome::Info { .. } => self.unknown.push(observation),
                Outcome::Fail { .. } => {}
            },
            Event::Trace { member, traced }
                if matches!(traced.event, TraceEvent::Became { role: Role::Leader, .. }) =>
            {
                self.elections.push((observation, *member));
                self.count_leaders(seq);
            }
            Event::Status { .. } | Event::Process { .. } => self.count_leaders(seq),
            _ => {}
        }
    }

    /// Returns whether the event ends the current step: a new step begins, or the drill stops the
    /// workload or reads all members at the end of the run.
    fn ends_step(&self, event: &Event) -> bool {
        let is_idle = |spec: &lab_protocol::WorkloadSpec| spec.is_idle();
        match event {
            Event::Step { .. } => true,
            Event::Asked { by: CommandSource::Drill, command, .. } => match command {
                Command::ReadBack => true,
                Command::SetWorkload { spec } => is_idle(spec),
                _ => false,
            },
            _ => false,
        }
    }

    fn end_step(&mut self, at_micros: u64) {
        let without = self.state.current_members().filter(|(_, member)| {
            matches!(member.process, Process::Up { .. })
                && member.status.as_ref().is_none_or(|status| status.leader.is_none())
        });
        let count = without.count();
        // Several events can end the same step. The number of members without a leader is taken at
        // the first one.
        self.leaderless.entry(self.step).or_insert(count);
        self.ended_at_micros.get_or_insert(at_micros);
        if self.step > 0 && self.ended_at_micros.is_some_and(|ended| ended < at_micros) {
            self.ended_at_micros = Some(at_micros);
        }
    }

    fn term(&self) -> u64 {
        let terms = self.state.members.values().filter_map(|member| member.status.as_ref());
        terms.map(|status| status.term.0).max().unwrap_or(0)
    }

    fn count_leaders(&mut self, seq: u64) {
        let leads = self.state.members.values().filter(|member| {
            matches!(member.process, Process::Up { .. })
                && member.status.as_ref().is_some_and(|status| status.role == Role::Leader)
        });
        let count = leads.count();
        let most = self.most_leaders.entry(self.step).or_insert((count, seq));
        if count > most.0 {
            *most = (count, seq);
        }
    }

    /// Measures the answer to one question.
    fn measure(&self, measure: Measure, predict: &Predict) -> Measurement {
        let last = self.step_starts.keys().last().copied().unwrap_or(0);
        let (from, to) = predict.steps.unwrap_or((1, last.max(1)));
        let inside = |observation: &Observation| (from..=to).contains(&observation.step);
        let count = |all: &[Observation], noun: &str| {
            let within: Vec<_> = all.iter().filter(|observation| inside(observation)).collect();
            let evidence = within.iter().take(1).map(|observation| observation.seq).collect();
            counted(within.len(), noun, evidence)
        };
        let Some(before) = self.step_starts.get(&from) else {
            return not_measured(&format!("step {from} did not begin"));
        };
        match measure {
            Measure::LeaderAtEnd => {
                let leader = self.state.leader();
                let because = match leader {
                    Some(leader) => format!("{leader} leads at the end"),
                    None => "there is no leader at the end".to_owned(),
                };
                let won = self.elections.iter().rev().find(|(_, winner)| Some(*winner) == leader);
                let evidence = won.map(|(observation, _)| observation.seq).into_iter().collect();
                Measurement { was: Some(Value::Member(leader)), because, evidence }
            }
            Measure::LeaderChanged => {
                let now = self.state.leader();
                let name = |leader: Option<MemberNo>| {
                    leader.map_or("no member".into(), |leader| leader.to_string())
                };
                let because =
                    format!("{} led before, {} at the end", name(before.leader), name(now));
                let changed = i64::from(before.leader != now) * 1_000;
                Measurement {
                    was: Some(Value::Thousandths(changed)),
                    because,
                    evidence: Vec::new(),
                }
            }
            Measure::TermsRisen => {
                let after =
                    self.step_starts.get(&(to + 1)).map_or_else(|| self.term(), |start| start.term);
                let risen = after.saturating_sub(before.term);
                let because = format!("the highest term was {}, then {after}", before.term);
                let was = Some(Value::Thousandths(in_thousandths(risen)));
                Measurement { was, because, evidence: Vec::new() }
            }
            Measure::Elections => {
                let won: Vec<_> =
                    self.elections.iter().filter(|(observation, _)| inside(observation)).collect();
                let evidence = won.iter().map(|(observation, _)| observation.seq).collect();
                counted(won.len(), "elections", evidence)
            }
            Measure::LeadersAtOnce => {
                let within = self.most_leaders.range(from..=to).map(|(_, most)| *most);
                match within.max_by_key(|(count, _)| *count) {
                    Some((count, seq)) => counted(count, "leaders at once", vec![seq]),
                    None => not_measured("no member reported its role"),
                }
            }
            Measure::WithoutLeader => match self.leaderless.get(&to) {
                Some(count) => counted(*count, "members without a leader", Vec::new()),
                None => not_measured(&format!("step {to} did not end")),
            },
            Measure::LongestGap => self.longest_gap(before.at_micros, to),
            Measure::WritesAcknowledged => count(&self.acknowledged, "writes acknowledged"),
            Measure::WritesUnknown => count(&self.unknown, "writes with an unknown outcome"),
            Measure::WritesLost => {
                let acked_not_lost = self.acked_not_lost.verdict();
                let missing = match acked_not_lost.judgement {
                    Judgement::Valid => 0,
                    // The check reports only the first missing write.
                    Judgement::Invalid => 1,
                    Judgement::Unknown => return not_measured(&acked_not_lost.because),
                };
                let mut lost_writes = counted(
                    self.lost_writes.count().max(missing),
                    "acknowledged writes lost",
                    acked_not_lost.evidence,
                );
                if missing > 0 {
                    lost_writes.because =
                        format!("{}: {}", lost_writes.because, acked_not_lost.because);
                }
                lost_writes
            }
            Measure::OldIdentities => {
                let old = self.state.members.values().filter(|member| {
                    matches!(member.process, Process::Up { .. })
                        && member.id.is_some_and(|(_, own)| Some(own) == self.first_cluster)
                });
                counted(old.count(), "members of the old cluster", Vec::new())
            }
        }
    }

    /// The longest time between two acknowledged writes, or from the last one to the end of the
    /// steps, in milliseconds.
    fn longest_gap(&self, from_micros: u64, to: u32) -> Measurement {
        let next = self.step_starts.get(&(to + 1)).map(|start| start.at_micros);
        let until = next.or(self.ended_at_micros).unwrap_or(self.state.at_micros);
        let times =
            self.acknowledged.iter().map(|observation| (observation.at_micros, observation.seq));
        let ends = times.clone().skip(1).chain([(until.max(from_micros), 0)]);
        let pairs = times.zip(ends).filter(|((began, _), (ended, _))| {
            *ended >= from_micros && *began <= until && ended > began
        });
        let longest = pairs.max_by_key(|((began, _), (ended, _))| ended - began);
        let Some(((began, first), (ended, second))) = longest else {
            return not_measured("no write was acknowledged");
        };
        let millis = (ended - began) / 1_000;
        Measurement {
            was: Some(Value::Thousandths(i64::try_from(millis).unwrap_or(i64::MAX))),
            because: format!("{millis} ms without an acknowledged write"),
            evidence: [first, second].into_iter().filter(|seq| *seq > 0).collect(),
        }
    }

    /// Compares a guess with the result of a measurement.
    pub(crate) fn reveal(
        &self,
        measure: Measure,
        predict: &Predict,
        guess: Guess,
        election_timeout: Duration,
    ) -> QuestionResult {
        // The file's unit, in thousandths of the measurement's unit.
        let file_unit = match measure {
            Measure::LongestGap => i64::try_from(election_timeout.as_millis()).unwrap_or(1).max(1),
            _ => 1_000,
        };
        let Measurement { was, because, evidence } = self.measure(measure, predict);
        let was = was.and_then(|was| answer(predict, was, file_unit));
        let tolerance = predict.number.map_or(0, |number| number.tolerance.0);
        let grade = grade(guess.prediction, was, tolerance.saturating_mul(file_unit) / 1_000);
        QuestionResult { id: predict.id.clone(), guess, was, because, evidence, grade }
    }
}

fn in_thousandths(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX / 1_000).saturating_mul(1_000)
}

/// Creates the measurement of a count. Its reason is the count with its noun: `3 elections`.
fn counted(count: usize, noun: &str, evidence: Vec<u64>) -> Measurement {
    let was = Some(Value::Thousandths(in_thousandths(count)));
    Measurement { was, because: format!("{count} {noun}"), evidence }
}

/// Creates the measurement of a question that the run does not answer.
fn not_measured(why: &str) -> Measurement {
    Measurement { was: None, because: why.to_owned(), evidence: Vec::new() }
}

/// Converts a measured value to the kind of answer that the question expects.
fn answer(predict: &Predict, was: Value, file_unit: i64) -> Option<Prediction> {
    match (predict.kind(), was) {
        (QuestionKind::Member, Value::Member(member)) => Some(Prediction::Member(member)),
        (QuestionKind::Number(_), Value::Thousandths(was)) => Some(Prediction::Thousandths(was)),
        (QuestionKind::Choice(_), Value::Thousandths(was)) => {
            let fits = |when: &Range| when.contains(was / file_unit);
            let position =
                predict.choices.iter().position(|choice| choice.when.as_ref().is_some_and(fits))?;
            Some(Prediction::Choice(u32::try_from(position).ok()?))
        }
        _ => None,
    }
}

/// Grades a prediction. `tolerance` is the largest error of a right number, in thousandths.
pub(crate) fn grade(predicted: Prediction, was: Option<Prediction>, tolerance: i64) -> Grade {
    match (predicted, was) {
        (Prediction::Skipped, _) => Grade::Skipped,
        (_, None) => Grade::Unknown,
        (Prediction::Thousandths(predicted), Some(Prediction::Thousandths(was)))
            if predicted.abs_diff(was) <= tolerance.unsigned_abs() =>
        {
            Grade::Right
        }
        (predicted, Some(was)) if predicted == was => Grade::Right,
        _ => Grade::Wrong,
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Call;
    use lab_scenario::{Choice, NumberQuestion, Thousandths};

    use super::*;
    use crate::script::{Script, follow_m1, follows};

    const ET: Duration = Duration::from_millis(100);

    fn predict(measure: Measure) -> Predict {
        Predict { measure: Some(measure), ..Predict::default() }
    }

    fn number_question(measure: Measure, tolerance: i64) -> Predict {
        let number = Some(NumberQuestion { tolerance: Thousandths(tolerance) });
        Predict { number, ..predict(measure) }
    }

    fn choice_question(measure: Measure, when: &[&str]) -> Predict {
        let choice = |text: &&str| Choice {
            say: (*text).to_owned(),
            when: Some(Range::try_from((*text).to_owned()).expect("a range")),
            ..Choice::default()
        };
        Predict { choices: when.iter().map(choice).collect(), ..predict(measure) }
    }

    fn measure(script: &Script) -> Measurements {
        let mut measures = Measurements::default();
        script.events.iter().for_each(|event| measures.observe(event));
        measures
    }

    /// The revealed answer to one question, and its grade.
    fn reveal(
        run: &Measurements,
        predict: &Predict,
        prediction: Prediction,
    ) -> (QuestionResult, Grade) {
        let guess = Guess { prediction, confidence_percent: 50 };
        let answer = run.reveal(predict.measure.expect("a measure"), predict, guess, ET);
        let grade = answer.grade;
        (answer, grade)
    }

    /// m1 leads and crashes, `winner` becomes leader, and all members are read back.
    fn leader_fails(winner: u8) -> Measurements {
        let put = |script: Script, op, revision| {
            script.put(op, 2, &format!("k{op}"), "v").ok(op, revision, None)
        };
        let script = follow_m1(Script::new(3).up(&[1, 2, 3]).identified(1, 1, 9)).step(1);
        let script = put(put(script, 1, 2), 2, 3).step(2).down(1).wait(300);
        let script = script.became(winner, Role::Leader, 3);
        let script =
            [2, 3].into_iter().fold(script, |script, member| follows(script, member, winner, 3));
        let script = put(script.step(3), 3, 4).put(4, 2, "k4", "v").info(4);
        let rows = [("k1", "v", 2), ("k2", "v", 3), ("k3", "v", 4)];
        measure(
            &[1, 2, 3]
                .into_iter()
                .fold(script.up(&[1]), |script, member| script.read_back(member, 4, &rows)),
        )
    }

    #[test]
    fn the_measured_leader_is_the_leader_of_the_run() {
        for winner in [2, 3] {
            let run = leader_fails(winner);
            let guess = Prediction::Member(Some(MemberNo(2)));
            let (answer, grade) = reveal(&run, &predict(Measure::LeaderAtEnd), guess);
            assert_eq!(answer.was, Some(Prediction::Member(Some(MemberNo(winner)))));
            assert_eq!(grade == Grade::Right, winner == 2, "{answer:?}");
            assert!(!answer.evidence.is_empty());
            let changed = choice_question(Measure::LeaderChanged, &["no", "yes"]);
            assert_eq!(reveal(&run, &changed, Prediction::Choice(1)).1, Grade::Right);
        }
    }

    #[test]
    fn a_gap_is_asked_in_seconds_and_is_never_close() {
        let run = leader_fails(2);
        let gap = |thousandths| {
            let question = number_question(Measure::LongestGap, 1_000);
            reveal(&run, &question, Prediction::Thousandths(thousandths))
        };
        let (answer, _) = gap(0);
        let Some(Prediction::Thousandths(was)) = answer.was else { panic!("{answer:?}") };
        assert!((300..350).contains(&was), "{answer:?}");
        assert_eq!(gap(was + 90).1, Grade::Right);
        assert_eq!(gap(was + 110).1, Grade::Wrong);
        assert_eq!(
            reveal(&run, &number_question(Measure::Elections, 0), Prediction::Skipped).1,
            Grade::Skipped
        );
    }

    #[test]
    fn the_choice_that_contains_the_count_is_the_answer() {
        let run = leader_fails(3);
        let counted = |measure, steps| {
            let kinds = ["0", "1", "2 or more"];
            let question = Predict { steps, ..choice_question(measure, &kinds) };
            let (answer, _) = reveal(&run, &question, Prediction::Choice(0));
            let Some(Prediction::Choice(position)) = answer.was else { panic!("{answer:?}") };
            kinds[position as usize]
        };
        assert_eq!(counted(Measure::WritesAcknowledged, None), "2 or more");
        assert_eq!(counted(Measure::WritesAcknowledged, Some((2, 2))), "0");
        assert_eq!(counted(Measure::WritesAcknowledged, Some((3, 3))), "1");
        assert_eq!(counted(Measure::WritesUnknown, None), "1");
        assert_eq!(counted(Measure::WritesLost, None), "0");
        assert_eq!(counted(Measure::Elections, None), "1");
    }

    #[test]
    fn lost_writes_are_counted_and_unknown_answers_are_not_graded() {
        let run = Script::new(1).up(&[1]).step(1).put(1, 1, "k", "v").ok(1, 2, None);
        let lost_writes = || choice_question(Measure::WritesLost, &["0", "1 or more"]);
        let gone = measure(&run.clone().read_back(1, 2, &[]));
        let (answer, grade) = reveal(&gone, &lost_writes(), Prediction::Choice(1));
        assert_eq!(grade, Grade::Right, "{answer:?}");
        let not_read_back = measure(&run);
        assert_eq!(reveal(&not_read_back, &lost_writes(), Prediction::Choice(1)).1, Grade::Unknown);
        let nothing = measure(&Script::new(1).invoke(1, 1, Call::Delete { key: "k".into() }));
        assert_eq!(reveal(&nothing, &lost_writes(), Prediction::Choice(0)).1, Grade::Unknown);
    }
}
