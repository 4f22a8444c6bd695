//! Whether a majority of the voters works and is connected, and the times when none was.
//!
//! The answer comes from the processes, disks and links that the lab controls. The members' own
//! reports of their leader do not count.

use std::collections::BTreeSet;

use crate::{Event, Fault, Link, LinkCondition, MemberNo, MessageKinds, Process, gather};
use serde::{Deserialize, Serialize};

use super::{LabState, disk_origin::DiskOrigin};

/// Maximum number of losses in the state. The oldest are dropped.
const MAX_LOSSES: usize = 200;

/// A time without a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumLoss {
    /// Start, microseconds of the run.
    pub from_micros: u64,
    /// End; `None` while it lasts.
    pub until_micros: Option<u64>,
}

/// Begins or ends a loss. The state already has the event.
pub(super) fn observe(state: &mut LabState, event: &Event) {
    let is_lost = state.quorum_losses.last().is_some_and(|loss| loss.until_micros.is_none());
    let can_change = match event {
        Event::Process { .. }
        | Event::LinkChanged { .. }
        | Event::FaultBegan { .. }
        | Event::FaultEnded { .. } => true,
        // A report can bring other voters, as after a restore.
        Event::Status { .. } => is_lost,
        _ => false,
    };
    // A cluster that has never had a leader has nothing to lose.
    if !can_change || state.tape.leaders.is_empty() || has_quorum(state) != is_lost {
        return;
    }
    let losses = &mut state.quorum_losses;
    match losses.last_mut().filter(|_| is_lost) {
        Some(loss) => loss.until_micros = Some(state.at_micros),
        None => losses.push(QuorumLoss { from_micros: state.at_micros, until_micros: None }),
    }
    if losses.len() > MAX_LOSSES {
        losses.remove(0);
    }
}

/// Returns whether one voter reaches a majority of working voters.
pub fn has_quorum(state: &LabState) -> bool {
    let (mut working, count) = voters(state);
    working.retain(|no| works(state, *no));
    largest_group(state, &working) > count / 2
}

/// Returns the voters that are members of this lab, and the number of all voters. Before a member
/// has reported a configuration, all planned members count as voters.
pub fn voters(state: &LabState) -> (BTreeSet<MemberNo>, usize) {
    let configured = &state.configuration.voters;
    if configured.is_empty() {
        return (gather::to_set(state.members.keys().copied()), state.members.len());
    }
    (gather::to_set(configured.iter().filter_map(|&id| state.member_of(id))), configured.len())
}

/// Returns whether a member runs. A wiped member that tries to start does not count.
pub fn is_up(state: &LabState, no: MemberNo) -> bool {
    let member = state.members.get(&no);
    member.is_some_and(|it| matches!(it.process, Process::Up { .. }) && !it.has_lost_disk)
}

/// Returns whether a member runs and can store the leader's entries.
pub fn works(state: &LabState, member: MemberNo) -> bool {
    is_up(state, member)
        && state.members[&member].disk_origin != DiskOrigin::Earlier
        && state.faults.iter().all(|it| it.fault != Fault::StuckSync { member })
}

/// Returns whether neither link between two members loses all its messages.
pub fn are_connected(state: &LabState, one: MemberNo, other: MemberNo) -> bool {
    let is_open = |from, to| {
        state.links.get(&Link { from, to }).is_none_or(|link| {
            !matches!(link.condition, LinkCondition::Cut | LinkCondition::Refused)
                && link.condition.always_dropped() != Some(MessageKinds::Any)
        })
    };
    is_open(one, other) && is_open(other, one)
}

/// Returns the size of the largest group that one voter can lead: itself and all voters that it can
/// reach in both directions.
pub fn largest_group(state: &LabState, up: &BTreeSet<MemberNo>) -> usize {
    let connected = |leader| up.iter().filter(|&&no| are_connected(state, leader, no)).count();
    up.iter().map(|&leader| connected(leader)).max().unwrap_or(0)
}
