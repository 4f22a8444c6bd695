//! The Election service. The first client in the [queue](super::queue) of a name leads.
//!
//! These are elections among clients. They have nothing to do with the Raft leader.

use std::collections::VecDeque;

use bytes::Bytes;
use etcd_api::etcdserverpb::{RangeRequest, ResponseHeader, WatchCreateRequest};
use etcd_api::mvccpb::{KeyValue, event::EventType};
use etcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse, election_server::Election,
};
use futures_util::{StreamExt, stream};
use tonic::{Code, Request, Response, Status, async_trait};

use super::caller::{Caller, Changes, without_code};
use super::queue::{Candidate, Place, Queues, first_of, found, reads, revision_of};
use node_service::api::ResponseStream;

#[async_trait]
impl Election for Queues {
    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let (caller, CampaignRequest { name, lease, value }) = Caller::of(&self.api, request);
        let expired = "election: session expired";
        let candidate = Candidate { name: name.clone(), lease, value: Some(value), expired };
        let turn = self.wait(caller, candidate).await.map_err(without_code)?;
        let Place { key, revision, lease } = turn.place;
        let leader = Some(LeaderKey { name, key, rev: revision, lease });
        Ok(Response::new(CampaignResponse { header: turn.entered, leader }))
    }

    async fn proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<Response<ProclaimResponse>, Status> {
        let (caller, ProclaimRequest { leader, value }) = Caller::of(&self.api, request);
        let mut place = place_of(leader)?;
        // The key must keep a lease, or the leadership would never end.
        place.lease = caller.session(place.lease).await.map_err(without_code)?;
        let answer = caller.txn(place.put(value)).await.map_err(without_code)?;
        if !answer.succeeded {
            return Err(Status::unknown("election: not leader"));
        }
        Ok(Response::new(ProclaimResponse { header: answer.header }))
    }

    async fn leader(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<LeaderResponse>, Status> {
        let (caller, LeaderRequest { name }) = Caller::of(&self.api, request);
        let state = caller.read(reads([first_of(&name)])).await.map_err(without_code)?;
        let leader = found(&state, 0).ok_or_else(|| Status::unknown("election: no leader"))?;
        Ok(Response::new(LeaderResponse { header: state.header, kv: Some(leader.clone()) }))
    }

    type ObserveStream = ResponseStream<LeaderResponse>;

    async fn observe(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let (caller, LeaderRequest { name }) = Caller::of(&self.api, request);
        let observer = Observer { caller, name, leader: None, ready: VecDeque::new() };
        let answers = stream::try_unfold(observer, |mut observer| async move {
            match observer.next().await {
                Ok(answer) => Ok(Some((answer, observer))),
                Err(status) if status.code() == Code::Unavailable => Err(status),
                // As in etcd, the stream of a client without permission ends without an error.
                Err(_) => Ok(None),
            }
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn resign(
        &self,
        request: Request<ResignRequest>,
    ) -> Result<Response<ResignResponse>, Status> {
        let (caller, ResignRequest { leader }) = Caller::of(&self.api, request);
        let answer = caller.txn(place_of(leader)?.delete()).await.map_err(without_code)?;
        Ok(Response::new(ResignResponse { header: answer.header }))
    }
}

fn place_of(leader: Option<LeaderKey>) -> Result<Place, Status> {
    let leader = leader.ok_or_else(|| Status::unknown(r#""leader" field must be provided"#))?;
    Ok(Place { key: leader.key, revision: leader.rev, lease: leader.lease })
}

/// Follows the leaders of one election and their values.
struct Observer {
    caller: Caller,
    name: Bytes,
    /// Changes of the current leader's key; `None` if the leader is not known.
    leader: Option<Changes>,
    /// Responses that are not sent yet: at most the events of one watch response.
    ready: VecDeque<LeaderResponse>,
}

impl Observer {
    async fn next(&mut self) -> Result<LeaderResponse, Status> {
        loop {
            if let Some(response) = self.ready.pop_front() {
                return Ok(response);
            }
            let Some(changes) = &mut self.leader else {
                let (header, leader) = wait_for_leader(&self.caller, &self.name).await?;
                let watch = WatchCreateRequest {
                    key: leader.key.clone(),
                    start_revision: header.revision + 1,
                    ..WatchCreateRequest::default()
                };
                self.leader = Some(self.caller.watch(vec![watch]).await?);
                return Ok(LeaderResponse { header: Some(header), kv: Some(leader) });
            };
            let Some(response) = changes.next().await? else {
                self.leader = None;
                continue;
            };
            for event in response.events {
                if event.r#type() == EventType::Delete {
                    self.leader = None;
                    break;
                }
                self.ready.push_back(LeaderResponse { header: response.header, kv: event.kv });
            }
        }
    }
}

/// Returns the leader's key, and a header with a revision at which it leads. Waits if the election
/// has no leader.
async fn wait_for_leader(
    caller: &Caller,
    name: &[u8],
) -> Result<(ResponseHeader, KeyValue), Status> {
    loop {
        let state = caller.read(reads([first_of(name)])).await?;
        if let Some(leader) = found(&state, 0) {
            return Ok((state.header.unwrap_or_default(), leader.clone()));
        }
        let RangeRequest { key, range_end, .. } = first_of(name);
        let start_revision = revision_of(&state) + 1;
        let watch = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        // The queue is empty, so its first event creates the leader's key.
        if let Some(response) = caller.watch(vec![watch]).await?.next().await?
            && let Some(leader) = response.events.into_iter().find_map(|event| event.kv)
        {
            let header = response.header.unwrap_or_default();
            return Ok((ResponseHeader { revision: leader.mod_revision, ..header }, leader));
        }
    }
}
