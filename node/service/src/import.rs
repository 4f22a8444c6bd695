//! At the first start of a member, imports the data directory that `snapshot restore` has created.
//!
//! ```text
//!   member/wal/0…0-0…0.wal ──renamed──► member/wal.etcd/…      identity and peers
//!   member/snap/db ──rows, leases, alarms, users──► member/state.redb, next to a new log
//!                                       member/wal.etcd, member/snap/*.snap: deleted
//! ```
//!
//! The directory has etcd's format and was created by `etcdctl`, `etcdutl` or `raft-ctl`. It is
//! imported once; after that the member has its own state, and etcd's files are not read again. If
//! the import is interrupted, the next start repeats it. The database file stays as a copy of the
//! keys.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{BufMut as _, Bytes, BytesMut};
use etcd_api::etcdserverpb::AlarmMember;
use etcd_api::mvccpb::KeyValue;
use node_protocol::{Index, Term};
use node_restore::bolt::Pair;
use node_restore::bolt::schema::{self, Lease, LeaseError, RevisionKey};
use node_restore::directory;
use node_restore::files::{Files, Readers};
use node_restore::{Bump, DatabaseFile, FileError, OtherFile, RestoredDir, RestoredDirError};
use prost::Message as _;
use raft::eraftpb::ConfState;
use sha2::{Digest as _, Sha256};

use crate::config::Config;
use crate::planted;
use node_core::cluster::{Member, Membership};
use node_core::kv::{self, Auth, Change, ETCD_BUCKETS, LoadError, RowKey, RowKind, Table};
use node_core::recover::{self, Options, RecoverError};
use node_core::storage::{Applied, DataDirectory, Disk, Identity, Put, State, StateError, Wal};
use node_core::training::ActiveBug;

/// Temporary name of etcd's log directory until the state is complete.
const MOVED_WAL_DIR: &str = "wal.etcd";

/// Number of rows written at a time.
const BATCH_ROWS: usize = 1_000;

/// Why a directory cannot be imported. Files may have been renamed, but none is changed.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// etcd's files cannot be used.
    #[error(transparent)]
    RestoredDir(#[from] RestoredDirError),
    /// The new log or state cannot be created.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// There is a database but no log. So it is unknown to which member the database belongs.
    #[error(
        "{} is etcd's database, and there is neither a log nor a state next to it",
        path.display()
    )]
    NoLog {
        /// Database file.
        path: PathBuf,
    },
    /// A backup was given, or was put in the place of the database, without a restore.
    #[error(
        "{} is {}",
        path.display(),
        match other {
            Some(other) => format!("neither a data directory nor a snapshot ({other})"),
            None => "a snapshot, not a data directory".to_owned(),
        }
    )]
    NotRestored {
        /// The file.
        path: PathBuf,
        /// Its kind; `None` for a snapshot.
        other: Option<OtherFile>,
    },
    /// A row of the key space is damaged.
    #[error("in {}: row {}_{} is damaged: {reason}", path.display(), revision.main, revision.sub)]
    Row {
        /// Database file.
        path: PathBuf,
        /// Revision of the row.
        revision: RevisionKey,
        /// Cause.
        reason: String,
    },
    /// A lease is damaged.
    #[error("in {}: {source}", path.display())]
    Lease {
        /// Database file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: LeaseError,
    },
    /// A user or a role is damaged.
    #[error("in {}: a user or a role cannot be read", path.display())]
    Users {
        /// Database file.
        path: PathBuf,
        /// Cause.
        source: LoadError,
    },
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}

impl From<StateError> for ImportError {
    fn from(error: StateError) -> Self {
        Self::Recover(error.into())
    }
}

/// Refuses a file in place of a data directory, and the directory of an etcd that has run. Only
/// reads, so that a refused directory stays as it was.
///
/// # Errors
///
/// The errors of [`import_restored_snapshot`] that can be found without reading all rows.
pub fn refuse_foreign_data(
    disk: &dyn Disk,
    files: &dyn Files,
    data_dir: &Path,
) -> Result<(), ImportError> {
    let recognize = |path| OtherFile::recognize(files, path).map_err(FileError::of("read", path));
    if files.is_file(data_dir) {
        let other = recognize(data_dir)?;
        return Err(ImportError::NotRestored { path: data_dir.to_path_buf(), other });
    }
    let (member_dir, wal_dir) =
        (DataDirectory::member_dir_of(data_dir), directory::wal_dir(data_dir));
    let database = directory::database(data_dir);
    if !files.is_dir(&member_dir)
        || State::exists(disk, &member_dir)?
        || files.is_dir(&member_dir.join(MOVED_WAL_DIR))
        || RestoredDir::read(files, data_dir, &wal_dir)?.is_some()
        || !files.exists(&database)
        || files.is_dir(&wal_dir) && Wal::exists(disk, &wal_dir).map_err(RecoverError::from)?
    {
        return Ok(());
    }
    Err(match recognize(&database)? {
        None => ImportError::NoLog { path: database.clone() },
        other => ImportError::NotRestored { path: database.clone(), other },
    })
}

