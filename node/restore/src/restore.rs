//! `snapshot restore`: creates the data directory of a member of a new cluster from a snapshot.

use std::io::{self, SeekFrom, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use node_protocol::identity::urls::Url;
use node_protocol::identity::{FirstMember, InitialCluster, InitialClusterError, cluster_id};
use node_protocol::{ClusterId, MemberId};
use prost::Message as _;

use crate::bolt::format::PageSize;
use crate::bolt::schema::{self, BUCKETS, MetaError, MetaRows, RevisionKey};
use crate::bolt::{Image, Pair, Plan, ReadError, Reader, WriteError, has_hash, hash_as_text};
use crate::directory::wal::{self, InitialLog};
use crate::directory::{self, FIRST_TERM, snap};
use crate::file::{self, FileError, Integrity, RowsError};
use crate::files::{Files, ReadFile, Readers, WriteFile};
use crate::other_file::OtherFile;
use crate::owner::{self, Ownership};
use crate::read_ahead::ReadAhead;
use crate::report::Alarm;

/// Settings of a restore.
#[derive(Clone, Debug)]
pub struct Restore {
    /// Path of the snapshot.
    pub snapshot: PathBuf,
    /// Data directory to create; it may exist if it is empty.
    pub data_dir: PathBuf,
    /// Directory for the log; `None` for the one in the data directory.
    pub wal_dir: Option<PathBuf>,
    /// Name of the member.
    pub name: String,
    /// All members of the new cluster, including this one.
    pub initial_cluster: InitialCluster,
    /// Cluster token; gives clusters with the same members different ids. `None` for one that is
    /// derived from the snapshot, so that all members get the same.
    pub token: Option<String>,
    /// This member's peer URLs; must be the same as in `initial_cluster`.
    pub advertised_peer_urls: Vec<Url>,
    /// Accept a file with a wrong hash or without one.
    pub skip_hash_check: bool,
    /// Raises the revision above those that the old cluster may have used.
    pub bump: Option<Bump>,
}

/// Raises the newest revision and marks all revisions before it as compacted. A client that has
/// seen revisions after the snapshot then gets an error and must read again. Without a bump, this
/// client could see different content under a revision that it already knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bump {
    /// Adds this amount, which must be more than the number of revisions since the snapshot.
    By(i64),
    /// Lets `raft-node` choose a [fresh revision](node_protocol::Revision::fresh) when the cluster
    /// first runs, so that two restores of one file differ. etcd cannot, and adds [`Self::FOR_ETCD`].
    Fresh,
}

impl Bump {
    /// The amount that etcd's guide recommends.
    pub const FOR_ETCD: i64 = 1_000_000_000;

    /// Returns the empty row that raises `revision`. etcd uses its revision as the newest one, and
    /// later removes the row by compaction.
    fn row_after(self, revision: i64) -> Result<RevisionKey, FillError> {
        let plus = |by| revision.checked_add(by).ok_or(FillError::Bump { revision, by });
        Ok(match self {
            Self::By(by) => RevisionKey { main: plus(by)?, sub: 0, tombstone: false },
            Self::Fresh => RevisionKey::of_fresh_bump(plus(Self::FOR_ETCD)?),
        })
    }
}

/// Makes a restore give another moment than that of its snapshot.
pub trait Amendment {
    /// Revision of the moment. The snapshot's rows after it are left out.
    fn revision(&self) -> i64;

    /// Calls `visit` with each row that follows the snapshot's rows in the bucket `key`.
    fn later_rows(
        &self,
        visit: &mut dyn FnMut(Pair) -> Result<(), FillError>,
    ) -> Result<(), FillError>;

    /// Returns the sorted pairs that replace those of a bucket, such as `lease`.
    fn replacement(&self, bucket: &[u8]) -> Option<&[Pair]>;
}

/// Result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Id of the member.
    pub member: MemberId,
    /// Id of the new cluster.
    pub cluster: ClusterId,
    /// All members of the new cluster.
    pub members: Vec<FirstMember>,
    /// Newest revision of the restored keys, without a bump.
    pub revision: i64,
    /// Number of rows in the bucket `key`: every revision of every key.
    pub rows: u64,
    /// Length of the new database in bytes.
    pub image_bytes: u64,
    /// The alarms that the new cluster begins with.
    pub alarms: Vec<Alarm>,
    /// The owner of the new files.
    pub ownership: Ownership,
}

