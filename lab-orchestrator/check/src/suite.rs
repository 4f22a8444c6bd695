//! Judges a run of a scenario by its named checks and its expectations.

use std::collections::BTreeMap;

use lab_protocol::{CheckResult, EngineKind, Event, Judgement, Numbered, THE_END, Verdict};
use lab_scenario::Scenario;

use crate::expectations::Expectations;
use crate::needs_reports::NeedsReports;
use crate::programs::{Judge, ProgramFacts};
use crate::{Check, checks_of};

/// All checks and expectations of one scenario.
pub struct CheckSuite {
    checks: Vec<Box<dyn Check>>,
    programs: ProgramFacts,
    expectations: Expectations,
    /// Checks and expectations that must be violated, because the scenario enables a planted bug.
    expected_violations: Vec<String>,
    /// Checks that are known to fail on real etcd, with the reason.
    known_etcd_failures: BTreeMap<String, String>,
    /// The engine of the run.
    engine: Option<EngineKind>,
}

impl std::fmt::Debug for CheckSuite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CheckSuite").field("checks", &self.checks.len()).finish_non_exhaustive()
    }
}

impl From<Vec<Box<dyn Check>>> for CheckSuite {
    /// Uses only these checks, without expectations.
    fn from(checks: Vec<Box<dyn Check>>) -> Self {
        Self {
            checks,
            programs: ProgramFacts::default(),
            expectations: Expectations::none(),
            expected_violations: Vec::new(),
            known_etcd_failures: BTreeMap::new(),
            engine: None,
        }
    }
}

/// Makes violations unknown that the later steps of a file could have prevented, if the lab has
/// refused a step. A violation whose evidence begins before the refusal stays. `steps` has the
/// results of the steps that failed.
///
/// The lab refuses actions of a drill's player too, and programs are judged by their own calls. So
/// these keep their results.
pub fn excuse_after_refusal(
    scenario: &Scenario,
    steps: &[CheckResult],
    checks: &mut [CheckResult],
) {
    let refused = steps.iter().find(|step| step.check != THE_END);
    let refused = refused.filter(|step| step.judgement == Judgement::Unknown);
    let has_player = scenario.drill.is_some() || !scenario.programs.is_empty();
    let Some(refused) = refused.filter(|_| !has_player) else { return };
    for result in checks.iter_mut().filter(|result| result.is_violated()) {
        let first = result.evidence.iter().min();
        if first.is_none_or(|first| Some(first) >= refused.evidence.first()) {
            result.judgement = Judgement::Unknown;
            result.because = format!("not all steps have run; without them: {}", result.because);
        }
    }
}

impl CheckSuite {
    /// Creates the checks of a scenario in the order of [`lab_scenario::CHECK_NAMES`],
    /// then its expectations in the order of the file.
    pub fn of(scenario: &Scenario) -> Self {
        let with_its_needs = |check: Box<dyn Check>| -> Box<dyn Check> {
            let needs = check.needs();
            Box::new(NeedsReports::new(check, needs))
        };
        Self {
            checks: checks_of(scenario).into_iter().map(with_its_needs).collect(),
            programs: ProgramFacts::of(scenario),
            expectations: Expectations::of(scenario),
            expected_violations: scenario.violated.clone(),
            known_etcd_failures: scenario.on_etcd.clone(),
            engine: None,
        }
    }

