//! `raft-lab up` and `raft-lab replay`: serve the page of a lab or of a recording, until a signal.

use std::convert::Infallible;
use std::io::{self, IsTerminal, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use lab_protocol::recording::JOURNAL_FILE;
use lab_protocol::{Command, CommandSource, Event, Process, WorkloadSpec};
use lab_scenario::Scenario;
use lab_state::LabState;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::cli::{print_score, print_verdict};
use crate::handle::LabHandle;
use crate::http::{ListenError, Listening, ServedRun, Token, listen};
use crate::journal::FollowError;
use crate::lab::{Lab, LabPlan};
use crate::record::{self, Recorder};
use crate::replay::Replay;
use crate::scenario::{Play, Runner};
use crate::session::{connect, failed_start};
use crate::supervisor::{has_cluster, quoted};

/// The page's default port.
pub const DEFAULT_PORT: u16 = 7070;

/// Number of ports that are tried if none was given, from the default one on.
const PORTS_TRIED: u16 = 30;

/// Time to wait for a leader before the user is told that there is none.
const LEADER_DEADLINE: Duration = Duration::from_secs(20);

/// Time between two turns of the spinner.
const SPINNER_EVERY: Duration = Duration::from_millis(120);

/// Time between two checks whether the lab has started over.
const NEW_RUN_EVERY: Duration = Duration::from_millis(250);

/// Maximum size of the recording of a lab that has a directory.
const RECORDING_BYTES: u64 = 256 * 1024 * 1024;

/// The page's address, and whether a browser opens it.
#[derive(Clone, Debug)]
pub struct PageOptions {
    /// A loopback address.
    pub host: String,
    /// The port; `None` takes the default one, or the next that is free.
    pub port: Option<u16>,
    /// Whether a browser is opened where there is a desktop.
    pub open: bool,
}

/// Activities that begin when the lab has started.
#[derive(Clone, Debug, Default)]
pub struct StartActivities {
    /// Clients write and read at the default rates from the start of each run.
    pub workload: bool,
    /// Interval between backups; `None` for no backups.
    pub backups: Option<Duration>,
    /// A drill that a person plays.
    pub drill: Option<Box<LoadedScenario>>,
    /// A lesson that a person takes.
    pub lesson: Option<Box<LoadedScenario>>,
    /// Folder for the recording. Without it, only a lab with its own directory is recorded.
    pub runs: Option<PathBuf>,
}

/// Number of backups that `--backups` keeps: the default of `raft-ctl backup`.
const KEPT_BACKUPS: u32 = 48;

/// The scenario of a drill or lesson, read from its file.
#[derive(Clone, Debug)]
pub struct LoadedScenario {
    /// The file's name.
    pub name: String,
    /// The parsed file.
    pub scenario: Scenario,
    /// Seed of every random choice.
    pub seed: u64,
}

/// Runs a lab until a signal, or until it fails.
///
/// Fails if the file of the drill has no `[drill]`, if the file of the lesson has no `[learn]`, or
/// if the lab or the page cannot be started.
pub async fn up(plan: LabPlan, page: PageOptions, activities: StartActivities) -> Result<()> {
    if let Some(loaded) = &activities.drill
        && loaded.scenario.drill.is_none()
    {
        anyhow::bail!(
            "play {} as a drill: it has no [drill], so it leaves nothing for you to do; \
             `raft-lab run FILE` runs it",
            loaded.name
        );
    }
    if let Some(loaded) = &activities.lesson
        && loaded.scenario.learn.is_none()
    {
        anyhow::bail!(
            "take {} as a lesson: it has no [learn], so it asks no questions; `raft-lab run FILE` \
             runs it",
            loaded.name
        );
    }

    let (interrupted, _signal_task) = interrupted()?;
    raise_file_limit();
    let listening = bind(&page).await?;
    let began = Instant::now();
    // If the members of an old cluster do not start, the user can repair them on the page, so the
    // lab keeps running. In a new cluster there is nothing to repair.
    let is_new = plan.fresh || plan.dir.as_ref().is_none_or(|dir| !has_cluster(dir));
    let hold_back = plan.hold_back.clone();
    let lab = Lab::start(plan).await.context("start the lab")?;
    let served =
        Box::pin(serve_until_signal(&lab, listening, &page, activities, began, &interrupted));
    let served = tokio::select! {
        served = served => served,
        exit = failed_start(lab.handle(), &hold_back), if is_new => {
            Err(anyhow::anyhow!(exit.full_description()).context("start the members"))
        }
    };
    say("stopping: healing all links and ending all processes");
    let directory = lab.directory().root().to_owned();
    let temporary = lab.directory().is_temporary();
    lab.shutdown().await;
    if !temporary {
        let resume = this_program("up --dir", &directory);
        say(&format!("the cluster is kept in {}; `{resume}` resumes it", directory.display()));
    }
    if let Some(recorder) = served? {
        recorder.finish().await.context("record the run")?;
    }
    Ok(())
}

/// Serves a running lab until a signal. Returns its recorder, if it is recorded.
async fn serve_until_signal(
    lab: &Lab,
    listening: Listening,
    page: &PageOptions,
    activities: StartActivities,
    began: Instant,
    interrupted: &CancellationToken,
) -> Result<Option<Recorder>> {
    let handle = lab.handle().clone();
    let directory = lab.directory();
    let address = listening.address();
    let token = Token::new();
    let secret = directory.write_secret("token", token.reveal()).context("write the token")?;
    let own_runs = (!directory.is_temporary()).then(|| directory.root().join("runs"));
    let recorder = activities.runs.clone().or(own_runs).map(|runs| {
        let run = handle.journal().with_state(|state| state.run.clone());
        Recorder::start(handle.journal(), &runs.join(run), RECORDING_BYTES)
    });
    let recorder = recorder.transpose().context("record the run")?;
    let served =
        ServedRun { journal: handle.journal().clone(), lab: Some(handle.clone()), recording: None };
    let mut serving = JoinSet::new();
    serving.spawn(listening.serve(served, token.clone(), interrupted.clone()));

    say(&format!("{} in {}", describe_members(&handle), directory.root().display()));
    if !has_held_back_members(&activities) {
        tokio::select! {
            started = print_start(&handle, began) => started?,
            () = interrupted.cancelled() => {}
        }
    }
    if !interrupted.is_cancelled() {
        print_addresses(&handle.journal().state(), address, &token, &secret, directory.root());
        if let Some(every) = activities.backups {
            let every_millis = u64::try_from(every.as_millis()).unwrap_or(u64::MAX);
            let command = Command::SetBackups { every_millis, keep: KEPT_BACKUPS, verify: true };
            handle.submit(CommandSource::Lab, command).await.context("begin with backups")?;
        }
        if page.open {
            open_browser(directory, address, &token);
        }
        tokio::select! {
            () = interrupted.cancelled() => {}
            never = keep_workload_running(&handle), if activities.workload => match never {},
            result = play_drill(&handle, activities.drill.as_deref()) => {
                result?;
                interrupted.cancelled().await;
            }
            result = play_lesson(&handle, activities.lesson.as_deref()) => {
                result?;
                interrupted.cancelled().await;
            }
        }
    }
    // The browsers' connections are closed before the lab ends.
    while let Some(served) = serving.join_next().await {
        served.context("serve the page")?;
    }
    Ok(recorder)
}

/// Starts the default workload. Each time the lab starts over, the workload ends, so it is started
/// again.
async fn keep_workload_running(handle: &LabHandle) -> Infallible {
    let mut run_with_workload = None;
    loop {
        let (run, has_leader) =
            handle.journal().with_state(|state| (state.run.clone(), state.leader().is_some()));
        // The caller has already waited for the first cluster's leader.
        let is_first = run_with_workload.is_none();
        if run_with_workload.as_ref() != Some(&run) && (is_first || has_leader) {
            let command = Command::SetWorkload { spec: WorkloadSpec::default() };
            // While the lab starts over, it refuses the command. Then the next check tries again.
            if handle.submit(CommandSource::Lab, command).await.is_ok() {
                run_with_workload = Some(run);
            }
        }
        tokio::time::sleep(NEW_RUN_EVERY).await;
    }
}

/// Runs a drill for the user, if there is one: prints its description, and its result at the end.
/// The lab keeps running afterwards.
async fn play_drill(handle: &LabHandle, loaded: Option<&LoadedScenario>) -> Result<()> {
    let Some(loaded) = loaded else { return std::future::pending().await };
    let Some(drill) = &loaded.scenario.drill else { return std::future::pending().await };
    say(&format!("  {}  {}\n  {}\n", drill.id, loaded.scenario.title, drill.brief));
    let mut progress = |line: &str| say(line);
    let runner = Runner::of(connect(handle.clone()), &loaded.scenario, loaded.seed, &mut progress);
    say("  type `hint` for a hint, which costs points, and `done` when you have finished\n");
    let result = runner.perform_with_person(&loaded.name, &loaded.scenario, drill);
    let (verdict, score) = tokio::select! {
        result = result => result.context("play the drill")?,
        never = read_terminal_commands(handle) => match never {},
    };
    print_verdict(&verdict);
    score.iter().for_each(print_score);
    say("the lab keeps running; Ctrl-C ends it");
    Ok(())
}

/// Whether a lesson begins with members that do not run, so that the cluster may have no leader.
fn has_held_back_members(activities: &StartActivities) -> bool {
    let lesson = activities.lesson.as_ref().map(|lesson| &lesson.scenario.cluster.hold_back);
    lesson.is_some_and(|held_back| !held_back.is_empty())
}

/// Runs a lesson for the user, if there is one. It starts when the user has made the predictions on
/// the page. The lab keeps running afterwards.
async fn play_lesson(handle: &LabHandle, loaded: Option<&LoadedScenario>) -> Result<()> {
    let Some(LoadedScenario { name, scenario, seed }) = loaded else {
        return std::future::pending().await;
    };
    let Some(learn) = &scenario.learn else { return std::future::pending().await };
    say(&format!("  {}\n  {}\n", scenario.title, learn.hook));
    say("  predict on the page what will happen; then the lesson starts\n");
    let mut progress = |line: &str| say(line);
    let runner = Runner::of(connect(handle.clone()), scenario, *seed, &mut progress);
    let runner = runner.with_lesson(learn.clone());
    let (verdict, score) = match &scenario.drill {
        None => {
            let result = runner.perform(name, scenario, &Play::Solution);
            Box::pin(result).await.context("run the lesson")?
        }
        Some(drill) => {
            let result = runner.perform_with_person(name, scenario, drill);
            tokio::select! {
                result = result => result.context("play the drill")?,
                never = read_terminal_commands(handle) => match never {},
            }
        }
    };
    print_verdict(&verdict);
    score.iter().for_each(print_score);
    say("the page shows the results of your predictions; Ctrl-C ends the lab");
    Ok(())
}

/// Reads `hint` and `done` from standard input, if it is a terminal.
async fn read_terminal_commands(handle: &LabHandle) -> Infallible {
    if !io::stdin().is_terminal() {
        return std::future::pending().await;
    }
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let command = match line.trim() {
            "hint" => Command::Hint,
            "done" => Command::FinishDrill,
            "" => continue,
            _ => {
                say("only `hint` and `done` work here; type other commands on the page or in a \
                     shell");
                continue;
            }
        };
        if let Err(refused) = handle.submit(CommandSource::Call, command).await {
            say(&format!("     {refused}"));
        }
    }
    std::future::pending().await
}

