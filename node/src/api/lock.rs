//! The Lock service. The first client in the [queue](super::queue) of a name holds the lock.

use etcd_api::v3lockpb::{
    LockRequest, LockResponse, UnlockRequest, UnlockResponse, lock_server::Lock,
};
use tonic::{Request, Response, Status, async_trait};

use super::caller::{Caller, without_code};
use super::queue::{Candidate, Queues};

#[async_trait]
impl Lock for Queues {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        let (caller, LockRequest { name, lease }) = Caller::of(&self.api, request);
        let candidate =
            Candidate { name, lease, value: None, expired: "mutex: session is expired" };
        let turn = self.wait(caller, candidate).await.map_err(without_code)?;
        Ok(Response::new(LockResponse { header: turn.confirmed, key: turn.place.key }))
    }

    async fn unlock(
        &self,
        request: Request<UnlockRequest>,
    ) -> Result<Response<UnlockResponse>, Status> {
        let (caller, UnlockRequest { key }) = Caller::of(&self.api, request);
        let header = caller.delete(key).await.map_err(without_code)?;
        Ok(Response::new(UnlockResponse { header }))
    }
}
