//! Draws the tape, the timeline of a run: faults, leaders with their terms, and client operations.

use lab_protocol::state::{
    LabState,
    story::sides,
    tape::{BUCKET_MICROS, Bucket, FaultSpan, LeaderSpan, TapeFault},
};
use lab_protocol::{FaultPlace, MemberNo};

use super::{
    Colour, Picture, Point,
    picture::{Align, Face, FontSize, Look, Pen, Shape},
};
use crate::model::wording;

/// Typefaces of the texts; the size is in half pixels.
const HEADING_FACE: Face = Face::Sans(600, FontSize(25));
const BAR_FACE: Face = Face::Sans(600, FontSize(24));
const SMALL_BAR_FACE: Face = Face::Sans(600, FontSize(20));
const AXIS_FACE: Face = Face::Mono(400, FontSize(23));
const NOTE_FACE: Face = Face::Sans(400, FontSize(24));
const NOW_FACE: Face = Face::Sans(600, FontSize(25));

/// Top and height of the row with the faults, in pixels.
const FAULTS_ROW: (f32, f32) = (9.0, 20.0);
/// Top and height of the row with the leaders, in pixels.
const LEADERS_ROW: (f32, f32) = (35.0, 21.0);
/// Line of the client operations, in pixels from the top: writes are drawn above it, reads below.
const CLIENTS_Y: f32 = 94.0;
const WRITES_HEIGHT: f32 = 20.0;
const READS_HEIGHT: f32 = 10.0;
/// Baseline of the numbers of the time axis.
const AXIS_LABELS_Y: f32 = 126.0;

/// Input of the drawing.
#[derive(Clone, Copy, Debug)]
pub struct TapeView<'a> {
    /// The lab's state.
    pub state: &'a LabState,
    /// The lab's time, microseconds of the run.
    pub now_micros: u64,
    /// Newest time shown: `now_micros`, or earlier when the user looks back.
    pub until_micros: u64,
    /// The moment of the past that the page shows; `None` while it shows the present.
    pub moment_micros: Option<u64>,
    /// Length of the tape.
    pub span_micros: u64,
    /// A drill hides the faults and the leaders.
    pub is_fogged: bool,
    /// Size of the canvas.
    pub size: (f32, f32),
}

/// The time axis: converts times to pixels.
#[derive(Clone, Copy, Debug)]
struct Axis {
    left: f32,
    right: f32,
    from_micros: u64,
    span_micros: u64,
}

impl Axis {
    fn new(width: f32, until_micros: u64, span_micros: u64) -> Self {
        let narrow = width < 700.0;
        let left = if narrow { 84.0 } else { 150.0 };
        let right = width - if narrow { 56.0 } else { 40.0 };
        // Empty space to the right of the present time, for the text about the current rates.
        let ahead = span_micros / if narrow { 6 } else { 8 };
        let from_micros = (until_micros + ahead).saturating_sub(span_micros);
        Self { left, right, from_micros, span_micros }
    }

    fn x(&self, micros: u64) -> f32 {
        let since = micros as f64 - self.from_micros as f64;
        let part = since / self.span_micros as f64;
        self.left + (f64::from(self.right - self.left) * part) as f32
    }

    /// Returns the left edge and width of the visible part of a time span, in pixels.
    fn clip(&self, from_micros: u64, until_micros: u64) -> Option<(f32, f32)> {
        let (from, to) = (self.x(from_micros).max(self.left), self.x(until_micros).min(self.right));
        (to > self.left && from < self.right).then_some((from, (to - from).max(2.0)))
    }
}

/// A moment that the user points at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pointed {
    /// The time, microseconds of the run.
    pub at_micros: u64,
    /// The time that six pixels stand for. If an event is as near as this, the user means the
    /// event.
    pub near_micros: u64,
}

/// Returns the moment at `x` on a tape of this width. Returns `None` left of the time axis.
///
/// `tape_until` is the end of the tape while the page shows a moment of the past. The tape is empty
/// to the right of it, so the whole empty part means this end.
pub fn moment_at(
    width: f32,
    now_micros: u64,
    tape_until: Option<u64>,
    span_micros: u64,
    x: f32,
) -> Option<Pointed> {
    let axis = Axis::new(width, tape_until.unwrap_or(now_micros), span_micros);
    let micros_per_pixel = span_micros as f32 / (axis.right - axis.left);
    let near_micros = (6.0 * micros_per_pixel) as u64;
    let since = ((x - axis.left) * micros_per_pixel) as u64;
    let at_micros = (axis.from_micros + since).min(tape_until.unwrap_or(u64::MAX));
    (x >= axis.left - 6.0).then_some(Pointed { at_micros, near_micros })
}

