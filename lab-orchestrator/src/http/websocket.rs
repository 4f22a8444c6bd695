//! The parts of the websocket protocol that are the same for the owner's page and for a viewer.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use lab_protocol::state::{
    ClientFrame, LAB_PROTOCOL_VERSION, LabState, ScenarioSummary, ServerFrame,
};
use lab_protocol::{Delivery, Event, Numbered};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::served::ServedRun;

/// Maximum number of messages between members in one batch. The browser gets only the number of the
/// others.
const MESSAGES_IN_BATCH: usize = 400;

/// Maximum number of earlier events that the page of a lesson gets.
const MAX_LESSON_EVENTS: usize = 50_000;

/// A browser with more unread events than this gets the whole state instead.
pub(super) const MAX_UNREAD: u64 = 20_000;

/// A browser that accepts no data for this long is disconnected.
const SEND_DEADLINE: Duration = Duration::from_secs(30);

/// After this time without a frame, the browser gets an empty batch. The page counts a lab as lost
/// after three seconds without a frame.
const MAX_SILENCE: Duration = Duration::from_millis(700);

/// Why the lab closes a websocket.
pub(super) struct Closing {
    pub(super) code: u16,
    pub(super) reason: &'static str,
}

/// The browser has closed the connection, or accepts no more data.
const BROWSER_LEFT: Closing = Closing { code: close_code::NORMAL, reason: "" };

/// The browser has sent a message that is not part of the protocol.
const INVALID_MESSAGE: Closing = Closing {
    code: close_code::POLICY,
    reason: "that was not a frame of this lab's protocol; reload the page",
};

/// The lab is ending.
pub(super) const LAB_ENDS: Closing =
    Closing { code: close_code::AWAY, reason: "the lab has ended" };

/// The server shows another run. The page reconnects and gets that one.
pub(super) const OTHER_RUN: Closing =
    Closing { code: close_code::RESTART, reason: "another run is shown" };

/// A message of a browser.
pub(super) enum Received {
    Frame(ClientFrame),
    Pong(Bytes),
    Ping,
}

/// The websocket to one browser.
pub(super) struct PageSocket {
    socket: WebSocket,
    last_sent: Instant,
}

impl PageSocket {
    pub(super) fn new(socket: WebSocket) -> Self {
        Self { socket, last_sent: Instant::now() }
    }

    /// Sends `Hello`, and then the scenario if the run has one.
    pub(super) async fn greet(
        &mut self,
        served: &mut ServedRun,
        may_command: bool,
    ) -> Result<(), Closing> {
        let now_micros = served.journal.clock().now_micros();
        self.send(&ServerFrame::Hello { version: LAB_PROTOCOL_VERSION, may_command, now_micros })
            .await?;
        match served.scenario.as_mut().map(|scenario| scenario.borrow_and_update().clone()) {
            Some(scenario) => self.send(&ServerFrame::Scenario(scenario)).await,
            None => Ok(()),
        }
    }

    /// Waits for the browser's next message. Cancel safe.
    pub(super) async fn receive(&mut self) -> Result<Received, Closing> {
        match self.socket.recv().await {
            Some(Ok(Message::Binary(bytes))) => {
                ClientFrame::decode(&bytes).map(Received::Frame).map_err(|_| INVALID_MESSAGE)
            }
            Some(Ok(Message::Ping(_))) => Ok(Received::Ping),
            Some(Ok(Message::Pong(bytes))) => Ok(Received::Pong(bytes)),
            Some(Ok(Message::Text(_)) | Err(_)) => Err(INVALID_MESSAGE),
            Some(Ok(Message::Close(_))) | None => Err(BROWSER_LEFT),
        }
    }

    /// The time at which [`Self::send_empty_batch`] is due, unless another frame is sent before.
    pub(super) fn silence_deadline(&self) -> Instant {
        self.last_sent + MAX_SILENCE
    }

    /// Shows the page that the lab runs, although it has no events for it.
    pub(super) async fn send_empty_batch(&mut self, served: &ServedRun) -> Result<(), Closing> {
        self.send(&batch(&[], served)).await
    }

    pub(super) async fn send(&mut self, frame: &ServerFrame) -> Result<(), Closing> {
        self.send_message(Message::Binary(frame.encode().into())).await
    }

    pub(super) async fn send_message(&mut self, message: Message) -> Result<(), Closing> {
        self.last_sent = Instant::now();
        match timeout(SEND_DEADLINE, self.socket.send(message)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(BROWSER_LEFT),
        }
    }

