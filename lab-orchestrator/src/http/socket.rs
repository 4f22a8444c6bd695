//! Serves one websocket for each browser: sends the state and then events in batches, and receives
//! commands.
//!
//! ```text
//!  journal ── cursor ──► batch, at most one every 33 ms, at most two unacknowledged ──► browser
//! ```
//!
//! Nothing is queued for a browser: it has a cursor in the journal. It gets the next batch after it
//! has acknowledged the one before the last. When it is too far behind, it gets the whole state.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use lab_protocol::{CommandSource, Delivery, Event, Numbered};
use lab_state::{ClientFrame, LAB_PROTOCOL_VERSION, ServerFrame};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::state::{AppState, MAX_SOCKETS};
use crate::journal::{FollowError, Follower};

/// Maximum size of a browser's message, in bytes.
const MAX_CLIENT_FRAME_BYTES: usize = 64 * 1024;

/// Minimum time between two batches.
const BATCH_EVERY: Duration = Duration::from_millis(33);

/// Maximum number of batches that were sent and not acknowledged.
const MAX_UNACKNOWLEDGED: usize = 2;

/// Maximum number of messages between members in one batch. The browser gets only the number of the
/// others.
const MESSAGES_IN_BATCH: usize = 400;

/// A browser with more unread events than this gets the whole state instead.
const MAX_UNREAD: u64 = 20_000;

/// Maximum number of commands of one browser in progress; more are refused.
const MAX_COMMANDS: usize = 32;

/// A browser that accepts no data for this long is disconnected.
const SEND_DEADLINE: Duration = Duration::from_secs(30);