/// Shows a recording until a signal.
pub async fn replay(run: PathBuf, page: PageOptions) -> Result<()> {
    let (interrupted, _signal_task) = interrupted()?;
    let recording = record::read(&run).context("read the recording")?;
    if recording.torn {
        say("the recording's end is missing; everything before it is shown");
    }
    let listening = bind(&page).await?;
    let address = listening.address();
    let token = Token::new();
    let replay = Replay::start(recording.events);
    let file = std::fs::read(run.join(JOURNAL_FILE)).context("read the recording")?;
    let served =
        ServedRun { journal: replay.journal().clone(), lab: None, recording: Some(file.into()) };
    say(&format!("\n  the recording   {}\n  end             Ctrl-C\n", url(address, &token)));
    listening.serve(served, token, interrupted).await;
    Ok(())
}

/// Returns a token that is cancelled by the first Ctrl-C, SIGTERM or SIGHUP. A second signal ends
/// this process at once, and its children with it. Signals are received until the returned set is
/// dropped.
pub(crate) fn interrupted() -> Result<(CancellationToken, JoinSet<()>)> {
    let token = CancellationToken::new();
    let cancel = token.clone();
    let mut signals = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()]
        .map(signal)
        .into_iter()
        .collect::<io::Result<Vec<_>>>()
        .context("listen for signals")?;
    let mut signal_task = JoinSet::new();
    signal_task.spawn(async move {
        for times in 0.. {
            let received = signals.iter_mut().map(|signal| Box::pin(signal.recv()));
            futures_util::future::select_all(received).await;
            if times > 0 {
                // The exit code that shells give to a program which Ctrl-C has ended.
                std::process::exit(130);
            }
            cancel.cancel();
        }
    });
    Ok((token, signal_task))
}

