//! The memory that large requests and responses of all clients share.
//!
//! Only one large response is collected at a time. It waits while the finished ones, which their
//! clients have not read yet, fill the budget. These wait for nothing here, so no two responses can
//! wait for each other.
//!
//! Each connection has a share of the budget. Its further large responses wait before they take the
//! turn, so they delay no other client. [`super::connection`] has the deadlines.
//!
//! Watches have a budget of their own, because they may stall as long as memory is not short.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Size of the large writes that can be in progress together, in bytes.
pub(super) const WRITES_BYTES: usize = 32 << 20;

/// Size that all large responses of one budget but the largest one can have together, in bytes. So
/// one client that does not read a list of all data stops no list of a usual size.
const RESPONSES_BYTES: usize = 128 << 20;

/// Size of the unsent large responses of one connection from which on its next one waits, in bytes.
pub(super) const SHARE_BYTES: usize = RESPONSES_BYTES / 4;

/// The budgets of one member.
#[derive(Debug)]
pub struct Budget {
    /// One permit for each byte of [`WRITES_BYTES`].
    pub(super) writes: Semaphore,
    /// The responses of all calls except watches.
    pub calls: ResponseBudget,
    /// The responses of watches.
    pub watches: ResponseBudget,
    /// Bytes of the large requests that have not arrived completely.
    pub(super) upload_bytes: AtomicUsize,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            writes: Semaphore::new(WRITES_BYTES),
            calls: ResponseBudget::default(),
            watches: ResponseBudget::default(),
            upload_bytes: AtomicUsize::new(0),
        }
    }
}

/// The memory for one kind of large responses, or one connection's share of it.
#[derive(Debug)]
pub struct ResponseBudget {
    /// The right to collect a large response.
    turn: Arc<Semaphore>,
    /// The bytes of each reservation that is not empty.
    reserved: watch::Sender<Vec<usize>>,
}

impl Default for ResponseBudget {
    fn default() -> Self {
        Self { turn: Arc::new(Semaphore::new(1)), reserved: watch::Sender::new(Vec::new()) }
    }
}

/// The memory of one response. It returns to the budget when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    reserved: watch::Sender<Vec<usize>>,
    bytes: usize,
    /// The same memory in the share of the connection.
    in_share: Option<Box<Reservation>>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Reservation {
    /// Counts this memory also in the share of a connection.
    #[must_use]
    pub fn in_share(mut self, share: &ResponseBudget) -> Self {
        self.in_share = Some(Box::new(share.reserve(self.bytes)));
        self
    }

    /// Changes the size, without waiting.
    fn resize(&mut self, bytes: usize) {
        if let Some(in_share) = &mut self.in_share {
            in_share.resize(bytes);
        }
        let old = std::mem::replace(&mut self.bytes, bytes);
        self.reserved.send_modify(|all| {
            if let Some(at) = all.iter().position(|size| *size == old) {
                all.swap_remove(at);
            }
            all.extend((bytes > 0).then_some(bytes));
        });
    }
}

/// A large response that is being collected. The next one can begin when this is dropped.
#[derive(Debug)]
pub struct Collecting {
    reservation: Reservation,
    _turn: OwnedSemaphorePermit,
    _turn_in_share: Option<OwnedSemaphorePermit>,
}

/// Whether these reservations fit into one budget.
fn fit(all: &[usize]) -> bool {
    all.iter().sum::<usize>() - all.iter().max().unwrap_or(&0) <= RESPONSES_BYTES
}

impl ResponseBudget {
    /// Size of all reservations, in bytes.
    pub fn reserved_bytes(&self) -> usize {
        self.reserved.borrow().iter().sum()
    }

    /// Whether responses that can be split should be small now. The other half of the budget is
    /// then left for those that cannot.
    pub fn is_half_full(&self) -> bool {
        self.reserved_bytes() >= RESPONSES_BYTES / 2
    }

    /// Whether a large response must wait for memory.
    pub(super) fn is_full(&self) -> bool {
        !fit(&self.reserved.borrow())
    }

    /// Records memory that is in use already.
    pub fn reserve(&self, bytes: usize) -> Reservation {
        let mut reservation =
            Reservation { reserved: self.reserved.clone(), bytes: 0, in_share: None };
        reservation.resize(bytes);
        reservation
    }

    /// Waits until the earlier large responses are collected. `in_share` is the result of
    /// [`Self::take_turn_in_share`], if the response belongs to a connection.
    pub(super) async fn take_turn(&self, in_share: Option<Collecting>) -> Collecting {
        let _turn = self.turn.clone().acquire_owned().await.expect("it is never closed");
        let mut reservation = self.reserve(0);
        let _turn_in_share = in_share.map(|in_share| {
            reservation.in_share = Some(Box::new(in_share.reservation));
            in_share._turn
        });
        Collecting { reservation, _turn, _turn_in_share }
    }

    /// Waits until the connection with this share may have another large response.
    pub(super) async fn take_turn_in_share(&self) -> Collecting {
        let turn = self.take_turn(None).await;
        let has_room = |all: &Vec<usize>| all.iter().sum::<usize>() < SHARE_BYTES;
        // The sender is in `self`, so this cannot fail.
        self.reserved.subscribe().wait_for(has_room).await.map(drop).ok();
        turn
    }
}

impl Collecting {
    /// Records the new size. Waits until all responses fit into the budget.
    pub(super) async fn grow(&mut self, bytes: usize) {
        self.reservation.resize(bytes);
        let mut reserved = self.reservation.reserved.subscribe();
        // The sender is in `self`, so this cannot fail.
        reserved.wait_for(|all| fit(all)).await.map(drop).ok();
    }

    /// Ends the turn. `bytes` is the final size of the response.
    pub(super) fn finish(self, bytes: usize) -> Reservation {
        let Self { mut reservation, .. } = self;
        reservation.resize(bytes);
        reservation
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_one_response_can_be_larger_than_the_budget() {
        let budget = ResponseBudget::default();
        let unread = budget.reserve(3 * RESPONSES_BYTES);
        let mut next = budget.take_turn(None).now_or_never().unwrap();
        assert!(next.grow(RESPONSES_BYTES).now_or_never().is_some());
        assert!(next.grow(RESPONSES_BYTES + 1).now_or_never().is_none());
        drop(unread);
        assert!(next.grow(9 * RESPONSES_BYTES).now_or_never().is_some());
    }

    #[test]
    fn a_connection_beyond_its_share_does_not_keep_the_turn_from_others() {
        let budget = ResponseBudget::default();
        let share = ResponseBudget::default();
        let first = share.take_turn_in_share().now_or_never().unwrap();
        let unread = budget.take_turn(Some(first)).now_or_never().unwrap().finish(SHARE_BYTES);
        let mut second = Box::pin(share.take_turn_in_share());
        assert!(second.as_mut().now_or_never().is_none());
        assert!(budget.take_turn(None).now_or_never().is_some());
        drop(unread);
        assert!(second.now_or_never().is_some());
    }
}
