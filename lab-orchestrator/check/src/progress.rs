//! The highest term and commit index of each cluster in a run, and how much they have risen.
//!
//! After a restore or a start with empty disks both begin again, also under the same cluster id.

use std::collections::BTreeSet;

use lab_protocol::MemberNo;
use lab_protocol::node_protocol::{ClusterId, Role, Status};

/// A term and a commit index.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position {
    pub(crate) term: u64,
    pub(crate) commit: u64,
}

impl Position {
    /// Whether a member lacks this term or this entry.
    fn is_ahead_of(self, status: &Status) -> bool {
        status.term.0 < self.term || status.last.0 < self.commit
    }
}

fn get<K: PartialEq>(list: &[(K, Position)], key: &K) -> Position {
    list.iter().find(|(other, _)| other == key).map(|(_, position)| *position).unwrap_or_default()
}

fn set<K: PartialEq>(list: &mut Vec<(K, Position)>, key: K, position: Position) {
    list.retain(|(other, _)| *other != key);
    list.push((key, position));
}

/// The positions of all clusters and members.
///
/// It has lists, because each new kind of map makes the page's workers larger.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// The sum of all increases, in all clusters.
    pub(crate) risen: Position,
    highest: Vec<(ClusterId, Position)>,
    last_reported: Vec<(MemberNo, Position)>,
    /// Members that have started with less than they had, and have not caught up since.
    with_other_disk: BTreeSet<MemberNo>,
}

impl Progress {
    /// Forgets all clusters, but not their increases.
    pub(crate) fn start_over(&mut self) {
        *self = Self { risen: self.risen, ..Self::default() };
    }

    /// Returns the highest position of a cluster since it last began.
    pub(crate) fn highest(&self, cluster: ClusterId) -> Position {
        get(&self.highest, &cluster)
    }

    /// Takes a status. Returns whether it shows that the cluster has begun again under its old id.
    pub(crate) fn observe(
        &mut self,
        member: MemberNo,
        cluster: ClusterId,
        status: &Status,
    ) -> bool {
        let now = Position { term: status.term.0, commit: status.commit.0 };
        if get(&self.last_reported, &member).is_ahead_of(status) {
            self.with_other_disk.insert(member);
        }
        let highest = self.highest(cluster);
        let is_behind = highest.is_ahead_of(status);
        let began_again =
            is_behind && status.role == Role::Leader && self.with_other_disk.contains(&member);
        if began_again || !is_behind {
            self.with_other_disk.remove(&member);
        }
        let before = if began_again { Position::default() } else { highest };
        let after =
            Position { term: now.term.max(before.term), commit: now.commit.max(before.commit) };
        self.risen.term += after.term - before.term;
        self.risen.commit += after.commit - before.commit;
        set(&mut self.highest, cluster, after);
        set(&mut self.last_reported, member, now);
        began_again
    }
}
