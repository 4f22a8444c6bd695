//! Tests the log and the state on the real disk, and on a disk with switchable faults.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::kv::{Change, RowKey, Rows, Table};
use node_core::storage::{
    Applied, Batch, DataDirectory, DirectoryError, Disk, FlushBatch, Identity, MemoryDisk,
    Metadata, SnapshotError, SnapshotReader, SnapshotWriter, State, StateError, StateOptions, Wal,
    WalOptions, disk::OpenMode,
};
use node_protocol::{ClusterId, Index, MemberId, Term};
use raft::eraftpb::{ConfState, Entry};

use super::{DiskFaults, FaultDisk, RealDisk};
use crate::host::start_spares_thread;

const IDENTITY: Identity = Identity { cluster_id: ClusterId(0xc1), member_id: MemberId(0xa1) };
const OPTIONS: StateOptions = StateOptions::with_cache(4 << 20);

type Rowset = BTreeMap<(Table, Vec<u8>), Vec<u8>>;

fn metadata() -> Metadata {
    Metadata { cluster_id: IDENTITY.cluster_id, member_id: IDENTITY.member_id, boot: 1 }
}

fn dir() -> &'static Path {
    Path::new("/member")
}

fn disk() -> (MemoryDisk, Arc<dyn Disk>) {
    let memory = MemoryDisk::new();
    memory.create_dir(dir()).unwrap();
    let shared = memory.shared();
    (memory, shared)
}

fn applied(index: u64, voters: &[u64]) -> Applied {
    let conf_state = ConfState::from((voters.to_vec(), vec![]));
    Applied { index: Index(index), term: Term(1), conf_state }
}

fn create(disk: &Arc<dyn Disk>, identity: Identity) -> State {
    State::create(disk, dir(), identity, &applied(1, &[1]), &[], OPTIONS).unwrap()
}

fn open(disk: &Arc<dyn Disk>) -> Result<State, StateError> {
    State::open(disk, dir(), OPTIONS)
}

fn flush(state: &State, index: u64, changes: &[Change]) -> Result<(), StateError> {
    state.flush(FlushBatch {
        changes,
        applied: Index(index),
        applied_term: Term(1),
        conf_state: None,
    })
}

fn rows(state: &State) -> Rowset {
    let mut rows = Rowset::new();
    let loaded = state.load(|table, key, value| {
        rows.insert((table, key.to_vec()), value.to_vec());
        Ok::<(), StateError>(())
    });
    loaded.unwrap();
    rows
}

fn row_key(main: i64) -> RowKey {
    RowKey { main, sub: 0 }
}

fn row(main: i64, value: &[u8]) -> Change {
    Change::set(Table::Rows, row_key(main).encode().to_vec(), value.to_vec())
}

/// Returns the names of all files but the state, for example temporary files that were not deleted.
fn leftovers(disk: &dyn Disk) -> Vec<String> {
    let names = disk.list(dir()).unwrap();
    names.into_iter().filter(|name| name != "state.redb").collect()
}

fn chunks(state: &State) -> Result<Vec<Bytes>, SnapshotError> {
    let mut reader = SnapshotReader::new(state);
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.next_chunk()? {
        chunks.push(chunk);
    }
    Ok(chunks)
}

fn batch_of(entries: &[Entry]) -> Batch<'_> {
    Batch { entries, ..Batch::default() }
}

fn entry(index: u64, term: u64, data: &[u8]) -> Entry {
    Entry { index, term, data: Bytes::copy_from_slice(data), ..Entry::default() }
}

#[test]
fn a_defragmentation_without_free_space_changes_nothing() {
    let (_, disk) = disk();
    let faults = DiskFaults::none();
    let disk = FaultDisk::shared(disk, faults.clone());
    let state = create(&disk, IDENTITY);
    flush(&state, 2, &[row(2, b"one")]).unwrap();
    faults.fill(true);
    let error = state.defragment().expect_err("the disk is full");
    assert!(matches!(error, StateError::NotDefragmented { .. }), "the member goes on: {error}");
    faults.heal();
    flush(&state, 3, &[row(3, b"two")]).unwrap();
    assert_eq!(rows(&state).len(), 2);
    assert_eq!(leftovers(&*disk), Vec::<String>::new());
}

#[test]
fn disk_faults_can_be_switched_on_and_off() {
    let (_, inner) = disk();
    let faults = DiskFaults::none();
    let disk = FaultDisk::shared(inner, faults.clone());
    let state = create(&disk, IDENTITY);
    faults.delay_syncs(Duration::from_millis(15));
    let begun = Instant::now();
    flush(&state, 2, &[row(2, b"slow")]).unwrap();
    assert!(begun.elapsed() >= Duration::from_millis(15));
    faults.heal();

    faults.fill(true);
    let error = flush(&state, 3, &[row(3, &vec![0; 8 << 20])]).expect_err("the disk is full");
    let StateError::Failed { source, .. } = &error else { panic!("{error:?}") };
    assert!(
        matches!(&**source, redb::Error::Io(io) if io.kind() == std::io::ErrorKind::StorageFull)
    );
    faults.heal();
    drop(state);
    let state = open(&disk).unwrap();
    assert_eq!(state.applied().index, Index(2));

    faults.fail_syncs_after(Some(1));
    assert!(flush(&state, 3, &[]).is_err());
    faults.heal();
    drop(state);

    let state = open(&disk).unwrap();
    faults.hold_syncs(true);
    std::thread::scope(|scope| {
        let syncs_before = faults.syncs();
        let held = scope.spawn(|| flush(&state, 4, &[]));
        while faults.syncs() == syncs_before {
            std::thread::yield_now();
        }
        assert!(!held.is_finished());
        faults.heal();
        held.join().unwrap().unwrap();
    });
}

