//! Records whether the cluster has a leader, and if not, since when.

use crate::MemberNo;
use node_protocol::{Role, Status};
use serde::{Deserialize, Serialize};

/// The newest leader, as the members report it.
///
/// A leader that was paused or cut off can step down long after another one was elected. Only the
/// end of the newest leader leaves the cluster without a leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Leadership {
    leader: Option<MemberNo>,
    /// The time since which there is no leader, microseconds of the run.
    none_since_micros: Option<u64>,
}

impl Leadership {
    /// Returns the state of a new cluster, which has no leader.
    pub(super) fn of_new_cluster(at_micros: u64) -> Self {
        Self { leader: None, none_since_micros: Some(at_micros) }
    }

    /// Records that a member was elected. Returns the time without a leader in microseconds, if
    /// there was any.
    pub(super) fn elected(&mut self, member: MemberNo, at_micros: u64) -> Option<u64> {
        self.leader = Some(member);
        // After a leadership transfer, the new leader can report its election before the old leader
        // reports its end. Then there was no time without a leader.
        let since = self.none_since_micros.take().filter(|since| *since < at_micros)?;
        Some(at_micros - since)
    }

    /// Records that a member no longer leads: it stepped down, was paused, or its process ended.
    pub(super) fn ended(&mut self, member: MemberNo, at_micros: u64) {
        if self.leader.take_if(|leader| *leader == member).is_some() {
            self.none_since_micros = Some(at_micros);
        }
    }

    /// Records that a paused member continues. If it was the leader and no other member was elected
    /// during the pause, it leads again.
    pub(super) fn resumed(&mut self, member: MemberNo, status: Option<&Status>) {
        if self.leader.is_none() && status.is_some_and(|status| status.role == Role::Leader) {
            *self = Self { leader: Some(member), none_since_micros: None };
        }
    }
}
