//! The one picture of a cluster: members, links, messages, sides, logs and clients.
//!
//! Every page draws its cluster with [`Ring`]. `scene::places` computes the members' centres, and
//! the ring gives them to the style sheet as variables. The classes `a0` and `b2` name the two
//! members between which a thing stands, so links and messages follow when members move.

mod outlines;
mod rows;
mod spot;

use lab_protocol::state::puzzle::{Board, BoardMember, NamedMove, Piece, PieceLook, Timer};
use wasm_bindgen::JsCast as _;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

pub(super) use self::rows::{render_lines, render_logs};
use self::spot::{Spot, SpotKind};
use super::elements::{set_style, use_size};
use crate::listeners::Listener;
use crate::model::moves::WALL;
use crate::scene::palette::term_hue;
use crate::scene::places::{NotesAt, Places};

/// The size that a ring assumes until it is measured, in rem.
const ASSUMED_SIZE: (f32, f32) = (36.0, 26.0);

/// With more members, a working link has no button of its own: the buttons would cover each other.
const MAX_WITH_JOINTS: usize = 5;

/// Properties of [`Ring`].
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct RingProps {
    /// The cluster.
    pub(crate) board: Board,
    /// The moves in the menus of their places.
    #[prop_or_default]
    pub(crate) offers: Vec<NamedMove>,
    /// A move that one click on its place makes.
    #[prop_or_default]
    pub(crate) pointed: Option<NamedMove>,
    /// Whether a menu also has the fields of its place.
    #[prop_or_default]
    pub(crate) has_fields: bool,
    /// Whether a click on a thing without a menu is reported to `on_open` too.
    #[prop_or_default]
    pub(crate) has_inside: bool,
    /// The answer to a click on a member or a message that has no move.
    #[prop_or_default]
    pub(crate) no_move: AttrValue,
    /// Receives the move that the user has chosen.
    #[prop_or_default]
    pub(crate) on_move: Callback<NamedMove>,
    /// Receives the place whose menu opens.
    #[prop_or_default]
    pub(crate) on_open: Callback<String>,
}

/// Members, links and messages. Its own state is the place whose menu is open.
#[component]
pub(crate) fn Ring(props: &RingProps) -> Html {
    let board = &props.board;
    let (arena, open) = (use_node_ref(), use_state_eq(|| None::<String>));
    let size = use_size(&arena);
    let places = Places::of(board, size.unwrap_or(ASSUMED_SIZE));
    use_effect_with((arena.clone(), places.clone(), size), |(arena, places, size)| {
        if let Some((arena, size)) = arena.cast().zip(*size).filter(|_| !places.members.is_empty())
        {
            publish(&arena, places, size);
        }
    });
    use_effect_with(open.clone(), |open| {
        let listener = open.is_some().then(|| close_on_click_elsewhere(open.clone())).flatten();
        move || drop(listener)
    });
    let set_open = {
        let (open, on_open) = (open.clone(), props.on_open.clone());
        Callback::from(move |place: Option<String>| {
            place.iter().for_each(|place| on_open.emit(place.clone()));
            open.set(place);
        })
    };
    let middle_y = size.unwrap_or(ASSUMED_SIZE).1 / 2.0;
    let spot = |kind: SpotKind, piece: &Piece, children: Html| {
        let offers = props.offers.iter().filter(|offer| offer.place == piece.place);
        let heights: f32 = places.centres(&piece.ends).map(|centre| centre.y).sum();
        html! {
            <Spot key={piece.place.clone()} {kind} piece={piece.clone()} {children}
                offers={Vec::from_iter(offers.cloned())}
                pointed={props.pointed.clone().filter(|one| one.place == piece.place)}
                has_fields={props.has_fields} has_inside={props.has_inside} no_move={props.no_move.clone()}
                is_open={open.as_ref() == Some(&piece.place)} is_low={heights / 2.0 > middle_y}
                set_open={set_open.clone()} on_move={props.on_move.clone()} />
        }
    };
    // The wall stands for the links that it cuts, unless they have moves of their own.
    let has_move = |link: &Piece| {
        props.offers.iter().chain(&props.pointed).any(|offer| offer.place == link.place)
    };
    let links = board.links.iter().filter(|link| !places.are_apart(link.ends) || has_move(link));
    let wires = links.clone().map(|link| {
        let place = link.place.clone();
        let onclick = has_move(link).then(|| set_open.reform(move |_| Some(place.clone())));
        html! { <i key={link.place.clone()} class={classes!("wire", classes_of(link))} {onclick} /> }
    });
    let joints = links.clone().filter(|link| {
        board.members.len() <= MAX_WITH_JOINTS
            || link.look != PieceLook::Open
            || open.as_ref() == Some(&link.place)
    });
    let members = (0..).zip(&board.members).zip(&places.members).map(|((at, member), place)| {
        let piece = Piece { ends: [at; 2], ..member.piece.clone() };
        spot(SpotKind::Member, &piece, render_facts(member, place.notes))
    });
    let wall = Piece { place: WALL.into(), text: "partition".into(), ..Piece::default() };
    html! {
        <div class={classes!("arena", format!("n{}", board.members.len()),
                (!places.walls.is_empty()).then_some("is-split"))} ref={arena}>
            {outlines::render(board, &places, size.unwrap_or(ASSUMED_SIZE))}
            <div>{for wires}</div>
            <div>{for members}</div>
            <div>{for joints.map(|link| spot(SpotKind::Link, link, Html::default()))}</div>
            <div>{for board.messages.iter().map(|one| spot(SpotKind::Message, one, html! { <i /> }))}</div>
            if !places.walls.is_empty() {
                {spot(SpotKind::Wall, &wall, Html::default())}
            }
        </div>
    }
}

