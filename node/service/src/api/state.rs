//! State shared by all services: access to the replica, the limits, and the response headers.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use etcd_api::etcdserverpb::ResponseHeader;
use futures_util::stream::BoxStream;
use node_protocol::MemberId;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tonic::{Status, metadata::MetadataMap};

use super::budget::Budget;
use super::error::ClientError;
use crate::config::Config;
use crate::secrets::Secrets;
use node_core::backoff::Backoff;
use node_core::clock::sleep;
use node_core::flush::FlushItem;
use node_core::handle::{Handle, Refusal};
use node_core::kv::{ReadError, RowsError, Store};
use node_core::problem::Stop;
use node_core::shared::Shared;

/// A stream of responses.
pub type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;

/// Number of checks without a leader, one election timeout apart, after which a stream that
/// requires a leader ends. Same as in etcd.
const CHECKS_WITHOUT_LEADER: u32 = 3;

/// A linearizable read that waits longer is slow, in microseconds. After this time etcd repeats its
/// question to the leader.
const SLOW_READ_MICROS: u64 = 500_000;

/// Limits for clients.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum size of a request, in bytes.
    pub max_request_bytes: usize,
    /// Maximum number of operations in one branch of a transaction.
    pub max_txn_ops: usize,
    /// Minimum time to live of a lease, in seconds. A shorter time is raised to this minimum.
    pub min_lease_ttl_seconds: i64,
    /// Size of the state at which writes are refused, in bytes.
    pub quota_bytes: u64,
    /// Election timeout.
    pub election_timeout: Duration,
    /// Interval of progress notifications for watches that request them.
    pub watch_progress_interval: Duration,
    /// Time without use after which a simple token expires.
    pub token_ttl: Duration,
}

impl From<&Config> for Limits {
    fn from(config: &Config) -> Self {
        Self {
            max_request_bytes: config.max_request_bytes,
            max_txn_ops: config.max_txn_ops,
            min_lease_ttl_seconds: config.min_lease_ttl_seconds(),
            quota_bytes: config.quota_backend_bytes,
            election_timeout: config.election_timeout,
            watch_progress_interval: config.watch_progress_interval,
            token_ttl: config.auth.token_ttl,
        }
    }
}

/// Generates lease ids: positive, and different for every member and start.
#[derive(Debug)]
pub struct LeaseIds {
    seed: u64,
    counter: AtomicU64,
}

impl LeaseIds {
    /// Creates the generator for one start of a member. `boot` is the number of this start.
    /// `entropy` must differ between clusters with the same member ids, for example the wall clock
    /// in milliseconds.
    pub fn new(member: MemberId, boot: u64, entropy: u64) -> Self {
        let seed = mix_bits(member.0 ^ mix_bits(boot ^ mix_bits(entropy)));
        Self { seed, counter: AtomicU64::new(0) }
    }

    /// Returns the next id, between 1 and 2^63 - 1.
    pub fn next(&self) -> i64 {
        loop {
            let count = self.counter.fetch_add(1, Ordering::Relaxed);
            let id = mix_bits(self.seed.wrapping_add(count)) >> 1;
            if let Ok(id @ 1..) = i64::try_from(id) {
                return id;
            }
        }
    }
}

/// Maps a number one-to-one to a pseudo-random 64-bit number (the finalizer of SplitMix64).
fn mix_bits(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The pauses between a member's attempts to raise the alarm `NOSPACE`.
#[derive(Debug)]
pub struct AlarmAttempts(pub(super) Mutex<Backoff>);

impl Default for AlarmAttempts {
    fn default() -> Self {
        Self(Mutex::new(Backoff::new(Duration::from_millis(500), Duration::from_secs(5))))
    }
}

/// State shared by all services and connections.
pub struct ApiState {
    /// Access to the replica.
    pub handle: Handle,
    /// Queue of the flush thread. The sender is weak, because the thread ends when all other
    /// senders are dropped, and must not wait for this one.
    pub flush: flume::WeakSender<FlushItem>,
    /// Limits for requests of clients.
    pub limits: Limits,
    /// Memory for large requests and responses.
    pub budget: Arc<Budget>,
    /// Pauses between the attempts to raise an alarm.
    pub alarm_attempts: AlarmAttempts,
    /// Time of this start, by the member's clock.
    pub started_at_micros: u64,
    /// Cluster token, used for the ids of new members.
    pub token: String,
    /// Generates the id of a lease if the client does not choose one.
    pub lease_ids: LeaseIds,
    /// Makes tokens and checks passwords.
    pub secrets: Arc<dyn Secrets>,
    /// Cancelled when the member stops, which ends all streams.
    pub stop: CancellationToken,
    /// Called when this member cannot read its own state. This function must stop the process.
    pub on_unreadable_state: Arc<dyn Fn(&RowsError) + Send + Sync>,
}

impl fmt::Debug for ApiState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let member = self.shared().member;
        f.debug_struct("ApiState").field("member", &member).field("limits", &self.limits).finish()
    }
}

