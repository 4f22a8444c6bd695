//! Decides whether a scenario may start its programs. No other code takes commands from a file.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use lab_protocol::MemberNo;
use lab_scenario::Scenario;

use crate::supervisor::ProgramPlan;

/// The programs that the command line allows.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct ProgramArgs {
    /// Run the commands that the files have in [[program]]. They have your rights, so read them
    /// first.
    #[arg(long)]
    allow_programs: bool,
    /// Your program, for a situation of `raft-lab list situations`. It gets $ENDPOINTS, and is
    /// judged by its lines and its exit code.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl ProgramArgs {
    /// Returns the copies that a scenario starts.
    pub(super) fn plans(
        &self,
        file: &Path,
        scenario: &Scenario,
    ) -> Result<BTreeMap<MemberNo, ProgramPlan>> {
        let shown = file.display();
        ensure!(
            self.command.is_empty() || scenario.programs.iter().any(|it| it.command.is_none()),
            "use the command after `--`: {shown} has no [[program]] that takes it; \
             `raft-lab list situations` names scenarios that do"
        );
        let mut plans = BTreeMap::new();
        for (copy, program) in scenario.copies() {
            let (line, folder) = match &program.command {
                Some(line) if self.allow_programs => {
                    (line.clone(), std::path::absolute(file)?.with_file_name(""))
                }
                Some(line) => bail!(
                    "perform {shown}: it would run {line:?} with your rights; if you trust all its \
                     commands, add --allow-programs"
                ),
                None if self.command.is_empty() => bail!(
                    "perform {shown}: it tests your program, so add `-- COMMAND`. {}",
                    crate::cli::printable(&scenario.about)
                ),
                None => {
                    let words = shlex::try_join(self.command.iter().map(String::as_str));
                    (format!("exec {}", words.context("quote the command")?), ".".into())
                }
            };
            plans.insert(copy, ProgramPlan { name: program.name.clone(), line, folder });
        }
        Ok(plans)
    }

    /// Returns these arguments as they were given.
    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        let flags =
            [self.allow_programs.then_some("--allow-programs"), self.command.first().map(|_| "--")];
        flags.into_iter().flatten().chain(self.command.iter().map(String::as_str))
    }
}
