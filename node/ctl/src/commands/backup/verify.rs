//! Tests a backup: checks its hash, and restores it into a temporary directory.

use std::error::Error;
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use node_protocol::identity::InitialCluster;
use node_protocol::identity::urls::Url;
use node_restore::files::RealFiles;
use node_restore::{FileError, Integrity, Restore, RestoreError, Status, StatusError, directory};
use node_text::with_causes;
use rustix::io::Errno;

use crate::commands::stop_signal::Stopped;

/// The only member of the cluster that is restored for the test; it is never started.
const MEMBER: &str = "verify";
const PEER_URL: &str = "http://127.0.0.1:2380";

/// Why a backup did not pass the test.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TestError {
    /// The content is not a valid snapshot, or the disk cannot read it.
    Damaged(String),
    /// The backup could not be downloaded or saved, or its test could not run. It may be good.
    Inconclusive(String),
    /// A signal interrupted the test.
    Stopped,
}

impl From<Stopped> for TestError {
    fn from(Stopped: Stopped) -> Self {
        Self::Stopped
    }
}

/// Reads the whole file and checks its hash; returns its status.
pub(super) fn check_file(file: &Path) -> Result<Status, TestError> {
    #[cfg(target_os = "linux")]
    drop_from_cache(file);
    let status = Status::read(&RealFiles, file).map_err(|error| match &error {
        StatusError::Io(cause) => test_error(Some(cause), &error),
        StatusError::Rows(_) => test_error(io_cause(&error), &error),
    })?;
    match status.integrity {
        Integrity::Verified => Ok(status),
        Integrity::Missing => Err(TestError::Damaged("the file has no hash".to_owned())),
        Integrity::Wrong { .. } => {
            let text = "its hash does not match its content";
            Err(TestError::Damaged(text.to_owned()))
        }
    }
}

/// Restores a file into `folder`, checks the result and removes the folder.
///
/// `status` is the file's status from [`check_file`]. Returns soon after `stop` is set.
pub(super) fn restore(
    file: &Path,
    status: &Status,
    folder: &Path,
    stop: &AtomicBool,
) -> Result<(), TestError> {
    let inconclusive = |error: &dyn Error| TestError::Inconclusive(with_causes(error));
    let _cleanup = RemoveOnDrop(folder.to_path_buf());
    let restore_settings = Restore {
        snapshot: file.to_path_buf(),
        data_dir: folder.to_path_buf(),
        wal_dir: None,
        name: MEMBER.to_owned(),
        initial_cluster: InitialCluster::parse(&format!("{MEMBER}={PEER_URL}"))
            .map_err(|error| inconclusive(&error))?,
        token: Some(MEMBER.to_owned()),
        advertised_peer_urls: Url::parse_list(PEER_URL).map_err(|error| inconclusive(&error))?,
        skip_hash_check: false,
        bump: None,
    };
    let restored = restore_settings
        .run(&RealFiles, &mut |_| match stop.load(Ordering::Relaxed) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        })
        .map_err(|error| restore_error(&error, file))?;
    let database = directory::database(folder);
    let database_status =
        Status::read(&RealFiles, &database).map_err(|error| inconclusive(&error))?;
    let revisions = [restored.revision, database_status.revision];
    // A compaction can remove the newest rows, so the revision can be above that of the last row.
    if restored.revision < status.revision || database_status.revision != status.revision {
        // The file's hash is correct, so the restore itself must be wrong.
        return Err(TestError::Inconclusive(format!(
            "it has revision {}, but the restored database has {revisions:?}",
            status.revision
        )));
    }
    Ok(())
}

/// Decides whether a failed restore means that the file is damaged.
fn restore_error(error: &RestoreError, file: &Path) -> TestError {
    let inconclusive = || TestError::Inconclusive(with_causes(error));
    match error {
        RestoreError::Stopped => TestError::Stopped,
        RestoreError::HashMissing | RestoreError::HashWrong { .. } => {
            TestError::Damaged(with_causes(error))
        }
        RestoreError::Snapshot { source, .. } => test_error(io_cause(source), source),
        RestoreError::File(FileError { path, source, .. }) if path == file => {
            test_error(Some(source), error)
        }
        // The restored files could not be written. This says nothing about the backup.
        RestoreError::InitialCluster(_)
        | RestoreError::DataDir(_)
        | RestoreError::WalDir(_)
        | RestoreError::File(_) => inconclusive(),
    }
}

/// Decides by an error's cause whether the file is damaged. Invalid content and unreadable disk
/// blocks are damage; a missing file or missing permission is not.
fn test_error(cause: Option<&io::Error>, error: &dyn Error) -> TestError {
    let is_unreadable = |cause: &io::Error| {
        cause.raw_os_error() == Some(Errno::IO.raw_os_error())
            || cause.kind() == io::ErrorKind::UnexpectedEof
    };
    match cause {
        Some(cause) if !is_unreadable(cause) => TestError::Inconclusive(with_causes(error)),
        _ => TestError::Damaged(with_causes(error)),
    }
}

