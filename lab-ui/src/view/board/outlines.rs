//! The things behind the members: outlines of groups and sides with their labels, and walls.

use lab_protocol::state::puzzle::{Board, Group, PieceLook};
use web_sys::HtmlElement;
use yew::prelude::*;

use crate::scene::places::{Places, Side};
use crate::scene::{Point, palette::term_hue};
use crate::view::elements::set_style;

/// Distance between a member and the first outline around it, in rem. The second outline is nearer,
/// so that both are seen where they cross.
const PADDINGS: [f32; 2] = [1.25, 0.7];

/// Height of one tooth of a wall, in rem.
const TOOTH: f32 = 1.5;

/// Renders all outlines and walls of a picture with this size.
pub(super) fn render(board: &Board, places: &Places, (width, height): (f32, f32)) -> Html {
    let reach = |number: usize| places.diameter / 2.0 + PADDINGS[number.min(1)];
    let of_sides = places.sides.iter().map(|side| {
        // Inside a side, the outline of a group is the subject.
        let members = if board.groups.is_empty() { &side.members[..] } else { &[] };
        render_outline(places, members, reach(0), colour_of_side(side))
    });
    let groups = board.groups.iter().enumerate();
    let of_groups = groups.clone().map(|(number, group)| {
        render_outline(places, &group.members, reach(number), colour_of_group(number, group))
    });
    let side_labels = places.sides.iter().filter(|side| !side.label.is_empty()).map(|side| {
        let class =
            classes!("of-side", colour_of_side(side), (!side.has_majority).then_some("is-lacking"));
        html! { <Label {class} at={side.label_at} text={side.label.clone()} /> }
    });
    let group_labels = groups.map(|(number, group)| {
        let at = label_place(places, group, reach(number), (width, height));
        html! { <Label class={colour_of_group(number, group)} {at} text={group.label.text.clone()} /> }
    });
    html! {
        <>
            <svg class="outlines" viewBox={format!("0 0 {width:.2} {height:.2}")} aria-hidden="true">
                <g>{for of_sides}</g>
                <g>{for of_groups}</g>
                {for places.walls.iter().map(|x| render_wall(*x, height - 2.25))}
            </svg>
            <div>{for side_labels}</div>
            <div>{for group_labels}</div>
        </>
    }
}

fn colour_of_side(side: &Side) -> Classes {
    side.term.map_or(classes!("is-plain"), |term| classes!(format!("t{}", term_hue(term))))
}

fn colour_of_group(number: usize, group: &Group) -> Classes {
    match (group.label.look, number) {
        (PieceLook::Plain, 0) => classes!("is-plain"),
        (PieceLook::Plain, _) => classes!("is-light"),
        _ => classes!(format!("t{}", term_hue(group.label.term))),
    }
}

/// Renders a soft outline: a thick line through the members, on top of a slightly thicker one.
fn render_outline(places: &Places, members: &[u8], reach: f32, class: Classes) -> Html {
    let corners = places.centres(members).map(|Point { x, y }| format!("{x:.2} {y:.2}"));
    let path = format!("M{}Z", Vec::from_iter(corners).join("L"));

    html! {
        <g class={classes!("outline", class)}>
            if !members.is_empty() {
                <path d={path.clone()} stroke-width={format!("{:.2}", 2.0 * reach + 0.19)} />
                <path d={path} stroke-width={format!("{:.2}", 2.0 * reach)} />
            }
        </g>
    }
}

fn render_wall(x: f32, bottom: f32) -> Html {
    let corner = |tooth: u32| {
        let sideways = if tooth.is_multiple_of(2) { -0.4 } else { 0.4 };
        format!("{:.2},{:.2}", x + sideways, 0.5 + tooth as f32 * TOOTH)
    };
    let points = Vec::from_iter((0..=((bottom - 0.5) / TOOTH) as u32).map(corner)).join(" ");
    html! { <polyline class="wall" {points} /> }
}

/// Returns the place of a group's label: on its outline, between its last two members, and away
/// from the middle of the cluster.
fn label_place(places: &Places, group: &Group, reach: f32, (width, height): (f32, f32)) -> Point {
    let mean = |points: &[Point]| {
        let count = points.len().max(1) as f32;
        let sum = |of: fn(&Point) -> f32| points.iter().map(of).sum::<f32>();
        Point::new(sum(|point| point.x) / count, sum(|point| point.y) / count)
    };
    let last_two = &group.members[group.members.len().saturating_sub(2)..];
    let between = mean(&Vec::from_iter(places.centres(last_two)));
    let middle = mean(&Vec::from_iter(places.members.iter().map(|place| place.centre)));
    let distance = middle.distance(between);
    let outside = match distance > 0.1 {
        true => middle.towards(between, 1.0 + (reach + 0.75) / distance),
        false => Point::new(between.x, between.y - reach - 0.75),
    };
    Point::new(outside.x.min(width - 3.5).max(3.5), (outside.y - 0.7).min(height - 1.5).max(0.0))
}

#[derive(Clone, PartialEq, Properties)]
struct LabelProps {
    class: Classes,
    /// The middle of its upper edge, in rem.
    at: Point,
    text: String,
}

#[component]
fn Label(LabelProps { class, at, text }: &LabelProps) -> Html {
    let label = use_node_ref();
    use_effect_with((label.clone(), *at), |(label, at)| {
        if let Some(label) = label.cast::<HtmlElement>() {
            set_style(&label, "left", &format!("{:.2}rem", at.x));
            set_style(&label, "top", &format!("{:.2}rem", at.y));
        }
    });
    html! { <b class={classes!("caption", class.clone())} ref={label}>{text.clone()}</b> }
}
