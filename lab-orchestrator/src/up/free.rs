//! The free lab: its plan, and the default workload that runs while the page shows it.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Result;
use lab_protocol::{Command, CommandSource, WorkloadSpec};
use tokio::sync::watch;

use super::options::UpOptions;
use crate::cli::draw_seed;
use crate::handle::LabHandle;
use crate::http::ServedRun;
use crate::lab::LabPlan;
use crate::workload;

/// Time between two checks whether the workload must start or pause.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Returns the plan of the free lab.
pub(super) fn plan(options: &UpOptions) -> Result<LabPlan> {
    let UpOptions { node, seed, members, dir, fresh, .. } = options;
    Ok(LabPlan {
        members: *members,
        dir: dir.clone(),
        fresh: *fresh,
        engine: node.engine,
        node_args: node.node_args.clone(),
        clients: Some(workload::make_clients()),
        ..LabPlan::of(node.member()?, seed.unwrap_or_else(draw_seed))
    })
}

/// Starts the default workload, and again each time the lab starts over. Pauses it while the page
/// shows a scenario. A workload that the user has changed is left as it is.
///
/// With `is_due`, the first cluster gets the workload also if it has no leader.
pub(super) async fn keep_workload_running(
    handle: &LabHandle,
    shown: &watch::Receiver<ServedRun>,
    mut is_due: bool,
) -> Infallible {
    // While the lab starts over, it refuses the command. Then the next check tries again.
    let set =
        async |spec| handle.submit(CommandSource::Lab, Command::SetWorkload { spec }).await.is_ok();
    let mut run_with_workload = None;
    loop {
        let (run, has_leader, is_default) = handle.journal().with_state(|state| {
            let is_default = state.workload.as_ref() == Some(&WorkloadSpec::default());
            (state.run.clone(), state.leader().is_some(), is_default)
        });
        let is_shown = shown.borrow().scenario.is_none();
        let has_workload = run_with_workload.as_ref() == Some(&run);
        if is_shown && !has_workload && (is_due || has_leader) {
            if set(WorkloadSpec::default()).await {
                (run_with_workload, is_due) = (Some(run), false);
            }
        } else if !is_shown && has_workload && is_default && set(WorkloadSpec::idle()).await {
            (run_with_workload, is_due) = (None, true);
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
