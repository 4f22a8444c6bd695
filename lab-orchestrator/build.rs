//! Says which folder has the page that `raft-lab` serves.
//!
//! - `xtask` builds the page into `page` before the program, and says so with [`BY_XTASK`].
//! - A plain debug build reads `page` when it runs, so that tests and lints start at once in a clean
//!   clone.
//! - Every other build, such as `cargo install`, runs `xtask` from here, with a folder for the page
//!   in this script's output folder.
//!
//! A release build embeds a copy of the folder that has each file only once, compressed if possible.
//!
//! Until the page and the book are built, a plain debug build serves a line that says how to build
//! them.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

/// A variable that `xtask` sets for all its commands.
const BY_XTASK: &str = "RAFTLAB_XTASK";

/// The sources of the page and of the book, besides the scenarios.
const PAGE_SOURCES: [&str; 9] =
    ["../lab-ui", "../book", "../node", "check", "core", "protocol", "puzzle", "scenario", "sim"];

/// Settings of this build that must not apply to the page and its tools.
const OWN_SETTINGS: [&str; 5] = [
    "CARGO_BUILD_TARGET",
    "CARGO_BUILD_BUILD_DIR",
    "CARGO_ENCODED_RUSTFLAGS",
    "RUSTFLAGS",
    "RUSTC_WORKSPACE_WRAPPER",
];

fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=build.rs");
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
    let output = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    let mut page = PathBuf::from("page");
    if env::var_os(BY_XTASK).is_none() && (is_installed || !is_debug) {
        PAGE_SOURCES.iter().for_each(|source| println!("cargo::rerun-if-changed={source}"));
        page = output.join("page");
        run_xtask("page", &output)?;
        run_xtask("book", &output)?;
    } else if !is_debug {
        println!("cargo::rerun-if-changed=page");
    }
    // A debug build embeds nothing: it reads the folders when it runs.
    if !is_debug {
        println!("cargo::rerun-if-changed=../scenarios");
        let small = output.join("embedded");
        if small.exists() {
            fs::remove_dir_all(&small)?;
        }
        copy_without_plain_forms(&page, &small)?;
        page = small;
    }
    let embedded =
        format!("#[derive(RustEmbed)] #[folder = {page:?}] #[allow_missing = true] struct Page;");
    fs::write(output.join("page.rs"), embedded)
}

/// Copies a folder, except each file that also has a compressed form.
fn copy_without_plain_forms(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    if !from.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy_without_plain_forms(&path, &copy)?;
        } else if !path.with_added_extension("br").exists() {
            fs::copy(&path, &copy)?;
        }
    }
    Ok(())
}

fn run_xtask(task: &str, output: &Path) -> io::Result<()> {
    let mut cargo = Command::new(env::var_os("CARGO").expect("cargo sets it"));
    cargo.args(["run", "--locked", "--package", "xtask", "--", task]).stdout(io::stderr());
    // The target folder of this build is locked, so the page gets its own.
    cargo.env("CARGO_TARGET_DIR", output.join("target")).env("RAFTLAB_PAGE", output.join("page"));
    for name in OWN_SETTINGS {
        cargo.env_remove(name);
    }
    match cargo.status()? {
        status if status.success() => Ok(()),
        status => Err(io::Error::other(format!("`cargo xtask {task}` ended with {status}"))),
    }
}
