//! Replays a recording: appends its events to a journal at the times at which they happened.
//!
//! A reader of that journal gets the same events as a reader of the running lab. The journal ends
//! with the recording. It serves the programs that read `/api/state`, `/api/events` or the
//! websocket. The page gets the whole recording instead, and plays it itself.

use lab_protocol::Numbered;
use tokio::task::JoinSet;

use crate::clock::RunClock;
use crate::journal::{self, Journal, RING_BYTES};

/// A running replay.
#[derive(Debug)]
pub struct Replay {
    journal: Journal,
    task: JoinSet<()>,
}

impl Replay {
    /// Starts to replay the events of a recording. They must be complete and in order.
    pub fn start(events: Vec<Numbered>) -> Self {
        let clock = RunClock::start();
        let (mut writer, journal) = journal::open(clock, RING_BYTES);
        let mut task = JoinSet::new();
        task.spawn(async move {
            for event in events {
                let wait_micros = event.at_micros.saturating_sub(clock.now_micros());
                // Events that are less than a millisecond apart are published together.
                if wait_micros > 1_000 {
                    writer.publish();
                    let due = clock.instant(event.at_micros);
                    tokio::time::sleep_until(due.into()).await;
                }
                writer.replay(event);
            }
        });
        Self { journal, task }
    }

    /// The journal to follow.
    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Waits until all events of the recording are in the journal.
    pub async fn finish(mut self) {
        // The task ends after the last event. An error is a panic, which is already printed.
        while self.task.join_next().await.is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Event;

    use super::*;

    #[tokio::test]
    async fn a_replay_returns_the_same_events_at_the_same_times() {
        let events: Vec<_> = (1..=5)
            .map(|seq| Numbered {
                seq,
                at_micros: seq * 20_000,
                event: Event::Note { text: seq.to_string() },
            })
            .collect();
        let replay = Replay::start(events.clone());
        let mut follower = replay.journal().follow(0);
        let mut seen = Vec::new();
        while let Ok(batch) = follower.next(100).await {
            let now = replay.journal().clock().now_micros();
            assert!(
                batch.iter().all(|event| event.at_micros <= now + 1_000),
                "not before its time"
            );
            seen.extend(batch.iter().map(|event| Numbered::clone(event)));
        }
        assert_eq!(seen, events);
        replay.finish().await;
    }
}
