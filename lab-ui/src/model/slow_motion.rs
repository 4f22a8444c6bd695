//! Slow motion: a span of a run as steps, in the order of their causes.
//!
//! ```text
//!  events ── order ──► causes first ── steps ──► one sentence each ── Steps::view ──► a state
//! ```
//!
//! The journal has the order in which the lab received the reports, and an election is shorter than
//! their delays. `order` puts each cause before its effect. `steps` plays the result on a
//! [`LabState`], and cuts it where something happens that a person should see. So a step shows
//! only what was reported. Where the reports of a cause are missing, a step says so.
//!
//! Everything here is a pure function of a state and the events after it. [`episodes`] finds the
//! spans that are worth showing.
//!
//! Slow motion never pauses the lab, because that would change its timers and deadlines.

pub mod episodes;
mod order;
mod steps;
mod view;
mod words;

use lab_protocol::state::LabState;
use lab_protocol::{MemberNo, Message, Numbered};

pub use self::view::View;

/// A report can arrive this much later than the report of its effect.
pub const REPORT_DELAY_MICROS: u64 = 250_000;

/// The things that a step can show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Happening {
    /// The process of this member has ended, begun, or been paused.
    Process(MemberNo),
    /// Links were cut, healed or disturbed.
    Links,
    /// A fault of a disk or clock has begun. It has this name, and this member.
    Fault(&'static str, MemberNo),
    /// The election timer of this member has ended.
    TimerEnds(MemberNo),
    /// A member asks for votes.
    Asks(Round),
    /// These members have answered; `true` if they gave their votes.
    Answers(Round, Vec<(MemberNo, bool)>),
    /// This member has won, with these votes.
    Leads(MemberNo, Vec<MemberNo>),
    /// This member no longer leads.
    StepsDown(MemberNo),
    /// A new leader sends its first entry.
    Sends(FirstEntry),
    /// These followers have stored that entry.
    Stores(FirstEntry, Vec<MemberNo>),
    /// That entry is committed, and these members have it.
    Commits(FirstEntry, Vec<MemberNo>),
    /// A client has sent a write to this member, which has no quorum.
    WriteWaits(MemberNo),
    /// The first write after a change of the leader was acknowledged, after this many microseconds
    /// without one.
    WriteSucceeds(u64),
    /// A typed line has made a member's data directory from this file; `false` if it has failed.
    Restores(MemberNo, String, bool),
    /// Reports that are needed here did not reach the lab.
    Gap,
}

/// One attempt of a member to get votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// The member that asks.
    pub asker: MemberNo,
    /// Whether it asks only for pre-votes.
    pub pre: bool,
}

/// The entry with which a leader begins its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstEntry {
    /// The leader.
    pub leader: MemberNo,
    /// Its term.
    pub term: u64,
}

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The thing.
    pub happening: Happening,
    /// Its time, microseconds of the run; never before that of the previous step.
    pub at_micros: u64,
    /// Its name in a few words.
    pub label: String,
    /// Its description.
    pub sentence: String,
    /// The messages that leave in it.
    pub messages: Vec<Message>,
    /// Number of the ordered events that its view has.
    played: usize,
}

/// The steps of a span.
#[derive(Clone, Debug)]
pub struct Steps {
    /// The steps, in order.
    pub all: Vec<Step>,
    start: View,
    /// The events of the span, causes first.
    ordered: Vec<Numbered>,
}

impl Steps {
    /// Returns the steps from a state until a time. `events` follow the state. They should reach
    /// [`REPORT_DELAY_MICROS`] beyond that time, or a late report looks like a missing one.
    pub fn of(start: LabState, events: Vec<Numbered>, until_micros: u64) -> Self {
        let start = View::new(start);
        let ordered = order::causes_first(&start.state, events, until_micros);
        Self { all: steps::cut(start.clone(), &ordered), start, ordered }
    }

    /// Returns the cluster at a step; after the last step, the cluster at the end of the span.
    /// A view of an earlier step of the same span saves work.
    pub fn view(&self, position: usize, earlier: Option<View>) -> View {
        let played = self.all.get(position).map_or(self.ordered.len(), |step| step.played);
        let earlier = earlier.filter(|view| view.played() <= played);
        let mut view = earlier.unwrap_or_else(|| self.start.clone());
        for event in &self.ordered[view.played()..played] {
            view.play(event);
        }
        view
    }
}
