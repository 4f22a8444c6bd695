//! The backup directory: its good backups, its damaged and doubtful files, and its records.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use node_recover::archive::{BackupName, Catalog, DOUBTFUL, Fingerprint, time_prefix};
use node_recover::{Meter, SnapshotFacts};
use node_restore::files::{Files as _, RealFiles};
use rustix::fs::statvfs;

use super::doubt::{LastBackup, Position};
use super::records::{RECORD_FILE, Records};
use super::retention::{DEFAULT_KEEP, KeepRequest};
use crate::commands::clock::now;
use crate::commands::snapshot::rename_and_sync;
use crate::failure::Failure;
use crate::store::{Encryption, Store};

/// Suffix of an incomplete download.
const PART: &str = ".part";
/// Suffix of a backup that cannot be restored.
const DAMAGED: &str = ".damaged";
/// Suffix of the directory of a test restore.
const TEST: &str = ".test";

/// The backup directory, locked against other processes until this is dropped.
#[derive(Debug)]
pub(super) struct BackupDirectory {
    dir: PathBuf,
    /// The file of the record, which holds the lock.
    locked: File,
    records: Records,
    /// The settings of this run. They enter the record with its first backup.
    request: KeepRequest,
    chosen_count: Option<u64>,
    pub(super) continuous_every: Option<Duration>,
}

impl BackupDirectory {
    /// Opens the directory, creates it if needed, and removes the incomplete files of a killed
    /// process. Fails if the run would lower the protection of the directory.
    pub(super) fn open(dir: &Path, request: KeepRequest) -> Result<Self, Failure> {
        let open_error = |error: io::Error| {
            Failure::error(format!("backups cannot be written to {}: {error}", dir.display()))
        };
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(|error| match error.kind() {
            // `dir` exists, but it is a file.
            io::ErrorKind::AlreadyExists => open_error(io::ErrorKind::NotADirectory.into()),
            _ => open_error(error),
        })?;
        let store = Store::directory(dir);
        if store.catalog()?.1 == Encryption::Encrypted {
            return Err(Failure::error(format!(
                "{store} has encrypted copies, and the files of --dir are plain: name it with --to"
            )));
        }
        let Some(locked) = lock(&dir.join(RECORD_FILE)).map_err(open_error)? else {
            return Err(Failure::error(format!("another raft-ctl backup uses {store}")));
        };
        let records = Records::read(&store)?;
        let chosen_count = request.choose(&records, &store)?;
        let dir = dir.to_owned();
        let directory =
            Self { dir, locked, records, request, chosen_count, continuous_every: None };
        for (found, is_dir) in directory.entries().map_err(Failure::error)? {
            let path = directory.dir.join(&found);
            let is_leftover =
                |end: &str| found.strip_suffix(end).and_then(BackupName::parse).is_some();
            // A leftover that cannot be removed does no harm.
            if !is_dir && is_leftover(PART) {
                fs::remove_file(&path).ok();
            } else if is_dir && is_leftover(TEST) {
                fs::remove_dir_all(&path).ok();
            }
        }
        Ok(directory)
    }

    /// Returns the `--keep` of the run, of the record, or the default.
    pub(super) fn count(&self) -> u64 {
        self.chosen_count.unwrap_or(DEFAULT_KEEP)
    }

    pub(super) fn records(&self) -> &Records {
        &self.records
    }

    /// Learns how the place of `--to` is protected. Its recipients are recorded, because that place can
    /// lose its own record. Its count is the default of a new directory.
    pub(super) fn learn_place(
        &mut self,
        address: String,
        keep: Option<u64>,
        keys: BTreeSet<String>,
    ) {
        self.chosen_count = self.chosen_count.or(keep.filter(|_| !self.records.is_adopted()));
        if !keys.is_empty() && self.records.copy_recipients.get(&address) != Some(&keys) {
            self.records.copy_recipients.insert(address, keys);
            self.write_records();
        }
    }