/// Returns the position of a time on a tape of this width. It is negative long before the tape.
pub fn x_of(width: f32, until_micros: u64, span_micros: u64, at_micros: u64) -> f32 {
    Axis::new(width, until_micros, span_micros).x(at_micros)
}

/// Returns the end of a tape that shows this moment. The end stays at `until_micros` if the moment
/// is already visible, because the tape must not move while the user drags.
pub fn end_that_shows(at_micros: u64, until_micros: u64, now_micros: u64, span_micros: u64) -> u64 {
    // The last eighth of the tape is empty: see `Axis::new`.
    let is_visible = at_micros <= until_micros && at_micros + span_micros * 7 / 8 >= until_micros;
    if is_visible { until_micros } else { now_micros.min(at_micros + span_micros / 2) }
}

/// Draws the tape.
pub fn draw(view: &TapeView<'_>, picture: &mut Picture) {
    picture.clear();
    let axis = Axis::new(view.size.0, view.until_micros, view.span_micros);
    draw_headings(view, picture);
    draw_time_axis(&axis, picture);
    if view.is_fogged {
        let text = "This drill shows only what the clients see.";
        picture.text(Point::new(axis.left, 37.0), text, NOTE_FACE, Colour::Muted, Align::Start);
    } else {
        draw_faults(view, &axis, picture);
        draw_leaders(view, &axis, picture);
        draw_snapshots(view, &axis, picture);
    }
    draw_clients(view, &axis, picture);
    draw_now(view, &axis, picture);
}

fn draw_headings(view: &TapeView<'_>, picture: &mut Picture) {
    let narrow = view.size.0 < 700.0;
    let x = if narrow { 16.0 } else { 24.0 };
    let headings: [(&'static str, f32); 3] = match narrow {
        true => [("Faults", 23.0), ("Leader", 50.0), ("Clients", 97.0)],
        false => [("Faults", 23.0), ("Leader, term", 50.0), ("Writes, reads", 97.0)],
    };
    for (head, y) in headings.into_iter().skip(if view.is_fogged { 2 } else { 0 }) {
        picture.text(Point::new(x, y), head, HEADING_FACE, Colour::Muted, Align::Start);
    }
}

fn draw_time_axis(axis: &Axis, picture: &mut Picture) {
    let rule = Look::lined(Pen::new(Colour::Line, 1.0));
    let line = Shape::Line(
        Point::new(axis.left, CLIENTS_Y + 0.5),
        Point::new(axis.right, CLIENTS_Y + 0.5),
    );
    picture.shape(line, rule);
    let seconds = axis.span_micros / 1_000_000;
    let step = match seconds {
        0..=20 => 2,
        21..=45 => 5,
        46..=150 => 20,
        _ => 60,
    };
    let first = axis.from_micros.div_ceil(1_000_000).div_ceil(step) * step;
    let last = (axis.from_micros + axis.span_micros) / 1_000_000;
    let tick_distance = (axis.right - axis.left) / (seconds as f32 / step as f32);
    // If there is little space, only every second tick has a number.
    let ticks_per_number = if tick_distance < 56.0 { 2 } else { 1 };
    let mut second = first;
    while second <= last {
        let x = axis.x(second * 1_000_000);
        let tick = Shape::Line(Point::new(x, CLIENTS_Y + 12.0), Point::new(x, CLIENTS_Y + 16.0));
        picture.shape(tick, rule);
        if (second / step).is_multiple_of(ticks_per_number) {
            let at = Point::new(x, AXIS_LABELS_Y);
            picture.text(at, axis_label(second), AXIS_FACE, Colour::Muted, Align::Middle);
        }
        second += step;
    }
}

fn axis_label(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3_600 => format!("{}:{:02}", seconds / 60, seconds % 60),
        _ => wording::clock(seconds * 1_000_000),
    }
}

