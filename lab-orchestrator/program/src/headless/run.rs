//! `raft-lab run` and `raft-lab matrix`: performs scenario files, and prints their reports.
//!
//! `matrix` is `run` with two differences: it always prints one line for each run, and on real etcd
//! it accepts the differences that a scenario's file explains.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use futures_util::StreamExt as _;
use indicatif::ProgressBar;
use lab_protocol::Judgement;
use lab_scenario::Scenario;

use super::args::{RunArgs, files, runs_of};
use super::grade::{GradeFile, GradedRun, Grader};
use super::junit::{JUnitFile, JUnitRun};
use super::performance::{Performance, all_runs, excluded_from_etcd};
use super::report::FinishedRun;
use super::rubric::Rubric;
use super::ways::{best_points, describe_test, drill_outcome};
use super::{Report, lines, simulated};
use lab_orchestrator::cli::{Outcome, Signalled, TextOutput, print_json, printable, wants_json};
use lab_orchestrator::engine::EngineName;

/// Performs every file and prints its report. A signal ends the lab in order, without a verdict.
///
/// # Errors
/// A file cannot be read. Later failures are part of the [`Outcome`].
pub(crate) async fn run(args: RunArgs) -> Result<Outcome> {
    let grades =
        GradeFile::prepare(args.grade.map(|Grader::Gradescope| args.grade_file.as_path()))?;
    let result = perform_all(&args, &grades).await;
    if let Err(error) = &result {
        grades.write_failure(&format!("raft-lab failed to {error:#}"))?;
    }
    result
}

async fn perform_all(args: &RunArgs, grades: &GradeFile) -> Result<Outcome> {
    let json = wants_json(args.json);
    let junit = JUnitFile::prepare(args.junit.as_deref())?;
    let performances = all_runs(&files(args)?, &junit, |file| runs_of(args, file))?;
    anyhow::ensure!(
        args.with_seeds(&performances).next().is_some(),
        "find a run for this --shard: there are more parts than runs"
    );
    let runs = if args.simulated {
        simulated::run(args.clone(), performances).await?
    } else {
        // A missing program is reported before the first run.
        for Performance { scenario, seed, .. } in
            performances.iter().filter(|it| it.scenario.puzzle.is_none())
        {
            if scenario.cluster.training || scenario.cluster.bug.is_some() {
                lab_orchestrator::scenario::plan(&args.node, scenario, *seed)?;
            }
        }
        perform_on_processes(args, &performances).await
    };
    let reports: Vec<_> = runs.iter().filter_map(|run| run.report.as_ref().ok()).collect();
    if args.is_brief() || args.without_faults {
        eprintln!("{}", lines::summary(runs.len(), &reports, args.without_faults));
    }
    if json {
        print_json(&reports);
    }
    let graded = runs.iter().map(|FinishedRun { name, rubric, report, .. }| GradedRun {
        name,
        rubric,
        report: report.as_ref().map_err(String::as_str),
    });
    grades.write(&graded.collect::<Vec<_>>())?;
    let suites = runs.iter().map(|FinishedRun { name, seed, report, outcome, .. }| match report {
        Ok(report) => JUnitRun::Judged { name, report, outcome: *outcome },
        Err(why) => JUnitRun::Failed { name, seed: *seed, why },
    });
    junit.write(&suites.collect::<Vec<_>>()).context("write the reports as JUnit's XML")?;
    Ok(lines::conclude(&runs))
}

/// Performs each run with each seed, until a signal comes. Returns the runs
/// in the order in which they began.
async fn perform_on_processes(args: &RunArgs, performances: &[Performance]) -> Vec<FinishedRun> {
    let count = args.with_seeds(performances).map(|(_, seeds)| seeds.len() as u64).sum();
    let bar = args.is_brief().then(|| lines::progress_bar(count));
    let all = args
        .with_seeds(performances)
        .flat_map(|(first, seeds)| seeds.map(|seed| Performance { seed, ..first.clone() }));
    let mut results = futures_util::stream::iter(all)
        .map(|performance| async {
            let report = perform_and_print(args, &performance, bar.as_ref()).await;
            (performance, report)
        })
        .buffered(usize::from(args.jobs));
    let mut runs = Vec::new();
    // For each seed, the points of the current drill's best solution, which is played first.
    let mut best = BTreeMap::new();
    // One line for each way in which a drill was tested.
    let mut tested = Vec::new();
    while let Some((performance, report)) = results.next().await {
        let Performance { name, scenario, play, seed, .. } = &performance;
        let best = best.entry(*seed).or_default();
        *best = best_points(play, report.as_ref().ok(), *best);
        let outcome = match &report {
            Ok(report) if args.tests_drills() && report.play.is_some() => {
                let outcome = drill_outcome(scenario, play, report, *best);
                tested.push(describe_test(name, play, report, outcome));
                outcome
            }
            Ok(report) => outcome(args, scenario, report),
            Err(_) => Outcome::LabFailed,
        };
        let is_signalled = report.as_ref().is_err_and(anyhow::Error::is::<Signalled>);
        let report = report.map_err(|error| format!("the lab failed to {error:#}"));
        let name = name_of(args, &performance);
        runs.push(FinishedRun {
            name,
            seed: *seed,
            report,
            outcome,
            rubric: Rubric::of(&performance.file, &performance.scenario, &performance.play),
        });
        if is_signalled {
            break;
        }
    }
    bar.iter().for_each(ProgressBar::finish_and_clear);
    if !tested.is_empty() {
        eprintln!("{}", tested.join("\n"));
    }
    runs
}

