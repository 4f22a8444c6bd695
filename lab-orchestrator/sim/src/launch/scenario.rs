//! The scenario of an address, and the shell line that starts the same lab on real processes.

use super::Launch;
use super::file::{PageScenario, not_found};
use crate::lab::{LabSettings, NOT_SIMULATED, NotSimulated, SimulationError};
use crate::scenario::ScenarioLab;

impl Launch {
    /// Adds the scenario, if the address names one. `json` is the text of its file.
    pub(crate) fn with_scenario(mut self, json: &str) -> Result<Self, String> {
        let Some(name) = self.other.get("scenario") else { return Ok(self) };
        let usual = Self::new(self.settings.seed).settings;
        if self.other.contains_key("twin") || self.settings.values() != usual.values() {
            return Err(
                "a scenario has its own settings and no twin; give only `seed` with it".into()
            );
        }
        let variant = self.other.get("variant").map(String::as_str);
        self.scenario = Some(PageScenario::read(name, json, variant)?);
        Ok(self)
    }

    /// Starts the lab, and its scenario if there is one.
    pub(crate) fn start_lab(&self) -> Result<ScenarioLab, String> {
        let started = match (&self.scenario, self.other.get("scenario")) {
            (Some(scenario), _) => (scenario.start)(self.settings.seed),
            (None, Some(name)) => Err(not_found(name).into()),
            (None, None) => ScenarioLab::start(self.settings.clone()),
        };
        started.map_err(|error| match error {
            SimulationError::NotSimulated(missing) => self.with_real_command(&missing),
            SimulationError::Other(why) => why,
        })
    }

    /// Returns the message for something that is not simulated, with the shell line that starts a
    /// lab on real processes.
    pub(crate) fn with_real_command(&self, NotSimulated { what }: &NotSimulated) -> String {
        let command = self.real_command();
        format!("{what}: {NOT_SIMULATED}. Run `{command}` to get it on real processes")
    }

    /// The shell line that starts the same lab on real processes.
    fn real_command(&self) -> String {
        if let Some(scenario) = &self.scenario {
            return scenario.summary.real_command.clone();
        }
        let settings = &self.settings;
        let mut line = format!("raft-lab up --members {}", settings.members);
        if !settings.check_quorum {
            line += " --node target/release/raft-node-training";
            line += " --node-arg=--break --node-arg=check-quorum-off";
        }
        if !settings.pre_vote {
            line += " --node-arg=--pre-vote=false";
        }
        if settings.election_timeout_millis != LabSettings::default().election_timeout_millis {
            line += &format!(
                " --node-arg=--election-timeout={} --node-arg=--heartbeat-interval={}",
                settings.election_timeout_millis, settings.heartbeat_millis
            );
        }
        line
    }
}
