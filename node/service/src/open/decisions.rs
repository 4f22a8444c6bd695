//! Follows `--force-new-cluster` and `--give-up-old-cluster`, [once](crate::force_record).

use std::path::Path;

use node_restore::files::Files;

use super::error::OpenError;
use super::peers::{Peers, refuse_while_other_members_run};
use crate::config::Config;
use crate::force_new_cluster::{self, ForceNewClusterError};
use crate::force_record::ForceRecord;
use crate::{planted, stay_down};
use node_core::recover::OpenedFiles;
use node_core::warning;

/// Performs the flags that are not spent, and returns the record. `was_used` is false at the first
/// start on a directory: the flag has nothing to remove then, but it is spent too.
pub(super) async fn follow_decisions(
    config: &Config,
    opened: &mut OpenedFiles,
    was_used: bool,
    (files, member_dir): (&dyn Files, &Path),
    peers: &impl Peers,
) -> Result<ForceRecord, OpenError> {
    let stored = ForceRecord::read(files, member_dir).map_err(ForceNewClusterError::from)?;
    let mut record = stored.clone();
    // A member that was removed itself has no list.
    if !record.is_empty()
        && let Ok(members) = force_new_cluster::members(opened)
    {
        record.take_back_removal_of(&members);
    }
    let is_spent = record.is_force_spent && !planted::forces_again(config.planted);
    if config.force_new_cluster && is_spent {
        warning!(FlagSpent, flag = "--force-new-cluster");
    } else if config.force_new_cluster && was_used {
        stay_down::check_healed(files, member_dir).map_err(OpenError::ForcedWhileHealing)?;
        refuse_while_other_members_run(peers, opened).await?;
        let place = (files, member_dir);
        force_new_cluster::remove_other_members(opened, &mut record, place, config.planted)?;
        opened.accept_copy().map_err(ForceNewClusterError::from)?;
    }
    record.is_force_spent = config.force_new_cluster;

    if !config.give_up_old_cluster {
        record.is_give_up_spent = false;
    } else if record.is_give_up_spent {
        warning!(FlagSpent, flag = "--give-up-old-cluster");
    } else if !record.is_empty() {
        record.give_up();
        tracing::info!(
            "has given up the old cluster: its members exit when they reach this member"
        );
    }
    if record != stored {
        record.write(files, member_dir).map_err(ForceNewClusterError::from)?;
    }
    Ok(record)
}
