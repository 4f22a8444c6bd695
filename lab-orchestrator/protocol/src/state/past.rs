//! The past of a lab: its state at any moment that is kept.
//!
//! ```text
//!  checkpoint, events … │ checkpoint, events … │ checkpoint, events …  ► now
//!  └─ oldest part: dropped first                └─ newest part
//! ```
//!
//! A part begins with a whole state, the checkpoint, and has the events after it. To show a moment,
//! the checkpoint before it is decoded, and the events up to the moment are applied. Both are kept
//! encoded, because they need about a tenth of the memory then.
//!
//! The past also has a list of [`Landmark`]s, so that a person can go from one to the next.

use std::collections::VecDeque;

use crate::{Event, MemberNo, Numbered, Outcome};
use node_protocol::{Role, Term};

use crate::state::{LabState, lab_state::tape::ONE_FAULT_MICROS};

/// Maximum size of the kept past. The oldest parts are dropped first.
pub const MAX_PAST_BYTES: usize = 64 * 1024 * 1024;

/// A part ends after this time. A shorter part is faster to search, but checkpoints need memory.
const PART_MICROS: u64 = 10_000_000;

/// A part also ends after this many events. Slow motion applies up to all of them before it begins.
const PART_EVENTS: usize = 5_000;

/// Lost writes within this time after the first one are one landmark.
const ONE_LOSS_MICROS: u64 = 2_000_000;

/// The past of a lab.
#[derive(Clone, Debug, Default)]
pub struct Past {
    parts: VecDeque<Part>,
    landmarks: VecDeque<Landmark>,
    /// Name of the run.
    run: String,
    /// A member that became the leader and has not reported it in a status. Its landmark comes with
    /// the status, because the page shows the new leader only then.
    elected: Option<(MemberNo, Term)>,
    /// Number of writes that have failed, or whose outcome is unknown, at the end of the past.
    lost_writes: u64,
    /// Size of all parts.
    bytes: usize,
    /// No part is dropped, because the past is that of a recording.
    keeps_all: bool,
}

/// A checkpoint and the events after it.
#[derive(Clone, Debug)]
struct Part {
    /// Time of the checkpoint.
    from_micros: u64,
    checkpoint: Vec<u8>,
    /// Encoded lists of events, one after the other.
    events: Vec<u8>,
    count: usize,
}

/// An event that a person looks for in the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Landmark {
    /// Its time, microseconds of the run.
    pub at_micros: u64,
    /// The kind of event.
    pub kind: LandmarkKind,
}

/// The kind of a landmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LandmarkKind {
    /// A member became the leader.
    Election,
    /// A fault began.
    Fault,
    /// A write failed, its outcome is unknown, or a restore has removed it.
    LostWrite,
}

impl Past {
    /// Continues with a whole state, such as the first one that a page receives.
    pub fn begin(&mut self, state: &LabState) {
        if self.run != state.run {
            *self = Self { run: state.run.clone(), keeps_all: self.keeps_all, ..Self::default() };
        }
        self.lost_writes = lost_writes(state);
        self.begin_part(state);
    }

    /// Continues with the state of an earlier moment. Everything after it is dropped.
    pub fn return_to(&mut self, state: &LabState) {
        self.drop_after(state.at_micros);
        self.run.clone_from(&state.run);
        self.begin(state);
    }

    /// Adds events, and the state after them.
    pub fn add(&mut self, events: &[Numbered], after: &LabState) {
        let Some(part) = self.parts.back_mut() else { return self.begin(after) };
        let encoded = postcard::to_vec(events).expect("every event has an encoding");
        self.bytes += encoded.len();
        part.events.extend(encoded);
        part.count += events.len();
        let is_full =
            part.count >= PART_EVENTS || after.at_micros >= part.from_micros + PART_MICROS;
        self.add_landmarks(events, after);
        self.move_to_last_link(events, after);
        // *Start over* begins another run.
        self.run.clone_from(&after.run);
        if is_full {
            self.begin_part(after);
        }
    }

    /// The oldest moment that is kept, microseconds of the run.
    pub fn oldest_micros(&self) -> Option<u64> {
        self.parts.front().map(|part| part.from_micros)
    }

