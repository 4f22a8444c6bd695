//! The branches of a simulated run.
//!
//! ```text
//!  branch 1  ──────── crash m1 ─────── restart m1 ───►
//!  branch 2       └── isolate m2 ──►
//! ```
//!
//! A branch is a list of timed commands, its *script*. A new branch begins with the whole script of
//! its parent. So it repeats the parent until the user gives a command. That command replaces the
//! rest of the script.

use lab_protocol::state::{BranchSummary, LabState};
use serde::{Deserialize, Serialize};

use crate::launch::TimedCommand;

/// Maximum number of branches. The page keeps the past of each one in memory.
const MAX_BRANCHES: usize = 4;

/// Number of a branch's newest commands that the page lists.
const LISTED_COMMANDS: usize = 3;

/// All branches. The lab runs one of them, the current one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Branches {
    /// Oldest first; never empty.
    all: Vec<Branch>,
    /// Index of the current branch.
    current: usize,
}

#[derive(Debug, Serialize, Deserialize)]
struct Branch {
    script: Vec<TimedCommand>,
    summary: BranchSummary,
}

impl Branches {
    /// Creates the first branch.
    pub(crate) fn new(script: Vec<TimedCommand>) -> Self {
        let summary = BranchSummary { number: 1, ..BranchSummary::default() };
        Self { all: vec![Branch { script, summary }], current: 0 }
    }

    /// The script of the current branch.
    pub(crate) fn script(&self) -> &[TimedCommand] {
        &self.all[self.current].script
    }

    /// Replaces the script of the current branch.
    pub(crate) fn set_script(&mut self, script: &[TimedCommand]) {
        self.all[self.current].script = script.to_vec();
    }

    /// Adds a branch that leaves the current one at a moment, and makes it the current one. If
    /// there are too many branches, drops the oldest one except the parent.
    pub(crate) fn fork(&mut self, from_micros: u64) {
        let script = self.script().to_vec();
        let number = self.all.last().map_or(0, |last| last.summary.number) + 1;
        if self.all.len() == MAX_BRANCHES {
            self.all.remove(usize::from(self.current == 0));
        }
        self.current = self.all.len();
        let summary = BranchSummary { number, from_micros, ..BranchSummary::default() };
        self.all.push(Branch { script, summary });
    }

    /// Makes a branch the current one, and returns the time at which the lab left it. Returns
    /// `None` if there is no such branch.
    pub(crate) fn select(&mut self, number: u32) -> Option<u64> {
        self.current = self.all.iter().position(|branch| branch.summary.number == number)?;
        Some(self.all[self.current].summary.until_micros)
    }

    /// Updates the summary of the current branch. `submitted` is the number of its commands that
    /// the lab has received.
    pub(crate) fn update(&mut self, now_micros: u64, submitted: usize, state: &LabState) {
        let Branch { script, summary } = &mut self.all[self.current];
        let (done, planned) = script.split_at(submitted);
        let newest = &done[done.len().saturating_sub(LISTED_COMMANDS)..];
        let term = |no| Some(state.members.get(&no)?.status.as_ref()?.term.0);
        summary.until_micros = now_micros;
        summary.commands = newest.iter().map(describe).collect();
        summary.next = planned.first().map(|next| (next.at_micros, describe(next)));
        summary.leader = state.leader().and_then(|no| Some((no, term(no)?)));
        summary.acknowledged = state.tape.writes.ok;
        summary.not_acknowledged = state.tape.writes.fail + state.tape.writes.info;
    }

    /// Returns the number of the current branch, and the summaries of all branches.
    pub(crate) fn summaries(&self) -> (u32, Vec<BranchSummary>) {
        let all = self.all.iter().map(|branch| branch.summary.clone()).collect();
        (self.all[self.current].summary.number, all)
    }
}

/// Returns the name of a command, with its members if there are one or two.
fn describe(timed: &TimedCommand) -> String {
    let (name, members) = (timed.command.name(), timed.command.members());
    let named = members.iter().filter(|_| members.len() <= 2);
    named.fold(name.to_owned(), |text, member| format!("{text} {member}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_branch_is_dropped_unless_it_is_the_parent() {
        let numbers = |branches: &Branches| -> Vec<_> {
            branches.summaries().1.iter().map(|branch| branch.number).collect()
        };
        let mut branches = Branches::new(Vec::new());
        (0..4).for_each(|_| branches.fork(0));
        assert_eq!(numbers(&branches), [2, 3, 4, 5]);
        assert_eq!(branches.select(1), None);
        assert_eq!(branches.select(2), Some(0));
        branches.fork(0);
        assert_eq!((branches.summaries().0, numbers(&branches)), (6, vec![2, 4, 5, 6]));
    }
}
