//! The picture of a restore: the old cluster, the snapshot files with their keys, the new cluster,
//! and the acknowledged writes that are in no file.
//!
//! ```text
//!  old cluster ── saved ──► file ── restored ──► new cluster
//!  ──●──●──●── file ──○──○── disaster ── restore ──►        the line of time
//! ```
//!
//! It is computed from the events. Buttons type the same lines as a person, so it does not matter
//! how a restore was made.

mod frames;
#[cfg(test)]
mod tests;
pub mod typed;
mod writes;

use lab_protocol::{Integrity, MemberNo, PicturePart, SnapshotFile};
use lab_state::LabState;
use lab_state::puzzle::Board;
use lab_state::recovery::{ClusterRecord, Origin};

pub use self::frames::ClusterFrame;
use self::typed::{Preparation, Source};
pub use self::writes::{Keys, MissingWrites, TimeMark, WriteFate};
use super::{parts, typing, wording};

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
    /// The acknowledged writes that the restored file lacks, or else the newest good one.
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
    /// Terminal lines that restore all members from it.
    pub restore_lines: Vec<String>,
    /// Those lines first stop members that still run.
    pub stops_members: bool,
}

/// The clusters of one restore, and the lines that have prepared it.
struct Recovery<'a> {
    state: &'a LabState,
    old: &'a ClusterRecord,
    /// The restored cluster, once a member has started in it.
    new: Option<(&'a ClusterRecord, Origin)>,
    /// The newest line for each member.
    prepared: Vec<Preparation<'a>>,
}

impl RecoverySummary {
    /// Builds the picture from the state and its board. It is empty without a file or a restore.
    pub fn of(state: &LabState, board: &Board) -> Self {
        let Some(recovery) = Recovery::of(state) else { return Self::default() };
        let has_begun = recovery.new.is_some() || !recovery.prepared.is_empty();
        if state.snapshots.is_empty() && !has_begun {
            return Self::default();
        }
        let mut files = Vec::from_iter(&state.snapshots);
        files.sort_by_key(|file| {
            let saved_micros = state.recovery.saved_file(&file.name).map(|saved| saved.at_micros);
            std::cmp::Reverse((recovery.is_used(file), saved_micros))
        });
        let is_of_lesson = parts::shows(state, PicturePart::Backups);
        Self {
            old: Some(recovery.old_frame(board)),
            new: recovery.new_frame(board),
            files: files.into_iter().map(|file| recovery.sheet(file)).collect(),
            forced: recovery.forced(),
            missing: recovery.missing_writes(),
            is_subject: has_begun || is_of_lesson || recovery.has_lost_most_disks(),
            fogged: false,
        }
    }

    /// Returns whether there is nothing to show.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.new.is_none()
    }
}

impl<'a> Recovery<'a> {
    /// Finds the newest restore. A restored cluster becomes the old one when it gives a snapshot of
    /// its own, or loses most of its disks.
    fn of(state: &'a LabState) -> Option<Self> {
        let history = &state.recovery;
        let (old, new, since_micros) = match history.restored() {
            None => (
                history.cluster(state.configuration.cluster).or(history.clusters().next_back())?,
                None,
                0,
            ),
            Some((record, origin)) => {
                let is_newer =
                    |saved: &lab_state::recovery::SavedSnapshot| saved.at_micros > origin.at_micros;
                if history.saved().any(is_newer) || most_are_wiped(record) {
                    (record, None, origin.at_micros)
                } else {
                    let old = history.cluster(origin.earlier)?;
                    (
                        old,
                        Some((record, origin)),
                        old.restored.map_or(0, |earlier| earlier.at_micros),
                    )
                }
            }
        };
        Some(Self { state, old, new, prepared: typed::preparations(state, since_micros) })
    }

    fn has_lost_most_disks(&self) -> bool {
        most_are_wiped(self.old)
    }

    fn forced(&self) -> Option<MemberNo> {
        self.prepared.iter().find(|one| one.source == Source::OwnDisk).map(|one| one.member)
    }

    /// The origin of the new cluster, unless that only runs beside the old one.
    fn replacing(&self) -> Option<Origin> {
        self.new.and(self.state.replacing_restore())
    }

    /// Returns the file that a member's new data directory is from.
    fn file_of(&self, no: MemberNo) -> Option<&'a SnapshotFile> {
        let mut files = self.state.snapshots.iter();
        let typed = self.prepared.iter().find(|one| one.member == no);
        match typed.map(|one| one.source) {
            Some(Source::OwnDisk | Source::Refused(_)) => None,
            Some(Source::File(name)) if files.clone().any(|file| file.name == name) => {
                files.find(|file| file.name == name)
            }
            // The line has named the file by a variable, or the terminal no longer has the line.
            Some(Source::File(_)) | None => {
                let (record, origin) = self.new?;
                record.members.iter().find(|member| member.no == no)?;
                files.find(|file| file.revision == origin.revision && !is_damaged(file))
            }
        }
    }

    fn is_used(&self, file: &SnapshotFile) -> bool {
        self.state.members.keys().any(|no| self.file_of(*no) == Some(file))
    }

    fn sheet(&self, file: &SnapshotFile) -> FileSheet {
        let saved = self.state.recovery.saved_file(&file.name);
        let origin = match saved.map(|saved| (saved.member, saved.copied)) {
            Some((Some(no), false)) => format!("saved from {no}"),
            Some((Some(no), true)) => format!("copied from the disk of {no}"),
            Some((None, true)) => "copied".to_owned(),
            Some((None, false)) | None => "saved".to_owned(),
        };
        let size = wording::bytes(file.bytes);
        let members = self.state.members.keys().copied();
        let stop_lines = typing::stop_lines(self.state);
        FileSheet {
            name: file.name.clone(),
            integrity: file.integrity.clone(),
            facts: match file.revision {
                0 => size,
                revision => format!("revision {revision}, {size}"),
            },
            origin,
            keys: if is_damaged(file) { Keys::default() } else { self.keys_at(file.revision) },
            restored: members.filter(|no| self.file_of(*no) == Some(file)).collect(),
            was_refused: self.prepared.iter().any(|one| one.source == Source::Refused(&file.name)),
            stops_members: !stop_lines.is_empty(),
            restore_lines: [stop_lines, typing::restore_lines(self.state, file)].concat(),
        }
    }
}

fn most_are_wiped(record: &ClusterRecord) -> bool {
    let left = record.members.iter().filter(|member| !member.wiped).count();
    !record.members.is_empty() && left <= record.members.len() / 2
}

/// Returns whether no restore can use a file.
pub(super) fn is_damaged(file: &SnapshotFile) -> bool {
    matches!(file.integrity, Integrity::Damaged(_))
}
