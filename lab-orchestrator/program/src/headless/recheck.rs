//! `raft-lab check` and `raft-lab check-file`: judge a recording again, and check scenario files.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use lab_protocol::{CheckResult, Event, Judgement, Numbered, ProgramEvent, Verdict};

use super::performance::{SCENARIO_FILE, VARIANT_FILE, write_report};
use super::runbook::RECORD_FILE;
use lab_orchestrator::cli::{Judged, Outcome, print_line, print_result, printable};
use lab_orchestrator::record;
use lab_orchestrator::report::REPORT_FILE;
use lab_orchestrator::scenario::{read_recorded, read_scenario, scenario_warnings};

/// The releases whose rules for programs no longer exist.
const EARLIER_RULES: [&str; 3] = ["0.1.0", "0.2.0", "0.3.0"];

/// Judges a recording again, with the scenario in its folder or with the scenario file `other`.
///
/// If `report` is set, writes the verdict, the clients' history and the report in the folder again.
///
/// # Errors
/// The scenario or the recording cannot be read, or a file cannot be written.
pub(crate) fn judge_recording(
    run: &Path,
    other: Option<&Path>,
    (json, report): (bool, bool),
) -> Result<Judged> {
    let shown = run.display();
    anyhow::ensure!(
        run.is_dir(),
        "find the folder {shown}; `raft-lab list runs` lists recorded runs"
    );
    let recording = record::read(run).context("read the recording")?;
    if recording.torn {
        eprintln!("the recording's end is missing; everything before it is judged");
    }
    let (title, verdict) = match final_verdict(&recording.events).filter(|_| other.is_none()) {
        Some(verdict) => {
            eprintln!("its programs were judged by earlier rules, so this is the recorded verdict");
            (verdict.scenario.clone(), verdict.clone())
        }
        None => judge_again(run, other, &recording.events)?,
    };
    if report {
        let score = recording.events.iter().rev().find_map(|numbered| match &numbered.event {
            Event::Scored(score) => Some(score.as_ref()),
            _ => None,
        });
        record::save_verdict(&verdict, run).context("save the verdict")?;
        // The record of a runbook has facts that the journal lacks, so it is never replaced.
        let page = match run.join(RECORD_FILE).exists() {
            true => run.join(REPORT_FILE),
            false => write_report(run, &title, &recording.events, (&verdict, score))?,
        };
        eprintln!("report: {}", page.display());
    }
    print_result(json, &verdict, &verdict);
    Ok(verdict.into())
}

/// Returns the recorded verdict of a run that cannot be judged again: an earlier release has judged a
/// user's program, by fields of the scenario that no longer exist.
fn final_verdict(events: &[Numbered]) -> Option<&Verdict> {
    let mut is_earlier = false;
    let mut has_program = false;
    for numbered in events {
        match &numbered.event {
            Event::RunStarted { version, .. } => is_earlier = EARLIER_RULES.contains(&&version[..]),
            Event::Program { event: ProgramEvent::Planned(name), .. } => {
                has_program |= name != lab_scenario::API_SERVER;
            }
            Event::Judged(verdict) if is_earlier && has_program => return Some(verdict),
            _ => {}
        }
    }
    None
}

/// Returns the title of the scenario, and the verdict of its checks on these events.
fn judge_again(run: &Path, other: Option<&Path>, events: &[Numbered]) -> Result<(String, Verdict)> {
    let read = match other {
        Some(file) => read_scenario(file).map_err(Into::into),
        None => read_recorded(&run.join(SCENARIO_FILE)).map(|read| ("scenario".to_owned(), read)),
    };
    let (stem, scenario) = read.with_context(|| {
        format!("judge {}; give the scenario that was performed with --scenario", run.display())
    })?;
    let variant = std::fs::read_to_string(run.join(VARIANT_FILE)).ok();
    let variant = variant.and_then(|name| scenario.variants.iter().find(|v| v.name == name));
    let scenario = variant.map_or_else(|| scenario.clone(), |variant| scenario.with(variant));
    let name = match other {
        Some(_) => stem,
        None => run.file_name().map_or(stem, |name| name.to_string_lossy().into_owned()),
    };
    // After the verdict the lab ends its members. To some checks that would look like a failure.
    let judged = events.iter().take_while(|it| !matches!(it.event, Event::Judged(_)));
    let mut checks = lab_check::judge(&name, &scenario, judged).checks;
    let recorded = events.iter().find_map(|numbered| match &numbered.event {
        Event::Judged(verdict) if other.is_none() => Some(&verdict.checks),
        _ => None,
    });
    // Only the recorded verdict knows of a step or a script that failed.
    let failed = recorded.into_iter().flatten().filter(|it| it.judgement != Judgement::Valid);
    let is_of_step = |result: &&CheckResult| checks.iter().all(|it| it.check != result.check);
    let steps = Vec::from_iter(failed.filter(is_of_step).cloned());
    checks.extend(steps.iter().cloned());
    lab_check::excuse_after_refusal(&scenario, &steps, &mut checks);
    Ok((scenario.title, Verdict::of(&name, checks)))
}

/// Check scenario files without performing them.
#[derive(Clone, Debug, Args)]
pub(crate) struct CheckFileArgs {
    /// Scenario files.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Treat warnings as errors: faults that are never healed, unused names, checks that cannot
    /// fail or never hold, waits that are too short.
    #[arg(long)]
    pub strict: bool,
}

/// Reads every file, and prints the numbers of its steps, checks and expectations, and its
/// warnings.
pub(crate) fn check_files(args: &CheckFileArgs) -> Outcome {
    let outcomes: Vec<_> = args.files.iter().map(|file| check_one(file, args.strict)).collect();
    let files = outcomes.len();
    let plural_s = if files == 1 { "" } else { "s" };
    // A file with mistakes has the exit code of a failed lab, but for its author it is invalid.
    match outcomes.iter().filter(|outcome| **outcome != Outcome::Valid).count() {
        0 => Outcome::Valid.print_last_line(&format!("{files} of {files} file{plural_s}")),
        wrong => Outcome::Invalid.print_last_line(&format!("{wrong} of {files} file{plural_s}")),
    }
    outcomes.into_iter().max().unwrap_or(Outcome::Valid)
}

fn check_one(file: &Path, is_strict: bool) -> Outcome {
    let read = read_scenario(file)
        .and_then(|(name, scenario)| Ok((name, scenario, scenario_warnings(file)?)));
    let (name, scenario, warnings) = match read {
        Ok(read) => read,
        Err(error) => {
            eprintln!("{}", printable(&format!("{:#}", anyhow::Error::from(error))));
            return Outcome::LabFailed;
        }
    };
    let of_programs = scenario.programs.iter().flat_map(|program| program.check_names());
    let checks = scenario.checks.names().len() + of_programs.count();
    let (steps, expected) = (scenario.steps.len(), scenario.expectations.len());
    print_line(&format!("{name}: {steps} steps, {checks} checks, {expected} expectations"));
    for (place, why) in &warnings {
        print_line(&printable(&format!("{place}: {why}")));
    }
    if is_strict && !warnings.is_empty() { Outcome::Invalid } else { Outcome::Valid }
}
