//! The branches of a simulated lab, each with its own past.

use lab_protocol::state::{BranchSummary, Past};

/// The branches as the lab reported them last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BranchList {
    /// Number of the branch that the lab runs; 0 before the first report.
    pub current: u32,
    /// All branches, oldest first.
    pub all: Vec<BranchSummary>,
}

/// The list of branches, and the pasts of those that do not run.
#[derive(Debug, Default)]
pub struct KeptBranches {
    /// The list.
    pub list: BranchList,
    pasts: Vec<(u32, Past)>,
}

impl KeptBranches {
    /// Takes a new list, and returns whether the lab now runs a different branch. In that case
    /// `past` becomes the past of that branch. A new branch gets a copy of its parent's past.
    pub fn update(&mut self, list: BranchList, past: &mut Past) -> bool {
        let left = std::mem::replace(&mut self.list, list).current;
        let BranchList { current, all } = &self.list;
        if left == 0 || left == *current {
            return false;
        }
        self.pasts.retain(|(number, _)| all.iter().any(|branch| branch.number == *number));
        let next = match self.pasts.iter().position(|(number, _)| number == current) {
            Some(index) => self.pasts.remove(index).1,
            None => past.clone(),
        };
        self.pasts.push((left, std::mem::replace(past, next)));
        true
    }
}
