//! Draws the keys and the logs of a lesson: a few large entries with their content.
//!
//! ```text
//!       Keys     Log  7         8         9
//!  m1   x=1     [x=1  2]  ┆x=9    2┆              filled: the member knows it as committed
//!  m2   x=2     [x=1  2]  [empty  3]  [x=2  3]    the small number is the entry's term
//! ```

use lab_protocol::{KeyMoment, PicturePart, Process};
use lab_state::{LabState, MemberState};

use super::{
    Colour, Picture, Point,
    geometry::{self, Area},
    picture::{Align, Face, FontSize, Look, Pen, Shape},
};
use crate::{
    language::translated,
    model::{
        gauges::Gauge,
        logs::{self, Content},
        parts,
    },
};

const HEADING_FACE: Face = Face::Sans(600, FontSize(24));
const NOTE_FACE: Face = Face::Sans(400, FontSize(23));
const NUMBER_FACE: Face = Face::Mono(400, FontSize(21));

/// Space above the first row and below the last one, in pixels.
const TOP: f32 = 22.0;
const BOTTOM: f32 = 22.0;

/// Largest height of a row, in pixels.
const MAX_ROW: f32 = 48.0;

/// Beyond this height the ring grows only a little, so that the rows stay near the words.
const MAX_RING: f32 = 460.0;

/// Space below the gauges, in pixels.
const MARGIN: f32 = 6.0;

/// Returns the number of rows with keys and entries, and the space around all rows.
fn lanes(state: &LabState) -> (f32, f32) {
    match parts::shows(state, PicturePart::Keys) || parts::shows(state, PicturePart::Entries) {
        true => (state.members.len() as f32, TOP + BOTTOM),
        false => (0.0, 0.0),
    }
}

/// Returns the height of the lanes and the gauges, in pixels. The stage has no height if the page
/// is one column.
pub fn height(state: &LabState, gauges: &[Gauge], stage_height: f32) -> f32 {
    let (lanes, around) = lanes(state);
    let (rows, around) = (lanes + gauges.len() as f32, around + MARGIN);
    let room = (stage_height * 0.38).min(stage_height - geometry::min_height(state.members.len()));
    let needed = around + rows * ((room - around) / rows.max(1.0)).clamp(27.0, MAX_ROW);
    needed.max((stage_height - MAX_RING) * 0.8).round()
}

/// Returns the puts that a text names, such as `x=1`.
fn named_puts(text: &str) -> impl Iterator<Item = &str> {
    let words =
        text.split(|letter: char| !letter.is_alphanumeric() && !['=', '/'].contains(&letter));
    words.filter(|word| word.contains(['=', '/']))
}

/// The drawing of one frame.
struct Lanes<'a> {
    state: &'a LabState,
    /// The put that the held moment names first. Its entries get a frame.
    subject: Option<&'a str>,
    /// Typeface of names, keys and entries.
    face: Face,
    /// Space between a box and its text.
    padding: f32,
    picture: &'a mut Picture,
}

/// Draws the lanes, and the gauges under them.
pub fn draw(
    state: &LabState,
    gauges: &[Gauge],
    (width, height): (f32, f32),
    held: Option<&KeyMoment>,
    picture: &mut Picture,
) {
    picture.clear();
    let (count, around) = lanes(state);
    let row = ((height - around - MARGIN) / (count + gauges.len() as f32).max(1.0)).min(MAX_ROW);
    let (edge, top) = (if width < 520.0 { 10.0 } else { 24.0 }, around + count * row);
    if count > 0.0 {
        draw_lanes(state, (width, top), held.map_or("", |held| &held.text), picture);
    }
    let subject = held.and_then(|held| held.beside).map(|no| no.to_string());
    let area =
        Area { left: edge, top, right: width - edge, bottom: top + row * gauges.len() as f32 };
    super::gauges::draw(gauges, area, &subject.unwrap_or_default(), picture);
}

