//! Follows the shown run for all viewers, and encodes each batch and each state only once.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use lab_protocol::state::ServerFrame;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

use super::super::served::ServedRun;
use super::super::session::Token;
use super::super::websocket::{MAX_UNREAD, batch, changed, last_event};
use super::shared::Class;

/// Time between two batches for the viewers, and between two summaries of the class. The owner's
/// page gets three times as many batches.
const BATCH_EVERY: Duration = Duration::from_millis(100);

/// An encoded batch.
#[derive(Clone, Debug, Default)]
pub(super) struct Batch {
    /// The batch follows the event with this number.
    pub(super) after: u64,
    /// Number of its last event, also if that is a message that was left out.
    pub(super) until: u64,
    /// The number that acknowledges it, and its frame. `None` if the batch was not encoded.
    pub(super) frame: Option<(u64, Bytes)>,
}

/// One run as the viewers get it.
#[derive(Debug)]
pub(super) struct Relay {
    /// The run, without the handle that takes commands.
    pub(super) served: ServedRun,
    owner_token: Token,
    /// The newest batch. A viewer that misses one gets a batch of its own.
    pub(super) batches: watch::Sender<Batch>,
    /// The newest encoded state, with the number of its last event.
    state: Mutex<Option<(u64, Bytes)>>,
}

impl Relay {
    pub(super) fn new(served: ServedRun, owner_token: Token) -> Arc<Self> {
        let served = ServedRun { lab: None, performer: None, ..served };
        let batches = watch::Sender::new(Batch::default());
        Arc::new(Self { served, owner_token, batches, state: Mutex::new(None) })
    }

    /// Returns a state that is not older than the newest batch, with the number of its last event.
    pub(super) fn state(&self) -> (u64, Bytes) {
        let until = self.batches.borrow().until;
        let mut kept = self.state.lock();
        kept.take_if(|(seq, _)| *seq < until);
        let encode = || {
            let state = Box::new(self.served.journal.state());
            (state.seq, self.encode(&ServerFrame::State { state }))
        };
        kept.get_or_insert_with(encode).clone()
    }

    /// Encodes the events between two numbers. Returns no frame if there are too many, or if they
    /// are no longer kept.
    pub(super) fn encode_batch(&self, after: u64, until: u64) -> Batch {
        let count = usize::try_from(until - after).ok().filter(|_| until - after <= MAX_UNREAD);
        let events = count.and_then(|count| self.served.journal.events_after(after, count).ok());
        let frame = events.map(|events| batch(&events, &self.served));
        let frame = frame.and_then(|frame| Some((last_event(&frame)?, self.encode(&frame))));
        Batch { after, until, frame }
    }

    /// Encodes a frame for viewers. The journal has the owner's token only if the teacher has typed
    /// or stored it; then it is replaced by stars.
    pub(super) fn encode(&self, frame: &ServerFrame) -> Bytes {
        let (mut bytes, token) = (frame.encode(), self.owner_token.reveal().as_bytes());
        let mut from = 0;
        let is_token = |window: &[u8]| window[0] == token[0] && window == token;
        while let Some(offset) = bytes[from..].windows(token.len()).position(is_token) {
            from += offset;
            bytes[from..from + token.len()].fill(b'*');
        }
        bytes.into()
    }

    /// Publishes the events since the last batch.
    fn publish_batch(&self) {
        let after = self.batches.borrow().until;
        let until = self.served.journal.with_state(|state| state.seq);
        if until > after {
            self.batches.send_replace(match self.batches.receiver_count() {
                0 => Batch { after, until, frame: None },
                _ => self.encode_batch(after, until),
            });
        }
    }
}

/// Publishes the batches and the changes of the class. Replaces the relay when another run is shown.
pub(super) async fn follow(
    class: &Class,
    mut shown: watch::Receiver<ServedRun>,
    relays: watch::Sender<Arc<Relay>>,
) -> ! {
    loop {
        let relay = relays.borrow().clone();
        tokio::select! {
            () = sleep(BATCH_EVERY) => relay.publish_batch(),
            () = changed(Some(&mut shown)) => {
                let served = shown.borrow_and_update().clone();
                relays.send_replace(Relay::new(served, relay.owner_token.clone()));
            }
        }
        // After a switch, this saves the last results of the old run.
        class.publish_changes(&relay.served.journal);
    }
}
