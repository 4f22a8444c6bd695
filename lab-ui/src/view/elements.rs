//! Finds and focuses elements, and measures and places them in the units of the canvases: 1/16 rem.

use wasm_bindgen::JsCast as _;
use web_sys::HtmlElement;

use crate::scene::{Point, geometry::Area};

/// Returns the first element that matches a selector.
pub(super) fn find(selector: &str) -> Option<HtmlElement> {
    web_sys::window()?.document()?.query_selector(selector).ok()??.dyn_into().ok()
}

/// Returns the attribute `data-do` of the element that was clicked, or of an element around it.
pub(super) fn clicked(event: &web_sys::MouseEvent) -> Option<String> {
    let target: web_sys::Element = event.target()?.unchecked_into();
    target.closest("[data-do]").ok()??.get_attribute("data-do")
}

/// Calls a function once, after this time.
pub(super) fn after(millis: i32, callback: yew::Callback<()>) {
    let call = wasm_bindgen::closure::Closure::once_into_js(move || callback.emit(()));
    // Fails only while the window closes.
    web_sys::window().map(|it| {
        it.set_timeout_with_callback_and_timeout_and_arguments_0(call.unchecked_ref(), millis)
    });
}

/// Gives the focus to the first element that matches a selector.
pub(crate) fn focus(selector: &str) {
    if let Some(element) = find(selector) {
        element.focus().ok(); // An element that cannot be focused stays as it is.
    }
}

/// Returns the number of CSS pixels in one unit. It grows with the size of the text.
pub(super) fn zoom() -> f32 {
    let width = find("#one-rem").map(|ruler| ruler.get_bounding_client_rect().width() as f32);
    width.filter(|width| *width > 0.0).map_or(1.0, |width| width / 16.0)
}

/// Returns the area of an element, from the upper left corner of `origin`.
pub(super) fn area_of(element: &HtmlElement, origin: &HtmlElement, zoom: f32) -> Area {
    let (own, origin) = (element.get_bounding_client_rect(), origin.get_bounding_client_rect());
    let units = |pixels: f64| pixels as f32 / zoom;
    let corner = Point::new(units(own.x() - origin.x()), units(own.y() - origin.y()));
    Area::new(corner, units(own.width()), units(own.height()))
}

/// Sets a length that is not negative.
///
/// The page never formats floats with the standard library, because this would add 5 kB to the
/// page.
pub(super) fn set_length(element: &HtmlElement, property: &str, units: f32) {
    let thousandths = (units * 62.5) as u32;
    set_style(element, property, &format!("{}.{:03}rem", thousandths / 1_000, thousandths % 1_000));
}

/// Sets a style through the object model, because the content security policy forbids style
/// attributes. The browser does no work if the value is the same as before.
pub(super) fn set_style(element: &HtmlElement, property: &str, value: &str) {
    element.style().set_property(property, value).ok(); // The browser ignores an invalid value.
}
