//! One client of a load, and the calls that it can make. All keys begin with `bench/`.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use etcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest,
    PutRequest, RangeRequest, RequestOp, TxnRequest, kv_client::KvClient, request_op::Request,
};
use lab_orchestrator::workload::Connection;
use tokio::sync::mpsc;
use tonic::Streaming;

use super::kubernetes::Controller;
use super::prefix::KEYS;
use super::samples::CallKind;

/// Time to live of the leases, in seconds: longer than any measurement.
const LEASE_SECONDS: i64 = 600;

/// Kind of call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A put of a random key.
    Put,
    /// Puts of the keys from the number `first` on. Several for each call are one transaction.
    Fill { first: u64, per_call: u64 },
    /// A linearizable range of a random key.
    Range,
    /// A serializable range of a random key.
    SerializableRange,
    /// Linearizable ranges and puts.
    Mixed { reads_percent: u64 },
    /// Nine ranges for each put. Only the ranges are measured.
    RangeBesidePuts,
    /// A grant of the next lease.
    Grant,
    /// A keep-alive of a random lease, on the client's stream.
    KeepAlive,
    /// A revoke of the next lease.
    Revoke,
    /// A call of a [`Controller`].
    Kubernetes,
}

/// How an answered call counts in the figures of its load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counted {
    No,
    Yes,
    /// It also counts in the figures of this kind.
    As(CallKind),
}

/// A client on one connection.
pub(super) struct Client {
    connection: Connection,
    kv: KvClient<Connection>,
    /// Number of keys or leases to choose from; at least 1.
    keys: u64,
    value: Bytes,
    keep_alives: Option<(mpsc::Sender<LeaseKeepAliveRequest>, Streaming<LeaseKeepAliveResponse>)>,
    controller: Controller,
}

impl Client {
    pub(super) fn new(connection: Connection, number: usize, keys: u64, value: Bytes) -> Self {
        let (kv, controller) = (connection.kv(), Controller::new(number));
        Self { connection, kv, keys: keys.max(1), value, keep_alives: None, controller }
    }

    /// Makes the call with this number; the numbers of a load begin at 0.
    pub(super) async fn call(&mut self, kind: Kind, number: u64) -> Result<Counted> {
        let random = scatter(number);
        let (chosen, percent) = (random % self.keys, scatter(random) % 100);
        match kind {
            Kind::Range => self.range(chosen, false).await?,
            Kind::SerializableRange => self.range(chosen, true).await?,
            Kind::Mixed { reads_percent } if percent < reads_percent => {
                self.range(chosen, false).await?;
            }
            Kind::RangeBesidePuts if percent < 90 => self.range(chosen, false).await?,
            Kind::RangeBesidePuts => {
                self.kv.put(self.put(chosen)).await?;
                return Ok(Counted::No);
            }
            Kind::Put | Kind::Mixed { .. } => _ = self.kv.put(self.put(chosen)).await?,
            Kind::Fill { first, per_call: 1 } => _ = self.kv.put(self.put(first + number)).await?,
            Kind::Fill { first, per_call } => {
                let first = first + number * per_call;
                let put = |key| RequestOp { request: Some(Request::RequestPut(self.put(key))) };
                let success = (first..self.keys.min(first + per_call)).map(put).collect();
                self.kv.txn(TxnRequest { success, ..TxnRequest::default() }).await?;
            }
            Kind::Grant => {
                let request = LeaseGrantRequest { ttl: LEASE_SECONDS, id: lease(number) };
                self.connection.leases().lease_grant(request).await?;
            }
            Kind::KeepAlive => self.keep_alive(lease(chosen)).await?,
            Kind::Revoke => {
                let request = LeaseRevokeRequest { id: lease(number) };
                self.connection.leases().lease_revoke(request).await?;
            }
            Kind::Kubernetes => {
                let called = self.controller.call(&self.connection, &self.value, random).await?;
                return Ok(Counted::As(called));
            }
        }
        Ok(Counted::Yes)
    }

    fn put(&self, number: u64) -> PutRequest {
        PutRequest { key: key(number), value: self.value.clone(), ..PutRequest::default() }
    }

    async fn range(&mut self, number: u64, serializable: bool) -> Result<()> {
        let request = RangeRequest { key: key(number), serializable, ..RangeRequest::default() };
        Ok(self.kv.range(request).await.map(drop)?)
    }

    async fn keep_alive(&mut self, id: i64) -> Result<()> {
        let request = LeaseKeepAliveRequest { id };
        let (requests, mut responses) = match self.keep_alives.take() {
            Some((requests, responses)) => {
                requests.send(request).await?;
                (requests, responses)
            }
            None => {
                // Never full: the client waits for each response.
                let (requests, mut queue) = mpsc::channel(1);
                requests.send(request).await?;
                let stream = futures_util::stream::poll_fn(move |task| queue.poll_recv(task));
                (requests, self.connection.leases().lease_keep_alive(stream).await?.into_inner())
            }
        };
        let response = responses.message().await?.context("receive a keep-alive")?;
        ensure!(response.ttl > 0, "renew the lease {id:x}, which has ended");
        self.keep_alives = Some((requests, responses));
        Ok(())
    }
}

/// Returns the key with this number. As in real data, keys are not written in their order.
pub(super) fn key(number: u64) -> Bytes {
    format!("{}{:016x}", KEYS.0, scatter(number)).into()
}

/// Returns the id of a lease. The leases of an interrupted run have other ids.
fn lease(number: u64) -> i64 {
    (i64::from(std::process::id()) << 32) + number.cast_signed()
}

/// Maps a number one-to-one to a pseudo-random one.
fn scatter(number: u64) -> u64 {
    let round = |bits: u64| (bits ^ (bits >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    round(round(number.wrapping_add(1))).rotate_left(32)
}
