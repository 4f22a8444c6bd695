//! Generates watches that fulfil etcd's guarantees: members that lag behind, responses of any
//! length, streams that break and resume, and compacted start revisions.

use std::collections::BTreeMap;

use lab_protocol::{
    ClientNo, Event, KeyRange, MemberNo, Row, WatchContent, WatchEvent, WatchEventKind,
    WatchFilter, WatchId, WatchRequest, WatchResponse,
};

use super::Random;
use super::store::Store;

/// The changes of each revision, with the previous rows.
pub(crate) type Changes = BTreeMap<i64, Vec<WatchEvent>>;

/// All watches, and the changes for them.
pub(crate) struct Watching {
    pub(crate) changes: Changes,
    watches: Vec<Watch>,
}

struct Watch {
    request: WatchRequest,
    /// The first revision that was not yet sent.
    next: i64,
    state: WatchState,
}

/// The state of a watch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WatchState {
    Requested,
    Open,
    Closed,
    Ended,
}

impl Watching {
    pub(crate) fn new() -> Self {
        Self { changes: BTreeMap::new(), watches: Vec::new() }
    }

    /// Records the changes between two revisions.
    pub(crate) fn changed(&mut self, before: &Store, after: &Store) {
        if before.revision == after.revision {
            return;
        }
        let mut changes = Vec::new();
        for (key, row) in &after.rows {
            let prev = before.rows.get(key);
            if row.mod_revision == after.revision {
                let (row, prev) = (row.clone(), prev.cloned());
                changes.push(WatchEvent { kind: WatchEventKind::Put, row, prev });
            }
        }
        for (key, prev) in &before.rows {
            if !after.rows.contains_key(key) {
                let (key, prev) = (key.clone(), Some(prev.clone()));
                let row = Row { key, mod_revision: after.revision, ..Row::default() };
                changes.push(WatchEvent { kind: WatchEventKind::Delete, row, prev });
            }
        }
        self.changes.insert(after.revision, changes);
    }

    /// Lets a random watch do its next step: it is opened, receives a response, breaks or resumes.
    /// At most `max_watches` watches are opened.
    pub(crate) fn step(
        &mut self,
        store: &Store,
        max_watches: usize,
        keys: KeyRange,
        random: &mut Random,
    ) -> Option<Event> {
        let number = random.below(max_watches);
        let watch = WatchId(number as u64 + 1);
        let member = MemberNo(u8::try_from(1 + random.below(3)).expect("below four"));
        let Some(current) = self.watches.get_mut(number) else {
            let watch = WatchId(self.watches.len() as u64 + 1);
            let request = request(store, keys, random);
            let (next, state) = (request.start_revision, WatchState::Requested);
            self.watches.push(Watch { request: request.clone(), next, state });
            let client = ClientNo(u32::try_from(100 + self.watches.len()).expect("few"));
            return Some(Event::WatchOpened { watch, client, member, request });
        };
        match (current.state, random.below(10)) {
            (WatchState::Ended, _) => None,
            (WatchState::Requested, _) => {
                current.state = WatchState::Open;
                if current.next == 0 {
                    current.next = store.revision + 1;
                }
                Some(response_event(watch, store.revision, WatchContent::Created))
            }
            (WatchState::Closed, _) => {
                let again = i64::try_from(random.below(2)).expect("small");
                let start_revision = (current.next - again).max(1);
                (current.next, current.state) = (start_revision, WatchState::Requested);
                Some(Event::WatchResumed { watch, member, start_revision })
            }
            (WatchState::Open, 0) => {
                current.state = WatchState::Closed;
                Some(Event::WatchClosed { watch, why: "the stream broke".into() })
            }
            (WatchState::Open, 1..3) if current.next == store.revision + 1 => {
                Some(response_event(watch, store.revision, WatchContent::Progress))
            }
            (WatchState::Open, _) if current.next < store.compacted => {
                current.state = WatchState::Ended;
                let compact_revision = store.compacted;
                Some(response_event(
                    watch,
                    store.revision,
                    WatchContent::Compacted { compact_revision },
                ))
            }
            (WatchState::Open, _) if current.next <= store.revision => {
                let ahead = usize::try_from(store.revision - current.next).expect("small");
                let upto = current.next + i64::try_from(random.below(ahead + 1)).expect("small");
                let events =
                    self.changes.range(current.next..=upto).flat_map(|(_, changes)| changes);
                let events: Vec<_> = events
                    .filter(|event| current.matches(event))
                    .map(|event| current.as_received(event, store))
                    .collect();
                current.next = upto + 1;
                let has_events = !events.is_empty();
                let content = WatchContent::Events(events);
                has_events.then(|| response_event(watch, store.revision, content))
            }
            (WatchState::Open, _) => None,
        }
    }
}

impl Watch {
    fn matches(&self, event: &WatchEvent) -> bool {
        let filter = match event.kind {
            WatchEventKind::Put => WatchFilter::NoPut,
            WatchEventKind::Delete => WatchFilter::NoDelete,
        };
        self.request.keys.contains(&event.row.key) && !self.request.filters.contains(&filter)
    }

    /// The event as the watch receives it: with the previous row if requested and not compacted.
    fn as_received(&self, event: &WatchEvent, store: &Store) -> WatchEvent {
        let is_kept = self.request.prev_kv && event.row.mod_revision > store.compacted;
        let prev = event.prev.clone().filter(|_| is_kept);
        WatchEvent { kind: event.kind, row: event.row.clone(), prev }
    }
}

/// Creates a watch that starts in the past, now, or at a future revision.
fn request(store: &Store, keys: KeyRange, random: &mut Random) -> WatchRequest {
    let past = usize::try_from(store.revision).expect("small");
    let start = match random.below(4) {
        0 => 0,
        1 => past + 1 + random.below(2),
        _ => 1 + random.below(past),
    };
    let filters = match random.below(6) {
        0 => vec![WatchFilter::NoPut],
        1 => vec![WatchFilter::NoDelete],
        _ => vec![],
    };
    let start_revision = i64::try_from(start).expect("small");
    let (prev_kv, progress_notify) = (random.below(2) == 0, random.below(2) == 0);
    WatchRequest { keys, start_revision, filters, prev_kv, progress_notify }
}

fn response_event(watch: WatchId, revision: i64, content: WatchContent) -> Event {
    Event::WatchHeard { watch, response: Box::new(WatchResponse { revision, content }) }
}
