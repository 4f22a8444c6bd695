//! The scenario that an address names: `#scenario=NAME&variant=NUMBER`.
//!
//! `cargo site` writes each scenario to `scenarios/NAME.json`, and the worker downloads this file.

use std::fmt;
use std::sync::Arc;

use lab_protocol::state::ScenarioSummary;
use lab_scenario::Scenario;
use serde::Deserialize;

use crate::lab::{LabSettings, SimulationError, not_simulated};
use crate::scenario::{Player, ScenarioLab, ScenarioRun};

/// A scenario that the page can start.
#[derive(Clone)]
pub struct PageScenario {
    /// Description of the scenario for the page. Its `result` is always `None`.
    pub(crate) summary: ScenarioSummary,
    /// Starts it with a seed. Only this closure refers to the runner, so a program that reads no
    /// scenario contains neither the runner nor the checks.
    pub(super) start: Arc<dyn Fn(u64) -> Result<ScenarioLab, SimulationError> + Send + Sync>,
}

impl fmt::Debug for PageScenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary.fmt(f)
    }
}

impl PageScenario {
    /// Reads the file of the scenario `name`.
    pub(super) fn read(name: &str, json: &str, variant: Option<&str>) -> Result<Self, String> {
        let file = ScenarioFile::read(name, json, variant)?;
        let variant = file.variant.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
        let summary = ScenarioSummary {
            name: file.name.clone(),
            title: format!("{}{variant}", file.scenario.title),
            about: file.scenario.about.clone(),
            real_command: file.real_command(),
            result: None,
        };
        let run = ScenarioRun { name: file.name, scenario: file.scenario, player: Player::Person };
        let start = move |seed| match &run.scenario.cluster.bug {
            Some(bug) => Err(not_simulated(&format!("the planted bug {bug}"))),
            None => {
                ScenarioLab::start_with(LabSettings::of_scenario(&run.scenario, seed)?, run.clone())
            }
        };
        Ok(Self { summary, start: Arc::new(start) })
    }
}

/// Returns the message for a scenario without a file.
pub(super) fn not_found(name: &str) -> String {
    format!("the scenario `{name}` was not found; the start page lists all")
}

/// The content of `scenarios/NAME.json`.
#[derive(Deserialize)]
struct ScenarioFile {
    name: String,
    /// Path of the original in the repository.
    file: String,
    /// The scenario, with the changes of the variant.
    scenario: Scenario,
    /// Name of the variant.
    #[serde(skip)]
    variant: Option<String>,
}

impl ScenarioFile {
    /// Reads a file. `variant` counts from 1; without it, the first variant is used.
    fn read(name: &str, json: &str, variant: Option<&str>) -> Result<Self, String> {
        // Some servers answer with a page of HTML if a file is missing.
        let mut read: Self = serde_json::from_str(json).map_err(|error| match error.is_data() {
            true => format!("`{name}` has a mistake, which `raft-lab check-file` explains"),
            false => not_found(name),
        })?;
        let variants = &read.scenario.variants;
        let chosen = match variant {
            None => variants.first(),
            Some(number) => {
                let index = number.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
                Some(index.and_then(|index| variants.get(index)).ok_or_else(|| {
                    format!("`{name}` has no variant `{number}`; the start page lists all")
                })?)
            }
        };
        if let Some(chosen) = chosen {
            read.variant = Some(chosen.name.clone());
            read.scenario = read.scenario.with(chosen);
        }
        Ok(read)
    }

    /// The shell line that starts this scenario on real processes.
    fn real_command(&self) -> String {
        let Self { file, scenario, variant, .. } = self;
        match (&scenario.learn, &scenario.drill, variant) {
            (Some(_), _, _) => format!("raft-lab up --lesson {file}"),
            (None, Some(_), _) => format!("raft-lab up --drill {file}"),
            (None, None, None) => format!("raft-lab run {file}"),
            (None, None, Some(name)) => {
                // Only a name with a zero byte cannot be quoted.
                format!(
                    "raft-lab run {file} --variant {}",
                    shlex::try_quote(name).unwrap_or_default()
                )
            }
        }
    }
}
