//! `raft-lab run`: performs scenario files in order, and prints their reports.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use lab_scenario::Scenario;

use super::grade::{GradeFile, GradedRun, Grader};
use super::junit::{JUnitFile, JUnitRun};
use super::performance::{Performance, all_runs, variants};
use super::ways::{best_points, describe_test, drill_outcome};
use super::{Report, simulated};
use crate::cli::{NodeChoice, Outcome, Signalled, draw_seed, wants_json};
use crate::scenario::{Play, read_scenario};
use crate::security::SecurityArgs;

/// Perform scenarios on real processes and judge them.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Scenario files or names from `raft-lab list`, performed in this order.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    #[expect(missing_docs, reason = "the type says it")]
    pub node: NodeChoice,
    #[command(flatten)]
    #[expect(missing_docs, reason = "the type says it")]
    pub security: SecurityArgs,
    /// Seed of all random choices; by default that of the scenario, or a drawn one.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder for recordings, one folder a run; created if it is missing. `raft-lab replay` shows a
    /// recording on the page.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub runs: PathBuf,
    /// Solution to play in a drill: `solution`, `nothing`, or the name of another one in its file.
    #[arg(long, value_name = "SOLUTION", default_value = "solution")]
    pub play: String,
    /// Test each drill: each of its solutions must win it, and it must be lost with each wrong
    /// solution and without any action.
    #[arg(long, conflicts_with = "play")]
    pub every_way: bool,
    /// Only this variant of scenarios that have variants; by default all of them in order.
    #[arg(long, value_name = "NAME")]
    pub variant: Option<String>,
    /// Like --every-way, but test each drill only with its best solution and without any action.
    #[arg(long, conflicts_with_all = ["play", "every_way"])]
    pub both_ways: bool,
    /// Run a second etcd client beside each scenario: it writes, deletes, takes leases and
    /// compacts. The verdicts do not depend on it.
    #[arg(long)]
    pub second_client: bool,
    /// Perform the scenarios on simulated members: the same code, with simulated time, network and
    /// disks. A run takes about a second and is not recorded.
    #[arg(long, conflicts_with_all = ["runs", "junit", "second_client"])]
    pub simulated: bool,
    /// With `--simulated`: number of seeds with which each scenario is performed, from `--seed` on.
    /// For real processes, use `raft-lab matrix`.
    #[arg(long, value_name = "COUNT", default_value_t = 1, requires = "simulated",
        conflicts_with_all = ["runs", "junit", "second_client"],
        value_parser = clap::value_parser!(u32).range(1..))]
    pub seeds: u32,
    /// Print the reports as JSON (also when the output is not a terminal).
    #[arg(long)]
    pub json: bool,
    /// Also write the reports to this file as JUnit XML: a suite for each scenario, a case for each
    /// check.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Also write the results for an autograder: a test for each check, and 100 points for each run.
    /// A drill gets its score, another scenario all points if it is valid. If a file has mistakes,
    /// the results say which.
    #[arg(long, value_name = "GRADER", conflicts_with_all = ["every_way", "both_ways", "seeds"])]
    pub grade: Option<Grader>,
    /// The file for --grade. Gradescope reads /autograder/results/results.json.
    #[arg(long, value_name = "PATH", default_value = "results.json", requires = "grade")]
    pub grade_file: PathBuf,
}

