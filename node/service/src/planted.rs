//! Planted (deliberate) bugs in the modules outside `node_core`; see [`node_core::training`]. They
//! are not compiled into `raft-node`.

use node_core::shared::Shared;
use node_core::training::{ActiveBug, PlantedBug};

use crate::config::Config;

/// Passes the bug to the code that opens the data directory. With `TokenIgnored`, also ignores the
/// cluster token, so that a member with another token can join. With `MajorityBootstraps`, turns
/// `--strict-bootstrap` off.
pub fn change_config(config: &mut Config, planted: ActiveBug) {
    config.planted = planted;
    if planted.has(PlantedBug::TokenIgnored) {
        config.initial_cluster_token.clear();
    }
    config.strict_bootstrap &= !planted.has(PlantedBug::MajorityBootstraps);
}

/// Whether the planted bug makes serializable reads wait for a leader.
pub(crate) fn serializable_reads_need_leader(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::SerializableNeedsLeader)
}

/// Whether this joining member gives a snapshot to every caller.
pub(crate) fn checks_snapshot_early(shared: &Shared) -> bool {
    shared.planted.has(PlantedBug::SnapshotCheckedEarly) && shared.status.applied().0 == 0
}

/// Whether this member checks a watch before it has caught up.
pub(crate) fn trusts_old_users(shared: &Shared) -> bool {
    shared.planted.has(PlantedBug::OldUsersTrusted) && shared.status.applied().0 > 0
}

/// Whether a restore takes the revision from the newest row only.
pub(crate) fn lowers_revision(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::RestoreLowersRevision)
}

/// Whether a member may return without its log.
pub(crate) fn admits_wiped_member(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::WipedMemberJoins)
}

/// Whether every call of a member that `--force-new-cluster` has removed pauses this one.
pub(crate) fn pauses_for_any_caller(shared: &Shared) -> bool {
    shared.planted.has(PlantedBug::AnyCallerEndsSurvivor)
}

/// Whether the survivor of a force tells its old cluster that it has no new write.
pub(crate) fn hides_writes_of_survivor(shared: &Shared) -> bool {
    shared.planted.has(PlantedBug::OldClusterGoesOn)
}

/// Whether `--force-new-cluster` acts at every start.
pub(crate) fn forces_again(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::ForceRepeated)
}

/// Whether `--force-new-cluster` goes on with the revision of the survivor.
pub(crate) fn keeps_revision_at_force(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::ForceKeepsRevision)
}

/// Whether a member that lists only itself begins a cluster without listening for callers.
pub(crate) fn begins_without_listening(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::CallersUnheard)
}

/// Whether this member offers no way back to a peer that does not call it.
pub fn has_no_way_back(shared: &Shared) -> bool {
    shared.planted.has(PlantedBug::NoWayBack)
}
