//! A lesson: a person predicts the result of a run, watches the run, and sees the answers.
//!
//! ```text
//!  Opened ── Command::Predict ──► Began ── Moment, Moment, … ──► Reviewed, Revealed
//! ```
//!
//! The answers are computed from the journal of the run, never from the scenario file.

use serde::{Deserialize, Serialize};

use crate::{Goal, MemberNo};

/// An event of a lesson.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LessonEvent {
    /// The introduction and the questions. The run waits for the answers.
    Opened(Box<LessonBrief>),
    /// Every question was answered or skipped, and the run begins.
    Began,
    /// The run ended. Contains the predictions and the correct answers.
    Revealed(Box<LessonResult>),
    /// The run had a decisive moment, shortly before this event.
    Moment(Box<KeyMoment>),
    /// The reasons and the last question. `Revealed` follows.
    Reviewed(Box<LessonReview>),
    /// Optional parts of the lesson, in addition to the earlier ones.
    Details(Vec<LessonDetail>),
}

/// An optional part of a lesson. A new kind is a new variant, so stored runs stay readable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LessonDetail {
    /// The picture has this part. If a lesson names any part, all others are hidden.
    Shows(PicturePart),
    /// The correction of the misconception.
    InFact(String),
    /// The way in which real etcd behaves differently.
    OnEtcd(String),
    /// The person's task after the run, first as not reached and later as reached. While it is
    /// open, `Command::Hint` lets the lab solve it.
    Task(Goal),
    /// The hint for the task.
    Hint(String),
    /// Number of the moments that every run has.
    Moments(u32),
    /// A zone of the cluster: its name and its members.
    Zone(String, Vec<MemberNo>),
    /// The members' quota, if the lesson sets it.
    QuotaBytes(u64),
    /// The members' election timeout.
    ElectionTimeoutMillis(u32),
    /// The first words of the actions that solve the task. The picture offers only these moves.
    Verbs(Vec<String>),
}

impl LessonDetail {
    /// Returns the newest state of the person's task.
    pub fn task(details: &[Self]) -> Option<&Goal> {
        details.iter().rev().find_map(|detail| match detail {
            Self::Task(goal) => Some(goal),
            _ => None,
        })
    }
}

/// A part of a lesson's picture, beside the members and their links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum PicturePart {
    /// The newest entries of each log with their content, also in messages.
    Entries,
    /// The keys that each member has applied.
    Keys,
    /// The newest single writes and reads, with their answers.
    Requests,
    /// The quorum meter.
    Quorum,
    /// The timeline with faults, terms and writes.
    Timeline,
    /// The newest entries of each log, and the place where it begins.
    Logs,
    /// Each member's revision and cluster id.
    Revisions,
    /// The time that is left of the newest lease of a `lease` action.
    Lease,
    /// The last revision that the newest watch has received.
    Watch,
    /// The size of the database, as a part of the quota.
    Quota,
    /// The picture of a restore: the snapshot files, and the old and the new cluster.
    Backups,
    /// An outline around each zone.
    Zones,
    /// The duration of each member's last fsync.
    Disks,
    /// The numbers of messages that the leader and a follower have sent.
    Traffic,
    /// The newest value of each key that single requests have written.
    Values,
}

/// A decisive moment of a run. The page holds its picture and explains it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyMoment {
    /// The moment, microseconds of the run.
    pub at_micros: u64,
    /// The explanation.
    pub text: String,
    /// The member that the explanation points at, or [`MemberNo::CLIENTS`].
    pub beside: Option<MemberNo>,
}

/// The texts that follow the answers of a lesson.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonReview {
    /// One entry for each question, in their order.
    pub questions: Vec<QuestionReview>,
    /// A question about the same idea in another situation.
    pub transfer: Option<Transfer>,
    /// An experiment that the person can do by hand.
    pub experiment: Option<String>,
}

/// The reasons that belong to one question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuestionReview {
    /// For each choice, why it is true or false; empty if the lesson gives no reason.
    pub reasons: Vec<String>,
    /// A moment that shows the answer, microseconds of the run.
    pub at_micros: Option<u64>,
}

/// A question about a situation that the run does not contain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The text.
    pub ask: String,
    /// The choices. One of them is right.
    pub choices: Vec<TransferChoice>,
}

/// A choice of a [`Transfer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferChoice {
    /// The text.
    pub say: String,
    /// The reason why it is right or wrong.
    pub why: String,
    /// Whether it is the right one.
    pub right: bool,
}

/// The introduction and the questions of a lesson.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonBrief {
    /// Title.
    pub title: String,
    /// Introduction.
    pub hook: String,
    /// The questions in their order.
    pub questions: Vec<Question>,
}

