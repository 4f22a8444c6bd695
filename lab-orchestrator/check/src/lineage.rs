//! Which cluster gave an answer, and which cluster was restored from which. A restore starts a new
//! cluster with the data of a snapshot.
//!
//! ```text
//!  c1  2 ── 3 ── 4 ── 5 ── 6          snapshot at 4
//!  c2  2 ── 3 ── 4 ┄ 5 ── 6           the same up to 4, then its own: c1's 5 and 6 are lost
//! ```
//!
//! The header of each answer names the cluster that gave it. A run without restores has a single
//! cluster, which contains all operations.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use lab_protocol::node_protocol::{ClusterId, Revision};
use lab_protocol::{Call, Event, MemberNo, Numbered, OpId, Process, ReadBack};

use crate::history::{History, Operation};

/// The snapshot from which a restored cluster started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RestorePoint {
    /// The newest revision of the snapshot. If members used different snapshots, the lowest one.
    pub(crate) snapshot: i64,
    /// The revision of the new cluster at its start.
    pub(crate) began_at: i64,
    /// The start event of the first process that reported the restore. Later answers can come from
    /// the new cluster even if they arrive before the report.
    pub(crate) seq: u64,
    /// Whether a member with this snapshot has known a leader. From then on only such members
    /// count: one with another snapshot can be refused, and then its data is not the cluster's.
    has_joined: bool,
    /// The newest cluster at the time of the restore.
    previous: Option<ClusterId>,
    /// The cluster that ran when the lab first saw a file with the snapshot's revision.
    saved_in: Option<ClusterId>,
}

/// For each cluster, the highest of its revisions that a given cluster contains. For the cluster
/// itself there is no limit.
pub(crate) type RevisionLimits = BTreeMap<ClusterId, i64>;

/// The clusters of a run, built from the cluster ids that members and answers report.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lineage {
    /// Clusters that answered or were read back, in order of first appearance.
    clusters: Vec<ClusterId>,
    /// The cluster that each member belongs to.
    of_member: BTreeMap<MemberNo, ClusterId>,
    /// The cluster that answered each operation.
    answered_by: HashMap<OpId, ClusterId>,
    restored: BTreeMap<ClusterId, RestorePoint>,
    /// The revision at which a restored cluster has continued, once a member has shown one above its
    /// beginning. It is higher than that only if the cluster has chosen a fresh revision.
    continued_at: BTreeMap<ClusterId, i64>,
    /// Restored members that have not known a leader since their start.
    joining: Vec<(MemberNo, ClusterId, RestorePoint)>,
    /// The cluster that wrote the newest row of a restored cluster's snapshot, known after a
    /// read-back, with the revision of that row.
    parents: BTreeMap<ClusterId, (ClusterId, i64)>,
    /// The event that first showed a snapshot file and the cluster that ran then, by the file's
    /// revision.
    saved: BTreeMap<i64, (u64, ClusterId)>,
    /// Members whose process runs and has reported its cluster since it started.
    running: BTreeSet<MemberNo>,
    /// The start event of each member's current process.
    process_started: BTreeMap<MemberNo, u64>,
}

impl Lineage {
    /// Takes the next event. `history` must have observed it already.
    pub(crate) fn observe(&mut self, numbered: &Numbered, history: &History) {
        match &numbered.event {
            Event::RunStarted { .. } => *self = Self::default(),
            Event::Identified { member, cluster, .. } => {
                self.of_member.insert(*member, *cluster);
                self.running.insert(*member);
            }
            Event::Restored { member, cluster, revision, began_at } => {
                let (snapshot, began_at) = (*revision, *began_at);
                let seq = self.process_started.get(member).copied().unwrap_or(numbered.seq);
                let previous = self.clusters.last().copied();
                let saved_in = self.saved.get(&snapshot).map(|(_, cluster)| *cluster);
                let point =
                    RestorePoint { snapshot, began_at, seq, has_joined: false, previous, saved_in };
                self.joining.push((*member, *cluster, point));
                self.add_restore(*cluster, point);
            }
            Event::Snapshots(files) => {
                let Some(current) = self.current() else { return };
                for file in files {
                    self.saved.entry(file.revision).or_insert((numbered.seq, current));
                }
            }
            Event::Status { member, status } if status.leader.is_some() => {
                if let Some(at) = self.joining.iter().position(|(other, ..)| other == member) {
                    let (_, cluster, point) = self.joining.swap_remove(at);
                    self.add_restore(cluster, RestorePoint { has_joined: true, ..point });
                }
                self.note_revision(*member, status.revision);
            }
            Event::AnsweredBy { op, cluster } => {
                self.answered_by.insert(*op, *cluster);
                self.add_cluster(*cluster);
            }
            Event::Process { member, process: Process::Up { .. } } => {
                self.process_started.insert(*member, numbered.seq);
            }
            Event::Process { member, process: Process::Down { .. } | Process::Planned } => {
                self.running.remove(member);
                self.joining.retain(|(other, ..)| other != member);
                if let Some(cluster) = self.of_member(*member) {
                    self.allow_another_restore(cluster, history);
                }
            }
            Event::ReadBack(read) if read.failed.is_empty() => {
                if let Some(cluster) = self.of_member.get(&read.member).copied() {
                    self.add_cluster(cluster);
                    if let Some(parent) = self.find_parent(cluster, read, history) {
                        self.parents.insert(cluster, parent);
                    }
                }
            }
            _ => {}
        }
    }