/// Binds the page's port: the given one, or else the first free port from the default one on.
pub(crate) async fn bind(page: &PageOptions) -> Result<Listening> {
    if let Some(port) = page.port {
        return listen(&page.host, port).await.context("open the page");
    }
    for port in DEFAULT_PORT..DEFAULT_PORT + PORTS_TRIED {
        match listen(&page.host, port).await {
            Ok(listening) => {
                if port != DEFAULT_PORT {
                    say(&format!("port {DEFAULT_PORT} is in use, the page is at {port}"));
                }
                return Ok(listening);
            }
            Err(ListenError::InUse { .. }) => {}
            Err(error) => return Err(error).context("open the page"),
        }
    }
    let last = DEFAULT_PORT + PORTS_TRIED - 1;
    anyhow::bail!("ports {DEFAULT_PORT} to {last} are all in use; give another one with --port");
}

/// Returns the number of members and their program as the start of a sentence.
fn describe_members(handle: &LabHandle) -> String {
    let (engine, count) =
        handle.journal().with_state(|state| (state.engine.clone(), state.members.len()));
    match count {
        1 => format!("one member, {engine},"),
        count => format!("{count} members, {engine},"),
    }
}

/// Prints how the members start, until there is a leader or the deadline has passed.
async fn print_start(handle: &LabHandle, began: Instant) -> Result<()> {
    let deadline = Instant::now() + LEADER_DEADLINE;
    let mut follower = handle.journal().follow(0);
    let mut spinner = Spinner::new();
    loop {
        let next_turn = Instant::now() + SPINNER_EVERY;
        match timeout_at(next_turn.min(deadline), follower.next(1_000)).await {
            Ok(Ok(events)) => {
                for numbered in events {
                    if let Some(line) = start_line(&numbered.event) {
                        spinner.clear();
                        say(&line);
                    }
                }
            }
            Ok(Err(FollowError::Overtaken { .. })) => {}
            Ok(Err(error @ FollowError::Ended)) => return Err(error).context("watch the start"),
            Err(_) => {}
        }
        let state = handle.journal().state();
        if let Some(leader) = state.leader() {
            spinner.clear();
            let term = state.members[&leader].status.as_ref().map_or(0, |status| status.term.0);
            let seconds = began.elapsed().as_secs_f64();
            say(&format!("{leader} leads in term {term}, {seconds:.2} s after the start"));
            return Ok(());
        }
        if Instant::now() >= deadline {
            spinner.clear();
            say("there is no leader yet; the page shows what the members do");
            return Ok(());
        }
        spinner.turn("waiting for a leader");
    }
}

