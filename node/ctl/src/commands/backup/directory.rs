//! The backup directory: its good backups, its damaged and doubtful files, and its records.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use node_recover::archive::{BackupName, Catalog, DOUBTFUL, time_prefix};
use node_recover::{Meter, SnapshotFacts};
use node_restore::files::RealFiles;
use rustix::fs::statvfs;

use super::doubt::{LastBackup, Position};
use super::records::Records;
use crate::commands::snapshot::rename_and_sync;
use crate::failure::Failure;
use crate::store::Store;

/// Suffix of an incomplete download.
const PART: &str = ".part";
/// Suffix of a backup that cannot be restored.
const DAMAGED: &str = ".damaged";
/// Suffix of the directory of a test restore.
const TEST: &str = ".test";

/// File that is locked while a process uses the directory. It has the [`Records`].
const STATE_FILE: &str = ".raft-ctl-backup";

/// What the records of a directory say about replaced clusters. A copy that `--to` has made has none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replacements {
    /// The last backup before each new cluster that the operator has not accepted.
    pub(crate) pending: BTreeSet<BackupName>,
    /// The last backup before the newest cluster that the operator has accepted.
    pub(crate) accepted: Option<BackupName>,
    /// The newest backup, if the cluster has had a lower revision since.
    pub(crate) went_back: Option<BackupName>,
    /// The cluster's revision just before each backup. That of the name can be lower.
    pub(crate) revisions: BTreeMap<BackupName, i64>,
}

impl Replacements {
    pub(crate) fn of(dir: &Path) -> Self {
        let records = Records::parse(&fs::read_to_string(dir.join(STATE_FILE)).unwrap_or_default());
        Self {
            pending: records.replaced,
            accepted: records.accepted_after,
            went_back: records.went_back_after,
            revisions: records.revisions,
        }
    }
}

/// The backup directory, locked against other processes until this is dropped.
#[derive(Debug)]
pub(super) struct BackupDirectory {
    dir: PathBuf,
    state_file: File,
    records: Records,
}

