//! The goals of a drill in plain words, and the reasons for a loss.

use lab_protocol::state::LabState;
use lab_protocol::state::terminal::LineResult;
use lab_protocol::{CheckResult, Judgement, THE_END, Verdict};
use lab_scenario::{Condition, goal_of_check};

use super::finding::{DebriefFinding, DebriefLine, SeenInstead};
use super::wording::shortened;

/// The goals that are no checks of scenario files, by the names of their results.
const OTHER_GOALS: [(&str, &str); 2] = [
    ("your script", "Your script ends in time, with exit code 0"),
    (THE_END, "All members run and agree at the end"),
];

/// Checks that describe a loss of data by single operations. Other goals say it more plainly.
const DETAILED_CHECKS: [&str; 2] = ["acked_not_lost", "linearizable"];

/// Maximum number of reasons in a debrief. The verdict has all results.
const MAX_REASONS: usize = 3;

/// Returns the goal that a check or a step of a drill stands for, in words for the player.
pub fn goal_words(result: &CheckResult) -> &str {
    let CheckResult { check, rule, .. } = result;
    let other = OTHER_GOALS.iter().find(|(name, _)| name == check).map(|(_, words)| *words);
    match goal_of_check(check).or(other) {
        Some(words) => words,
        None => match rule.rsplit_once(": ") {
            // The condition of a step follows its text.
            Some((text, condition)) if condition.parse::<Condition>().is_ok() => text,
            Some(_) | None => rule,
        },
    }
}

/// Returns the results that explain a loss, and none for a win.
pub(super) fn reasons(verdict: &Verdict) -> Vec<&CheckResult> {
    // A step that could not be performed explains a loss too, although it is only unknown.
    let is_missed = |result: &&CheckResult| {
        result.judgement != Judgement::Valid
            && (result.judgement == verdict.judgement || is_unnamed_step(result))
    };
    let mut missed: Vec<_> = verdict.checks.iter().filter(is_missed).collect();
    if !missed.iter().copied().all(is_secondary) {
        missed.retain(|result| !is_secondary(result));
    }
    // The lab counts the leaders of separate clusters together if these have one id.
    missed.sort_by_key(|result| result.check == "election_safety");
    missed.truncate(MAX_REASONS);
    missed
}

/// Names a missed goal, and what the lab saw. `lost` is the number of lost writes.
pub(super) fn missed_goal(result: &CheckResult, state: &LabState, lost: u64) -> DebriefLine {
    let finding = DebriefFinding::MissedGoal {
        goal: goal_words(result).to_owned(),
        is_violated: result.is_violated(),
        seen: seen(result, state, lost),
    };
    DebriefLine { findings: vec![finding], at_micros: None }
}

/// Returns whether the sentence about this reason has the number of lost writes.
pub(super) fn counts_lost_writes(result: &CheckResult) -> bool {
    result.check == "lost_writes" && result.is_violated()
}

fn is_unnamed_step(result: &CheckResult) -> bool {
    result.check.starts_with("step ")
}

/// Returns whether a result usually follows from another missed goal.
fn is_secondary(result: &CheckResult) -> bool {
    result.check == THE_END
        || DETAILED_CHECKS.contains(&&*result.check)
        || is_unnamed_step(result) && FailedWait::of(result).is_some()
}

/// Returns what the lab saw instead of the goal.
fn seen(result: &CheckResult, state: &LabState, lost: u64) -> SeenInstead {
    if counts_lost_writes(result) {
        return SeenInstead::LostWrites(lost);
    }
    let wait = FailedWait::of(result);
    let printed =
        wait.as_ref().filter(|wait| wait.is_for_output()).and_then(|_| last_output(state));
    let reason = wait.map_or(&*result.because, |wait| wait.seen);
    printed.unwrap_or_else(|| SeenInstead::Reason(reason.to_owned()))
}

/// Returns the output of the last line in the terminal.
fn last_output(state: &LabState) -> Option<SeenInstead> {
    let last = state.terminal.lines().next_back()?;
    let Some(LineResult::Said(output)) = &last.result else { return None };
    Some(SeenInstead::Printed { line: shortened(&last.line), output: shortened(&output.out) })
}

/// The parts of the reason that the runner gives for a wait that ran out.
struct FailedWait<'a> {
    /// The condition, in the words of scenario files.
    condition: &'a str,
    /// The error of the last write, or else the state of the members at the end of the wait.
    seen: &'a str,
}

impl<'a> FailedWait<'a> {
    fn of(result: &'a CheckResult) -> Option<Self> {
        let (wait, members) = result.because.split_once("`; then ")?;
        let seen = members.find("the last write got `").map_or(members, |at| &members[at..]);
        Some(Self { condition: wait.split_once('`')?.1, seen })
    }

    fn is_for_output(&self) -> bool {
        self.condition.contains("said \"")
    }
}
