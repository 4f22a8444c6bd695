//! Opens the data directory, or fills an empty one as a member of a new or of a running cluster.

use std::sync::Arc;

use node_restore::files::Files;

use super::beginning::determine_beginning;
use super::decisions::follow_decisions;
use super::error::OpenError;
use super::peers::Peers;
use crate::config::{Config, InitialState};
use crate::force_record::ForceRecord;
use crate::{copy, force_new_cluster, import, stay_down};
use node_core::clock::Clock;
use node_core::cluster::cluster_id;
use node_core::recover::{self, OpenedFiles, Options, RecoverError};
use node_core::storage::{DataDirectory, Disk};
use node_core::warning;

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
/// snapshot first. If it is empty, creates the files first. Also returns the record of
/// `--force-new-cluster`.
pub async fn open(
    config: &Config,
    clock: &dyn Clock,
    storage: MemberStorage<'_>,
    peers: &impl Peers,
) -> Result<(OpenedFiles, ForceRecord), OpenError> {
    let MemberStorage { disk, files, options } = storage;
    import::refuse_foreign_data(&*disk, files, &config.data_dir)?;
    let directory = DataDirectory::lock(&*disk, &config.data_dir).map_err(RecoverError::from)?;
    import::import_restored_snapshot(&disk, files, config, &directory, options)?;
    let was_used = recover::check_used_and_clean_up(&disk, &directory, options)?;
    if was_used {
        stay_down::check(files, directory.member_dir())?;
        let path = node_restore::directory::database(&config.data_dir);
        if copy::is_backup(files, &path) {
            return Err(OpenError::BackupInPlaceOfCopy(path));
        }
        peers.report_data();
    } else {
        let (identity, beginning) = determine_beginning(config, peers).await?;
        tracing::info!(member = %identity.member_id, cluster = %identity.cluster_id,
            "begins with an empty data directory");
        recover::create_files(&disk, &directory, identity, &beginning, options)?;
    }
    let mut opened = recover::open(&disk, &directory, clock.wall_millis(), options)?;
    let place = (files, directory.member_dir());
    let record = follow_decisions(config, &mut opened, was_used, place, peers).await?;
    // Keep the lock until the process ends.
    std::mem::forget(directory);
    warn_if_flags_describe_another_cluster(config, &opened);
    Ok((opened, record))
}

/// Logs a warning if the flags do not describe the cluster on the disk. These flags are
/// ignored, as in etcd.
fn warn_if_flags_describe_another_cluster(config: &Config, opened: &OpenedFiles) {
    let Ok(listed) = config.initial_members() else { return };
    let configured = cluster_id(listed.iter().map(|member| member.id));
    let stored = opened.metadata.cluster_id;
    // Do not warn if the flags describe a cluster of one member: this is the default.
    let starts_cluster = config.initial_cluster_state == InitialState::New && listed.len() > 1;
    if !starts_cluster || configured == stored {
        return;
    }
    let Ok(present) = force_new_cluster::members(opened) else { return };
    // The id of a first member follows from its URLs and the token, so it shows the same token.
    let has_same_token = listed.iter().any(|member| present.get(member.id).is_some());
    let lists_only_members = listed
        .iter()
        .all(|member| present.members().any(|other| other.peer_urls == member.peer_urls));
    if !(has_same_token && lists_only_members) {
        warning!(InitialFlagsIgnored, data_dir = %config.data_dir.display(), %stored, %configured);
    }
}