/// Performs one run. With a progress bar, prints one line; without one, the steps and the report.
async fn perform_and_print(
    args: &RunArgs,
    performance: &Performance,
    bar: Option<&ProgressBar>,
) -> Result<Report> {
    let Performance { name, scenario, seed, .. } = performance;
    let is_verbose = bar.is_none();
    let mut say = |line: &str| {
        if is_verbose {
            eprintln!("{}", printable(line));
        }
    };
    say(&format!("{name}: {}", scenario.title));
    let report = Box::pin(performance.perform(&args.node, &args.runs, &mut say)).await;
    match (bar, &report) {
        (Some(bar), _) => {
            let line = match &report {
                Ok(report) => lines::line(&name_of(args, performance), report),
                Err(error) => {
                    let why = format!("the lab failed to {error:#}");
                    lines::line_without_report(&name_of(args, performance), *seed, &why)
                }
            };
            bar.suspend(|| eprintln!("{}", printable(&line)));
            bar.inc(1);
        }
        (None, Ok(report)) => report.print(TextOutput::choose(args.json)),
        (None, Err(error)) => {
            eprintln!("raft-lab: {name} has no verdict, the lab failed to {error:#}");
        }
    }
    report
}

/// Returns the name of a run. `matrix` names the solution of a drill only if it plays several.
fn name_of(args: &RunArgs, performance: &Performance) -> String {
    match args.is_matrix && !args.tests_drills() {
        true => performance.name.clone(),
        false => performance.label(),
    }
}

