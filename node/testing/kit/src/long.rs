//! The settings of a long test, which `cargo lab-test long` passes in variables.
//!
//! Each night explores other seeds and samples. Only the number of the night chooses them, so
//! `RAFTLAB_NIGHT` repeats a run.

use std::ops::Range;

/// Distance between the first seeds of two nights. No test takes as many.
const SEEDS_PER_NIGHT: u64 = 1_000_000;

/// Whether the tests run in their full length: `RAFTLAB_FULL=1`.
pub fn is_full() -> bool {
    std::env::var_os("RAFTLAB_FULL").is_some_and(|value| !value.is_empty() && value != "0")
}

/// Returns `short` by default, and `full` in the full length.
pub fn length<T>(short: T, full: T) -> T {
    if is_full() { full } else { short }
}

/// Returns the arguments of `cargo lab-test long NAME -- ARGUMENTS…`: the lines of `RAFTLAB_ARGUMENTS`.
pub fn arguments() -> Vec<String> {
    std::env::var("RAFTLAB_ARGUMENTS").unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Returns the number of this night: `RAFTLAB_NIGHT`, or else 0. The clock is not read here, because
/// all processes of one run must list the same tests, also after midnight.
pub fn night() -> u64 {
    let night = std::env::var("RAFTLAB_NIGHT");
    night.map_or(0, |night| night.parse().expect("RAFTLAB_NIGHT is a whole number"))
}

/// Returns the first of the seeds that no other night takes.
pub fn first_seed() -> u64 {
    night() * SEEDS_PER_NIGHT + 1
}

/// Returns `count` seeds of this night. Numbers among the arguments replace the first seed and the
/// count.
pub fn seeds(count: u64) -> Range<u64> {
    let given: Vec<u64> = arguments().iter().flat_map(|word| word.parse()).collect();
    let first = given.first().copied().unwrap_or_else(first_seed);
    first..first + given.get(1).copied().unwrap_or(count)
}

/// Returns `count` of the items, and all in the full length. The next night takes the next ones.
pub fn sample<T>(items: impl IntoIterator<Item = T>, count: usize) -> Vec<T> {
    sample_of_night(Vec::from_iter(items), length(count, usize::MAX), night() as usize)
}

fn sample_of_night<T>(mut items: Vec<T>, count: usize, night: usize) -> Vec<T> {
    if count < items.len() {
        let first = night * count % items.len();
        items.rotate_left(first);
        items.truncate(count);
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_night_takes_the_items_after_those_of_the_last() {
        let of_night = |night| sample_of_night(vec![1, 2, 3, 4, 5], 2, night);
        assert_eq!([0, 1, 2, 3].map(of_night), [[1, 2], [3, 4], [5, 1], [2, 3]]);
        assert_eq!(sample_of_night(vec![1, 2], usize::MAX, 7), [1, 2]);
    }
}
