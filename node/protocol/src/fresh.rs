//! Chooses the revision with which a cluster continues after a recovery that can have lost writes.
//!
//! The number must be above all revisions that clients have seen: those of the lost cluster, and those
//! of an earlier recovery from the same data. Only the wall clock knows of these. So the number follows
//! the clock, which rises faster than a cluster writes in the long run.

use crate::Revision;

/// The start of 2020 (UTC), from which the clock counts, in milliseconds since 1970.
const EPOCH_MILLIS: u64 = 1_577_836_800_000;

/// Speed of the clock: 100,000 revisions a second. Revisions then have 14 digits until 2051, and Lua
/// prints no more than these.
const REVISIONS_PER_MILLI: i64 = 100;

/// A clock that gives a higher revision is wrong. Clients with floating-point numbers are exact only
/// up to twice this number.
const HIGHEST_BY_CLOCK: i64 = 1 << 52;

/// Lowest rise if the clock cannot be used.
const RISE_WITHOUT_CLOCK: i64 = 1_000_000_000;

/// Such a clock still tells two recoveries apart. Its revision is added modulo this number, which it
/// needs 28 hours to pass.
const WRONG_CLOCK_SPAN: i64 = 10_000_000_000;

fn rounded(revision: i64) -> i64 {
    revision - revision % Revision::FRESH_STEP
}

impl Revision {
    /// Each [fresh](Self::fresh) revision is a multiple of this number, and more than this number above
    /// the revision before it. So an observer finds it from one of the next revisions.
    pub const FRESH_STEP: i64 = 10_000;

    /// Returns the revision for a recovery of data with this revision. `wall_millis` is the time since
    /// 1970.
    #[must_use]
    pub fn fresh(self, wall_millis: u64) -> Self {
        let of_millis =
            |millis| i64::try_from(millis).unwrap_or(i64::MAX).saturating_mul(REVISIONS_PER_MILLI);
        let by_clock = rounded(of_millis(wall_millis.saturating_sub(EPOCH_MILLIS)));
        if by_clock > self.0.saturating_add(Self::FRESH_STEP) && by_clock <= HIGHEST_BY_CLOCK {
            return Self(by_clock);
        }
        let rise = RISE_WITHOUT_CLOCK + of_millis(wall_millis) % WRONG_CLOCK_SPAN;
        Self(rounded(self.0.saturating_add(rise)))
    }

    /// Returns the fresh revision between two revisions that an observer has seen one after the other.
    /// `None` if they are too near for one.
    pub fn raised_since(self, earlier: Self) -> Option<Self> {
        Some(Self(rounded(self.0)))
            .filter(|fresh| fresh.0 > earlier.0.saturating_add(Self::FRESH_STEP))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IN_2027: u64 = 1_800_000_000_000;

    #[test]
    fn a_later_recovery_passes_an_earlier_one_from_any_data() {
        let first = Revision(6).fresh(IN_2027);
        assert_eq!(first, Revision(22_216_320_000_000));
        let written = Revision(first.0 + 500_000);
        for data in [Revision(6), first, written] {
            assert_eq!(data.fresh(IN_2027 + 60_000), Revision(first.0 + 6_000_000), "{data}");
        }
    }

    #[test]
    fn a_wrong_clock_still_gives_a_higher_revision_that_doubles_can_hold() {
        for data in [Revision(6), Revision(6).fresh(IN_2027)] {
            for wall_millis in [0, EPOCH_MILLIS, IN_2027 - 3_600_000, IN_2027, 1 << 50] {
                let fresh = data.fresh(wall_millis);
                assert!(fresh.0 > data.0 + Revision::FRESH_STEP && fresh.0 < 1 << 53, "{fresh}");
                assert_eq!(Revision(fresh.0 + 7).raised_since(data), Some(fresh));
                assert_eq!(Revision(fresh.0 + 7).raised_since(fresh), None);
                assert_ne!(data.fresh(wall_millis + 60_000), fresh, "{data} at {wall_millis}");
            }
            assert!(data.fresh(u64::MAX).0 < 1 << 53);
        }
    }
}
