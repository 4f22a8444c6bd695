//! Draws an outline around the members of each zone.

use super::{
    Colour, Picture, Point,
    geometry::ARC_DISTANCE,
    picture::{Align, Face, FontSize, Look, Pen, Shape},
    ring_view::RingView,
};
use crate::model::parts;

pub(super) fn draw(view: &RingView<'_>, picture: &mut Picture) {
    let radius = view.layout.radius + ARC_DISTANCE + if view.layout.short { 4.0 } else { 8.0 };
    for (name, members) in parts::zones(view.state) {
        let centres: Vec<_> = members.iter().filter_map(|no| view.layout.centre_of(*no)).collect();
        // The second shape covers the first one, except for its edge.
        for (colour, radius) in [(Colour::Faint, radius + 1.5), (Colour::Sunk, radius)] {
            for (at, centre) in centres.iter().enumerate() {
                picture.shape(Shape::Circle(*centre, radius), Look::filled(colour));
                let line = Shape::Line(centres[at.saturating_sub(1)], *centre);
                picture.shape(line, Look::lined(Pen::new(colour, 2.0 * radius)));
            }
        }
        if let ([first, second, ..], false) = (&centres[..], view.layout.short) {
            let Point { x, y } = first.towards(*second, 0.5);
            picture.text(
                Point::new(x, y + 4.0),
                format!("Zone {name}"),
                Face::Sans(600, FontSize(25)),
                Colour::Ink,
                Align::Middle,
            );
        }
    }
}
