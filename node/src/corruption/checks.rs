//! The steps that the checks of a running member share: it gets hashes, and raises the alarm.

use std::time::Duration;

use etcd_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use node_protocol::{MemberId, Revision};
use tokio_util::sync::CancellationToken;

use super::KeyHasher;
use crate::transport::bulk::{self, BulkError, Hasher};
use crate::transport::handshake::{CallError, Dialer, Identity};
use node_core::backoff::Backoff;
use node_core::handle::Handle;
use node_core::kv::{HashKv, Op};
use node_core::warning;

/// Time that a peer has for its hash. It must read its whole state.
const HASH_TIMEOUT: Duration = Duration::from_secs(300);

/// Number of requests to a peer that refuses. Often it has not applied the revision yet.
const ATTEMPTS: u32 = 5;

/// Pauses between these requests.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(200));

/// The member in an alarm if it is not known which members are damaged.
pub(super) const WHOLE_CLUSTER: MemberId = MemberId(0);

/// Compares the keys of this member with those of its peers, while it serves clients.
#[derive(Clone)]
pub struct KeyChecks {
    /// Access to the member.
    pub handle: Handle,
    /// Identity for handshakes with peers.
    pub identity: Identity,
    /// Connects to peers.
    pub dialer: Dialer,
    /// Cancelled when the member stops.
    pub stop: CancellationToken,
}

impl KeyChecks {
    pub(super) async fn own_hash(&self, revision: Revision) -> Result<HashKv, String> {
        let hasher = KeyHasher { handle: self.handle.clone(), stop: self.stop.clone() };
        let hashing = tokio::task::spawn_blocking(move || hasher.hash(revision));
        hashing.await.unwrap_or_else(|panic| Err(panic.to_string()))
    }

    pub(super) async fn peer_hash(
        &self,
        peer: MemberId,
        revision: Revision,
    ) -> Result<HashKv, BulkError> {
        let mut pauses = PAUSES;
        for _ in 1..ATTEMPTS {
            match self.fetch_hash(peer, revision).await {
                Err(BulkError::Call(CallError::Rejected(_))) => {}
                answer => return answer,
            }
            tokio::time::sleep(pauses.next_pause()).await;
        }
        self.fetch_hash(peer, revision).await
    }

    pub(super) async fn fetch_hash(
        &self,
        peer: MemberId,
        revision: Revision,
    ) -> Result<HashKv, BulkError> {
        let urls = self.identity.membership.read().get(peer).map(|peer| peer.peer_urls.clone());
        let address = self.dialer.address(&urls.unwrap_or_default());
        Box::pin(bulk::fetch_hash(&self.identity, peer, &address, revision, HASH_TIMEOUT)).await
    }

    pub(super) async fn raise_alarm(&self, member: MemberId) {
        if self.handle.store().has_alarm(member, AlarmType::Corrupt) {
            return;
        }
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: member.0,
            alarm: AlarmType::Corrupt.into(),
        };
        match self.handle.propose(self.handle.shared().own(Op::Alarm(request))).await {
            Ok(_) => warning!(CorruptAlarm, %member),
            // The next check finds the difference again.
            Err(error) => warning!(AlarmNotRaised, %member, %error),
        }
    }
}
