//! Tests a puzzle without a person, for `raft-lab run`.

use lab_protocol::{CheckResult, Judgement, Verdict};
use lab_scenario::Scenario;

use crate::game::{Game, Rule};

/// Plays the solution of a puzzle, with its rule off and on. `say` gets each move and its effects.
pub fn perform(name: &str, scenario: &Scenario, say: &mut dyn FnMut(&str)) -> Verdict {
    let result = |check: &str, rule: &str, found: Result<String, String>| {
        let judgement = if found.is_ok() { Judgement::Valid } else { Judgement::Invalid };
        let (Ok(because) | Err(because)) = found;
        CheckResult {
            check: check.into(),
            rule: rule.into(),
            judgement,
            because,
            evidence: Vec::new(),
        }
    };
    let mut checks = vec![result(
        "solution_wins",
        "the last move of the solution causes the harm",
        wins(scenario, say),
    )];
    if scenario.cluster.bug.is_some() {
        checks.push(result(
            "rule_protects",
            "with the rule on, the same moves do no harm",
            is_harmless(scenario),
        ));
    }
    Verdict::of(name, checks)
}

fn wins(scenario: &Scenario, say: &mut dyn FnMut(&str)) -> Result<String, String> {
    let mut game = Game::start(scenario, Rule::Off)?;
    for (number, one) in (1..).zip(scenario.puzzle.iter().flat_map(|it| &it.solution)) {
        if let Some(harm) = game.harm() {
            return Err(format!("the puzzle is won before move {number}: {}", harm.because));
        }
        say(&format!("{number:>3}. {}", game.name(one).text));
        if !game.play(one) {
            let offers: Vec<_> = game.offers().into_iter().map(String::from).collect();
            return Err(format!(
                "move {number}, `{one}`, is not possible; these are: {}",
                offers.join(", ")
            ));
        }
        game.story.iter().for_each(|line| say(&format!("       {}", line.text)));
    }
    let harm = game.harm().ok_or("no check is violated after the last move")?;
    Ok(format!("{}: {}", harm.check, harm.because))
}

fn is_harmless(scenario: &Scenario) -> Result<String, String> {
    let mut game = Game::start(scenario, Rule::On)?;
    for one in scenario.puzzle.iter().flat_map(|it| &it.solution) {
        game.play(one);
        if let Some(harm) = game.harm() {
            return Err(format!("{}: {}", harm.check, harm.because));
        }
    }
    Ok("no check is violated".into())
}
