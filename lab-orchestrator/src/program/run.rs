//! Runs the command that was typed.

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use tracing_subscriber::EnvFilter;

use super::arguments::{self, Attach, Check, Command, Env, Replay, Up};
use crate::cli::Outcome;
use crate::scenario::{BuiltIn, Group};
use crate::up::{self, ScenarioFile, UpOptions};
use crate::{attach, bench, doctor, env, list, scenario, trials};

/// Runs the program with the arguments of this process. `commit` is that of the build.
pub fn main(commit: Option<&str>) -> ExitCode {
    let command = arguments::read(commit);
    // Simulated members run in this process. They would only warn about the faults that the
    // scenario injects.
    let filter =
        EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("warn,node_core=off"));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    match run(command) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("raft-lab: failed to {error:#}");
            Outcome::LabFailed.into()
        }
    }
}

fn run(command: Command) -> Result<ExitCode> {
    let workers = match &command {
        // The members share the cores with the load generator: more threads than this would
        // compete with them and slow down what is measured.
        Command::Bench(_) => (cores() / 2).max(1),
        _ => 2,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers)
        .enable_all()
        .build()
        .context("start the runtime")?;
    let code = runtime.block_on(perform(command));
    runtime.shutdown_timeout(Duration::from_secs(1));
    code
}

async fn perform(command: Command) -> Result<ExitCode> {
    match command {
        Command::Up(args) => up(*args).await?,
        Command::Lesson(args) => up((*args).into()).await?,
        Command::Attach(Attach { endpoints, runs, page, credentials }) => {
            attach::attach(credentials.access(&endpoints)?, runs, page.into()).await?;
        }
        Command::Env(Env { dir, json }) => env::env(dir.as_deref(), json)?,
        Command::Replay(Replay { run, page }) => {
            up::replay(list::run_folder(run)?, page.into()).await?;
        }
        Command::Run(args) => return Ok(Box::pin(scenario::run(args)).await?.into()),
        Command::Matrix(args) => return Ok(scenario::matrix(args).await?.into()),
        Command::List(args) => list::list(&args)?,
        Command::CheckFile(args) => return Ok(scenario::check_files(&args).into()),
        Command::Check(Check { run, scenario: None, report: false, json }) if run.is_file() => {
            return Ok(scenario::judge_history(&run, json)?.into());
        }
        Command::Check(Check { run, scenario, report, json }) => {
            let run = list::run_folder(run)?;
            let judged = scenario::judge_recording(&run, scenario.as_deref(), (json, report));
            return Ok(judged?.into());
        }
        Command::Language(args) => print!("{}", scenario::language(&args)),
        Command::Schema => println!("{}", scenario::schema()?),
        Command::Soak(args) => return Ok(Box::pin(trials::soak(args)).await?.into()),
        Command::Crash(args) => return Ok(trials::crash(args).await?.into()),
        Command::CrashAll(args) => return Ok(trials::crash_all(args).await?.into()),
        Command::Prove(args) => return Ok(trials::prove(args).await?.into()),
        Command::Bench(args) => return bench::bench(args).await,
        Command::Curves(args) => return bench::curves(args).await,
        Command::Doctor(args) => return doctor::doctor(&args),
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut arguments::program(), "raft-lab", &mut script);
            std::io::stdout().write_all(&script).context("print the script")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn up(args: Up) -> Result<()> {
    let Up { members, page, dir, fresh, node, seed, no_workload, .. } = args;
    let Up { backups, drill, lesson, runs, class, security, .. } = args;
    let drill = drill.map(|drill| BuiltIn::full_name(drill, Group::Drills));
    let lesson = lesson.map(|lesson| BuiltIn::full_name(lesson, Group::Lessons));
    let file = drill.map(ScenarioFile::Drill).or(lesson.map(ScenarioFile::Lesson));
    let workload = !no_workload;
    let options =
        UpOptions { node, security, seed, members, dir, fresh, workload, backups, file, runs };
    Box::pin(up::up(options, page.into(), class.options())).await
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}
