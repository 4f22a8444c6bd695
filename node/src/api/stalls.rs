//! Finds the connections whose clients have stalled. [`ClientConnection`] has the rules.
//!
//! A large response goes out in frames. Each is counted until the socket has taken it, so a client
//! that reads slowly differs from one that does not read.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use tokio::time::sleep;

use super::pieces::FRAME_BYTES;
use node_service::api::{CHECK_INTERVAL, ClientConnection, Hold, Holding, MIN_HELD_BYTES};

/// Waits until a connection must be closed, and returns the reason.
pub(super) async fn stalled(connection: &ClientConnection) -> &'static str {
    loop {
        connection.holds_something().await;
        sleep(CHECK_INTERVAL).await;
        if let Some(why) = connection.check() {
            return why;
        }
    }
}

/// Returns the kind of the responses to a path of gRPC or of the gateway.
pub(super) fn kind_of_responses(path: &str) -> Holding {
    match path.rsplit('/').next() {
        Some("Watch" | "watch" | "Observe" | "observe") => Holding::Events,
        Some("Snapshot" | "snapshot") => Holding::Snapshot,
        _ => Holding::Response,
    }
}

/// Counts a frame or a message. One that cannot be split shows no progress for a long time, so it
/// must not exceed the share of its connection alone.
pub(super) fn hold_frame(connection: &Arc<ClientConnection>, kind: Holding, bytes: usize) -> Hold {
    connection.hold(kind, bytes.min(2 * FRAME_BYTES))
}

/// The body of a response whose large frames are counted.
pub(super) struct HeldBody<B> {
    body: B,
    connection: Arc<ClientConnection>,
    kind: Holding,
    /// Data of `body` that is not passed on yet.
    rest: Bytes,
    /// The last frame. HTTP/1.1 can copy it into a buffer, but then asks for no further one.
    last: Option<Arc<Hold>>,
}

/// A frame that is counted until it is dropped.
struct HeldFrame {
    data: Bytes,
    _hold: Arc<Hold>,
}

impl AsRef<[u8]> for HeldFrame {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl<B> HeldBody<B> {
    pub(super) fn new(body: B, connection: Arc<ClientConnection>, kind: Holding) -> Self {
        Self { body, connection, kind, rest: Bytes::new(), last: None }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for HeldBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let this = self.get_mut();
        this.last = None;
        if this.rest.is_empty() {
            let is_large = |data: &Bytes| data.len() >= MIN_HELD_BYTES;
            match ready!(Pin::new(&mut this.body).poll_frame(context)) {
                Some(Ok(frame)) if frame.data_ref().is_some_and(is_large) => {
                    this.rest = frame.into_data().unwrap_or_default();
                }
                other => return Poll::Ready(other),
            }
        }
        // A line of a stream stays in one HTTP chunk, because some clients parse chunk by chunk.
        let is_split = this.kind == Holding::Response && this.rest.len() > 2 * FRAME_BYTES;
        let data = match is_split {
            true => this.rest.split_to(FRAME_BYTES),
            false => std::mem::take(&mut this.rest),
        };
        let hold = Arc::new(hold_frame(&this.connection, this.kind, data.len()));
        this.last = Some(hold.clone());
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(HeldFrame { data, _hold: hold })))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    /// The server asks for this only before the first frame.
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
