//! The clusters of a run: their members, their committed writes, and where their data is from.
//!
//! ```text
//!  cluster 1   ●──●──●── A ──○──○            A, B: snapshot files
//!                        ├── cluster 2   ●── B ──○
//!                        │                   └── cluster 4
//!                        └── cluster 3   ○
//! ```
//!
//! A restore or a forced start begins a new cluster at a point in the history of an earlier one. So
//! the histories form a tree, and equal revisions in two branches are different writes. The writes
//! that one point lacks of another are those after their last common point: if cluster 4 replaces
//! cluster 3, the one write of cluster 3 is lost, whatever its revision.

mod files;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::BTreeMap;

use crate::{Call, Event, MemberNo, MemberPlan, OpId, Outcome, Process, TxnResult};
use node_protocol::{ClusterId, MemberId};
use serde::{Deserialize, Serialize};

pub use self::files::{FileRecord, Preparation, SavedSnapshot, WorkdirFiles};
pub(crate) use self::writes::{CommittedWrites, Revisions};
pub use self::writes::{NamedWrite, WriteLoss};
use super::terminal::Terminal;

/// Maximum number of clusters. The first is always kept; of the others the oldest is dropped.
const MAX_CLUSTERS: usize = 16;

/// Maximum number of open writes. The watch reports further ones.
const MAX_OPEN: usize = 16_384;

/// The number of a cluster in its run. Unlike its id, it differs after every recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterNo(pub u32);

/// The clusters of a run, and the files that were made of them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterHistory {
    /// The files and the restored directories.
    #[serde(rename = "desk")] // Its name in stored files.
    pub workdir: WorkdirFiles,
    /// The clusters, oldest first.
    pub(crate) clusters: Vec<ClusterRecord>,
    /// The cluster of each member's newest process.
    pub(crate) of_member: BTreeMap<MemberNo, ClusterNo>,
    /// The open writes, ascending by operation.
    pub(crate) open: Vec<OpenWrite>,
    /// The id in the first answer of the run. Later answers with this id do not repeat it.
    first_answer: Option<ClusterId>,
}

/// The state of one cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// Its number.
    pub no: ClusterNo,
    /// Its id.
    pub cluster: ClusterId,
    /// Its members that have reported their ids, ascending.
    pub members: Vec<MemberRecord>,
    /// Its origin, if it began with data.
    pub origin: Option<Origin>,
    pub(crate) writes: CommittedWrites,
}

/// A point in the history of a cluster: the data of a file, or that with which a cluster began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataPoint {
    /// The cluster; `None` if it is none of this run.
    pub cluster: Option<ClusterNo>,
    /// The newest revision of the data.
    pub revision: i64,
}

/// The origin of a restored or forced cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The data with which it began.
    pub data: DataPoint,
    /// The cluster whose place it takes; `None` if the recovery was before this run.
    pub replaced: Option<ClusterNo>,
    /// The member that has kept its own disk, by `--force-new-cluster`; `None` after a restore.
    pub survivor: Option<MemberNo>,
    /// The time of its first member's first report.
    pub at_micros: u64,
}

/// A member of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// Its number.
    pub no: MemberNo,
    /// Its id in that cluster.
    pub id: MemberId,
    /// The newest revision that it reported.
    pub revision: i64,
    /// The time when its disk was deleted; `None` if it has started since.
    pub wiped_micros: Option<u64>,
    /// The file that its data directory was restored from, if that is known.
    pub file: Option<String>,
    /// Number of the entries on its disk that it had not applied at its last report.
    pub(crate) unapplied: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenWrite {
    op: OpId,
    key: String,
    /// Whether it is a deletion. A deletion makes no revision if the key is absent.
    deletes: bool,
    /// The cluster that answered, if an event named it.
    cluster: Option<ClusterId>,
}

impl ClusterHistory {
    /// All clusters so far, oldest first.
    pub fn clusters(&self) -> impl DoubleEndedIterator<Item = &ClusterRecord> {
        self.clusters.iter()
    }

