//! The places of the members in the picture of a cluster, and its sides.
//!
//! Members stand on a ring. If cut links divide them, each side gets a column with a ring of its
//! own, and a wall stands between two columns. All lengths are in rem.

use std::f32::consts::TAU;

use lab_protocol::state::puzzle::{Board, PieceLook};

use super::Point;

/// Height of one line of a member's notes.
const LINE_HEIGHT: f32 = 1.2;

/// Width of the notes beside a member.
const NOTES_WIDTH: f32 = 8.0;

/// Height of the label under a side.
const LABEL_HEIGHT: f32 = 2.25;

/// Largest radius of a ring.
const MAX_RADIUS: f32 = 13.5;

/// Largest height of the ring of a side.
const MAX_SIDE_HEIGHT: f32 = 15.0;

/// A ring is stretched to this radius if there is room, so that the words of a message fit on a link.
const MESSAGE_RADIUS: f32 = 11.0;

/// In a larger ring, a neighbour would cover the notes beside the top member.
const MAX_WITH_ROOM_AT_TOP: usize = 6;

/// The position of a member's notes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NotesAt {
    /// Under the member.
    #[default]
    Below,
    /// Over it.
    Above,
    /// Left of it.
    Left,
    /// Right of it.
    Right,
}

/// The place of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Place {
    /// Its centre.
    pub centre: Point,
    /// The position of its notes.
    pub notes: NotesAt,
}

/// Members that can talk to each other.
#[derive(Clone, Debug, PartialEq)]
pub struct Side {
    /// The members inside its outline, as positions in the board.
    pub members: Vec<u8>,
    /// Its label, such as `2 of 5: no majority`; empty if the board does not know its voters.
    pub label: String,
    /// Whether its working voters are a majority.
    pub has_majority: bool,
    /// The term of its newest leader, if it has one and a majority.
    pub term: Option<u64>,
    /// The middle of the label's upper edge.
    pub label_at: Point,
}

/// The places of all things on a board.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Places {
    /// Diameter of a member.
    pub diameter: f32,
    /// One place for each member of the board.
    pub members: Vec<Place>,
    /// The sides, from left to right. An undivided cluster has one only while it lacks a majority.
    pub sides: Vec<Side>,
    /// The horizontal position of each wall.
    pub walls: Vec<f32>,
    /// For each member, the number of its column.
    columns: Vec<usize>,
}

impl Places {
    /// Fits a board into an area of this width and height.
    pub fn of(board: &Board, (width, height): (f32, f32)) -> Self {
        let count = board.members.len();
        let groups = connected_groups(board);
        let share = if count > 5 || groups.len() > 2 { 0.12 } else { 0.17 };
        let mut places = Self {
            diameter: (share * width.min(height * 1.1)).clamp(2.25, 5.25),
            members: vec![Place::default(); count],
            columns: vec![0; count],
            ..Self::default()
        };
        match &groups[..] {
            [] => {}
            [all] => places.place_undivided(board, all, (width, height)),
            _ => places.place_sides(board, &groups, (width, height)),
        }
        places
    }

    /// Returns whether a wall stands between two members.
    pub fn are_apart(&self, [one, other]: [u8; 2]) -> bool {
        self.columns.get(usize::from(one)) != self.columns.get(usize::from(other))
    }

    /// Returns the centres of these members.
    pub fn centres<'a>(&'a self, members: &'a [u8]) -> impl Iterator<Item = Point> + 'a {
        members.iter().filter_map(|at| Some(self.members.get(usize::from(*at))?.centre))
    }

