//! Performs the lessons of the course. A run is valid only if it answers each question and has each
//! decisive moment.

use anyhow::{Result, ensure};

use crate::command::PlainCommand;
use crate::results::{Count, ResultTable};
use crate::{catalogue, lab, places, verdict};

/// Number of seeds with which the test run performs each lesson.
const SEEDS: &str = "3";

/// The step of the test run: every lesson on the simulated lab.
pub(crate) fn measure(results: &mut ResultTable) {
    results.measure("lessons", "all, simulated", || {
        let files = places::lessons()?;
        let program = places::release("raft-lab").display().to_string();
        let (status, printed) =
            PlainCommand::new(program, ["run", "--simulated", "--seed", "1", "--seeds", SEEDS])
                .with(files.iter().map(|file| file.display().to_string()))
                .run_and_read()?;
        let not_valid = verdict::read(&printed)?.into_iter().filter(|it| !it.red.is_empty());
        let reasons: Vec<_> = not_valid.map(|verdict| verdict.because).collect();
        ensure!(status.success(), "see valid runs ({status}):\n{}", reasons.join("\n\n"));
        Ok(Count { passed: u64::try_from(files.len())?, failed: 0 })
    });
}

/// Performs all lessons and drills on real processes. The arguments go to `raft-lab matrix`.
pub(crate) fn gate(arguments: &[String]) -> Result<()> {
    lab::build_programs()?;
    catalogue::perform(arguments, &[places::lessons()?, places::drills()?].concat())
}
