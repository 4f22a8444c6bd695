//! `raft-lab attach`: shows an existing cluster on the page, and records it.
//!
//! ```text
//! endpoints ─ find ─► member list ─► Observer (polls each, ten times a second)
//!                                                   │
//!              journal ◄── ObservedCluster ◄────────┘
//! ```
//!
//! Everything that is known of such a cluster comes from its members' answers. A member that
//! answers is shown as *up*. A member whose endpoint is closed is shown as *down*, although its
//! process may be running.
//!
//! Every command is refused, because the lab did not start the members and does not carry their
//! messages.

mod find;
mod watch;

use std::path::PathBuf;

use anyhow::{Context, Result};
use tokio::task::JoinSet;

use crate::cli::ClusterAccess;
use crate::http::{ServedRun, Token};
use crate::record::Recorder;
use crate::up::{self, PageOptions};

pub use watch::ObservedCluster;

/// Maximum size of the recording, bytes.
const RECORDING_BYTES: u64 = 256 * 1024 * 1024;

/// Shows the cluster behind these endpoints until a signal arrives. If `runs` is given, the cluster
/// is recorded in a new folder below it.
///
/// # Errors
/// No endpoint answers, the endpoints belong to several clusters, or the page cannot be served.
pub async fn attach(access: ClusterAccess, runs: Option<PathBuf>, page: PageOptions) -> Result<()> {
    let (interrupted, _signal_task) = up::interrupted()?;
    let listening = up::bind(&page).await?;
    let address = listening.address();
    let observed = ObservedCluster::start(access.endpoints, access.credentials)
        .await
        .context("observe the cluster")?;
    let handle = observed.handle().clone();
    let run = handle.journal().with_state(|state| state.run.clone());
    let recorder = match runs {
        None => None,
        Some(runs) => {
            let dir = runs.join(format!("attach-{run}"));
            up::say(&format!("recorded in {}", dir.display()));
            Some(Recorder::start(handle.journal(), &dir, RECORDING_BYTES).context("record it")?)
        }
    };
    let token = Token::new();
    let state = handle.journal().state();
    up::say(&format!("{} members of {}", state.members.len(), state.engine));
    for (member, now) in &state.members {
        up::say(&format!("  {member}   {}", now.plan.client_url));
    }
    up::say(&format!("\n  the page     {}\n  end          Ctrl-C\n", up::url(address, &token)));
    let mut serving = JoinSet::new();
    serving.spawn(listening.serve(ServedRun::of_lab(&handle).into(), token, interrupted.clone()));
    interrupted.cancelled().await;
    // Close the browsers' connections before the journal ends.
    while let Some(served) = serving.join_next().await {
        served.context("serve the page")?;
    }
    observed.shutdown().await;
    if let Some(recorder) = recorder {
        recorder.finish().await.context("record the run")?;
    }
    Ok(())
}