    fn place_undivided(&mut self, board: &Board, all: &[u8], (width, height): (f32, f32)) {
        let counting = all.iter().copied().filter(|at| board.members[usize::from(*at)].counts);
        let mut side = side(board, counting.collect());
        let has_label = board.voters > 0 && !side.has_majority;
        let radius = self.diameter / 2.0;
        let has_room_beside = all.len() > 3 && width > 4.0 * NOTES_WIDTH;
        let margin = match has_room_beside {
            true => radius + NOTES_WIDTH,
            false => (radius + 1.25).max(NOTES_WIDTH / 2.0),
        };
        let label_height = if has_label { LABEL_HEIGHT } else { 0.0 };
        let bottom = height - radius - notes_height(board) - label_height;
        let is_crowded = all.len() > MAX_WITH_ROOM_AT_TOP;
        let top = radius + if is_crowded { notes_height(board) } else { 1.5 };
        let corners = [Point::new(margin, top), Point::new(width - margin, bottom)];
        let units = match all.len() {
            2 => vec![Point::new(-1.0, 0.0), Point::new(1.0, 0.0)],
            count => unit_ring(count),
        };
        for (at, (unit, centre)) in units.iter().zip(fit(&units, corners)).enumerate() {
            let notes = match at {
                0 if is_crowded => NotesAt::Above,
                0 if all.len() > 2 && width > 2.5 * NOTES_WIDTH => NotesAt::Right,
                _ if !has_room_beside || unit.y > 0.6 => NotesAt::Below,
                _ if unit.x < 0.0 => NotesAt::Left,
                _ => NotesAt::Right,
            };
            self.members[at] = Place { centre, notes };
        }
        if has_label {
            side.label_at =
                Point::new(width / 2.0, self.lowest() + radius + notes_height(board) + 0.25);
            self.sides.push(side);
        }
    }

    fn place_sides(&mut self, board: &Board, groups: &[Vec<u8>], (width, height): (f32, f32)) {
        let weight = |group: &Vec<u8>| if group.len() > 2 { 1.7 } else { 1.0 };
        let all_weights: f32 = groups.iter().map(weight).sum();
        let radius = self.diameter / 2.0;
        let (top, bottom) =
            (radius + notes_height(board), height - radius - notes_height(board) - LABEL_HEIGHT);
        let spare = (bottom - top - MAX_SIDE_HEIGHT).max(0.0) / 2.0;
        let (top, bottom) = (top + spare, bottom - spare);
        let mut left = 0.0;
        for (column, group) in groups.iter().enumerate() {
            let right = left + width * weight(group) / all_weights;
            let margin = ((right - left) / 4.0).clamp(radius + 1.25, radius + 3.0);
            let corners = [Point::new(left + margin, top), Point::new(right - margin, bottom)];
            let units = match group.len() {
                // A slanted link is longer, and has room for the words of a message.
                2 if right - left > 2.0 * NOTES_WIDTH => {
                    vec![Point::new(-0.4, -1.0), Point::new(0.4, 1.0)]
                }
                // A square needs less room than a diamond.
                4 => [(-1.0, -1.0), (-1.0, 1.0), (1.0, 1.0), (1.0, -1.0)]
                    .map(|(x, y)| Point::new(0.7 * x, 0.7 * y))
                    .into(),
                count => unit_ring(count),
            };
            for (at, (unit, centre)) in group.iter().zip(units.iter().zip(fit(&units, corners))) {
                let notes = if unit.y < -0.5 { NotesAt::Above } else { NotesAt::Below };
                self.members[usize::from(*at)] = Place { centre, notes };
                self.columns[usize::from(*at)] = column;
            }
            let label_at = Point::new((left + right) / 2.0, 0.0);
            self.sides.push(Side { label_at, ..side(board, group.clone()) });
            self.walls.extend((column > 0).then_some(left));
            left = right;
        }
        let label_y = self.lowest() + radius + notes_height(board) + 0.25;
        self.sides.iter_mut().for_each(|side| side.label_at.y = label_y);
    }

    fn lowest(&self) -> f32 {
        self.members.iter().map(|place| place.centre.y).fold(0.0, f32::max)
    }
}

