//! Lessons: questions before the run, which the run itself answers.
//!
//! ```text
//!   hook ─► predict, … ─► the run, held at each moment ─► answers ─► explain ─► transfer ─► task
//! ```
//!
//! A file does not contain the answers to the predictions. It gives the condition that makes each
//! choice true. So a run that takes a rare path is still graded correctly.

use serde::{Deserialize, Serialize};

use super::{
    Action, AnswerKind, ClusterSettings, Condition, Measure, NumberQuestion, Range, Target,
    Template, When,
};
use lab_protocol::{
    LessonBrief, LessonDetail, PicturePart, Question, QuestionKind, Transfer, TransferChoice,
};

/// In a lesson, the name of the members that ask for votes at the moment.
pub const CANDIDATE: &str = "candidate";

/// The part of a scenario that makes it a lesson.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Learn {
    /// Introduction in one or two sentences.
    pub hook: String,
    /// The parts of the picture. When left out, the picture is that of the free lab.
    #[serde(default)]
    pub shows: Vec<PicturePart>,
    /// The questions before the run.
    pub predict: Vec<Predict>,
    /// The moments at which the page holds the picture.
    #[serde(default, rename = "moment")]
    pub moments: Vec<HoldAt>,
    /// The explanation after the run.
    pub explain: String,
    /// A common misconception about the topic.
    pub misconception: String,
    /// The correction of the misconception.
    #[serde(default)]
    pub in_fact: Option<String>,
    /// The way in which real etcd behaves differently.
    #[serde(default)]
    pub on_etcd: Option<String>,
    /// A last question, about the same idea in another situation.
    #[serde(default)]
    pub transfer: Option<TransferQuestion>,
    /// An experiment that the person can do by hand after the run.
    #[serde(default, rename = "try")]
    pub experiment: Option<String>,
    /// A task that the person solves after the run, and that the lab checks.
    #[serde(default)]
    pub task: Option<LearnerTask>,
}

/// A task for the person, on the healed cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LearnerTask {
    /// The text.
    pub say: String,
    /// The task is solved when this holds. Quantities are counted from the end of the run.
    pub goal: Condition,
    /// A hint.
    pub hint: String,
    /// The actions of *Show me*. The lab undoes all faults before them. The picture offers only
    /// moves of these kinds.
    pub solution: Vec<Action>,
}

impl LearnerTask {
    /// Returns the first word of each action of the solution, once.
    fn verbs(&self) -> Vec<String> {
        let mut verbs = Vec::new();
        for action in &self.solution {
            let verb = action.to_string().split(' ').next().unwrap_or_default().to_owned();
            verbs.extend((!verbs.contains(&verb)).then_some(verb));
        }
        verbs
    }
}

/// A question before the run. It is answered by the conditions of its choices, or by a `measure`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Predict {
    /// Unique name in the lesson.
    pub id: String,
    /// The text.
    pub ask: String,
    /// The choices. The first one that is true is the answer.
    #[serde(default)]
    pub choices: Vec<Choice>,
    /// Name of the only step that counts.
    #[serde(default)]
    pub during: Option<String>,
    /// Name of the first step that counts.
    #[serde(default)]
    pub from: Option<String>,
    /// Name of the first step that no longer counts.
    #[serde(default)]
    pub until: Option<String>,
    /// One sentence with the measured values, such as `The longest pause was {gap}.`
    #[serde(default)]
    pub measured: Option<Template>,
    /// The measurement that answers the question, if the choices have no conditions.
    #[serde(default)]
    pub measure: Option<Measure>,
    /// With `measure`: the first and the last measured step, from 1; all steps when left out.
    #[serde(default)]
    pub steps: Option<(u32, u32)>,
    /// With `measure`: asks for a number instead of a choice.
    #[serde(default)]
    pub number: Option<NumberQuestion>,
}

/// A choice. It has exactly one of `at_end`, `sometimes`, `never` and `when`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Choice {
    /// The text.
    pub say: String,
    /// The reason why this choice is true or false.
    #[serde(default)]
    pub why: String,
    /// The choice is true if this holds at the end of the question's steps.
    #[serde(default)]
    pub at_end: Option<Condition>,
    /// The choice is true if this holds at some moment of the question's steps.
    #[serde(default)]
    pub sometimes: Option<Condition>,
    /// The choice is true if this holds at no moment of the question's steps.
    #[serde(default)]
    pub never: Option<Condition>,
    /// The choice is true if the question's `measure` is one of these numbers.
    #[serde(default)]
    pub when: Option<Range>,
}

/// A moment at which the page holds the picture and explains it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HoldAt {
    /// The picture is held when this holds for the first time.
    pub when: Condition,
    /// The explanation, such as `{old_leader} still says that it leads.`
    pub say: Template,
    /// The member that the explanation points at, or `clients`.
    #[serde(default)]
    pub beside: Option<Target>,
    /// Name of the only step that counts.
    #[serde(default)]
    pub during: Option<String>,
    /// Name of the first step that counts.
    #[serde(default)]
    pub from: Option<String>,
    /// Name of the first step that no longer counts.
    #[serde(default)]
    pub until: Option<String>,
    /// Whether some runs do not have this moment.
    #[serde(default)]
    pub rare: bool,
}

