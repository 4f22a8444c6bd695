//! Tests the scenario language on real processes, with `raft-lab run` and `raft-lab matrix`.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use lab_orchestrator::record;
use lab_protocol::{CommandSource, Event, Numbered};
use serde_json::Value;
use testkit::program;

use crate::command::raft_lab;

/// A cluster of one member, which forms at once.
const ONE_MEMBER: &str = r#"
title = "t"
about = "a"
[cluster]
members = 1
election_timeout = "300ms"
heartbeat = "30ms"
"#;

/// A temporary directory with scenario files and recordings.
struct TestFolder {
    folder: tempfile::TempDir,
}

impl TestFolder {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().expect("a folder") }
    }

    fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.path().join(format!("{name}.toml"));
        std::fs::write(&path, text).expect("written");
        path
    }

    fn lab(&self, command: &str, file: &Path, more: &[&str]) -> Output {
        let runs = self.folder.path().join("runs");
        let mut lab = Command::new(program("raft-lab"));
        lab.arg(command).arg(file).arg("--runs").arg(runs).arg("--json").args(more);
        lab.output().expect("the lab runs")
    }

    /// Performs a scenario. Returns the reports, the exit code and the error output.
    fn run_scenario(&self, text: &str, more: &[&str]) -> (Value, i32, String) {
        let output = self.lab("run", &self.file("s", text), more);
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        let reports = serde_json::from_slice(&output.stdout);
        let reports = reports.unwrap_or_else(|error| panic!("{error}: {errors}"));
        (reports, output.status.code().unwrap_or(-1), errors)
    }
}

fn judgement<'a>(report: &'a Value, check: &str) -> (&'a str, &'a str) {
    let checks = report["verdict"]["checks"].as_array().expect("checks");
    let found = checks.iter().find(|found| found["check"] == check);
    let found = found.unwrap_or_else(|| panic!("no {check} in {checks:?}"));
    let word = |field: &str| found[field].as_str().expect("a word");
    (word("judgement"), word("because"))
}

/// Returns the commands that the scenario of a run submitted, in order.
fn submitted_commands(report: &Value) -> Vec<String> {
    let run = Path::new(report["run"].as_str().expect("a run"));
    let recording = record::read(run).expect("a recording");
    let command_text = |numbered: &Numbered| match &numbered.event {
        Event::Asked { by: CommandSource::Drill, command, .. } => Some(format!("{command:?}")),
        _ => None,
    };
    recording.events.iter().filter_map(command_text).collect()
}

#[test]
fn the_same_seed_gives_the_same_commands() {
    let text = r#"
title = "t"
about = "a"
[cluster]
members = 3
election_timeout = "300ms"
heartbeat = "30ms"
[[step]]
say = "one of these"
one_of = [["pause m1 for 200ms"], ["pause m2 for 200ms"], ["pause m3 for 200ms"]]
[[step]]
say = "a fixed number of choices, because that of a mix depends on the clock"
repeat = 12
one_of = [["cut m1>m2 for 100ms"], ["halves"], ["delay m2>m3 20ms"], ["undo faults"]]
[checks]
converged = {}
"#;
    let folder = TestFolder::new();
    let run = |seed: &str| {
        let (reports, code, errors) = folder.run_scenario(text, &["--seed", seed]);
        assert_eq!(code, 0, "{errors}");
        submitted_commands(&reports[0])
    };
    let (first, second, other) = (run("7"), run("7"), run("8"));
    assert!(first.len() >= 12, "{first:?}");
    assert_eq!(first, second);
    assert_ne!(first, other);
}

#[test]
fn steps_can_wait_be_repeated_and_be_skipped() {
    let text = format!(
        r#"{ONE_MEMBER}
[[step]]
say = "two lists, each in its own time"
name = "beside"
together = [["wait 300ms", "put m1"], ["wait until acked >= 1 within 5s", "put m1"]]
wait_until = "answered"
[[step]]
say = "never"
when = "leaders = 7"
do = ["crash m1"]
[[step]]
say = "again"
name = "again"
repeat = 50
until = "acked >= 3"
do = ["put m1", "wait until answered"]
[[step]]
say = "not before its time"
at = "1500ms"
hold = "100ms"
[[expect]]
say = "the second list waited for the first"
during = "beside"
at_end = "acked = 2"
[[expect]]
say = "three and no more"
during = "again"
at_end = "acked = 3"
[[expect]]
say = "the time went by"
at_end = "gap >= 500ms"
[[expect]]
say = "no member crashed"
never = "not m1 up"
[[expect]]
say = "this is not so"
name = "wrong"
always = "acked < 2"
"#
    );
    let folder = TestFolder::new();
    let (reports, code, errors) = folder.run_scenario(&text, &[]);
    assert_eq!(code, 1, "{errors}");
    for number in 1..=4 {
        let (judged, because) = judgement(&reports[0], &format!("expect {number}"));
        assert_eq!(judged, "valid", "{number}: {because}: {errors}");
    }
    assert_eq!(judgement(&reports[0], "wrong").0, "invalid");
    assert!(errors.contains("skipped"), "{errors}");
    // Checking the recording again gives the same verdict.
    let run = reports[0]["run"].as_str().expect("a run");
    let lab = program("raft-lab");
    let again = Command::new(lab).args(["check", run, "--json"]).output().expect("it runs");
    let again: Value = serde_json::from_slice(&again.stdout).expect("a verdict");
    assert_eq!(again["checks"].as_array().map(Vec::len), Some(5), "{again}");
    assert_eq!(again["judgement"], "invalid");
}

