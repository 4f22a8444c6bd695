//! The ways to play a drill without a person, and the result that each must have.

use std::fmt;

use lab_protocol::{Judgement, Score, Verdict};
use lab_scenario::Scenario;

/// The name of the only check of a drill that could not be prepared.
pub const PREPARATION: &str = "the preparation";

/// The solution that replaces the person in a drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Play {
    /// The best solution of the drill.
    Solution,
    /// No action.
    Nothing,
    /// Another solution, by its name.
    Other(String),
    /// A wrong solution, by its name.
    Wrong(String),
}

impl Play {
    /// Whether this is another solution that is as good as the best one.
    pub fn is_as_good(&self, scenario: &Scenario) -> bool {
        let mut others = scenario.drill.iter().flat_map(|drill| &drill.other);
        others
            .any(|other| other.as_good && matches!(self, Self::Other(name) if *name == other.name))
    }

    /// Lists the ways to play a scenario: the best solution, no action, and then the other and the
    /// wrong solutions of its drill.
    pub fn all(scenario: &Scenario) -> Vec<Self> {
        let mut all = vec![Self::Solution, Self::Nothing];
        if let Some(drill) = &scenario.drill {
            all.extend(drill.other.iter().map(|other| Self::Other(other.name.clone())));
            all.extend(drill.wrong.iter().map(|wrong| Self::Wrong(wrong.name.clone())));
        }
        all
    }

    /// Returns whether a run of this way ended as the drill's file says.
    ///
    /// The best solution must win. Another solution must win with fewer points than `best_points`,
    /// those of the best solution. Doing nothing must lose. A wrong solution must lose, and the
    /// debrief must explain why.
    pub fn ended_as_expected(
        &self,
        scenario: &Scenario,
        verdict: &Verdict,
        score: Option<&Score>,
        best_points: Option<u32>,
    ) -> bool {
        let won = verdict.judgement == Judgement::Valid;
        let explained = |why: &String| score.is_some_and(|score| score.debrief.contains(why));
        let is_as_expected = match self {
            Self::Solution => won,
            Self::Nothing => !won,
            // Without a result of the best solution, there is nothing to compare with.
            Self::Other(_) => {
                let as_good = self.is_as_good(scenario);
                won && score
                    .zip(best_points)
                    .is_none_or(|(it, best)| (it.points >= best) == as_good)
            }
            Self::Wrong(name) => {
                let wrong = scenario.drill.iter().flat_map(|drill| &drill.wrong);
                !won && wrong.filter(|wrong| wrong.name == *name).all(|wrong| explained(&wrong.why))
            }
        };
        is_as_expected && verdict.checks.iter().all(|check| check.check != PREPARATION)
    }
}

impl fmt::Display for Play {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Solution => f.write_str("solution"),
            Self::Nothing => f.write_str("nothing"),
            Self::Other(name) | Self::Wrong(name) => f.write_str(name),
        }
    }
}
