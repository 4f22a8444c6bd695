//! Passes observations to a check of `lab-check`, as the events of a journal.

use std::time::Duration;

use lab_check::Check;
use lab_protocol::{Call, CheckResult, ClientNo, Event, Judgement, MemberNo, Numbered, OpId};

/// The client of all operations and watches. The checks do not distinguish clients.
pub(super) const CLIENT: ClientNo = ClientNo(1);

/// The member of all operations and watches. The clients do not record which member answered.
pub(super) const NO_MEMBER: MemberNo = MemberNo(0);

/// A check, with the events that it has read.
pub(super) struct Journal<C> {
    pub(super) check: C,
    /// Time of the next events, from the beginning of the run.
    pub(super) now: Duration,
    /// Number of the last event; the first one has 1.
    last_seq: u64,
}

impl<C: Check> Journal<C> {
    /// Returns a journal without events.
    pub(super) fn new(check: C) -> Self {
        Self { check, now: Duration::ZERO, last_seq: 0 }
    }

    /// Passes an event to the check.
    pub(super) fn append(&mut self, event: Event) {
        self.last_seq += 1;
        let at_micros = u64::try_from(self.now.as_micros()).unwrap_or(u64::MAX);
        self.check.observe(&Numbered { seq: self.last_seq, at_micros, event });
    }

    /// Begins an operation. Its number is that of its event.
    pub(super) fn invoke(&mut self, call: Call) -> OpId {
        let op = OpId(self.last_seq + 1);
        self.append(Event::Invoked { op, client: CLIENT, member: NO_MEMBER, call });
        op
    }

    /// Returns the result of the check if it is *invalid*.
    pub(super) fn violation(&self) -> Option<CheckResult> {
        let result = self.check.verdict();
        let because = without_member(&result.because);
        (result.judgement == Judgement::Invalid).then_some(CheckResult { because, ..result })
    }
}

/// Removes [`NO_MEMBER`] from the text of a check.
pub(super) fn without_member(text: &str) -> String {
    text.replace(&format!(" through {NO_MEMBER}"), "")
}
