//! The inside of a member or of a link: the whole log, and messages with their fields and the rule by
//! which they were accepted or refused.
//!
//! A log follows the picture. The messages are those at the time of the click, because live ones
//! change faster than a person reads. They are found again when the user goes to another moment.

mod failures;
mod log;
mod messages;
#[cfg(test)]
mod tests;

use lab_protocol::state::LabState;
use lab_protocol::{Link, MemberNo};

pub use self::failures::Failure;
pub use self::log::{FollowerRow, LogRow, MemberLog};
pub use self::messages::MessageCard;
use super::Store;

/// The answers to the shown messages are searched again after this time, microseconds.
const ANSWERED_MICROS: u64 = 1_000_000;

/// The content of the panel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inside {
    /// The heading.
    pub title: String,
    /// The log, if the subject is a member.
    pub log: Option<MemberLog>,
    /// The newest messages of each kind on a link, or the newest refusals of a member.
    pub messages: Vec<MessageCard>,
    /// The newest requests that a member has not answered.
    pub failures: Vec<Failure>,
    /// The time of these messages, microseconds of the run.
    pub at_micros: u64,
    /// Places that the user can go on to, each with its name.
    pub neighbours: Vec<(String, String)>,
    subject: Subject,
    /// Whether the messages are so new that their answers may still come.
    awaits_answers: bool,
    /// The still picture of the past that the messages belong to; `None` for the present.
    moment_micros: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Member(MemberNo),
    /// One direction of a link.
    Direction(Link),
    /// Both directions.
    Pair(Link),
}

impl Inside {
    /// Looks into a place of the picture, such as `m1`, `m1-m2` or `m1>m2`.
    pub fn of(store: &Store, place: &str) -> Option<Self> {
        let link = |(from, to): (&str, &str)| {
            Some(Link { from: from.parse().ok()?, to: to.parse().ok()? })
        };
        let subject = match (place.split_once('>'), place.split_once('-')) {
            (Some(ends), _) => Subject::Direction(link(ends)?),
            (None, Some(ends)) => Subject::Pair(link(ends)?),
            (None, None) => Subject::Member(place.parse().ok()?),
        };
        Self::of_subject(store, subject)
    }

    /// Returns the same subject as the store has it now; `None` if it is gone.
    pub fn updated(&self, store: &Store) -> Option<Self> {
        if store.still_micros().is_some_and(|micros| Some(micros) != self.moment_micros) {
            return Self::of_subject(store, self.subject);
        }
        let state = store.shown_state()?;
        let mut updated = Self {
            log: self.subject.log(store)?,
            failures: self.subject.failures(store, state, &self.failures),
            ..self.clone()
        };
        if self.awaits_answers && state.at_micros >= self.at_micros + ANSWERED_MICROS {
            updated.messages = messages::cards(store, state, self.subject, self.at_micros);
            updated.awaits_answers = false;
        }
        Some(updated)
    }

    fn of_subject(store: &Store, subject: Subject) -> Option<Self> {
        let state = store.shown_state()?;
        let of_member = |no: MemberNo| (no.to_string(), format!("Inside {no}"));
        let of_pair = |a: MemberNo, b| (format!("{a}-{b}"), format!("Messages of {a} and {b}"));
        let (title, neighbours) = match subject {
            Subject::Member(no) => {
                let others = state.current_members().filter(|(other, _)| *other != no);
                (of_member(no).1, others.map(|(other, _)| of_pair(no, other)).collect())
            }
            Subject::Direction(Link { from, to }) => {
                (format!("Messages from {from} to {to}"), vec![of_member(from), of_member(to)])
            }
            Subject::Pair(Link { from, to }) => {
                (of_pair(from, to).1, vec![of_member(from), of_member(to)])
            }
        };
        let at_micros = store.moment.as_ref().map_or(state.at_micros, |moment| moment.at_micros);
        Some(Self {
            title,
            log: subject.log(store)?,
            messages: messages::cards(store, state, subject, at_micros),
            failures: subject.failures(store, state, &[]),
            awaits_answers: store.moment.is_none(),
            at_micros,
            neighbours,
            subject,
            moment_micros: store.still_micros(),
        })
    }
}

impl Subject {
    fn failures(self, store: &Store, state: &LabState, known: &[Failure]) -> Vec<Failure> {
        match self {
            Self::Member(no) => failures::of(store, state, no, known),
            Self::Direction(_) | Self::Pair(_) => Vec::new(),
        }
    }

    /// Returns the log of a member, and nothing for a link. `None` if the lab has no such member.
    fn log(self, store: &Store) -> Option<Option<MemberLog>> {
        let state = store.shown_state()?;
        match self {
            Self::Member(no) => Some(Some(MemberLog::of(state, state.members.get(&no)?))),
            Self::Direction(_) | Self::Pair(_) => Some(None),
        }
    }
}
