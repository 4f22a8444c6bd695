//! The number of voters that may fail when not all of them reach each other.

use std::collections::BTreeSet;

use crate::MemberNo;

/// Returns the number of failures that leave a majority of `needed`, whichever of the `working`
/// voters they hit; `None` if there is no majority now.
///
/// A majority is one voter with those that it `reaches`, including itself. With cut links, one voter
/// can be the only one that reaches enough others.
pub fn tolerated_failures(
    working: &BTreeSet<MemberNo>,
    needed: usize,
    reaches: impl Fn(MemberNo, MemberNo) -> bool,
) -> Option<usize> {
    // A set of voters has one bit for each, in the order of `working`. A lab has at most nine.
    let reached_by = |&leader: &MemberNo| -> u32 {
        working.iter().zip(0..).map(|(&no, bit)| u32::from(reaches(leader, no)) << bit).sum()
    };
    let reached = Vec::from_iter(working.iter().map(reached_by));
    let has_majority = |alive: u32| {
        let mut leaders = reached.iter().zip(0..).filter(|(_, bit)| alive & (1 << bit) != 0);
        leaders.any(|(others, _)| (others & alive).count_ones() as usize >= needed)
    };
    let without_majority = (0..1_u32 << working.len()).filter(|alive| !has_majority(*alive));
    let most_alive = without_majority.map(u32::count_ones).max()? as usize;
    (working.len() - most_alive).checked_sub(1)
}
