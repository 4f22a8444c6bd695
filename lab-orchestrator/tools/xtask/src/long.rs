//! `cargo lab-test long`: the third tier, whose tests are named `long::NAME…`.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use clap::ValueEnum;

use crate::command::say;
use crate::nextest::{self, Tier};
use crate::{lab, page, places, test_build};

/// The page of the book with the table of all long tests.
const PAGE: &str = include_str!("../../../../book/src/long-tests.md");

/// Names that also choose tests outside `long::`, with the filterset of these tests.
const WITH_OTHER_TESTS: [(&str, &str); 4] = [
    ("page", "package(lab-ui-e2e) & (test(=recovery) | test(=injected))"),
    ("security", "package(lab-ui-e2e) & test(=security)"),
    ("bootstrap-netns", "test(/^namespaces::/)"),
    ("rules", "package(lab-check)"),
];

/// The name of the check of the page's size. Each build of the page for a test makes it.
const PAGE_SIZE: &str = "page-size";

/// The variable with the number of generated histories for each check.
const HISTORIES: &str = "LAB_CHECK_HISTORIES";

/// Long tests that start none of our release programs.
const WITHOUT_PROGRAMS: [&str; 10] = [
    "clean-clone",
    "warm-lab",
    "packages",
    "same-builds",
    "fuzz",
    "check",
    "rules",
    "simulated",
    "lifetimes",
    "rare-bugs",
];

/// A job of the nightly run. Each has its own machine, because the builds of all would not fit on one
/// disk. A test belongs to the first job that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Job {
    /// `cargo lab` in a clone.
    Clone,
    /// The files of `cargo dist`.
    Packages,
    /// Upgrades from the released commits, which it builds.
    Upgrade,
    /// The page in Chromium.
    Page,
    /// Scenarios, drills, crashes and benchmarks.
    Runs,
    /// All other tests.
    Rest,
}

impl Job {
    /// The filterset of the tests that it names.
    fn named_tests(self) -> &'static str {
        match self {
            Self::Clone => "test(/^long::(clean_clone|warm_lab)$/)",
            Self::Packages => "test(/^long::(packages|same_builds)$/)",
            Self::Upgrade => "test(/^long::upgrade/)",
            Self::Page => "package(lab-ui-e2e)",
            Self::Runs => "binary(=runs)",
            Self::Rest => "all()",
        }
    }

    /// The filterset of the tests that it runs.
    fn filter(self) -> String {
        let earlier = Self::value_variants().iter().take_while(|job| **job != self);
        let without = String::from_iter(earlier.map(|job| format!(" - {}", job.named_tests())));
        format!("({}) & {}{without}", filter(""), self.named_tests())
    }
}

/// The name of each long test, and what it shows.
fn table() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGE.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        Some((name, rest.split(" |").next()?))
    })
}

/// Returns the filterset for a name of the table, or else for a part of a test's name.
fn filter(name: &str) -> String {
    // `-` and `_` are the same. All other signs match only themselves.
    let letter = |letter: char| match letter {
        '-' | '_' => "[-_]".to_owned(),
        letter if letter.is_ascii_alphanumeric() => letter.to_string(),
        sign => format!("\\x{{{:x}}}", u32::from(sign)),
    };
    let pattern: String = name.chars().map(letter).collect();
    if name.is_empty() {
        return "test(/^long::/) | package(lab-check)".to_owned();
    }
    if table().all(|(known, _)| known != name.replace('_', "-")) {
        return format!("test(/^long::/) & test(/{pattern}/)");
    }
    let others = WITH_OTHER_TESTS.iter().find(|(known, _)| *known == name.replace('_', "-"));
    format!("test(/^long::{pattern}(::|$)/) | {}", others.map_or("none()", |(_, others)| others))
}

/// Runs the long tests whose names have `name`; all if it is empty.
pub(crate) fn run(name: &str, full: bool, arguments: &[String]) -> Result<()> {
    if name == PAGE_SIZE {
        let sizes = page::build()?;
        sizes.print();
        return sizes.within_budget();
    }
    test_build::build_tests()?;
    let filter = filter(name);
    let is_known = !nextest::list(Tier::Long, &filter)?.is_empty();
    ensure!(is_known, "find a long test `{name}`: book/src/long-tests.md lists all");
    let mut variables = variables(full, arguments)?;
    if let ("rules", Some(histories)) = (name, arguments.first()) {
        variables.push((HISTORIES, histories.clone()));
    }
    if !WITHOUT_PROGRAMS.contains(&name) {
        variables.push(provide_programs()?);
    }
    nextest::run(Tier::Long, &filter, &variables)
}

