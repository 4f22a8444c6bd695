//! Points, curves, and the positions of the members on the ring.

use lab_protocol::{Link, MemberNo};

/// A place on a canvas.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    /// Pixels to the right.
    pub x: f32,
    /// Pixels down.
    pub y: f32,
}

impl Point {
    /// Creates a point.
    pub const fn new(x: f32, y: f32) -> Self {
        Self { x, y }
    }

    /// Returns the distance to another point.
    pub fn distance(self, other: Self) -> f32 {
        (self.x - other.x).hypot(self.y - other.y)
    }

    /// Returns the point at `part` (0 to 1) of the line to another point.
    pub fn towards(self, other: Self, part: f32) -> Self {
        Self::new(self.x + (other.x - self.x) * part, self.y + (other.y - self.y) * part)
    }
}

/// A rectangle on a canvas.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Area {
    pub left: f32,
    pub top: f32,
    pub right: f32,
    pub bottom: f32,
}

impl Area {
    /// Creates an area from its top left corner and its size.
    pub fn new(corner: Point, width: f32, height: f32) -> Self {
        Self { left: corner.x, top: corner.y, right: corner.x + width, bottom: corner.y + height }
    }

    /// Creates a square from its centre and half of its width.
    pub fn around(centre: Point, half: f32) -> Self {
        Self::new(centre, 0.0, 0.0).grown(half)
    }

    /// Returns the area with a margin on all sides.
    pub fn grown(self, margin: f32) -> Self {
        let Self { left, top, right, bottom } = self;
        Self {
            left: left - margin,
            top: top - margin,
            right: right + margin,
            bottom: bottom + margin,
        }
    }

    /// Returns the centre.
    pub fn centre(self) -> Point {
        Point::new((self.left + self.right) / 2.0, (self.top + self.bottom) / 2.0)
    }

    /// Returns the point of the area that is nearest to `point`.
    pub fn nearest(self, point: Point) -> Point {
        Point::new(point.x.max(self.left).min(self.right), point.y.max(self.top).min(self.bottom))
    }

    /// Returns whether two areas share more than an edge.
    pub fn overlaps(self, other: Self) -> bool {
        self.left < other.right
            && other.left < self.right
            && self.top < other.bottom
            && other.top < self.bottom
    }
}

/// A quadratic Bézier curve: the path of a message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Curve {
    /// Start.
    pub from: Point,
    /// Control point.
    pub control: Point,
    /// End.
    pub to: Point,
}

impl Curve {
    /// Returns the point at `part` (0 to 1) of the curve.
    pub fn at(&self, part: f32) -> Point {
        let first = self.from.towards(self.control, part);
        let second = self.control.towards(self.to, part);
        first.towards(second, part)
    }

    /// Returns the direction at `part`, as a unit vector.
    pub fn direction(&self, part: f32) -> Point {
        let first = self.from.towards(self.control, part);
        let second = self.control.towards(self.to, part);
        let length = first.distance(second).max(1e-3);
        Point::new((second.x - first.x) / length, (second.y - first.y) / length)
    }

    /// Returns the approximate distance of a point from the curve.
    pub fn distance(&self, point: Point) -> f32 {
        (0..=24).map(|n| self.at(n as f32 / 24.0).distance(point)).fold(f32::MAX, f32::min)
    }

    /// Returns the piece of the curve between two parts.
    pub fn piece(&self, from: f32, to: f32) -> Self {
        let start = self.at(from);
        let end = self.at(to);
        let control =
            self.from.towards(self.control, from).towards(self.control.towards(self.to, from), to);
        Self { from: start, control, to: end }
    }
}

/// Side of a member on which its text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Left of it, right-aligned.
    Left,
    /// Right of it.
    Right,
    /// Above it, centred. For narrow screens and for rings of many members.
    Above,
    /// Below it, centred. For narrow screens and for rings of many members.
    Below,
}

/// Positions of the members on the ring.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RingLayout {
    /// Member, centre, and side of its text; ascending by number.
    pub circles: Vec<(MemberNo, Point, Side)>,
    /// Radius of a member.
    pub radius: f32,
    /// There are many members, so the links are thin.
    pub dense: bool,
    /// There is little space. So each member has only a short text, and its term is in its circle.
    pub short: bool,
    /// The bar of the clients; `None` if the canvas is too low for it.
    pub clients: Option<Area>,
    /// The quorum meter is in the canvas's upper left corner.
    pub has_meter: bool,
    /// Width and height of the canvas.
    pub size: (f32, f32),
}