    /// Returns the record with the settings of this run. A place of copies becomes a directory, which
    /// does not own the copies of the other one.
    fn records_of_run(&self, found: &BTreeSet<BackupName>) -> Records {
        let mut records = self.records.clone();
        records.set_keep(self.chosen_count, self.request, found);
        let recorded_every = records.continuous_every.filter(|_| !self.request.may_lower);
        records.continuous_every = self.continuous_every.or(recorded_every);
        if std::mem::take(&mut records.is_copy) {
            records.clusters.clear();
            records.sources.clear();
            records.source = None;
        }
        records.source.get_or_insert_with(now);
        records
    }

    /// Returns the good backups with their size in bytes, oldest first.
    pub(super) fn good_backups(&self) -> Result<BTreeMap<BackupName, u64>, String> {
        let mut good = BTreeMap::new();
        for (found, is_dir) in self.entries()? {
            let Some(name) = BackupName::parse(&found).filter(|_| !is_dir) else { continue };
            match fs::metadata(self.path(name)) {
                Ok(metadata) => good.insert(name, metadata.len()),
                // Another process removed the file after the directory was listed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(self.failed("read the size of", &found, &error)),
            };
        }
        Ok(good)
    }

    fn good_names(&self) -> Result<BTreeSet<BackupName>, String> {
        Ok(self.good_backups()?.into_keys().collect())
    }

    /// Returns the number of backups to keep. The additional snapshots of `--continuous` must not
    /// shorten the time that can be restored, also in a run between two continuous ones.
    pub(super) fn keep(&self, now: Timestamp) -> u64 {
        let catalog = Catalog::read(&Store::directory(&self.dir)).unwrap_or_default();
        let recorded = self.records.continuous_every.filter(|_| !catalog.files.is_empty());
        let Some(every) = self.continuous_every.or(recorded) else { return self.count() };
        let span = every.saturating_mul(u32::try_from(self.count() - 1).unwrap_or(u32::MAX));
        let age = |backup: &BackupName| Duration::try_from(now.duration_since(backup.at));
        let recent = catalog.snapshots.iter().filter(|name| age(name).unwrap_or_default() < span);
        self.count().max(recent.count() as u64 + 1)
    }

    /// Whether the newest chain may grow. One with a snapshot that stays for ever must not, because
    /// all later pieces would stay too.
    pub(super) fn may_resume_chain(&self) -> bool {
        let catalog = Catalog::read(&Store::directory(&self.dir)).unwrap_or_default();
        let keep = self.keep(now());
        let mut records = self.records_of_run(&catalog.snapshots);
        records.release_found(&catalog.snapshots, keep);
        let bases = catalog.chains().pop_last().map(|chain| catalog.bases(chain));
        !bases.into_iter().flatten().any(|(snapshot, _)| records.is_inherited(snapshot))
    }

    /// Returns the fingerprint of the newest backup, if the record has it.
    pub(super) fn fingerprint(&self) -> Option<Fingerprint> {
        self.records.fingerprint.clone()
    }

    /// Returns the newest good backup whose time is not after `now`.
    pub(super) fn last_backup(&self, now: Timestamp) -> Result<Option<LastBackup>, String> {
        let name = self.good_backups()?.into_keys().rfind(|name| name.at <= now);
        let catalog = Catalog::read(&Store::directory(&self.dir)).map_err(|error| error.0)?;
        let confirmed = |name| self.records.revisions.get(&name).copied().unwrap_or(0);
        Ok(name.map(|name| LastBackup {
            name,
            revision: catalog.last_revision(name).max(confirmed(name)),
            cluster: self.records.clusters.get(&name).copied().or(self.records.cluster),
            went_back: self.records.went_back_after >= Some(name),
        }))
    }

    /// Whether the name of any file begins with this time.
    pub(super) fn is_taken(&self, at: Timestamp) -> Result<bool, String> {
        let prefix = time_prefix(at);
        Ok(self.entries()?.iter().any(|(found, _)| found.starts_with(&prefix)))
    }