/// Returns the name on a fault's bar.
pub fn fault_name(fault: &TapeFault, members: &[MemberNo]) -> String {
    match fault {
        TapeFault::Down { member } => format!("{member} down"),
        TapeFault::Paused { member } => format!("{member} paused"),
        TapeFault::Delayed { links } => match links.as_slice() {
            [link] => format!("{} to {} slow", link.from, link.to),
            more => format!("{} links slow", more.len()),
        },
        TapeFault::Disturbed { links } => match links.as_slice() {
            [link] => format!("{} to {} disturbed", link.from, link.to),
            more => format!("{} links disturbed", more.len()),
        },
        TapeFault::Injected { fault } => match fault.place() {
            FaultPlace::Link(link) => format!("{} to {} {}", link.from, link.to, fault.kind()),
            FaultPlace::Process(member) | FaultPlace::Disk(member) | FaultPlace::Clock(member) => {
                format!("{member} {}", fault.kind())
            }
        },
        TapeFault::Cut { links } => match (links.as_slice(), sides(members, links)) {
            ([link], _) => format!("{} to {} cut", link.from, link.to),
            (_, Some(sides)) if sides.len() > 1 => {
                let alone: Vec<_> = sides.iter().filter(|side| side.len() == 1).flatten().collect();
                match (sides.len(), alone.as_slice()) {
                    (2, [one]) if members.len() > 2 => format!("{one} cut off"),
                    _ => {
                        let name = |side: &std::collections::BTreeSet<MemberNo>| {
                            let names: Vec<_> = side.iter().map(ToString::to_string).collect();
                            names.join(" ")
                        };
                        sides.iter().map(name).collect::<Vec<_>>().join(" | ")
                    }
                }
            }
            ([there, back], _) if (there.from, there.to) == (back.to, back.from) => {
                format!("{} to {} cut both ways", there.from, there.to)
            }
            (links, _) => format!("{} links cut", links.len()),
        },
    }
}

fn draw_faults(view: &TapeView<'_>, axis: &Axis, picture: &mut Picture) {
    let members: Vec<_> = view.state.members.keys().copied().collect();
    let is_visible = |span: &&FaultSpan| {
        let until = span.until_micros.unwrap_or(view.now_micros).min(view.until_micros);
        span.from_micros < view.until_micros && axis.clip(span.from_micros, until).is_some()
    };
    let spans: Vec<_> = view.state.tape.faults.iter().filter(is_visible).collect();
    // Faults that overlap in time share the height of the row: each gets its own lane. `lanes` has
    // the end of the last fault in each lane.
    let mut lanes: Vec<u64> = Vec::new();
    let mut placed = Vec::new();
    for span in spans {
        let free = lanes.iter().position(|&until| until <= span.from_micros);
        let lane = free.unwrap_or(lanes.len());
        let until = span.until_micros.unwrap_or(u64::MAX);
        match lanes.get_mut(lane) {
            Some(end) => *end = until,
            None => lanes.push(until),
        }
        placed.push((lane, span));
    }
    let lane_count = lanes.len().max(1) as f32;
    let (top, height) = FAULTS_ROW;
    let (top, height) = if lane_count > 1.0 { (top - 5.0, height + 6.0) } else { (top, height) };
    let lane_height = height / lane_count;
    for (lane, span) in placed {
        let until = span.until_micros.unwrap_or(view.now_micros).min(view.until_micros);
        let Some((x, width)) = axis.clip(span.from_micros, until) else { continue };
        let y = top + lane_height * lane as f32;
        let is_active = span.until_micros.is_none();
        let look = match &span.fault {
            TapeFault::Down { .. } => Look::filled(Colour::Fault),
            TapeFault::Paused { .. }
            | TapeFault::Cut { .. }
            | TapeFault::Delayed { .. }
            | TapeFault::Disturbed { .. }
            | TapeFault::Injected { .. } => {
                Look::both(Colour::FaultGround, Pen::new(Colour::Fault, 1.3))
            }
        };
        let bar_height = if lane_count > 1.0 { lane_height - 1.5 } else { lane_height };
        let radius = (bar_height / 4.0).min(4.0);
        picture.shape(Shape::Rect(Point::new(x, y), width, bar_height, radius), look);
        if bar_height < 10.0 {
            continue;
        }
        let name = fault_name(&span.fault, &members);
        let text_width = BAR_FACE.width(&name) + 20.0;
        let (face, offset) = if lane_count > 1.0 { (SMALL_BAR_FACE, 3.5) } else { (BAR_FACE, 4.2) };
        let baseline = y + bar_height / 2.0 + offset;
        let filled = matches!(span.fault, TapeFault::Down { .. });
        // The name is inside the bar if it fits. Otherwise it is left of the bar if the fault is
        // active and there is space, and else right of the bar.
        let (at, colour, align) = match (width > text_width, is_active) {
            (true, _) if filled => (x + 8.0, Colour::Surface, Align::Start),
            (true, _) => (x + 8.0, Colour::Fault, Align::Start),
            (false, true) if x - axis.left > text_width => (x - 7.0, Colour::Fault, Align::End),
            (false, _) if x + width + text_width < axis.right => {
                (x + width + 6.0, Colour::Fault, Align::Start)
            }
            (false, _) => continue,
        };
        // A name beside a bar must not overlap the next bar.
        if align != Align::Start || at <= x + width || !crowded(view, axis, span, at, text_width) {
            picture.text(Point::new(at, baseline), name, face, colour, align);
        }
    }
}

