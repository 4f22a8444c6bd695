//! `cargo gate simulated`: performs all scenario files on simulated members, each drill in every way.
//!
//! On real processes every file is valid. Here it must be valid too, or name the thing that is not
//! simulated.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::command::{PlainCommand, say};
use crate::{catalogue, lab, places, verdict};

/// Minimum numbers of valid files, and of drills among them.
const MIN_VALID: (usize, usize) = (80, 10);

/// Performs all files, or those whose names begin with one of the arguments. Arguments with a
/// leading `-`, such as `--seeds=10`, are passed to `raft-lab run`.
pub(crate) fn gate(arguments: &[String]) -> Result<()> {
    let (mut flags, files) = catalogue::chosen(arguments)?;
    let is_complete = flags.len() == arguments.len();
    if !flags.iter().any(|flag| flag.starts_with("--seed=")) {
        flags.push("--seed=1".into());
    }
    let training = "--features lab-orchestrator/training --bin raft-lab";
    PlainCommand::cargo(&format!("build --release {} {training}", lab::PACKAGES)).run()?;
    let (mut valid, mut missing, mut wrong) = (Vec::new(), Vec::new(), Vec::new());
    for file in &files {
        match perform(file, &flags) {
            Ok(None) => valid.push(file),
            Ok(Some(why)) => missing.push(format!("{}:\n{why}", file.display())),
            Err(error) => wrong.push(format!("{}: {error:#}", file.display())),
        }
    }
    let drills = places::drills()?.iter().filter(|drill| valid.contains(drill)).count();
    let (valid, all) = (valid.len(), files.len());
    say(&format!("simulated: {valid} of {all} files are valid, among them {drills} drills"));
    missing.iter().for_each(|text| say(&format!("simulated: {text}")));
    ensure!(wrong.is_empty(), "see the verdicts of real processes:\n{}", wrong.join("\n"));
    let (min_files, min_drills) = MIN_VALID;
    ensure!(
        !is_complete || (valid >= min_files && drills >= min_drills),
        "see at least {min_files} valid files and {min_drills} drills"
    );
    Ok(())
}

/// Performs one file. Returns `None` if it is valid, or else the things that are not simulated.
fn perform(file: &Path, flags: &[String]) -> Result<Option<String>> {
    let program = places::release("raft-lab").display().to_string();
    let (status, printed) = PlainCommand::new(program, ["run", "--simulated", "--every-way"])
        .with(flags.iter().cloned())
        .with([file.display().to_string()])
        .run_and_read()?;
    if status.success() {
        return Ok(None);
    }
    let verdicts = verdict::read(&printed)?;
    let results = verdicts.iter().flat_map(|verdict| verdict.because.lines());
    let others: Vec<_> = results.filter(|line| !line.trim().starts_with("valid")).collect();
    let is_named = !others.is_empty() && others.iter().all(|line| line.contains("not simulated"));
    ensure!(is_named, "{status}\n{}", others.join("\n"));
    Ok(Some(others.join("\n")))
}
