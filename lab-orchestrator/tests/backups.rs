//! Tests the backups of a running lab with real processes: the files are written, and the backup
//! process ends with the lab, even if the lab is killed.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, test_kill_process};

/// Time limit of each wait. It is long because the machine can be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A lab that is killed at the end of the test.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill().ok(); // Fails if the test has already killed it.
        self.0.wait().ok();
    }
}

/// Waits until `find` returns something, and returns it.
fn wait_for<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < deadline, "not seen: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// The child process of `parent` with this name.
fn child_of(parent: u32, name: &str) -> Option<Pid> {
    let entries = fs::read_dir("/proc").expect("there is a /proc").flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let is_child = |pid: &i32| {
        let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else { return false };
        let Some((comm, rest)) = stat.rsplit_once(')') else { return false };
        // After the name come the state and the parent.
        comm.ends_with(&format!("({name}"))
            && rest.split_whitespace().nth(1) == Some(&parent.to_string())
    };
    pids.find(is_child).and_then(Pid::from_raw)
}

#[test]
fn a_lab_takes_backups_until_it_is_killed() {
    let lab = Path::new(env!("CARGO_BIN_EXE_raft-lab"));
    for program in ["raft-node", "raft-ctl"] {
        let beside = lab.with_file_name(program);
        let how = "cargo build -p raft-node -p raft-ctl";
        assert!(beside.is_file(), "{} is missing: {how}", beside.display());
    }
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("lab");
    let mut command = Command::new(lab);
    command.args(["up", "--no-open", "--port=0", "--backups=1s", "--dir"]).arg(&dir);
    command.stdin(Stdio::null()).stdout(Stdio::null());
    let mut lab = KillOnDrop(command.spawn().expect("the lab starts"));
    let is_backup = |name: &str| name.contains("-rev-") && name.ends_with(".db");
    wait_for("a backup", || {
        let mut found = fs::read_dir(dir.join("desk/backups")).ok()?.flatten();
        found.find(|entry| entry.file_name().to_str().is_some_and(is_backup))
    });
    let tool = wait_for("raft-ctl", || child_of(lab.0.id(), "raft-ctl"));
    lab.0.kill().expect("killed");
    lab.0.wait().expect("waited");
    wait_for("raft-ctl has ended", || test_kill_process(tool).is_err().then_some(()));
}
