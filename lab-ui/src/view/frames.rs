//! The drawing loop: paints the canvases from the store, once per animation frame while something
//! moves.

use std::cell::RefCell;
use std::rc::Rc;

use lab_protocol::{Link, MemberNo};
use wasm_bindgen::{JsCast as _, closure::Closure};
use web_sys::{HtmlCanvasElement, HtmlElement};
use yew::prelude::*;

use super::Action;
use crate::{
    feed::page_millis,
    model::Store,
    paint::Surface,
    scene::{
        Picture, Point, Theme,
        geometry::{ARC_DISTANCE, RingLayout},
        hit::{self, RingTarget},
        labels::Labels,
        log_lanes::{self, LanesView},
        ring::{self, RingView},
        tape::{self, Pointed, TapeView},
        twins::mark_differences,
    },
};

/// The tape is drawn only in each third frame, because it moves slowly: usually about one pixel in
/// 25 ms.
const FRAMES_PER_TAPE: u32 = 3;

/// The log lanes are drawn only in each second frame, because they are mostly text, which is slow
/// to paint.
const FRAMES_PER_LANES: u32 = 2;

/// The user's choices that change the canvases.
#[derive(Clone, Debug)]
pub struct CanvasView {
    /// Selected member.
    pub selected: Option<MemberNo>,
    /// Link under the pointer, or with the focus.
    pub hovered_link: Option<Link>,
    /// Log entry under the pointer.
    pub hovered_entry: Option<(MemberNo, u64)>,
    /// The theme.
    pub theme: Theme,
    /// End of the tape, in microseconds of the run, while the page shows a moment of the past. With
    /// `None`, the tape follows the lab's time.
    pub tape_until: Option<u64>,
    /// Length of the tape.
    pub tape_span_micros: u64,
    /// Description of the newest log entry.
    pub newest: String,
}

impl Default for CanvasView {
    fn default() -> Self {
        Self {
            selected: None,
            hovered_link: None,
            hovered_entry: None,
            theme: Theme::Light,
            tape_until: None,
            tape_span_micros: 30_000_000,
            newest: String::new(),
        }
    }
}

/// Callbacks of the pointer over the canvases.
#[derive(Clone, PartialEq)]
pub struct PointerCallbacks {
    /// A click on the ring.
    pub click: Callback<MouseEvent>,
    /// The pointer moved over the ring.
    pub over_ring: Callback<PointerEvent>,
    /// The pointer left the ring.
    pub off_ring: Callback<PointerEvent>,
    /// The pointer moved over the log lanes.
    pub over_log: Callback<PointerEvent>,
    /// The pointer left the log lanes.
    pub off_log: Callback<PointerEvent>,
    /// The pointer was pressed on the tape.
    pub press_tape: Callback<PointerEvent>,
    /// The pointer moved over the tape.
    pub over_tape: Callback<PointerEvent>,
}

/// The three canvases and the drawing loop.
pub struct Frames {
    inner: Rc<RefCell<Inner>>,
}

struct Inner {
    store: Rc<RefCell<Store>>,
    canvas_view: Rc<RefCell<CanvasView>>,
    ring: Surface,
    log: Surface,
    tape: Surface,
    layout: RingLayout,
    /// The ring of the twin, if the lab has one.
    twin: Option<(Surface, RingLayout)>,
    labels: Labels,
    picture: Picture,
    /// Number of the current frame.
    frame: u32,
    /// Current attributes of the ring's canvas; tests read them.
    published_counts: Option<crate::model::flights::MessageCounts>,
    /// Current attribute of the tape's canvas, in milliseconds; tests read it.
    published_gap: Option<u64>,
    /// The browser's number of the requested animation frame.
    pending_frame: Option<i32>,
    on_frame: Option<Closure<dyn FnMut()>>,
}

impl std::fmt::Debug for Frames {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Frames")
    }
}

