//! The keys in a file, and the acknowledged writes that it lacks.
//!
//! The state has the number of all such writes, but the keys only of the newest ones and of those
//! that a person or a lesson has named. As in the check `lost_writes`, only writes of the lab's
//! clients count.

use std::collections::BTreeMap;

use lab_protocol::{MemberNo, Process};
use lab_state::recovery::MemberRecord;
use lab_state::subjects::KeyChange;

use super::{Recovery, is_damaged};

/// Maximum number of keys in one list.
const MAX_KEYS: usize = 6;

/// Maximum number of writes on each part of the line of time.
const MAX_ON_LINE: usize = 4;

/// Some keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// The keys that are shown.
    pub names: Vec<String>,
    /// Whether there are others.
    pub has_more: bool,
}

/// What has become of an acknowledged write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteFate {
    /// It is in the file.
    #[default]
    Saved,
    /// It is not in the file, but a disk of the old cluster can still have it.
    Unsaved,
    /// The cluster no longer has it.
    Lost,
}

/// A thing on the line of time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimeMark {
    /// A write of this key.
    Write(String, WriteFate),
    /// This number of other writes in the same part of the line.
    More(u64, WriteFate),
    /// The file with this name.
    File(String),
    /// The loss of most disks.
    Disaster,
    /// The start of the new cluster.
    Restore,
}

/// The acknowledged writes that a file lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingWrites {
    /// The sentence about them.
    pub title: String,
    /// Their fate; `Saved` if none is missing.
    pub fate: WriteFate,
    /// Their number.
    pub count: u64,
    /// The keys of some of them, oldest first.
    pub keys: Vec<String>,
    /// A running member that still has some of them, with a sentence about it.
    pub holder: Option<(MemberNo, String)>,
    /// The line of time.
    pub line: Vec<TimeMark>,
}

