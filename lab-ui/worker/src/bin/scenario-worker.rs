//! The simulated lab with the runner of scenarios and all checks.

use lab_sim::FramedLab;
use wasm_bindgen::prelude::wasm_bindgen;

/// Starts the lab: [`FramedLab::open_with_scenario`].
#[wasm_bindgen]
pub fn start(fragment: &str, seed: u32, scenario: &str) {
    lab_worker::set_lab(FramedLab::open_with_scenario(fragment, seed.into(), scenario));
}

fn main() {}
