//! The picture of a lab: the cluster, its logs, the cards of the clients, and a row for each other
//! thing that a lesson is about.

use std::rc::Rc;

use lab_protocol::Command;
use lab_protocol::state::puzzle::{Board, NamedMove, Piece};
use yew::prelude::*;

use super::Action;
use super::board::{Ring, render_lines, render_logs};
use crate::model::{Summary, gauges::Gauge};

/// Properties of [`Picture`].
#[derive(Clone, PartialEq, Properties)]
pub(super) struct PictureProps {
    /// Content of all panels.
    pub(super) summary: Rc<Summary>,
    /// Why commands are disabled; `None` while they are accepted.
    pub(super) disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub(super) on_action: Callback<Action>,
}

impl PictureProps {
    /// Renders a cluster with the lab's moves.
    pub(super) fn render_ring(&self, board: &Board) -> Html {
        let offers = self.summary.offers.iter().filter(|_| self.disabled_reason.is_none());
        let no_move = self.disabled_reason.map(super::as_sentence).unwrap_or_default();
        html! {
            <Ring board={board.clone()} offers={Vec::from_iter(offers.map(|offer| offer.named.clone()))}
                {no_move} has_inside=true on_move={self.on_action.reform(|one: NamedMove| Action::Move(one.id))}
                on_open={self.on_action.reform(Action::OpenPlace)} />
        }
    }
}

/// The picture.
#[component]
pub(super) fn Picture(props: &PictureProps) -> Html {
    let PictureProps { summary, disabled_reason, on_action } = props;
    let Some(board) = &summary.board else { return Html::default() };
    let can_move = disabled_reason.is_none();
    let of_cluster = summary.offers.iter().filter(|offer| can_move && offer.named.place.is_empty());
    let of_cluster = of_cluster.map(|offer| {
        let NamedMove { id, text, .. } = offer.named.clone();
        html! {
            <button type="button" class="button" data-move={id.clone()}
                onclick={on_action.reform(move |_| Action::Move(id.clone()))}>{text}</button>
        }
    });
    let is_lesson = summary.lesson.is_some() && summary.drill.is_none();
    // Its lines can need scrolling, for which a keyboard must reach the column.
    let has_lines = !board.clients.is_empty() || !summary.gauges.is_empty();
    html! {
        <div class="picture">
            <div class={classes!("parts", format!("of{}", board.members.len()))}>
                {props.render_ring(board)}
                <div class="subject" role="group" aria-label="Beside the cluster" tabindex={has_lines.then_some("0")}>
                    <div class="beside">
                        {for of_cluster}
                        if can_move && summary.has_faults && is_lesson {
                            <button type="button" class="button" id="undo-faults"
                                onclick={on_action.reform(|_| Action::SendCommand(Command::UndoFaults))}>
                                {"Undo all faults"}
                            </button>
                        }
                    </div>
                    {render_clients(&board.clients)}
                    <ul class="gauges">{for summary.gauges.iter().map(render_gauge)}</ul>
                    if let Some(file) = summary.recovery.files.first() {
                        <button type="button" class="sheet is-small"
                            onclick={on_action.reform(|_| Action::ShowRecovery(true))}>
                            <b translate="no">{file.name.clone()}</b><span>{file.facts.clone()}</span>
                        </button>
                    }
                </div>
                {render_logs(board)}
            </div>
        </div>
    }
}

/// Renders a card for each client. Its requests follow each other, and have its name as their place.
pub(super) fn render_clients(requests: &[Piece]) -> Html {
    let cards = requests.chunk_by(|one, next| one.place == next.place).map(|own| {
        html! {
            <div class="client"><h2 class="heading">{own[0].place.clone()}</h2>{render_lines(own)}</div>
        }
    });
    html! { <div class="callers">{for cards}</div> }
}

/// Renders the name, the sentence and the bar of a thing.
fn render_gauge(Gauge { name, text, part, is_bad, is_value }: &Gauge) -> Html {
    html! {
        <li class={classes!(is_bad.then_some("is-bad"), is_value.then_some("is-value"))}>
            <b>{name.clone()}</b>
            <span>{text.clone()}</span>
            if !is_value {
                <progress max="100" value={((part * 100.0) as u8).to_string()} aria-hidden="true" />
            }
        </li>
    }
}
