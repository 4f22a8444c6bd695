//! The simulated lab without scenarios. The first picture needs only this smaller program.

use lab_sim::FramedLab;
use wasm_bindgen::prelude::wasm_bindgen;

/// Starts the lab: [`FramedLab::open`].
#[wasm_bindgen]
pub fn start(fragment: &str, seed: u32) {
    lab_worker::set_lab(FramedLab::open(fragment, seed.into()));
}

fn main() {}
