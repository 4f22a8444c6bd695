//! Draws the ring: the members with the role that each reports, and the condition of their
//! processes.

use std::rc::Rc;

use lab_protocol::{MemberNo, Process, TelemetryState};
use lab_state::{LabState, MemberState, Standing};
use node_protocol::{Role, Status};

use super::{
    Colour, Picture, Point, clients, flight,
    geometry::{ARC_DISTANCE, Side},
    labels::Labels,
    picture::{Align, Face, FontSize, Look, Pen, Shape, TextContent},
    ring_view::RingView,
};
use crate::model::{board::timer_part, wording};

/// Typeface of a member's name, in its circle. The size is in half pixels.
const NAME_FACE: Face = Face::Mono(700, FontSize(40));
const SMALL_NAME_FACE: Face = Face::Mono(700, FontSize(30));
/// Typeface of the role, beside the circle.
const ROLE_FACE: Face = Face::Sans(600, FontSize(27));
const SMALL_ROLE_FACE: Face = Face::Sans(600, FontSize(23));
/// Typeface of the term inside the circle, in a ring of many members.
const SMALL_TERM_FACE: Face = Face::Mono(600, FontSize(20));
/// Typeface of the term beside the circle.
const TERM_FACE: Face = Face::Mono(600, FontSize(25));
/// Typeface of the text about the leader that the member reports.
const LEADER_FACE: Face = Face::Sans(400, FontSize(25));

/// Draws the ring.
pub fn draw(view: &RingView<'_>, labels: &mut Labels, picture: &mut Picture) {
    picture.clear();
    clients::draw_links(view, picture);
    clients::draw_bar(view, picture);
    let link_texts = flight::draw_links(view, labels, picture);
    flight::draw_messages(view, picture);
    for &(no, centre, side) in &view.layout.circles {
        let Some(member) = view.state.members.get(&no) else { continue };
        let circle = MemberCircle { no, centre, side, radius: view.layout.radius };
        draw_circle(view, &circle, member, labels, picture);
        draw_text(view, &circle, member, labels, picture);
    }
    flight::draw_texts(view, link_texts, picture);
}

struct MemberCircle {
    no: MemberNo,
    centre: Point,
    side: Side,
    radius: f32,
}

/// Draws a member's circle, in the look of its role, and its countdown arc.
fn draw_circle(
    view: &RingView<'_>,
    circle: &MemberCircle,
    member: &MemberState,
    labels: &mut Labels,
    picture: &mut Picture,
) {
    let MemberCircle { no, centre, radius, .. } = *circle;
    picture.shape(Shape::Circle(centre, radius + ARC_DISTANCE + 3.0), Look::filled(Colour::Paper));
    if view.selected == Some(no) {
        draw_selection(centre, radius + ARC_DISTANCE + 5.0, picture);
    }
    let name = labels.member(no);
    // A learner is drawn as a square even if it reports no role.
    let role = match member.standing {
        Standing::Learner => Role::Learner,
        Standing::Unknown | Standing::Voter | Standing::Removed | Standing::Elsewhere => {
            Role::Follower
        }
    };
    match (&member.process, &member.status) {
        _ if member.standing == Standing::Removed => {
            let pen = Pen::dashed(Colour::Line, 1.5, 1.5, 5.0);
            picture.shape(Shape::Circle(centre, radius), Look::lined(pen));
            draw_name(picture, circle, name, Colour::Muted, false);
            let half = radius * 0.62;
            let from = Point::new(centre.x - half, centre.y);
            let to = Point::new(centre.x + half, centre.y);
            picture.shape(Shape::Line(from, to), Look::lined(Pen::new(Colour::Muted, 2.0)));
        }
        (Process::Down { .. }, _) => {
            let pen = Pen::dashed(Colour::Faint, 2.0, 5.0, 5.0);
            draw_outline(picture, circle, role, Look::both(Colour::Sunk, pen));
            let pen = Pen::new(Colour::Fault, 3.0);
            picture.shape(Shape::Cross(centre, radius * 0.28), Look::lined(pen));
        }
        (Process::Planned, _) | (_, None) => {
            let pen = Pen::dashed(Colour::Faint, 1.5, 2.0, 4.0);
            draw_outline(picture, circle, role, Look::both(Colour::Surface, pen));
            draw_name(picture, circle, name, Colour::Muted, false);
        }
        (Process::Paused { .. }, Some(status)) => {
            let pen = Pen::dashed(Colour::Faint, 2.0, 9.0, 5.0);
            draw_outline(picture, circle, status.role, Look::both(Colour::Sunk, pen));
            draw_name(picture, circle, name, Colour::Muted, true);
            let bar = |x: f32| {
                let corner = Point::new(centre.x + x, centre.y + radius * 0.28);
                Shape::Rect(corner, 4.0, radius * 0.36, 1.0)
            };
            picture.shape(bar(-6.0), Look::filled(Colour::Fault));
            picture.shape(bar(2.0), Look::filled(Colour::Fault));
        }
        (Process::Up { .. }, Some(status)) => {
            draw_running(view, circle, member, status, labels, picture)
        }
    }
}

