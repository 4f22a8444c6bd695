//! Makes a test of each run of each scenario file.
//!
//! A run must be valid, and a way to play a drill must end as its file says. A run that
//! `not-simulated.txt` names must be refused for the listed reason.

use lab_core::runner::Play;
use lab_protocol::Judgement;
use lab_sim::NoVerdict;
use libtest_mimic::{Arguments, Failed, Trial};
use testkit::long;

use crate::files::{self, Run, describe, perform};
use crate::not_simulated;

/// The seeds of a run.
#[derive(Clone, Copy)]
struct Seeds {
    first: u64,
    count: usize,
}

impl Seeds {
    /// Returns as many seeds as `RAFTLAB_SEEDS` says, or else `count`.
    fn new(count: usize) -> Result<Self, Failed> {
        let count = match std::env::var("RAFTLAB_SEEDS") {
            Ok(text) => parse_count("RAFTLAB_SEEDS", &text)?,
            Err(_) => count,
        };
        Ok(Self { first: 1, count })
    }
}

fn parse_count(name: &str, text: &str) -> Result<usize, Failed> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| format!("{name} needs a number above 0, not `{text}`").into())
}

/// Returns a test for each run. A file with a mistake gets one test, which fails.
pub(crate) fn tests(arguments: &Arguments) -> Vec<Trial> {
    // nextest starts this program for each test, with its exact name. Then one file is enough.
    let exact = arguments.filter.as_ref().filter(|_| arguments.exact);
    let mut tests = Vec::new();
    for file in files::all() {
        let name = format!("scenarios::{}", file.trim_end_matches(".toml").replace('/', "::"));
        if exact.is_some_and(|exact| !exact.starts_with(&name)) {
            continue;
        }
        match Run::all_of(&file) {
            Ok(runs) => tests.extend(runs.into_iter().map(|run| {
                let names = run
                    .names()
                    .map(|name| format!("::{}", name.replace(' ', "-").replace([',', '\''], "")));
                let name = name.clone() + &names.collect::<String>();
                Trial::test(name, move || check_all(&[run], Seeds::new(1)?))
            })),
            Err(mistakes) => tests.push(Trial::test(name, || Err(mistakes))),
        }
    }
    tests
}

/// Returns a test for each file.
///
/// The arguments of the long test `simulated` choose files by the beginnings of their names. They can
/// also be `--seed=FIRST`, `--seeds=COUNT` and `--variant=NAME`.
pub(crate) fn long_tests() -> Vec<Trial> {
    let (flags, wanted): (Vec<_>, Vec<_>) =
        long::arguments().into_iter().partition(|argument| argument.starts_with('-'));
    let mut tests = Vec::new();
    for file in files::all() {
        let name = file.rsplit('/').next().unwrap_or(&file).trim_end_matches(".toml");
        if wanted.is_empty() || wanted.iter().any(|wanted| name.starts_with(wanted)) {
            let (name, flags) = (format!("long::simulated::{name}"), flags.clone());
            tests.push(Trial::test(name, move || check_file(&file, &flags)));
        }
    }
    tests
}

fn check_file(file: &str, flags: &[String]) -> Result<(), Failed> {
    let (mut runs, mut seeds) = (Run::all_of(file)?, Seeds::new(long::length(3, 20))?);
    for flag in flags {
        match flag.split_once('=') {
            Some(("--seed", first)) => seeds.first = first.parse()?,
            Some(("--seeds", count)) => seeds.count = parse_count("--seeds", count)?,
            Some(("--variant", name)) => runs.retain(|run| run.variant.as_deref() == Some(name)),
            _ => {
                return Err(format!("`{flag}` is not --seed=N, --seeds=N or --variant=NAME").into());
            }
        }
    }
    if runs.is_empty() {
        return Err(format!("{file} has no such variant").into());
    }
    check_all(&runs, seeds)
}

/// Performs each run with each seed. Reports all failures, each with the command that repeats it.
fn check_all(runs: &[Run], seeds: Seeds) -> Result<(), Failed> {
    let mut failures = Vec::new();
    for run in runs {
        for seed in (seeds.first..).take(seeds.count) {
            if let Err(why) = check(run, seed) {
                failures.push(format!("{why}\n  repeat it: {}", command(run, seed)));
            }
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

fn check(run: &Run, seed: u64) -> Result<(), String> {
    let Run { scenario, way, .. } = run;
    let result = perform(scenario, way.as_ref().unwrap_or(&Play::Solution), seed);
    let (verdict, score) = match result {
        Ok(judged) => judged,
        Err(NoVerdict::NotSimulated { missing, .. }) => {
            return not_simulated::check_run(run, Some(&missing.what));
        }
        Err(error @ NoVerdict::Lab(_)) => return Err(format!("no verdict: {error}")),
    };
    not_simulated::check_run(run, None)?;
    let Some(play) = way else {
        return if verdict.judgement == Judgement::Valid {
            Ok(())
        } else {
            Err(describe(&verdict))
        };
    };
    // The best solution has a test of its own, which reports if it has no verdict.
    let best = matches!(play, Play::Other(_)).then(|| perform(scenario, &Play::Solution, seed));
    let best_points = best.and_then(|result| Some(result.ok()?.1?.points));
    if play.ended_as_expected(scenario, &verdict, score.as_ref(), best_points) {
        return Ok(());
    }
    Err(format!("the drill did not end as its file says: {}\n  {score:?}", describe(&verdict)))
}

/// Returns the command that repeats a run.
fn command(run: &Run, seed: u64) -> String {
    let quoted = |name: &str| shlex::try_quote(name).expect("no zero byte").into_owned();
    let mut line = format!("raft-lab run --simulated scenarios/{} --seed {seed}", run.file);
    line.extend(run.variant.iter().map(|name| format!(" --variant {}", quoted(name))));
    line.extend(run.way.iter().map(|way| format!(" --play {}", quoted(&way.to_string()))));
    line
}
