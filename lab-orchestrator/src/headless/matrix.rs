//! `raft-lab matrix`: performs many scenarios, each in every variant and with several seeds, some
//! in parallel. It also has a counter-test: without faults, no scenario may be valid.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use futures_util::StreamExt as _;
use indicatif::{ProgressBar, ProgressStyle};
use lab_protocol::Judgement;
use lab_scenario::Scenario;

use super::Report;
use super::junit::{JUnitFile, JUnitRun};
use super::performance::{Performance, all_runs, variants};
use crate::cli::{NodeChoice, Outcome, Signalled, draw_seed, judgement_word, wants_json};
use crate::engine::EngineName;
use crate::scenario::{BuiltIn, Play, read_scenario};
use crate::security::SecurityArgs;

/// Perform many scenarios, each in all its variants and with several seeds.
#[derive(Clone, Debug, Args)]
pub struct MatrixArgs {
    /// Scenario files, directories of them, or names from `raft-lab list`.
    #[arg(required = true, value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// On real etcd a difference counts as valid where the scenario's file explains it (`on_etcd`,
    /// `not_on_etcd`).
    #[command(flatten)]
    pub node: NodeChoice,
    #[command(flatten)]
    #[expect(missing_docs, reason = "the type says it")]
    pub security: SecurityArgs,
    /// Number of seeds for each: the first one, and those that follow it.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub seeds: u32,
    /// The first seed; by default that of the scenario, or a drawn one.
    #[arg(long, value_name = "SEED")]
    pub seed: Option<u64>,
    /// Number of scenarios performed in parallel; more than there are cores seldom helps.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub jobs: u8,
    /// The counter-test: leave out every action that breaks something or changes the cluster, and
    /// the solutions of drills. None may be valid, which shows that the verdicts depend on the
    /// faults.
    #[arg(long)]
    pub without_faults: bool,
    /// Folder for recordings, one folder a run.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub runs: PathBuf,
    /// Run a second etcd client beside each scenario: it writes, deletes, takes leases and
    /// compacts. The verdicts do not depend on it.
    #[arg(long)]
    pub second_client: bool,
    /// Print the reports as JSON (also when the output is not a terminal).
    #[arg(long)]
    pub json: bool,
    /// Also write the reports to this file as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
}

/// The result of one run.
struct RunResult {
    name: String,
    seed: u64,
    /// The report, or why the lab failed.
    report: Result<Report, String>,
    outcome: Outcome,
}

impl RunResult {
    fn junit_run(&self) -> JUnitRun<'_> {
        let Self { name, seed, report, outcome: _ } = self;
        match report {
            Ok(report) => JUnitRun::Judged { name, report },
            Err(why) => JUnitRun::Failed { name, seed: *seed, why },
        }
    }
}

/// Performs all runs and prints a line for each.
///
/// # Errors
/// A file cannot be read. Later failures are part of the [`Outcome`].
pub async fn matrix(args: MatrixArgs) -> Result<Outcome> {
    let junit = JUnitFile::prepare(args.junit.as_deref())?;
    let all = all_runs(&files(&args.paths)?, &junit, |file| runs_of(&args, file))?;
    let bar = progress_bar(all.len());
    let args = Arc::new(args);
    let results = futures_util::stream::iter(all.into_iter().map(|performance| {
        let (args, bar) = (args.clone(), bar.clone());
        async move {
            let result = Box::pin(perform(&args, performance)).await;
            bar.suspend(|| eprintln!("{}", line(&result)));
            bar.inc(1);
            result
        }
    }));
    let mut finished = Vec::new();
    let mut results = results.buffered(usize::from(args.jobs));
    while let Some(result) = results.next().await {
        let signalled = matches!(&result.report, Err(why) if why.contains(SIGNAL));
        finished.push(result);
        if signalled {
            break;
        }
    }
    drop(results);
    bar.finish_and_clear();
    let worst = finished.iter().map(|result| result.outcome).max().unwrap_or(Outcome::Valid);
    eprintln!("{}", summary(&finished, args.without_faults));
    let runs: Vec<_> = finished.iter().map(RunResult::junit_run).collect();
    junit.write(&runs).context("write the reports as JUnit's XML")?;
    if wants_json(args.json) {
        let reports: Vec<_> =
            finished.iter().filter_map(|result| result.report.as_ref().ok()).collect();
        println!("{}", serde_json::to_string_pretty(&reports).context("write the reports")?);
    }
    Ok(worst)
}

