//! `raft-lab run --grade gradescope`: the reports as the `results.json` of a Gradescope autograder.
//!
//! Each file is worth 100 points, which its runs share. A run gets the points of its expectations
//! that hold. If they have none, a drill gets its score, and another scenario all points if it is
//! valid. A file that does nothing gets none.
//!
//! Each check is a test that passes or fails.
//!
//! Source: Gradescope, "Autograder Specifications", section "Output format".

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use lab_protocol::{CheckResult, Judgement};
use lab_scenario::FULL_GRADE;
use serde::Serialize;

use super::Report;
use super::rubric::Rubric;

/// The grader that reads the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Grader {
    /// The results.json of a Gradescope autograder.
    Gradescope,
}

/// One run.
pub(super) struct GradedRun<'a> {
    pub(super) name: &'a str,
    pub(super) rubric: &'a Rubric,
    /// Its report, or the reason why it has none.
    pub(super) report: Result<&'a Report, &'a str>,
}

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
        self.write(&[GradedRun {
            name: "the scenario files",
            rubric: &Rubric::default(),
            report: Err(why),
        }])
    }

    pub(super) fn write(&self, runs: &[GradedRun<'_>]) -> Result<()> {
        let Some(path) = &self.0 else { return Ok(()) };
        let text = serde_json::to_string_pretty(&results(runs)).expect("the results are JSON");
        fs::write(path, text + "\n").with_context(|| format!("write {}", path.display()))
    }
}

fn results(runs: &[GradedRun<'_>]) -> Results {
    let (mut tests, mut lines) = (Vec::new(), Vec::new());
    for of_file in runs.chunk_by(|one, next| one.rubric.file == next.rubric.file) {
        let count = u32::try_from(of_file.len()).unwrap_or(u32::MAX);
        for (position, GradedRun { name, rubric, report }) in (0..).zip(of_file) {
            let share = FULL_GRADE / count + u32::from(position < FULL_GRADE % count);
            let (percent, output) = match report {
                Ok(report) => grade(rubric, report),
                Err(why) => (0, (*why).to_owned()),
            };
            let points = percent * share / FULL_GRADE;
            lines.push(format!("{name}: {points} of {share} points."));
            let is_valid = report.is_ok_and(|report| report.verdict.judgement == Judgement::Valid);
            tests.push(Test {
                name: (*name).to_owned(),
                status: status(is_valid && rubric.has_action),
                output,
                score: Some(points),
                max_score: Some(share),
            });
            let checks = report.iter().flat_map(|report| &report.verdict.checks);
            tests.extend(checks.map(|check| check_test(name, check)));
        }
    }
    let score = tests.iter().filter_map(|test| test.score).sum();
    Results { score, output: lines.join("\n"), tests }
}

/// Returns the points of a run out of 100, and their explanation.
fn grade(rubric: &Rubric, report: &Report) -> (u32, String) {
    if !rubric.has_action {
        return (0, "The submission has no action, so it gets no points.".to_owned());
    }
    let (mut points, verdict) = match report.verdict.judgement {
        Judgement::Valid => (FULL_GRADE, "Every check holds."),
        Judgement::Invalid => (0, "A check is violated; see the failed tests below."),
        Judgement::Unknown => {
            (0, "The run did not show enough to judge it; see the failed tests below.")
        }
    };
    let mut lines = vec![verdict.to_owned()];
    if !rubric.parts.is_empty() {
        points = 0;
        for (name, part) in &rubric.parts {
            // A step of the submission can have the same name, but only a failed one has a result.
            let mut results =
                report.verdict.checks.iter().filter(|check| check.check == *name).peekable();
            let holds = results.peek().is_some()
                && results.all(|check| check.judgement == Judgement::Valid);
            let earned = if holds { *part } else { 0 };
            lines.push(format!("{earned} of {part}: {name}"));
            points += earned;
        }
    } else if let Some(score) = &report.score {
        points = score.points;
        lines.extend(score.harm.iter().map(|(why, points)| format!("-{points}: {why}")));
        lines.extend(score.debrief.iter().cloned());
    }
    lines.push(format!("Seed: {}", report.seed));
    (points, lines.join("\n"))
}

fn check_test(run: &str, check: &CheckResult) -> Test {
    let CheckResult { check, rule, judgement, because, evidence: _ } = check;
    let word = match judgement {
        Judgement::Valid => "Holds",
        Judgement::Invalid => "Violated",
        Judgement::Unknown => "Unknown",
    };
    Test {
        name: format!("{run}: {check}"),
        status: status(*judgement == Judgement::Valid),
        output: format!("Rule: {rule}\n{word}: {because}"),
        score: None,
        max_score: None,
    }
}

fn status(has_passed: bool) -> &'static str {
    if has_passed { "passed" } else { "failed" }
}
