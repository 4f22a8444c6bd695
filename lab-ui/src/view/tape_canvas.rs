//! The drawing loop of the tape: paints its canvas from the store, while something moves.

use std::cell::RefCell;
use std::rc::Rc;

use wasm_bindgen::{JsCast as _, closure::Closure};
use web_sys::HtmlCanvasElement;
use yew::prelude::*;

use super::Action;
use super::elements::{SizeWatch, find, pixels_per_rem};
use crate::feed::page_millis;
use crate::model::Store;
use crate::paint::Surface;
use crate::scene::tape::{self, Pointed, TapeView};
use crate::scene::{Picture, Theme};

/// The tape is drawn only in each third frame, because it moves slowly: usually about one pixel in
/// 25 ms.
const FRAMES_PER_TAPE: u32 = 3;

/// The user's choices that change the tape.
#[derive(Clone, Copy, Debug)]
pub struct TapeChoices {
    /// The theme.
    pub theme: Theme,
    /// End of the tape, in microseconds of the run, while the page shows a moment of the past. With
    /// `None`, the tape follows the lab's time.
    pub tape_until: Option<u64>,
    /// Length of the tape.
    pub tape_span_micros: u64,
}

impl Default for TapeChoices {
    fn default() -> Self {
        Self { theme: Theme::Light, tape_until: None, tape_span_micros: 30_000_000 }
    }
}

/// Callbacks of the pointer over the tape.
#[derive(Clone, PartialEq)]
pub struct PointerCallbacks {
    /// The pointer was pressed on the tape.
    pub press_tape: Callback<PointerEvent>,
    /// The pointer moved over the tape.
    pub over_tape: Callback<PointerEvent>,
}

/// The canvas and its drawing loop.
pub struct TapeCanvas {
    inner: Rc<RefCell<Inner>>,
    _size_watch: SizeWatch,
}

struct Inner {
    store: Rc<RefCell<Store>>,
    choices: Rc<RefCell<TapeChoices>>,
    surface: Surface,
    /// CSS pixels in one unit of the canvas.
    zoom: f32,
    /// The screen's pixels in one CSS pixel when the canvas was measured; `None` if its size has
    /// changed since. To measure it in each frame would cost a layout.
    measured_ratio: Option<f64>,
    picture: Picture,
    /// Number of the current frame.
    frame: u32,
    /// The browser's number of the requested animation frame.
    pending_frame: Option<i32>,
    on_frame: Option<Closure<dyn FnMut()>>,
}

impl std::fmt::Debug for TapeCanvas {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TapeCanvas")
    }
}

impl TapeCanvas {
    /// Starts the loop; `None` if the canvas does not exist.
    pub fn start(store: Rc<RefCell<Store>>, choices: Rc<RefCell<TapeChoices>>) -> Option<Self> {
        let element = find("#tape")?.dyn_into::<HtmlCanvasElement>().ok()?;
        let inner = Rc::new(RefCell::new(Inner {
            store,
            choices,
            surface: Surface::new(element.clone())?,
            zoom: 1.0,
            measured_ratio: None,
            picture: Picture::default(),
            frame: 0,
            pending_frame: None,
            on_frame: None,
        }));
        let weak = Rc::downgrade(&inner);
        let on_frame = Closure::<dyn FnMut()>::new(move || {
            if let Some(inner) = weak.upgrade() {
                inner.borrow_mut().show_frame();
            }
        });
        inner.borrow_mut().on_frame = Some(on_frame);
        let weak = Rc::downgrade(&inner);
        let size_watch = SizeWatch::start(&element, move || {
            if let Some(inner) = weak.upgrade() {
                let mut inner = inner.borrow_mut();
                inner.measured_ratio = None;
                inner.request_frame();
            }
        })?;
        let canvas = Self { inner, _size_watch: size_watch };
        canvas.wake();
        Some(canvas)
    }

    /// Draws at least one more frame.
    pub fn wake(&self) {
        self.inner.borrow_mut().request_frame();
    }

    /// Returns the moment of the tape under the pointer.
    fn moment_at(&self, event: &MouseEvent) -> Option<Pointed> {
        let inner = self.inner.borrow();
        let now_micros = inner.store.borrow().clock.now(page_millis());
        let TapeChoices { tape_until, tape_span_micros, .. } = *inner.choices.borrow();
        let (width, x) = (inner.surface.size().0, event.offset_x() as f32 / inner.zoom);
        tape::moment_at(width, now_micros, tape_until, tape_span_micros, x)
    }
}

