//! A socket from which reading can be paused. During a pause, TCP's flow control stops the sender.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Pauses and resumes reading from a [`PausableSocket`].
#[derive(Debug, Default)]
pub(super) struct ReadPause {
    state: Mutex<PauseState>,
}

#[derive(Debug, Default)]
struct PauseState {
    is_paused: bool,
    /// Wakes the reader that waits for the end of the pause.
    waker: Option<Waker>,
}

impl ReadPause {
    /// Stops reading from the socket.
    pub(super) fn pause(&self) {
        self.state.lock().is_paused = true;
    }

    /// Resumes reading.
    pub(super) fn resume(&self) {
        let waker = {
            let mut state = self.state.lock();
            state.is_paused = false;
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// A socket from which reading can be paused.
#[derive(Debug)]
pub(super) struct PausableSocket<IO> {
    socket: IO,
    read_pause: Arc<ReadPause>,
}

impl<IO> PausableSocket<IO> {
    pub(super) fn new(socket: IO, read_pause: Arc<ReadPause>) -> Self {
        Self { socket, read_pause }
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for PausableSocket<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        {
            let mut state = self.read_pause.state.lock();
            if state.is_paused {
                state.waker = Some(context.waker().clone());
                return Poll::Pending;
            }
        }
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for PausableSocket<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn a_pause_stops_the_reader_without_losing_bytes() {
        let (mut near, far) = tokio::io::duplex(64);
        let read_pause = Arc::new(ReadPause::default());
        let mut pausable = PausableSocket::new(far, read_pause.clone());
        read_pause.pause();
        near.write_all(b"waits").await.expect("there is room");
        let mut read = tokio::task::JoinSet::new();
        read.spawn(async move {
            let mut text = [0; 5];
            pausable.read_exact(&mut text).await.expect("it is there");
            text
        });
        // The reader waits as soon as its waker is set.
        while read_pause.state.lock().waker.is_none() {
            tokio::task::yield_now().await;
        }
        read_pause.resume();
        assert_eq!(read.join_next().await.expect("one task").expect("no panic"), *b"waits");
    }
}
