//! Runs a command line of `raft-lab`.

use std::path::Path;
use std::process::Command;

use testkit::program;

/// Runs the line in a folder. Returns the exit code, and both outputs together.
pub(crate) fn raft_lab(folder: &Path, line: &str) -> (i32, String) {
    let mut command = Command::new(program("raft-lab"));
    let output = command.current_dir(folder).args(line.split_whitespace()).output().expect("runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("a code"), text)
}
