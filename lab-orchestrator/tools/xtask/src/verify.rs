//! `cargo verify` checks the repository and changes no file. `cargo tidy` formats the code and
//! applies suggestions.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::command::{PlainCommand, say};
use crate::page::{self, WASM};
use crate::{dependencies, lab, nextest};

/// Packages that must build for wasm: the page, the simulated lab, and packages that these use.
const FOR_WASM: &str = "-p node-core -p node-protocol -p lab-protocol -p lab-core -p lab-scenario -p lab-check -p lab-worker -p lab-ui";

/// Cargo's arguments for all code. `--all-targets` leaves out the tests with `test = false`.
const TARGETS: [&str; 2] = ["--all-targets", "--test *"];

fn clippy(arguments: &str) -> PlainCommand {
    PlainCommand::cargo(&format!("clippy {} {arguments}", nextest::packages()))
}

/// Runs clippy; warnings are errors.
fn lints() -> Result<()> {
    // `.ci/run` compiles the tests with clippy. Then cargo only has to repeat the warnings.
    if std::env::var("RUSTC_WORKSPACE_WRAPPER").is_ok_and(|it| it.ends_with("clippy-driver")) {
        for build in nextest::builds() {
            let messages = compiler_messages(&build.with(["--message-format", "json"]).read()?);
            ensure!(messages.is_empty(), "build without warnings:\n{messages}");
        }
    } else {
        TARGETS.iter().try_for_each(|all| clippy(&format!("{all} -- -D warnings")).run())?;
    }
    Ok(())
}

/// The warnings and errors in cargo's JSON output, as the compiler prints them.
fn compiler_messages(output: &str) -> String {
    let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter_map(|line| Some(line["message"]["rendered"].as_str()?.to_owned())).collect()
}

/// Checks what cargo's unification of features does to our builds.
fn features() -> Result<()> {
    let packages = |arguments: &str| -> Result<BTreeSet<String>> {
        let tree = PlainCommand::cargo(&format!("tree --prefix none {arguments} --format"));
        let tree = tree.with(["{p} {f}"]).quietly().read()?;
        Ok(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
    };
    let mut with_bugs = packages("--workspace --edges no-dev")?;
    with_bugs.retain(|line| line.rsplit(' ').next().is_some_and(|it| it.contains("training")));
    // Only `raft-node-training` links these.
    with_bugs.retain(|line| !line.starts_with("training-"));
    ensure!(with_bugs.is_empty(), "keep planted bugs out of the shipped programs: {with_bugs:?}");
    let twice = &packages("")? - &packages("--workspace")?;
    ensure!(
        twice.is_empty(),
        "share one build: `cargo test --workspace` gives {twice:?} more features than `cargo \
         test`; add them in node/testing/kit/Cargo.toml"
    );
    Ok(())
}

/// Checks formats, licences, dependencies and lints.
pub(crate) fn run_on_the_host() -> Result<()> {
    PlainCommand::cargo("fmt --all --check").run()?;
    dependencies::check()?;
    features()?;
    lints()
}

/// Also checks the package that users install, the wasm builds and the layers.
pub(crate) fn run() -> Result<()> {
    run_on_the_host()?;
    PlainCommand::cargo(&format!("clippy {} -- -D warnings", lab::PACKAGE)).run()?;
    page::provide(WASM)?;
    PlainCommand::cargo(&format!("check {FOR_WASM} --target {WASM}")).run()?;
    PlainCommand::cargo("test --quiet --test layers").run()?;
    say("verify: all checks pass");
    Ok(())
}

/// Formats the code and applies clippy's suggestions.
pub(crate) fn tidy() -> Result<()> {
    PlainCommand::cargo("fmt --all").run()?;
    for targets in TARGETS {
        clippy(&format!("{targets} --fix --allow-dirty --allow-staged")).run()?;
    }
    PlainCommand::cargo("fmt --all").run()?;
    say("tidy: done; `cargo verify` shows the remaining mistakes");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_compilers_messages_are_taken_from_cargos_output() {
        let built = r#"{"reason":"compiler-artifact","fresh":true}"#;
        let warning = r#"{"reason":"compiler-message","message":{"rendered":"warning: unused\n"}}"#;
        assert_eq!(compiler_messages(built), "");
        assert_eq!(compiler_messages(&[built, warning].join("\n")), "warning: unused\n");
    }
}
