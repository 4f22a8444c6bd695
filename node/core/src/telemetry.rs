//! Telemetry: the latest status of a member, and a bounded stream of its trace events.
//!
//! ```text
//!  replica, apply ──► publish(status) ──► watch (only the latest is kept)
//!                 └─► trace(event) ─────► ring (oldest dropped, counted) ──► Subscription::next
//! ```
//!
//! Publishing never blocks and never fails. While there is no subscription, the newest events are
//! kept for the next subscription. So an observer that connects shortly after the start also gets
//! the first events. An observer that is too slow learns how many events it missed.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use node_protocol::{
    ClusterId, MemberId, Status, TraceEvent,
    telemetry::{Restored, Traced},
};
use parking_lot::Mutex;
use tokio::sync::{Notify, futures::OwnedNotified, watch};

/// Maximum number of events kept while there are readers. When it is reached, the oldest event is
/// dropped, and each reader counts the events it missed. With a thousand events per second this
/// covers a pause of four seconds.
pub const RING_EVENTS: usize = 4096;

/// Maximum number of events that are kept while there is no reader. The next reader receives them.
const BACKLOG_EVENTS: usize = 256;

/// Identity of a member. A reader receives it before all events.
#[derive(Clone, Debug)]
pub struct MemberIdentity {
    /// Member id.
    pub member: MemberId,
    /// Member name.
    pub name: String,
    /// Cluster id.
    pub cluster: ClusterId,
    /// Version of etcd reported to clients.
    pub etcd_version: String,
    /// Snapshot that the cluster was restored from, if any.
    pub restored: Option<Restored>,
}

/// Telemetry of a member. Cheap to clone.
#[derive(Clone)]
pub struct Telemetry {
    shared: Arc<Shared>,
}

struct Shared {
    identity: MemberIdentity,
    status: watch::Sender<Arc<Status>>,
    ring: Mutex<Ring>,
    /// Wakes waiting subscriptions after an event.
    traced: Arc<Notify>,
    subscriptions: AtomicUsize,
}

/// The newest events.
struct Ring {
    events: VecDeque<Traced>,
    /// Number of the next event; the first is 1.
    next_seq: u64,
    /// Read position (an event number), saved when the only remaining subscription closes. The next
    /// subscription starts here.
    first_unread: u64,
}

impl Ring {
    /// Number of the oldest event kept, or of the next event if there is none.
    fn oldest(&self) -> u64 {
        self.events.front().map_or(self.next_seq, |event| event.seq)
    }
}

impl Telemetry {
    /// Creates the telemetry of a member with its first status.
    pub fn new(identity: MemberIdentity, first: Status) -> Self {
        let ring = Ring { events: VecDeque::new(), next_seq: 1, first_unread: 1 };
        Self {
            shared: Arc::new(Shared {
                identity,
                status: watch::Sender::new(Arc::new(first)),
                ring: Mutex::new(ring),
                traced: Arc::new(Notify::new()),
                subscriptions: AtomicUsize::new(0),
            }),
        }
    }

    /// Replaces the status and wakes waiting readers.
    pub fn publish(&self, status: Arc<Status>) {
        self.shared.status.send_replace(status);
    }

    /// Subscribes to the latest status.
    pub fn status(&self) -> watch::Receiver<Arc<Status>> {
        self.shared.status.subscribe()
    }

    /// The latest status.
    pub fn latest(&self) -> Arc<Status> {
        self.shared.status.borrow().clone()
    }

    /// Whether there is a subscription. If there is none, the caller can skip expensive events,
    /// such as those with the text of entries. Do not skip events that a later subscription needs.
    pub fn has_subscription(&self) -> bool {
        self.shared.subscriptions.load(Ordering::Relaxed) > 0
    }

    /// Adds an event that happened at `now_micros` of the machine's monotonic clock.
    pub fn trace(&self, event: TraceEvent, now_micros: u64) {
        let has_subscription = self.has_subscription();
        {
            let mut ring = self.shared.ring.lock();
            let seq = ring.next_seq;
            ring.next_seq += 1;
            ring.events.push_back(Traced { seq, at_micros: now_micros, event });
            let keep = if has_subscription { RING_EVENTS } else { BACKLOG_EVENTS };
            while ring.events.len() > keep {
                ring.events.pop_front();
            }
        }
        if has_subscription {
            self.shared.traced.notify_waiters();
        }
    }

    /// Returns the events after number `seq` that are still kept, oldest first. For callers that do
    /// not wait, such as a simulation.
    pub fn events_after(&self, seq: u64) -> Vec<Traced> {
        let ring = self.shared.ring.lock();
        let from = ring.events.partition_point(|event| event.seq <= seq);
        ring.events.range(from..).cloned().collect()
    }

    /// Creates a subscription. If there is no other subscription, the new one first gets the stored
    /// events that the last closed subscription did not read.
    pub fn subscribe(&self) -> Subscription {
        let ring = self.shared.ring.lock();
        let others = self.shared.subscriptions.fetch_add(1, Ordering::Relaxed);
        let next_seq = if others == 0 { ring.first_unread } else { ring.next_seq };
        drop(ring);
        Subscription { shared: self.shared.clone(), next_seq }
    }
}

/// A reader of the stream of events.
pub struct Subscription {
    shared: Arc<Shared>,
    /// Number of the next event to return.
    next_seq: u64,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut ring = self.shared.ring.lock();
        if self.shared.subscriptions.fetch_sub(1, Ordering::Relaxed) == 1 {
            ring.first_unread = self.next_seq;
        }
    }
}

/// The next part of the stream of events.
#[derive(Clone, Debug, PartialEq)]
pub enum Events {
    /// Number of events that were dropped before this subscription read them.
    Missed(u64),
    /// The next events.
    Some {
        /// Oldest first; at least one.
        events: Vec<Traced>,
        /// Whether more events can be read now.
        more: bool,
    },
    /// Nothing new.
    None,
}

impl Subscription {
    /// Identity of the member.
    pub fn identity(&self) -> &MemberIdentity {
        &self.shared.identity
    }

    /// The latest status, and a notification when it changes.
    pub fn status(&self) -> watch::Receiver<Arc<Status>> {
        self.shared.status.subscribe()
    }

    /// Returns a future that completes after the next event. Call [`OwnedNotified::enable`] on it
    /// before calling [`next`](Self::next), so that no event is missed.
    pub fn traced(&self) -> OwnedNotified {
        self.shared.traced.clone().notified_owned()
    }

    /// Returns the next events, at most `count`.
    pub fn next(&mut self, count: usize) -> Events {
        let ring = self.shared.ring.lock();
        let oldest = ring.oldest();
        if self.next_seq < oldest {
            let missed = oldest - self.next_seq;
            self.next_seq = oldest;
            return Events::Missed(missed);
        }
        let skip = usize::try_from(self.next_seq - oldest).unwrap_or(usize::MAX);
        let events: Vec<Traced> = ring.events.iter().skip(skip).take(count).cloned().collect();
        let more = ring.events.len() > skip + events.len();
        let Some(last) = events.last() else { return Events::None };
        self.next_seq = last.seq + 1;
        Events::Some { events, more }
    }
}
