//! Runs the commands of etcd's guide "Disaster recovery" with a real etcd, with `raft-node` and
//! etcd's tools, and with `raft-ctl`. All must give the same result.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use testkit::{Programs, program};

/// Exit code of the script if it cannot separate its ports from those of the machine.
const NO_NAMESPACE: i32 = 77;

/// The script with the commands of etcd's guide "Disaster recovery", in `folder`.
fn script(folder: &Path, tool: &Path, server: &Path, client: &Path) -> Command {
    let mut command = Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/system/etcd/disaster_recovery.sh"
    ));
    command
        .envs([("CTL", tool), ("SERVER", server), ("ASK", client)])
        .env("KEEP", testkit::revision_keeping_flag(tool).unwrap_or_default())
        .current_dir(folder)
        .stdin(Stdio::null());
    command
}

/// Runs the commands of etcd's guide "Disaster recovery"; returns the output of the restored
/// members.
fn run(tool: &Path, server: &Path, client: &Path) -> String {
    let folder = tempfile::tempdir().expect("a directory");
    let output = script(folder.path(), tool, server, client).output().expect("the script starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{} and {}: {errors}", tool.display(), server.display());
    String::from_utf8(output.stdout).expect("etcdctl writes text")
}

#[test]
fn without_a_network_namespace_no_program_is_started() {
    let folder = tempfile::tempdir().expect("a directory");
    let write_program = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("a file");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).expect("it is executable");
        path
    };
    write_program("unshare", "exit 1");
    let program = write_program("program", "echo \"$@\" >>started");
    let path = std::env::var("PATH").expect("a PATH");
    let output = script(folder.path(), &program, &program, &program)
        .env("PATH", format!("{}:{path}", folder.path().display()))
        .output()
        .expect("the script starts");
    assert_eq!(output.status.code(), Some(NO_NAMESPACE), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("does not permit"), "{output:?}");
    assert!(!folder.path().join("started").exists(), "the ports may belong to another etcd");
}

/// The test needs network namespaces.
mod netns {
    use super::*;

    #[test]
    fn the_guide_gives_the_same_result_with_all_programs() {
        let Programs { etcd, etcdctl, .. } = Programs::find();
        let (node, ctl) = (program("raft-node"), program("raft-ctl"));
        // Each run has its own network, so they can run side by side. A real etcd must also accept a
        // directory that `raft-ctl` has created.
        let pairs = [(&etcdctl, &etcd), (&etcdctl, &node), (&ctl, &node), (&ctl, &etcd)];
        let outputs = std::thread::scope(|scope| {
            let runs = pairs.map(|(tool, server)| scope.spawn(|| run(tool, server, &etcdctl)));
            runs.map(|run| run.join().expect("all commands succeed"))
        });
        let theirs = &outputs[0];
        assert!(theirs.contains("attached keys([leased])"), "the lease must be restored: {theirs}");
        for (output, pair) in outputs.iter().zip(pairs) {
            assert_eq!(output, theirs, "{pair:?}");
        }
    }
}