    /// Returns the cluster with this number.
    pub fn cluster(&self, no: ClusterNo) -> Option<&ClusterRecord> {
        self.clusters.iter().find(|record| record.no == no)
    }

    /// Returns the newest cluster with this id.
    pub fn with_id(&self, id: ClusterId) -> Option<&ClusterRecord> {
        self.clusters.iter().rfind(|record| record.cluster == id)
    }

    /// Returns the cluster of a member's newest process.
    pub fn cluster_of(&self, member: MemberNo) -> Option<&ClusterRecord> {
        self.cluster(*self.of_member.get(&member)?)
    }

    /// The clusters that were restored or forced in this run, oldest first.
    pub fn recoveries(&self) -> impl DoubleEndedIterator<Item = (&ClusterRecord, Origin)> {
        let with_origin = self.clusters.iter().filter_map(|record| Some((record, record.origin?)));
        with_origin.filter(|(_, origin)| origin.replaced.is_some())
    }

    /// Returns the cluster that a recovery from this one takes the place of. An attempt that has made
    /// no write stands for the cluster before it.
    pub fn to_be_replaced<'a>(&'a self, record: &'a ClusterRecord) -> &'a ClusterRecord {
        let is_attempt = !record.has_writes() && record.disaster_micros().is_none();
        let before = record.origin.filter(|_| is_attempt).and_then(|origin| origin.replaced);
        before.and_then(|no| self.cluster(no)).unwrap_or(record)
    }

    /// Returns the writes that a recovery has lost.
    pub fn loss(&self, origin: Origin) -> WriteLoss {
        origin.replaced.map(|no| self.missing(no, origin.data)).unwrap_or_default()
    }

    /// Returns the writes that a cluster has, and that some data lacks.
    pub fn missing(&self, of: ClusterNo, data: DataPoint) -> WriteLoss {
        let kept = Vec::from_iter(self.ancestry(data));
        let mut loss = WriteLoss::default();
        for point in self.ancestry(DataPoint::end_of(of)) {
            let Some(record) = point.cluster.and_then(|no| self.cluster(no)) else {
                loss.at_least |= kept.last() != Some(&point);
                break;
            };
            if let Some(common) = kept.iter().find(|one| one.cluster == point.cluster) {
                loss.add_earlier(record.writes.between(common.revision, point.revision));
                break;
            }
            // Without an origin, the cluster can have the writes of another one as its own.
            let unknown = kept.last().filter(|_| record.origin.is_none());
            let after = unknown.filter(|one| one.cluster.is_none()).map_or(0, |one| one.revision);
            loss.add_earlier(record.writes.between(after, point.revision));
            loss.at_least |= after > 0;
        }
        loss
    }

    /// Returns whether a cluster has the write that was answered with this revision at this time.
    pub fn has_write(&self, of: ClusterNo, revision: i64, at_micros: u64) -> bool {
        let has_made = |record: &&ClusterRecord| {
            record.writes.has(revision) && record.origin.is_none_or(|it| it.at_micros <= at_micros)
        };
        let Some(maker) = self.clusters.iter().rfind(has_made) else { return true };
        self.ancestry(DataPoint::end_of(of))
            .any(|point| point.cluster == Some(maker.no) && revision <= point.revision)
    }

    /// Returns a point, then the one at which its cluster began, and so on. A point before the
    /// beginning of its cluster is one of an earlier cluster.
    fn ancestry(&self, point: DataPoint) -> impl Iterator<Item = DataPoint> {
        let beginning = |point: &DataPoint| Some(self.cluster(point.cluster?)?.origin?.data);
        let earlier = move |point: &DataPoint| {
            beginning(point).map(|it| DataPoint { revision: it.revision.min(point.revision), ..it })
        };
        std::iter::successors(Some(point), earlier)
            .filter(move |point| beginning(point).is_none_or(|it| it.revision <= point.revision))
    }