/// Space for text left and right of the outermost members, in pixels.
const TEXT_WIDTH: f32 = 118.0;

/// Space for a short text above or below a member, in pixels.
const TEXT_HEIGHT: f32 = 14.0;

/// Height of the clients' bar, in pixels.
const CLIENTS_HEIGHT: f32 = 24.0;

/// Distance between a member's circle and the countdown arc around it, in pixels. The arc shows the
/// rest of the election timeout.
pub const ARC_DISTANCE: f32 = 8.0;

impl RingLayout {
    /// Places the members on a canvas of this size, clockwise from the top, and the clients under
    /// them.
    pub fn new(members: &[MemberNo], (width, height): (f32, f32), has_meter: bool) -> Self {
        let count = members.len();
        let (narrow, dense) = (width < 520.0, count > 6);
        let clients = (height >= min_height(count)).then(|| clients_bar(width, height));
        let bottom = clients.map_or(height, |bar| bar.top) - if narrow { 4.0 } else { 12.0 };
        // A narrow ring, or one of many members, reaches the corner with the meter.
        let top = match has_meter {
            true if dense || (count > 5 && height >= 260.0) || width < 600.0 => 62.0,
            true => 8.0,
            false if height > 400.0 => 18.0,
            false => 2.0,
        };
        // The texts are above and below the members.
        let stacked = dense || (narrow && count > 2);
        let text_height = if stacked { TEXT_HEIGHT } else { 0.0 };
        // `room` is the height for the circles, without the texts above and below them.
        let (top, room) = (top + text_height, bottom - top - 2.0 * text_height);
        // With these factors, one to nine members never overlap; a test checks this.
        let shrink = match count {
            0..=3 => 1.0,
            4 | 5 => 0.9,
            _ => 0.8,
        };
        let radius = ((room / 8.0).min(width / 14.0).min(37.0) * shrink).max(17.0);
        let outer_radius = radius + ARC_DISTANCE + if stacked { 3.0 } else { 6.0 };
        // Two members are side by side; of more members, the first is at the top.
        let start = if count == 2 { 180.0_f32 } else { -90.0 };
        let angles: Vec<f32> = (0..count)
            .map(|index| (start + 360.0 * index as f32 / count.max(1) as f32).to_radians())
            .collect();
        // Returns the range of a function's values at these angles. The range always includes 0.
        let range = |function: &dyn Fn(f32) -> f32| {
            let all = angles.iter().map(|&angle| function(angle));
            all.fold((0.0_f32, 0.0_f32), |(low, high), value| (low.min(value), high.max(value)))
        };
        let (up, down) = range(&sin);
        let (left, right) = range(&cos);
        let text_width = match (narrow, stacked) {
            (true, true) => 12.0,
            (true, false) => 62.0,
            (false, _) => TEXT_WIDTH,
        };
        // The members are on an ellipse with the radii `rx` and `ry`. First find the largest radii
        // for which circles and texts fit.
        let max_ry = ((room - 2.0 * outer_radius) / (down - up).max(1.0)).max(10.0);
        let max_rx =
            ((width - 2.0 * (outer_radius + text_width)) / (right - left).max(1.0)).max(10.0);
        let ry = max_ry.min(max_rx * 1.1);
        // The ring's width is at most this many times its height. A low canvas gets a flat ring.
        let max_ratio = match (stacked || count > 5, room < 260.0) {
            (true, _) => 6.0,
            (false, true) => 1.75,
            (false, false) => 1.32,
        };
        let rx = max_rx.min(ry * max_ratio);
        let spare = room - 2.0 * outer_radius - ry * (down - up);
        let centre = Point::new(width / 2.0, top + outer_radius + spare / 2.0 - ry * up);
        let angles = if dense { equidistant_angles(count, rx, ry) } else { angles };
        let circles: Vec<_> = members
            .iter()
            .zip(&angles)
            .map(|(&no, angle)| {
                // A member's text is below it if the sine of its angle is at least this. The text
                // is above it if the sine is less than the negative of this.
                let min_sine = if narrow { 0.0 } else { 0.4 };
                let side = match stacked {
                    true if sin(*angle) < -min_sine => Side::Above,
                    true if sin(*angle) >= min_sine => Side::Below,
                    _ if cos(*angle) < -0.2 => Side::Left,
                    _ => Side::Right,
                };
                (no, Point::new(centre.x + rx * cos(*angle), centre.y + ry * sin(*angle)), side)
            })
            .collect();
        // On a very low canvas, the members become smaller.
        let pairs = circles.iter().flat_map(|a| circles.iter().map(move |b| (a, b)));
        let distances = pairs.filter(|(a, b)| a.0 < b.0).map(|(a, b)| a.1.distance(b.1));
        let radius =
            distances.fold(radius, |radius, it| radius.min(it / 2.0 - ARC_DISTANCE)).max(8.0);
        let short = narrow || dense || room < if count > 3 { 190.0 } else { 140.0 };
        Self { circles, radius, dense, short, clients, has_meter, size: (width, height) }
    }