    /// Size of the kept past in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the state at a moment and the time of this moment, or `None` if nothing is kept. A
    /// moment before the oldest one is replaced by the oldest one.
    ///
    /// `apply` adds an event to the state. It gets the events since the last checkpoint.
    pub fn state_at(
        &self,
        at_micros: u64,
        mut apply: impl FnMut(&mut LabState, &Numbered),
    ) -> Option<(u64, LabState)> {
        let at_micros = at_micros.max(self.oldest_micros()?);
        let index = self.parts.partition_point(|part| part.from_micros <= at_micros);
        let part = self.parts.get(index.checked_sub(1)?)?;
        let mut state = part.state()?;
        let mut rest = part.events.as_slice();
        while !rest.is_empty() {
            let (events, after) = take_events(rest)?;
            for event in &events {
                if event.at_micros > at_micros {
                    return Some((at_micros, state));
                }
                apply(&mut state, event);
            }
            rest = after;
        }
        Some((at_micros, state))
    }

    /// The next landmark after a moment.
    pub fn next_landmark(&self, at_micros: u64) -> Option<Landmark> {
        self.landmarks.iter().find(|landmark| landmark.at_micros > at_micros).copied()
    }

    /// The last landmark before a moment.
    pub fn previous_landmark(&self, at_micros: u64) -> Option<Landmark> {
        self.landmarks.iter().rev().find(|landmark| landmark.at_micros < at_micros).copied()
    }

    /// Returns the events between a moment and the next checkpoint, and the time of this checkpoint.
    pub fn events_after(&self, at_micros: u64) -> (Vec<Numbered>, Option<u64>) {
        let next = self.parts.partition_point(|part| part.from_micros <= at_micros);
        let mut events = next.checked_sub(1).map_or(Vec::new(), |index| self.parts[index].decode());
        events.drain(..events.iter().take_while(|event| event.at_micros <= at_micros).count());
        (events, self.parts.get(next).map(|part| part.from_micros))
    }

    /// Returns the events after one time, up to another.
    pub fn events_between(&self, from_micros: u64, until_micros: u64) -> Vec<Numbered> {
        let next = self.parts.partition_point(|part| part.from_micros <= from_micros);
        let events = self.parts.range(next.saturating_sub(1)..).flat_map(Part::events);
        let events = events.skip_while(|event| event.at_micros <= from_micros);
        events.take_while(|event| event.at_micros <= until_micros).collect()
    }

    /// Returns each checkpoint and the events after it, oldest first.
    pub fn parts(&self) -> impl Iterator<Item = (LabState, Vec<Numbered>)> {
        let parts = self.parts.iter();
        parts.filter_map(|part| Some((part.state()?, part.decode())))
    }

    /// Returns an empty past that never drops a moment. The caller limits its size.
    pub(crate) fn without_limit() -> Self {
        Self { keeps_all: true, ..Self::default() }
    }

    /// Drops all events after a moment.
    fn drop_after(&mut self, at_micros: u64) {
        while let Some(last) = self.parts.pop_back_if(|part| part.from_micros > at_micros) {
            self.bytes -= last.checkpoint.len() + last.events.len();
        }
        self.landmarks.retain(|landmark| landmark.at_micros <= at_micros);
        let Some(part) = self.parts.back_mut() else { return };
        let mut rest = part.events.as_slice();
        while let Some((mut events, after)) = take_events(rest) {
            if events.last().is_some_and(|last| last.at_micros > at_micros) {
                events.retain(|event| event.at_micros <= at_micros);
                let kept = part.events.len() - rest.len();
                self.bytes -= rest.len();
                part.events.truncate(kept);
                let encoded = postcard::to_vec(&events).expect("every event has an encoding");
                self.bytes += encoded.len();
                part.events.extend(encoded);
                return;
            }
            rest = after;
        }
    }

    fn begin_part(&mut self, state: &LabState) {
        // Otherwise each change between two branches would add a checkpoint, and drop old moments.
        let is_replaced = |last: &mut Part| last.count == 0 && last.from_micros == state.at_micros;
        if let Some(last) = self.parts.pop_back_if(is_replaced) {
            self.bytes -= last.checkpoint.len() + last.events.len();
        }
        if let Some(last) = self.parts.back_mut() {
            last.events.shrink_to_fit();
        }
        let checkpoint = postcard::to_vec(state).expect("every state has an encoding");
        self.bytes += checkpoint.len();
        let from_micros = state.at_micros;
        self.parts.push_back(Part { from_micros, checkpoint, events: Vec::new(), count: 0 });
        while self.bytes > MAX_PAST_BYTES && self.parts.len() > 1 && !self.keeps_all {
            if let Some(oldest) = self.parts.pop_front() {
                self.bytes -= oldest.checkpoint.len() + oldest.events.len();
            }
        }
        let oldest = self.oldest_micros().unwrap_or(0);
        self.landmarks.retain(|landmark| landmark.at_micros >= oldest);
    }

