//! The beginning of a run, for the tests of `model` and `scene`.

use lab_protocol::state::LabState;
use lab_protocol::{Event, MemberNo, MemberPlan, Numbered};

/// Returns the plan of a member without addresses.
pub(crate) fn plan(no: u8) -> MemberPlan {
    MemberPlan { member: MemberNo(no), client_url: String::new(), peer_url: String::new() }
}

/// Returns the first event of a run with this name and these members.
pub(crate) fn run_started(run: &str, members: impl IntoIterator<Item = MemberPlan>) -> Event {
    Event::RunStarted {
        run: run.to_owned(),
        seed: 0,
        version: String::new(),
        engine: String::new(),
        token: String::new(),
        wall_millis: 0,
        members: members.into_iter().collect(),
    }
}

/// Returns the state of a lab whose members have not started.
pub(crate) fn planned(members: u8) -> LabState {
    let event = run_started("", (1..=members).map(plan));
    let mut state = LabState::default();
    state.apply(&Numbered { seq: 1, at_micros: 0, event }, true);
    state
}
