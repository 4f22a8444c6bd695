//! Counts what the connection of a client holds in the member, and decides when it has stalled.
//!
//! ```text
//!   a request that arrives ──► Upload ─┐
//!   a frame that is not sent ─► Hold ──┴─► ClientConnection::check ─► the listener closes it
//! ```
//!
//! A connection stalls if it holds something of one kind, and nothing of this kind moves. Time is
//! counted in checks, so a pause of the member itself is not blamed on its clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::futures::TaskLocalFuture;

use super::budget::{Budget, ResponseBudget, SHARE_BYTES};
use super::error::ClientError;
use node_core::handle::Refusal;

/// Time between two calls of [`ClientConnection::check`].
pub const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Checks without progress after which a connection has stalled: 30 s.
const CHECKS: u32 = 300;

/// The same while memory is short: 3 s. The calls that wait for the memory have not timed out then.
const CHECKS_WHILE_SHORT: u32 = 30;

/// Size from which on a frame or a request is counted, in bytes. So a usual call costs nothing.
pub const MIN_HELD_BYTES: usize = 16 << 10;

/// Size of all incomplete requests above which a request that grows is refused, in bytes.
const MAX_UPLOAD_BYTES: usize = 256 << 20;

/// Size of all incomplete requests from which on memory is short, in bytes.
const MANY_UPLOAD_BYTES: usize = MAX_UPLOAD_BYTES / 4;

tokio::task_local! {
    /// An extension of the request would cost each call three allocations.
    static CURRENT: Arc<ClientConnection>;
}

/// The kinds of things that a client can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// A request that has not arrived completely.
    Upload,
    /// An unsent response of a watch.
    Events,
    /// An unsent part of a snapshot.
    Snapshot,
    /// Any other unsent response.
    Response,
}

impl Holding {
    const ALL: [Self; 4] = [Self::Upload, Self::Events, Self::Snapshot, Self::Response];

    /// Describes a client that has stalled with this.
    fn why(self) -> &'static str {
        match self {
            Self::Upload => "it does not send the rest of a request",
            Self::Events => "it does not read the events of a watch",
            Self::Snapshot => "it does not read a snapshot",
            Self::Response => "it does not read a response",
        }
    }
}

/// All holdings of one kind.
#[derive(Clone, Copy, Debug, Default)]
struct Held {
    bytes: usize,
    /// Checks since the last progress.
    idle_checks: u32,
}

/// Says whether an open snapshot has used up its share of the quota; `None` after its end.
type SnapshotShare = Box<dyn Fn() -> Option<bool> + Send>;

/// The connection of one client.
pub struct ClientConnection {
    address: SocketAddr,
    budget: Arc<Budget>,
    share: ResponseBudget,
    /// Indexed by [`Holding`].
    held: Mutex<[Held; Holding::ALL.len()]>,
    /// Notified when the connection begins to hold something.
    began_to_hold: Notify,
    snapshots: Mutex<Vec<SnapshotShare>>,
    /// Bytes from the socket since the last call of [`Self::received_bytes`].
    received_bytes: AtomicUsize,
    received: Notify,
}

impl ClientConnection {
    /// Returns a connection that holds nothing.
    pub fn new(address: SocketAddr, budget: Arc<Budget>) -> Arc<Self> {
        Arc::new(Self {
            address,
            budget,
            share: ResponseBudget::default(),
            held: Mutex::default(),
            began_to_hold: Notify::new(),
            snapshots: Mutex::default(),
            received_bytes: AtomicUsize::new(0),
            received: Notify::new(),
        })
    }

    /// Address of the client.
    pub fn address(&self) -> SocketAddr {
        // A socket for both IP versions shows an IPv4 caller as `::ffff:a.b.c.d`.
        SocketAddr::new(self.address.ip().to_canonical(), self.address.port())
    }

    /// Runs `call` with this as the [current](Self::current) connection.
    pub fn enter<T>(self: Arc<Self>, call: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, call)
    }

    /// Runs `future` with this as the [current](Self::current) connection.
    pub fn scope<F: Future>(self: Arc<Self>, future: F) -> TaskLocalFuture<Arc<Self>, F> {
        CURRENT.scope(self, future)
    }

    /// The connection of the call that is being answered, until its response begins. `None` for a
    /// call without a socket.
    pub fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// The large responses of this connection, except those of watches.
    pub fn share(&self) -> &ResponseBudget {
        &self.share
    }

    /// Counts a frame of a response until the result is dropped, which is progress.
    pub fn hold(self: &Arc<Self>, kind: Holding, bytes: usize) -> Hold {
        self.add(kind, bytes);
        Hold { connection: self.clone(), kind, bytes }
    }

    /// Adds a test for an open snapshot. It says whether the snapshot has used up its share of the
    /// quota, and returns `None` after its end.
    pub fn limit_snapshot(&self, is_over_share: impl Fn() -> Option<bool> + Send + 'static) {
        self.snapshots.lock().push(Box::new(is_over_share));
    }

    /// Records bytes from the socket.
    pub fn count_received(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.received.notify_one();
    }

    /// Waits for bytes from the socket, and returns their number since the last call. Cancel safe.
    pub async fn received_bytes(&self) -> usize {
        self.received.notified().await;
        self.received_bytes.swap(0, Ordering::Relaxed)
    }

    /// Waits until the connection holds something. Cancel safe.
    pub async fn holds_something(&self) {
        if self.held.lock().iter().all(|held| held.bytes == 0) {
            self.began_to_hold.notified().await;
        }
    }

    /// Returns the reason if the connection must be closed. Must be called once in each
    /// [`CHECK_INTERVAL`] while the connection holds something.
    pub fn check(&self) -> Option<&'static str> {
        let mut is_over_share = false;
        let mut snapshots = self.snapshots.lock();
        snapshots.retain(|test| test().inspect(|is_over| is_over_share |= is_over).is_some());
        if is_over_share {
            return Some("it reads a snapshot so slowly that the state would exceed its quota");
        }
        let mut all = self.held.lock();
        let stalled = Holding::ALL.into_iter().find(|kind| {
            let held = &mut all[*kind as usize];
            held.idle_checks = held.idle_checks.saturating_add(u32::from(held.bytes > 0));
            // A program may take any time for the events of its watch.
            let is_late = held.idle_checks > CHECKS && *kind != Holding::Events;
            is_late
                || held.idle_checks > CHECKS_WHILE_SHORT
                    && (held.bytes > SHARE_BYTES || self.is_memory_short(*kind))
        });
        stalled.map(Holding::why)
    }

    fn is_memory_short(&self, kind: Holding) -> bool {
        let Budget { calls, watches, upload_bytes, .. } = &*self.budget;
        match kind {
            Holding::Upload => upload_bytes.load(Ordering::Relaxed) >= MANY_UPLOAD_BYTES,
            Holding::Events => watches.is_full(),
            Holding::Response => calls.is_full(),
            Holding::Snapshot => false,
        }
    }

    fn add(&self, kind: Holding, bytes: usize) {
        let held = &mut self.held.lock()[kind as usize];
        if held.bytes == 0 {
            self.began_to_hold.notify_one();
        }
        held.bytes += bytes;
    }
}

