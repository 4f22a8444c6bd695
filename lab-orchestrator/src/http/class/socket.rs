//! The websocket of one viewer: sends the relay's frames, and receives the name and the votes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ws::{Message, WebSocket, close_code};
use lab_protocol::state::{ClassRequest, ClassSummary, ClientFrame, ServerFrame};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::super::websocket::{
    Closing, LAB_ENDS, OTHER_RUN, PageSocket, Received, changed, lesson_so_far, scenario_end,
};
use super::relay::{Batch, Relay};
use super::room::ViewerNo;
use super::shared::Class;

/// Maximum number of batches that were sent and not acknowledged. It is larger than the owner's,
/// because a viewer can be far away.
const MAX_UNACKNOWLEDGED: usize = 5;

/// Minimum time between two whole states for one viewer.
const STATE_EVERY: Duration = Duration::from_secs(1);

/// A viewer that sends more messages than this in [`RATE_WINDOW`] is disconnected. A page sends
/// about ten a second.
const MAX_MESSAGES: u32 = 200;

const RATE_WINDOW: Duration = Duration::from_secs(5);

/// A viewer without a message for this long is disconnected. A page acknowledges every batch.
const IDLE_DEADLINE: Duration = Duration::from_secs(60);

const TOO_FAST: Closing = Closing { code: close_code::POLICY, reason: "too many messages" };

const IDLE: Closing = Closing { code: close_code::AWAY, reason: "no message for a minute" };

/// The reason for the refusal of every command and changing request of a viewer.
pub(super) const VIEWER_REFUSAL: &str = "a viewer can watch and vote, but cannot change the lab";

/// One connection in the count of the class, until it is dropped.
pub(super) struct Attendance {
    class: Arc<Class>,
    viewer: ViewerNo,
}

impl Attendance {
    /// Counts a connection of the viewer with this cookie, or returns why it is refused.
    pub(super) fn begin(class: &Arc<Class>, identity: &str) -> Result<Self, &'static str> {
        let viewer = class.room.lock().join(identity)?;
        Ok(Self { class: class.clone(), viewer })
    }
}

impl Drop for Attendance {
    fn drop(&mut self) {
        self.class.room.lock().leave(self.viewer);
    }
}

/// Serves a viewer until it leaves, another run is shown, or the server ends.
pub(super) async fn serve_viewer(
    socket: WebSocket,
    attendance: Attendance,
    mut relays: watch::Receiver<Arc<Relay>>,
    ended: CancellationToken,
) {
    let relay = relays.borrow_and_update().clone();
    let now = Instant::now();
    let mut page = ViewerPage {
        socket: PageSocket::new(socket),
        attendance,
        relay,
        summary: None,
        cursor: None,
        unacknowledged: VecDeque::new(),
        next_state: now,
        window_start: now,
        messages_in_window: 0,
    };
    let closing = tokio::select! {
        () = ended.cancelled() => LAB_ENDS,
        () = changed(Some(&mut relays)) => OTHER_RUN,
        Err(closing) = page.serve() => closing,
    };
    page.socket.close(closing).await;
}

/// The connection of one viewer.
struct ViewerPage {
    socket: PageSocket,
    attendance: Attendance,
    relay: Arc<Relay>,
    /// The last summary that was sent.
    summary: Option<ClassSummary>,
    /// Number of the last event that was sent; `None` if the viewer needs the whole state.
    cursor: Option<u64>,
    /// Last event of each batch that the browser has not acknowledged.
    unacknowledged: VecDeque<u64>,
    /// The earliest time for the next whole state.
    next_state: Instant,
    /// The time of the first message in the current [`RATE_WINDOW`].
    window_start: Instant,
    messages_in_window: u32,
}

