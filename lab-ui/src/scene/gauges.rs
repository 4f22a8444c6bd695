//! Draws the rows of [`Gauge`]s: each bar is the background of its sentence.

use super::{
    Colour, Picture, Point,
    geometry::Area,
    picture::{Align, Face, FontSize, Look, Pen, Shape},
};
use crate::model::gauges::Gauge;

/// Draws the rows into an area. The row with the name `subject` gets a frame.
pub(super) fn draw(gauges: &[Gauge], area: Area, subject: &str, picture: &mut Picture) {
    let size = FontSize(if area.right < 520.0 { 23 } else { 28 });
    let (name_face, face) = (Face::Sans(600, size), Face::Sans(500, size));
    let left =
        area.left + gauges.iter().map(|it| name_face.width(&it.name)).fold(0.0, f32::max) + 16.0;
    let (width, pitch) = (area.right - left, (area.bottom - area.top) / gauges.len() as f32);
    for (row, Gauge { name, text, part, compacted, is_bad }) in (0_u8..).zip(gauges) {
        let (corner, height) =
            (Point::new(left, area.top + pitch * f32::from(row) + 2.0), pitch - 4.0);
        let (ground, ink) = if *is_bad {
            (Colour::FaultGround, Colour::Fault)
        } else {
            (Colour::Line, Colour::Muted)
        };
        let pen =
            if name == subject { Pen::new(Colour::Ink, 1.5) } else { Pen::new(Colour::Faint, 1.0) };
        picture.shape(Shape::Rect(corner, width, height, 5.0), Look::filled(Colour::Surface));
        if *compacted > 0.0 {
            picture.shape(
                Shape::Hatch(corner, width * compacted, height),
                Look::lined(Pen::new(Colour::Faint, 0.8)),
            );
        }
        let (from, filled) = (left + width * compacted, width * (part - compacted).max(0.0));
        picture.shape(
            Shape::Rect(Point::new(from, corner.y), filled, height, 5.0),
            Look::filled(ground),
        );
        picture.shape(
            Shape::Rect(Point::new(from, corner.y + height - 4.0), filled, 4.0, 2.0),
            Look::filled(ink),
        );
        picture.shape(Shape::Rect(corner, width, height, 5.0), Look::lined(pen));
        let at = |x| Point::new(x, corner.y + height / 2.0 + 3.0);
        picture.text(at(area.left), name.clone(), name_face, Colour::Ink, Align::Start);
        picture.text(at(left + 8.0), text.clone(), face, Colour::Ink, Align::Start);
    }
}
