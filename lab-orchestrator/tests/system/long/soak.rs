//! `raft-lab soak` with members that ignore SIGTERM, so that each stop outlasts its fault.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use testkit::program;

/// This seed stops a member early in the window, before one is replaced.
const SEED: &str = "2178863736810149";

#[test]
fn a_member_that_stops_slowly_is_started_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let node = folder.path().join("slow-node");
    let real = program("raft-node");
    let script = format!("#!/bin/sh\nexec env --block-signal=TERM '{}' \"$@\"\n", real.display());
    fs::write(&node, script).expect("written");
    fs::set_permissions(&node, fs::Permissions::from_mode(0o700)).expect("executable");
    let mut soak = Command::new(program("raft-lab"));
    soak.args(["soak", "--minutes", "1", "--rate", "20", "--seed", SEED, "--node"]).arg(node);
    let output = soak.current_dir(folder.path()).output().expect("it starts");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("did not end after SIGTERM"), "no stop: choose another seed\n{text}");
    assert!(output.status.success(), "{text}");
}
