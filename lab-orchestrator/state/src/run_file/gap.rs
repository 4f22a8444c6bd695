//! The state after events that a run file does not contain.
//!
//! The encoding of a state changes between versions of Raftlab, and that of events does not. So a
//! gap stores the state twice: directly, and as events that lead to it. A version that cannot
//! decode the state rebuilds members, links, faults and workload from these events. The story, the
//! timeline and the counts then begin after the gap.

use lab_protocol::{Authentication, Event, LinkCondition, Numbered};
use serde::{Deserialize, Serialize};

use super::columns::Columns;
use crate::lab_state::{ActiveFault, LabState, story::Story};
use crate::socket::LAB_PROTOCOL_VERSION;

/// The versions whose state can be read, each with the number of fields that were appended since.
/// The default of each field is the byte 0.
const READABLE: [(u32, usize); 6] =
    [(LAB_PROTOCOL_VERSION, 0), (17, 2), (13, 3), (12, 6), (11, 7), (10, 8)];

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
            state: postcard::to_stdvec(state).expect("every state has an encoding"),
            seq: state.seq,
            description: Columns::of(&describe(state)),
        }
    }

    /// Returns the state, or `None` if neither encoding can be read.
    pub(super) fn state(&self) -> Option<LabState> {
        if let Some(&(_, missing)) = READABLE.iter().find(|(version, _)| *version == self.version)
            && let Ok((state, [])) =
                postcard::take_from_bytes(&[self.state.clone(), vec![0; missing]].concat())
        {
            return Some(state);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_of_an_older_version_is_read_completely() {
        // No event of the description sets this field.
        let state = LabState { has_steps: true, ..LabState::default() };
        for (version, missing) in READABLE {
            let mut gap = StateAfterGap { version, ..StateAfterGap::of(&state) };
            gap.state.truncate(gap.state.len() - missing);
            assert_eq!(gap.state().as_ref(), Some(&state));
        }
    }
}