/// Memory that a connection holds. It returns when this is dropped.
pub struct Hold {
    connection: Arc<ClientConnection>,
    kind: Holding,
    bytes: usize,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let held = &mut self.connection.held.lock()[self.kind as usize];
        *held = Held { bytes: held.bytes - self.bytes, idle_checks: 0 };
    }
}

/// The part of a request that has arrived.
pub struct Upload {
    connection: Option<Arc<ClientConnection>>,
    hold: Option<Hold>,
}

impl Upload {
    /// Begins an upload on the [current](ClientConnection::current) connection.
    pub fn begin() -> Self {
        Self { connection: ClientConnection::current(), hold: None }
    }

    /// Records progress: the request has `bytes` so far. Refuses it if all uploads are too large.
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), ClientError> {
        self.finish();
        let Some(connection) = self.connection.as_ref().filter(|_| bytes >= MIN_HELD_BYTES) else {
            return Ok(());
        };
        let others = connection.budget.upload_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.hold = Some(connection.hold(Holding::Upload, bytes));
        if others + bytes > MAX_UPLOAD_BYTES {
            self.finish();
            return Err(Refusal::TooManyRequests.into());
        }
        Ok(())
    }

    /// Records that the request is complete. The next one can follow.
    pub fn finish(&mut self) {
        if let Some(hold) = self.hold.take() {
            hold.connection.budget.upload_bytes.fetch_sub(hold.bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(budget: &Arc<Budget>) -> Arc<ClientConnection> {
        ClientConnection::new(([127, 0, 0, 1], 1).into(), budget.clone())
    }

    /// Number of the checks that a connection survives; `None` if it survives all.
    fn survived_checks(connection: &ClientConnection) -> Option<u32> {
        (0..10 * CHECKS).find(|_| connection.check().is_some())
    }

    #[test]
    fn each_holding_has_its_deadline() {
        for (kind, bytes, is_short, expected) in [
            (Holding::Response, 1, false, Some(CHECKS)),
            (Holding::Response, 1, true, Some(CHECKS_WHILE_SHORT)),
            (Holding::Response, SHARE_BYTES + 1, false, Some(CHECKS_WHILE_SHORT)),
            (Holding::Snapshot, 1, true, Some(CHECKS)),
            (Holding::Upload, 1, false, Some(CHECKS)),
            (Holding::Events, 1, false, None),
            (Holding::Events, 1, true, Some(CHECKS_WHILE_SHORT)),
        ] {
            let budget = Arc::new(Budget::default());
            let all = [&budget.calls, &budget.calls, &budget.watches, &budget.watches];
            let _others = is_short.then(|| all.map(|budget| budget.reserve(200 << 20)));
            let connection = connect(&budget);
            assert_eq!(survived_checks(&connection), None);
            let _hold = connection.hold(kind, bytes);
            assert_eq!(survived_checks(&connection), expected, "{kind:?} {bytes} {is_short}");
        }
    }

    #[test]
    fn only_progress_of_the_same_kind_postpones_the_deadline() {
        for (moving, is_closed) in [(Holding::Snapshot, false), (Holding::Response, true)] {
            let connection = connect(&Arc::default());
            let _hold = connection.hold(Holding::Snapshot, 1);
            let closed = (0..2 * CHECKS).find_map(|_| {
                drop(connection.hold(moving, 1));
                connection.check()
            });
            assert_eq!(closed.is_some(), is_closed);
        }
    }

    #[test]
    fn uploads_share_one_limit() {
        let budget = Arc::new(Budget::default());
        let [mut stalled, mut other] =
            [(); 2].map(|()| Upload { connection: Some(connect(&budget)), hold: None });
        stalled.grow_to(MAX_UPLOAD_BYTES).unwrap();
        assert_eq!(other.grow_to(MIN_HELD_BYTES - 1), Ok(()));
        assert_eq!(other.grow_to(MIN_HELD_BYTES), Err(Refusal::TooManyRequests.into()));
        assert_eq!(survived_checks(stalled.connection.as_ref().unwrap()), Some(CHECKS_WHILE_SHORT));
        drop(stalled);
        assert_eq!(other.grow_to(MAX_UPLOAD_BYTES), Ok(()));
    }
}
