//! Reads the scenario files of the repository, for the tests that need all of them.

use lab_orchestrator::scenario::read_scenario;
use lab_scenario::Scenario;
use testkit::repository;

/// Returns all scenarios in the order of their paths. Each path is relative to `scenarios` and has
/// no extension.
pub(crate) fn scenarios() -> Vec<(String, Scenario)> {
    let mut all = Vec::new();
    let mut folders = vec![repository().join("scenarios")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("the repository has scenarios") {
            let path = entry.expect("an entry").path();
            if path.is_dir() && !path.ends_with("course") {
                folders.push(path);
            } else if path.extension().is_some_and(|ending| ending == "toml") {
                let (_, scenario) = read_scenario(&path).unwrap_or_else(|error| panic!("{error}"));
                let relative_path =
                    path.strip_prefix(repository().join("scenarios")).expect("in the folder");
                all.push((relative_path.with_extension("").display().to_string(), scenario));
            }
        }
    }
    all.sort_by(|(one, _), (other, _)| one.cmp(other));
    all
}
