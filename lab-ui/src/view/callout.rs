//! The words of a lesson's decisive moment, beside their subject on the ring.
//!
//! Yew renders the words hidden. The drawing loop then measures and places them.

use lab_protocol::{KeyMoment, MemberNo};
use web_sys::HtmlElement;
use yew::prelude::*;

use super::{
    elements::{area_of, find, set_length, set_style},
    marks,
};
use crate::scene::{
    Picture,
    callout::{self, Callout},
    geometry::{Area, RingLayout},
};

/// The widths that are tried, the best first.
const WIDTHS: [f32; 5] = [264.0, 232.0, 200.0, 340.0, 168.0];

/// The elements over the ring that the words must not cover.
const CONTROLS: [&str; 4] = ["#quorum", ".legend summary", ".views .segments", "#past"];

/// Renders the words. The lesson's card has them too, so screen readers do not need them.
pub fn render(moment: &KeyMoment) -> Html {
    let lines = moment.text.lines().map(|line| html! { <p>{marks::highlighted(line)}</p> });
    html! {
        <div class="callout" key={moment.at_micros} aria-hidden="true"
            data-beside={moment.beside.map(|no| no.0.to_string())}>{for lines}</div>
    }
}

/// Places the words, unless they were placed for the same text and sizes; then returns `earlier`.
/// `picture` has the marks of the ring.
pub(super) fn place(
    earlier: Callout,
    layout: &RingLayout,
    picture: &Picture,
    zoom: f32,
) -> Callout {
    let (Some(words), Some(ring)) = (find(".callout"), find("#ring")) else {
        return Callout::default();
    };
    let controls = CONTROLS.iter().filter_map(|selector| find(selector));
    let mut taken: Vec<_> = controls.map(|control| area_of(&control, &ring, zoom)).collect();
    taken.extend(picture.text_areas());
    // This sum changes with the text, with the sizes, and when something else moves.
    let edges: f32 = taken.iter().map(|area| area.right + area.bottom).sum();
    let length = words.text_content().map_or(0, |text| text.len());
    let inputs = (((edges + layout.size.0 + layout.size.1) * zoom) as usize + length).to_string();
    if words.get_attribute("data-placed").as_ref() == Some(&inputs) {
        return earlier;
    }
    words.set_attribute("data-placed", &inputs).ok(); // The name is valid.
    let beside = words.get_attribute("data-beside").and_then(|no| no.parse().ok()).map(MemberNo);
    let mut best: Option<(Area, f32)> = None;
    for width in WIDTHS {
        set_length(&words, "width", width);
        let height = words.offset_height() as f32 / zoom;
        // In a narrow window the style sheet hides the words, so they have no height.
        let found = (height > 0.0).then(|| callout::place(layout, beside, (width, height), &taken));
        // A worse width must give a clearly better place.
        let is_better = |(_, cost): &(Area, f32)| best.is_none_or(|(_, best)| cost + 24.0 < best);
        best = found.flatten().filter(is_better).or(best);
    }
    let area = best.map(|(area, _)| area);
    show(&words, area);
    Callout { beside, words: area }
}

fn show(words: &HtmlElement, area: Option<Area>) {
    set_style(words, "visibility", if area.is_some() { "visible" } else { "hidden" });
    let Area { left, top, right, .. } = area.unwrap_or_default();
    set_length(words, "left", left);
    set_length(words, "top", top);
    set_length(words, "width", right - left);
}
