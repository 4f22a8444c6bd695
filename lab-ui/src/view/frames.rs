//! The drawing loop: paints the canvases from the store, once per animation frame while something
//! moves.

use std::cell::RefCell;
use std::rc::Rc;

use lab_protocol::{Command, HeldOrder, Link, MemberNo};
use wasm_bindgen::{JsCast as _, closure::Closure};
use web_sys::HtmlCanvasElement;
use yew::prelude::*;

use super::{
    Action,
    elements::{self, find, set_length, set_style},
};
use crate::{
    feed::page_millis,
    model::{Store, clients},
    paint::Surface,
    scene::{
        Picture, Point, Theme,
        callout::{self, Callout},
        geometry::{ARC_DISTANCE, RingLayout},
        hit::{self, RingTarget},
        labels::Labels,
        log_lanes::{self, LanesView},
        ring,
        ring_view::RingView,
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

/// The description of the clients for screen readers is updated about twice a second.
const FRAMES_PER_DESCRIPTION: u32 = 30;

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
    /// CSS pixels in one unit of the canvases.
    zoom: f32,
    /// The subject and the words of a lesson's decisive moment.
    callout: Callout,
    labels: Labels,
    /// Marks of the first ring in the last frame.
    ring_picture: Picture,
    /// Marks of the other canvases, one after the other.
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
            ring: surface("#ring")?,
            log: surface("#log")?,
            tape: surface("#tape")?,
            layout: RingLayout::default(),
            twin: None,
            zoom: 1.0,
            callout: Callout::default(),
            labels: Labels::default(),
            ring_picture: Picture::default(),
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

    /// Returns the member or link under the pointer.
    fn ring_target(&self, event: &MouseEvent) -> Option<RingTarget> {
        let inner = self.inner.borrow();
        let store = inner.store.borrow();
        hit::target_at(store.shown_state()?, &inner.layout, inner.pointer(event))
    }

    /// Returns the log entry under the pointer.
    fn entry_at(&self, event: &MouseEvent) -> Option<(MemberNo, u64)> {
        let inner = self.inner.borrow();
        let store = inner.store.borrow();
        let state = store.shown_state()?;
        let size = inner.log.size();
        let view = LanesView { state, lens: &store.lens, size, hovered: None, newest: "" };
        log_lanes::entry_at(&view, inner.pointer(event))
    }

    /// Returns the moment of the tape under the pointer.
    fn moment_at(&self, event: &MouseEvent) -> Option<Pointed> {
        let inner = self.inner.borrow();
        let canvas_view = inner.canvas_view.borrow();
        let now_micros = inner.store.borrow().clock.now(page_millis());
        let CanvasView { tape_until, tape_span_micros, .. } = *canvas_view;
        let width = inner.tape.size().0;
        tape::moment_at(width, now_micros, tape_until, tape_span_micros, inner.pointer(event).x)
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

    /// Returns the position of the pointer on the canvas that received the event.
    fn pointer(&self, event: &MouseEvent) -> Point {
        Point::new(event.offset_x() as f32 / self.zoom, event.offset_y() as f32 / self.zoom)
    }

    /// Fits the canvases and the ring's layout to the window, to the size of the text and to the
    /// number of members.
    fn measure(&mut self) {
        let ratio = web_sys::window().map_or(1.0, |window| window.device_pixel_ratio()).min(2.0);
        let zoom = elements::zoom();
        self.zoom = zoom;
        let store = self.store.borrow();
        let members = store.shown_state().map_or(0, |state| state.members.len());
        if let (Some(stage), Some(log)) = (find("#stage"), find("#log-box")) {
            let (stage_height, is_lesson) =
                (stage.client_height() as f32, find(".with-lesson").is_some());
            let height = log_lanes::height(members, stage_height / zoom, is_lesson);
            set_length(&log, "height", height);
        }
        // On a phone and between twins, the meter is above the canvas. A lesson can hide it.
        let has_meter = find("#quorum").is_none_or(|meter| meter.offset_top() > 0);
        let fit = |ring: &mut Surface, layout: &mut RingLayout, store: &Store| {
            ring.measure(zoom, ratio);
            fit_layout(layout, ring.size(), store, has_meter);
        };
        fit(&mut self.ring, &mut self.layout, &store);
        if self.log.measure(zoom, ratio) | self.tape.measure(zoom, ratio) {
            // A canvas is empty after a change of its size, and frame 0 draws all of them.
            self.frame = 0;
        }
        match (&store.twin, &mut self.twin) {
            (Some((_, twin)), Some((ring, layout))) => fit(ring, layout, twin),
            (Some(_), None) => self.twin = surface("#twin-ring").zip(Some(RingLayout::default())),
            (None, _) => self.twin = None,
        }
        drop(store);
        self.place_buttons();
        self.callout = super::callout::place(self.callout, &self.layout, &self.ring_picture, zoom);
    }

    /// Places the members' buttons over their circles.
    fn place_buttons(&self) {
        for (no, centre, _) in &self.layout.circles {
            let Some(button) = find(&format!("#ring-box [data-member='{no}']")) else { continue };
            // The button is as large as the circle with its arc, so that buttons never overlap.
            set_length(&button, "width", 2.0 * (self.layout.radius + ARC_DISTANCE - 1.0));
            set_length(&button, "left", centre.x);
            set_length(&button, "top", centre.y);
            set_style(&button, "visibility", "visible");
        }
    }

    /// Draws the ring, and in some frames also the log lanes and the tape.
    fn draw(&mut self) {
        let page_millis = page_millis();
        let store_cell = Rc::clone(&self.store);
        let is_still = advance(&mut store_cell.borrow_mut(), page_millis);
        let store = store_cell.borrow();
        let canvas_view = self.canvas_view.borrow();
        let Some(state) = store.shown_state() else { return };
        let (now_micros, shown_micros) = store.shown_times(page_millis);
        // Until a lesson has ended, no button acts on the selected member.
        let asks = state.lesson.as_ref().is_some_and(|lesson| lesson.began_at_micros.is_none());
        let view = RingView {
            state,
            flights: store.shown_flights(),
            layout: &self.layout,
            now_micros,
            shown_micros,
            is_still,
            selected: canvas_view.selected.filter(|_| !asks && !store.is_touring()),
            hovered: canvas_view.hovered_link,
        };
        if self.ring.size().0 > 0.0 {
            let mut paint = |view: &RingView<'_>, picture: &mut Picture, surface: &mut Surface| {
                ring::draw(view, &mut self.labels, picture);
                if let Some(states) = store.twin_states() {
                    mark_differences(states, view.layout, picture);
                }
                callout::draw(self.callout, view.layout, picture);
                surface.paint(picture, canvas_view.theme);
            };
            paint(&view, &mut self.ring_picture, &mut self.ring);
            if let (Some((surface, layout)), Some((_, twin))) = (&mut self.twin, &store.twin)
                && let Some(state) = twin.shown_state()
            {
                let view = RingView { state, flights: twin.shown_flights(), layout, ..view };
                paint(&view, &mut self.picture, surface);
            }
        }
        // If nothing moves, this is the last frame for now, so everything is drawn.
        let is_due = |frames: u32| self.frame.is_multiple_of(frames) || !store.moves();
        if is_due(FRAMES_PER_DESCRIPTION) {
            describe_clients(&view);
        }
        if is_due(FRAMES_PER_LANES) && self.log.size().1 > 0.0 {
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
        let is_tape_due = is_due(FRAMES_PER_TAPE) && self.tape.size().0 > 0.0;
        if let Some(state) = store.tape_state().filter(|_| is_tape_due) {
            let now_micros = store.clock.now(page_millis);
            let view = TapeView {
                state,
                moment_micros: store.moment.as_ref().map(|moment| moment.at_micros),
                now_micros,
                until_micros: canvas_view.tape_until.unwrap_or(now_micros),
                span_micros: canvas_view.tape_span_micros,
                is_fogged: find(".fogged").is_some(),
                size: self.tape.size(),
            };
            tape::draw(&view, &mut self.labels, &mut self.picture);
            self.tape.paint(&self.picture, canvas_view.theme);
        }
        self.frame = self.frame.wrapping_add(1);
        drop(canvas_view);
        self.publish(&store);
    }

    /// Writes the numbers that tests read into attributes of the canvases.
    fn publish(&mut self, store: &Store) {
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
        let gap = store
            .shown_state()
            .and_then(|state| state.tape.gaps.back())
            .map(|gap| gap.micros() / 1_000);
        if self.published_gap != gap {
            self.published_gap = gap;
            let text = gap.map(|millis| millis.to_string()).unwrap_or_default();
            self.tape.canvas().set_attribute("data-gap-millis", &text).ok(); // The name is valid.
        }
    }
}

/// Moves the store to this time of the page. Returns whether the picture stands still.
fn advance(store: &mut Store, page_millis: f64) -> bool {
    store.advance(page_millis);
    let is_held = store.past_micros().is_some() || store.pace.is_some_and(|pace| pace.paused);
    let is_still = is_held && !store.tour.is_playing();
    if is_still {
        store.lens.stand_still(store.newest_index());
    }
    is_still
}

/// Describes the clients of the picture to screen readers.
fn describe_clients(view: &RingView<'_>) {
    let Some(element) = find("#ring-clients") else { return };
    let requests = clients::requests(view.state, view.now_micros, view.is_still);
    let mut label = String::new();
    for text in clients::descriptions(view.state, requests) {
        label.push_str(&text);
        label.push_str(". ");
    }
    element.set_attribute("aria-label", &label).ok(); // The name is valid.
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
            match frames.borrow().as_ref().and_then(|frames| frames.ring_target(&event)) {
                Some(RingTarget::Link(link)) => act.emit(Action::Toggle(link)),
                Some(RingTarget::Held(_, number)) => {
                    act.emit(Action::SendCommand(Command::Held {
                        number,
                        order: HeldOrder::Release,
                    }));
                }
                Some(RingTarget::Member(no)) => act.emit(Action::Select(no)),
                None => {}
            }
        })
    };
    let over_ring = {
        let (frames, canvas_view) = (Rc::clone(frames), Rc::clone(canvas_view));
        Callback::from(move |event: PointerEvent| {
            let target = frames.borrow().as_ref().and_then(|frames| frames.ring_target(&event));
            let link = match target {
                Some(RingTarget::Link(link) | RingTarget::Held(link, _)) => Some(link),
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
            let entry = frames.borrow().as_ref().and_then(|frames| frames.entry_at(&event));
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
            let pointed = frames.borrow().as_ref().and_then(|frames| frames.moment_at(&event));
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
    if let Some(ring) = find("#ring-box") {
        ring.class_list().toggle_with_force("on-link", on).ok(); // The class's name is valid.
    }
}

fn surface(selector: &str) -> Option<Surface> {
    Surface::new(find(selector)?.dyn_into::<HtmlCanvasElement>().ok()?)
}

/// Fits a ring's layout to the size of its canvas and to the members.
fn fit_layout(layout: &mut RingLayout, size: (f32, f32), store: &Store, has_meter: bool) {
    let states = store.shown_state().into_iter();
    let members: Vec<_> = states.flat_map(|state| state.members.keys().copied()).collect();
    let placed = layout.circles.iter().map(|(no, ..)| *no);
    // A hidden ring has no size; it keeps its layout.
    let is_same = (layout.size, layout.has_meter) == (size, has_meter);
    if size.0 > 0.0 && !(is_same && placed.eq(members.iter().copied())) {
        *layout = RingLayout::new(&members, size, has_meter);
    }
}