impl Recovery<'_> {
    /// The changes of the old cluster's named keys.
    fn named_changes(&self) -> &[KeyChange] {
        match self.new {
            Some(_) => &self.state.changes_before_restore,
            None => &self.state.subjects.changes,
        }
    }

    /// Returns the known keys of the old cluster at a revision.
    pub(super) fn keys_at(&self, revision: i64) -> Keys {
        let earlier = self.named_changes().iter().filter(|change| change.revision <= revision);
        let exists =
            BTreeMap::from_iter(earlier.map(|change| (&change.key, change.value.is_some())));
        let mut names =
            Vec::from_iter(exists.into_iter().filter(|key| key.1).map(|key| key.0.clone()));
        let writes = self.writes_after(0).count - self.writes_after(revision).count;
        let named_writes = self.named_changes().iter().filter(|it| it.revision <= revision).count();
        let has_more = names.len() > MAX_KEYS || writes > named_writes as u64;
        names.truncate(MAX_KEYS);
        Keys { names, has_more }
    }

    fn writes_after(&self, revision: i64) -> lab_state::recovery::WriteLoss {
        self.state.recovery.writes_after(self.old.cluster, revision)
    }

    /// Returns the revision and the key of some acknowledged writes in a range, oldest first. Named
    /// keys are chosen before those of the workload, and newer ones before older ones.
    fn some_writes(&self, after: i64, until: i64, count: usize) -> Vec<(i64, String)> {
        let is_in_range = |revision: i64| after < revision && revision <= until;
        let is_acknowledged = |revision: i64| {
            self.writes_after(revision - 1).count > self.writes_after(revision).count
        };
        let named =
            self.named_changes().iter().rev().map(|change| (change.revision, change.key.clone()));
        let named =
            named.filter(|(revision, _)| is_in_range(*revision) && is_acknowledged(*revision));
        let newest = self.writes_after(after).newest.into_iter().rev();
        let newest = newest.filter(|write| is_in_range(write.revision) && !write.key.is_empty());
        let mut chosen = BTreeMap::new();
        for (revision, key) in named.chain(newest.map(|write| (write.revision, write.key))) {
            if chosen.len() == count {
                break;
            }
            chosen.insert(revision, key);
        }
        chosen.into_iter().collect()
    }

    pub(super) fn missing_writes(&self) -> MissingWrites {
        let has_old_id = self.new.is_none()
            && self.old.restored.is_none()
            && self.state.restored.contains_key(&self.old.cluster);
        let best = self
            .state
            .snapshots
            .iter()
            .filter(|file| !is_damaged(file))
            .map(|file| file.revision)
            .max();
        let only_title = |title: &str| MissingWrites {
            title: title.into(),
            fate: WriteFate::Unsaved,
            ..MissingWrites::default()
        };
        let revision = match (self.replacing(), best) {
            _ if self.forced().is_some() => {
                return only_title("A write that only the other members had is lost.");
            }
            // Both histories have the same id and revisions, so the state cannot tell them apart.
            _ if has_old_id => {
                return only_title("A write that was acknowledged after the snapshot is lost.");
            }
            (Some(origin), _) => origin.revision,
            (None, Some(best)) => best,
            (None, None) => return only_title("No file can be trusted."),
        };
        let loss = self.writes_after(revision);
        let is_doubtful = may_have_other_writes(&self.old.members, revision);
        let is_gone =
            self.replacing().is_some() || self.old.members.iter().all(|member| member.wiped);
        let (fate, title) = match (loss.count, is_gone, loss.at_least) {
            (0, ..) if is_doubtful => (
                WriteFate::Unsaved,
                "Writes can be missing: members have other revisions.".to_owned(),
            ),
            (0, ..) => (WriteFate::Saved, "Every acknowledged write is in the file.".to_owned()),
            (1, true, false) => (WriteFate::Lost, "1 acknowledged write is lost.".to_owned()),
            (count, true, false) => {
                (WriteFate::Lost, format!("{count} acknowledged writes are lost."))
            }
            (count, true, true) => {
                (WriteFate::Lost, format!("At least {count} acknowledged writes are lost."))
            }
            (1, false, false) => {
                (WriteFate::Unsaved, "1 acknowledged write is in no file.".to_owned())
            }
            (count, false, false) => {
                (WriteFate::Unsaved, format!("{count} acknowledged writes are in no file."))
            }
            (count, false, true) => (
                WriteFate::Unsaved,
                format!("At least {count} acknowledged writes are in no file."),
            ),
        };
        MissingWrites {
            title,
            fate,
            count: loss.count,
            keys: self
                .some_writes(revision, i64::MAX, MAX_KEYS)
                .into_iter()
                .map(|write| write.1)
                .collect(),
            holder: self.holder(revision).filter(|_| fate == WriteFate::Unsaved && loss.count > 0),
            line: self.line(revision, fate),
        }
    }

    /// Returns the line of time of the file with this revision, and of the newest other good file.
    fn line(&self, revision: i64, fate: WriteFate) -> Vec<TimeMark> {
        let good = self.state.snapshots.iter().filter(|file| !is_damaged(file));
        let main = good
            .clone()
            .filter(|file| file.revision == revision)
            .max_by_key(|file| self.is_used(file));
        let other = good.filter(|file| file.revision != revision).max_by_key(|file| file.revision);
        let mut files = Vec::from_iter(
            [main, other].into_iter().flatten().map(|file| (file.revision, Some(&file.name))),
        );
        files.extend(main.is_none().then_some((revision, None)));
        files.sort();
        let (mut line, mut after) = (Vec::new(), 0);
        for (until, name) in files.into_iter().chain([(i64::MAX - 1, None)]) {
            let fate = if until <= revision { WriteFate::Saved } else { fate };
            let some = self.some_writes(after, until, MAX_ON_LINE);
            let all = self.writes_after(after).count - self.writes_after(until).count;
            let more = all.saturating_sub(some.len() as u64);
            line.extend(some.into_iter().map(|(_, key)| TimeMark::Write(key, fate)));
            line.extend((more > 0).then_some(TimeMark::More(more, fate)));
            line.extend(name.cloned().map(TimeMark::File));
            after = until;
        }
        line.extend(self.has_lost_most_disks().then_some(TimeMark::Disaster));
        line.extend(self.replacing().map(|_| TimeMark::Restore));
        line
    }

    /// Describes the running member of the old cluster with the highest revision, if that is higher
    /// than a file's.
    fn holder(&self, revision: i64) -> Option<(MemberNo, String)> {
        let runs = |record: &&MemberRecord| {
            self.state.members.get(&record.no).is_some_and(|member| {
                matches!(member.process, Process::Up { .. })
                    && member.id == Some((record.id, self.old.cluster))
            })
        };
        let best =
            self.old.members.iter().filter(runs).rev().max_by_key(|record| record.revision)?;
        let no = best.no;
        (best.revision > revision)
            .then(|| (no, format!("{no} still has newer data than any file.")))
    }
}

/// Whether members can have writes that a snapshot lacks, and that the lab has not counted. A higher
/// revision shows another client. A majority with lower ones can have begun again with empty disks.
pub(super) fn may_have_other_writes(members: &[MemberRecord], revision: i64) -> bool {
    let behind = members.iter().filter(|member| !member.wiped && member.revision < revision);
    behind.count() > members.len() / 2 || members.iter().any(|member| member.revision > revision)
}