/// Returns the I/O error among an error's causes.
fn io_cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a io::Error> {
    let cause_of = |error: &&'a (dyn Error + 'static)| (*error).source();
    std::iter::successors(Some(error), cause_of).find_map(|error| error.downcast_ref())
}

/// Drops the file from the page cache, so that the test reads the disk.
#[cfg(target_os = "linux")]
fn drop_from_cache(file: &Path) {
    use rustix::fs::{Advice, fadvise};
    // If this fails, the test may read the cache, and then does not notice a damaged disk.
    fs::File::open(file).map(|file| fadvise(&file, 0, None, Advice::DontNeed)).ok();
}

/// A directory that is removed on drop.
struct RemoveOnDrop(PathBuf);

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        // The directory may not exist. If it cannot be removed, the next start removes it.
        fs::remove_dir_all(&self.0).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;
    use node_restore::bolt::format::PageSize;
    use node_restore::bolt::schema::{KEY, RevisionKey};
    use node_restore::bolt::{HASH_BYTES, Image, Plan, WriteError};

    const LAST_REVISION: i64 = 40;
    /// Large enough that a restore reports progress; only then can it be stopped.
    static VALUE: [u8; 64 << 10] = [b'v'; 64 << 10];

    /// Writes a snapshot with the revisions 2 to [`LAST_REVISION`].
    fn snapshot(folder: &Path) -> PathBuf {
        let fill = |new: &mut Image<'_>| -> Result<(), WriteError> {
            new.bucket(KEY)?;
            for main in 2..=LAST_REVISION {
                let row = RevisionKey { main, sub: 0, tombstone: false };
                new.pair(&row.to_bytes(), &VALUE)?;
            }
            Ok(())
        };
        let path = folder.join("snapshot.db");
        let plan = Plan::measure(PageSize::default(), fill).expect("it fits");
        let mut file = File::create(&path).expect("a file");
        plan.write_with_hash(&mut file, fill).expect("written");
        path
    }

    fn flip_bit(path: &Path, at: usize) {
        let mut bytes = fs::read(path).expect("bytes");
        bytes[at] ^= 1;
        fs::write(path, bytes).expect("written");
    }

    #[test]
    fn a_good_backup_passes_and_leaves_no_files() {
        let folder = tempfile::tempdir().expect("a folder");
        let (file, test) = (snapshot(folder.path()), folder.path().join("test"));
        let status = check_file(&file).expect("a valid snapshot");
        assert_eq!(status.revision, LAST_REVISION);
        assert_eq!(restore(&file, &status, &test, &AtomicBool::new(false)), Ok(()));
        assert!(!test.exists());
    }

    #[test]
    fn a_stopped_restore_leaves_no_files() {
        let folder = tempfile::tempdir().expect("a folder");
        let (file, test) = (snapshot(folder.path()), folder.path().join("test"));
        let status = check_file(&file).expect("a valid snapshot");
        let ended = restore(&file, &status, &test, &AtomicBool::new(true));
        assert_eq!(ended, Err(TestError::Stopped));
        assert!(!test.exists());
    }

    #[test]
    fn a_file_with_one_changed_byte_is_damaged() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = snapshot(folder.path());
        let length = fs::read(&file).expect("bytes").len();
        let in_a_value = length / 2;
        for at in [0, 4096, in_a_value, length - HASH_BYTES as usize - 1, length - 1] {
            flip_bit(&file, at);
            let seen = check_file(&file);
            assert!(matches!(seen, Err(TestError::Damaged(_))), "byte {at}: {seen:?}");
            flip_bit(&file, at);
        }
        assert!(check_file(&file).is_ok());
    }

    #[test]
    fn a_truncated_file_is_damaged() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = snapshot(folder.path());
        let length = fs::metadata(&file).expect("its size").len();
        for remaining in [0, 100, length / 2, length - 1, length - HASH_BYTES] {
            File::options()
                .write(true)
                .open(&file)
                .and_then(|f| f.set_len(remaining))
                .expect("cut");
            let seen = check_file(&file);
            assert!(matches!(seen, Err(TestError::Damaged(_))), "{remaining} bytes: {seen:?}");
            snapshot(folder.path());
        }
    }

    #[test]
    fn a_file_that_could_not_be_tested_is_not_damaged() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = snapshot(folder.path());
        let gone = check_file(&folder.path().join("gone"));
        assert!(matches!(gone, Err(TestError::Inconclusive(_))), "{gone:?}");
        let status = check_file(&file).expect("a valid snapshot");
        // A directory cannot be created below a file.
        let tested = restore(&file, &status, &file.join("test"), &AtomicBool::new(false));
        assert!(matches!(tested, Err(TestError::Inconclusive(_))), "{tested:?}");
        assert!(file.exists());
    }
}
