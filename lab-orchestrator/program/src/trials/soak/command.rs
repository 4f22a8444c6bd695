//! `raft-lab soak`: runs a lab in windows, and writes the report.

use std::ffi::OsString;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use lab_check::MinimumCases;
use lab_orchestrator::cli::{
    Judged, NodeChoice, ProgressLine, Signalled, draw_seed, print_line, print_result, signalled,
    wants_json,
};
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::record::{self, Recorder};
use lab_orchestrator::report::{self, Page, REPORT_FILE, history_line};
use lab_orchestrator::session::{ActionError, Session};
use lab_orchestrator::workload;
use lab_protocol::{CheckResult, Judgement, Verdict};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

use super::judge::{self, Window};
use super::measure::Measures;
use super::nemesis::{Nemesis, NemesisSettings};
use super::observations::{self, Observations, SharedObservations};
use super::results::{self, SoakResults};

/// Minimum numbers of operations in a window for the result *valid*.
const MINIMUM: MinimumCases = MinimumCases { operations: 200, of_each_kind: 5 };

/// Flags of every member. With them members take several snapshots in each window.
const MEMBER_FLAGS: [&str; 1] = ["--snapshot-count=5000"];

/// Minimum length of a window. After the faults of a window, it takes about 15 s until all requests
/// have expired.
const MIN_WINDOW: Duration = Duration::from_secs(20);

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
        clients: Some(workload::make_clients()),
        ..LabPlan::of(program, seed)
    };
    eprintln!("soak: {} minutes, {} members, seed {seed}", args.minutes, args.members);
    let lab = Lab::start(plan).await.context("start the lab")?;
    let handle = lab.handle().clone();
    // The lab has started when the journal has its first event.
    handle.journal().follow(0).ready().await.ok();
    let name = handle.journal().with_state(|state| state.run.clone());
    let run = args.runs.join(format!("soak-{name}"));
    let recorder = Recorder::start(handle.journal(), &run, args.record << 20)
        .with_context(|| format!("record the run in {}", run.display()))?;
    let shared: SharedObservations =
        std::rc::Rc::new(std::cell::RefCell::new(Observations::default()));
    let mut progress = Progress::default();
    let cut_short = {
        let follow_journal = observations::follow(handle.journal().follow(0), shared.clone());
        let session = Session::of(handle.clone());
        let draws = ChaCha8Rng::seed_from_u64(seed);
        let nemesis = Nemesis::new(&lab, session, shared.clone(), draws, settings);
        let all_windows = run_windows(nemesis, &args, &run, &mut progress);
        tokio::select! {
            // The journal ends only with the lab.
            followed = follow_journal => {
                followed.context("follow the journal")?;
                anyhow::bail!("continue: the lab has ended");
            }
            done = all_windows => {
                done?;
                false
            }
            () = signalled() => true,
        }
    };
    if record::save_outputs(&handle, &run).is_err() {
        eprintln!("soak: the members' output could not be saved");
    }
    lab.shutdown().await;
    recorder.finish().await.context("record the run")?;
    let results = progress.results(&args, seed, run, cut_short);
    write(&results, &progress.measures, &shared.borrow_mut())?;
    print(&results, args.json);
    if cut_short {
        return Err(Signalled.into());
    }
    Ok(results.verdict.into())
}

/// Results so far, which are kept if a signal ends the run.
#[derive(Default)]
struct Progress {
    windows: Vec<Window>,
    measures: Measures,
    faults: std::collections::BTreeMap<&'static str, u32>,
    replaced: u32,
    seconds: f64,
}

impl Progress {
    /// Copies the newest results of the nemesis.
    fn update(&mut self, nemesis: &Nemesis<'_>) {
        self.measures = nemesis.measures.clone();
        self.faults = nemesis.injected.clone();
        self.replaced = nemesis.replaced;
        self.seconds = nemesis.began.elapsed().as_secs_f64();
    }

    fn results(&self, args: &SoakArgs, seed: u64, run: PathBuf, cut_short: bool) -> SoakResults {
        SoakResults {
            members: args.members,
            seed,
            seconds: self.seconds,
            run,
            cut_short,
            faults: self.faults.clone(),
            replaced: self.replaced,
            windows: self.windows.clone(),
            growths: self.measures.growths(),
            verdict: judge::verdict(&self.windows, self.measures.checks()),
        }
    }
}