/// Marks the saved snapshots, and the acknowledged writes that a restore has lost.
fn draw_snapshots(view: &TapeView<'_>, axis: &Axis, picture: &mut Picture) {
    let recovery = &view.state.recovery;
    // Left of this x, the word "snapshot" would overlap the previous one.
    let mut free_from = axis.left;
    let word_width = BAR_FACE.width("snapshot") + 18.0;
    for saved in recovery.workdir.saved() {
        let x = axis.x(saved.at_micros);
        if saved.at_micros > view.until_micros || x < axis.left || x > axis.right {
            continue;
        }
        let line = Shape::Line(Point::new(x, 7.0), Point::new(x, 31.0));
        picture.shape(line, Look::lined(Pen::new(Colour::Ink, 1.8)));
        let label_x = axis.x(saved.at_micros + axis.span_micros / 60);
        let overlaps_fault = view.state.tape.faults.iter().any(|span| {
            let until = span.until_micros.unwrap_or(view.now_micros);
            axis.x(span.from_micros) < x + word_width && axis.x(until) > x
        });
        if !overlaps_fault && x >= free_from && label_x < axis.right {
            picture.text(
                Point::new(x + 6.0, 23.0),
                "snapshot",
                BAR_FACE,
                Colour::Ink,
                Align::Start,
            );
            free_from = x + word_width;
        }
    }
    let Some(origin) = view.state.replacing_restore() else { return };
    let lost = recovery.loss(origin);
    let Some((from, until)) = lost.span_micros.filter(|_| lost.acknowledged > 0) else { return };
    let Some((x, width)) = axis.clip(from, until.min(view.until_micros)) else { return };
    // A line over the lost writes, and the words over the line.
    let y = CLIENTS_Y - WRITES_HEIGHT - 3.0;
    picture.shape(Shape::Rect(Point::new(x, y), width, 2.0, 0.0), Look::filled(Colour::Fault));
    let words = "acknowledged, not in the snapshot";
    let left = x.min(axis.x(view.until_micros) - SMALL_BAR_FACE.width(words)).max(axis.left);
    picture.text(Point::new(left, y - 4.0), words, SMALL_BAR_FACE, Colour::Fault, Align::Start);
}

/// Returns whether the name of `fault`, written at `x` beside its bar, would overlap a later fault.
fn crowded(view: &TapeView<'_>, axis: &Axis, fault: &FaultSpan, x: f32, text_width: f32) -> bool {
    view.state.tape.faults.iter().any(|span| {
        let start = axis.x(span.from_micros);
        span.from_micros > fault.from_micros && start < x + text_width && start >= x - 8.0
    })
}

