//! Generates histories from a seed: clients of a model store, overlapping operations, unknown
//! outcomes and watches.
//!
//! The tests and the example `million` include this module by its path.

pub(crate) mod history;
pub(crate) mod store;
pub(crate) mod watching;

/// A random source: SplitMix64 (Steele, Lea and Flood, 2014), which is short and good enough.
#[derive(Clone, Debug)]
pub(crate) struct Random(u64);

impl Random {
    /// The same seed gives the same numbers.
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// A random number below `end`, which must be at least 1.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
        usize::try_from(mixed % end as u64).expect("below a usize")
    }

    /// Returns true with this probability in thousandths.
    pub(crate) fn per_mille(&mut self, cases: usize) -> bool {
        self.below(1000) < cases
    }
}