    /// Applies an event. `current` is the id of the cluster that serves the clients.
    pub(super) fn observe(
        &mut self,
        at_micros: u64,
        event: &Event,
        terminal: &Terminal,
        current: ClusterId,
    ) {
        match event {
            Event::Identified { member, id, cluster }
            | Event::MemberAdded { plan: MemberPlan { member, .. }, id, cluster, .. } => {
                self.identify(*member, *id, *cluster, at_micros);
                self.assign_files();
            }
            &Event::Restored { member, cluster, revision, began_at } => {
                self.record_restore(member, cluster, [revision, began_at], at_micros);
            }
            Event::Snapshots(files) => {
                let current = self.with_id(current).or(self.clusters.last());
                self.workdir.list(files, current.map(|record| record.no), at_micros);
                self.assign_files();
            }
            Event::Status { member, status } => {
                if let Some(record) = self.member_record(*member) {
                    record.revision = status.revision.0;
                    record.unapplied = status.persisted.0.saturating_sub(status.applied.0);
                }
            }
            Event::Process { member, process: Process::Down { wiped: true, .. } } => {
                if let Some(record) = self.member_record(*member) {
                    record.wiped_micros.get_or_insert(at_micros);
                }
            }
            Event::ChangesSeen(seen) => self.with_id_or_new(seen.cluster).writes.add_seen(seen),
            // A compaction makes no revision, and the answer to the end of a lease does not show one.
            Event::Invoked {
                op,
                call: call @ (Call::Put { .. } | Call::Delete { .. } | Call::Txn { .. }),
                ..
            } if call.is_write() && self.open.len() < MAX_OPEN => {
                let key = written_key(call).to_owned();
                let deletes = matches!(call, Call::Delete { .. });
                let index = self.open.partition_point(|open| open.op < *op);
                self.open.insert(index, OpenWrite { op: *op, key, deletes, cluster: None });
            }
            Event::AnsweredBy { op, cluster } => {
                self.first_answer.get_or_insert(*cluster);
                if let Ok(index) = self.open.binary_search_by_key(op, |open| open.op) {
                    self.open[index].cluster = Some(*cluster);
                }
            }
            Event::Returned { op, outcome } => self.record_answer(*op, outcome, at_micros),
            _ => {}
        }
        self.workdir.observe(at_micros, event, terminal);
    }

    fn record_answer(&mut self, op: OpId, outcome: &Outcome, at_micros: u64) {
        let Ok(index) = self.open.binary_search_by_key(&op, |open| open.op) else { return };
        let OpenWrite { key, deletes, cluster, op: _ } = self.open.remove(index);
        let first = self.first_answer.or(self.clusters.first().map(|record| record.cluster));
        if let Some((revision, cluster)) = made_revision(outcome, deletes).zip(cluster.or(first)) {
            let write = NamedWrite { revision, key, is_deletion: deletes };
            self.with_id_or_new(cluster).writes.acknowledge(write, at_micros);
        }
    }

    /// Records the ids that a member has reported.
    fn identify(&mut self, member: MemberNo, id: MemberId, cluster: ClusterId, at_micros: u64) {
        let own = self.cluster_of(member).filter(|record| record.cluster == cluster);
        let known = own.and_then(|record| Some((record, record.member(member)?)));
        let is_forced = self.workdir.launch(member).is_some_and(|launch| launch.is_forced);
        let no = match known.filter(|(_, known)| [id, RESTORED_ID].contains(&known.id)) {
            Some((record, known)) if is_forced && record.members.len() > 1 => {
                // The survivor keeps its whole log, and each entry can be a write.
                let revision = known.revision.saturating_add_unsigned(known.unapplied);
                let origin = Origin {
                    data: DataPoint { cluster: Some(record.no), revision },
                    replaced: Some(record.no),
                    survivor: Some(member),
                    at_micros,
                };
                self.add_cluster(cluster).begin(origin, revision)
            }
            Some((record, _)) => record.no,
            None => self.with_id_or_new(cluster).no,
        };
        let record = self.join(member, no);
        if ![id, RESTORED_ID].contains(&record.id) {
            *record = MemberRecord::new(member);
        }
        record.id = id;
        record.wiped_micros = None;
    }

