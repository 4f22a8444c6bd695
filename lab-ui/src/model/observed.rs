//! What the page knows of a cluster that the lab only observes.
//!
//! The lab sees neither its processes, nor its links, nor its clients. A member without an answer can be
//! dead, or healthy behind a firewall. So the page says only who answers, and what.

use lab_protocol::state::{LabState, MemberState};
use lab_protocol::{EngineKind, Process, TelemetryState};

/// Whether the state is that of `raft-lab attach`.
pub(super) fn is_observed(state: &LabState) -> bool {
    EngineKind::of(&state.engine) == EngineKind::Observed
}

/// Whether a member answers the lab now.
pub(super) fn answers(member: &MemberState) -> bool {
    matches!(member.process, Process::Up { .. }) && member.telemetry == TelemetryState::Live
}

/// Returns the title of the headline.
pub(super) fn title(state: &LabState) -> &'static str {
    let answering = state.current_members().filter(|(_, member)| answers(member));
    let statuses = Vec::from_iter(answering.filter_map(|(_, member)| member.status.as_ref()));
    match statuses.iter().filter(|status| status.leader.is_some()).count() {
        _ if statuses.is_empty() => "No member answers",
        0 => "No leader is reported",
        count if count < statuses.len() => "Only some report a leader",
        _ => "A leader is reported",
    }
}