    /// Returns the path of a backup.
    pub(super) fn path(&self, name: BackupName) -> PathBuf {
        self.dir.join(name.to_string())
    }

    /// Returns the path of a backup while it is being downloaded.
    pub(super) fn part_path(&self, name: BackupName) -> PathBuf {
        self.dir.join(format!("{name}{PART}"))
    }

    /// Returns the directory for a test restore.
    pub(super) fn test_dir(&self, name: BackupName) -> PathBuf {
        self.dir.join(format!("{name}{TEST}"))
    }

    /// Gives a complete file its final name, which makes it a good backup. The cluster had the
    /// position `confirmed` before the download.
    pub(super) fn add(
        &mut self,
        part: &Path,
        name: BackupName,
        confirmed: Position,
        fingerprint: Option<Fingerprint>,
    ) -> Result<(), String> {
        let mut good = self.good_names()?;
        let mut records = self.records_of_run(&good);
        records.cluster = Some(confirmed.cluster);
        records.fingerprint = fingerprint.map(Fingerprint::shortened);
        records.clusters.insert(name, confirmed.cluster);
        records.revisions.insert(name, confirmed.revision);
        records.went_back_after = None;
        good.insert(name);
        records.retain(&good);
        self.write(&records).map_err(|error| self.failed("write", RECORD_FILE, &error))?;
        self.records = records;
        rename_and_sync(&RealFiles, part, &self.path(name)).map_err(|failure| failure.text)
    }

    /// Renames a complete file to `….doubtful`; returns its new path.
    pub(super) fn add_doubtful(&self, part: &Path, name: BackupName) -> Result<PathBuf, String> {
        let path = self.dir.join(format!("{name}{DOUBTFUL}"));
        rename_and_sync(&RealFiles, part, &path).map_err(|failure| failure.text)?;
        self.prune_doubtful(name, &path)?;
        Ok(path)
    }

    /// Removes the doubtful files whose last writes the new file at `path` has. Any other one can be the
    /// only copy of its writes. It stays, and after the next good backup it is not read again.
    ///
    /// A doubted cluster can go on writing and compacting. Its files must not fill the disk, so a
    /// doubtful file also replaces the one right before it that it probably continues.
    fn prune_doubtful(&self, new: BackupName, path: &Path) -> Result<(), String> {
        let last_good = self.good_backups()?.into_keys().rfind(|good| *good < new);
        let read = |path: &Path| SnapshotFacts::read(path, &Meter::default()).ok();
        let new_facts = LazyCell::new(|| read(path));
        let entries = self.entries()?;
        let doubtful = |found: &str| found.strip_suffix(DOUBTFUL).and_then(BackupName::parse);
        let earlier =
            entries.iter().filter_map(|(found, _)| doubtful(found)).filter(|old| *old < new);
        let predecessor = earlier.max().filter(|_| path != self.path(new));
        let is_continued = |found: &str| {
            let both = new_facts.as_ref().zip(read(&self.dir.join(found)));
            both.is_some_and(|(new, old)| {
                new.has_last_writes_of(&old)
                    || doubtful(found) == predecessor && new.continues(&old)
            })
        };
        let is_candidate = |old: &BackupName| {
            Some(*old) > last_good && old.at < new.at && old.revision <= new.revision
        };
        for (found, is_dir) in entries {
            let name = doubtful(&found).filter(is_candidate);
            if !is_dir && name.is_some_and(|old| old.revision == 0 || is_continued(&found)) {
                fs::remove_file(self.dir.join(&found))
                    .map_err(|error| self.failed("remove", &found, &error))?;
            }
        }
        Ok(())
    }

    /// Renames a file that cannot be restored to `….damaged`; returns its new path.
    pub(super) fn mark_damaged(&mut self, file: &Path, name: BackupName) -> Result<String, String> {
        let damaged = self.dir.join(format!("{name}{DAMAGED}"));
        rename_and_sync(&RealFiles, file, &damaged).map_err(|failure| failure.text)?;
        self.records.tested.remove(&name);
        Ok(damaged.display().to_string())
    }

