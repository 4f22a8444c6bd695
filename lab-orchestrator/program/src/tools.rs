//! The commands that run without a page: scenarios, trials and measurements.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::headless::{self, CheckFileArgs, DrillArgs, LanguageArgs, RunArgs, WithJUnit};
use crate::trials::bench::{self, BenchArgs, CurvesArgs};
use crate::trials::doctor::{self, DoctorArgs};
use crate::trials::{CrashAllArgs, CrashArgs, ProveArgs, SoakArgs};
use anyhow::{Context as _, Result};
use clap::{Args, Subcommand};
use lab_orchestrator::cli::{Judged, print_line};
use lab_orchestrator::list;
use lab_orchestrator::scenario::{BuiltIn, Group};

#[derive(Debug, Subcommand)]
pub(crate) enum Tool {
    /// Perform scenarios on real processes and judge them.
    Run(Box<RunArgs>),
    /// Prove a recovery: break a cluster, run your runbook, and get a record.
    Drill(Box<DrillArgs>),
    /// Test your own program: say what it does, and get a verdict.
    ///
    /// The lab runs the program beside a cluster in each situation that fits your declarations,
    /// disturbs both, and judges the calls between them. The program's log is saved, but never judged.
    /// Without declarations, the lab watches the program for a few seconds and suggests some.
    Test(Box<headless::TestArgs>),
    /// Perform many scenarios, and print one line for each run.
    ///
    /// This is `raft-lab run` with a short output. On real etcd, a difference counts as valid where the
    /// scenario's file explains it (`on_etcd`, `not_on_etcd`).
    Matrix(Box<RunArgs>),
    /// Check scenario files without performing them.
    CheckFile(CheckFileArgs),
    /// Judge a recorded run again, or a history of Jepsen or Porcupine.
    Check(WithJUnit<Check>),
    /// Print the words of scenario files: actions, conditions, checks and more.
    Language(LanguageArgs),
    /// Print the JSON Schema of scenario files, for editors.
    Schema,
    /// Inject random faults for a given time, and judge the cluster in windows.
    Soak(WithJUnit<SoakArgs>),
    /// Crash members at every failpoint and cut their power, under load.
    Crash(WithJUnit<CrashArgs>),
    /// Crash all members at once under load, again and again.
    CrashAll(WithJUnit<CrashAllArgs>),
    /// Test one guarantee by a long run of one kind of load.
    Prove(WithJUnit<ProveArgs>),
    /// Measure the speed of puts and reads, also compared with real etcd.
    Bench(BenchArgs),
    /// Measure how fsync, round trips and memory affect a cluster.
    Curves(CurvesArgs),
    /// Say for which cluster size this machine and its disk are good enough.
    Doctor(DoctorArgs),
    /// Print a completion script for a shell.
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Folder of a run, `last`, or a file with the history of any cluster's clients: Jepsen's EDN or log,
    /// the same in JSON, or the `history.jsonl` of a run. Registers, locks, sets and lists are judged.
    run: PathBuf,
    /// Judge by this scenario instead of the one that was performed.
    #[arg(long, value_name = "FILE")]
    scenario: Option<PathBuf>,
    /// Write the verdict, the clients' history and the report in the run's folder again.
    #[arg(long)]
    report: bool,
    /// Print the verdict as JSON (also when the output is not a terminal).
    #[arg(long)]
    json: bool,
}

impl Check {
    fn judge(self) -> Result<Judged> {
        let Self { run, scenario, report, json } = self;
        if scenario.is_none() && !report && run.is_file() {
            return headless::judge_history(&run, json);
        }
        headless::judge_recording(&list::run_folder(run)?, scenario.as_deref(), (json, report))
    }
}

impl Tool {
    /// Reads the names of built-in scenarios as names of drills, where they can be both.
    pub(crate) fn preferring_drills(mut self) -> Self {
        if let Self::Drill(drill) = &mut self {
            for file in &mut drill.run.files {
                *file = BuiltIn::full_name(file.clone(), Group::Drills);
            }
        }
        self
    }

    /// The number of threads of the runtime, if the command needs its own.
    pub(crate) fn workers(&self) -> Option<usize> {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        // The members share the cores with the load generator: more threads than this would
        // compete with them and slow down what is measured.
        matches!(self, Self::Bench(_)).then_some((cores / 2).max(1))
    }

    /// Runs the command. `program` returns all commands, for the completion script.
    pub(crate) async fn perform(self, program: fn() -> clap::Command) -> Result<ExitCode> {
        match self {
            Self::Run(args) => return Ok(Box::pin(headless::run(*args)).await?.into()),
            Self::Drill(args) => return Ok(Box::pin(headless::drill(*args)).await?.into()),
            Self::Test(args) => return Ok(Box::pin(headless::test(*args)).await?.into()),
            Self::Matrix(mut args) => {
                args.is_matrix = true;
                return Ok(Box::pin(headless::run(*args)).await?.into());
            }
            Self::CheckFile(args) => return Ok(headless::check_files(&args).into()),
            Self::Check(args) => return args.run("check", async |check| check.judge()).await,
            Self::Language(args) => print_line(headless::language(&args).trim_end()),
            Self::Schema => print_line(&headless::schema()?),
            Self::Soak(args) => return args.run("soak", crate::trials::soak).await,
            Self::Crash(args) => return args.run("crash", crate::trials::crash).await,
            Self::CrashAll(args) => return args.run("crash-all", crate::trials::crash_all).await,
            Self::Prove(args) => return args.run("prove", crate::trials::prove).await,
            Self::Bench(args) => return bench::bench(args).await,
            Self::Curves(args) => return bench::curves(args).await,
            Self::Doctor(args) => return doctor::doctor(&args),
            Self::Completion { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut program(), "raft-lab", &mut script);
                std::io::stdout().write_all(&script).context("print the script")?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