impl Frames {
    /// Starts the loop; `None` if the canvases do not exist.
    pub fn start(store: Rc<RefCell<Store>>, canvas_view: Rc<RefCell<CanvasView>>) -> Option<Self> {
        let inner = Inner {
            store,
            canvas_view,
            ring: surface("ring")?,
            log: surface("log")?,
            tape: surface("tape")?,
            layout: RingLayout::default(),
            twin: None,
            labels: Labels::default(),
            picture: Picture::default(),
            frame: 0,
            published_counts: None,
            published_gap: None,
            pending_frame: None,
            on_frame: None,
        };
        let inner = Rc::new(RefCell::new(inner));
        let weak = Rc::downgrade(&inner);
        let on_frame = Closure::<dyn FnMut()>::new(move || {
            if let Some(inner) = weak.upgrade() {
                let mut inner = inner.borrow_mut();
                inner.pending_frame = None;
                inner.draw();
                if inner.store.borrow().moves() {
                    inner.request_frame();
                }
            }
        });
        inner.borrow_mut().on_frame = Some(on_frame);
        let frames = Self { inner };
        frames.wake();
        Some(frames)
    }

    /// Updates the canvas sizes and draws at least one more frame.
    pub fn wake(&self) {
        let mut inner = self.inner.borrow_mut();
        inner.measure();
        inner.request_frame();
    }

    /// Returns the member or link at a point of the ring.
    pub fn ring_target(&self, pointer: Point) -> Option<RingTarget> {
        let inner = self.inner.borrow();
        let store = inner.store.borrow();
        hit::target_at(store.shown_state()?, &inner.layout, pointer)
    }

    /// Returns the log entry at a point of the lanes.
    pub fn entry_at(&self, pointer: Point) -> Option<(MemberNo, u64)> {
        let inner = self.inner.borrow();
        let store = inner.store.borrow();
        let state = store.shown_state()?;
        let size = inner.log.size();
        let view = LanesView { state, lens: &store.lens, size, hovered: None, newest: "" };
        log_lanes::entry_at(&view, pointer)
    }

    /// Returns the moment at a point of the tape.
    pub fn moment_at(&self, pointer: Point) -> Option<Pointed> {
        let inner = self.inner.borrow();
        let canvas_view = inner.canvas_view.borrow();
        let now_micros = inner.store.borrow().clock.now(page_millis());
        let CanvasView { tape_until, tape_span_micros, .. } = *canvas_view;
        let width = inner.tape.size().0;
        tape::moment_at(width, now_micros, tape_until, tape_span_micros, pointer.x)
    }
}

impl Drop for Frames {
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

    /// Fits the canvases and the ring's layout to the window and to the number of members.
    fn measure(&mut self) {
        let scale = web_sys::window().map_or(1.0, |window| window.device_pixel_ratio()).min(2.0);
        let store = self.store.borrow();
        let members = store.shown_state().map_or(0, |state| state.members.len());
        if let (Some(stage), Some(log)) = (element("stage"), element("log-box")) {
            let height = log_lanes::height(members, stage.client_height() as f32);
            // On a phone there is enough height for higher lanes.
            let is_phone =
                stage.client_width() < 700 && stage.client_height() as f32 > height * 4.0;
            let height = if is_phone { 200.0_f32.max(height) } else { height };
            set_style(&log, "height", &pixels(height));
        }
        fit_ring(&mut self.ring, &mut self.layout, &store, scale);
        self.log.measure(scale);
        self.tape.measure(scale);
        match (&store.twin, &mut self.twin) {
            (Some((_, twin)), Some((ring, layout))) => fit_ring(ring, layout, twin, scale),
            (Some(_), None) => self.twin = surface("twin-ring").zip(Some(RingLayout::default())),
            (None, _) => self.twin = None,
        }
        drop(store);
        self.place_buttons();
    }

    /// Places the members' buttons over their circles.
    fn place_buttons(&self) {
        let Some(document) = web_sys::window().and_then(|window| window.document()) else { return };
        for (no, centre, _) in &self.layout.circles {
            let found = document.query_selector(&format!("#ring-box [data-member='{no}']"));
            let Some(button) = found.ok().flatten().and_then(|it| it.dyn_into().ok()) else {
                continue;
            };
            let button: HtmlElement = button;
            // The button is as large as the circle with its arc, so that buttons never overlap.
            let width = 2.0 * (self.layout.radius + ARC_DISTANCE - 1.0);
            set_style(&button, "width", &pixels(width));
            set_style(&button, "left", &pixels(centre.x));
            set_style(&button, "top", &pixels(centre.y));
            set_style(&button, "visibility", "visible");
        }
    }