    /// Removes the oldest backups, so that `keep` backups remain. Returns the removed ones. A
    /// backup without keys (revision 0) never replaces one with keys.
    ///
    /// Fails and removes nothing if a backup is newer than `new`. Then the clock was set back, and
    /// the times in the names do not show which backups are the oldest.
    pub(super) fn prune(&mut self, keep: u64, new: BackupName) -> Result<Vec<BackupName>, String> {
        let good = self.good_backups()?;
        if let Some((newest, _)) = good.last_key_value().filter(|(newest, _)| **newest > new) {
            return Err(format!(
                "{} is dated in the future: no backup is removed until the clock is right or the \
                 file is gone",
                self.path(*newest).display()
            ));
        }
        self.prune_doubtful(new, &self.path(new))?;
        let mut good: BTreeSet<_> = good.into_keys().collect();
        let mut removed = self.records.surplus(&good, keep);
        removed.retain(|old| new.revision > 0 || old.revision == 0);
        self.records.release_found(&good, keep);
        for name in &removed {
            fs::remove_file(self.path(*name))
                .map_err(|error| self.failed("remove", &name.to_string(), &error))?;
            good.remove(name);
        }
        self.records.retain(&good);
        self.write_records();
        if !removed.is_empty() {
            self.prune_pieces(keep).map_err(|error| error.0)?;
        }
        Ok(removed)
    }

    fn prune_pieces(&self, keep: u64) -> node_recover::Result<()> {
        let store = Store::directory(&self.dir);
        let unneeded = Catalog::read(&store)?.unneeded(usize::try_from(keep).unwrap_or(usize::MAX));
        unneeded.iter().try_for_each(|file| store.remove(&file.to_string()))
    }

    /// Records that the cluster does not continue the backup `last`, which then stays. Unless the new
    /// cluster is accepted, those before it stay too.
    pub(super) fn end_history(&mut self, last: BackupName, is_accepted: bool) {
        self.records.ended.insert(last);
        self.records.replaced.extend((!is_accepted).then_some(last));
        self.write_records();
    }

    /// Returns the last backup before a new cluster that the operator has not accepted.
    pub(super) fn last_before_unaccepted_cluster(&self) -> Option<BackupName> {
        self.records.replaced.last().copied()
    }

    /// Whether the operator has accepted a new cluster after this backup.
    pub(super) fn is_accepted_after(&self, backup: BackupName) -> bool {
        self.records.accepted_after >= Some(backup)
    }

    /// Records that the operator accepts a cluster that does not continue the backup `last`.
    pub(super) fn accept_new_cluster(&mut self, last: Option<BackupName>) {
        self.records.replaced.clear();
        self.records.accepted_after = last;
        self.write_records();
    }

    /// Returns the backup to test next: the one whose last test is the oldest, among those that
    /// `prune` will keep. Leaves out `new`, which was just tested.
    pub(super) fn next_to_test(
        &self,
        keep: u64,
        new: Option<BackupName>,
    ) -> Result<Option<BackupName>, String> {
        let good = self.good_names()?;
        let surplus = self.records.surplus(&good, keep);
        let not_pruned = good.iter().filter(|name| !surplus.contains(name) && Some(**name) != new);
        // A backup without a test sorts first; of several such backups, the oldest is chosen.
        Ok(not_pruned.min_by_key(|name| self.records.tested.get(name)).copied())
    }

    /// Records that a test restore succeeded.
    pub(super) fn record_test(&mut self, name: BackupName, at: Timestamp) {
        self.records.tested.insert(name, at);
        self.write_records();
    }

    /// Records that the cluster lacks writes of its last backup. New writes and a compaction can hide
    /// that, but they do not bring the lost ones back.
    pub(super) fn record_went_back(&mut self, last: BackupName) {
        self.records.went_back_after = Some(last);
        self.write_records();
    }

