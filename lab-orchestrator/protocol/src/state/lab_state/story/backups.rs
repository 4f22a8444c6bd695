//! The story's lines about backups, and about the writes that are lost if only a backup is left.

use super::wording::format_duration;
use super::{Kind, Story, Tone};
use crate::state::LabState;
use crate::state::lab_state::backups::LossWindow;
use crate::{Backup, BackupVerdict, Integrity, MemberNo, Process, SnapshotFile};

impl Story {
    /// Adds the line for a backup that was taken or failed.
    pub(super) fn backup(&mut self, backup: &Backup, at_micros: u64) {
        let Backup { file, revision, at_micros: _, verdict } = backup;
        match verdict {
            BackupVerdict::Taken | BackupVerdict::Verified => {
                let tested = match verdict {
                    BackupVerdict::Verified => ", and restored for a test",
                    _ => "",
                };
                self.combine(Kind::BackedUp, None, at_micros, Tone::Good, |merge| {
                    match merge.count {
                        1 => format!("A backup up to revision {revision} is taken{tested}."),
                        more => format!(
                            "{more} backups are taken, the last up to revision {revision}{tested}."
                        ),
                    }
                });
            }
            BackupVerdict::Damaged { why } => {
                let text = format!("The backup {file} is damaged and no longer counts: {why}.");
                self.add_line(at_micros, Tone::Fault, text);
            }
            BackupVerdict::Failed { why } => {
                self.combine(Kind::NoBackup, None, at_micros, Tone::Fault, |_| {
                    format!("No backup is taken: {why}.")
                });
            }
        }
    }
}

/// Returns the line for a new schedule of backups.
pub(super) fn schedule_text(every_millis: u64, keep: u32, verify: bool) -> String {
    if every_millis == 0 {
        return "No more backups are taken.".to_owned();
    }
    let every = format_duration(every_millis.saturating_mul(1_000));
    let test = if verify { "; each is restored for a test" } else { "" };
    format!("A backup is taken every {every}, and the last {keep} good ones are kept{test}.")
}

/// Whether all other members are down and their disks are wiped.
pub(super) fn is_last_disk(state: &LabState, member: MemberNo) -> bool {
    let mut others = state.current_members().filter(|(no, _)| *no != member);
    others.all(|(_, other)| {
        other.has_lost_disk || matches!(other.process, Process::Down { wiped: true, .. })
    })
}

/// Returns the line for the loss of the last disk with data. It names the last good backup, and the
/// number of changes that the backup does not have.
pub(super) fn loss_text(window: &LossWindow<'_>, snapshots: &[SnapshotFile]) -> String {
    let LossWindow { last_good: Some(last), micros: Some(micros), changes } = window else {
        return text_without_backups(snapshots);
    };
    let changes = match changes {
        None | Some(0) => "no acknowledged change came after it".to_owned(),
        Some(1) => "1 acknowledged change came after it and is lost".to_owned(),
        Some(more) => {
            format!("{more} acknowledged changes came after it and are lost")
        }
    };
    format!(
        "No member's disk has data. The last good backup is {}, up to revision {}, from {} ago: \
         {changes}.",
        last.file,
        last.revision,
        format_duration(*micros)
    )
}

/// Returns that line if the lab takes no backups itself. It names the newest usable snapshot.
fn text_without_backups(snapshots: &[SnapshotFile]) -> String {
    let usable = snapshots.iter().filter(|file| !matches!(file.integrity, Integrity::Damaged(_)));
    match usable.max_by_key(|file| file.revision) {
        Some(SnapshotFile { name, revision, .. }) => {
            format!(
                "No member's disk has data. The newest snapshot is {name}, up to revision {revision}."
            )
        }
        None => {
            "Everything is lost: no member's disk has data, and there is no good backup.".into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_was_taken_by_hand_counts_unless_it_is_damaged() {
        let file = |name: &str, revision, integrity| SnapshotFile {
            name: name.into(),
            bytes: 1,
            integrity,
            hash: 1,
            revision,
            keys: 1,
        };
        let files = [
            file("b.db", 9, Integrity::Damaged(String::new())),
            file("a.db", 4, Integrity::Verified),
        ];
        assert!(text_without_backups(&files[..1]).starts_with("Everything is lost"));
        assert!(text_without_backups(&files).ends_with("is a.db, up to revision 4."));
    }
}