    pub(super) async fn close(mut self, Closing { code, reason }: Closing) {
        let close = Message::Close(Some(CloseFrame { code, reason: reason.into() }));
        // The browser may have closed the connection already.
        timeout(Duration::from_millis(100), self.socket.send(close)).await.ok();
    }
}

/// Waits until the value changes; for ever if it cannot change. Cancel safe.
pub(super) async fn changed<T>(receiver: Option<&mut watch::Receiver<T>>) {
    if let Some(receiver) = receiver
        && receiver.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Waits until the run's scenario has ended, and returns it with its result. Cancel safe.
pub(super) async fn scenario_end(served: &mut ServedRun) -> ScenarioSummary {
    changed(served.scenario.as_mut()).await;
    served.scenario.as_ref().expect("it has changed").borrow().clone()
}

/// Returns the frame for these events of a run.
pub(super) fn batch(events: &[Arc<Numbered>], served: &ServedRun) -> ServerFrame {
    let (events, unsent_messages) = limit_messages(events);
    ServerFrame::Events { now_micros: served.journal.clock().now_micros(), events, unsent_messages }
}

/// Returns the run of a lesson up to its verdict, so that a late or reloaded page has the held
/// moments. Returns nothing if the journal no longer has the beginning.
pub(super) fn lesson_so_far(served: &ServedRun) -> impl Iterator<Item = ServerFrame> {
    let has_moments = |state: &LabState| {
        state.drill.is_none() && state.lesson.as_ref().is_some_and(|it| !it.moments.is_empty())
    };
    let mut events = match served.journal.with_state(has_moments) {
        true => served.journal.events_after(0, MAX_LESSON_EVENTS).unwrap_or_default(),
        false => Vec::new(),
    };
    events.truncate(events.iter().take_while(|it| !matches!(it.event, Event::Judged(_))).count());
    let state = events.first().map(|first| {
        let mut state = Box::<LabState>::default();
        state.apply(first, false);
        ServerFrame::State { state }
    });
    let starts = (1..events.len()).step_by(MESSAGES_IN_BATCH);
    let from = move |start: usize| {
        batch(&events[start..events.len().min(start + MESSAGES_IN_BATCH)], served)
    };
    state.into_iter().chain(starts.map(from))
}

/// Returns the number that acknowledges a batch; `None` if the frame has no events.
pub(super) fn last_event(frame: &ServerFrame) -> Option<u64> {
    let ServerFrame::Events { events, .. } = frame else { return None };
    events.last().map(|last| last.seq)
}

/// Returns the events of a batch with at most [`MESSAGES_IN_BATCH`] messages, and the number of
/// messages that were left out. Held messages and those of elections are always included.
fn limit_messages(events: &[Arc<Numbered>]) -> (Vec<Numbered>, u32) {
    let (mut messages, mut unsent) = (0, 0);
    let kept = events
        .iter()
        .filter(|numbered| {
            let is_limited = matches!(
                &numbered.event,
                Event::Message(message) if message.fate != Delivery::Held && !message.is_of_election()
            );
            if !is_limited {
                return true;
            }
            messages += 1;
            let fits = messages <= MESSAGES_IN_BATCH;
            unsent += u32::from(!fits);
            fits
        })
        .map(|numbered| Numbered::clone(numbered))
        .collect();
    (kept, unsent)
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Link, MemberNo, Message as Wire};
    use node_protocol::{FrameKind, Index, Term};

    use super::*;

    #[test]
    fn a_batch_has_all_events_but_a_limited_number_of_messages() {
        let message = Event::Message(Wire {
            number: 1,
            link: Link { from: MemberNo(1), to: MemberNo(2) },
            kind: FrameKind::Heartbeat,
            reject: false,
            term: Term(1),
            index: Index(1),
            entries: 0,
            bytes: 72,
            fate: Delivery::Lands { at_micros: 0 },
        });
        let events: Vec<_> = (1..=2_000)
            .map(|seq| {
                let note = Event::Note { text: String::new() };
                let event = if seq % 2 == 0 { message.clone() } else { note };
                Arc::new(Numbered { seq, at_micros: 0, event })
            })
            .collect();
        let (kept, unsent) = limit_messages(&events);
        assert_eq!(kept.len(), 1_000 + MESSAGES_IN_BATCH);
        assert_eq!(unsent, 600);
        assert!(kept.windows(2).all(|two| two[0].seq < two[1].seq));
    }
}
