//! The websocket protocol between the lab and a browser.
//!
//! The server begins with `Hello` and `State`, which is the state up to a sequence number. Then
//! `Events` follow without a gap, about thirty batches per second. A browser that is too far
//! behind, for example after a sleep, gets a new `State` instead. Every message is binary
//! (postcard).

use serde::{Deserialize, Serialize};

use crate::state::{ClassRequest, ClassSummary, LabState};
use crate::{Command, MemberNo, Numbered, Verdict};

/// The version of these types. With another version the page reloads itself.
pub const LAB_PROTOCOL_VERSION: u32 = 20;

/// The speed of a simulated lab's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pace {
    /// Whether the time stands still.
    pub paused: bool,
    /// Simulated time in percent of real time, from [`Pace::MIN_PERCENT`] to [`Pace::MAX_PERCENT`].
    /// A pause does not change it.
    pub percent: u32,
}

impl Pace {
    /// The slowest speed: a hundredth of real time.
    pub const MIN_PERCENT: u32 = 1;

    /// The highest speed: 50 times real time.
    pub const MAX_PERCENT: u32 = 5_000;
}

impl Default for Pace {
    fn default() -> Self {
        Self { paused: false, percent: 100 }
    }
}

/// One branch of a simulated run. Times are microseconds of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchSummary {
    /// Its number. The original run has the number 1.
    pub number: u32,
    /// The time at which it left its parent.
    pub from_micros: u64,
    /// The time that it has reached.
    pub until_micros: u64,
    /// Its newest commands, in words.
    pub commands: Vec<String>,
    /// The next command that it repeats from its parent or from a shared address, with its time.
    pub next: Option<(u64, String)>,
    /// The leader and its term.
    pub leader: Option<(MemberNo, u64)>,
    /// Number of acknowledged writes.
    pub acknowledged: u64,
    /// Number of writes that failed, or whose outcome is unknown.
    pub not_acknowledged: u64,
}

/// The scenario, lesson or drill that a lab performs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioSummary {
    /// Name of its file, without folder and `.toml`.
    pub name: String,
    /// Title, with the name of the variant.
    pub title: String,
    /// Summary in one or two sentences.
    pub about: String,
    /// The shell line that starts it on real processes.
    pub real_command: String,
    /// After its end: the verdict, or why there is none.
    pub result: Option<Result<Verdict, String>>,
}

/// A message from the lab.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ServerFrame {
    /// The first message.
    Hello {
        /// [`LAB_PROTOCOL_VERSION`].
        version: u32,
        /// Whether the browser may send commands; false if it shows a recording.
        may_command: bool,
        /// The current time, microseconds since the run began.
        now_micros: u64,
    },
    /// The state so far.
    State {
        /// The state.
        state: Box<LabState>,
    },
    /// New events in order, and the current time.
    Events {
        /// Microseconds since the run began.
        now_micros: u64,
        /// Events, ascending. Messages beyond the limit of a batch are left out and counted in
        /// `unsent_messages`.
        events: Vec<Numbered>,
        /// Number of [`crate::Event::Message`]s that were left out.
        unsent_messages: u32,
    },
    /// The answer to a command of this browser.
    Answer {
        /// The browser's number for the command.
        ticket: u64,
        /// Empty if the command was carried out, else the reason for its refusal.
        refused: String,
    },
    /// The speed of the time, after `Hello` and after each change. Only a simulated lab sends it.
    Pace {
        /// The current time, microseconds since the run began.
        now_micros: u64,
        /// The speed.
        pace: Pace,
    },
    /// The branches of a simulated lab. If `current` has changed, the whole state follows.
    Branches {
        /// Number of the branch that runs.
        current: u32,
        /// All branches, oldest first.
        all: Vec<BranchSummary>,
    },
    /// The answer to [`ClientFrame::Share`].
    Address {
        /// The moment at which the address opens, microseconds of the run.
        at_micros: u64,
        /// The part of the address after `#`.
        fragment: String,
    },
    /// The trace hashes for a run file. [`Self::Address`] follows.
    Traces {
        /// At index `n`: the hash of the events before second `n`.
        by_second: Vec<u32>,
    },
    /// The state of a simulated lab's twin. It follows each `State`.
    TwinState {
        /// The setting that differs, in words: for the first cluster, and for the twin.
        names: [String; 2],
        /// The state.
        state: Box<LabState>,
    },
    /// New events of the twin.
    TwinEvents {
        /// Events, ascending. Messages beyond the limit of a batch are left out.
        events: Vec<Numbered>,
    },
    /// A problem that the page shows until the user closes it.
    Notice {
        /// Whole sentences.
        text: String,
    },
    /// The lab's scenario, before each whole state and at the scenario's end.
    Scenario(ScenarioSummary),
    /// The class and its votes, before `Hello` and after each change. Only a lab that was opened to
    /// a class sends it.
    Class(ClassSummary),
    /// The fragment with which a simulated lab continues its scenario after a reload of the page;
    /// empty if it must begin again.
    Resume(String),
}

/// A message from a browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientFrame {
    /// A command.
    Command {
        /// The browser's number for the command.
        ticket: u64,
        /// The command.
        command: Command,
    },
    /// Acknowledges all events up to a sequence number. At most two batches are unacknowledged.
    Seen {
        /// The sequence number.
        seq: u64,
    },
    /// Requests the whole state, after a sleep or a gap.
    Resync,
    /// Sets the speed of the time. A lab with real processes ignores it.
    Pace(Pace),
    /// Pauses the time at the next event that changes the picture. A lab with real processes
    /// ignores it.
    Step,
    /// Makes a branch at an earlier moment, and continues it. Only for a simulated lab.
    Branch {
        /// The moment, microseconds of the run.
        at_micros: u64,
    },
    /// Continues another branch. Only for a simulated lab.
    Switch {
        /// [`BranchSummary::number`].
        number: u32,
    },
    /// Removes the commands that the current branch would repeat. Only for a simulated lab.
    SkipPlanned,
    /// Requests the address that opens this run at a moment. Only for a simulated lab.
    Share {
        /// The moment, microseconds of the run. A time in the future means the present.
        at_micros: u64,
    },
    /// A message about the class. A lab without a class ignores it.
    Class(ClassRequest),
}

/// The bytes are not a frame of this version.
#[derive(Debug, thiserror::Error)]
#[error("not a frame of lab protocol {LAB_PROTOCOL_VERSION}")]
pub struct FrameError(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>);

impl ServerFrame {
    /// Returns the bytes of one websocket message.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("every value of this type has an encoding")
    }

    /// Reads one websocket message.
    pub fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        Ok(postcard::from_bytes(bytes)?)
    }
}

impl ClientFrame {
    /// Returns the bytes of one websocket message.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("every value of this type has an encoding")
    }

    /// Reads one websocket message.
    pub fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        Ok(postcard::from_bytes(bytes)?)
    }
}
