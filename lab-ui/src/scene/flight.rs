//! Draws the links and the messages on them.

use std::collections::BTreeSet;

use lab_protocol::{Fault, Link, LinkCondition};
use node_protocol::FrameKind;

use super::{
    Colour, Picture, Point,
    geometry::{Area, Curve},
    labels::Labels,
    picture::{Align, Dash, Face, FontSize, Look, Pen, Shape, TextContent},
    ring_view::{self, RingView},
};
use crate::model::Flight;

pub(super) const COUNT_FACE: Face = Face::Mono(500, FontSize(22));
const REASON_FACE: Face = Face::Sans(600, FontSize(24));

/// Draws every link. Returns the texts that belong beside them.
pub(super) fn draw_links(
    view: &RingView<'_>,
    labels: &mut Labels,
    picture: &mut Picture,
) -> LinkTexts {
    let mut texts = LinkTexts::default();
    for &link in
        view.state.links.keys().filter(|link| !ring_view::has_removed_member(view.state, **link))
    {
        let Some(curve) = view.layout.curve(link) else { continue };
        let hovered = view.hovered == Some(link);
        let flaps =
            |fault: Fault| matches!(fault, Fault::Flapping { link: other, .. } if other == link);
        if view.state.faults.iter().any(|active| flaps(active.fault)) {
            texts.faults.push((curve, "flaps".into()));
        }
        match ring_view::condition(view.state, link) {
            LinkCondition::Cut => draw_cut(&curve, hovered, picture),
            LinkCondition::Delayed { millis, jitter_millis } => {
                let pen = Pen::dashed(Colour::Fault, 1.6, 8.0, 3.0);
                draw_open(&curve, pen, hovered, picture);
                let text = match jitter_millis {
                    0 => format!("+{millis} ms"),
                    more => format!("+{millis}–{} ms", millis.saturating_add(more)),
                };
                texts.faults.push((curve, text.into()));
            }
            condition @ (LinkCondition::Held
            | LinkCondition::Refused
            | LinkCondition::Throttled { .. }
            | LinkCondition::HalfOpen
            | LinkCondition::Mangled { .. }) => {
                let pen = Pen::dashed(Colour::Fault, 1.6, 2.0, 4.0);
                draw_open(&curve, pen, hovered, picture);
                let text = match condition {
                    LinkCondition::Held => {
                        let held = view.state.held.values();
                        match held.filter(|message| message.link == link).count() {
                            0 => continue,
                            count => format!("holds {count}"),
                        }
                    }
                    other => crate::model::wording::condition(other),
                };
                texts.faults.push((curve, text.into()));
            }
            LinkCondition::Open if ring_view::is_idle(view.state, link) => {
                let look = Look::lined(Pen::dashed(Colour::Line, 1.0, 2.0, 5.0));
                picture.shape(Shape::Curve(curve), look);
                if hovered {
                    picture.shape(Shape::Curve(curve), Look::lined(Pen::new(Colour::Ink, 1.5)));
                }
            }
            LinkCondition::Open => {
                if view.layout.dense && !hovered {
                    let look = Look::lined(Pen::new(Colour::Line, 0.8));
                    picture.shape(Shape::Curve(curve), look);
                } else {
                    draw_open(&curve, Pen::new(Colour::Line, 1.4), hovered, picture);
                }
                let rate = draw_busy(view, link, &curve, picture);
                texts.rates.extend(rate.map(|rate| (curve, labels.rate(rate).into())));
            }
        }
    }
    texts
}

/// Writes the texts of the links where they cover no member and no other text.
pub(super) fn draw_texts(view: &RingView<'_>, texts: LinkTexts, picture: &mut Picture) {
    let mut taken = picture.text_areas();
    let circles = view.layout.circles.iter();
    taken.extend(circles.map(|(_, centre, _)| Area::around(*centre, view.layout.radius + 4.0)));
    for (texts, colour) in [(texts.faults, Colour::Fault), (texts.rates, Colour::Muted)] {
        for (curve, text) in texts {
            draw_label(&curve, text, colour, &mut taken, picture);
        }
    }
    draw_reasons(view, &taken, picture);
}

/// The texts beside the links. Those of faults get a place first.
#[derive(Default)]
pub(super) struct LinkTexts {
    faults: Vec<(Curve, TextContent)>,
    rates: Vec<(Curve, TextContent)>,
}

