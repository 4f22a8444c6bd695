//! The input of the ring's drawing, and the state in which it shows a link.

use lab_protocol::{Link, LinkCondition, MemberNo, Process};
use lab_state::{LabState, Standing};

use super::geometry::RingLayout;
use crate::model::Flights;

/// Input of the drawing.
#[derive(Debug)]
pub struct RingView<'a> {
    /// The lab's state.
    pub state: &'a LabState,
    /// Recent messages.
    pub flights: &'a Flights,
    /// Places of the members.
    pub layout: &'a RingLayout,
    /// The lab's time, microseconds of the run.
    pub now_micros: u64,
    /// Time up to which messages are drawn, microseconds of the run.
    pub shown_micros: u64,
    /// The picture stands still.
    pub is_still: bool,
    /// Selected member.
    pub selected: Option<MemberNo>,
    /// Link under the pointer, or with the focus.
    pub hovered: Option<Link>,
}

/// Returns whether a link is unused because one of its members does not run.
pub(super) fn is_idle(state: &LabState, link: Link) -> bool {
    let down = |no| {
        state
            .members
            .get(&no)
            .is_none_or(|member| matches!(member.process, Process::Down { .. } | Process::Planned))
    };
    down(link.from) || down(link.to)
}

/// Returns whether one of a link's members was removed from the cluster.
pub(super) fn has_removed_member(state: &LabState, link: Link) -> bool {
    [link.from, link.to].iter().any(|end| {
        state.members.get(end).is_some_and(|member| member.standing == Standing::Removed)
    })
}

/// Returns whether a link in this condition is drawn as disturbed.
pub(super) fn is_disturbed(state: &LabState, condition: LinkCondition) -> bool {
    !state.is_link_usual(condition)
}

/// Returns the condition in which a link is drawn.
pub(super) fn condition(state: &LabState, link: Link) -> LinkCondition {
    let condition = state.links.get(&link).map(|link| link.condition);
    condition.filter(|condition| is_disturbed(state, *condition)).unwrap_or(LinkCondition::Open)
}
