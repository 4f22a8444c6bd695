//! Planted (deliberate) bugs in the modules outside `node_core`; see [`node_core::training`]. They
//! are not compiled into `raft-node`.

use node_core::training::{ActiveBug, PlantedBug};

use crate::config::Config;

/// With the planted bug `TokenIgnored`, ignores the cluster token, so that a member with another
/// token can join.
pub fn change_config(config: &mut Config, planted: ActiveBug) {
    if planted.has(PlantedBug::TokenIgnored) {
        config.initial_cluster_token.clear();
    }
}

/// Whether the planted bug makes serializable reads wait for a leader.
pub(crate) fn serializable_reads_need_leader(planted: ActiveBug) -> bool {
    planted.has(PlantedBug::SerializableNeedsLeader)
}
