//! Marks the subject of a lesson's decisive moment, and finds free space for the words about it.

use lab_protocol::{Link, MemberNo};

use super::{
    Colour, Picture, Point,
    geometry::{ARC_DISTANCE, Area, RingLayout},
    picture::{Look, Pen, Shape},
};

/// Distance between two places that are tried.
const STEP: f32 = 8.0;

/// Smallest distance of the words from everything else.
const MARGIN: f32 = 6.0;

/// A place is worse by this much distance for each link that it covers, and for each thing that its
/// line crosses.
const CROSSING_COST: f32 = 150.0;

/// The subject of a decisive moment, and the place of the words.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Callout {
    /// A member, or [`MemberNo::CLIENTS`].
    pub beside: Option<MemberNo>,
    /// The place of the words; `None` if they are not shown.
    pub words: Option<Area>,
}

/// Draws a frame around the subject, and a line from it to the words if that crosses no member.
pub fn draw(callout: Callout, layout: &RingLayout, picture: &mut Picture) {
    let Some(frame) = frame(layout, callout.beside) else { return };
    let look = Look::lined(Pen::new(Colour::Ink, 1.5));
    picture.shape(frame.shape(10.0), look);
    if let Some(words) = callout.words {
        let (from, to) = pointer(frame, words);
        if !frames(layout).any(|other| other != frame && crosses((from, to), other)) {
            picture.shape(Shape::Line(from, to), look);
        }
    }
}

/// Returns the best free place for words of this size and its cost, which is lower for a better
/// place. `taken` has the texts and controls that must stay visible.
pub fn place(
    layout: &RingLayout,
    beside: Option<MemberNo>,
    (width, height): (f32, f32),
    taken: &[Area],
) -> Option<(Area, f32)> {
    let members = || layout.circles.iter().map(|(no, ..)| *no);
    let obstacles: Vec<_> = frames(layout).chain(taken.iter().copied()).collect();
    let links = members().flat_map(|from| members().map(move |to| Link { from, to }));
    let curves = links.filter(|link| link.from != link.to).filter_map(|link| layout.curve(link));
    let on_links: Vec<_> = curves.map(|curve| Area::around(curve.at(0.5), 8.0)).collect();
    let frame = frame(layout, beside);
    let cost = |area: Area| {
        let covered = on_links.iter().filter(|link| link.overlaps(area)).count();
        // Words without a subject go to the upper right corner.
        let corner = Area::around(Point::new(layout.size.0, 0.0), 0.0);
        let (from, to) = pointer(frame.unwrap_or(corner), area);
        let others = obstacles.iter().filter(|other| frame.is_some_and(|own| own != **other));
        let crossed = others.filter(|other| crosses((from, to), **other)).count();
        // The line is long enough to be seen.
        (from.distance(to) - 16.0).abs() + (covered + crossed) as f32 * CROSSING_COST
    };
    let offsets = |room: f32| (1..(room / STEP) as u16).map(|step| f32::from(step) * STEP);
    offsets(layout.size.1 - height)
        .flat_map(|top| offsets(layout.size.0 - width).map(move |left| Point::new(left, top)))
        .map(|corner| Area::new(corner, width, height))
        .filter(|area| !obstacles.iter().any(|other| other.overlaps(area.grown(MARGIN))))
        .map(|area| (area, cost(area)))
        .min_by(|(_, a), (_, b)| a.total_cmp(b))
}

/// Returns whether a line passes through an area.
fn crosses((from, to): (Point, Point), area: Area) -> bool {
    let mut points = (1..24_u8).map(|step| from.towards(to, f32::from(step) / 24.0));
    points.any(|point| area.overlaps(Area::around(point, 0.0)))
}

/// Returns the frames around all members and the clients.
fn frames(layout: &RingLayout) -> impl Iterator<Item = Area> {
    let members = layout.circles.iter().map(|(no, ..)| *no);
    members.chain([MemberNo::CLIENTS]).filter_map(|no| frame(layout, Some(no)))
}

/// Returns the frame around a member or the clients.
fn frame(layout: &RingLayout, subject: Option<MemberNo>) -> Option<Area> {
    match subject? {
        MemberNo::CLIENTS => Some(layout.clients?.grown(2.0)),
        no => Some(Area::around(layout.centre_of(no)?, layout.radius + ARC_DISTANCE + 5.0)),
    }
}

/// Returns the ends of a short line from the frame to the words, away from their round corners.
fn pointer(frame: Area, words: Area) -> (Point, Point) {
    let from = frame.nearest(words.centre());
    let to = words.nearest(frame.grown(-10.0).nearest(from));
    let is_corner =
        |area: Area, point: Point| area.grown(-3.0).nearest(point).distance(point) > 4.0;
    let on_outline = |area: Area, point: Point| match is_corner(area, point) {
        true => area.grown(-3.0).nearest(point),
        false => point,
    };
    (on_outline(frame, from), on_outline(words, to))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scene::ring::tests::planned_ring;

    #[test]
    fn long_words_fit_beside_every_subject_and_cover_nothing() {
        // The ring of a lesson in a window of 1280 by 720 pixels.
        let size = (912.0, 340.0);
        for count in [1, 3, 4, 5] {
            let (layout, picture) = planned_ring(count, size);
            let taken = picture.text_areas();
            for beside in (0..=count).map(|no| Some(MemberNo(no))).chain([None]) {
                let (area, _) = place(&layout, beside, (200.0, 130.0), &taken).expect("a place");
                assert!(area.right < size.0 && area.bottom < size.1, "{area:?}");
                assert!(!taken.iter().any(|text| text.overlaps(area)), "{count}, {beside:?}");
                for (no, centre, _) in &layout.circles {
                    let distance = area.nearest(*centre).distance(*centre);
                    assert!(distance > layout.radius + ARC_DISTANCE, "{no} of {count}");
                }
            }
        }
    }

    #[test]
    fn words_that_do_not_fit_have_no_place() {
        let (layout, picture) = planned_ring(5, (390.0, 228.0));
        assert_eq!(place(&layout, Some(MemberNo(1)), (240.0, 100.0), &picture.text_areas()), None);
    }
}
