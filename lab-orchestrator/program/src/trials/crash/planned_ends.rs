//! Brings a member to a failpoint. How this is done depends on the stage in which processes reach
//! the failpoint.

use std::time::Duration;

use lab_orchestrator::engine::control::Order;
use lab_orchestrator::session::ActionError;
use lab_protocol::state::LabState;
use lab_protocol::{Command, Grudge, MemberNo, WorkloadSpec};
use lab_scenario::Condition;
use rand::RngExt;

use super::ledger::{EndKind, PlannedEnd};
use super::life::Life;
use super::points::Stage;

/// Maximum number of times that a member reaches a failpoint of [`Stage::Run`] until it ends there.
const MAX_HITS: u64 = 40;

/// Time limit for a member to reach the failpoint that often. After this time, the member ends when
/// it reaches the failpoint the next time.
const MANY_HITS_TIMEOUT: Duration = Duration::from_secs(3);

/// Time limit for a member under load to reach a failpoint once.
const ONE_HIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Time limit to reach a failpoint after its cause, such as an election.
const REACH_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of acknowledged puts after which a member that was down needs a snapshot: more than the
/// log entries that members keep (see their flags in `gate`).
const PUTS_UNTIL_SNAPSHOT: u32 = 110;

/// Time for a leader to write an entry, and to send it to the disks of a quorum.
const FIRST_ENTRY_TIME: Duration = Duration::from_millis(100);

/// Maximum number of membership changes to reach a failpoint.
const MAX_CHANGES: u32 = 5;

