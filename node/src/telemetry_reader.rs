//! Frames of a member's telemetry for one reader, at a bounded rate.
//!
//! The status is sent at once, then after each change, at most thirty times per second and at least
//! once per second. The progress of the election timer is not a change: readers can calculate it.
//! They are informed when the timer is reset.
//!
//! Except for the first status, the events that led to a status are sent before it. For example,
//! when a status shows a shorter log, the reader already has the event `Truncated`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use node_core::telemetry::{Events, MemberIdentity, Subscription};
use node_protocol::telemetry::TELEMETRY_VERSION;
use node_protocol::{Status, TelemetryFrame};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Maximum number of events per frame.
const BATCH_EVENTS: usize = 512;

/// Minimum interval between two status frames, and between two checks for a change.
const MIN_STATUS_INTERVAL: Duration = Duration::from_millis(33);

/// Minimum interval between two status frames if only the election timer was reset.
const RESET_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum interval between two status frames.
const MAX_STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum interval between two frames with events. The first event is sent at once, following ones
/// are collected.
const MIN_BATCH_INTERVAL: Duration = Duration::from_millis(8);

/// A reader of a member's telemetry.
pub struct Reader {
    events: Subscription,
    status: watch::Receiver<Arc<Status>>,
    /// Earliest time of the next frame with events.
    next_events_at: Instant,
    sent_hello: bool,
    /// Frames to return next: the events that led to a status, then the status.
    ready: VecDeque<TelemetryFrame>,
    /// Last status returned, with its time; `None` before the first.
    last_sent: Option<(Arc<Status>, Instant)>,
    /// Whether a status was published since the last check.
    changed: bool,
    /// Earliest time of the next check of the status.
    next_check_at: Instant,
    /// Time at which a status is sent even without a change.
    next_status_at: Instant,
}

impl Reader {
    /// Creates a reader for a subscription.
    pub fn new(events: Subscription) -> Self {
        let now = Instant::now();
        Self {
            status: events.status(),
            events,
            next_events_at: now,
            sent_hello: false,
            ready: VecDeque::new(),
            last_sent: None,
            changed: false,
            next_check_at: now,
            next_status_at: now,
        }
    }

    /// Returns the next frame: first a `Hello`, then a complete `Status`, then changes and events.
    ///
    /// Cancel safe: there is no await between taking a frame and returning it.
    pub async fn next(&mut self) -> TelemetryFrame {
        if !self.sent_hello {
            self.sent_hello = true;
            let MemberIdentity { member, name, cluster, etcd_version, restored } =
                self.events.identity().clone();
            let pid = std::process::id();
            let version = TELEMETRY_VERSION;
            return TelemetryFrame::Hello {
                version,
                member,
                name,
                cluster,
                etcd_version,
                pid,
                restored,
            };
        }
        loop {
            if let Some(frame) = self.ready.pop_front() {
                return frame;
            }
            // Register for new events before checking for existing ones, so that none is missed.
            let traced = self.events.traced();
            tokio::pin!(traced);
            traced.as_mut().enable();
            let now = Instant::now();
            let is_first = self.last_sent.is_none();
            if let Some(frame) = self.due_status(now) {
                // The events are read after the status, so they include all that led to it.
                while !is_first && let Some(events) = self.due_events(now) {
                    self.ready.push_back(events);
                }
                self.ready.push_back(frame);
                continue;
            }
            let collects_events = now < self.next_events_at;
            if !collects_events && let Some(frame) = self.due_events(now) {
                return frame;
            }
            let can_check = now >= self.next_check_at;
            let mut wake = self.next_status_at;
            if !can_check {
                wake = wake.min(self.next_check_at);
            }
            if collects_events {
                wake = wake.min(self.next_events_at);
            }
            tokio::select! {
                () = traced, if !collects_events => {}
                // This never fails, because the subscription keeps the sender alive.
                _ = self.status.changed(), if can_check && !self.changed => self.changed = true,
                () = sleep_until(wake) => {}
            }
        }
    }

    /// Returns all remaining events and the latest status, to be sent before the connection closes.
    pub fn remaining_frames(&mut self) -> Vec<TelemetryFrame> {
        let now = Instant::now();
        let latest = Status::clone(&self.status.borrow_and_update());
        let mut frames = Vec::from(std::mem::take(&mut self.ready));
        frames.extend(std::iter::from_fn(|| self.due_events(now)));
        frames.push(TelemetryFrame::Status(Box::new(latest)));
        frames
    }

