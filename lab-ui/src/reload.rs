//! Values that survive a reload of the page, but not a new visit of the same address.
//!
//! They are in the session storage, under a number that is kept in the entry of the browser's
//! history. A new entry has no number, and [`crate::feed::replace_fragment`] removes it.

use std::cell::RefCell;

use web_sys::Storage;

thread_local! {
    /// The number is read once for each lab: after a click on a link, the old one still runs for
    /// a moment under the next entry of the history.
    static VISIT: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// From now on, the values are those of the present entry of the history.
pub fn begin_visit() {
    VISIT.set(number_of_visit());
}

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
    let visit = VISIT.with_borrow(Clone::clone)?;
    Some((window.session_storage().ok()??, format!("raftlab.{visit}.{name}")))
}

fn number_of_visit() -> Option<String> {
    let history = web_sys::window()?.history().ok()?;
    if !history.state().ok()?.is_string() {
        history.replace_state(&(js_sys::Date::now() as u64).to_string().into(), "").ok()?;
    }
    history.state().ok()?.as_string()
}
