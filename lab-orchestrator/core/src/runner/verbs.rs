//! Converts the actions of a scenario to commands for the lab.

use std::collections::BTreeSet;
use std::time::Duration;

use lab_check::RunCounters;
use lab_protocol::state::story::RefusalKind;
use lab_protocol::state::terminal::LineResult;
use lab_protocol::{
    Call, Command, Compare, CompareResult, CompareTarget, EngineKind, Event, Grudge, Link,
    LinkCondition, MemberNo, TerminalOutput, TxnOp, WorkloadSpec,
};
use lab_scenario::{
    Action, KeyWrite, LinkTarget, MemberVerb, RevisionVariable, Span, Target, Verb,
};

use crate::runner::run::Runner;
use crate::runner::run::STATUS_AGE;
use crate::runner::session::ActionError;
use crate::runner::target::resolve;

type Members = BTreeSet<MemberNo>;

/// Time limit for repeating a membership change that real etcd refuses because its voters have not
/// been connected for five seconds.
const ETCD_HEALTHY_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause before another attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Runner<'_> {
    /// Performs one action. Single puts and reads are only started, not waited for.
    pub(crate) async fn perform_action(&mut self, action: &Action) -> Result<(), ActionError> {
        self.session.catch_up()?;
        self.perform_verb(action.verb()).await?;
        self.delay_links().await
    }

    async fn perform_verb(&mut self, verb: &Verb) -> Result<(), ActionError> {
        let named = |target: &Target, name: &Option<String>| (target.clone(), name.clone());
        match verb {
            Verb::Crash { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Crash { member })
                    .await
            }
            Verb::Stop { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Stop { member }).await
            }
            Verb::Pause { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Pause { member })
                    .await
            }
            Verb::Resume { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Resume { member })
                    .await
            }
            Verb::Restart { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Restart { member })
                    .await
            }
            Verb::Wipe { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Wipe { member }).await
            }
            Verb::Isolate { target, name } => {
                self.submit_for_target(named(target, name), |member| Command::Isolate { member })
                    .await
            }
            Verb::Token { target, token } => {
                let token = token.clone().unwrap_or_default();
                let command = |member| Command::SetToken { member, token: token.clone() };
                self.submit_for_target((target.clone(), None), command).await
            }
            Verb::Cut { link } => self.set_links(link, LinkCondition::Cut).await,
            Verb::Heal { link } => self.set_links(link, LinkCondition::Open).await,
            Verb::Delay { link, by, jitter } => {
                let (millis, jitter_millis) = (self.millis(*by), self.millis(*jitter));
                self.set_links(link, LinkCondition::Delayed { millis, jitter_millis }).await
            }
            Verb::Partition { groups } => self.partition(groups).await,
            Verb::UndoFaults => self.session.undo_faults(STATUS_AGE).await,
            Verb::StartOver => self.submit(Command::StartOver).await,
            Verb::FinishDrill => self.submit(Command::FinishDrill).await,
            Verb::ReadBack => self.submit(Command::ReadBack).await,
            Verb::Compact => self.compact().await,
            Verb::WaitForKey(wait) => self.wait_for_key(wait).await,
            Verb::Members { change, must_fail } => self.change_members(change, *must_fail).await,
            Verb::Workload { puts, reads } => {
                let spec = self.session.known_state().workload.clone().unwrap_or_default();
                let spec =
                    WorkloadSpec { puts_per_second: *puts, reads_per_second: *reads, ..spec };
                self.submit(Command::SetWorkload { spec }).await
            }
            Verb::Put { target, times, deadline } => {
                let deadline = self.millis(*deadline);
                for member in self.find(target, &Members::new())? {
                    for _ in 0..*times {
                        self.puts += 1;
                        let (key, value) =
                            (format!("d/{:04}", self.puts), format!("drill.{}", self.puts));
                        self.last_key.clone_from(&key);
                        self.session.begin_call(member, Call::Put { key, value }, deadline);
                    }
                }
                Ok(())
            }
            Verb::Write(write) => self.begin_write(write),
            Verb::Read { target, serializable, times, deadline } => {
                let deadline = self.millis(*deadline);
                for member in self.find(target, &Members::new())? {
                    for _ in 0..*times {
                        let key = self.last_key.clone();
                        let call = Call::Get { key, serializable: *serializable };
                        self.session.begin_call(member, call, deadline);
                    }
                }
                Ok(())
            }
            Verb::Backups(settings) => {
                let (every_millis, keep) = match settings {
                    Some((every, keep)) => (u64::from(self.millis(*every)), *keep),
                    None => (0, 0),
                };
                self.submit(Command::SetBackups { every_millis, keep, verify: true }).await
            }
            Verb::Name { target, name } => {
                let members = self.find(target, &Members::new())?;
                self.name_members(name.clone(), members).await
            }
            // `Runner::perform_next_action` performs waits.
            Verb::Wait(_) | Verb::WaitUntil { .. } | Verb::WaitAtMost { .. } => Ok(()),
            Verb::ChangeKey { change, target } => self.change_key(*change, target).await,
            Verb::Check { target, within } => self.check_copies(target, *within).await,
            Verb::Damage { file } => {
                self.submit(Command::DamageSnapshot { name: file.clone() }).await
            }
            Verb::Type { line, must_fail } => self.type_line(line, *must_fail).await,
            Verb::LeaseGrant { target, ttl_seconds, name } => {
                self.grant_lease(target, *ttl_seconds, name).await
            }
            Verb::Fault(fault) => self.perform_fault(fault).await,
            Verb::For { verb, lasts } => {
                self.lasts = Some(u64::from(self.millis(*lasts)));
                let done = Box::pin(self.perform_verb(verb)).await;
                self.lasts = None;
                done
            }
            Verb::LeaseTimeToLive { name, target } => {
                let lease = self.lease_id(name)?;
                let members = self.find(target, &Members::new())?;
                let command = |member| invoke(member, Call::LeaseTimeToLive { lease }, CALL_MILLIS);
                self.submit_each(&members, command).await
            }
        }
    }

    fn lease_id(&self, name: &str) -> Result<i64, ActionError> {
        let id = self.leases.get(name).copied();
        id.ok_or_else(|| ActionError::Inconclusive(format!("no lease is named `{name}` yet")))
    }

    fn begin_write(&mut self, write: &KeyWrite) -> Result<(), ActionError> {
        let KeyWrite { pair: (key, value), target, lease, condition } = write.clone();
        self.last_key.clone_from(&key);
        let lease = lease.map_or(Ok(0), |name| self.lease_id(&name))?;
        let equals = |(key, value)| Compare {
            key,
            result: CompareResult::Equal,
            target: CompareTarget::Value(value),
        };
        let call = match (lease, condition) {
            (0, None) => Call::Put { key, value },
            (_, condition) => Call::Txn {
                compare: condition.into_iter().map(equals).collect(),
                then: vec![TxnOp::Put { key, value, lease }],
                otherwise: Vec::new(),
            },
        };
        for member in self.find(&target, &Members::new())? {
            self.session.begin_call(member, call.clone(), CALL_MILLIS);
        }
        Ok(())
    }

    /// Runs a line in the lab's terminal. Repeats it, as a person would, while real etcd refuses to
    /// change its members because the voters have not been connected for long enough.
    async fn type_line(&mut self, line: &str, must_fail: bool) -> Result<(), ActionError> {
        // The terminal takes `$M1_REVISION` from a status, which can be older than the last write.
        if RevisionVariable::first_in(line).is_some() {
            self.session.wait_for_new_statuses(STATUS_AGE).await?;
        }
        let healthy_by = self.session.now() + ETCD_HEALTHY_TIMEOUT;
        loop {
            let typed = self.type_once(line, must_fail).await;
            let is_etcd = EngineKind::of(&self.session.known_state().engine) == EngineKind::Etcd;
            match typed {
                Err(ActionError::Violated(why))
                    if is_etcd
                        && !must_fail
                        && RefusalKind::of(&why) == RefusalKind::Unhealthy
                        && self.session.now() < healthy_by =>
                {
                    self.say("     etcd wants all voters to be connected for 5 s; trying again");
                    self.session.follow_for(RETRY_PAUSE, |_| false).await?;
                }
                typed => return typed,
            }
        }
    }

    /// Runs a line in the lab's terminal once, and checks its exit code.
    async fn type_once(&mut self, line: &str, must_fail: bool) -> Result<(), ActionError> {
        match (self.submit(Command::Type { line: line.to_owned() }).await, must_fail) {
            (Err(ActionError::Inconclusive(why)), true) => {
                self.say(&format!("     {why}"));
                return Ok(());
            }
            (done, _) => done?,
        }
        self.session.catch_up()?;
        let result = self
            .session
            .known_state()
            .terminal
            .lines()
            .next_back()
            .and_then(|line| line.result.clone());
        // The start of a member has no exit code; its process shows whether it runs.
        let Some(LineResult::Said(output)) = result else { return Ok(()) };
        self.typed.push(TerminalOutput::clone(&output));
        let last_error = output.errors.lines().last().unwrap_or_default().to_owned();
        match (output.code, must_fail) {
            (0, false) => Ok(()),
            (0, true) => Err(ActionError::Violated(format!("`{line}` succeeded, but had to fail"))),
            (code, false) => {
                Err(ActionError::Violated(format!("`{line}` ended with {code}: {last_error}")))
            }
            (_, true) => {
                self.say(&format!("     {last_error}"));
                Ok(())
            }
        }
    }

    /// Changes the members. If `must_fail` is set, the cluster must refuse the change.
    async fn change_members(
        &mut self,
        change: &MemberVerb,
        must_fail: bool,
    ) -> Result<(), ActionError> {
        let (commands, name): (Vec<_>, _) = match change {
            MemberVerb::Add { learner, name } => {
                if self.session.known_state().links.values().any(|link| link.condition.blocks()) {
                    self.say(
                        "     note: a new member has open links to all others, across any cut",
                    );
                }
                (vec![Command::AddMember { learner: *learner }], name)
            }
            MemberVerb::Promote { target } => {
                let members = self.find(target, &Members::new())?;
                let command = |member| Command::PromoteMember { member };
                (members.into_iter().map(command).collect(), &None)
            }
            MemberVerb::Remove { target, name } => {
                let members = self.find(target, &Members::new())?;
                if let Some(name) = name {
                    self.name_members(name.clone(), members.clone()).await?;
                }
                let command = |member| Command::RemoveMember { member };
                (members.into_iter().map(command).collect(), &None)
            }
            MemberVerb::TransferLeadership { to } => {
                let to = *self.find(to, &Members::new())?.first().expect("a target has members");
                (vec![Command::TransferLeadership { to }], &None)
            }
        };
        for command in commands {
            let known: Members = self.session.known_state().members.keys().copied().collect();
            match (self.submit(command).await, must_fail) {
                (Ok(()), true) => {
                    return Err(ActionError::Violated(
                        "the cluster made the change, but had to refuse it".into(),
                    ));
                }
                (Err(ActionError::Inconclusive(why)), true) => self.say(&format!("     {why}")),
                (done, _) => done?,
            }
            self.session.catch_up()?;
            if let Some(name) = name {
                let all = self.session.known_state().members.keys().copied();
                let new = all.filter(|member| !known.contains(member)).collect();
                self.name_members(name.clone(), new).await?;
            }
        }
        Ok(())
    }

    /// Gives these members a name for later actions.
    async fn name_members(&mut self, name: String, members: Members) -> Result<(), ActionError> {
        let named = Event::Named { name: name.clone(), members: members.iter().copied().collect() };
        self.session.lab.append(named).await?;
        self.session.observed.counters.names.insert(name, members);
        Ok(())
    }

    /// Converts a span to milliseconds in this cluster.
    pub(crate) fn millis(&self, span: Span) -> u32 {
        span.millis(self.session.unit_lengths())
    }

    /// Returns the members that a target means now. `taken` are the members in the earlier groups
    /// of the same action; the target `rest` means all others.
    pub(crate) fn find(
        &mut self,
        target: &Target,
        taken: &Members,
    ) -> Result<Members, ActionError> {
        let RunCounters { state, names, .. } = &self.session.observed.counters;
        resolve(target, state, names, taken, &mut self.draws).map_err(ActionError::Inconclusive)
    }

    /// Submits a command for each member that a target means now, and gives these members the name,
    /// if there is one.
    pub(crate) async fn submit_for_target(
        &mut self,
        (target, name): (Target, Option<String>),
        command: impl Fn(MemberNo) -> Command,
    ) -> Result<(), ActionError> {
        let members = self.find(&target, &Members::new())?;
        self.submit_each(&members, command).await?;
        if let Some(name) = name {
            self.name_members(name, members).await?;
        }
        Ok(())
    }

    /// Submits a command for each link that a target means now.
    pub(crate) async fn submit_for_links(
        &mut self,
        target: &LinkTarget,
        command: impl Fn(Link) -> Command,
    ) -> Result<(), ActionError> {
        for link in self.links_of(target)? {
            self.submit(command(link)).await?;
        }
        Ok(())
    }

    /// Returns the links that a target means now.
    pub(crate) fn links_of(&mut self, target: &LinkTarget) -> Result<BTreeSet<Link>, ActionError> {
        let senders = self.find(&target.from, &Members::new())?;
        let receivers = self.find(&target.to, &senders)?;
        let mut links = BTreeSet::new();
        for &from in &senders {
            for &to in receivers.iter().filter(|to| **to != from) {
                links.insert(Link { from, to });
                if target.both {
                    links.insert(Link { from: to, to: from });
                }
            }
        }
        Ok(links)
    }

    async fn partition(&mut self, groups: &[(Target, Option<String>)]) -> Result<(), ActionError> {
        let mut taken = Members::new();
        let mut sides = Vec::new();
        for (target, name) in groups {
            let side = self.find(target, &taken)?;
            taken.extend(&side);
            if let Some(name) = name {
                self.name_members(name.clone(), side.clone()).await?;
            }
            sides.push(side);
        }
        let all: Vec<_> = self.session.known_state().current_members().map(|(no, _)| no).collect();
        self.submit(Command::Partition { grudge: Grudge::groups(&all, &sides) }).await
    }

    /// Grants a lease through the first member that the target means, and remembers its id under
    /// this name.
    async fn grant_lease(
        &mut self,
        target: &Target,
        ttl_seconds: u32,
        name: &str,
    ) -> Result<(), ActionError> {
        let members = self.find(target, &Members::new())?;
        let member = *members.first().expect("a target has members");
        self.session.catch_up()?;
        self.session.observed.granted = None;
        self.submit(invoke(member, Call::LeaseGrant { ttl_seconds }, CALL_MILLIS)).await?;
        self.session.catch_up()?;
        let lease = self.session.observed.granted.ok_or_else(|| {
            ActionError::Inconclusive(format!("{member} did not grant the lease `{name}`"))
        })?;
        self.leases.insert(name.to_owned(), lease);
        Ok(())
    }
}

/// Timeout of calls whose outcome a step waits for.
const CALL_MILLIS: u32 = 10_000;

fn invoke(member: MemberNo, call: Call, deadline_millis: u32) -> Command {
    Command::Invoke { member, call, deadline_millis }
}
