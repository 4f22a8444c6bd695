//! Reads the states that run files of lab protocols 10 to 18 contain.
//!
//! They differ from today's state in `members`, `backups` and `recovery`, and have one more field at
//! their end. So these three are converted, and the bytes around them are kept.

use std::collections::BTreeMap;

use crate::{
    Backup, Link, MemberNo, MemberPlan, Process, SnapshotFile, TelemetryState, WorkloadSpec,
};
use node_protocol::{ClusterId, MemberId, Status, telemetry::EntryBrief};
use serde::{Deserialize, de::DeserializeOwned};

use crate::state::lab_state::fates::OpenFate;
use crate::state::lab_state::recovery::{
    ClusterHistory, ClusterNo, ClusterRecord, CommittedWrites, DataPoint, MemberRecord, NamedWrite,
    OpenWrite, Origin, Revisions, SavedSnapshot,
};
use crate::state::lab_state::subjects::{KeyChange, is_named};
use crate::state::lab_state::{backups::Backups, story::Story, tape::Tape, terminal::Terminal};
use crate::state::{Configuration, DiskOrigin, DrillState, LabState, LinkState, Standing};

/// The versions, each with the number of fields that were appended up to version 18. The default of
/// each field is the byte 0.
const VERSIONS: [(u32, usize); 7] = [(18, 0), (17, 2), (14, 2), (13, 3), (12, 6), (11, 7), (10, 8)];

/// The last version without `disk_origin` in a member, and without `reused` in a cluster.
const LAST_WITHOUT_ORIGINS: u32 = 14;

/// The fields of a state before `members`.
type FirstFields = (u64, u64, String, u64, String, String);

/// The fields between `members` and `snapshots`.
type MiddleFields = (
    (BTreeMap<Link, LinkState>, Option<WorkloadSpec>, Story, Tape),
    (Configuration, Terminal, BTreeMap<ClusterId, i64>, Option<DrillState>),
);

/// The fields of a member before `disk_origin`, this field, and those after it.
type FormerMember<Disk> = (
    (MemberPlan, Option<(MemberId, ClusterId)>, Standing, Process, u64, Option<u64>, bool),
    Disk,
    (TelemetryState, Option<Status>, u64, Vec<EntryBrief>),
);

/// A field that a version lacks. It has no bytes.
#[derive(Deserialize)]
struct Absent;

impl From<Absent> for DiskOrigin {
    fn from(Absent: Absent) -> Self {
        Self::Common
    }
}

impl From<Absent> for u64 {
    fn from(Absent: Absent) -> Self {
        0
    }
}

#[derive(Deserialize)]
struct FormerBackups {
    every_millis: u64,
    keep: u32,
    verify: bool,
    taken: Vec<Backup>,
    alert: Option<Backup>,
    verified: u32,
    damaged: u32,
    acknowledged_revision: i64,
    lost_at_micros: Option<u64>,
}

#[derive(Deserialize)]
struct FormerHistory<Count> {
    clusters: Vec<FormerCluster<Count>>,
    saved: Vec<SavedSnapshot>,
    of_member: Vec<(MemberNo, ClusterId)>,
    open: Vec<OpenWrite>,
}

#[derive(Deserialize)]
struct FormerCluster<Count> {
    cluster: ClusterId,
    /// Number, id, revision, and whether the disk is wiped.
    members: Vec<(MemberNo, MemberId, i64, bool)>,
    /// The previous cluster, the revision of the snapshot, and the time of the restore.
    restored: Option<(ClusterId, i64, u64)>,
    acknowledged: Revisions,
    /// Ranges below this revision were dropped.
    known_from: i64,
    reused: Count,
    /// Revision, key and time of the newest writes.
    newest: Vec<(i64, String, u64)>,
    newest_by_time: Vec<(u64, i64)>,
}

/// Returns the state; `None` for another version, and for damaged bytes.
pub(super) fn read(version: u32, bytes: &[u8]) -> Option<LabState> {
    let (_, missing) = VERSIONS.into_iter().find(|(known, _)| *known == version)?;
    let converted = match version <= LAST_WITHOUT_ORIGINS {
        true => convert::<Absent, Absent>(bytes),
        false => convert::<DiskOrigin, u64>(bytes),
    };
    let whole = [converted?, vec![0; missing]].concat();
    match postcard::take_from_bytes::<(LabState, Vec<KeyChange>)>(&whole).ok()? {
        ((state, _), []) => Some(state),
        (_, [_, ..]) => None,
    }
}

