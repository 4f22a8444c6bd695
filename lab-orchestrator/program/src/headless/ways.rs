//! Judges `--every-way` and `--both-ways`: each way to play a drill must end as its file says.

use lab_scenario::Scenario;

use super::Report;
use lab_orchestrator::cli::Outcome;
use lab_orchestrator::scenario::Play;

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

/// Judges one way to play a drill. `best` has the points of its best solution.
pub(super) fn drill_outcome(
    scenario: &Scenario,
    play: &Play,
    report: &Report,
    best: Option<u32>,
) -> Outcome {
    match play.ended_as_expected(scenario, &report.verdict, report.score.as_ref(), best) {
        true => Outcome::Valid,
        false => Outcome::Invalid,
    }
}
