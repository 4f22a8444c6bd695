//! The legend: a small drawing of each sign of the picture and the tape, with its meaning.

use yew::prelude::*;

/// A drawing of 32 by 28 units and its meaning. The drawing is a list of SVG paths, each with its
/// classes.
type Sign = (&'static [(&'static str, &'static str)], &'static str);

const OUTER: &str = "M16 2a12 12 0 1 0 .01 0";
const MEMBER: &str = "M16 5.5a8.5 8.5 0 1 0 .01 0";
const DOT: &str = "M16 11a3 3 0 1 0 .01 0";
const CROSS: &str = "M12 10l8 8m0-8-8 8";
const BOX: &str = "M7 5h18v18H7z";
const BAR: &str = "M2 8h28v12H2z";
const BARS: &str = "M6 24V8m5 16V8m5 16V8m5 16V8m5 16V8";

const MEMBERS: &[Sign] = &[
    (&[("term0 ground", MEMBER), ("term0", OUTER)], "Leader. The colour stands for its term."),
    (
        &[("term0", MEMBER), ("faint thin", "M16 2A12 12 0 1 1 4 14")],
        "Follower. The arc is its election timer; a heartbeat fills it again.",
    ),
    (&[("term0 dashed", OUTER)], "Candidate. It asks for votes."),
    (&[("term0", BOX)], "Learner. It receives the log and has no vote."),
    (&[("faint dashed", OUTER)], "Its process does not run, or is paused."),
    (
        &[("full", "M22 20L8 15l9-9z")],
        "The member that the text is about, or that differs in a twin.",
    ),
    (&[("term0 ground", BAR)], "An outline joins the members of a majority, or of a side."),
];

const MESSAGES: &[Sign] = &[
    (&[("term0 thin", DOT)], "Heartbeats, or their answers."),
    (&[("term0 full", DOT)], "Entries, or other messages."),
    (&[("term0 full", BAR)], "One message on its way."),
    (&[("fault dashed", "M1 14h8m22 0h-8"), ("fault", CROSS)], "A cut link."),
    (&[("fault", "M14 2l4 6-4 6 4 6-4 6")], "A partition: no message passes."),
    (&[("unknown dotted", "M1 14h30")], "A slow or disturbed link."),
];

const LOG: &[Sign] = &[
    (&[("term0 full", BOX)], "A committed entry. Colour and number are its term."),
    (&[("term0", BOX)], "Not known to be committed: it may still be lost."),
    (&[("term0 dashed", BOX)], "Not on the disk yet."),
    (
        &[("faint thin", "M5 13l8-8M5 21L21 5M11 23L27 7m-8 16 8-8")],
        "Compacted: dropped from the log.",
    ),
];

const TAPE: &[Sign] = &[
    (&[("fault full", BAR)], "A fault. Filled: a member is down."),
    (&[("term0 ground", BAR)], "A leader and its term."),
    (&[("holds", BARS)], "Writes that succeed. Reads are under the line."),
    (&[("unknown", BARS)], "Requests wait, and none succeeds."),
    (&[("fault", "M11 11v6m5-6v6m5-6v6")], "Requests failed, or their outcome is unknown."),
    (&[("muted thin", "M2 18l8-2 6-8 6 9 8 1")], "The time that a write takes."),
];

const SECTIONS: [(&str, &[Sign]); 4] =
    [("Members", MEMBERS), ("Messages and links", MESSAGES), ("Log", LOG), ("Tape of time", TAPE)];

/// The legend, closed at first.
#[component]
pub fn Legend() -> Html {
    let sign = |&(paths, meaning): &Sign| {
        let paths = paths.iter().map(|&(class, d)| html! { <path {class} {d} /> });
        html! { <li><svg viewBox="0 0 32 28" aria-hidden="true">{for paths}</svg>{meaning}</li> }
    };
    let sections = SECTIONS.iter().map(|&(name, signs)| {
        html! { <><h2 class="heading">{name}</h2><ul>{for signs.iter().map(sign)}</ul></> }
    });
    let close = |event: KeyboardEvent| {
        let open = super::elements::find(".legend[open] summary");
        if let Some(summary) = open.filter(|_| event.key() == "Escape") {
            summary.click();
            summary.focus().ok(); // A summary can always have the focus.
        }
    };
    html! {
        <details class="legend" onkeydown={close}>
            <summary class="button">{"Legend"}</summary>
            <section aria-label="Legend" tabindex="0">{for sections}</section>
        </details>
    }
}