    /// Finds the [fresh revision](Revision::fresh) of a restored cluster from the first later one.
    fn note_revision(&mut self, member: MemberNo, revision: Revision) {
        let Some(cluster) = self.of_member(member) else { return };
        let Some(&RestorePoint { began_at, .. }) = self.restored.get(&cluster) else { return };
        if revision.0 > began_at {
            let fresh = revision.raised_since(Revision(began_at));
            self.continued_at.entry(cluster).or_insert(fresh.map_or(began_at, |fresh| fresh.0));
        }
    }

    /// Lets the next snapshot replace that of a restored cluster which has ended without a write. A
    /// person can repeat the restore with another file and the same token.
    fn allow_another_restore(&mut self, cluster: ClusterId, history: &History) {
        let Some(&restore) = self.restored.get(&cluster) else { return };
        let is_running = self.running.iter().any(|member| self.of_member(*member) == Some(cluster));
        let is_own_write = |one: &Operation| {
            one.made_revision().is_some()
                && self.cluster(one) == Some(cluster)
                && one.returned.as_ref().is_some_and(|(moment, _)| moment.seq > restore.seq)
        };
        if !is_running && !history.iter().any(is_own_write) {
            self.restored.insert(cluster, RestorePoint { has_joined: false, ..restore });
            self.continued_at.remove(&cluster);
        }
    }

    fn add_restore(&mut self, cluster: ClusterId, point: RestorePoint) {
        let known = self.restored.entry(cluster).or_insert(point);
        if known.has_joined == point.has_joined {
            known.snapshot = known.snapshot.min(point.snapshot);
            known.began_at = known.began_at.max(point.began_at);
        } else if point.has_joined {
            *known = RestorePoint { seq: known.seq, ..point };
        }
    }

    fn add_cluster(&mut self, cluster: ClusterId) {
        if !self.clusters.contains(&cluster) {
            self.clusters.push(cluster);
        }
    }

    /// Finds the cluster that wrote the newest row of a restored cluster's snapshot: the one that
    /// acknowledged a put with this value. The values of the lab's clients are unique.
    fn find_parent(
        &self,
        cluster: ClusterId,
        read: &ReadBack,
        history: &History,
    ) -> Option<(ClusterId, i64)> {
        let ceiling = self.restored.get(&cluster)?.snapshot;
        let mut rows: Vec<_> = read.rows.iter().filter(|(_, _, at)| *at <= ceiling).collect();
        rows.sort_by_key(|(_, _, at)| std::cmp::Reverse(*at));
        rows.into_iter().find_map(|(key, value, at)| {
            let wrote = |operation: &&Operation| {
                operation.revision() == Some(*at)
                    && matches!(&operation.call, Call::Put { key: k, value: v } if k == key && v == value)
            };
            let found = history.iter().find(wrote)?;
            self.cluster(found).filter(|found| *found != cluster).map(|found| (found, *at))
        })
    }

    /// Returns whether all answers came from one cluster.
    pub(crate) fn is_single_cluster(&self) -> bool {
        self.clusters.len() < 2
    }

    /// Clusters that answered or were read back, in order of first appearance.
    pub(crate) fn clusters(&self) -> &[ClusterId] {
        &self.clusters
    }

    /// The cluster that answered an operation; `None` if the operation did not succeed.
    pub(crate) fn cluster(&self, operation: &Operation) -> Option<ClusterId> {
        if !operation.happened() {
            return None;
        }
        self.answered_by.get(&operation.op).or(self.clusters.first()).copied()
    }

    /// The cluster that a member belongs to.
    pub(crate) fn of_member(&self, member: MemberNo) -> Option<ClusterId> {
        self.of_member.get(&member).copied()
    }

    /// The cluster with the most running members; on a tie, the one that appeared last.
    pub(crate) fn current(&self) -> Option<ClusterId> {
        let mut counts: BTreeMap<ClusterId, usize> = BTreeMap::new();
        for member in &self.running {
            if let Some(cluster) = self.of_member.get(member) {
                *counts.entry(*cluster).or_default() += 1;
            }
        }
        let position = |cluster| self.clusters.iter().position(|known| *known == cluster);
        let most = counts.into_iter().max_by_key(|(cluster, count)| (*count, position(*cluster)));
        most.map(|(cluster, _)| cluster).or(self.clusters.last().copied())
    }

