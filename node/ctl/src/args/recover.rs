//! The flags and help texts of `recover`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

const PLAN_HELP: &str = "\
Name every directory and backup that you have, also damaged ones and those that you have already
tried to repair. Nothing is changed: the plan says what is wrong and what will be lost, and prints
numbered steps. If other members may still work, name them with --endpoints: beside a cluster that
works, the plan restores nothing.

Examples:
  sudo raft-ctl recover plan /var/lib/etcd
  raft-ctl recover plan m1.etcd m3.etcd nightly.db
  raft-ctl recover plan m1.json m2.json      # made by `recover report` on each machine";

const UNDO_HELP: &str = "\
Without --apply, nothing is written. Without other flags, only missing keys come back. They get new
revisions. A key that changes while the command runs is left as it is.

Example:
  raft-ctl recover undo backups orders/ --to-time '10m ago'";

const TEST_HELP: &str = "\
Restores a moment into $TMPDIR, starts one member on it, and compares all its keys with those of
--endpoints at the same revision. The member listens only on a private Unix socket. The exit code
is 0 only if the keys are equal, and the restored member takes a write. If the cluster has compacted
that revision, keys that have changed since are counted, but not compared. If no key is compared,
or no endpoint answers, the result is unknown, and the exit code is 1. The record has the backup's
age, and the writes that its restore would lose.

Example:
  raft-ctl recover test backups --server /usr/bin/etcd --recovery-time 5m --data-loss 24h";

const SAVE_HELP: &str = "\
The file is an ordinary snapshot, which etcd's tools restore too. It is neither encrypted nor zipped.

Example:
  raft-ctl recover save s3://backups/etcd plain.db --identity backup.key";

#[derive(Debug, Subcommand)]
pub(crate) enum Recover {
    /// Say what is wrong with stopped members, and print the steps to a running cluster
    #[command(after_help = PLAN_HELP)]
    Plan(PlanRecovery),
    /// Describe one directory as JSON, for a plan on another machine
    #[command(after_help = "Example:\n  raft-ctl recover report /var/lib/etcd > m1.json")]
    Report {
        /// Data directory of a stopped raft-node or etcd
        dir: PathBuf,
        #[command(flatten)]
        directory: DirectoryFlags,
    },
    /// List the moments of a backup, or with PREFIX the recorded changes of these keys
    #[command(after_help = "Example:\n  raft-ctl recover list backups orders/")]
    List(ListBackup),
    /// Read keys from a backup, without a server
    #[command(
        after_help = "Example:\n  raft-ctl recover get backups orders/ --prefix --to-revision 41"
    )]
    Get(GetFromBackup),
    /// Compare the keys of two moments
    #[command(after_help = "Example:\n  raft-ctl recover diff backups --from-time '1h ago'")]
    Diff(Diff),
    /// Put the keys of one prefix back into the running cluster
    #[command(after_help = UNDO_HELP)]
    Undo(Undo),
    /// Write a moment of a backup as one snapshot file
    #[command(after_help = SAVE_HELP)]
    Save(SaveMoment),
    /// Restore a backup as a test, and write a record of the result
    #[command(after_help = TEST_HELP)]
    Test(TestRestore),
}

impl Recover {
    pub(crate) fn calls_cluster(&self) -> bool {
        matches!(self, Self::Undo(_) | Self::Test(TestRestore { without_cluster: false, .. }))
    }
}

#[derive(Debug, Args)]
pub(crate) struct PlanRecovery {
    /// Data directories of raft-node or etcd, reports, snapshots, directories of backups, and
    /// s3://BUCKET/PREFIX
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Also print each survivor's findings, and all checks and assumptions
    #[arg(long)]
    pub(crate) explain: bool,
    /// Plan a restore on the machines of these members; NAME=URL gives one a new peer URL. Beside a
    /// cluster that works, plan their replacement
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) members: Vec<String>,
    /// Keep the history of this directory or backup, if the inputs have several
    #[arg(long, value_name = "PATH")]
    pub(crate) choose: Option<String>,
    #[command(flatten)]
    pub(crate) directory: DirectoryFlags,
}

// The flags for reading a data directory or a backup.
#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct DirectoryFlags {
    /// The --wal-dir of a member that had one
    #[arg(long, value_name = "DIR", help_heading = "Reading the source")]
    pub(crate) wal_dir: Option<PathBuf>,
    /// Decide about requests that some releases of etcd apply and others refuse; `apply`
    /// also gives a salvage the writes of which no file shows whether they have succeeded
    #[arg(long, value_parser = ["apply", "skip"], value_name = "DECISION", help_heading = "Reading the source")]
    pub(crate) disputed: Option<String>,
    /// A backup or another member of the same cluster, for the keys that a damaged member has lost;
    /// may be repeated
    #[arg(long, value_name = "BACKUP", help_heading = "Reading the source")]
    pub(crate) backup: Vec<PathBuf>,
    /// File with the private key for an encrypted backup
    #[arg(long, value_name = "FILE", help_heading = "Reading the source")]
    pub(crate) identity: Option<PathBuf>,
}

