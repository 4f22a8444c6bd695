//! The options of `raft-lab run` and `raft-lab matrix`, and the runs that they ask for.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use lab_scenario::{Scenario, Span};

use super::grade::Grader;
use super::performance::{Performance, variants};
use super::programs::ProgramArgs;
use super::runbook::{Runbook, RunbookArgs};
use lab_orchestrator::cli::{NodeChoice, draw_seed, numeric_flag};
use lab_orchestrator::engine::EngineName;
use lab_orchestrator::scenario::{BuiltIn, Group, Play, read_scenario};
use lab_orchestrator::security::SecurityArgs;

/// Perform scenarios on real processes and judge them.
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArgs {
    /// Scenario files, directories of them, or names from `raft-lab list`, performed in this order.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub node: NodeChoice,
    #[command(flatten)]
    pub security: SecurityArgs,
    /// Seed of all random choices; by default that of the scenario, or a drawn one.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder for recordings, one folder a run; created if it is missing. `raft-lab replay` shows a
    /// recording on the page.
    #[arg(long, value_name = "DIR", default_value = "runs", help_heading = "Results")]
    pub runs: PathBuf,
    /// Solution to play in a drill: `solution`, `nothing`, or the name of another one in its file.
    #[arg(long, value_name = "SOLUTION", default_value = "solution", help_heading = "Drills")]
    pub play: String,
    /// Let this script solve the drill. `raft-lab drill --help` has more options for it.
    #[arg(long, value_name = "SCRIPT", value_parser = super::runbook::script_path,
    conflicts_with_all = ["play", "every_way", "both_ways", "simulated", "without_faults"], help_heading = "Drills")]
    pub solution: Option<PathBuf>,
    /// Test each drill: each of its solutions must win it, and it must be lost with each wrong
    /// solution and without any action.
    #[arg(long, conflicts_with = "play", help_heading = "Drills")]
    pub every_way: bool,
    /// Only this variant of scenarios that have variants; by default all of them in order.
    #[arg(long, value_name = "NAME", help_heading = "Kinds of runs")]
    pub variant: Option<String>,
    /// Like --every-way, but test each drill only with its best solution and without any action.
    #[arg(long, conflicts_with_all = ["play", "every_way"], help_heading = "Kinds of runs")]
    pub both_ways: bool,
    /// Run a second etcd client beside each scenario: it writes, deletes, takes leases and
    /// compacts. The verdicts do not depend on it.
    #[arg(long, help_heading = "Kinds of runs")]
    pub second_client: bool,
    /// Perform the scenarios on simulated members: the same code, with simulated time, network and
    /// disks. A run takes about a second and is not recorded.
    #[arg(long, conflicts_with_all = ["runs", "second_client"])]
    pub simulated: bool,
    /// Number of seeds with which each scenario is performed, from `--seed` on.
    #[arg(long, value_name = "COUNT", default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..), help_heading = "Kinds of runs")]
    pub seeds: u32,
    /// Perform only part K of N, such as 2/4. The N parts of the same command have each variant
    /// with each seed once. Give --seed too, so that all parts count from the same seed.
    #[arg(long, value_name = "K/N", default_value = "1/1", value_parser = shard, conflicts_with = "grade", help_heading = "Kinds of runs")]
    pub shard: (u32, u32),
    /// Number of runs performed in parallel; more than there are cores seldom helps. With more than
    /// one, a line is printed for each run, in place of its steps and its report.
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with = "simulated",
        value_parser = clap::value_parser!(u8).range(1..=16))]
    pub jobs: u8,
    /// The counter-test: leave out every action that breaks something or changes the cluster, and
    /// the solutions of drills. None may be valid, which shows that the verdicts depend on the
    /// faults.
    #[arg(long, conflicts_with_all = ["play", "every_way", "both_ways", "simulated", "grade"], help_heading = "Kinds of runs")]
    pub without_faults: bool,
    /// Time limit of waits, such as 60s. It replaces the time that a program has for its recovery.
    /// Every other wait gets at least this time.
    #[arg(long, value_name = "TIME", conflicts_with = "simulated")]
    pub within: Option<Span>,
    /// Print the reports as JSON (also when the output is not a terminal).
    #[arg(long, help_heading = "Results")]
    pub json: bool,
    /// Also write the reports to this file as JUnit XML: a suite for each scenario, a case for each
    /// check.
    #[arg(long, value_name = "FILE", help_heading = "Results")]
    pub junit: Option<PathBuf>,
    /// Also write the results for an autograder: a test for each check, and 100 points for each file.
    /// Expectations can have `points`. Without them a drill gets its score, and another scenario all
    /// points if it is valid.
    #[arg(long, value_name = "GRADER", conflicts_with_all = ["every_way", "both_ways", "seeds"], help_heading = "Results")]
    pub grade: Option<Grader>,
    /// The file for --grade. Gradescope reads /autograder/results/results.json.
    #[arg(
        long,
        value_name = "PATH",
        default_value = "results.json",
        requires = "grade",
        help_heading = "Results"
    )]
    pub grade_file: PathBuf,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// Whether the command was called `matrix`.
    #[arg(skip)]
    pub is_matrix: bool,
    /// The options of `raft-lab drill`.
    #[arg(skip)]
    pub runbook: RunbookArgs,
}

