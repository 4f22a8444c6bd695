//! The loop of `crash`, `crash-all` and `soak`: injects the faults of a source, and judges the
//! cluster after each round.
//!
//! ```text
//!  form ─► inject, recover ─► stop the workload ─► converge ─► read back ─► judge ─► end
//!             ▲                                                               │
//!             └───────────────────────── next round ──────────────────────────┘
//! ```
//!
//! A step that fails ends its round, and the source judges the failure.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use lab_orchestrator::cli::Signalled;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::record::Recorder;
use lab_orchestrator::session::{ActionError, Session};
use lab_orchestrator::workload;
use lab_protocol::Command;
use lab_scenario::Condition;

/// Minimum number of acknowledged puts in a round of crashes. With fewer, a valid verdict would
/// prove little.
pub(crate) const MIN_PUTS: u32 = 30;

/// The faults of a trial, and the steps in which it differs from the other trials.
pub(crate) trait FaultSource {
    /// Time limit for the cluster to recover from these faults.
    const RECOVERY_TIMEOUT: Duration;

    /// The session through which the source acts.
    fn session(&mut self) -> &mut Session;

    /// Waits until the new cluster has a leader.
    async fn form(&mut self) -> Result<()> {
        let formed = self.session().wait_for(&Condition::AllAgree, Self::RECOVERY_TIMEOUT).await;
        formed.context("form the cluster")
    }

    /// Starts the workload, injects the faults of one round, and waits until the cluster has
    /// recovered from them.
    async fn inject(&mut self) -> Result<(), ActionError>;

    /// Waits for the effects of the workload that come after its last answer.
    async fn wait_for_late_effects(&mut self) -> Result<(), ActionError> {
        Ok(())
    }

    /// Judges and reports a round, and decides whether another one follows. `round` counts from 1.
    async fn judge(
        &mut self,
        round: u32,
        performed: Result<(), ActionError>,
    ) -> Result<ControlFlow<()>>;
}

/// Performs rounds until the source ends them.
///
/// Errors: those of the source, and [`Signalled`] as soon as `stop` is ready.
pub(crate) async fn run(
    source: &mut impl FaultSource,
    stop: impl Future<Output = ()>,
) -> Result<()> {
    let all_rounds = async {
        source.form().await?;
        for round in 1.. {
            let performed = perform_round(source).await;
            if source.judge(round, performed).await?.is_break() {
                break;
            }
        }
        Ok(())
    };
    tokio::select! {
        done = all_rounds => done,
        () = stop => Err(Signalled.into()),
    }
}

async fn perform_round<S: FaultSource>(source: &mut S) -> Result<(), ActionError> {
    source.inject().await?;
    source.session().stop_workload().await?;
    source.wait_for_late_effects().await?;
    read_back(source.session(), S::RECOVERY_TIMEOUT).await
}

/// Waits until the members have converged, and reads all keys at each of them.
pub(crate) async fn read_back(session: &mut Session, within: Duration) -> Result<(), ActionError> {
    session.wait_for(&Condition::Converged, within).await?;
    session.submit(Command::ReadBack).await?;
    Ok(session.catch_up()?)
}

/// The lab of a trial, with its recording.
pub(crate) struct TrialLab {
    pub(crate) lab: Lab,
    recorder: Option<Recorder>,
}

impl TrialLab {
    /// Starts a lab that has clients for a workload.
    pub(crate) async fn start(plan: LabPlan) -> Result<Self> {
        let plan = LabPlan { clients: Some(workload::make_clients()), ..plan };
        Ok(Self { lab: Lab::start(plan).await.context("start the lab")?, recorder: None })
    }

    /// Records the run in `dir`, from its first event on.
    pub(crate) fn record(&mut self, dir: &Path, max_bytes: u64) -> Result<()> {
        let recorder = Recorder::start(self.lab.handle().journal(), dir, max_bytes)
            .with_context(|| format!("record the run in {}", dir.display()))?;
        self.recorder = Some(recorder);
        Ok(())
    }

    /// Stops the members, and completes the recording.
    pub(crate) async fn end(self) -> Result<()> {
        self.lab.shutdown().await;
        if let Some(recorder) = self.recorder {
            recorder.finish().await.context("record the run")?;
        }
        Ok(())
    }
}
