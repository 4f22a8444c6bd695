//! Reports as JUnit XML, for continuous integration: a suite for each run, a case for each check.
//!
//! Dashboards identify a case by the names of its suite, its class and itself, and some ignore the
//! second of two equal cases. So no two cases have the same class and name. The seed is a property
//! and in no name: it is usually different in each run, but a check must stay the same case.
//!
//! Some dashboards show the `message` of a failure or an error, and GitLab shows its content. So
//! both have the reason.
//!
//! The file has a failure or an error exactly if the exit code is not 0.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use lab_protocol::{CheckResult, Judgement, Verdict};
use quick_junit::{NonSuccessKind, Property, TestCase, TestCaseStatus, TestSuite};

use super::Report;
use lab_orchestrator::cli::{Judged, Outcome, printable};

/// Name of the case for a run without a verdict.
const NO_VERDICT: &str = "the lab";

/// Name of the case for a file that could not be read.
const UNREAD: &str = "the scenario file";

/// A run, for which the JUnit file has a suite.
pub(super) enum JUnitRun<'a> {
    /// It was judged. The outcome can differ from the verdict: a drill's wrong way must lose.
    Judged { name: &'a str, report: &'a Report, outcome: Outcome },
    /// The only run of a command, or why it has no verdict.
    Only { name: &'a str, result: Result<&'a Judged, &'a str> },
    /// It has no verdict, because the lab failed.
    Failed { name: &'a str, seed: u64, why: &'a str },
    /// It was never performed, because its file could not be read.
    Unread { file: &'a Path, why: &'a str },
}

/// The options of a command that judges one run, with `--junit`.
#[derive(Debug, Args)]
#[command(about = None, long_about = None)]
pub(crate) struct WithJUnit<T: Args> {
    #[command(flatten)]
    args: T,
    /// Also write the result to this file as JUnit XML, with a case for each check.
    #[arg(long, value_name = "FILE", global = true, help_heading = "Results")]
    junit: Option<PathBuf>,
}

impl<T: Args> WithJUnit<T> {
    /// Runs the command, writes its result or its error to the file, and prints the last line.
    ///
    /// # Errors
    /// The command failed, or the file cannot be written.
    pub(crate) async fn run(
        self,
        name: &str,
        command: impl AsyncFnOnce(T) -> Result<Judged>,
    ) -> Result<std::process::ExitCode> {
        let file = JUnitFile::prepare(self.junit.as_deref())?;
        let judged = Box::pin(command(self.args)).await;
        let why = judged.as_ref().map_err(|error| format!("the lab failed to {error:#}"));
        file.write(&[JUnitRun::Only { name, result: why.as_deref().map_err(String::as_str) }])?;
        let judged = judged?;
        judged.print_last_line();
        Ok(judged.outcome.into())
    }
}

/// Replaces the JUnit file of an earlier run, after the command line with these words was refused.
pub(crate) fn replace_old_junit(words: &[OsString]) {
    let options = words.split(|word| word == "--").next().unwrap_or_default();
    let separate =
        options.windows(2).filter(|pair| pair[0] == "--junit").map(|pair| Path::new(&pair[1]));
    let joined =
        options.iter().filter_map(|word| Some(Path::new(word.to_str()?.strip_prefix("--junit=")?)));
    // On a wrong command line, the word after `--junit` can be any other file.
    let is_junit = |path: &&Path| {
        path.is_file() && fs::read_to_string(path).is_ok_and(|text| text.contains("<testsuites"))
    };
    for path in separate.chain(joined).filter(is_junit) {
        if let Err(error) = JUnitFile::prepare(Some(path)) {
            eprintln!("raft-lab: failed to {error:#}");
        }
    }
}

/// The JUnit file that a command writes; `None` if the user did not ask for one.
#[derive(Clone, Debug)]
pub(super) struct JUnitFile(Option<PathBuf>);

impl JUnitFile {
    /// Writes a file that reports an unfinished command. So a wrong path is an error before the
    /// first run, and a command that is killed does not leave the result of an earlier one.
    ///
    /// Errors: it cannot be written.
    pub(super) fn prepare(path: Option<&Path>) -> Result<Self> {
        if let Some(path) = path {
            let folder = path.parent().unwrap_or(path);
            fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
        }
        let file = Self(path.map(Path::to_owned));
        file.write(&[JUnitRun::Only {
            name: "raft-lab",
            result: Err("the command was ended before it had a result; its output says more"),
        }])?;
        Ok(file)
    }