/// `GET /api/socket`.
pub(super) async fn upgrade(
    State(app): State<Arc<AppState>>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let Ok(permit) = app.sockets.clone().try_acquire_owned() else {
        let why = format!("{MAX_SOCKETS} browsers show this lab already; close one\n");
        return (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    };
    upgrade
        .max_message_size(MAX_CLIENT_FRAME_BYTES)
        .max_frame_size(MAX_CLIENT_FRAME_BYTES)
        .on_upgrade(move |socket| serve_browser(app, socket, permit))
}

async fn serve_browser(app: Arc<AppState>, socket: WebSocket, _permit: OwnedSemaphorePermit) {
    let (to_browser, from_browser) = socket.split();
    let follower = app.served.journal.follow(0);
    let mut viewer = Viewer {
        app,
        to_browser,
        follower,
        unacknowledged: VecDeque::new(),
        next_batch: Instant::now(),
        commands: JoinSet::new(),
    };
    if let Err(Closing { code, reason }) = viewer.serve(from_browser).await {
        let close = Message::Close(Some(CloseFrame { code, reason: reason.into() }));
        // The browser may have closed the connection already.
        timeout(Duration::from_millis(100), viewer.to_browser.send(close)).await.ok();
    }
}

/// Why the lab closes a websocket.
struct Closing {
    code: u16,
    reason: &'static str,
}

/// The browser has closed the connection, or accepts no more data.
const BROWSER_LEFT: Closing = Closing { code: close_code::NORMAL, reason: "" };

/// The browser has sent a message that is not part of the protocol.
const INVALID_MESSAGE: Closing = Closing {
    code: close_code::POLICY,
    reason: "that was not a frame of this lab's protocol; reload the page",
};

/// The lab is ending.
const LAB_ENDS: Closing = Closing { code: close_code::AWAY, reason: "the lab has ended" };

/// The connection of one browser.
struct Viewer {
    app: Arc<AppState>,
    to_browser: SplitSink<WebSocket, Message>,
    follower: Follower,
    /// Last event of each batch that the browser has not acknowledged.
    unacknowledged: VecDeque<u64>,
    next_batch: Instant,
    commands: JoinSet<ServerFrame>,
}

impl Viewer {
    async fn serve(&mut self, mut from_browser: SplitStream<WebSocket>) -> Result<(), Closing> {
        let hello = ServerFrame::Hello {
            version: LAB_PROTOCOL_VERSION,
            may_command: self.app.served.lab.is_some(),
            now_micros: self.now_micros(),
        };
        self.send(&hello).await?;
        self.send_state().await?;
        let ended = self.app.ended.clone();
        let mut journal_ended = false;
        loop {
            let may_send = !journal_ended && self.unacknowledged.len() < MAX_UNACKNOWLEDGED;
            let next_batch = self.next_batch;
            tokio::select! {
                () = ended.cancelled() => return Err(LAB_ENDS),
                message = from_browser.next() => match message {
                    Some(Ok(message)) => self.receive(message).await?,
                    Some(Err(_)) => return Err(INVALID_MESSAGE),
                    None => return Err(BROWSER_LEFT),
                },
                ready = batch_ready(&mut self.follower, next_batch), if may_send => match ready {
                    Ok(()) => self.send_batch().await?,
                    // The recording has ended, or the lab is about to close the connection.
                    Err(_) => journal_ended = true,
                },
                Some(answer) = self.commands.join_next() => {
                    if let Ok(answer) = answer {
                        self.send(&answer).await?;
                    }
                }
            }
        }
    }

    fn now_micros(&self) -> u64 {
        self.app.served.journal.clock().now_micros()
    }

    /// Handles a message of the browser.
    async fn receive(&mut self, message: Message) -> Result<(), Closing> {
        let bytes = match message {
            Message::Binary(bytes) => bytes,
            Message::Ping(_) | Message::Pong(_) => return Ok(()),
            Message::Close(_) => return Err(BROWSER_LEFT),
            Message::Text(_) => return Err(INVALID_MESSAGE),
        };
        match ClientFrame::decode(&bytes).map_err(|_| INVALID_MESSAGE)? {
            ClientFrame::Seen { seq } => {
                while self.unacknowledged.front().is_some_and(|last| *last <= seq) {
                    self.unacknowledged.pop_front();
                }
                Ok(())
            }
            ClientFrame::Resync => self.send_state().await,
            // These frames control a simulated time, which neither real processes nor a recording
            // have.
            ClientFrame::Pace(_)
            | ClientFrame::Step
            | ClientFrame::Branch { .. }
            | ClientFrame::Switch { .. }
            | ClientFrame::SkipPlanned
            | ClientFrame::Class(_)
            | ClientFrame::Share { .. } => Ok(()),
            ClientFrame::Command { ticket, command } => {
                let refusal = match &self.app.served.lab {
                    None => Some("this is a recording; it takes no commands".to_owned()),
                    Some(_) if self.commands.len() >= MAX_COMMANDS => Some(format!(
                        "{MAX_COMMANDS} commands of this page are in progress already"
                    )),
                    Some(lab) => {
                        let lab = lab.clone();
                        self.commands.spawn(async move {
                            let refused = match lab.submit(CommandSource::Page, command).await {
                                Ok(_) => String::new(),
                                Err(error) => error.to_string(),
                            };
                            ServerFrame::Answer { ticket, refused }
                        });
                        None
                    }
                };
                match refusal {
                    Some(refused) => self.send(&ServerFrame::Answer { ticket, refused }).await,
                    None => Ok(()),
                }
            }
        }
    }

    /// Sends the state as of now; later events follow in batches.
    async fn send_state(&mut self) -> Result<(), Closing> {
        let (state, follower) = self.app.served.journal.state_and_follow();
        self.follower = follower;
        self.unacknowledged.clear();
        self.send(&ServerFrame::State { state: Box::new(state) }).await
    }

    /// Sends the new events. Sends the whole state instead if there are too many.
    async fn send_batch(&mut self) -> Result<(), Closing> {
        self.next_batch = Instant::now() + BATCH_EVERY;
        if self.follower.unread() > MAX_UNREAD {
            return self.send_state().await;
        }
        let Ok(events) = self.follower.take(usize::try_from(MAX_UNREAD).unwrap_or(usize::MAX))
        else {
            return self.send_state().await;
        };
        let (events, unsent_messages) = limit_messages(&events);
        let Some(last) = events.last() else { return Ok(()) };
        self.unacknowledged.push_back(last.seq);
        let now_micros = self.now_micros();
        self.send(&ServerFrame::Events { now_micros, events, unsent_messages }).await
    }

    async fn send(&mut self, frame: &ServerFrame) -> Result<(), Closing> {
        let message = Message::Binary(frame.encode().into());
        match timeout(SEND_DEADLINE, self.to_browser.send(message)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(BROWSER_LEFT),
        }
    }
}

/// Waits until there are events and the next batch is due. Cancel safe.
async fn batch_ready(follower: &mut Follower, next_batch: Instant) -> Result<(), FollowError> {
    follower.ready().await?;
    sleep_until(next_batch).await;
    Ok(())
}

/// Returns the events of a batch with at most [`MESSAGES_IN_BATCH`] messages, and the number of
/// messages that were left out. Held messages are always included.
fn limit_messages(events: &[Arc<Numbered>]) -> (Vec<Numbered>, u32) {
    let (mut messages, mut unsent) = (0, 0);
    let kept = events
        .iter()
        .filter(|numbered| {
            let is_limited = matches!(
                &numbered.event,
                Event::Message(message) if message.fate != Delivery::Held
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