fn draw_leaders(view: &TapeView<'_>, axis: &Axis, picture: &mut Picture) {
    let (top, height) = LEADERS_ROW;
    let spans = &view.state.tape.leaders;
    let end =
        |span: &LeaderSpan| span.until_micros.unwrap_or(view.now_micros).min(view.until_micros);
    // The leaders are already drawn up to this time.
    let mut drawn_until = view.state.tape.began_micros;
    let mut old_leaders = Vec::new();
    for (index, span) in spans.iter().enumerate() {
        if span.from_micros >= view.until_micros {
            break;
        }
        draw_no_leader(axis, drawn_until, span.from_micros, picture);
        drawn_until = drawn_until.max(end(span));
        let colour = Colour::of_term(span.term.0);
        let look = Look::both(Colour::ground_of_term(span.term.0), Pen::new(colour, 1.5));
        // If an old leader does not yet know of a newer one, it is drawn as a narrow bar at the top
        // of the newer leader's bar.
        let later = spans.iter().skip(index + 1).find(|next| next.from_micros < end(span));
        let alone_until = later.map_or(end(span), |next| next.from_micros);
        if let Some((x, width)) = axis.clip(alone_until, end(span)).filter(|_| later.is_some()) {
            let half = Shape::Rect(Point::new(x, top - 4.0), width, 6.0, 2.0);
            old_leaders.push((half, look));
        }
        let Some((x, width)) = axis.clip(span.from_micros, alone_until) else { continue };
        picture.shape(Shape::Rect(Point::new(x, top), width, height, 4.0), look);
        let (long, short) = (
            format!("{} leads in term {}", span.member, span.term),
            format!("{}, term {}", span.member, span.term),
        );
        let fits = |text: &String| width > BAR_FACE.width(text) + 16.0;
        let baseline = top + height / 2.0 + 4.2;
        let name = if fits(&long) { Some(long) } else { fits(&short).then_some(short) };
        if let Some(name) = name {
            picture.text(Point::new(x + 9.0, baseline), name, BAR_FACE, colour, Align::Start);
        }
    }
    for (half, look) in old_leaders {
        picture.shape(half, look);
    }
    draw_no_leader(axis, drawn_until, view.until_micros, picture);
}

/// Draws a time without a leader, if it is longer than 20 ms.
fn draw_no_leader(axis: &Axis, from_micros: u64, until_micros: u64, picture: &mut Picture) {
    if until_micros <= from_micros + 20_000 {
        return;
    }
    let Some((x, width)) = axis.clip(from_micros, until_micros) else { return };
    let (top, height) = LEADERS_ROW;
    let look = Look::lined(Pen::dashed(Colour::Faint, 1.0, 3.0, 3.0));
    picture.shape(Shape::Rect(Point::new(x, top), width, height, 0.0), look);
    if width > NOTE_FACE.width("no leader") + 18.0 {
        let at = Point::new(x + 9.0, top + height / 2.0 + 4.2);
        picture.text(at, "no leader", NOTE_FACE, Colour::Muted, Align::Start);
    }
}

