//! Starts and stops members as a service manager does, for `raft-lab member`.
//!
//! A start ends when the member has opened its data and listens, and fails if its process ends before.
//! It does not wait for a leader while there is none, so members can be started one after the other.

use std::time::Duration;

use futures_util::future::try_join_all;
use lab_check::convergence::has_current_status;
use lab_protocol::state::MemberState;
use lab_protocol::{Command, CommandSource, MemberNo, Process};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::handle::LabHandle;
use crate::session::Session;
use crate::supervisor::is_start_mark;

/// The line of etcd's log after which it listens. It answers no client before it has a leader.
const ETCD_LISTENS: &str = "now serving peer/client/metrics";

/// A member with many gigabytes needs minutes for its first start.
pub const START_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Time that a new process has to follow the cluster's leader. A member whose data does not fit ends
/// at its first contact.
const JOIN_TIME: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(20);

/// An order for the processes of members.
#[derive(Debug, Serialize, Deserialize)]
pub enum ServiceOrder {
    /// Starts them in their usual directories, with their usual flags and then these.
    Start {
        /// The members.
        members: Vec<MemberNo>,
        /// More flags; the last value of a flag counts.
        flags: Vec<String>,
    },
    /// Stops them with SIGTERM, and waits for their end.
    Stop(Vec<MemberNo>),
}

impl ServiceOrder {
    /// Carries the order out for all its members at once. An error is a message for the user.
    pub(crate) async fn carry_out(&self, lab: &LabHandle) -> Result<(), String> {
        match self {
            Self::Start { members, flags } => {
                try_join_all(members.iter().map(|member| start(lab, *member, flags))).await?
            }
            Self::Stop(members) => {
                try_join_all(members.iter().map(|member| stop(lab, *member))).await?
            }
        };
        Ok(())
    }
}

async fn submit(lab: &LabHandle, command: Command) -> Result<(), String> {
    lab.submit(CommandSource::Call, command).await.map(drop).map_err(|error| error.to_string())
}

fn process_of(lab: &LabHandle, member: MemberNo) -> Option<Process> {
    lab.journal().with_state(|state| state.process(member).cloned())
}

async fn stop(lab: &LabHandle, member: MemberNo) -> Result<(), String> {
    match process_of(lab, member) {
        Some(Process::Planned | Process::Down { .. }) => Ok(()),
        Some(Process::Paused { .. }) => submit(lab, Command::Crash { member }).await,
        Some(Process::Up { .. }) | None => submit(lab, Command::Stop { member }).await,
    }
}

async fn start(lab: &LabHandle, member: MemberNo, flags: &[String]) -> Result<(), String> {
    if let Some(Process::Up { .. } | Process::Paused { .. }) = process_of(lab, member) {
        return Ok(());
    }
    let flags =
        shlex::try_join(flags.iter().map(String::as_str)).map_err(|error| error.to_string())?;
    let line = format!(
        "raft-node --name {member} --initial-cluster $CLUSTER --initial-cluster-token $TOKEN {flags}"
    );
    submit(lab, Command::Type { line }).await?;
    if !wait_while_running(lab, member, START_LIMIT, |state| listens(lab, member, state)).await? {
        return Err(format!("{member} runs, but has not opened its data in 30 minutes"));
    }
    let has_other_leader =
        || lab.journal().with_state(|state| state.leader().is_some_and(|leader| leader != member));
    let has_joined = |state: &MemberState| {
        let knows_leader = state.status.as_ref().is_some_and(|status| status.leader.is_some());
        has_current_status(state) && knows_leader || !has_other_leader()
    };
    wait_while_running(lab, member, JOIN_TIME, has_joined).await.map(drop)
}

fn listens(lab: &LabHandle, member: MemberNo, state: &MemberState) -> bool {
    has_current_status(state) || {
        let output = lab.output(member).unwrap_or_default();
        let mut newest = output.lines().rev().take_while(|line| !is_start_mark(member, line));
        newest.any(|line| line.contains(ETCD_LISTENS))
    }
}

/// Returns whether a condition has come true in time. Fails if the member's process ends.
async fn wait_while_running(
    lab: &LabHandle,
    member: MemberNo,
    limit: Duration,
    holds: impl Fn(&MemberState) -> bool,
) -> Result<bool, String> {
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline {
        sleep(POLL).await;
        let state = lab.journal().with_state(|state| state.members.get(&member).cloned());
        let state = state.ok_or_else(|| format!("the lab has no member {member}"))?;
        if let Process::Down { ended, .. } = state.process {
            return Err(Session::of(lab.clone()).describe_exit(member, ended).full_description());
        }
        if holds(&state) {
            return Ok(true);
        }
    }
    Ok(false)
}
