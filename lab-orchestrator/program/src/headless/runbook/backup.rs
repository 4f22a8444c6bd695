//! `--from`: makes a private copy of the user's backup, and starts the first cluster from it.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, anyhow, ensure};
use futures_util::future::try_join_all;
use jiff::Timestamp;
use lab_protocol::{Command, CommandSource, MemberNo};
use node_text::human_bytes;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::Runbook;
use crate::machine::{self, Machine};
use lab_orchestrator::cli::printable;
use lab_orchestrator::engine::initial_cluster;
use lab_orchestrator::lab::{Lab, LabPlan, PrivateBackup};
use lab_orchestrator::service::START_LIMIT;
use lab_orchestrator::session::Session;
use lab_orchestrator::supervisor::{LabDirectory, end_with_lab};

/// Name of the copy, in the folder in which the runbook runs.
pub(super) const BACKUP_FILE: &str = "backup.db";

/// Disk space and memory of a member without data.
const MEMBER_BYTES: u64 = 256 << 20;

/// The members' default quota. A backup above half of it gets twice its size.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// The answer of `raft-ctl recover save`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Saved {
    snapshot: String,
    pieces: u64,
    taken_at: Option<String>,
    warnings: Vec<String>,
}

/// The user's backup as one snapshot in a private directory.
#[derive(Debug)]
pub(in crate::headless) struct Backup {
    /// The file that it is from.
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) sha256: String,
    pub(super) taken_at: Option<Timestamp>,
    pub(super) warnings: Vec<String>,
    /// Deleted when it is dropped. After a kill, the next lab deletes it.
    directory: LabDirectory,
}

impl Backup {
    /// Copies the backup of `--from`, and adapts the plan of the lab to it.
    ///
    /// # Errors
    /// It cannot be restored, or the machine is too small for it.
    pub(in crate::headless) async fn copy(
        runbook: &Runbook,
        plan: &mut LabPlan,
    ) -> Result<Option<Self>> {
        let Some(source) = &runbook.args.from else { return Ok(None) };
        let members = plan.members.unwrap_or_default();
        let directory = LabDirectory::open(None, false).context("make a folder for the backup")?;
        let folder = directory.workdir()?;
        let machine = machine::examine(&folder).ok();
        if let Some(file) = source.metadata().ok().filter(fs::Metadata::is_file) {
            check_room(machine.as_ref(), file.len(), members)?;
        }
        let copy = folder.join(BACKUP_FILE);
        let mut save = raft_ctl(&folder)?;
        save.args(["recover", "save", "-w", "json"]);
        save.args(runbook.args.taken_at.iter().map(|time| format!("--taken-at={time}")));
        save.args(runbook.args.identity.iter().flat_map(|file| [Path::new("--identity"), file]));
        save.arg("--").arg(source).arg(&copy);
        let read = async {
            let saved: Saved = serde_json::from_slice(&output_of(save).await?)?;
            let bytes = copy.metadata()?.len();
            check_room(machine.as_ref(), bytes, members)?;
            anyhow::Ok((saved, bytes, sha256_of(copy).await?))
        };
        let read = runbook.with_progress("the backup is checked and copied", read).await;
        let (saved, bytes, sha256) = read.with_context(|| format!("use {}", source.display()))?;
        saved.warnings.iter().for_each(|text| eprintln!("     warning: {}", printable(text)));
        let taken_at: Option<Timestamp> = saved.taken_at.map(|text| text.parse()).transpose()?;
        let taken_at_millis = taken_at.and_then(|time| time.as_millisecond().try_into().ok());
        plan.backup = Some(PrivateBackup { taken_at_millis });
        plan.hold_back = (1..=members).map(MemberNo).collect();
        if bytes * 2 > DEFAULT_QUOTA_BYTES && !plan.power {
            // The user's own flags follow, and their last value counts.
            plan.node_args.insert(0, format!("--quota-backend-bytes={}", bytes * 2).into());
        }
        let name = match saved.pieces {
            0 => saved.snapshot,
            _ => format!("{} and the changes that were recorded after it", saved.snapshot),
        };
        Ok(Some(Self { name, bytes, sha256, taken_at, warnings: saved.warnings, directory }))
    }

