//! Runs a lab as a separate process, with its own members on free ports.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use rustix::process::Signal;
use testkit::{Process, eventually};

/// A running lab. The lab and its members end after a signal, or when this value is dropped.
pub(crate) struct Lab {
    process: Process,
    /// The folder for the progress, so that no check changes that of the user.
    own_progress: Option<tempfile::TempDir>,
    /// The page's address with the one-time token.
    pub(crate) url: String,
    /// `http://127.0.0.1:PORT`.
    pub(crate) origin: String,
}

impl Lab {
    /// Starts a lab of three members, without opening a browser. Its clients are off: a check that
    /// needs them turns them on.
    pub(crate) async fn start(program: &Path, arguments: &[&str]) -> Result<Self> {
        let progress = tempfile::tempdir().context("make a folder")?;
        let mut lab = Self::start_with_progress(program, arguments, progress.path()).await;
        lab.own_progress = Some(progress);
        Ok(lab)
    }

    /// Starts a lab that keeps the learner's progress in this folder.
    pub(crate) async fn start_with_progress(
        program: &Path,
        arguments: &[&str],
        progress: &Path,
    ) -> Self {
        let mut command = Command::new(program);
        command.args(["up", "--no-workload"]).args(arguments).env("XDG_STATE_HOME", progress);
        Self::run(&mut command).await
    }

    /// Starts a lab whose processes share one core. So a busy cluster cannot starve the browser.
    pub(crate) async fn start_on_one_core(program: &Path, arguments: &[&str]) -> Result<Self> {
        let progress = tempfile::tempdir().context("make a folder")?;
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", "0"]).arg(program).args(["up", "--no-workload"]);
        let mut lab =
            Self::run(command.args(arguments).env("XDG_STATE_HOME", progress.path())).await;
        lab.own_progress = Some(progress);
        Ok(lab)
    }

    /// Replays a recorded run, without opening a browser.
    pub(crate) async fn replay(program: &Path, run: &str) -> Self {
        Self::run(Command::new(program).args(["replay", run])).await
    }

    async fn run(command: &mut Command) -> Self {
        let process = Process::start(command.args(["--port", "0", "--no-open"]));
        let url = eventually("the page's address", async || page_url(&process.output())).await;
        let origin = url.split('/').take(3).collect::<Vec<_>>().join("/");
        Self { process, own_progress: None, url, origin }
    }

    /// `127.0.0.1:PORT`.
    pub(crate) fn address(&self) -> &str {
        self.origin.trim_start_matches("http://")
    }

    /// Ends the lab as Ctrl-C does, and waits until it has ended.
    pub(crate) async fn end(mut self) -> Result<()> {
        self.process.signal(Signal::INT);
        eventually("the end of the lab", async || !self.process.is_running()).await;
        Ok(())
    }
}

/// Finds the page's address in the complete lines of an output. It is the first one with a token.
fn page_url(output: &str) -> Option<String> {
    let mut words = output.rsplit_once('\n')?.0.split_whitespace();
    words.find(|it| it.starts_with("http://127.0.0.1:") && it.contains('#')).map(str::to_owned)
}