    /// Records that a member runs on restored data. It repeats this report at each start.
    fn record_restore(
        &mut self,
        member: MemberNo,
        cluster: ClusterId,
        [revision, began_at]: [i64; 2],
        at_micros: u64,
    ) {
        let prepared = self.workdir.use_preparation(member);
        let is_same = |record: &&ClusterRecord| {
            record.cluster == cluster
                && record
                    .origin
                    .is_some_and(|it| it.survivor.is_none() && it.data.revision == revision)
        };
        let same = self.clusters.iter().rfind(is_same);
        if prepared.is_none() && same.is_some_and(|record| record.member(member).is_some()) {
            return;
        }
        let file = self.workdir.restored_file(prepared.as_deref(), [revision, began_at]);
        let name = file.map(|record| record.file.name.clone()).or(prepared);
        let no = match same.filter(|record| record.member(member).is_none()) {
            Some(record) => record.no,
            None => {
                let with_members = self.clusters.iter().filter(|record| !record.members.is_empty());
                let before = self.cluster_of(member).or(with_members.max_by_key(|it| it.no));
                let replaced = before.map(|record| self.to_be_replaced(record).no);
                // An attempt has its own revision, but none of the replaced cluster's last writes.
                let has_revision = |record: &&ClusterRecord| {
                    record.members.iter().any(|member| member.revision == revision)
                };
                let likely = before.filter(has_revision).map(|record| record.no).or(replaced);
                let source = file.map_or(likely, |record| record.cluster);
                let data = DataPoint { cluster: source.filter(|_| replaced.is_some()), revision };
                let origin = Origin { data, replaced, survivor: None, at_micros };
                // The watch can have reported first.
                match self
                    .clusters
                    .last_mut()
                    .filter(|it| it.cluster == cluster && it.members.is_empty())
                {
                    Some(record) => record.begin(origin, began_at),
                    None => self.add_cluster(cluster).begin(origin, began_at),
                }
            }
        };
        self.join(member, no).file = name;
    }

    /// Finds the clusters of the files whose content was read.
    fn assign_files(&mut self) {
        for record in self.workdir.present.iter_mut().filter(|record| record.cluster.is_none()) {
            let Some(content) = &record.content else { continue };
            // A new cluster can have the member ids of an older one.
            let has_made_it = |cluster: &&ClusterRecord| {
                let began_later = cluster.origin.is_some_and(|origin| {
                    origin.data.revision > record.revision
                        || origin.replaced.is_some() && origin.at_micros > record.at_micros
                });
                !began_later && cluster.members.iter().any(|it| content.members.contains(&it.id))
            };
            record.cluster = self.clusters.iter().rfind(has_made_it).map(|cluster| cluster.no);
        }
    }

    fn with_id_or_new(&mut self, cluster: ClusterId) -> &mut ClusterRecord {
        match self.clusters.iter().rposition(|record| record.cluster == cluster) {
            Some(position) => &mut self.clusters[position],
            None => self.add_cluster(cluster),
        }
    }

    fn add_cluster(&mut self, cluster: ClusterId) -> &mut ClusterRecord {
        let no = ClusterNo(self.clusters.last().map_or(1, |last| last.no.0 + 1));
        if self.clusters.len() == MAX_CLUSTERS {
            self.clusters.remove(1);
        }
        let writes = CommittedWrites::default();
        self.clusters.push(ClusterRecord {
            no,
            cluster,
            members: Vec::new(),
            origin: None,
            writes,
        });
        self.clusters.last_mut().expect("there is one now")
    }

    /// Makes a cluster that of a member, and returns the member's entry in it.
    fn join(&mut self, member: MemberNo, no: ClusterNo) -> &mut MemberRecord {
        self.of_member.insert(member, no);
        let cluster = self.clusters.iter_mut().find(|record| record.no == no);
        let members = &mut cluster.expect("the caller has just found it").members;
        let position = members.partition_point(|known| known.no < member);
        if members.get(position).is_none_or(|known| known.no != member) {
            members.insert(position, MemberRecord::new(member));
        }
        &mut members[position]
    }

