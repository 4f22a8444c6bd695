//! The facts of a walk, from `raft-ctl`, the directories and the processes. From the lab's state it takes
//! only addresses and process ids.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use lab_protocol::state::LabState;
use lab_protocol::{MemberNo, Process};
use serde_json::Value;
use testkit::program;

/// The beginning of all keys.
pub(super) const PREFIX: &str = "key/";

pub(super) type KeySet = BTreeSet<String>;

/// The content of a snapshot file.
#[derive(Clone, Debug)]
pub(super) struct SavedData {
    pub(super) revision: i64,
    pub(super) keys: KeySet,
}

/// The facts.
#[derive(Debug, Default)]
pub(super) struct Truth {
    pub(super) workdir: PathBuf,
    /// The keys of the cluster, when it last worked.
    pub(super) keys: KeySet,
    /// The directory that each member's last process has used.
    pub(super) data_dirs: BTreeMap<MemberNo, PathBuf>,
    /// The last recovery of this run.
    pub(super) recovery: Option<RecoveredKeys>,
    /// Whether the cluster has writes from before this run of the lab.
    pub(super) is_resumed: bool,
    /// The keys that the cluster must have when it works again.
    expected: Option<KeySet>,
    has_lost_disks: bool,
}

/// The keys before and after a recovery.
#[derive(Debug)]
pub(super) struct RecoveredKeys {
    pub(super) before: KeySet,
    pub(super) after: KeySet,
}

impl Truth {
    pub(super) fn new(workdir: PathBuf) -> Self {
        Self { workdir, ..Self::default() }
    }

    pub(super) fn resume(&mut self) {
        (self.is_resumed, self.recovery) = (true, None);
        self.expected = Some(self.keys.clone());
    }

    pub(super) fn lose_disks(&mut self) {
        self.has_lost_disks = true;
    }

    /// Records a restore. If the cluster is one of an earlier recovery and nothing has happened to
    /// it, this is a second attempt at the same recovery.
    pub(super) fn recover(&mut self, after: KeySet) {
        let attempt =
            self.recovery.take().filter(|it| it.after == self.keys && !self.has_lost_disks);
        let before = attempt.map_or(self.keys.clone(), |attempt| attempt.before);
        self.begin_cluster(RecoveredKeys { before, after });
    }

    /// Records a forced start of a member that has all keys.
    pub(super) fn force(&mut self) {
        self.begin_cluster(RecoveredKeys { before: self.keys.clone(), after: self.keys.clone() });
    }

    fn begin_cluster(&mut self, recovery: RecoveredKeys) {
        self.expected = Some(recovery.after.clone());
        (self.recovery, self.has_lost_disks) = (Some(recovery), false);
    }

    /// Reads the keys through each running member, and the directories of their processes. Fails while
    /// `state` is behind a member: its claims would then be checked without the last write.
    pub(super) fn read_cluster(&mut self, state: &LabState) -> Result<(), String> {
        for (no, member) in state.current_members() {
            let Process::Up { pid } = member.process else { return Err(format!("{no} is down")) };
            let url = &member.plan.client_url;
            let answer = raft_ctl(&["--endpoints", url, "get", PREFIX, "-w", "json"])?;
            let answer: Value = serde_json::from_str(&answer).expect("JSON");
            let reported = member.status.as_ref().map(|status| status.revision.0);
            if reported != answer["header"]["revision"].as_i64() {
                return Err(format!("{no} has not reported its revision"));
            }
            self.keys = keys_in(&raft_ctl(&["--endpoints", url, "get", "--prefix", PREFIX])?);
            let arguments = fs::read_to_string(format!("/proc/{pid}/cmdline")).expect("it runs");
            let mut words = arguments.split(['\0', '=']).skip_while(|word| *word != "--data-dir");
            self.data_dirs.insert(no, self.workdir.join(words.nth(1).expect("a directory")));
        }
        if let Some(expected) = self.expected.take() {
            assert_eq!(self.keys, expected, "the keys of the cluster");
        }
        Ok(())
    }

    /// Reads the snapshot files of the working directory and of its folder of backups.
    pub(super) fn files(&self) -> BTreeMap<String, SavedData> {
        let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
        let all = entries(&self.workdir).chain(entries(&self.workdir.join("backups")));
        let paths =
            all.map(|entry| entry.path()).filter(|it| it.extension().is_some_and(|it| it == "db"));
        let read = |path: PathBuf| {
            let whole = path.to_str().expect("a plain path");
            let status =
                raft_ctl(&["snapshot", "status", whole, "-w", "json"]).expect("a snapshot");
            let status: Value = serde_json::from_str(&status).expect("JSON");
            let revision = status["revision"].as_i64().expect("a revision");
            let keys = keys_in(&raft_ctl(&["recover", "list", whole, PREFIX]).expect("a snapshot"));
            let name = path.strip_prefix(&self.workdir).expect("it is in the working directory");
            (name.display().to_string(), SavedData { revision, keys })
        };
        paths.map(read).collect()
    }
}

fn keys_in(output: &str) -> KeySet {
    let words = output.split(|letter: char| !letter.is_alphanumeric() && letter != '/');
    words.filter(|word| word.starts_with(PREFIX) && *word != PREFIX).map(str::to_owned).collect()
}

fn raft_ctl(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(program("raft-ctl")).args(arguments).output().expect("it starts");
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}
