//! Membership changes. During each change one member ends, between the proposal and the write to
//! disk. The change may succeed or fail, but afterwards all members must have the same
//! configuration.

use std::collections::BTreeSet;
use std::time::Duration;

use etcd_api::etcdserverpb::{MemberListRequest, MemberUpdateRequest};
use lab_check::convergence;
use lab_orchestrator::engine::control::Order;
use lab_orchestrator::handle::SubmitError;
use lab_orchestrator::security::{ROOT, credentials};
use lab_orchestrator::session::{ActionError, LabFailure};
use lab_orchestrator::workload::{Connection, Dialler};
use lab_protocol::node_protocol::MemberId;
use lab_protocol::state::Standing;
use lab_protocol::{Command, Ended, MemberNo, Process};
use rand::RngExt;
use tokio::time::{Instant, timeout};

use super::change::{Change, possible_changes};
use super::ledger::EndKind;
use super::life::Life;
use crate::trials::rounds::FaultSource as _;

/// Maximum number of times that the member reaches its failpoint until it ends there. Under load it
/// reaches most failpoints about this often during a change.
const MAX_HITS: u64 = 12;

/// Time limit for the member to reach its failpoint.
const END_TIMEOUT: Duration = Duration::from_secs(4);

/// Timeout of a request to one member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Time between two checks of the members' reports.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Life<'_> {
    /// Makes a membership change during which one member ends. Then waits until all members have
    /// the same configuration.
    pub(super) async fn change_members(&mut self) -> Result<(), ActionError> {
        let state = self.session.known_state();
        let (possible, voters) = (possible_changes(state), self.voters());
        if possible.is_empty() || voters.is_empty() {
            return Err(ActionError::Inconclusive("no member has a vote".into()));
        }
        // Draw the kind first. Otherwise the kinds that are possible for every voter would be drawn
        // much more often than the others.
        let mut kinds: Vec<usize> = possible.iter().map(|change| change.kind()).collect();
        kinds.sort_unstable();
        kinds.dedup();
        let kind = kinds[self.draws.random_range(0..kinds.len())];
        let of_kind: Vec<Change> =
            possible.into_iter().filter(|change| change.kind() == kind).collect();
        let change = of_kind[self.draws.random_range(0..of_kind.len())];
        let victim = voters[self.draws.random_range(0..voters.len())];
        let point_index = self.ledger.lock().draw_change_point();
        let how = if self.draws.random_ratio(1, 5) {
            EndKind::PowerLoss(self.draws.random_range(1..u64::MAX))
        } else {
            EndKind::Crash
        };
        let is_rare = self.ledger.lock().is_reached_only_by_changes(point_index);
        let hits = if is_rare { 1 } else { self.draws.random_range(1..=MAX_HITS) };
        if let Change::Remove(member) | Change::RemoveLeader(member) = change {
            self.being_removed.insert(member);
        }
        self.send_order(victim, &self.order(point_index, how, hits)).await?;
        let acknowledged = self.request_change(change, victim).await?;
        let has_ended = self.wait_for_end(victim).await?;
        self.ledger.lock().count_change(
            change,
            point_index,
            acknowledged,
            has_ended.then_some(how),
        );
        self.start_again().await?;
        self.wait_for_one_configuration().await
    }

    fn voters(&self) -> Vec<MemberNo> {
        let all = self.session.known_state().current_members();
        let voting = all.filter(|(_, member)| member.standing == Standing::Voter);
        voting.map(|(no, _)| no).collect()
    }

    /// Requests the change. Returns whether it was acknowledged. A change can succeed although it
    /// was not acknowledged.
    async fn request_change(
        &mut self,
        change: Change,
        victim: MemberNo,
    ) -> Result<bool, ActionError> {
        let command = match change {
            Change::AddVoter => Command::AddMember { learner: false },
            Change::AddLearner => Command::AddMember { learner: true },
            Change::Promote(member) => Command::PromoteMember { member },
            Change::Remove(member) | Change::RemoveLeader(member) => {
                Command::RemoveMember { member }
            }
            Change::Transfer(to) => Command::TransferLeadership { to },
            Change::Update(member) => {
                let through = self.voters().into_iter().find(|through| *through != victim);
                return Ok(self.update_member(member, through.unwrap_or(victim)).await);
            }
        };
        match self.session.ask(command).await {
            Ok(_) => Ok(true),
            Err(SubmitError::Refused { .. }) => Ok(false),
            Err(SubmitError::Ended) => Err(ActionError::Lab(LabFailure::Ended)),
        }
    }

    /// Requests to set a member's peer URLs to their current value. The configuration stays the
    /// same, but the log entry passes all steps of a membership change. The request goes to
    /// `through`.
    pub(super) async fn update_member(&self, member: MemberNo, through: MemberNo) -> bool {
        let Some(known) = self.session.known_state().members.get(&member) else { return false };
        let Some((id, _)) = known.id else { return false };
        let request =
            MemberUpdateRequest { id: id.0, peer_urls: vec![known.plan.peer_url.clone()] };
        let call = |connection: Connection| async move {
            connection.cluster().member_update(request).await.is_ok()
        };
        self.call_member(through, call).await.unwrap_or(false)
    }

    /// Calls a member and returns its answer; `None` if no answer arrives within the timeout, for
    /// example because the member has ended.
    async fn call_member<T, F: Future<Output = T>>(
        &self,
        member: MemberNo,
        call: impl FnOnce(Connection) -> F,
    ) -> Option<T> {
        let plan = &self.session.known_state().members.get(&member)?.plan;
        let origin = plan.client_url.parse().ok()?;
        let dialler = Dialler::new(credentials(self.lab.certificates(), ROOT));
        let answer = async { Some(call(dialler.dial(&origin).await.ok()?).await) };
        let answer = timeout(REQUEST_TIMEOUT, answer).await.ok().flatten();
        dialler.shutdown().await;
        answer
    }

    /// Waits for the member to end at its failpoint. Returns whether it did.
    async fn wait_for_end(&mut self, victim: MemberNo) -> Result<bool, ActionError> {
        let mut may_be_down: Vec<MemberNo> = self.being_removed.iter().copied().collect();
        may_be_down.push(victim);
        if !self.wait_until(END_TIMEOUT, &may_be_down, |state| state.is_down(victim)).await? {
            // A member that does not reply has just reached the failpoint.
            if self.send_order(victim, &Order::Disarm).await.is_ok() {
                self.session.catch_up()?;
                return Ok(false);
            }
            self.wait_until(END_TIMEOUT, &may_be_down, |state| state.is_down(victim)).await?;
        }
        if self.was_rejected(victim) {
            return Ok(false);
        }
        self.check_end(victim, "")?;
        Ok(true)
    }

    /// Whether a removed member has ended because a peer rejected it.
    fn was_rejected(&self, member: MemberNo) -> bool {
        let process = self.session.known_state().members.get(&member).map(|member| &member.process);
        let by_itself = matches!(
            process,
            Some(Process::Down { ended: Ended::Exit { code: 0 }, asked: false, .. })
        );
        self.being_removed.contains(&member) && by_itself
    }

    /// Starts all members that are down and were not removed.
    async fn start_again(&mut self) -> Result<(), ActionError> {
        self.session.catch_up()?;
        for member in self.down() {
            let removed = self.session.known_state().members[&member].standing == Standing::Removed;
            if removed || self.was_rejected(member) {
                continue;
            }
            match self.restart(member).await {
                // The change may have removed the member in the meantime.
                Err(ActionError::Inconclusive(_)) if self.being_removed.contains(&member) => {}
                other => other?,
            }
        }
        Ok(())
    }

    /// Waits until all members run and report the same configuration, in their telemetry and in
    /// their member lists.
    async fn wait_for_one_configuration(&mut self) -> Result<(), ActionError> {
        let deadline = Instant::now() + Self::RECOVERY_TIMEOUT;
        loop {
            let may_be_down: Vec<MemberNo> = self.being_removed.iter().copied().collect();
            self.wait_until(CHECK_INTERVAL, &may_be_down, |_| false).await?;
            self.start_again().await?;
            let unknown = self.unknown_member();
            if let Some(learner) = unknown {
                // The change succeeded, but the member that received the request ended before it
                // answered. So the lab does not know the new member yet. Request the change again.
                let command = Command::AddMember { learner };
                self.session.ask(command).await.ok();
            }
            let why = match self.first_difference().await {
                None if unknown.is_none() => return Ok(()),
                None => "the lab does not know a member that was added".to_owned(),
                Some(why) => why,
            };
            if Instant::now() > deadline {
                return Err(ActionError::Violated(format!(
                    "the members did not agree on one configuration within {} s: {why}; {}",
                    Self::RECOVERY_TIMEOUT.as_secs(),
                    convergence::describe(self.session.known_state())
                )));
            }
        }
    }

    /// Returns whether the configuration has a voter (`Some(false)`) or a learner (`Some(true)`)
    /// that the lab does not know.
    fn unknown_member(&self) -> Option<bool> {
        let state = self.session.known_state();
        let known: BTreeSet<MemberId> =
            state.members.values().filter_map(|member| Some(member.id?.0)).collect();
        let has_unknown = |ids: &BTreeSet<MemberId>| ids.iter().any(|id| !known.contains(id));
        let configuration = &state.configuration;
        (has_unknown(&configuration.voters).then_some(false))
            .or(has_unknown(&configuration.learners).then_some(true))
    }

    /// Returns the first difference between the members' configurations.
    async fn first_difference(&self) -> Option<String> {
        let state = self.session.known_state();
        if convergence::agreed_leader(state).is_none() {
            return Some("not all of them follow one leader".into());
        }
        let configuration = &state.configuration;
        for (no, member) in state.current_members() {
            let Some(status) = &member.status else {
                return Some(format!("{no} reports no status"));
            };
            let voters: BTreeSet<MemberId> = status.voters.iter().copied().collect();
            let learners: BTreeSet<MemberId> = status.learners.iter().copied().collect();
            if (&voters, &learners) != (&configuration.voters, &configuration.learners) {
                return Some(format!(
                    "{no} reports the voters {voters:?} and the learners {learners:?}"
                ));
            }
            // Learners do not list the members, as in etcd.
            if member.standing == Standing::Learner {
                continue;
            }
            let call = |connection: Connection| async move {
                let request = MemberListRequest { linearizable: false };
                let list = connection.cluster().member_list(request).await.ok()?.into_inner();
                let ids = |learner| {
                    let members = list.members.iter().filter(|member| member.is_learner == learner);
                    members.map(|member| MemberId(member.id)).collect::<BTreeSet<_>>()
                };
                Some((ids(false), ids(true)))
            };
            let Some(listed) = self.call_member(no, call).await.flatten() else {
                return Some(format!("{no} does not list the members"));
            };
            if listed != (voters, learners) {
                return Some(format!(
                    "{no} lists {listed:?}, but its status reports {configuration:?}"
                ));
            }
        }
        None
    }

    /// Crashes all members at the same time, and restarts them. The configuration must not change.
    pub(super) async fn restart_all(&mut self) -> Result<(), ActionError> {
        let before = self.session.known_state().configuration.clone();
        let all: BTreeSet<MemberNo> =
            self.session.known_state().current_members().map(|(no, _)| no).collect();
        self.session.submit_each(&all, |member| Command::Crash { member }).await?;
        self.session.submit_each(&all, |member| Command::Restart { member }).await?;
        self.session.catch_up()?;
        self.wait_for_one_configuration().await?;
        let after = &self.session.known_state().configuration;
        if *after == before {
            return Ok(());
        }
        Err(ActionError::Violated(format!(
            "after a restart of all members the configuration {before:?} became {after:?}"
        )))
    }
}