impl Life<'_> {
    /// Ends a member as planned, counts this, and waits until the cluster has recovered.
    pub(super) async fn end_as_planned(&mut self, planned: PlannedEnd) -> Result<(), ActionError> {
        if planned.all_members {
            return self.cut_all_power(&planned).await;
        }
        let stage = self.ledger.lock().point(planned.point_index).stage;
        let reached = match stage {
            Stage::Run => {
                let member = self.draw_member_except(None);
                self.end_under_load(member, planned.point_index, planned.how).await?
            }
            Stage::Upkeep => {
                let member = self.draw_member_except(None);
                self.send_order(member, &self.order(planned.point_index, planned.how, 1)).await?;
                self.ends_at(member, planned.point_index, ONE_HIT_TIMEOUT, &[member]).await?
            }
            Stage::Election => self.end_during_election(&planned).await?,
            Stage::Overwrite => self.end_during_overwrite(&planned).await?,
            Stage::Change => self.end_during_change(&planned).await?,
            Stage::SendSnapshot => self.end_while_sending_snapshot(&planned).await?,
            Stage::ReceiveSnapshot => self.end_while_installing_snapshot(&planned).await?,
            Stage::WarmUp => self.end_during_start(&planned, ONE_HIT_TIMEOUT).await?,
            Stage::Start | Stage::FirstStart => {
                self.end_during_start(&planned, REACH_TIMEOUT).await?
            }
        };
        if reached {
            self.ledger.lock().count_end(planned.point_index, planned.how);
        } else {
            self.ledger.lock().count_miss(planned.point_index, planned.how);
            for member in (1..=self.members).map(MemberNo) {
                // A member that does not reply has reached the failpoint after all. It is started
                // again below.
                self.send_order(member, &Order::Disarm).await.ok();
            }
        }
        self.recover().await
    }

    /// Ends a member under load at a failpoint that it reaches all the time. The member ends when
    /// it has reached the failpoint a random number of times.
    async fn end_under_load(
        &mut self,
        member: MemberNo,
        point_index: usize,
        how: EndKind,
    ) -> Result<bool, ActionError> {
        let hits = self.draws.random_range(1..=MAX_HITS);
        self.send_order(member, &self.order(point_index, how, hits)).await?;
        if self.ends_at(member, point_index, MANY_HITS_TIMEOUT, &[member]).await? {
            return Ok(true);
        }
        let again = self.send_order(member, &self.order(point_index, how, 1)).await;
        // If the member does not reply, it has just ended, and the journal soon reports this.
        let within = if again.is_ok() { ONE_HIT_TIMEOUT } else { Duration::from_secs(1) };
        self.ends_at(member, point_index, within, &[member]).await
    }

    /// Crashes a member at a failpoint that it passes often. This prepares an end at a failpoint
    /// that is reached only after a restart.
    async fn crash_under_load(&mut self, member: MemberNo) -> Result<(), ActionError> {
        let point_index = self.ledger.lock().draw_frequent_point();
        if !self.end_under_load(member, point_index, EndKind::Crash).await? {
            return Err(ActionError::Inconclusive(format!("{member} did not reach a failpoint")));
        }
        self.ledger.lock().count_extra_crash(point_index);
        Ok(())
    }

    /// Crashes the leader, so that an election begins, and ends another member during this
    /// election.
    async fn end_during_election(&mut self, planned: &PlannedEnd) -> Result<bool, ActionError> {
        let Some(leader) = self.leader() else { return Ok(false) };
        let member = self.draw_member_except(Some(leader));
        self.send_order(member, &self.order(planned.point_index, planned.how, 1)).await?;
        let point_index = self.ledger.lock().draw_frequent_point();
        self.send_order(leader, &self.order(point_index, EndKind::Crash, 1)).await?;
        let both = [leader, member];
        // Either member can end first, because an election can also begin without the crash.
        let ended = |state: &LabState| both.iter().all(|member| state.is_down(*member));
        let both_ended = self.wait_until(REACH_TIMEOUT, &both, ended).await?;
        if self.session.known_state().is_down(leader) {
            let name = self.ledger.lock().point(point_index).name.clone();
            self.check_end(leader, &name)?;
            self.ledger.lock().count_extra_crash(point_index);
        }
        if !self.session.known_state().is_down(member) {
            return Ok(false);
        }
        let name = self.ledger.lock().point(planned.point_index).name.clone();
        self.check_end(member, &name)?;
        if !both_ended {
            self.send_order(leader, &Order::Disarm).await?;
        }
        Ok(true)
    }

    /// Isolates the leader, which continues to append entries. After the isolation, these entries
    /// are overwritten, and the former leader ends at this moment.
    async fn end_during_overwrite(&mut self, planned: &PlannedEnd) -> Result<bool, ActionError> {
        let Some(old) = self.leader() else { return Ok(false) };
        self.send_order(old, &self.order(planned.point_index, planned.how, 1)).await?;
        self.session.submit(Command::Isolate { member: old }).await?;
        self.follow_for(FIRST_ENTRY_TIME).await?;
        // More writes would compact the new leader's log, and the old one would get a snapshot.
        self.session.submit(Command::SetWorkload { spec: WorkloadSpec::idle() }).await?;
        let has_new_leader = |state: &LabState| state.leader().is_some_and(|leader| leader != old);
        // Do not wait for a write: all clients can be connected to the isolated leader.
        self.wait_until(REACH_TIMEOUT, &[], has_new_leader).await?;
        self.follow_for(FIRST_ENTRY_TIME).await?;
        self.session.submit(Command::Partition { grudge: Grudge::default() }).await?;
        let has_ended = self.ends_at(old, planned.point_index, REACH_TIMEOUT, &[old]).await?;
        self.session.submit(self.workload()).await?;
        Ok(has_ended)
    }

    /// Ends a member during membership changes that set its peer URLs to their current value.
    async fn end_during_change(&mut self, planned: &PlannedEnd) -> Result<bool, ActionError> {
        let member = self.draw_member_except(None);
        self.send_order(member, &self.order(planned.point_index, planned.how, 1)).await?;
        let through = self.draw_member_except(Some(member));
        for _ in 0..MAX_CHANGES {
            self.update_member(member, through).await;
            if self.ends_at(member, planned.point_index, Duration::from_secs(2), &[member]).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Ends a leader while it sends a snapshot to a member that was down.
    async fn end_while_sending_snapshot(
        &mut self,
        planned: &PlannedEnd,
    ) -> Result<bool, ActionError> {
        let member = self.draw_member_except(self.leader());
        self.crash_under_load(member).await?;
        self.session.wait_for(&Condition::Acked(PUTS_UNTIL_SNAPSHOT), ONE_HIT_TIMEOUT).await?;
        let Some(leader) = self.leader() else { return Ok(false) };
        self.send_order(leader, &self.order(planned.point_index, planned.how, 1)).await?;
        self.restart(member).await?;
        self.ends_at(leader, planned.point_index, REACH_TIMEOUT, &[leader]).await
    }

    /// Ends a member while it installs a snapshot after it was down.
    async fn end_while_installing_snapshot(
        &mut self,
        planned: &PlannedEnd,
    ) -> Result<bool, ActionError> {
        let member = self.draw_member_except(None);
        self.crash_under_load(member).await?;
        self.session.wait_for(&Condition::Acked(PUTS_UNTIL_SNAPSHOT), ONE_HIT_TIMEOUT).await?;
        self.save_order(member, &self.order(planned.point_index, planned.how, 1))?;
        self.restart(member).await?;
        self.ends_at(member, planned.point_index, REACH_TIMEOUT, &[member]).await
    }

    /// Ends a crashed member again while it starts, or soon after.
    async fn end_during_start(
        &mut self,
        planned: &PlannedEnd,
        within: Duration,
    ) -> Result<bool, ActionError> {
        let member = self.draw_member_except(None);
        self.crash_under_load(member).await?;
        self.save_order(member, &self.order(planned.point_index, planned.how, 1))?;
        self.restart(member).await?;
        self.ends_at(member, planned.point_index, within, &[member]).await
    }

    /// Cuts the power of all members at the same time. Each member loses different writes.
    async fn cut_all_power(&mut self, planned: &PlannedEnd) -> Result<(), ActionError> {
        let EndKind::PowerLoss(seed) = planned.how else { return Ok(()) };
        let pause = Duration::from_millis(self.draws.random_range(0..400));
        self.follow_for(pause).await?;
        let all: Vec<MemberNo> = (1..=self.members).map(MemberNo).collect();
        let orders = all.iter().map(|member| {
            let seed = (seed ^ u64::from(member.0)).max(1);
            async move { (member, Order::LosePower { seed }) }
        });
        // Send all orders at the same time.
        let this = &*self;
        let sent = orders.map(|order| async move {
            let (member, order) = order.await;
            this.send_order(*member, &order).await
        });
        for result in futures_util::future::join_all(sent).await {
            result?;
        }
        let ended = |state: &LabState| all.iter().all(|member| state.is_down(*member));
        if !self.wait_until(REACH_TIMEOUT, &all, ended).await? {
            return Err(ActionError::Violated("a member that lost its power still runs".into()));
        }
        for &member in &all {
            // Members print `none` as the failpoint of an ordered power loss.
            self.check_end(member, "none")?;
        }
        self.recover().await?;
        self.ledger.lock().count_power_loss_of_all(self.members, planned.how);
        Ok(())
    }
}