    /// Writes the file.
    ///
    /// Errors: it cannot be written.
    pub(super) fn write(&self, runs: &[JUnitRun<'_>]) -> Result<()> {
        let Some(path) = &self.0 else { return Ok(()) };
        let text = document(runs).to_string().context("write XML")?;
        fs::write(path, printable(&text)).with_context(|| format!("write {}", path.display()))
    }
}

/// The names that were used so far, with their number of uses.
#[derive(Default)]
struct Names(BTreeMap<String, u32>);

impl Names {
    /// Returns a name that was not used before: the second `a` becomes `a (2)`.
    fn unique(&mut self, name: &str) -> String {
        let times = self.0.entry(name.to_owned()).or_default();
        *times += 1;
        let times = *times;
        if times == 1 { name.to_owned() } else { self.unique(&format!("{name} ({times})")) }
    }
}

/// Makes the JUnit report of all runs.
fn document(runs: &[JUnitRun<'_>]) -> quick_junit::Report {
    let mut document = quick_junit::Report::new("raft-lab");
    let mut classes = Names::default();
    for run in runs {
        let (name, seed) = match run {
            JUnitRun::Only { name, .. } => ((*name).to_owned(), None),
            JUnitRun::Judged { name, report, .. } => ((*name).to_owned(), Some(report.seed)),
            JUnitRun::Failed { name, seed, why: _ } => ((*name).to_owned(), Some(*seed)),
            JUnitRun::Unread { file, why: _ } => (file.display().to_string(), None),
        };
        let class = classes.unique(&name);
        let mut suite = TestSuite::new(class.clone());
        if let Some(seed) = seed {
            suite.add_property(Property::new("seed", seed.to_string()));
        }
        match run {
            JUnitRun::Only { result: Ok(Judged { verdict, outcome }), .. } => {
                add_cases(&mut suite, verdict, *outcome, &class)
            }
            JUnitRun::Judged { report, outcome, .. } => {
                suite.set_time(Duration::from_secs_f64(report.seconds.max(0.0)));
                if let Some(folder) = &report.run {
                    suite.add_property(Property::new("run", folder.display().to_string()));
                }
                add_cases(&mut suite, &report.verdict, *outcome, &class);
            }
            JUnitRun::Failed { why, .. } | JUnitRun::Only { result: Err(why), .. } => {
                suite.add_test_case(error_case(NO_VERDICT, &class, why));
            }
            JUnitRun::Unread { why, .. } => {
                suite.add_test_case(error_case(UNREAD, &class, why));
            }
        }
        add_content_to_failures(&mut suite);
        if let JUnitRun::Judged { report: Report { record: Some(record), .. }, .. } = run {
            suite.add_properties(
                record.properties().into_iter().map(|(name, text)| Property::new(name, text)),
            );
            suite.set_system_out(record.log());
        }
        document.add_test_suite(suite);
    }
    document
}

/// Gives each failure and error its message as content, with the seed and the folder of the run.
fn add_content_to_failures(suite: &mut TestSuite) {
    let line =
        |Property { name, value }: &Property| format!("\n{}: {}", name.as_str(), value.as_str());
    let properties = String::from_iter(suite.properties.iter().map(line));
    for case in &mut suite.test_cases {
        if let TestCaseStatus::NonSuccess { message, description, .. } = &mut case.status {
            let message = message.as_deref().unwrap_or_default();
            *description = Some(format!("{message}{properties}").into());
        }
    }
}

fn add_cases(suite: &mut TestSuite, verdict: &Verdict, outcome: Outcome, class: &str) {
    let mut names = Names::default();
    for check in &verdict.checks {
        suite.add_test_case(judged_case(check, names.unique(&check.check), class, outcome));
    }
    if outcome != verdict.judgement.into() || verdict.checks.is_empty() {
        let (judgement, how) = match outcome {
            Outcome::Valid => (Judgement::Valid, "as the command or the file expects"),
            Outcome::Invalid => (Judgement::Invalid, "but the command expects another end"),
            Outcome::Unknown | Outcome::LabFailed => {
                (Judgement::Unknown, "but the command could not finish")
            }
        };
        let (check, because) =
            (names.unique("the expected end"), format!("the run is {}, {how}", verdict.judgement));
        let expected = CheckResult {
            rule: check.clone(),
            check: check.clone(),
            judgement,
            because,
            evidence: Vec::new(),
        };
        suite.add_test_case(judged_case(&expected, check, class, outcome));
    }
}

fn judged_case(check: &CheckResult, name: String, class: &str, outcome: Outcome) -> TestCase {
    let mut status = match check.judgement {
        Judgement::Valid => TestCaseStatus::success(),
        _ if outcome == Outcome::Valid => TestCaseStatus::skipped(),
        Judgement::Invalid => TestCaseStatus::non_success(NonSuccessKind::Failure),
        // An error and not a failure: the run shows nothing about the cluster.
        Judgement::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    if check.judgement != Judgement::Valid {
        status.set_message(check.because.clone());
    }
    let mut case = TestCase::new(name, status);
    case.set_classname(class);
    case.set_system_out(format!("{}: {}", check.rule, check.because));
    case
}

fn error_case(name: &str, class: &str, why: &str) -> TestCase {
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
    status.set_message(why);
    let mut case = TestCase::new(name, status);
    case.set_classname(class);
    case
}

#[cfg(test)]
mod tests {

    use super::*;

    fn report(seed: u64, checks: &[(&str, Judgement)]) -> Report {
        let check = |(name, judgement): &(&str, Judgement)| CheckResult {
            check: (*name).into(),
            rule: "g".into(),
            judgement: *judgement,
            because: "operation 17 is <gone>".into(),
            evidence: vec![],
        };
        Report {
            title: "t".into(),
            play: None,
            seed,
            seconds: 1.5,
            run: None,
            verdict: Verdict::of("s", checks.iter().map(check).collect()),
            score: None,
            record: None,
        }
    }

    #[test]
    fn a_path_that_cannot_be_written_is_found_before_the_first_run() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("reports/nightly/scenarios.xml");
        JUnitFile::prepare(Some(&path)).unwrap();

        let folder = path.parent().unwrap();
        let error = JUnitFile::prepare(Some(folder)).expect_err("a folder");
        assert!(error.to_string().contains("nightly"), "{error}");
        // A command that was killed once left the green file of an earlier run.
        fs::write(&path, "old").unwrap();
        JUnitFile::prepare(Some(&path)).unwrap();
        assert!(fs::read_to_string(&path).unwrap().contains("errors=\"1\""));
        JUnitFile::prepare(None).unwrap().write(&[]).unwrap();
    }

    #[test]
    fn an_invalid_check_is_a_failure_and_an_unknown_check_is_an_error() {
        let report = report(
            7,
            &[
                ("acked", Judgement::Invalid),
                ("converged", Judgement::Valid),
                ("linearizable", Judgement::Unknown),
            ],
        );
        let text =
            document(&[JUnitRun::Judged { name: "s", report: &report, outcome: Outcome::Invalid }])
                .to_string();
        let text = text.expect("XML");
        for part in [
            "tests=\"3\"",
            "failures=\"1\"",
            "errors=\"1\"",
            "<testcase name=\"converged\" classname=\"s\"",
            "operation 17 is &lt;gone&gt;",
            "name=\"seed\" value=\"7\"",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    /// GitLab shows only the content.
    #[test]
    fn each_failure_and_error_has_its_reason_as_content() {
        let report = report(7, &[("a", Judgement::Invalid), ("b", Judgement::Unknown)]);
        let text = document(&[
            JUnitRun::Judged { name: "s", report: &report, outcome: Outcome::Invalid },
            JUnitRun::Failed { name: "t", seed: 9, why: "start the lab" },
            JUnitRun::Unread { file: Path::new("b.toml"), why: "no key" },
            JUnitRun::Only { name: "soak", result: Err("no program") },
        ]);
        let text = text.to_string().expect("XML");
        for part in [
            ">operation 17 is &lt;gone&gt;\nseed: 7</failure>",
            ">operation 17 is &lt;gone&gt;\nseed: 7</error>",
            ">start the lab\nseed: 9</error>",
            ">no key</error>",
            ">no program</error>",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn no_two_cases_have_the_same_class_and_name() {
        let twice = [("expect 1", Judgement::Valid), ("expect 1", Judgement::Valid)];
        let (one, other) = (report(7, &twice), report(8, &twice));
        let file = Path::new("b.toml");
        let document = document(&[
            JUnitRun::Judged { name: "s [x]", report: &one, outcome: Outcome::Valid },
            JUnitRun::Judged { name: "s [x]", report: &other, outcome: Outcome::Valid },
            JUnitRun::Judged { name: "s [x]", report: &other, outcome: Outcome::Valid },
            JUnitRun::Failed { name: "s [x]", seed: 9, why: "start the lab" },
            JUnitRun::Unread { file, why: "b.toml:1:2: no key" },
        ]);
        let suites: Vec<_> = document.test_suites.iter().map(|suite| suite.name.as_str()).collect();
        assert_eq!(suites, ["s [x]", "s [x] (2)", "s [x] (3)", "s [x] (4)", "b.toml"]);
        let cases = document.test_suites.iter().flat_map(|suite| &suite.test_cases);
        let mut cases: Vec<_> = cases
            .map(|case| {
                let class = case.classname.as_ref().expect("each has one");
                format!("{}: {}", class.as_str(), case.name.as_str())
            })
            .collect();
        assert_eq!(
            (cases[0].as_str(), cases[1].as_str()),
            ("s [x]: expect 1", "s [x]: expect 1 (2)")
        );
        assert_eq!(cases[6..], ["s [x] (4): the lab", "b.toml: the scenario file"]);
        cases.sort();
        cases.dedup();
        assert_eq!(cases.len(), 8);
        assert_eq!(document.errors, 2);
    }
}
