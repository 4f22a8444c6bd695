//! The memory that large requests and responses of all clients share.
//!
//! Only one large response is collected at a time. It waits while the finished ones, which their
//! clients have not read yet, fill the budget. These wait for nothing here, so no two responses can
//! wait for each other.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Size of the large writes that can be in progress together, in bytes.
pub(super) const WRITES_BYTES: usize = 32 << 20;

/// The budgets of one member.
#[derive(Debug)]
pub struct Budget {
    /// One permit for each byte of [`WRITES_BYTES`].
    pub(super) writes: Semaphore,
    /// The right to collect a large response.
    turn: Arc<Semaphore>,
    /// Bytes of all reservations.
    reserved: watch::Sender<usize>,
}

impl Default for Budget {
    fn default() -> Self {
        let (writes, turn) = (Semaphore::new(WRITES_BYTES), Arc::new(Semaphore::new(1)));
        Self { writes, turn, reserved: watch::Sender::new(0) }
    }
}

/// The memory of one response. It returns to the budget when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    reserved: watch::Sender<usize>,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Reservation {
    /// Changes the size, without waiting.
    fn resize(&mut self, bytes: usize) {
        let old = std::mem::replace(&mut self.bytes, bytes);
        self.reserved.send_modify(|all| *all = *all - old + bytes);
    }
}

/// A large response that is being collected. The next one can begin when this is dropped.
#[derive(Debug)]
pub struct Collecting {
    reservation: Reservation,
    _turn: OwnedSemaphorePermit,
}

impl Budget {
    /// Records memory that is in use already.
    pub fn reserve(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { reserved: self.reserved.clone(), bytes: 0 };
        reservation.resize(bytes);
        reservation
    }

    /// Waits until the earlier large responses are collected.
    pub(super) async fn take_turn(&self) -> Collecting {
        let _turn = self.turn.clone().acquire_owned().await.expect("it is never closed");
        Collecting { reservation: self.reserve(0), _turn }
    }
}

impl Collecting {
    /// Records the new size. Waits until all responses fit into `total_bytes`, or this one is alone.
    pub(super) async fn grow(&mut self, bytes: usize, total_bytes: usize) {
        self.reservation.resize(bytes);
        let mut reserved = self.reservation.reserved.subscribe();
        // The sender is in `self`, so this cannot fail.
        reserved.wait_for(|all| *all <= total_bytes.max(bytes)).await.map(drop).ok();
    }

    /// Ends the turn. `bytes` is the final size of the response.
    pub(super) fn finish(self, bytes: usize) -> Reservation {
        let Self { mut reservation, .. } = self;
        reservation.resize(bytes);
        reservation
    }
}