/// Runs one window after another until the time is over or a window is invalid.
async fn run_windows(
    mut nemesis: Nemesis<'_>,
    args: &SoakArgs,
    run: &Path,
    progress: &mut Progress,
) -> Result<()> {
    let total = Duration::from_secs(u64::from(args.minutes) * 60);
    let ends = Instant::now() + total;
    let progress_line = ProgressLine::new();
    nemesis.wait_until_formed().await.context("form the cluster")?;
    for number in 1.. {
        let remaining = ends.saturating_duration_since(Instant::now());
        if number > 1 && remaining < MIN_WINDOW {
            break;
        }
        let length = Duration::from_secs(u64::from(args.window)).min(remaining);
        let began = Instant::now();
        let before: u32 = nemesis.injected.values().sum();
        let verdict = {
            let window = run_window(&mut nemesis, length, number, run);
            tokio::pin!(window);
            let mut ticks = tokio::time::interval(progress_line.interval());
            loop {
                tokio::select! {
                    verdict = &mut window => break verdict?,
                    _ = ticks.tick() => {
                        let remaining = ends.saturating_duration_since(Instant::now());
                        let elapsed = (total - remaining).as_secs_f64();
                        let total = total.as_secs_f64();
                        let line = results::progress(elapsed, total, number, &progress.windows);
                        progress_line.show(&line);
                    }
                }
            }
        };
        let injected: u32 = nemesis.injected.values().sum();
        let (judgement, seconds) = (verdict.judgement, began.elapsed().as_secs_f64());
        progress.windows.push(Window { number, seconds, faults: injected - before, verdict });
        progress.update(&nemesis);
        if judgement == Judgement::Invalid {
            break;
        }
        match nemesis.prepare_next_window().await {
            Ok(()) => {}
            Err(ActionError::Lab(error)) => return Err(error.into()),
            Err(ActionError::Inconclusive(why) | ActionError::Violated(why)) => {
                progress_line.finish();
                eprintln!("soak: window {} cannot begin: {why}", number + 1);
                break;
            }
        }
    }
    progress_line.finish();
    Ok(())
}

/// Runs and judges one window. Saves the operations of the window if it is not valid.
async fn run_window(
    nemesis: &mut Nemesis<'_>,
    length: Duration,
    number: u32,
    run: &Path,
) -> Result<Verdict> {
    nemesis.observations.borrow_mut().begin_window(MINIMUM);
    let before: u32 = nemesis.injected.values().sum();
    let result = match nemesis.inject_faults(length).await {
        Ok(()) => nemesis.finish_window().await,
        // The operations before the failure can be judged nevertheless.
        Err(ActionError::Inconclusive(why)) => {
            let healed = match nemesis.heal().await {
                Ok(()) => nemesis.finish_window().await,
                other => other,
            };
            healed.and(Err(ActionError::Inconclusive(why)))
        }
        other => other,
    };
    let injected: u32 = nemesis.injected.values().sum();
    let problem = match result {
        Ok(()) if injected == before => {
            Some((Judgement::Unknown, "no fault was injected".to_owned()))
        }
        Ok(()) => None,
        Err(ActionError::Lab(error)) => return Err(error.into()),
        Err(ActionError::Inconclusive(why)) => Some((Judgement::Unknown, why)),
        Err(ActionError::Violated(why)) => Some((Judgement::Invalid, why)),
    };
    let problem = problem.map(|(judgement, because)| CheckResult {
        check: "the window".into(),
        rule: "after the end of all faults the cluster recovers by itself".into(),
        judgement,
        because,
        evidence: vec![],
    });
    let mut checks: Vec<_> = problem.into_iter().collect();
    checks.extend(nemesis.observations.borrow_mut().end_window());
    let verdict = Verdict::of(format!("window {number}"), checks);
    if verdict.judgement != Judgement::Valid {
        let path = run.join(format!("window-{number}.jsonl"));
        save_operations(&nemesis.observations, &path)
            .with_context(|| format!("write {}", path.display()))?;
    }
    Ok(verdict)
}

/// Saves the operations of the current window.
fn save_operations(observations: &SharedObservations, path: &Path) -> std::io::Result<()> {
    let observations = observations.borrow_mut();
    let mut file = std::io::BufWriter::new(fs::File::create(path)?);
    let mut open = std::collections::BTreeMap::new();
    for numbered in &observations.window_events {
        if let lab_protocol::Event::Invoked { op, client, call, .. } = &numbered.event {
            open.insert(op.0, (client.0, call));
        }
        if let Some(line) = history_line(numbered, |op| open.get(&op).copied(), None) {
            writeln!(file, "{line}")?;
        }
    }
    file.flush()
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
