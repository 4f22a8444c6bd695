//! The most important numbers about the member's current state. All threads can read them without a
//! lock.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use node_protocol::{Index, MemberId, Role, Term};
use tokio::sync::Notify;

use crate::consensus::Driver;
use crate::kv::{BootstrapMark, Store};
use crate::storage::State;

/// Written by the replica, apply and flush threads, and read by the threads that answer clients.
///
/// A field uses `Release` and `Acquire` if its readers then read other shared data, for example the
/// store after the applied index. For the other fields `Relaxed` is enough.
#[derive(Debug)]
pub struct SharedStatus {
    term: AtomicU64,
    /// Id of the leader; 0 while none is known.
    leader: AtomicU64,
    commit: AtomicU64,
    applied: AtomicU64,
    flushed: AtomicU64,
    has_flushed: AtomicBool,
    learner: AtomicBool,
    caught_up: AtomicBool,
    blank: AtomicBool,
    stalled: AtomicBool,
    healing: AtomicBool,
    cluster_paused: AtomicBool,
    compacting: AtomicBool,
    auth_enabled: AtomicBool,
    /// An encoded [`BootstrapMark`].
    bootstrap_mark: AtomicU64,
    leader_changes: AtomicU64,
    state_bytes: AtomicU64,
    state_bytes_in_use: AtomicU64,
    growth_bytes: AtomicU64,
    size_measured: Notify,
}

impl SharedStatus {
    /// Creates the status from the state that the member recovered from its disk.
    ///
    /// The first values must be correct, because responses to clients contain them. Without writes
    /// they do not change for a long time.
    pub fn recovered(driver: &Driver, store: &Store, applied: Index) -> Self {
        let state = driver.state();
        Self {
            term: AtomicU64::new(state.term.0),
            leader: AtomicU64::new(0),
            commit: AtomicU64::new(driver.commit().0),
            applied: AtomicU64::new(applied.0),
            flushed: AtomicU64::new(applied.0),
            has_flushed: AtomicBool::new(true),
            learner: AtomicBool::new(state.role == Role::Learner),
            caught_up: AtomicBool::new(false),
            blank: AtomicBool::new(driver.log().is_blank()),
            stalled: AtomicBool::new(false),
            healing: AtomicBool::new(false),
            cluster_paused: AtomicBool::new(store.is_cluster_paused()),
            compacting: AtomicBool::new(store.is_compacting()),
            auth_enabled: AtomicBool::new(store.auth().is_enabled()),
            bootstrap_mark: AtomicU64::new(store.bootstrap_mark().encode()),
            leader_changes: AtomicU64::new(0),
            state_bytes: AtomicU64::new(0),
            state_bytes_in_use: AtomicU64::new(0),
            growth_bytes: AtomicU64::new(0),
            size_measured: Notify::new(),
        }
    }

    /// Current term.
    pub fn term(&self) -> Term {
        Term(self.term.load(Ordering::Acquire))
    }

    /// Current leader, if this member knows one.
    pub fn leader(&self) -> Option<MemberId> {
        match self.leader.load(Ordering::Acquire) {
            0 => None,
            id => Some(MemberId(id)),
        }
    }

    /// Highest index known to be committed.
    pub fn commit(&self) -> Index {
        Index(self.commit.load(Ordering::Acquire))
    }

    /// Highest applied index.
    pub fn applied(&self) -> Index {
        Index(self.applied.load(Ordering::Acquire))
    }

    /// Highest index whose effects are durable in the state on disk.
    pub fn flushed(&self) -> Index {
        Index(self.flushed.load(Ordering::Acquire))
    }

    /// Whether this member is a learner.
    pub fn is_learner(&self) -> bool {
        self.learner.load(Ordering::Relaxed)
    }

    /// Whether this member has applied all entries that were committed before its start. It knows
    /// this after its first linearizable read, or after it has applied its first own command.
    pub fn has_caught_up(&self) -> bool {
        self.caught_up.load(Ordering::Acquire)
    }

    /// Whether this member has not stored any entry of a leader yet.
    pub fn is_blank(&self) -> bool {
        self.blank.load(Ordering::Acquire)
    }

    /// Whether writes have waited for seconds without a result, although there is a leader.
    pub fn is_stalled(&self) -> bool {
        self.stalled.load(Ordering::Relaxed)
    }

    /// Whether this member has gone back in time, and does not count for a quorum yet.
    pub fn is_healing(&self) -> bool {
        self.healing.load(Ordering::Relaxed)
    }

    /// Whether the cluster refuses reads and writes of keys, because it has met the other side of a
    /// forced start. It can be a moment behind the store.
    pub fn is_cluster_paused(&self) -> bool {
        self.cluster_paused.load(Ordering::Relaxed)
    }

