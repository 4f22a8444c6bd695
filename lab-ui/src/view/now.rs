//! The headline: whether clients can write, why not, and the next experiment.

use std::rc::Rc;

use yew::prelude::*;

use super::{Action, marks::highlighted};
use crate::model::{Summary, headline::headline};

/// Properties of [`Now`].
#[derive(Clone, PartialEq, Properties)]
pub struct NowProps {
    /// Content of all panels.
    pub summary: Rc<Summary>,
    /// A lesson or drill says what to do next, so the headline suggests nothing.
    pub guided: bool,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The card with the headline.
#[component]
pub fn Now(props: &NowProps) -> Html {
    let (title, text) = headline(&props.summary);
    html! {
        <section class="card now" aria-label="Now">
            <p class="question">{highlighted(&title)}</p>
            <p class="sub">{highlighted(&text)}</p>
        </section>
    }
}
