//! Planted bugs that take effect when a member is created. `raft-node` does not contain their code.

use node_protocol::Index;

use crate::consensus::Driver;
use crate::shared::Shared;
use crate::training::PlantedBug;

/// Changes settings of the Raft node, or resets the applied index to 0.
pub(super) fn on_start(shared: &Shared, driver: &mut Driver) {
    if shared.planted.has(PlantedBug::CheckQuorumOff) {
        driver.ignore_lost_quorum();
    }

    if shared.planted.has(PlantedBug::AppliedForgotten) {
        shared.status.set_applied(Index(0));
    }
}
