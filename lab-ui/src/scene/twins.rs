//! Marks the members that differ between twins.

use lab_state::LabState;

use super::{
    Colour, Picture, Point,
    geometry::RingLayout,
    picture::{Look, Pen, Shape},
};
use crate::model::twins::differs;

/// The lines of the sign "not equal", in pixels from its centre. The page's fonts lack this sign.
const SIGN: [[f32; 4]; 3] =
    [[-5.0, -2.0, 5.0, -2.0], [-5.0, 2.0, 5.0, 2.0], [2.5, -5.5, -2.5, 5.5]];

/// Adds the sign "not equal" to each member of a ring that differs.
pub fn mark_differences(states: [&LabState; 2], layout: &RingLayout, picture: &mut Picture) {
    for (_, centre, _) in layout.circles.iter().filter(|(no, ..)| differs(states, *no)) {
        let distance = layout.radius * 0.7 + 6.0;
        let at = |x, y| Point::new(centre.x + distance + x, centre.y - distance + y);
        picture.shape(Shape::Circle(at(0.0, 0.0), 10.0), Look::filled(Colour::Ink));
        for [x, y, to_x, to_y] in SIGN {
            let pen = Pen::new(Colour::Paper, 1.5);
            picture.shape(Shape::Line(at(x, y), at(to_x, to_y)), Look::lined(pen));
        }
    }
}
