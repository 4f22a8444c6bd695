//! Tests that a command prints its explanation before anything else is built.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

/// Writes a program that prints its name and arguments, and exits with this code.
fn program(path: &Path, code: u8) {
    let text = format!("#!/bin/sh\necho \"${{0##*/}}: $*\" >&2\nexit {code}\n");
    fs::write(path, text).expect("written");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("executable");
}

#[test]
fn the_duration_is_printed_before_cargo_builds_xtask() {
    let folder = tempfile::tempdir().expect("a folder");
    let cargo = folder.path().join("cargo");
    // Run a copy in a target folder without other programs.
    let debug = folder.path().join("target/debug");
    fs::create_dir_all(&debug).expect("made");
    let announce = debug.join("announce");
    fs::copy(env!("CARGO_BIN_EXE_announce"), &announce).expect("copied");
    let run = || {
        let mut command = Command::new(&announce);
        let output = command.args(["lab", "--members", "5"]).env("CARGO", &cargo).output();
        let output = output.expect("it starts");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        (text.lines().map(str::to_owned).collect::<Vec<_>>(), output.status.code())
    };
    program(&cargo, 101);
    let (lines, code) = run();
    assert!(lines[0].starts_with("cargo lab: builds the page"), "{lines:?}");
    assert!(lines[1].contains("minutes"), "{lines:?}");
    let build = lines.last().expect("a line");
    assert!(build.starts_with("cargo: build --bin xtask --profile quick "), "{build}");
    assert_eq!(code, Some(101), "the exit code of cargo");

    program(&cargo, 0);
    let quick = folder.path().join("target/quick");
    fs::create_dir(&quick).expect("made");
    program(&quick.join("xtask"), 7);
    let (lines, code) = run();
    assert_eq!(lines.last().expect("a line"), "xtask: lab --members 5");
    assert_eq!(code, Some(7), "the exit code of xtask");
}

#[test]
fn all_aliases_run_announce_which_has_no_dependencies() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &Path| fs::read_to_string(path).expect("there");
    let package = read(&folder.join("Cargo.toml"));
    let dependencies = package.split_once("[dependencies]").expect("the table").1;
    let dependencies = dependencies.split_once('[').map_or(dependencies, |(own, _)| own);
    assert_eq!(dependencies.trim(), "", "it has no dependencies");
    assert!(!package.contains("build-dependencies") && !folder.join("build.rs").exists());
    let aliases = read(&folder.join("../../../.cargo/config.toml"));
    for alias in ["lab", "raft-lab", "lab-test", "verify", "tidy", "book", "dist"] {
        let line = aliases.lines().find(|line| line.starts_with(&format!("{alias} = ")));
        let line = line.unwrap_or_else(|| panic!("there is an alias {alias}"));
        assert!(line.contains("--package announce"), "{line}");
    }
}