/// Draws the client operations. The tape counts them in buckets of 0.1 s; a bar shows one or more
/// buckets.
fn draw_clients(view: &TapeView<'_>, axis: &Axis, picture: &mut Picture) {
    let buckets = (axis.span_micros / BUCKET_MICROS).max(1);
    let pixels = (axis.right - axis.left) / buckets as f32;
    // Each bar is at least four pixels wide.
    let buckets_per_bar = (4.0 / pixels).ceil().max(1.0) as u64;
    let slot_micros = buckets_per_bar * BUCKET_MICROS;
    let first = axis.from_micros / slot_micros;
    let last = view.until_micros / slot_micros;
    let slots: Vec<(u64, Slot)> = (first..=last)
        .map(|number| {
            (number, Slot::of(view.state, number * buckets_per_bar, buckets_per_bar, view))
        })
        .filter(|(_, slot)| !slot.is_empty())
        .collect();
    // The number of operations in a bar of full height is twice the mean. Bars with more
    // operations, such as after a pause, are not higher.
    let full_count = |count: fn(&Slot) -> u64| {
        let counts = || slots.iter().map(|(_, slot)| count(slot)).filter(|count| *count > 0);
        (2.0 * counts().sum::<u64>() as f32 / counts().count().max(1) as f32).max(4.0)
    };
    let full_writes = full_count(|slot| slot.writes_ok);
    let full_reads = full_count(|slot| slot.reads_ok);
    let x = |number: u64| axis.x(number * slot_micros + slot_micros / 2);
    let bar = |number: u64, from: f32, to: f32| {
        let x = x(number);
        (x >= axis.left).then(|| Shape::Line(Point::new(x, from), Point::new(x, to)))
    };
    // Draws the bars of one colour. `shape_of` returns the bar of a slot, if it has one.
    let mut draw_bars =
        |colour: Colour, opacity: f32, shape_of: &dyn Fn(u64, &Slot) -> Option<Shape>| {
            let look = Look::lined(Pen::new(colour, 1.8)).with_opacity(opacity);
            for (number, slot) in &slots {
                if let Some(shape) = shape_of(*number, slot) {
                    picture.shape(shape, look);
                }
            }
        };
    draw_bars(Colour::Unknown, 0.75, &|number, slot| {
        let waits = slot.writes_ok == 0 && slot.writes_wait;
        waits.then(|| bar(number, CLIENTS_Y, CLIENTS_Y - WRITES_HEIGHT)).flatten()
    });
    draw_bars(Colour::Unknown, 0.75, &|number, slot| {
        let waits = slot.reads_ok == 0 && slot.reads_wait;
        waits.then(|| bar(number, CLIENTS_Y + 1.0, CLIENTS_Y + 1.0 + READS_HEIGHT)).flatten()
    });
    let is_lost = lost_writes(view);
    draw_bars(Colour::Fault, 1.0, &|number, slot| {
        let height = 3.0 + (WRITES_HEIGHT - 7.0) * (slot.writes_ok as f32 / full_writes).min(1.0);
        let lost = slot.writes_ok > 0 && is_lost(number * slot_micros);
        lost.then(|| bar(number, CLIENTS_Y, CLIENTS_Y - height)).flatten()
    });
    draw_bars(Colour::Holds, 1.0, &|number, slot| {
        if is_lost(number * slot_micros) {
            return None;
        }
        let height = 3.0 + (WRITES_HEIGHT - 7.0) * (slot.writes_ok as f32 / full_writes).min(1.0);
        (slot.writes_ok > 0).then(|| bar(number, CLIENTS_Y, CLIENTS_Y - height)).flatten()
    });
    draw_bars(Colour::Holds, 0.5, &|number, slot| {
        let height = 2.0 + (READS_HEIGHT - 3.0) * (slot.reads_ok as f32 / full_reads).min(1.0);
        let read_bar = || bar(number, CLIENTS_Y + 1.0, CLIENTS_Y + 1.0 + height);
        (slot.reads_ok > 0).then(read_bar).flatten()
    });
    draw_bars(Colour::Fault, 1.0, &|number, slot| {
        let failed = slot.failed > 0 || slot.unknown > 0;
        failed
            .then(|| bar(number, CLIENTS_Y - WRITES_HEIGHT - 6.0, CLIENTS_Y - WRITES_HEIGHT - 1.0))
            .flatten()
    });
    draw_latencies(&slots, &x, axis.left, picture);
}

/// Returns a function that says whether the writes acknowledged at a time are lost: they were not
/// in the snapshot that the current cluster was restored from.
fn lost_writes(view: &TapeView<'_>) -> impl Fn(u64) -> bool + use<> {
    let recovery = &view.state.recovery;
    let span = view.state.replacing_restore().filter(|_| !view.is_fogged).and_then(|origin| {
        let lost = recovery.loss(origin);
        lost.span_micros.filter(|_| lost.acknowledged > 0)
    });
    move |at_micros| span.is_some_and(|(from, until)| (from..until).contains(&at_micros))
}

/// Draws the mean latency of the acknowledged writes, on a logarithmic scale from 0.5 ms to 10 s.
fn draw_latencies(slots: &[(u64, Slot)], x: &dyn Fn(u64) -> f32, left: f32, picture: &mut Picture) {
    let look = Look::lined(Pen::new(Colour::Muted, 1.2));
    let mut last: Option<(u64, Point)> = None;
    for (number, slot) in slots.iter().filter(|(_, slot)| slot.writes_ok > 0) {
        let micros = (slot.write_micros / slot.writes_ok).max(500) as f32;
        // From 500 µs to 10 s, the logarithm grows by 4.3.
        let part = ((micros / 500.0).log10() / 4.3).min(1.0);
        let point = Point::new(x(*number), CLIENTS_Y - 2.0 - (WRITES_HEIGHT - 2.0) * part);
        if let Some((before, from)) = last
            && before + 1 == *number
            && from.x >= left
        {
            picture.shape(Shape::Line(from, point), look);
        }
        last = Some((*number, point));
    }
}

/// The client operations of one bar.
#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    writes_ok: u64,
    write_micros: u64,
    reads_ok: u64,
    failed: u64,
    unknown: u64,
    writes_wait: bool,
    reads_wait: bool,
}

