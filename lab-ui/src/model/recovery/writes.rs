//! The keys in a file, and the committed writes that it lacks.
//!
//! The state has the number of all such writes, but the keys only of the newest ones that are not the
//! workload's.

use lab_protocol::state::recovery::{DataPoint, FileRecord, MemberRecord, NamedWrite, WriteLoss};
use lab_protocol::{MemberNo, Process};

use super::{Recovery, is_damaged};

/// Maximum number of keys in one list.
const MAX_KEYS: usize = 6;

/// Maximum number of writes on each part of the line of time.
const MAX_ON_LINE: usize = 4;

/// Data that has no write.
const NOTHING: DataPoint = DataPoint { cluster: None, revision: 0 };

/// Some keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// The keys that are shown.
    pub names: Vec<String>,
    /// Whether there are others.
    pub has_more: bool,
}

impl Keys {
    /// Returns the keys that were changed last in a file, in the order of their names.
    pub(super) fn of(record: &FileRecord) -> Self {
        let Some(content) = &record.content else {
            return Self { names: Vec::new(), has_more: !is_damaged(&record.file) };
        };
        let mut names = Vec::from_iter(content.keys.iter().take(MAX_KEYS).cloned());
        names.sort();
        Self { has_more: content.key_count > names.len() as u64, names }
    }
}

/// What has become of a committed write.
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

/// A write in the picture.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShownWrite {
    /// Its key.
    pub key: String,
    /// Its effect on the key.
    pub effect: KeyEffect,
}

/// The effect of a write on its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyEffect {
    /// It has put the key.
    Put,
    /// It has changed a key that the file has too. So only the value is missing.
    Change,
    /// It has deleted the key.
    Deletion,
}

/// A thing on the line of time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimeMark {
    /// A write.
    Write(ShownWrite, WriteFate),
    /// This number of other writes in the same part of the line.
    More(u64, WriteFate),
    /// The file with this name.
    File(String),
    /// The loss of most disks.
    Disaster,
    /// The start of a restored cluster.
    Restore,
    /// The start of a forced cluster.
    Force,
}

/// The committed writes that a file or a new cluster lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingWrites {
    /// The sentence about them.
    pub title: String,
    /// Their fate; `Saved` if none is missing.
    pub fate: WriteFate,
    /// Their number.
    pub count: u64,
    /// Some of them, oldest first.
    pub writes: Vec<ShownWrite>,
    /// A running member that still has some of them, with a sentence about it.
    pub holder: Option<(MemberNo, String)>,
    /// The line of time.
    pub line: Vec<TimeMark>,
}

impl<'a> Recovery<'a> {
    pub(super) fn missing_writes(&self) -> MissingWrites {
        let (file, data) = match (self.replacing(), self.best_file(None)) {
            (Some(origin), _) => {
                (self.good_files().find(|record| self.is_used(record)), origin.data)
            }
            (None, Some(best)) => (Some(best), best.data()),
            (None, None) => {
                let title = "No file can be trusted.".to_owned();
                return MissingWrites {
                    title,
                    fate: WriteFate::Unsaved,
                    ..MissingWrites::default()
                };
            }
        };
        let mut loss = self.lacking(data);
        let is_gone =
            self.replacing().is_some() || self.old.members.iter().all(MemberRecord::is_wiped);
        let kept = if data.cluster == Some(self.old.no) { data.revision } else { 0 };
        // While the cluster works, its members report a revision before the lab learns of the write.
        loss.at_least |= (is_gone || loss.count == 0) && self.old.has_unseen_writes(kept);
        let (fate, title) = self.judge(&loss, is_gone);
        let newest = &loss.named[loss.named.len().saturating_sub(MAX_KEYS)..];
        MissingWrites {
            title,
            fate,
            count: loss.count,
            writes: newest.iter().map(|write| self.shown(write, file, &loss)).collect(),
            holder: self.holder(data).filter(|_| fate == WriteFate::Unsaved && loss.count > 0),
            line: self.line(file, &loss, fate),
        }
    }

    /// Returns the writes of the old cluster that some data lacks.
    fn lacking(&self, data: DataPoint) -> WriteLoss {
        self.state.recovery.missing(self.old.no, data)
    }

    fn good_files(&self) -> impl Iterator<Item = &'a FileRecord> + use<'a> {
        self.state.recovery.workdir.present().iter().filter(|record| !is_damaged(&record.file))
    }

