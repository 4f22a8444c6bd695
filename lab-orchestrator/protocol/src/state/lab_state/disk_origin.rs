//! Finds members that a second start of their cluster has left behind.
//!
//! A majority with wiped disks elects a leader under the old ids. So no id shows that the other
//! members have different data.

use crate::{Event, Process};
use node_protocol::Role;
use serde::{Deserialize, Serialize};

use super::LabState;

/// The start of a cluster to which a member's disk belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskOrigin {
    /// Nothing shows that it differs from that of the others.
    Common,
    /// The disk was wiped, and the member has kept its id.
    Wiped,
    /// Members with wiped disks have elected a leader, and this one has followed none since.
    Earlier,
}

/// Updates the origins. The state must not have the event yet.
pub(super) fn observe(state: &mut LabState, event: &Event) {
    let (Event::Process { member, .. }
    | Event::Identified { member, .. }
    | Event::Status { member, .. }) = event
    else {
        return;
    };
    let Some(member) = state.members.get_mut(member) else { return };
    match (event, member.disk_origin) {
        (Event::Process { process: Process::Down { wiped: true, .. }, .. }, _) => {
            member.disk_origin = DiskOrigin::Wiped;
        }
        (Event::Identified { id, cluster, .. }, _) if member.id != Some((*id, *cluster)) => {
            member.disk_origin = DiskOrigin::Common;
        }
        (Event::Status { status, .. }, DiskOrigin::Earlier) if status.leader.is_some() => {
            member.disk_origin = DiskOrigin::Common;
        }
        (Event::Status { status, .. }, DiskOrigin::Wiped) if status.role == Role::Leader => {
            let wiped = state.members.values().filter(|one| one.disk_origin == DiskOrigin::Wiped);
            if 2 * wiped.count() > status.voters.len() {
                begin_again(state);
            }
        }
        _ => {}
    }
}

/// Makes the wiped disks the common ones.
fn begin_again(state: &mut LabState) {
    for member in state.members.values_mut() {
        let is_left_behind = member.status.is_some() && member.disk_origin != DiskOrigin::Wiped;
        member.disk_origin = if is_left_behind { DiskOrigin::Earlier } else { DiskOrigin::Common };
    }
}
