//! A rule: one guarantee, with the number of cases that were checked.

use lab_protocol::{CheckResult, Judgement};

/// Maximum number of violations that the result describes. All are counted.
const MAX_DESCRIBED: usize = 3;

/// One guarantee and its result.
#[derive(Clone, Debug)]
pub(super) struct Rule {
    check: &'static str,
    guarantee: &'static str,
    /// Word for the cases in the text of the result, such as `leases`.
    unit: &'static str,
    /// Minimum number of cases for the result *valid*.
    min_cases: u64,
    /// Number of cases that were checked.
    cases: u64,
    /// Number of cases that violate the guarantee.
    violations: u64,
    /// Texts for the first violations.
    descriptions: Vec<String>,
    /// Reason for which the rule cannot be valid: data is missing.
    incomplete: Option<String>,
    /// Reason for which the rule cannot be tested on this cluster. The verdict then leaves it out.
    left_out: Option<String>,
    /// Measurements for the result.
    notes: Vec<String>,
}

impl Rule {
    /// Returns a rule without cases.
    pub(super) fn new(
        check: &'static str,
        guarantee: &'static str,
        unit: &'static str,
        min_cases: u64,
    ) -> Self {
        Self {
            check,
            guarantee,
            unit,
            min_cases,
            cases: 0,
            violations: 0,
            descriptions: Vec::new(),
            incomplete: None,
            left_out: None,
            notes: Vec::new(),
        }
    }

    /// Counts one case. If the guarantee does not hold in it, `describe` returns the violation.
    pub(super) fn judge(&mut self, holds: bool, describe: impl FnOnce() -> String) {
        self.cases += 1;
        if !holds {
            self.violations += 1;
            if self.descriptions.len() < MAX_DESCRIBED {
                self.descriptions.push(describe());
            }
        }
    }

    /// Counts one case. `violation` describes the violation, if there is one.
    pub(super) fn judge_violation(&mut self, violation: Option<String>) {
        let holds = violation.is_none();
        self.judge(holds, || violation.unwrap_or_default());
    }

    /// Counts cases that a check has judged together, and the violations that it has reported. A
    /// check stops at a violation, so there may be more.
    pub(super) fn judge_all(&mut self, cases: usize, violations: impl IntoIterator<Item = String>) {
        let all_cases = self.cases + cases as u64;
        violations.into_iter().for_each(|violation| self.judge(false, || violation));
        self.cases = all_cases;
    }

    /// Notes that data is missing. The rule is then *invalid* if there are violations, otherwise
    /// *unknown*.
    pub(super) fn mark_incomplete(&mut self, why: String) {
        self.incomplete.get_or_insert(why);
    }

    /// Removes all violations, because missing data may have caused them. The rule is then
    /// *unknown*.
    pub(super) fn retract_violations(&mut self, why: String) {
        self.violations = 0;
        self.descriptions.clear();
        self.incomplete = Some(why);
    }

    /// Notes that the rule cannot be tested on this cluster.
    pub(super) fn leave_out(&mut self, why: String) {
        self.left_out = Some(why);
    }

    /// Returns the reason for which the rule is left out; `None` if it is judged.
    pub(super) fn left_out(&self) -> Option<&str> {
        self.left_out.as_deref()
    }

    /// Adds a measurement to the result.
    pub(super) fn note(&mut self, measurement: String) {
        self.notes.push(measurement);
    }

    /// Whether there was no case.
    pub(super) fn has_no_cases(&self) -> bool {
        self.cases == 0
    }

    /// Whether a violation was found.
    pub(super) fn is_violated(&self) -> bool {
        self.violations > 0
    }

    /// Returns the name of the check.
    pub(super) fn name(&self) -> &'static str {
        self.check
    }

    /// Returns the result.
    pub(super) fn result(&self) -> CheckResult {
        let Self { check, guarantee, unit, min_cases, cases, violations, .. } = self;
        let notes: String = self.notes.iter().map(|note| format!("; {note}")).collect();
        let (judgement, because) = if *violations > 0 {
            let descriptions = self.descriptions.join("; ");
            let because = format!("{violations} of {cases} {unit}: {descriptions}{notes}");
            (Judgement::Invalid, because)
        } else if let Some(why) = &self.incomplete {
            (Judgement::Unknown, format!("{cases} {unit}, but {why}{notes}"))
        } else if cases < min_cases {
            let because = format!("only {cases} {unit} of the {min_cases} wanted{notes}");
            (Judgement::Unknown, because)
        } else {
            (Judgement::Valid, format!("{cases} {unit}{notes}"))
        };
        let (check, rule) = ((*check).to_owned(), (*guarantee).to_owned());
        CheckResult { check, rule, judgement, because, evidence: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_has_the_number_of_cases_and_describes_violations() {
        let mut rule = Rule::new("order", "events come in order", "events", 2);
        assert_eq!(rule.result().judgement, Judgement::Unknown);
        rule.judge(true, String::new);
        assert_eq!(rule.result().because, "only 1 events of the 2 wanted");
        rule.judge(true, String::new);
        rule.note("lag 3 ms".into());
        assert_eq!(rule.result().judgement, Judgement::Valid);
        assert_eq!(rule.result().because, "2 events; lag 3 ms");
        rule.mark_incomplete("the end is missing".into());
        assert_eq!(rule.result().judgement, Judgement::Unknown);
        rule.judge_violation(Some("revision 7 after 8".into()));
        assert_eq!(rule.result().judgement, Judgement::Invalid);
        assert_eq!(rule.result().because, "1 of 3 events: revision 7 after 8; lag 3 ms");
        rule.retract_violations("the history has a gap".into());
        assert_eq!(rule.result().judgement, Judgement::Unknown);
        assert_eq!(rule.result().because, "3 events, but the history has a gap; lag 3 ms");
    }
}
