//! The run of one cluster (a *life*), from its first start to its last verdict.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use lab_check::convergence;
use lab_orchestrator::engine::control::{self, Order};
use lab_orchestrator::lab::Lab;
use lab_orchestrator::session::{ActionError, Session, last_lines};
use lab_protocol::state::LabState;
use lab_protocol::{Command, Ended, Judgement, MemberNo, Process, WorkloadSpec};
use lab_scenario::Condition;
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::ledger::{EndKind, Ledger};
use crate::trials::rounds::{FaultSource, MIN_PUTS};

/// Maximum number of ends of members for each cluster. It is limited because the journal and the
/// checks keep the whole run in memory.
pub(super) const MAX_ENDS: u32 = 40;

/// Maximum number of membership changes for each cluster. It is small because a lab can have only
/// few members, and removed members count, too.
pub(super) const MAX_CHANGES: u32 = 8;

/// Time for a member to reply to an order at its control socket.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of ends of members between two verdicts.
const ENDS_PER_ROUND: u32 = 8;

/// Maximum time for which a member stays down, milliseconds.
const MAX_DOWN_MILLIS: u64 = 1_200;

/// The source of faults for one cluster: it ends members as the ledger assigns.
pub(super) struct Life<'a> {
    pub(super) lab: &'a Lab,
    pub(super) session: Session,
    pub(super) ledger: &'a Mutex<Ledger>,
    pub(super) draws: ChaCha8Rng,
    pub(super) members: u8,
    pub(super) puts_per_second: u32,
    /// Member that starts later than the others. Before that, it ends at each failpoint of a first
    /// start.
    pub(super) held_back: MemberNo,
    /// Members whose removal was requested. They end by themselves when they learn that they were
    /// removed.
    pub(super) being_removed: BTreeSet<MemberNo>,
    /// Numbers of acknowledged and unknown writes that were already added to the ledger.
    pub(super) counted: (u64, u64),
    /// Number of further ends that this cluster can take.
    pub(super) remaining_ends: u32,
    /// Whether this round has run out of ends.
    pub(super) is_last_round: bool,
}

impl FaultSource for Life<'_> {
    const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

    fn session(&mut self) -> &mut Session {
        &mut self.session
    }

    /// A first start has failpoints too, so a cluster that does not form is a violation.
    async fn form(&mut self) -> Result<()> {
        if !self.changes_members() {
            self.end_at_first_starts().await?;
        }
        Ok(self.wait_until_agreed().await?)
    }

    async fn inject(&mut self) -> Result<(), ActionError> {
        self.session.submit(self.workload()).await?;
        self.session.submit(Command::SetWatches { count: 3 }).await?;
        self.session.wait_for(&Condition::Acked(MIN_PUTS), Self::RECOVERY_TIMEOUT).await?;
        for _ in 0..ENDS_PER_ROUND {
            if self.remaining_ends == 0 || !self.end_next_member().await? {
                self.is_last_round = true;
                break;
            }
            self.remaining_ends -= 1;
        }
        Ok(())
    }

    /// A round that is not valid is an [`ActionError`]. The report is about all clusters together.
    async fn judge(
        &mut self,
        _round: u32,
        performed: Result<(), ActionError>,
    ) -> Result<ControlFlow<()>> {
        performed?;
        self.count_verdict()?;
        if !self.is_last_round {
            return Ok(ControlFlow::Continue(()));
        }
        if self.changes_members() {
            self.restart_all().await?;
        }
        Ok(ControlFlow::Break(()))
    }
}

