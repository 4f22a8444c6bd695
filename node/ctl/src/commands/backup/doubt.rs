//! Decides whether the state of a member can be a good backup.
//!
//! A file that can be restored is not enough. A member without a quorum gives a valid file without
//! the newest writes, and a cluster that has lost its data gives a valid file without keys.

use std::fmt;

use node_recover::RAISE;
use node_recover::archive::BackupName;

use crate::failure::EndpointError;

/// Revision of a cluster to which no key was ever written.
pub(super) const EMPTY_REVISION: i64 = 1;

/// Advice for a cluster that does not continue the backups.
const NEW_CLUSTER_ADVICE: &str = "Check --endpoints. If the cluster has lost its data, restore a \
    backup. If you have restored or replaced it on purpose, run this command once with --once \
    --accept-new-cluster, or use another --dir";

/// A cluster and its revision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) cluster: u64,
    pub(super) revision: i64,
}

/// The newest good backup of a directory.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastBackup {
    pub(super) name: BackupName,
    /// The cluster's revision at that time, or the last one of the changes that were recorded after it.
    pub(super) revision: i64,
    /// Cluster id; `None` if the directory has no record of it.
    pub(super) cluster: Option<u64>,
    /// Whether the cluster had a lower revision at some time after this backup.
    pub(super) went_back: bool,
}

/// Why a member's state is not a good backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// The linearizable read has failed with this error.
    Unconfirmed(EndpointError),
    /// A learner refuses linearizable reads.
    Learner,
    /// The members have different revisions after the same writes.
    MembersDiffer,
    /// The members have different keys at this revision.
    KeysDiffer { revision: i64 },
    /// The cluster itself has found members with different keys.
    CorruptAlarm,
    /// The endpoints belong to several clusters that work.
    SeveralClusters,
    /// The cluster has never had a key.
    Empty,
    /// The last backup is from another cluster.
    OtherCluster { last: BackupName, expected: u64, found: u64 },
    /// The cluster has or had a lower revision than the last backup.
    WentBack { last: BackupName, revision: i64 },
    /// A recovery has raised the revision since the last backup, and so hides whether it went back.
    Raised { last: BackupName, revision: i64 },
    /// The cluster has passed the revision of the last backup with other writes, or in a new log.
    OtherHistory { last: BackupName },
}

impl Doubt {
    /// Returns the last backup, if the cluster does not continue it.
    pub(super) fn end_of_history(&self) -> Option<BackupName> {
        match *self {
            Self::OtherCluster { last, .. }
            | Self::WentBack { last, .. }
            | Self::Raised { last, .. }
            | Self::OtherHistory { last } => Some(last),
            Self::Unconfirmed(_)
            | Self::Learner
            | Self::MembersDiffer
            | Self::KeysDiffer { .. }
            | Self::CorruptAlarm
            | Self::SeveralClusters
            | Self::Empty => None,
        }
    }
}

impl Position {
    /// Checks that the cluster has data, and continues the history of the last backup.
    pub(super) fn check(self, last: Option<LastBackup>) -> Result<(), Doubt> {
        let Self { cluster: found, revision } = self;
        if let Some(LastBackup { name: last, revision: saved, cluster, went_back }) = last {
            if let Some(expected) = cluster.filter(|expected| *expected != found) {
                return Err(Doubt::OtherCluster { last, expected, found });
            }
            // This is the cluster's revision, not that of the new file: a compaction can remove the
            // newest rows, and so lower the revision of a file.
            if went_back || revision < saved {
                return Err(Doubt::WentBack { last, revision });
            }
            if revision.saturating_sub(saved) >= RAISE {
                return Err(Doubt::Raised { last, revision });
            }
        }
        if revision <= EMPTY_REVISION { Err(Doubt::Empty) } else { Ok(()) }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unconfirmed(error) => write!(
                f,
                "the member cannot confirm that it has all acknowledged writes ({error}). Check \
                 `endpoint health`, and name all members in --endpoints. A cluster with users needs --user \
                 with the role root"
            ),
            Self::Learner => f.write_str(
                "a learner cannot confirm that it has all acknowledged writes. Name a voting \
                 member in --endpoints, or name only learners and give --allow-learner",
            ),
            Self::MembersDiffer => f.write_str(
                "the members have different revisions after the same writes. Even a majority \
                 can be wrong, if its members were restored from one file. Look at their keys, and \
                 name only the right ones in --endpoints",
            ),
            Self::KeysDiffer { revision } => write!(
                f,
                "the members have different keys at revision {revision}. Compare them with \
                 `endpoint hashkv --rev {revision}` and `get`, name only the right ones in \
                 --endpoints, and replace the others"
            ),
            Self::CorruptAlarm => f.write_str(
                "the cluster has the alarm CORRUPT, so this member can have wrong keys. Compare the \
                 members with `endpoint hashkv --cluster`, replace the wrong ones, and run `alarm \
                 disarm`",
            ),
            Self::SeveralClusters => f.write_str(
                "the endpoints belong to several clusters, and each can take writes of its own. \
                 Compare them with `endpoint status -w json`, and give each cluster its own \
                 --endpoints and --dir",
            ),
            Self::Empty => f.write_str(
                "the cluster is empty: no key was ever written. If it has lost its data, restore \
                 a backup. If it is new, backups begin after its first write",
            ),
            Self::OtherCluster { last, expected, found } => write!(
                f,
                "the member belongs to cluster {found:x}, but the backup {last} to cluster \
                 {expected:x}. {NEW_CLUSTER_ADVICE}"
            ),
            Self::WentBack { last, revision } => write!(
                f,
                "the cluster's revision went back after the backup {last}, and is {revision} now. \
                 {NEW_CLUSTER_ADVICE}"
            ),
            Self::Raised { last, revision } => write!(
                f,
                "a recovery has raised the revision to {revision}, so the cluster can lack writes of \
                 the backup {last}. {NEW_CLUSTER_ADVICE}"
            ),
            Self::OtherHistory { last } => write!(
                f,
                "the cluster does not continue the writes of the backup {last}, as after it was \
                 emptied or restored. {NEW_CLUSTER_ADVICE}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_with_data_that_continues_the_last_backup_is_accepted() {
        let name = BackupName::parse("2026-11-28T18-30-00Z-rev-20.db").expect("a name");
        let last = |cluster, went_back| Some(LastBackup { name, revision: 20, cluster, went_back });
        let went_back = |revision| Err(Doubt::WentBack { last: name, revision });
        let other_cluster = Err(Doubt::OtherCluster { last: name, expected: 8, found: 7 });
        for (revision, last, expected) in [
            (2, None, Ok(())),
            (1, None, Err(Doubt::Empty)),
            (20, last(Some(7), false), Ok(())),
            (21, last(None, false), Ok(())),
            (19, last(Some(7), false), went_back(19)),
            (1, last(None, false), went_back(1)),
            (21, last(Some(7), true), went_back(21)),
            (21, last(Some(8), false), other_cluster),
            (1 << 44, last(Some(7), false), Err(Doubt::Raised { last: name, revision: 1 << 44 })),
        ] {
            assert_eq!(Position { cluster: 7, revision }.check(last), expected, "{last:?}");
        }
    }
}
