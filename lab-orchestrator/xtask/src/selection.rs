//! Selects the packages of debug builds.
//!
//! Cargo unifies the features of dependencies over the selected packages. Another selection gives
//! other features, and hundreds of dependencies are built again. So every step of a test run
//! selects the same packages, and names the single program or test that it needs.

use std::path::PathBuf;

use anyhow::Result;

use crate::command::{PlainCommand, install_unless, is_installed};
use crate::places;
use crate::results::NotAvailable;

/// The package with the programs of public clients. Its build needs `protoc`.
pub(crate) const NEEDS_PROTOC: &str = "node-clients";

/// `cargo test` for all packages, with more arguments such as `--test layers`.
///
/// Clippy compiles our packages, so the lints need no build of their own. Without `protoc` the
/// public clients cannot be built, and are left out.
pub(crate) fn test(arguments: &str) -> PlainCommand {
    let clippy = r#"build.rustc-workspace-wrapper="clippy-driver""#;
    let mut all = PlainCommand::cargo("test --workspace --config").with([clippy]);
    if require_protoc().is_err() {
        all = all.with(["--exclude", NEEDS_PROTOC]);
    }
    all.with(arguments.split_whitespace())
}

/// The command that starts the program of the package with the same name. Uses the existing program
/// if `built`; otherwise cargo builds the package alone.
pub(crate) fn program(name: &str, built: bool) -> PlainCommand {
    if built {
        PlainCommand::new(debug(name).display().to_string(), Vec::<String>::new())
    } else {
        PlainCommand::cargo(&format!("run -p {name} --"))
    }
}

/// The path of a debug program.
pub(crate) fn debug(program: &str) -> PathBuf {
    places::target().join("debug").join(program)
}

/// Checks that `protoc` and its common definitions are installed, and installs them if possible. On
/// Debian the definitions are a separate package.
pub(crate) fn require_protoc() -> Result<()> {
    let definitions = || {
        let search = std::env::var_os("PATH").unwrap_or_default();
        let beside = std::env::split_paths(&search)
            .filter(|folder| folder.join("protoc").is_file())
            .map(|folder| folder.join("../include"));
        let named = std::env::var_os("PROTOC_INCLUDE").map(PathBuf::from);
        named.into_iter().chain(beside).any(|folder| folder.join("google/protobuf").is_dir())
    };
    install_unless(|| is_installed("protoc"), "protoc", &["protobuf-compiler"]);
    if is_installed("protoc")
        && install_unless(definitions, "google/protobuf/descriptor.proto", &["libprotobuf-dev"])
    {
        return Ok(());
    }
    let why = "find protoc and its definitions: install them (on Debian and Ubuntu: sudo apt-get \
               install protobuf-compiler libprotobuf-dev)";
    Err(NotAvailable(why.to_owned()).into())
}
