//! Draws the log lanes: the newest entries of each member, one row per member, aligned by index.
//!
//! ```text
//!  Log      118  119  120  121 │ 122
//!  m1 L     [7]  [7]  [8]  [8] │ ┆8┆      filled: committed; dashed: only in memory
//!  m2 F     [7]  [7]  [8]  [8] │          a thin border: not on the disk yet
//!           ▔▔▔  ▔▔▔  ▔▔▔                 underlined: applied
//! ```
//!
//! The number in a cell is the entry's term. At high write rates a cell stands for several entries;
//! then the committed part of it is filled.

use lab_protocol::{EngineKind, MemberNo, Process, ReportKind};
use lab_state::{LabState, MemberState, Standing};
use node_protocol::{Index, Role, Status};

use super::{
    Colour, Picture, Point, geometry,
    labels::Labels,
    picture::{Align, Face, FontSize, Look, Pen, Shape},
};
use crate::{
    language::translated,
    model::{lens::Lens, logs::term_at},
};

/// Typefaces of the texts; the size is in half pixels.
const HEADING_FACE: Face = Face::Sans(600, FontSize(24));
const INDEX_FACE: Face = Face::Mono(400, FontSize(22));
const NAME_FACE: Face = Face::Mono(700, FontSize(27));
const ROLE_FACE: Face = Face::Mono(400, FontSize(22));
const TERM_FACE: Face = Face::Mono(700, FontSize(25));
const SMALL_TERM_FACE: Face = Face::Mono(700, FontSize(21));
const FOOTER_FACE: Face = Face::Sans(400, FontSize(24));
const BOLD_FOOTER_FACE: Face = Face::Sans(600, FontSize(24));
const CAPTION_FACE: Face = Face::Mono(500, FontSize(23));

/// Space above the first row, in pixels.
const TOP: f32 = 28.0;
/// Space below the last row, in pixels.
const BOTTOM: f32 = 26.0;
/// Empty cells to the right of the newest entry.
const EMPTY_CELLS: f64 = 1.6;

/// Returns the height of the lanes for a number of members, in pixels; 0 if the ring needs the whole
/// stage. The stage has no height if the page is one column. A lesson leaves more space to the ring.
pub fn height(members: usize, stage_height: f32, is_lesson: bool) -> f32 {
    let rows = members.max(1) as f32;
    if stage_height <= 0.0 {
        return TOP + BOTTOM + rows * 30.0;
    }
    let share = if is_lesson { 0.29 } else { 0.35 };
    let row = ((stage_height * share - TOP - BOTTOM) / rows).clamp(18.0, 40.0);
    let height = (TOP + BOTTOM + rows * row).round();
    if stage_height - height < geometry::min_height(members) { 0.0 } else { height }
}

/// Input of the drawing.
#[derive(Debug)]
pub struct LanesView<'a> {
    /// The lab's state.
    pub state: &'a LabState,
    /// The window over the log.
    pub lens: &'a Lens,
    /// Size of the canvas.
    pub size: (f32, f32),
    /// The entry under the pointer.
    pub hovered: Option<(MemberNo, u64)>,
    /// The newest entry in words.
    pub newest: &'a str,
}

/// Positions of the cells.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Grid {
    left: f32,
    right: f32,
    /// Distance between the left edges of two cells.
    pitch: f32,
    /// Height of a row.
    row: f32,
    /// Number of the cell at the left edge, with fraction.
    first: f64,
    /// Entries per cell.
    scale: u64,
}

impl Grid {
    fn new(view: &LanesView<'_>) -> Self {
        let (width, height) = view.size;
        let narrow = width < 520.0;
        let left = if narrow { 66.0 } else { 92.0 };
        let right = width - if narrow { 12.0 } else { 24.0 };
        let room = right - left;
        let pitch = (room / 18.0).clamp(27.0, 37.0).min(room / 8.0);
        let rows = view.state.members.len().max(1) as f32;
        let row = (height - TOP - BOTTOM) / rows;
        let cells = f64::from(room / pitch);
        let first = (view.lens.end_cells + EMPTY_CELLS - cells).max(0.0);
        Self { left, right, pitch, row, first, scale: view.lens.scale.max(1) }
    }

    /// Returns the left edge of a cell; cells are counted from 0.
    fn x(&self, cell: u64) -> f32 {
        self.left + ((cell as f64 - self.first) * f64::from(self.pitch)) as f32
    }

    /// Returns the right edge of an entry.
    fn x_after(&self, index: u64) -> f32 {
        let cells = index as f64 / self.scale as f64;
        self.left + ((cells - self.first) * f64::from(self.pitch)) as f32
    }