/// Draws the curve of a link that is not cut, with an arrowhead.
fn draw_open(curve: &Curve, pen: Pen, hovered: bool, picture: &mut Picture) {
    let pen = if hovered { Pen { colour: Colour::Ink, width: 2.0, ..pen } } else { pen };
    picture.shape(Shape::Curve(*curve), Look::lined(pen));
    let tip = curve.at(1.0);
    let colour = if hovered { Colour::Ink } else { Colour::Faint };
    picture.shape(Shape::Arrow(tip, curve.direction(1.0), 7.0), Look::filled(colour));
}

/// Draws a cut link: a dashed curve that is interrupted in the middle.
pub(super) fn draw_cut(curve: &Curve, hovered: bool, picture: &mut Picture) {
    let width = if hovered { 2.6 } else { 1.8 };
    let pen = Pen::dashed(Colour::Fault, width, 5.0, 5.0);
    picture.shape(Shape::Curve(curve.piece(0.0, 0.46)), Look::lined(pen));
    picture.shape(Shape::Curve(curve.piece(0.54, 1.0)), Look::lined(pen));
    // Two strokes across the link: it is cut here.
    let direction = curve.direction(0.5);
    let across = Point::new(-direction.y * 7.0, direction.x * 7.0);
    for part in [0.46, 0.54] {
        let at = curve.at(part);
        let from = Point::new(at.x - across.x, at.y - across.y);
        let to = Point::new(at.x + across.x, at.y + across.y);
        picture.shape(Shape::Line(from, to), Look::lined(Pen::new(Colour::Fault, 2.0)));
    }
}

/// Draws a busy link as a moving dashed line. Returns its rate, if that must be written beside it.
fn draw_busy(view: &RingView<'_>, link: Link, curve: &Curve, picture: &mut Picture) -> Option<u32> {
    let density = view.flights.density.get(&link)?;
    // With reduced motion, messages are not drawn one by one, so each used link has a count.
    let is_counted = view.flights.reduced_motion && density.per_second > 0;
    if !density.dense && !is_counted {
        return None;
    }
    let width = (1.5 + (density.per_second as f32 / 100.0).sqrt() * 1.3).min(6.0);
    let colour = view
        .state
        .members
        .get(&link.from)
        .and_then(|member| member.status.as_ref())
        .map_or(Colour::Muted, |status| Colour::of_term(status.term.0));
    let dash = match view.flights.reduced_motion {
        true => Dash::Solid,
        false => {
            let moved = (view.shown_micros % 1_000_000) as f32 / 1_000_000.0 * 96.0;
            Dash::Moving(5.0, 7.0, -moved)
        }
    };
    let pen = Pen { colour, width, dash };
    picture.shape(Shape::Curve(*curve), Look::lined(pen).with_opacity(0.55));
    // Counts are drawn only where there is space.
    let crowded = view.layout.short || (view.layout.circles.len() > 3 && !is_counted);
    // The rate is rounded up to a multiple of five, because a number that changes all the time
    // cannot be read.
    (!crowded || view.hovered == Some(link)).then(|| density.per_second.div_ceil(5) * 5)
}

/// Writes a text to the left of a curve, at a place that is not `taken` by a member or a text. If there is
/// none, the text is left out.
fn draw_label(
    curve: &Curve,
    text: TextContent,
    colour: Colour,
    taken: &mut Vec<Area>,
    picture: &mut Picture,
) {
    const DISTANCE: f32 = 13.0;
    for part in [0.36, 0.5, 0.68] {
        let (on_curve, direction) = (curve.at(part), curve.direction(part));
        let at = Point::new(
            on_curve.x + direction.y * DISTANCE,
            on_curve.y - direction.x * DISTANCE + 4.0,
        );
        // Beside a steep curve, the text starts or ends at its point, so that it does not cross the
        // curve.
        let align = match direction.y {
            down if down > 0.35 => Align::Start,
            up if up < -0.35 => Align::End,
            _ => Align::Middle,
        };
        let area = COUNT_FACE.area(text.as_str(), at, align).grown(3.0);
        if !taken.iter().any(|other| other.overlaps(area)) {
            taken.push(area);
            picture.text(at, text, COUNT_FACE, colour, align);
            return;
        }
    }
}