    /// Returns the entry of a member in its current cluster.
    fn member_record(&mut self, member: MemberNo) -> Option<&mut MemberRecord> {
        let no = *self.of_member.get(&member)?;
        let record = self.clusters.iter_mut().find(|record| record.no == no)?;
        record.members.iter_mut().find(|known| known.no == member)
    }
}

/// The id of a member between the report of its restore and that of its ids.
const RESTORED_ID: MemberId = MemberId(0);

impl ClusterRecord {
    /// Returns one of its members.
    pub fn member(&self, no: MemberNo) -> Option<&MemberRecord> {
        self.members.iter().find(|record| record.no == no)
    }

    /// The newest of its own named writes, oldest first.
    pub fn named_writes(&self) -> &[NamedWrite] {
        &self.writes.named
    }

    /// Whether the lab knows all its writes after one revision, up to another.
    pub fn has_seen_all(&self, after: i64, until: i64) -> bool {
        !self.writes.has_gap_between(after, until)
    }

    /// Whether it has made writes after a revision that neither an answer nor the watch has shown yet.
    pub fn has_unseen_writes(&self, after: i64) -> bool {
        let reported = self.members.iter().map(|member| member.revision);
        let newest = reported.fold(self.writes.newest_revision(), i64::max);
        !self.has_seen_all(after.max(self.writes.seen_until), newest)
    }

    /// The time since which no majority of its members has a disk.
    pub fn disaster_micros(&self) -> Option<u64> {
        let mut times = Vec::from_iter(self.members.iter().filter_map(|it| it.wiped_micros));
        times.sort_unstable();
        times.get(self.members.len().checked_sub(1)? / 2).copied()
    }

    fn has_writes(&self) -> bool {
        !self.writes.committed.0.is_empty()
    }

    fn begin(&mut self, origin: Origin, began_at: i64) -> ClusterNo {
        self.origin = Some(origin);
        self.writes.begin_at(began_at);
        self.writes.is_recovered = origin.replaced.is_some();
        self.no
    }
}

impl DataPoint {
    /// A cluster with all its writes.
    fn end_of(cluster: ClusterNo) -> Self {
        Self { cluster: Some(cluster), revision: i64::MAX }
    }
}

impl FileRecord {
    /// Its data.
    pub fn data(&self) -> DataPoint {
        DataPoint { cluster: self.cluster, revision: self.revision }
    }
}

impl MemberRecord {
    fn new(no: MemberNo) -> Self {
        Self { no, id: RESTORED_ID, revision: 0, wiped_micros: None, file: None, unapplied: 0 }
    }

    /// Whether its disk was deleted, and it has not started since.
    pub fn is_wiped(&self) -> bool {
        self.wiped_micros.is_some()
    }
}

/// Returns the key of a put, of a deletion, or of a transaction with just one put; else no letters.
fn written_key(call: &Call) -> &str {
    match (call.key(), &Vec::from_iter(call.changes())[..]) {
        (Some(key), _) => key,
        (None, [crate::TxnOp::Put { key, .. }]) => key,
        (None, _) => "",
    }
}

/// Returns the revision that a write made; `None` if it made none or its outcome is unknown.
fn made_revision(outcome: &Outcome, deletes: bool) -> Option<i64> {
    match outcome {
        // A deletion reports the number of deleted keys.
        Outcome::Ok(answer) if !deletes || answer.number > 0 => Some(answer.revision),
        Outcome::Txn(answer) => {
            let wrote = |result: &TxnResult| match result {
                TxnResult::Put => true,
                TxnResult::Deleted(count) => *count > 0,
                TxnResult::Range(_) => false,
            };
            answer.results.iter().any(wrote).then_some(answer.revision)
        }
        Outcome::Ok(_) | Outcome::Fail { .. } | Outcome::Info { .. } => None,
    }
}
