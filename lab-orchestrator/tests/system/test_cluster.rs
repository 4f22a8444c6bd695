//! Three real members in a lab inside the test's process, and the events of its journal.

use std::path::PathBuf;
use std::sync::Arc;

use lab_orchestrator::engine::EngineName;
use lab_orchestrator::journal::Follower;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::session::Session;
use lab_orchestrator::workload::make_clients;
use lab_protocol::state::LabState;
use lab_protocol::{Command, Event, MemberNo, Numbered, WorkloadSpec};
use testkit::{TIMEOUT, eventually, program};

use crate::labs::{describe, wait_until};

/// A lab with three members. Each constructor waits until they are healthy.
pub(crate) struct TestCluster {
    pub(crate) lab: Lab,
    session: Session,
    follower: Follower,
    /// The journal from its first event up to the last method that has read it.
    pub(crate) events: Vec<Arc<Numbered>>,
    /// Index in `events` at which [`Self::wait_for_event`] begins.
    next_unread: usize,
}

impl TestCluster {
    /// Starts a cluster under load in which only a lost leader causes an election, also on a busy
    /// machine.
    pub(crate) async fn steady() -> Self {
        Self::under_load(20_000).await
    }

    /// Starts `raft-node` with some puts and reads.
    pub(crate) async fn under_load(election_millis: u32) -> Self {
        let cluster = Self::idle(5, election_millis).await;
        let spec = WorkloadSpec { puts_per_second: 30, reads_per_second: 10, ..Default::default() };
        cluster.run(Command::SetWorkload { spec }).await;
        cluster
    }

    /// Starts `raft-node` without a workload.
    pub(crate) async fn idle(seed: u64, election_millis: u32) -> Self {
        Self::start(LabPlan::of(program("raft-node"), seed), election_millis, 40).await
    }

    /// Starts the program of an engine without a workload.
    pub(crate) async fn of_engine(engine: EngineName, member: PathBuf) -> Self {
        Self::start(LabPlan { engine, ..LabPlan::of(member, 5) }, 600, 60).await
    }

    async fn start(plan: LabPlan, election_millis: u32, heartbeat_millis: u32) -> Self {
        let plan = LabPlan {
            members: Some(3),
            node_args: vec![
                format!("--election-timeout={election_millis}").into(),
                format!("--heartbeat-interval={heartbeat_millis}").into(),
            ],
            clients: Some(make_clients()),
            ..plan
        };
        let (lab, session) = Session::start(plan, TIMEOUT).await.expect("a healthy cluster");
        let follower = lab.handle().journal().follow(0);
        Self { lab, session, follower, events: Vec::new(), next_unread: 0 }
    }

    pub(crate) fn state(&self) -> LabState {
        self.session.state(LabState::clone)
    }

    /// Returns the condition of the cluster and its story.
    pub(crate) fn describe(&self) -> String {
        self.session.state(describe)
    }

    /// Returns what a member has printed.
    pub(crate) fn output(&self, member: MemberNo) -> String {
        self.lab.handle().output(member).expect("a member")
    }

    /// Submits a command that must succeed.
    pub(crate) async fn run(&self, command: Command) {
        let text = format!("{command:?}");
        self.session.ask(command).await.unwrap_or_else(|error| panic!("{text}: {error}"));
    }

    /// Submits a command that must be refused with these words. Returns the whole reason.
    pub(crate) async fn refused(&self, command: Command, words: &str) -> String {
        let why = self.session.ask(command).await.expect_err("refused").to_string();
        assert!(why.contains(words), "{why}");
        why
    }

    /// Waits until the state fulfils a condition.
    pub(crate) async fn wait_until(&self, what: &str, holds: impl Fn(&LabState) -> bool) {
        wait_until(&self.lab, what, holds).await;
    }

    /// Waits until all members follow one leader. Returns the leader and two followers.
    pub(crate) async fn wait_until_healthy(&self) -> (MemberNo, MemberNo, MemberNo) {
        self.wait_until("a healthy cluster", |state| {
            lab_check::convergence::agreed_leader(state).is_some()
        })
        .await;
        let state = self.state();
        let leader = state.leader().expect("there is a leader");
        let mut others = state.members.keys().copied().filter(|member| *member != leader);
        (leader, others.next().expect("three"), others.next().expect("three"))
    }

    /// Reads the journal until all its events and the state fulfil a condition.
    pub(crate) async fn follow_until(
        &mut self,
        what: &str,
        holds: impl Fn(&[Arc<Numbered>], &LabState) -> bool,
    ) {
        eventually(what, async || {
            self.read_journal();
            self.session.state(|state| holds(&self.events, state))
        })
        .await;
    }

    /// Waits for an event. The search begins after the last event that was found or skipped.
    pub(crate) async fn wait_for_event(
        &mut self,
        what: &str,
        mut is_it: impl FnMut(&Event) -> bool,
    ) -> Event {
        eventually(what, async || {
            self.read_journal();
            while let Some(numbered) = self.events.get(self.next_unread) {
                self.next_unread += 1;
                if is_it(&numbered.event) {
                    return Ok(numbered.event.clone());
                }
            }
            Err(self.describe())
        })
        .await
    }

    /// Returns the events after the last one that was found or skipped.
    pub(crate) fn unread_events(&mut self) -> &[Arc<Numbered>] {
        self.read_journal();
        &self.events[self.next_unread..]
    }

    /// Skips all events so far.
    pub(crate) fn skip_to_now(&mut self) {
        self.read_journal();
        self.next_unread = self.events.len();
    }

    fn read_journal(&mut self) {
        self.events.extend(self.follower.take(usize::MAX).expect("the journal is kept"));
    }

    /// Ends the lab and its members.
    pub(crate) async fn end(self) {
        self.lab.shutdown().await;
    }
}
