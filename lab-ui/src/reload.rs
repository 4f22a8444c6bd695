//! Values that survive a reload of the page, but not a new visit of the same address.
//!
//! They are in the session storage, under a number that is kept in the entry of the browser's
//! history. A new entry has no number, and [`crate::feed::replace_fragment`] removes it.

use web_sys::Storage;

/// Returns a value, unless it is missing or empty.
pub fn get(name: &str) -> Option<String> {
    let (storage, key) = place(name)?;
    storage.get_item(&key).ok()?.filter(|value| !value.is_empty())
}

/// Returns a number of a run.
pub fn number(run: &str, name: &str) -> Option<u64> {
    get(&format!("{run}.{name}"))?.parse().ok()
}

/// Keeps a value. If the storage is full or forbidden, a reload loses it.
pub fn set(name: &str, value: &str) {
    place(name).map(|(storage, key)| storage.set_item(&key, value));
}

/// Keeps a number of a run.
pub fn set_number(run: &str, name: &str, number: u64) {
    set(&format!("{run}.{name}"), &number.to_string());
}

fn place(name: &str) -> Option<(Storage, String)> {
    // The tests of the views run without a browser.
    let window = cfg!(target_family = "wasm").then(web_sys::window)??;
    let history = window.history().ok()?;
    if !history.state().ok()?.is_string() {
        history.replace_state(&(js_sys::Date::now() as u64).to_string().into(), "").ok()?;
    }
    let visit = history.state().ok()?.as_string()?;
    Some((window.session_storage().ok()??, format!("raftlab.{visit}.{name}")))
}
