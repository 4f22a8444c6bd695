//! The nemesis: starts the workload of a soak, injects and ends faults, and cleans up between two
//! windows.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::time::Duration;

use lab_orchestrator::handle::SubmitError;
use lab_orchestrator::lab::Lab;
use lab_orchestrator::session::{ActionError, LabFailure, Session};
use lab_orchestrator::supervisor::MAX_MEMBERS;
use lab_protocol::mix::{LISTS, SETS};
use lab_protocol::state::{LabState, Standing};
use lab_protocol::{
    Call, Command, KeyRange, MemberNo, MixSpec, Process, Shares, TxnOp, WorkloadSpec,
};
use lab_scenario::Condition;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, timeout};

use super::fault::{RandomFaults, ShuffledKinds, TimedFault};
use super::measure::{LAB, Measures};
use super::observations::SharedObservations;
use crate::trials::rounds;

/// Maximum number of faults at a time.
const MAX_FAULTS: usize = 3;

/// Maximum time to wait for a command. A slower command continues in the background.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for a healed cluster to recover.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The default heartbeat interval of a member. It is enough for a round trip of this length.
const DEFAULT_HEARTBEAT_MILLIS: u32 = 100;

/// Time limit for the leases of sequences to end.
const LEASE_TIMEOUT: Duration = Duration::from_secs(40);

/// Time between two checks for due actions.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Time between two measurements.
const MEASURE_EVERY: Duration = Duration::from_secs(5);

/// Time after the end of a fault during which a member may end because of this fault.
const EXCUSED_TIME: Duration = Duration::from_secs(20);

/// The choices of the command line that the nemesis needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct NemesisSettings {
    /// Number of sequences per second.
    pub(super) rate: u32,
    /// Whether the members can lose power.
    pub(super) training: bool,
    /// Whether members are replaced.
    pub(super) replaces: bool,
    pub(super) round_trip_millis: u32,
}

impl NemesisSettings {
    /// Returns the flags with which members get the timers that their round trip needs.
    pub(super) fn timer_flags(self) -> Vec<OsString> {
        if self.round_trip_millis <= DEFAULT_HEARTBEAT_MILLIS {
            return Vec::new();
        }
        let heartbeat = format!("--heartbeat-interval={}", self.round_trip_millis);
        let election = format!("--election-timeout={}", self.election_timeout_millis());
        vec![heartbeat.into(), election.into()]
    }

    fn election_timeout_millis(self) -> u32 {
        10 * self.round_trip_millis.max(DEFAULT_HEARTBEAT_MILLIS)
    }

    /// Time after which an operation with an unknown outcome can no longer take effect. Like etcd, a
    /// member gives up a request after 5 s and two election timeouts; the other 2 s are a margin.
    fn requests_expired(self) -> Duration {
        Duration::from_secs(7) + 2 * Duration::from_millis(self.election_timeout_millis().into())
    }
}

/// A cluster with its faults and measurements.
pub(super) struct Nemesis<'a> {
    pub(super) lab: &'a Lab,
    pub(super) session: Session,
    pub(super) observations: SharedObservations,
    pub(super) draws: ChaCha8Rng,
    settings: NemesisSettings,
    pub(super) began: Instant,
    pub(super) measures: Measures,
    /// Number of faults of each kind.
    pub(super) injected: BTreeMap<&'static str, u32>,
    /// Number of replaced members.
    pub(super) replaced: u32,
    kinds: ShuffledKinds,
    /// The current faults, and the time when each ends.
    active: Vec<(Instant, TimedFault)>,
    /// Members whose process may end because of a past fault or of their removal, and the time
    /// until which this is allowed.
    excused: BTreeMap<MemberNo, Instant>,
    /// Time of the last measurement.
    last_measured: Option<Instant>,
}

impl<'a> Nemesis<'a> {
    pub(super) fn new(
        lab: &'a Lab,
        session: Session,
        observations: SharedObservations,
        draws: ChaCha8Rng,
        settings: NemesisSettings,
    ) -> Self {
        Self {
            lab,
            session,
            observations,
            draws,
            settings,
            began: Instant::now(),
            measures: Measures::default(),
            injected: BTreeMap::new(),
            replaced: 0,
            kinds: ShuffledKinds::new(settings.training),
            active: Vec::new(),
            excused: BTreeMap::new(),
            last_measured: None,
        }
    }