/// Returns the classes of a piece's look, its two members and its term.
fn classes_of(piece: &Piece) -> String {
    let [a, b] = piece.ends;
    format!("is-{} a{a} b{b} t{}", piece.classes(), term_hue(piece.term))
}

/// Gives the places to the style sheet.
fn publish(arena: &HtmlElement, places: &Places, (width, height): (f32, f32)) {
    let set = |name: &str, rem: f32| set_style(arena, name, &format!("{rem:.2}"));
    set("--width", width);
    set("--height", height);
    set("--diameter", places.diameter);
    set("--wall", places.walls.first().copied().unwrap_or(0.0));
    for (at, place) in places.members.iter().enumerate() {
        set(&format!("--x{at}"), place.centre.x);
        set(&format!("--y{at}"), place.centre.y);
    }
    // Members move to a new place, but not to their first one.
    if !arena.has_attribute("data-placed") {
        arena.get_bounding_client_rect();
        arena.set_attribute("data-placed", "").ok(); // The name is valid.
    }
}

/// Closes the menu after a click on anything but a thing with a menu.
fn close_on_click_elsewhere(open: UseStateHandle<Option<String>>) -> Option<Listener> {
    let close = Callback::from(move |event: Event| {
        let target = event.target().and_then(|target| target.dyn_into::<Element>().ok());
        if target.and_then(|target| target.closest(".spot, .wire").ok()?).is_none() {
            open.set(None);
        }
    });
    Some(Listener::of_event(&web_sys::window()?.document()?.into(), "pointerdown", close))
}

/// Renders a member's timer, keys and notes.
fn render_facts(member: &BoardMember, notes: NotesAt) -> Html {
    let position = match notes {
        NotesAt::Below => "is-below",
        NotesAt::Above => "is-above",
        NotesAt::Left => "is-left",
        NotesAt::Right => "is-right",
    };
    html! {
        <>
            if let Some(timer) = member.timer {
                {render_timer(timer)}
            }
            <div class={classes!("facts", position)}>
                if !member.keys.is_empty() {
                    <b translate="no">{member.keys.clone()}</b>
                }
                {for member.notes.iter().map(|note| html! { <span>{note.clone()}</span> })}
            </div>
        </>
    }
}

/// Renders a timer as an arc that runs down.
fn render_timer(Timer { left_micros, whole_micros }: Timer) -> Html {
    let percent = left_micros * 100 / whole_micros.max(1);
    html! {
        <svg class="timer" viewBox="0 0 100 100" aria-hidden="true" data-left={percent.to_string()}>
            <circle cx="50" cy="50" r="46" />
            <circle cx="50" cy="50" r="46" pathLength="100" stroke-dasharray={format!("{percent} 100")} />
        </svg>
    }
}
