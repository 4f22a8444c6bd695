//! The run that the web server shows.

use axum::body::Bytes;
use lab_protocol::state::ScenarioSummary;
use tokio::sync::watch;

use crate::handle::LabHandle;
use crate::journal::Journal;
use crate::performer::Performer;

/// The lab or recording that is served.
#[derive(Clone, Debug)]
pub struct ServedRun {
    /// Journal to follow.
    pub journal: Journal,
    /// Lab that takes commands; `None` for a recording.
    pub lab: Option<LabHandle>,
    /// Performs sentences on the lab; `None` unless it is one of `raft-lab up`.
    pub performer: Option<Performer>,
    /// The journal file of a recording, which the page plays itself; `None` for a lab.
    pub recording: Option<Bytes>,
    /// The lesson or drill that the lab performs. It changes when it gets its result.
    pub scenario: Option<watch::Receiver<ScenarioSummary>>,
}

impl ServedRun {
    /// A run that has only a journal.
    pub fn of(journal: Journal) -> Self {
        Self { journal, lab: None, performer: None, recording: None, scenario: None }
    }

    /// A lab without a scenario.
    pub fn of_lab(lab: &LabHandle) -> Self {
        Self { lab: Some(lab.clone()), ..Self::of(lab.journal().clone()) }
    }
}
