//! Opens the data directory, or fills an empty one as a member of a new or of a running cluster.

use node_identity::urls::Url;
use node_protocol::ClusterId;

use super::error::ServerError;
use super::force_removed::refuse_while_other_members_run;
use super::second_bootstrap;
use crate::config::{Config, InitialState};
use crate::force_new_cluster::{self, ForceRemovedMembers};
use crate::host::Host;
use crate::import;
use crate::transport::bulk;
use crate::transport::handshake::PeerAddress;
use node_core::clock::Clock;
use node_core::cluster::{Member, Membership, cluster_id};
use node_core::recover::{self, Beginning, OpenedFiles, RecoverError};
use node_core::storage::{DataDirectory, Identity};

/// Locks the data directory and opens its files. If it contains a restored snapshot, imports this
/// snapshot first. If it is empty, creates the files first. Also returns the members that
/// `--force-new-cluster` has removed.
pub(super) async fn open(
    config: &Config,
    clock: &dyn Clock,
    host: Host,
) -> Result<(OpenedFiles, ForceRemovedMembers), ServerError> {
    let Host { disk, options, controls: _ } = host;
    let directory = DataDirectory::lock(&*disk, &config.data_dir).map_err(RecoverError::from)?;
    import::import_restored_snapshot(&disk, &config.data_dir, &directory, options)?;
    let was_used = recover::check_used_and_clean_up(&disk, &directory, options)?;
    if !was_used {
        let (identity, beginning) = determine_beginning(config).await?;
        tracing::info!(member = %identity.member_id, cluster = %identity.cluster_id,
            "begins with an empty data directory");
        recover::create_files(&disk, &directory, identity, &beginning, options)?;
    }
    let mut opened = recover::open(&disk, &directory, clock.wall_millis(), options)?;
    let removed_members = if config.force_new_cluster && was_used {
        refuse_while_other_members_run(config, &opened).await?;
        force_new_cluster::remove_other_members(&mut opened, directory.member_dir())?
    } else {
        ForceRemovedMembers::read(directory.member_dir())?
            .without_members_of(&opened.recovered.membership)
    };
    // Keep the lock until the process ends.
    std::mem::forget(directory);
    warn_if_flags_describe_another_cluster(config, opened.metadata.cluster_id);
    Ok((opened, removed_members))
}

/// Logs a warning if the flags do not describe the cluster on the disk. These flags are
/// ignored, as in etcd.
fn warn_if_flags_describe_another_cluster(config: &Config, stored: ClusterId) {
    let Ok(members) = config.initial_members() else { return };
    let configured = cluster_id(members.iter().map(|member| member.id));
    // Do not warn if the flags describe a cluster of one member: this is the default.
    let starts_cluster = config.initial_cluster_state == InitialState::New && members.len() > 1;
    if starts_cluster && configured != stored {
        tracing::warn!(
            data_dir = %config.data_dir.display(), %stored, %configured,
            "the data directory belongs to another cluster than --initial-cluster and \
             --initial-cluster-token describe; these flags are ignored. To start a new cluster \
             give an empty --data-dir"
        );
    }
}

/// Determines the identity of a member whose data directory is empty, and the members that it
/// begins with.
async fn determine_beginning(config: &Config) -> Result<(Identity, Beginning), ServerError> {
    let initial_members = config.initial_members()?;
    match config.initial_cluster_state {
        InitialState::New => {
            let cluster_id = cluster_id(initial_members.iter().map(|member| member.id));
            let own = initial_members.iter().find(|member| member.name == config.name);
            let member_id = own.expect("`initial_members` includes this member").id;
            second_bootstrap::refuse(config, &initial_members, (cluster_id, member_id)).await?;
            let members = Membership::bootstrap(initial_members);
            Ok((Identity { cluster_id, member_id }, Beginning::New { members }))
        }
        InitialState::Existing => {
            let mut urls: Vec<String> = config
                .initial_advertise_peer_urls
                .iter()
                .map(|url| url.as_str().to_owned())
                .collect();
            urls.sort();
            let (cluster_id, members) = fetch_members(config, &initial_members, &urls).await?;
            let (named, running) = (initial_members.len(), members.members().count());
            if running != named {
                return Err(ServerError::UnequalCount { named, running });
            }
            let Some(own) = members.members().find(|member| member.peer_urls == urls) else {
                return Err(ServerError::NotAdded { urls });
            };
            let member_id = own.id;
            Ok((Identity { cluster_id, member_id }, Beginning::Join { members }))
        }
    }
}

/// Fetches the member list of a running cluster from one of its members. Prefers a list that
/// contains this member, which has the peer URLs `own_urls`.
async fn fetch_members(
    config: &Config,
    initial_members: &[Member],
    own_urls: &[String],
) -> Result<(ClusterId, Membership), ServerError> {
    let mut why = "no other member is named".to_owned();
    let mut answer_without_this_member = None;
    for member in initial_members.iter().filter(|member| member.peer_urls != own_urls) {
        let address = peer_address(config, &member.peer_urls);
        match bulk::fetch_members(&address).await {
            Ok((cluster_id, members)) if members.members().any(|m| m.peer_urls == own_urls) => {
                return Ok((cluster_id, members));
            }
            // The member that answered may not have applied the addition yet. Ask the others.
            Ok(answer) => answer_without_this_member = Some(answer),
            Err(error) => why = format!("{}: {error}", member.peer_urls.join(",")),
        }
    }
    answer_without_this_member.ok_or(ServerError::NoCluster { why })
}

pub(super) fn peer_address(config: &Config, urls: &[String]) -> PeerAddress {
    PeerAddress {
        urls: urls.iter().filter_map(|url| Url::parse(url).ok()).collect(),
        proxy: proxy(config),
    }
}

pub(super) fn proxy(config: &Config) -> Option<String> {
    config.peer_proxy.as_ref().map(|proxy| format!("{}:{}", proxy.host, proxy.port))
}
