//! A puzzle or a lesson by hand, as `lab-puzzle` sends it to the page. Both come from the same build,
//! and nothing here is stored. For other lessons and for drills, the page makes the [`Board`] itself.

mod looks;

use serde::{Deserialize, Serialize};

pub use looks::{Accent, PieceLook};

/// A puzzle after some moves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PuzzleView {
    /// Title; empty if the file cannot be used.
    pub title: String,
    /// The situation at the start.
    pub about: String,
    /// The rule that is switched off; empty if all are on.
    pub rule: String,
    /// The harm to cause.
    pub goal: String,
    /// Hints, from small to large.
    pub hints: Vec<String>,
    /// Length of the shortest known solution.
    pub fewest: usize,
    /// The moves so far.
    pub moves: Vec<NamedMove>,
    /// The possible next moves.
    pub offers: Vec<NamedMove>,
    /// The cluster now.
    pub board: Board,
    /// The cluster during the last move: one board for each round of messages.
    pub frames: Vec<Board>,
    /// The finding of the violated check; empty until the puzzle is won.
    pub harm: String,
    /// Paragraphs for the winner.
    pub explanation: Vec<String>,
    /// The same moves with the rule on; `None` until the puzzle is won, and without a rule.
    pub twin: Option<Twin>,
    /// Why the file or a move was refused.
    pub problem: String,
}

/// The first move that ends differently with the rule on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Twin {
    /// Number of that move, from 1; 0 if it is a move of the setup.
    pub move_number: usize,
    /// The effects that it has only with the rule off.
    pub story_with_rule_off: Vec<Piece>,
    /// The cluster during that move.
    pub frames: Vec<Board>,
    /// The cluster after that move, or at the refusal if a member sends one. Its story has the effects
    /// that the move has only with the rule on.
    pub board: Board,
}

/// A lesson that is played by hand. Each step offers one move, so all steps are known at the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonView {
    /// The steps, in order; none if the file cannot be used.
    pub steps: Vec<LessonStep>,
    /// Name of the puzzle that switches the lesson's rule off; empty if there is none.
    pub puzzle: String,
    /// Why the file was refused.
    pub problem: String,
}

/// One idea of a lesson, with its picture.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LessonStep {
    /// The text.
    pub say: String,
    /// The cluster during the move that has led here: one board for each round of messages.
    pub frames: Vec<Board>,
    /// The cluster that the text describes.
    pub board: Board,
    /// The move that leads to the next step; `None` if the reader only goes on.
    pub offer: Option<NamedMove>,
    /// A question about the result of that move; empty if there is none.
    pub ask: String,
    /// The answers to choose from.
    pub choices: Vec<Choice>,
}

/// An answer to a question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Choice {
    /// The text.
    pub say: String,
    /// The reason why it is wrong; empty for the right one.
    #[serde(default)]
    pub why_not: String,
}

/// A move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedMove {
    /// Its name in an address, such as `cut-m1-m2`.
    pub id: String,
    /// The [`Piece::place`] that offers it; empty for a move of the whole cluster.
    pub place: String,
    /// Its words.
    pub text: String,
    /// Whether it lets an election timer run out.
    pub is_timeout: bool,
}

/// A cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Board {
    /// The members, in order.
    pub members: Vec<BoardMember>,
    /// One link for each pair of members.
    pub links: Vec<Piece>,
    /// The oldest waiting message in each direction, and those on their way.
    pub messages: Vec<Piece>,
    /// Outlines around groups of members.
    pub groups: Vec<Group>,
    /// Number of the voters, for the label of a side. With 0, no side has a label.
    pub voters: u8,
    /// Number of the entries that have left the beginning of each log's row.
    pub hidden_entries: u32,
    /// The clients' requests and their results.
    pub clients: Vec<Piece>,
    /// The effects of the last move, in order.
    pub story: Vec<Piece>,
}

/// Members with an outline around them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The words and the colour.
    pub label: Piece,
    /// Positions in [`Board::members`], ascending.
    pub members: Vec<u8>,
}

/// The election timer of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timer {
    /// The time until the member asks for votes, at most `whole_micros`.
    pub left_micros: u64,
    /// The time that the member has drawn at random.
    pub whole_micros: u64,
}

/// A member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoardMember {
    /// Name and role.
    pub piece: Piece,
    /// Role, term, vote and faults in words.
    pub notes: Vec<String>,
    /// The keys that it has applied.
    pub keys: String,
    /// Its entries since the start of the puzzle.
    pub log: Vec<Piece>,
    /// Its election timer; `None` if it has none, or if the picture leaves it out.
    pub timer: Option<Timer>,
    /// Whether it is a voter that works, and so counts for the majority of its side.
    pub counts: bool,
}

/// One thing on the board.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// Its name for moves, such as `m1`, `m1-m2` or `m1>m2`.
    pub place: String,
    /// Positions of the two members of a link or message in [`Board::members`].
    pub ends: [u8; 2],
    /// Its words.
    pub text: String,
    /// More words, such as the result of a request.
    pub detail: String,
    /// A line below a message.
    pub note: String,
    /// Its state.
    pub look: PieceLook,
    /// Additions to its look.
    pub accents: Vec<Accent>,
    /// The term that gives it its colour.
    pub term: u64,
    /// Its name and its fields in figure 2 of the Raft paper.
    pub fields: Vec<String>,
}

impl Piece {
    /// Its classes in the style sheet, such as `leader is-harm`.
    pub fn classes(&self) -> String {
        let look = self.look.class().to_owned();
        self.accents.iter().fold(look, |classes, accent| classes + " is-" + accent.class())
    }
}