#[test]
fn a_data_directory_is_private_and_has_one_user_at_a_time() {
    use std::os::unix::fs::PermissionsExt;
    let temp = tempfile::tempdir().unwrap();
    let data_dir = temp.path().join("m1");
    let directory = DataDirectory::lock(&RealDisk, &data_dir).unwrap();
    let error = DataDirectory::lock(&RealDisk, &data_dir).expect_err("it is in use");
    assert!(matches!(&error, DirectoryError::InUse { .. }));
    assert!(error.to_string().contains(&data_dir.display().to_string()));
    for path in [&data_dir, directory.member_dir(), directory.wal_dir()] as [&Path; 3] {
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700, "{}", path.display());
    }
    drop(directory);
    DataDirectory::lock(&RealDisk, &data_dir).unwrap();
}

/// Linux refuses to sync `/dev/null`.
#[cfg(target_os = "linux")]
#[test]
fn the_error_of_a_started_sync_is_returned_by_the_next_call() {
    let file = RealDisk.open(Path::new("/dev/null"), OpenMode::Existing).unwrap();
    file.start_sync().unwrap();
    assert_eq!(file.start_sync().unwrap_err().kind(), std::io::ErrorKind::InvalidInput);
}

#[test]
fn the_parent_of_each_new_directory_is_synced() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path().join("var/m1");
    let mut synced = Vec::new();
    for _ in 0..2 {
        let mut sync = |parent: &Path| {
            assert_eq!(std::fs::read_dir(parent)?.count(), 1, "the new directory is in it");
            synced.push(parent.to_path_buf());
            Ok(())
        };
        super::real::create_dir_durably(&dir, &mut sync).unwrap();
    }
    assert_eq!(synced, [temp.path().to_path_buf(), temp.path().join("var")]);
}

#[test]
fn log_and_state_survive_a_restart_on_the_real_disk() {
    let temp = tempfile::tempdir().unwrap();
    let disk = RealDisk::shared();
    let directory = DataDirectory::lock(&*disk, temp.path()).unwrap();
    let metadata =
        Metadata { cluster_id: IDENTITY.cluster_id, member_id: IDENTITY.member_id, boot: 1 };
    let options = WalOptions {
        segment_bytes: 1 << 20,
        background: Some(start_spares_thread),
        ..WalOptions::default()
    };
    let mut wal = Wal::create(&disk, directory.wal_dir(), metadata, options).unwrap();
    let begin = applied(3, &[1, 2, 3]);
    let member_dir = directory.member_dir();
    let state = State::create(&disk, member_dir, IDENTITY, &begin, &[], OPTIONS).unwrap();
    wal.write_and_sync(Batch { compacted: Some((&begin).into()), ..Batch::default() }).unwrap();
    flush(&state, 4, &[row(2, b"here")]).unwrap();
    let stream = chunks(&state).unwrap().concat();
    drop((wal, state));

    let (mut wal, mut recovered) = Wal::open(&disk, directory.wal_dir(), options).unwrap();
    let state = State::open(&disk, member_dir, OPTIONS).unwrap();
    assert_eq!(state.row(row_key(2)).unwrap(), Some(Bytes::from_static(b"here")));
    wal.match_state(&mut recovered, (&state.applied()).into()).unwrap();
    assert_eq!(wal.last_index(), Index(4));
    wal.close().unwrap();

    let other = tempfile::tempdir().unwrap();
    let directory = DataDirectory::lock(&*disk, other.path()).unwrap();
    let member_dir: PathBuf = directory.member_dir().to_path_buf();
    let joined =
        State::create(&disk, &member_dir, IDENTITY, &applied(0, &[]), &[], OPTIONS).unwrap();
    let mut writer = SnapshotWriter::new(&joined);
    writer.write(&stream).unwrap();
    joined.install(&writer.finish().unwrap()).unwrap();
    assert_eq!(joined.applied().index, Index(4));
    assert_eq!(rows(&joined), rows(&state));
}

#[test]
fn the_log_on_the_real_disk_uses_segments_from_a_background_thread() {
    let temp = tempfile::tempdir().unwrap();
    let disk = RealDisk::shared();
    let options = WalOptions {
        first_segment_bytes: 4 << 10,
        segment_bytes: 64 << 10,
        background: Some(start_spares_thread),
        ..WalOptions::default()
    };
    let mut wal = Wal::create(&disk, temp.path(), metadata(), options).unwrap();
    let mut last = 0;
    for boot in 2..5 {
        for _ in 0..200 {
            let batch: Vec<Entry> =
                (last + 1..=last + 10).map(|at| entry(at, boot, &[9; 100])).collect();
            wal.write_and_sync(batch_of(&batch)).unwrap();
            last += 10;
            if last % 500 == 0 {
                wal.compact(Index(last - 300)).unwrap();
            }
        }
        wal.set_boot(boot).unwrap();
        wal.close().unwrap();
        let recovered;
        (wal, recovered) = Wal::open(&disk, temp.path(), options).unwrap();
        assert_eq!(recovered.metadata.boot, boot);
        assert_eq!(recovered.compacted.unwrap().index, Index(last - 300));
        assert_eq!(recovered.entries.len(), 300);
        assert_eq!(recovered.torn_bytes, 0);
    }
    let bytes = wal.bytes_on_disk();
    assert!(bytes < 300 << 10, "{bytes} bytes: the compacted segments were not deleted");
}