/// Returns the line to print for an event during the start.
fn start_line(event: &Event) -> Option<String> {
    match event {
        Event::Process { member, process: Process::Up { pid } } => {
            Some(format!("{member} is up, process {pid}"))
        }
        Event::Note { text } => Some(text.clone()),
        _ => None,
    }
}

pub(crate) fn url(address: SocketAddr, token: &Token) -> String {
    format!("http://{address}/#token={}", token.reveal())
}

fn print_addresses(
    state: &LabState,
    address: SocketAddr,
    token: &Token,
    secret: &Path,
    directory: &Path,
) {
    let mut endpoints = Vec::new();
    let mut text = format!("\n  the page     {}\n", url(address, token));
    text.push_str(&format!("  the book     http://{address}/book/\n"));
    for (member, now) in &state.members {
        text.push_str(&format!("  {member}           {}\n", now.plan.client_url));
        endpoints.push(now.plan.client_url.trim_start_matches("http://").to_owned());
    }
    let endpoints = endpoints.join(",");
    text.push_str(&format!("  a write      etcdctl --endpoints={endpoints} put greeting hello\n"));
    let shell = format!("eval \"$({})\"", this_program("env --dir", directory));
    text.push_str(&format!("  a shell      {shell}\n"));
    text.push_str(&format!("  for programs the token is in {}\n", secret.display()));
    text.push_str("  end          Ctrl-C\n");
    say(&text);
}

