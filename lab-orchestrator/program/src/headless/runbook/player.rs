//! Runs the script in its turn, and the tests of the data before and after it.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Read as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use lab_core::runner::{LocalBoxFuture, Runner, Script};
use lab_protocol::{
    CheckResult, Command, CommandSource, DrillEvent, Event, Judgement, Score, Verdict,
};
use lab_scenario::Scenario;
use node_text::duration::rounded;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Child;
use tokio::time::timeout;

use super::Runbook;
use super::backup::{Backup, sha256_of};
use super::keys::{KeyCounts, KeyList};
use super::shell::Shell;
use lab_orchestrator::cli::printable;
use lab_orchestrator::handle::LabHandle;
use lab_orchestrator::lab::Lab;
use lab_orchestrator::performer::Performer;
use lab_orchestrator::security::{ROOT, credentials};
use lab_orchestrator::steps::StepListener;
use lab_orchestrator::workload::{Connection, Dialler};

/// File in a run's folder with both outputs of the script.
pub(in crate::headless) const OUTPUT_FILE: &str = "solution.log";

/// The same for the user's check.
const CHECK_FILE: &str = "check.log";

/// Names of the results that are not judged from the journal.
pub(super) const SCRIPT_CHECK: &str = "your script";
pub(super) const USERS_CHECK: &str = "your check";
pub(super) const KEYS_CHECK: &str = "keys";

/// Limits of the script's text and output in the record. `solution.log` has all output.
const MAX_SCRIPT_BYTES: u64 = 256 << 10;
const MAX_LINES: usize = 2_000;
const MAX_LINE_BYTES: u64 = 2_000;

/// The exit codes of a shell that cannot start a command.
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;

/// Time between two looks at the script's output.
const OUTPUT_POLL: Duration = Duration::from_millis(50);

/// A member gets a second more for catching up for each this many bytes of the backup.
const BYTES_PER_SECOND: u64 = 10 << 20;

/// The facts of a run that its journal does not have. Times are microseconds of the run.
#[derive(Clone, Debug, Default)]
pub(in crate::headless) struct Turn {
    pub(super) script_sha256: String,
    /// The script, unless it is too long or no text.
    pub(super) script_text: Option<String>,
    pub(super) began_micros: Option<u64>,
    pub(super) ended_micros: Option<u64>,
    /// `None` if the script was killed, or has not run.
    pub(super) exit_code: Option<i32>,
    pub(super) output: Vec<(u64, String)>,
    /// The ends of the user's check, each with its description.
    pub(super) checked: Vec<(u64, String)>,
    /// The hash of the backup that the drill itself has taken.
    pub(super) own_backup_sha256: Option<String>,
    pub(super) key_counts: Option<KeyCounts>,
}

/// Kills a script, and what it has started, when it is dropped.
struct ProcessGroup(Pid);

impl ProcessGroup {
    fn of(child: &Child) -> Option<Self> {
        child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).map(Self)
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // It fails if all have ended.
        kill_process_group(self.0, Signal::KILL).ok();
    }
}

struct Player {
    runbook: Runbook,
    lab: LabHandle,
    dialler: Dialler,
    shell: Shell,
    /// The folder of the run's recording.
    run: PathBuf,
    /// Time limit of the script, and of each run of the user's check.
    limit: Duration,
    /// The number that the script's turn has among the steps.
    step: usize,
    /// Whether a cluster works before the disaster.
    begins_with_cluster: bool,
    keys: Option<KeyList>,
    /// The script's group lives until the verdict, because the script may start members.
    group: Cell<Option<ProcessGroup>>,
    turn: RefCell<Turn>,
}

/// Performs a drill with the script as its player. Only a drill of the course has a score.
pub(in crate::headless) async fn perform(
    runner: &mut Runner<'_>,
    (lab, member_program): (&Lab, &Path),
    (name, scenario): (&str, &Scenario),
    (runbook, backup): (&Runbook, Option<&Backup>),
    run: &Path,
) -> Result<(Verdict, Option<Score>, Turn)> {
    let drill = scenario.drill.as_ref().context("find a drill in the scenario")?;
    let units = scenario.cluster.unit_lengths();
    let mut player = Player {
        runbook: runbook.clone(),
        lab: lab.handle().clone(),
        dialler: Dialler::new(credentials(lab.certificates(), ROOT)),
        shell: Shell::new(lab, member_program, backup.is_some()).context("prepare the script")?,
        run: run.to_owned(),
        limit: drill.time.duration(units),
        step: scenario.steps.len() + 1,
        begins_with_cluster: scenario.cluster.hold_back.is_empty(),
        keys: None,
        group: Cell::new(None),
        turn: RefCell::new(read_script(&runbook.script).await.context("read the script")?),
    };
    if let Some(backup) = backup {
        player.begin_with(lab, backup).await?;
        runner.within =
            runner.within.max(Some(Duration::from_secs(backup.bytes / BYTES_PER_SECOND)));
    }
    let performer = Performer::new(lab.handle().clone(), units);
    performer.begin();
    let _listener = StepListener::start(lab, performer).context("listen for `raft-lab do`")?;
    let player = Rc::new(player);
    runner.script = Some(player.clone());
    let (verdict, score) = tokio::select! {
        biased;
        Err(error) = player.play() => return Err(error),
        results = runner.perform_with_person(name, scenario, drill) => {
            results.context("perform the drill")?
        }
    };
    player.dialler.shutdown().await;
    Ok((verdict, score.filter(|_| !drill.id.is_empty()), player.turn.take()))
}

