//! Shows the page in the user's language.
//!
//! All code composes English texts, and recordings contain them. They are translated at the edge,
//! by the catalog in `lab-ui/messages`:
//!
//! | file | job |
//! |---|---|
//! | `language.js` | chooses the language, and translates every text that enters the document |
//! | `language/catalog.js` | matches a text against the catalog; an English page does not load it |
//! | `language/glossary.js` | finds the words of the glossary, and shows their definitions |
//! | `language/replaced.js` | keeps the page working while the browser translates it |
//!
//! A component needs this module only for a text on a canvas, or one that it splits into nodes.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use js_sys::Promise;
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use yew::prelude::*;

/// The code of the language in which all texts are written.
const ENGLISH: &str = "en";

/// The languages: the code of each, and its own name.
pub const LANGUAGES: [(&str, &str); 2] = [(ENGLISH, "English"), ("de", "Deutsch")];

#[wasm_bindgen(module = "/src/language.js")]
extern "C" {
    #[wasm_bindgen(js_name = startLanguage)]
    fn start_language(codes: &str) -> Promise;

    #[wasm_bindgen(js_name = chooseLanguage)]
    fn choose_language(code: &str) -> Promise;

    #[wasm_bindgen(js_name = shownLanguage)]
    fn shown_language() -> String;

    fn translate(text: &str) -> String;

    #[wasm_bindgen(js_name = markWords)]
    fn mark_words(text: &str) -> String;
}

thread_local! {
    static CURRENT: Cell<&'static str> = const { Cell::new(ENGLISH) };

    /// The components that are rendered again when the language changes.
    static USERS: RefCell<Vec<Weak<UseForceUpdateHandle>>> = const { RefCell::new(Vec::new()) };
}

/// Loads the user's language. The page is rendered after this.
pub async fn start() {
    let mut codes = String::new();
    for (code, _) in LANGUAGES {
        codes.extend([code, " "]);
    }
    follow(start_language(codes.trim_end())).await;
}

/// Returns the code of the language that is shown.
pub fn current() -> &'static str {
    CURRENT.get()
}

/// Like [`current`], and renders the component again when the language changes.
#[hook]
pub fn use_language() -> &'static str {
    let update = use_force_update();
    use_memo((), |()| {
        let update = Rc::new(update);
        USERS.with_borrow_mut(|users| {
            users.retain(|user| user.strong_count() > 0);
            users.push(Rc::downgrade(&update));
        });
        update
    });
    current()
}

/// Saves the user's choice, and shows the page in this language. The run goes on.
pub fn choose(code: &str) {
    spawn_local(follow(choose_language(code)));
}

/// Waits until the script has changed the language, and then updates the components.
async fn follow(change: Promise) {
    JsFuture::from(change).await.ok(); // After an error the script shows the old language.
    let shown = shown_language();
    CURRENT.set(LANGUAGES.iter().find(|(code, _)| *code == shown).map_or(ENGLISH, |it| it.0));
    for user in USERS.with_borrow(Vec::clone).iter().filter_map(Weak::upgrade) {
        user.force_update();
    }
}

/// Returns an English text in the user's language.
pub fn translated(text: &str) -> Cow<'_, str> {
    if current() == ENGLISH { text.into() } else { translate(text).into() }
}

/// Returns a translated text with the character U+001F around some words of the glossary.
pub fn with_marked_words(text: &str) -> String {
    // Tests on the host have no script.
    if cfg!(target_arch = "wasm32") { mark_words(text) } else { text.to_owned() }
}