impl Slot {
    fn of(state: &LabState, first: u64, count: u64, view: &TapeView<'_>) -> Self {
        let mut slot = Self::default();
        for number in first..first + count {
            let at = number * BUCKET_MICROS;
            if at > view.until_micros {
                break;
            }
            let newest = state.tape.buckets.back();
            let bucket = match state.tape.bucket_at(at) {
                Some(bucket) => *bucket,
                // The lab has not reported this time yet. So the operations that waited before it
                // count as waiting.
                None if at > state.at_micros => {
                    newest.map_or_else(Bucket::default, |newest| Bucket {
                        waiting_writes: newest.waiting_writes,
                        waiting_reads: newest.waiting_reads,
                        ..Bucket::default()
                    })
                }
                None => Bucket::default(),
            };
            slot.writes_ok += bucket.writes.ok;
            slot.write_micros += bucket.write_micros_sum;
            slot.reads_ok += bucket.reads.ok;
            slot.failed += bucket.writes.fail + bucket.reads.fail;
            slot.unknown += bucket.writes.info + bucket.reads.info;
            slot.writes_wait |= bucket.waiting_writes > 0;
            slot.reads_wait |= bucket.waiting_reads > 0;
        }
        slot
    }

    fn is_empty(&self) -> bool {
        self.writes_ok + self.reads_ok + self.failed + self.unknown == 0
            && !self.writes_wait
            && !self.reads_wait
    }
}

/// Draws the line at the moment of the past that is shown. If the page shows the present, the line
/// is at the newest visible time. Then the rate and latency are written beside it or, if no write
/// succeeds, the number of waiting writes.
fn draw_now(view: &TapeView<'_>, axis: &Axis, picture: &mut Picture) {
    let x = axis.x(view.moment_micros.unwrap_or(view.until_micros));
    if view.moment_micros.is_some() {
        // What happened after the moment is pale.
        let later = Shape::Rect(Point::new(x, 0.0), axis.right - x, CLIENTS_Y + 12.0, 0.0);
        picture.shape(later, Look::filled(Colour::Surface).with_opacity(0.65));
    }
    let line = Shape::Line(Point::new(x, 6.0), Point::new(x, CLIENTS_Y + 15.0));
    picture.shape(line, Look::lined(Pen::new(Colour::Ink, 2.0)));
    picture.shape(Shape::Circle(Point::new(x, 8.0), 5.5), Look::filled(Colour::Ink));
    if view.moment_micros.is_some() {
        return;
    }
    let tape = &view.state.tape;
    let looking_back = view.until_micros < view.now_micros;
    // The gap since the last acknowledged write, if writes wait now.
    let gap = tape.open_gap(view.now_micros).filter(|_| !looking_back);
    let (writes, reads) = rates(view);
    let (first, second, colour) = match gap {
        Some(gap) => {
            let (count, time) = (gap.waited, wording::latency(gap.micros()));
            let waiting = match count {
                _ if view.size.0 < 700.0 => format!("{count} waiting"),
                1 => "1 write waits".to_owned(),
                _ => format!("{count} writes wait"),
            };
            (Some(waiting), Some(format!("for {time}")), Colour::Ink)
        }
        None => (writes, latency(view), Colour::Muted),
    };
    for (text, (y, face, colour)) in [first, second, reads].into_iter().zip([
        (73.0, NOW_FACE, colour),
        (88.0, AXIS_FACE, Colour::Muted),
        (108.0, NOW_FACE, Colour::Muted),
    ]) {
        if let Some(text) = text {
            picture.text(Point::new(x + 10.0, y), text, face, colour, Align::Start);
        }
    }
}

/// Returns the buckets of the last second before the shown time.
fn last_second<'a>(view: &TapeView<'a>) -> impl Iterator<Item = &'a Bucket> + use<'a> {
    let end = view.until_micros / BUCKET_MICROS;
    let state = view.state;
    (end.saturating_sub(10)..end)
        .filter_map(move |number| state.tape.bucket_at(number * BUCKET_MICROS))
}

/// Returns the rates of acknowledged writes and reads in the last second, if they are not 0.
fn rates(view: &TapeView<'_>) -> (Option<String>, Option<String>) {
    let writes: u64 = last_second(view).map(|bucket| bucket.writes.ok).sum();
    let reads: u64 = last_second(view).map(|bucket| bucket.reads.ok).sum();
    let writes = (writes > 0).then(|| format!("{writes} writes/s"));
    (writes, (reads > 0).then(|| format!("{reads} reads/s")))
}

