//! The journal: every event of a run with its number and time, and the state that results from
//! them.
//!
//! ```text
//!  lab loop ─ append ─► [ ring of the newest events | LabState ] ◄─ cursor ─ follower, follower, …
//! ```
//!
//! There is one [`JournalWriter`], held by the lab's loop. Readers hold a [`Journal`] and follow it
//! with a cursor; nothing is queued per reader. The ring is bounded by bytes: a follower whose next
//! event was overwritten gets [`FollowError::Overtaken`] and starts again from the state.
//!
//! Invariants: sequence numbers have no gaps; times never decrease; `state()` is the result of all
//! events up to the one with the number `seq`.

use std::collections::VecDeque;
use std::sync::Arc;

use lab_protocol::state::{Applied, LabState};
use lab_protocol::{Delivery, Event, Numbered};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::clock::RunClock;

/// Size of the ring in bytes: enough for some minutes with two thousand small events per second.
pub const RING_BYTES: usize = 64 * 1024 * 1024;

/// Memory that an event needs besides its encoding, in bytes: the event, its reference count and
/// its entry in the ring.
const EVENT_BYTES: usize = size_of::<Numbered>() + 32;

/// The reading end of the journal. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Journal {
    shared: Arc<Shared>,
}

/// The writing end of the journal. Dropping it ends the journal.
#[derive(Debug)]
pub struct JournalWriter {
    shared: Arc<Shared>,
    /// Newest published sequence number; followers wait for its changes.
    newest: watch::Sender<u64>,
}

/// The part of the journal that its writer and all readers share.
#[derive(Debug)]
struct Shared {
    clock: RunClock,
    /// Maximum size of the events in the ring, in bytes.
    ring_bytes: usize,
    contents: Mutex<Contents>,
    newest: watch::Receiver<u64>,
}

/// The state, and the newest events.
#[derive(Debug, Default)]
struct Contents {
    state: LabState,
    /// The newest events, ascending and without gaps, each with its size in bytes.
    ring: VecDeque<(Arc<Numbered>, usize)>,
    /// Size of all events in the ring, in bytes.
    bytes: usize,
}

/// A cursor in the journal.
#[derive(Debug)]
pub struct Follower {
    shared: Arc<Shared>,
    newest: watch::Receiver<u64>,
    /// Sequence number of the last event that was read.
    cursor: u64,
}

/// Why a follower cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FollowError {
    /// The events after the cursor are no longer kept; begin again from the state.
    #[error("events after {after} are no longer kept, the oldest is {oldest}")]
    Overtaken {
        /// Last event that was read.
        after: u64,
        /// Oldest event that is still there.
        oldest: u64,
    },
    /// The run has ended and everything was read.
    #[error("the journal has ended")]
    Ended,
}

/// Makes a journal; returns both ends.
pub fn open(clock: RunClock, ring_bytes: usize) -> (JournalWriter, Journal) {
    let (sender, newest) = watch::channel(0);
    let shared =
        Arc::new(Shared { clock, ring_bytes, contents: Mutex::new(Contents::default()), newest });
    (JournalWriter { shared: shared.clone(), newest: sender }, Journal { shared })
}

impl JournalWriter {
    /// Appends an event with its number and time, and updates the state; returns the number.
    ///
    /// Followers are woken by the next [`publish`](Self::publish).
    pub fn append(&mut self, mut event: Event) -> u64 {
        let now = self.shared.clock.now_micros();
        let mut contents = self.shared.contents.lock();
        let at_micros = now.max(contents.state.at_micros);
        if let Event::Message(message) = &mut event
            && let Delivery::Lands { at_micros: lands } = &mut message.fate
        {
            // A message without delay lands at the time of its event.
            *lands = (*lands).max(at_micros);
        }
        let seq = contents.state.seq + 1;
        contents.add(Numbered { seq, at_micros, event }, self.shared.ring_bytes);
        seq
    }

    /// Appends an event of a recording unchanged; returns false if it is not the next one.
    pub fn replay(&mut self, numbered: Numbered) -> bool {
        self.shared.contents.lock().add(numbered, self.shared.ring_bytes)
    }

    /// Wakes the followers if events were appended since the last call.
    pub fn publish(&mut self) {
        let seq = self.shared.contents.lock().state.seq;
        self.newest.send_if_modified(|newest| std::mem::replace(newest, seq) != seq);
    }

    /// Reads the state without a copy.
    pub fn with_state<T>(&self, read: impl FnOnce(&LabState) -> T) -> T {
        read(&self.shared.contents.lock().state)
    }
}

impl Drop for JournalWriter {
    fn drop(&mut self) {
        self.publish();
    }
}

impl Journal {
    /// Returns a copy of the state.
    pub fn state(&self) -> LabState {
        self.shared.contents.lock().state.clone()
    }

    /// Reads the state without a copy. The journal is locked meanwhile, so `read` must be fast.
    pub fn with_state<T>(&self, read: impl FnOnce(&LabState) -> T) -> T {
        read(&self.shared.contents.lock().state)
    }

    /// The run's clock.
    pub fn clock(&self) -> RunClock {
        self.shared.clock
    }

    /// Returns a follower of the events after number `after`; 0 follows from the beginning.
    pub fn follow(&self, after: u64) -> Follower {
        Follower { shared: self.shared.clone(), newest: self.shared.newest.clone(), cursor: after }
    }

    /// Returns the state and a follower of all later events.
    pub fn state_and_follow(&self) -> (LabState, Follower) {
        let state = self.state();
        let follower = self.follow(state.seq);
        (state, follower)
    }

