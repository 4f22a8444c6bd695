//! `raft-lab run --simulated`: performs scenarios on simulated members, with many seeds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::{Context, Result};
use lab_protocol::Judgement;
use lab_sim::{LabSettings, NoVerdict, Player, ScenarioLab, ScenarioRun};

use super::performance::{Performance, command_to_repeat, report_without_run};
use super::report::FinishedRun;
use super::rubric::Rubric;
use super::ways::{best_points, describe_test, drill_outcome};
use super::{Report, RunArgs};
use lab_orchestrator::cli::{Outcome, Signalled, TextOutput, printable, signalled};

/// Performs each scenario with its seeds. It prints the report of a single seed, or a
/// summary of several.
///
/// # Errors
/// The lab failed, or [`Signalled`]. A scenario that needs something that is not simulated has an
/// unknown verdict.
pub(super) async fn run(args: RunArgs, performances: Vec<Performance>) -> Result<Vec<FinishedRun>> {
    let stop = Arc::new(AtomicBool::new(false));
    let _stop_at_end = StopAtEnd(stop.clone());
    let all =
        tokio::task::spawn_blocking(move || {
            let mut runs = Vec::new();
            let is_detailed = args.seeds == 1 && !args.is_brief();
            // For each seed, the points of the best solution of the current drill.
            let mut best = BTreeMap::new();
            for (first, seeds) in args.with_seeds(&performances) {
                let mut reports = Vec::new();
                for seed in seeds.take_while(|_| !stop.load(Ordering::Relaxed)) {
                    let mut say = |line: &str| {
                        if is_detailed {
                            eprintln!("{}", printable(line));
                        }
                    };
                    let report = perform(&Performance { seed, ..first.clone() }, &mut say);
                    reports.push(report.with_context(|| {
                        format!("perform {} on simulated members", first.label())
                    })?);
                }
                let output = TextOutput::choose(args.json);
                match is_detailed {
                    true => reports.iter().for_each(|report| report.print(output)),
                    false => output.print_line(&summary(&args, first, &reports)),
                }
                for report in reports {
                    let outcome = match args.tests_drills() && first.scenario.drill.is_some() {
                        true => judge_way(first, &report, best.entry(report.seed).or_default()),
                        false => report.verdict.judgement.into(),
                    };
                    runs.push(FinishedRun {
                        name: first.label(),
                        seed: report.seed,
                        report: Ok(report),
                        outcome,
                        rubric: Rubric::of(&first.file, &first.scenario, &first.play),
                    });
                }
            }
            anyhow::Ok(runs)
        });
    tokio::select! {
        result = all => result.context("perform the scenarios")?,
        () = signalled() => Err(Signalled.into()),
    }
}

/// Judges one way to play a drill, and prints a line.
fn judge_way(performance: &Performance, report: &Report, best: &mut Option<u32>) -> Outcome {
    let Performance { name, scenario, play, .. } = performance;
    // A way that is not simulated was not played, so it was not lost.
    let is_played = report.play.is_some();
    *best = best_points(play, is_played.then_some(report), *best);
    if !is_played && play.is_as_good(scenario) {
        eprintln!("{}", printable(&format!("{name} by {play}: left out; it needs real processes")));
        return Judgement::Valid.into();
    }
    if !is_played {
        return Outcome::Unknown;
    }
    let outcome = drill_outcome(scenario, play, report, *best);
    eprintln!("{} (seed {})", describe_test(name, play, report, outcome), report.seed);
    outcome
}

/// Dropping it ends the runs: the next seed is not performed.
struct StopAtEnd(Arc<AtomicBool>);

impl Drop for StopAtEnd {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Counts the runs with each judgement. The first invalid and the first unknown one get their reason,
/// and the command that repeats them.
fn summary(args: &RunArgs, first: &Performance, reports: &[Report]) -> String {
    let (mut counts, mut details) = (Vec::new(), String::new());
    for judgement in [Judgement::Valid, Judgement::Unknown, Judgement::Invalid] {
        let mut judged = reports.iter().filter(|report| report.verdict.judgement == judgement);
        let Some(Report { verdict, seed, .. }) = judged.next() else { continue };
        counts.push(format!("{} {judgement}", 1 + judged.count()));
        let worst = verdict.checks.iter().find(|check| check.judgement == judgement);
        if let Some(check) = worst.filter(|_| judgement != Judgement::Valid) {
            let command =
                command_to_repeat(&Performance { seed: *seed, ..first.clone() }, &args.node);
            details += &format!(
                "\n  {judgement}: {}: {}\n  repeat it: {command} --simulated",
                check.check, check.because
            );
        }
    }
    let seconds: f64 = reports.iter().map(|report| report.seconds).sum();
    printable(&format!("{}: {} ({seconds:.1} s){details}", first.label(), counts.join(", ")))
}

/// Performs a scenario on simulated members.
///
/// # Errors
/// The lab failed.
fn perform(performance: &Performance, say: &mut (dyn FnMut(&str) + Send)) -> Result<Report> {
    let Performance { name, scenario, play, seed, .. } = performance;
    if scenario.puzzle.is_some() {
        return Ok(performance.perform_puzzle(say));
    }
    let (began, seed) = (Instant::now(), *seed);
    let checked = |settings: LabSettings| settings.check_flags().map(|()| settings);
    let settings = match LabSettings::of_scenario(scenario, seed).and_then(checked) {
        Ok(settings) => settings,
        Err(why) => return Ok(report_without_run(name, scenario, seed, why.to_string())),
    };
    let player = Player::Automatic(play.clone());
    let run = ScenarioRun { name: name.clone(), scenario: scenario.clone(), player };
    let (verdict, score) = match ScenarioLab::perform(settings, run, say) {
        Ok(judged) => judged,
        Err(why @ NoVerdict::NotSimulated { .. }) => {
            return Ok(report_without_run(name, scenario, seed, why.to_string()));
        }
        Err(error @ NoVerdict::Lab(_)) => return Err(error).context("perform the scenario"),
    };
    let (title, play) = (scenario.title.clone(), scenario.drill.as_ref().map(|_| play.to_string()));
    let seconds = began.elapsed().as_secs_f64();
    Ok(Report { title, play, seed, seconds, run: None, verdict, score, record: None })
}