    /// The snapshot from which a cluster started, if it was restored.
    pub(crate) fn restore_point(&self, cluster: ClusterId) -> Option<RestorePoint> {
        let point = *self.restored.get(&cluster)?;
        let continued_at = self.continued_at.get(&cluster).copied().unwrap_or_default();
        Some(RestorePoint { began_at: point.began_at.max(continued_at), ..point })
    }

    /// The event that first showed a snapshot file with this revision.
    pub(crate) fn saved_at(&self, revision: i64) -> Option<u64> {
        self.saved.get(&revision).map(|(seq, _)| *seq)
    }

    /// The cluster from which another one was restored. It is the cluster that wrote the newest row
    /// of the snapshot. Before a read-back shows that row, it is the cluster that appeared before.
    ///
    /// If the snapshot's cluster was restored too, that row can be older than it: its own rows are
    /// overwritten, or it has written none since a bump. Then the time at which the file appeared,
    /// or the bumped revision, names it.
    pub(crate) fn parent(&self, cluster: ClusterId) -> Option<ClusterId> {
        let restore = self.restored.get(&cluster)?;
        let (writer, newest_row) = self.parents.get(&cluster).copied().unzip();
        let mut points = self.restored.keys().filter_map(|id| Some((id, self.restore_point(*id)?)));
        let between = points.find(|(id, other)| {
            let is_new_bump = other.snapshot < other.began_at && other.began_at == restore.snapshot;
            let was_saved = restore.saved_in == Some(**id) && other.began_at < restore.snapshot;
            other.seq < restore.seq
                && newest_row <= Some(other.snapshot)
                && (is_new_bump || was_saved)
        });
        let before = || match self.clusters.iter().position(|known| *known == cluster) {
            Some(position) => position.checked_sub(1).map(|before| self.clusters[before]),
            None => restore.previous,
        };
        between.map(|(other, _)| *other).or(writer).or_else(before)
    }

    /// The revisions that restores have skipped in a cluster with these limits, in rising order.
    pub(crate) fn bumps(&self, revision_limits: &RevisionLimits) -> Vec<Range<i64>> {
        let mut bumps = Vec::new();
        for (cluster, limit) in revision_limits {
            if let Some(RestorePoint { snapshot, began_at, .. }) = self.restore_point(*cluster)
                && snapshot < began_at
                && began_at <= *limit
            {
                bumps.push(snapshot + 1..began_at + 1);
            }
        }
        bumps.sort_unstable_by_key(|range| range.start);
        bumps
    }

    /// The highest revision that a cluster contains of itself and of each cluster before it.
    pub(crate) fn revision_limits(&self, cluster: ClusterId) -> RevisionLimits {
        let mut revision_limits = RevisionLimits::from([(cluster, i64::MAX)]);
        let (mut newer, mut ceiling) = (cluster, i64::MAX);
        while let (Some(beginning), Some(older)) = (self.restore_point(newer), self.parent(newer)) {
            ceiling = ceiling.min(beginning.snapshot);
            if revision_limits.contains_key(&older) {
                break;
            }
            revision_limits.insert(older, ceiling);
            newer = older;
        }
        revision_limits
    }

    /// Returns whether a cluster with these limits contains the effect of an operation. An
    /// operation that was not acknowledged can be in any cluster.
    pub(crate) fn contains(&self, revision_limits: &RevisionLimits, operation: &Operation) -> bool {
        if self.is_single_cluster() || !operation.happened() {
            return true;
        }
        self.cluster(operation)
            .and_then(|cluster| revision_limits.get(&cluster))
            .zip(operation.revision())
            .is_some_and(|(ceiling, revision)| revision <= *ceiling)
    }

    /// Acknowledged operations that a cluster lacks: they are newer than the snapshot from which it
    /// was restored, or belong to a cluster that was given up.
    pub(crate) fn lost<'a>(
        &'a self,
        cluster: ClusterId,
        history: &'a History,
    ) -> impl Iterator<Item = &'a Operation> {
        let revision_limits = self.revision_limits(cluster);
        let position = self.clusters.iter().position(|known| *known == cluster);
        let earlier = &self.clusters[..position.unwrap_or(self.clusters.len())];
        // A restore with the old token keeps the cluster id, but the data goes back to the
        // snapshot.
        let restore = self.restore_point(cluster);
        let is_rolled_back = move |operation: &Operation| {
            restore.is_some_and(|restore| {
                operation.returned.as_ref().is_some_and(|(moment, _)| moment.seq < restore.seq)
                    && operation.revision() > Some(restore.snapshot)
            })
        };
        history.iter().filter(move |operation| match self.cluster(operation) {
            Some(answering) if answering == cluster => is_rolled_back(operation),
            Some(answering) => {
                earlier.contains(&answering) && !self.contains(&revision_limits, operation)
            }
            None => false,
        })
    }
}
