//! The simulated lab without scenarios. This program is smaller, so the page starts sooner.

use lab_sim::FramedLab;
use wasm_bindgen::prelude::wasm_bindgen;

/// Starts the lab: [`FramedLab::open`].
#[wasm_bindgen]
pub fn start(fragment: &str, seed: u32) {
    lab_worker::set_lab(FramedLab::open(fragment, seed.into()));
}

fn main() {}