/// Creates a state from etcd's files, if they exist and there is no state yet.
///
/// # Errors
///
/// Fails if the files are damaged or belong to an etcd member that was already started.
pub fn import_restored_snapshot(
    disk: &Arc<dyn Disk>,
    files: &dyn Files,
    config: &Config,
    directory: &DataDirectory,
    options: Options,
) -> Result<(), ImportError> {
    let Config { data_dir, planted, .. } = config;
    let moved_wal_dir = directory.member_dir().join(MOVED_WAL_DIR);
    let database = directory::database(data_dir);
    if State::exists(&**disk, directory.member_dir())? {
        return remove_etcd_files(files, data_dir, &moved_wal_dir);
    }
    let was_moved = files.is_dir(&moved_wal_dir);
    let wal_dir = if was_moved { &moved_wal_dir } else { directory.wal_dir() };
    let Some(mut restored_dir) = RestoredDir::read(files, data_dir, wal_dir)? else {
        return Ok(());
    };
    if !was_moved {
        let moved = files.rename(directory.wal_dir(), &moved_wal_dir);
        moved.map_err(FileError::of("move", directory.wal_dir()))?;
        sync_dir(files, directory.member_dir())?;
        files
            .create_dir(directory.wal_dir(), Readers::ByUmask)
            .map_err(FileError::of("create", directory.wal_dir()))?;
        node_restore::inherit_owner(files, directory.wal_dir());
        sync_dir(files, directory.member_dir())?;
    }
    // Deletes the log of an interrupted first start.
    recover::check_used_and_clean_up(disk, directory, options)?;

    let identity = Identity {
        cluster_id: restored_dir.initial_log.cluster,
        member_id: restored_dir.initial_log.member,
    };
    tracing::info!(member = %identity.member_id, cluster = %identity.cluster_id,
        database = %database.display(), "importing a restored snapshot");
    let members =
        Membership::bootstrap(restored_dir.initial_log.members.iter().cloned().map(Member::from));
    let mut conf_state = ConfState::default();
    conf_state.set_voters(members.voters().iter().map(|id| id.0).collect());
    let index = Index(restored_dir.initial_log.members.len() as u64);
    let applied = Applied { index, term: Term(1), conf_state };
    let mut summary = Summary::default();
    recover::create_files_from(disk, directory, identity, &applied, options, |put| {
        put(&members.rows())?;
        let mut hash = Sha256::new();
        summary = copy_rows(&mut restored_dir.database, *planted, &mut |rows| {
            rows.iter().for_each(|row| add_to_hash(&mut hash, row));
            put(rows)
        })?;
        let hash = *hash.finalize().first_chunk().expect("SHA-256 has 32 bytes");
        put(&[kv::origin_row(u64::from_be_bytes(hash))])?;
        Ok::<_, ImportError>(())
    })?;
    let Summary { rows, leases, revision, snapshot, compacted } = summary;
    tracing::info!(rows, leases, revision, snapshot, compacted, "imported the restored snapshot");
    remove_etcd_files(files, data_dir, &moved_wal_dir)
}

