//! Follows the state of a lab inside the test's process.

use lab_orchestrator::lab::Lab;
use lab_protocol::state::LabState;
use lab_protocol::{Command, CommandSource};
use testkit::eventually;

/// Waits until the state of a lab fulfils a condition.
pub(crate) async fn wait_until(lab: &Lab, what: &str, holds: impl Fn(&LabState) -> bool) {
    wait_in(|| lab.handle().journal().state(), what, holds).await;
}

/// Waits until every member has applied the leader's whole log. Two members can have a leader before
/// the third one has started.
pub(crate) async fn wait_until_converged(lab: &Lab) {
    wait_until(lab, "members with the same log", lab_check::convergence::converged).await;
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
