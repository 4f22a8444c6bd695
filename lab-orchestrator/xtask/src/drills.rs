//! Runs a few drills in the test run. Each drill must be won with its solution, and lost without
//! any action. `cargo gate drills` runs all drills with all solutions.

use anyhow::Context as _;

use crate::results::{Count, ResultTable};
use crate::{parallel, places, verdict};

/// The drills of the test run, one of each kind.
const DRILLS_OF_TEST_RUN: [&str; 8] =
    ["B-02", "DR-02", "DR-05", "DR-08", "DR-09", "DR-13", "M-03", "M-06"];

/// Runs the drills.
pub(crate) fn measure(results: &mut ResultTable) {
    let mut files = Vec::new();
    results.measure("drills", "files", || {
        files = places::drills()?;
        Ok(Count::ONE)
    });
    if files.is_empty() {
        return;
    }
    let name = |id: &&str| (*id).to_owned();
    parallel::measure_all(results, "drills", &DRILLS_OF_TEST_RUN, name, |id| {
        let is_named = |file: &&std::path::PathBuf| {
            file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(id))
        };
        let file = files.iter().find(is_named);
        let file = file.with_context(|| format!("find the drill {id}"))?;
        verdict::perform(&["--both-ways"], &[file])?;
        Ok(Count { passed: 2, failed: 0 })
    });
}