impl ViewerPage {
    async fn serve(&mut self) -> Result<!, Closing> {
        let mut served = self.relay.served.clone();
        let mut batches = self.relay.batches.subscribe();
        let mut changes = self.attendance.class.changes();
        self.send_summary().await?;
        self.socket.greet(&mut served, false).await?;
        for frame in lesson_so_far(&served) {
            self.socket.send_message(Message::Binary(self.relay.encode(&frame))).await?;
        }
        self.send_state().await?;
        loop {
            if self.window_start.elapsed() > IDLE_DEADLINE {
                return Err(IDLE);
            }
            let may_send = self.cursor.is_some() && self.unacknowledged.len() < MAX_UNACKNOWLEDGED;
            let silence_deadline = self.socket.silence_deadline();
            tokio::select! {
                received = self.socket.receive() => self.handle(received?).await?,
                () = changed(Some(&mut batches)), if may_send => {
                    let batch = batches.borrow_and_update().clone();
                    self.send_batch(batch).await?;
                }
                () = sleep_until(self.next_state), if self.cursor.is_none() => self.send_state().await?,
                () = changed(Some(&mut changes)) => self.send_summary().await?,
                scenario = scenario_end(&mut served) => {
                    let frame = self.relay.encode(&ServerFrame::Scenario(scenario));
                    self.socket.send_message(Message::Binary(frame)).await?;
                }
                () = sleep_until(silence_deadline) => self.socket.send_empty_batch(&served).await?,
            }
        }
    }

    async fn handle(&mut self, received: Received) -> Result<(), Closing> {
        self.count_message()?;
        let Received::Frame(frame) = received else { return Ok(()) };
        let Attendance { class, viewer } = &self.attendance;
        match frame {
            ClientFrame::Seen { seq } => self.unacknowledged.retain(|last| *last > seq),
            ClientFrame::Resync => self.cursor = None,
            ClientFrame::Class(ClassRequest::Name(name)) => {
                class.room.lock().set_name(*viewer, &name)
            }
            ClientFrame::Class(ClassRequest::Vote { question, choice }) => {
                class.during(&self.relay.served.journal, |room, run| {
                    room.vote(run, *viewer, question as usize, choice);
                });
            }
            ClientFrame::Class(ClassRequest::VoteInTrack { name, choice }) => {
                class.room.lock().vote_in_track(&name, *viewer, choice);
            }
            ClientFrame::Command { ticket, command: _ } => {
                let refused = VIEWER_REFUSAL.to_owned();
                self.socket.send(&ServerFrame::Answer { ticket, refused }).await?;
            }
            ClientFrame::Class(
                ClassRequest::ShowVotes(_) | ClassRequest::Lead(_) | ClassRequest::Ask { .. },
            )
            | ClientFrame::Pace(_)
            | ClientFrame::Step
            | ClientFrame::Branch { .. }
            | ClientFrame::Switch { .. }
            | ClientFrame::SkipPlanned
            | ClientFrame::Share { .. } => {}
        }
        Ok(())
    }

    fn count_message(&mut self) -> Result<(), Closing> {
        if self.window_start.elapsed() > RATE_WINDOW {
            (self.window_start, self.messages_in_window) = (Instant::now(), 0);
        }
        self.messages_in_window += 1;
        if self.messages_in_window > MAX_MESSAGES { Err(TOO_FAST) } else { Ok(()) }
    }

    /// Sends the class, unless the viewer knows it already.
    async fn send_summary(&mut self) -> Result<(), Closing> {
        let Attendance { class, viewer } = &self.attendance;
        let journal = &self.relay.served.journal;
        let summary = class.during(journal, |room, run| room.summary(run, Some(*viewer)));
        if self.summary.replace(summary.clone()).as_ref() == Some(&summary) {
            return Ok(());
        }
        // A question of the first track is text from the teacher's page.
        let frame = self.relay.encode(&ServerFrame::Class(summary));
        self.socket.send_message(Message::Binary(frame)).await
    }

    async fn send_state(&mut self) -> Result<(), Closing> {
        let (seq, frame) = self.relay.state();
        self.cursor = Some(seq);
        self.unacknowledged.clear();
        self.next_state = Instant::now() + STATE_EVERY;
        self.socket.send_message(Message::Binary(frame)).await
    }

    /// Sends the events up to the end of the relay's newest batch.
    async fn send_batch(&mut self, shared: Batch) -> Result<(), Closing> {
        let Some(cursor) = self.cursor.filter(|cursor| *cursor < shared.until) else {
            return Ok(());
        };
        let Batch { until, frame, .. } = match shared.after == cursor && shared.frame.is_some() {
            true => shared,
            false => self.relay.encode_batch(cursor, shared.until),
        };
        self.cursor = frame.is_some().then_some(until);
        let Some((last, frame)) = frame else { return Ok(()) };
        self.unacknowledged.push_back(last);
        self.socket.send_message(Message::Binary(frame)).await
    }
}