#[derive(Debug, Default, Args)]
pub(crate) struct MomentFlags {
    /// The moment just after this revision; default: the newest moment
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    pub(crate) to_revision: Option<i64>,
    /// The moment at this time: 2026-11-28T18:30:00Z, '2026-11-28 19:30+01:00', '10 minutes ago',
    /// Unix seconds, or the output of `date`
    #[arg(long, value_name = "TIME", conflicts_with = "to_revision", allow_hyphen_values = true)]
    pub(crate) to_time: Option<String>,
}

impl MomentFlags {
    pub(crate) fn is_given(&self) -> bool {
        self.to_revision.is_some() || self.to_time.is_some()
    }
}

#[derive(Debug, Args)]
pub(crate) struct BackupSource {
    /// Directory of `raft-ctl backup`, s3://BUCKET/PREFIX, a snapshot, or a stopped member's directory
    #[arg(value_name = "SOURCE")]
    pub(crate) path: PathBuf,
    #[command(flatten)]
    pub(crate) moment: MomentFlags,
    #[command(flatten)]
    pub(crate) directory: DirectoryFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ListBackup {
    /// Directory of `raft-ctl backup`, s3://BUCKET/PREFIX, a snapshot, or a stopped member's directory
    #[arg(value_name = "SOURCE")]
    pub(crate) path: PathBuf,
    /// Beginning of the keys; '' for all
    pub(crate) prefix: Option<OsString>,
    #[command(flatten)]
    pub(crate) directory: DirectoryFlags,
}

#[derive(Debug, Args)]
pub(crate) struct GetFromBackup {
    #[command(flatten)]
    pub(crate) source: BackupSource,
    /// The key
    #[arg(value_name = "KEY")]
    pub(crate) wanted: OsString,
    /// All keys that begin with KEY
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Print keys without values
    #[arg(long)]
    pub(crate) keys_only: bool,
    /// Print values without keys
    #[arg(long)]
    pub(crate) print_value_only: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Diff {
    #[command(flatten)]
    pub(crate) source: BackupSource,
    /// Compare only the keys that begin with this
    #[arg(default_value = "", hide_default_value = true)]
    pub(crate) prefix: OsString,
    /// Backup with the first moment; default: SOURCE
    #[arg(long, value_name = "SOURCE")]
    pub(crate) from: Option<PathBuf>,
    /// Revision of the first moment
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    pub(crate) from_revision: Option<i64>,
    /// Time of the first moment
    #[arg(long, value_name = "TIME", conflicts_with = "from_revision", allow_hyphen_values = true)]
    pub(crate) from_time: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Undo {
    #[command(flatten)]
    pub(crate) source: BackupSource,
    /// Beginning of the keys
    pub(crate) prefix: OsString,
    /// Write to the cluster
    #[arg(long)]
    pub(crate) apply: bool,
    /// Also replace keys that have another value or lease now
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Also delete keys that did not exist at the moment
    #[arg(long)]
    pub(crate) delete_new: bool,
    /// Also put back keys whose lease has ended; they then never expire
    #[arg(long)]
    pub(crate) without_ended_leases: bool,
    /// Leave every key that is no longer as it was at this revision of the cluster; the preview prints it
    #[arg(long, value_name = "REVISION")]
    pub(crate) previewed: Option<i64>,
    /// Write although the backup is from another cluster, or the cluster was emptied since
    #[arg(long)]
    pub(crate) accept_other_cluster: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AgeFlags {
    /// When a bare snapshot was taken, written as for --to-time. A copy resets the time of a file, so
    /// that is never used
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) taken_at: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct SaveMoment {
    #[command(flatten)]
    pub(crate) source: BackupSource,
    /// The new file
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) age: AgeFlags,
}

#[derive(Debug, Args)]
pub(crate) struct TestRestore {
    #[command(flatten)]
    pub(crate) source: BackupSource,
    /// The longest time until the restored member answers, such as 5m
    #[arg(long, value_name = "TIME", value_parser = node_text::duration::parse)]
    pub(crate) recovery_time: Option<Duration>,
    /// The longest span of writes that the restore may lose, such as 24h
    #[arg(long, value_name = "TIME", value_parser = node_text::duration::parse)]
    pub(crate) data_loss: Option<Duration>,
    #[command(flatten)]
    pub(crate) age: AgeFlags,
    /// Call no endpoint and compare no keys: test only that the backup gives a working member
    #[arg(long)]
    pub(crate) without_cluster: bool,
    /// The program that serves the restored data, such as your etcd; default: raft-node
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) server: Option<PathBuf>,
    /// The quota of your members; default: what they report, or 2 GiB (etcd reports it since 3.6)
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    pub(crate) quota_backend_bytes: Option<i64>,
    /// Write NAME.json and NAME.html; default: restore-test-TIME
    #[arg(long, value_name = "NAME")]
    pub(crate) record: Option<PathBuf>,
}