#[test]
fn each_variant_has_its_own_steps_and_expected_violations() {
    let text = format!(
        r#"{ONE_MEMBER}
[[variant]]
name = "works"
violated = ["no write"]
[[variant]]
name = "idle"
violated = ["no write"]
[[variant]]
name = "stopped"
violated = []
[[step]]
say = "a write"
name = "write"
only = ["works"]
do = ["put m1"]
wait_until = "acked >= 1"
[[step]]
say = "time"
hold = "300ms"
[[step]]
say = "it is stopped"
only = ["stopped"]
do = ["pause m1"]
hold = "20s"
[[expect]]
say = "no client writes"
name = "no write"
always = "acked = 0"
"#
    )
    .replacen("[cluster]", "stop_if = [\"m1 paused\"]\n[cluster]", 1);
    let folder = TestFolder::new();
    let (reports, code, errors) = folder.run_scenario(&text, &[]);
    assert_eq!(code, 1, "{errors}");
    let all = reports.as_array().expect("reports");
    assert_eq!(all.len(), 3, "{errors}");
    let verdict = |index: usize| all[index]["verdict"]["judgement"].as_str().expect("a word");
    assert_eq!([verdict(0), verdict(1), verdict(2)], ["valid", "invalid", "unknown"], "{errors}");
    assert!(judgement(&all[0], "no write").1.contains("violated, as it has to be"));
    assert!(judgement(&all[1], "no write").1.contains("had to be violated"));
    assert!(errors.contains("the run was stopped, because `m1 paused`"), "{errors}");

    let (one, code, errors) = folder.run_scenario(&text, &["--variant", "works"]);
    assert_eq!((one.as_array().map(Vec::len), code), (Some(1), 0), "{errors}");
    let none = folder.lab("run", &folder.file("s", &text), &["--variant", "other"]);
    let errors = String::from_utf8_lossy(&none.stderr).into_owned();
    assert!(none.status.code() == Some(3) && errors.contains("[works, idle, stopped]"), "{errors}");
}

#[test]
fn a_matrix_can_run_several_seeds_and_runs_without_faults() {
    let text = format!(
        r#"{ONE_MEMBER}
[[step]]
say = "it crashes, and is started again"
do = ["put m1", "wait until acked >= 1", "crash m1 as it", "restart it"]
wait_until = "all agree"
[[step]]
say = "it goes on"
do = ["put m1"]
wait_until = "acked >= 1"
[[expect]]
say = "it began once more"
at_end = "starts of m1 >= 1"
"#
    );
    let folder = TestFolder::new();
    let files = folder.folder.path().join("files");
    std::fs::create_dir(&files).expect("a folder");
    std::fs::write(files.join("a.toml"), &text).expect("written");
    std::fs::write(files.join("b.toml"), &text).expect("written");
    let run = |more: &[&str]| {
        let output = folder.lab("matrix", &files, more);
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        let reports: Value = serde_json::from_slice(&output.stdout).expect("reports");
        (reports.as_array().map_or(0, Vec::len), output.status.code(), errors)
    };
    let (reports, code, errors) = run(&["--seeds", "2", "--jobs", "2"]);
    assert_eq!((reports, code), (4, Some(0)), "{errors}");
    assert!(errors.contains("4 runs: 4 valid"), "{errors}");
    let (reports, code, errors) = run(&["--without-faults"]);
    assert_eq!((reports, code), (2, Some(0)), "{errors}");
    assert!(errors.contains("0 valid") && errors.contains("none may be valid"), "{errors}");
}

/// `check` also judged the end of the lab, and then found no running member after a won drill.
#[test]
fn the_last_run_of_a_drill_gets_the_same_verdict_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let judgements = |line| {
        let (code, text) = raft_lab(folder.path(), line);
        assert!(code < 3, "{line}: {text}");
        let lines = text.lines().map(str::trim).filter(|line| line.starts_with("\"judgement\""));
        (code, lines.map(str::to_owned).collect::<Vec<_>>())
    };
    let performed = judgements("drill two-disks --json");
    assert!(performed.1.len() > 5, "{performed:?}");
    assert_eq!(judgements("check last --json"), performed);
}
