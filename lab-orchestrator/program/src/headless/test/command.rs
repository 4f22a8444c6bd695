//! Performs the situations, and prints a line for each, with the proof of a violation.

use anyhow::{Context as _, Result};
use futures_util::StreamExt as _;
use lab_check::{Proof, proof_of, suggest_declarations};
use lab_protocol::{Judgement, Numbered};

use super::args::TestArgs;
use super::situations::{self, Situation, WATCHING};
use super::suggestion::suggest;
use crate::headless::junit::{JUnitFile, JUnitRun};
use crate::headless::report::FinishedRun;
use crate::headless::{Report, lines};
use lab_orchestrator::cli::{
    Outcome, Signalled, TextOutput, draw_seed, print_json, printable, wants_json,
};
use lab_orchestrator::record;
use lab_orchestrator::report::CALLS_FILE;
use lab_orchestrator::supervisor::quoted;

/// Tests the user's program. A signal ends the lab in order, without a verdict.
///
/// # Errors
/// The JUnit file cannot be written, or the lab failed while it watched the program.
pub(crate) async fn test(args: TestArgs) -> Result<Outcome> {
    let junit = JUnitFile::prepare(args.junit.as_deref())?;
    let chosen = match (situations::choose(&args), args.missing_check()) {
        (Err(why), _) | (_, Some(why)) => Err(why),
        (Ok(_), None) if !args.has_declarations() => Err(watch(&args).await?),
        (Ok(chosen), None) => Ok(chosen),
    };
    let chosen = match chosen {
        Ok(chosen) => chosen,
        Err(why) => {
            junit.write(&[JUnitRun::Only { name: "test", result: Err(&why) }])?;
            TextOutput::Stderr.print_line(&printable(&why));
            Outcome::Unknown.print_last_line("nothing was tested");
            return Ok(Outcome::Unknown);
        }
    };
    let runs = perform_all(&args, &chosen).await;
    if wants_json(args.json) {
        print_json(&Vec::from_iter(runs.iter().filter_map(|run| run.report.as_ref().ok())));
    }
    let suites = runs.iter().map(|FinishedRun { name, seed, report, outcome, .. }| match report {
        Ok(report) => JUnitRun::Judged { name, report, outcome: *outcome },
        Err(why) => JUnitRun::Failed { name, seed: *seed, why },
    });
    junit.write(&Vec::from_iter(suites)).context("write the reports as JUnit's XML")?;
    Ok(Outcome::conclude(&Vec::from_iter(runs.iter().map(|run| run.outcome)), "situation"))
}

async fn perform(args: &TestArgs, situation: Situation, seed: u64) -> Result<Report> {
    let performance = situation.performance(args, seed)?;
    Box::pin(performance.perform(&args.node, &args.runs, &mut |_| {})).await
}

/// Runs the program without faults, and returns the text that suggests declarations.
async fn watch(args: &TestArgs) -> Result<String> {
    let report = perform(args, WATCHING, args.seed.unwrap_or_else(draw_seed)).await?;
    let declared = suggest_declarations(&events_of(&report));
    Ok(suggest(args, &declared).unwrap_or_else(|| {
        let failed = report.verdict.checks.iter().find(|check| check.judgement != Judgement::Valid);
        let why = failed.map(|check| check.because.as_str());
        let why = why.unwrap_or("its calls show no watch, lock, registration or write");
        format!("The lab suggests nothing: {why}. See `raft-lab test --help`.")
    }))
}

async fn perform_all(args: &TestArgs, chosen: &[Situation]) -> Vec<FinishedRun> {
    let seed = args.seed.unwrap_or_else(draw_seed);
    let width = chosen.iter().map(|situation| situation.name.len()).max().unwrap_or(0);
    let bar = lines::progress_bar(chosen.len() as u64);
    let mut reports = futures_util::stream::iter(chosen.iter().copied())
        .map(|situation| async move { (situation.name, perform(args, situation, seed).await) })
        .buffered(usize::from(args.jobs));
    let mut runs = Vec::new();
    while let Some((name, report)) = reports.next().await {
        let is_signalled = report.as_ref().is_err_and(anyhow::Error::is::<Signalled>);
        let report = report.map_err(|error| format!("the lab failed to {error:#}"));
        let outcome = report.as_ref().map_or(Outcome::LabFailed, |it| it.verdict.judgement.into());
        let text = report.as_ref().map_or_else(String::clone, describe);
        let line = format!("  {:<8} {name:<width$}   {text}", outcome.word());
        bar.suspend(|| TextOutput::choose(args.json).print_line(&printable(&line)));
        bar.inc(1);
        runs.push(FinishedRun {
            name: name.to_owned(),
            seed,
            report,
            outcome,
            rubric: Default::default(),
        });
        // The next situation would find the same missing program.
        if is_signalled || outcome == Outcome::LabFailed && args.jobs == 1 {
            break;
        }
    }
    bar.finish_and_clear();
    runs
}

/// The events of a run; none if it has no recording that can be read.
fn events_of(report: &Report) -> Vec<Numbered> {
    let recording = report.run.as_ref().and_then(|run| record::read(run).ok());
    recording.map(|recording| recording.events).unwrap_or_default()
}

/// Returns the sentence of a run's verdict. Unless it is valid, more lines follow.
fn describe(report: &Report) -> String {
    let verdict = &report.verdict;
    let decisive = verdict.checks.iter().find(|check| check.judgement == verdict.judgement);
    let sentence = decisive.map_or("", |check| &check.because);
    let Some(run) = report.run.as_ref().filter(|_| verdict.judgement != Judgement::Valid) else {
        return sentence.to_owned();
    };
    match proof_of(&events_of(report)).filter(|_| verdict.judgement == Judgement::Invalid) {
        Some(proof) => {
            let Proof { sentence, cure, .. } = &proof;
            let moments = Vec::from_iter(proof.lines().map(|line| format!("  {line}"))).join("\n");
            format!(
                "{sentence}\n\n{moments}\n\n  {cure}\n  Watch it: raft-lab open {}\n",
                quoted(run)
            )
        }
        None => {
            format!("{sentence}\n\n  Its output and its calls: {}\n", quoted(&run.join(CALLS_FILE)))
        }
    }
}
