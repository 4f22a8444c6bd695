//! Follows the journal, and keeps the events of the current window and the data of the charts.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use lab_check::{Check, EarlierEvents, MinimumCases, checks_of_window};
use lab_orchestrator::journal::{FollowError, Follower};
use lab_orchestrator::report::Figures;
use lab_protocol::recording::About;
use lab_protocol::{CheckResult, Command, Event, MemberNo, Numbered, ReadBack};

/// Maximum number of events read at a time. Other tasks can run after each batch.
const BATCH: usize = 4_096;

/// What is known from the events of the journal that were read so far.
#[derive(Default)]
pub(super) struct Observations {
    /// Sequence number of the last event that was read.
    pub(super) seq: u64,
    pub(super) about: Option<About>,
    pub(super) figures: Figures,
    /// The keys that each member returned when all keys were last read.
    pub(super) read_back: BTreeMap<MemberNo, ReadBack>,
    /// The earlier events that the checks of a new window need.
    earlier: EarlierEvents,
    checks: Vec<Box<dyn Check>>,
    /// The operations of this window, and the keys that were read at its end. They are saved if the
    /// window is not valid.
    pub(super) window_events: Vec<Arc<Numbered>>,
}

/// The observations, for the reader of the journal and for the nemesis. Both run in one task.
pub(super) type SharedObservations = Rc<RefCell<Observations>>;

impl Observations {
    /// Begins a window. Its initial keys are those that the members returned when they were last
    /// read.
    pub(super) fn begin_window(&mut self, minimum: MinimumCases) {
        // All members returned the same data, or the previous window would have failed.
        let initial = self.read_back.values().next();
        self.checks = checks_of_window(&self.earlier, initial, minimum);
        self.window_events.clear();
    }

    /// Ends the window and returns the results of its checks.
    pub(super) fn end_window(&mut self) -> Vec<CheckResult> {
        let checks = std::mem::take(&mut self.checks);
        checks.iter().map(|check| check.verdict()).collect()
    }

    fn observe(&mut self, numbered: &Arc<Numbered>) {
        self.seq = numbered.seq;
        if let Some(about) = About::of(&numbered.event) {
            self.about = Some(about);
        }
        match &numbered.event {
            // Removed members are not read again, so drop their old data.
            Event::Asked { command: Command::ReadBack, .. } => self.read_back.clear(),
            Event::ReadBack(read) if read.failed.is_empty() => {
                self.read_back.insert(read.member, read.as_ref().clone());
            }
            _ => {}
        }
        self.figures.observe(numbered);
        self.checks.iter_mut().for_each(|check| check.observe(numbered));
        self.earlier.observe(numbered);
        let is_kept = matches!(
            numbered.event,
            Event::Invoked { .. } | Event::Returned { .. } | Event::ReadBack(_)
        );
        if is_kept && !self.checks.is_empty() {
            self.window_events.push(numbered.clone());
        }
    }
}

/// Reads the journal until it ends.
///
/// Errors: events were overwritten before they were read.
pub(super) async fn follow(
    mut follower: Follower,
    observations: SharedObservations,
) -> Result<(), FollowError> {
    loop {
        match follower.ready().await {
            Ok(()) => {}
            Err(FollowError::Ended) => return Ok(()),
            Err(error) => return Err(error),
        }
        let events = follower.take(BATCH)?;
        {
            let mut observations = observations.borrow_mut();
            events.iter().for_each(|event| observations.observe(event));
        }
        tokio::task::yield_now().await;
    }
}