/// Progress of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Current stage.
    pub stage: Stage,
    /// Bytes of keys and values processed in this stage.
    pub done_bytes: u64,
    /// Total bytes of this stage; in the stage `Read`, an upper bound.
    pub total_bytes: u64,
}

/// The two passes over the snapshot's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Checks the rows and measures the new database.
    Read,
    /// Writes the new database.
    Write,
}

/// Why a restore failed. Everything that it wrote was removed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The list of members is invalid.
    #[error(transparent)]
    InitialCluster(#[from] InitialClusterError),
    /// The data directory may contain other data.
    #[error("data-dir {0:?} not empty or could not be read")]
    DataDir(PathBuf),
    /// The log directory may contain other data.
    #[error("wal-dir {0:?} not empty or could not be read")]
    WalDir(PathBuf),
    /// The file has no hash, such as a copied database.
    #[error("snapshot missing hash but --skip-hash-check=false")]
    HashMissing,
    /// The snapshot was changed after it was saved.
    #[error("expected sha256 {}, got {}", go_bytes(expected), go_bytes(found))]
    HashWrong {
        /// Hash in the file.
        expected: [u8; 32],
        /// Hash of the content.
        found: [u8; 32],
    },
    /// The new database could not be made from the snapshot. For example, the snapshot is damaged
    /// or is not an etcd database. A full disk is a [`RestoreError::File`].
    #[error("{} cannot be restored: {source}", snapshot.display())]
    Snapshot {
        /// Path of the snapshot.
        snapshot: PathBuf,
        /// Why it cannot be restored.
        #[source]
        source: FillError,
    },
    /// The progress callback stopped the restore.
    #[error("stopped")]
    Stopped,
    /// A file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Why the new database could not be written.
#[derive(Debug, thiserror::Error)]
pub enum FillError {
    /// Invalid rows in the snapshot.
    #[error(transparent)]
    Rows(#[from] RowsError),
    /// Invalid rows in the bucket `meta`.
    #[error("in bucket meta: {0}")]
    Meta(#[from] MetaError),
    /// Invalid pairs, or an error of the output.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The raised revision would be too large.
    #[error("revision {revision} cannot be raised by {by}: the result is too large")]
    Bump {
        /// Newest revision in the snapshot.
        revision: i64,
        /// Amount to add.
        by: i64,
    },
    /// The progress callback stopped the restore: see [`RestoreError::Stopped`].
    #[error("stopped")]
    Stopped,
}

impl From<ReadError> for FillError {
    fn from(error: ReadError) -> Self {
        RowsError::from(error).into()
    }
}

/// Formats bytes as Go's `%v`: `[1 2 3]`.
fn go_bytes(bytes: &[u8]) -> String {
    let numbers: Vec<_> = bytes.iter().map(u8::to_string).collect();
    format!("[{}]", numbers.join(" "))
}

impl Restore {
    /// Creates the data directory; all files are synced on return. Calls `progress` about once per
    /// MiB; a `Break` stops the restore.
    ///
    /// Reads the snapshot three times: to check its hash and its rows side by side, and to write them.
    /// Memory use depends only on the longest pair.
    ///
    /// # Errors
    /// Any [`RestoreError`]; no file is left then.
    pub fn run(
        &self,
        files: &dyn Files,
        progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> Result<Restored, RestoreError> {
        self.run_amended(files, None, progress)
    }

    /// Like [`Self::run`], for another moment than that of the snapshot.
    pub fn run_amended(
        &self,
        files: &dyn Files,
        amendment: Option<&dyn Amendment>,
        progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> Result<Restored, RestoreError> {
        self.initial_cluster.check_local(&self.name, &self.advertised_peer_urls)?;
        let wal_dir = self.wal_dir.clone().unwrap_or_else(|| directory::wal_dir(&self.data_dir));
        if !is_empty(files, &self.data_dir) {
            return Err(RestoreError::DataDir(self.data_dir.clone()));
        }
        if !is_empty(files, &wal_dir) {
            return Err(RestoreError::WalDir(wal_dir));
        }
        let database = directory::database(&self.data_dir);
        let snapshot_error = |source| match source {
            FillError::Stopped => RestoreError::Stopped,
            FillError::Write(WriteError::Io(error)) => {
                FileError::of("write", &database)(error).into()
            }
            source => RestoreError::Snapshot { snapshot: self.snapshot.clone(), source },
        };
        // Check this first: the error about a missing hash would suggest `--skip-hash-check`.
        let other = OtherFile::recognize(files, &self.snapshot);
        if let Some(other) = other.map_err(FileError::of("open", &self.snapshot))? {
            return Err(snapshot_error(RowsError::from(other).into()));
        }
        let token = self.token.clone().map_or_else(|| self.derive_token(files, amendment), Ok)?;
        let members = self.initial_cluster.members(&token);
        let cluster = cluster_id(members.iter().map(|member| member.id));
        let own_member = members.iter().find(|member| member.name == self.name);
        let member = own_member.expect("`check_local` has found this member").id;

        let opened = file::open(files, &self.snapshot);
        let opened = opened.map_err(FileError::of("open", &self.snapshot))?;
        let mut writer = DatabaseWriter {
            members: &members,
            bump: self.bump,
            amendment,
            stage: Stage::Read,
            done_bytes: 0,
            total_bytes: 0,
            progress,
        };
        let measured = self.check_hash_beside(files, || writer.measure(opened))?;
        let (mut snapshot, plan, result) = measured.map_err(snapshot_error)?;
        writer.total_bytes = std::mem::take(&mut writer.done_bytes);
        writer.stage = Stage::Write;

        let mut created = CreatedFiles { files, paths: Vec::new() };
        created.create_dir(&directory::snap_dir(&self.data_dir))?;
        created.create_dir(&wal_dir)?;
        let mut file = created.create_file(&database)?;
        let syncing = files.sync_early(&database);
        plan.write(&mut file, |database| writer.fill(&mut snapshot, database).map(drop))
            .map_err(snapshot_error)?;
        drop(syncing);
        file.sync_all().map_err(FileError::of("sync", &database))?;
        // The log has one entry per member, so its last index is the number of members.
        let path = directory::snap_dir(&self.data_dir).join(snap::file_name(members.len() as u64));
        let write = |file: &mut dyn Write, path: &Path, bytes: &[u8]| {
            file.write_all(bytes).map_err(FileError::of("write", path))
        };
        let mut file = created.create_file(&path)?;
        write(&mut file, &path, &snap::encode(&members))?;
        file.sync_all().map_err(FileError::of("sync", &path))?;

        // The log is written last: a directory with a log counts as complete.
        let path = wal_dir.join(wal::FIRST_FILE);
        let mut log = Vec::new();
        let initial_log = InitialLog { member, cluster, members };
        initial_log.write(&mut log).map_err(FileError::of("write", &path))?;
        let mut file = created.create_file(&path)?;
        write(&mut file, &path, &log)?;
        file.reserve(wal::FILE_BYTES).map_err(FileError::of("lengthen", &path))?;
        file.sync_all().map_err(FileError::of("sync", &path))?;
        let ownership = owner::hand_over(files, &[&self.data_dir, &wal_dir], &created.paths);
        created.keep()?;
        let PassResult { revision, rows, alarms } = result;
        let image_bytes = plan.image_bytes();
        let members = initial_log.members;
        Ok(Restored { member, cluster, members, revision, rows, image_bytes, alarms, ownership })
    }

    /// Returns a token that no cluster before the snapshot has had.
    fn derive_token(
        &self,
        files: &dyn Files,
        amendment: Option<&dyn Amendment>,
    ) -> Result<String, FileError> {
        let hash = files.open(&self.snapshot).and_then(|mut file| hash_as_text(&mut file));
        let hash = hash.map_err(FileError::of("open", &self.snapshot))?;
        Ok(format!("restored-{hash}-{}", amendment.map_or(0, Amendment::revision)))
    }

    /// Runs `work`, and returns its result if the snapshot's hash is right or is not checked.
    fn check_hash_beside<T>(
        &self,
        files: &dyn Files,
        work: impl FnOnce() -> T,
    ) -> Result<T, RestoreError> {
        if self.skip_hash_check {
            return Ok(work());
        }
        let failed = || FileError::of("open", &self.snapshot);
        let mut file = files.open(&self.snapshot).map_err(failed())?;
        if !has_hash(file.seek(SeekFrom::End(0)).map_err(failed())?) {
            return Err(RestoreError::HashMissing);
        }
        let (integrity, result) = file::check_hash_beside(file, work);
        match integrity.map_err(failed())? {
            Integrity::Verified => Ok(result),
            Integrity::Missing => Err(RestoreError::HashMissing),
            Integrity::Wrong { expected, found } => {
                Err(RestoreError::HashWrong { expected, found })
            }
        }
    }
}

/// Whether a directory is empty or does not exist.
fn is_empty(files: &dyn Files, dir: &Path) -> bool {
    match files.list(dir) {
        Ok(entries) => entries.is_empty(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Result of one pass over the snapshot.
#[derive(Clone, Debug, Default)]
struct PassResult {
    revision: i64,
    rows: u64,
    alarms: Vec<Alarm>,
}

/// Writes the rows of the new database.
struct DatabaseWriter<'a> {
    members: &'a [FirstMember],
    bump: Option<Bump>,
    amendment: Option<&'a dyn Amendment>,
    stage: Stage,
    done_bytes: u64,
    total_bytes: u64,
    progress: &'a mut dyn FnMut(Progress) -> ControlFlow<()>,
}

/// Bytes between two progress reports.
const REPORT_BYTES: u64 = 1 << 20;

impl DatabaseWriter<'_> {
    /// Checks all rows of a snapshot, and measures the new database.
    fn measure(
        &mut self,
        file: ReadAhead<Box<dyn ReadFile>>,
    ) -> Result<(file::DatabaseReader, Plan, PassResult), FillError> {
        let mut snapshot = Reader::open(file)?;
        self.total_bytes = snapshot.meta().pages * snapshot.meta().page_size.bytes();
        let mut result = PassResult::default();
        let plan = Plan::measure(PageSize::default(), |database| {
            result = self.fill(&mut snapshot, database)?;
            Ok::<_, FillError>(())
        })?;
        Ok((snapshot, plan, result))
    }

    /// Counts the bytes of a pair, and reports the progress about once per [`REPORT_BYTES`].
    /// Returns an error if the callback stops the restore.
    fn report_progress(&mut self, pair: &Pair) -> Result<(), FillError> {
        let before = self.done_bytes / REPORT_BYTES;
        self.done_bytes += (pair.key.len() + pair.value.len()) as u64;
        if self.done_bytes / REPORT_BYTES == before {
            return Ok(());
        }
        let Self { stage, done_bytes, total_bytes, .. } = *self;
        match (self.progress)(Progress { stage, done_bytes, total_bytes }) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(FillError::Stopped),
        }
    }

    /// Reads the whole snapshot and writes the new database.
    fn fill(
        &mut self,
        from: &mut file::DatabaseReader,
        to: &mut Image<'_>,
    ) -> Result<PassResult, FillError> {
        let mut result = PassResult::default();
        to.bucket(schema::KEY)?;
        let amendment = self.amendment;
        let mut add_row = |pair: &Pair| {
            self.report_progress(pair)?;
            result.rows += 1;
            Ok::<_, FillError>(to.pair(&pair.key, &pair.value)?)
        };
        let last = amendment.map_or(i64::MAX, Amendment::revision);
        file::visit_rows(from, |revision, pair| {
            result.revision = revision.main;
            if revision.main <= last { add_row(pair) } else { Ok(()) }
        })?;
        let newest_row = result.revision;
        if let Some(amendment) = amendment {
            amendment.later_rows(&mut |pair| add_row(&pair))?;
            result.revision = last;
        }
        let mut meta = MetaRows::default();
        file::visit_pairs(from, schema::META, |pair| {
            Ok::<_, FillError>(meta.read_row(&pair.key, &pair.value)?)
        })?;
        // A compaction can remove the newest row, if that is a deletion.
        let compacted = meta.compacted().unwrap_or(0);
        let needs_placeholder = compacted > newest_row.max(1)
            && compacted >= result.revision
            && meta.finished_compact < Some(compacted);
        result.revision = result.revision.max(compacted);
        let bump_row = self.bump.map(|bump| bump.row_after(result.revision)).transpose()?;
        if let Some(row) = bump_row {
            to.pair(&row.to_bytes(), &[])?;
        } else if needs_placeholder {
            to.pair(&RevisionKey::placeholder(compacted).to_bytes(), &[])?;
        }
        let mut names = from.buckets()?;
        // etcd's own tools expect all of these buckets.
        names.extend(BUCKETS.map(<[u8]>::to_vec));
        names.sort_unstable();
        names.dedup();
        for name in names {
            match &*name {
                schema::KEY => continue,
                schema::MEMBERS => self.fill_members(to)?,
                // The removed members belong to the old cluster.
                schema::MEMBERS_REMOVED => to.bucket(&name)?,
                schema::META => self.fill_meta(&meta, to, bump_row)?,
                _ => {
                    to.bucket(&name)?;
                    if let Some(pairs) =
                        amendment.and_then(|amendment| amendment.replacement(&name))
                    {
                        pairs.iter().try_for_each(|pair| to.pair(&pair.key, &pair.value))?;
                        continue;
                    }
                    file::visit_pairs(from, &name, |pair| {
                        self.report_progress(pair)?;
                        if name == schema::ALARM {
                            result.alarms.extend(Alarm::decode(&*pair.key));
                        }
                        Ok::<_, FillError>(to.pair(&pair.key, &pair.value)?)
                    })?;
                }
            }
        }
        Ok(result)
    }

    /// Writes the bucket `members` with the members of the new cluster.
    fn fill_members(&self, to: &mut Image<'_>) -> Result<(), FillError> {
        to.bucket(schema::MEMBERS)?;
        let mut rows: Vec<_> = self
            .members
            .iter()
            .map(|member| {
                let row = schema::Member {
                    id: member.id.0,
                    peer_urls: member.peer_urls.clone(),
                    name: member.name.clone(),
                    ..schema::Member::default()
                };
                (schema::member_key(member.id.0), row.value())
            })
            .collect();
        rows.sort_unstable();
        Ok(rows.iter().try_for_each(|(key, value)| to.pair(key, value))?)
    }

    /// Writes the bucket `meta`: index and term of the new log's last entry, and the compaction
    /// progress of the snapshot. With a bump, a compaction at the new revision is scheduled
    /// instead.
    fn fill_meta(
        &self,
        old: &MetaRows,
        to: &mut Image<'_>,
        bump_row: Option<RevisionKey>,
    ) -> Result<(), FillError> {
        let scheduled_compact = bump_row.map(|row| row.main).or(old.scheduled_compact);
        let new = MetaRows {
            consistent_index: Some(self.members.len() as u64),
            term: Some(FIRST_TERM),
            scheduled_compact,
            finished_compact: old.finished_compact,
        };
        to.bucket(schema::META)?;
        Ok(new.rows().try_for_each(|(name, value)| to.pair(name, &value))?)
    }
}

/// Files and directories created so far; removed on drop unless `keep` is called.
#[derive(Debug)]
struct CreatedFiles<'a> {
    files: &'a dyn Files,
    /// Paths in the order of creation, so each comes after its directory.
    paths: Vec<PathBuf>,
}

impl CreatedFiles<'_> {
    /// Creates a directory and its missing parents, readable only by the owner.
    fn create_dir(&mut self, dir: &Path) -> Result<(), RestoreError> {
        let missing: Vec<_> = dir.ancestors().take_while(|dir| !self.files.exists(dir)).collect();
        for dir in missing.into_iter().rev().filter(|dir| !dir.as_os_str().is_empty()) {
            self.files.create_dir(dir, Readers::Owner).map_err(FileError::of("create", dir))?;
            self.paths.push(dir.to_path_buf());
        }
        Ok(())
    }

    fn create_file(&mut self, path: &Path) -> Result<Box<dyn WriteFile>, RestoreError> {
        let file = self.files.create_new(path).map_err(FileError::of("create", path))?;
        self.paths.push(path.to_path_buf());
        Ok(file)
    }

    /// Syncs all directories, so that the new names survive a power loss, and keeps the files.
    fn keep(mut self) -> Result<(), RestoreError> {
        let mut folders: Vec<PathBuf> = self
            .paths
            .iter()
            .filter_map(|path| path.parent())
            .map(|dir| if dir.as_os_str().is_empty() { PathBuf::from(".") } else { dir.into() })
            .collect();
        folders.sort_unstable();
        folders.dedup();
        for dir in folders {
            self.files.sync_dir(&dir).map_err(FileError::of("sync", &dir))?;
        }
        self.paths.clear();
        Ok(())
    }
}

impl Drop for CreatedFiles<'_> {
    fn drop(&mut self) {
        for path in self.paths.iter().rev() {
            // A file that cannot be removed does no harm: without the log, the directory is not
            // complete.
            self.files.remove_file(path).or_else(|_| self.files.remove_dir(path)).ok();
        }
    }
}
