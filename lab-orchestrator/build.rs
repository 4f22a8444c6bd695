//! Makes sure that there is a page to embed.
//!
//! - `xtask` builds the page before the program, and says so with [`BY_XTASK`].
//! - A plain debug build gets a line that says how to build the page, so that tests and lints start
//!   at once in a clean clone.
//! - Every other build, such as `cargo install`, runs `xtask` from here and gets the whole page.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

/// A variable that `xtask` sets for all its commands.
const BY_XTASK: &str = "RAFTLAB_XTASK";

const PLACEHOLDER: &str = "<!doctype html><html lang=\"en\"><title>Raftlab</title>\
     <p>The page is not built: run <code>cargo lab</code>.</p></html>\n";

/// The sources of the page and of the book, besides the scenarios.
const PAGE_SOURCES: [&str; 5] = ["../lab-ui", "../book", "../node/protocol", "protocol", "state"];

/// Settings of this build that must not apply to the page and its tools.
const OWN_SETTINGS: [&str; 5] = [
    "CARGO_BUILD_TARGET",
    "CARGO_BUILD_BUILD_DIR",
    "CARGO_ENCODED_RUSTFLAGS",
    "RUSTFLAGS",
    "RUSTC_WORKSPACE_WRAPPER",
];

fn main() -> ExitCode {
    build_commit::provide();
    match provide_page() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("failed to build the page of raft-lab: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Cargo runs a build script in the folder of its package.
fn provide_page() -> io::Result<()> {
    let is_debug = env::var_os("PROFILE").is_some_and(|profile| profile == "debug");
    // Cargo marks the checkouts that it makes for `cargo install --git`.
    let is_installed = Path::new("../.cargo-ok").exists();
    if env::var_os(BY_XTASK).is_none() && (is_installed || !is_debug) {
        PAGE_SOURCES.iter().for_each(|source| println!("cargo::rerun-if-changed={source}"));
        run_xtask("page")?;
        run_xtask("book")?;
    } else if !Path::new("page/index.html").exists() {
        fs::create_dir_all("page")?;
        fs::write("page/index.html", PLACEHOLDER)?;
    }
    // A debug build embeds nothing: it reads the folders when it runs.
    if !is_debug {
        println!("cargo::rerun-if-changed=page");
        println!("cargo::rerun-if-changed=../scenarios");
    }
    Ok(())
}

fn run_xtask(task: &str) -> io::Result<()> {
    let variable = |name| env::var_os(name).expect("cargo sets it");
    // The target folder of this build is locked, so the page gets its own inside it.
    let output = PathBuf::from(variable("OUT_DIR"));
    let target = output.ancestors().nth(3).unwrap_or(&output).join("page-build");
    let mut cargo = Command::new(variable("CARGO"));
    cargo.args(["run", "--locked", "--package", "xtask", "--", task]);
    cargo.env("CARGO_TARGET_DIR", target).stdout(io::stderr());
    for name in OWN_SETTINGS {
        cargo.env_remove(name);
    }
    match cargo.status()? {
        status if status.success() => Ok(()),
        status => Err(io::Error::other(format!("`cargo xtask {task}` ended with {status}"))),
    }
}
