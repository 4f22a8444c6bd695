//! A command line of `raft-lab`, and the verdicts that it prints.

use std::fs;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use testkit::{program, repository, target_folder};

/// The arguments of `raft-lab`. It runs in the repository's root.
#[derive(Clone, Debug)]
pub(crate) struct LabCommand(Vec<String>);

impl LabCommand {
    /// The words of a line. Commands that record their runs keep them in `target/runs`.
    pub(crate) fn new(line: &str) -> Self {
        let command = Self(line.split_whitespace().map(str::to_owned).collect());
        let records = ["run", "matrix", "crash", "soak"].contains(&command.0[0].as_str());
        if records && !line.contains("--simulated") {
            return command.with([format!("--runs={}", target_folder().join("runs").display())]);
        }
        command
    }

    pub(crate) fn with(mut self, more: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.0.extend(more.into_iter().map(Into::into));
        self
    }

    /// The arguments without scenario files.
    pub(crate) fn flags(&self) -> Vec<&String> {
        self.0.iter().filter(|word| !word.ends_with(".toml")).collect()
    }

    pub(crate) fn command(&self) -> Command {
        println!("$ raft-lab {}", self.0.join(" "));
        fs::create_dir_all(target_folder().join("runs")).expect("a folder for recordings");
        let mut command = Command::new(program("raft-lab"));
        command.args(&self.0).current_dir(repository()).stdin(Stdio::null());
        command
    }

    /// Runs the command, and prints the results of its checks, or else its whole output.
    pub(crate) fn output(&self) -> Output {
        let output = self.command().stderr(Stdio::inherit()).output().expect("the lab starts");
        let checks = checks(&output);
        for CheckResult { judgement, name, because } in &checks {
            println!("  {judgement:<9}{name}: {because}");
        }
        if checks.is_empty() {
            println!("{}", String::from_utf8_lossy(&output.stdout));
        }
        output
    }

    /// Runs the command, which must end with 0.
    pub(crate) fn succeed(&self) {
        let output = self.output();
        assert!(output.status.success(), "raft-lab ended with {}", output.status);
    }
}

/// The result of one check or step.
pub(crate) struct CheckResult {
    pub(crate) judgement: String,
    pub(crate) name: String,
    because: String,
}

/// Returns the checks of all printed verdicts. The JSON is a list of reports, or a single verdict.
pub(crate) fn checks(output: &Output) -> Vec<CheckResult> {
    let json: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let verdicts = match json.as_array() {
        Some(reports) => reports.iter().map(|report| &report["verdict"]).collect(),
        None => vec![&json],
    };
    let checks = verdicts.into_iter().filter_map(|verdict| verdict["checks"].as_array()).flatten();
    let result = |check: &Value| {
        let text = |key: &str| check[key].as_str().unwrap_or_default().to_owned();
        CheckResult { judgement: text("judgement"), name: text("check"), because: text("because") }
    };
    checks.map(result).collect()
}
