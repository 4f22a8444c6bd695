//! Tests that the scenarios prove all statements of two of etcd's guides.
//!
//! Each scenario file lists the statements that it covers, and the check that proves each of them.
//! Every statement of `statements.md` must be covered, and no check may cover too many statements.

use std::collections::BTreeMap;

use crate::files::scenarios;

/// Maximum number of statements that one check of a scenario may cover.
const MAX_STATEMENTS_PER_CHECK: usize = 3;

/// Returns for each scenario the statements that it covers, each with the check that proves it.
fn statements_by_scenario() -> BTreeMap<String, BTreeMap<String, String>> {
    scenarios().into_iter().map(|(name, scenario)| (name, scenario.covers)).collect()
}

/// Returns the ids of all statements, such as `R1`: the first column of the table.
fn statements() -> impl Iterator<Item = String> {
    let rows = include_str!("statements.md").lines().filter_map(|line| line.strip_prefix("| "));
    let ids = rows.filter_map(|row| row.split(" | ").next());
    ids.filter(|id| *id != "id").map(str::to_owned)
}

#[test]
fn each_statement_has_a_check_and_no_check_has_too_many() {
    let scenarios = statements_by_scenario();
    for statement in statements() {
        let covered = scenarios.values().any(|covers| covers.contains_key(&statement));
        assert!(covered, "no scenario covers {statement}");
    }
    let is_in_course = |name: &str| name.starts_with("lessons/") || name.starts_with("drills/");
    let is_taught = |statement: &String| {
        scenarios.iter().any(|(name, covers)| is_in_course(name) && covers.contains_key(statement))
    };
    let untaught: Vec<_> = statements().filter(|statement| !is_taught(statement)).collect();
    assert!(untaught.is_empty(), "no lesson or drill teaches {untaught:?}");
    for (name, covers) in &scenarios {
        let mut by_check: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (statement, check) in covers {
            by_check.entry(check).or_default().push(statement);
        }
        for (check, proves) in by_check {
            assert!(
                proves.len() <= MAX_STATEMENTS_PER_CHECK,
                "{name}: `{check}` covers {proves:?}"
            );
        }
    }
}

#[test]
fn each_covered_statement_is_in_the_table() {
    for (name, covers) in statements_by_scenario() {
        for id in covers.keys() {
            assert!(statements().any(|listed| listed == *id), "{name} covers the unknown {id}");
        }
    }
}