    /// Returns the numbers of the visible cells.
    fn cells(&self) -> std::ops::RangeInclusive<u64> {
        let first = self.first.floor().max(0.0) as u64;
        let count = ((self.right - self.left) / self.pitch).ceil() as u64;
        first..=first + count
    }

    /// Returns the first and last index of a cell.
    fn span(&self, cell: u64) -> (u64, u64) {
        (cell * self.scale + 1, (cell + 1) * self.scale)
    }

    /// Returns the opacity of a cell: 1 inside the lanes, 0 outside. Cells fade out at the left
    /// edge, so that none disappears at once while the lanes move.
    fn opacity(&self, cell: u64) -> f32 {
        const FADE: f32 = 18.0;
        let x = self.x(cell);
        if x + self.pitch > self.right + 2.0 {
            return 0.0;
        }
        ((x - self.left) / FADE + 1.0).clamp(0.0, 1.0)
    }
}

/// Returns the member and index under the pointer.
pub fn entry_at(view: &LanesView<'_>, pointer: Point) -> Option<(MemberNo, u64)> {
    let grid = Grid::new(view);
    if pointer.x < grid.left || pointer.x > grid.right || pointer.y < TOP {
        return None;
    }
    let row = ((pointer.y - TOP) / grid.row) as usize;
    let (&no, member) = view.state.members.iter().nth(row)?;
    let cells = f64::from((pointer.x - grid.left) / grid.pitch) + grid.first;
    let index = (cells * grid.scale as f64).floor() as u64 + 1;
    let status = member.status.as_ref().filter(|_| !member.has_lost_disk)?;
    (status.first.0..=status.last.0).contains(&index).then_some((no, index))
}

/// Draws the lanes.
pub fn draw(view: &LanesView<'_>, labels: &mut Labels, picture: &mut Picture) {
    picture.clear();
    let grid = Grid::new(view);
    let edge = if view.size.0 < 520.0 { 12.0 } else { 24.0 };
    let rule = Shape::Line(Point::new(edge, 0.5), Point::new(view.size.0 - edge, 0.5));
    picture.shape(rule, Look::lined(Pen::new(Colour::Line, 1.0)));
    picture.text(Point::new(edge, TOP - 9.0), "Log", HEADING_FACE, Colour::Muted, Align::Start);
    draw_axis(&grid, labels, picture);
    for (index, (&no, member)) in view.state.members.iter().enumerate() {
        let y = TOP + grid.row * index as f32;
        draw_name(no, member, Point::new(edge, y + grid.row / 2.0 + 4.5), labels, picture);
        match &member.status {
            Some(status) => draw_lane(&grid, y, member, status, labels, picture),
            None => {
                let at = Point::new(grid.left, y + grid.row / 2.0 + 4.5);
                picture.text(at, "n/a", CAPTION_FACE, Colour::Muted, Align::Start);
            }
        }
    }
    draw_footer(view, &grid, picture);
}

fn draw_axis(grid: &Grid, labels: &mut Labels, picture: &mut Picture) {
    // Long numbers are wider than a cell, so not every cell has a number.
    let digits = (grid.span(*grid.cells().end()).1.max(1).ilog10() + 1) as f32;
    let cells_per_number = ((digits * 7.0 + 10.0) / grid.pitch).ceil().max(1.0) as u64;
    for cell in
        grid.cells().filter(|cell| (cell + 1) % cells_per_number == 0 && grid.opacity(*cell) > 0.9)
    {
        let (_, last) = grid.span(cell);
        let at = Point::new(grid.x(cell) + grid.pitch / 2.0, TOP - 9.0);
        picture.text(at, labels.number(last), INDEX_FACE, Colour::Muted, Align::Middle);
    }
}

fn draw_name(
    no: MemberNo,
    member: &MemberState,
    at: Point,
    labels: &mut Labels,
    picture: &mut Picture,
) {
    let gone = matches!(member.process, Process::Down { .. } | Process::Planned);
    let colour = if gone { Colour::Muted } else { Colour::Ink };
    picture.text(at, labels.member(no), NAME_FACE, colour, Align::Start);
    let role = match (&member.process, &member.status) {
        _ if member.standing == Standing::Removed => "−",
        (Process::Down { .. }, _) => "×",
        (Process::Paused { .. }, _) => "‖",
        (Process::Planned | Process::Up { .. }, None) => "",
        (Process::Planned | Process::Up { .. }, Some(status)) => match status.role {
            Role::Follower => "F",
            Role::PreCandidate => "P",
            Role::Candidate => "C",
            Role::Leader => "L",
            // Not `L`, which is the leader.
            Role::Learner => "A",
        },
    };
    picture.text(Point::new(at.x + 28.0, at.y), role, ROLE_FACE, Colour::Muted, Align::Start);
}

