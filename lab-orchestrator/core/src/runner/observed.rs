//! Counters of a session over the events that it has read.

use std::collections::BTreeMap;

use lab_check::RunCounters;
use lab_protocol::{
    Call, Command, CommandId, Event, Fault, LinkCondition, MemberNo, Numbered, OpId, Outcome,
};

/// Everything that a session has read in the journal so far.
#[derive(Debug)]
pub struct Observed {
    /// The lab's state, its counters, and the names that a scenario has given to members.
    pub counters: RunCounters,
    /// Operations that have not returned, with their calls.
    pub(crate) open: BTreeMap<OpId, Call>,
    /// Acknowledged puts.
    pub acked: u64,
    /// Writes with an unknown outcome.
    pub unknown: u64,
    /// The error of the last write, if it has failed.
    pub(crate) write_error: Option<String>,
    /// Id of the last lease that was granted.
    pub(crate) granted: Option<i64>,
    /// The call whose result an action needs, with its outcome when it has returned.
    pub(crate) awaited: Option<(Call, Option<Outcome>)>,
    /// The user's commands `Hint` and `FinishDrill` that are not done yet.
    asked: BTreeMap<CommandId, Command>,
    /// Number of hints that the user has got.
    pub(crate) hints: usize,
    /// Whether the user has finished the drill.
    pub(crate) is_done: bool,
    /// The longest delay of a link or of a sync so far. A repair does not shorten a delay that has
    /// begun.
    pub(crate) longest_delay_millis: u32,
    /// Revision and hash of each member at the last read-back.
    pub hashes: BTreeMap<MemberNo, (i64, u32)>,
}

impl Observed {
    pub(crate) fn new(counters: RunCounters) -> Self {
        Self {
            counters,
            open: BTreeMap::new(),
            acked: 0,
            unknown: 0,
            write_error: None,
            granted: None,
            awaited: None,
            asked: BTreeMap::new(),
            hints: 0,
            is_done: false,
            longest_delay_millis: 0,
            hashes: BTreeMap::new(),
        }
    }

    pub(crate) fn observe(&mut self, numbered: &Numbered) {
        self.counters.observe(numbered);
        if let Event::Returned { op, outcome } = &numbered.event
            && self.open.get(op).is_some_and(Call::is_write)
        {
            self.write_error = match outcome {
                Outcome::Fail { error } | Outcome::Info { error } => Some(error.clone()),
                Outcome::Ok(_) | Outcome::Txn(_) => None,
            };
        }
        if let (Event::Returned { op, outcome }, Some((call, result))) =
            (&numbered.event, &mut self.awaited)
            && self.open.get(op) == Some(call)
        {
            *result = Some(outcome.clone());
        }
        match &numbered.event {
            Event::RunStarted { .. } => self.open.clear(),
            Event::Invoked { op, call, .. } => {
                self.open.insert(*op, call.clone());
            }
            Event::Returned { op, outcome } => match (self.open.remove(op), outcome) {
                (Some(Call::Put { .. }), Outcome::Ok(_)) => self.acked += 1,
                (Some(Call::LeaseGrant { .. }), Outcome::Ok(answer)) => {
                    self.granted = Some(answer.number);
                }
                (Some(call), Outcome::Info { .. }) if call.is_write() => self.unknown += 1,
                (
                    Some(_) | None,
                    Outcome::Ok(_) | Outcome::Txn(_) | Outcome::Fail { .. } | Outcome::Info { .. },
                ) => {}
            },
            // A refused command is never done, so it does not count.
            Event::Done { id } => match self.asked.remove(id) {
                Some(Command::Hint) => self.hints += 1,
                Some(Command::FinishDrill) => self.is_done = true,
                Some(_) | None => {}
            },
            Event::Asked {
                id, command: command @ (Command::Hint | Command::FinishDrill), ..
            } => {
                self.asked.insert(*id, command.clone());
            }
            Event::LinkChanged {
                condition: LinkCondition::Delayed { millis, jitter_millis },
                ..
            } => {
                self.longest_delay_millis = self.longest_delay_millis.max(millis + jitter_millis);
            }
            Event::FaultBegan { fault: Fault::SlowSync { millis, .. }, .. } => {
                self.longest_delay_millis = self.longest_delay_millis.max(*millis);
            }
            Event::ReadBack(read) => {
                self.hashes.insert(read.member, read.hash);
            }
            _ => {}
        }
    }
}
