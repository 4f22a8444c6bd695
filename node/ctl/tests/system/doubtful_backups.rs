//! `raft-ctl backup` calls no stale or empty state a backup, and removes no good backup for one.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use testkit::{ClusterSpec, Process, program, wait_for};

/// Members on one machine, and a folder for their data and backups.
struct Members {
    folder: tempfile::TempDir,
    spec: ClusterSpec,
    /// The URLs that `raft-ctl` calls. At first, only that of the first member.
    endpoints: String,
}

impl Members {
    fn new(spec: ClusterSpec) -> Self {
        let endpoints = spec.client_url(0).to_owned();
        Self { folder: tempfile::tempdir().expect("a folder"), spec, endpoints }
    }

    /// Starts a member in the directory `data`. The token decides the cluster id.
    fn start(&self, member: usize, data: &str, token: &str) -> Process {
        let mut command = Command::new(program("raft-node"));
        command.current_dir(self.folder.path()).args(self.spec.flags(member));
        command.args(["--data-dir", data, "--initial-cluster-token", token]);
        Process::start(&mut command)
    }

    /// Runs `raft-ctl` with the endpoints.
    fn ctl(&self, line: &str) -> Output {
        let mut command = Command::new(program("raft-ctl"));
        command.current_dir(self.folder.path()).env_clear();
        command.args(["--endpoints", &self.endpoints]).args(line.split_whitespace());
        command.output().expect("raft-ctl runs")
    }

    fn wait_for_success(&self, line: &str) {
        wait_for(line, || self.ctl(line).status.success());
    }

    fn backup(&self, flags: &str) -> Output {
        self.ctl(&format!("backup --once --keep 1 --verify -w json {flags}"))
    }

    fn assert_backup_succeeds(&self, flags: &str) {
        let output = self.backup(&format!("--command-timeout 60s {flags}"));
        assert!(output.status.success(), "{output:?}");
    }

    /// Checks that a backup fails for this reason, and leaves the good backups as they are.
    #[track_caller]
    fn assert_backup_fails(&self, flags: &str, reason: &str) {
        let good = self.files("db");
        let output = self.backup(&format!("--retry-for 0s {flags}"));
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains(reason) && !report.contains("\"verified\""), "{report}");
        assert_eq!(self.files("db"), good);
    }

    /// Returns the sorted names of the files in the backup directory that have this extension.
    fn files(&self, extension: &str) -> Vec<String> {
        let entries = fs::read_dir(self.folder.path().join("backups")).into_iter().flatten();
        let mut names: Vec<_> = entries
            .map(|entry| entry.expect("an entry").file_name().into_string().expect("text"))
            .filter(|name| Path::new(name).extension().is_some_and(|found| found == extension))
            .collect();
        names.sort_unstable();
        names
    }
}

#[test]
fn a_member_without_a_quorum_gives_only_a_doubtful_file() {
    let members = Members::new(ClusterSpec::of(2));
    let _first = members.start(0, "first", "token");
    let mut second = members.start(1, "second", "token");
    members.wait_for_success("put key value");
    members.assert_backup_succeeds("");

    second.crash();
    members.assert_backup_fails("", "cannot confirm");
    members.assert_backup_fails("--accept-new-cluster", "cannot confirm");
    let [doubtful] = &members.files("doubtful")[..] else { panic!("one doubtful file") };
    assert!(members.ctl(&format!("snapshot restore backups/{doubtful}")).status.success());

    let _second = members.start(1, "second", "token");
    members.wait_for_success("get key");
    members.assert_backup_succeeds("");
    assert_eq!(members.files("doubtful"), [""; 0]);
}

/// Members that were emptied meanwhile look the same, and the file is then the only copy of its writes.
#[test]
fn a_doubtful_file_stays_if_a_compaction_hides_its_last_writes() {
    let members = Members::new(ClusterSpec::of(2));
    let _first = members.start(0, "first", "token");
    let mut second = members.start(1, "second", "token");
    members.wait_for_success("put key 1");
    second.crash();
    members.assert_backup_fails("", "cannot confirm");

    let _second = members.start(1, "second", "token");
    for line in ["put key 2", "put key 3", "compaction 4 --physical --command-timeout 60s"] {
        members.wait_for_success(line);
    }
    members.assert_backup_succeeds("");
    assert_eq!(members.files("doubtful").len(), 1);
}

/// Regression: a learner that was cut off gave good backups without any of the newer writes.
#[test]
fn a_learner_alone_gives_a_backup_only_on_request() {
    let both = ClusterSpec::of(2);
    let mut members = Members::new(both.first(1));
    let _voter = members.start(0, "voter", "token");
    members.wait_for_success("put key value");
    members.wait_for_success(&format!("member add m1 --learner --peer-urls {}", both.peer_url(1)));
    members.spec = both.existing();
    let _learner = members.start(1, "learner", "token");
    members.endpoints = both.client_url(1).to_owned();
    wait_for("the key", || members.ctl("get key --consistency=s").stdout == b"key\nvalue\n");
    members.assert_backup_fails("--command-timeout 60s", "a learner cannot confirm");
    members.assert_backup_succeeds("--allow-learner");

    // With a voter that does not answer, the learner is no replacement.
    members.endpoints += &format!(",{}", ClusterSpec::of(1).client_url(0));
    members.assert_backup_fails("--allow-learner", "a learner cannot confirm");
}

#[test]
fn a_new_cluster_replaces_backups_only_after_it_was_accepted() {
    const PATIENT: &str = "--command-timeout 60s";
    let members = Members::new(ClusterSpec::of(1));
    let write = |count| (0..count).for_each(|_| members.wait_for_success("put key value"));
    let mut member = members.start(0, "first", "token");
    members.wait_for_success("get key");
    members.assert_backup_fails(PATIENT, "the cluster is empty");
    write(3);
    members.assert_backup_succeeds("");

    // The member loses its disk, and starts with the same ids.
    member.crash();
    let mut member = members.start(0, "second", "token");
    members.wait_for_success("get key");
    members.assert_backup_fails(PATIENT, "revision went back");
    write(10);
    members.assert_backup_fails(PATIENT, "revision went back");
    members.assert_backup_succeeds("--accept-new-cluster");
    members.assert_backup_succeeds("");

    member.crash();
    let _member = members.start(0, "third", "other-token");
    write(20);
    members.assert_backup_fails(PATIENT, "belongs to cluster");
    // A compaction of a deletion lowers the revision of the file, but not that of the cluster.
    members.assert_backup_succeeds("--accept-new-cluster");
    members.wait_for_success("del key");
    members.wait_for_success("compaction 22 --physical");
    members.assert_backup_succeeds("");
}