/// Draws the messages on their way, grouped by look.
pub(super) fn draw_messages(view: &RingView<'_>, picture: &mut Picture) {
    let moving = || {
        view.flights.visible.iter().filter_map(|flight| {
            let part = flight.progress(view.shown_micros)?;
            let lost = flight.loss_reason_at(view.shown_micros).is_some();
            (!lost).then_some((flight, part))
        })
    };
    // Consecutive messages are often on the same link, so keep the curve of the last one.
    let mut last_curve: Option<(Link, Curve)> = None;
    let mut position = |flight: &Flight, part: f32| match last_curve {
        Some((link, curve)) if link == flight.link => Some(curve.at(part)),
        _ => {
            let curve = view.layout.curve(flight.link)?;
            last_curve = Some((flight.link, curve));
            Some(curve.at(part))
        }
    };
    // What is drawn later covers what was drawn before. So heartbeats are drawn first, and votes
    // last.
    for layer in [Layer::Frequent, Layer::Entries, Layer::Votes] {
        for (flight, part) in moving().filter(|(flight, _)| layer_of(flight.kind) == layer) {
            if let Some(at) = position(flight, part) {
                draw_message(view, flight, at, picture);
            }
        }
    }
    for flight in &view.flights.visible {
        if flight.loss_reason_at(view.shown_micros).is_none() {
            continue;
        }
        let Some(part) = flight.progress(view.shown_micros) else { continue };
        let opacity = flight.opacity(view.shown_micros);
        if let Some(at) = position(flight, part) {
            let look = Look::lined(Pen::new(Colour::Fault, 2.4)).with_opacity(opacity);
            picture.shape(Shape::Cross(at, 5.5), look);
        }
    }
}

/// Writes why messages were lost, once per link and on at most two links.
fn draw_reasons(view: &RingView<'_>, taken: &[Area], picture: &mut Picture) {
    if view.layout.size.0 < 520.0 {
        // No space for text between the members.
        return;
    }
    let mut labelled_links = BTreeSet::new();
    for flight in view.flights.visible.iter().rev() {
        let Some(why) = flight.loss_reason_at(view.shown_micros) else { continue };
        // The drawing of a cut link already shows the reason.
        if why == lab_protocol::LossReason::Cut || !labelled_links.insert(flight.link) {
            continue;
        }
        let (Some(part), Some(curve)) =
            (flight.progress(view.shown_micros), view.layout.curve(flight.link))
        else {
            continue;
        };
        if labelled_links.len() > 2 {
            return;
        }
        let at = curve.at(part);
        let text = match why {
            lab_protocol::LossReason::Cut => "the link is cut",
            lab_protocol::LossReason::ReceiverDown => "the receiver is down",
            lab_protocol::LossReason::SenderDown => "the sender is down",
            lab_protocol::LossReason::Chance => "lost on the way",
            lab_protocol::LossReason::Refused => "refused",
            lab_protocol::LossReason::Dropped => "dropped",
        };
        let (x, align) = match at.x > view.layout.size.0 / 2.0 {
            true => (at.x + 12.0, Align::Start),
            false => (at.x - 12.0, Align::End),
        };
        let opacity = flight.opacity(view.shown_micros);
        let style = (REASON_FACE, Colour::Fault, align);
        let at = Point::new(x, at.y + 4.0);
        let area = REASON_FACE.area(text, at, align);
        if !taken.iter().any(|other| other.overlaps(area)) {
            picture.faint_text(at, text, style, opacity);
        }
    }
}

/// A group of messages that is drawn below or above the other groups.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layer {
    Frequent,
    Entries,
    Votes,
}

fn layer_of(kind: FrameKind) -> Layer {
    match kind {
        FrameKind::Append
        | FrameKind::AppendResponse
        | FrameKind::SnapshotHead
        | FrameKind::SnapshotChunk
        | FrameKind::SnapshotEnd
        | FrameKind::Forward => Layer::Entries,
        FrameKind::Vote
        | FrameKind::VoteResponse
        | FrameKind::PreVote
        | FrameKind::PreVoteResponse
        | FrameKind::TimeoutNow
        | FrameKind::TransferLeader => Layer::Votes,
        FrameKind::Hello
        | FrameKind::Welcome
        | FrameKind::Reject
        | FrameKind::Heartbeat
        | FrameKind::HeartbeatResponse
        | FrameKind::ReadIndex
        | FrameKind::ReadIndexResponse
        | FrameKind::Ask
        | FrameKind::Answer => Layer::Frequent,
    }
}

