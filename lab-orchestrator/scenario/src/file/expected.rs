//! Checks the expectations, lesson, covered statements and variants of a scenario.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    CANDIDATE, Choice, Condition, Expectation, Learn, Owed, Scenario, THE_END, Target, Template,
    TemplatePart, Variant, When, did_you_mean,
};

use super::complaints::Complaints;
use super::names::Names;

/// The statements that a scenario may cover: R1 to R27 of etcd's guide "Disaster recovery", and F1
/// to F39 of its guide "Failure modes".
const STATEMENTS: [(char, u32); 2] = [('R', 27), ('F', 39)];

/// Maximum number of statements that one check can prove.
const MAX_STATEMENTS_PER_CHECK: usize = 3;

const ONLY_AT_END: &str =
    "shares and durations of operations are known only at the end: use `at_end`";

/// Checks the expectations, after all steps have given their names.
pub(super) fn complaints(scenario: &Scenario, names: &Names, found: &mut Complaints) {
    let steps: Vec<_> = scenario.steps.iter().filter_map(|step| step.name.as_deref()).collect();
    let mut used_names = BTreeSet::from([THE_END]);
    for name in &steps {
        if !used_names.insert(name) {
            found.add(name, "each step has a name of its own");
        }
    }
    let mut judged = BTreeSet::new();
    for (number, expectation) in (1..).zip(&scenario.expectations) {
        check_expectation(expectation, &steps, names, found);
        let name = expectation.name(number);
        if scenario.checks.names().contains(&name.as_str()) || !judged.insert(name.clone()) {
            found.add(&name, "each check and expectation has a name of its own");
        }
    }
    if let Some(learn) = &scenario.learn {
        check_lesson(learn, &steps, names, found);
    }
    for condition in &scenario.stop_if {
        found.check(condition, names.check_condition(condition));
    }
    let known = names_of_checks(scenario, false);
    let violated = scenario.violated.iter();
    let violated = violated
        .chain(scenario.variants.iter().flat_map(|variant| variant.violated.iter().flatten()));
    for name in violated.chain(scenario.on_etcd.keys()) {
        found.check(name, require_known(name, &known));
    }
    check_covers(scenario, found);
    check_variants(scenario, found);
}

/// Names of everything that judges a run: checks, expectations and, with `with_steps`, steps that
/// wait and solutions of a drill.
fn names_of_checks(scenario: &Scenario, with_steps: bool) -> Vec<String> {
    let checks = scenario.checks.names().into_iter().map(str::to_owned);
    let checks = checks.chain(scenario.programs.iter().flat_map(crate::Program::check_names));
    let expected =
        (1..).zip(&scenario.expectations).map(|(number, expectation)| expectation.name(number));
    let steps = (1..).zip(&scenario.steps).filter(|(_, step)| step.wait_until.is_some());
    let steps =
        steps.map(|(number, step)| step.name.clone().unwrap_or_else(|| format!("step {number}")));
    let drill = scenario.drill.iter().flat_map(|drill| {
        let solutions = drill.other.iter().map(|other| &other.name);
        let solutions = solutions.chain(drill.wrong.iter().map(|wrong| &wrong.name)).cloned();
        solutions.chain(["solution".to_owned()])
    });
    checks.chain(expected).chain(steps.chain(drill).filter(|_| with_steps)).collect()
}

fn require_known(name: &str, known: &[String]) -> Result<(), String> {
    if known.iter().any(|known| known == name) {
        return Ok(());
    }
    let all: Vec<_> = known.iter().map(String::as_str).collect();
    Err(format!(
        "this scenario has no check or expectation `{name}`; {}there are {}",
        did_you_mean(name, &all),
        all.join(", ")
    ))
}

fn check_expectation(
    expectation: &Expectation,
    steps: &[&str],
    names: &Names,
    found: &mut Complaints,
) {
    let Some((when, condition)) = expectation.timed_condition() else {
        found.add(
            &expectation.say,
            "an expectation has exactly one of always, never, eventually, sometimes, stays, \
             at_start and at_end",
        );
        return;
    };
    found.check(condition, names.check_condition(condition));
    let period = [&expectation.during, &expectation.from, &expectation.until];
    check_period(&expectation.say, period, steps, found);
    if expectation.within.is_some()
        && when != When::Eventually
        && expectation.owed_when == Owed::Always
    {
        found.add(
            &expectation.say,
            "`within` belongs to `eventually`, or to an expectation with `owed_when = \"tolerable\"`",
        );
    }
    if expectation.lasts.is_some() && when != When::Stays {
        found.add(&expectation.say, "`for` belongs to `stays`");
    }
    if !matches!(when, When::AtStart | When::AtEnd) && is_known_only_at_end(condition) {
        found.add(condition, ONLY_AT_END);
    }
}

