//! One defect of a directory with its evidence, and what follows from it.

use serde::{Deserialize, Serialize};

use super::kind::{self, DamageKind};
use crate::report::values::Misfit;

/// One defect of a directory. A `database` is the name of a file, and a `place` is a file with an
/// offset. The file of a mark is named without its directory `member`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "the module `kind` describes each variant")]
pub enum Damage {
    // The log.
    NoLog {
        dir: String,
    },
    MissingLogFile {
        next: String,
        is_at_end: bool,
    },
    CutLogFile {
        place: String,
        is_at_end: bool,
    },
    DamagedRecord {
        place: String,
        is_at_end: bool,
    },
    TornWrite {
        place: String,
    },
    ChangedLastWrite {
        place: String,
        blocks_start: bool,
    },
    LostLogEnd {
        place: String,
        blocks_start: bool,
    },
    MissingEntries {
        last: u64,
        committed: u64,
    },
    LogBehindFile {
        file: String,
        index: u64,
        last: u64,
    },
    MissingSnap {
        dir: String,
        is_restored: bool,
    },

    // A database that cannot be used, and the material in its place.
    MissingDatabase {
        database: String,
    },
    InvalidDatabase {
        why: String,
    },
    CutDatabase {
        why: String,
    },
    DamagedPage {
        why: String,
    },
    DamagedState {
        why: String,
        is_replaced: bool,
    },
    EmptyDatabase {
        database: String,
    },
    ForeignDatabase {
        database: String,
    },
    GapBeforeLog {
        database: String,
        stored: u64,
        start: u64,
    },
    UnfitBackup,
    KeysInOtherFiles {
        revision: i64,
    },
    Substituted {
        by: Substitute,
        lacks_entries: bool,
    },

    // A database that is used.
    OlderThanSnap {
        database: String,
        stored: u64,
        snap: String,
        index: u64,
    },
    AheadOfLog {
        database: String,
        stored: u64,
        last: u64,
    },
    StateAheadOfLog {
        stored: u64,
        last: u64,
    },
    BadMetaPage {
        database: String,
        page: u64,
        why: String,
    },
    BrokenFreeList {
        database: String,
        why: String,
    },
    OverlappingPages {
        database: String,
        page: u64,
    },
    RepairedValues {
        database: String,
        count: usize,
        revisions: Vec<i64>,
    },
    UnexplainedValues {
        database: String,
    },

    // Doubts that database and log belong together.
    ContradictsLog {
        database: String,
        misfit: Misfit,
        is_used: bool,
        has_unlogged_rows: bool,
    },
    OtherKeysThanLog {
        database: String,
    },
    KeysBeforeLog {
        database: String,
    },
    BegunAgain {
        database: String,
    },
    UnknownToLog {
        database: String,
        stored: u64,
    },
    OtherRestore {
        database: String,
    },
    DamagedBackup {
        misfit: Misfit,
    },
    UnconfirmedStart,

    // Entries that a start of etcd applies in another way, or not at all.
    DroppedByForce,
    ReplayAcrossForce,
    DisarmedAlarm {
        database: String,
        is_proven: bool,
    },
    RestartAfterAlarm {
        index: u64,
    },
    EarlyLease {
        database: String,
        lease: i64,
    },
    FatalTransaction,
    FatalPeerUrl {
        why: String,
    },
    RemovedAllVoters,

    // Whole files on which the member does not start.
    #[serde(rename = "guard")] // Its name in stored reports.
    StayDownMark {
        file: String,
        why: String,
    },
    BackupAsCopy {
        file: String,
    },
    WrongOwner {
        file: String,
        account: String,
    },

    // Findings without a kind of their own.
    Unreadable {
        why: String,
    },
    Reported {
        text: String,
        blocks_start: bool,
        may_lose_entries: bool,
    },
}

/// The material that takes the place of a member's database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Substitute {
    /// That database as it was before its last transaction.
    OlderState,
    /// The database with this name, which a leader has sent.
    File(String),
    /// The copy with this name, which `raft-node` keeps of its keys.
    Copy(String),
    /// A backup.
    Backup,
    /// The log from the cluster's first entry.
    WholeLog,
}

/// How far the keys of a directory are known to follow from its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Trust {
    /// The database contradicts the log.
    Wrong,
    /// The log was applied to another file, and nothing shows that the two belong together.
    Unproven,
    /// Nothing speaks against them.
    #[default]
    Sound,
}

impl Trust {
    /// Returns the trust that is left after these findings.
    pub fn after(findings: &[Damage]) -> Self {
        findings.iter().map(Damage::trust).min().unwrap_or(Self::Sound)
    }
}

