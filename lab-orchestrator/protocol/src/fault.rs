//! Faults that last until they are lifted, and conditions of links.
//!
//! A link has one [`LinkCondition`]. Everything else is a [`Fault`] of a process, a disk, a clock
//! or a link. A fault stays when its process restarts. There is at most one fault of each
//! [kind](Fault::kind) at a place: a newer one replaces the older.

use std::fmt;

use node_protocol::FrameKind;
use serde::{Deserialize, Serialize};

use crate::{Ability, Link, MemberNo};

/// A fault that hits one call of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CallFault {
    /// Its next write does not arrive. The connection is silent from then on, and breaks later.
    LoseRequest,
    /// Its next write arrives, but the answer does not. The connection is silent, and breaks later.
    LoseAnswer,
    /// Its next write stays on the link until the fault is lifted.
    HoldWrite,
    /// One stream with watches ends with an error.
    EndWatch,
    /// One stream of keep-alives ends with an error.
    EndKeepAlive,
    /// The connection of its next write breaks at once, but the write arrives when the fault is lifted.
    DetachWrite,
    /// The connections with its watches lose their members. On a half-open link, the copy does not notice.
    BreakWatch,
}

impl CallFault {
    /// Whether it keeps a write back until it is lifted. Any other fault ends when it has hit.
    pub fn holds_write(self) -> bool {
        matches!(self, Self::HoldWrite | Self::DetachWrite)
    }
}

impl fmt::Display for CallFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LoseRequest => "a write is lost",
            Self::LoseAnswer => "the answer to a write is lost",
            Self::HoldWrite | Self::DetachWrite => "a write is held",
            Self::EndWatch | Self::BreakWatch => "a watch stream ends",
            Self::EndKeepAlive => "a keep-alive stream ends",
        })
    }
}

/// A lasting fault of a process, a disk, a clock or a link.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Fault {
    /// The process runs only this share of the time, 1 to 90 percent.
    Starved { member: MemberNo, percent: u8 },
    /// The process is crashed and restarted again and again.
    Restarting { member: MemberNo, up_millis: u32, down_millis: u32 },
    /// The link is alternately open and cut.
    Flapping { link: Link, up_millis: u32, down_millis: u32 },
    /// Each sync of the disk takes this much longer.
    SlowSync { member: MemberNo, millis: u32 },
    /// No sync of the disk returns.
    StuckSync { member: MemberNo },
    /// Each sync of the disk fails (EIO).
    FailingSync { member: MemberNo },
    /// No file can grow (ENOSPC).
    FullDisk { member: MemberNo },
    /// Nothing can be written (EROFS).
    ReadOnlyDisk { member: MemberNo },
    /// The member's clocks run at this rate, 10 to 10,000 thousandths.
    DriftingClock { member: MemberNo, permille: u32 },
    /// The member's clocks are stopped. They move only by granted ticks.
    FrozenClock { member: MemberNo },
    /// The process can have only this number of files and connections open (EMFILE).
    FewFiles { member: MemberNo, files: u32 },
    /// The fault waits for a call of this copy of a program. It ends when it has hit one, except
    /// that a held write stays held.
    Call { copy: MemberNo, fault: CallFault },
}

/// The place where a fault acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FaultPlace {
    /// A member's process.
    Process(MemberNo),
    /// A member's disk.
    Disk(MemberNo),
    /// A member's clocks.
    Clock(MemberNo),
    /// A link.
    Link(Link),
}

impl FaultPlace {
    /// The members at this place: one, or both ends of a link.
    pub fn members(self) -> impl Iterator<Item = MemberNo> {
        let (one, other) = match self {
            Self::Process(member) | Self::Disk(member) | Self::Clock(member) => (member, None),
            Self::Link(link) => (link.from, Some(link.to)),
        };
        std::iter::once(one).chain(other)
    }
}

impl Fault {
    /// The place where it acts.
    pub fn place(self) -> FaultPlace {
        match self {
            Self::Starved { member, .. }
            | Self::Restarting { member, .. }
            | Self::FewFiles { member, .. }
            | Self::Call { copy: member, .. } => FaultPlace::Process(member),
            Self::Flapping { link, .. } => FaultPlace::Link(link),
            Self::SlowSync { member, .. }
            | Self::StuckSync { member }
            | Self::FailingSync { member }
            | Self::FullDisk { member }
            | Self::ReadOnlyDisk { member } => FaultPlace::Disk(member),
            Self::DriftingClock { member, .. } | Self::FrozenClock { member } => {
                FaultPlace::Clock(member)
            }
        }
    }

    /// The member where it acts; `None` for a link.
    pub fn member(self) -> Option<MemberNo> {
        match self.place() {
            FaultPlace::Process(member) | FaultPlace::Disk(member) | FaultPlace::Clock(member) => {
                Some(member)
            }
            FaultPlace::Link(_) => None,
        }
    }