    /// Restores all members from the copy, and waits until they have formed their cluster.
    pub(super) async fn start_cluster(&self, lab: &Lab) -> Result<()> {
        let folder = lab.directory().workdir()?;
        fs::rename(self.directory.workdir_path().join(BACKUP_FILE), folder.join(BACKUP_FILE))?;
        let state = lab.handle().journal().state();
        let members = state.members.iter().map(|(no, it)| (no.to_string(), &*it.plan.peer_url));
        let members = Vec::from_iter(members);
        let cluster = initial_cluster(members.iter().map(|(name, url)| (name.as_str(), *url)));
        let restore = async |(name, peer_url): &(String, &str)| {
            let mut restore = raft_ctl(&folder)?;
            // The cluster stands for the one that gave the backup, so it keeps that revision.
            restore.current_dir(&folder).args(["snapshot", "restore", BACKUP_FILE]);
            restore.args(["--bump-revision=0", "--skip-hash-check", "--name", name]);
            restore.args([
                "--initial-cluster",
                &cluster,
                "--initial-advertise-peer-urls",
                peer_url,
            ]);
            // No restore of the runbook has this token, so the lab can tell the clusters apart.
            restore.arg(format!("--initial-cluster-token=before-{}", state.run));
            output_of(restore).await
        };
        try_join_all(members.iter().map(restore)).await?;
        let start = |member: &MemberNo| {
            lab.handle().submit(CommandSource::Lab, Command::Restart { member: *member })
        };
        try_join_all(state.members.keys().map(start)).await?;
        let agreed = Session::of(lab.handle().clone()).wait_until_agreed(START_LIMIT).await;
        agreed.map(drop).map_err(|why| anyhow!(why))
    }
}

/// Refuses a drill for which the machine is too small. Each member has its old data and the new,
/// and beside them are the backup and a survivor's snapshot.
fn check_room(machine: Option<&Machine>, bytes: u64, members: u8) -> Result<()> {
    let Some(Machine { free_bytes, available_bytes, .. }) = machine else { return Ok(()) };
    let count = u64::from(members);
    let drill = format!("a drill with {} on {members} members", human_bytes(bytes));
    let disk = (3 * count + 2) * bytes + 2 * count * MEMBER_BYTES;
    ensure!(
        disk <= *free_bytes,
        "begin: {drill} needs {} in {}, and {} are free; make room, or set TMPDIR to another disk",
        human_bytes(disk),
        std::env::temp_dir().display(),
        human_bytes(*free_bytes)
    );
    let memory = count * (MEMBER_BYTES / 4 + bytes / 2);
    ensure!(
        memory <= *available_bytes,
        "begin: {drill} needs {} of memory, and {} are available; take a larger machine",
        human_bytes(memory),
        human_bytes(*available_bytes)
    );
    Ok(())
}

/// Returns the command of `raft-ctl`, with its temporary files in a private folder.
fn raft_ctl(folder: &Path) -> Result<tokio::process::Command> {
    let mut command = tokio::process::Command::new("raft-ctl");
    lab_orchestrator::supervisor::set_users_environment(&mut command).context("find raft-ctl")?;
    command.env("TMPDIR", folder).stdin(Stdio::null()).kill_on_drop(true);
    end_with_lab(&mut command);
    Ok(command)
}

async fn output_of(mut command: tokio::process::Command) -> Result<Vec<u8>> {
    let output = command.output().await.context("run raft-ctl")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), printable(errors.trim().trim_start_matches("Error: ")));
    Ok(output.stdout)
}

/// Returns the hash of a file as `sha256sum` prints it.
pub(super) async fn sha256_of(path: PathBuf) -> io::Result<String> {
    let hash = move || {
        let mut file = File::open(path)?;
        let mut hash = Sha256::new();
        let mut piece = vec![0; 1 << 20];
        while let length @ 1.. = file.read(&mut piece)? {
            hash.update(&piece[..length]);
        }
        Ok(hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect())
    };
    tokio::task::spawn_blocking(hash).await?
}
