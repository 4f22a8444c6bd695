//! Serves one websocket for each page of the owner: sends the state and then events in batches, and receives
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
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use lab_protocol::state::{ClassRequest, ClientFrame, ServerFrame};
use lab_protocol::{Command, CommandSource};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::class::AskedQuestion;
use super::served::ServedRun;
use super::stall::{MIN_STALL, STALL_REFUSAL};
use super::state::{AppState, MAX_SOCKETS};
use super::websocket::{
    Closing, LAB_ENDS, MAX_UNREAD, OTHER_RUN, PageSocket, Received, batch, changed, last_event,
    lesson_so_far, scenario_end,
};
use crate::journal::{FollowError, Follower};

/// Maximum size of a browser's message, in bytes.
const MAX_CLIENT_FRAME_BYTES: usize = 64 * 1024;

/// Minimum time between two batches, unless a command of this page has ended.
const BATCH_EVERY: Duration = Duration::from_millis(33);

/// Maximum number of batches that were sent and not acknowledged.
const MAX_UNACKNOWLEDGED: usize = 2;

/// Maximum number of commands of one browser in progress; more are refused.
const MAX_COMMANDS: usize = 32;

/// `GET /api/socket`.
pub(super) async fn upgrade(
    State(app): State<Arc<AppState>>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let Some(permit) = app.site.pages.admit() else {
        let why = format!("{MAX_SOCKETS} browsers show this lab already; close one\n");
        return (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    };
    upgrade
        .max_message_size(MAX_CLIENT_FRAME_BYTES)
        .max_frame_size(MAX_CLIENT_FRAME_BYTES)
        .on_upgrade(move |socket| serve_browser(app, socket, permit))
}

async fn serve_browser(app: Arc<AppState>, socket: WebSocket, _permit: OwnedSemaphorePermit) {
    let mut shown = app.site.shown.clone();
    let served = shown.borrow_and_update().clone();
    let mut page = OwnerPage {
        app,
        socket: PageSocket::new(socket),
        follower: served.journal.follow(0),
        served,
        unacknowledged: VecDeque::new(),
        next_batch: Instant::now(),
        commands: JoinSet::new(),
        last_turn: Instant::now(),
        stalls: 0,
        is_after_stall: false,
        asked: None,
    };
    let Err(closing) = page.serve(shown).await;
    // The page can connect and ask again before this socket is closed.
    page.asked = None;
    page.socket.close(closing).await;
}

/// The connection of one page of the owner.
struct OwnerPage {
    app: Arc<AppState>,
    socket: PageSocket,
    /// The run that was shown when the page connected. Its commands reach no other lab.
    served: ServedRun,
    follower: Follower,
    /// Last event of each batch that the browser has not acknowledged.
    unacknowledged: VecDeque<u64>,
    next_batch: Instant,
    commands: JoinSet<ServerFrame>,
    /// The time of the last call of [`Self::notice_stall`].
    last_turn: Instant,
    /// Number of stalls so far. It is the content of the ping after the last one.
    stalls: u64,
    /// The browser has not answered this ping yet, so its messages were sent before the stall ended.
    is_after_stall: bool,
    /// The question of the first track that this page has asked the class.
    asked: Option<AskedQuestion>,
}

impl OwnerPage {
    async fn serve(&mut self, mut shown: watch::Receiver<ServedRun>) -> Result<!, Closing> {
        let may_command = self.served.lab.is_some();
        let mut class_changes = self.app.site.class.as_ref().map(|class| class.changes());
        self.send_class().await?;
        self.socket.greet(&mut self.served, may_command).await?;
        if may_command {
            for frame in lesson_so_far(&self.served) {
                self.socket.send(&frame).await?;
            }
        }
        self.send_state().await?;
        let ended = self.app.ended.clone();
        let mut journal_ended = false;
        loop {
            self.notice_stall().await?;
            let may_send = !journal_ended && self.unacknowledged.len() < MAX_UNACKNOWLEDGED;
            let (next_batch, silence_deadline) = (self.next_batch, self.socket.silence_deadline());
            tokio::select! {
                () = ended.cancelled() => return Err(LAB_ENDS),
                () = changed(Some(&mut shown)) => return Err(OTHER_RUN),
                received = self.socket.receive() => self.handle(received?).await?,
                ready = batch_ready(&mut self.follower, next_batch), if may_send => match ready {
                    Ok(()) => self.send_batch().await?,
                    // The recording has ended, or the lab is about to close the connection.
                    Err(_) => journal_ended = true,
                },
                Some(Ok(answer)) = self.commands.join_next() => {
                    // The user waits for the effect, which is in the journal now.
                    self.next_batch = Instant::now();
                    self.socket.send(&answer).await?;
                }
                () = changed(class_changes.as_mut()) => self.send_class().await?,
                scenario = scenario_end(&mut self.served) => {
                    self.socket.send(&ServerFrame::Scenario(scenario)).await?;
                }
                () = sleep_until(silence_deadline) => self.socket.send_empty_batch(&self.served).await?,
            }
        }
    }

    /// Sends a ping if this task has not run for a while. A browser answers a ping by itself, and
    /// the answer follows all messages that have waited meanwhile.
    async fn notice_stall(&mut self) -> Result<(), Closing> {
        let now = Instant::now();
        if now - std::mem::replace(&mut self.last_turn, now) <= MIN_STALL {
            return Ok(());
        }
        self.stalls += 1;
        self.is_after_stall = true;
        self.socket.send_message(Message::Ping(self.stalls.to_be_bytes().to_vec().into())).await
    }

    /// Handles a message of the browser.
    async fn handle(&mut self, received: Received) -> Result<(), Closing> {
        self.notice_stall().await?;
        let frame = match received {
            Received::Frame(frame) => frame,
            Received::Pong(content) => {
                self.is_after_stall &= content[..] != self.stalls.to_be_bytes();
                return Ok(());
            }
            Received::Ping => return Ok(()),
        };
        match frame {
            ClientFrame::Seen { seq } => {
                while self.unacknowledged.front().is_some_and(|last| *last <= seq) {
                    self.unacknowledged.pop_front();
                }
                Ok(())
            }
            ClientFrame::Resync => self.send_state().await,
            ClientFrame::Class(request) => {
                self.handle_class(request);
                Ok(())
            }
            // These frames control a simulated time, which neither real processes nor a recording
            // have.
            ClientFrame::Pace(_)
            | ClientFrame::Step
            | ClientFrame::Branch { .. }
            | ClientFrame::Switch { .. }
            | ClientFrame::SkipPlanned
            | ClientFrame::Share { .. } => Ok(()),
            ClientFrame::Command { ticket, command } => match self.submit(ticket, command) {
                Ok(()) => Ok(()),
                Err(refused) => self.socket.send(&ServerFrame::Answer { ticket, refused }).await,
            },
        }
    }

    /// Handles a message about the class, if there is one.
    fn handle_class(&mut self, request: ClassRequest) {
        let Some(class) = &self.app.site.class else { return };
        match request {
            ClassRequest::ShowVotes(are_shown) => match &self.asked {
                Some(asked) => asked.show_votes(are_shown),
                None => class.show_votes(&self.served.journal, are_shown),
            },
            ClassRequest::Lead(place) => class.lead(&self.served.journal, place),
            ClassRequest::Ask { question, right } => {
                // End the old question first, because the new one can have the same name.
                self.asked = None;
                self.asked = AskedQuestion::new(class, question, right);
            }
            // Only viewers have names and votes.
            ClassRequest::Name(_)
            | ClassRequest::Vote { .. }
            | ClassRequest::VoteInTrack { .. } => {}
        }
    }

    /// Submits a command in the background, or returns why it is refused.
    fn submit(&mut self, ticket: u64, command: Command) -> Result<(), String> {
        let lab = self.served.lab.clone().ok_or("this is a recording; it takes no commands")?;
        if self.is_after_stall {
            return Err(STALL_REFUSAL.to_owned());
        }
        if self.commands.len() >= MAX_COMMANDS {
            return Err(format!("{MAX_COMMANDS} commands of this page are in progress already"));
        }
        self.commands.spawn(async move {
            let refused = match lab.submit(CommandSource::Page, command).await {
                Ok(_) => String::new(),
                Err(error) => error.to_string(),
            };
            ServerFrame::Answer { ticket, refused }
        });
        Ok(())
    }

    /// Sends the class, if there is one.
    async fn send_class(&mut self) -> Result<(), Closing> {
        let Some(class) = &self.app.site.class else { return Ok(()) };
        self.socket.send(&ServerFrame::Class(class.teacher_summary(&self.served.journal))).await
    }

    /// Sends the state as of now; later events follow in batches.
    async fn send_state(&mut self) -> Result<(), Closing> {
        let (state, follower) = self.served.journal.state_and_follow();
        self.follower = follower;
        self.unacknowledged.clear();
        self.socket.send(&ServerFrame::State { state: Box::new(state) }).await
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
        let frame = batch(&events, &self.served);
        let Some(last) = last_event(&frame) else { return Ok(()) };
        self.unacknowledged.push_back(last);
        self.socket.send(&frame).await
    }
}

/// Waits until there are events and the next batch is due. Cancel safe.
async fn batch_ready(follower: &mut Follower, next_batch: Instant) -> Result<(), FollowError> {
    follower.ready().await?;
    sleep_until(next_batch).await;
    Ok(())
}
