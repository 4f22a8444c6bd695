//! The lab's backups: `raft-ctl backup` runs beside the members, and its output becomes events.
//!
//! ```text
//!  SetBackups ─► raft-ctl backup --every … -w json ─ a line per period ─► Event::Backup
//! ```
//!
//! `raft-ctl` runs in the terminal's working directory and writes to
//! `backups/` there. Two such processes never run at once: a new one waits for the end of the old
//! one. Like the members, it ends when the lab ends.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use lab_core::terminal::Tool;
use lab_protocol::{Backup, BackupVerdict, Event, without_scheme};
use node_text::with_causes;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::tools::tool_program;
use crate::clock::{RunClock, wall_millis};
use crate::security::{CertificateFiles, ROOT};
use crate::supervisor::end_with_lab;

/// Capacity of the channel of reports. When it is full, the reader of raft-ctl's output waits, and
/// raft-ctl with it.
const TOOL_REPORTS_CAPACITY: usize = 16;

/// The folder for the backups, relative to the working directory.
const FOLDER: &str = "backups";

/// Format of the time in a backup's name.
const TIME: &str = "%Y-%m-%dT%H-%M-%SZ";

/// Suffix of a backup that was found damaged.
const DAMAGED: &str = ".damaged";

/// Time for the tool to end after SIGTERM; then it is killed.
const TERM_DEADLINE: Duration = Duration::from_secs(10);

/// Settings of the backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BackupSettings {
    every_millis: u64,
    keep: u32,
    verify: bool,
}

/// A report of the running tool.
#[derive(Debug)]
pub(super) enum ToolReport {
    /// The result of one backup.
    Backup(Backup),
    /// The tool with this number ended, although the lab did not ask it to.
    Ended(u64),
}

/// The tool that takes the backups, if it runs.
pub(super) struct Backups {
    running: JoinSet<()>,
    sender: mpsc::Sender<ToolReport>,
    reports: mpsc::Receiver<ToolReport>,
    /// Settings of the running tool, and the token that ends it.
    current: Option<(BackupSettings, CancellationToken)>,
    /// Number of tools started so far.
    number: u64,
    /// Locked while a tool runs, so that only one runs at a time.
    run_lock: Arc<Mutex<()>>,
}

impl Default for Backups {
    fn default() -> Self {
        let (sender, reports) = mpsc::channel(TOOL_REPORTS_CAPACITY);
        let (running, run_lock) = (JoinSet::new(), Arc::default());
        Self { running, sender, reports, current: None, number: 0, run_lock }
    }
}

impl Backups {
    /// Waits for the next report. Cancel safe.
    pub(super) async fn next(&mut self) -> ToolReport {
        match self.reports.recv().await {
            Some(report) => report,
            None => std::future::pending().await, // Cannot happen: `self` has a sender.
        }
    }

    /// Replaces the settings of the backups.
    pub(super) fn set(&mut self, lab: &mut Context, every_millis: u64, keep: u32, verify: bool) {
        let settings = BackupSettings { every_millis, keep, verify };
        self.end_tool();
        if every_millis > 0 {
            self.start_tool(lab, settings);
        }
        lab.journal.append(Event::BackupsChanged { every_millis, keep, verify });
    }

    /// Restarts the tool, so that it uses the current members.
    pub(super) fn renew(&mut self, lab: &mut Context) {
        if let Some((settings, _)) = self.current {
            self.end_tool();
            self.start_tool(lab, settings);
        }
    }

    fn end_tool(&mut self) {
        if let Some((_, token)) = self.current.take() {
            token.cancel();
        }
        // Reaps the tools that have ended.
        while self.running.try_join_next().is_some() {}
    }

    fn start_tool(&mut self, lab: &mut Context, settings: BackupSettings) {
        let BackupSettings { every_millis, keep, verify } = settings;
        let workdir = match lab.parts.directory.workdir() {
            Ok(workdir) => workdir,
            Err(error) => {
                let text = format!("no backups are taken: {}", with_causes(&error));
                lab.journal.note(text);
                return;
            }
        };
        let endpoints: Vec<_> =
            lab.parts.plans.iter().map(|plan| without_scheme(&plan.client_url)).collect();
        let mut words = vec![
            format!("--endpoints={}", endpoints.join(",")),
            "-w=json".to_owned(),
            "backup".to_owned(),
            format!("--every={every_millis}ms"),
            format!("--keep={keep}"),
            // The user has just chosen this number.
            "--accept-lower-keep".to_owned(),
            format!("--dir={FOLDER}"),
            // A lab's cluster begins empty, and people restore it on purpose.
            "--accept-new-cluster".to_owned(),
            // The page shows at once that a fault has prevented a backup.
            "--retry-for=0s".to_owned(),
        ];
        words.extend(verify.then(|| "--verify".to_owned()));
        let token = CancellationToken::new();
        self.number += 1;
        let tool = BackupTool {
            program: tool_program(&lab.parts.engine, Tool::RaftCtl),
            words,
            certificates: lab.parts.certificates.as_ref().map(|it| it.of_user(ROOT)),
            workdir,
            number: self.number,
            clock: lab.parts.clock,
            sender: self.sender.clone(),
            token: token.clone(),
        };
        self.running.spawn(tool.run(self.run_lock.clone()));
        self.current = Some((settings, token));
    }

