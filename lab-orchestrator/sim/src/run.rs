//! Simulates one lifetime and judges it.

use lab_check::checks_of_lifetime;
use lab_protocol::{CheckResult, Event, Judgement, Numbered, Verdict};
use node_core::training::ActiveBug;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::plan::Plan;
use crate::tally::Tally;
use crate::world::World;

/// Settings of a lifetime.
#[derive(Clone, Copy)]
pub struct Settings {
    /// Number of members, 2 to 9.
    pub members: usize,
    /// A planted bug, in the training build.
    pub planted: ActiveBug,
}

/// Result of a lifetime.
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The planned faults.
    pub plan: Plan,
    /// The broken rules with their evidence. A violation that the simulation itself detected comes
    /// first.
    pub violations: Vec<String>,
    /// Results of all checks.
    pub verdict: Verdict,
    /// The lab's events.
    pub journal: Vec<Numbered>,
    /// Hash of everything that was sent, applied, traced and answered.
    pub trace: u64,
    /// Counts of messages, operations, faults and other events.
    pub tally: Tally,
}

/// Simulates the lifetime of a seed.
pub fn run(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut plan = Plan::draw(&mut random, settings.members);
    // Without the safeguards, a rollback breaks rules by itself. The bug would get the blame.
    if settings.planted.switches_safeguards_off() {
        plan.leave_rollbacks_out();
    }
    run_plan(seed, plan, settings)
}

/// Simulates the lifetime of a seed with the faults of this plan.
pub fn run_plan(seed: u64, plan: Plan, settings: Settings) -> Outcome {
    simulate(seed, plan, settings, false)
}

/// Simulates the same lifetime, and also records what the lab's page shows: messages on their way,
/// the faults of the plan, and the verdict. The evidence refers to the event numbers of this
/// journal.
pub fn record_plan(seed: u64, plan: Plan, settings: Settings) -> Outcome {
    let mut outcome = simulate(seed, plan, settings, true);
    let at_micros = outcome.journal.last().map_or(0, |last| last.at_micros);
    let verdict = Box::new(outcome.verdict.clone());
    for event in [Event::Judged(verdict), Event::RunEnded] {
        let seq = outcome.journal.len() as u64 + 1;
        outcome.journal.push(Numbered { seq, at_micros, event });
    }
    outcome
}

fn simulate(seed: u64, plan: Plan, settings: Settings, recorded: bool) -> Outcome {
    let (simulation_result, journal, trace, tally) =
        match World::new(seed, &plan, settings.planted, recorded) {
            Ok(world) => world.simulate(),
            Err(why) => (Err(why), Vec::new(), 0, Tally::default()),
        };
    let results = judge(&journal);
    let broken = results.iter().filter(|result| result.is_violated()).map(describe);
    let violations = simulation_result.as_ref().err().cloned().into_iter().chain(broken).collect();
    let results = simulation_result
        .err()
        .map(|why| own_violation_result(&why, journal.len()))
        .into_iter()
        .chain(results);
    let verdict = Verdict::of(format!("sim-{seed}"), results.collect());
    Outcome { seed, plan, violations, verdict, journal, trace, tally }
}

impl Outcome {
    /// The first violation; `None` when every rule held.
    pub fn violation(&self) -> Option<&str> {
        self.violations.first().map(String::as_str)
    }
}

/// Runs the lab's checks on a journal.
fn judge(journal: &[Numbered]) -> Vec<CheckResult> {
    let mut checks = checks_of_lifetime();
    for event in journal {
        for check in &mut checks {
            check.observe(event);
        }
    }
    checks.iter().map(|check| check.verdict()).collect()
}

/// Converts a violation that the simulation itself detected to the result of a check. Its evidence
/// is the last event.
fn own_violation_result(why: &str, events: usize) -> CheckResult {
    let rule = rule(why);
    CheckResult {
        check: rule.to_owned(),
        rule: "All members keep running, converge and apply the same entries.".into(),
        judgement: Judgement::Invalid,
        because: why[rule.len()..].trim_start_matches([':', ' ']).to_owned(),
        evidence: vec![events as u64],
    }
}

fn describe(result: &CheckResult) -> String {
    let CheckResult { check, because, evidence, .. } = result;
    format!("{check}: {because} (events {evidence:?})")
}

/// Returns the rule that a violation breaks: the text before the first colon.
pub(crate) fn rule(violation: &str) -> &str {
    violation.split(':').next().unwrap_or(violation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rule_is_the_text_before_the_colon() {
        assert_eq!(rule("linearizable: operation 1 …: x"), "linearizable");
        assert_eq!(rule("odd"), "odd");
    }

    #[test]
    fn a_violation_of_the_simulation_is_a_check_result() {
        let result = own_violation_result("m1 ended by itself: panicked: why", 7);
        assert_eq!(
            (result.check.as_str(), result.because.as_str()),
            ("m1 ended by itself", "panicked: why")
        );
    }
}
