//! Runs a lab as a separate process, with its own members on free ports.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The lab must print its address within this time. After a signal, it must end within this time.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A running lab. The lab and its members end after a signal, or when this value is dropped.
pub(crate) struct Lab {
    child: Child,
    /// Reads the lab's output, so that the lab never blocks on a full pipe.
    drain: JoinHandle<()>,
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
        let mut lab = Self::start_with_progress(program, arguments, progress.path()).await?;
        lab.own_progress = Some(progress);
        Ok(lab)
    }

    /// Starts a lab that keeps the learner's progress in this folder.
    pub(crate) async fn start_with_progress(
        program: &Path,
        arguments: &[&str],
        progress: &Path,
    ) -> Result<Self> {
        let mut command = Command::new(program);
        command.args(["up", "--no-workload"]).args(arguments).env("XDG_STATE_HOME", progress);
        Self::run(&mut command).await
    }

    /// Replays a recorded run, without opening a browser.
    pub(crate) async fn replay(program: &Path, run: &str) -> Result<Self> {
        Self::run(Command::new(program).args(["replay", run])).await
    }

    async fn run(command: &mut Command) -> Result<Self> {
        let mut child = command
            .args(["--port", "0", "--no-open"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .context("start raft-lab")?;
        let output = child.stdout.take().context("read what the lab prints")?;
        let mut lines = BufReader::new(output).lines();
        let url = timeout(TIMEOUT, async {
            while let Some(line) = lines.next_line().await? {
                if let Some(url) = page_url(&line) {
                    return Ok(url);
                }
            }
            bail!("see the page's address: the lab ended without it")
        })
        .await
        .context("see the page's address in time")??;
        let origin = url.split_inclusive('/').take(3).collect::<String>();
        let origin = origin.trim_end_matches('/').to_owned();
        #[expect(clippy::disallowed_methods, reason = "aborted on drop")]
        let drain = tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
        Ok(Self { child, drain, own_progress: None, url, origin })
    }

    /// `127.0.0.1:PORT`.
    pub(crate) fn address(&self) -> &str {
        self.origin.trim_start_matches("http://")
    }

    /// Ends the lab as Ctrl-C does, and waits until it has ended.
    pub(crate) async fn end(mut self) -> Result<()> {
        if let Some(process) = self.child.id() {
            Command::new("kill")
                .args(["-INT", &process.to_string()])
                .status()
                .await
                .context("signal the lab")?;
        }
        timeout(TIMEOUT, self.child.wait())
            .await
            .context("see the lab end after Ctrl-C")?
            .context("wait for the lab")?;
        Ok(())
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        self.drain.abort();
    }
}

/// Returns the page's address if this line of output contains it. Only the page's address has a
/// token in its fragment.
fn page_url(line: &str) -> Option<String> {
    let from = line.find("http://127.0.0.1:")?;
    let url: String = line[from..].chars().take_while(|letter| !letter.is_whitespace()).collect();
    url.contains('#').then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_with_a_token_is_taken() {
        assert_eq!(page_url("clients: http://127.0.0.1:2379"), None);
        assert_eq!(
            page_url("page  http://127.0.0.1:7070/#token=ab12  (open it)").as_deref(),
            Some("http://127.0.0.1:7070/#token=ab12")
        );
    }
}
