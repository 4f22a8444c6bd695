//! The part of the log that the log lanes show: a window that follows the newest entry.
//!
//! The window consists of cells. At low write rates a cell is one log entry. At higher rates it
//! stands for 2, 5, 10, … entries, so that the lanes never move faster than a few cells a second.

/// If the lanes would move faster than this, a cell gets more entries.
const FAST_CELLS_PER_SECOND: f64 = 5.0;

/// If the lanes would move slower than this, a cell gets fewer entries.
const SLOW_CELLS_PER_SECOND: f64 = 1.2;

/// Shortest time between two changes of the scale. The scale is the number of log entries per cell.
const MIN_SCALE_MILLIS: f64 = 1_500.0;

/// Time over which the write rate is averaged. A burst, such as the writes that waited for a new
/// leader, must not change the scale.
const RATE_MILLIS: f64 = 1_600.0;

/// Time in which the window covers two thirds of the distance to the newest entry.
const FOLLOW_MILLIS: f64 = 140.0;

/// More new entries than this between two frames mean that another state was loaded.
const MAX_NEW_ENTRIES: u64 = 400;

/// The visible part of the log: a window that all lanes share.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Lens {
    /// Entries per cell: 1, 2, 5, 10, 20, …
    pub scale: u64,
    /// Right edge of the newest cell, in cells of the current scale.
    pub end_cells: f64,
    /// Average entries per second.
    pub rate: f64,
    /// Time of the last frame, in milliseconds of the page, and the newest entry then.
    last: Option<(f64, u64)>,
    /// Until this time of the page, the scale does not change.
    fixed_until: f64,
}

impl Default for Lens {
    fn default() -> Self {
        Self { scale: 1, end_cells: 0.0, rate: 0.0, last: None, fixed_until: 0.0 }
    }
}

impl Lens {
    /// Moves the window to `newest`, the highest index of any log. Without `motion` it jumps.
    pub fn follow(&mut self, newest: u64, page_millis: f64, motion: bool) {
        let Some((then, before)) = self.last else {
            self.last = Some((page_millis, newest));
            self.end_cells = self.target(newest);
            return;
        };
        let passed = (page_millis - then).clamp(0.0, 1_000.0);
        if passed <= 0.0 {
            return;
        }
        if before == 0 || newest.abs_diff(before) > MAX_NEW_ENTRIES {
            // Another state was loaded: the jump says nothing about the write rate.
            *self = Self { scale: self.scale, ..Self::default() };
            self.last = Some((page_millis, newest));
            self.end_cells = self.target(newest);
            return;
        }
        let entries_per_second = newest.saturating_sub(before) as f64 * 1_000.0 / passed;
        let weight = 1.0 - (-passed / RATE_MILLIS).exp();
        self.rate += (entries_per_second - self.rate) * weight;
        self.last = Some((page_millis, newest));
        self.rescale(newest, page_millis);
        let target = self.target(newest);
        let gap = target - self.end_cells;
        // The window also jumps if it would have to move back, or very far.
        if !motion || !(0.0..40.0).contains(&gap) {
            self.end_cells = target;
        } else {
            self.end_cells += gap * (1.0 - (-passed / FOLLOW_MILLIS).exp());
        }
    }

    /// Shows the entries up to `newest` one by one, for a picture that stands still.
    pub fn stand_still(&mut self, newest: u64) {
        *self = Self { end_cells: newest as f64, ..Self::default() };
    }

    /// Returns whether the window still moves.
    pub fn moves(&self, newest: u64) -> bool {
        (self.target(newest) - self.end_cells).abs() > 0.005 || self.rate > 0.05
    }

    /// Returns where the window must end to show `newest`, in cells.
    fn target(&self, newest: u64) -> f64 {
        newest.div_ceil(self.scale) as f64
    }

    /// Changes the scale if the lanes would move too fast or too slowly.
    fn rescale(&mut self, newest: u64, page_millis: f64) {
        if page_millis < self.fixed_until {
            return;
        }
        let cells_per_second = self.rate / self.scale as f64;
        let scale = if cells_per_second > FAST_CELLS_PER_SECOND {
            coarser(self.scale)
        } else if cells_per_second < SLOW_CELLS_PER_SECOND && self.scale > 1 {
            finer(self.scale)
        } else {
            return;
        };
        // After a large change of the rate, the scale changes in several steps until it fits. Then
        // it stays the same for a while.
        let fits = {
            let cells_per_second = self.rate / scale as f64;
            (SLOW_CELLS_PER_SECOND..=FAST_CELLS_PER_SECOND).contains(&cells_per_second)
                || scale == 1
        };
        self.scale = scale;
        self.end_cells = self.target(newest);
        if fits {
            self.fixed_until = page_millis + MIN_SCALE_MILLIS;
        } else {
            self.rescale(newest, page_millis);
        }
    }
}

/// Returns the next larger number of the series 1, 2, 5, 10, 20, 50, …
fn coarser(scale: u64) -> u64 {
    match first_digit(scale) {
        2 => scale / 2 * 5,
        _ => scale * 2,
    }
}

/// Returns the next smaller number of this series; 1 stays 1.
fn finer(scale: u64) -> u64 {
    match first_digit(scale) {
        5 => scale / 5 * 2,
        _ => (scale / 2).max(1),
    }
}

fn first_digit(mut number: u64) -> u64 {
    while number >= 10 {
        number /= 10;
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_stands_for_1_2_5_10_20_or_50_entries() {
        let mut scale = 1;
        let mut seen = vec![scale];
        for _ in 0..6 {
            scale = coarser(scale);
            seen.push(scale);
        }
        assert_eq!(seen, [1, 2, 5, 10, 20, 50, 100]);
        assert_eq!(finer(100), 50);
        assert_eq!(finer(50), 20);
        assert_eq!(finer(20), 10);
        assert_eq!(finer(1), 1);
    }

    #[test]
    fn at_a_high_write_rate_a_cell_stands_for_several_entries() {
        let mut lens = Lens::default();
        let mut page_millis = 0.0;
        for frame in 0..600u64 {
            page_millis = frame as f64 * 16.7;
            lens.follow(frame * 50 / 60, page_millis, true);
        }
        assert!((10..=50).contains(&lens.scale), "scale {}", lens.scale);
        let newest = 500;
        for frame in 0..400u64 {
            lens.follow(newest, page_millis + frame as f64 * 16.7, true);
        }
        assert_eq!(lens.scale, 1, "at rest every entry has its cell again");
        assert!((lens.end_cells - newest as f64).abs() < 0.01);
    }

    #[test]
    fn in_a_still_picture_each_cell_is_one_entry_at_once() {
        let mut lens = Lens { scale: 10, rate: 50.0, ..Lens::default() };
        lens.stand_still(503);
        assert_eq!((lens.scale, lens.end_cells, lens.moves(503)), (1, 503.0, false));
    }

    #[test]
    fn without_motion_the_window_jumps() {
        let mut lens = Lens::default();
        lens.follow(5, 0.0, false);
        lens.follow(6, 16.0, false);
        assert_eq!(lens.end_cells, 6.0);
    }
}
