//! Finds the programs of this workspace.

use std::path::PathBuf;

/// Returns the path of a program of this workspace, such as `raft-node`, built in the same profile
/// as the running test.
///
/// Cargo builds only the programs of the test's own package; `cargo test` for the whole workspace
/// builds all.
///
/// # Panics
/// If the program is not built; the message has the command to build it.
pub fn workspace_program(program: &str) -> PathBuf {
    let test = std::env::current_exe().expect("the path of this test program");
    // target/<profile>/deps/<test>
    let folder = test.ancestors().nth(2).expect("cargo's folder of programs");
    let path = folder.join(program);
    assert!(
        path.is_file(),
        "{} is not built: `cargo build -p raft-node -p raft-ctl` first, or `cargo test` for all",
        path.display()
    );
    path
}