/// Returns a shell command that runs this program with a path.
///
/// The command contains the program's full path, unless the program was found on the search path.
fn this_program(arguments: &str, path: &Path) -> String {
    let typed = std::env::args_os().next().map(PathBuf::from).unwrap_or_default();
    let is_installed = typed.components().count() == 1;
    let full_path = std::env::current_exe().ok().filter(|_| !is_installed);
    let program = full_path.unwrap_or_else(|| "raft-lab".into());
    format!("{} {arguments} {}", quoted(&program), quoted(path))
}

/// Opens the page where there is a desktop and a person at a terminal. The token goes through a
/// file that only its owner can read, because every user can see the arguments of a process.
fn open_browser(directory: &crate::supervisor::LabDirectory, address: SocketAddr, token: &Token) {
    let desktop = cfg!(target_os = "macos")
        || ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if !desktop || !io::stdout().is_terminal() {
        return;
    }
    let page = format!(
        "<!doctype html><meta charset=\"utf-8\"><title>Raftlab</title>\
         <meta http-equiv=\"refresh\" content=\"0; url={}\">\n",
        url(address, token)
    );
    let opened =
        directory.write_secret("open.html", &page).map_err(anyhow::Error::from).and_then(|path| {
            let program = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
            let mut command = std::process::Command::new(program);
            command.arg(path).stdin(std::process::Stdio::null());
            command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
            Ok(command.spawn()?)
        });
    if opened.is_err() {
        say("no browser could be opened; open the URL above");
    }
}

/// Raises the limit of open files to the allowed maximum, because this process has two sockets for
/// each peer connection.
fn raise_file_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        // The lab runs with the lower limit too, only with fewer members.
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).ok();
    }
}

pub(crate) fn say(line: &str) {
    let mut out = io::stdout().lock();
    // The lab keeps running if its output cannot be written.
    writeln!(out, "{line}").and_then(|()| out.flush()).ok();
}

/// An animated line that is shown while the program waits, only at a terminal.
struct Spinner {
    shown: bool,
    turns: usize,
}

impl Spinner {
    fn new() -> Self {
        Self { shown: false, turns: 0 }
    }

    fn turn(&mut self, text: &str) {
        if io::stderr().is_terminal() {
            let sign = ['|', '/', '-', '\\'][self.turns % 4];
            self.turns += 1;
            self.shown = true;
            eprint!("\r{sign} {text} ");
        }
    }

    fn clear(&mut self) {
        if std::mem::take(&mut self.shown) {
            eprint!("\r\x1b[2K");
        }
    }
}
