//! The ways in which the things on a board are drawn.

use serde::{Deserialize, Serialize};

/// The state of a thing on the board.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PieceLook {
    /// No style of its own.
    #[default]
    Usual,
    /// A member without a role, or a group without a term.
    Plain,
    /// A leader.
    Leader,
    /// A member that asks for votes or pre-votes.
    Candidate,
    /// A follower.
    Follower,
    /// A learner.
    Learner,
    /// A paused member.
    Paused,
    /// A member that does not run.
    Down,
    /// A group in the colour of its term.
    OfTerm,
    /// An entry that is only in memory.
    Unsynced,
    /// An entry on disk that is not committed.
    Stored,
    /// A committed entry.
    Committed,
    /// An entry in a snapshot.
    Compacted,
    /// A link that works.
    Open,
    /// A link that is cut in both directions.
    Cut,
    /// A link that is cut only from its first end to its second.
    OneWay,
    /// A link that holds its messages.
    Held,
    /// A link with another fault.
    Slow,
    /// A message in a still picture.
    Waiting,
    /// A message while the time runs.
    Passing,
    /// A message in a frame of a move.
    Flying,
    /// A message that is lost in such a frame.
    Lost,
    /// A message with which a rule prevents the harm.
    Refusal,
    /// A request that waits for its answer.
    Muted,
    /// A request or an effect that went well.
    Holds,
    /// A request with an unknown outcome.
    Unknown,
    /// A request or an effect that went wrong.
    Fault,
}

impl PieceLook {
    /// Its name in the style sheet.
    pub fn class(self) -> &'static str {
        match self {
            Self::Usual => "",
            Self::Plain => "plain",
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
            Self::Learner => "learner",
            Self::Paused => "paused",
            Self::Down => "down",
            Self::OfTerm => "of-term",
            Self::Unsynced => "unsynced",
            Self::Stored => "stored",
            Self::Committed => "committed",
            Self::Compacted => "compacted",
            Self::Open => "open",
            Self::Cut => "cut",
            Self::OneWay => "one-way",
            Self::Held => "held",
            Self::Slow => "slow",
            Self::Waiting => "waiting",
            Self::Passing => "passing",
            Self::Flying => "flying",
            Self::Lost => "lost",
            Self::Refusal => "refusal",
            Self::Muted => "muted",
            Self::Holds => "holds",
            Self::Unknown => "unknown",
            Self::Fault => "fault",
        }
    }
}

/// An addition to a [`PieceLook`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Accent {
    /// The text beside the picture names it.
    Meant,
    /// A member of two groups.
    Shared,
    /// It shows the harm of a won puzzle.
    Harm,
    /// An entry without the colour of its term.
    Plain,
    /// A message without words.
    Dot,
    /// A dot that does not arrive.
    Lost,
    /// A dot that stands for heartbeats.
    Heartbeat,
    /// A member whose disk is gone.
    NoDisk,
}

impl Accent {
    /// Its name in the style sheet.
    pub fn class(self) -> &'static str {
        match self {
            Self::Meant => "meant",
            Self::Shared => "shared",
            Self::Harm => "harm",
            Self::Plain => "plain",
            Self::Dot => "dot",
            Self::Heartbeat => "heartbeat",
            Self::NoDisk => "no-disk",
            Self::Lost => "lost",
        }
    }
}
