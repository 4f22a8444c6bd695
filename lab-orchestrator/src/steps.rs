//! `raft-lab do`: performs actions of the scenario language on a running lab.
//!
//! The lab listens on a Unix socket that only its user can reach. A connection carries one line of
//! JSON in each direction: the actions, then their result with the output of typed lines.
//! Closing it ends the actions.

use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use lab_check::RunCounters;
use lab_protocol::TerminalOutput;
use lab_runner::{ActionError, Runner};
use lab_scenario::{Action, TimeUnitLengths, check_actions};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use crate::cli::{Outcome, numeric_flag};
use crate::engine::control::{connect, short_path};
use crate::handle::LabHandle;
use crate::lab::{Lab, LabPlan};
use crate::session::connect_after;
use crate::supervisor::find;

/// The folder of the socket, in the lab's directory.
const FOLDER: &str = "steps";
const SOCKET: &str = "socket";
const MAX_REQUEST_BYTES: u64 = 1024 * 1024;

#[derive(Debug, Serialize, Deserialize)]
enum Answer {
    Done,
    NotReached(String),
    NotPossible(String),
    LabFailed(String),
}

/// Sends actions to a running lab, waits for their end, and prints the output of `type`.
///
/// # Errors
/// No such lab runs, or it ended meanwhile.
pub async fn send(dir: Option<&Path>, actions: &[Action]) -> Result<Outcome> {
    let lab = find(dir).context("find a running lab")?;
    let request = serde_json::to_string(&Vec::from_iter(actions.iter().map(Action::to_string)))?;
    anyhow::ensure!((request.len() as u64) < MAX_REQUEST_BYTES, "send over 1 MiB of actions");
    let mut socket = connect(&lab.directory.join(FOLDER).join(SOCKET))
        .await
        .context("reach the lab; only labs of `raft-lab up` and `run --solution` take actions")?;
    socket.write_all(format!("{request}\n").as_bytes()).await.context("send the actions")?;
    let mut line = String::new();
    BufReader::new(socket).read_line(&mut line).await.context("read the lab's answer")?;
    let (answer, typed): (_, Vec<TerminalOutput>) =
        serde_json::from_str(&line).ok().context("get an answer: the lab has ended")?;
    for TerminalOutput { out, errors, .. } in typed {
        // A closed pipe is not an error.
        io::stdout().write_all(out.as_bytes()).ok();
        io::stderr().write_all(errors.as_bytes()).ok();
    }
    let (outcome, why) = match answer {
        Answer::Done => return Ok(Outcome::Valid),
        Answer::NotReached(why) => (Outcome::Invalid, why),
        Answer::NotPossible(why) => (Outcome::Unknown, why),
        Answer::LabFailed(why) => (Outcome::LabFailed, why),
    };
    eprintln!("{why}");
    Ok(outcome)
}

/// Reads the lengths of `ET` and of a heartbeat from the members' flags.
pub(crate) fn unit_lengths(plan: &LabPlan) -> TimeUnitLengths {
    let flag = |name: &str, default| {
        Duration::from_millis(numeric_flag(&plan.node_args, name).unwrap_or(default))
    };
    TimeUnitLengths {
        election_timeout: flag("election-timeout", 1000),
        heartbeat: flag("heartbeat-interval", 100),
        round_trip: Duration::ZERO,
    }
}

/// Takes actions for a lab until it is dropped.
#[derive(Debug)]
pub(crate) struct StepListener {
    folder: PathBuf,
    task: JoinSet<()>,
}

impl StepListener {
    pub(crate) fn start(lab: &Lab, units: TimeUnitLengths) -> io::Result<Self> {
        let folder = lab.directory().root().join(FOLDER);
        remove(&folder);
        DirBuilder::new().mode(0o700).create(&folder)?;
        let (path, _directory) = short_path(&folder.join(SOCKET))?;
        let (listener, lab) = (UnixListener::bind(path)?, lab.handle().clone());
        let mut task = JoinSet::new();
        task.spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (lab, runtime) = (lab.clone(), Handle::current());
                // A runner cannot move between threads. It ends with its caller or with the lab.
                tokio::task::spawn_blocking(move || runtime.block_on(serve(socket, lab, units)));
            }
        });
        Ok(Self { folder, task })
    }
}

impl Drop for StepListener {
    fn drop(&mut self) {
        self.task.abort_all();
        remove(&self.folder);
    }
}

/// Removes the socket and its folder, if they exist.
fn remove(folder: &Path) {
    fs::remove_file(folder.join(SOCKET)).ok();
    fs::remove_dir(folder).ok();
}

async fn serve(mut socket: UnixStream, lab: LabHandle, units: TimeUnitLengths) -> Result<()> {
    let mut line = String::new();
    BufReader::new((&mut socket).take(MAX_REQUEST_BYTES)).read_line(&mut line).await?;
    let answer = tokio::select! {
        answer = Box::pin(perform(&line, lab, units)) => answer,
        _ = socket.read_u8() => return Ok(()),
    };
    Ok(socket.write_all((serde_json::to_string(&answer)? + "\n").as_bytes()).await?)
}

async fn perform(
    request: &str,
    lab: LabHandle,
    units: TimeUnitLengths,
) -> (Answer, Vec<TerminalOutput>) {
    let actions: Vec<Action> = match serde_json::from_str(request) {
        Ok(actions) => actions,
        Err(error) => return (Answer::NotPossible(error.to_string()), Vec::new()),
    };
    let state = lab.journal().state();
    let (lab, mut quiet) = (connect_after(lab, state.seq), |_: &str| {});
    let counters = RunCounters::joining(state, units);
    if let Err(why) = check_actions(&actions, counters.names.keys().cloned().collect()) {
        return (Answer::NotPossible(why), Vec::new());
    }
    let mut runner = Runner::joining(lab, counters, &mut quiet);
    let answer = match runner.perform_actions(&actions).await {
        Ok(()) => Answer::Done,
        Err(ActionError::Violated(why)) => Answer::NotReached(why),
        Err(ActionError::Inconclusive(why)) => Answer::NotPossible(why),
        Err(ActionError::Lab(error)) => Answer::LabFailed(error.to_string()),
    };
    (answer, runner.typed)
}
