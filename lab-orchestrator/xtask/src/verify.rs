//! `cargo verify` checks the repository and changes no file. `cargo tidy` formats the code and
//! applies suggestions.

use anyhow::{Result, bail, ensure};
use serde_json::Value;

use crate::clients;
use crate::command::{PlainCommand, say};
use crate::page::{self, WASM};
use crate::results::{Count, ResultTable};
use crate::{deny, lab, selection};

/// Packages that must build for wasm: the page, the simulated lab, and packages that these use.
const FOR_WASM: &str = "-p node-core -p node-protocol -p lab-protocol -p lab-core -p lab-state -p lab-scenario -p lab-check -p lab-worker -p lab-ui";

/// Checks the formatting.
pub(crate) fn formats() -> Result<()> {
    PlainCommand::cargo("fmt --all --check").run()
}

/// Runs clippy; warnings are errors.
fn lints() -> Result<()> {
    clients::clippy("--all-targets")?.with(["--", "-D", "warnings"]).run()?;
    // `cargo lab` builds `raft-lab` with fewer commands.
    clients::clippy(lab::ONLY_FOR_THE_PAGE)?
        .with(["--bin", "raft-lab", "--", "-D", "warnings"])
        .run()
}

/// Checks the same lints as [`lints`]. This is faster if the tests are built, because clippy has
/// compiled them and cargo repeats its warnings.
pub(crate) fn lints_of_built_tests() -> Result<()> {
    for targets in [String::new(), format!("{} --bin raft-lab", lab::ONLY_FOR_THE_PAGE)] {
        let build = selection::test(&format!("--no-run --message-format json {targets}"));
        let (status, output) = build.run_and_read()?;
        let messages = compiler_messages(&String::from_utf8_lossy(&output));
        ensure!(status.success() && messages.is_empty(), "build without warnings:\n{messages}");
    }
    Ok(())
}

/// The warnings and errors in cargo's JSON output, as the compiler prints them.
fn compiler_messages(output: &str) -> String {
    let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter_map(|line| Some(line["message"]["rendered"].as_str()?.to_owned())).collect()
}

/// Checks the wasm builds.
pub(crate) fn wasm() -> Result<()> {
    page::provide(WASM)?;
    PlainCommand::cargo(&format!("check {FOR_WASM} --target {WASM}")).run()
}

/// Runs only the test of the layers.
fn layers() -> Result<()> {
    selection::test("--quiet --test layers").run()
}

/// Adds the checks that take seconds to the table, as rows of `step`.
pub(crate) fn measure_quick(results: &mut ResultTable, step: &'static str) {
    results.measure(step, "formats", || formats().map(|()| Count::ONE));
    results
        .measure(step, "licences, duplicates, dependencies", || deny::check().map(|()| Count::ONE));
}

/// Checks formats, licences, dependencies, lints, wasm builds and layers.
pub(crate) fn run() -> Result<()> {
    let mut results = ResultTable::default();
    measure_quick(&mut results, "verify");
    results.measure("verify", "lints", || lints().map(|()| Count::ONE));
    results.measure("verify", "shared packages and page build for wasm", || {
        wasm().map(|()| Count::ONE)
    });
    results.measure("verify", "layers", || layers().map(|()| Count::ONE));
    println!("{}", results.table());
    if results.total().failed > 0 {
        bail!("pass all checks: see the table above; `cargo tidy` corrects most mistakes");
    }
    Ok(())
}

/// Formats the code and applies clippy's suggestions.
pub(crate) fn tidy() -> Result<()> {
    PlainCommand::cargo("fmt --all").run()?;
    clients::clippy("--all-targets --fix --allow-dirty --allow-staged")?.run()?;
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