impl Life<'_> {
    fn changes_members(&self) -> bool {
        self.ledger.lock().changes_members()
    }

    /// Performs the next end that the ledger assigns. Returns false if it has none.
    async fn end_next_member(&mut self) -> Result<bool, ActionError> {
        if self.changes_members() {
            if !self.ledger.lock().assign_change() {
                return Ok(false);
            }
            self.change_members().await?;
        } else {
            let Some(planned) = self.ledger.lock().assign(self.members) else { return Ok(false) };
            self.end_as_planned(planned).await?;
        }
        Ok(true)
    }

    /// Starts one member with an empty directory, and ends it at each failpoint of a first start.
    async fn end_at_first_starts(&mut self) -> Result<(), ActionError> {
        let member = self.held_back;
        let points = self.ledger.lock().first_start_points();
        for point_index in points {
            let how = self.ledger.lock().assign_first_start();
            self.save_order(member, &self.order(point_index, how, 1))?;
            self.restart(member).await?;
            if self.ends_at(member, point_index, Duration::from_secs(10), &[member]).await? {
                self.ledger.lock().count_end(point_index, how);
            } else {
                // The member now runs, so its first start is over and cannot be repeated.
                self.send_order(member, &Order::Disarm).await?;
                self.ledger.lock().count_miss(point_index, how);
                return Ok(());
            }
        }
        self.restart(member).await
    }

    /// Returns the command that starts the workload.
    pub(super) fn workload(&self) -> Command {
        let spec = WorkloadSpec {
            puts_per_second: self.puts_per_second,
            reads_per_second: self.puts_per_second / 2,
            // With many keys, a later write to the same key seldom hides a lost write.
            keys: 2048,
            deadline_millis: 3_000,
            ..WorkloadSpec::default()
        };
        Command::SetWorkload { spec }
    }

    /// Judges the run so far, and adds it to the ledger.
    fn count_verdict(&mut self) -> Result<(), ActionError> {
        let verdict = self.session.verdict("crash");
        let reasons = || {
            let not_valid =
                verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
            not_valid
                .map(|check| format!("{}: {}", check.check, check.because))
                .collect::<Vec<_>>()
                .join("; ")
        };
        let mut ledger = self.ledger.lock();
        ledger.judged += 1;
        let (acked, unknown) = (self.session.observed.acked, self.session.observed.unknown);
        ledger.acked += acked - self.counted.0;
        ledger.unknown += unknown - self.counted.1;
        self.counted = (acked, unknown);
        match verdict.judgement {
            Judgement::Valid => Ok(()),
            Judgement::Invalid => Err(ActionError::Violated(reasons())),
            Judgement::Unknown => Err(ActionError::Inconclusive(reasons())),
        }
    }

    /// Waits until every member is up and follows one leader.
    async fn wait_until_agreed(&mut self) -> Result<(), ActionError> {
        let agreed = |state: &LabState| convergence::agreed_leader(state).is_some();
        if self.wait_until(Self::RECOVERY_TIMEOUT, &[], agreed).await? {
            return Ok(());
        }
        let differences = convergence::describe(self.session.known_state());
        Err(ActionError::Violated(format!(
            "the cluster did not recover within {} s: {differences}",
            Self::RECOVERY_TIMEOUT.as_secs()
        )))
    }

    /// Follows the journal until `condition` is true or the time is over. Returns whether the
    /// condition became true. Returns an error if a member ends that is not in `may_be_down`.
    pub(super) async fn wait_until(
        &mut self,
        within: Duration,
        may_be_down: &[MemberNo],
        condition: impl Fn(&LabState) -> bool,
    ) -> Result<bool, ActionError> {
        let seen = self.session.follow_for(within, |observed| {
            condition(&observed.counters.state)
                || unexpected_exit(&observed.counters.state, may_be_down).is_some()
        });
        let seen = seen.await?;
        if let Some((member, ended)) = unexpected_exit(self.session.known_state(), may_be_down) {
            return Err(ActionError::Violated(
                self.session.describe_exit(member, ended).full_description(),
            ));
        }
        Ok(seen)
    }

    /// Waits for a member to end at this failpoint. Returns false if it does not end in time.
    pub(super) async fn ends_at(
        &mut self,
        member: MemberNo,
        point_index: usize,
        within: Duration,
        may_be_down: &[MemberNo],
    ) -> Result<bool, ActionError> {
        if !self.wait_until(within, may_be_down, |state| state.is_down(member)).await? {
            return Ok(false);
        }
        let name = self.ledger.lock().point(point_index).name.clone();
        self.check_end(member, &name)?;
        Ok(true)
    }

    /// Checks that a member that is down has ended at this failpoint, or at any failpoint if the
    /// name is empty.
    pub(super) fn check_end(&self, member: MemberNo, name: &str) -> Result<(), ActionError> {
        let process = self.session.known_state().members.get(&member).map(|member| &member.process);
        // A member prints `failpoint NAME: …` and then kills itself.
        let killed =
            matches!(process, Some(Process::Down { ended: Ended::Signal { number: 9 }, .. }));
        let lines = last_lines(&self.session.lab, member);
        let names_point = |line: &String| {
            let point = line.strip_prefix("failpoint ").and_then(|rest| rest.split_once(": "));
            point.is_some_and(|(point, _)| name.is_empty() || point == name)
        };
        if killed && lines.iter().any(names_point) {
            return Ok(());
        }
        let name = if name.is_empty() { "a failpoint" } else { name };
        Err(ActionError::Violated(format!(
            "{member} had to end at {name}, but ended otherwise ({process:?}); its last lines:\n{}",
            lines.join("\n")
        )))
    }

    /// Follows the journal for this time.
    pub(super) async fn follow_for(&mut self, time: Duration) -> Result<(), ActionError> {
        self.session.follow_for(time, |_| false).await?;
        Ok(())
    }

    /// Starts all members that are down, after a pause, and waits until the cluster has recovered.
    pub(super) async fn recover(&mut self) -> Result<(), ActionError> {
        // In most cases the members restart immediately. Sometimes they stay down for longer, so
        // that they miss many log entries.
        let millis = if self.draws.random_ratio(1, 4) {
            self.draws.random_range(0..MAX_DOWN_MILLIS)
        } else {
            self.draws.random_range(0..50)
        };
        self.follow_for(Duration::from_millis(millis)).await?;
        for member in self.down() {
            self.check_end(member, "")?;
            self.restart(member).await?;
        }
        self.wait_until_agreed().await
    }

    pub(super) async fn restart(&mut self, member: MemberNo) -> Result<(), ActionError> {
        self.session.submit(Command::Restart { member }).await?;
        Ok(self.session.catch_up()?)
    }

    /// Members whose process has ended.
    pub(super) fn down(&self) -> BTreeSet<MemberNo> {
        let state = self.session.known_state();
        state.members.keys().copied().filter(|member| state.is_down(*member)).collect()
    }

    pub(super) fn leader(&self) -> Option<MemberNo> {
        self.session.known_state().leader()
    }

    /// Draws a member, except `other`.
    pub(super) fn draw_member_except(&mut self, other: Option<MemberNo>) -> MemberNo {
        loop {
            let member = MemberNo(self.draws.random_range(1..=self.members));
            if Some(member) != other {
                return member;
            }
        }
    }

    /// Returns the order for a member to end when it reaches a failpoint for the `hits`-th time.
    pub(super) fn order(&self, point_index: usize, how: EndKind, hits: u64) -> Order {
        let point = self.ledger.lock().point(point_index).name.clone();
        match how {
            EndKind::Crash => Order::CrashAt { point, hits },
            EndKind::PowerLoss(seed) => Order::LosePowerAt { point, hits, seed },
        }
    }

    fn control_socket(&self, member: MemberNo) -> PathBuf {
        self.lab.directory().control_socket(member)
    }

    /// Sends an order to a running member.
    pub(super) async fn send_order(
        &self,
        member: MemberNo,
        order: &Order,
    ) -> Result<(), ActionError> {
        control::send_order(&self.control_socket(member), order, REPLY_TIMEOUT).await.map_err(
            |error| {
                ActionError::Inconclusive(format!(
                    "{member} did not accept the order `{order}`: {error}"
                ))
            },
        )
    }

    /// Saves an order that the member reads when it starts.
    pub(super) fn save_order(&self, member: MemberNo, order: &Order) -> Result<(), ActionError> {
        control::add_start_order(&self.control_socket(member), order).map_err(|error| {
            ActionError::Inconclusive(format!(
                "the order `{order}` could not be saved for {member}: {error}"
            ))
        })
    }
}

/// Returns a member that is down and is not in `may_be_down`.
fn unexpected_exit(state: &LabState, may_be_down: &[MemberNo]) -> Option<(MemberNo, Ended)> {
    state.members.iter().find_map(|(no, member)| match &member.process {
        Process::Down { ended, .. } if !may_be_down.contains(no) => Some((*no, ended.clone())),
        _ => None,
    })
}