    /// An error is not reported here: the next backup writes the same facts, or fails.
    fn write_records(&mut self) {
        self.write(&self.records.clone()).ok();
    }

    /// Replaces the record in one step. The new file is locked before it gets the name.
    fn write(&mut self, records: &Records) -> io::Result<()> {
        let part = format!("{RECORD_FILE}{PART}");
        // The file of a killed process can belong to another user.
        fs::remove_file(self.dir.join(&part)).ok();
        let mut file = lock(&self.dir.join(&part))?.ok_or(io::ErrorKind::WouldBlock)?;
        // A run with `sudo` must not take the record from a service. Only root may do this.
        fchown(&file, Some(self.locked.metadata()?.uid()), None).ok();
        file.write_all(records.format().as_bytes())?;
        file.sync_all()?;
        fs::rename(self.dir.join(part), self.dir.join(RECORD_FILE))?;
        self.locked = file;
        RealFiles.sync_dir(&self.dir)
    }

    /// Checks that the disk has room for another backup like the newest one and for its test
    /// restore.
    pub(super) fn check_room(&self) -> Result<(), String> {
        let good = self.good_backups()?;
        let Some((_, bytes)) = good.last_key_value() else { return Ok(()) };
        // If the free space is unknown, continue: a full disk makes the write fail.
        let Ok(disk) = statvfs(&self.dir) else { return Ok(()) };
        has_room(disk.f_bavail.saturating_mul(disk.f_frsize), *bytes)
            .map_err(|why| format!("the disk of {} {why}", self.dir.display()))
    }

    /// Lists the names in the directory, each with whether it is a directory.
    fn entries(&self) -> Result<Vec<(String, bool)>, String> {
        let list = || {
            let mut found = Vec::new();
            for entry in fs::read_dir(&self.dir)? {
                let entry = entry?;
                // Backups have names in UTF-8; ignore all other files.
                if let Ok(name) = entry.file_name().into_string() {
                    found.push((name, entry.file_type()?.is_dir()));
                }
            }
            Ok(found)
        };
        list().map_err(|error: io::Error| self.failed("list", "", &error))
    }

    fn failed(&self, operation: &str, name: &str, error: &io::Error) -> String {
        format!("failed to {operation} {}: {error}", self.dir.join(name).display())
    }
}

/// Opens or creates a file, and locks it. Returns `None` if another process has the lock.
fn lock(path: &Path) -> io::Result<Option<File>> {
    let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(path)?;
    // Some file systems do not support locks; there, the operator must start only one process.
    let is_held = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    // The other process may just have replaced the file, and so released this one.
    let is_replaced = file.metadata()?.ino() != path.metadata()?.ino();
    Ok((!is_held && !is_replaced).then_some(file))
}

/// Checks that there is room for a backup as large as the last one, and for its test restore.
fn has_room(free_bytes: u64, last_bytes: u64) -> Result<(), String> {
    let needed_bytes = last_bytes.saturating_mul(2);
    if free_bytes >= needed_bytes {
        return Ok(());
    }
    let [free, needed] = [free_bytes, needed_bytes].map(node_text::human_bytes);
    Err(format!("has {free} free, but a backup and its test need {needed}"))
}

/// Whether a path has a name that `raft-ctl backup` gives to a snapshot or to its unfinished work.
pub(crate) fn is_of_backup(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let suffixes = [".age", DOUBTFUL, DAMAGED, PART, TEST];
    let stem = suffixes.into_iter().fold(&*name, |stem, suffix| stem.trim_end_matches(suffix));
    BackupName::parse(stem).is_some()
}

#[cfg(test)]
mod tests {
    use super::super::records::Replacements;
    use super::*;

