//! Callbacks of the document and of timers, which end with their owner.

use wasm_bindgen::{JsCast as _, closure::Closure};
use web_sys::{Event, EventTarget, Window};
use yew::Callback;

/// A callback that the browser calls until it is dropped.
pub(crate) struct Listener {
    closure: Closure<dyn FnMut(Event)>,
    source: Source,
}

enum Source {
    /// A target, and the name of its event.
    Event(EventTarget, &'static str),
    /// The browser's number of a timer.
    Interval(Window, i32),
}

impl Listener {
    /// Listens to the events of one name.
    pub(crate) fn of_event(
        target: &EventTarget,
        name: &'static str,
        call: Callback<Event>,
    ) -> Self {
        let closure = closure(call);
        // Cannot fail.
        target.add_event_listener_with_callback(name, closure.as_ref().unchecked_ref()).ok();
        Self { closure, source: Source::Event(target.clone(), name) }
    }

    /// Starts a timer that repeats. Returns `None` only while the window closes.
    pub(crate) fn of_interval(window: &Window, millis: i32, call: Callback<Event>) -> Option<Self> {
        let closure = closure(call);
        let function = closure.as_ref().unchecked_ref();
        let timer = window.set_interval_with_callback_and_timeout_and_arguments_0(function, millis);
        Some(Self { closure, source: Source::Interval(window.clone(), timer.ok()?) })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        match &self.source {
            Source::Event(target, name) => {
                let function = self.closure.as_ref().unchecked_ref();
                target.remove_event_listener_with_callback(name, function).ok(); // Cannot fail.
            }
            Source::Interval(window, timer) => window.clear_interval_with_handle(*timer),
        }
    }
}

fn closure(call: Callback<Event>) -> Closure<dyn FnMut(Event)> {
    Closure::new(move |event| call.emit(event))
}
