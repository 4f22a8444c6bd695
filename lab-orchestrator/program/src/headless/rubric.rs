//! What a grade needs to know of a scenario file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lab_scenario::{Scenario, Step, Verb};

use lab_orchestrator::scenario::Play;

/// The facts of a scenario file that decide about its points.
#[derive(Clone, Debug, Default)]
pub(super) struct Rubric {
    pub(super) file: PathBuf,
    /// The points of the expectations, by name.
    pub(super) parts: BTreeMap<String, u32>,
    /// Whether the steps that are graded do more than wait.
    pub(super) has_action: bool,
}

impl Rubric {
    /// Reads the points of a file, and whether the way in which it is played has an action.
    pub(super) fn of(file: &Path, scenario: &Scenario, play: &Play) -> Self {
        let Scenario { steps, drill, puzzle, expectations, .. } = scenario;
        let expectations = (1..).zip(expectations);
        let parts = expectations.filter_map(|(number, it)| Some((it.name(number), it.points?)));
        let has_action = match (drill, play) {
            (None, _) => puzzle.is_some() || steps.iter().any(acts),
            (Some(drill), Play::Solution) => drill.solution.iter().any(acts),
            (Some(_), play) => *play != Play::Nothing,
        };
        Self { file: file.to_owned(), parts: parts.collect(), has_action }
    }
}

fn acts(step: &Step) -> bool {
    let lists = step.one_of.iter().chain(&step.together).chain(step.mix.iter().map(|mix| &mix.of));
    step.actions.iter().chain(lists.flatten()).any(|action| {
        !matches!(action.verb(), Verb::Wait(_) | Verb::WaitUntil { .. } | Verb::WaitAtMost { .. })
    })
}