    /// Unix time of the second 0 in these tests.
    const SECOND_0: i64 = 1_800_000_000;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(SECOND_0 + second).expect("in range")
    }

    fn name(second: i64) -> BackupName {
        BackupName { at: at(second), revision: 7 }
    }

    fn open(dir: &Path) -> Result<BackupDirectory, Failure> {
        BackupDirectory::open(dir, KeepRequest::default())
    }

    /// Creates a backup directory with empty backups of these seconds.
    fn directory(seconds: &[i64]) -> (tempfile::TempDir, BackupDirectory) {
        let folder = tempfile::tempdir().expect("a folder");
        let mut directory = open(folder.path()).expect("a backup directory");
        for second in seconds {
            let (part, name) = download(&directory, *second, 7);
            directory
                .add(&part, name, Position { cluster: 9, revision: 7 }, None)
                .expect("renamed");
        }
        (folder, directory)
    }

    fn seconds(directory: &BackupDirectory) -> Vec<i64> {
        let good = directory.good_backups().expect("a list");
        good.keys().map(|name| name.at.as_second() - SECOND_0).collect()
    }

    #[test]
    fn pruning_removes_the_oldest_backups_but_keeps_at_least_one() {
        let check = |existing: &[i64], keep, new, expected: &[i64]| {
            let (_folder, mut directory) = directory(existing);
            directory.prune(keep, name(new)).expect("the newest");
            assert_eq!(seconds(&directory), expected, "{existing:?} {keep}");
        };
        check(&[1, 2, 3, 4], 2, 4, &[3, 4]);
        check(&[1, 2], 2, 2, &[1, 2]);
        check(&[1, 2], 1, 2, &[2]);
        check(&[1], 1, 1, &[1]);
        check(&[1, 2], u64::MAX, 2, &[1, 2]);
    }

    #[test]
    fn pruning_removes_nothing_while_the_clock_is_behind() {
        let (_folder, mut directory) = directory(&[5, 6, 7]);
        let why = directory.prune(1, name(6)).expect_err("7 is newer");
        assert!(why.contains("is dated in the future"), "{why}");
        assert_eq!(seconds(&directory), [5, 6, 7]);
    }

    #[test]
    fn files_are_tested_in_turn_and_the_test_times_are_saved() {
        let (folder, mut directory) = directory(&[1, 2, 3, 4]);
        let next_to_test = |directory: &BackupDirectory, keep, new| {
            let next = directory.next_to_test(keep, new).expect("a list");
            next.map(|name| name.at.as_second() - SECOND_0)
        };
        // `1` will be pruned and `4` is the new one.
        assert_eq!(next_to_test(&directory, 3, Some(name(4))), Some(2));
        directory.record_test(name(2), at(9));
        assert_eq!(next_to_test(&directory, 3, Some(name(4))), Some(3));
        directory.record_test(name(3), at(10));
        assert_eq!(next_to_test(&directory, 3, Some(name(4))), Some(2));
        assert_eq!(next_to_test(&directory, 4, None), Some(1));
        assert_eq!(next_to_test(&directory, 1, Some(name(4))), None);
        drop(directory);
        let directory = open(folder.path()).expect("a backup directory");
        assert_eq!(directory.records.tested, BTreeMap::from([(name(2), at(9)), (name(3), at(10))]));
    }

    /// Creates the file of a finished download.
    fn download(directory: &BackupDirectory, second: i64, revision: i64) -> (PathBuf, BackupName) {
        let name = BackupName { at: at(second), revision };
        File::create(directory.part_path(name)).expect("a file");
        (directory.part_path(name), name)
    }

    #[test]
    fn an_empty_backup_replaces_only_empty_ones() {
        let (_folder, mut directory) = directory(&[1]);
        for second in 2..=4 {
            let (part, empty) = download(&directory, second, 0);
            directory
                .add(&part, empty, Position { cluster: 9, revision: 1 }, None)
                .expect("renamed");
            directory.prune(1, empty).expect("the newest");
        }
        assert_eq!(seconds(&directory), [1, 4]);
    }

    #[test]
    fn a_doubtful_file_that_cannot_be_compared_is_replaced_only_if_it_has_no_keys() {
        let (folder, directory) = directory(&[1]);
        let files = [(2, 8), (3, 8), (4, 0), (5, 0)].map(|(second, revision)| {
            let (part, name) = download(&directory, second, revision);
            directory.add_doubtful(&part, name).expect("renamed")
        });
        assert_eq!(files.map(|file| folder.path().join(file).exists()), [true, true, false, true]);
        assert_eq!(seconds(&directory), [1]);
    }

    #[test]
    fn the_next_process_knows_the_cluster_and_that_its_revision_went_back() {
        let (folder, mut directory) = directory(&[1]);
        let last = |directory: &BackupDirectory| {
            let last = directory.last_backup(at(9)).expect("a list").expect("a backup");
            (last.cluster, last.went_back)
        };
        assert_eq!(last(&directory), (Some(9), false));
        let (part, second) = download(&directory, 2, 7);
        directory
            .add(&part, second, Position { cluster: u64::MAX, revision: 7 }, None)
            .expect("renamed");
        directory.record_went_back(second);
        drop(directory);
        let mut directory = open(folder.path()).expect("a backup directory");
        assert_eq!(last(&directory), (Some(u64::MAX), true));
        let (part, accepted) = download(&directory, 3, 2);
        directory
            .add(&part, accepted, Position { cluster: 5, revision: 2 }, None)
            .expect("renamed");
        assert_eq!(last(&directory), (Some(5), false));
    }

    /// Only the name was compared, so a restore to a revision between the two went unnoticed.
    #[test]
    fn the_last_backup_has_the_revision_of_its_cluster_if_its_name_has_a_lower_one() {
        for (confirmed, expected) in [(12, 12), (5, 7)] {
            let (folder, mut directory) = directory(&[]);
            let (part, name) = download(&directory, 1, 7);
            let position = Position { cluster: 9, revision: confirmed };
            directory.add(&part, name, position, None).expect("renamed");
            drop(directory);
            let directory = open(folder.path()).expect("a backup directory");
            let last = directory.last_backup(at(9)).expect("a list").expect("a backup");
            assert_eq!(last.revision, expected);
        }
    }

    /// The second replacement made the readers forget the first cluster.
    #[test]
    fn the_last_backup_of_each_replaced_cluster_is_known_until_one_is_accepted() {
        let (folder, mut directory) = directory(&[1, 2, 3]);
        directory.end_history(name(1), false);
        directory.end_history(name(2), false);
        assert_eq!(Replacements::of(folder.path()).pending, [name(1), name(2)].into());
        directory.accept_new_cluster(Some(name(3)));
        assert_eq!(Replacements::of(folder.path()).pending, [].into());
    }

    #[test]
    fn only_leftovers_of_a_killed_process_are_removed() {
        let folder = tempfile::tempdir().expect("a folder");
        let other_files = ["a.part", "2026-11-28T18-30-00Z-rev-7.db.damaged", "notes", "x.test/y"];
        let leftovers =
            ["2026-11-28T18-30-00Z-rev-7.db.part", "2026-11-28T18-30-00Z-rev-7.db.test/y"];
        for file in other_files.iter().chain(&leftovers).map(|file| folder.path().join(file)) {
            fs::create_dir_all(file.parent().expect("above")).expect("a folder");
            File::create(file).expect("a file");
        }
        open(folder.path()).expect("a backup directory");
        let exists = |file: &&str| folder.path().join(file).exists();
        assert!(other_files.iter().all(exists));
        assert!(!leftovers.iter().any(exists));
    }

    #[test]
    fn only_one_process_may_use_a_directory() {
        // A backup replaces the locked file.
        let (folder, directory) = directory(&[1]);
        let again = || open(folder.path());
        let why = again().expect_err("it is held").text;
        assert!(why.starts_with("another raft-ctl backup uses"), "{why}");
        drop(directory);
        again().expect("it is free");
    }

    #[test]
    fn a_backup_needs_room_for_itself_and_its_test() {
        assert_eq!(has_room(200, 100), Ok(()));
        assert_eq!(
            has_room(199, 100),
            Err("has 199 B free, but a backup and its test need 200 B".into())
        );
    }
}