    /// Returns waiting events, or the number of events missed.
    fn due_events(&mut self, now: Instant) -> Option<TelemetryFrame> {
        match self.events.next(BATCH_EVENTS) {
            Events::Missed(count) => Some(TelemetryFrame::Dropped { count }),
            Events::Some { events, more } => {
                // A reader that is behind gets the next frame without a delay.
                self.next_events_at = if more { now } else { now + MIN_BATCH_INTERVAL };
                Some(TelemetryFrame::Trace(events))
            }
            Events::None => None,
        }
    }

    /// Returns the status if it is due.
    fn due_status(&mut self, now: Instant) -> Option<TelemetryFrame> {
        let is_due = now >= self.next_status_at || (self.changed && now >= self.next_check_at);
        if !is_due {
            return None;
        }
        self.changed = false;
        self.next_check_at = now + MIN_STATUS_INTERVAL;
        let latest = self.status.borrow_and_update().clone();
        if let Some((sent, sent_at)) = &self.last_sent {
            self.next_status_at = *sent_at + difference(sent, &latest).min_interval();
            // A small difference is sent later.
            if now < self.next_status_at {
                return None;
            }
        }
        self.next_status_at = now + MAX_STATUS_INTERVAL;
        self.last_sent = Some((latest.clone(), now));
        Some(TelemetryFrame::Status(Box::new(Status::clone(&latest))))
    }
}

/// Difference between a status and the last one sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    /// Readers can calculate all differences themselves.
    Nothing,
    /// Only the election timer was reset.
    TimerReset,
    /// Anything else.
    Other,
}

impl Difference {
    /// Minimum interval before a status with this difference is sent.
    fn min_interval(self) -> Duration {
        match self {
            Self::Nothing => MAX_STATUS_INTERVAL,
            Self::TimerReset => RESET_INTERVAL,
            Self::Other => MIN_STATUS_INTERVAL,
        }
    }
}

/// Compares the latest status with the one that was sent last.
fn difference(sent: &Arc<Status>, latest: &Arc<Status>) -> Difference {
    if Arc::ptr_eq(sent, latest) {
        return Difference::Nothing;
    }
    let sent_at_latest_time = Status {
        at_micros: latest.at_micros,
        election_elapsed_ticks: latest.election_elapsed_ticks,
        ..Status::clone(sent)
    };
    let ticks_since =
        latest.at_micros.saturating_sub(sent.at_micros) / u64::from(latest.tick_micros.max(1));
    let extrapolated = u64::from(sent.election_elapsed_ticks) + ticks_since;
    // Rounding can make a difference of one tick. So the timer was reset only if more than one tick
    // is missing.
    if sent_at_latest_time != **latest {
        Difference::Other
    } else if u64::from(latest.election_elapsed_ticks) + 1 < extrapolated {
        Difference::TimerReset
    } else {
        Difference::Nothing
    }
}

#[cfg(test)]
mod tests {
    use node_core::telemetry::Telemetry;
    use node_protocol::{ClusterId, Index, MemberId, Revision, Role, Term, TraceEvent};
    use tokio::time::timeout;

    use super::*;

    fn status(at_micros: u64, elapsed: u32, commit: u64) -> Status {
        Status {
            at_micros,
            role: Role::Follower,
            term: Term(1),
            vote: None,
            leader: None,
            first: Index(1),
            last: Index(1),
            persisted: Index(1),
            commit: Index(commit),
            applied: Index(1),
            terms: Vec::new(),
            revision: Revision(1),
            tick_micros: 10_000,
            election_elapsed_ticks: elapsed,
            election_timeout_ticks: 150,
            promotable: true,
            voters: Vec::new(),
            learners: Vec::new(),
            progress: Vec::new(),
            waiting_proposals: 0,
            waiting_reads: 0,
            leases: 0,
            fsync_last_micros: 0,
            state_bytes: 0,
        }
    }

    fn telemetry() -> Telemetry {
        let identity = MemberIdentity {
            member: MemberId(1),
            name: "m1".into(),
            cluster: ClusterId(2),
            etcd_version: "3.5.0".into(),
            restored: None,
        };
        Telemetry::new(identity, status(0, 0, 1))
    }

    fn leader_seen(term: u64) -> TraceEvent {
        TraceEvent::LeaderSeen { term: Term(term), leader: None }
    }

    async fn next(reader: &mut Reader) -> TelemetryFrame {
        timeout(Duration::from_secs(5), reader.next()).await.expect("a frame comes within 5 s")
    }

    async fn next_trace(reader: &mut Reader) -> Vec<u64> {
        loop {
            if let TelemetryFrame::Trace(events) = next(reader).await {
                return events.iter().map(|event| event.seq).collect();
            }
        }
    }

