//! The tasks around the core of a member in a simulated lab. `raft-node` runs the same tasks on a
//! runtime. Here the world polls them after each step of the member.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::cluster_server::Cluster as _;
use etcd_api::etcdserverpb::kv_server::Kv as _;
use etcd_api::etcdserverpb::lease_server::Lease as _;
use futures_util::future::{Either, select};
use node_core::kv::{Op, Response};
use node_core::member::MemberParts;
use node_core::request::Request;
use node_ctl::{Rpc, RpcAnswer};
use node_restore::files::{Files, Readers};
use node_service::api::{ApiState, ClientError, Credentials, LeaseService, Limits};
use node_service::config::Config;
use node_service::image::{ImageError, StateImage};
use node_service::{compactor, copy, publish::publish};
use node_text::with_causes;
use tokio::sync::oneshot;
use tonic::Status;

use crate::machine::ToolCall;
use crate::secrets::SimulatedSecrets;

/// Minimum time between two copies of the keys, per byte of the last copy. The simulation always
/// writes the whole file, so it copies a large state less often.
const COPY_PAUSE_MICROS_PER_BYTE: u64 = 10;

const COPY_DELAY_MICROS: u64 = copy::COPY_DELAY.as_micros() as u64;

/// The tasks of a running member.
pub(crate) struct Service {
    api: Arc<ApiState>,
    tasks: Vec<Request<()>>,
    /// Calls of `raft-ctl` in progress.
    calls: Vec<Request<()>>,
    /// The value of `--data-dir`.
    pub(crate) data_dir: PathBuf,
    /// Path of the copy of the keys.
    copy_path: PathBuf,
    /// Index of the last entry in the copy; `None` without a copy.
    copied_index: Option<u64>,
    /// Earliest time of the next copy, microseconds.
    copy_due_micros: u64,
}

impl Service {
    pub(crate) fn start(
        member: &MemberParts,
        config: &Config,
        files: &dyn Files,
        now_micros: u64,
    ) -> Self {
        let handle = &member.handle;
        let flush = member.flush_queue.clone();
        let seed = handle.shared().member.0.wrapping_add(handle.shared().pending.boot());
        let secrets = Arc::new(SimulatedSecrets::new(seed));
        let api =
            Arc::new(ApiState::new(handle.clone(), flush, config, secrets, Default::default()));
        let quota = api.clone();
        let mut tasks = vec![
            Request::new(handle, |handle| {
                publish(handle, config.name.clone(), config.client_urls())
            }),
            Request::new(handle, |_| async move { quota.monitor_quota().await }),
        ];
        if let Some(retention) = config.auto_compaction {
            tasks.push(Request::new(handle, |handle| compactor::run(handle, retention)));
        }
        let copy_path = node_restore::directory::database(&config.data_dir);
        let copied_index = copy::last_entry_index(files, &copy_path);
        let copy_due_micros = copied_index.map_or(0, |_| now_micros + COPY_DELAY_MICROS);
        let calls = Vec::new();
        let data_dir = config.data_dir.clone();
        Self { api, tasks, calls, data_dir, copy_path, copied_index, copy_due_micros }
    }

    /// Continues all tasks and calls.
    pub(crate) fn poll(&mut self) {
        self.tasks.retain_mut(|task| task.poll().is_none());
        self.calls.retain_mut(|call| call.poll().is_none());
    }

    /// The limits of a request, from the member's flags.
    pub(crate) fn limits(&self) -> &Limits {
        &self.api.limits
    }

    /// Sends a valid write of the lab's clients through the member's limits and its quota.
    pub(crate) fn propose(&self, mut op: Op) -> Request<Result<Response, ClientError>> {
        if let Op::LeaseGrant { ttl_seconds, .. } = &mut op {
            *ttl_seconds = self.api.limits.min_lease_ttl_seconds.max(*ttl_seconds);
        }
        let api = self.api.clone();
        Request::new(&self.api.handle, |_| async move {
            // The first byte is the kind of the operation, and no part of the request.
            if op.encoded_bytes() - 1 > api.limits.max_request_bytes {
                return Err(ClientError::TooLarge);
            }
            api.propose(api.shared().own(op)).await
        })
    }

