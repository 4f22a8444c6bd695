//! Shows the page in the user's language.

/// The languages: the code of each, and its own name.
pub const LANGUAGES: [(&str, &str); 1] = [("en", "English")];

/// Loads the user's language. The page is rendered after this.
pub async fn start() {
    std::future::ready(()).await;
}

/// Returns the code of the language that is shown.
pub fn current() -> &'static str {
    LANGUAGES[0].0
}

/// Saves the user's choice, and shows the page in this language.
pub fn choose(_code: &str) {}

/// Returns an English text in the user's language, for a canvas.
pub fn translated(text: &str) -> std::borrow::Cow<'_, str> {
    text.into()
}
