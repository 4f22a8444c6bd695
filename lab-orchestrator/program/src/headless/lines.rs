//! The short output of many runs: a progress bar, a line for each run, a summary and the last line.

use std::cmp::Reverse;
use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use lab_protocol::Judgement;

use super::Report;
use super::report::FinishedRun;
use lab_orchestrator::cli::{Outcome, TextOutput, judgement_word, printable};
use lab_orchestrator::report::REPORT_FILE;

/// Maximum number of failed runs that the end of a command names.
const MAX_REPEATED_RUNS: usize = 10;

pub(super) fn progress_bar(count: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:30} {pos} of {len}, {elapsed} ({eta} left)");
    let bar = ProgressBar::new(count).with_style(style.expect("a fixed template"));
    bar.enable_steady_tick(Duration::from_secs(1));
    bar
}

/// Returns the line that is printed for a run: judgement, name, seed, and the first reason why the
/// run is not valid.
pub(super) fn line(name: &str, report: &Report) -> String {
    let Report { verdict, seed, seconds, .. } = report;
    let worst = verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
    let why = match report.record {
        // The user's own check is the last one, and fails after most other failures.
        Some(_) => worst.rev().max_by_key(|check| check.judgement),
        None => worst.max_by_key(|check| check.judgement),
    };
    let why = why.map(|check| format!("  {}: {}", check.check, check.because));
    let word = judgement_word(verdict.judgement);
    format!("{word:<10}  {name}  seed {seed}  {seconds:.0} s{}", why.unwrap_or_default())
}

/// Returns the line for a run in which the lab failed.
pub(super) fn line_without_report(name: &str, seed: u64, why: &str) -> String {
    format!("no verdict  {name}  seed {seed}  {why}")
}

/// Prints the end of a command: the worst runs again, because other output has followed them, and
/// the last line. Returns the outcome of the command.
pub(super) fn conclude(runs: &[FinishedRun]) -> Outcome {
    let mut failed: Vec<_> = runs.iter().filter(|run| run.outcome != Outcome::Valid).collect();
    failed.sort_by_key(|run| Reverse(run.outcome));
    for FinishedRun { name, seed, report, outcome, .. } in
        failed.into_iter().take(MAX_REPEATED_RUNS)
    {
        let line = match report {
            Ok(report) if *outcome == report.verdict.judgement.into() => line(name, report),
            Ok(report) => format!(
                "{:<10}  {name}  seed {seed}  the run is {}, but the command expects another end",
                outcome.word(),
                report.verdict.judgement
            ),
            Err(why) => line_without_report(name, *seed, why),
        };
        TextOutput::Stderr.print_line(&printable(&line));
    }
    if let [
        FinishedRun { report: Ok(Report { record: Some(_), run: Some(run), .. }), outcome, .. },
    ] = runs
    {
        outcome.print_last_line(&format!("the record is {}", run.join(REPORT_FILE).display()));
        return *outcome;
    }
    let outcomes: Vec<_> = runs.iter().map(|run| run.outcome).collect();
    Outcome::conclude(&outcomes, "run")
}

/// Counts the verdicts of a number of `runs`, of which some have no report.
pub(super) fn summary(runs: usize, reports: &[&Report], without_faults: bool) -> String {
    let count = |wanted| reports.iter().filter(|it| it.verdict.judgement == wanted).count();
    let failed = runs - reports.len();
    let mut text = format!(
        "{runs} runs: {} valid, {} invalid, {} unknown, {failed} without a verdict",
        count(Judgement::Valid),
        count(Judgement::Invalid),
        count(Judgement::Unknown),
    );
    if without_faults {
        text.push_str("; without its faults none may be valid");
    }
    text
}