fn shard(text: &str) -> Result<(u32, u32), &'static str> {
    let numbers = text
        .split_once('/')
        .and_then(|(k, n)| Some((k.trim().parse().ok()?, n.trim().parse().ok()?)));
    numbers
        .filter(|(part, parts)| (1..=*parts).contains(part))
        .ok_or("write K/N with K from 1 to N, such as 2/4")
}

impl RunArgs {
    /// Returns each of these runs with its seeds in this shard. The ways to play a drill are compared
    /// with each other, so they have the same seeds.
    pub(super) fn with_seeds<'a>(
        &self,
        all: &'a [Performance],
    ) -> impl Iterator<Item = (&'a Performance, impl ExactSizeIterator<Item = u64> + use<'a>)> + use<'a>
    {
        let (part, parts, seeds) = (u64::from(self.shard.0), u64::from(self.shard.1), self.seeds);
        let variants = (0..).zip(all.chunk_by(|a, b| (&a.file, &a.name) == (&b.file, &b.name)));
        let runs =
            variants.flat_map(|(position, ways)| ways.iter().map(move |way| (position, way)));
        runs.map(move |(position, first): (u64, _)| {
            let skipped = (part - 1 + parts - position * u64::from(seeds) % parts) % parts;
            let offsets = (0..seeds).skip(skipped as usize).step_by(parts as usize);
            (first, offsets.map(move |offset| first.seed.wrapping_add(offset.into())))
        })
        .filter(|(_, seeds)| seeds.len() > 0)
    }

    /// Names an option that only real processes can obey.
    fn option_for_processes(&self) -> Option<&'static str> {
        let options = [
            (self.node.engine == EngineName::Etcd, "--engine etcd"),
            (self.node.node.is_some(), "--node"),
            (!self.node.node_args.is_empty(), "--node-arg"),
            (self.programs.has_own_command(), "your program or its --check"),
        ];
        options.into_iter().find_map(|(is_given, name)| is_given.then_some(name))
    }

    /// Whether each way to play a drill must end as its file says.
    pub(super) fn tests_drills(&self) -> bool {
        self.every_way || self.both_ways
    }

    /// Whether one line is printed for each run, in place of its steps and its report.
    pub(super) fn is_brief(&self) -> bool {
        self.is_matrix || self.jobs > 1
    }
}

/// Returns the scenario files: each given file, and the files in each given directory, sorted by
/// name.
pub(super) fn files(args: &RunArgs) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in &args.files {
        // For `run`, a directory does not hide a built-in scenario with the same name.
        let is_name = || !args.is_matrix && matches!(BuiltIn::meant_by(path, None), Some(Ok(_)));
        if !path.is_dir() || is_name() {
            let built_in = BuiltIn::paths_in(path);
            if !built_in.is_empty() {
                eprintln!(
                    "There is no folder {0} here, so the built-in scenarios of that name run. For \
                     your own files, write ./{0}",
                    path.display()
                );
            }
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
            } else if path.is_dir() {
                eprintln!("left out: the folder {}; name it to perform its files", path.display());
            }
        }
        anyhow::ensure!(!found.is_empty(), "find scenarios (*.toml) in {}", path.display());
        found.sort();
        files.extend(found);
    }
    Ok(files)
}

