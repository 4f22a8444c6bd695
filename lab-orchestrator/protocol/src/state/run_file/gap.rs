//! The state after events that a run file does not contain.
//!
//! The encoding of a state changes between versions of Raftlab, and that of events does not. So a
//! gap stores the state twice: directly, and as events that lead to it. A version that cannot
//! decode the state rebuilds members, links, faults and workload from these events. The story, the
//! timeline and the counts then begin after the gap.

use crate::{Authentication, Event, LinkCondition, Numbered};
use serde::{Deserialize, Serialize};

use super::{columns::Columns, former_state};
use crate::state::lab_state::{ActiveFault, LabState, story::Story};
use crate::state::socket::LAB_PROTOCOL_VERSION;

/// A state in two encodings.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StateAfterGap {
    /// The [`LAB_PROTOCOL_VERSION`] that can read `state`.
    version: u32,
    state: Vec<u8>,
    /// Sequence number of the last missing event.
    seq: u64,
    description: Columns,
}

impl StateAfterGap {
    pub(super) fn of(state: &LabState) -> Self {
        Self {
            version: LAB_PROTOCOL_VERSION,
            state: postcard::to_vec(state).expect("every state has an encoding"),
            seq: state.seq,
            description: Columns::of(&describe(state)),
        }
    }

    /// Returns the state, or `None` if neither encoding can be read.
    pub(super) fn state(&self) -> Option<LabState> {
        let direct = match self.version {
            LAB_PROTOCOL_VERSION => postcard::from_bytes(&self.state).ok(),
            version => former_state::read(version, &self.state),
        };
        if direct.is_some() {
            return direct;
        }
        let mut state = LabState::default();
        self.description.read(|event| {
            state.apply(&event, false);
        })?;
        // The story would say that all these things happened at this moment.
        state.story = Story::default();
        state.seq = self.seq;
        Some(state)
    }
}

/// Returns events that lead to the members, links, faults and workload of a state.
fn describe(state: &LabState) -> Vec<Numbered> {
    let mut events = Vec::new();
    let mut add = |event| {
        events.push(Numbered { seq: events.len() as u64 + 1, at_micros: state.at_micros, event });
    };
    add(Event::RunStarted {
        run: state.run.clone(),
        seed: state.seed,
        version: String::new(),
        engine: state.engine.clone(),
        token: state.token.clone(),
        wall_millis: 0,
        members: state.current_members().map(|(_, member)| member.plan.clone()).collect(),
    });
    for (member, known) in state.current_members() {
        add(Event::Process { member, process: known.process.clone() });
        add(Event::Telemetry { member, feed: known.telemetry.clone() });
        if let Some((id, cluster)) = known.id {
            add(Event::Identified { member, id, cluster });
        }
        if let Some(status) = &known.status {
            add(Event::Status { member, status: Box::new(status.clone()) });
        }
    }
    let links = state.links.iter().map(|(link, known)| (link, &known.condition));
    for (&link, &condition) in links.chain(&state.client_links) {
        if condition != LinkCondition::Open {
            add(Event::LinkChanged { link, condition });
        }
    }
    for &ActiveFault { fault, until_micros, .. } in &state.faults {
        add(Event::FaultBegan { fault, until_micros });
    }
    if let Some(spec) = state.workload.clone() {
        add(Event::WorkloadChanged { spec });
    }
    if state.authentication != Authentication::Off {
        add(Event::Authentication(state.authentication));
    }
    events
}
