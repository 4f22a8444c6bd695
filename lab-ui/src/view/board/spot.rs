//! A member, a message, the middle of a link or the wall, with the menu of its moves.

use lab_protocol::state::puzzle::{Accent, NamedMove, Piece};
use web_sys::HtmlElement;
use yew::prelude::*;

use super::classes_of;
use crate::view::elements::single_click;

/// The kind of thing at a spot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SpotKind {
    Member,
    Link,
    Message,
    Wall,
}

/// Properties of [`Spot`].
#[derive(Clone, PartialEq, Properties)]
pub(super) struct SpotProps {
    pub(super) kind: SpotKind,
    pub(super) piece: Piece,
    /// The things that stand beside it.
    pub(super) children: Html,
    /// The moves of its menu.
    pub(super) offers: Vec<NamedMove>,
    /// The move that a click makes, in the place of a menu.
    pub(super) pointed: Option<NamedMove>,
    pub(super) has_fields: bool,
    pub(super) has_inside: bool,
    /// The text of a menu without moves.
    pub(super) no_move: AttrValue,
    pub(super) is_open: bool,
    /// It is in the lower half of the picture, so its menu opens upward.
    pub(super) is_low: bool,
    pub(super) set_open: Callback<Option<String>>,
    pub(super) on_move: Callback<NamedMove>,
}

impl SpotProps {
    fn fields(&self) -> Option<String> {
        (self.has_fields && !self.piece.fields.is_empty()).then(|| self.piece.fields.join("\n"))
    }

    /// The text that tells the user why a click makes no move.
    fn excuse(&self) -> Option<AttrValue> {
        let is_subject = match self.kind {
            SpotKind::Member => true,
            SpotKind::Message => !self.has_inside,
            SpotKind::Link | SpotKind::Wall => false,
        };
        (is_subject && self.offers.is_empty() && !self.no_move.is_empty())
            .then(|| self.no_move.clone())
    }

    fn title(&self) -> String {
        match (&self.pointed, self.piece.place.split_once('>')) {
            (Some(one), _) => one.text.clone(),
            (None, Some((from, to))) => format!("A message from {from} to {to}"),
            (None, None) => self.piece.text.clone(),
        }
    }
}

/// The thing. It is a button if a click has an effect.
#[component]
pub(super) fn Spot(props: &SpotProps) -> Html {
    let SpotProps { kind, piece, pointed, set_open, on_move, .. } = props;
    let (face, menu) = (use_node_ref(), use_node_ref());
    let has_menu = !props.offers.is_empty() || props.fields().is_some() || props.excuse().is_some();
    let is_open = props.is_open && has_menu;
    use_effect_with((is_open, menu.clone()), |(_, menu)| {
        let first =
            menu.cast::<HtmlElement>().and_then(|menu| menu.query_selector("button").ok()?);
        first.map(|first| wasm_bindgen::JsCast::unchecked_into::<HtmlElement>(first).focus());
    });
    let close = {
        let (face, set_open) = (face.clone(), set_open.clone());
        Callback::from(move |()| {
            set_open.emit(None);
            face.cast::<HtmlElement>().map(|face| face.focus());
        })
    };
    let onkeydown = is_open.then(|| {
        let close = close.clone();
        Callback::from(move |event: KeyboardEvent| {
            if event.key() == "Escape" {
                // The page must not close a drawer too.
                event.prevent_default();
                close.emit(());
            }
        })
    });
    let onclick = match pointed.clone() {
        Some(one) => Some(single_click(on_move.reform(move |()| one.clone()))),
        None => {
            let place = (!is_open).then(|| piece.place.clone());
            let has_inside = props.has_inside && *kind != SpotKind::Wall;
            (has_menu || has_inside).then(|| set_open.reform(move |_| place.clone()))
        }
    };
    let class = match kind {
        SpotKind::Member => "server",
        SpotKind::Link => "joint",
        SpotKind::Message => "letter",
        SpotKind::Wall => "gate",
    };
    let words = html! {
        <>
            <span>{piece.text.clone()}</span>
            if !piece.detail.is_empty() {
                <small>{piece.detail.clone()}</small>
            }
        </>
    };
    html! {
        <div class={classes!("spot", class, classes_of(piece), props.is_low.then_some("is-low"))}
            data-place={piece.place.clone()} {onkeydown}>
            // A dot comes and goes, so the keyboard reaches its messages by the link.
            if onclick.is_some() && !piece.accents.contains(&Accent::Dot) {
                <button type="button" class="face" ref={face} title={props.title()} onclick={onclick.clone()}
                    aria-expanded={(has_menu && pointed.is_none()).then(|| is_open.to_string())}>{words}</button>
            } else {
                <span class="face" title={props.title()} onclick={onclick.clone()}>{words}</span>
            }
            if is_open {
                <div class="possible" ref={menu}>{render_menu(props, &close)}</div>
            }
            {props.children.clone()}
            if !piece.note.is_empty() {
                <em>{piece.note.clone()}</em>
            }
            if let Some(one) = pointed {
                <u {onclick}>{if one.is_timeout { "Click: timer" } else { "Click" }}</u>
            }
        </div>
    }
}

fn render_menu(props: &SpotProps, close: &Callback<()>) -> Html {
    let item = |offer: &NamedMove| {
        let (chosen, close, on_move) = (offer.clone(), close.clone(), props.on_move.clone());
        let onclick = move |_| {
            close.emit(());
            on_move.emit(chosen.clone());
        };
        html! {
            <button type="button" key={offer.id.clone()} data-move={offer.id.clone()} {onclick}>
                {offer.text.clone()}
            </button>
        }
    };
    html! {
        <>
            <>{for props.offers.iter().map(item)}</>
            if let Some(excuse) = props.excuse() {
                <p role="status">{excuse}</p>
            }
            if let Some(fields) = props.fields() {
                <pre translate="no">{fields}</pre>
            }
        </>
    }
}
