//! Determines the identity and the first member list of a member whose data directory is empty.
//!
//! Source: etcd-io/etcd `server/config/config.go`, `VerifyBootstrap` and `VerifyJoinExisting`.

use node_protocol::ClusterId;
use node_protocol::identity::urls::Url;

use super::error::OpenError;
use super::peers::{Caller, Peers, refuse_second_bootstrap};
use crate::config::{Config, InitialState};
use crate::planted;
use node_core::cluster::{InitialCluster, Member, Membership, cluster_id};
use node_core::recover::Beginning;
use node_core::storage::Identity;

/// Returns the identity of this member, and the members that it begins with.
pub(super) async fn determine_beginning(
    config: &Config,
    peers: &impl Peers,
) -> Result<(Identity, Beginning), OpenError> {
    match config.initial_cluster_state {
        InitialState::New => bootstrap(config, peers).await,
        InitialState::Existing => join(config, peers).await,
    }
}

/// Begins as one of the first members of a new cluster.
async fn bootstrap(
    config: &Config,
    peers: &impl Peers,
) -> Result<(Identity, Beginning), OpenError> {
    let cluster = InitialCluster::parse(&config.initial_cluster)?;
    let (listed, advertised) = (cluster.urls(&config.name)?, &config.initial_advertise_peer_urls);
    if let Err(mismatch) = cluster.check_local(&config.name, advertised)
        && peers.find_same_urls(advertised, vec![listed.to_vec()]).await.is_none()
    {
        return Err(mismatch.into());
    }
    let members = members(&cluster, config);
    let cluster_id = cluster_id(members.iter().map(|member| member.id));
    let own = members.iter().find(|member| member.name == config.name);
    let member_id = own.expect("`urls` has found this member").id;
    refuse_second_bootstrap(peers, &members, (cluster_id, member_id), config.election_timeout)
        .await?;
    // A member without a list can ask no peer. But if it has run before, its peers call it.
    if members.len() == 1
        && config.strict_bootstrap
        && !config.has_default_peer_urls()
        && !planted::begins_without_listening(config.planted)
        && let Some(Caller { cluster, member }) = peers.listen_for_caller().await
    {
        return Err(OpenError::Called { cluster, member });
    }
    let members = Membership::bootstrap(members);
    Ok((Identity { cluster_id, member_id }, Beginning::New { members }))
}

/// Begins as a member that a running cluster has added. The cluster already has this member's URLs,
/// so `--initial-advertise-peer-urls` is not used.
async fn join(config: &Config, peers: &impl Peers) -> Result<(Identity, Beginning), OpenError> {
    let cluster = InitialCluster::parse_with_unnamed(&config.initial_cluster)?;
    let own_urls = cluster.urls(&config.name)?;
    let urls: Vec<String> = own_urls.iter().map(Url::to_string).collect();
    let listed = members(&cluster, config);
    let (peer, (cluster_id, members)) = fetch_members(peers, &listed, &urls).await?;

    // `member add` prints no name for a member that has not started. Several such members look like
    // one member with several URLs, so equal numbers of URLs are also accepted.
    let running: Vec<&Member> = members.members().collect();
    let listed_urls: usize = listed.iter().map(|member| member.peer_urls.len()).sum();
    let running_urls: usize = running.iter().map(|member| member.peer_urls.len()).sum();
    if listed.len() != running.len() && listed_urls != running_urls {
        return Err(OpenError::UnequalCount { named: listed.len(), running: running.len() });
    }

    let mut position = running.iter().position(|member| member.peer_urls == urls);
    if position.is_none() {
        let parse = |member: &&Member| Url::parse_valid(&member.peer_urls);
        position = peers.find_same_urls(own_urls, running.iter().map(parse).collect()).await;
    }
    let own = running[position.ok_or(OpenError::NotAdded { urls })?];
    // A member publishes its client URLs at its first start.
    if !own.client_urls.is_empty() && !planted::admits_wiped_member(config.planted) {
        return Err(OpenError::AlreadyBootstrapped { id: own.id, peer: Box::new(peer) });
    }
    Ok((Identity { cluster_id, member_id: own.id }, Beginning::Join { members }))
}

fn members(cluster: &InitialCluster, config: &Config) -> Vec<Member> {
    cluster.members(&config.initial_cluster_token).into_iter().map(Member::from).collect()
}

/// Fetches the member list of a running cluster from one of its members. Prefers a list that
/// contains this member, which has the peer URLs `own_urls`. Also returns the member that has
/// answered.
async fn fetch_members(
    peers: &impl Peers,
    listed: &[Member],
    own_urls: &[String],
) -> Result<(Member, (ClusterId, Membership)), OpenError> {
    let mut errors = Vec::new();
    let mut longest: Option<(Member, (ClusterId, Membership))> = None;
    for member in listed.iter().filter(|member| member.peer_urls != own_urls) {
        let mut answers = peers.fetch_members(vec![member.clone()], None).await;
        let Some((_, answer)) = answers.pop() else { continue };
        match answer {
            Ok((cluster_id, members)) if members.members().any(|m| m.peer_urls == own_urls) => {
                return Ok((member.clone(), (cluster_id, members)));
            }
            // The member that answered may not have applied the addition yet. Ask the others.
            Ok(answer) => {
                let count = |(_, members): &(ClusterId, Membership)| members.members().count();
                if longest.as_ref().is_none_or(|(_, longest)| count(longest) < count(&answer)) {
                    longest = Some((member.clone(), answer));
                }
            }
            Err(error) => errors.push(format!("{}: {error}", member.peer_urls.join(","))),
        }
    }
    longest.ok_or_else(|| {
        let why =
            if errors.is_empty() { "no other member is named".into() } else { errors.join("; ") };
        OpenError::NoCluster { why }
    })
}