/// Reads a file, and lists the runs that it asks for, each with its first seed.
pub(super) fn runs_of(args: &RunArgs, file: &Path) -> Result<Vec<Performance>> {
    let (name, mut scenario) = read_scenario(file).context("read the scenario")?;
    anyhow::ensure!(
        !matches!(BuiltIn::meant_by(file, None), Some(Ok(found)) if found.is_in(Group::Situations)),
        "run {name}: it is a situation for `raft-lab test --only {name} -- COMMAND`"
    );
    anyhow::ensure!(
        args.solution.is_none() || scenario.drill.is_some(),
        "use --solution: {name} is no drill; `raft-lab list` names the drills"
    );
    let mut programs = args.programs.clone();
    let runbook = args.solution.clone().map(|script| Runbook {
        script,
        args: args.runbook.clone(),
        check: scenario.programs.is_empty().then(|| programs.take_check()).flatten(),
        is_verbose: !args.is_brief(),
    });
    if !args.simulated {
        programs.plans(file, &scenario, args.within)?;
    } else if let Some(option) = args.option_for_processes() {
        anyhow::bail!("use {option} in a simulation: leave out --simulated to run real processes");
    }
    // The timers go into the scenario, because its times in `ET` and its checks depend on them.
    let given = |flag| numeric_flag(&args.node.node_args, flag);
    let cluster = &mut scenario.cluster;
    cluster.election_timeout =
        given("election-timeout").map_or(cluster.election_timeout, Span::Millis);
    cluster.heartbeat = given("heartbeat-interval").map_or(cluster.heartbeat, Span::Millis);
    args.security.add_to(&mut scenario.cluster);
    scenario.cluster.passwords |= args.programs.passwords;
    let mut chosen = variants(&name, &scenario);
    if let Some(wanted) = &args.variant {
        let named = scenario.variants.iter().find(|variant| variant.name == *wanted);
        let named = named.map(|variant| &variant.name);
        chosen.retain(|(_, variant, _)| named.is_some() && variant.as_ref() == named);
    }
    if let (true, Some(wanted)) = (chosen.is_empty(), &args.variant) {
        let known: Vec<_> = scenario.variants.iter().map(|v| v.name.as_str()).collect();
        let known = known.join(", ");
        anyhow::bail!("find the variant `{wanted}` in {name}: there are [{known}]");
    }
    let seed = args.seed.or(scenario.seed).unwrap_or_else(draw_seed);
    let mut all = Vec::new();
    for (name, variant, scenario) in chosen {
        let mut scenario = if args.without_faults { scenario.without_faults() } else { scenario };
        runbook.iter().try_for_each(|runbook| runbook.adapt(&name, &mut scenario))?;
        for play in plays(args, &name, &scenario)? {
            all.push(Performance {
                file: file.to_owned(),
                name: name.clone(),
                variant: variant.clone(),
                scenario: scenario.clone(),
                play,
                seed,
                runbook: runbook.clone(),
                programs: programs.clone(),
                within: args.within,
                without_faults: args.without_faults,
                second_client: args.second_client,
                test: None,
            });
        }
    }
    Ok(all)
}

/// Lists the solutions with which a scenario is performed, in order.
fn plays(args: &RunArgs, name: &str, scenario: &Scenario) -> Result<Vec<Play>> {
    if args.without_faults {
        return Ok(vec![Play::Nothing]);
    }
    if let Some(script) = &args.solution {
        return Ok(vec![Play::Other(script.file_name().unwrap_or_default().display().to_string())]);
    }
    let has_solution = scenario.drill.as_ref().is_none_or(|drill| !drill.solution.is_empty());
    anyhow::ensure!(
        has_solution || args.play != Play::Solution.to_string(),
        "perform {name}: it has no solution of its own; give your runbook with --solution, write one \
         with `raft-lab drill NAME --new`, or play it with `raft-lab up --drill NAME`"
    );
    let mut all = Play::all(scenario);
    if args.every_way && scenario.drill.is_some() {
        return Ok(all);
    }
    if args.both_ways && scenario.drill.is_some() {
        all.truncate(2);
        return Ok(all);
    }
    let names: Vec<_> = all.iter().map(|play| format!("`{play}`")).collect();
    let chosen = all.into_iter().find(|play| play.to_string() == args.play);
    let chosen = chosen.with_context(|| {
        let names = names.join(", ");
        format!("find the solution `{}` in {name}: there are {names}", args.play)
    })?;
    Ok(vec![chosen])
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    /// Returns the variant and the solution that these arguments select.
    fn selected(file: &str, arguments: [&str; 2]) -> (Option<String>, String) {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios").join(file);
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
    fn variants_and_solutions_are_selected_by_name() {
        let (variant, _) =
            selected("catalogue/N-06-flapping-link.toml", ["--variant", "two election timeouts"]);
        assert_eq!(variant.as_deref(), Some("two election timeouts"));
        let (_, play) = selected("drills/M-12-rolling-restart.toml", ["--play", "without waiting"]);
        assert_eq!(play, "without waiting");
    }
}
