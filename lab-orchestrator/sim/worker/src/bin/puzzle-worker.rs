//! The Web Worker of a puzzle.
//!
//! It sends an empty message when it is ready. The page's first message is the puzzle's file, and
//! each later one has all moves so far. The worker answers these with a [`PuzzleView`].

use lab_puzzle::PuzzleSession;
use lab_state::puzzle::PuzzleView;
use wasm_bindgen::prelude::{Closure, wasm_bindgen};

#[wasm_bindgen]
extern "C" {
    type MessageEvent;
    #[wasm_bindgen(method, getter)]
    fn data(event: &MessageEvent) -> Vec<u8>;
    #[wasm_bindgen(js_name = postMessage)]
    fn post_message(bytes: Vec<u8>);
    #[wasm_bindgen(js_name = addEventListener)]
    fn add_event_listener(kind: &str, listener: &Closure<dyn FnMut(MessageEvent)>);
}

fn send(view: &PuzzleView) {
    post_message(postcard::to_stdvec(view).expect("every view has an encoding"));
}

fn main() {
    let mut opened = None;
    let listener = Closure::new(move |event: MessageEvent| match &mut opened {
        None => opened = Some(PuzzleSession::open(&event.data())),
        Some(Err(why)) => send(&PuzzleView { problem: why.clone(), ..PuzzleView::default() }),
        Some(Ok(session)) => {
            send(&session.show(&String::from_utf8_lossy(&event.data())));
            session.catch_up().iter().for_each(send);
        }
    });
    add_event_listener("message", &listener);
    listener.forget();
    post_message(Vec::new());
}