impl Damage {
    /// The highest trust in the keys that this finding allows.
    fn trust(&self) -> Trust {
        match self {
            Self::ContradictsLog { is_used: true, .. } => Trust::Wrong,
            // Either the rejected database or the log is wrong.
            Self::ContradictsLog { has_unlogged_rows: true, .. }
            | Self::UnexplainedValues { .. }
            | Self::OtherKeysThanLog { .. }
            | Self::KeysBeforeLog { .. }
            | Self::BegunAgain { .. }
            | Self::UnknownToLog { .. }
            | Self::OtherRestore { .. }
            | Self::DamagedBackup { .. }
            | Self::UnconfirmedStart
            | Self::ReplayAcrossForce
            | Self::DisarmedAlarm { is_proven: false, .. }
            | Self::RestartAfterAlarm { .. }
            | Self::EarlyLease { .. } => Trust::Unproven,
            Self::NoLog { .. }
            | Self::MissingLogFile { .. }
            | Self::CutLogFile { .. }
            | Self::DamagedRecord { .. }
            | Self::TornWrite { .. }
            | Self::ChangedLastWrite { .. }
            | Self::LostLogEnd { .. }
            | Self::MissingEntries { .. }
            | Self::LogBehindFile { .. }
            | Self::MissingSnap { .. }
            | Self::MissingDatabase { .. }
            | Self::InvalidDatabase { .. }
            | Self::CutDatabase { .. }
            | Self::DamagedPage { .. }
            | Self::DamagedState { .. }
            | Self::EmptyDatabase { .. }
            | Self::ForeignDatabase { .. }
            | Self::GapBeforeLog { .. }
            | Self::UnfitBackup
            | Self::KeysInOtherFiles { .. }
            | Self::Substituted { .. }
            | Self::OlderThanSnap { .. }
            | Self::AheadOfLog { .. }
            | Self::StateAheadOfLog { .. }
            | Self::BadMetaPage { .. }
            | Self::BrokenFreeList { .. }
            | Self::OverlappingPages { .. }
            | Self::RepairedValues { .. }
            | Self::ContradictsLog { .. }
            | Self::DroppedByForce
            | Self::DisarmedAlarm { .. }
            | Self::FatalTransaction
            | Self::FatalPeerUrl { .. }
            | Self::RemovedAllVoters
            | Self::StayDownMark { .. }
            | Self::BackupAsCopy { .. }
            | Self::WrongOwner { .. }
            | Self::Unreadable { .. }
            | Self::Reported { .. } => Trust::Sound,
        }
    }

    /// Whether the member cannot be trusted to start.
    pub fn blocks_start(&self) -> bool {
        match self {
            Self::ChangedLastWrite { blocks_start, .. }
            | Self::LostLogEnd { blocks_start, .. }
            | Self::Reported { blocks_start, .. } => *blocks_start,
            Self::TornWrite { .. }
            | Self::BadMetaPage { .. }
            | Self::StateAheadOfLog { .. }
            | Self::RestartAfterAlarm { .. } => false,
            _ => true,
        }
    }

    /// Whether the directory may lack entries that the member had synced.
    pub fn may_lose_entries(&self) -> bool {
        match self {
            Self::MissingLogFile { is_at_end, .. }
            | Self::CutLogFile { is_at_end, .. }
            | Self::DamagedRecord { is_at_end, .. } => *is_at_end,
            Self::DamagedState { is_replaced, .. } => !is_replaced,
            Self::Substituted { lacks_entries, .. } => *lacks_entries,
            Self::Reported { may_lose_entries, .. } => *may_lose_entries,
            Self::NoLog { .. }
            | Self::ChangedLastWrite { .. }
            | Self::LostLogEnd { .. }
            | Self::MissingEntries { .. }
            | Self::LogBehindFile { .. }
            | Self::AheadOfLog { .. }
            | Self::StateAheadOfLog { .. }
            | Self::StayDownMark { .. } => true,
            _ => false,
        }
    }

    /// Whether the directory can have keys that a replay with this finding lacks.
    pub fn may_leave_keys_out(&self) -> bool {
        self.may_lose_entries() && !matches!(self, Self::StayDownMark { .. })
            || matches!(
                self,
                Self::Substituted { .. } | Self::ContradictsLog { .. } | Self::BadMetaPage { .. }
            )
    }