/// Checks the names in `during`, `from` and `until`. `owner` is the text that errors point at.
fn check_period(owner: &str, period: [&Option<String>; 3], steps: &[&str], found: &mut Complaints) {
    let [during, from, until] = period;
    for name in [during, from, until].into_iter().flatten() {
        if name != THE_END && !steps.contains(&name.as_str()) {
            let why = format!(
                "no step has the name `{name}`; {}named steps are [{}], and `{THE_END}` is the time \
                 after the last step",
                did_you_mean(name, steps),
                steps.join(", ")
            );
            found.add(name, why);
        }
    }
    if during.is_some() && (from.is_some() || until.is_some()) {
        found.add(owner, "`during` is one step; `from` and `until` are for several steps");
    }
}

/// Checks the conditions, names and steps that the questions and moments of a lesson refer to.
fn check_lesson(learn: &Learn, steps: &[&str], names: &Names, found: &mut Complaints) {
    let names = names.with(CANDIDATE);
    let check_members = |target: &Target| match target {
        Target::Leader => Ok(()),
        _ => names.check_fixed(target),
    };
    let check_text = |text: &Template, found: &mut Complaints| {
        let checked = text.parts().iter().try_for_each(|part| match part {
            TemplatePart::Words(_) => Ok(()),
            TemplatePart::Members(target) => check_members(target),
            TemplatePart::Quantity(quantity) => {
                quantity.targets().into_iter().try_for_each(|target| names.check_fixed(target))
            }
        });
        found.check(text.text(), checked);
    };
    let check_condition = |when, condition: &Condition, found: &mut Complaints| {
        found.check(condition, names.check_condition(condition));
        if when != When::AtEnd && is_known_only_at_end(condition) {
            found.add(condition, ONLY_AT_END);
        }
    };
    if let Some(task) = &learn.task {
        check_condition(When::Sometimes, &task.goal, found);
        let mut names = names.clone();
        task.solution
            .iter()
            .for_each(|action| found.check(action.text(), names.check_action(action)));
    }
    for predict in &learn.predict {
        check_period(&predict.ask, [&predict.during, &predict.from, &predict.until], steps, found);
        for (when, condition) in predict.choices.iter().flat_map(Choice::conditions) {
            check_condition(when, condition, found);
        }
        predict.measured.iter().for_each(|text| check_text(text, found));
    }
    for moment in &learn.moments {
        check_period(
            moment.say.text(),
            [&moment.during, &moment.from, &moment.until],
            steps,
            found,
        );
        check_condition(When::Sometimes, &moment.when, found);
        check_text(&moment.say, found);
        for target in moment.beside.iter().filter(|target| **target != Target::Clients) {
            found.check(target, check_members(target));
        }
    }
}

/// Whether the value of the condition is known only at the end of a period.
fn is_known_only_at_end(condition: &Condition) -> bool {
    match condition {
        Condition::Compare(comparison) => comparison.quantity.is_known_only_at_end(),
        Condition::Not(condition) => is_known_only_at_end(condition),
        Condition::Both(one, other) => is_known_only_at_end(one) || is_known_only_at_end(other),
        _ => false,
    }
}

fn check_covers(scenario: &Scenario, found: &mut Complaints) {
    let judged = names_of_checks(scenario, true);
    let mut proves: BTreeMap<&str, usize> = BTreeMap::new();
    for (statement, check) in &scenario.covers {
        let number = |guide: char| statement.strip_prefix(guide)?.parse::<u32>().ok();
        let has_statement = |(guide, last): (char, u32)| {
            number(guide).is_some_and(|number| (1..=last).contains(&number))
        };
        if !STATEMENTS.into_iter().any(has_statement) {
            let why = format!(
                "`{statement}` is not a statement of the guides; they are R1 to R27 and F1 to F39"
            );
            found.add(statement, why);
        }
        found.check(check, require_known(check, &judged));
        *proves.entry(check).or_default() += 1;
    }
    for (check, count) in proves.into_iter().filter(|(_, count)| *count > MAX_STATEMENTS_PER_CHECK)
    {
        let why = format!(
            "`{check}` is given for {count} statements; one check can prove at most \
             {MAX_STATEMENTS_PER_CHECK}"
        );
        found.add("covers", why);
    }
}

fn check_variants(scenario: &Scenario, found: &mut Complaints) {
    let known: Vec<_> = scenario.variants.iter().map(|variant| variant.name.as_str()).collect();
    let mut used_names = BTreeSet::new();
    for name in &known {
        if name.is_empty() || !used_names.insert(name) {
            found.add(name, "each variant has a name of its own");
        }
    }
    let only = scenario.steps.iter().flat_map(|step| &step.only);
    let only = only.chain(scenario.expectations.iter().flat_map(|expectation| &expectation.only));
    for unknown in only.filter(|name| !known.contains(&name.as_str())) {
        let why = format!(
            "there is no variant `{unknown}`; {}variants are [{}]",
            did_you_mean(unknown, &known),
            known.join(", ")
        );
        found.add(unknown, why);
    }
}

/// Returns one scenario for each variant; the scenario itself if it has no variants.
pub(super) fn with_each_variant(scenario: &Scenario) -> Vec<Scenario> {
    match scenario.variants.as_slice() {
        [] => vec![scenario.clone()],
        variants => variants.iter().map(|variant: &Variant| scenario.with(variant)).collect(),
    }
}
