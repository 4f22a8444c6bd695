//! Converts the cluster of a scenario to the settings of a simulated lab.

use lab_scenario::{Scenario, Span, Target};

use crate::lab::{LabSettings, SimulationError, not_simulated, planted_bug};

impl LabSettings {
    /// Returns the settings of the simulated lab that a scenario needs.
    ///
    /// # Errors
    /// The scenario needs something that is not simulated.
    pub fn of_scenario(scenario: &Scenario, seed: u64) -> Result<Self, SimulationError> {
        let cluster = &scenario.cluster;
        if !scenario.programs.is_empty() {
            return Err(not_simulated("[[program]]"));
        }
        if cluster.kubernetes {
            return Err(not_simulated("Kubernetes"));
        }
        if cluster.has_tls() {
            return Err(not_simulated("TLS"));
        }
        let mut settings = Self { seed, members: cluster.members, ..Self::default() };
        let millis = |span: Span| span.millis(cluster.unit_lengths());
        settings.election_timeout_millis = millis(cluster.election_timeout);
        settings.heartbeat_millis = millis(cluster.heartbeat);
        settings.strict_reconfig_check = cluster.strict_reconfig_check;
        settings.snapshot_count = cluster.snapshot_count.unwrap_or(settings.snapshot_count);
        settings.hold_back = cluster
            .hold_back
            .iter()
            .filter_map(|target| match target {
                Target::Member(member) => Some(*member),
                // Impossible: a file with another target here was refused when it was read.
                _ => None,
            })
            .collect();
        settings.flags.clone_from(&cluster.flags);
        if let Some(bug) = &cluster.bug {
            settings.planted = planted_bug(bug)?;
        }
        Ok(settings)
    }
}