    /// Returns all events that are still kept.
    pub fn kept_events(&self) -> Vec<Arc<Numbered>> {
        self.shared.contents.lock().ring.iter().map(|(event, _)| event.clone()).collect()
    }

    /// Returns up to `limit` events after number `after`.
    ///
    /// Errors: [`FollowError::Overtaken`] when they are no longer kept.
    pub fn events_after(
        &self,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Numbered>>, FollowError> {
        self.shared.contents.lock().events_after(after, limit)
    }
}

impl Contents {
    /// Adds an event to the state and the ring; returns false if it is not the next one.
    fn add(&mut self, numbered: Numbered, ring_bytes: usize) -> bool {
        if self.state.apply(&numbered, true) != Applied::Yes {
            return false;
        }
        let cost = EVENT_BYTES
            + postcard::serialized_size(&numbered).expect("every event has an encoding");
        self.bytes += cost;
        self.ring.push_back((Arc::new(numbered), cost));
        while self.bytes > ring_bytes && self.ring.len() > 1 {
            let (_, freed) = self.ring.pop_front().expect("the ring has more than one event");
            self.bytes -= freed;
        }
        true
    }

    fn events_after(&self, after: u64, limit: usize) -> Result<Vec<Arc<Numbered>>, FollowError> {
        let Some((oldest, _)) = self.ring.front() else { return Ok(Vec::new()) };
        if after + 1 < oldest.seq {
            return Err(FollowError::Overtaken { after, oldest: oldest.seq });
        }
        let skip = usize::try_from(after + 1 - oldest.seq).unwrap_or(usize::MAX);
        Ok(self.ring.iter().skip(skip).take(limit).map(|(event, _)| event.clone()).collect())
    }
}

impl Follower {
    /// Sequence number of the last event that was read.
    pub fn cursor(&self) -> u64 {
        self.cursor
    }

    /// Number of published events after the cursor.
    pub fn unread(&self) -> u64 {
        self.newest.borrow().saturating_sub(self.cursor)
    }

    /// Returns up to `limit` events without waiting; the list may be empty.
    ///
    /// Errors: [`FollowError::Overtaken`].
    pub fn take(&mut self, limit: usize) -> Result<Vec<Arc<Numbered>>, FollowError> {
        let events = self.shared.contents.lock().events_after(self.cursor, limit)?;
        if let Some(last) = events.last() {
            self.cursor = last.seq;
        }
        Ok(events)
    }

    /// Waits until there are events after the cursor. Cancel safe.
    ///
    /// Errors: [`FollowError::Ended`] when the journal has ended.
    pub async fn ready(&mut self) -> Result<(), FollowError> {
        let cursor = self.cursor;
        match self.newest.wait_for(|newest| *newest > cursor).await {
            Ok(_) => Ok(()),
            Err(_) => Err(FollowError::Ended),
        }
    }

    /// Waits for events and returns up to `limit` of them, at least one. Cancel safe.
    pub async fn next(&mut self, limit: usize) -> Result<Vec<Arc<Numbered>>, FollowError> {
        loop {
            self.ready().await?;
            let events = self.take(limit)?;
            if !events.is_empty() {
                return Ok(events);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(text: &str) -> Event {
        Event::Note { text: text.into() }
    }

    #[test]
    fn events_are_numbered_without_gaps_and_times_never_decrease() {
        let (mut writer, journal) = open(RunClock::start(), RING_BYTES);
        for n in 1..=100 {
            assert_eq!(writer.append(note("x")), n);
        }
        let events = journal.events_after(0, 1000).expect("kept");
        assert_eq!(events.len(), 100);
        assert!(events.windows(2).all(|two| two[0].seq + 1 == two[1].seq));
        assert!(events.windows(2).all(|two| two[0].at_micros <= two[1].at_micros));
        assert_eq!(journal.state().seq, 100);
    }

    #[test]
    fn the_ring_is_bounded_and_a_late_reader_gets_an_error() {
        let (mut writer, journal) = open(RunClock::start(), 40 * EVENT_BYTES);
        for _ in 0..500 {
            writer.append(note("a note of some length"));
        }
        writer.publish();
        let mut follower = journal.follow(3);
        let Err(FollowError::Overtaken { after: 3, oldest }) = follower.take(10) else {
            panic!("a reader far behind gets an error");
        };
        assert!((462..=480).contains(&oldest), "{oldest}");
        let (state, mut follower) = journal.state_and_follow();
        assert_eq!((state.seq, follower.take(10)), (500, Ok(vec![])));
    }

    #[tokio::test]
    async fn a_follower_reads_everything_and_then_the_end() {
        let (mut writer, journal) = open(RunClock::start(), RING_BYTES);
        let mut follower = journal.follow(0);
        writer.append(note("one"));
        writer.append(note("two"));
        writer.publish();
        assert_eq!(follower.next(1).await.expect("one")[0].seq, 1);
        writer.append(note("three"));
        drop(writer);
        let rest = follower.next(10).await.expect("the rest");
        assert_eq!(rest.iter().map(|event| event.seq).collect::<Vec<_>>(), [2, 3]);
        assert_eq!(follower.next(10).await, Err(FollowError::Ended));
    }

    #[test]
    fn a_state_with_all_later_events_is_the_newest_state() {
        let (mut writer, journal) = open(RunClock::start(), RING_BYTES);
        writer.append(Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: "0".into(),
            engine: "e".into(),
            token: "t".into(),
            wall_millis: 0,
            members: vec![],
        });
        let mut early = journal.state();
        for n in 0..10 {
            writer.append(note(&n.to_string()));
        }
        for event in journal.events_after(early.seq, 100).expect("kept") {
            assert_eq!(early.apply(&event, true), Applied::Yes);
        }
        assert_eq!(early, journal.state());
    }
}