/// A question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// Name of the question in the scenario file.
    pub id: String,
    /// The text.
    pub ask: String,
    /// The kind of answer.
    pub kind: QuestionKind,
}

/// The kind of answer to a question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuestionKind {
    /// One of these choices.
    Choice(Vec<String>),
    /// A number in this unit. The unit of a plain number is empty.
    Number(String),
    /// A member, or none.
    Member,
}

/// The answer to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Prediction {
    /// No answer: the question was skipped.
    Skipped,
    /// The choice at this position, from 0.
    Choice(u32),
    /// A number in thousandths of the unit.
    Thousandths(i64),
    /// A member, or none.
    Member(Option<MemberNo>),
}

impl Prediction {
    /// Returns whether this is a valid answer to a question of this kind.
    pub fn answers(self, kind: &QuestionKind) -> bool {
        match (self, kind) {
            (Self::Skipped, _)
            | (Self::Thousandths(0..), QuestionKind::Number(_))
            | (Self::Member(_), QuestionKind::Member) => true,
            (Self::Choice(position), QuestionKind::Choice(choices)) => {
                (position as usize) < choices.len()
            }
            (Self::Choice(_) | Self::Thousandths(_) | Self::Member(_), _) => false,
        }
    }

    /// Returns the answer as text.
    pub fn words(self, kind: &QuestionKind) -> String {
        match (self, kind) {
            (Self::Choice(position), QuestionKind::Choice(choices)) => {
                choices.get(position as usize).cloned().unwrap_or_default()
            }
            (Self::Thousandths(thousandths), QuestionKind::Number(unit)) => {
                let number = decimal(thousandths);
                let unit = if number == "1" { unit.trim_end_matches('s') } else { unit };
                if unit.is_empty() { number } else { format!("{number} {unit}") }
            }
            (Self::Member(Some(member)), _) => member.to_string(),
            (Self::Member(None), _) => "no member".to_owned(),
            (Self::Skipped | Self::Choice(_) | Self::Thousandths(_), _) => "skipped".to_owned(),
        }
    }
}

/// Formats thousandths as a number with at most one decimal.
fn decimal(thousandths: i64) -> String {
    let tenths = (thousandths + 50).div_euclid(100);
    match tenths.rem_euclid(10) {
        0 => format!("{}", tenths.div_euclid(10)),
        tenth => format!("{}.{tenth}", tenths.div_euclid(10)),
    }
}

/// A prediction with its confidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guess {
    /// The predicted answer.
    pub prediction: Prediction,
    /// Confidence in percent, 1 to 100; 0 if the person has not given it.
    pub confidence_percent: u8,
}

/// The answers of a lesson.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonResult {
    /// The answers in the order of the questions.
    pub answers: Vec<QuestionResult>,
    /// The explanation.
    pub explain: String,
    /// A common misconception about the topic.
    pub misconception: String,
}

/// The answer to one question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuestionResult {
    /// The name of the question.
    pub id: String,
    /// The prediction.
    pub guess: Guess,
    /// The correct answer; `None` if the run does not show it.
    pub was: Option<Prediction>,
    /// The measured result as text.
    pub because: String,
    /// Sequence numbers of the events that prove the answer.
    pub evidence: Vec<u64>,
    /// The grade of the prediction.
    pub grade: Grade,
}

/// The grade of a prediction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grade {
    /// Within the tolerance.
    Right,
    /// Within twice the tolerance. Only old recordings have this grade.
    Close,
    /// Wrong.
    Wrong,
    /// Skipped.
    Skipped,
    /// The run does not show the answer.
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prediction_answers_its_kind_of_question_only() {
        let choice = QuestionKind::Choice(vec!["none".into(), "some".into()]);
        let number = QuestionKind::Number("terms".into());
        assert!(Prediction::Choice(1).answers(&choice) && !Prediction::Choice(2).answers(&choice));
        assert!(!Prediction::Choice(0).answers(&number));
        assert!(Prediction::Thousandths(1_500).answers(&number));
        assert!(!Prediction::Thousandths(-1).answers(&number));
        assert!(Prediction::Member(None).answers(&QuestionKind::Member));
        assert!(Prediction::Skipped.answers(&choice));
        assert_eq!(Prediction::Thousandths(1_460).words(&number), "1.5 terms");
        assert_eq!(Prediction::Thousandths(2_000).words(&number), "2 terms");
        assert_eq!(Prediction::Thousandths(1_000).words(&number), "1 term");
        assert_eq!(Prediction::Choice(0).words(&choice), "none");
        assert_eq!(Prediction::Member(Some(MemberNo(2))).words(&QuestionKind::Member), "m2");
    }
}