async fn read_script(script: &Path) -> io::Result<Turn> {
    let is_short = script.metadata()?.len() <= MAX_SCRIPT_BYTES;
    let text = is_short.then(|| node_text::file::read(script).ok()).flatten();
    let hide = |text: String| {
        Vec::from_iter(text.lines().map(lab_core::terminal::without_passwords)).join("\n")
    };
    let script_sha256 = sha256_of(script.to_owned()).await?;
    Ok(Turn { script_sha256, script_text: text.map(hide), ..Turn::default() })
}

impl Player {
    fn now_micros(&self) -> u64 {
        self.lab.journal().clock().now_micros()
    }

    /// Starts the cluster from the backup, and lists its keys.
    async fn begin_with(&mut self, lab: &Lab, backup: &Backup) -> Result<()> {
        let started =
            self.runbook.with_progress("the members start from it", backup.start_cluster(lab));
        started.await.context("start the cluster from the backup")?;
        let list =
            async { KeyList::read(&self.dial_leader().await?, lab.directory().root()).await };
        let keys = self.runbook.with_progress("its keys are listed", list).await;
        let keys = keys.context("list the keys of the backup")?;
        ensure!(keys.counts.keys > 0, "use {}: it has no keys", backup.name);
        self.turn.get_mut().key_counts = Some(keys.counts);
        self.keys = Some(keys);
        Ok(())
    }

    async fn dial_leader(&self) -> Result<Connection> {
        let url = self.lab.journal().with_state(|state| {
            state.leader().map(|leader| state.members[&leader].plan.client_url.clone())
        });
        Ok(self.dialler.dial(&url.context("the cluster has no leader")?.parse()?).await?)
    }

    /// Waits for the script's turn, and runs it to its end.
    async fn play(&self) -> Result<()> {
        let (_, mut events) = self.lab.journal().state_and_follow();
        let opened = Event::Drill(DrillEvent::Opened);
        while !events.next(1000).await?.iter().any(|numbered| numbered.event == opened) {}
        if let Some(file) = self.shell.backup_file().filter(|_| self.keys.is_none()) {
            let hash = sha256_of(file).await.ok();
            self.turn.borrow_mut().own_backup_sha256 = hash;
        }
        if self.runbook.is_verbose {
            let script = printable(&self.runbook.script.display().to_string());
            eprintln!("{:>3}  {script} runs", self.step);
        }
        let mut command = self.shell.command("exec \"$0\"")?;
        command.arg(&self.runbook.script).current_dir(self.shell.folder()?);
        let mut output = self.redirect(&mut command, OUTPUT_FILE)?;
        self.turn.borrow_mut().began_micros = Some(self.now_micros());
        let mut child = command.spawn().context("start the script")?;
        self.group.set(ProcessGroup::of(&child));
        let status = loop {
            let ended = timeout(OUTPUT_POLL, child.wait()).await;
            output.iter_mut().try_for_each(|output| self.take_lines(output))?;
            if let Ok(status) = ended {
                break status.context("wait for the script")?;
            }
        };
        self.note_end(Some(exit_code(status)));
        // It is refused if the drill's time is over.
        self.lab.submit(CommandSource::Call, Command::FinishDrill).await.ok();
        Ok(())
    }

    /// Notes the end of the script, unless it has ended before.
    fn note_end(&self, exit_code: Option<i32>) {
        let mut turn = self.turn.borrow_mut();
        if turn.ended_micros.is_none() {
            turn.ended_micros = Some(self.now_micros());
            turn.exit_code = exit_code;
        }
    }

    /// Sends both outputs of a command to a file of the run, and returns a reader of it. Output that
    /// must not be recorded goes to the terminal, if there is one.
    fn redirect(
        &self,
        command: &mut tokio::process::Command,
        name: &str,
    ) -> Result<Option<BufReader<File>>> {
        if !self.runbook.records_output() {
            let is_shown = self.runbook.is_verbose && io::stderr().is_terminal();
            let output = || if is_shown { io::stderr().into() } else { Stdio::null() };
            command.stdout(output()).stderr(output());
            return Ok(None);
        }
        let path = self.run.join(name);
        let open = || -> io::Result<_> {
            let file = File::options().create(true).append(true).open(&path)?;
            Ok((file.try_clone()?, file, File::open(&path)?))
        };
        let (out, errors, reader) = open().with_context(|| format!("write {}", path.display()))?;
        command.stdout(out).stderr(errors);
        Ok(Some(BufReader::new(reader)))
    }

