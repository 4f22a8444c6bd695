//! Finds the repository, and builds its programs.
//!
//! Cargo builds only the programs of a test's own package. So the first test of a process that asks
//! for a program calls cargo, and never gets a missing or an old one.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The build of the programs. It selects the packages of a plain `cargo test`, and one test, so that
/// the features are those of that command and nothing is compiled twice.
const BUILD: &str = "build --quiet --bin raft-node --bin raft-node-training --bin raft-ctl \
                     --bin raft-lab --test kit";

/// Returns the root folder of the repository.
pub fn repository() -> PathBuf {
    // Cargo and nextest set it when they run a test, so a moved checkout works too.
    let package = env::var_os("CARGO_MANIFEST_DIR").unwrap_or(env!("CARGO_MANIFEST_DIR").into());
    let root = Path::new(&package).ancestors().find(|it| it.join("rust-toolchain.toml").is_file());
    root.expect("the package is in the repository").to_owned()
}

/// Returns cargo's output folder, such as `target`.
pub fn target_folder() -> PathBuf {
    profile_folder().parent().expect("it is in the target folder").to_owned()
}

/// Returns the path of `raft-node`, `raft-node-training`, `raft-ctl` or `raft-lab`.
///
/// `RAFTLAB_PROGRAMS` names a folder with programs that are built already, such as release builds.
///
/// # Panics
/// If the build fails.
pub fn program(name: &str) -> PathBuf {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    let named = || env::var_os("RAFTLAB_PROGRAMS").map(PathBuf::from);
    let path = FOLDER.get_or_init(|| named().unwrap_or_else(build)).join(name);
    assert!(path.is_file(), "there is no program {}", path.display());
    path
}

/// Returns the path of `raft-node`: `RAFTLAB_NODE`, or else that of [`program`].
pub fn raft_node() -> String {
    env::var("RAFTLAB_NODE").unwrap_or_else(|_| program("raft-node").display().to_string())
}

/// The folder of this test's profile: the test is `TARGET/PROFILE/build/PACKAGE/HASH/out/NAME`.
fn profile_folder() -> PathBuf {
    let test = env::current_exe().expect("the path of this test");
    test.ancestors().nth(5).expect("cargo's folder of programs").to_owned()
}

/// Builds the programs in the profile of this test. Returns their folder.
fn build() -> PathBuf {
    let folder = profile_folder();
    let profile = folder.file_name().filter(|name| *name != "debug").unwrap_or("test".as_ref());
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.args(BUILD.split_whitespace()).arg("--profile").arg(profile);
    cargo.arg("--target-dir").arg(target_folder()).current_dir(repository());
    // Cargo has set these for the test. Some build scripts run again if one of them changes.
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|it| name.starts_with(it)) {
            cargo.env_remove(name);
        }
    }
    let status = cargo.status().expect("cargo starts");
    assert!(status.success(), "failed to build the programs: see cargo's output above");
    folder
}
