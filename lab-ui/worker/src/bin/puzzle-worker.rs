//! The Web Worker of the puzzles and the first track.
//!
//! It sends an empty message when it is ready. Then it answers each request of [`Player`] once.

use lab_puzzle::Player;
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

fn main() {
    let mut player = Player::default();
    let listener =
        Closure::new(move |event: MessageEvent| post_message(player.answer(&event.data())));
    add_event_listener("message", &listener);
    listener.forget();
    post_message(Vec::new());
}
