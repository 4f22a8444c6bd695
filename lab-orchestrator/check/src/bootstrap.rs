//! Measures the two ways out of a failed bootstrap: to repair the cluster, and to start again from
//! nothing.
//!
//! `bootstrap_measured` may say *invalid* if:
//! - a step ended although the members had not agreed on a leader after the last command of the
//!   step; or
//! - the new cluster has the token of the old one.
//!
//! It says *unknown* if:
//! - the run did not reach the end of both steps; or
//! - the bootstrap had not failed.

use lab_protocol::state::LabState;
use lab_protocol::{CheckResult, Event, Numbered, Process, ReportKind};

use crate::{Check, Finding, convergence, seconds};

/// Measures two steps of a scenario: one repairs a failed bootstrap, the other removes everything
/// and bootstraps again with a new token.
///
/// Valid if the members did not agree on a leader before the repair and did agree after each step.
#[derive(Clone, Debug)]
pub struct BootstrapMeasured {
    state: LabState,
    repair: StepCost,
    new_bootstrap: StepCost,
    /// The number of the current step.
    step: u32,
    /// The token of the earlier bootstrap. Empty while all bootstraps have the same token.
    replaced_token: String,
}

#[derive(Clone, Debug)]
struct StepCost {
    step: u32,
    /// Event and time of the start of the step.
    began: Option<(u64, u64)>,
    /// Whether all members agreed on a leader before the step.
    had_leader: bool,
    /// The number of commands in this step that act on the cluster.
    commands: u32,
    /// When all members agreed on a leader after the last command, microseconds of the run.
    agreed_at: Option<u64>,
}

impl StepCost {
    fn of(step: u32) -> Self {
        Self { step, began: None, had_leader: false, commands: 0, agreed_at: None }
    }

    fn describe(&self) -> Option<String> {
        let ((_, began), agreed_at) = (self.began?, self.agreed_at?);
        let plural = if self.commands == 1 { "" } else { "s" };
        Some(format!("{} command{plural}, {}", self.commands, seconds(agreed_at - began)))
    }
}

impl BootstrapMeasured {
    /// Takes the numbers of the two steps, counted from 1.
    pub fn new(repair_step: u32, new_bootstrap_step: u32) -> Self {
        Self {
            state: LabState::default(),
            repair: StepCost::of(repair_step),
            new_bootstrap: StepCost::of(new_bootstrap_step),
            step: 0,
            replaced_token: String::new(),
        }
    }
}

