//! Starts labs inside the test's process, and follows their state.

use lab_orchestrator::journal::Follower;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::session::Session;
use lab_orchestrator::workload::make_clients;
use lab_protocol::state::LabState;
use lab_protocol::{Command, CommandSource};
use testkit::{TIMEOUT, eventually, program};

/// Starts three members with clients, and waits until they are healthy. The follower begins with
/// the first event.
pub(crate) async fn start_three(seed: u64, election_millis: u32) -> (Lab, Session, Follower) {
    let election = format!("--election-timeout={election_millis}");
    let plan = LabPlan {
        members: Some(3),
        node_args: vec![election.into(), "--heartbeat-interval=40".into()],
        clients: Some(make_clients()),
        ..LabPlan::of(program("raft-node"), seed)
    };
    let (lab, session) = Session::start(plan, TIMEOUT).await.expect("a healthy cluster");
    let follower = lab.handle().journal().follow(0);
    (lab, session, follower)
}

/// Waits until the state of a lab fulfils a condition.
pub(crate) async fn wait_until(lab: &Lab, what: &str, holds: impl Fn(&LabState) -> bool) {
    wait_in(|| lab.handle().journal().state(), what, holds).await;
}

/// Waits until the state that `state` returns fulfils a condition.
pub(crate) async fn wait_in(
    state: impl Fn() -> LabState,
    what: &str,
    holds: impl Fn(&LabState) -> bool,
) {
    eventually(what, async || {
        let state = state();
        if holds(&state) { Ok(()) } else { Err(describe(&state)) }
    })
    .await;
}

/// Returns the condition of the cluster and its story.
pub(crate) fn describe(state: &LabState) -> String {
    let texts = state.story.lines.iter().map(|line| line.text.as_str());
    let lines: Vec<_> = texts.filter(|line| !line.contains("reconnect")).collect();
    format!("{}\n{}", lab_check::convergence::describe(state), lines.join("\n"))
}

/// Submits a command that must not be refused.
pub(crate) async fn submit(lab: &Lab, command: Command) {
    lab.handle().submit(CommandSource::Call, command).await.expect("done");
}
