//! `cargo verify` checks the repository and changes no file. `cargo tidy` formats the code and
//! applies suggestions.

use anyhow::{Result, bail};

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
pub(crate) fn lints() -> Result<()> {
    clients::clippy("--all-targets")?.with(["--", "-D", "warnings"]).run()?;
    // `cargo lab` builds `raft-lab` with fewer commands.
    clients::clippy(lab::ONLY_FOR_THE_PAGE)?
        .with(["--bin", "raft-lab", "--", "-D", "warnings"])
        .run()
}

/// Checks the wasm builds.
pub(crate) fn wasm() -> Result<()> {
    page::provide(WASM)?;
    PlainCommand::cargo(&format!("check {FOR_WASM} --target {WASM}")).run()
}

/// Runs only the layer tests of all packages.
fn floors() -> Result<()> {
    selection::test("--quiet --test floors").run()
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
    results.measure("verify", "layers", || floors().map(|()| Count::ONE));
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
