//! Runs one copy of a user's program below a [`keeper`](super::keeper), and reports its events.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use lab_protocol::{Ended, MemberNo, Process, ProgramEvent};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::KEEPER_ARGUMENT;
use super::output::{LINE_BYTES, without_control_codes};
use super::process::TERM_DEADLINE;

/// Time for which output is awaited after the keeper's end. Only a killed keeper leaves a writer.
const DRAIN_DEADLINE: Duration = Duration::from_secs(1);

/// One copy of a program that the lab can start.
#[derive(Clone, Debug)]
pub struct ProgramPlan {
    /// Name of the program.
    pub name: String,
    /// A line for `sh`.
    pub line: String,
    /// Its working directory.
    pub folder: PathBuf,
}

impl ProgramPlan {
    /// Returns the command for [`run_program`].
    pub fn command(&self) -> io::Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        // Ctrl-C must not end the keeper before the program.
        command.args([KEEPER_ARGUMENT, &self.line]).current_dir(&self.folder).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        set_users_environment(&mut command)?;
        Ok(command)
    }
}

/// Adds the lab's programs to `PATH`, and removes variables that would lead to another cluster.
pub fn set_users_environment(command: &mut Command) -> io::Result<()> {
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ETCD"))
    {
        command.env_remove(name);
    }
    let programs = std::env::current_exe()?.with_file_name("");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths([programs].into_iter().chain(std::env::split_paths(&path)));
    command.env("PATH", path.map_err(io::Error::other)?);
    Ok(())
}

/// Passes signals to a program and reports its events, until it ends. Closing `signals` kills it.
pub async fn run_program(
    copy: MemberNo,
    mut keeper: Child,
    mut signals: mpsc::Receiver<Signal>,
    events: mpsc::Sender<(MemberNo, ProgramEvent)>,
) {
    // Sending fails only if the lab has ended.
    let report = async |event| drop(events.send((copy, event)).await);
    let pid = keeper.id().unwrap_or_default();
    let mut input = keeper.stdin.take();
    let mut output = BufReader::new(keeper.stdout.take().expect("it is piped"));
    let mut answers = keeper.stderr.take().expect("it is piped");
    let (mut line, mut asked, mut kill_at, mut has_ended) = (Vec::new(), false, None, false);
    loop {
        let mut limited = (&mut output).take((LINE_BYTES - line.len()) as u64);
        tokio::select! {
            // Endless output must not delay a signal, and a pause follows the lines before it.
            biased;
            signal = signals.recv(), if input.is_some() => {
                match signal {
                    Some(Signal::STOP) => {}
                    Some(Signal::CONT) => report(ProgramEvent::Process(Process::Up { pid })).await,
                    Some(Signal::TERM) => {
                        (asked, kill_at) = (true, Some(Instant::now() + TERM_DEADLINE));
                    }
                    Some(_) | None => (asked, input) = (true, None),
                }
                if let (Some(input), Some(signal)) = (&mut input, signal) {
                    input.write_u8(signal.as_raw() as u8).await.ok(); // Its end is reported below.
                }
            }
            () = sleep_until(kill_at.unwrap_or_else(Instant::now)), if kill_at.is_some() => {
                (input, kill_at) = (None, None);
            }
            // Cancel safe: the bytes so far stay in `line`.
            _ = limited.read_until(b'\n', &mut line) => {
                if line.is_empty() {
                    break;
                }
                report(ProgramEvent::Line(without_control_codes(line.trim_ascii_end()))).await;
                line.clear();
            }
            answer = answers.read_u8(), if !has_ended => match answer {
                Ok(_) => report(ProgramEvent::Process(Process::Paused { pid })).await,
                Err(_) => has_ended = true,
            },
            () = tokio::time::sleep(DRAIN_DEADLINE), if has_ended => break,
        }
    }
    let code = keeper.wait().await.ok().and_then(|status| status.code());
    let ended = code.map_or(Ended::Unseen, |code| Ended::Exit { code });
    report(ProgramEvent::Process(Process::Down { ended, asked, wiped: false })).await;
}
