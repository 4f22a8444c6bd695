//! The panel that shares a run with other people.

use wasm_bindgen::JsCast as _;
use web_sys::{HtmlDocument, HtmlInputElement};
use yew::prelude::*;

use super::Action;
use crate::model::wording;

/// Length of an address above which mail and chat programs may cut it.
const LONG_ADDRESS: usize = 2_000;

/// Renders the panel. `address` is a moment of a simulated lab, and the fragment that opens it.
pub fn render(address: Option<&(u64, String)>, on_action: &Callback<Action>) -> Html {
    let close = on_action.reform(|_: MouseEvent| Action::ShowShare(false));
    html! {
        <section class="keys share" id="share" aria-label="Share">
            <h2 class="heading"><span>{"Share this run"}</span>
                <button type="button" class="button" id="close-share" onclick={close}
                    aria-keyshortcuts="Escape">{"Close"}</button>
            </h2>
            if let Some((at_micros, fragment)) = address {
                {render_address(*at_micros, fragment)}
            }
        </section>
    }
}

fn render_address(at_micros: u64, fragment: &str) -> Html {
    let page = web_sys::window().and_then(|window| window.location().href().ok());
    let page = page.unwrap_or_default();
    let address = format!("{}#{fragment}", page.split('#').next().unwrap_or_default());
    let mut text = format!(
        "This address contains the seed, the settings and your commands. It repeats the run in any \
         browser, and pauses at {}.",
        wording::clock(at_micros)
    );
    if address.len() > LONG_ADDRESS {
        text.push_str(" Some programs cut an address of this length; a file is safer.");
    }
    let copy = |_: MouseEvent| {
        copy_address();
    };
    html! {
        <div class="card">
            <p class="sub">{text}</p>
            <input class="field" id="address" readonly=true aria-label="Address" value={address} />
            <button type="button" class="button strong" id="copy-address" onclick={copy}>{"Copy address"}</button>
            <p class="sub" id="copied" role="status"></p>
        </div>
    }
}

/// Copies the address. The newer clipboard API is not used, because it needs HTTPS.
fn copy_address() -> Option<()> {
    let document: HtmlDocument = web_sys::window()?.document()?.unchecked_into();
    document.get_element_by_id("address")?.unchecked_into::<HtmlInputElement>().select();
    let result = match document.exec_command("copy") {
        Ok(true) => "Copied.",
        _ => "The address is selected: copy it with the keyboard.",
    };
    document.get_element_by_id("copied")?.set_text_content(Some(result));
    Some(())
}
