//! Tests the backups of a running lab with real processes: the files are written, and the backup
//! process ends with the lab, even if the lab is killed.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use testkit::{Process, program, wait_for};

use crate::processes::{ProcessInfo, children, is_running};

#[test]
fn a_lab_takes_backups_until_it_is_killed() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("lab");
    let mut command = Command::new(program("raft-lab"));
    command.args(["up", "--no-open", "--port=0", "--backups=1s", "--dir"]).arg(&dir);
    let mut lab = Process::start(&mut command);
    let is_backup = |name: &str| name.contains("-rev-") && name.ends_with(".db");
    wait_for("a backup", || {
        let mut found = fs::read_dir(dir.join("desk/backups")).ok()?.flatten();
        found.find(|entry| entry.file_name().to_str().is_some_and(is_backup))
    });
    let is_tool = |child: &ProcessInfo| child.name == "raft-ctl";
    let tool = wait_for("raft-ctl", || children(lab.id()).into_iter().find(is_tool));
    lab.crash();
    wait_for("the end of raft-ctl", || !is_running(tool.pid));
}

/// The task of the drill DR-10 offers this way.
#[test]
fn the_variable_backup_leads_to_the_users_own_backups() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = folder.path().join("solve.sh");
    let text = "#!/bin/sh -e\nraft-ctl --endpoints $M1 backup --once\n";
    fs::write(&script, text).expect("written");
    fs::set_permissions(&script, fs::Permissions::from_mode(0o700)).expect("executable");
    let mut command = Command::new(program("raft-lab"));
    command.current_dir(&folder).args(["run", "backup-policy", "--solution"]).arg(&script);
    let output = command.output().expect("raft-lab runs");
    // The cluster was restored, but a single backup is too old.
    let verdict = String::from_utf8_lossy(&output.stdout);
    assert!(verdict.contains("The interval between good backups"), "{output:?}");
}
