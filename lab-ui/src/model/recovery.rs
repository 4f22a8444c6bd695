//! The picture of a restore: the old cluster, the snapshot files with their keys, the new cluster,
//! and the committed writes that it lacks.
//!
//! ```text
//!  old cluster ── saved ──► file ── restored ──► new cluster
//!  ──●──●──●── file ──○──○── disaster ── restore ──►        the line of time
//! ```
//!
//! All its facts are in [`lab_protocol::state::recovery`], so it does not matter how a restore was made.

mod frames;
#[cfg(test)]
mod tests;
mod writes;

use lab_protocol::state::LabState;
use lab_protocol::state::puzzle::Board;
use lab_protocol::state::recovery::{ClusterRecord, FileRecord, Origin, Preparation};
use lab_protocol::{Integrity, MemberNo, PicturePart, Process, SnapshotFile};

pub use self::frames::ClusterFrame;
pub use self::writes::{KeyEffect, Keys, MissingWrites, ShownWrite, TimeMark, WriteFate};
use super::{parts, wording};

/// Content of the picture.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RecoverySummary {
    /// The cluster that the snapshots are from.
    pub old: Option<ClusterFrame>,
    /// The cluster that is restored or forced.
    pub new: Option<ClusterFrame>,
    /// The snapshot files, the most relevant one first.
    pub files: Vec<FileSheet>,
    /// The member that goes on with its own disk, by `--force-new-cluster`.
    pub forced: Option<MemberNo>,
    /// The committed writes that the new cluster lacks, or else the best file.
    pub missing: MissingWrites,
    /// The page shows this picture by itself, because a restore has begun or is needed.
    pub is_subject: bool,
    /// The page hides everything except the files, because of a drill.
    pub fogged: bool,
}

/// A snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileSheet {
    /// File name.
    pub name: String,
    /// The result of its integrity check.
    pub integrity: Integrity,
    /// Its revision and size in words.
    pub facts: String,
    /// Where it comes from, in words.
    pub origin: String,
    /// Some of its keys.
    pub keys: Keys,
    /// The members that got their data from it.
    pub restored: Vec<MemberNo>,
    /// The newest restore of some member from it has failed.
    pub was_refused: bool,
    /// A restore would stop members that still run.
    pub stops_members: bool,
    /// Number of the writes of a recovered cluster that a further restore from this file would lose.
    pub would_lose: u64,
}

/// The clusters of one recovery, and the directories that wait for its members.
struct Recovery<'a> {
    state: &'a LabState,
    old: &'a ClusterRecord,
    /// The restored or forced cluster, once a member has started in it.
    new: Option<(&'a ClusterRecord, Origin)>,
    /// For each member that has not started in a new cluster, its newest restore.
    prepared: Vec<&'a Preparation>,
}

impl RecoverySummary {
    /// Builds the picture from the state and its board. It is empty without a file or a restore.
    pub fn of(state: &LabState, board: &Board) -> Self {
        let Some(recovery) = Recovery::of(state) else { return Self::default() };
        let has_begun = recovery.new.is_some() || !recovery.prepared.is_empty();
        if state.snapshots.is_empty() && !has_begun {
            return Self::default();
        }
        let mut files = Vec::from_iter(state.recovery.workdir.present());
        files.sort_by_key(|record| {
            std::cmp::Reverse((recovery.is_used(record), record.at_micros, record.file.revision))
        });
        let is_of_lesson = parts::shows(state, PicturePart::Backups);
        Self {
            old: Some(recovery.old_frame(board)),
            new: recovery.new_frame(board),
            files: files.into_iter().map(|record| recovery.sheet(record)).collect(),
            forced: recovery.forced(),
            missing: recovery.missing_writes(),
            is_subject: has_begun || is_of_lesson || recovery.old.disaster_micros().is_some(),
            fogged: false,
        }
    }

    /// Returns whether there is nothing to show.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.new.is_none()
    }
}

