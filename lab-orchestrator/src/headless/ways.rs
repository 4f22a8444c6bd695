//! Judges `--every-way` and `--both-ways`: each way to play a drill must end as its file says.

use lab_protocol::Judgement;
use lab_scenario::Scenario;

use super::Report;
use crate::cli::Outcome;
use crate::scenario::Play;

/// Returns the line that describes one tested way.
pub(super) fn describe_test(name: &str, play: &Play, report: &Report, outcome: Outcome) -> String {
    let how = if outcome == Outcome::Valid { "as it should" } else { "NOT as it should" };
    format!("{name} by {play}: {}, {how}", result_in_words(report))
}

/// Returns whether a drill was won, with its points.
fn result_in_words(report: &Report) -> String {
    match &report.score {
        Some(score) if score.won => format!("won with {} points", score.points),
        Some(_) | None => "lost".to_owned(),
    }
}

/// Updates `best`, the points of the drill's best solution, after a run. Only a run of
/// `Play::Solution` changes the value: to its points, or to `None` if it has no report.
pub(super) fn best_points(play: &Play, report: Option<&Report>, best: Option<u32>) -> Option<u32> {
    if *play != Play::Solution {
        return best;
    }
    report.map(|report| report.score.as_ref().map_or(0, |score| score.points))
}

/// Judges one way to play a drill. The best solution must win. Another solution must win with fewer
/// points than `best`. Doing nothing must lose. A wrong solution must lose, and the debrief must
/// explain why.
pub(super) fn drill_outcome(
    scenario: &Scenario,
    play: &Play,
    report: &Report,
    best: Option<u32>,
) -> Outcome {
    let won = report.verdict.judgement == Judgement::Valid;
    let explained = |why: &str| {
        report.score.iter().any(|score| score.debrief.iter().any(|sentence| sentence == why))
    };
    let is_as_expected = match play {
        Play::Solution => won,
        Play::Nothing => !won,
        // Without a result of the best solution, there is nothing to compare with.
        Play::Other(_) => {
            let is_worse = |points| best.is_none_or(|best| points < best);
            won && report.score.iter().all(|score| is_worse(score.points))
        }
        Play::Wrong(name) => {
            let wrong = scenario.drill.iter().flat_map(|drill| &drill.wrong);
            !won && wrong.filter(|wrong| wrong.name == *name).all(|wrong| explained(&wrong.why))
        }
    };
    // A verdict contains steps only if they failed. The scenario's own steps, which damage the
    // cluster, must have succeeded.
    let own_steps: Vec<_> = (1..=scenario.steps.len()).map(|step| format!("step {step}")).collect();
    let succeeded = report.verdict.checks.iter().all(|check| !own_steps.contains(&check.check));
    if is_as_expected && succeeded { Outcome::Valid } else { Outcome::Invalid }
}