    /// Returns the file that lacks the fewest writes, among those with other data than `except`.
    fn best_file(&self, except: Option<DataPoint>) -> Option<&'a FileRecord> {
        self.good_files().filter(|record| Some(record.data()) != except).min_by_key(|record| {
            let loss = self.lacking(record.data());
            (loss.count, loss.at_least, std::cmp::Reverse(record.at_micros))
        })
    }

    fn judge(&self, loss: &WriteLoss, is_gone: bool) -> (WriteFate, String) {
        let fate = match (loss.count, loss.at_least) {
            (0, false) => WriteFate::Saved,
            (1.., _) if is_gone => WriteFate::Lost,
            _ => WriteFate::Unsaved,
        };
        let title = match (loss.count, is_gone, loss.at_least) {
            (0, _, true) => "Writes can be missing: the lab has not seen all of them.".to_owned(),
            (0, _, false) => match self.forced() {
                Some(no) => format!("The log of {no} has every committed write."),
                None => "Every committed write is in the file.".to_owned(),
            },
            (1, true, false) => "1 committed write is lost.".to_owned(),
            (1, true, true) => "At least 1 committed write is lost.".to_owned(),
            (count, true, false) => format!("{count} committed writes are lost."),
            (count, true, true) => format!("At least {count} committed writes are lost."),
            (1, false, false) => "1 committed write is in no file.".to_owned(),
            (1, false, true) => "At least 1 committed write is in no file.".to_owned(),
            (count, false, false) => format!("{count} committed writes are in no file."),
            (count, false, true) => format!("At least {count} committed writes are in no file."),
        };
        (fate, title)
    }

    /// Describes a write. `loss` has the writes that `file` lacks.
    fn shown(&self, write: &NamedWrite, file: Option<&FileRecord>, loss: &WriteLoss) -> ShownWrite {
        let has_older_value = || match file.and_then(|record| record.content.as_ref()) {
            Some(content) => content.keys.contains(&write.key),
            None => {
                let all = self.lacking(NOTHING).named;
                let kept = &all[..all.len().saturating_sub(loss.named.len())];
                kept.iter().rfind(|older| older.key == write.key).is_some_and(|it| !it.is_deletion)
            }
        };
        let effect = match write.is_deletion {
            true => KeyEffect::Deletion,
            false if loss.named.contains(write) && has_older_value() => KeyEffect::Change,
            false => KeyEffect::Put,
        };
        ShownWrite { key: write.key.clone(), effect }
    }

    /// Returns the line of time with the file that lacks `loss`, and with the best other one.
    ///
    /// Each file lacks an end of the old cluster's history, so it stands before that end.
    fn line(&self, file: Option<&FileRecord>, loss: &WriteLoss, fate: WriteFate) -> Vec<TimeMark> {
        let other = self.best_file(file.map(FileRecord::data));
        let mut stops = vec![(loss.clone(), file)];
        stops.extend(other.map(|record| (self.lacking(record.data()), Some(record))));
        stops.sort_by_key(|(rest, file)| {
            (std::cmp::Reverse(rest.count), file.map(|it| it.at_micros))
        });
        let disaster_micros = self.old.disaster_micros();
        let (mut line, mut after_disaster) = (Vec::new(), Vec::new());
        let mut left = self.lacking(NOTHING);
        for (rest, stop) in stops.into_iter().chain([(WriteLoss::default(), None)]) {
            let fate = if rest.count >= loss.count { WriteFate::Saved } else { fate };
            let named = &left.named[..left.named.len().saturating_sub(rest.named.len())];
            let newest = &named[named.len().saturating_sub(MAX_ON_LINE)..];
            let more = left.count.saturating_sub(rest.count + newest.len() as u64);
            line.extend((more > 0).then_some(TimeMark::More(more, fate)));
            line.extend(newest.iter().map(|it| TimeMark::Write(self.shown(it, file, loss), fate)));
            if let Some(record) = stop {
                let is_late = disaster_micros.is_some_and(|micros| record.at_micros > micros);
                let marks = if is_late { &mut after_disaster } else { &mut line };
                marks.push(TimeMark::File(record.file.name.clone()));
            }
            left = rest;
        }
        line.extend(disaster_micros.map(|_| TimeMark::Disaster));
        line.extend(after_disaster);
        let recovery = if self.forced().is_some() { TimeMark::Force } else { TimeMark::Restore };
        line.extend(self.replacing().map(|_| recovery));
        line
    }

    /// Describes the running member of the old cluster with the highest revision, if it has a write
    /// that some data lacks.
    fn holder(&self, data: DataPoint) -> Option<(MemberNo, String)> {
        let runs = |record: &&MemberRecord| {
            self.is_in_old(record)
                && matches!(self.state.process(record.no), Some(Process::Up { .. }))
        };
        let best =
            self.old.members.iter().filter(runs).rev().max_by_key(|record| record.revision)?;
        let own = DataPoint { cluster: Some(self.old.no), revision: best.revision };
        let no = best.no;
        (self.lacking(own).count < self.lacking(data).count)
            .then(|| (no, format!("{no} still has newer data than any file.")))
    }
}