/// Returns the mean latency of the writes that were acknowledged in the last second.
fn latency(view: &TapeView<'_>) -> Option<String> {
    let count: u64 = last_second(view).map(|bucket| bucket.writes.ok).sum();
    let sum: u64 = last_second(view).map(|bucket| bucket.write_micros_sum).sum();
    (count > 0).then(|| wording::latency(sum / count))
}

#[cfg(test)]
mod tests {
    use lab_protocol::Link;

    use super::*;

    fn links(pairs: &[(u8, u8)]) -> Vec<Link> {
        pairs.iter().map(|&(from, to)| Link { from: MemberNo(from), to: MemberNo(to) }).collect()
    }

    #[test]
    fn a_fault_is_named_after_its_members_and_links() {
        let members: Vec<_> = (1..=3).map(MemberNo).collect();
        for (pairs, name) in [
            (&[(1, 2)][..], "m1 to m2 cut"),
            (&[(1, 2), (2, 1), (1, 3), (3, 1)][..], "m1 cut off"),
            (&[(1, 2), (2, 1)][..], "m1 to m2 cut both ways"),
            (&[(1, 2), (2, 1), (1, 3), (3, 1), (2, 3), (3, 2)][..], "m1 | m2 | m3"),
        ] {
            assert_eq!(fault_name(&TapeFault::Cut { links: links(pairs) }, &members), name);
        }
        let four: Vec<_> = (1..=4).map(MemberNo).collect();
        let halves = links(&[(1, 3), (3, 1), (1, 4), (4, 1), (2, 3), (3, 2), (2, 4), (4, 2)]);
        assert_eq!(fault_name(&TapeFault::Cut { links: halves }, &four), "m1 m2 | m3 m4");
    }

    #[test]
    fn an_empty_tape_has_headings_and_an_axis() {
        let state = LabState::default();
        let view = TapeView {
            state: &state,
            now_micros: 12_000_000,
            until_micros: 12_000_000,
            moment_micros: None,
            span_micros: 30_000_000,
            is_fogged: false,
            size: (1280.0, 132.0),
        };
        let mut picture = Picture::default();
        draw(&view, &mut picture);
        let words = picture.words();
        for expected in ["Faults", "Leader, term", "Writes, reads", "0 s", "5 s", "no leader"] {
            assert!(words.contains(&expected), "{expected} in {words:?}");
        }
        draw(&TapeView { is_fogged: true, ..view }, &mut picture);
        let words = picture.words();
        assert!(words.contains(&"Writes, reads") && !words.contains(&"no leader"), "{words:?}");
    }

    #[test]
    fn a_click_on_the_tape_means_the_time_that_is_drawn_there() {
        let (until, span) = (100_000_000, 30_000_000);
        for width in [390.0, 1440.0] {
            let x = Axis::new(width, until, span).x(90_000_000);
            let pointed = moment_at(width, until, None, span, x).expect("a moment");
            assert!(pointed.at_micros.abs_diff(90_000_000) < pointed.near_micros, "{pointed:?}");
            assert_eq!(moment_at(width, until, None, span, 20.0), None, "the headings");
        }
    }

    #[test]
    fn the_tape_stands_still_while_the_user_drags() {
        let (now, until, span) = (200_000_000, 100_000_000, 30_000_000);
        for width in [390.0, 1440.0] {
            let axis = Axis::new(width, until, span);
            for x in [axis.left, axis.left + 9.0, axis.x(until), axis.x(until) + 9.0, axis.right] {
                let pointed = moment_at(width, now, Some(until), span, x).expect("a moment");
                let end = end_that_shows(pointed.at_micros, until, now, span);
                assert_eq!(end, until, "at {x} of {width}: {pointed:?}");
            }
        }
    }

    #[test]
    fn the_tape_moves_to_a_moment_that_is_not_on_it() {
        let (now, until, span) = (200_000_000, 100_000_000, 30_000_000);
        for (at, end) in [(60_000_000, 75_000_000), (120_000_000, 135_000_000), (now, now)] {
            assert_eq!(end_that_shows(at, until, now, span), end);
        }
        assert_eq!(end_that_shows(80_000_000, until, now, span / 2), 87_500_000, "a shorter tape");
    }
}
