//! Decides where a step ends when the user steps through a run: at the next event that changes the
//! picture. A simulated lab and a recording use the same rule.

use crate::{Event, MemberNo, Numbered};
use node_protocol::{Index, Role, Term};

use crate::state::LabState;

/// Role, term, last entry and committed entry of a member.
type Position = (Role, Term, Index, Index);

/// The visible state at the start of a step: the position of each member, and the revision of the
/// story. Every other visible change, except a message, has a line in the story.
#[derive(Debug, PartialEq, Eq)]
pub struct StepStart {
    members: Vec<(MemberNo, Option<Position>)>,
    story_revision: u64,
}

impl StepStart {
    /// Begins a step at this state.
    pub fn of(state: &LabState) -> Self {
        let members = state.members.iter().map(|(&no, member)| {
            let status = member.status.as_ref();
            (no, status.map(|status| (status.role, status.term, status.last, status.commit)))
        });
        Self { members: members.collect(), story_revision: state.story.revision() }
    }

    /// Returns whether the step ends with these events. `state` is the state after them.
    pub fn ends_with(&self, events: &[Numbered], state: &LabState) -> bool {
        let is_message =
            |event: &Numbered| matches!(event.event, Event::Message(_) | Event::MessageLost { .. });
        events.iter().any(is_message) || Self::of(state) != *self
    }
}