/// Draws the circle of a running member: the look shows its role, and the colour its term.
fn draw_running(
    view: &RingView<'_>,
    circle: &MemberCircle,
    member: &MemberState,
    status: &Status,
    labels: &mut Labels,
    picture: &mut Picture,
) {
    let MemberCircle { no, centre, radius, .. } = *circle;
    let name = labels.member(no);
    let term = Colour::of_term(status.term.0);
    let is_silent = member.telemetry != TelemetryState::Live;
    let is_candidate = matches!(status.role, Role::Candidate | Role::PreCandidate);
    let pen = match (is_candidate, is_silent) {
        (true, _) => Pen::dashed(term, 3.0, 7.0, 5.0),
        (false, true) => Pen::dashed(term, 1.5, 1.5, 3.5),
        (false, false) => Pen::new(term, 3.0),
    };
    let background = match status.role {
        Role::Leader => Colour::ground_of_term(status.term.0),
        Role::Follower | Role::Learner | Role::Candidate | Role::PreCandidate => Colour::Surface,
    };
    draw_outline(picture, circle, status.role, Look::both(background, pen));
    match status.role {
        Role::Leader => {
            let outer = Shape::Circle(centre, radius + 6.0);
            picture.shape(outer, Look::lined(Pen::new(term, 3.0)));
        }
        Role::Follower if status.promotable => {
            // Thin and grey, because a full timer must not look like the leader's second ring.
            let track = Pen::new(Colour::Line, 2.0);
            picture.shape(Shape::Circle(centre, radius + ARC_DISTANCE), Look::lined(track));
            let clock_speed = view.state.clock_speed(no);
            let remaining = 1.0 - timer_part(member, status, view.now_micros, clock_speed);
            let arc = Shape::Arc(centre, radius + ARC_DISTANCE, 0.0, remaining);
            picture.shape(arc, Look::lined(Pen::new(Colour::Faint, 2.0)));
        }
        Role::Follower | Role::Learner | Role::Candidate | Role::PreCandidate => {}
    }
    let colour = if is_silent { Colour::Muted } else { Colour::Ink };
    let shows_term = view.layout.short && !is_candidate;
    draw_name(picture, circle, name, colour, is_candidate || shows_term);
    if shows_term {
        let at = Point::new(centre.x, centre.y + radius * 0.62);
        picture.text(at, labels.number(status.term.0), SMALL_TERM_FACE, term, Align::Middle);
    }
    if is_candidate {
        draw_votes(view.state, circle, no, status, picture);
    }
}

/// Draws the corners of a square around the selected member.
fn draw_selection(centre: Point, half: f32, picture: &mut Picture) {
    let look = Look::lined(Pen::new(Colour::Ink, 1.5));
    let arm = half * 0.26;
    for (x, y) in [(-1.0, -1.0), (1.0, -1.0), (1.0, 1.0), (-1.0, 1.0)] {
        let corner = Point::new(centre.x + half * x, centre.y + half * y);
        let horizontal_end = Point::new(corner.x - arm * x, corner.y);
        let vertical_end = Point::new(corner.x, corner.y - arm * y);
        picture.shape(Shape::Line(corner, horizontal_end), look);
        picture.shape(Shape::Line(corner, vertical_end), look);
    }
}

fn draw_outline(picture: &mut Picture, circle: &MemberCircle, role: Role, look: Look) {
    let MemberCircle { centre, radius, .. } = *circle;
    let shape = match role {
        Role::Learner => {
            let half = radius * 0.9;
            let corner = Point::new(centre.x - half, centre.y - half);
            Shape::Rect(corner, 2.0 * half, 2.0 * half, 8.0)
        }
        Role::Follower | Role::Leader | Role::Candidate | Role::PreCandidate => {
            Shape::Circle(centre, radius)
        }
    };
    picture.shape(shape, look);
}

/// Writes a member's name into its circle. With `raised` there is space for something below it.
fn draw_name(
    picture: &mut Picture,
    circle: &MemberCircle,
    name: Rc<str>,
    colour: Colour,
    raised: bool,
) {
    let face = if circle.radius < 28.0 { SMALL_NAME_FACE } else { NAME_FACE };
    let offset = if raised { 0.0 } else { circle.radius * 0.19 };
    let at = Point::new(circle.centre.x, circle.centre.y + offset);
    picture.text(at, name, face, colour, Align::Middle);
}

