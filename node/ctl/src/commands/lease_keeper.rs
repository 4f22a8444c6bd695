//! Keeps a lease alive: renews it whenever a third of its time to live has passed.

use std::time::Duration;

use etcd_api::etcdserverpb as pb;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::Status;

use crate::client::{Client, Timeout};
use crate::process::lease_client;

/// Pause after a failed renewal.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A renewal gets at least this much time, even if the time to live has already passed.
const MIN_RENEWAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Renews one lease.
#[derive(Debug)]
pub(crate) struct LeaseKeeper<'a> {
    client: &'a Client,
    lease: i64,
    /// Time to live, from the last response.
    ttl: Duration,
    /// Time at which the lease was requested or last renewed.
    renewed_at: Instant,
}

impl<'a> LeaseKeeper<'a> {
    /// Returns a keeper of a lease whose time to live is not known yet. Call
    /// [`renew`](Self::renew) first.
    pub(crate) fn new(client: &'a Client, lease: i64) -> Self {
        Self { client, lease, ttl: Duration::ZERO, renewed_at: Instant::now() }
    }

    /// Grants a new lease for at least `ttl` seconds; returns its id and its keeper.
    pub(crate) async fn grant(client: &'a Client, ttl: i64) -> Result<(i64, Self), Status> {
        let sent = Instant::now();
        let request = pb::LeaseGrantRequest { ttl, id: 0 };
        let pb::LeaseGrantResponse { id, ttl, .. } = client.grant(Timeout::Never, request).await?;
        let ttl = Duration::from_secs(u64::try_from(ttl).unwrap_or(0));
        Ok((id, Self { client, lease: id, ttl, renewed_at: sent }))
    }

    /// Renews the lease now; returns `None` if it does not exist.
    pub(crate) async fn renew(&mut self) -> Result<Option<pb::LeaseKeepAliveResponse>, Status> {
        let connection = self.client.connect(Timeout::Command).await?;
        let sent = Instant::now();
        let request = tokio_stream::once(pb::LeaseKeepAliveRequest { id: self.lease });
        let mut responses =
            lease_client(&*connection).lease_keep_alive(request).await?.into_inner();
        let response = responses.message().await?;
        let response = response.ok_or_else(|| Status::unavailable("the stream ended"))?;
        // For a lease that does not exist, the TTL is 0.
        let Ok(ttl @ 1..) = u64::try_from(response.ttl) else { return Ok(None) };
        self.ttl = Duration::from_secs(ttl);
        self.renewed_at = sent;
        Ok(Some(response))
    }

    /// Waits until a third of the time to live has passed, then renews the lease; returns `None` if
    /// the lease no longer exists.
    ///
    /// If no member answers, retries until the time to live is over, and then also returns `None`.
    pub(crate) async fn next(&mut self) -> Option<pb::LeaseKeepAliveResponse> {
        sleep_until(self.renewed_at + self.ttl / 3).await;
        // The time to live may already be over here, if the last grant or renewal waited long for a
        // leader. The lease may still exist, because a new leader extends it. So try at least once.
        let expires_at = (self.renewed_at + self.ttl).max(Instant::now() + MIN_RENEWAL_TIMEOUT);
        loop {
            match timeout_at(expires_at, self.renew()).await {
                Ok(Ok(response)) => return response,
                Ok(Err(_)) => {
                    self.client.disconnect().await;
                    sleep_until((Instant::now() + RETRY_PAUSE).min(expires_at)).await;
                }
                Err(_) => return None,
            }
        }
    }
}