    /// Handles a report of the tool.
    pub(super) fn handle_report(&mut self, lab: &mut Context, report: ToolReport) {
        match report {
            ToolReport::Backup(backup) => lab.journal.append(Event::Backup(backup)),
            ToolReport::Ended(number) if number == self.number => {
                self.current = None;
                lab.journal.append(Event::BackupsChanged {
                    every_millis: 0,
                    keep: 0,
                    verify: false,
                });
            }
            // A newer tool has already replaced it.
            ToolReport::Ended(_) => {}
        }
    }

    /// Ends the tool, and handles its last reports.
    pub(super) async fn end(&mut self, lab: &mut Context) {
        self.end_tool();
        loop {
            tokio::select! {
                report = self.reports.recv() => {
                    if let Some(report) = report {
                        self.handle_report(lab, report);
                    }
                }
                ended = self.running.join_next() => {
                    if ended.is_none() {
                        break;
                    }
                }
            }
        }
        while let Ok(report) = self.reports.try_recv() {
            self.handle_report(lab, report);
        }
    }
}

/// Returns the folder of the backups if only the user's own `raft-ctl backup` can have filled it.
pub(super) fn users_folder(lab: &Context) -> Option<&'static str> {
    let is_unused = lab
        .journal
        .with_state(|state| state.backups.every_millis == 0 && state.backups.taken.is_empty());
    (is_unused && lab.parts.directory.workdir().ok()?.join(FOLDER).is_dir()).then_some(FOLDER)
}

/// One process `raft-ctl backup`.
struct BackupTool {
    program: PathBuf,
    words: Vec<String>,
    certificates: Option<CertificateFiles>,
    workdir: PathBuf,
    number: u64,
    clock: RunClock,
    sender: mpsc::Sender<ToolReport>,
    token: CancellationToken,
}

impl BackupTool {
    /// Runs it until it is asked to end, or ends by itself.
    async fn run(self, run_lock: Arc<Mutex<()>>) {
        let _run_lock = run_lock.lock().await;
        if self.token.is_cancelled() {
            return;
        }
        let Err(why) = self.run_to_end().await else { return };
        let verdict = BackupVerdict::Failed { why };
        let at_micros = self.clock.now_micros();
        let failed = Backup { file: String::new(), revision: 0, at_micros, verdict };
        for report in [ToolReport::Backup(failed), ToolReport::Ended(self.number)] {
            self.sender.send(report).await.ok(); // Fails only when the lab has ended.
        }
    }