impl Drop for TapeCanvas {
    fn drop(&mut self) {
        let mut inner = self.inner.borrow_mut();
        if let (Some(window), Some(pending_frame)) = (web_sys::window(), inner.pending_frame.take())
        {
            window.cancel_animation_frame(pending_frame).ok(); // Fails only for an unknown number.
        }
        inner.on_frame = None;
    }
}

impl Inner {
    /// Requests an animation frame, unless one is pending.
    fn request_frame(&mut self) {
        if self.pending_frame.is_some() {
            return;
        }
        let (Some(window), Some(on_frame)) = (web_sys::window(), &self.on_frame) else { return };
        self.pending_frame = window.request_animation_frame(on_frame.as_ref().unchecked_ref()).ok();
    }

    /// Fits the canvas to the window and to the size of the text, if they have changed.
    fn fit(&mut self) {
        let ratio = web_sys::window().map_or(1.0, |window| window.device_pixel_ratio()).min(2.0);
        if self.measured_ratio.replace(ratio) == Some(ratio) {
            return;
        }
        self.zoom = pixels_per_rem() / 16.0;
        if self.surface.measure(self.zoom, ratio) {
            // A canvas is empty after a change of its size, and frame 0 is always drawn.
            self.frame = 0;
        }
    }

    fn show_frame(&mut self) {
        self.pending_frame = None;
        self.fit();
        let moves = self.store.borrow().moves();
        // If nothing moves, this is the last frame for now.
        if (self.frame.is_multiple_of(FRAMES_PER_TAPE) || !moves) && self.surface.size().0 > 0.0 {
            self.draw();
        }
        self.frame = self.frame.wrapping_add(1);
        if moves {
            self.request_frame();
        }
    }

    fn draw(&mut self) {
        let (store, choices) = (self.store.borrow(), *self.choices.borrow());
        let Some(state) = store.tape_state() else { return };
        let now_micros = store.clock.now(page_millis());
        let view = TapeView {
            state,
            moment_micros: store.moment.as_ref().map(|moment| moment.at_micros),
            now_micros,
            until_micros: choices.tape_until.unwrap_or(now_micros),
            span_micros: choices.tape_span_micros,
            is_fogged: find(".fogged").is_some(),
            size: self.surface.size(),
        };
        tape::draw(&view, &mut self.picture);
        self.surface.paint(&self.picture, choices.theme);
        publish(&store, self.surface.canvas());
    }
}

/// Writes the numbers that tests read into attributes of the canvas.
fn publish(store: &Store, canvas: &HtmlCanvasElement) {
    let counts = store.flights.reported_counts;
    let gap = store.shown_state().and_then(|state| state.tape.gaps.back());
    for (name, number) in [
        ("data-drawn", Some(counts.drawn)),
        ("data-counted", Some(counts.counted)),
        ("data-unsent", Some(counts.unsent)),
        ("data-lost", Some(counts.lost)),
        ("data-sent", Some(counts.sent)),
        ("data-gap-millis", gap.map(|gap| gap.micros() / 1_000)),
    ] {
        let text = number.map(|number| number.to_string()).unwrap_or_default();
        if canvas.get_attribute(name).as_ref() != Some(&text) {
            canvas.set_attribute(name, &text).ok(); // The names are valid.
        }
    }
}

/// Creates the callbacks of the pointer.
pub fn pointer_callbacks(
    canvas: &Rc<RefCell<Option<TapeCanvas>>>,
    act: &Callback<Action>,
) -> PointerCallbacks {
    let on_tape = |presses: bool| {
        let (canvas, act) = (Rc::clone(canvas), act.clone());
        Callback::from(move |event: PointerEvent| {
            // Bit 0 is the main button, or a finger.
            if event.buttons() & 1 == 0 {
                return;
            }
            if let Some(target) = event.target_dyn_into::<HtmlCanvasElement>().filter(|_| presses) {
                // Capture the pointer, so that the moment also follows it outside the canvas. This
                // fails only if the pointer no longer exists.
                target.set_pointer_capture(event.pointer_id()).ok();
            }
            let pointed = canvas.borrow().as_ref().and_then(|canvas| canvas.moment_at(&event));
            if let Some(Pointed { at_micros, near_micros }) = pointed {
                let near_micros = if presses { near_micros } else { 0 };
                act.emit(Action::ShowMoment { at_micros, near_micros });
            }
        })
    };
    PointerCallbacks { press_tape: on_tape(true), over_tape: on_tape(false) }
}