    /// Runs the workload and injects faults for this time, then undoes all faults.
    pub(super) async fn inject_faults(&mut self, length: Duration) -> Result<(), ActionError> {
        let until = Instant::now() + length;
        // A member is replaced late in the window, as soon as there is no fault.
        let mut replace_at = self.settings.replaces.then(|| Instant::now() + length.mul_f64(0.6));
        self.start_workload().await?;
        let mut next = Instant::now() + self.random_duration(500, 2_000);
        while Instant::now() < until {
            self.check_due().await?;
            let now = Instant::now();
            if replace_at.is_some_and(|at| now >= at) {
                if self.active.is_empty() {
                    replace_at = None;
                    self.replace_member().await?;
                    next = Instant::now() + self.random_duration(500, 2_000);
                }
            } else if now >= next && self.active.len() < MAX_FAULTS {
                self.inject_fault().await?;
                next = Instant::now() + self.random_duration(300, 4_000);
            }
        }
        self.heal().await
    }

    /// Ends the watches, and waits until all requests have expired and all leases have ended.
    pub(super) async fn wait_until_idle(&mut self) -> Result<(), ActionError> {
        self.session.submit(Command::SetWatches { count: 0 }).await?;
        self.follow_for(self.settings.requests_expired()).await?;
        let no_leases = |state: &LabState| {
            let mut all = state.current_members();
            all.all(|(_, member)| member.status.as_ref().is_some_and(|status| status.leases == 0))
        };
        if !self
            .session
            .follow_for(LEASE_TIMEOUT, |observed| no_leases(&observed.counters.state))
            .await?
        {
            return Err(ActionError::Violated(format!(
                "leases with a time to live of a few seconds still exist {} s after the last \
                 request",
                (self.settings.requests_expired() + LEASE_TIMEOUT).as_secs()
            )));
        }
        Ok(())
    }

    /// Deletes the remaining keys of sequences, compacts, and reads the initial keys of the next
    /// window.
    pub(super) async fn prepare_next_window(&mut self) -> Result<(), ActionError> {
        let Some(member) = self.session.known_state().leader() else {
            return Err(ActionError::Inconclusive("there is no leader".into()));
        };
        let delete_prefix = |prefix: &str| {
            // In ASCII, `0` comes directly after the slash at the end of the prefix.
            let end = format!("{}0", &prefix[..prefix.len() - 1]);
            TxnOp::Delete { keys: KeyRange { key: prefix.to_owned(), end: Some(end) } }
        };
        let then = vec![delete_prefix(SETS), delete_prefix(LISTS)];
        let revision = self
            .observations
            .borrow_mut()
            .read_back
            .values()
            .map(|read| read.revision)
            .max()
            .unwrap_or(1);
        let calls =
            [Call::Txn { compare: vec![], then, otherwise: vec![] }, Call::Compact { revision }];
        for call in calls {
            let command = Command::Invoke { member, call, deadline_millis: 8_000 };
            // This waits for the answer. The call may fail: the revision may already be compacted.
            self.session.submit(command).await?;
        }
        rounds::read_back(&mut self.session, RECOVERY_TIMEOUT).await?;
        self.wait_until_observed().await
    }

