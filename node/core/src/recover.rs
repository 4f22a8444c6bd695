//! Startup: creates the files of a new member, and opens those of an existing one.
//!
//! A new cluster starts as if each initial member had been added by an entry of term 1. So the log
//! never begins at index 1, a member that joins later needs a snapshot first, and the first leader
//! has term 2. etcd does the same.

mod loss;

use std::path::Path;
use std::sync::Arc;

use node_protocol::{Index, Term};
use raft::eraftpb::{ConfState, HardState};

use crate::cluster::Membership;
use crate::failpoint::{Failpoint, hit};
use crate::kv::{Loader, Store, Table};
use crate::storage::wal::{self, Wal, WalError, WalOptions};
use crate::storage::{
    Applied, CompactedPoint, DataDirectory, DirectoryError, Disk, Identity, Mark, Marks, Metadata,
    Put, State, StateError, StateOptions,
};

pub use loss::WentBack;

/// Why a member cannot start from its disk.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The log cannot be used.
    #[error(transparent)]
    Log(#[from] WalError),
    /// The state cannot be used.
    #[error(transparent)]
    State(#[from] StateError),
    /// There is a state but no log.
    #[error("{} has a state but no log", dir.display())]
    LogMissing {
        /// Member directory.
        dir: std::path::PathBuf,
    },
    /// There is a used log but no state.
    #[error("{} has a log but no state", dir.display())]
    StateMissing {
        /// Member directory.
        dir: std::path::PathBuf,
    },
    /// Log and state belong to different members.
    #[error(
        "the log in {} belongs to member {} of cluster {}, but the state to member {} of cluster \
         {}: the directory contains files of two members",
        dir.display(), log.member_id, log.cluster_id, state.member_id, state.cluster_id
    )]
    Mixed {
        /// Log directory.
        dir: std::path::PathBuf,
        /// Owner of the log.
        log: Identity,
        /// Owner of the state.
        state: Identity,
    },
}

/// Content of the state on disk.
pub struct RecoveredState {
    /// State machine.
    pub store: Store,
    /// Members.
    pub membership: Membership,
    /// Last entry applied to the state machine and the members.
    pub applied: Index,
    /// Term of that entry.
    pub applied_term: Term,
    /// Raft configuration at that entry.
    pub conf_state: ConfState,
}

impl std::fmt::Debug for RecoveredState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecoveredState").field("applied", &self.applied).finish_non_exhaustive()
    }
}

/// Loads the state into RAM.
pub fn load(state: &Arc<State>) -> Result<RecoveredState, RecoverError> {
    let mut loader = Loader::new(state.clone());
    let mut members: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
    state.load(|table, key, value| match table {
        Table::Members => {
            members.push((key.to_vec(), value.to_vec()));
            Ok::<_, RecoverError>(())
        }
        Table::Rows | Table::Leases | Table::Sessions | Table::Meta => {
            loader.push(table, key, value).map_err(|error| state.corrupt(&error).into())
        }
    })?;
    let rows = members.iter().map(|(key, value)| (key.as_slice(), value.as_slice()));
    let membership = Membership::load(rows).map_err(|error| state.corrupt(&error))?;
    let Applied { index, term, conf_state } = state.applied();
    let store = loader.finish();
    Ok(RecoveredState { store, membership, applied: index, applied_term: term, conf_state })
}

/// All files of a member, opened.
pub struct OpenedFiles {
    /// Cluster id, member id, and the boot number of this start.
    pub metadata: Metadata,
    /// The log on disk.
    pub wal: Wal,
    /// Content of the log.
    pub log: wal::RecoveredLog,
    /// The state on disk.
    pub state: Arc<State>,
    /// Content of the state.
    pub recovered: RecoveredState,
    /// Whether the cluster is new: no leader has ever been elected.
    pub is_new_cluster: bool,
    /// Present if the member must heal before it votes.
    pub went_back: Option<WentBack>,
    /// Whether the operator has accepted the data directory for this start.
    pub is_accepted: bool,
}

