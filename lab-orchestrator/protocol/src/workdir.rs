//! Facts about the files and data directories on the working directory of the terminal.

use node_protocol::MemberId;
use serde::{Deserialize, Serialize};

use crate::{CommandId, MemberNo};

/// A fact about the working directory. All paths are relative to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkdirEvent {
    /// The lab has read a new or changed database file. An [`Event::Snapshots`](crate::Event) with
    /// this file follows.
    FileRead(FileContent),
    /// A line with `snapshot restore` has ended.
    Unpacked {
        /// The member that the line names, if it is one of the lab.
        member: Option<MemberNo>,
        /// The snapshot.
        file: String,
        /// The new data directory.
        data_dir: String,
        /// Whether the directory was made.
        has_succeeded: bool,
    },
    /// A line starts a member. The events of its process follow.
    Launched {
        /// The command of the line.
        line: CommandId,
        /// The member.
        member: MemberNo,
        /// Its data directory.
        data_dir: String,
        /// Whether the line has `--force-new-cluster`.
        is_forced: bool,
    },
    /// The members begin this run with the data of an earlier one.
    Resumed,
    /// The members begin this run with a user's backup. The journal has none of its values.
    BeganWithBackup {
        /// Its newest revision, counted as in [`Event::Restored`](crate::Event).
        revision: i64,
        /// Its age at the time of this event, if that is known.
        age_millis: Option<u64>,
    },
    /// A process of real etcd has started. `raft-node` reports its log itself.
    StartedEtcd {
        /// The member.
        member: MemberNo,
        /// Whether its data directory had a log or a database before the start.
        has_data: bool,
    },
    /// The cluster of a file that was just read had a higher revision than the file's keys. A restore
    /// has raised it, or a compaction has removed the last deletions.
    FileReaches {
        /// Path of the file.
        name: String,
        /// That revision.
        revision: i64,
    },
}

/// The content of a database file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileContent {
    /// Path of the file.
    pub name: String,
    /// The members of the cluster that it is from. A file does not contain the id of its cluster.
    pub members: Vec<MemberId>,
    /// Number of the keys that exist at its newest revision.
    pub key_count: u64,
    /// Some of these keys, the last changed one first. Those of the workload are left out.
    pub keys: Vec<String>,
}
