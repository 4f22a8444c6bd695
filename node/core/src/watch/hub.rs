//! The watch hub: finds the watches that a revision affects.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use node_protocol::Revision;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::kv::{KeyRange, RevisionEvents};

/// A watch is slow if it has an unread event that is more than this number of revisions old. The
/// apply thread publishes up to 256 revisions at once, so a smaller distance is normal.
const SLOW_REVISIONS: i64 = 256;

/// Id of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct StreamId(u64);

/// Id of a watch: its stream, and its id within the stream.
type WatchKey = (StreamId, i64);

/// Watches of a stream that have new events to read.
pub(super) struct MarkedWatches {
    /// Affected watches, each with the first revision that affects it.
    pub(super) watches: BTreeMap<i64, i64>,
    /// Newest published revision. These marks and earlier ones include all revisions up to it.
    pub(super) published: i64,
}

#[derive(Debug)]
struct Stream {
    wake: Arc<Notify>,
    /// Watch id → first revision that affects the watch and that the stream has not read.
    marked: BTreeMap<i64, i64>,
    /// Watches whose last read has ended before the current revision.
    behind: BTreeSet<i64>,
}

/// Keeps all watches and marks those that a revision affects. Shared by the apply thread, which
/// publishes revisions, and the streams.
#[derive(Debug)]
pub struct WatchHub {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Newest published revision.
    published: i64,
    /// Revisions that wait for [`WatchHub::publish_held_back`]; always `None` in `raft-node`.
    held_back: Option<Vec<RevisionEvents>>,
    next_stream: u64,
    streams: HashMap<StreamId, Stream>,
    /// Streams that the next revision wakes, whichever keys it changes.
    waiting: BTreeSet<StreamId>,
    /// Watches of a single key.
    keys: HashMap<Bytes, BTreeSet<WatchKey>>,
    /// Watches of a prefix, by its length. So an event needs one lookup for each length.
    prefixes: BTreeMap<usize, HashMap<Bytes, BTreeSet<WatchKey>>>,
    /// Watches of other ranges, by first key. An event checks all ranges that start at or before
    /// its key.
    ranges: BTreeMap<Bytes, BTreeMap<KeyRange, BTreeSet<WatchKey>>>,
}

impl WatchHub {
    /// Creates a hub for a store at `revision`.
    pub fn new(revision: Revision) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                published: revision.0,
                held_back: None,
                next_stream: 0,
                streams: HashMap::new(),
                waiting: BTreeSet::new(),
                keys: HashMap::new(),
                prefixes: BTreeMap::new(),
                ranges: BTreeMap::new(),
            }),
        })
    }

    /// Marks the watches that a revision affects and wakes their streams. Must be called for each
    /// revision, in order, after the revision can be read from the store.
    pub fn publish(&self, revision_events: &RevisionEvents) {
        let mut state = self.state.lock();
        match &mut state.held_back {
            None => state.publish(revision_events),
            Some(held_back) => held_back.push(revision_events.clone()),
        }
    }

    /// Delays all further revisions until [`publish_held_back`](Self::publish_held_back).
    ///
    /// In `raft-node` a stream can run after the apply thread has unlocked the store and before it
    /// has published. A simulation has one thread, and makes this gap with these two calls.
    pub fn hold_back(&self) {
        self.state.lock().held_back.get_or_insert_default();
    }

    /// Publishes the revisions that were held back, and holds no more back.
    pub fn publish_held_back(&self) {
        let mut state = self.state.lock();
        for revision_events in state.held_back.take().unwrap_or_default() {
            state.publish(&revision_events);
        }
    }

    /// Must be called when a snapshot at `revision` has replaced the store. Marks every watch,
    /// because each could have missed events.
    pub fn store_replaced(&self, revision: Revision) {
        self.publish_held_back();
        let mut state = self.state.lock();
        let first = state.published + 1;
        state.published = revision.0;
        let all: Vec<WatchKey> = state.all_watches().flatten().copied().collect();
        for (stream, watch) in all {
            if let Some(stream) = state.streams.get_mut(&stream) {
                stream.marked.entry(watch).or_insert(first);
            }
        }
        state.streams.values().for_each(|stream| stream.wake.notify_one());
    }

    /// Wakes all streams, so that they check the rights of their watches again.
    pub fn users_changed(&self) {
        self.state.lock().streams.values().for_each(|stream| stream.wake.notify_one());
    }

    /// Number of streams and of watches.
    pub fn counts(&self) -> (usize, usize) {
        let state = self.state.lock();
        (state.streams.len(), state.all_watches().map(BTreeSet::len).sum())
    }

    /// Number of watches that read old revisions, or whose client does not keep up.
    pub fn slow_watches(&self) -> usize {
        let state = self.state.lock();
        let slow_in = |stream: &Stream| {
            let late = stream.marked.iter().filter(|(watch, first)| {
                state.published - **first > SLOW_REVISIONS && !stream.behind.contains(watch)
            });
            stream.behind.len() + late.count()
        };
        state.streams.values().map(slow_in).sum()
    }

    /// Records whether the last read of a watch has ended before the current revision.
    pub(super) fn set_behind(&self, stream: StreamId, watch: i64, behind: bool) {
        let mut state = self.state.lock();
        let Some(stream) = state.streams.get_mut(&stream) else { return };
        if behind {
            stream.behind.insert(watch);
        } else {
            stream.behind.remove(&watch);
        }
    }

    /// Adds a stream. `wake` is notified when one of its watches has new events.
    pub(super) fn add_stream(&self, wake: Arc<Notify>) -> StreamId {
        let mut state = self.state.lock();
        let id = StreamId(state.next_stream);
        state.next_stream += 1;
        state.streams.insert(id, Stream { wake, marked: BTreeMap::new(), behind: BTreeSet::new() });
        id
    }

    pub(super) fn remove_stream(&self, id: StreamId) {
        let mut state = self.state.lock();
        state.streams.remove(&id);
        state.waiting.remove(&id);
    }

    /// Wakes a stream once, as soon as a revision above `revision` is published.
    pub(super) fn wake_after(&self, id: StreamId, revision: i64) {
        let mut state = self.state.lock();
        if state.published > revision {
            state.wake(id);
        } else {
            state.waiting.insert(id);
        }
    }

    pub(super) fn add_watch(&self, stream: StreamId, watch: i64, range: &KeyRange) {
        self.state.lock().watches_of(range).insert((stream, watch));
    }

    pub(super) fn remove_watch(&self, stream: StreamId, watch: i64, range: &KeyRange) {
        let mut state = self.state.lock();
        let set = state.watches_of(range);
        set.remove(&(stream, watch));
        if set.is_empty() {
            state.remove_range(range);
        }
        if let Some(stream) = state.streams.get_mut(&stream) {
            stream.marked.remove(&watch);
            stream.behind.remove(&watch);
        }
    }

    /// Returns the marks of a stream and clears them.
    pub(super) fn take_marks(&self, stream: StreamId) -> MarkedWatches {
        let mut state = self.state.lock();
        let published = state.published;
        let watches = state
            .streams
            .get_mut(&stream)
            .map(|stream| std::mem::take(&mut stream.marked))
            .unwrap_or_default();
        MarkedWatches { watches, published }
    }
}

