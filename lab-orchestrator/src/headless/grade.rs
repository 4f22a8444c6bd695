//! `raft-lab run --grade gradescope`: the reports as the `results.json` of a Gradescope autograder.
//!
//! Each run is worth 100 points: a drill gets its score, another scenario all points if it is valid.
//! Each check is a test that passes or fails, without points of its own, because the number of
//! checks differs between runs: a step is a check only when it has failed.
//!
//! Source: Gradescope, "Autograder Specifications", section "Output format".

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use lab_protocol::{CheckResult, Judgement};
use serde::Serialize;

use super::Report;

/// Points of one run.
const MAX_POINTS: u32 = 100;

/// The grader that reads the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Grader {
    /// The results.json of a Gradescope autograder.
    Gradescope,
}

/// One run: its name, and its report or the reason why it has none.
pub(super) type GradedRun<'a> = (&'a str, Result<&'a Report, &'a str>);

/// The file for a grader; `None` if the user did not ask for one.
pub(super) struct GradeFile(Option<PathBuf>);

#[derive(Debug, Serialize)]
struct Results {
    score: u32,
    output: String,
    tests: Vec<Test>,
}

#[derive(Debug, Serialize)]
struct Test {
    name: String,
    status: &'static str,
    output: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    score: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_score: Option<u32>,
}

impl GradeFile {
    /// Writes a first file without points. So a wrong path is an error before the first run, and a
    /// command that is killed leaves no results of an earlier one.
    pub(super) fn prepare(path: Option<&Path>) -> Result<Self> {
        if let Some(folder) = path.and_then(Path::parent) {
            fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
        }
        let file = Self(path.map(Path::to_owned));
        file.write_failure(
            "raft-lab was ended before it had results; the time limit may be too short",
        )?;
        Ok(file)
    }

    /// Writes why no scenario was judged.
    pub(super) fn write_failure(&self, why: &str) -> Result<()> {
        self.write(&[("the scenario files", Err(why))])
    }

    pub(super) fn write(&self, runs: &[GradedRun<'_>]) -> Result<()> {
        let Some(path) = &self.0 else { return Ok(()) };
        let text = serde_json::to_string_pretty(&results(runs)).expect("the results are JSON");
        fs::write(path, text + "\n").with_context(|| format!("write {}", path.display()))
    }
}

fn results(runs: &[GradedRun<'_>]) -> Results {
    let (mut tests, mut lines) = (Vec::new(), Vec::new());
    for (name, report) in runs {
        let (points, output) = match report {
            Ok(report) => grade(report),
            Err(why) => (0, (*why).to_owned()),
        };
        lines.push(format!("{name}: {points} of {MAX_POINTS} points."));
        let is_valid = report.is_ok_and(|report| report.verdict.judgement == Judgement::Valid);
        let (score, max_score) = (Some(points), Some(MAX_POINTS));
        tests.push(Test {
            name: (*name).to_owned(),
            status: status(is_valid),
            output,
            score,
            max_score,
        });
        let checks = report.iter().flat_map(|report| &report.verdict.checks);
        tests.extend(checks.map(|check| check_test(name, check)));
    }
    let score = tests.iter().filter_map(|test| test.score).sum();
    Results { score, output: lines.join("\n"), tests }
}

/// Returns the points of a run, and their explanation.
fn grade(report: &Report) -> (u32, String) {
    let (points, verdict) = match report.verdict.judgement {
        Judgement::Valid => (MAX_POINTS, "Every check holds."),
        Judgement::Invalid => (0, "A check is violated; see the failed tests below."),
        Judgement::Unknown => {
            (0, "The run did not show enough to judge it; see the failed tests below.")
        }
    };
    let mut lines = vec![verdict.to_owned()];
    if let Some(score) = &report.score {
        lines.extend(score.harm.iter().map(|(why, points)| format!("-{points}: {why}")));
        lines.extend(score.debrief.iter().cloned());
    }
    lines.push(format!("Seed: {}", report.seed));
    (report.score.as_ref().map_or(points, |score| score.points), lines.join("\n"))
}

fn check_test(run: &str, check: &CheckResult) -> Test {
    let CheckResult { check, guards, judgement, because, evidence: _ } = check;
    let word = match judgement {
        Judgement::Valid => "Holds",
        Judgement::Invalid => "Violated",
        Judgement::Unknown => "Unknown",
    };
    Test {
        name: format!("{run}: {check}"),
        status: status(*judgement == Judgement::Valid),
        output: format!("Rule: {guards}\n{word}: {because}"),
        score: None,
        max_score: None,
    }
}

fn status(has_passed: bool) -> &'static str {
    if has_passed { "passed" } else { "failed" }
}
