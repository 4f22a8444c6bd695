//! A small cluster made of buttons, for the puzzles, the lessons, the drills and the start page.
//!
//! The style sheet computes all places from three classes: `n3` is the number of members, and `a0`
//! and `b2` are the positions of a thing's two ends.

use lab_state::puzzle::{Board, Group, NamedMove, Piece};
use yew::prelude::*;
use yew::virtual_dom::VTag;

use crate::scene::palette::term_hue;

/// Returns an element. Each element in `html!` has code of its own, and the page's size is limited.
pub(super) fn tag(name: &'static str, class: &str, children: Vec<Html>) -> Html {
    let mut tag = VTag::new(name);
    tag.add_attribute("class", class.to_owned());
    tag.add_children(children);
    tag.into()
}

/// Returns an element with a text, or nothing if the text is empty.
pub(super) fn text(name: &'static str, class: &str, text: &str) -> Html {
    if text.is_empty() { Html::default() } else { tag(name, class, vec![text.to_owned().into()]) }
}

/// Adds an attribute to an element.
pub(super) fn with(mut element: Html, name: &'static str, value: &str) -> Html {
    if let Html::VTag(tag) = &mut element {
        std::rc::Rc::make_mut(tag).add_attribute(name, value.to_owned());
    }
    element
}

/// Returns a button. Its page reads `action` with [`super::elements::clicked`].
pub(super) fn button(class: &str, action: &str, words: &str) -> Html {
    with(text("button", class, words), "data-do", action)
}

pub(super) fn link(class: &str, address: &str, words: &str) -> Html {
    with(text("a", class, words), "href", address)
}

fn classes(kind: &str, piece: &Piece) -> String {
    let [a, b] = piece.ends;
    format!("{kind} is-{} a{a} b{b} t{}", piece.classes(), term_hue(piece.term))
}

/// What a click on a member, a link or a message does.
#[derive(Clone, Copy, Default)]
pub(super) struct Controls<'a> {
    /// The moves in the menus of their places.
    pub(super) offers: &'a [NamedMove],
    /// The place whose menu is open.
    pub(super) open: &'a str,
    /// A move that one click on its place makes.
    pub(super) pointed: Option<&'a NamedMove>,
    /// Whether a menu also has the fields of its place.
    pub(super) has_fields: bool,
}

/// Renders a member, a message or the middle of a link, with its menu.
fn render_spot(kind: &str, piece: &Piece, beside: Html, controls: Controls<'_>) -> Html {
    let mut menu = Vec::new();
    for offer in controls.offers.iter().filter(|offer| offer.place == piece.place) {
        menu.push(button("", &["move:", &offer.id].concat(), &offer.text));
    }
    if controls.has_fields && !piece.fields.is_empty() {
        menu.push(with(text("pre", "", &piece.fields.join("\n")), "translate", "no"));
    }
    let pointed = controls.pointed.filter(|one| one.place == piece.place);
    let action = match pointed {
        Some(one) => ["move:", &one.id].concat(),
        None if menu.is_empty() => String::new(),
        None => ["open:", &piece.place].concat(),
    };
    let words = vec![text("span", "", &piece.text), text("small", "", &piece.detail)];
    let mut face = tag(if action.is_empty() { "span" } else { "button" }, "face", words);
    if !action.is_empty() {
        face = with(face, "data-do", &action);
    }
    let is_open = piece.place == controls.open && !menu.is_empty();
    if is_open {
        face = with(face, "aria-expanded", "true");
    }
    let name = match (pointed, piece.place.split_once('>')) {
        (Some(one), _) => one.text.clone(),
        (None, Some((from, to))) => format!("A message from {from} to {to}"),
        (None, None) => piece.text.clone(),
    };
    let invitation = match pointed {
        Some(one) if one.is_timeout => "Click: timer",
        Some(_) => "Click",
        None => "",
    };
    let parts = vec![
        with(face, "title", &name),
        if is_open { tag("div", "possible", menu) } else { Html::default() },
        beside,
        text("em", "", &piece.note),
        with(text("u", "", invitation), "data-do", &action),
    ];
    tag("div", &classes(kind, piece), parts)
}

/// Renders the outline of a group. All fills cover all edges, so its parts look like one shape.
fn render_group(Group { label, members }: &Group) -> Html {
    let next = members.iter().skip(usize::from(members.len() > 1));
    let part = |(from, to): (&u8, &u8)| Piece { ends: [*from, *to], ..label.clone() };
    let parts = &Vec::from_iter(members.iter().zip(next).map(part));
    let mut bands = Vec::new();
    for layer in ["band edge", "band"] {
        for part in parts {
            bands.push(tag("i", &classes(layer, part), Vec::new()));
        }
    }
    bands.extend(parts.last().map(|last| text("b", &classes("spot caption", last), &last.text)));
    tag("section", "group", bands)
}

/// Renders members, links and messages.
pub(super) fn render_ring(board: &Board, controls: Controls<'_>) -> Html {
    let spot = |kind: &str, piece: &Piece, beside: Html| render_spot(kind, piece, beside, controls);
    let mut parts = Vec::new();
    parts.push(tag("div", "", board.groups.iter().map(render_group).collect()));
    for link in &board.links {
        parts.push(with(
            tag("i", &classes("wire", link), Vec::new()),
            "data-do",
            &["open:", &link.place].concat(),
        ));
    }
    for (position, member) in (0..).zip(&board.members) {
        let mut notes = vec![with(text("b", "", &member.keys), "translate", "no")];
        for note in &member.notes {
            notes.push(text("span", "", note));
        }
        let piece = Piece { ends: [position; 2], ..member.piece.clone() };
        parts.push(spot("spot server", &piece, tag("div", "facts", notes)));
    }
    for link in &board.links {
        parts.push(spot("spot joint", link, Html::default()));
    }
    for message in &board.messages {
        parts.push(spot("spot letter", message, tag("i", "", Vec::new())));
    }
    tag("div", "arena", vec![tag("div", &format!("circle n{}", board.members.len()), parts)])
}

/// Renders each member's log as a row.
pub(super) fn render_logs(board: &Board) -> Html {
    let length = board.members.iter().map(|member| member.log.len()).max().unwrap_or(0);
    if length == 0 {
        return Html::default();
    }
    let numbers = (board.hidden_entries as usize + 1..)
        .take(length)
        .map(|number| text("span", "slot", &number.to_string()));
    let head = [text("b", "", "Log")].into_iter().chain(numbers).collect();
    let mut rows = vec![tag("li", "places", head)];
    for member in &board.members {
        let mut cells = vec![text("b", "", &member.piece.text)];
        for entry in &member.log {
            let words = vec![
                text("span", "", &entry.text),
                text("small", "", &entry.term.to_string()),
                text("span", "seen-by-readers", &entry.detail),
            ];
            cells.push(tag("span", &classes("slot", entry), words));
        }
        rows.push(tag("li", "", cells));
    }
    tag("ul", "slots", rows)
}

/// Renders the story or the clients.
pub(super) fn render_lines(lines: &[Piece]) -> Html {
    let mut rows = Vec::new();
    for line in lines {
        rows.push(tag(
            "li",
            &line.classes(),
            vec![text("span", "", &line.text), text("b", "", &line.detail)],
        ));
    }
    tag("ol", "happened", rows)
}