impl State {
    fn wake(&self, id: StreamId) {
        if let Some(stream) = self.streams.get(&id) {
            stream.wake.notify_one();
        }
    }

    fn publish(&mut self, revision_events: &RevisionEvents) {
        self.published = revision_events.revision.0;
        if self.streams.is_empty() {
            return;
        }
        while let Some(id) = self.waiting.pop_first() {
            self.wake(id);
        }
        // Several keys of a revision can be in one range. A watch is in only one set.
        let mut sets = BTreeMap::new();
        for kv in revision_events.events.iter().filter_map(|event| event.kv.as_ref()) {
            sets.extend(self.affected_by(&kv.key).map(|set| (set.first(), set)));
        }
        let affected = Vec::from_iter(sets.into_values().flatten().copied());
        for watches in affected.chunk_by(|one, next| one.0 == next.0) {
            let Some(stream) = self.streams.get_mut(&watches[0].0) else { continue };
            for (_, watch) in watches {
                stream.marked.entry(*watch).or_insert(revision_events.revision.0);
            }
            stream.wake.notify_one();
        }
    }

    /// Returns the watches with this range. The set is created if it is missing.
    fn watches_of(&mut self, range: &KeyRange) -> &mut BTreeSet<WatchKey> {
        if let KeyRange::Key(key) = range {
            return self.keys.entry(key.clone()).or_default();
        }
        if let Some(prefix) = range.as_prefix() {
            let prefixes = self.prefixes.entry(prefix.len()).or_default();
            return prefixes.entry(prefix.clone()).or_default();
        }
        let ranges = self.ranges.entry(range.first().clone()).or_default();
        ranges.entry(range.clone()).or_default()
    }

    fn all_watches(&self) -> impl Iterator<Item = &BTreeSet<WatchKey>> {
        let prefixes = self.prefixes.values().flat_map(HashMap::values);
        let ranges = self.ranges.values().flat_map(BTreeMap::values);
        self.keys.values().chain(prefixes).chain(ranges)
    }

    fn remove_range(&mut self, range: &KeyRange) {
        if let KeyRange::Key(key) = range {
            self.keys.remove(key);
        } else if let Some(prefix) = range.as_prefix() {
            if let Some(prefixes) = self.prefixes.get_mut(&prefix.len()) {
                prefixes.remove(prefix);
                if prefixes.is_empty() {
                    self.prefixes.remove(&prefix.len());
                }
            }
        } else if let Some(ranges) = self.ranges.get_mut(range.first()) {
            ranges.remove(range);
            if ranges.is_empty() {
                self.ranges.remove(range.first());
            }
        }
    }

    /// Returns the sets of the watches whose range contains `key`.
    fn affected_by<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a BTreeSet<WatchKey>> {
        let exact = self.keys.get(key);
        let prefixes = self
            .prefixes
            .range(..=key.len())
            .filter_map(|(length, prefixes)| prefixes.get(&key[..*length]));
        let ranges = self
            .ranges
            .range::<[u8], _>((Bound::Unbounded, Bound::Included(key)))
            .flat_map(|(_, ranges)| ranges)
            .filter(|(range, _)| range.contains(key))
            .map(|(_, set)| set);
        exact.into_iter().chain(prefixes).chain(ranges)
    }
}