    /// Returns whether the line from a point to a member's centre touches no other member, and no
    /// text at the side of one.
    pub fn is_clear(&self, from: Point, centre: Point) -> bool {
        let (dx, dy) = (centre.x - from.x, centre.y - from.y);
        let distance = |point: Point| {
            let part = ((point.x - from.x) * dx + (point.y - from.y) * dy) / (dx * dx + dy * dy);
            from.towards(centre, part.clamp(0.0, 1.0)).distance(point)
        };
        let mut others = self.circles.iter().filter(|(_, other, _)| *other != centre);
        others.all(|&(_, other, side)| {
            let reach = self.radius + ARC_DISTANCE + 6.0;
            let text_x = match side {
                Side::Left => other.x - reach - 40.0,
                Side::Right => other.x + reach + 40.0,
                Side::Above | Side::Below => other.x,
            };
            distance(other) > reach && distance(Point::new(text_x, other.y)) > reach
        })
    }

    /// Returns the centre of a member.
    pub fn centre_of(&self, no: MemberNo) -> Option<Point> {
        self.circles.iter().find(|(circle, ..)| *circle == no).map(|&(_, centre, _)| centre)
    }

    /// Returns the path of a link, from circle to circle. It bends to the sender's left, so that
    /// the two directions of a pair do not overlap.
    pub fn curve(&self, link: Link) -> Option<Curve> {
        let (from, to) = (self.centre_of(link.from)?, self.centre_of(link.to)?);
        let length = from.distance(to).max(1.0);
        let bend = (length * 0.085).clamp(13.0, 26.0);
        let normal = Point::new((to.y - from.y) / length, -(to.x - from.x) / length);
        let middle = from.towards(to, 0.5);
        let control =
            Point::new(middle.x + normal.x * bend * 2.0, middle.y + normal.y * bend * 2.0);
        let whole = Curve { from, control, to };
        // Leave out the parts inside the two circles.
        let inside_circle = ((self.radius + ARC_DISTANCE + 7.0) / length).min(0.4);
        Some(whole.piece(inside_circle, 1.0 - inside_circle))
    }
}

/// Returns the height that a ring of so many members needs together with the clients, in pixels.
pub fn min_height(members: usize) -> f32 {
    match members {
        0..=5 => 200.0,
        _ => 220.0,
    }
}

/// Returns the place of the clients' bar. On a wide canvas, the legend's button is right of it.
fn clients_bar(width: f32, height: f32) -> Area {
    let (left, right, below) = if width < 520.0 { (12.0, 12.0, 4.0) } else { (24.0, 112.0, 8.0) };
    let corner = Point::new(left, height - below - CLIENTS_HEIGHT);
    Area::new(corner, width - left - right, CLIENTS_HEIGHT)
}

/// Returns the sine of an angle in radians, exact to a few millionths, for angles of a few turns.
///
/// The standard library's sine is exact for any angle, and would add 2 kB to the page.
pub fn sin(angle: f32) -> f32 {
    let turns = angle / std::f32::consts::TAU;
    // Reduce to an angle with the same sine, within a quarter turn of zero.
    let turns = turns - turns.round_ties_even();
    let turns = if turns.abs() > 0.25 { 0.5_f32.copysign(turns) - turns } else { turns };
    let angle = turns * std::f32::consts::TAU;
    // Taylor's series up to the eleventh power. The numbers are 11·10, 9·8, 7·6, 5·4 and 3·2.
    let square = angle * angle;
    let series = [110.0, 72.0, 42.0, 20.0, 6.0];
    angle * series.iter().fold(1.0, |inner, part| 1.0 - square / part * inner)
}