    /// Whether it shows that the disk has lost bytes which it had synced. An incomplete write at the
    /// end of the log can then have been acknowledged.
    pub fn shows_lost_sync(&self) -> bool {
        matches!(
            self,
            Self::CutLogFile { .. }
                | Self::DamagedRecord { .. }
                | Self::MissingSnap { .. }
                | Self::InvalidDatabase { .. }
                | Self::CutDatabase { .. }
                | Self::DamagedPage { .. }
                | Self::OlderThanSnap { .. }
                | Self::BrokenFreeList { .. }
                | Self::RepairedValues { .. }
        )
    }

    /// Its meaning, etcd's messages for it, and its cure.
    pub fn kind(&self) -> &'static DamageKind {
        match self {
            Self::NoLog { .. } => &kind::NO_LOG,
            Self::MissingLogFile { .. } => &kind::MISSING_LOG_FILE,
            Self::CutLogFile { .. } => &kind::CUT_LOG_FILE,
            Self::DamagedRecord { .. } => &kind::DAMAGED_RECORD,
            Self::TornWrite { .. } => &kind::TORN_WRITE,
            Self::ChangedLastWrite { .. } => &kind::CHANGED_LAST_WRITE,
            Self::LostLogEnd { .. } => &kind::LOST_LOG_END,
            Self::MissingEntries { .. } => &kind::MISSING_ENTRIES,
            Self::LogBehindFile { .. } => &kind::LOG_BEHIND_FILE,
            Self::MissingSnap { .. } => &kind::MISSING_SNAP,
            Self::MissingDatabase { .. } => &kind::MISSING_DATABASE,
            Self::InvalidDatabase { .. } => &kind::INVALID_DATABASE,
            Self::CutDatabase { .. } => &kind::CUT_DATABASE,
            Self::DamagedPage { .. } => &kind::DAMAGED_PAGE,
            Self::DamagedState { .. } => &kind::DAMAGED_STATE,
            Self::EmptyDatabase { .. } => &kind::EMPTY_DATABASE,
            Self::ForeignDatabase { .. } => &kind::FOREIGN_DATABASE,
            Self::GapBeforeLog { .. } => &kind::GAP_BEFORE_LOG,
            Self::UnfitBackup => &kind::UNFIT_BACKUP,
            Self::KeysInOtherFiles { .. } => &kind::KEYS_IN_OTHER_FILES,
            Self::Substituted { .. } => &kind::SUBSTITUTED,
            Self::OlderThanSnap { .. } => &kind::OLDER_THAN_SNAP,
            Self::AheadOfLog { .. } | Self::StateAheadOfLog { .. } => &kind::AHEAD_OF_LOG,
            Self::BadMetaPage { .. } => &kind::BAD_META_PAGE,
            Self::BrokenFreeList { .. } => &kind::BROKEN_FREE_LIST,
            Self::OverlappingPages { .. } => &kind::OVERLAPPING_PAGES,
            Self::RepairedValues { .. } => &kind::REPAIRED_VALUES,
            Self::UnexplainedValues { .. } => &kind::UNEXPLAINED_VALUES,
            Self::ContradictsLog { .. } | Self::OtherKeysThanLog { .. } => &kind::CONTRADICTS_LOG,
            Self::KeysBeforeLog { .. } => &kind::KEYS_BEFORE_LOG,
            Self::BegunAgain { .. } => &kind::BEGUN_AGAIN,
            Self::UnknownToLog { .. } => &kind::UNKNOWN_TO_LOG,
            Self::OtherRestore { .. } => &kind::OTHER_RESTORE,
            Self::DamagedBackup { .. } => &kind::DAMAGED_BACKUP,
            Self::UnconfirmedStart => &kind::UNCONFIRMED_START,
            Self::DroppedByForce => &kind::DROPPED_BY_FORCE,
            Self::ReplayAcrossForce => &kind::REPLAY_ACROSS_FORCE,
            Self::DisarmedAlarm { .. } | Self::RestartAfterAlarm { .. } => &kind::DISARMED_ALARM,
            Self::EarlyLease { .. } => &kind::EARLY_LEASE,
            Self::FatalTransaction => &kind::FATAL_TRANSACTION,
            Self::FatalPeerUrl { .. } => &kind::FATAL_PEER_URL,
            Self::RemovedAllVoters => &kind::REMOVED_ALL_VOTERS,
            Self::StayDownMark { file, .. } if file == "went-back" => &kind::HEALING,
            Self::StayDownMark { .. } => &kind::SECOND_CLUSTER,
            Self::BackupAsCopy { .. } => &kind::BACKUP_AS_COPY,
            Self::WrongOwner { .. } => &kind::WRONG_OWNER,
            Self::Unreadable { .. } | Self::Reported { .. } => &kind::OTHER_DAMAGE,
        }
    }
}
