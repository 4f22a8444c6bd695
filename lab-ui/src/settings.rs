//! The user's theme, text size and choice of slow motion. They are attributes of the root element, and are saved in the
//! browser. `boot.js` sets them before the first paint.

use crate::scene::Theme;

/// Media query for dark mode.
pub const DARK_MODE: &str = "(prefers-color-scheme: dark)";

/// Media query for reduced motion.
pub const REDUCED_MOTION: &str = "(prefers-reduced-motion: reduce)";

/// Returns whether a media query matches.
pub fn media_matches(query: &str) -> bool {
    let list = web_sys::window().and_then(|window| window.match_media(query).ok()?);
    list.is_some_and(|list| list.matches())
}

/// Returns the theme that the user has chosen, or else that of the system.
pub fn theme() -> Theme {
    match get("theme").as_str() {
        "dark" => Theme::Dark,
        "light" => Theme::Light,
        _ if media_matches(DARK_MODE) => Theme::Dark,
        _ => Theme::Light,
    }
}

/// Returns the setting `theme`, `text` or `slow-motion`; an empty text if the user has not chosen it.
pub fn get(name: &str) -> String {
    root().and_then(|root| root.get_attribute(&format!("data-{name}"))).unwrap_or_default()
}

/// Changes and saves the setting `theme`, `text` or `slow-motion`. An empty value selects the default.
pub fn set(name: &str, value: &str) {
    let attribute = format!("data-{name}");
    // Both calls fail only for an invalid name.
    root().map(|root| match value {
        "" => root.remove_attribute(&attribute),
        _ => root.set_attribute(&attribute, value),
    });
    if let Some(storage) = web_sys::window().and_then(|window| window.local_storage().ok()?) {
        // If this fails, the choice is not saved.
        storage.set_item(&format!("raftlab.{name}"), value).ok();
    }
}

fn root() -> Option<web_sys::Element> {
    web_sys::window()?.document()?.document_element()
}
