//! The lab's contract: commands and events.
//!
//! A [`Command`] is a request to the lab, an [`Event`] is one thing that happened, and the journal
//! is the ordered list of numbered events ([`Numbered`]). The page, the recorder, the waits of a
//! scenario and the checks read the same journal. A click on the page and a step of a scenario file
//! become the same command.
//!
//! ```text
//!  page, scenario ── Command ──► lab ── Event ──► journal ──► { page, recorder, waits, checks }
//! ```
//!
//! [`state`] computes the state of a lab from its events.
//!
//! Everything here is data and pure functions over it: no socket, file, clock or random source,
//! and it builds for wasm.
//!
//! Old recordings must stay readable. They number the variants, so a new variant goes to the end of
//! its enum.

mod command;
mod drill;
mod engine;
mod event;
mod fault;
pub mod gather;
mod lesson;
mod link_condition;
pub mod mix;
mod operation;
mod process;
mod program;
pub mod recording;
mod retired;
pub mod state;
mod transaction;
mod verdict;
mod watch;
mod workdir;

pub use node_protocol;

pub use command::{CheckVariables, Command, CommandId, Grudge, WorkloadSpec};
pub use drill::{DrillBrief, DrillEvent, Fog, Goal};
pub use engine::{Ability, EngineKind, ReportKind, SIMULATION};
pub use event::{
    Authentication, Backup, BackupVerdict, ClockMove, CommandSource, Delivery, Event, Integrity,
    LinkTraffic, LossReason, MemberPlan, Message, Numbered, ReadBack, SnapshotFile, THE_END,
    TelemetryState, TerminalOutput, without_scheme,
};
pub use fault::{
    AmountForm, CallFault, Damage, FAULT_KINDS, Fault, FaultAmount, FaultAmounts, FaultGrammar,
    FaultKind, FaultPlace, Harm, MakeFault, MemberFile,
};
pub use lesson::{
    Grade, Guess, KeyMoment, LessonBrief, LessonDetail, LessonEvent, LessonResult, LessonReview,
    PicturePart, Prediction, Question, QuestionKind, QuestionResult, QuestionReview, Transfer,
    TransferChoice,
};
pub use link_condition::{HeldOrder, LinkCondition, Mangling, MessageKinds};
pub use mix::{Endpoints, MixSpec, Shares};
pub use operation::{Answer, Call, ClientNo, OpId, Outcome, TimeoutKind};
pub use process::{Ended, LastOutput, Process};
pub use program::{
    CallEvent, CopySettings, Coverage, Declarations, ProgramEvent, is_key_of_lock, key_family,
    short_value,
};
pub use workdir::{FileContent, WorkdirEvent};

pub use transaction::{
    Compare, CompareResult, CompareTarget, KeyRange, Row, TxnAnswer, TxnOp, TxnResult,
};
pub use verdict::{CheckResult, Judgement, Score, Verdict};
pub use watch::{
    ChangesSeen, WatchContent, WatchEvent, WatchEventKind, WatchFilter, WatchId, WatchRequest,
    WatchResponse,
};

use std::fmt;

use serde::{Deserialize, Serialize};

/// The number of a member, 1 to 9, printed `m1` to `m9`. The other ends of links have numbers too:
/// the clients, and the copies of programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MemberNo(pub u8);

impl MemberNo {
    /// All clients of the lab, as an end of a link.
    pub const CLIENTS: Self = Self(0);

    /// The copies of a scenario's programs, printed `p1` to `p9`.
    pub fn programs() -> impl Iterator<Item = Self> {
        (101..=109).map(Self)
    }

    /// Whether this is a copy of a program.
    pub fn is_program(self) -> bool {
        self.0 > 100
    }

    /// Whether this end of a link is not a member.
    pub fn is_client(self) -> bool {
        self == Self::CLIENTS || self.is_program()
    }
}

impl fmt::Display for MemberNo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::CLIENTS => f.write_str("clients"),
            Self(number) if self.is_program() => write!(f, "p{}", number - 100),
            Self(number) => write!(f, "m{number}"),
        }
    }
}

impl std::str::FromStr for MemberNo {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.strip_prefix('m').and_then(|digits| digits.parse().ok()) {
            Some(number @ 1..=9) => Ok(Self(number)),
            _ => Err(format!("`{text}` is not a member; members are m1 to m9")),
        }
    }
}

/// One direction between two members, or between clients and a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    /// The sender.
    pub from: MemberNo,
    /// The receiver.
    pub to: MemberNo,
}

impl Link {
    /// Whether the link carries calls of clients, and no messages of members.
    pub fn is_of_clients(self) -> bool {
        self.from.is_client() || self.to.is_client()
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}>{}", self.from, self.to)
    }
}