/// Draws a mark for each voter inside a candidate's circle: the vote is received, refused or
/// missing.
fn draw_votes(
    state: &LabState,
    circle: &MemberCircle,
    no: MemberNo,
    status: &Status,
    picture: &mut Picture,
) {
    let ballot = state.story.ballots.get(&no);
    let colour = Colour::of_term(status.term.0);
    let pitch = (circle.radius * 0.27).min(1.5 * circle.radius / status.voters.len().max(1) as f32);
    let dot = pitch * 0.37;
    let first = circle.centre.x - pitch * (status.voters.len() as f32 - 1.0) / 2.0;
    let y = circle.centre.y + circle.radius * 0.38;
    // 0: gave its vote; 1: refused it; 2: has not answered.
    let rank = |voter: &Option<MemberNo>| match (voter, ballot) {
        (Some(voter), Some(ballot)) if ballot.granted.contains(voter) => 0,
        (Some(voter), Some(ballot)) if ballot.refused.contains(voter) => 1,
        _ => 2,
    };
    let voters = || status.voters.iter().map(|&id| state.member_of(id));
    let ranked = (0..3).flat_map(|wanted| voters().filter(move |voter| rank(voter) == wanted));
    for (index, voter) in ranked.enumerate() {
        let at = Point::new(first + pitch * index as f32, y);
        match rank(&voter) {
            0 => picture.shape(Shape::Circle(at, dot), Look::filled(colour)),
            1 => {
                let look = Look::lined(Pen::new(Colour::Muted, 1.8));
                picture.shape(Shape::Cross(at, dot * 0.8), look);
            }
            _ => {
                let look = Look::lined(Pen::new(colour, 1.5));
                picture.shape(Shape::Circle(at, dot - 0.4), look);
            }
        }
    }
}

/// Writes the text beside a member: role, term and leader, or the condition of its process.
fn draw_text(
    view: &RingView<'_>,
    circle: &MemberCircle,
    member: &MemberState,
    labels: &mut Labels,
    picture: &mut Picture,
) {
    let gap = circle.radius + ARC_DISTANCE + if view.layout.short { 8.0 } else { 13.0 };
    let (x, align) = match circle.side {
        Side::Right => (circle.centre.x + gap, Align::Start),
        Side::Left => (circle.centre.x - gap, Align::End),
        Side::Above | Side::Below => (circle.centre.x, Align::Middle),
    };
    if view.layout.short {
        let y = match circle.side {
            Side::Above => -(circle.radius + ARC_DISTANCE + 7.0),
            Side::Below => circle.radius + ARC_DISTANCE + 15.0,
            Side::Left | Side::Right => 4.0,
        };
        let fault = wording::faults_of(view.state, circle.no).last();
        let runs = matches!(member.process, Process::Up { .. });
        let (text, colour) = match fault.filter(|_| runs) {
            Some(kind) => (kind, Colour::Fault),
            None => short_text(view.state, member),
        };
        // The circle of a member that is down has a cross instead of its name.
        let text = match member.process {
            Process::Down { .. } if member.standing != Standing::Removed => {
                TextContent::from(format!("{} {text}", circle.no))
            }
            _ => text.into(),
        };
        picture.text(Point::new(x, circle.centre.y + y), text, SMALL_ROLE_FACE, colour, align);
        return;
    }
    // The text is placed away from the links, which run towards the middle.
    let middle = view.layout.clients.map_or(view.layout.size.1, |bar| bar.top) / 2.0;
    let first_line = match (circle.centre.y - middle) / middle {
        high if high < -0.4 => -22.0,
        low if low > 0.4 => -10.0,
        _ => -4.0,
    };
    let line = |number: f32| Point::new(x, circle.centre.y + first_line + 17.0 * number);
    let since = view.now_micros.saturating_sub(member.process_since_micros);
    if let Some(kinds) = wording::fault_kinds(view.state, circle.no) {
        // The active faults are the last line.
        picture.text(line(3.0), kinds, TERM_FACE, Colour::Fault, align);
    }
    match (&member.process, &member.status) {
        _ if member.standing == Standing::Removed => {
            picture.text(line(0.0), "removed", ROLE_FACE, Colour::Muted, align);
            let text = match member.process {
                Process::Up { .. } | Process::Paused { .. } => "still runs".to_owned(),
                Process::Planned | Process::Down { .. } => {
                    let since = member.removed_micros.unwrap_or(member.process_since_micros);
                    format!("{} ago", wording::ago(view.now_micros.saturating_sub(since)))
                }
            };
            picture.text(line(1.0), text, TERM_FACE, Colour::Muted, align);
        }
        (Process::Down { ended, wiped, .. }, _) => {
            let text = format!("{} {}", circle.no, wording::down_word(ended, *wiped));
            picture.text(line(0.0), text, ROLE_FACE, Colour::Ink, align);
            let text = format!("{} ago", wording::ago(since));
            picture.text(line(1.0), text, TERM_FACE, Colour::Fault, align);
        }
        (Process::Paused { .. }, status) => {
            let text = format!("{} paused", circle.no);
            picture.text(line(0.0), text, ROLE_FACE, Colour::Ink, align);
            let text = format!("for {}", wording::ago(since));
            picture.text(line(1.0), text, TERM_FACE, Colour::Fault, align);
            if let Some(status) = status {
                let text = format!("last role: {}", wording::role(status.role));
                picture.text(line(2.0), text, LEADER_FACE, Colour::Muted, align);
            }
        }
        (Process::Planned, _) => {
            let word = wording::planned_word(view.state);
            picture.text(line(0.0), word, ROLE_FACE, Colour::Muted, align);
            picture.text(line(1.0), "n/a", TERM_FACE, Colour::Muted, align);
        }
        (Process::Up { .. }, None) => {
            picture.text(line(0.0), "starts", ROLE_FACE, Colour::Muted, align);
            picture.text(line(1.0), "n/a", TERM_FACE, Colour::Muted, align);
        }
        (Process::Up { .. }, Some(status)) => {
            picture.text(line(0.0), wording::role(status.role), ROLE_FACE, Colour::Ink, align);
            let colour = Colour::of_term(status.term.0);
            picture.text(line(1.0), labels.term(status.term.0), TERM_FACE, colour, align);
            if member.telemetry != TelemetryState::Live {
                let text = match member.telemetry {
                    TelemetryState::Quiet => "silent now",
                    TelemetryState::Live | TelemetryState::Lost => "no telemetry",
                };
                picture.text(line(2.0), text, LEADER_FACE, Colour::Muted, align);
            } else if member.standing == Standing::Elsewhere {
                picture.text(line(2.0), "of another cluster", LEADER_FACE, Colour::Fault, align);
            } else if status.role == Role::Learner {
                picture.text(line(2.0), "has no vote", LEADER_FACE, Colour::Muted, align);
            } else if status.role == Role::Follower {
                let belief = wording::believed_leader(view.state, circle.no);
                let text = belief.map_or("knows no leader", follows);
                picture.text(line(2.0), text, LEADER_FACE, Colour::Muted, align);
            }
        }
    }
}