    pub(crate) fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }

    /// Begins to answer a call of `raft-ctl`.
    pub(crate) fn accept(&mut self, call: ToolCall) {
        let api = self.api.clone();
        let mut call = Request::new(&self.api.handle, |_| async move {
            match call {
                ToolCall::Rpc(rpc, sender) => reply(sender, answer(api, rpc)).await,
                ToolCall::Snapshot(sender) => reply(sender, snapshot(&api)).await,
            }
        });
        if call.poll().is_none() {
            self.calls.push(call);
        }
    }

    /// Writes `member/snap/db` if it is missing, or some time after a change, as `raft-node` does.
    pub(crate) fn copy_if_due(&mut self, files: &dyn Files, now_micros: u64) {
        if self.copied_index == Some(self.api.shared().status.flushed().0) {
            self.copy_due_micros = self.copy_due_micros.max(now_micros + COPY_DELAY_MICROS);
        } else if now_micros >= self.copy_due_micros {
            self.copy(files, now_micros);
        }
    }

    /// Writes `member/snap/db`.
    pub(crate) fn copy(&mut self, files: &dyn Files, now_micros: u64) {
        let pinned = self.api.shared().state.pin();
        self.copied_index = Some(pinned.applied().index.0);
        let write = || {
            let stop = |error: &ImageError| error.stop_if_unreadable(self.api.shared());
            let image = StateImage::new(&self.api.shared().state, pinned).inspect_err(stop).ok()?;
            let dir = self.copy_path.parent()?;
            for dir in dir.ancestors().collect::<Vec<_>>().into_iter().rev() {
                // Most of these directories exist.
                files.create_dir(dir, Readers::Owner).ok();
            }
            let mut file = files.create(&self.copy_path, Readers::Owner).ok()?;
            image.write(&mut file).inspect_err(stop).ok()?;
            file.sync_all().and_then(|()| files.sync_dir(dir)).ok().map(|()| image.bytes())
        };
        // A member continues without a copy.
        let pause_micros = write().unwrap_or(0) * COPY_PAUSE_MICROS_PER_BYTE;
        self.copy_due_micros = now_micros + pause_micros.max(COPY_DELAY_MICROS);
    }
}

/// Sends the answer to a call. If the caller has given up, the call is cancelled, as by gRPC.
/// Otherwise a write that has timed out would still be sent to the next leader.
async fn reply<T>(mut sender: oneshot::Sender<T>, answer: impl Future<Output = T>) {
    let answer = match select(pin!(sender.closed()), pin!(answer)).await {
        Either::Left(_) => return,
        Either::Right((answer, _)) => answer,
    };
    sender.send(answer).ok(); // The caller may give up at this moment.
}

/// Calls a method of a gRPC service directly.
macro_rules! call {
    ($service:ident . $method:ident, $request:ident) => {
        $service.$method(tonic::Request::new($request)).await?.into_inner()
    };
}

/// Hands a call to its service.
async fn answer(api: Arc<ApiState>, rpc: Rpc) -> Result<RpcAnswer, Status> {
    if api.handle.status().is_learner() && !matches!(rpc, Rpc::Range(_) | Rpc::Status(_)) {
        return Err(ClientError::Learner.into());
    }
    let leases = LeaseService(api.clone());
    Ok(match rpc {
        Rpc::Range(request) => RpcAnswer::Range(call!(api.range, request)),
        Rpc::Put(request) => RpcAnswer::Put(call!(api.put, request)),
        Rpc::Delete(request) => RpcAnswer::Delete(call!(api.delete_range, request)),
        Rpc::Txn(request) => RpcAnswer::Txn(call!(api.txn, request)),
        Rpc::Compact(request) => RpcAnswer::Compact(call!(api.compact, request)),
        Rpc::Grant(request) => RpcAnswer::Grant(call!(leases.lease_grant, request)),
        Rpc::Revoke(request) => RpcAnswer::Revoke(call!(leases.lease_revoke, request)),
        Rpc::TimeToLive(request) => {
            RpcAnswer::TimeToLive(call!(leases.lease_time_to_live, request))
        }
        Rpc::Leases(request) => RpcAnswer::Leases(call!(leases.lease_leases, request)),
        Rpc::MemberList(request) => RpcAnswer::MemberList(call!(api.member_list, request)),
        Rpc::MemberAdd(request) => RpcAnswer::MemberAdd(call!(api.member_add, request)),
        Rpc::MemberRemove(request) => RpcAnswer::MemberRemove(call!(api.member_remove, request)),
        Rpc::MemberUpdate(request) => RpcAnswer::MemberUpdate(call!(api.member_update, request)),
        Rpc::MemberPromote(request) => RpcAnswer::MemberPromote(call!(api.member_promote, request)),
        Rpc::Alarms(request) => {
            RpcAnswer::Alarms(api.alarm(&Credentials::default(), request).await?)
        }
        Rpc::Disarm(request) => {
            RpcAnswer::Disarm(api.alarm(&Credentials::default(), request).await?)
        }
        Rpc::Status(_) => {
            api.authorize_status(&Credentials::default()).await?;
            RpcAnswer::Status(api.status())
        }
        Rpc::HashKv(request) => RpcAnswer::HashKv(api.hash_kv(request)?),
        Rpc::MoveLeader(request) => RpcAnswer::MoveLeader(api.move_leader(request).await?),
        Rpc::Defragment(_) => {
            RpcAnswer::Defragment(api.defragment(async { Ok(api.rewrite_state()) }).await?)
        }
    })
}

/// Returns the state as etcd's database file, with its hash.
async fn snapshot(api: &ApiState) -> Result<Bytes, Status> {
    let pinned = api.pin_state(&Credentials::default()).await?;
    let mut file = Vec::new();
    StateImage::new(&api.shared().state, pinned)
        .and_then(|image| image.write_with_hash(&mut file))
        .inspect_err(|error| error.stop_if_unreadable(api.shared()))
        .map_err(|error| Status::data_loss(with_causes(&error)))?;
    Ok(file.into())
}