    /// Whether a compaction of old revisions has more rows to remove.
    pub fn is_compacting(&self) -> bool {
        self.compacting.load(Ordering::Acquire)
    }

    /// Number of times that this member has learned of a new leader since its start.
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// Total size of the state at the last measurement, in bytes; see
    /// [`StateSize`](crate::storage::StateSize).
    pub fn state_bytes(&self) -> u64 {
        self.state_bytes.load(Ordering::Relaxed)
    }

    /// The part of [`Self::state_bytes`] that contains rows, in bytes.
    pub fn state_bytes_in_use(&self) -> u64 {
        self.state_bytes_in_use.load(Ordering::Relaxed)
    }

    /// Upper bound for the growth of the state since the last measurement, in bytes. It is computed
    /// from the commands that were applied since then.
    pub fn growth_bytes(&self) -> u64 {
        self.growth_bytes.load(Ordering::Relaxed)
    }

    /// Notification that is sent after each measurement of the state's size.
    pub fn size_measured(&self) -> &Notify {
        &self.size_measured
    }

    /// Stores the term, the commit index and whether this member is a learner.
    pub fn set_raft_state(&self, term: Term, commit: Index, is_learner: bool) {
        self.commit.store(commit.0, Ordering::Release);
        self.term.store(term.0, Ordering::Release);
        self.learner.store(is_learner, Ordering::Relaxed);
    }

    /// Stores the leader and its term. Counts the change if there is a new leader.
    pub fn set_leader(&self, leader: Option<MemberId>, term: Term) {
        self.leader.store(leader.map_or(0, |leader| leader.0), Ordering::Release);
        self.term.store(term.0, Ordering::Release);
        if leader.is_some() {
            self.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn set_applied(&self, index: Index) {
        self.applied.store(index.0, Ordering::Release);
    }

    pub(crate) fn set_caught_up(&self) {
        // Every request calls this. Only the first one writes, so that the cache line stays shared.
        if !self.has_caught_up() {
            self.caught_up.store(true, Ordering::Release);
        }
    }

    pub(crate) fn set_blank(&self, blank: bool) {
        self.blank.store(blank, Ordering::Release);
    }

    pub(crate) fn set_stalled(&self, stalled: bool) {
        self.stalled.store(stalled, Ordering::Relaxed);
    }

    pub(crate) fn set_healing(&self, healing: bool) {
        self.healing.store(healing, Ordering::Relaxed);
    }

    pub(crate) fn set_flushed(&self, index: Index) {
        self.flushed.store(index.0, Ordering::Release);
        self.has_flushed.store(true, Ordering::Relaxed);
    }

    /// Whether a flush has ended since the last call.
    pub(crate) fn take_has_flushed(&self) -> bool {
        self.has_flushed.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn set_compacting(&self, compacting: bool) {
        self.compacting.store(compacting, Ordering::Release);
    }

    /// Whether authentication is on. It can be a moment behind the store.
    pub fn auth_enabled(&self) -> bool {
        self.auth_enabled.load(Ordering::Relaxed)
    }

    /// The bootstrap from which the state descends. It can be a moment behind the store.
    pub(crate) fn bootstrap_mark(&self) -> BootstrapMark {
        BootstrapMark::decode(self.bootstrap_mark.load(Ordering::Relaxed))
    }

    /// Copies the facts that other threads need without the lock of the store.
    pub(crate) fn copy_from_store(&self, store: &Store) {
        self.auth_enabled.store(store.auth().is_enabled(), Ordering::Relaxed);
        self.cluster_paused.store(store.is_cluster_paused(), Ordering::Relaxed);
        self.bootstrap_mark.store(store.bootstrap_mark().encode(), Ordering::Relaxed);
    }

    /// Adds the size of an applied command to [`Self::growth_bytes`].
    pub(crate) fn add_growth(&self, bytes: u64) {
        self.growth_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Measures the size of the state and stores it. If this fails, the last size stays.
    pub fn measure(&self, state: &State) {
        if let Ok(size) = state.size() {
            self.set_state_bytes(size.total_bytes, size.in_use_bytes);
        }
    }

    /// Stores a measured size of the state: the total size and the part that contains rows.
    pub fn set_state_bytes(&self, bytes: u64, in_use: u64) {
        self.state_bytes.store(bytes, Ordering::Relaxed);
        self.state_bytes_in_use.store(in_use, Ordering::Relaxed);
        self.growth_bytes.store(0, Ordering::Relaxed);
        self.size_measured.notify_waiters();
    }
}