    #[test]
    fn only_values_that_a_reader_cannot_compute_are_differences() {
        let sent = Arc::new(status(1_000_000, 5, 1));
        for (latest, expected) in [
            (status(1_000_000, 5, 1), Difference::Nothing),
            // Ten ticks later the timer has advanced by ten ticks; a deviation of one tick is
            // allowed.
            (status(1_100_000, 15, 1), Difference::Nothing),
            (status(1_100_000, 14, 1), Difference::Nothing),
            (status(1_100_000, 0, 1), Difference::TimerReset),
            (status(1_100_000, 15, 2), Difference::Other),
            (status(1_100_000, 0, 2), Difference::Other),
        ] {
            let latest = Arc::new(latest);
            assert_eq!(difference(&sent, &latest), expected, "{latest:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_gets_the_identity_then_the_status_then_the_events() {
        let telemetry = telemetry();
        telemetry.trace(leader_seen(1), 10);
        let mut reader = Reader::new(telemetry.subscribe());
        assert!(matches!(
            next(&mut reader).await,
            TelemetryFrame::Hello { member: MemberId(1), version: TELEMETRY_VERSION, .. }
        ));
        assert!(matches!(next(&mut reader).await, TelemetryFrame::Status(_)));
        // Events from before the first reader are not lost.
        assert_eq!(next_trace(&mut reader).await, [1]);
        telemetry.trace(leader_seen(2), 20);
        telemetry.trace(leader_seen(3), 30);
        assert_eq!(next_trace(&mut reader).await, [2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn changes_are_sent_at_once_and_an_idle_member_sends_its_status_regularly() {
        let telemetry = telemetry();
        let mut reader = Reader::new(telemetry.subscribe());
        next(&mut reader).await;
        next(&mut reader).await;
        telemetry.publish(Arc::new(status(1, 0, 7)));
        let before = Instant::now();
        let TelemetryFrame::Status(changed) = next(&mut reader).await else {
            panic!("a status is next");
        };
        assert_eq!(changed.commit, Index(7));
        assert!(before.elapsed() < MAX_STATUS_INTERVAL);
        let before = Instant::now();
        assert!(matches!(next(&mut reader).await, TelemetryFrame::Status(_)));
        assert!(before.elapsed() >= MAX_STATUS_INTERVAL - MIN_STATUS_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn the_events_that_led_to_a_status_come_before_it() {
        let telemetry = telemetry();
        let mut reader = Reader::new(telemetry.subscribe());
        next(&mut reader).await;
        next(&mut reader).await;
        telemetry.trace(leader_seen(1), 1);
        telemetry.publish(Arc::new(status(1, 0, 7)));
        // The status is due before the next frame with events.
        reader.next_events_at += Duration::from_secs(60);
        assert!(matches!(next(&mut reader).await, TelemetryFrame::Trace(_)));
        assert!(
            matches!(next(&mut reader).await, TelemetryFrame::Status(now) if now.commit.0 == 7)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_reader_continues_after_a_disconnect_and_a_second_one_gets_only_new_events() {
        let telemetry = telemetry();
        let mut first = Reader::new(telemetry.subscribe());
        telemetry.trace(leader_seen(1), 1);
        assert_eq!(next_trace(&mut first).await, [1]);
        drop(first);
        telemetry.trace(leader_seen(2), 2);
        let mut next_reader = Reader::new(telemetry.subscribe());
        let mut second_reader = Reader::new(telemetry.subscribe());
        telemetry.trace(leader_seen(3), 3);
        assert_eq!(next_trace(&mut next_reader).await, [2, 3]);
        assert_eq!(next_trace(&mut second_reader).await, [3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_gets_the_number_of_missed_events() {
        let telemetry = telemetry();
        let mut reader = Reader::new(telemetry.subscribe());
        let all = node_core::telemetry::RING_EVENTS as u64 + 10;
        for count in 1..=all {
            telemetry.trace(leader_seen(count), count);
        }
        let mut dropped = 0;
        let mut received = Vec::new();
        while received.last() != Some(&all) {
            match next(&mut reader).await {
                TelemetryFrame::Dropped { count } => dropped += count,
                TelemetryFrame::Trace(events) => {
                    received.extend(events.iter().map(|event| event.seq))
                }
                TelemetryFrame::Hello { .. } | TelemetryFrame::Status(_) => {}
            }
        }
        assert_eq!(dropped, 10);
        assert_eq!(received, (11..=all).collect::<Vec<_>>());
    }
}
