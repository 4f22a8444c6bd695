//! Performs sentences of the scenario language on a running lab, for `raft-lab do` and `POST /api/do`.
//!
//! Each request gets a runner of its own, so requests can wait side by side. The names that a request
//! gives to members and leases are kept for all later ones.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use lab_check::{Names, RunCounters};
use lab_core::runner::{ActionError, Runner};
use lab_protocol::TerminalOutput;
use lab_scenario::{Action, KnownNames, Target, TimeUnitLengths, check_actions};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::cli::numeric_flag;
use crate::handle::{LabHandle, NamedClient};
use crate::lab::LabPlan;
use crate::service::ServiceOrder;
use crate::session::connect_after;

/// Number of requests that are remembered for the list of calls.
const MAX_REMEMBERED: usize = 1_000;

/// Performs actions on one lab. Clones share the names.
#[derive(Clone, Debug)]
pub struct Performer {
    lab: LabHandle,
    units: TimeUnitLengths,
    /// Cancelled when the lab has started. Requests wait for that.
    started: CancellationToken,
    memory: Arc<Mutex<Memory>>,
}

/// The results of earlier requests.
#[derive(Debug, Default)]
struct Memory {
    members: Names,
    leases: BTreeMap<String, i64>,
    /// The newest requests, each with its time in microseconds of the run.
    requests: VecDeque<(u64, String)>,
}

/// The result of a list of actions. An error has its reason.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ActionsResult {
    Done,
    /// A condition did not hold in time.
    NotReached(String),
    NotPossible(String),
    LabFailed(String),
}

impl Performer {
    /// Requests wait until [`begin`](Self::begin) is called.
    pub fn new(lab: LabHandle, units: TimeUnitLengths) -> Self {
        Self { lab, units, started: CancellationToken::new(), memory: Arc::default() }
    }

    /// Lets the requests go on that wait for the start of the lab.
    pub fn begin(&self) {
        self.started.cancel();
    }

    /// Performs actions in order, until one fails. Also returns the output of the typed lines.
    ///
    /// Dropping the future ends a wait, and undoes nothing.
    pub(crate) async fn perform(
        &self,
        actions: Vec<Action>,
    ) -> (ActionsResult, Vec<TerminalOutput>) {
        self.started.cancelled().await;
        let (performer, runtime, dropped) =
            (self.clone(), Handle::current(), CancellationToken::new());
        let _guard = dropped.clone().drop_guard();
        // A runner cannot move between threads.
        let run = move || runtime.block_on(Box::pin(performer.run(&actions, &dropped)));
        let result = tokio::task::spawn_blocking(run).await;
        result.unwrap_or_else(|error| (ActionsResult::LabFailed(error.to_string()), Vec::new()))
    }

    async fn run(
        &self,
        actions: &[Action],
        dropped: &CancellationToken,
    ) -> (ActionsResult, Vec<TerminalOutput>) {
        let state = self.lab.journal().state();
        let (connection, mut quiet) = (connect_after(self.lab.clone(), state.seq), |_: &str| {});
        let mut counters = RunCounters::joining(state, self.units);
        let leases = {
            let memory = self.memory.lock();
            counters.names.extend(memory.members.clone());
            memory.leases.clone()
        };
        if let Err(why) = check_actions(actions, known_names(&counters, &leases)) {
            return (ActionsResult::NotPossible(why), Vec::new());
        }
        self.remember_request(actions);
        let members = counters.names.clone();
        let mut runner = Runner::joining(connection, counters, &mut quiet);
        runner.leases.clone_from(&leases);
        let result = match dropped.run_until_cancelled(runner.perform_actions(actions)).await {
            Some(Ok(())) => ActionsResult::Done,
            Some(Err(ActionError::Violated(why))) => ActionsResult::NotReached(why),
            Some(Err(ActionError::Inconclusive(why))) => ActionsResult::NotPossible(why),
            Some(Err(ActionError::Lab(error))) => ActionsResult::LabFailed(error.to_string()),
            None => ActionsResult::NotPossible("the caller has left".into()),
        };
        // Only the changes: another request may have given names meanwhile.
        let mut memory = self.memory.lock();
        memory.members.extend(changed(&members, runner.names()));
        memory.leases.extend(changed(&leases, &runner.leases));
        (result, runner.typed)
    }

    /// Starts or stops members. An error is a message for the user.
    pub(crate) async fn serve(&self, order: &ServiceOrder) -> Result<(), String> {
        self.started.cancelled().await;
        order.carry_out(&self.lab).await
    }

    fn remember_request(&self, actions: &[Action]) {
        let texts =
            actions.iter().map(|action| lab_core::terminal::without_passwords(action.text()));
        let text = Vec::from_iter(texts).join("; ");
        let requests = &mut self.memory.lock().requests;
        if requests.len() == MAX_REMEMBERED {
            requests.pop_front();
        }
        requests.push_back((self.lab.journal().clock().now_micros(), text));
    }

    /// The newest requests, each with its time in microseconds of the run.
    pub(crate) fn requests(&self) -> Vec<(u64, String)> {
        self.memory.lock().requests.iter().cloned().collect()
    }

    /// Returns the client with this name, and adds it if it is new.
    ///
    /// # Errors
    /// The reason why there can be no such client, as a sentence.
    pub(crate) async fn client(&self, name: &str) -> Result<NamedClient, String> {
        let name = Target::client_name(name)?;
        self.started.cancelled().await;
        let is_client = self.lab.journal().with_state(|state| state.named_client(&name).is_some());
        if !is_client && self.memory.lock().members.contains_key(&name) {
            return Err(format!("an earlier action has given the name `{name}`; choose another"));
        }
        self.lab.add_client(name).await
    }
}

fn known_names(counters: &RunCounters, leases: &BTreeMap<String, i64>) -> KnownNames {
    let mut known =
        KnownNames { leases: leases.keys().cloned().collect(), ..KnownNames::default() };
    for (name, ends) in &counters.names {
        let copy = counters.state.programs.iter().find(|program| ends.contains(&program.copy));
        let names = match copy {
            None => &mut known.members,
            Some(copy) if copy.has_process => &mut known.programs,
            Some(_) => &mut known.clients,
        };
        names.insert(name.clone());
    }
    known
}

/// Returns the entries of `after` that `before` does not have.
fn changed<T: Clone + PartialEq>(
    before: &BTreeMap<String, T>,
    after: &BTreeMap<String, T>,
) -> BTreeMap<String, T> {
    let mut changed = after.clone();
    changed.retain(|name, value| before.get(name) != Some(value));
    changed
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
