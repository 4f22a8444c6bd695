//! The buttons that set the interval of the lab's backups.

use lab_protocol::Command;
use yew::prelude::*;

use super::Action;

/// Names and lengths of the intervals, in milliseconds.
const INTERVALS: [(&str, u64); 5] =
    [("Off", 0), ("1 s", 1_000), ("10 s", 10_000), ("1 min", 60_000), ("1 h", 3_600_000)];

/// Number of good backups that are kept: the default of `raft-ctl backup`.
const KEEP: u32 = 48;

/// Renders the buttons. `current_millis` is 0 while no backups are taken.
pub fn render(current_millis: u64, disabled: bool, on_action: &Callback<Action>) -> Html {
    let buttons = INTERVALS.iter().map(|&(name, every_millis)| {
        let onclick = on_action.reform(move |_: MouseEvent| {
            Action::SendCommand(Command::SetBackups { every_millis, keep: KEEP, verify: true })
        });
        html! {
            <button type="button" class="segment" {onclick} {disabled}
                aria-pressed={(every_millis == current_millis).to_string()}>{name}</button>
        }
    });
    html! {
        <section class="group" aria-label="Time between backups">
            <h2 class="heading">{"Time between backups"}</h2>
            <span class="segments">{for buttons}</span>
        </section>
    }
}
