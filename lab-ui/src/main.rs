//! Starts the page in the browser.

fn main() {
    wasm_bindgen_futures::spawn_local(lab_ui::start::start());
}
