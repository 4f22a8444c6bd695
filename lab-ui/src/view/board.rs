//! A small cluster made of buttons, for the puzzles and the start page.
//!
//! The style sheet computes all places from three classes: `n3` is the number of members, and `a0`
//! and `b2` are the positions of a thing's two ends.

use lab_state::puzzle::{Board, NamedMove, Piece};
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

fn classes(kind: &str, Piece { ends: [a, b], look, term, .. }: &Piece) -> String {
    format!("{kind} is-{look} a{a} b{b} t{}", term_hue(*term))
}

/// Renders members, links and messages. A place with offers is a button, and `open` has its menu.
pub(super) fn render_ring(board: &Board, offers: &[NamedMove], open: &str) -> Html {
    let spot = |kind: &str, piece: &Piece, beside: Html| {
        let mut moves = Vec::new();
        for offer in offers.iter().filter(|offer| offer.place == piece.place) {
            moves.push(button("", &["move:", &offer.id].concat(), &offer.text));
        }
        let is_open = piece.place == open;
        let words = vec![text("span", "", &piece.text), text("small", "", &piece.detail)];
        let mut face = tag(if moves.is_empty() { "span" } else { "button" }, "face", words);
        if !moves.is_empty() {
            face = with(face, "data-do", &["open:", &piece.place].concat());
        }
        if is_open {
            face = with(face, "aria-expanded", "true");
        }
        let name =
            piece.place.split_once('>').map(|(from, to)| format!("A message from {from} to {to}"));
        let face = with(face, "title", name.as_deref().unwrap_or(&piece.text));
        let menu = if is_open { tag("div", "possible", moves) } else { Html::default() };
        tag("div", &classes(kind, piece), vec![face, menu, beside])
    };
    let mut parts = Vec::new();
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
    let mut rows = Vec::new();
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
            &line.look,
            vec![text("span", "", &line.text), text("b", "", &line.detail)],
        ));
    }
    tag("ol", "happened", rows)
}
