//! The simulated lab in a Web Worker. `worker.js` passes frames between it and the page, and lets
//! its time pass.
//!
//! `copies.js` saves and restores the whole memory of this module. So the lab is a global value,
//! and no function keeps a JavaScript object.
//!
//! There are three such programs: `lab-worker`, `scenario-worker` with the runner and the checks,
//! and `puzzle-worker`, which `raft-lab` serves too. `xtask` has a size limit for each.

use std::cell::RefCell;

use lab_sim::FramedLab;
use wasm_bindgen::prelude::wasm_bindgen;

thread_local! {
    static LAB: RefCell<Option<FramedLab>> = const { RefCell::new(None) };
}

fn with_lab<T>(work: impl FnOnce(&mut FramedLab) -> T) -> T {
    LAB.with_borrow_mut(|lab| work(lab.as_mut().expect("`start` is called first")))
}

/// Sets the lab that the other functions use. Each program in `bin` calls it in its `start`.
pub fn set_lab(lab: FramedLab) {
    LAB.set(Some(lab));
}

/// Handles a frame of the page.
#[wasm_bindgen]
pub fn receive(frame: &[u8]) {
    with_lab(|lab| lab.receive(frame));
}

/// Lets this many microseconds of real time pass.
#[wasm_bindgen]
pub fn run_for(micros: u32) {
    with_lab(|lab| lab.run_for(micros.into()));
}

/// Takes the next frame for the page.
#[wasm_bindgen]
pub fn next_frame() -> Option<Vec<u8>> {
    with_lab(FramedLab::next_frame)
}

/// Pauses the lab, and shows the reason on the page.
#[wasm_bindgen]
pub fn halt(why: &str) {
    with_lab(|lab| lab.halt(why));
}

/// See [`FramedLab::is_seeking`].
#[wasm_bindgen]
pub fn is_seeking() -> bool {
    with_lab(|lab| lab.is_seeking())
}

/// See [`FramedLab::event_count`].
#[wasm_bindgen]
pub fn event_count() -> f64 {
    with_lab(|lab| lab.event_count()) as f64
}

/// See [`FramedLab::position`].
#[wasm_bindgen]
pub fn position() -> Vec<u8> {
    with_lab(|lab| lab.position())
}

/// See [`FramedLab::micros_to_seek`]. Infinite if the position does not lead to the target.
#[wasm_bindgen]
pub fn micros_to_seek(position: &[u8]) -> f64 {
    with_lab(|lab| lab.micros_to_seek(position)).map_or(f64::INFINITY, |micros| micros as f64)
}

/// See [`FramedLab::controls`].
#[wasm_bindgen]
pub fn controls() -> Vec<u8> {
    with_lab(|lab| lab.controls())
}

/// See [`FramedLab::set_controls`].
#[wasm_bindgen]
pub fn set_controls(controls: &[u8]) {
    with_lab(|lab| lab.set_controls(controls));
}