/// Returns the short text beside a member in a ring of many members.
fn short_text(state: &LabState, member: &MemberState) -> (&'static str, Colour) {
    match (&member.process, &member.status) {
        _ if member.standing == Standing::Removed => ("removed", Colour::Muted),
        (Process::Down { ended, wiped, .. }, _) => {
            (wording::down_word(ended, *wiped), Colour::Fault)
        }
        (Process::Paused { .. }, _) => ("paused", Colour::Fault),
        (Process::Planned, _) => (wording::planned_word(state), Colour::Muted),
        (Process::Up { .. }, None) => ("n/a", Colour::Muted),
        (Process::Up { .. }, Some(status)) => (wording::role(status.role), Colour::Ink),
    }
}

/// Returns the text about a member's leader. The texts are constants because they are drawn in each
/// frame. A lab has at most nine members.
fn follows(leader: MemberNo) -> &'static str {
    match leader.0 {
        1 => "follows m1",
        2 => "follows m2",
        3 => "follows m3",
        4 => "follows m4",
        5 => "follows m5",
        6 => "follows m6",
        7 => "follows m7",
        8 => "follows m8",
        _ => "follows m9",
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::model::{Flights, fixtures::planned};
    use crate::scene::geometry::RingLayout;

    /// Draws a ring of members that have not started.
    pub(crate) fn planned_ring(count: u8, size: (f32, f32)) -> (RingLayout, Picture) {
        let state = planned(count);
        let members: Vec<_> = state.members.keys().copied().collect();
        let layout = RingLayout::new(&members, size, size.0 > 520.0);
        let view = RingView {
            state: &state,
            flights: &Flights::default(),
            layout: &layout,
            now_micros: 0,
            shown_micros: 0,
            is_still: true,
            selected: None,
            hovered: None,
        };
        let mut picture = Picture::default();
        draw(&view, &mut Labels::default(), &mut picture);
        (layout, picture)
    }

    #[test]
    fn no_text_covers_a_member() {
        for size in [(390.0, 222.0), (648.0, 300.0), (720.0, 240.0), (912.0, 340.0)] {
            for count in 1..=9 {
                let (layout, picture) = planned_ring(count, size);
                for (no, centre, _) in &layout.circles {
                    let areas = picture.text_areas().into_iter();
                    let near =
                        areas.filter(|it| it.nearest(*centre).distance(*centre) < layout.radius);
                    assert_eq!(near.count(), 1, "only its name is on {no} of {count}, {size:?}");
                }
            }
        }
    }
}