    /// The ability that members need for it, if some kinds of members lack it.
    pub fn needs(self) -> Option<Ability> {
        match self {
            Self::DriftingClock { .. } | Self::FrozenClock { .. } => Some(Ability::OwnClock),
            Self::ReadOnlyDisk { .. } => Some(Ability::ReadOnlyDisk),
            Self::Starved { .. }
            | Self::Restarting { .. }
            | Self::FewFiles { .. }
            | Self::Call { .. }
            | Self::Flapping { .. }
            | Self::SlowSync { .. }
            | Self::StuckSync { .. }
            | Self::FailingSync { .. }
            | Self::FullDisk { .. } => None,
        }
    }

    /// The name of its kind.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Starved { .. } => "starved",
            Self::Restarting { .. } => "restarting",
            Self::Flapping { .. } => "flapping",
            Self::SlowSync { .. } => "slow fsync",
            Self::StuckSync { .. } => "stuck fsync",
            Self::FailingSync { .. } => "failing fsync",
            Self::FullDisk { .. } => "full disk",
            Self::ReadOnlyDisk { .. } => "read-only disk",
            Self::DriftingClock { .. } => "drifting clock",
            Self::FrozenClock { .. } => "frozen clock",
            Self::FewFiles { .. } => "few open files",
            Self::Call { .. } => "fault of a call",
        }
    }

    /// Checks that the parameters are within their limits.
    ///
    /// # Errors
    /// Returns a sentence with the limits.
    pub fn check(self) -> Result<(), &'static str> {
        let (fits, limits) = match self {
            Self::Starved { percent, .. } => {
                ((1..=90).contains(&percent), "a starved process runs 1 to 90 percent of the time")
            }
            Self::Restarting { up_millis, down_millis, .. }
            | Self::Flapping { up_millis, down_millis, .. } => {
                let fits = |millis| (20..=600_000).contains(&millis);
                (fits(up_millis) && fits(down_millis), "each phase takes 20 ms to 600 s")
            }
            Self::SlowSync { millis, .. } => {
                ((1..=60_000).contains(&millis), "a sync takes 1 to 60000 ms longer")
            }
            Self::DriftingClock { permille, .. } => {
                ((10..=10_000).contains(&permille), "a clock runs at 10 to 10000 ‰ of its rate")
            }
            Self::FewFiles { files, .. } => {
                ((1..=1_000_000).contains(&files), "a process may open 1 to 1000000 files")
            }
            Self::StuckSync { .. }
            | Self::FailingSync { .. }
            | Self::FullDisk { .. }
            | Self::ReadOnlyDisk { .. }
            | Self::Call { .. }
            | Self::FrozenClock { .. } => (true, ""),
        };
        if fits { Ok(()) } else { Err(limits) }
    }

    /// Returns the sentence that reports the end of the fault.
    pub fn end_in_words(self) -> String {
        match self {
            Self::Starved { member, .. } => format!("{member} runs all the time again."),
            Self::Restarting { member, .. } => format!("{member} no longer restarts."),
            Self::Flapping { link, .. } => format!("{link} no longer flaps."),
            Self::SlowSync { member, .. } => format!("{member}'s disk is fast again."),
            Self::StuckSync { member } => format!("{member}'s disk is no longer stuck."),
            Self::FailingSync { member } => format!("{member}'s disk syncs again."),
            Self::FullDisk { member } => format!("{member}'s disk has room again."),
            Self::ReadOnlyDisk { member } => format!("{member}'s disk can be written again."),
            Self::DriftingClock { member, .. } => {
                format!("{member}'s clocks run at their rate again.")
            }
            Self::FrozenClock { member } => format!("{member}'s clocks run again."),
            Self::FewFiles { member, .. } => format!("{member} can open files again."),
            Self::Call { copy, .. } => format!("The calls of {copy} pass again."),
        }
    }

    /// Whether it replaces `other`: both are of the same kind and at the same place.
    pub fn replaces(self, other: Self) -> bool {
        self.place() == other.place() && self.kind() == other.kind()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starved { member, percent } => {
                write!(f, "{member} is starved: it runs {percent} % of the time")
            }
            Self::Restarting { member, up_millis, down_millis } => {
                write!(
                    f,
                    "{member} restarts again and again: up {up_millis} ms, down {down_millis} ms"
                )
            }
            Self::Flapping { link, up_millis, down_millis } => {
                write!(f, "{link} flaps: open {up_millis} ms, cut {down_millis} ms")
            }
            Self::SlowSync { member, millis } => {
                write!(f, "{member}'s disk is slow: each fsync takes {millis} ms longer")
            }
            Self::StuckSync { member } => write!(f, "{member}'s disk is stuck: no fsync returns"),
            Self::FailingSync { member } => {
                write!(f, "{member}'s disk is dying: each fsync fails")
            }
            Self::FullDisk { member } => write!(f, "{member}'s disk is full"),
            Self::ReadOnlyDisk { member } => write!(f, "{member}'s disk is read-only"),
            Self::DriftingClock { member, permille } => {
                write!(f, "{member}'s clocks drift: they run at {permille} ‰")
            }
            Self::FrozenClock { member } => write!(f, "{member}'s clocks stand still"),
            Self::FewFiles { member, files } => {
                write!(f, "{member} can have only {files} files and connections open")
            }
            Self::Call { copy, fault } => write!(f, "{copy}: {fault}"),
        }
    }
}