/// A question about a situation that the run does not contain. So the file has its answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferQuestion {
    /// The text.
    pub ask: String,
    /// The choices.
    pub choices: Vec<TransferAnswer>,
}

/// A choice of a [`TransferQuestion`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferAnswer {
    /// The text.
    pub say: String,
    /// The reason why it is right or wrong.
    pub why: String,
    /// Whether it is the right one.
    #[serde(default)]
    pub right: bool,
}

impl Choice {
    /// Returns the conditions that the file gives, each with its time.
    pub fn conditions(&self) -> impl Iterator<Item = (When, &Condition)> {
        [
            (When::AtEnd, &self.at_end),
            (When::Sometimes, &self.sometimes),
            (When::Never, &self.never),
        ]
        .into_iter()
        .filter_map(|(when, condition)| Some((when, condition.as_ref()?)))
    }
}

impl Predict {
    /// The kind of answer.
    pub fn kind(&self) -> QuestionKind {
        match (self.measure.map(Measure::answer_kind), self.number) {
            (Some(AnswerKind::Member), _) => QuestionKind::Member,
            (Some(AnswerKind::Number(unit)), Some(_)) => QuestionKind::Number(unit.to_owned()),
            (Some(AnswerKind::Number(_) | AnswerKind::YesOrNo) | None, _) => {
                QuestionKind::Choice(self.choices.iter().map(|choice| choice.say.clone()).collect())
            }
        }
    }

    /// Returns a mistake in the question, if there is one. `steps` is the number of steps in the
    /// scenario.
    fn complaint(&self, steps: usize) -> Option<String> {
        match self.measure {
            Some(measure) => self.complaint_with(measure, steps),
            None => self.complaint_without_measure().map(str::to_owned),
        }
    }

    fn complaint_without_measure(&self) -> Option<&'static str> {
        let is_unclear =
            |choice: &Choice| choice.conditions().count() != 1 || choice.when.is_some();
        if self.steps.is_some() || self.number.is_some() {
            Some("`steps` and `number` belong to a `measure`; name steps with `from` and `until`")
        } else if self.choices.len() < 2 {
            Some("give at least two `choices`, or a `measure`")
        } else if self.choices.iter().any(is_unclear) {
            Some("without a `measure`, each choice has one of `at_end`, `sometimes` and `never`")
        } else if self.choices.iter().any(|choice| choice.why.trim().is_empty()) {
            Some("give each choice its reason: `why = \"…\"`")
        } else if self.measured.is_none() {
            Some("say what was measured: `measured = \"The longest pause was {gap}.\"`")
        } else {
            None
        }
    }

    fn complaint_with(&self, measure: Measure, steps: usize) -> Option<String> {
        let is_unclear = |choice: &Choice| choice.conditions().count() > 0 || choice.when.is_none();
        let names_steps = [&self.during, &self.from, &self.until].iter().any(|name| name.is_some());
        let why = match (measure.answer_kind(), self.choices.len(), self.number.is_some()) {
            _ if self.choices.iter().any(is_unclear) => {
                Some("is compared with `when`: give it in each choice, and no condition")
            }
            _ if names_steps || self.measured.is_some() => {
                Some("has `steps = [FIRST, LAST]`, and no `during`, `from`, `until` or `measured`")
            }
            (AnswerKind::Member, 0, false)
            | (AnswerKind::Number(_), 0, true)
            | (AnswerKind::Number(_) | AnswerKind::YesOrNo, 2.., false) => None,
            (AnswerKind::Member, ..) => {
                Some("is a member: it has neither `choices` nor a `number`")
            }
            (AnswerKind::YesOrNo, ..) => {
                Some("is yes or no: give at least two `choices`, and no `number`")
            }
            (AnswerKind::Number(_), ..) => {
                Some("is a number: give either a `number` or at least two `choices`")
            }
        };
        if let Some(why) = why {
            return Some(format!("`{measure}` {why}"));
        }
        match self.steps {
            Some((from, to)) if from == 0 || from > to || to as usize > steps => Some(format!(
                "there are no steps {from} to {to}; steps are counted from 1 to {steps}"
            )),
            _ => None,
        }
    }
}

impl TransferQuestion {
    /// Returns the question as the journal has it.
    pub fn for_journal(&self) -> Transfer {
        let choice = |answer: &TransferAnswer| {
            let TransferAnswer { say, why, right } = answer.clone();
            TransferChoice { say, why, right }
        };
        Transfer { ask: self.ask.clone(), choices: self.choices.iter().map(choice).collect() }
    }
}

impl Learn {
    /// Returns the introduction and the questions.
    pub fn brief(&self, title: &str) -> LessonBrief {
        let question = |predict: &Predict| Question {
            id: predict.id.clone(),
            ask: predict.ask.clone(),
            kind: predict.kind(),
        };
        LessonBrief {
            title: title.to_owned(),
            hook: self.hook.clone(),
            questions: self.predict.iter().map(question).collect(),
        }
    }

