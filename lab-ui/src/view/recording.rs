//! The card of a page that shows a file instead of a lab.

use yew::prelude::*;

use super::Action;

/// Renders the card. With `can_go_on`, a simulated lab can repeat the run.
pub fn render(can_go_on: bool, on_action: &Callback<Action>) -> Html {
    let go_on = on_action.reform(|_: MouseEvent| Action::Branch);
    let close = on_action.reform(|_: MouseEvent| Action::CloseFile);
    html! {
        <div class="acts group">
            if can_go_on {
                <button type="button" class="button" id="branch" onclick={go_on} aria-keyshortcuts="G"
                    title="A simulated lab repeats the run up to this moment.">{"Go on from here"}</button>
            }
            <button type="button" class="button" id="close-file" onclick={close}>{"Close the file"}</button>
        </div>
    }
}