/// Returns the groups of members that no chain of links joins, from left to right on the ring.
/// A member without links, such as a removed one, stays with the first member.
pub fn connected_groups(board: &Board) -> Vec<Vec<u8>> {
    let count = board.members.len() as u8;
    let has_links = |at: u8| board.links.iter().any(|link| link.ends.contains(&at));
    let first = (0..count).find(|at| has_links(*at)).unwrap_or(0);
    let mut group_of = Vec::from_iter((0..count).map(|at| if has_links(at) { at } else { first }));
    for link in board.links.iter().filter(|link| link.look != PieceLook::Cut) {
        let [kept, joined] = link.ends.map(|at| group_of[usize::from(at)]);
        group_of.iter_mut().filter(|group| **group == joined).for_each(|group| *group = kept);
    }
    let members_of = |group| (0..count).filter(|at| group_of[usize::from(*at)] == group).collect();
    let mut groups: Vec<Vec<u8>> = (0..count).map(members_of).collect();
    groups.retain(|group| !group.is_empty());
    let ring = unit_ring(count.into());
    let leaning = |group: &[u8]| group.iter().map(|at| ring[usize::from(*at)].x).sum::<f32>();
    groups.sort_by_key(|group| ((leaning(group) * 100.0).round() as i32, group[0]));
    groups
}

/// Returns the height of the longest notes. There is always room for three lines, so that the
/// members seldom move.
fn notes_height(board: &Board) -> f32 {
    let lines = board.members.iter().map(|it| it.notes.len() + usize::from(!it.keys.is_empty()));
    LINE_HEIGHT * (lines.fold(3, usize::max) as f32 + 0.5)
}

/// Describes a side, without the place of its label.
fn side(board: &Board, members: Vec<u8>) -> Side {
    let of_side = || members.iter().map(|at| &board.members[usize::from(*at)]);
    let (working, voters) = (of_side().filter(|member| member.counts).count(), board.voters);
    let has_majority = working > usize::from(voters) / 2;
    let label = match (voters, has_majority) {
        (0, _) => String::new(),
        (_, true) => format!("{working} of {voters}: a majority"),
        (_, false) => format!("{working} of {voters}: no majority"),
    };
    let leaders = of_side().filter(|member| member.piece.look == PieceLook::Leader);
    let term = leaders.map(|leader| leader.piece.term).max().filter(|_| has_majority);
    Side { members, label, has_majority, term, label_at: Point::default() }
}

/// Returns points on a circle with the radius 1, from the top and against the clock.
fn unit_ring(count: usize) -> Vec<Point> {
    let point = |at| {
        let angle = TAU * at as f32 / count as f32;
        Point::new(-angle.sin(), -angle.cos())
    };
    if count == 1 { vec![Point::default()] } else { (0..count).map(point).collect() }
}

/// Scales and moves points so that they lie in the middle between two corners.
fn fit(units: &[Point], [from, to]: [Point; 2]) -> Vec<Point> {
    let highest = |of: fn(&Point) -> f32| units.iter().map(of).fold(f32::MIN, f32::max);
    let (half_width, top, bottom) =
        (highest(|unit| unit.x), -highest(|unit| -unit.y), highest(|unit| unit.y));
    let widest = (to.x - from.x).max(0.0) / 2.0 / half_width.max(0.01);
    let tallest = ((to.y - from.y).max(0.0) / (bottom - top).max(0.01)).min(MAX_RADIUS);
    let radius_x = widest.min(tallest.max(MESSAGE_RADIUS));
    let radius_y = tallest.min(1.4 * radius_x);
    let middle = from.towards(to, 0.5);
    let place = |unit: &Point| {
        let from_middle = unit.y - (top + bottom) / 2.0;
        Point::new(middle.x + unit.x * radius_x, middle.y + from_middle * radius_y)
    };
    units.iter().map(place).collect()
}

#[cfg(test)]
mod tests {
    use lab_protocol::state::puzzle::{BoardMember, Piece};

