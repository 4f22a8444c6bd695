//! The requests that a member has not answered, each with the member's situation when it was sent.

use lab_protocol::state::LabState;
use lab_protocol::{MemberNo, Process};
use node_protocol::Role;

use crate::model::requests::{FailedRequest, failed_at};
use crate::model::{Store, logs};

/// Maximum number of failures.
const MAX_FAILURES: usize = 2;

/// A request without an answer, and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The request and its end.
    pub request: FailedRequest,
    /// A sentence about the member at that time; empty if the page no longer has this time.
    pub cause: String,
}

/// Returns the newest failures at a member. A look into the past is slow, so `known` ones keep their
/// cause.
pub(super) fn of(store: &Store, state: &LabState, no: MemberNo, known: &[Failure]) -> Vec<Failure> {
    let explain = |request: FailedRequest| {
        let same = known.iter().find(|failure| failure.request.at_micros == request.at_micros);
        let in_past = || {
            let then = store
                .past
                .state_at(request.at_micros, |state, event| _ = state.apply(event, false));
            cause(&then.filter(|(micros, _)| *micros == request.at_micros)?.1, no)
        };
        let cause = same.map(|failure| failure.cause.clone()).or_else(in_past).unwrap_or_default();
        Failure { request, cause }
    };
    failed_at(state, no).into_iter().take(MAX_FAILURES).map(explain).collect()
}

fn cause(state: &LabState, no: MemberNo) -> Option<String> {
    let member = state.members.get(&no)?;
    match member.process {
        Process::Up { .. } => {}
        Process::Paused { .. } => return Some(format!("{no} was paused, so it could not answer.")),
        Process::Planned | Process::Down { .. } => return Some(format!("{no} did not run.")),
    }
    if state.client_links.keys().any(|link| link.from == no || link.to == no) {
        return Some(format!("The link between the client and {no} had a fault."));
    }
    let status = logs::status(member)?;
    Some(match status.leader.and_then(|id| state.member_of(id)) {
        _ if status.role == Role::Leader => {
            format!("{no} led, but it needs a majority, and no majority has confirmed it in time.")
        }
        Some(leader) => {
            format!("{no} had to ask its leader {leader}, and no confirmation came back in time.")
        }
        None => format!(
            "{no} knew no leader. Only a leader can commit a write, or confirm that a read is current."
        ),
    })
}
