//! Runs `raft-ctl`, and examines the files that it and the members leave.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use testkit::ClusterSpec;

/// Returns a command line of `raft-ctl`, without the user's variables.
pub(crate) fn raft_ctl() -> Command {
    let mut command = Command::new(testkit::program("raft-ctl"));
    command.env_clear().stdin(Stdio::null());
    command
}

/// Runs a command that must succeed. Returns its standard output and its standard error.
pub(crate) fn succeed(command: &mut Command) -> (Vec<u8>, String) {
    let output = command.output().expect("the program starts");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{command:?}: {errors}");
    (output.stdout, errors)
}

/// Runs a command that must end with this exit code. Returns its standard error.
pub(crate) fn fail(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("the program starts");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {errors}");
    errors
}

/// Returns the command that saves the data directory of a stopped member.
pub(crate) fn save_directory(data_dir: &Path, file: &Path) -> Command {
    let mut command = raft_ctl();
    command.args(["snapshot", "save", "--data-dir"]).args([data_dir, file]);
    command
}

/// Returns the command that restores a file for the first member of `spec`, as the only member of a
/// new cluster.
pub(crate) fn restore_alone(file: &Path, data_dir: &Path, spec: &ClusterSpec) -> Command {
    let mut command = raft_ctl();
    command.args(["snapshot", "restore", "--data-dir"]).args([data_dir, file]);
    command.args(spec.first(1).restore_flags(0));
    command
}

/// Returns the length and the time of the last change of `path` and of everything below it.
pub(crate) fn file_versions(path: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let metadata = fs::metadata(path).expect("it exists");
    let version = (metadata.len(), metadata.modified().expect("a time"));
    let mut found = BTreeMap::from([(path.to_path_buf(), version)]);
    if metadata.is_dir() {
        for entry in fs::read_dir(path).expect("a directory") {
            found.extend(file_versions(&entry.expect("an entry").path()));
        }
    }
    found
}