/// Runs the tests of one nightly job.
pub(crate) fn run_job(job: Job, full: bool, arguments: &[String]) -> Result<()> {
    test_build::build_tests()?;
    let mut variables = variables(full, arguments)?;
    if !matches!(job, Job::Clone | Job::Packages) {
        variables.push(provide_programs()?);
    }
    nextest::run(Tier::Long, &job.filter(), &variables)
}

/// Returns the variables that all long tests get. A later one with the same name replaces them.
fn variables(full: bool, arguments: &[String]) -> Result<Vec<(&'static str, String)>> {
    let night = night()?;
    say(&format!("to repeat the seeds and samples of this run, set RAFTLAB_NIGHT={night}"));
    Ok(vec![
        ("RAFTLAB_FULL", u8::from(full).to_string()),
        ("RAFTLAB_NIGHT", night),
        ("RAFTLAB_ARGUMENTS", arguments.join("\n")),
        (HISTORIES, if full { "5000" } else { "500" }.to_owned()),
    ])
}

/// Builds the site and the release programs. Returns the variable that names their folder.
fn provide_programs() -> Result<(&'static str, String)> {
    test_build::build_with_the_site(|| Ok(()))?;
    Ok(("RAFTLAB_PROGRAMS", std::env::var("RAFTLAB_PROGRAMS").or_else(|_| build_release())?))
}

/// Returns the number that chooses this night's seeds and samples: `RAFTLAB_NIGHT`, or else the
/// days since 1970.
fn night() -> Result<String> {
    if let Ok(chosen) = std::env::var("RAFTLAB_NIGHT") {
        return Ok(chosen);
    }
    let seconds = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
    Ok((seconds / (24 * 60 * 60)).to_string())
}

/// Builds the programs as they ship. Returns their folder.
fn build_release() -> Result<String> {
    lab::build_programs()?;
    Ok(places::target().join("release").display().to_string())
}

/// Checks that each row of the book's table has a test, and each long test a row and a nightly job.
pub(crate) fn check_the_table() -> Result<()> {
    let tests = nextest::list(Tier::Long, "test(/^long::/)")?;
    let names = tests.iter().filter_map(|test| test.split("::").nth(1));
    let mut names: Vec<_> = names.map(|name| name.replace('_', "-")).collect();
    for (name, others) in WITH_OTHER_TESTS {
        let has_tests = !nextest::list(Tier::Long, others)?.is_empty();
        ensure!(has_tests, "find the tests `{others}` of `{name}`");
        names.push(name.to_owned());
    }
    names.push(PAGE_SIZE.to_owned());
    for name in &names {
        ensure!(table().any(|(row, _)| row == name), "find `{name}` in book/src/long-tests.md");
    }
    for (row, _) in table() {
        ensure!(names.iter().any(|name| name == row), "find a test for `{row}` of long-tests.md");
    }
    let mut in_jobs = 0;
    for job in Job::value_variants() {
        let count = nextest::list(Tier::Long, &job.filter())?.len();
        ensure!(count > 0, "find a test of the nightly job {job:?}");
        in_jobs += count;
    }
    let all = nextest::list(Tier::Long, &filter(""))?.len();
    ensure!(in_jobs == all, "run each of {all} long tests in one nightly job: they run {in_jobs}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_of_the_table_is_exact_and_any_other_text_is_a_part_of_names() {
        assert_eq!(filter("crash"), "test(/^long::crash(::|$)/) | none()");
        assert_eq!(filter("crash_all"), filter("crash-all"));
        assert_eq!(filter("DR-02/)"), r"test(/^long::/) & test(/DR[-_]02\x{2f}\x{29}/)");
    }

    #[test]
    fn the_nightly_workflow_runs_every_job() {
        let names = Job::value_variants().iter().filter_map(Job::to_possible_value);
        let names = Vec::from_iter(names.map(|name| name.get_name().to_owned()));
        let workflow = include_str!("../../../../.github/workflows/nightly.yml");
        assert!(workflow.contains(&format!("job: [{}]", names.join(", "))), "{names:?}");
    }

    #[test]
    fn names_with_a_special_rule_are_in_the_table() {
        for name in WITHOUT_PROGRAMS {
            assert!(table().any(|(row, shows)| row == name && !shows.contains('|')), "{name}");
        }
    }
}