    /// Returns the optional parts, as the journal has them.
    pub fn details(&self, cluster: &ClusterSettings) -> Vec<LessonDetail> {
        let mut details: Vec<_> = self.shows.iter().copied().map(LessonDetail::Shows).collect();
        details.extend(self.in_fact.clone().map(LessonDetail::InFact));
        details.extend(self.on_etcd.clone().map(LessonDetail::OnEtcd));
        details.extend(self.task.as_ref().map(|task| LessonDetail::Verbs(task.verbs())));
        let certain = self.moments.iter().map(|moment| u32::from(!moment.rare));
        details.push(LessonDetail::Moments(certain.sum()));
        for (name, targets) in &cluster.zones {
            let members = targets.iter().filter_map(|target| match target {
                Target::Member(member) => Some(*member),
                _ => None,
            });
            details.push(LessonDetail::Zone(name.clone(), members.collect()));
        }
        let words = cluster.flags.iter().flat_map(|flag| flag.split(['=', ' ']));
        let quota = words.skip_while(|word| *word != "--quota-backend-bytes").nth(1);
        details.extend(quota.and_then(|bytes| bytes.parse().ok()).map(LessonDetail::QuotaBytes));
        let millis = cluster.unit_lengths().election_timeout.as_millis();
        details.extend(millis.try_into().map(LessonDetail::ElectionTimeoutMillis));
        details
    }

    /// Returns the mistakes in the lesson: for each, the question's id or the file's table, and the
    /// reason. `steps` is the number of steps in the scenario.
    pub fn complaints(&self, steps: usize) -> Vec<(String, String)> {
        let mut found = Vec::new();
        if self.predict.is_empty() {
            let why = "a lesson has at least one question: [[learn.predict]]";
            found.push(("[learn]".to_owned(), why.to_owned()));
        }
        for (index, predict) in self.predict.iter().enumerate() {
            if self.predict[..index].iter().any(|other| other.id == predict.id) {
                let why = "each question needs a unique id".to_owned();
                found.push((predict.id.clone(), why));
            }
            found.extend(predict.complaint(steps).map(|why| (predict.id.clone(), why)));
        }
        if let Some(TransferQuestion { ask, choices }) = &self.transfer
            && (choices.len() < 2 || choices.iter().filter(|choice| choice.right).count() != 1)
        {
            let why = "a transfer question has two or more choices, and one has `right = true`";
            found.push((ask.clone(), why.to_owned()));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Thousandths;

    fn predict(text: &str) -> Predict {
        toml::from_str(&format!("id = \"i\"\nask = \"a\"\n{text}")).expect(text)
    }

    #[test]
    fn the_measure_decides_the_kind_of_question() {
        let who = predict("measure = \"leader at the end\"");
        assert_eq!((who.kind(), who.complaint(3)), (QuestionKind::Member, None));
        let gap =
            predict("measure = \"longest gap\"\nnumber = { tolerance = 0.5 }\nsteps = [2, 3]");
        assert_eq!(gap.kind(), QuestionKind::Number("seconds".into()));
        assert_eq!(gap.number.map(|number| number.tolerance), Some(Thousandths(500)));
        assert_eq!(gap.complaint(3), None);
        assert!(gap.complaint(2).expect("too few").contains("no steps 2 to 3"));
        let lost = predict(
            "measure = \"writes lost\"\n\
             choices = [{ say = \"none\", when = \"0\" }, { say = \"some\", when = \"1 or more\" }]",
        );
        assert_eq!(lost.kind(), QuestionKind::Choice(vec!["none".into(), "some".into()]));
        let nothing = predict("measure = \"writes lost\"");
        assert!(nothing.complaint(3).expect("no").contains("either a `number` or"));
        let both = predict("measure = \"leader at the end\"\nnumber = {}");
        assert!(both.complaint(3).expect("no").contains("is a member"));
    }

    #[test]
    fn a_question_with_conditions_needs_reasons_and_measured_values() {
        let complaint = |first: &str, rest: &str| {
            let second = "{ say = 'b', never = 'no leader', why = 'w' }";
            predict(&format!("choices = [{{ say = 'a', {first} }}, {second}]\n{rest}")).complaint(3)
        };
        let (good, measured) = ("at_end = 'gap < 1s', why = 'w'", "measured = '{gap}'");
        assert_eq!(complaint(good, measured), None);
        for (first, rest, part) in [
            ("at_end = 'gap < 1s'", measured, "its reason"),
            ("why = 'w'", measured, "one of `at_end`"),
            ("when = '0', why = 'w'", measured, "one of `at_end`"),
            (good, "", "what was measured"),
            (good, "steps = [1, 2]", "belong to a `measure`"),
            (good, "measure = 'elections'", "compared with `when`"),
        ] {
            let why = complaint(first, rest).expect(part);
            assert!(why.contains(part), "{why}");
        }
    }
}