/// Draws the row of a member: its entries, and the places of compacted and missing entries.
fn draw_lane(
    grid: &Grid,
    y: f32,
    member: &MemberState,
    status: &Status,
    labels: &mut Labels,
    picture: &mut Picture,
) {
    let lane_opacity = match member.process {
        Process::Up { .. } => 1.0,
        Process::Paused { .. } => 0.7,
        Process::Planned | Process::Down { .. } => 0.45,
    };
    let height = (grid.row * 0.76).clamp(13.0, 30.0);
    let top = y + (grid.row - height) / 2.0 - 1.0;
    let width = grid.pitch - 5.0;
    let first_visible = (grid.first.ceil() as u64) * grid.scale + 1;
    if member.has_lost_disk || status.last.0 < first_visible {
        let text = match member.has_lost_disk {
            true => "the log was lost with the disk".to_owned(),
            false => format!("ends at {}", status.last),
        };
        let at = Point::new(grid.left, y + grid.row / 2.0 + 4.5);
        picture.text(at, text, CAPTION_FACE, Colour::Muted, Align::Start);
        return;
    }
    for cell in grid.cells() {
        let alpha = lane_opacity * grid.opacity(cell);
        if alpha <= 0.0 {
            continue;
        }
        let x = grid.x(cell);
        let (from, to) = grid.span(cell);
        let corner = Point::new(x, top);
        if to < status.first.0 {
            let look = Look::lined(Pen::new(Colour::Line, 2.5)).with_opacity(alpha);
            picture.shape(Shape::Hatch(Point::new(x - 2.5, top), grid.pitch, height), look);
        } else if from > status.last.0 {
            let look = Look::lined(Pen::dashed(Colour::Line, 1.0, 2.0, 3.0)).with_opacity(alpha);
            picture.shape(Shape::Rect(corner, width, height, 5.0), look);
        } else {
            let cell = CellEntries { from, to: to.min(status.last.0), scale: grid.scale };
            draw_entries(corner, (width, height), cell, status, alpha, labels, picture);
        }
    }
    draw_applied(grid, top + height + (grid.row - height) / 3.0, status, lane_opacity, picture);
}

/// The entries of one cell, as far as a member has them.
#[derive(Clone, Copy)]
struct CellEntries {
    from: u64,
    to: u64,
    scale: u64,
}

/// Draws a cell: its committed part is filled, and the rest has a border.
fn draw_entries(
    corner: Point,
    (width, height): (f32, f32),
    cell: CellEntries,
    status: &Status,
    alpha: f32,
    labels: &mut Labels,
    picture: &mut Picture,
) {
    let term = term_at(status, cell.to);
    let colour = Colour::of_term(term);
    let committed = (status.commit.0 + 1).saturating_sub(cell.from).min(cell.scale) as f32;
    let committed_part = committed / cell.scale as f32;
    let durable = status.persisted.0 >= cell.to;
    if committed_part < 1.0 {
        let pen = match durable {
            true => Pen::new(colour, 1.5),
            false => Pen::dashed(colour, 1.5, 4.0, 3.0),
        };
        let inner = Point::new(corner.x + 1.0, corner.y + 1.0);
        let look = Look::both(Colour::Surface, pen).with_opacity(alpha);
        picture.shape(Shape::Rect(inner, width - 2.0, height - 2.0, 5.0), look);
    }
    if committed_part > 0.0 {
        let look = Look::filled(colour).with_opacity(alpha);
        picture.shape(Shape::Rect(corner, width * committed_part, height, 5.0), look);
    }
    let first_term = term_at(status, cell.from);
    if first_term != term && committed_part > 0.0 {
        // Two terms meet in this cell: its left part has the colour of the older one.
        let term_change =
            (first_of_newest_term(status, cell) - cell.from) as f32 / cell.scale as f32;
        let look = Look::filled(Colour::of_term(first_term)).with_opacity(alpha);
        picture
            .shape(Shape::Rect(corner, width * term_change.min(committed_part), height, 5.0), look);
    }
    let face = if height < 22.0 || term > 99 { SMALL_TERM_FACE } else { TERM_FACE };
    let at = Point::new(corner.x + width / 2.0, corner.y + height / 2.0 + 4.0);
    let ink = if committed_part > 0.0 { Colour::Surface } else { colour };
    if first_term == term && (committed_part >= 1.0 || committed_part <= 0.0) {
        picture.faint_text(at, labels.number(term), (face, ink, Align::Middle), alpha);
    }
}

