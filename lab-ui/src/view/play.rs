//! What the puzzles, the first track and the start page share: their requests to `lab-puzzle`, and
//! the film of a move.

use std::cell::Cell;

use js_sys::Uint8Array;
use lab_protocol::state::puzzle::{Board, LessonView};
use wasm_bindgen_futures::{JsFuture, spawn_local};
use yew::prelude::*;

use super::elements::after;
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

/// Returns the fragment of the page's address.
pub(super) fn address_of_page() -> String {
    let hash = web_sys::window().and_then(|it| it.location().hash().ok()).unwrap_or_default();
    // Some programs encode the commas of a link.
    js_sys::decode_uri_component(&hash).map_or(hash, String::from)
}

/// Sends a request. Its file is at a path, unless the address has it in base64. `page` receives the
/// bytes of the answer; none if the request has failed.
pub(super) fn request(
    kind: PlayRequest,
    moves: &str,
    (path, base64): (&str, Option<&str>),
    page: Callback<Vec<u8>>,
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
        page.emit(bytes.unwrap_or_default());
    });
}

/// Asks for all steps of a file in `track`.
pub(super) fn request_lesson(name: &str, page: &Callback<LessonView>) {
    let page = page.reform(|bytes: Vec<u8>| lesson_in(&bytes));
    request(PlayRequest::Lesson, "", (&["track/", name, ".toml"].concat(), None), page);
}

/// Reads the answer to [`request_lesson`].
fn lesson_in(answer: &[u8]) -> LessonView {
    postcard::from_bytes(answer).unwrap_or_else(|_| LessonView {
        problem: "The cluster could not be loaded. Check your connection, and reload the page."
            .into(),
        ..LessonView::default()
    })
}

/// Names the timer that ends one frame of one film.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ticket(u32);

/// Shows the frames of a move one after the other. Its timers send their tickets to the page.
#[derive(Default)]
pub(super) struct Film {
    /// Number of frames until the end, with the one that is shown.
    left: usize,
    /// The ticket of the timer that ends this frame.
    ticket: Ticket,
}

impl Film {
    /// Begins a film with this many frames, unless the user wants no motion.
    pub(super) fn start(&mut self, count: usize, act: &Callback<Ticket>) {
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
    pub(super) fn go_on(&mut self, ticket: Ticket, act: &Callback<Ticket>) -> bool {
        if !self.is_playing() || ticket != self.ticket {
            return false;
        }
        self.left -= 1;
        self.start_timer(act);
        !self.is_playing()
    }

    fn start_timer(&mut self, act: &Callback<Ticket>) {
        if self.is_playing() {
            let ticket = Ticket(LAST_TICKET.get() + 1);
            LAST_TICKET.set(ticket.0);
            self.ticket = ticket;
            after(FRAME_MILLIS, act.reform(move |()| ticket));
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
