//! Tests the processes of a lab: no child process outlives the lab, however the lab ends.
//!
//! The members are replaced by scripts. They ignore their flags, and end when the pipe from the lab
//! closes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use testkit::{Process, program, wait_for};

use crate::processes::{is_running, started_members};

/// A member that does nothing. It ends when the pipe from the lab closes, or by SIGTERM.
const STAND_IN: &str = "#!/bin/sh\n\
    if [ \"$1\" = --version ]; then echo 'stand-in 1'; exit 0; fi\n\
    echo 'ready to serve client requests' >&2\n\
    exec cat >/dev/null\n";

/// A member that ignores SIGTERM.
const STUBBORN: &str = "#!/bin/sh\n\
    if [ \"$1\" = --version ]; then echo 'stubborn 1'; exit 0; fi\n\
    trap '' TERM\n\
    while :; do sleep 1; done\n";

struct Lab {
    process: Process,
    members: Vec<Pid>,
    /// The folder of the stand-in, which is also the lab's `TMPDIR`.
    folder: tempfile::TempDir,
}

impl Lab {
    fn start(script: &str, extra: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let mut up = Command::new(program("raft-lab"));
        up.args(["up", "--no-open", "--node"]).arg(stand_in(folder.path(), script));
        let process = Process::start(up.args(extra).env("TMPDIR", folder.path()));
        Self { members: started_members(&process, 3), process, folder }
    }

    /// Kills the lab, and waits until its members have ended too.
    fn kill(&self) {
        self.process.signal(Signal::KILL);
        wait_for("the end of all members", || !self.members.iter().any(|it| is_running(*it)));
    }
}

fn stand_in(folder: &Path, text: &str) -> PathBuf {
    let path = folder.join("stand-in");
    fs::write(&path, text).expect("written");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("executable");
    path
}

#[test]
fn members_end_with_a_killed_lab_even_if_they_are_paused() {
    for script in [STAND_IN, STUBBORN] {
        let lab = Lab::start(script, &["--port", "0"]);
        kill_process(lab.members[1], Signal::STOP).expect("paused");
        lab.kill();
    }
}

#[test]
fn sigterm_ends_all_processes_and_deletes_the_temporary_directory() {
    let mut lab = Lab::start(STAND_IN, &["--port", "0"]);
    let folder = lab.folder.path().to_owned();
    let labs = || {
        let entries = fs::read_dir(&folder).expect("lists").map(|entry| entry.expect("entry"));
        entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("raftlab-")).count()
    };
    assert_eq!(labs(), 1, "a temporary directory");
    // A member paused from outside must be ended too.
    kill_process(lab.members[2], Signal::STOP).expect("paused");
    lab.process.signal(Signal::TERM);
    assert_eq!(lab.process.wait_for_exit().code(), Some(0));
    assert!(!lab.members.iter().any(|member| is_running(*member)));
    assert_eq!(labs(), 0, "the temporary directory is deleted");
}

#[test]
fn the_error_names_a_port_that_is_in_use() {
    let taken = std::net::TcpListener::bind(("127.0.0.1", 0)).expect("a port");
    let port = taken.local_addr().expect("an address").port().to_string();
    let folder = tempfile::tempdir().expect("a directory");
    let node = stand_in(folder.path(), STAND_IN);
    let output = Command::new(program("raft-lab"))
        .args(["up", "--no-open", "--port", &port, "--node"])
        .arg(&node)
        .output()
        .expect("runs");
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert!(text.contains(&port) && text.contains("--port"), "{text}");
}

#[test]
fn errors_for_bad_arguments_say_what_to_change() {
    let folder = tempfile::tempdir().expect("a directory");
    let node = stand_in(folder.path(), STAND_IN).display().to_string();
    let foreign = tempfile::tempdir().expect("a directory");
    fs::write(foreign.path().join("thesis.tex"), "years").expect("written");
    let foreign = foreign.path().display().to_string();
    let rows: [(&[&str], &str); 6] = [
        (&["up", "--members", "10"], "1..=9"),
        (&["up", "--nonsense"], "--nonsense"),
        (&["up", "--node", "/no/such/node"], "--node"),
        (&["up", "--node", &node, "--host", "0.0.0.0"], "127.0.0.1"),
        (&["up", "--node", &node, "--dir", &foreign], "--dir"),
        (&["replay", &foreign], "journal.postcard"),
    ];
    for (args, hint) in rows {
        let output = Command::new(program("raft-lab")).args(args).output().expect("runs");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{args:?}");
        assert!(text.contains(hint), "{args:?} says: {text}");
        assert!(!text.contains("panicked"), "{text}");
    }
}

#[test]
fn a_cluster_in_a_directory_is_resumed() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path().join("lab").display().to_string();
    let first = ["--port=0", "--dir", &dir, "--members=3"];
    for args in [&first[..], &first[..3]] {
        let lab = Lab::start(STAND_IN, args);
        lab.kill();
    }
    let folder = tempfile::tempdir().expect("a directory");
    let node = stand_in(folder.path(), STAND_IN);
    let output = Command::new(program("raft-lab"))
        .args(["up", "--port=0", "--members=5", "--dir", &dir, "--node"])
        .arg(node)
        .output()
        .expect("runs");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("holds a cluster of 3 members, not 5"), "{text}");
}

#[test]
fn the_token_is_in_no_argument_or_environment_of_a_process() {
    let lab = Lab::start(STAND_IN, &["--port", "0"]);
    // The page's URL is printed when there is a leader, or after some time without one. The token
    // file exists at once.
    let token = token_file(lab.folder.path());
    assert_eq!(token.len(), 64);
    for &pid in lab.members.iter().chain([&Pid::from_child(&lab.process)]) {
        let args = fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
        let environment =
            fs::read(format!("/proc/{}/environ", pid.as_raw_nonzero())).unwrap_or_default();
        for text in [args, environment] {
            assert!(!String::from_utf8_lossy(&text).contains(&token));
        }
    }
}

fn token_file(folder: &Path) -> String {
    let lab = fs::read_dir(folder)
        .expect("lists")
        .map(|entry| entry.expect("entry").path())
        .find(|path| path.is_dir())
        .expect("the lab's directory");
    let path = lab.join("token");
    let mode = fs::metadata(&path).expect("a token").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    fs::read_to_string(path).expect("reads")
}