    /// Draws the ring, and in some frames also the log lanes and the tape.
    fn draw(&mut self) {
        let page_millis = page_millis();
        let store_cell = Rc::clone(&self.store);
        store_cell.borrow_mut().advance(page_millis);
        let store = store_cell.borrow();
        let canvas_view = self.canvas_view.borrow();
        let Some(state) = store.shown_state() else { return };
        let (now_micros, shown_micros) = store.shown_times(page_millis);
        let view = RingView {
            state,
            flights: store.shown_flights(),
            layout: &self.layout,
            now_micros,
            shown_micros,
            selected: canvas_view.selected,
            hovered: canvas_view.hovered_link,
        };
        if self.ring.size().0 > 0.0 {
            let mut paint = |view: &RingView<'_>, surface: &mut Surface| {
                ring::draw(view, &mut self.labels, &mut self.picture);
                if let Some(states) = store.twin_states() {
                    mark_differences(states, view.layout, &mut self.picture);
                }
                surface.paint(&self.picture, canvas_view.theme);
            };
            paint(&view, &mut self.ring);
            if let (Some((surface, layout)), Some((_, twin))) = (&mut self.twin, &store.twin)
                && let Some(state) = twin.shown_state()
            {
                paint(&RingView { state, flights: twin.shown_flights(), layout, ..view }, surface);
            }
        }
        // If nothing moves, this is the last frame for now, so everything is drawn.
        let is_due = |frames: u32| self.frame.is_multiple_of(frames) || !store.moves();
        if is_due(FRAMES_PER_LANES) && self.log.size().0 > 0.0 {
            let view = LanesView {
                state,
                lens: &store.lens,
                size: self.log.size(),
                hovered: canvas_view.hovered_entry,
                newest: &canvas_view.newest,
            };
            log_lanes::draw(&view, &mut self.labels, &mut self.picture);
            self.log.paint(&self.picture, canvas_view.theme);
        }
        if let Some(state) = store.tape_state().filter(|_| is_due(FRAMES_PER_TAPE)) {
            let now_micros = store.clock.now(page_millis);
            let view = TapeView {
                state,
                moment_micros: store.moment.as_ref().map(|moment| moment.at_micros),
                now_micros,
                until_micros: canvas_view.tape_until.unwrap_or(now_micros),
                span_micros: canvas_view.tape_span_micros,
                size: self.tape.size(),
            };
            tape::draw(&view, &mut self.labels, &mut self.picture);
            self.tape.paint(&self.picture, canvas_view.theme);
        }
        self.frame = self.frame.wrapping_add(1);
        let counts = store.flights.reported_counts;
        if self.published_counts != Some(counts) {
            self.published_counts = Some(counts);
            let canvas = self.ring.canvas();
            for (name, sum) in [
                ("data-drawn", counts.drawn),
                ("data-counted", counts.counted),
                ("data-unsent", counts.unsent),
                ("data-lost", counts.lost),
                ("data-sent", counts.sent),
            ] {
                canvas.set_attribute(name, &sum.to_string()).ok(); // The names are valid.
            }
        }
        let gap = state.tape.gaps.back().map(|gap| gap.micros() / 1_000);
        if self.published_gap != gap {
            self.published_gap = gap;
            let text = gap.map(|millis| millis.to_string()).unwrap_or_default();
            self.tape.canvas().set_attribute("data-gap-millis", &text).ok(); // The name is valid.
        }
    }
}

