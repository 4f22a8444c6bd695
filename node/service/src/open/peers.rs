//! Asks other members for their member lists, to refuse a start that is not safe.

use std::time::Duration;

use node_protocol::identity::urls::Url;
use node_protocol::{ClusterId, MemberId};

use super::error::OpenError;
use crate::force_new_cluster;
use node_core::cluster::{Member, Membership};
use node_core::recover::OpenedFiles;

/// Time limit for the answers of peers at a bootstrap, as in etcd. A longer election timeout takes
/// its place.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(1);

/// A peer with its cluster and member list, or with the reason why it gave no answer.
pub type PeerAnswer = (Member, Result<(ClusterId, Membership), String>);

/// A member that calls this one as its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its id.
    pub member: MemberId,
}

/// The network of a member that is starting.
pub trait Peers {
    /// Asks all `peers` at the same time for their member lists. Returns all answers, in the order
    /// of their arrival. Without a `limit`, only the handshake has a time limit.
    fn fetch_members(
        &self,
        peers: Vec<Member>,
        limit: Option<Duration>,
    ) -> impl Future<Output = Vec<PeerAnswer>>;

    /// Listens until every running member that has this address in its list must have called.
    /// Returns the first one.
    fn listen_for_caller(&self) -> impl Future<Output = Option<Caller>>;

    /// Returns the position of the first of `lists` that means the same addresses as `urls`. The
    /// default is for a network in which each address has only one spelling.
    fn find_same_urls(
        &self,
        urls: &[Url],
        lists: Vec<Vec<Url>>,
    ) -> impl Future<Output = Option<usize>> {
        std::future::ready(lists.iter().position(|list| list == urls))
    }

    /// Reports that this member has data, so its member list is worth a wait for other members
    /// that start. A member without data refuses their connections while it asks them.
    fn report_data(&self) {}
}

/// Refuses the start if a peer of the same cluster knows that this member has run before. With an
/// empty disk, this member has forgotten its votes and the entries that it acknowledged, so it must
/// not take part under its old identity. At the first start of a cluster, no peer has such
/// knowledge.
///
/// Source: `etcd-io/etcd server/etcdserver/bootstrap.go`, `isMemberBootstrapped`.
pub(super) async fn refuse_second_bootstrap(
    peers: &impl Peers,
    initial_members: &[Member],
    (cluster, own): (ClusterId, MemberId),
    election_timeout: Duration,
) -> Result<(), OpenError> {
    let others = initial_members.iter().filter(|peer| peer.id != own).cloned().collect();
    for (peer, answer) in
        peers.fetch_members(others, Some(BOOTSTRAP_TIMEOUT.max(election_timeout))).await
    {
        let Ok((peer_cluster, members)) = answer else { continue };
        // A member publishes its client URLs at its first start.
        let has_run = members.get(own).is_some_and(|member| !member.client_urls.is_empty());
        if peer_cluster == cluster && has_run {
            return Err(OpenError::AlreadyBootstrapped { id: own, peer: Box::new(peer) });
        }
    }
    Ok(())
}

/// Refuses `--force-new-cluster` if another member of this cluster answers.
pub(super) async fn refuse_while_other_members_run(
    peers: &impl Peers,
    opened: &OpenedFiles,
) -> Result<(), OpenError> {
    let members = force_new_cluster::members(opened)?;
    let (own, cluster) = (opened.metadata.member_id, opened.metadata.cluster_id);
    let others = members.members().filter(|member| member.id != own).cloned().collect();
    for (member, answer) in peers.fetch_members(others, None).await {
        if answer.is_ok_and(|(peer_cluster, _)| peer_cluster == cluster) {
            let url = member.peer_urls.join(",");
            return Err(OpenError::OtherMemberRuns { member: Box::new(member), url });
        }
    }
    Ok(())
}