impl Check for BootstrapMeasured {
    fn name(&self) -> &'static str {
        "bootstrap_measured"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        let had_leader_before = convergence::agreed_leader(&self.state).is_some();
        // A new bootstrap with another token.
        if let (Event::RunStarted { token, .. }, false) =
            (&numbered.event, self.state.token.is_empty())
            && *token != self.state.token
        {
            self.replaced_token.clone_from(&self.state.token);
        }
        self.state.apply(numbered, false);
        if let Event::Step { number, .. } = numbered.event {
            self.step = number;
        }
        let step = self.step;
        for cost in [&mut self.repair, &mut self.new_bootstrap] {
            if cost.step != step {
                continue;
            }
            match &numbered.event {
                Event::Step { .. } => {
                    cost.began = Some((numbered.seq, numbered.at_micros));
                    cost.had_leader = had_leader_before;
                }
                // After a command such as `StartOver`, the old members can report that they agree,
                // because their processes have not ended yet. This does not count.
                Event::RunStarted { .. } | Event::Process { process: Process::Down { .. }, .. } => {
                    cost.agreed_at = None;
                }
                Event::Asked { command, .. } if command.is_cluster_action() => {
                    cost.commands += 1;
                    // A later command shows that the cluster was not yet repaired.
                    cost.agreed_at = None;
                }
                Event::Status { .. } | Event::Process { .. } | Event::Identified { .. }
                    if cost.agreed_at.is_none()
                        && cost.commands > 0
                        && convergence::agreed_leader(&self.state).is_some() =>
                {
                    cost.agreed_at = Some(numbered.at_micros);
                }
                _ => {}
            }
        }
    }

    fn verdict(&self) -> CheckResult {
        let evidence = |cost: &StepCost| cost.began.map_or(vec![], |(seq, _)| vec![seq]);
        let finding = if self.repair.began.is_none() || self.new_bootstrap.began.is_none() {
            Finding::unknown("the run did not reach both steps")
        } else if self.repair.had_leader {
            Finding::unknown("the bootstrap had not failed: all members agreed before the repair")
        } else {
            match (self.repair.describe(), self.new_bootstrap.describe()) {
                (None, _) => Finding::invalid(
                    "the repair did not end with one healthy cluster",
                    evidence(&self.repair),
                ),
                (_, None) if self.step <= self.new_bootstrap.step => {
                    Finding::unknown("the run ended in the step that bootstraps again")
                }
                (_, None) => Finding::invalid(
                    "the new bootstrap did not end with one healthy cluster",
                    evidence(&self.new_bootstrap),
                ),
                (Some(_), Some(_)) if self.replaced_token.is_empty() => Finding::invalid(
                    "the new cluster has the token of the old one",
                    evidence(&self.new_bootstrap),
                ),
                (Some(repair), Some(new_bootstrap)) => {
                    Finding::valid(format!("repair: {repair}; new bootstrap: {new_bootstrap}"))
                }
            }
        };
        finding.into_result(self.name(), "a failed bootstrap can be repaired, or redone")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check, follow_m1, follows};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::{Command, MemberNo};

    /// m1 leads in term 2. m2 runs but has not joined a cluster.
    fn failed() -> Script {
        follows(Script::new(2).up(&[1, 2]), 1, 1, 2)
    }

    fn repaired(script: Script) -> Script {
        let script = script.step(1).asked(Command::Wipe { member: MemberNo(2) });
        let script = script.asked(Command::Restart { member: MemberNo(2) }).wait(700);
        follows(script, 2, 1, 2)
    }

    fn new_bootstrap(script: Script, token: &str) -> Script {
        let script = script.step(2).asked(Command::StartOver).wait(400);
        follow_m1(script.started_with(2, token).up(&[1, 2]))
    }

    #[test]
    fn repair_and_new_bootstrap_are_measured() {
        let both = new_bootstrap(repaired(failed()), "another");
        check(&mut BootstrapMeasured::new(1, 2), both.clone(), Valid, "repair: 2 commands, 0.7");
        check(
            &mut BootstrapMeasured::new(1, 2),
            both.clone(),
            Valid,
            "new bootstrap: 1 command, 0.4",
        );
        check(&mut BootstrapMeasured::new(1, 3), both, Unknown, "did not reach");
    }

    #[test]
    fn a_step_that_ends_without_a_healthy_cluster_is_invalid() {
        let never = new_bootstrap(failed().step(1).asked(Command::UndoFaults), "another");
        check(&mut BootstrapMeasured::new(1, 2), never, Invalid, "the repair did not");
        // The old members report their status after the command.
        let script = follow_m1(repaired(failed()).step(2).asked(Command::StartOver));
        let never = script.started_with(2, "another").up(&[1, 2]).step(3);
        check(&mut BootstrapMeasured::new(1, 2), never, Invalid, "new bootstrap did");
        let cut_short = repaired(failed()).step(2).asked(Command::StartOver);
        check(&mut BootstrapMeasured::new(1, 2), cut_short.clone(), Unknown, "ended in the step");
        check(&mut BootstrapMeasured::new(1, 2), cut_short.step(3), Invalid, "new bootstrap did");
        let same = new_bootstrap(repaired(failed()), "token");
        check(&mut BootstrapMeasured::new(1, 2), same, Invalid, "the token of the old one");
        let fine = new_bootstrap(repaired(follow_m1(Script::new(2).up(&[1, 2]))), "another");
        check(&mut BootstrapMeasured::new(1, 2), fine, Unknown, "had not failed");
    }
}
