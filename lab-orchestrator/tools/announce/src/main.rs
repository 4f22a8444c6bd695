//! Prints at once what a command of this repository does and how long it takes, then builds and
//! runs it.
//!
//! ```text
//!  cargo lab ──► announce: one second to build ──► xtask: a minute to build ──► the lab
//! ```
//!
//! The aliases in `.cargo/config.toml` run this program. It is small, so cargo builds it in a
//! second. Without it, the first command in a new clone would print no explanation while cargo
//! builds `xtask` and its dependencies. So it must have no dependencies itself.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

/// Duration of the first build. `book/src/builds.md` has the method.
const FIRST_BUILD: &str = "about 4 minutes on two idle cores";

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    // This program is in the folder `debug` of cargo's target folder.
    let here = env::current_exe().unwrap_or_default();
    let target = here.ancestors().nth(2).unwrap_or(Path::new("target"));
    for line in announcement(&arguments, |program| target.join(program).is_file()) {
        eprintln!("{line}");
    }
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let (selection, xtask) = xtask_for(&arguments);
    match Command::new(&cargo).args(["build", "--bin", "xtask"]).args(selection.split(' ')).status()
    {
        Ok(status) if status.success() => {}
        Ok(status) => {
            let code = status.code().and_then(|code| u8::try_from(code).ok());
            return ExitCode::from(code.unwrap_or(1));
        }
        Err(error) => {
            eprintln!("failed to start {}: {error}", cargo.to_string_lossy());
            return ExitCode::FAILURE;
        }
    }
    let xtask = target.join(xtask);
    let mut command = Command::new(&xtask);
    command.args(&arguments);
    // Cargo has set these variables for this package. xtask needs its own folder, which is beside
    // this one, to find the repository.
    for (name, value) in env::vars_os() {
        let name_text = name.to_string_lossy();
        if name_text == "CARGO_MANIFEST_DIR" {
            command.env(&name, Path::new(&value).with_file_name("xtask"));
        } else if name_text.starts_with("CARGO_PKG_") || name_text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    let error = command.exec();
    eprintln!("failed to start {}: {error}", xtask.display());
    ExitCode::FAILURE
}

/// Returns cargo's arguments for building xtask, and its place in the target folder.
///
/// They are those of the builds that follow. The dependencies then have the same features, and cargo
/// builds them only once.
fn xtask_for(arguments: &[String]) -> (&'static str, &'static str) {
    const QUICK: &str = "--profile quick -p raft-node -p raft-ctl -p raft-lab -p xtask";
    match arguments.first().map(String::as_str) {
        Some("lab" | "raft-lab") => (QUICK, "quick/xtask"),
        // With a test among the targets, the features are those of `cargo test`.
        _ => ("--profile test --test layers", "debug/xtask"),
    }
}

/// Returns the lines that are printed before the build. `is_built` returns whether a program is in
/// the target folder.
fn announcement(arguments: &[String], is_built: impl Fn(&str) -> bool) -> Vec<String> {
    let task = arguments.first().map_or("", String::as_str);
    let mut lines = Vec::new();
    if task == "lab" {
        lines.push(
            "cargo lab: builds the page, the book and the programs, then runs the lab".into(),
        );
        let is_release = arguments.get(1).is_some_and(|flag| flag == "--release");
        if !is_built(if is_release { "release/raft-lab" } else { "quick/raft-lab" }) {
            let longer = if is_release { ", and much longer with --release" } else { "" };
            lines.push(format!(
                "The first time it downloads and compiles everything: {FIRST_BUILD}{longer}. \
                 Later it takes seconds."
            ));
            lines.push("The page's address is printed when the lab runs.".into());
        }
    }
    if task == "raft-lab" {
        lines.push("cargo raft-lab: builds raft-lab, then runs it".into());
    }
    if !is_built(xtask_for(arguments).1) {
        lines.push(
            "First cargo builds xtask, the tool behind these commands: about a minute.".into(),
        );
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_build_is_announced_with_its_duration() {
        let lines = |task: &str, built: bool| announcement(&[task.to_owned()], |_| built);
        let first = lines("lab", false).join("\n");
        assert!(first.starts_with("cargo lab: builds"), "{first}");
        assert!(first.contains("minutes on two idle cores"), "{first}");
        assert_eq!(lines("lab", true).len(), 1);
        assert_eq!(lines("verify", false).len(), 1);
        assert!(lines("verify", true).is_empty());
    }
}