fn add_to_hash(hash: &mut Sha256, row: &Change) {
    hash.update([row.table as u8]);
    for part in [&row.key[..], row.value.as_deref().unwrap_or_default()] {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
}

/// Summary of an import.
#[derive(Clone, Copy, Debug, Default)]
struct Summary {
    rows: u64,
    leases: u64,
    revision: i64,
    /// Newest revision in the snapshot. With `--bump-revision`, `revision` is higher.
    snapshot: i64,
    compacted: Option<i64>,
}

/// Writes the keys, leases, users and alarms of etcd's database to a new state with `put`.
///
/// # Errors
///
/// Fails if the database is damaged, or if the state cannot be written.
pub fn copy_database(database: &mut DatabaseFile, put: Put<'_>) -> Result<(), ImportError> {
    copy_rows(database, ActiveBug::default(), put).map(drop)
}

fn copy_rows(
    database: &mut DatabaseFile,
    planted: ActiveBug,
    put: Put<'_>,
) -> Result<Summary, ImportError> {
    let path = &*database.path.clone();
    let mut batch = Vec::with_capacity(BATCH_ROWS);
    let mut summary = Summary::default();
    let mut is_raise_due = false;
    database.rows(|revision, Pair { key: _, value }| {
        if revision.is_placeholder(&value) {
            return Ok(());
        }
        summary.revision = revision.main;
        is_raise_due = value.is_empty() && revision == RevisionKey::of_fresh_bump(revision.main);
        // The bump of `snapshot restore` is an empty row. It only raises the revision.
        if value.is_empty() {
            return Ok(());
        }
        summary.snapshot = revision.main;
        summary.rows += 1;
        batch.push(converted_row(revision, value, path)?);
        if batch.len() == BATCH_ROWS {
            put(&batch)?;
            batch.clear();
        }
        Ok::<_, ImportError>(())
    })?;
    database.pairs(schema::LEASE, |Pair { key, value }| {
        let lease = Lease::from_row(&key, &value)
            .map_err(|source| ImportError::Lease { path: path.to_path_buf(), source })?;
        // Drop the remaining time: the first leader gives every lease its full time to live again.
        let lease = Lease { remaining_ttl_seconds: 0, ..lease };
        summary.leases += 1;
        batch.push(Change::set(Table::Leases, key, lease.value()));
        Ok::<_, ImportError>(())
    })?;
    let mut auth = Auth::default();
    for bucket in ETCD_BUCKETS {
        database.pairs(bucket, |Pair { key, value }| {
            let key = kv::etcd_row_key(bucket, &key);
            auth.restore(&key, &value).map_err(|reason| ImportError::Users {
                path: path.to_path_buf(),
                source: LoadError { table: Table::Meta, key: key.clone(), reason },
            })?;
            batch.push(Change::set(Table::Meta, key, value));
            Ok::<_, ImportError>(())
        })?;
    }
    if auth.is_enabled() {
        batch.extend(auth.begin_checks());
        tracing::info!("the snapshot has authentication on: clients need its users");
    }
    let mut alarms = Vec::new();
    database.pairs(schema::ALARM, |Pair { key, value: _ }| {
        alarms.extend(AlarmMember::decode(&*key));
        Ok::<_, ImportError>(())
    })?;
    summary.compacted = database.meta.compacted();
    if is_raise_due {
        // The bump in the file is for etcd. It could pass the clock, which chooses the revision here.
        summary.revision = (summary.revision - Bump::FOR_ETCD).max(summary.snapshot);
        summary.snapshot = summary.revision;
        summary.compacted = Some(summary.revision).filter(|revision| *revision > 0);
        batch.push(kv::raise_due_row());
    }
    // A compaction can remove the newest row, if that is a deletion (etcd-io/etcd#17780).
    let is_bumped = summary.revision > summary.snapshot;
    if !planted::lowers_revision(planted) {
        summary.revision = summary.revision.max(summary.compacted.unwrap_or(0));
    }
    if !is_bumped {
        summary.snapshot = summary.revision;
    }
    batch.extend(kv::changes_after_import(
        summary.revision,
        summary.snapshot,
        summary.compacted,
        alarms,
    ));
    put(&batch)?;
    Ok(summary)
}

/// Converts a row of etcd's key space to a row of the state.
fn converted_row(
    revision: RevisionKey,
    value: Vec<u8>,
    path: &Path,
) -> Result<Change, ImportError> {
    let damaged = |reason: String| ImportError::Row { path: path.to_path_buf(), revision, reason };
    let mut stored = BytesMut::with_capacity(1 + value.len());
    let kind = if revision.tombstone { RowKind::Tombstone } else { RowKind::Put };
    stored.put_u8(kind.number());
    stored.put_slice(&value);
    let pair = KeyValue::decode(Bytes::from(value)).map_err(|error| damaged(error.to_string()))?;
    if pair.key.is_empty() {
        return Err(damaged("it has no key".to_owned()));
    }
    let key = RowKey { main: revision.main, sub: revision.sub };
    Ok(Change::set(Table::Rows, Bytes::copy_from_slice(&key.encode()), stored.freeze()))
}

/// Deletes etcd's log and its snapshot files with the member list.
fn remove_etcd_files(
    files: &dyn Files,
    data_dir: &Path,
    moved_wal_dir: &Path,
) -> Result<(), ImportError> {
    if !files.is_dir(moved_wal_dir) {
        return Ok(());
    }
    let snap_dir = directory::snap_dir(data_dir);
    for path in files.list(&snap_dir).map_err(FileError::of("list", &snap_dir))? {
        if path.extension().is_some_and(|extension| extension == "snap") {
            files.remove_file(&path).map_err(FileError::of("remove", &path))?;
        }
    }
    files.remove_dir_all(moved_wal_dir).map_err(FileError::of("remove", moved_wal_dir))?;
    sync_dir(files, moved_wal_dir.parent().unwrap_or(data_dir))
}

fn sync_dir(files: &dyn Files, dir: &Path) -> Result<(), ImportError> {
    Ok(files.sync_dir(dir).map_err(FileError::of("sync", dir))?)
}