    /// Runs the tool to its end.
    ///
    /// # Errors
    /// It could not be run, or ended by itself.
    async fn run_to_end(&self) -> Result<(), String> {
        let mut command = Command::new(&self.program);
        command.args(&self.words).current_dir(&self.workdir).env_clear().kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.envs(self.certificates.iter().flat_map(CertificateFiles::variables));
        for name in ["PATH", "HOME", "TMPDIR"] {
            if let Some(value) = std::env::var_os(name) {
                command.env(name, value);
            }
        }
        end_with_lab(&mut command);
        let mut child = command
            .spawn()
            .map_err(|error| format!("{} cannot be run: {error}", self.program.display()))?;
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let mut errors = BufReader::new(child.stderr.take().expect("piped")).lines();
        let (mut last_error, mut reads_errors) = (String::new(), true);
        let mut kill_at: Option<Instant> = None;
        loop {
            let deadline = kill_at.unwrap_or_else(Instant::now);
            tokio::select! {
                () = self.token.cancelled(), if kill_at.is_none() => {
                    let pid = child.id().and_then(|id| i32::try_from(id).ok());
                    // The child has not been reaped yet, so no other process has this id.
                    if let Some(pid) = pid.and_then(Pid::from_raw) {
                        kill_process(pid, Signal::TERM).ok();
                    }
                    kill_at = Some(Instant::now() + TERM_DEADLINE);
                }
                () = sleep_until(deadline), if kill_at.is_some() => {
                    child.start_kill().ok(); // It may have ended this moment.
                    break;
                }
                line = lines.next_line() => {
                    let Ok(Some(line)) = line else { break };
                    for backup in parse_line(&line, |at| self.to_run_micros(at)) {
                        self.sender.send(ToolReport::Backup(backup)).await.ok();
                    }
                }
                line = errors.next_line(), if reads_errors => match line {
                    Ok(Some(line)) => last_error = line,
                    Ok(None) | Err(_) => reads_errors = false,
                },
            }
        }
        let status = child.wait().await;
        if kill_at.is_some() {
            return Ok(());
        }
        let how = match status {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        Err(format!("raft-ctl backup ended with {how}: {last_error}"))
    }

    /// Converts a time of the wall clock to a time of the run; `None` gives the present time.
    fn to_run_micros(&self, at: Option<Timestamp>) -> u64 {
        let now = self.clock.now_micros();
        let at = at.and_then(|at| u64::try_from(at.as_millisecond()).ok());
        let age_millis = at.map_or(0, |at| wall_millis().saturating_sub(at));
        now.saturating_sub(age_millis.saturating_mul(1_000))
    }
}

/// A line of `raft-ctl backup -w json`, with the fields that are used here. There is one line for
/// each period.
#[derive(Debug, Deserialize)]
struct Period {
    #[serde(default)]
    file: String,
    #[serde(default)]
    verified: bool,
    #[serde(default)]
    damaged: Vec<String>,
    #[serde(default)]
    errors: Vec<String>,
}

/// Reads the results of one period; `to_run_micros` converts its times to the run's.
fn parse_line(line: &str, to_run_micros: impl Fn(Option<Timestamp>) -> u64) -> Vec<Backup> {
    let Ok(Period { file, verified, damaged, errors }) = serde_json::from_str(line) else {
        return Vec::new();
    };
    let backup = |file: &str, verdict| {
        let (at, revision) = parse_name(file).map_or((None, 0), |(at, rev)| (Some(at), rev));
        Backup { file: file.to_owned(), revision, at_micros: to_run_micros(at), verdict }
    };
    let mut backups = Vec::new();
    // The error about a damaged file begins with its old name.
    let damaged_files =
        damaged.iter().map(|renamed| renamed.strip_suffix(DAMAGED).unwrap_or(renamed));
    for file in damaged_files.clone() {
        let message = errors.iter().find_map(|error| error.strip_prefix(file));
        let why = message.and_then(|message| Some(message.split_once(": ")?.1));
        let why = why.unwrap_or("it cannot be restored").to_owned();
        backups.push(backup(file, BackupVerdict::Damaged { why }));
    }
    match (file.is_empty(), verified) {
        (false, true) => backups.push(backup(&file, BackupVerdict::Verified)),
        (false, false) => backups.push(backup(&file, BackupVerdict::Taken)),
        (true, _) => {
            // The errors of damaged backups were handled above.
            let is_other =
                |error: &&String| !damaged_files.clone().any(|file| error.starts_with(file));
            let why: Vec<_> = errors.iter().filter(is_other).map(String::as_str).collect();
            if !why.is_empty() {
                backups.push(backup("", BackupVerdict::Failed { why: why.join("; ") }));
            }
        }
    }
    backups
}

/// Reads time and revision of a backup from its name.
fn parse_name(file: &str) -> Option<(Timestamp, i64)> {
    let name = file.rsplit('/').next()?;
    let (at, revision) = name.strip_suffix(".db")?.split_once("-rev-")?;
    let at = Offset::UTC.to_timestamp(DateTime::strptime(TIME, at).ok()?).ok()?;
    Some((at, revision.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_raft_ctl_contains_the_results_of_backups() {
        const OLD: &str = "backups/1970-01-01T00-00-05Z-rev-9.db";
        const NEW: &str = "backups/1970-01-01T00-00-07Z-rev-12.db";
        let at = |at: Option<Timestamp>| at.map_or(1, |at| at.as_microsecond().cast_unsigned());
        let backup = |file: &str, revision, at_micros, verdict| Backup {
            file: file.to_owned(),
            revision,
            at_micros,
            verdict,
        };
        let text = |text: &str| text.to_owned();
        let newest = |verdict| backup(NEW, 12, 7_000_000, verdict);
        let rows = [
            (
                format!(
                    r#"{{"time":"t","file":"{NEW}","verified":true,"damaged":[],"errors":[]}}"#
                ),
                vec![newest(BackupVerdict::Verified)],
            ),
            (
                format!(
                    r#"{{"file":"{NEW}","verified":false,"errors":["{NEW} is kept, untested"]}}"#
                ),
                vec![newest(BackupVerdict::Taken)],
            ),
            (
                format!(
                    r#"{{"file":"{NEW}","verified":true,"damaged":["{OLD}.damaged"],"errors":["{OLD} cannot be restored: rot. It is set apart as {OLD}.damaged"]}}"#
                ),
                vec![
                    backup(
                        OLD,
                        9,
                        5_000_000,
                        BackupVerdict::Damaged {
                            why: format!("rot. It is set apart as {OLD}.damaged"),
                        },
                    ),
                    newest(BackupVerdict::Verified),
                ],
            ),
            (
                text(
                    r#"{"errors":["no backup of a: refused","no backup of b: refused"],"kept":2}"#,
                ),
                vec![backup(
                    "",
                    0,
                    1,
                    BackupVerdict::Failed {
                        why: text("no backup of a: refused; no backup of b: refused"),
                    },
                )],
            ),
            (text("no JSON"), vec![]),
        ];
        for (line, expected) in rows {
            assert_eq!(parse_line(&line, at), expected, "{line}");
        }
    }
}
