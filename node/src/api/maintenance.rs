//! The Maintenance service. It gives the long requests a thread of their own.

use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeRequest,
    DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest,
    MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
    downgrade_request::DowngradeAction, maintenance_server::Maintenance,
};
use futures_util::{StreamExt, TryStreamExt, stream};
use node_text::with_causes;
use sha2::{Digest, Sha256};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
};
use tonic::{Request, Response, Status, async_trait};

use node_core::storage::StateError;
use node_service::api::{ApiState, ClientConnection, Credentials, ResponseStream};
use node_service::image::{ImageError, StateImage};

/// Maximum number of snapshot pieces waiting to be sent.
const MAX_QUEUED_PIECES: usize = 32;

/// The Maintenance service.
pub(super) struct MaintenanceService(pub(super) Arc<ApiState>);

#[async_trait]
impl Maintenance for MaintenanceService {
    async fn alarm(
        &self,
        request: Request<AlarmRequest>,
    ) -> Result<Response<AlarmResponse>, Status> {
        let (from, request) = Credentials::split(request);
        self.0.alarm(&from, request).await.map(Response::new)
    }

    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        // etcd 3.5.30 allows only root; later versions allow every user.
        self.0.authorize_status(&Credentials::of(&request)).await?;
        Ok(Response::new(self.0.status()))
    }

    async fn defragment(
        &self,
        request: Request<DefragmentRequest>,
    ) -> Result<Response<DefragmentResponse>, Status> {
        self.0.authorize_whole_state(&Credentials::of(&request)).await?;
        let on_thread = async {
            let api = self.0.clone();
            let done = tokio::task::spawn_blocking(move || defragment(&api)).await;
            done.map_err(|panic| Status::internal(panic.to_string()))
        };
        self.0.defragment(on_thread).await.map(Response::new)
    }

    async fn hash(&self, request: Request<HashRequest>) -> Result<Response<HashResponse>, Status> {
        let hashed = self.hash_kv(request.map(|_| HashKvRequest { revision: 0 })).await?;
        Ok(hashed.map(|HashKvResponse { header, hash, .. }| HashResponse { header, hash }))
    }

    async fn hash_kv(
        &self,
        request: Request<HashKvRequest>,
    ) -> Result<Response<HashKvResponse>, Status> {
        self.0.authorize_whole_state(&Credentials::of(&request)).await?;
        // This can take long, so the runtime moves other tasks to another thread.
        tokio::task::block_in_place(|| self.0.hash_kv(request.into_inner())).map(Response::new)
    }

    type SnapshotStream = ResponseStream<SnapshotResponse>;

    async fn snapshot(
        &self,
        request: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let from = Credentials::of(&request);
        let pinned = self.0.pin_state(&from).await?;
        let user = self.0.stream_user(&from)?;
        let (pieces, received) = mpsc::channel(MAX_QUEUED_PIECES);
        limit_growth(&self.0, pieces.downgrade());
        let (size_sender, size_receiver) = oneshot::channel();
        let timer = self.0.shared().metrics.snapshot_seconds.start_timer();
        let api = self.0.clone();
        let sending = tokio::task::spawn_blocking(move || {
            let _timer = timer;
            let sent = StateImage::new(&api.shared().state, pinned).and_then(|image| {
                // The client may have disconnected.
                size_sender.send(image.bytes()).ok();
                image.send(&pieces)
            });
            sent.inspect_err(|error| error.stop_if_unreadable(api.shared()))
        });
        let Ok(bytes) = size_receiver.await else {
            return Err(match sending.await {
                Ok(Err(error)) => Status::data_loss(with_causes(&error)),
                other => Status::internal(format!("the snapshot ended early: {other:?}")),
            });
        };
        let api = self.0.clone();
        let responses = snapshot_responses(received, bytes, sending).map(move |response| {
            api.read(|store| Ok(store.stream_access(user.as_ref())?.root()?))?;
            response
        });
        Ok(Response::new(responses.boxed()))
    }

    async fn move_leader(
        &self,
        request: Request<MoveLeaderRequest>,
    ) -> Result<Response<MoveLeaderResponse>, Status> {
        self.0.authorize(&Credentials::of(&request), |access| access.root()).await?;
        self.0.move_leader(request.into_inner()).await.map(Response::new)
    }

    async fn downgrade(
        &self,
        request: Request<DowngradeRequest>,
    ) -> Result<Response<DowngradeResponse>, Status> {
        self.0.authorize(&Credentials::of(&request), |access| access.root()).await?;
        let DowngradeRequest { action, version } = request.into_inner();
        Err(match DowngradeAction::try_from(action) {
            Ok(DowngradeAction::Cancel) => {
                Status::failed_precondition("etcdserver: no inflight downgrade job")
            }
            Ok(_) if !is_version(&version) => {
                Status::invalid_argument("etcdserver: wrong downgrade target version format")
            }
            // No other version of this server is a valid downgrade target.
            Ok(_) => Status::invalid_argument("etcdserver: invalid downgrade target version"),
            Err(_) => Status::unknown("etcdserver: unknown method"),
        })
    }
}

