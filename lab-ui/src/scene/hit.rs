//! Finds the member or link under the pointer.

use lab_protocol::{Link, MemberNo};
use lab_state::LabState;

use super::{
    Point,
    geometry::{ARC_DISTANCE, RingLayout},
    ring_view,
};

/// Largest distance between the pointer and the link that it hits, in pixels. This is wide enough
/// for a finger. If several links are as near as this, the nearest one is hit.
const LINK_REACH: f32 = 13.0;

/// A target on the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RingTarget {
    /// A member.
    Member(MemberNo),
    /// A link.
    Link(Link),
    /// A link that holds messages, and the number of the oldest one.
    Held(Link, u64),
}

/// Returns the target at a point of the ring: the member there, else the nearest link that is close
/// enough.
pub fn target_at(state: &LabState, layout: &RingLayout, pointer: Point) -> Option<RingTarget> {
    let member = layout
        .circles
        .iter()
        .find(|(_, centre, _)| centre.distance(pointer) <= layout.radius + ARC_DISTANCE);
    if let Some(&(no, ..)) = member {
        return Some(RingTarget::Member(no));
    }
    state
        .links
        .keys()
        .filter(|link| !ring_view::has_removed_member(state, **link))
        .filter_map(|&link| Some((link, layout.curve(link)?.distance(pointer))))
        .filter(|(_, distance)| *distance <= LINK_REACH)
        .min_by(|(_, a), (_, b)| a.total_cmp(b))
        .map(|(link, _)| match state.held.values().find(|message| message.link == link) {
            Some(oldest) => RingTarget::Held(link, oldest.number),
            None => RingTarget::Link(link),
        })
}

#[cfg(test)]
mod tests {
    use lab_protocol::{LinkCondition, LinkTraffic};
    use lab_state::LinkState;

    use super::*;

    #[test]
    fn a_member_or_the_nearest_link_is_found() {
        let (a, b) = (MemberNo(1), MemberNo(2));
        let mut state = LabState::default();
        for link in [Link { from: a, to: b }, Link { from: b, to: a }] {
            let traffic = LinkTraffic { link, sent: 0, landed: 0, lost: 0, bytes: 0 };
            state.links.insert(link, LinkState { condition: LinkCondition::Open, traffic });
        }
        let layout = RingLayout::new(&[a, b, MemberNo(3)], (808.0, 420.0), true);
        let centre = layout.centre_of(a).expect("on the ring");
        assert_eq!(target_at(&state, &layout, centre), Some(RingTarget::Member(a)));
        for link in [Link { from: a, to: b }, Link { from: b, to: a }] {
            let middle = layout.curve(link).expect("both are on the ring").at(0.5);
            assert_eq!(target_at(&state, &layout, middle), Some(RingTarget::Link(link)));
        }
        assert_eq!(target_at(&state, &layout, Point::new(2.0, 2.0)), None);
    }
}
