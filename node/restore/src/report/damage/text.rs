//! The evidence of a finding in words.

use std::fmt;

use super::finding::{Damage, Substitute};

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLog { .. } | Self::Unreadable { .. } | Self::Reported { .. } => {
                f.write_str(&self.evidence())
            }
            _ => write!(f, "{}: {}", self.kind().name, self.evidence()),
        }
    }
}

impl Damage {
    /// Returns the texts of several findings as one.
    pub fn join(findings: &[Self]) -> String {
        Vec::from_iter(findings.iter().map(Self::to_string)).join("; ")
    }

    fn evidence(&self) -> String {
        match self {
            Self::NoLog { dir } => format!("no log in {dir}; name another place with --wal-dir"),
            Self::MissingLogFile { next, .. } => format!("the one before {next}"),
            Self::CutLogFile { place, .. }
            | Self::DamagedRecord { place, .. }
            | Self::LostLogEnd { place, .. } => place.clone(),
            Self::TornWrite { place } => {
                format!("{place} ends with an incomplete write, which is left out")
            }
            Self::ChangedLastWrite { place, .. } => format!(
                "{place} ends with a cut or changed write, which is left out although it may have \
                 been acknowledged"
            ),
            Self::MissingEntries { last, committed } => {
                format!("the log ends at {last}, but {committed} is committed")
            }
            Self::LogBehindFile { file, index, last } => {
                format!("{file} shows that entry {index} was committed, but the log ends at {last}")
            }
            Self::MissingSnap { dir, is_restored: true } => format!(
                "{dir} has no valid one that the log names, so etcd would give a new member the log \
                 without the restored keys"
            ),
            Self::MissingSnap { dir, is_restored: false } => {
                format!("{dir} has no valid one that the log names, so etcd cannot start")
            }
            Self::MissingDatabase { database } => database.clone(),
            Self::InvalidDatabase { why }
            | Self::CutDatabase { why }
            | Self::DamagedPage { why }
            | Self::DamagedState { why, .. }
            | Self::StayDownMark { why, .. }
            | Self::Unreadable { why }
            | Self::Reported { text: why, .. } => why.clone(),
            Self::EmptyDatabase { database } => {
                format!("{database} lacks the keys of the snapshot that was restored")
            }
            Self::ForeignDatabase { database } => {
                format!("{database} has the members of another cluster")
            }
            Self::GapBeforeLog { database, stored, start } => format!(
                "{database} ends at entry {stored}, but the usable log begins after entry {start}"
            ),
            Self::UnfitBackup => {
                "the backup is newer than the log, or from another history".to_owned()
            }
            Self::KeysInOtherFiles { revision } => {
                format!("a replay ends at revision {revision}, and lacks values that can be read")
            }
            Self::Substituted { by, .. } => by.describe(),
            Self::OlderThanSnap { database, stored, snap, index } => format!(
                "{database} ends at entry {stored}, and {snap} at entry {index}; the log has the \
                 entries between them"
            ),
            Self::AheadOfLog { database, stored, last } => format!(
                "{database} ends at entry {stored}, but the log at entry {last}. The log is not \
                 used: it has lost its end, or one of the two was replaced. If etcd had --wal-dir, \
                 name it"
            ),
            Self::StateAheadOfLog { stored, last } => format!(
                "the state ends at entry {stored}, but the log at entry {last}. The log has lost its \
                 end, or the member has crashed while it installed a snapshot"
            ),
            Self::BadMetaPage { database, page, why } => {
                format!("page {page} of {database}: {why}; the other one is used")
            }
            Self::BrokenFreeList { database, why } => {
                format!("{database}: {why}; the snapshot gets a new one")
            }
            Self::OverlappingPages { database, page } => format!(
                "page {page} of {database} claims more pages than it uses; its keys are whole"
            ),
            Self::RepairedValues { database, count, revisions } => format!(
                "{count} in {database}, at revision {}; those of the log are used",
                Vec::from_iter(revisions.iter().map(i64::to_string)).join(", ")
            ),
            Self::UnexplainedValues { database } => format!(
                "they differ from the log, but show no lost page. If the log was deleted once, etcd \
                 has skipped those puts, and {database} is right: restore that file with \
                 --skip-hash-check"
            ),
            Self::ContradictsLog { database, misfit, .. } => format!(
                "{database}: {misfit} (`recover get` and `recover diff` also read that file alone)"
            ),
            Self::OtherKeysThanLog { database } => {
                format!("{database} leads to other keys than the log alone; the whole log is used")
            }
            Self::KeysBeforeLog { database } => format!(
                "{database} has keys that the log lacks, and they are left out. If the log was \
                 deleted once, these are your keys: `snapshot save --data-dir DIR --salvage FILE` \
                 saves them"
            ),
            Self::BegunAgain { database } => format!(
                "{database} lacks the cluster's version. If a member once went on with an empty \
                 database, the older keys are missing: `recover undo` puts back those of a backup"
            ),
            Self::UnknownToLog { database, stored } => format!(
                "{database}: its newest change is not in the log. If a backup was copied there, the \
                 writes up to entry {stored} are missing"
            ),
            Self::OtherRestore { database } => format!(
                "{database} has applied no entry, but has a value of the log. If it was copied \
                 there, the log is applied twice"
            ),
            Self::DamagedBackup { misfit } => misfit.to_string(),
            Self::UnconfirmedStart => {
                "nothing shows that the log continues the keys that it was applied to".to_owned()
            }
            Self::DroppedByForce => "the database can have applied them, but a new member would get \
                                     the log without them, and so other keys"
                .to_owned(),
            Self::ReplayAcrossForce => "if the lost database had applied the dropped entries, all \
                                        later revisions differ, and later transactions are missing. \
                                        Add a backup from after the force"
                .to_owned(),
            Self::DisarmedAlarm { database, .. } => format!(
                "{database} lacks an alarm that has refused later entries, so a start of etcd 3.4 \
                 would apply them; they are left out"
            ),
            Self::RestartAfterAlarm { index } => format!(
                "if etcd 3.4 has restarted before entry {index}, it has applied the entries that the \
                 alarm had refused; they are left out"
            ),
            Self::EarlyLease { database, lease } => format!(
                "a replay on {database} applies a put with lease {lease:x} that etcd may have \
                 refused, and so does a start of etcd 3.4"
            ),
            Self::FatalTransaction => {
                "it keeps the value or lease of a key that it has deleted; it is left out".to_owned()
            }
            Self::FatalPeerUrl { why } => format!("{why}; correct it in the commands of a restore"),
            Self::RemovedAllVoters => {
                "the log removes every voter, as after the force of a removed member".to_owned()
            }
            Self::BackupAsCopy { file } => {
                format!("{file} is a backup: the member starts only without it")
            }
            Self::WrongOwner { file, account } => {
                format!("{file} belongs to root, but the member seems to run as {account}")
            }
        }
    }
}

impl Substitute {
    fn describe(&self) -> String {
        const DOUBT: &str = "The keys are wrong if it was taken from a copy that was started, forced \
                             or restored, which the log cannot always show";
        match self {
            Self::OlderState => "its state before the last transaction is used".to_owned(),
            Self::File(name) => format!("{name} is used"),
            Self::Copy(name) => format!("{name} is used. {DOUBT}"),
            Self::Backup => format!("the backup is used. {DOUBT}"),
            Self::WholeLog => "the whole log is used".to_owned(),
        }
    }
}
