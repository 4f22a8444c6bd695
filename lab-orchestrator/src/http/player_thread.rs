//! The thread that plays puzzles and lessons, because a game cannot move between threads.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use lab_puzzle::Player;
use tokio::sync::{mpsc, oneshot};

/// Capacity of the queue of requests. When it is full, the requests wait.
const QUEUE_CAPACITY: usize = 4;

/// A request, and the way for its answer.
type Job = (Vec<u8>, oneshot::Sender<Vec<u8>>);

/// The thread starts with the first request, and ends when this value is dropped. It has no file or
/// socket, so the server does not wait for it at shutdown.
#[derive(Debug, Default)]
pub(super) struct PlayerThread(OnceLock<mpsc::Sender<Job>>);

impl PlayerThread {
    /// Returns `None` if the game has panicked.
    pub(super) async fn answer(&self, request: Vec<u8>) -> Option<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        self.0.get_or_init(start_thread).send((request, reply)).await.ok()?;
        answer.await.ok()
    }
}

fn start_thread() -> mpsc::Sender<Job> {
    let (sender, mut jobs) = mpsc::channel::<Job>(QUEUE_CAPACITY);
    std::thread::spawn(move || {
        let mut player = Player::default();
        while let Some((request, reply)) = jobs.blocking_recv() {
            match catch_unwind(AssertUnwindSafe(|| player.answer(&request))) {
                // The page may be closed by now.
                Ok(answer) => _ = reply.send(answer),
                Err(_) => player = Player::default(),
            }
        }
    });
    sender
}
