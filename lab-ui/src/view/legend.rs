//! The legend: a small drawing of each sign of the ring, the log lanes and the tape, with its
//! meaning.

use yew::prelude::*;

/// A drawing of 32 by 28 units and its meaning. The drawing is a list of SVG paths, each with its
/// classes.
type Sign = (&'static [(&'static str, &'static str)], &'static str);

const OUTER: &str = "M16 2a12 12 0 1 0 .01 0";
const MEMBER: &str = "M16 5.5a8.5 8.5 0 1 0 .01 0";
const DOT: &str = "M16 11a3 3 0 1 0 .01 0";
const DIAMOND: &str = "M16 7l7 7-7 7-7-7z";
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
    (
        &[
            ("term0 dashed", OUTER),
            ("term0 full", "M12 12a2 2 0 1 0 .01 0"),
            ("term0 thin", "M20 12a2 2 0 1 0 .01 0"),
        ],
        "Candidate. A full dot is a vote for it, a cross a refusal.",
    ),
    (&[("term0", BOX)], "Learner. It receives the log and has no vote."),
    (&[("faint dashed", OUTER), ("fault", CROSS)], "Dead: its process does not run."),
    (
        &[("faint dashed", OUTER), ("fault", "M13.5 10v8m5-8v8")],
        "Paused: its process stands still.",
    ),
];

const MESSAGES: &[Sign] = &[
    (&[("term0 full", DOT)], "A heartbeat, or its answer."),
    (&[("term0 full", DIAMOND)], "Log entries."),
    (&[("term0 thin", DIAMOND)], "The answer to entries, or a message without new entries."),
    (&[("term0", MEMBER), ("term0 full", DOT)], "A request for a vote. Dashed: a pre-vote."),
    (&[("term0", MEMBER), ("term0", "M12 14h8m-4-4v8")], "A vote. With a minus: refused."),
    (&[("term0", MEMBER), ("term0 thin", CROSS)], "A handover of the leadership."),
    (&[("term0 full", "M11 9h10v10H11z")], "A part of a snapshot."),
    (&[("full", "M12 12h8v4h-8z")], "A write that a follower passes to the leader."),
    (&[("muted full", DOT)], "Another message, for example for a read."),
    (&[("fault", CROSS)], "A lost message."),
    (&[("term0 dashed wide", "M1 14h30")], "A busy link, with its messages a second."),
    (&[("fault dashed", "M1 14h11m19 0H20"), ("fault", "M13 8v12m6-12v12")], "A cut link."),
    (&[("fault dashed thin", "M1 14h30")], "A slow or disturbed link."),
];

const CLIENTS: &[Sign] = &[
    (&[("faint dotted", "M16 2v24")], "The clients can use this member."),
    (&[("holds full", DOT)], "Ok: the request succeeded."),
    (&[("unknown thin", DOT)], "The request waits for an answer."),
    (
        &[("unknown thin", "M13 11a3 3 0 1 1 3 3v2m0 2v2")],
        "Unknown: no answer came. A write may or may not have happened.",
    ),
    (&[("fault thin", CROSS)], "Failed: the request had no effect."),
];

const LOG: &[Sign] = &[
    (
        &[("term0 full", BOX), ("paper", "M12.5 10h7l-5 9")],
        "A committed entry. The number is its term. Hold the picture to see single entries.",
    ),
    (&[("term0", BOX)], "Not known to be committed: it may still be lost."),
    (&[("term0 dashed", BOX)], "Not on the disk yet."),
    (
        &[("faint thin", "M5 13l8-8M5 21L21 5M11 23L27 7m-8 16 8-8")],
        "Compacted: dropped from the log.",
    ),
    (&[("", "M16 2v24")], "The leader has committed the entries up to this line."),
    (&[("term0 full", "M9 5h14v13H9z"), ("faint", "M4 23h24")], "Underlined: applied to the data."),
];

const TAPE: &[Sign] = &[
    (&[("fault full", BAR)], "A fault. Filled: a member is down."),
    (&[("term0 ground", BAR)], "A leader and its term."),
    (&[("holds", BARS)], "Writes that succeed. Reads are under the line."),
    (&[("unknown", BARS)], "Requests wait, and none succeeds."),
    (&[("fault", "M11 11v6m5-6v6m5-6v6")], "Requests failed, or their outcome is unknown."),
    (&[("muted thin", "M2 18l8-2 6-8 6 9 8 1")], "The time that a write takes."),
];

const SECTIONS: [(&str, &[Sign]); 5] = [
    ("Members", MEMBERS),
    ("Messages and links", MESSAGES),
    ("Clients", CLIENTS),
    ("Log", LOG),
    ("Tape of time", TAPE),
];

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
