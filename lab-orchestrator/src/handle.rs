//! The handle of a running lab, through which its users submit commands and follow the journal.

use std::collections::BTreeMap;
use std::sync::Arc;

pub use lab_core::runner::SubmitError;
use lab_protocol::{Command, CommandId, CommandSource, Event, MemberNo, without_scheme};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::journal::Journal;
use crate::supervisor::Output;

/// Capacity of the queue of requests to the lab's loop. When the queue is full, callers wait.
pub(crate) const REQUESTS_CAPACITY: usize = 64;

/// A handle of a running lab. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LabHandle {
    pub(crate) requests: mpsc::Sender<Request>,
    pub(crate) journal: Journal,
    pub(crate) outputs: Arc<BTreeMap<MemberNo, Output>>,
}

/// One request to the lab's loop.
#[derive(Debug)]
pub(crate) enum Request {
    /// Carry out a command and send its result to `reply`.
    Command {
        by: CommandSource,
        command: Command,
        reply: oneshot::Sender<Result<CommandId, SubmitError>>,
    },
    /// Append an event to the journal, and then reply.
    Append { event: Event, reply: oneshot::Sender<()> },
    /// Reply with the named client, and add it first if it is new.
    AddClient { name: String, reply: oneshot::Sender<Result<NamedClient, String>> },
}

/// A client of a user's own test, with links of its own.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NamedClient {
    pub(crate) name: String,
    /// Its number as an end of links.
    pub(crate) copy: MemberNo,
    /// The URL of each member that leads over the client's link.
    pub(crate) urls: BTreeMap<MemberNo, String>,
}

impl NamedClient {
    /// Returns the client as `POST /api/clients` and `raft-lab env --json` show it.
    pub(crate) fn describe(&self) -> serde_json::Value {
        serde_json::json!({
            "name": self.name,
            "copy": self.copy.to_string(),
            "endpoints": Vec::from_iter(self.urls.values().map(|url| without_scheme(url))),
            "urls": Vec::from_iter(self.urls.values()),
            "variables": BTreeMap::from_iter(self.variables()),
        })
    }

    /// The variables with its addresses, under the names that a copy of a program gets.
    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        let urls = Vec::from_iter(self.urls.values().map(String::as_str));
        let endpoints = Vec::from_iter(urls.iter().map(|url| without_scheme(url)));
        let of_member = |(member, url): (&MemberNo, &String)| {
            (member.to_string().to_uppercase(), without_scheme(url).to_owned())
        };
        let lists =
            [("ENDPOINTS".into(), endpoints.join(",")), ("ENDPOINT_URLS".into(), urls.join(","))];
        self.urls.iter().map(of_member).chain(lists).collect()
    }
}

impl LabHandle {
    /// Submits a command and waits until it is done: its effect was observed.
    ///
    /// The text of a [`Command::Type`] can have several lines, and each line becomes a command.
    /// They run one after the other, even if an earlier one fails, as in a shell. The result is the
    /// first refusal, or else the number of the last command.
    ///
    /// Dropping the future does not cancel the command that is running.
    pub async fn submit(
        &self,
        by: CommandSource,
        command: Command,
    ) -> Result<CommandId, SubmitError> {
        let Command::Type { line } = &command else { return self.submit_one(by, command).await };
        let mut lines = lab_core::terminal::split(line).into_iter();
        let mut run_next_line = async || match lines.next() {
            Some(line) => Some(self.submit_one(by, Command::Type { line }).await),
            None => None,
        };
        let mut answer = run_next_line().await.expect("a text has at least one line");
        while answer != Err(SubmitError::Ended)
            && let Some(next) = run_next_line().await
        {
            answer = answer.and(next);
        }
        answer
    }

    async fn submit_one(
        &self,
        by: CommandSource,
        command: Command,
    ) -> Result<CommandId, SubmitError> {
        let (reply, answer) = oneshot::channel();
        let request = Request::Command { by, command, reply };
        self.requests.send(request).await.map_err(|_| SubmitError::Ended)?;
        answer.await.map_err(|_| SubmitError::Ended)?
    }

    /// Whether both handles belong to one lab.
    pub fn is_same_lab(&self, other: &Self) -> bool {
        self.requests.same_channel(&other.requests)
    }

    /// The journal, with the present state and all events.
    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Returns the latest output of a member's processes, at most one MiB; `None` if there is no
    /// such member.
    pub fn output(&self, member: MemberNo) -> Option<String> {
        let exists = self.journal.with_state(|state| state.members.contains_key(&member));
        self.outputs.get(&member).filter(|_| exists).map(Output::text)
    }

    /// Returns the client with this name, and adds it if it is new. An error is a sentence.
    pub(crate) async fn add_client(&self, name: String) -> Result<NamedClient, String> {
        let (reply, client) = oneshot::channel();
        // If the lab is ending, `reply` is dropped.
        self.requests.send(Request::AddClient { name, reply }).await.ok();
        client.await.map_err(|_| SubmitError::Ended.to_string())?
    }

    /// Appends an event that the lab itself does not cause, such as the beginning of a step.
    /// Returns when followers can read it.
    pub(crate) async fn append(&self, event: Event) -> Result<(), SubmitError> {
        let (reply, appended) = oneshot::channel();
        self.requests
            .send(Request::Append { event, reply })
            .await
            .map_err(|_| SubmitError::Ended)?;
        appended.await.map_err(|_| SubmitError::Ended)
    }
}
