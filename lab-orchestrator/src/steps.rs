//! The socket by which `raft-lab do`, `member` and `env --client` reach a running lab.
//!
//! Only the lab's user can reach this Unix socket. A connection carries one line of JSON in each
//! direction: the request, then its result. Closing it ends the actions.

use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use lab_protocol::TerminalOutput;
use lab_scenario::Action;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;

use crate::cli::{Outcome, printable};
use crate::engine::control::{connect, short_path};
use crate::handle::NamedClient;
use crate::lab::Lab;
use crate::performer::{ActionsResult, Performer};
use crate::service::ServiceOrder;
use crate::supervisor::{RunningLab, during_start, find_started};

/// The folder of the socket, in the lab's directory.
const FOLDER: &str = "steps";
const SOCKET: &str = "socket";
const MAX_REQUEST_BYTES: u64 = 1024 * 1024;

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum SocketRequest {
    Actions(Vec<Action>),
    Client { client: String },
    Service { service: ServiceOrder },
}

/// Sends actions to a running lab, waits for their end, and prints the output of `type`.
///
/// # Errors
/// No such lab runs, or it ended meanwhile.
pub async fn send(dir: Option<&Path>, actions: &[Action]) -> Result<Outcome> {
    let lab = find_started(dir).await.context("find a running lab")?;
    let (result, typed): (_, Vec<TerminalOutput>) =
        ask(&lab, &SocketRequest::Actions(actions.to_vec())).await?;
    for TerminalOutput { out, errors, .. } in typed {
        // A closed pipe is not an error.
        io::stdout().write_all(out.as_bytes()).ok();
        io::stderr().write_all(errors.as_bytes()).ok();
    }
    let (outcome, why) = match result {
        ActionsResult::Done => return Ok(Outcome::Valid),
        ActionsResult::NotReached(why) => (Outcome::Invalid, why),
        ActionsResult::NotPossible(why) => (Outcome::Unknown, why),
        ActionsResult::LabFailed(why) => (Outcome::LabFailed, why),
    };
    eprintln!("{why}");
    Ok(outcome)
}

/// Lets a running lab start or stop members, and waits for the result.
///
/// # Errors
/// No such lab runs, or it ended meanwhile.
pub async fn order(dir: Option<&Path>, service: ServiceOrder) -> Result<Outcome> {
    let lab = find_started(dir).await.context("find a running lab")?;
    let result: Result<(), String> = ask(&lab, &SocketRequest::Service { service }).await?;
    let Err(why) = result else { return Ok(Outcome::Valid) };
    eprintln!("{}", printable(&why));
    Ok(Outcome::Invalid)
}

/// Returns the client with this name of a running lab, which adds it if it is new.
pub(crate) async fn client(lab: &RunningLab, name: &str) -> Result<NamedClient> {
    let request = SocketRequest::Client { client: name.to_owned() };
    let client: Result<NamedClient, String> = ask(lab, &request).await?;
    client.map_err(anyhow::Error::msg).context("add the client")
}

async fn ask<T: DeserializeOwned>(lab: &RunningLab, request: &SocketRequest) -> Result<T> {
    let request = serde_json::to_string(request)?;
    anyhow::ensure!((request.len() as u64) < MAX_REQUEST_BYTES, "send over 1 MiB of actions");
    let path = lab.directory.join(FOLDER).join(SOCKET);
    let mut socket = during_start(|| connect(&path))
        .await
        .context("reach the lab; only labs of `raft-lab up` and `drill --solution` take actions")?;
    socket.write_all(format!("{request}\n").as_bytes()).await.context("send the request")?;
    let mut line = String::new();
    BufReader::new(socket).read_line(&mut line).await.context("read the lab's answer")?;
    serde_json::from_str(&line).ok().context("get an answer: the lab has ended")
}

/// Takes requests for a lab until it is dropped.
#[derive(Debug)]
pub struct StepListener {
    folder: PathBuf,
    task: JoinSet<()>,
}

impl StepListener {
    /// Listens for the steps of a script, and lets `performer` carry them out.
    pub fn start(lab: &Lab, performer: Performer) -> io::Result<Self> {
        let folder = lab.directory().root().join(FOLDER);
        remove(&folder);
        DirBuilder::new().mode(0o700).create(&folder)?;
        let (path, _directory) = short_path(&folder.join(SOCKET))?;
        let listener = UnixListener::bind(path)?;
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(serve(socket, performer.clone()));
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

async fn serve(mut socket: UnixStream, performer: Performer) -> Result<()> {
    let mut line = String::new();
    BufReader::new((&mut socket).take(MAX_REQUEST_BYTES)).read_line(&mut line).await?;
    let answer = tokio::select! {
        answer = answer(&line, &performer) => answer?,
        _ = socket.read_u8() => return Ok(()),
    };
    Ok(socket.write_all((answer + "\n").as_bytes()).await?)
}

async fn answer(request: &str, performer: &Performer) -> serde_json::Result<String> {
    match serde_json::from_str(request) {
        Ok(SocketRequest::Actions(actions)) => {
            serde_json::to_string(&performer.perform(actions).await)
        }
        Ok(SocketRequest::Client { client }) => {
            serde_json::to_string(&performer.client(&client).await)
        }
        Ok(SocketRequest::Service { service }) => {
            serde_json::to_string(&performer.serve(&service).await)
        }
        Err(_) => {
            let why = "the lab does not know this action; it may be of another version".to_owned();
            serde_json::to_string(&(ActionsResult::NotPossible(why), Vec::<TerminalOutput>::new()))
        }
    }
}