    /// Notes and prints the new lines of the script's output.
    fn take_lines(&self, output: &mut BufReader<File>) -> io::Result<()> {
        let lines = &mut self.turn.borrow_mut().output;
        while lines.len() < MAX_LINES {
            let mut line = Vec::new();
            if output.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? == 0 {
                break;
            }
            let mut line = printable(String::from_utf8_lossy(&line).trim_end());
            if self.runbook.is_verbose {
                eprintln!("     | {line}");
            }
            if lines.len() + 1 == MAX_LINES {
                line = format!("(the rest is in {OUTPUT_FILE})");
            }
            lines.push((self.now_micros(), line));
        }
        Ok(())
    }

    /// Runs the user's check, in the user's folder. `when` says at which moment of the drill.
    async fn run_check(&self, when: &str) -> Option<CheckResult> {
        let line = self.runbook.check.as_ref()?;
        let run = async {
            let mut command = self.shell.command(line)?;
            self.redirect(&mut command, CHECK_FILE)?;
            let mut child = command.spawn()?;
            let _group = ProcessGroup::of(&child);
            anyhow::Ok(timeout(self.limit, child.wait()).await.ok().transpose()?.map(exit_code))
        };
        let (judgement, how) = match self.runbook.with_progress("your check runs", run).await {
            Ok(Some(0)) => (Judgement::Valid, "ended with 0".to_owned()),
            Ok(Some(NOT_EXECUTABLE | NOT_FOUND)) => {
                (Judgement::Unknown, "was not found, or is not executable,".to_owned())
            }
            Ok(Some(code)) => (Judgement::Invalid, format!("ended with {code}")),
            Ok(None) => (Judgement::Invalid, format!("was killed after {}", rounded(self.limit))),
            Err(error) => (Judgement::Unknown, format!("could not be started ({error:#})")),
        };
        self.turn.borrow_mut().checked.push((self.now_micros(), format!("your check {how}")));
        let mut because = format!("`{}`", self.runbook.shown_check()?);
        if let Some(program) = line.split_whitespace().next().filter(|word| word.contains('/'))
            && let Ok(hash) = sha256_of(program.into()).await
        {
            because += &format!(" (SHA-256 {hash})");
        }
        because += &format!(" {how} {when}");
        if judgement != Judgement::Valid {
            because += &self.where_output_is(CHECK_FILE);
        }
        Some(result(USERS_CHECK, "your own test of the data passes", judgement, because))
    }

    fn where_output_is(&self, file: &str) -> String {
        match self.runbook.records_output() {
            true => format!("; its output is in {file}"),
            false => "; --record-output keeps its output".to_owned(),
        }
    }

    async fn compare_keys(&self) -> Option<CheckResult> {
        let keys = self.keys.as_ref()?;
        let compare = async { keys.compare(&self.dial_leader().await?).await };
        let (judgement, because) = match self
            .runbook
            .with_progress("the keys are compared with the backup", compare)
            .await
        {
            Ok(compared) => compared,
            Err(error) => (Judgement::Unknown, format!("they could not be read: {error:#}")),
        };
        Some(result(KEYS_CHECK, "the cluster has the keys of the backup", judgement, because))
    }
}

impl Script for Player {
    fn test_before(&self) -> LocalBoxFuture<'_, Option<CheckResult>> {
        Box::pin(async {
            if !self.begins_with_cluster {
                return None;
            }
            let result = self.run_check("before the disaster, so the drill did not begin").await;
            result.filter(|result| result.judgement != Judgement::Valid)
        })
    }

    fn end_turn(&self) -> CheckResult {
        self.note_end(None);
        let turn = self.turn.borrow();
        let micros = turn.ended_micros.zip(turn.began_micros).map(|(ended, began)| ended - began);
        let took = rounded(Duration::from_micros(micros.unwrap_or_default()));
        let (judgement, because) = match turn.exit_code {
            Some(0) => (Judgement::Valid, format!("it ended with 0 after {took}")),
            Some(code) => (
                Judgement::Invalid,
                format!("it ended with {code} after {took}{}", self.where_output_is(OUTPUT_FILE)),
            ),
            None => {
                drop(self.group.take());
                (Judgement::Invalid, format!("it still ran after {took}, and was killed"))
            }
        };
        let rule = format!("it ends with 0 within {}", rounded(self.limit));
        result(SCRIPT_CHECK, &rule, judgement, because)
    }

    fn test_after(&self) -> LocalBoxFuture<'_, Vec<CheckResult>> {
        Box::pin(async {
            let keys = self.compare_keys().await;
            let mut check = self.run_check("after the recovery").await;
            if let Some(check) = check.as_mut().filter(|_| self.begins_with_cluster)
                && check.judgement == Judgement::Valid
            {
                check.because += ", as before the disaster";
            }
            keys.into_iter().chain(check).collect()
        })
    }
}

fn result(name: &str, rule: &str, judgement: Judgement, because: String) -> CheckResult {
    let evidence = Vec::new();
    CheckResult { check: name.to_owned(), rule: rule.to_owned(), judgement, because, evidence }
}

/// Returns the exit code as a shell does: 128 plus the number of a signal.
fn exit_code(status: ExitStatus) -> i32 {
    status.code().unwrap_or(128 + status.signal().unwrap_or_default())
}
