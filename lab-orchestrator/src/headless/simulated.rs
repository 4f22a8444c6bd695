//! `raft-lab run --simulated`: performs scenarios on simulated members, with many seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::{Context, Result};
use lab_protocol::Judgement;
use lab_sim::{LabSettings, NoVerdict, Player, ScenarioLab, ScenarioRun};

use super::Report;
use super::performance::{Performance, report_without_run};
use super::ways::{best_points, describe_test, drill_outcome};
use crate::cli::{Outcome, Signalled, signalled};

/// Performs each scenario with a number of seeds, and prints the results. With one seed it prints
/// the whole report. With `tests_drills`, each way to play a drill must end as its file says.
/// Also returns the report of each scenario and seed.
///
/// # Errors
/// The lab failed, or [`Signalled`]. A scenario that needs something that is not simulated has an
/// unknown verdict.
pub(super) async fn run(
    performances: Vec<Performance>,
    seeds: u32,
    json: bool,
    tests_drills: bool,
) -> Result<(Outcome, Vec<Report>)> {
    let stop = Arc::new(AtomicBool::new(false));
    let _stop_at_end = StopAtEnd(stop.clone());
    let all = tokio::task::spawn_blocking(move || {
        let (mut worst, mut reports) = (Outcome::Valid, Vec::new());
        // For each seed in turn, the points of the best solution of the current drill.
        let mut best = Vec::new();
        for performance in performances {
            let earlier = reports.len();
            let summary = perform_seeds(&performance, seeds, &stop, &mut reports)?;
            if !json && seeds > 1 {
                println!("{summary}");
            } else if let (false, Some(report)) = (json, reports.last()) {
                report.print();
            }
            worst = worst.max(match tests_drills && performance.scenario.drill.is_some() {
                true => judge_way(&performance, &reports[earlier..], &mut best),
                false => summary.worst(),
            });
        }
        if json {
            println!("{}", serde_json::to_string_pretty(&reports).context("write the reports")?);
        }
        anyhow::Ok((worst, reports))
    });
    tokio::select! {
        result = all => result.context("perform the scenarios")?,
        () = signalled() => Err(Signalled.into()),
    }
}

/// Judges the runs of one way to play a drill, and prints a line for each seed.
fn judge_way(
    performance: &Performance,
    reports: &[Report],
    best: &mut Vec<Option<u32>>,
) -> Outcome {
    let Performance { name, scenario, play, .. } = performance;
    best.resize(reports.len(), None);
    let judge = |(report, best): (&Report, &mut Option<u32>)| {
        // A way that is not simulated was not played, so it was not lost.
        let is_played = report.play.is_some();
        *best = best_points(play, is_played.then_some(report), *best);
        if !is_played {
            return Outcome::Unknown;
        }
        let outcome = drill_outcome(scenario, play, report, *best);
        eprintln!("{} (seed {})", describe_test(name, play, report, outcome), report.seed);
        outcome
    };
    reports.iter().zip(best).map(judge).max().unwrap_or(Outcome::Valid)
}

/// Dropping it ends the runs: the next seed is not performed.
struct StopAtEnd(Arc<AtomicBool>);

impl Drop for StopAtEnd {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Results of a scenario with several seeds.
#[derive(Debug)]
struct Summary {
    name: String,
    file: PathBuf,
    /// For each judgement the number of runs, and the first seed and reason.
    judgements: BTreeMap<Judgement, (u32, u64, String)>,
    seconds: f64,
}

impl Summary {
    fn worst(&self) -> Outcome {
        self.judgements.keys().next_back().map_or(Outcome::Valid, |judgement| (*judgement).into())
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts =
            self.judgements.iter().map(|(judgement, (runs, ..))| format!("{runs} {judgement}"));
        let counts = counts.collect::<Vec<_>>().join(", ");
        write!(f, "{}: {counts} ({:.1} s)", self.name, self.seconds)?;
        for (judgement, (_, seed, why)) in &self.judgements {
            if *judgement != Judgement::Valid {
                let file = self.file.display();
                write!(f, "\n  {judgement}: {why}")?;
                write!(f, "\n  repeat it: raft-lab run --simulated {file} --seed {seed}")?;
            }
        }
        Ok(())
    }
}

fn perform_seeds(
    performance: &Performance,
    seeds: u32,
    stop: &AtomicBool,
    reports: &mut Vec<Report>,
) -> Result<Summary> {
    let began = Instant::now();
    let name = performance.label();
    let mut judgements = BTreeMap::new();
    for seed in (performance.seed..).take(seeds as usize) {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let mut say = |line: &str| {
            if seeds == 1 {
                eprintln!("{line}");
            }
        };
        let performance = Performance { seed, ..performance.clone() };
        let report = perform(&performance, &mut say)
            .with_context(|| format!("perform {name} on simulated members"))?;
        let judgement = report.verdict.judgement;
        let first = || {
            let checks = &report.verdict.checks;
            let worst = checks.iter().find(|check| check.judgement == judgement);
            let why = worst.map(|check| format!("{}: {}", check.check, check.because));
            (0, seed, why.unwrap_or_default())
        };
        judgements.entry(judgement).or_insert_with(first).0 += 1;
        reports.push(report);
    }
    let (file, seconds) = (performance.file.clone(), began.elapsed().as_secs_f64());
    Ok(Summary { name, file, judgements, seconds })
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
    let settings = match LabSettings::of_scenario(scenario, seed) {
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
    Ok(Report { title, play, seed, seconds, run: None, verdict, score })
}
