//! `raft-lab drill`: `run` with the options for a runbook, and a short help.

use anyhow::Result;
use clap::{Arg, Args};

use super::runbook::{RunbookArgs, write_new};
use super::{RunArgs, run};
use lab_orchestrator::cli::Outcome;

/// The options that the help shows, in its order. The other options of `run` work too.
const SHOWN: [&str; 17] = [
    "files",
    "new",
    "solution",
    "from",
    "recovery_time",
    "data_loss",
    "check",
    "taken_at",
    "identity",
    "record_output",
    "engine",
    "etcd",
    "members",
    "tls",
    "runs",
    "junit",
    "json",
];

/// The options of `raft-lab drill`.
#[derive(Clone, Debug, Args)]
#[command(about = None, long_about = None, mut_args = for_short_help)]
pub(crate) struct DrillArgs {
    #[command(flatten)]
    runbook: RunbookArgs,
    /// The options that `run` has too.
    #[command(flatten)]
    pub run: RunArgs,
}

fn for_short_help(option: Arg) -> Arg {
    let Some(position) = SHOWN.iter().position(|id| option.get_id() == id) else {
        return option.hide(true);
    };
    let option = option.display_order(position).help_heading(None).long_help(None);
    match SHOWN[position] {
        "files" => option.value_name("NAME").help(
            "lost-member, lost-majority, lost-all, wrong-peer-url, failed-bootstrap; another name \
             from `raft-lab list drills`; or a file",
        ),
        "solution" => option.help(
            "Your runbook. It runs with your rights in the members' folder, and gets variables such \
             as $MEMBERS, $BACKUP, $STOP and $START",
        ),
        "check" => option.value_name("COMMAND").help(
            "Your own test of the data, a line for `sh`. It must end with 0 before the disaster and \
             after the recovery",
        ),
        "engine" => option.help("Program of the members: raft-node, or etcd").hide_possible_values(true),
        "runs" => option.help("Folder for the records, with a folder for each run"),
        "junit" => option.help("Also write the result to this file as JUnit XML"),
        _ => option,
    }
}

/// Writes a runbook, or performs the drills.
///
/// # Errors
/// As for [`run`]; or the runbook cannot be written.
pub(crate) async fn drill(DrillArgs { runbook, run: args }: DrillArgs) -> Result<Outcome> {
    if runbook.new {
        args.files.iter().try_for_each(|name| write_new(name, &args.node))?;
        return Ok(Outcome::Valid);
    }
    run(RunArgs { runbook, ..args }).await
}
