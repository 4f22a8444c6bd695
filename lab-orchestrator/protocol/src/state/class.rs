//! A class: viewers who watch the teacher's lab and vote on the questions of a lesson.

use serde::{Deserialize, Serialize};

/// The class, as one browser may see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassSummary {
    /// This browser is a viewer: it can vote, but it cannot change the lab.
    pub is_viewer: bool,
    /// For the teacher: the address that viewers open. Empty for a viewer.
    pub link: String,
    /// For a viewer: the name that it has given, or an empty text.
    pub name: String,
    /// Number of connected viewers.
    pub viewers: u32,
    /// The votes on each question of the current lesson, in their order. The transfer question is
    /// added after the run.
    pub votes: Vec<QuestionVotes>,
    /// The teacher shows the votes to everyone.
    pub are_votes_shown: bool,
    /// The teacher's place in the lesson. The viewers' cards follow it.
    pub place: LessonPlace,
    /// The step of the first track that the teacher's page shows.
    pub track: Option<TrackVotes>,
}

/// A step of the first track, with its question. No lab knows it, so the teacher's page sends it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackQuestion {
    /// The lesson's name and the step's number, such as `why-copies/6`.
    pub name: String,
    /// Title of the lesson.
    pub title: String,
    /// The text of the question.
    pub ask: String,
    /// The answers to choose from; none if the step has no question.
    pub choices: Vec<String>,
    /// Whether viewers can vote. They cannot after the teacher has made the step's move.
    pub is_open: bool,
}

/// A question of the first track with its votes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackVotes {
    /// The question.
    pub question: TrackQuestion,
    /// Its votes.
    pub votes: QuestionVotes,
}

/// A place in a lesson after its questions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LessonPlace {
    /// Before the first held moment.
    #[default]
    Start,
    /// The picture stands still at this time, microseconds of the run.
    Held(u64),
    /// The picture plays from this time.
    Playing(u64),
    /// The card shows this page after the run, from 0.
    Page(u32),
}

/// The votes on one question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuestionVotes {
    /// Number of viewers that have voted.
    pub voted: u32,
    /// Number of votes for each choice. Empty while the votes are hidden, also for the teacher.
    pub by_choice: Vec<u32>,
    /// For a viewer: its own choice, from 0.
    pub own: Option<u32>,
}

/// A browser's message about the class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClassRequest {
    /// A viewer gives its name, for the teacher's table of answers.
    Name(String),
    /// A viewer votes. It can change its vote until the run begins.
    Vote {
        /// Position of the question, from 0.
        question: u32,
        /// Position of the choice, from 0.
        choice: u32,
    },
    /// The teacher shows or hides the votes: those on the question of the first track if this
    /// connection has asked one, and otherwise those of the run.
    ShowVotes(bool),
    /// The teacher has reached this place.
    Lead(LessonPlace),
    /// The teacher has reached a step of the first track. It is shown until the connection closes.
    Ask {
        /// The question.
        question: TrackQuestion,
        /// Position of the right choice, from 0. It is only for the table of answers.
        right: u32,
    },
    /// A viewer votes on the question of the first track.
    VoteInTrack {
        /// [`TrackQuestion::name`], so that a late vote does not count for the next question.
        name: String,
        /// Position of the choice, from 0.
        choice: u32,
    },
}
