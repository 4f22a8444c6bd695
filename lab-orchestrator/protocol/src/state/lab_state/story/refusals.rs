//! Explains refused commands, and members that refuse to start, in plain words.

use crate::LastOutput;

use super::{Kind, Story, Tone};
use crate::state::LabState;

/// Part of the error of a member that has run before and starts with an empty disk. `raft-node`
/// and etcd use the same words.
const EMPTY_DISK: &str = "has already been bootstrapped";

/// The reason of a refused command, as far as its error shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// The cluster has a learner already.
    TooManyLearners,
    /// The learner lacks entries of the leader's log.
    LearnerBehind,
    /// Too few voters work for a change of the members.
    TooFewVoters,
    /// Too few voters have been connected for long enough for a change of the members.
    Unhealthy,
    /// A member that has run before was started with an empty disk.
    EmptyDisk,
    /// The request got no answer, so its outcome is unknown.
    NoAnswer,
    /// The error explains itself.
    Other,
}

impl RefusalKind {
    /// Classifies the error of a command.
    pub fn of(why: &str) -> Self {
        const KINDS: [(&str, RefusalKind); 7] = [
            ("may still happen", RefusalKind::NoAnswer),
            ("unknown whether", RefusalKind::NoAnswer),
            ("too many learner members", RefusalKind::TooManyLearners),
            ("in sync with leader", RefusalKind::LearnerBehind),
            ("unhealthy cluster", RefusalKind::Unhealthy),
            ("not enough started members", RefusalKind::TooFewVoters),
            (EMPTY_DISK, RefusalKind::EmptyDisk),
        ];
        KINDS.iter().find(|(words, _)| why.contains(words)).map_or(Self::Other, |(_, kind)| *kind)
    }
}

/// Returns the error of a command, and its meaning if the error does not say it.
pub fn explain_refusal(why: &str) -> String {
    let meaning = match RefusalKind::of(why) {
        RefusalKind::TooManyLearners => "Promote or remove the learner before you add another.",
        RefusalKind::LearnerBehind => "A learner gets a vote only when it has the leader's log.",
        RefusalKind::TooFewVoters | RefusalKind::Unhealthy => {
            "A majority of the voters must work, both before and after a change of the members."
        }
        RefusalKind::EmptyDisk => {
            return "Not done: a member with an empty disk refuses to start. It has lost its votes \
                    and its log, so it must be replaced."
                .to_owned();
        }
        RefusalKind::NoAnswer => return format!("Not confirmed: {why}."),
        RefusalKind::Other => return format!("Not done: {why}."),
    };
    format!("Not done: {why}. {meaning}")
}

impl Story {
    /// Adds the line for a refused command.
    pub(super) fn refused(&mut self, state: &LabState, why: &str, at_micros: u64) {
        if !self.refuses_to_start(state, why, at_micros) {
            self.add_line(at_micros, Tone::Asked, explain_refusal(why));
        }
    }

    /// Adds the line for a note. The journal keeps the last output of a process that ended; the
    /// story shows only its last line.
    pub(super) fn note(&mut self, state: &LabState, text: &str, at_micros: u64) {
        if self.refuses_to_start(state, text, at_micros) {
            return;
        }
        let Some(output) = LastOutput::parse(text) else {
            return self.add_line(at_micros, Tone::Asked, text.to_owned());
        };
        let member = output.process;
        // The end of a removed member is expected, and has its own line.
        if state.current_members().any(|(no, _)| no.to_string() == member) {
            let line = output.last_line();
            self.add_line(at_micros, Tone::Seen, format!("The last output of {member}: {line}"));
        }
    }

    /// Adds a line if `error` says that a member refuses to start with an empty disk. Returns
    /// whether it does.
    fn refuses_to_start(&mut self, state: &LabState, error: &str, at_micros: u64) -> bool {
        let Some((before, _)) = error.rsplit_once(EMPTY_DISK) else { return false };
        let found = state.members.iter().find(|(_, member)| {
            member.id.is_some_and(|(id, _)| before.trim_end().ends_with(&id.to_string()))
        });
        let Some((&member, _)) = found else { return false };
        self.combine(Kind::EmptyDisk(member), None, at_micros, Tone::Fault, |_| {
            format!(
                "{member} refuses to start: the others know it, but its disk is empty. It has lost \
                 its votes and its log, so it must be removed, and a new member added."
            )
        });
        true
    }
}