/// Draws a thin line under the applied entries.
fn draw_applied(grid: &Grid, y: f32, status: &Status, alpha: f32, picture: &mut Picture) {
    let first = status.first.0.saturating_sub(1);
    let from = grid.x_after(first).max(grid.left);
    let to = (grid.x_after(status.applied.0) - 5.0).min(grid.right);
    if to > from {
        let line = Shape::Line(Point::new(from, y), Point::new(to, y));
        picture.shape(line, Look::lined(Pen::new(Colour::Faint, 1.5)).with_opacity(alpha));
    }
}

/// Returns the first index of the newest term inside a cell.
fn first_of_newest_term(status: &Status, cell: CellEntries) -> u64 {
    let inside = |first: u64| (cell.from..=cell.to).contains(&first);
    let term_change = status.terms.iter().rev().map(|run| run.first.0).find(|&first| inside(first));
    term_change.unwrap_or(cell.from)
}

/// Draws the marker after the last committed entry, and the texts below the lanes.
fn draw_footer(view: &LanesView<'_>, grid: &Grid, picture: &mut Picture) {
    let (width, height) = view.size;
    let y = height - 8.0;
    let edge = if width < 520.0 { 12.0 } else { 24.0 };
    let leader = view.state.leader().and_then(|no| view.state.members[&no].status.as_ref());
    let commit = leader.map(|status| status.commit.0);
    let mut marker = None;
    if let Some(x) = commit.map(|commit| grid.x_after(commit) - 2.5)
        && (grid.left..=grid.right + 3.0).contains(&x)
    {
        let line = Shape::Line(Point::new(x, TOP - 3.0), Point::new(x, height - BOTTOM + 1.0));
        picture.shape(line, Look::lined(Pen::new(Colour::Ink, 1.5)));
        marker = Some(x);
    }
    // The texts beside the marker are left out if there is no space for them.
    let committed_width = BOLD_FOOTER_FACE.width("committed") + 24.0;
    if let Some(x) = marker.filter(|x| *x - grid.left > committed_width) {
        let at = Point::new(x - 6.0, y);
        picture.text(at, "committed", BOLD_FOOTER_FACE, Colour::Ink, Align::End);
    }
    let words = translated(&caption(view, grid)).into_owned();
    // The caption is at the left, under the names, away from the marker.
    let end = marker.map_or(width - edge, |x| x - committed_width);
    let fits = ((end - edge) / CAPTION_FACE.letter_width()) as usize;
    let caption_end = edge + words.chars().count() as f32 * CAPTION_FACE.letter_width();
    let words: String = match words.chars().count() > fits {
        true if fits > 8 => words.chars().take(fits - 1).chain(['…']).collect(),
        true => String::new(),
        false => words,
    };
    picture.text(Point::new(edge, y), words, CAPTION_FACE, Colour::Muted, Align::Start);
    if let Some(x) = marker.filter(|x| width - edge - x > FOOTER_FACE.width("may still be lost")) {
        let at = Point::new(x + 10.0, y);
        picture.text(at, "may still be lost", FOOTER_FACE, Colour::Muted, Align::Start);
    }
    // If cells stand for several entries, the newest entry is described left of the marker.
    let at = Point::new(caption_end + 40.0, y);
    if grid.scale > 1 && view.hovered.is_none() && at.x + CAPTION_FACE.width(view.newest) < end {
        picture.text(at, view.newest.to_owned(), CAPTION_FACE, Colour::Muted, Align::Start);
    }
}

