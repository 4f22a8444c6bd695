//! `raft-lab soak`: runs a lab in windows, and writes the report.

use std::cell::RefCell;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use lab_orchestrator::cli::{
    Judged, NodeChoice, ProgressLine, Signalled, draw_seed, print_line, print_result, signalled,
    wants_json,
};
use lab_orchestrator::lab::LabPlan;
use lab_orchestrator::record;
use lab_orchestrator::report::{self, Page, REPORT_FILE};
use lab_orchestrator::session::Session;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::judge;
use super::measure::Measures;
use super::nemesis::{Nemesis, NemesisSettings};
use super::observations::{self, Observations, SharedObservations};
use super::results::{self, SoakResults};
use super::windows::{Progress, Windows};
use crate::trials::rounds::{self, TrialLab};

/// Flags of every member. With them members take several snapshots in each window.
const MEMBER_FLAGS: [&str; 1] = ["--snapshot-count=5000"];

/// Inject all faults that a cluster survives, drawn at random, and judge it in windows.
#[derive(Clone, Debug, Args)]
pub(crate) struct SoakArgs {
    /// Duration in minutes.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub minutes: u32,
    /// Number of members.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=7))]
    pub members: u8,
    /// Length of a window in seconds: the time with faults, before the cluster is judged.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u32).range(20..=3600))]
    pub window: u32,
    /// Number of operation sequences per second.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(10..=500))]
    pub rate: u32,
    /// Round trip between two members, in milliseconds. Above 100, the heartbeat interval is one
    /// round trip and the election timeout is ten.
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 0,
        value_parser = clap::value_parser!(u32).range(0..=1_000))]
    pub round_trip: u32,
    /// Never replace a member.
    #[arg(long)]
    pub same_members: bool,
    /// Use the training program, which supports power losses.
    #[arg(long)]
    pub training: bool,
    #[command(flatten)]
    pub node: NodeChoice,
    /// Seed of all random choices; drawn by default.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder for recordings; the run gets a folder of its own.
    #[arg(long, value_name = "DIR", default_value = "runs", help_heading = "Results")]
    pub runs: PathBuf,
    /// Maximum size of the recording. Later events are judged but not recorded.
    #[arg(long, value_name = "MEBIBYTES", default_value_t = 512, help_heading = "Results")]
    pub record: u64,
    /// Print the result as JSON (also when the output is not a terminal).
    #[arg(long, help_heading = "Results")]
    pub json: bool,
}

/// Runs the soak, shows its progress, and prints the result. Stops at the first invalid window.
///
/// Errors: the lab failed, or a signal ended the run. After a signal the results so far are
/// printed, too.
pub(crate) async fn soak(args: SoakArgs) -> Result<Judged> {
    let seed = args.seed.unwrap_or_else(draw_seed);
    let program = match args.training {
        true => args.node.training()?,
        false => args.node.member()?,
    };
    let settings = NemesisSettings {
        rate: args.rate,
        training: args.training,
        replaces: !args.same_members,
        round_trip_millis: args.round_trip,
    };
    // The user's flags come later, so they count.
    let mut node_args: Vec<OsString> = settings.timer_flags();
    node_args.extend(args.node.node_args.iter().cloned());
    node_args.extend(MEMBER_FLAGS.iter().map(OsString::from));
    let plan = LabPlan {
        engine: args.node.engine,
        members: Some(args.members),
        node_args,
        power: args.training,
        round_trip: Duration::from_millis(args.round_trip.into()),
        ..LabPlan::of(program, seed)
    };
    eprintln!("soak: {} minutes, {} members, seed {seed}", args.minutes, args.members);
    let mut trial = TrialLab::start(plan).await?;
    let handle = trial.lab.handle().clone();
    // The lab has started when the journal has its first event.
    handle.journal().follow(0).ready().await.ok();
    let name = handle.journal().with_state(|state| state.run.clone());
    let run = args.runs.join(format!("soak-{name}"));
    trial.record(&run, args.record << 20)?;
    let shared = SharedObservations::default();
    let progress = RefCell::new(Progress::default());
    let progress_line = ProgressLine::new();
    let done = {
        let session = Session::of(handle.clone());
        let draws = ChaCha8Rng::seed_from_u64(seed);
        let total = Duration::from_secs(u64::from(args.minutes) * 60);
        let mut windows = Windows {
            nemesis: Nemesis::new(&trial.lab, session, shared.clone(), draws, settings),
            length: Duration::from_secs(args.window.into()),
            ends: Instant::now() + total,
            run: &run,
            progress: &progress,
            progress_line: &progress_line,
            began: Instant::now(),
            failed_action: None,
        };
        tokio::select! {
            done = Box::pin(rounds::run(&mut windows, signalled())) => done,
            // The journal ends only with the lab.
            followed = observations::follow(handle.journal().follow(0), shared.clone()) => {
                followed.context("follow the journal")?;
                bail!("continue: the lab has ended");
            }
            never = show_progress(&progress_line, &progress, total) => never,
        }
    };
    progress_line.finish();
    let cut_short = match done {
        Ok(()) => false,
        Err(error) if error.is::<Signalled>() => true,
        Err(error) => return Err(error),
    };
    if record::save_outputs(&handle, &run).is_err() {
        eprintln!("soak: the members' output could not be saved");
    }
    trial.end().await?;
    let Progress { windows, measures, faults, replaced, seconds } = progress.into_inner();
    let results = SoakResults {
        members: args.members,
        seed,
        seconds,
        run,
        cut_short,
        faults,
        replaced,
        growths: measures.growths(),
        verdict: judge::verdict(&windows, measures.checks()),
        windows,
    };
    write(&results, &measures, &shared.borrow())?;
    print(&results, args.json);
    if cut_short {
        return Err(Signalled.into());
    }
    Ok(results.verdict.into())
}

/// Shows the progress of a soak of the length `total`, again and again.
async fn show_progress(line: &ProgressLine, progress: &RefCell<Progress>, total: Duration) -> ! {
    let began = Instant::now();
    let mut ticks = tokio::time::interval(line.interval());
    loop {
        ticks.tick().await;
        let seconds = began.elapsed().as_secs_f64();
        line.show(&results::progress(seconds, total.as_secs_f64(), &progress.borrow().windows));
    }
}

/// Writes the results to the run's folder.
fn write(results: &SoakResults, measures: &Measures, observations: &Observations) -> Result<()> {
    let run = &results.run;
    record::save_verdict(&results.verdict, run).context("save the verdict")?;
    let text = serde_json::to_string_pretty(results).context("write the result")?;
    fs::write(run.join("soak.json"), text + "\n").context("save the result")?;
    let about = observations.about.as_ref().context("find the start of the run in the journal")?;
    let title = format!("{:.0} minutes of every fault, {} members", results.seconds / 60.0, {
        results.members
    });
    let page = Page {
        title: &title,
        run,
        command: None,
        about,
        verdict: &results.verdict,
        score: None,
        figures: &observations.figures,
        more: &results::sections(results, measures),
    };
    let path = run.join(REPORT_FILE);
    fs::write(&path, report::page(page)).with_context(|| format!("write {}", path.display()))
}

fn print(results: &SoakResults, json: bool) {
    if !wants_json(json) {
        print_line(&results.text());
    }
    print_result(json, results, &results.verdict);
    eprintln!("soak: seed {}, report: {}", results.seed, results.run.join(REPORT_FILE).display());
}
