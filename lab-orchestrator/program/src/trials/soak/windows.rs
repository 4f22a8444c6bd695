//! The source of faults of a soak: each round is one window, with checks of its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use lab_check::MinimumCases;
use lab_orchestrator::cli::ProgressLine;
use lab_orchestrator::report::history_line;
use lab_orchestrator::session::{ActionError, Session};
use lab_protocol::{CheckResult, Judgement, Verdict};
use tokio::time::Instant;

use super::judge::Window;
use super::measure::Measures;
use super::nemesis::{self, Nemesis};
use super::observations::SharedObservations;
use crate::trials::rounds::FaultSource;

/// Minimum numbers of operations in a window for the result *valid*.
const MINIMUM: MinimumCases = MinimumCases { operations: 200, of_each_kind: 5 };

/// Minimum length of a window. After the faults of a window, it takes about 15 s until all requests
/// have expired.
const MIN_WINDOW: Duration = Duration::from_secs(20);

/// Runs one window after another until the time is over or a window is invalid.
pub(super) struct Windows<'a> {
    pub(super) nemesis: Nemesis<'a>,
    /// Time with faults in each window.
    pub(super) length: Duration,
    /// End of the soak.
    pub(super) ends: Instant,
    /// Directory of the recorded run.
    pub(super) run: &'a Path,
    pub(super) progress: &'a RefCell<Progress>,
    pub(super) progress_line: &'a ProgressLine,
    /// Beginning of this window.
    pub(super) began: Instant,
    /// The reason why the nemesis could not complete this window.
    pub(super) failed_action: Option<String>,
}

/// Results at the end of the last window, which are kept if a signal ends the run.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) windows: Vec<Window>,
    pub(super) measures: Measures,
    pub(super) faults: BTreeMap<&'static str, u32>,
    pub(super) replaced: u32,
    pub(super) seconds: f64,
}

impl FaultSource for Windows<'_> {
    const RECOVERY_TIMEOUT: Duration = nemesis::RECOVERY_TIMEOUT;

    fn session(&mut self) -> &mut Session {
        &mut self.nemesis.session
    }

    async fn inject(&mut self) -> Result<(), ActionError> {
        self.began = Instant::now();
        self.nemesis.observations.borrow_mut().begin_window(MINIMUM);
        let length = self.length.min(self.remaining());
        match self.nemesis.inject_faults(length).await {
            // The operations before the failure can be judged nevertheless.
            Err(ActionError::Inconclusive(why)) => {
                self.failed_action = Some(why);
                self.nemesis.heal().await
            }
            other => other,
        }
    }

    /// The checks of the next window must not see an effect of this one.
    async fn wait_for_late_effects(&mut self) -> Result<(), ActionError> {
        self.nemesis.wait_until_idle().await
    }

    /// The soak continues after an *unknown* window, because a later one can still be invalid.
    async fn judge(
        &mut self,
        round: u32,
        mut performed: Result<(), ActionError>,
    ) -> Result<ControlFlow<()>> {
        if performed.is_ok() {
            performed = self.nemesis.wait_until_observed().await;
        }
        if self.end_window(round, performed)? == Judgement::Invalid {
            return Ok(ControlFlow::Break(()));
        }
        match self.nemesis.prepare_next_window().await {
            Ok(()) if self.remaining() < MIN_WINDOW => Ok(ControlFlow::Break(())),
            Ok(()) => Ok(ControlFlow::Continue(())),
            Err(ActionError::Lab(error)) => Err(error.into()),
            Err(ActionError::Inconclusive(why) | ActionError::Violated(why)) => {
                self.progress_line.finish();
                eprintln!("soak: window {} cannot begin: {why}", round + 1);
                Ok(ControlFlow::Break(()))
            }
        }
    }
}

impl Windows<'_> {
    fn remaining(&self) -> Duration {
        self.ends.saturating_duration_since(Instant::now())
    }

    /// Adds the window and its verdict to the progress. Saves its operations if it is not valid.
    fn end_window(&mut self, number: u32, performed: Result<(), ActionError>) -> Result<Judgement> {
        let nemesis = &self.nemesis;
        let mut progress = self.progress.borrow_mut();
        let faults = nemesis.injected.values().sum::<u32>() - progress.faults.values().sum::<u32>();
        let problem = match (performed, self.failed_action.take()) {
            (Err(ActionError::Lab(error)), _) => return Err(error.into()),
            (Err(ActionError::Violated(why)), _) => Some((Judgement::Invalid, why)),
            (Err(ActionError::Inconclusive(why)), _) | (Ok(()), Some(why)) => {
                Some((Judgement::Unknown, why))
            }
            (Ok(()), None) if faults == 0 => {
                Some((Judgement::Unknown, "no fault was injected".to_owned()))
            }
            (Ok(()), None) => None,
        };
        let problem = problem.map(|(judgement, because)| CheckResult {
            check: "the window".into(),
            rule: "after the end of all faults the cluster recovers by itself".into(),
            judgement,
            because,
            evidence: vec![],
        });
        let mut checks: Vec<_> = problem.into_iter().collect();
        checks.extend(nemesis.observations.borrow_mut().end_window());
        let verdict = Verdict::of(format!("window {number}"), checks);
        let judgement = verdict.judgement;
        if judgement != Judgement::Valid {
            let path = self.run.join(format!("window-{number}.jsonl"));
            save_operations(&nemesis.observations, &path)
                .with_context(|| format!("write {}", path.display()))?;
        }
        let seconds = self.began.elapsed().as_secs_f64();
        progress.windows.push(Window { number, seconds, faults, verdict });
        progress.measures = nemesis.measures.clone();
        progress.faults = nemesis.injected.clone();
        progress.replaced = nemesis.replaced;
        progress.seconds = nemesis.began.elapsed().as_secs_f64();
        Ok(judgement)
    }
}

/// Saves the operations of the current window.
fn save_operations(observations: &SharedObservations, path: &Path) -> std::io::Result<()> {
    let observations = observations.borrow_mut();
    let mut file = std::io::BufWriter::new(fs::File::create(path)?);
    let mut open = std::collections::BTreeMap::new();
    for numbered in &observations.window_events {
        if let lab_protocol::Event::Invoked { op, client, call, .. } = &numbered.event {
            open.insert(op.0, (client.0, call));
        }
        if let Some(line) = history_line(numbered, |op| open.get(&op).copied(), None) {
            writeln!(file, "{line}")?;
        }
    }
    file.flush()
}