/// Performs every file and prints its report. A signal ends the lab in order, without a verdict.
///
/// # Errors
/// A file cannot be read. Later failures are part of the [`Outcome`].
pub async fn run(args: RunArgs) -> Result<Outcome> {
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
    let mut worst = Outcome::Valid;
    let mut reports = Vec::new();
    // Points for the best solution of the current drill, which is played first. `None` if it got no
    // verdict.
    let mut best = None;
    // One line for each way in which a drill was tested.
    let mut tested = Vec::new();
    let junit = JUnitFile::prepare(args.junit.as_deref())?;
    let performances = all_runs(&args.files, &junit, |file| runs_of(args, file))?;
    if args.simulated {
        let names: Vec<_> = performances.iter().map(Performance::label).collect();
        let tests_drills = args.every_way || args.both_ways;
        let (worst, reports) = simulated::run(performances, args.seeds, json, tests_drills).await?;
        // With a file for a grader, there is one seed, so each name has one report.
        grades.write(&graded(&names, &reports).collect::<Vec<_>>())?;
        return Ok(worst);
    }
    // Name and seed of each run without a verdict, and why it has none.
    let mut failed = Vec::new();
    // Name of each report.
    let mut names = Vec::new();
    for performance in performances {
        let Performance { name, scenario, play, .. } = &performance;
        let mut say = |line: &str| eprintln!("{line}");
        say(&format!("{name}: {}", scenario.title));
        let result = Box::pin(performance.perform(&args.node, &args.runs, &mut say)).await;
        best = best_points(play, result.as_ref().ok(), best);
        match result {
            Ok(report) => {
                if !json {
                    report.print();
                }
                let is_test = (args.every_way || args.both_ways) && scenario.drill.is_some();
                let outcome = match is_test {
                    false => report.verdict.judgement.into(),
                    true => drill_outcome(scenario, play, &report, best),
                };
                if is_test {
                    tested.push(describe_test(name, play, &report, outcome));
                }
                worst = worst.max(outcome);
                names.push(performance.label());
                reports.push(report);
            }
            Err(error) => {
                worst = Outcome::LabFailed;
                eprintln!("raft-lab: {name} has no verdict, the lab failed to {error:#}");
                let why = format!("the lab failed to {error:#}");
                failed.push((performance.label(), performance.seed, why));
                if error.is::<Signalled>() {
                    break;
                }
            }
        }
    }
    if !tested.is_empty() {
        eprintln!("{}", tested.join("\n"));
    }
    if json {
        println!("{}", serde_json::to_string_pretty(&reports).context("write the reports")?);
    }
    let ungraded = failed.iter().map(|(name, _, why)| (name.as_str(), Err(why.as_str())));
    grades.write(&graded(&names, &reports).chain(ungraded).collect::<Vec<_>>())?;
    let judged = names.iter().zip(&reports).map(|(name, report)| JUnitRun::Judged { name, report });
    let failed = failed.iter().map(|(name, seed, why)| JUnitRun::Failed { name, seed: *seed, why });
    let runs: Vec<_> = judged.chain(failed).collect();
    junit.write(&runs).context("write the reports as JUnit's XML")?;
    Ok(worst)
}

fn graded<'a>(names: &'a [String], reports: &'a [Report]) -> impl Iterator<Item = GradedRun<'a>> {
    names.iter().zip(reports).map(|(name, report)| (name.as_str(), Ok(report)))
}

/// Reads a file, and lists the runs that it asks for.
fn runs_of(args: &RunArgs, file: &Path) -> Result<Vec<Performance>> {
    let (name, mut scenario) = read_scenario(file).context("read the scenario")?;
    args.security.add_to(&mut scenario.cluster);
    let mut chosen = variants(&name, &scenario);
    if let Some(wanted) = &args.variant {
        let named = scenario.variants.iter().find(|variant| variant.is_named(wanted));
        let named = named.map(|variant| &variant.name);
        chosen.retain(|(_, variant, _)| named.is_some() && variant.as_ref() == named);
    }
    if let (true, Some(wanted)) = (chosen.is_empty(), &args.variant) {
        let known: Vec<_> = scenario.variants.iter().map(|v| v.name.as_str()).collect();
        let known = known.join(", ");
        anyhow::bail!("find the variant `{wanted}` in {name}: there are [{known}]");
    }
    let mut all = Vec::new();
    for (name, variant, scenario) in chosen {
        for play in plays(args, &name, &scenario)? {
            all.push(Performance {
                file: file.to_owned(),
                name: name.clone(),
                variant: variant.clone(),
                scenario: scenario.clone(),
                play,
                seed: args.seed.or(scenario.seed).unwrap_or_else(draw_seed),
                without_faults: false,
                second_client: args.second_client,
            });
        }
    }
    Ok(all)
}