/// Returns the cosine of an angle in radians; see [`sin`].
pub fn cos(angle: f32) -> f32 {
    sin(angle + std::f32::consts::FRAC_PI_2)
}

/// Returns the angles of `count` points at equal distances along an ellipse, clockwise from the
/// top. With equal angles, the points would be too close together at the narrow ends of the
/// ellipse.
fn equidistant_angles(count: usize, rx: f32, ry: f32) -> Vec<f32> {
    const STEPS: usize = 720;
    let angle = |step: usize| (step as f32 / STEPS as f32 - 0.25) * std::f32::consts::TAU;
    let point = |step: usize| Point::new(rx * cos(angle(step)), ry * sin(angle(step)));
    let lengths: Vec<f32> = (0..STEPS).map(|step| point(step).distance(point(step + 1))).collect();
    let pitch = lengths.iter().sum::<f32>() / count.max(1) as f32;
    let mut angles = Vec::with_capacity(count);
    let mut passed = 0.0;
    for (step, length) in lengths.iter().enumerate() {
        if angles.len() < count && passed >= pitch * angles.len() as f32 - length / 2.0 {
            angles.push(angle(step));
        }
        passed += length;
    }
    angles
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(count: u8) -> Vec<MemberNo> {
        (1..=count).map(MemberNo).collect()
    }

    #[test]
    fn sines_and_cosines_agree_with_the_standard_library() {
        for step in -900..=900_i16 {
            let angle = f32::from(step) / 50.0;
            assert!((sin(angle) - angle.sin()).abs() < 3e-6, "sine of {angle}: {}", sin(angle));
            assert!((cos(angle) - angle.cos()).abs() < 3e-6, "cosine of {angle}: {}", cos(angle));
        }
    }

    #[test]
    fn members_fit_and_do_not_overlap_at_every_size() {
        for count in 1..=9 {
            for (width, height) in
                [(808.0, 405.0), (648.0, 266.0), (390.0, 222.0), (720.0, 200.0), (1200.0, 600.0)]
            {
                let ring = RingLayout::new(&members(count), (width, height), width > 520.0);
                let height = ring.clients.map_or(height, |bar| bar.top);
                let outside = ring.radius + ARC_DISTANCE;
                assert_eq!(ring.circles.len(), usize::from(count));
                for (index, &(no, centre, _)) in ring.circles.iter().enumerate() {
                    let inside = centre.x - outside >= 0.0
                        && centre.x + outside <= width
                        && centre.y - outside >= 0.0
                        && centre.y + outside <= height;
                    assert!(inside, "{no} of {count} at {centre:?} on {width}×{height}");
                    for &(other, there, _) in &ring.circles[index + 1..] {
                        let apart = centre.distance(there) - 2.0 * outside;
                        assert!(apart > -1.0, "{no} and {other} of {count}: {apart}, {width}");
                    }
                }
            }
        }
    }

    #[test]
    fn the_two_directions_of_a_pair_are_apart() {
        let ring = RingLayout::new(&members(3), (808.0, 420.0), true);
        let curve = |from, to| {
            let link = Link { from: MemberNo(from), to: MemberNo(to) };
            ring.curve(link).expect("both are on the ring")
        };
        let (there, back) = (curve(1, 2), curve(2, 1));
        assert!(there.at(0.5).distance(back.at(0.5)) > 20.0);
        assert!(there.from.distance(back.to) < ring.radius);
    }

    #[test]
    fn a_piece_of_a_curve_is_on_the_curve() {
        let curve = Curve {
            from: Point::new(0.0, 0.0),
            control: Point::new(50.0, 80.0),
            to: Point::new(100.0, 0.0),
        };
        let piece = curve.piece(0.25, 0.75);
        assert!(piece.at(0.5).distance(curve.at(0.5)) < 0.01);
        assert!(curve.distance(piece.at(0.3)) < 3.0);
    }
}
