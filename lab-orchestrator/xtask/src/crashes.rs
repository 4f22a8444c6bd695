//! Crashes of real processes: at every failpoint, by power loss, and during membership changes.
//! These are the short forms of `cargo gate crash` and `cargo gate membership`. Error texts
//! continue the words `failed to`.

use anyhow::{Result, bail};

use crate::command::PlainCommand;
use crate::places;
use crate::results::{Count, ResultTable};

/// Number of power losses in the test run. At each failpoint without a power loss, the process
/// crashes instead.
const POWER_LOSSES: &str = "12";

/// Number of membership changes in the test run.
const CHANGES: &str = "16";

/// Runs all crashes.
pub(crate) fn measure(results: &mut ResultTable) {
    results.measure("crashes", "every failpoint", every_failpoint);
    results.measure("crashes", "members change", || run_crashes(&["--changes", CHANGES]));
}

/// The command `raft-lab crash`. It keeps the files of failed runs in `runs` in the target
/// directory.
pub(crate) fn crash_command() -> PlainCommand {
    PlainCommand::new(places::release("raft-lab").display().to_string(), ["crash"])
        .with(["--runs".to_owned(), places::target().join("runs").display().to_string()])
}

fn every_failpoint() -> Result<Count> {
    run_crashes(&["--crashes", "0", "--power-losses", POWER_LOSSES, "--users"])
}

fn run_crashes(arguments: &[&str]) -> Result<Count> {
    let status = crash_command().with(arguments.iter().copied()).run_lines(|_| {})?;
    if !status.success() {
        bail!("find all acknowledged writes after the crashes: raft-lab ended with {status}");
    }
    Ok(Count::ONE)
}
