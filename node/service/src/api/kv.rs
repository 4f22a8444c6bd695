//! The KV service: reads and writes of keys.

use std::sync::Arc;

use etcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, kv_server::Kv,
};
use tonic::{Request, Response, Status, async_trait};

use super::bounds::Collected;
use super::budget::Reservation;
use super::caller::Credentials;
use super::error::ClientError;
use super::state::ApiState;
use crate::planted;
use node_core::kv::{self, Op, Right};

/// Extracts the response of the expected kind. Any other kind is a bug in this program, not an
/// error of the request.
macro_rules! expect_answer {
    ($response:expr, $kind:ident) => {
        match $response {
            kv::Response::$kind(answer) => answer,
            other => unreachable!("{} is answered by {other:?}", stringify!($kind)),
        }
    };
}
pub(super) use expect_answer;

/// Returns a gRPC response. A large one has its reservation as an extension.
fn respond<T>(message: T, reservation: Option<Arc<Reservation>>) -> Response<T> {
    let mut response = Response::new(message);
    if let Some(reservation) = reservation {
        response.extensions_mut().insert(reservation);
    }
    response
}

#[async_trait]
impl Kv for ApiState {
    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<RangeResponse>, Status> {
        let (from, request) = Credentials::split(request);
        kv::check_range(&request).map_err(ClientError::from)?;
        // The second condition is a planted bug, which makes serializable reads wait for a leader
        // too. It is always false in `raft-node`.
        if !request.serializable || planted::serializable_reads_need_leader(self.shared().planted) {
            self.refuse_learner()?;
            self.barrier_for_keys().await?;
        }
        let read = self.read_in_steps(&from, |store, access| {
            access.keys(Right::Read, &request.key, &request.range_end)?;
            Ok(store.begin_range(&request)?)
        });
        let (answer, reservation) = read.await?;
        let mut answer = expect_answer!(answer, Range);
        self.shared().metrics.operations.count_range();
        self.complete_header(&mut answer.header);
        Ok(respond(answer, reservation))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let (from, request) = Credentials::split(request);
        kv::check_put(&request).map_err(ClientError::from)?;
        self.check_size(&request)?;
        let mut answer = expect_answer!(self.write(&from, Op::Put(request)).await?.0, Put);
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        let (from, request) = Credentials::split(request);
        kv::check_delete_range(&request).map_err(ClientError::from)?;
        self.check_size(&request)?;
        let (answer, reservation) = self.write(&from, Op::DeleteRange(request)).await?;
        let mut answer = expect_answer!(answer, DeleteRange);
        self.complete_header(&mut answer.header);
        Ok(respond(answer, reservation))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        let (from, request) = Credentials::split(request);
        Ok(self.transact(&from, request).await?)
    }

    async fn compact(
        &self,
        request: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        let (from, request) = Credentials::split(request);
        let mut answer =
            expect_answer!(self.propose_as(&from, Op::Compact(request)).await?, Compact);
        if request.physical {
            self.sync_compaction().await?;
        }
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }
}

impl ApiState {
    /// Waits until a read of keys is linearizable. The wait can bring the alarm of a pause.
    async fn barrier_for_keys(&self) -> Result<(), ClientError> {
        self.refuse_while_in_doubt()?;
        self.read_barrier().await?;
        self.refuse_while_in_doubt()
    }

    /// Refuses a linearizable read of keys in a paused cluster, and at a healing member. The answer of
    /// that member would be right, but `etcdctl endpoint health` takes it as proof that the member
    /// counts for a quorum.
    fn refuse_while_in_doubt(&self) -> Result<(), ClientError> {
        if self.handle.status().is_cluster_paused() {
            return Err(node_core::handle::Refusal::ClusterPaused.into());
        }
        if self.handle.status().is_healing() { Err(ClientError::Healing) } else { Ok(()) }
    }

    /// Runs a transaction in the name of the sender.
    pub async fn transact(
        &self,
        from: &Credentials,
        request: TxnRequest,
    ) -> Result<Response<TxnResponse>, ClientError> {
        kv::check_txn(&request, self.limits.max_txn_ops)?;
        let (mut answer, reservation) = if kv::txn_writes(&request) {
            self.check_size(&request)?;
            self.check_txn_cost(from, &request).await?;
            let (answer, reservation) = self.write(from, Op::Txn(request)).await?;
            (expect_answer!(answer, Txn), reservation)
        } else {
            if !kv::txn_is_serializable(&request) {
                self.barrier_for_keys().await?;
            }
            self.check_txn_cost(from, &request).await?;
            let read = self.read_in_steps(from, |store, access| {
                access.txn(&request)?;
                store.begin_txn(&request)
            });
            let (answer, reservation) = read.await?;
            let answer = expect_answer!(answer, Txn);
            self.shared().metrics.operations.count_txn(&request, &answer);
            (answer, reservation)
        };
        self.complete_header(&mut answer.header);
        Ok(respond(answer, reservation))
    }

    async fn write(&self, from: &Credentials, op: Op) -> Result<Collected, ClientError> {
        let response = self.propose_as(from, op).await?;
        self.collect_after_write(response).await
    }

    /// Refuses a linearizable read on a learner. A learner can be far behind without noticing, so
    /// it answers only serializable reads. `Dispatch` refuses most other methods on a learner by
    /// their names.
    fn refuse_learner(&self) -> Result<(), ClientError> {
        if self.handle.status().is_learner() {
            return Err(ClientError::Learner);
        }
        Ok(())
    }
}
