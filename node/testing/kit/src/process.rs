//! A child process that ends with its test.

use std::fs::File;
use std::ops::{Deref, DerefMut};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid,
};
use tempfile::TempPath;

use crate::wait::wait_for;

/// Number of last lines of a process that a failed test shows.
const SHOWN_LINES: usize = 30;

/// A child process. It is killed when this is dropped; a test that fails shows its last lines.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// The file with standard output and standard error, if they are recorded.
    log: Option<PathBuf>,
    /// Deletes the log, unless the test has named the file.
    _temporary: Option<TempPath>,
    /// Whether the process has its own process group, which is killed with it.
    has_group: bool,
}

impl Process {
    /// Starts a command without input, and records its output: see [`Self::output`].
    pub fn start(command: &mut Command) -> Self {
        Self::record(command.stdin(Stdio::null()), None)
    }

    /// Like [`Self::start`], and appends the output to the file `log`.
    pub fn start_with_log(command: &mut Command, log: &Path) -> Self {
        Self::record(command.stdin(Stdio::null()), Some(log))
    }

    /// Like [`Self::start`], with a pipe as the input. It is open until the test takes `stdin`.
    pub fn start_with_input(command: &mut Command) -> Self {
        Self::record(command.stdin(Stdio::piped()), None)
    }

    /// Like [`Self::spawn`], for a program that starts others, such as a shell. They get a process
    /// group, and all of them are killed together.
    pub fn spawn_group(command: &mut Command) -> Self {
        let mut process = Self::spawn(command.process_group(0));
        process.has_group = true;
        process
    }

    /// Starts a command with its output in the file `log`, or else in a temporary file.
    fn record(command: &mut Command, log: Option<&Path>) -> Self {
        let create = || tempfile::NamedTempFile::new().expect("a temporary file").into_temp_path();
        let temporary = log.is_none().then(create);
        let log = log.or(temporary.as_deref()).expect("one of them is there").to_owned();
        let file = File::options().create(true).append(true).open(&log).expect("a file for output");
        let second = file.try_clone().expect("a second handle");
        let mut process = Self::spawn(command.stdout(file).stderr(second));
        (process.log, process._temporary) = (Some(log), temporary);
        process
    }

    /// Starts a command with the input and output that it has.
    pub fn spawn(command: &mut Command) -> Self {
        match command.spawn() {
            Ok(child) => Self { child, log: None, _temporary: None, has_group: false },
            Err(error) => panic!("failed to start {:?}: {error}", command.get_program()),
        }
    }

    /// Returns the recorded standard output and standard error.
    pub fn output(&self) -> String {
        let bytes = self.log.as_ref().and_then(|log| std::fs::read(log).ok());
        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
    }

    /// Waits until the recorded output contains a text. Returns the whole output.
    #[track_caller]
    pub fn wait_for_output(&self, text: &str) -> String {
        let what = format!("`{text}` in the output");
        wait_for(&what, || Some(self.output()).filter(|output| output.contains(text)))
    }

    /// Waits until the process ends by itself.
    #[track_caller]
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        wait_for("the end of the process", || self.child.try_wait().expect("it is our child"))
    }

    /// Whether the process has not ended.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("it is our child").is_none()
    }

    /// Sends a signal. After SIGSTOP, waits until the process has stopped: one of its threads
    /// must handle the signal first, and the others can answer requests until then.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).expect("it is our child");
        if signal == Signal::STOP {
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options).expect("it is our child");
        }
    }

    /// Kills the process, if it runs, and waits for its end.
    pub fn crash(&mut self) {
        // The process may have ended already.
        if std::mem::take(&mut self.has_group) {
            kill_process_group(Pid::from_child(&self.child), Signal::KILL).ok();
        }
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.child
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.child
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.crash();
        if std::thread::panicking() && self.log.is_some() {
            let output = self.output();
            let lines: Vec<_> = output.lines().collect();
            let last = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n");
            eprintln!("--- the last lines of process {}:\n{last}", self.child.id());
        }
    }
}