/// Lists the solutions with which a scenario is performed, in order.
fn plays(args: &RunArgs, name: &str, scenario: &Scenario) -> Result<Vec<Play>> {
    let mut all = vec![Play::Solution, Play::Nothing];
    if let Some(drill) = &scenario.drill {
        all.extend(drill.other.iter().map(|other| Play::Other(other.name.clone())));
        all.extend(drill.wrong.iter().map(|wrong| Play::Wrong(wrong.name.clone())));
    }
    if args.every_way && scenario.drill.is_some() {
        return Ok(all);
    }
    if args.both_ways && scenario.drill.is_some() {
        all.truncate(2);
        return Ok(all);
    }
    let names: Vec<_> = all.iter().map(|play| format!("`{play}`")).collect();
    let mut wrong = scenario.drill.iter().flat_map(|drill| &drill.wrong);
    let renamed = wrong.find(|wrong| wrong.earlier_names.contains(&args.play));
    let wanted = renamed.map_or(&args.play, |wrong| &wrong.name);
    let chosen = all.into_iter().find(|play| play.to_string() == *wanted);
    let chosen = chosen.with_context(|| {
        let names = names.join(", ");
        format!("find the solution `{}` in {name}: there are {names}", args.play)
    })?;
    Ok(vec![chosen])
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};
    use lab_protocol::{Judgement, Score, Verdict};

    use super::*;

    /// Returns the variant and the solution that these arguments select.
    fn selected(file: &str, arguments: [&str; 2]) -> (Option<String>, String) {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(file);
        let command = RunArgs::augment_args(Command::new("run"));
        let words = ["run".as_ref(), file.as_os_str()];
        let words = words.into_iter().chain(arguments.iter().map(AsRef::as_ref));
        let matches = command.get_matches_from(words);
        let args = RunArgs::from_arg_matches(&matches).expect("these arguments are sound");
        let runs = runs_of(&args, &file).expect("the scenario is there");
        let [run] = &runs[..] else { panic!("{} runs", runs.len()) };
        (run.variant.clone(), run.play.to_string())
    }

    #[test]
    fn earlier_names_of_variants_and_solutions_are_accepted() {
        let (variant, _) = selected("catalogue/N-06-flapping-link.toml", ["--variant", "two"]);
        assert_eq!(variant.as_deref(), Some("two election timeouts"));
        let (_, play) = selected("drills/M-12-rolling-restart.toml", ["--play", "no gate"]);
        assert_eq!(play, "without waiting");
    }

    #[test]
    fn another_solution_is_compared_with_the_best_one_of_its_own_drill() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR"));
        let file = file.join("../scenarios/drills/DR-01-wait-repair-restore.toml");
        let (_, drill) = read_scenario(&file).expect("a drill");
        let won = |points| Report {
            title: String::new(),
            play: None,
            seed: 1,
            seconds: 1.0,
            run: None,
            verdict: Verdict { judgement: Judgement::Valid, ..Verdict::of("drill", Vec::new()) },
            score: Some(Score { won: true, points, harm: Vec::new(), debrief: Vec::new() }),
        };
        let other = Play::Other("another".into());
        let outcome = |best| drill_outcome(&drill, &other, &won(80), best);
        let best = best_points(&Play::Solution, Some(&won(70)), None);
        assert_eq!(outcome(best_points(&other, Some(&won(80)), best)), Outcome::Invalid);
        // The solution of the next drill got no verdict.
        assert_eq!(outcome(best_points(&Play::Solution, None, best)), Outcome::Valid);
    }
}