impl OpenedFiles {
    /// Ends the suspicion that the directory is an old copy, durably.
    pub fn accept_copy(&mut self) -> Result<(), WalError> {
        let marks = self.state.marks();
        self.went_back.take_if(|evidence| *evidence == WentBack::Copied);
        marks.clear(Mark::Copied).map_err(marks.error("remove", Mark::Copied))
    }
}

/// Options of the storage.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Options of the log.
    pub wal: WalOptions,
    /// Options of the state.
    pub state: StateOptions,
}

/// How a member without data starts.
#[derive(Clone, Debug)]
pub enum Beginning {
    /// As an initial member of a new cluster.
    New {
        /// All initial members.
        members: Membership,
    },
    /// As a member that was added to a running cluster. It waits for a snapshot.
    Join {
        /// All members of the cluster, including this one.
        members: Membership,
    },
}

/// Returns whether a member has used this data directory before. If a first start was interrupted,
/// deletes its files and returns `false`. This is safe, because that member has not acknowledged
/// anything.
pub fn check_used_and_clean_up(
    disk: &Arc<dyn Disk>,
    directory: &DataDirectory,
    options: Options,
) -> Result<bool, RecoverError> {
    let log = Wal::exists(&**disk, directory.wal_dir())?;
    let state = State::exists(&**disk, directory.member_dir())?;
    let dir = directory.member_dir().to_path_buf();
    match (log, state) {
        (true, true) => Ok(true),
        (false, false) => Ok(false),
        (false, true) => Err(RecoverError::LogMissing { dir }),
        (true, false) => {
            let (wal, recovered) = Wal::open(disk, directory.wal_dir(), options.wal)?;
            drop(wal);
            let has_voted = recovered.hard_state.is_some_and(|hard_state| hard_state.vote != 0);
            if has_voted || !recovered.entries.is_empty() {
                return Err(RecoverError::StateMissing { dir });
            }
            for name in list(&**disk, directory.wal_dir())? {
                remove(&**disk, &directory.wal_dir().join(name))?;
                hit(Failpoint::FirstStartUndone);
            }
            Ok(false)
        }
    }
}

/// Creates the files of a new member.
pub fn create_files(
    disk: &Arc<dyn Disk>,
    directory: &DataDirectory,
    identity: Identity,
    beginning: &Beginning,
    options: Options,
) -> Result<(), RecoverError> {
    let mut conf_state = ConfState::default();
    let (members, CompactedPoint { index, term }) = match beginning {
        Beginning::New { members } => {
            conf_state.set_voters(members.voters().iter().map(|id| id.0).collect());
            let count = members.members().count() as u64;
            (members, CompactedPoint { index: Index(count), term: Term(1) })
        }
        Beginning::Join { members } => (members, CompactedPoint { index: Index(0), term: Term(0) }),
    };
    let applied = Applied { index, term, conf_state };
    create_files_from(disk, directory, identity, &applied, options, |put| Ok(put(&members.rows())?))
}

