//! The features of the command line: stock `etcdctl` on both sides, and each side's own program.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use super::timing::{FileFloor, Floor};
use crate::trials::bench::client::key;
use crate::trials::bench::cluster::{Program, Side, find_in_path};
use crate::trials::bench::prefix::KEYS;

/// Name of the saved snapshot in a side's folder.
pub(super) const SNAPSHOT: &str = "snapshot.db";

/// The programs of one side.
#[derive(Clone, Debug)]
pub(super) struct Tools {
    /// `None` if `etcdctl` is not installed.
    pub(super) stock: Option<PathBuf>,
    /// `raft-ctl` or `etcdctl`.
    pub(super) own: PathBuf,
    /// `raft-ctl` or `etcdutl`. The `etcdctl` of version 3.4 has the commands of `etcdutl`.
    pub(super) offline: PathBuf,
}

impl Tools {
    /// Looks beside the member's program, and then in `PATH`.
    pub(super) fn of(program: &Program) -> Result<Self> {
        let find = |name| {
            let beside = Some(program.path.with_file_name(name)).filter(|path| path.is_file());
            beside.or_else(|| find_in_path(name))
        };
        let name = if program.side == Side::Ours { "raft-ctl" } else { "etcdctl" };
        let own = find(name)
            .with_context(|| format!("find {name} beside {} or in PATH", program.path.display()))?;
        let offline = find("etcdutl").filter(|_| program.side == Side::Etcd);
        Ok(Self { stock: find("etcdctl"), offline: offline.unwrap_or_else(|| own.clone()), own })
    }
}

/// Returns the command for a line whose words have no spaces. It runs in `folder`.
pub(super) fn command(tool: &Path, line: &str, folder: &Path) -> Command {
    let mut command = Command::new(tool);
    command.args(line.split(' ')).current_dir(folder).env_clear().kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

/// Runs a line to its end, and drops its output.
pub(super) async fn run(tool: &Path, line: &str, folder: &Path) -> Result<()> {
    let output = async { command(tool, line, folder).spawn()?.wait_with_output().await };
    let output = output.await.with_context(|| format!("run {}", tool.display()))?;
    ensure!(output.status.success(), "run {line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// A command for a running member. It can be repeated.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) name: &'static str,
    /// The arguments without the endpoint.
    pub(super) words: String,
    /// The time that it takes at least.
    pub(super) limit: Duration,
}

impl Line {
    /// Returns a command that needs at least one process and one call.
    pub(super) fn new(name: &'static str, words: &str, floor: Floor) -> Self {
        Self { name, words: words.to_owned(), limit: floor.process + floor.round_trip }
    }

    /// Returns the command with further time that it needs at least.
    pub(super) fn taking(self, time: Duration) -> Self {
        Self { limit: self.limit + time, ..self }
    }
}

/// Returns the commands that read all keys.
pub(super) fn reads(floor: Floor, file: FileFloor) -> Vec<Line> {
    let all = format!("get {} --prefix --command-timeout=10m", KEYS.0);
    vec![
        Line::new("all keys", &all, floor).taking(file.read),
        Line::new("all names", &format!("{all} --keys-only"), floor),
        Line::new("all keys as JSON", &format!("{all} -w json"), floor).taking(file.read),
        Line::new("hashkv", "endpoint hashkv --command-timeout=10m", floor).taking(file.read),
        Line::new("snapshot", &format!("snapshot save {SNAPSHOT}"), floor).taking(file.copy()),
    ]
}

/// Returns the commands whose time does not depend on the keys.
pub(super) fn others(floor: Floor) -> Vec<Line> {
    vec![
        Line::new("get", &format!("get {}", key(0).escape_ascii()), floor),
        Line::new("put", "put bench/one x", floor).taking(floor.fsync),
        Line::new("grant", "lease grant 3600", floor).taking(floor.fsync),
        Line::new("lock and unlock", "lock bench/lock /bin/true", floor).taking(floor.process),
        Line::new("status", "endpoint status", floor),
        Line::new("health", "endpoint health", floor),
        Line::new("member list", "member list", floor),
    ]
}