/// Creates the callbacks of the pointer.
pub fn pointer_callbacks(
    frames: &Rc<RefCell<Option<Frames>>>,
    canvas_view: &Rc<RefCell<CanvasView>>,
    act: &Callback<Action>,
) -> PointerCallbacks {
    let click = {
        let (frames, act) = (Rc::clone(frames), act.clone());
        Callback::from(move |event: MouseEvent| {
            let pointer = Point::new(event.offset_x() as f32, event.offset_y() as f32);
            match frames.borrow().as_ref().and_then(|frames| frames.ring_target(pointer)) {
                Some(RingTarget::Link(link)) => act.emit(Action::Toggle(link)),
                Some(RingTarget::Member(no)) => act.emit(Action::Select(no)),
                None => {}
            }
        })
    };
    let over_ring = {
        let (frames, canvas_view) = (Rc::clone(frames), Rc::clone(canvas_view));
        Callback::from(move |event: PointerEvent| {
            let pointer = Point::new(event.offset_x() as f32, event.offset_y() as f32);
            let target = frames.borrow().as_ref().and_then(|frames| frames.ring_target(pointer));
            let link = match target {
                Some(RingTarget::Link(link)) => Some(link),
                Some(RingTarget::Member(_)) | None => None,
            };
            point_at_link(link.is_some());
            canvas_view.borrow_mut().hovered_link = link;
        })
    };
    let off_ring = {
        let canvas_view = Rc::clone(canvas_view);
        Callback::from(move |_: PointerEvent| {
            point_at_link(false);
            canvas_view.borrow_mut().hovered_link = None;
        })
    };
    let over_log = {
        let (frames, canvas_view) = (Rc::clone(frames), Rc::clone(canvas_view));
        Callback::from(move |event: PointerEvent| {
            let pointer = Point::new(event.offset_x() as f32, event.offset_y() as f32);
            let entry = frames.borrow().as_ref().and_then(|frames| frames.entry_at(pointer));
            canvas_view.borrow_mut().hovered_entry = entry;
        })
    };
    let off_log = {
        let canvas_view = Rc::clone(canvas_view);
        Callback::from(move |_: PointerEvent| canvas_view.borrow_mut().hovered_entry = None)
    };
    let on_tape = |presses: bool| {
        let (frames, act) = (Rc::clone(frames), act.clone());
        Callback::from(move |event: PointerEvent| {
            // Bit 0 is the main button, or a finger.
            if event.buttons() & 1 == 0 {
                return;
            }
            let canvas = event.target_dyn_into::<HtmlCanvasElement>();
            if let Some(canvas) = canvas.filter(|_| presses) {
                // Capture the pointer, so that the moment also follows it outside the canvas. This
                // fails only if the pointer no longer exists.
                canvas.set_pointer_capture(event.pointer_id()).ok();
            }
            let pointer = Point::new(event.offset_x() as f32, event.offset_y() as f32);
            let pointed = frames.borrow().as_ref().and_then(|frames| frames.moment_at(pointer));
            if let Some(Pointed { at_micros, near_micros }) = pointed {
                let near_micros = if presses { near_micros } else { 0 };
                act.emit(Action::ShowMoment { at_micros, near_micros });
            }
        })
    };
    let (press_tape, over_tape) = (on_tape(true), on_tape(false));
    PointerCallbacks { click, over_ring, off_ring, over_log, off_log, press_tape, over_tape }
}

/// Changes the look of the mouse pointer while it is on a link.
fn point_at_link(on: bool) {
    if let Some(ring) = element("ring-box") {
        ring.class_list().toggle_with_force("on-link", on).ok(); // The class's name is valid.
    }
}

fn surface(id: &str) -> Option<Surface> {
    Surface::new(element(id)?.dyn_into::<HtmlCanvasElement>().ok()?)
}

/// Fits a ring's canvas to the window, and its layout to the canvas and to the members.
fn fit_ring(ring: &mut Surface, layout: &mut RingLayout, store: &Store, scale: f64) {
    let states = store.shown_state().into_iter();
    let members: Vec<_> = states.flat_map(|state| state.members.keys().copied()).collect();
    let resized = ring.measure(scale);
    let placed = layout.circles.iter().map(|(no, ..)| *no);
    let (width, height) = ring.size();
    // A hidden ring has no size; it keeps its layout.
    if width > 0.0 && (resized || !placed.eq(members.iter().copied())) {
        *layout = RingLayout::new(&members, width, height);
    }
}

fn element(id: &str) -> Option<HtmlElement> {
    web_sys::window()?.document()?.get_element_by_id(id)?.dyn_into().ok()
}

/// Formats a length for CSS, to a tenth of a pixel.
///
/// The page never formats floats with the standard library, because this would add 5 kB to the
/// page.
fn pixels(length: f32) -> String {
    let tenths = (length * 10.0).round_ties_even() as i32;
    let sign = if tenths < 0 { "-" } else { "" };
    format!("{sign}{}.{}px", tenths.abs() / 10, tenths.abs() % 10)
}

/// Sets a style through the object model, because the content security policy forbids style
/// attributes.
fn set_style(element: &HtmlElement, property: &str, value: &str) {
    let style = element.style();
    if style.get_property_value(property).is_ok_and(|now| now == value) {
        return;
    }
    style.set_property(property, value).ok(); // The browser ignores an invalid value.
}
