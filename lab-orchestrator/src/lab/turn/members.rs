//! Membership changes: the loop requests them from a member, and handles the answers.

use std::collections::BTreeSet;
use std::time::Duration;

use lab_core::Change;
use lab_protocol::{CommandId, Event, MemberNo, MemberPlan, Process};
use lab_state::Standing;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Await, Loop, member_urls, run_blocking, with_causes};
use crate::lab::change::{self, AddedMember, ChangeResult};
use crate::supervisor::{Joined, Order};

/// Time for a removed member to learn of its removal and to end by itself.
const LEAVE_DEADLINE: Duration = Duration::from_secs(10);

impl Loop {
    /// Sends the request for a membership change to the member `contact`.
    pub(super) fn begin_change(
        &mut self,
        id: CommandId,
        contact: MemberNo,
        change: Change,
    ) -> Result<Await, String> {
        if !self.changes.is_empty() {
            return Err("another membership change is in progress; wait until it is done".into());
        }
        let plan = self.parts.plans.iter().find(|plan| plan.member == contact);
        let client_url = plan.and_then(|plan| plan.client_url.parse().ok());
        let client_url =
            client_url.ok_or_else(|| format!("{contact} has no address for this request"))?;
        let (dialler, engine) = (self.dialler.clone(), self.parts.engine.clone());
        let (addresses, contact) = (self.parts.addresses, (contact, client_url));
        self.changes.spawn(async move {
            (id, change::request_change(&dialler, &engine, addresses, contact, change).await)
        });
        Ok(Await::ChangeAnswered(id))
    }

    /// Handles the answer to a membership change. The process of a new member is started.
    pub(super) async fn handle_change_answer(
        &mut self,
        id: CommandId,
        answer: Result<ChangeResult, String>,
    ) {
        let result = match answer {
            Ok(ChangeResult::Added(added)) => match self.start_added_member(added).await {
                Ok(member) => {
                    self.pending_commands.replace(Await::ChangeAnswered(id), &[Await::Up(member)]);
                    return;
                }
                Err(why) => Err(why),
            },
            Ok(ChangeResult::Removed(member)) => {
                self.parts.record.removed.insert(member);
                self.write_record().await;
                if self.running_members().contains(&member) {
                    self.leaving.insert(member, Instant::now() + LEAVE_DEADLINE);
                }
                Ok(())
            }
            Ok(ChangeResult::Other) => Ok(()),
            Err(why) => Err(why),
        };
        for (pending, result) in self.pending_commands.complete(Await::ChangeAnswered(id), &result)
        {
            self.finish_command(pending.id, pending.reply, result);
        }
    }

    /// Adds a new member to the record of the cluster, and tells the lab's clients its URLs.
    pub(super) async fn add_to_record(
        &mut self,
        member: MemberNo,
        initial_cluster: String,
    ) -> MemberPlan {
        self.parts.record.added.push(Joined { member, initial_cluster });
        self.write_record().await;
        let plan = self.parts.addresses.member_plan(member, &self.parts.ports);
        self.parts.plans.push(plan.clone());
        if let Some(pool) = &mut self.clients {
            pool.clients.add_member(&member_urls(&self.parts.fabric, &plan));
        }
        self.write_running_lab().await;
        plan
    }

    async fn start_added_member(&mut self, added: AddedMember) -> Result<MemberNo, String> {
        let AddedMember { member, id, cluster, learner, initial_cluster } = added;
        let plan = self.add_to_record(member, initial_cluster).await;
        self.append(Event::MemberAdded { plan, id, cluster, learner });
        self.renew_backups();
        self.start(member).await?;
        Ok(member)
    }

    async fn write_record(&mut self) {
        let (directory, record) = (self.parts.directory.clone(), self.parts.record.clone());
        if let Err(error) = run_blocking(move || directory.write_record(&record)).await {
            let text =
                format!("the record of the cluster was not written: {}", with_causes(&error));
            self.append(Event::Note { text });
        }
    }

    /// Stops removed members that have not ended in time.
    pub(super) async fn stop_leaving(&mut self) {
        let now = Instant::now();
        let due: Vec<_> =
            self.leaving.iter().filter(|(_, at)| **at <= now).map(|(&member, _)| member).collect();
        for member in due {
            self.leaving.remove(&member);
            let paused = self.journal.with_state(|state| {
                matches!(state.members[&member].process, Process::Paused { .. })
            });
            let order = if paused { Order::Crash(member) } else { Order::Stop(member) };
            self.parts.supervisor.order(order).await;
        }
    }

    /// Drops the membership changes of the old cluster that are in progress.
    pub(super) fn end_changes(&mut self) {
        self.changes = JoinSet::new();
        let dropped = Err("the lab started over meanwhile".to_owned());
        let is_change = |awaits: &Await| matches!(awaits, Await::ChangeAnswered(_));
        for (pending, result) in self.pending_commands.complete_all(is_change, &dropped) {
            self.finish_command(pending.id, pending.reply, result);
        }
    }

    /// Returns the members for the workload: the voters, because a learner refuses most requests.
    pub(super) fn workload_members(&self) -> BTreeSet<MemberNo> {
        let founders = self.parts.record.members;
        self.journal.with_state(|state| {
            let serves = |no: MemberNo, standing| match standing {
                Standing::Voter => true,
                // After a restore, the first members count as members of the old cluster until they
                // report the new one.
                Standing::Unknown | Standing::Elsewhere => no.0 <= founders,
                Standing::Learner | Standing::Removed => false,
            };
            let all = state.current_members();
            all.filter(|(no, member)| serves(*no, member.standing)).map(|(no, _)| no).collect()
        })
    }
}