/// Returns the text under the lanes: why they are empty, the entry under the pointer, the newest
/// entry, or the number of entries in each box.
fn caption(view: &LanesView<'_>, grid: &Grid) -> String {
    if let Some(why) = EngineKind::of(&view.state.engine).missing_report(ReportKind::Log) {
        return why;
    }
    if let Some((no, index)) = view.hovered
        && let Some(member) = view.state.members.get(&no)
        && let Some(status) = &member.status
    {
        let brief = member.briefs.iter().find(|brief| brief.index == Index(index));
        let term = term_at(status, index);
        let place = match index {
            _ if index <= status.applied.0 => format!("{no}, {index}, term {term}: applied"),
            _ if index <= status.commit.0 => format!("{no}, {index}, term {term}: committed"),
            _ if index <= status.persisted.0 => {
                format!("{no}, {index}, term {term}: on disk, not committed")
            }
            _ => format!("{no}, {index}, term {term}: not on disk yet"),
        };
        let content = match brief.map(|brief| brief.text.as_str()) {
            Some("") => "empty, of a new leader",
            Some(text) => text,
            None => return place,
        };
        return format!("{place}; {content}");
    }
    match grid.scale {
        1 if view.newest.is_empty() => String::new(),
        1 => format!("newest: {}", view.newest),
        scale => format!("each box = {scale} entries"),
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Event, Numbered};
    use node_protocol::{Revision, Term, telemetry::TermRun};

    use super::*;
    use crate::model::fixtures::{plan, run_started};

    fn state() -> LabState {
        let mut state = LabState::default();
        let started = run_started("", [plan(1)]);
        let status = Status {
            at_micros: 0,
            role: Role::Leader,
            term: Term(8),
            vote: None,
            leader: None,
            first: Index(4),
            last: Index(12),
            persisted: Index(11),
            commit: Index(10),
            applied: Index(9),
            terms: vec![
                TermRun { first: Index(4), term: Term(7) },
                TermRun { first: Index(8), term: Term(8) },
            ],
            revision: Revision(1),
            tick_micros: 100_000,
            election_elapsed_ticks: 0,
            election_timeout_ticks: 10,
            promotable: true,
            voters: Vec::new(),
            learners: Vec::new(),
            progress: Vec::new(),
            waiting_proposals: 0,
            waiting_reads: 0,
            leases: 0,
            fsync_last_micros: 0,
            state_bytes: 0,
        };
        let member = MemberNo(1);
        let up = Event::Process { member, process: Process::Up { pid: 1 } };
        let status_event = Event::Status { member, status: Box::new(status) };
        for (seq, event) in (1..).zip([started, up, status_event]) {
            state.apply(&Numbered { seq, at_micros: 0, event }, true);
        }
        state
    }

    fn view<'a>(state: &'a LabState, lens: &'a Lens) -> LanesView<'a> {
        LanesView { state, lens, size: (808.0, 120.0), hovered: None, newest: "12 put k" }
    }

    #[test]
    fn cells_show_terms_and_the_axis_shows_indexes() {
        let state = state();
        let mut lens = Lens::default();
        lens.follow(12, 0.0, false);
        let mut picture = Picture::default();
        draw(&view(&state, &lens), &mut Labels::default(), &mut picture);
        let words = picture.words();
        assert_eq!(words.iter().filter(|word| **word == "7").count(), 4 + 1, "entries and axis");
        assert_eq!(words.iter().filter(|word| **word == "8").count(), 5 + 1);
        assert!(words.contains(&"committed") && words.contains(&"newest: 12 put k"), "{words:?}");
        let hatched = picture
            .marks
            .iter()
            .filter(|mark| matches!(mark, super::super::Mark::Shape(Shape::Hatch(..), _)));
        assert_eq!(hatched.count(), 3, "entries 1 to 3 are compacted");
    }

    #[test]
    fn lanes_say_why_they_are_empty() {
        let etcd = LabState { engine: EngineKind::etcd("3.5.1"), ..state() };
        let mut picture = Picture::default();
        draw(&view(&etcd, &Lens::default()), &mut Labels::default(), &mut picture);
        let words = picture.words();
        assert!(words.contains(&"etcd does not tell what is in its log"), "{words:?}");
    }

    #[test]
    fn the_log_of_a_wiped_disk_is_not_drawn() {
        let mut state = state();
        state.members.values_mut().for_each(|member| member.has_lost_disk = true);
        let mut picture = Picture::default();
        draw(&view(&state, &Lens::default()), &mut Labels::default(), &mut picture);
        let words = picture.words();
        assert!(words.contains(&"the log was lost with the disk"), "{words:?}");
    }

    #[test]
    fn the_entry_under_the_pointer_is_described() {
        let state = state();
        let mut lens = Lens::default();
        lens.follow(12, 0.0, false);
        let mut view = view(&state, &lens);
        let grid = Grid::new(&view);
        let pointer = Point::new(grid.x(9) + 4.0, TOP + 6.0);
        assert_eq!(entry_at(&view, pointer), Some((MemberNo(1), 10)));
        view.hovered = Some((MemberNo(1), 11));
        assert_eq!(caption(&view, &grid), "m1, 11, term 8: on disk, not committed");
        assert_eq!(entry_at(&view, Point::new(grid.x(1) + 4.0, TOP + 6.0)), None, "compacted");
    }
}