    /// Waits until `observations` contains all events that the session has read.
    pub(super) async fn wait_until_observed(&self) -> Result<(), ActionError> {
        let seq = self.session.known_state().seq;
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while self.observations.borrow_mut().seq < seq {
            if Instant::now() > deadline {
                return Err(ActionError::Inconclusive("the journal was not read in time".into()));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    async fn start_workload(&mut self) -> Result<(), ActionError> {
        let sequences = MixSpec {
            rate: self.settings.rate,
            shares: Shares { compact: 1, ..Shares::EVERYTHING },
            clients: 12,
            keys: 24,
            deadline_millis: 2 * self.settings.election_timeout_millis(),
            retries: 1,
            ..MixSpec::default()
        };
        let spec = WorkloadSpec { sequences, ..WorkloadSpec::idle() };
        self.session.submit(Command::SetWorkload { spec }).await?;
        self.session.submit(Command::SetWatches { count: 2 }).await
    }

    /// Waits for a moment, ends the faults that are due, takes measurements, and checks that no
    /// member has ended without a reason.
    async fn check_due(&mut self) -> Result<(), ActionError> {
        self.session.follow_for(CHECK_INTERVAL, |_| false).await?;
        let now = Instant::now();
        let (due, active): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.active).into_iter().partition(|(until, _)| *until <= now);
        self.active = active;
        for (_, fault) in due {
            self.end_fault(fault).await?;
        }
        self.measure();
        self.check_unexpected_exits()
    }

    /// Takes a measurement if it is due.
    fn measure(&mut self) {
        let now = Instant::now();
        if self.last_measured.is_some_and(|last| now - last < MEASURE_EVERY) {
            return;
        }
        self.last_measured = Some(now);
        let second = (now - self.began).as_secs_f64();
        for (no, member) in self.session.known_state().current_members() {
            if let Process::Up { pid } = member.process {
                let data = self.lab.directory().data_path(no);
                self.measures.measure(second, no, pid, Some(&data));
            }
        }
        self.measures.measure(second, LAB, std::process::id(), None);
    }

    /// Checks that no member has ended without a command and without a fault that explains it.
    fn check_unexpected_exits(&mut self) -> Result<(), ActionError> {
        let now = Instant::now();
        self.excused.retain(|_, until| *until > now);
        let exited = self.session.known_state().current_members().find_map(|(no, member)| {
            let Process::Down { ended, asked: false, .. } = &member.process else { return None };
            let excused = self.excused.contains_key(&no)
                || self
                    .active
                    .iter()
                    .any(|(_, fault)| fault.may_end && fault.members.contains(&no));
            (!excused).then(|| (no, ended.clone()))
        });
        let Some((member, ended)) = exited else { return Ok(()) };
        Err(ActionError::Violated(self.session.describe_exit(member, ended).full_description()))
    }

    /// Injects a fault of a random kind.
    async fn inject_fault(&mut self) -> Result<(), ActionError> {
        let excluded: BTreeSet<_> =
            self.active.iter().flat_map(|(_, fault)| fault.members.iter().copied()).collect();
        let Some((kind, fault)) = self.draw(&excluded) else { return Ok(()) };
        let lasts = match fault.is_short {
            true => self.random_duration(300, 3_000),
            false => self.random_duration(800, 8_000),
        };
        let mut has_begun = false;
        for command in fault.begin.clone() {
            has_begun |= self.submit(command).await?;
        }
        if has_begun {
            *self.injected.entry(kind).or_default() += 1;
        }
        self.active.push((Instant::now() + lasts, fault));
        Ok(())
    }

    fn draw(&mut self, excluded: &BTreeSet<MemberNo>) -> Option<(&'static str, TimedFault)> {
        let state = self.session.known_state();
        self.kinds.draw(&mut RandomFaults { state, draws: &mut self.draws, excluded })
    }

    /// Undoes a fault.
    async fn end_fault(&mut self, fault: TimedFault) -> Result<(), ActionError> {
        if fault.may_end {
            let until = Instant::now() + EXCUSED_TIME;
            self.excused.extend(fault.members.iter().map(|member| (*member, until)));
        }
        for command in fault.end {
            self.submit(command).await?;
        }
        Ok(())
    }

    /// Submits a command, and returns whether the lab has accepted it. A refusal is not an error:
    /// another fault may have made the command impossible, or the engine does not support it.
    async fn submit(&mut self, command: Command) -> Result<bool, ActionError> {
        let is_accepted = match timeout(COMMAND_TIMEOUT, self.session.ask(command)).await {
            // A command that is still running was accepted.
            Ok(Ok(_)) | Err(_) => true,
            Ok(Err(SubmitError::Refused { .. })) => false,
            Ok(Err(SubmitError::Ended)) => return Err(ActionError::Lab(LabFailure::Ended)),
        };
        self.session.catch_up()?;
        Ok(is_accepted)
    }

    /// Undoes all faults, and waits until the cluster has recovered.
    pub(super) async fn heal(&mut self) -> Result<(), ActionError> {
        for (_, fault) in std::mem::take(&mut self.active) {
            self.end_fault(fault).await?;
        }
        self.session.submit(Command::UndoFaults).await?;
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        // A member can end a moment after its fault was undone. The next `UndoFaults` starts it.
        loop {
            let step =
                Duration::from_secs(3).min(deadline.saturating_duration_since(Instant::now()));
            match self.session.wait_for(&Condition::AllAgree, step).await {
                Ok(()) => return self.follow_for(Duration::from_secs(2)).await,
                Err(ActionError::Violated(why)) if Instant::now() >= deadline => {
                    return Err(ActionError::Violated(why));
                }
                Err(ActionError::Violated(_)) => self.check_unexpected_exits()?,
                Err(other) => return Err(other),
            }
            self.submit(Command::UndoFaults).await?;
        }
    }

    /// Replaces a member: adds a learner, promotes it, and removes a voter.
    async fn replace_member(&mut self) -> Result<(), ActionError> {
        let state = self.session.known_state();
        if state.members.len() >= usize::from(MAX_MEMBERS) {
            return Ok(());
        }
        let voters: Vec<_> = state
            .current_members()
            .filter(|(_, member)| member.standing == Standing::Voter)
            .map(|(no, _)| no)
            .collect();
        let Some(&old) = voters.choose(&mut self.draws) else { return Ok(()) };
        // A member can be down without an active fault: its process ended only after the restart was
        // refused, as after a slow stop.
        self.heal().await?;
        let before: BTreeSet<_> = self.session.known_state().members.keys().copied().collect();
        self.change_members(Command::AddMember { learner: true }).await?;
        self.session.catch_up()?;
        let added =
            self.session.known_state().members.keys().find(|no| !before.contains(no)).copied();
        let Some(member) = added else {
            return Err(ActionError::Inconclusive(
                "the lab does not know the member that was added".into(),
            ));
        };
        self.change_members(Command::PromoteMember { member }).await?;
        self.excused.insert(old, Instant::now() + RECOVERY_TIMEOUT);
        self.change_members(Command::RemoveMember { member: old }).await?;
        self.replaced += 1;
        self.session.wait_for(&Condition::AllAgree, RECOVERY_TIMEOUT).await?;
        // Start the workload again, so that the clients also use the new member.
        self.start_workload().await
    }

    /// Repeats a membership change until it is done: the cluster refuses to promote a learner that
    /// is behind, and a change without an answer may have succeeded.
    async fn change_members(&mut self, command: Command) -> Result<(), ActionError> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            match self.session.submit(command.clone()).await {
                Err(ActionError::Inconclusive(why)) => {
                    self.follow_for(Duration::from_millis(500)).await?;
                    if is_done(self.session.known_state(), &command) {
                        return Ok(());
                    }
                    if Instant::now() >= deadline {
                        return Err(ActionError::Inconclusive(why));
                    }
                }
                done => return done,
            }
        }
    }

    /// Follows the journal for this time.
    async fn follow_for(&mut self, time: Duration) -> Result<(), ActionError> {
        self.session.follow_for(time, |_| false).await?;
        self.measure();
        Ok(())
    }

    /// Draws a duration between two numbers of milliseconds.
    fn random_duration(&mut self, min: u64, max: u64) -> Duration {
        Duration::from_millis(self.draws.random_range(min..max))
    }
}

/// Whether the members report that a change has succeeded.
fn is_done(state: &LabState, command: &Command) -> bool {
    let standing = |member: &MemberNo| state.members.get(member).map(|known| known.standing);
    match command {
        Command::PromoteMember { member } => standing(member) == Some(Standing::Voter),
        Command::RemoveMember { member } => standing(member) == Some(Standing::Removed),
        _ => false,
    }
}
