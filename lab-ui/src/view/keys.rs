//! The page's help: the list of its keys.

use yew::prelude::*;

use super::{Action, MemberAction};

/// Keys for the time, and their effects.
const TIME_KEYS: [(&str, &str); 8] = [
    ("Space", "pause or go on; in a lab on real processes: hold the picture"),
    (".", "one event, in a simulated lab or a recording"),
    (", .", "previous, next step of slow motion; Space plays it, Escape ends it"),
    ("+ −", "faster, slower, in a simulated lab or a recording"),
    ("J K", "previous, next election, fault or lost write"),
    ("N", "back to now, or to the end of a recording"),
    ("G", "go on from the shown moment, in a simulated lab"),
    ("?", "this list"),
];

/// Keys for all other things.
const OTHER_KEYS: [(&str, &str); 2] =
    [("← →", "from a member's button to the next one"), ("/", "open the terminal")];

/// Properties of [`Keys`].
#[derive(Clone, PartialEq, Properties)]
pub struct KeysProps {
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The list of keys.
#[component]
pub fn Keys(props: &KeysProps) -> Html {
    let row = |key: &'static str, effect: &'static str| {
        html! { <div key={key}><dt>{key}</dt><dd>{effect}</dd></div> }
    };
    let members = MemberAction::all().map(|action| row(action.key(), action.name(None)));
    let close = props.on_action.reform(|_: MouseEvent| Action::ShowKeys(false));
    html! {
        <section class="keys" id="keys" aria-label="Keyboard">
            <h2 class="heading"><span>{"Time"}</span>
                <button type="button" class="button" onclick={close} aria-keyshortcuts="Escape">{"Close"}</button>
            </h2>
            <dl>{for TIME_KEYS.map(|(key, effect)| row(key, effect))}</dl>
            <h2 class="heading"><span>{"The selected member"}</span></h2>
            <dl class="two">{for members}</dl>
            <h2 class="heading"><span>{"Other"}</span></h2>
            <dl>{for OTHER_KEYS.map(|(key, effect)| row(key, effect))}</dl>
        </section>
    }
}
