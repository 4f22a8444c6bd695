//! The state that the web server's routes share.

use std::sync::Arc;

use axum::body::Bytes;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::hosts::AllowedHosts;
use super::session::Session;
use crate::handle::LabHandle;
use crate::journal::Journal;

/// Maximum number of connected browsers; more are refused.
pub(super) const MAX_SOCKETS: usize = 64;

/// The lab or recording that is served.
#[derive(Clone, Debug)]
pub struct ServedRun {
    /// Journal to follow.
    pub journal: Journal,
    /// Lab that takes commands; `None` for a recording.
    pub lab: Option<LabHandle>,
    /// The journal file of a recording, which the page plays itself; `None` for a lab.
    pub recording: Option<Bytes>,
}

/// The state that all routes share.
#[derive(Debug)]
pub(super) struct AppState {
    pub(super) hosts: AllowedHosts,
    pub(super) session: Session,
    pub(super) served: ServedRun,
    /// One permit for each browser, [`MAX_SOCKETS`] in all.
    pub(super) sockets: Arc<Semaphore>,
    /// Cancelled when the server ends.
    pub(super) ended: CancellationToken,
}
