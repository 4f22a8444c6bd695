//! The tasks around the core of a member in a simulated lab. `raft-node` runs the same tasks on a
//! runtime. Here the world polls them after each step of the member.

use std::future::ready;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::cluster_server::Cluster as _;
use etcd_api::etcdserverpb::kv_server::Kv as _;
use etcd_api::etcdserverpb::lease_server::Lease as _;
use futures_util::future::{Either, select};
use node_core::causes::with_causes;
use node_core::member::MemberParts;
use node_core::request::Request;
use node_ctl::{Rpc, RpcAnswer};
use node_files::Files;
use node_service::api::{ApiState, ClientError, Credentials, LeaseService};
use node_service::config::Config;
use node_service::force_new_cluster::ForceRemovedMembers;
use node_service::image::StateImage;
use node_service::{compactor, copy, publish::publish};
use tokio::sync::oneshot;
use tonic::Status;

use crate::machine::ToolCall;
use crate::secrets::SimulatedSecrets;

/// Minimum time between two copies of the keys, per byte of the last copy. So a large state is
/// copied less often, as in `raft-node`.
const COPY_PAUSE_MICROS_PER_BYTE: u64 = 10;

/// The tasks of a running member.
pub(crate) struct Service {
    api: Arc<ApiState>,
    pub(crate) force_removed: ForceRemovedMembers,
    tasks: Vec<Request<()>>,
    /// Calls of `raft-ctl` in progress.
    calls: Vec<Request<()>>,
    /// Path of the copy of the keys.
    copy_path: PathBuf,
    entries_between_copies: u64,
    /// Applied index and time (microseconds) that must both be reached before the next copy.
    next_copy: (u64, u64),
}

impl Service {
    pub(crate) fn start(
        member: &MemberParts,
        config: &Config,
        force_removed: ForceRemovedMembers,
        files: &dyn Files,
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
            Request::new(handle, |_| async move { quota.guard_quota().await }),
        ];
        if let Some(retention) = config.auto_compaction {
            tasks.push(Request::new(handle, |handle| compactor::run(handle, retention)));
        }
        let copy_path = node_restore::directory::database(&config.data_dir);
        let entries_between_copies = config.snapshot_count;
        let copied = copy::last_entry_index(files, &copy_path);
        let next_copy = (copied.map_or(0, |index| index.saturating_add(entries_between_copies)), 0);
        Self {
            api,
            force_removed,
            tasks,
            calls: Vec::new(),
            copy_path,
            entries_between_copies,
            next_copy,
        }
    }

    /// Continues all tasks and calls.
    pub(crate) fn poll(&mut self) {
        self.tasks.retain_mut(|task| task.poll().is_none());
        self.calls.retain_mut(|call| call.poll().is_none());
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

    /// Writes `member/snap/db` if the member started without a valid one, or if enough entries were
    /// applied and enough time has passed since the last copy.
    pub(crate) fn copy_if_due(&mut self, files: &dyn Files, now_micros: u64) {
        let (index, at_micros) = self.next_copy;
        if now_micros >= at_micros && self.api.shared().state.applied().index.0 >= index {
            self.copy(files, now_micros);
        }
    }

    /// Writes `member/snap/db`. After an error the old copy stays, as in `raft-node`.
    pub(crate) fn copy(&mut self, files: &dyn Files, now_micros: u64) {
        let pinned = self.api.shared().state.pin();
        let index = pinned.applied().index.0.saturating_add(self.entries_between_copies);
        let bytes = copy::write_copy(files, pinned, &self.copy_path).unwrap_or(0);
        self.next_copy = (index, now_micros + bytes * COPY_PAUSE_MICROS_PER_BYTE);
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
        Rpc::Status(_) => RpcAnswer::Status(api.status()),
        Rpc::HashKv(request) => RpcAnswer::HashKv(api.hash_kv(request)?),
        Rpc::MoveLeader(request) => RpcAnswer::MoveLeader(api.move_leader(request).await?),
        Rpc::Defragment(_) => {
            RpcAnswer::Defragment(api.defragment(|state| ready(Ok(state.defragment()))).await?)
        }
    })
}

/// Returns the state as etcd's database file, with its hash.
async fn snapshot(api: &ApiState) -> Result<Bytes, Status> {
    api.sync_state().await?;
    let mut file = Vec::new();
    StateImage::new(api.shared().state.pin())
        .and_then(|image| image.write_with_hash(&mut file))
        .map_err(|error| Status::data_loss(with_causes(&error)))?;
    Ok(file.into())
}