/// Reads a file, and lists its runs: each variant with each seed.
fn runs_of(args: &MatrixArgs, file: &Path) -> Result<Vec<Performance>> {
    let (name, mut scenario) = read_scenario(file).context("read the scenario")?;
    args.security.add_to(&mut scenario.cluster);
    let first = args.seed.or(scenario.seed).unwrap_or_else(draw_seed);
    let mut all = Vec::new();
    for (name, variant, scenario) in variants(&name, &scenario) {
        let scenario = match args.without_faults {
            true => scenario.without_faults(),
            false => scenario,
        };
        let play = if args.without_faults { Play::Nothing } else { Play::Solution };
        for offset in 0..u64::from(args.seeds) {
            all.push(Performance {
                file: file.to_owned(),
                name: name.clone(),
                variant: variant.clone(),
                scenario: scenario.clone(),
                play: play.clone(),
                seed: first.wrapping_add(offset),
                without_faults: args.without_faults,
                second_client: args.second_client,
            });
        }
    }
    Ok(all)
}

/// The reason for a run that was ended by a signal. After such a run, no other run is performed.
/// The text continues "the lab failed to".
const SIGNAL: &str = "go on after a signal";

/// Performs one run. In the counter-test without faults, the outcome is valid if the verdict is
/// not.
async fn perform(args: &MatrixArgs, performance: Performance) -> RunResult {
    let (name, seed) = (performance.name.clone(), performance.seed);
    let on_etcd = args.node.engine == EngineName::Etcd;
    let mut silent = |_: &str| {};
    let report = Box::pin(performance.perform(&args.node, &args.runs, &mut silent)).await;
    let outcome = match (&report, args.without_faults) {
        (Err(_), _) => Outcome::LabFailed,
        (Ok(report), false) if on_etcd && is_explained(&performance.scenario, report) => {
            Outcome::Valid
        }
        (Ok(report), false) => report.verdict.judgement.into(),
        (Ok(report), true) => match report.verdict.judgement {
            Judgement::Valid => Outcome::Invalid,
            Judgement::Unknown | Judgement::Invalid => Outcome::Valid,
        },
    };
    let report = report.map_err(|error| match error.is::<Signalled>() {
        true => SIGNAL.to_owned(),
        false => format!("{error:#}"),
    });
    RunResult { name, seed, report, outcome }
}

/// Whether the scenario's file explains why the run on real etcd is not valid: why it was not
/// performed, or why each failing check fails there.
fn is_explained(scenario: &Scenario, report: &Report) -> bool {
    let mut failing =
        report.verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
    report.run.is_none() || failing.all(|check| scenario.on_etcd.contains_key(&check.check))
}

/// Returns the scenario files: each given file, and the files in each given directory, sorted by
/// name.
fn files(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            let built_in = BuiltIn::paths_in(path);
            files.extend(if built_in.is_empty() { vec![path.clone()] } else { built_in });
            continue;
        }
        let entries =
            std::fs::read_dir(path).with_context(|| format!("list {}", path.display()))?;
        let mut found = Vec::new();
        for entry in entries {
            let path = entry.context("list scenarios")?.path();
            if path.extension().is_some_and(|extension| extension == "toml") {
                found.push(path);
            }
        }
        anyhow::ensure!(!found.is_empty(), "find scenarios (*.toml) in {}", path.display());
        found.sort();
        files.extend(found);
    }
    Ok(files)
}

fn progress_bar(count: usize) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:30} {pos} of {len}, {elapsed} ({eta} left)");
    let bar = ProgressBar::new(count as u64).with_style(style.expect("a fixed template"));
    bar.enable_steady_tick(Duration::from_secs(1));
    bar
}

/// Returns the line that is printed for a run: judgement, name, seed, and the first reason why the
/// run is not valid.
fn line(result: &RunResult) -> String {
    let RunResult { name, seed, report, outcome: _ } = result;
    match report {
        Err(why) => format!("no verdict  {name}  seed {seed}  the lab failed to {why}"),
        Ok(report) => {
            let verdict = &report.verdict;
            let worst = verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
            let why = worst.max_by_key(|check| check.judgement);
            let why = why.map(|check| format!("  {}: {}", check.check, check.because));
            let word = judgement_word(verdict.judgement);
            let seconds = report.seconds;
            format!("{word:<10}  {name}  seed {seed}  {seconds:.0} s{}", why.unwrap_or_default())
        }
    }
}

fn summary(results: &[RunResult], without_faults: bool) -> String {
    let count = |wanted: Judgement| {
        let has_judgement = |result: &&RunResult| {
            result.report.as_ref().is_ok_and(|report| report.verdict.judgement == wanted)
        };
        results.iter().filter(has_judgement).count()
    };
    let failed = results.iter().filter(|result| result.report.is_err()).count();
    let mut text = format!(
        "{} runs: {} valid, {} invalid, {} unknown, {failed} without a verdict",
        results.len(),
        count(Judgement::Valid),
        count(Judgement::Invalid),
        count(Judgement::Unknown),
    );
    if without_faults {
        text.push_str("; without its faults none may be valid");
    }
    text
}
