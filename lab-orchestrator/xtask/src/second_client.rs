//! Scenarios with a second client, which writes, deletes, takes leases and compacts. Each verdict
//! must be the same as without this client.
//!
//! `cargo gate second-client` performs all files: scenarios in every variant, drills in every way.
//! `cargo lab-test second-client` performs a few.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use crate::results::{Count, ResultTable};
use crate::{breaks, catalogue, parallel, places, verdict};

const STEP: &str = "second-client";

/// The files of the test run: clients of every kind, a lost leader, a partition, leases and a
/// drill.
const FILES_OF_TEST_RUN: [&str; 5] =
    ["mixed-workload", "leader-failure", "network-partition", "C-05", "DR-05"];

/// Performs all files, or those whose names begin with one of the arguments. Arguments with a
/// leading `-` are passed to `raft-lab run`.
pub(crate) fn gate(arguments: &[String]) -> Result<()> {
    let (flags, files) = catalogue::chosen(arguments)?;
    breaks::build()?;
    let mut results = ResultTable::default();
    perform(&mut results, &flags, &files);
    println!("{}", results.table());
    ensure!(results.total().failed == 0, "find all verdicts unchanged: see the table above");
    Ok(())
}

/// The step of the test run.
pub(crate) fn measure(results: &mut ResultTable) {
    let mut files = Vec::new();
    results.measure(STEP, "files", || {
        let all = [places::scenarios()?, places::catalogue()?, places::drills()?].concat();
        for begins in FILES_OF_TEST_RUN {
            let file = all.iter().find(|file| name(file).starts_with(begins));
            files.push(file.with_context(|| format!("find the scenario {begins}"))?.clone());
        }
        Ok(Count::ONE)
    });
    perform(results, &[], &files);
}

/// Performs the files and adds a row for each.
fn perform(results: &mut ResultTable, flags: &[String], files: &[PathBuf]) {
    let flags = flags.iter().map(String::as_str);
    let flags: Vec<_> = ["--second-client", "--every-way"].into_iter().chain(flags).collect();
    let name = |file: &PathBuf| name(file);
    parallel::measure_all(results, STEP, files, name, |file| {
        verdict::perform(&flags, &[file]).map(|()| Count::ONE)
    });
}

fn name(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