/// Gives a snapshot half of the room that is left below the quota. While it is open, the state
/// cannot reuse its pages, and grows. Beyond this share, the snapshot must not wait for its client.
fn limit_growth(api: &Arc<ApiState>, pieces: mpsc::WeakSender<Bytes>) {
    let bytes = api.handle.status().state_bytes();
    let room = api.limits.quota_bytes.saturating_sub(bytes);
    // Without room the writes have stopped already, and a backup is more important.
    let Some(connection) = ClientConnection::current().filter(|_| room > 0) else { return };
    let api = api.clone();
    connection.limit_snapshot(move || {
        let waits_for_client = pieces.upgrade()?.capacity() == 0;
        Some(waits_for_client && api.handle.status().state_bytes() > bytes + room / 2)
    });
}

/// Defragments the state and updates the metrics. This continues if the client stops waiting.
fn defragment(api: &ApiState) -> Result<(), StateError> {
    let metrics = &api.shared().metrics;
    metrics.defragments.inc();
    let done = metrics.defragment_seconds.observe_closure_duration(|| api.rewrite_state());
    api.handle.status().measure(&api.shared().state);
    metrics.defragments.dec();
    done
}

/// Whether a text is a version as parsed by etcd: two numbers, or three with an optional suffix.
fn is_version(text: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let numbers = text.split(['-', '+']).next().unwrap_or_default();
    let count = numbers.split('.').filter(|part| is_number(part)).count();
    count == numbers.split('.').count() && (count == 3 || (count == 2 && numbers == text))
}

/// Converts the pieces of a snapshot to etcd's messages. As in etcd, the remaining size does not
/// include the final hash. If the snapshot is incomplete, the stream ends with an error.
///
/// The hash is computed here, while another thread reads the next rows.
fn snapshot_responses(
    received: mpsc::Receiver<Bytes>,
    bytes: u64,
    sending: JoinHandle<Result<(), ImageError>>,
) -> ResponseStream<SnapshotResponse> {
    let pieces = stream::unfold(Some((received, sending, Sha256::new())), |rest| async move {
        let (mut received, sending, mut hash) = rest?;
        if let Some(piece) = received.recv().await {
            hash.update(&piece);
            return Some((Ok(piece), Some((received, sending, hash))));
        }
        let last = match sending.await {
            Ok(Ok(())) => Ok(Bytes::copy_from_slice(&hash.finalize())),
            Ok(Err(error)) => Err(Status::data_loss(with_causes(&error))),
            Err(panic) => Err(Status::internal(panic.to_string())),
        };
        Some((last, None))
    });
    let mut remaining_bytes = bytes;
    let response = move |blob: Bytes| {
        remaining_bytes = remaining_bytes.saturating_sub(blob.len() as u64);
        // etcd 3.5 sends no header here.
        SnapshotResponse { header: None, remaining_bytes, blob, version: String::new() }
    };
    pieces.map_ok(response).fuse().boxed()
}