    /// Moves the landmark of the newest fault to the last link that it changes. A real lab cuts the
    /// links of a partition one by one.
    fn move_to_last_link(&mut self, events: &[Numbered], after: &LabState) {
        let (Some(span), Some(landmark)) = (after.tape.faults.back(), self.landmarks.back_mut())
        else {
            return;
        };
        let same_fault = span.from_micros..span.from_micros + ONE_FAULT_MICROS;
        for numbered in events.iter().filter(|it| same_fault.contains(&it.at_micros)) {
            if let Event::LinkChanged { condition, .. } = numbered.event
                && !after.is_link_usual(condition)
                && landmark.kind == LandmarkKind::Fault
            {
                landmark.at_micros = landmark.at_micros.max(numbered.at_micros);
            }
        }
    }

    /// Adds the landmarks among new events. The timeline already groups faults that belong
    /// together, such as the cut links of a partition, so its faults and leaders are used.
    fn add_landmarks(&mut self, events: &[Numbered], after: &LabState) {
        let Some(from_micros) = events.first().map(|event| event.at_micros) else { return };
        let faults = after.tape.faults.iter().rev().map(|span| span.from_micros);
        let is_new = |at_micros: &u64| *at_micros >= from_micros;
        if let Some(leader) = after.tape.leaders.back().filter(|span| is_new(&span.from_micros)) {
            self.elected = Some((leader.member, leader.term));
        }
        let election = events.iter().find(|numbered| match &numbered.event {
            Event::Status { member, status } => {
                status.role == Role::Leader && self.elected == Some((*member, status.term))
            }
            _ => false,
        });
        if election.is_some() {
            self.elected = None;
        }
        let election = election.map(|event| (event.at_micros, LandmarkKind::Election));
        let faults = faults.take_while(is_new).map(|at| (at, LandmarkKind::Fault));
        let lost_writes = lost_writes(after);
        let lost = events.iter().find(|numbered| match &numbered.event {
            Event::Returned { outcome: Outcome::Fail { .. } | Outcome::Info { .. }, .. } => {
                lost_writes > self.lost_writes
            }
            event => matches!(event, Event::Restored { .. }),
        });
        let lost = lost.map(|event| (event.at_micros, LandmarkKind::LostWrite));
        self.lost_writes = lost_writes;
        let mut new: Vec<_> = election.into_iter().chain(faults).chain(lost).collect();
        new.sort_unstable_by_key(|(at_micros, _)| *at_micros);
        for (at_micros, kind) in new {
            let same_kind = self.landmarks.iter().rev().find(|known| known.kind == kind);
            let is_known = same_kind.is_some_and(|known| match kind {
                LandmarkKind::LostWrite => at_micros < known.at_micros + ONE_LOSS_MICROS,
                LandmarkKind::Election | LandmarkKind::Fault => at_micros <= known.at_micros,
            });
            if !is_known {
                self.landmarks.push_back(Landmark { at_micros, kind });
            }
        }
    }
}

/// Returns the first batch of events in the bytes of a part, and the bytes after it.
///
/// Generic functions decode through this and [`Part::state`]. Otherwise each package that calls
/// them would compile the decoders of all events again.
fn take_events(bytes: &[u8]) -> Option<(Vec<Numbered>, &[u8])> {
    postcard::take_from_bytes(bytes).ok()
}

impl Part {
    fn state(&self) -> Option<LabState> {
        postcard::from_bytes(&self.checkpoint).ok()
    }

    /// Decodes a batch only when its first event is needed.
    fn events(&self) -> impl Iterator<Item = Numbered> {
        let mut rest = self.events.as_slice();
        let next_batch = move || {
            let (events, after) = take_events(rest)?;
            rest = after;
            Some(events)
        };
        std::iter::from_fn(next_batch).flatten()
    }

    fn decode(&self) -> Vec<Numbered> {
        self.events().collect()
    }
}

fn lost_writes(state: &LabState) -> u64 {
    state.tape.writes.fail + state.tape.writes.info
}