/// The condition of a link: what happens to its messages.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkCondition {
    /// Delivers every message.
    #[default]
    Open,
    /// Loses every message.
    Cut,
    /// Delivers each message later by `millis` and a random time of at most `jitter_millis`.
    Delayed { millis: u32, jitter_millis: u32 },
    /// Holds every message until the link is healed or the message is released.
    Held,
    /// Ends its connections and refuses new ones, like a closed port.
    Refused,
    /// Delivers at this rate.
    Throttled { bytes_per_second: u32 },
    /// Delivers every message. But when one process ends, the other one is not informed, and keeps
    /// the dead connection.
    HalfOpen,
    /// Drops, duplicates or reorders a share of the messages of these kinds.
    Mangled { how: Mangling, percent: u8, only: MessageKinds },
}

impl LinkCondition {
    /// Whether no message arrives in this condition.
    pub fn blocks(self) -> bool {
        match self {
            Self::Cut | Self::Held | Self::Refused => true,
            Self::Open
            | Self::Delayed { .. }
            | Self::Throttled { .. }
            | Self::HalfOpen
            | Self::Mangled { .. } => false,
        }
    }

    /// The kinds of messages that it drops without exception, if any.
    pub fn always_dropped(self) -> Option<MessageKinds> {
        match self {
            Self::Mangled { how: Mangling::Drop, percent: 100.., only } => Some(only),
            _ => None,
        }
    }

    /// Whether it treats some messages differently from others.
    pub fn picks_messages(self) -> bool {
        matches!(self, Self::Mangled { .. })
    }
}

/// The treatment of some messages of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mangling {
    /// They are lost.
    Drop,
    /// They arrive twice.
    Duplicate,
    /// They arrive late, after others.
    Reorder,
}

impl fmt::Display for Mangling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Drop => "drop",
            Self::Duplicate => "duplicate",
            Self::Reorder => "reorder",
        })
    }
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident $word:literal: $($kind:ident)|*,)*) => {
        /// A set of message kinds.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub enum MessageKinds {
            /// All messages.
            #[default]
            Any,
            $($(#[$doc])* $name,)*
        }

        impl MessageKinds {
            /// The words for them in scenario files.
            pub const WORDS: &[&str] = &["any", $($word),*];

            /// Whether the set contains this kind.
            pub fn has(self, kind: FrameKind) -> bool {
                match self {
                    Self::Any => true,
                    $(Self::$name => matches!(kind, $(FrameKind::$kind)|*),)*
                }
            }

            /// The word for it.
            pub fn word(self) -> &'static str {
                match self {
                    Self::Any => "any",
                    $(Self::$name => $word,)*
                }
            }

            /// The set with this word.
            pub fn of_word(word: &str) -> Option<Self> {
                match word {
                    "any" => Some(Self::Any),
                    $($word => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    /// Entries and probes from a leader.
    Appends "append": Append,
    /// Responses to appends.
    AppendResponses "append_response": AppendResponse,
    /// Heartbeats of a leader.
    Heartbeats "heartbeat": Heartbeat,
    /// Responses to heartbeats.
    HeartbeatResponses "heartbeat_response": HeartbeatResponse,
    /// Requests for votes and pre-votes.
    Votes "vote": Vote | PreVote,
    /// Granted and refused votes and pre-votes.
    VoteResponses "vote_response": VoteResponse | PreVoteResponse,
    /// Requests for a read index, and their responses.
    Reads "read_index": ReadIndex | ReadIndexResponse,
    /// Client requests that followers forward to the leader, and their responses.
    Forwards "forward": Forward | Ask | Answer,
    /// Transfers of the leadership.
    Transfers "transfer": TimeoutNow | TransferLeader,
}

/// An order for one message that a link holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HeldOrder {
    /// Deliver it now.
    Release,
    /// Drop it.
    Drop,
    /// Deliver it twice.
    Duplicate,
}

/// A file of a member that can be damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberFile {
    /// The newest segment of its log.
    Log,
    /// The database of its state.
    State,
    /// Its newest snapshot: `member/snap/db`.
    Snapshot,
}

/// How a file is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Damage {
    /// One bit is flipped in each written block of 4 KiB.
    BitFlip,
    /// The last third is missing.
    Truncate,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_replaces_only_one_of_its_kind_and_place() {
        let member = MemberNo(1);
        let slow = |millis| Fault::SlowSync { member, millis };
        assert!(slow(2).replaces(slow(1)));
        assert!(!slow(2).replaces(Fault::StuckSync { member }));
        assert!(!slow(2).replaces(Fault::SlowSync { member: MemberNo(2), millis: 2 }));
        assert_eq!(slow(2).member(), Some(member));
    }

    #[test]
    fn each_word_names_a_set_of_kinds() {
        for word in MessageKinds::WORDS {
            let kinds = MessageKinds::of_word(word).expect(word);
            assert_eq!(kinds.word(), *word);
        }
        assert!(
            MessageKinds::Votes.has(FrameKind::PreVote)
                && !MessageKinds::Votes.has(FrameKind::Append)
        );
        assert_eq!(MessageKinds::of_word("mail"), None);
    }
}