impl ApiState {
    /// Creates the state for one start of a member.
    pub fn new(
        handle: Handle,
        flush: flume::WeakSender<FlushItem>,
        config: &Config,
        secrets: Arc<dyn Secrets>,
        stop: CancellationToken,
    ) -> Self {
        let shared = handle.shared().clone();
        Self {
            handle,
            flush,
            limits: Limits::from(config),
            budget: Arc::default(),
            alarm_attempts: AlarmAttempts::default(),
            started_at_micros: shared.clock.now_micros(),
            token: config.initial_cluster_token.clone(),
            lease_ids: LeaseIds::new(
                shared.member,
                shared.pending.boot(),
                shared.clock.wall_millis(),
            ),
            secrets,
            stop,
            // The process stops with this error.
            on_unreadable_state: Arc::new(move |error| shared.fail(Stop::of(error))),
        }
    }

    /// State that the member's parts share.
    pub fn shared(&self) -> &Shared {
        self.handle.shared()
    }

    /// Returns a complete response header with this revision.
    pub fn header(&self, revision: i64) -> ResponseHeader {
        let Shared { cluster, member, status, .. } = self.shared();
        ResponseHeader {
            cluster_id: cluster.0,
            member_id: member.0,
            revision,
            raft_term: status.term().0,
        }
    }

    /// Completes a header in which the state machine has set only the revision.
    pub fn complete_header(&self, header: &mut Option<ResponseHeader>) {
        let revision = header.map_or(0, |header| header.revision);
        *header = Some(self.header(revision));
    }

    /// Returns a complete response header with the current revision.
    pub fn current_header(&self) -> ResponseHeader {
        let revision = self.handle.store().revision();
        self.header(revision.0)
    }

    /// Refuses requests larger than `--max-request-bytes`.
    pub(super) fn check_size(&self, request: &impl Message) -> Result<(), ClientError> {
        if request.encoded_len() > self.limits.max_request_bytes {
            return Err(ClientError::TooLarge);
        }
        Ok(())
    }

    /// Waits until the state on disk contains everything that is applied now.
    pub(super) async fn sync_state(&self) -> Result<(), ClientError> {
        let (done, synced) = oneshot::channel();
        let flush = self.flush.upgrade().ok_or(Refusal::Stopped)?;
        flush.send_async(FlushItem::Sync { done }).await.map_err(|_| Refusal::Stopped)?;
        drop(flush);
        Ok(synced.await.map_err(|_| Refusal::Stopped)?)
    }

    /// Waits until a linearizable read of the local store is possible.
    pub async fn read_barrier(&self) -> Result<(), ClientError> {
        let shared = self.shared();
        let _read = WaitingRead { shared, since_micros: shared.clock.real_micros() };
        self.handle.read_barrier().await.map_err(|refusal| {
            shared.metrics.read_indexes_failed.inc();
            refusal.into()
        })
    }

    /// Reads the local store without waiting.
    pub fn read<T>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, ReadError>,
    ) -> Result<T, ClientError> {
        let result = read(&self.handle.store());
        result.map_err(|error| match error {
            ReadError::Refused(refused) => refused.into(),
            ReadError::Rows(rows) => {
                (self.on_unreadable_state)(&rows);
                ClientError::UnreadableState
            }
        })
    }

    /// Whether the client wants an error instead of waiting when there is no leader.
    pub fn requires_leader(metadata: &MetadataMap) -> bool {
        metadata.get("hasleader").is_some_and(|value| value == "true")
    }

    /// Returns when three checks in a row, one election timeout apart, have found no leader. Same
    /// as in etcd. The result is the error that ends the stream.
    ///
    /// etcd accepts no connection before it has caught up, so its clients try again or try another
    /// member. After `no leader` they give up. So a member that is starting gives another error.
    ///
    /// Cancel safe.
    pub async fn leader_lost(&self) -> ClientError {
        let mut checks_without_leader = 0;
        // The first check is immediate.
        let mut pause = Duration::ZERO;
        while checks_without_leader < CHECKS_WITHOUT_LEADER {
            sleep(&*self.shared().clock, pause).await;
            pause = self.limits.election_timeout;
            let has_leader = self.handle.status().leader().is_some();
            checks_without_leader = if has_leader { 0 } else { checks_without_leader + 1 };
        }
        match self.handle.status().has_caught_up() {
            true => Refusal::NoLeader.into(),
            false => ClientError::Starting,
        }
    }
}

/// Counts a slow read when it is dropped, so also if its client stops waiting.
struct WaitingRead<'a> {
    shared: &'a Shared,
    since_micros: u64,
}

impl Drop for WaitingRead<'_> {
    fn drop(&mut self) {
        if self.shared.clock.real_micros().saturating_sub(self.since_micros) > SLOW_READ_MICROS {
            self.shared.metrics.slow_read_indexes.inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn lease_ids_are_positive_and_differ_between_members_and_starts() {
        let mut seen = BTreeSet::new();
        for (member, boot, entropy) in [(1, 1, 0), (2, 1, 0), (1, 2, 0), (1, 1, 7)] {
            let ids = LeaseIds::new(MemberId(member), boot, entropy);
            for _ in 0..1000 {
                let id = ids.next();
                assert!(id > 0);
                assert!(seen.insert(id), "{id} came twice");
            }
        }
    }
}
