//! Membership changes: the loop requests them from a member, and handles the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use lab_core::Change;
use lab_protocol::state::{MemberState, Standing};
use lab_protocol::{CommandId, MemberNo, MemberPlan, Process};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::by_hand::write_running_lab;
use super::clients::LabClients;
use super::context::Context;
use super::data_dirs::write_record;
use crate::lab::change::{self, ChangeResult};
use crate::lab::pending::Await;
use crate::supervisor::{Joined, Order};

/// Time for a removed member to learn of its removal and to end by itself.
const LEAVE_DEADLINE: Duration = Duration::from_secs(10);

/// The answer to the membership change of a command.
pub(super) type ChangeAnswer = (CommandId, Result<ChangeResult, String>);

/// Membership changes in progress.
#[derive(Default)]
pub(super) struct MemberChanges {
    requests: JoinSet<ChangeAnswer>,
    /// Removed members that still run, with the time at which they are stopped.
    leaving: BTreeMap<MemberNo, Instant>,
}

impl MemberChanges {
    /// Sends the request for a membership change to the member `contact`.
    pub(super) fn begin(
        &mut self,
        lab: &Context,
        id: CommandId,
        contact: MemberNo,
        change: Change,
    ) -> Result<Await, String> {
        if !self.requests.is_empty() {
            return Err("another membership change is in progress; wait until it is done".into());
        }
        let plan = lab.parts.plans.iter().find(|plan| plan.member == contact);
        let client_url = plan.and_then(|plan| plan.client_url.parse().ok());
        let client_url =
            client_url.ok_or_else(|| format!("{contact} has no address for this request"))?;
        let (dialler, engine) = (lab.parts.dialler.clone(), lab.parts.engine.clone());
        let (addresses, contact) = (lab.parts.addresses, (contact, client_url));
        self.requests.spawn(async move {
            (id, change::request_change(&dialler, &engine, addresses, contact, change).await)
        });
        Ok(Await::ChangeAnswered(id))
    }

    /// Waits for the next answer; `None` if no change is in progress. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<ChangeAnswer> {
        self.requests.join_next().await?.ok()
    }

    /// Records that a member was removed, and gives its process time to end by itself.
    pub(super) async fn handle_removal(&mut self, lab: &mut Context, member: MemberNo) {
        lab.parts.record.removed.insert(member);
        write_record(lab).await;
        if lab.is_running(member) {
            self.leaving.insert(member, Instant::now() + LEAVE_DEADLINE);
        }
    }

    pub(super) fn process_ended(&mut self, member: MemberNo) {
        self.leaving.remove(&member);
    }

    /// Time at which the next removed member is stopped.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.leaving.values().min().copied()
    }

    /// Stops removed members that have not ended in time.
    pub(super) async fn stop_leaving(&mut self, lab: &mut Context) {
        let now = Instant::now();
        let due: Vec<_> =
            self.leaving.iter().filter(|(_, at)| **at <= now).map(|(&member, _)| member).collect();
        for member in due {
            self.leaving.remove(&member);
            let paused = matches!(lab.process(member), Some(Process::Paused { .. }));
            let order = if paused { Order::Crash(member) } else { Order::Stop(member) };
            lab.parts.supervisor.order(order).await;
        }
    }

    /// Drops the membership changes of the old cluster that are in progress.
    pub(super) fn start_over(&mut self, lab: &mut Context) {
        *self = Self::default();
        let dropped = Err("the lab started over meanwhile".to_owned());
        let is_change = |awaits: &Await| matches!(awaits, Await::ChangeAnswered(_));
        lab.journal.complete_all(is_change, &dropped);
    }
}

/// Adds a new member to the record of the cluster, and tells the lab's clients its URLs.
pub(super) async fn add_to_record(
    lab: &mut Context,
    clients: &mut LabClients,
    member: MemberNo,
    initial_cluster: String,
) -> MemberPlan {
    lab.parts.record.added.push(Joined { member, initial_cluster });
    write_record(lab).await;
    let plan = lab.parts.addresses.member_plan(member, &lab.parts.ports);
    lab.parts.plans.push(plan.clone());
    clients.add_member(&lab.parts, &plan);
    write_running_lab(lab).await;
    plan
}

/// Records the members that the cluster has removed without a command of the lab, such as by a
/// typed line, so that a resumed lab does not start them.
pub(super) async fn record_removals(lab: &mut Context) {
    let before = lab.parts.record.removed.len();
    lab.journal.with_state(|state| {
        let is_gone = |member: &MemberState| {
            member.standing == Standing::Removed && matches!(member.process, Process::Down { .. })
        };
        let gone = state.members.iter().filter(|(_, member)| is_gone(member)).map(|(no, _)| *no);
        lab.parts.record.removed.extend(gone.filter(|no| !lab.processes.starting.contains(no)));
    });
    if lab.parts.record.removed.len() > before {
        write_record(lab).await;
    }
}
