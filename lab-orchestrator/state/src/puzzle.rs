//! A puzzle as its worker sends it to the page. Page and worker come from the same build, and
//! nothing here is stored.

use serde::{Deserialize, Serialize};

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
    /// The finding of the violated check; empty until the puzzle is won.
    pub harm: String,
    /// Paragraphs for the winner.
    pub explanation: Vec<String>,
    /// The cluster with the rule off and on, at the first move in which they differ.
    pub twins: Vec<Board>,
    /// Number of that move, from 1; 0 if it is a move of the setup.
    pub twins_move: usize,
    /// Why the file or a move was refused.
    pub problem: String,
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
}

/// A cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Board {
    /// The members, in order.
    pub members: Vec<BoardMember>,
    /// One link for each pair of members.
    pub links: Vec<Piece>,
    /// The oldest waiting message in each direction, or the one that refuses a request.
    pub messages: Vec<Piece>,
    /// The clients' requests and their results.
    pub clients: Vec<Piece>,
    /// The effects of the last move, in order.
    pub story: Vec<Piece>,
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
    /// Its classes in the style sheet, such as `leader` or `cut`.
    pub look: String,
    /// The term that gives it its colour.
    pub term: u64,
}