    use super::*;

    const LAPTOP: (f32, f32) = (48.0, 24.0);
    const PHONE: (f32, f32) = (22.9, 23.0);

    /// A board whose links are cut between the first `apart` members and the others.
    fn board(count: u8, apart: u8) -> Board {
        let link = |ends: [u8; 2]| {
            let is_cut = (ends[0] < apart) != (ends[1] < apart);
            let look = if is_cut { PieceLook::Cut } else { PieceLook::Open };
            Piece { ends, look, ..Piece::default() }
        };
        Board {
            members: vec![BoardMember { counts: true, ..BoardMember::default() }; count.into()],
            links: (0..count).flat_map(|a| (a + 1..count).map(move |b| link([a, b]))).collect(),
            voters: count,
            ..Board::default()
        }
    }

    fn labels(board: &Board) -> Vec<String> {
        Places::of(board, LAPTOP).sides.into_iter().map(|side| side.label).collect()
    }

    #[test]
    fn each_side_says_whether_it_has_a_majority() {
        assert_eq!(labels(&board(5, 0)), [""; 0]);
        assert_eq!(labels(&board(5, 2)), ["2 of 5: no majority", "3 of 5: a majority"]);
        let mut one_is_down = board(5, 2);
        one_is_down.members[4].counts = false;
        assert_eq!(labels(&one_is_down), ["2 of 5: no majority"; 2]);
    }

    #[test]
    fn a_lost_quorum_has_a_side_without_a_wall() {
        let mut board = board(3, 0);
        board.members[..2].iter_mut().for_each(|member| member.counts = false);
        let places = Places::of(&board, LAPTOP);
        assert_eq!((&*places.sides[0].members, places.walls.len()), (&[2][..], 0));
        assert_eq!(places.sides[0].label, "1 of 3: no majority");
    }

    #[test]
    fn a_partial_or_one_way_cut_makes_no_sides() {
        for look in [PieceLook::Open, PieceLook::OneWay] {
            let mut board = board(5, 2);
            board.links[3].look = look;
            assert!(Places::of(&board, LAPTOP).walls.is_empty());
        }
    }

    #[test]
    fn no_neighbour_covers_the_notes_of_the_top_member() {
        for count in 3..=9 {
            let Places { diameter, members, .. } = Places::of(&board(count, 0), (36.0, 30.0));
            let top = members[0];
            let lowest_note = top.centre.y + LINE_HEIGHT / 2.0;
            let is_lower = |other: &Place| other.centre.y - diameter / 2.0 - 0.5 > lowest_note;
            assert!(top.notes == NotesAt::Above || members[1..].iter().all(is_lower), "{count}");
        }
    }

    #[test]
    fn members_stay_inside_and_apart_and_on_their_side_of_the_wall() {
        let cases = (1..=9).flat_map(|count| (0..count).map(move |apart| (count, apart)));
        for ((count, apart), size) in cases.flat_map(|case| [(case, LAPTOP), (case, PHONE)]) {
            let places = Places::of(&board(count, apart), size);
            let (radius, case) = (places.diameter / 2.0, format!("{apart} of {count} in {size:?}"));
            for (one, Place { centre, .. }) in (0..).zip(&places.members) {
                assert!((radius..=size.0 - radius).contains(&centre.x), "{case}");
                assert!((radius..=size.1 - radius).contains(&centre.y), "{case}");
                for (other, place) in (0..one).zip(&places.members) {
                    assert!(centre.distance(place.centre) > places.diameter, "{case}");
                    let divides = |wall: &f32| (centre.x < *wall) != (place.centre.x < *wall);
                    let is_apart = places.walls.iter().any(divides);
                    assert_eq!(is_apart, (one < apart) != (other < apart), "{case}");
                    assert_eq!(is_apart, places.are_apart([one, other]), "{case}");
                }
            }
        }
    }
}