/// Returns the colour of a message: the colour of its term or, if it has no term, the colour of its
/// sender's term.
fn colour_of(view: &RingView<'_>, flight: &Flight) -> Colour {
    let sender_term = || {
        let member = view.state.members.get(&flight.link.from)?;
        Some(member.status.as_ref()?.term.0)
    };
    match flight.term {
        0 => sender_term().map_or(Colour::Muted, Colour::of_term),
        term => Colour::of_term(term),
    }
}

fn draw_message(view: &RingView<'_>, flight: &Flight, at: Point, picture: &mut Picture) {
    let colour = colour_of(view, flight);
    let edge = Pen::new(Colour::Paper, 1.5);
    // On a busy link, each message is drawn smaller, so that the messages do not overlap.
    let density = view.flights.density.get(&flight.link).map_or(0, |density| density.per_second);
    let scale = match density {
        0..=14 => 1.0,
        15..=35 => 0.8,
        _ => 0.62,
    };
    match flight.kind {
        FrameKind::Heartbeat | FrameKind::HeartbeatResponse => {
            picture.shape(Shape::Circle(at, 2.6), Look::filled(colour).with_opacity(0.8));
        }
        FrameKind::Append if flight.entries == 0 => {
            let look = Look::both(Colour::Surface, Pen::new(colour, 1.5));
            picture.shape(Shape::Diamond(at, 5.0 * scale), look);
        }
        FrameKind::Append => {
            picture.shape(Shape::Diamond(at, 8.0 * scale), Look::both(colour, edge));
        }
        FrameKind::AppendResponse => {
            let look = Look::both(Colour::Surface, Pen::new(colour, 1.5));
            picture.shape(Shape::Diamond(at, 5.5 * scale), look);
            if flight.reject {
                picture.shape(Shape::Minus(at, 3.0), Look::lined(Pen::new(colour, 1.6)));
            }
        }
        FrameKind::Vote | FrameKind::PreVote => {
            let dashed = flight.kind == FrameKind::PreVote;
            draw_vote(at, colour, dashed, picture);
            picture.shape(Shape::Circle(at, 2.6), Look::filled(colour));
        }
        FrameKind::VoteResponse | FrameKind::PreVoteResponse => {
            let dashed = flight.kind == FrameKind::PreVoteResponse;
            draw_vote(at, colour, dashed, picture);
            let mark = match flight.reject {
                true => Shape::Minus(at, 4.2),
                false => Shape::Plus(at, 4.2),
            };
            picture.shape(mark, Look::lined(Pen::new(colour, 2.2)));
        }
        FrameKind::SnapshotHead | FrameKind::SnapshotChunk | FrameKind::SnapshotEnd => {
            let corner = Point::new(at.x - 6.0, at.y - 6.0);
            picture.shape(Shape::Rect(corner, 12.0, 12.0, 2.0), Look::both(colour, edge));
        }
        FrameKind::Forward => {
            let corner = Point::new(at.x - 4.5, at.y - 2.5);
            picture.shape(Shape::Rect(corner, 9.0, 5.0, 2.0), Look::both(Colour::Ink, edge));
        }
        FrameKind::TimeoutNow | FrameKind::TransferLeader => {
            draw_vote(at, colour, false, picture);
            picture.shape(Shape::Cross(at, 3.4), Look::lined(Pen::new(colour, 2.0)));
        }
        FrameKind::ReadIndex
        | FrameKind::ReadIndexResponse
        | FrameKind::Ask
        | FrameKind::Answer
        | FrameKind::Hello
        | FrameKind::Welcome
        | FrameKind::Reject => {
            picture.shape(Shape::Circle(at, 2.4), Look::filled(Colour::Muted));
        }
    }
}

fn draw_vote(at: Point, colour: Colour, dashed: bool, picture: &mut Picture) {
    let pen = match dashed {
        true => Pen::dashed(colour, 2.0, 3.5, 2.5),
        false => Pen::new(colour, 2.4),
    };
    picture.shape(Shape::Circle(at, 9.0), Look::both(Colour::Surface, pen));
}
