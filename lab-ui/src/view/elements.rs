//! Finds, focuses and measures elements, and sets their styles.

use wasm_bindgen::{JsCast as _, closure::Closure};
use web_sys::{Element, HtmlElement, ResizeObserver};
use yew::prelude::*;

/// Returns the first element that matches a selector.
pub(super) fn find(selector: &str) -> Option<HtmlElement> {
    web_sys::window()?.document()?.query_selector(selector).ok()??.dyn_into().ok()
}

/// Returns a callback that ignores the second half of a double click, which would skip a move or
/// make the next one. Two quick touches on neighbouring buttons count as a double click too, but
/// both are meant.
pub(super) fn single_click(callback: Callback<()>) -> Callback<MouseEvent> {
    Callback::from(move |event: MouseEvent| {
        let pointer = event.dyn_ref::<PointerEvent>();
        if event.detail() < 2 || pointer.is_some_and(|pointer| pointer.pointer_type() == "touch") {
            callback.emit(());
        }
    })
}

/// Calls a function once, after this time.
pub(super) fn after(millis: i32, callback: Callback<()>) {
    let call = Closure::once_into_js(move || callback.emit(()));
    // Fails only while the window closes.
    web_sys::window().map(|window| {
        window.set_timeout_with_callback_and_timeout_and_arguments_0(call.unchecked_ref(), millis)
    });
}

/// Gives the focus to the first element that matches a selector.
pub(crate) fn focus(selector: &str) {
    if let Some(element) = find(selector) {
        element.focus().ok(); // An element that cannot be focused stays as it is.
    }
}

/// Scrolls the parent of an element to it, unless the element begins in the upper half of the parent.
/// A parent without a scroll bar stays as it is, and so does the window.
pub(crate) fn scroll_parent_to(selector: &str) {
    let Some(element) = find(selector) else { return };
    let Some(parent) = element.parent_element() else { return };
    let below = element.get_bounding_client_rect().top() - parent.get_bounding_client_rect().top();
    if !(0.0..f64::from(parent.client_height()) / 2.0).contains(&below) {
        parent.scroll_by_with_x_and_y(0.0, below);
    }
}

/// Returns the number of CSS pixels in one rem. It grows with the size of the text.
pub(super) fn pixels_per_rem() -> f32 {
    let size = || {
        let window = web_sys::window()?;
        let style = window.get_computed_style(&window.document()?.document_element()?).ok()??;
        style.get_property_value("font-size").ok()?.strip_suffix("px")?.parse().ok()
    };
    size().unwrap_or(16.0)
}

/// Calls a function after each change of an element's size, until it is dropped.
pub(super) struct SizeWatch {
    observer: ResizeObserver,
    _on_change: Closure<dyn Fn()>,
}

impl SizeWatch {
    /// Starts to watch; `None` if the browser cannot.
    pub(super) fn start(element: &Element, on_change: impl Fn() + 'static) -> Option<Self> {
        let on_change = Closure::<dyn Fn()>::new(on_change);
        let observer = ResizeObserver::new(on_change.as_ref().unchecked_ref()).ok()?;
        observer.observe(element);
        Some(Self { observer, _on_change: on_change })
    }
}

impl Drop for SizeWatch {
    fn drop(&mut self) {
        self.observer.disconnect();
    }
}

/// Returns the width and the height of an element in rem; `None` until it is shown.
#[hook]
pub(super) fn use_size(node: &NodeRef) -> Option<(f32, f32)> {
    let size = use_state_eq(|| None);
    let set_size = size.setter();
    use_effect_with(node.clone(), move |node| {
        let element = node.cast::<Element>();
        let measure = {
            let element = element.clone();
            move || {
                if let Some(shown) = element.as_ref().filter(|shown| shown.client_width() > 0) {
                    let in_rem = |pixels: i32| pixels as f32 / pixels_per_rem();
                    set_size
                        .set(Some((in_rem(shown.client_width()), in_rem(shown.client_height()))));
                }
            }
        };
        measure();
        let watch = element.and_then(|element| SizeWatch::start(&element, measure));
        move || drop(watch)
    });
    *size
}

/// Sets a style through the object model, because the content security policy forbids style
/// attributes. The browser does no work if the value is the same as before.
pub(super) fn set_style(element: &HtmlElement, property: &str, value: &str) {
    element.style().set_property(property, value).ok(); // The browser ignores an invalid value.
}
