//! The flags and the long help text of `backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use node_text::duration;

use super::values::parse_unsigned;

const HELP: &str = "\
Each backup is a snapshot of one member: the one of --endpoints with the highest revision. If that
member fails, the next one is used. The file name has the time, in UTC, and the revision:
  backups/2026-11-28T18-30-00Z-rev-1234.db
If the cluster is lost, the writes since the last good backup are lost: at most those of one
--every interval plus the time of one save. When a backup fails, the age of the last good one is
printed. The newest --keep good backups are kept, and the last one of each replaced cluster.

DIR and the place of --to each record their cluster, their --keep and their --encrypt-to. A run
without these flags uses the record. Another cluster, a lower --keep and other recipients are
refused without their --accept-… flag. Files that the record does not name are never deleted.

A backup outlasts an election, a defragmentation or a restart: it is tried again for --retry-for.
If it still fails, the next one begins after 5s. This pause doubles up to 15m.

A backup is good only if a quorum confirms that the member has all acknowledged writes, the cluster
is not empty, and it has the cluster id and the history of the last backup.
Otherwise the state is saved as ….db.doubtful, and no backup is removed. After a restore on purpose,
run the command once with --once --accept-new-cluster.

Why --verify: only a restore shows that a backup works. Each new file is restored into a temporary
directory beside it. Each time, one older file is tested too, because disks can damage old files:
the one whose last test is the oldest. A file that cannot be restored is renamed to ….db.damaged
and does not count for --keep.

Keep backups on another machine: a backup on a member's disk is lost with that disk. Run this
command on another machine, or let --to copy each finished file from DIR to another place.

With --continuous every change is saved too, so that about a second is lost and every moment can be
restored. See `raft-ctl help recover`.

To restore: stop all members, then run on each machine, with the same file
  raft-ctl snapshot restore backups/2026-11-28T18-30-00Z-rev-1234.db --name m1 \\
    --initial-cluster m1=http://10.0.0.1:2380,m2=… --initial-advertise-peer-urls http://10.0.0.1:2380
and start the members with the new directories. See also `raft-ctl help snapshot restore`.

Ctrl-C stops the command; it exits with 0 if any backup was good. With --once it makes one backup,
for cron and timers, and exits with 0 only if that is good and no damaged file was found.

Examples:
  raft-ctl backup --every 30m --keep 48 --verify
  raft-ctl --endpoints=10.0.0.1:2379,10.0.0.2:2379 backup --once --verify --dir /mnt/far/etcd -w json";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Backup {
    /// Positional arguments; there must be none
    #[arg(hide = true)]
    pub(crate) words: Vec<String>,
    /// Interval between backups: 30m, 1h30m, 45s
    #[arg(long, default_value = "30m", value_parser = duration::parse, value_name = "TIME")]
    pub(crate) every: Duration,
    /// Time for which a backup waits for the cluster; default: --every, but from 1m to 5m
    #[arg(long, value_parser = duration::parse, value_name = "TIME")]
    pub(crate) retry_for: Option<Duration>,
    /// Number of good backups to keep; default: the number that the place has recorded, or 48
    #[arg(long, value_parser = parse_unsigned, value_name = "COUNT", allow_hyphen_values = true)]
    pub(crate) keep: Option<u64>,
    /// Accept a --keep below the recorded number, and delete the backups beyond it
    #[arg(long, requires = "keep", help_heading = "Changing the record of a place")]
    pub(crate) accept_lower_keep: bool,
    /// Test each new file by restoring it, and one older file each time
    #[arg(long)]
    pub(crate) verify: bool,
    /// Directory for the files; created if missing
    #[arg(long, default_value = "backups")]
    pub(crate) dir: PathBuf,
    /// Accept a cluster that is empty, has another id, or lacks writes of the last backup
    #[arg(long, help_heading = "Changing the record of a place")]
    pub(crate) accept_new_cluster: bool,
    /// Count the state of a learner as a backup if --endpoints names no voter; it can be of any age
    #[arg(long)]
    pub(crate) allow_learner: bool,
    /// Make one backup and exit
    #[arg(long)]
    pub(crate) once: bool,
    /// Also save every change between the snapshots
    #[arg(long)]
    pub(crate) continuous: bool,
    /// Copy the backups to a directory, to s3://BUCKET/PREFIX, or with --once to standard output (-)
    #[arg(long, value_name = "PLACE")]
    pub(crate) to: Option<PathBuf>,
    /// Encrypt the copies with the program age: a public key, or a file of them; can be repeated
    #[arg(long, value_name = "RECIPIENT")]
    pub(crate) encrypt_to: Vec<String>,
    /// Accept an --encrypt-to that differs from the way in which the existing copies are encrypted
    #[arg(long, requires = "encrypt_to", help_heading = "Changing the record of a place")]
    pub(crate) accept_new_recipients: bool,
}
