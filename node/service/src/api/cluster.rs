//! The Cluster service: lists and changes members.
//!
//! As in etcd, the headers of its responses have the revision 0.

use etcd_api::etcdserverpb::{
    Member as WireMember, MemberAddRequest, MemberAddResponse, MemberListRequest,
    MemberListResponse, MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest,
    MemberRemoveResponse, MemberUpdateRequest, MemberUpdateResponse, cluster_server::Cluster,
};
use node_protocol::MemberId;
use tonic::{Request, Response, Status, async_trait};

use super::caller::Credentials;
use super::error::{Bound, ClientError, grpc_status};
use super::state::ApiState;
use node_core::cluster::{ChangeError, Member, MemberChange, member_id};
use node_core::handle::Refusal;
use node_protocol::identity::urls::Url;

/// Maximum length of a member's peer URLs together, in bytes. The list of all members must fit into
/// one frame.
const MAX_URL_BYTES: usize = 32 << 10;

#[async_trait]
impl Cluster for ApiState {
    async fn member_add(
        &self,
        request: Request<MemberAddRequest>,
    ) -> Result<Response<MemberAddResponse>, Status> {
        let (from, MemberAddRequest { peer_urls, is_learner }) = Credentials::split(request);
        let peer_urls = sorted_valid_urls(peer_urls)?;
        let added_at = self.shared().clock.wall_millis() / 1000;
        let member = Member {
            id: member_id(&peer_urls, &self.token, Some(added_at)),
            name: String::new(),
            peer_urls,
            client_urls: Vec::new(),
            learner: is_learner,
        };
        let members = self.change_members(&from, MemberChange::Add(member.clone())).await?;
        Ok(Response::new(MemberAddResponse {
            header: Some(self.header(0)),
            member: Some(WireMember::from(&member)),
            members,
        }))
    }

    async fn member_remove(
        &self,
        request: Request<MemberRemoveRequest>,
    ) -> Result<Response<MemberRemoveResponse>, Status> {
        let (from, request) = Credentials::split(request);
        let id = MemberId(request.id);
        let members = self.change_members(&from, MemberChange::Remove(id)).await?;
        Ok(Response::new(MemberRemoveResponse { header: Some(self.header(0)), members }))
    }

    async fn member_update(
        &self,
        request: Request<MemberUpdateRequest>,
    ) -> Result<Response<MemberUpdateResponse>, Status> {
        let (from, MemberUpdateRequest { id, peer_urls }) = Credentials::split(request);
        let urls = sorted_valid_urls(peer_urls)?;
        let change = MemberChange::UpdatePeerUrls { id: MemberId(id), urls };
        let members = self.change_members(&from, change).await?;
        Ok(Response::new(MemberUpdateResponse { header: Some(self.header(0)), members }))
    }

    async fn member_list(
        &self,
        request: Request<MemberListRequest>,
    ) -> Result<Response<MemberListResponse>, Status> {
        let (from, request) = Credentials::split(request);
        if request.linearizable {
            self.read_barrier().await?;
        }
        self.authorize_status(&from).await?;
        let members = self.handle.members().iter().map(WireMember::from).collect();
        Ok(Response::new(MemberListResponse { header: Some(self.header(0)), members }))
    }

    async fn member_promote(
        &self,
        request: Request<MemberPromoteRequest>,
    ) -> Result<Response<MemberPromoteResponse>, Status> {
        let (from, request) = Credentials::split(request);
        let id = MemberId(request.id);
        let members = self.change_members(&from, MemberChange::Promote(id)).await?;
        Ok(Response::new(MemberPromoteResponse { header: Some(self.header(0)), members }))
    }
}

impl ApiState {
    /// Replicates a membership change. Returns all members after it.
    async fn change_members(
        &self,
        from: &Credentials,
        change: MemberChange,
    ) -> Result<Vec<WireMember>, ClientError> {
        let user = self.allowed(from, |access| access.root()).await?;
        let members = self.handle.change_members_as(user, &change).await?;
        Ok(members.iter().map(WireMember::from).collect())
    }
}

/// Returns the URLs sorted, or an error if there are none or one is malformed.
fn sorted_valid_urls(mut urls: Vec<String>) -> Result<Vec<String>, Status> {
    if urls.is_empty() || urls.iter().any(|url| Url::parse(url).is_err()) {
        return Err(grpc_status(Refusal::Cluster(ChangeError::BadUrls)));
    }
    if urls.iter().map(String::len).sum::<usize>() > MAX_URL_BYTES {
        return Err(ClientError::Bound(Bound::PeerUrls).into());
    }
    urls.sort_unstable();
    Ok(urls)
}
