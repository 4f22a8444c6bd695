//! What the puzzles, the first track and the start page share: their requests to `lab-puzzle`, their
//! clicks and keys, and the film of a move.

use std::cell::Cell;

use js_sys::Uint8Array;
use lab_state::puzzle::{Board, LessonView};
use wasm_bindgen::JsCast as _;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use yew::prelude::*;

use super::board_action::BoardAction;
use super::elements::{after, clicked};
use crate::course;
use crate::settings::{REDUCED_MOTION, media_matches};

/// Time of one frame. The flight of a message in `board.css` is a little shorter.
const FRAME_MILLIS: i32 = 750;

thread_local! {
    /// The number of the last timer that any film has started.
    static LAST_TICKET: Cell<u32> = const { Cell::new(0) };
}

/// The kind of a request to `lab-puzzle`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PlayRequest {
    /// The view of a puzzle after some moves.
    Puzzle,
    /// The same view with its twin, which takes longer.
    Twin,
    /// All steps of a lesson.
    Lesson,
}

/// An input of such a page.
pub enum Input {
    /// The kind of a request, and the bytes of its answer; none if it has failed.
    Answer(PlayRequest, Vec<u8>),
    /// The text of an action: the `data-do` of a button, the key `Escape`, or the end of a timer.
    Do(String),
}

/// Returns the fragment of the page's address.
pub(super) fn address_of_page() -> String {
    let hash = web_sys::window().and_then(|it| it.location().hash().ok()).unwrap_or_default();
    // Some programs encode the commas of a link.
    js_sys::decode_uri_component(&hash).map_or(hash, String::from)
}

/// Sends a request. Its file is at a path, unless the address has it in base64.
pub(super) fn request(
    kind: PlayRequest,
    moves: &str,
    (path, base64): (&str, Option<&str>),
    page: Callback<Input>,
) {
    let word = match kind {
        PlayRequest::Puzzle => "puzzle",
        PlayRequest::Twin => "twin",
        PlayRequest::Lesson => "lesson",
    };
    // The line of a request ends at its first line break.
    let line = [word, " ", &moves.replace('\n', " ")].concat();
    let answer = JsFuture::from(course::play(&line, path, base64));
    spawn_local(async move {
        let bytes = answer.await.map(|bytes| Uint8Array::new(&bytes).to_vec());
        page.emit(Input::Answer(kind, bytes.unwrap_or_default()));
    });
}

/// Asks for all steps of a file in `track`.
pub(super) fn request_lesson(name: &str, page: Callback<Input>) {
    request(PlayRequest::Lesson, "", (&["track/", name, ".toml"].concat(), None), page);
}

/// Reads the answer to [`request_lesson`].
pub(super) fn lesson_in(answer: &[u8]) -> LessonView {
    postcard::from_bytes(answer).unwrap_or_else(|_| LessonView {
        problem: "The cluster could not be loaded. Check your connection, and reload the page."
            .into(),
        ..LessonView::default()
    })
}

/// Renders the outermost element, which turns clicks and the key Escape into actions.
pub(super) fn render_page(class: &'static str, act: &Callback<String>, content: Html) -> Html {
    let on_click = act.clone();
    let onclick = move |event: MouseEvent| {
        let action = clicked(&event).unwrap_or_default();
        // The second half of a double click would skip the move, or make the next one. Two quick
        // touches on neighbouring buttons are counted as one too, but both are meant.
        let is_touch =
            event.dyn_ref::<PointerEvent>().is_some_and(|it| it.pointer_type() == "touch");
        if event.detail() < 2
            || is_touch
            || matches!(BoardAction::parse(&action), BoardAction::Back(_))
        {
            on_click.emit(action);
        }
    };
    let act = act.clone();
    let onkeydown = move |event: KeyboardEvent| {
        if event.key() == "Escape" {
            act.emit(event.key());
        }
    };
    html! { <div {class} {onclick} {onkeydown} onchange={course::open_puzzle_file}>{content}</div> }
}

/// Shows the frames of a move one after the other. Its timers send the action `frame:TICKET`.
#[derive(Default)]
pub(super) struct Film {
    /// Number of frames until the end, with the one that is shown.
    left: usize,
    /// The ticket of the timer that ends this frame.
    ticket: u32,
}

impl Film {
    /// Begins a film with this many frames, unless the user wants no motion.
    pub(super) fn start(&mut self, count: usize, act: &Callback<String>) {
        self.left = if media_matches(REDUCED_MOTION) { 0 } else { count };
        self.start_timer(act);
    }

    pub(super) fn stop(&mut self) {
        self.left = 0;
    }

    pub(super) fn is_playing(&self) -> bool {
        self.left > 0
    }

    /// Shows the next frame, if the ticket is that of this frame. Returns whether this ends the film.
    pub(super) fn go_on(&mut self, ticket: &str, act: &Callback<String>) -> bool {
        if !self.is_playing() || ticket != self.ticket.to_string() {
            return false;
        }
        self.left -= 1;
        self.start_timer(act);
        !self.is_playing()
    }

    fn start_timer(&mut self, act: &Callback<String>) {
        if self.is_playing() {
            let ticket = LAST_TICKET.get() + 1;
            LAST_TICKET.set(ticket);
            self.ticket = ticket;
            after(FRAME_MILLIS, act.reform(move |()| format!("frame:{ticket}")));
        }
    }

    /// Returns the frame to show, or the board after the move.
    pub(super) fn board<'a>(&self, frames: &'a [Board], last: &'a Board) -> &'a Board {
        frames.get(frames.len().saturating_sub(self.left)).unwrap_or(last)
    }

    /// The class of the element around the picture. It changes with each frame, which starts the
    /// animations again.
    pub(super) fn class(&self) -> &'static str {
        match self.left {
            0 => "",
            left if left % 2 == 0 => "film is-even",
            _ => "film is-odd",
        }
    }
}