fn draw_lanes(state: &LabState, (width, height): (f32, f32), words: &str, picture: &mut Picture) {
    let is_narrow = width < 520.0;
    let (edge, name_width, keys_width, min_pitch) =
        if is_narrow { (10.0, 22.0, 40.0, 59.5) } else { (24.0, 40.0, 96.0, 86.0) };
    let (face, padding) = match is_narrow {
        true => (Face::Mono(700, FontSize(23)), 3.0),
        false => (Face::Mono(700, FontSize(30)), 7.0),
    };
    let mut lanes = Lanes { state, subject: named_puts(words).next(), face, padding, picture };
    let row = (height - TOP - BOTTOM) / state.members.len().max(1) as f32;
    let column = |left: f32, width: f32| {
        let area = move |at: u8| Area::new(Point::new(left, TOP + row * f32::from(at)), width, row);
        state.members.values().zip((0..).map(move |at| area(at).grown(-2.5)))
    };
    for (member, area) in column(edge - 2.5 - padding, name_width + 12.0) {
        let colour = if runs(member) { Colour::Ink } else { Colour::Muted };
        lanes.write(area, &member.plan.member.to_string(), face, colour);
    }
    let mut left = edge + name_width;
    if parts::shows(state, PicturePart::Keys) {
        let at = Point::new(left + keys_width / 2.0, TOP - 6.0);
        lanes.picture.text(at, "Keys", HEADING_FACE, Colour::Muted, Align::Middle);
        column(left, keys_width).for_each(|(member, area)| lanes.draw_keys(member, area));
        left += keys_width + 3.0 * padding;
    }
    if !parts::shows(state, PicturePart::Entries) {
        return;
    }
    let room = width - edge - left;
    let count = (room / min_pitch).floor().clamp(1.0, 8.0);
    let (first, pitch) = (logs::first_shown(state, count as u64), room / count);
    let at = Point::new(left + 2.5, TOP - 6.0);
    lanes.picture.text(at, "Log", HEADING_FACE, Colour::Muted, Align::Start);
    for index in first..first + count as u64 {
        let at = Point::new(left + (pitch / 2.0).max(36.0), TOP - 6.0);
        lanes.picture.text(at, index.to_string(), NUMBER_FACE, Colour::Muted, Align::Middle);
        column(left, pitch).for_each(|(member, area)| lanes.draw_entry(member, index, area));
        left += pitch;
    }
    let note = "Filled: known as committed. Small number: term.";
    lanes.picture.text(
        Point::new(edge, height - 7.0),
        note,
        NOTE_FACE,
        Colour::Muted,
        Align::Start,
    );
}

fn runs(member: &MemberState) -> bool {
    matches!(member.process, Process::Up { .. })
}

impl Lanes<'_> {
    fn draw_keys(&mut self, member: &MemberState, area: Area) {
        let (look, ink) = match runs(member) {
            true => (Look::both(Colour::Surface, Pen::new(Colour::Faint, 1.0)), Colour::Ink),
            false => (Look::lined(Pen::dashed(Colour::Faint, 1.0, 3.0, 3.0)), Colour::Muted),
        };
        self.picture.shape(area.shape(5.0), look);
        self.write(area, &logs::keys(self.state, member).join(" "), self.face, ink);
    }

    fn draw_entry(&mut self, member: &MemberState, index: u64, area: Area) {
        if logs::status(member).is_some_and(|status| index < status.first.0) {
            let corner = Point::new(area.left, area.top);
            let hatch = Shape::Hatch(corner, area.right - area.left, area.bottom - area.top);
            return self.picture.shape(hatch, Look::lined(Pen::new(Colour::Faint, 1.5)));
        }
        let status = logs::status(member).filter(|it| index <= it.last.0);
        let Some(status) = status else {
            let pen = Pen::dashed(Colour::Line, 1.0, 2.0, 3.0);
            return self.picture.shape(area.shape(5.0), Look::lined(pen));
        };
        let term = logs::term_at(status, index);
        let colour = Colour::of_term(term);
        let (look, ink) = match index <= status.commit.0 {
            true => (Look::filled(colour), Colour::Surface),
            false => (Look::both(Colour::Surface, Pen::dashed(colour, 1.6, 4.0, 3.0)), colour),
        };
        self.picture.shape(area.shape(5.0), look);
        let content = logs::content(self.state, member, index);
        if content.is_some() && content == self.subject.map(Content::Put) {
            self.picture.shape(area.grown(2.5).shape(7.0), Look::lined(Pen::new(Colour::Ink, 1.5)));
        }
        let term = term.to_string();
        let rest = Area { right: area.right - NUMBER_FACE.width(&term), ..area };
        match content {
            Some(Content::Put(put)) => self.write(rest, put, self.face, ink),
            Some(other) => self.write(rest, &translated(other.label()), NOTE_FACE, ink),
            None => {}
        }
        let at = Point::new(area.right - self.padding, (area.top + area.bottom) / 2.0 + 4.5);
        self.picture.text(at, term, NUMBER_FACE, ink, Align::End);
    }

    /// Writes as much of a text as fits into an area.
    fn write(&mut self, area: Area, text: &str, face: Face, ink: Colour) {
        let fits = ((area.right - area.left - 2.0 * self.padding) / face.letter_width()) as usize;
        let text: String = match text.chars().count() > fits {
            true => text.chars().take(fits.saturating_sub(1)).chain(['…']).collect(),
            false => text.into(),
        };
        let at = Point::new(area.left + self.padding, (area.top + area.bottom) / 2.0 + 4.5);
        self.picture.text(at, text, face, ink, Align::Start);
    }
}