/// Returns the bytes of a state with the converted fields.
fn convert<Disk, Count>(bytes: &[u8]) -> Option<Vec<u8>>
where
    Disk: DeserializeOwned + Into<DiskOrigin>,
    Count: DeserializeOwned + Into<u64>,
{
    let (first, rest): (FirstFields, _) = postcard::take_from_bytes(bytes).ok()?;
    let (members, rest): (Vec<(MemberNo, FormerMember<Disk>)>, _) =
        postcard::take_from_bytes(rest).ok()?;
    let (middle, rest): (MiddleFields, _) = postcard::take_from_bytes(rest).ok()?;
    let (snapshots, rest): (Vec<SnapshotFile>, _) = postcard::take_from_bytes(rest).ok()?;
    let (backups, rest): (FormerBackups, _) = postcard::take_from_bytes(rest).ok()?;
    let (history, last): (FormerHistory<Count>, _) = postcard::take_from_bytes(rest).ok()?;
    let members: Vec<(MemberNo, FormerMember<DiskOrigin>)> = members
        .into_iter()
        .map(|(no, (before, disk, after))| (no, (before, disk.into(), after)))
        .collect();
    let (history, fates) = (history.convert(&snapshots), Vec::<OpenFate>::new());
    let fields = (first, members, middle, snapshots, backups.convert(), history, fates);
    Some([&postcard::to_vec(&fields).ok()?, last].concat())
}

impl FormerBackups {
    fn convert(self) -> Backups {
        Backups {
            every_millis: self.every_millis,
            keep: self.keep,
            verify: self.verify,
            taken: self.taken.into(),
            alert: self.alert,
            verified: self.verified,
            damaged: self.damaged,
            acknowledged_revision: self.acknowledged_revision,
            raised_to: 0,
            lost_at_micros: self.lost_at_micros,
        }
    }
}

impl<Count: Into<u64>> FormerHistory<Count> {
    fn convert(self, snapshots: &[SnapshotFile]) -> ClusterHistory {
        let numbers = self.clusters.iter().map(|former| former.cluster).zip((1..).map(ClusterNo));
        let numbers: BTreeMap<_, _> = numbers.collect();
        let mut history = ClusterHistory::default();
        // The state does not say which cluster a file is from. Most are from the first one.
        history.workdir.list(snapshots, Some(ClusterNo(1)), 0);
        history.workdir.saved = self.saved;
        history.open = self.open;
        let of_member = self.of_member.into_iter();
        history.of_member =
            of_member.filter_map(|(no, id)| Some((no, *numbers.get(&id)?))).collect();
        history.clusters = self.clusters.into_iter().map(|it| it.convert(&numbers)).collect();
        history
    }
}

impl<Count: Into<u64>> FormerCluster<Count> {
    fn convert(self, numbers: &BTreeMap<ClusterId, ClusterNo>) -> ClusterRecord {
        let member = |(no, id, revision, is_wiped): (_, _, _, bool)| {
            let wiped_micros = is_wiped.then_some(u64::MAX);
            MemberRecord { no, id, revision, wiped_micros, file: None, unapplied: 0 }
        };
        let origin = self.restored.map(|(earlier, revision, at_micros)| {
            let replaced = numbers.get(&earlier).copied().filter(|no| *no < numbers[&self.cluster]);
            let data = DataPoint { cluster: replaced, revision };
            Origin { data, replaced, survivor: None, at_micros }
        });
        let named = self.newest.into_iter().filter(|(_, key, _)| is_named(key));
        let named =
            named.map(|(revision, key, _)| NamedWrite { revision, key, is_deletion: false });
        ClusterRecord {
            no: numbers[&self.cluster],
            cluster: self.cluster,
            members: self.members.into_iter().map(member).collect(),
            origin,
            writes: CommittedWrites {
                began_at: origin.map_or(0, |origin| origin.data.revision),
                is_recovered: origin.is_some_and(|origin| origin.replaced.is_some()),
                committed: self.acknowledged.clone(),
                acknowledged: self.acknowledged,
                reused: self.reused.into(),
                seen_until: self.known_from,
                named: named.collect(),
                newest_by_time: self.newest_by_time,
            },
        }
    }
}
