//! Calls of the KV, Lease and Watch services in the name of a client.
//!
//! Locks and elections are built from these calls. Each call has the metadata and the extensions of
//! the client's request, so the services check the permissions of this client.

use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantRequest, ResponseHeader, TxnRequest, TxnResponse,
    WatchCreateRequest, WatchRequest, WatchResponse, kv_server::Kv, lease_server::Lease,
    watch_client::WatchClient, watch_request::RequestUnion, watch_server::WatchServer,
};
use futures_util::stream;
use tonic::{Extensions, Request, Status, Streaming, metadata::MetadataMap};

use super::pieces::OwnBody;
use super::watch::WatchService;
use node_core::handle::Refusal;
use node_core::kv::{Access, Right};
use node_service::api::{ApiState, ClientError, Credentials, LeaseService, grpc_status};

/// Time to live of the lease for a request that names none, in seconds. Same as in etcd.
const SESSION_SECONDS: i64 = 60;

/// The client of one request.
pub(super) struct Caller {
    pub(super) api: Arc<ApiState>,
    metadata: MetadataMap,
    extensions: Extensions,
}

impl Caller {
    /// Splits a request into its client and its message.
    pub(super) fn of<T>(api: &Arc<ApiState>, request: Request<T>) -> (Self, T) {
        let (metadata, extensions, message) = request.into_parts();
        (Self { api: api.clone(), metadata, extensions }, message)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), self.extensions.clone(), message)
    }

    /// Returns `lease`, or a new lease if `lease` is 0. The member does not renew the new lease.
    pub(super) async fn session(&self, lease: i64) -> Result<i64, Status> {
        if lease != 0 {
            return Ok(lease);
        }
        let request = self.request(LeaseGrantRequest { ttl: SESSION_SECONDS, id: 0 });
        Ok(LeaseService(self.api.clone()).lease_grant(request).await?.into_inner().id)
    }

    pub(super) async fn txn(&self, txn: TxnRequest) -> Result<TxnResponse, Status> {
        Ok(self.api.txn(self.request(txn)).await?.into_inner())
    }

    /// Runs a transaction that only reads. Repeats it if a change of the Raft leader interrupts it,
    /// because a client that has waited for a long time must not lose its place for this reason.
    pub(super) async fn read(&self, txn: TxnRequest) -> Result<TxnResponse, Status> {
        let from = Credentials::of(&self.request(()));
        loop {
            match self.api.transact(&from, txn.clone()).await {
                Err(ClientError::Refused(Refusal::LeaderChanged | Refusal::TimedOutLeaderLost)) => {
                }
                answer => return Ok(answer?.into_inner()),
            }
        }
    }

    /// Checks that the client may write a key.
    pub(super) async fn may_write(&self, key: &Bytes) -> Result<(), Status> {
        let from = Credentials::of(&self.request(()));
        let check = |access: Access<'_>| access.keys(Right::Write, key, &Bytes::new());
        Ok(self.api.authorize(&from, check).await?)
    }

    pub(super) async fn delete(&self, key: Bytes) -> Result<Option<ResponseHeader>, Status> {
        let request = self.request(DeleteRangeRequest { key, ..DeleteRangeRequest::default() });
        Ok(self.api.delete_range(request).await?.into_inner().header)
    }

    /// Opens one stream with these watches.
    pub(super) async fn watch(&self, watches: Vec<WatchCreateRequest>) -> Result<Changes, Status> {
        let requests: Vec<_> = watches
            .into_iter()
            .map(|create| WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })
            .collect();
        // The service accepts only an encoded stream of requests, which tonic's client provides.
        let service = WatchServer::new(WatchService(self.api.clone()));
        let service = tower::util::MapResponse::new(service, OwnBody::apply);
        let mut client = WatchClient::new(service).max_decoding_message_size(usize::MAX);
        Ok(Changes(client.watch(self.request(stream::iter(requests))).await?.into_inner()))
    }
}

/// The responses of a watch stream.
pub(super) struct Changes(Streaming<WatchResponse>);

impl Changes {
    /// Waits for the next response with events. Returns `None` if a compaction has removed events
    /// that the stream has not reported; the caller must then read the keys again.
    pub(super) async fn next(&mut self) -> Result<Option<WatchResponse>, Status> {
        loop {
            let response = self.0.message().await?.ok_or_else(|| grpc_status(Refusal::Stopped))?;
            if response.compact_revision != 0 {
                return Ok(None);
            }
            if response.canceled {
                return Err(Status::unknown(response.cancel_reason));
            }
            if !response.events.is_empty() {
                return Ok(Some(response));
            }
        }
    }
}

/// Returns an error as the Lock and Election services of etcd report it: they keep the text of the
/// call that failed, but not its code.
#[expect(clippy::needless_pass_by_value, reason = "the argument of `map_err`")]
pub(super) fn without_code(status: Status) -> Status {
    Status::unknown(status.message())
}