    /// Takes the next event of the journal. No event may be left out.
    pub fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { engine, .. } = &numbered.event {
            self.engine = Some(EngineKind::of(engine));
        }
        for check in &mut self.checks {
            check.observe(numbered);
        }
        self.programs.observe(numbered);
        self.expectations.observe(numbered);
    }

    /// The result of each check on all events so far.
    pub fn results(&self) -> Vec<CheckResult> {
        let checks = self.checks.iter().map(|check| check.verdict());
        let programs = self.programs.judge().into_iter().flat_map(Judge::results);
        let all = checks.chain(programs).chain(self.expectations.results());
        all.map(|result| self.invert_expected(result))
            .map(|result| self.with_known_reason(result))
            .collect()
    }

    /// The judgement of the check with this name, if the scenario has it.
    pub fn judgement_of(&self, name: &str) -> Option<Judgement> {
        let check = self.checks.iter().find(|check| check.name() == name)?;
        Some(check.verdict().judgement)
    }

    /// The overall verdict on all events so far.
    pub fn verdict(&self, name: &str) -> Verdict {
        Verdict::of(name, self.results())
    }

    /// Swaps valid and invalid for a check that must be violated.
    fn invert_expected(&self, result: CheckResult) -> CheckResult {
        if !self.expected_violations.contains(&result.check) {
            return result;
        }
        let because = match result.judgement {
            Judgement::Invalid => format!("violated, as it has to be: {}", result.because),
            Judgement::Valid => format!("had to be violated and was not: {}", result.because),
            Judgement::Unknown => result.because,
        };
        let judgement = match result.judgement {
            Judgement::Invalid => Judgement::Valid,
            Judgement::Valid => Judgement::Invalid,
            Judgement::Unknown => Judgement::Unknown,
        };
        CheckResult { judgement, because, ..result }
    }

    /// Adds the known reason to a check that is invalid on real etcd. An unknown result stays as it
    /// is: its text already says which report the engine does not give.
    fn with_known_reason(&self, result: CheckResult) -> CheckResult {
        let fails = self.engine == Some(EngineKind::Etcd) && result.judgement == Judgement::Invalid;
        match self.known_etcd_failures.get(&result.check).filter(|_| fails) {
            Some(why) => {
                let because = format!("{}; this is known on real etcd: {why}", result.because);
                CheckResult { because, ..result }
            }
            None => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_refused_step_only_an_earlier_violation_stays() {
        let scenario = "title = 't'\nabout = 'a'\n[[step]]\nsay = 's'".parse().expect("a scenario");
        let result = |judgement, evidence: &[u64]| CheckResult {
            check: "name".to_owned(),
            rule: String::new(),
            judgement,
            because: String::new(),
            evidence: evidence.to_vec(),
        };
        let after_step = |judgement| {
            let mut checks = [&[3][..], &[9], &[]].map(|at| result(Judgement::Invalid, at));
            excuse_after_refusal(&scenario, &[result(judgement, &[5])], &mut checks);
            checks.map(|check| check.is_violated())
        };
        assert_eq!(after_step(Judgement::Unknown), [true, false, false]);
        assert_eq!(after_step(Judgement::Invalid), [true, true, true]);
    }

    #[test]
    fn a_check_that_fails_on_real_etcd_gives_the_known_reason() {
        let scenario = Scenario {
            on_etcd: BTreeMap::from([("elections".to_owned(), "it has no pre-vote".to_owned())]),
            .."title = 't'\nabout = 'a'\n[[step]]\nsay = 's'".parse().expect("a scenario")
        };
        let result = |check: &str, judgement| CheckResult {
            check: check.to_owned(),
            rule: String::new(),
            judgement,
            because: "there was one".to_owned(),
            evidence: Vec::new(),
        };
        let reason = |engine, check: &str, judgement| {
            let suite = CheckSuite { engine: Some(engine), ..CheckSuite::of(&scenario) };
            let result = suite.with_known_reason(result(check, judgement));
            assert_eq!(result.judgement, judgement, "the judgement stays");
            result.because
        };
        let on_etcd = reason(EngineKind::Etcd, "elections", Judgement::Invalid);
        assert_eq!(on_etcd, "there was one; this is known on real etcd: it has no pre-vote");
        for (engine, check, judgement) in [
            (EngineKind::RaftNode, "elections", Judgement::Invalid),
            (EngineKind::Etcd, "elections", Judgement::Valid),
            (EngineKind::Etcd, "elections", Judgement::Unknown),
            (EngineKind::Etcd, "writes", Judgement::Invalid),
        ] {
            assert_eq!(reason(engine, check, judgement), "there was one");
        }
    }
}