/// Creates a log that begins at `applied`, and a state with the changes that `fill` writes. The log
/// is created first, so a state without a log always means that the log was lost.
pub fn create_files_from<E: From<RecoverError>>(
    disk: &Arc<dyn Disk>,
    directory: &DataDirectory,
    identity: Identity,
    applied: &Applied,
    options: Options,
    fill: impl FnOnce(Put<'_>) -> Result<(), E>,
) -> Result<(), E> {
    create_log(disk, directory, identity, applied.into(), options)?;
    let dir = directory.member_dir();
    let created = State::create_from(disk, dir, identity, applied, options.state, |put| {
        fill(put).map_err(CreateError::Fill)
    });
    match created {
        Ok(state) => drop(state),
        Err(CreateError::Fill(error)) => return Err(error),
        Err(CreateError::State(error)) => return Err(RecoverError::from(error).into()),
    }
    hit(Failpoint::StateCreated);
    Ok(())
}

/// Why a state was not created.
enum CreateError<E> {
    State(StateError),
    Fill(E),
}

impl<E> From<StateError> for CreateError<E> {
    fn from(error: StateError) -> Self {
        Self::State(error)
    }
}

fn create_log(
    disk: &Arc<dyn Disk>,
    directory: &DataDirectory,
    identity: Identity,
    point: CompactedPoint,
    options: Options,
) -> Result<(), RecoverError> {
    let Identity { cluster_id, member_id } = identity;
    let metadata = Metadata { cluster_id, member_id, boot: 0 };
    let mut wal = Wal::create(disk, directory.wal_dir(), metadata, options.wal)?;
    hit(Failpoint::LogCreated);
    if point.index > Index(0) {
        let hard_state =
            HardState { term: point.term.0, commit: point.index.0, ..HardState::default() };
        wal.write_and_sync(wal::Batch {
            hard_state: Some(&hard_state),
            compacted: Some(point),
            ..wal::Batch::default()
        })?;
        hit(Failpoint::LogBegun);
    }
    wal.close()?;
    hit(Failpoint::LogClosed);
    Ok(())
}

fn list(disk: &dyn Disk, path: &Path) -> Result<Vec<String>, RecoverError> {
    disk.list(path).map_err(|source| {
        WalError::Io { operation: "list", path: path.to_path_buf(), source }.into()
    })
}

fn remove(disk: &dyn Disk, path: &Path) -> Result<(), RecoverError> {
    disk.remove(path).map_err(|source| {
        WalError::Io { operation: "remove", path: path.to_path_buf(), source }.into()
    })
}

/// Opens the files of a member.
///
/// `wall_millis` is the current wall-clock time, and the lower limit of the new boot number. So the
/// boot number is higher than at every earlier start of a member with this id, even if the disk was
/// lost in between.
pub fn open(
    disk: &Arc<dyn Disk>,
    directory: &DataDirectory,
    wall_millis: u64,
    options: Options,
) -> Result<OpenedFiles, RecoverError> {
    let marks = Marks::of(disk.clone(), directory.data_dir());
    // First, because opening the log can modify its folder.
    marks.examine_log_folder().map_err(marks.error("write", Mark::Copied))?;
    let (mut wal, mut log) = Wal::open(disk, directory.wal_dir(), options.wal)?;
    hit(Failpoint::LogOpened);
    let state = Arc::new(State::open(disk, directory.member_dir(), options.state)?);
    hit(Failpoint::StateOpened);
    let Metadata { cluster_id, member_id, boot: _ } = log.metadata;
    let log_owner = Identity { cluster_id, member_id };
    if log_owner != state.identity() {
        return Err(RecoverError::Mixed {
            dir: directory.wal_dir().to_path_buf(),
            log: log_owner,
            state: state.identity(),
        });
    }
    let recovered = load(&state)?;
    let applied = CompactedPoint { index: recovered.applied, term: recovered.applied_term };
    let is_accepted = loss::take_acceptance(&marks)?;
    let is_only_voter = recovered.conf_state.voters == [member_id.0];
    let went_back =
        if is_accepted { None } else { loss::find(&marks, &wal, applied, is_only_voter)? };
    wal.match_state(&mut log, applied)?;
    marks.clear(Mark::Installing).map_err(marks.error("remove", Mark::Installing))?;
    hit(Failpoint::Settled);
    let boot = wall_millis.max(log.metadata.boot + 1);
    wal.set_boot(boot)?;
    hit(Failpoint::BootNoted);
    let metadata = Metadata { boot, ..log.metadata };
    // The files of a new cluster begin with term 1, and its first election raises the term to 2.
    let is_new_cluster = log.entries.is_empty()
        && recovered.applied_term == Term(1)
        && log.hard_state.as_ref().is_none_or(|hard_state| hard_state.term == 1);
    if log.torn_bytes > 0 {
        tracing::info!(
            bytes = log.torn_bytes,
            "discarded an incomplete write at the end of the log"
        );
    }
    Ok(OpenedFiles { metadata, wal, log, state, recovered, is_new_cluster, went_back, is_accepted })
}