impl BackupDirectory {
    /// Opens the directory, creates it if needed, and removes the incomplete files of a killed
    /// process.
    pub(super) fn open(dir: &Path) -> Result<Self, Failure> {
        let open_error = |error: io::Error| {
            Failure::error(format!("backups cannot be written to {}: {error}", dir.display()))
        };
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(|error| match error.kind() {
            // `dir` exists, but it is a file.
            io::ErrorKind::AlreadyExists => open_error(io::ErrorKind::NotADirectory.into()),
            _ => open_error(error),
        })?;
        let dir = PathBuf::from(dir);
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);
        let mut state_file = options.open(dir.join(STATE_FILE)).map_err(open_error)?;
        match state_file.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let dir = dir.display();
                return Err(Failure::error(format!("another raft-ctl backup uses {dir}")));
            }
            // Some file systems do not support locks; there, the operator must start only one
            // process.
            Ok(()) | Err(TryLockError::Error(_)) => {}
        }
        let mut text = String::new();
        // If the file cannot be read, the records begin again.
        state_file.read_to_string(&mut text).ok();
        let directory = Self { dir, state_file, records: Records::parse(&text) };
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

    /// Returns the newest good backup whose time is not after `now`.
    pub(super) fn last_backup(&self, now: Timestamp) -> Result<Option<LastBackup>, String> {
        let name = self.good_backups()?.into_keys().rfind(|name| name.at <= now);
        let catalog = Catalog::read(&Store::directory(&self.dir)).map_err(|error| error.0)?;
        let confirmed = |name| self.records.revisions.get(&name).copied().unwrap_or(0);
        Ok(name.map(|name| LastBackup {
            name,
            revision: catalog.last_revision(name).max(confirmed(name)),
            cluster: self.records.clusters.get(&name).copied(),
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
    ) -> Result<(), String> {
        rename_and_sync(&RealFiles, part, &self.path(name)).map_err(|failure| failure.text)?;
        self.records.clusters.insert(name, confirmed.cluster);
        self.records.revisions.insert(name, confirmed.revision);
        self.records.went_back_after = None;
        self.write_records();
        Ok(())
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
        let mut removed = Vec::new();
        // `new` is the newest backup, so it would be removed here only if `keep` were 0.
        let protected_until = self.last_before_unaccepted_cluster();
        let is_replaced = |old: &&BackupName| {
            **old != new && Some(**old) > protected_until && (new.revision > 0 || old.revision == 0)
        };
        for name in good.keys().take(excess(good.len(), keep)).filter(is_replaced) {
            fs::remove_file(self.path(*name))
                .map_err(|error| self.failed("remove", &name.to_string(), &error))?;
            self.records.tested.remove(name);
            removed.push(*name);
        }
        self.prune_pieces().map_err(|error| error.0)?;
        Ok(removed)
    }

    /// Whether the directory has recorded changes of `--continuous`.
    pub(super) fn has_chains(&self) -> bool {
        Catalog::read(&Store::directory(&self.dir))
            .is_ok_and(|catalog| !catalog.chains().is_empty())
    }

    fn prune_pieces(&self) -> node_recover::Result<()> {
        let store = Store::directory(&self.dir);
        let unneeded = Catalog::read(&store)?.unneeded();
        unneeded.iter().try_for_each(|file| store.remove(&file.to_string()))
    }

    /// Keeps [`Self::prune`] from removing the backups up to `last`.
    pub(super) fn protect_until(&mut self, last: BackupName) {
        self.records.replaced.insert(last);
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
        let good = self.good_backups()?;
        let not_pruned =
            good.keys().skip(excess(good.len(), keep)).filter(|name| Some(**name) != new);
        // A backup without a test sorts first; of several such backups, the oldest is chosen.
        Ok(not_pruned.min_by_key(|name| self.records.tested.get(name)).copied())
    }

    /// Records that a test restore succeeded.
    pub(super) fn record_test(&mut self, name: BackupName, at: Timestamp) {
        self.records.tested.insert(name, at);
        self.write_records();
    }

    /// Records that the cluster had a lower revision than its last backup. New writes can raise the
    /// revision again, but they do not bring the lost ones back.
    pub(super) fn record_went_back(&mut self, last: BackupName) {
        self.records.went_back_after = Some(last);
        self.write_records();
    }

    fn write_records(&mut self) {
        if let Ok(good) = self.good_backups() {
            self.records.tested.retain(|name, _| good.contains_key(name));
            self.records.clusters.retain(|name, _| good.contains_key(name));
            self.records.revisions.retain(|name, _| good.contains_key(name));
        }
        let text = self.records.format();
        // If this write fails, the next process has only the times and revisions in the names.
        self.state_file
            .rewind()
            .and_then(|()| self.state_file.set_len(0))
            .and_then(|()| self.state_file.write_all(text.as_bytes()))
            .ok();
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

/// Returns how many backups are more than `keep`.
fn excess(count: usize, keep: u64) -> usize {
    count.saturating_sub(usize::try_from(keep).unwrap_or(usize::MAX))
}

/// Checks that there is room for a backup as large as the last one, and for its test restore.
fn has_room(free_bytes: u64, last_bytes: u64) -> Result<(), String> {
    let needed_bytes = last_bytes.saturating_mul(2);
    if free_bytes >= needed_bytes {
        return Ok(());
    }
    let [free, needed] = [free_bytes, needed_bytes].map(crate::quote::human_bytes);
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
    use super::*;

    /// Unix time of the second 0 in these tests.
    const SECOND_0: i64 = 1_800_000_000;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(SECOND_0 + second).expect("in range")
    }

    fn name(second: i64) -> BackupName {
        BackupName { at: at(second), revision: 7 }
    }

    /// Creates a backup directory with empty backups of these seconds.
    fn directory(seconds: &[i64]) -> (tempfile::TempDir, BackupDirectory) {
        let folder = tempfile::tempdir().expect("a folder");
        let directory = BackupDirectory::open(folder.path()).expect("a backup directory");
        for second in seconds {
            File::create(directory.path(name(*second))).expect("a file");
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
        let directory = BackupDirectory::open(folder.path()).expect("a backup directory");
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
            directory.add(&part, empty, Position { cluster: 9, revision: 1 }).expect("renamed");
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
        assert_eq!(last(&directory), (None, false));
        let (part, second) = download(&directory, 2, 7);
        directory.add(&part, second, Position { cluster: u64::MAX, revision: 7 }).expect("renamed");
        directory.record_went_back(second);
        drop(directory);
        let mut directory = BackupDirectory::open(folder.path()).expect("a backup directory");
        assert_eq!(last(&directory), (Some(u64::MAX), true));
        let (part, accepted) = download(&directory, 3, 2);
        directory.add(&part, accepted, Position { cluster: 5, revision: 2 }).expect("renamed");
        assert_eq!(last(&directory), (Some(5), false));
    }

    /// Only the name was compared, so a restore to a revision between the two went unnoticed.
    #[test]
    fn the_last_backup_has_the_revision_of_its_cluster_if_its_name_has_a_lower_one() {
        for (confirmed, expected) in [(12, 12), (5, 7)] {
            let (folder, mut directory) = directory(&[]);
            let (part, name) = download(&directory, 1, 7);
            let position = Position { cluster: 9, revision: confirmed };
            directory.add(&part, name, position).expect("renamed");
            drop(directory);
            let directory = BackupDirectory::open(folder.path()).expect("a backup directory");
            let last = directory.last_backup(at(9)).expect("a list").expect("a backup");
            assert_eq!(last.revision, expected);
        }
    }

    /// The second replacement made the readers forget the first cluster.
    #[test]
    fn the_last_backup_of_each_replaced_cluster_is_known_until_one_is_accepted() {
        let (folder, mut directory) = directory(&[1, 2, 3]);
        directory.protect_until(name(1));
        directory.protect_until(name(2));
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
        BackupDirectory::open(folder.path()).expect("a backup directory");
        let exists = |file: &&str| folder.path().join(file).exists();
        assert!(other_files.iter().all(exists));
        assert!(!leftovers.iter().any(exists));
    }

    #[test]
    fn only_one_process_may_use_a_directory() {
        let (folder, directory) = directory(&[]);
        let again = || BackupDirectory::open(folder.path());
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
