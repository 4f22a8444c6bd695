//! Opens the data directory, or fills an empty one as a member of a new or of a running cluster.

use std::sync::Arc;

use node_files::Files;
use node_protocol::ClusterId;

use super::error::OpenError;
use super::peers::{Peers, refuse_second_bootstrap, refuse_while_other_members_run};
use crate::config::{Config, InitialState};
use crate::force_new_cluster::{self, ForceRemovedMembers};
use crate::import;
use node_core::clock::Clock;
use node_core::cluster::{Member, Membership, cluster_id};
use node_core::recover::{self, Beginning, OpenedFiles, Options, RecoverError};
use node_core::storage::{DataDirectory, Disk, Identity};

/// Access to a member's data directory.
#[derive(Debug)]
pub struct MemberStorage<'a> {
    /// Access for the log and the state.
    pub disk: Arc<dyn Disk>,
    /// Access for all other files.
    pub files: &'a dyn Files,
    /// Sizes of files and caches.
    pub options: Options,
}

/// Locks the data directory and opens its files. If it contains a restored snapshot, imports this
/// snapshot first. If it is empty, creates the files first. Also returns the members that
/// `--force-new-cluster` has removed.
pub async fn open(
    config: &Config,
    clock: &dyn Clock,
    storage: MemberStorage<'_>,
    peers: &impl Peers,
) -> Result<(OpenedFiles, ForceRemovedMembers), OpenError> {
    let MemberStorage { disk, files, options } = storage;
    import::refuse_foreign_data(&*disk, files, &config.data_dir)?;
    let directory = DataDirectory::lock(&*disk, &config.data_dir).map_err(RecoverError::from)?;
    import::import_restored_snapshot(&disk, files, &config.data_dir, &directory, options)?;
    let was_used = recover::check_used_and_clean_up(&disk, &directory, options)?;
    if !was_used {
        let (identity, beginning) = determine_beginning(config, peers).await?;
        tracing::info!(member = %identity.member_id, cluster = %identity.cluster_id,
            "begins with an empty data directory");
        recover::create_files(&disk, &directory, identity, &beginning, options)?;
    }
    let mut opened = recover::open(&disk, &directory, clock.wall_millis(), options)?;
    let removed_members = if config.force_new_cluster && was_used {
        refuse_while_other_members_run(peers, &opened).await?;
        force_new_cluster::remove_other_members(&mut opened, files, directory.member_dir())?
    } else {
        ForceRemovedMembers::read(files, directory.member_dir())?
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
async fn determine_beginning(
    config: &Config,
    peers: &impl Peers,
) -> Result<(Identity, Beginning), OpenError> {
    let initial_members = config.initial_members()?;
    match config.initial_cluster_state {
        InitialState::New => {
            let cluster_id = cluster_id(initial_members.iter().map(|member| member.id));
            let own = initial_members.iter().find(|member| member.name == config.name);
            let member_id = own.expect("`initial_members` includes this member").id;
            refuse_second_bootstrap(peers, &initial_members, (cluster_id, member_id)).await?;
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
            let (cluster_id, members) = fetch_members(peers, &initial_members, &urls).await?;
            let (named, running) = (initial_members.len(), members.members().count());
            if running != named {
                return Err(OpenError::UnequalCount { named, running });
            }
            let Some(own) = members.members().find(|member| member.peer_urls == urls) else {
                return Err(OpenError::NotAdded { urls });
            };
            let member_id = own.id;
            Ok((Identity { cluster_id, member_id }, Beginning::Join { members }))
        }
    }
}

/// Fetches the member list of a running cluster from one of its members. Prefers a list that
/// contains this member, which has the peer URLs `own_urls`.
async fn fetch_members(
    peers: &impl Peers,
    initial_members: &[Member],
    own_urls: &[String],
) -> Result<(ClusterId, Membership), OpenError> {
    let mut why = "no other member is named".to_owned();
    let mut answer_without_this_member = None;
    for member in initial_members.iter().filter(|member| member.peer_urls != own_urls) {
        let mut answers = peers.fetch_members(vec![member.clone()], None).await;
        let Some((_, answer)) = answers.pop() else { continue };
        match answer {
            Ok((cluster_id, members)) if members.members().any(|m| m.peer_urls == own_urls) => {
                return Ok((cluster_id, members));
            }
            // The member that answered may not have applied the addition yet. Ask the others.
            Ok(answer) => answer_without_this_member = Some(answer),
            Err(error) => why = format!("{}: {error}", member.peer_urls.join(",")),
        }
    }
    answer_without_this_member.ok_or(OpenError::NoCluster { why })
}
