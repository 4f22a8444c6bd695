//! Tests that `robustness.md`, the comparison with etcd's robustness tests, names only tests that
//! exist.

use std::fs;
use std::path::Path;

use testkit::repository;

/// Folders with the scripts of events that the page may name.
const TEST_FOLDERS: [&str; 2] =
    ["lab-orchestrator/check/src", "lab-orchestrator/program/src/trials/prove"];

/// The table of the planted bugs that random lifetimes find.
const SEARCHES: &str = "lab-orchestrator/sim/tests/scenarios/planted.rs";

/// Returns the text of a file, or of all files below a folder.
fn text_of(path: &Path) -> String {
    if path.is_file() {
        return fs::read_to_string(path).unwrap();
    }
    fs::read_dir(path).unwrap().map(|entry| text_of(&entry.unwrap().path())).collect()
}

#[test]
fn each_rule_of_etcds_robustness_tests_names_tests_that_exist() {
    let read = |path: &str| text_of(&repository().join(path));
    let without_spaces = |text: String| text.split_whitespace().collect::<String>();
    let tests = without_spaces(TEST_FOLDERS.map(read).concat());
    let searches = without_spaces(read(SEARCHES)).to_lowercase();
    let page = include_str!("robustness.md");
    let last_cells = page.lines().filter_map(|line| line.strip_suffix(" |")?.rsplit_once(" | "));
    let rules: Vec<_> = last_cells.filter(|(_, cell)| !cell.starts_with("tests that")).collect();
    assert!(!rules.is_empty(), "the page has no table");
    for (rule, cell) in rules {
        for name in cell.split(", ").map(|name| name.trim_matches('`')) {
            let exists = match name.contains('-') {
                true => searches.contains(&format!("search({},", name.replace('-', ""))),
                false => tests.contains(&format!("#[test]fn{name}(")),
            };
            assert!(exists, "there is no test `{name}` for {rule}");
        }
    }
}