impl<'a> Recovery<'a> {
    /// Finds the newest recovery. Its cluster becomes the old one when a person saves a snapshot,
    /// when it loses most of its disks, or when a member of it is restored again.
    fn of(state: &'a LabState) -> Option<Self> {
        let history = &state.recovery;
        let Some((record, origin)) = history.recoveries().next_back() else {
            let old =
                history.with_id(state.configuration.cluster).or(history.clusters().next_back())?;
            return Some(Self { state, old, new: None, prepared: waiting(state, 0) });
        };
        let later = waiting(state, origin.at_micros);
        let is_restored_again = |one: &&Preparation| {
            one.has_succeeded && one.member.is_some_and(|no| record.member(no).is_some())
        };
        let is_saved =
            history.workdir.saved().iter().any(|saved| saved.at_micros > origin.at_micros);
        if later.iter().any(is_restored_again) {
            return Some(Self {
                state,
                old: history.to_be_replaced(record),
                new: None,
                prepared: later,
            });
        }
        if is_saved || record.disaster_micros().is_some() {
            return Some(Self { state, old: record, new: None, prepared: later });
        }
        let old = history.cluster(origin.replaced?)?;
        let mut prepared = waiting(state, old.origin.map_or(0, |earlier| earlier.at_micros));
        prepared.retain(|one| one.member.is_some_and(|no| record.member(no).is_none()));
        Some(Self { state, old, new: Some((record, origin)), prepared })
    }

    fn forced(&self) -> Option<MemberNo> {
        self.new?.1.survivor
    }

    /// The origin of the new cluster, unless that only runs beside the old one.
    fn replacing(&self) -> Option<Origin> {
        self.new.and(self.state.replacing_recovery())
    }

    fn preparation(&self, no: MemberNo) -> Option<&'a Preparation> {
        self.prepared.iter().copied().find(|one| one.member == Some(no))
    }

    /// Returns the name of the file that a member's new data directory is from.
    fn file_of(&self, no: MemberNo) -> Option<&'a str> {
        match self.preparation(no) {
            Some(prepared) => prepared.has_succeeded.then_some(&*prepared.file),
            None if self.is_in_new(no) => {
                self.state.recovery.cluster_of(no)?.member(no)?.file.as_deref()
            }
            None => None,
        }
    }

    fn is_used(&self, record: &FileRecord) -> bool {
        self.state.members.keys().any(|no| self.file_of(*no) == Some(&record.file.name))
    }

    fn sheet(&self, record: &FileRecord) -> FileSheet {
        let (state, file) = (self.state, &record.file);
        let saved = state.recovery.workdir.saved_file(&file.name);
        let is_backup = state.backups.taken.iter().any(|backup| backup.file == file.name);
        let origin = match saved.map(|saved| (saved.member, saved.copied)) {
            Some((Some(no), false)) => format!("saved from {no}"),
            Some((Some(no), true)) => format!("copied from the disk of {no}"),
            Some((None, true)) => "copied".to_owned(),
            None if is_backup => "a backup".to_owned(),
            Some((None, false)) | None => "saved".to_owned(),
        };
        let size = wording::bytes(file.bytes);
        let members = state.members.keys().copied();
        let runs =
            |process: &Process| matches!(process, Process::Up { .. } | Process::Paused { .. });
        FileSheet {
            name: file.name.clone(),
            integrity: file.integrity.clone(),
            facts: match file.revision {
                0 => size,
                revision => format!("revision {revision}, {size}"),
            },
            origin,
            keys: Keys::of(record),
            restored: members.filter(|no| self.file_of(*no) == Some(&file.name)).collect(),
            was_refused: self
                .prepared
                .iter()
                .any(|one| !one.has_succeeded && one.file == file.name),
            would_lose: self
                .new
                .map_or(0, |(new, _)| state.recovery.missing(new.no, record.data()).count),
            stops_members: state.members.values().any(|member| runs(&member.process)),
        }
    }
}

/// Returns the newest restore of each member since a time, unless the member has run on it.
fn waiting(state: &LabState, since_micros: u64) -> Vec<&Preparation> {
    let all = state.recovery.workdir.preparations();
    let newest_of = |number: u8| {
        let is_its = |one: &&Preparation| {
            one.member == Some(MemberNo(number)) && one.at_micros > since_micros
        };
        // A restore that fails leaves an earlier directory as it is.
        let made = all.iter().filter(is_its).rfind(|one| one.has_succeeded);
        made.or_else(|| all.iter().rfind(is_its)).filter(|one| !one.is_used)
    };
    (1..=9).filter_map(newest_of).collect()
}

/// Returns whether a data directory was restored, or a member was forced, since a time.
pub fn has_begun_since(state: &LabState, since_micros: u64) -> bool {
    let history = &state.recovery;
    history.workdir.preparations().last().is_some_and(|newest| newest.at_micros >= since_micros)
        || history.recoveries().any(|(_, origin)| origin.at_micros >= since_micros)
}

/// Returns whether no restore can use a file.
pub(super) fn is_damaged(file: &SnapshotFile) -> bool {
    matches!(file.integrity, Integrity::Damaged(_))
}
