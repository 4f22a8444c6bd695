//! Draws the clients: a bar under the ring with their requests, and their links to the members.

use lab_protocol::LinkCondition;

use super::{
    Colour, Picture, Point, flight,
    geometry::{ARC_DISTANCE, Area, Curve, RingLayout},
    picture::{Align, Face, FontSize, Look, Pen, Shape},
    ring_view::{self, RingView},
};
use crate::model::{
    clients::{self, Fate, RequestGroup},
    wording,
};

const HEADING_FACE: Face = Face::Sans(600, FontSize(25));
const COUNT_FACE: Face = Face::Sans(500, FontSize(24));

/// Distance between two signs of requests.
const SIGN_PITCH: f32 = 11.0;

/// Distance between two groups of requests.
const GROUP_GAP: f32 = 12.0;

/// Highest number of signs in a group. Each stands for one request.
const MAX_SIGNS: u64 = 12;

/// Draws the links between the clients and the members.
pub(super) fn draw_links(view: &RingView<'_>, picture: &mut Picture) {
    let Some(bar) = view.layout.clients else { return };
    for &(no, centre, _) in &view.layout.circles {
        let Some(condition) = clients::connection(view.state, no) else { continue };
        let curve = link_to(view.layout, bar, centre);
        match condition {
            LinkCondition::Cut => flight::draw_cut(&curve, false, picture),
            _ if ring_view::is_disturbed(view.state, condition) => {
                let pen = Pen::dashed(Colour::Fault, 1.6, 2.0, 4.0);
                picture.shape(Shape::Curve(curve), Look::lined(pen));
                // In a narrow ring, the member's role is above the bar too.
                let (offset, align) = match (view.layout.short, centre.x > view.layout.size.0 / 2.0)
                {
                    (false, _) => (6.0, Align::Start),
                    (true, false) => (44.0, Align::Start),
                    (true, true) => (-44.0, Align::End),
                };
                let at = Point::new(curve.from.x + offset, bar.top - 4.0);
                picture.text(
                    at,
                    wording::condition(condition),
                    flight::COUNT_FACE,
                    Colour::Fault,
                    align,
                );
            }
            _ => {
                let pen = Pen::dashed(Colour::Faint, 1.2, 1.2, 3.6);
                picture.shape(Shape::Line(curve.from, curve.to), Look::lined(pen));
                picture.shape(Shape::Circle(curve.from, 2.5), Look::filled(Colour::Faint));
            }
        }
    }
}

/// Returns a straight path from the bar to the member at `centre`. It is as steep as it can be
/// without touching another member.
fn link_to(layout: &RingLayout, bar: Area, centre: Point) -> Curve {
    let inwards = if centre.x > layout.size.0 / 2.0 { -16.0 } else { 16.0 };
    let start = |step: u8| {
        let x = centre.x + inwards * f32::from(step);
        Point::new(x.max(bar.left + 12.0).min(bar.right - 12.0), bar.top)
    };
    let from = (0..20).map(start).find(|from| layout.is_clear(*from, centre)).unwrap_or(start(0));
    let to = centre.towards(from, (layout.radius + ARC_DISTANCE + 3.0) / from.distance(centre));
    Curve { from, control: from.towards(to, 0.5), to }
}

/// Draws the bar with the requests.
pub(super) fn draw_bar(view: &RingView<'_>, picture: &mut Picture) {
    let Some(bar) = view.layout.clients else { return };
    picture.shape(bar.shape(8.0), Look::both(Colour::Surface, Pen::new(Colour::Line, 1.0)));
    let y = (bar.top + bar.bottom) / 2.0;
    let baseline = |x: f32| Point::new(x, y + 4.3);
    let mut groups = clients::requests(view.state, view.now_micros, view.is_still);
    let width = |groups: &[RequestGroup], text: fn(&RequestGroup) -> &str| -> f32 {
        let widths = groups.iter().map(|group| COUNT_FACE.width(text(group)));
        widths.map(|width| width + SIGN_PITCH + 3.0 + GROUP_GAP).sum()
    };
    if groups.len() == 2 && width(&groups, |group| &group.short) > bar.right - bar.left {
        groups.remove(0);
    }
    let (long, short) = (width(&groups, |group| &group.long), width(&groups, |group| &group.short));
    let mut x = bar.left + 10.0;
    let heading_width = HEADING_FACE.width("Clients") + GROUP_GAP;
    if x + heading_width + short <= bar.right {
        picture.text(baseline(x), "Clients", HEADING_FACE, Colour::Ink, Align::Start);
        x += heading_width;
    }
    if groups.is_empty() {
        picture.text(baseline(x), "no recent answers", COUNT_FACE, Colour::Muted, Align::Start);
    }
    let is_long = x + long <= bar.right;
    let mut spare_signs =
        ((bar.right - x - if is_long { long } else { short }) / SIGN_PITCH) as u64;
    for RequestGroup { fate, count, long, short } in groups {
        let colour = match fate {
            Fate::Ok if count == 0 => Colour::Muted,
            Fate::Ok => Colour::Holds,
            Fate::Waiting | Fate::Unknown => Colour::Unknown,
            Fate::Failed => Colour::Fault,
        };
        // Only waiting requests form a queue.
        let queue = if fate == Fate::Waiting { count.min(MAX_SIGNS) } else { 1 };
        let signs = queue.min(spare_signs + 1).min(count);
        spare_signs -= signs.saturating_sub(1);
        for _ in 0..signs {
            draw_sign(fate, Point::new(x + 4.0, y), colour, picture);
            x += SIGN_PITCH;
        }
        let text = if is_long { long } else { short };
        let next = x + 3.0 + COUNT_FACE.width(&text) + GROUP_GAP;
        picture.text(baseline(x + 3.0), text, COUNT_FACE, colour, Align::Start);
        x = next;
    }
}

fn draw_sign(fate: Fate, at: Point, colour: Colour, picture: &mut Picture) {
    let line = Look::lined(Pen::new(colour, 1.5));
    match fate {
        Fate::Ok => picture.shape(Shape::Circle(at, 4.2), Look::filled(colour)),
        Fate::Waiting => picture.shape(Shape::Circle(at, 3.5), line),
        Fate::Unknown => {
            picture.text(Point::new(at.x, at.y + 4.3), "?", HEADING_FACE, colour, Align::Middle);
        }
        Fate::Failed => picture.shape(Shape::Cross(at, 3.5), line),
    }
}
