//! The picture of a lesson or drill: the board of the puzzles, the cards of the clients, and a row for
//! each other thing that the lesson is about.

use std::rc::Rc;

use lab_protocol::Command;
use lab_state::puzzle::Piece;
use yew::prelude::*;

use super::board::{Controls, button, render_lines, render_logs, render_ring, tag, text, with};
use super::board_action::BoardAction;
use super::{Action, play};
use crate::model::{Summary, gauges::Gauge};

/// Properties of [`Picture`].
#[derive(Clone, PartialEq, Properties)]
pub(super) struct PictureProps {
    /// Content of all panels.
    pub(super) summary: Rc<Summary>,
    /// The user may change the cluster now.
    pub(super) can_move: bool,
    /// Receives the user's actions.
    pub(super) on_action: Callback<Action>,
}

/// The picture. Its own state is the place whose menu is open.
#[component]
pub(super) fn Picture(props: &PictureProps) -> Html {
    let open = use_state(String::new);
    let PictureProps { summary, can_move, on_action } = props.clone();
    let Some(board) = &props.summary.board else { return Html::default() };
    let offers = props.summary.offers.iter().filter(|_| can_move);
    let offers = Vec::from_iter(offers.map(|offer| offer.named.clone()));
    let mut of_cluster = Vec::new();
    for offer in offers.iter().filter(|offer| offer.place.is_empty()) {
        of_cluster.push(button("button", &["move:", &offer.id].concat(), &offer.text));
    }
    if can_move && summary.has_faults && summary.drill.is_none() {
        of_cluster.push(button("button", "undo:", "Undo all faults"));
    }
    let controls = Controls { offers: &offers, open: &open, ..Controls::default() };
    let parts = vec![
        render_ring(board, controls),
        tag(
            "div",
            "subject",
            vec![
                tag("div", "beside", of_cluster),
                render_clients(&board.clients),
                render_gauges(&summary.gauges),
            ],
        ),
        render_logs(board),
    ];
    let act = Callback::from(move |action: String| {
        let action = BoardAction::parse(&action);
        open.set(match action {
            BoardAction::Open(place) if *open != place => place.to_owned(),
            _ => String::new(),
        });
        let send = |command| on_action.emit(Action::SendCommand(command));
        match action {
            BoardAction::Move(id) => {
                let offer = summary.offers.iter().find(|offer| offer.named.id == id);
                offer.into_iter().flat_map(|offer| offer.commands.clone()).for_each(send);
            }
            BoardAction::UndoFaults => send(Command::UndoFaults),
            BoardAction::Open(place) if let Ok(member) = place.parse() => {
                on_action.emit(Action::Select(member))
            }
            _ => {}
        }
    });
    play::render_page("picture", &act, tag("div", "parts", parts))
}

/// Renders a card for each client. Its requests follow each other, and have its name as their place.
fn render_clients(requests: &[Piece]) -> Html {
    let card = |own: &[Piece]| {
        tag("div", "client", vec![text("h2", "heading", &own[0].place), render_lines(own)])
    };
    tag(
        "div",
        "callers",
        requests.chunk_by(|one, next| one.place == next.place).map(card).collect(),
    )
}

/// Renders a name, a sentence and a bar for each thing.
pub(super) fn render_gauges(gauges: &[Gauge]) -> Html {
    let mut rows = Vec::new();
    for Gauge { name, text: words, part, compacted, is_bad, is_value } in gauges {
        let bar = |class, part: f32| {
            let bar = with(tag("progress", class, Vec::new()), "max", "100");
            with(with(bar, "value", &((part * 100.0) as u8).to_string()), "aria-hidden", "true")
        };
        let parts = vec![
            text("b", "", name),
            text("span", "", words),
            bar("", *part),
            bar("hatch", *compacted),
        ];
        let class = if *is_bad {
            "is-bad"
        } else if *is_value {
            "is-value"
        } else {
            ""
        };
        rows.push(tag("li", class, parts));
    }
    tag("ul", "gauges", rows)
}
