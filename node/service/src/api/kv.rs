//! The KV service: reads and writes of keys.

use etcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, kv_server::Kv,
};
use tonic::{Request, Response, Status, async_trait};

use super::error::ClientError;
use super::state::ApiState;
use crate::planted;
use node_core::kv::{self, Op};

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

#[async_trait]
impl Kv for ApiState {
    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<RangeResponse>, Status> {
        let request = request.into_inner();
        kv::check_range(&request).map_err(ClientError::from)?;
        // The second condition is a planted bug, which makes serializable reads wait for a leader
        // too. It is always false in `raft-node`.
        if !request.serializable || planted::serializable_reads_need_leader(self.shared().planted) {
            self.refuse_learner()?;
            self.read_barrier().await?;
        }
        let mut answer = self.read(|store| store.range(&request))?;
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let request = request.into_inner();
        kv::check_put(&request).map_err(ClientError::from)?;
        self.check_size(&request)?;
        let mut answer = expect_answer!(self.propose(Op::Put(request)).await?, Put);
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        let request = request.into_inner();
        kv::check_delete_range(&request).map_err(ClientError::from)?;
        self.check_size(&request)?;
        let answer = self.propose(Op::DeleteRange(request)).await?;
        let mut answer = expect_answer!(answer, DeleteRange);
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        let request = request.into_inner();
        kv::check_txn(&request, self.limits.max_txn_ops).map_err(ClientError::from)?;
        let mut answer = if kv::txn_writes(&request) {
            self.check_size(&request)?;
            expect_answer!(self.propose(Op::Txn(request)).await?, Txn)
        } else {
            if !kv::txn_is_serializable(&request) {
                self.read_barrier().await?;
            }
            self.read(|store| store.read_txn(&request))?
        };
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }

    async fn compact(
        &self,
        request: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        let request = request.into_inner();
        let mut answer = expect_answer!(self.propose(Op::Compact(request)).await?, Compact);
        if request.physical {
            self.sync_compaction().await?;
        }
        self.complete_header(&mut answer.header);
        Ok(Response::new(answer))
    }
}

impl ApiState {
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