/// Judges a run that does not test a way to play a drill.
fn outcome(args: &RunArgs, scenario: &Scenario, report: &Report) -> Outcome {
    let accepts_differences = args.is_matrix && args.node.engine == EngineName::Etcd;
    if report.run.is_none() && report.verdict.judgement == Judgement::Unknown {
        // The run was not performed, so it shows nothing, also in the counter-test.
        let is_explained = accepts_differences && excluded_from_etcd(scenario).is_some();
        return if is_explained { Outcome::Valid } else { Outcome::Unknown };
    }
    let verdict = &report.verdict;
    if args.without_faults {
        return match verdict.judgement {
            Judgement::Valid => Outcome::Invalid,
            Judgement::Unknown | Judgement::Invalid => Outcome::Valid,
        };
    }
    let mut failing = verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
    match accepts_differences && failing.all(|check| scenario.on_etcd.contains_key(&check.check)) {
        true => Outcome::Valid,
        false => verdict.judgement.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::{Args as _, Command, FromArgMatches as _};
    use lab_protocol::{Score, Verdict};

    use super::super::performance::report_without_run;
    use super::*;
    use lab_orchestrator::scenario::{Play, read_scenario};

    const SCENARIO: &str = "title = 't'\nabout = 'a'\n[[step]]\nsay = 's'\n";

    /// Reads a command line that begins with `run` or `matrix`.
    fn args(line: &str) -> RunArgs {
        let matches = RunArgs::augment_args(Command::new("run")).get_matches_from(line.split(' '));
        let args = RunArgs::from_arg_matches(&matches).expect("these arguments are sound");
        RunArgs { is_matrix: line.starts_with("matrix"), ..args }
    }

    /// Regression: `matrix --engine etcd` ended with 0 for every run that was not performed, also
    /// for one with a misspelt flag.
    #[test]
    fn a_run_that_was_not_performed_passes_only_if_its_file_says_why() {
        let excluded = format!("not_on_etcd = 'why'\n{SCENARIO}");
        let with_bug = format!("{SCENARIO}[cluster]\nbug = 'apply-skips'");
        for (line, text, expected) in [
            ("matrix a --engine etcd", SCENARIO, Outcome::Unknown),
            ("matrix a --engine etcd --without-faults", SCENARIO, Outcome::Unknown),
            ("matrix a --engine etcd", &excluded, Outcome::Valid),
            ("matrix a --engine etcd --without-faults", &excluded, Outcome::Valid),
            ("matrix a --engine etcd", &with_bug, Outcome::Valid),
            ("run a --engine etcd", &excluded, Outcome::Unknown),
        ] {
            let scenario = toml::from_str(text).expect("a scenario");
            let report = report_without_run("a", &scenario, 1, String::new());
            assert_eq!(outcome(&args(line), &scenario, &report), expected, "{line}: {text}");
        }
    }

    #[test]
    fn a_simulation_refuses_options_that_it_would_ignore() {
        let runs = |option: &str| {
            runs_of(&args(&format!("run a --simulated {option}")), "leader-failure".as_ref())
        };
        assert!(runs("--engine raft-node").is_ok());
        for option in
            ["--engine etcd", "--node x", "--node-arg=--pre-vote=false", "--check x", "-- x"]
        {
            let error = runs(option).map(drop).expect_err(option).to_string();
            assert!(error.contains("leave out --simulated"), "{error}");
        }
    }

    #[test]
    fn a_path_of_etcd_chooses_etcd_unless_an_engine_is_named() {
        let is_etcd = |line: &str| args(line).node.engine == EngineName::Etcd;
        assert!(is_etcd("run a --etcd x"));
        assert!(!is_etcd("run a") && !is_etcd("run a --etcd x --engine raft-node"));
    }

    #[test]
    fn the_timers_of_the_command_line_replace_those_of_the_scenario() {
        let args = args(
            "run a --node-arg=--election-timeout=5000 --node-arg -heartbeat-interval --node-arg 250",
        );
        let runs = runs_of(&args, "leader-failure".as_ref()).expect("a run");
        let units = runs[0].scenario.cluster.unit_lengths();
        assert_eq!((units.election_timeout.as_millis(), units.heartbeat.as_millis()), (5000, 250));
    }

    #[test]
    fn a_missing_folder_with_a_dot_never_means_the_built_in_scenarios() {
        assert!(files(&args("run scenarios")).expect("built in").len() > 1);
        let own = args("run ./scenarios");
        assert!(runs_of(&own, &files(&own).expect("a path")[0]).is_err());
    }

    #[test]
    fn only_matrix_on_etcd_accepts_a_check_that_the_file_explains() {
        for (line, check, expected) in [
            ("matrix a --engine etcd", "the engine", Outcome::Valid),
            ("matrix a --engine etcd", "another", Outcome::Unknown),
            ("matrix a", "the engine", Outcome::Unknown),
            ("run a --engine etcd --jobs 2", "the engine", Outcome::Unknown),
        ] {
            let text = format!("{SCENARIO}[on_etcd]\n'{check}' = 'why'");
            let scenario = toml::from_str(&text).expect("a scenario");
            let unknown = report_without_run("a", &scenario, 1, String::new());
            let report = Report { run: Some("runs/a".into()), ..unknown };
            assert_eq!(outcome(&args(line), &scenario, &report), expected, "{line}: {check}");
        }
    }

    /// Regression: `matrix --engine etcd --etcd /bin/false` ended with 0.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_program_that_is_not_etcd_is_a_failure_of_the_lab() {
        let args = args("matrix leader-failure --engine etcd --etcd false");
        let performances = runs_of(&args, &args.files[0]).expect("a built-in scenario");
        let runs = perform_on_processes(&args, &performances).await;
        let worst = runs.iter().map(|run| run.outcome).max().expect("a run");
        assert_eq!(worst, Outcome::LabFailed);
        let why = runs[0].report.as_ref().expect_err("no report");
        assert!(why.contains("false is not etcd"), "{why}");
    }

    #[test]
    fn another_solution_is_compared_with_the_best_one_of_its_own_drill() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR"));
        let file = file.join("../../scenarios/drills/DR-01-wait-repair-restore.toml");
        let (_, drill) = read_scenario(&file).expect("a drill");
        let won = |points| Report {
            title: String::new(),
            play: None,
            seed: 1,
            seconds: 1.0,
            run: None,
            verdict: Verdict { judgement: Judgement::Valid, ..Verdict::of("drill", Vec::new()) },
            score: Some(Score { won: true, points, harm: Vec::new(), debrief: Vec::new() }),
            record: None,
        };
        let other = Play::Other("another".into());
        let outcome = |best| drill_outcome(&drill, &other, &won(80), best);
        let best = best_points(&Play::Solution, Some(&won(70)), None);
        assert_eq!(outcome(best_points(&other, Some(&won(80)), best)), Outcome::Invalid);
        // The solution of the next drill got no verdict.
        assert_eq!(outcome(best_points(&Play::Solution, None, best)), Outcome::Valid);
    }
}
