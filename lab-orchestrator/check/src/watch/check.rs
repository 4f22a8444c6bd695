//! The watch check: collects watches and operations, judges each watch and formats the verdict.

use std::borrow::Cow;

use lab_protocol::{Call, CheckResult, Event, Numbered, ReadBack, ReportKind};

use super::judge::{Compaction, WatchCounts, judge};
use super::known_changes::KnownChanges;
use super::received::{Watches, by_revision};
use super::rule::WatchViolation;
use crate::linear::RecordedRun;
use crate::{Check, Finding};

/// Every watch fulfilled etcd's guarantees: ordered, unique, atomic, reliable, resumable,
/// bookmarkable, filtered, with the previous rows, and cancelled as compacted only if the next
/// revision was compacted.
///
/// The verdict takes as long as the one of [`crate::Linearizable`]. In addition, each watch takes
/// time in proportion to the number of its revisions. The module's documentation says which
/// violations it can find.
#[derive(Clone, Debug)]
pub struct WatchGuarantees {
    at_least: u32,
    recorded: RecordedRun,
    watches: Watches,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<WatchViolation>,
}

/// The results of all watches of one cluster.
struct WatchSummary {
    /// Number of watches without a violation.
    watches: usize,
    counts: WatchCounts,
    /// The first violation of each other watch.
    violations: Vec<WatchViolation>,
    /// The reason why the operations have no valid order; `None` if they have one.
    why_no_order: Option<String>,
}

impl WatchGuarantees {
    /// Unknown with fewer than `at_least` received events.
    pub fn new(at_least: u32) -> Self {
        let (recorded, watches) = (RecordedRun::default(), Watches::default());
        Self { at_least, recorded, watches, violation: None }
    }

    /// States the same as [`crate::Linearizable::ignoring_other_revisions`].
    pub fn ignoring_other_revisions(mut self) -> Self {
        self.recorded.ignore_other_revisions();
        self
    }

    /// Returns the first violation of each watch of the current cluster.
    ///
    /// # Errors
    /// The reason why the operations have no valid order, so that the right events are unknown.
    pub fn violations(&self) -> Result<Vec<WatchViolation>, String> {
        let WatchSummary { violations, why_no_order, .. } = self.judge_watches();
        why_no_order.map_or(Ok(violations), Err)
    }

    /// Returns the earliest violation of the run as an error.
    fn evaluate(&self) -> Result<WatchSummary, WatchViolation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let summary = self.judge_watches();
        match summary.violations.iter().min_by_key(|violation| violation.seq) {
            Some(earliest) => Err(earliest.clone()),
            None => Ok(summary),
        }
    }

    fn judge_watches(&self) -> WatchSummary {
        let mut recorded = self.recorded.complete();
        if recorded.order().is_err()
            && let Some(explained) = recorded.with_copies_written_back()
        {
            recorded = Cow::Owned(explained);
        }
        let run = recorded.run();
        let order = recorded.order();
        let received = by_revision(&self.watches);
        let (known_changes, why_no_order) = match &order {
            Ok(order) => (KnownChanges::of(order, &received), None),
            Err((why, _)) => (KnownChanges::default(), Some(why.clone())),
        };
        let compactions: Vec<Compaction> = run
            .operations()
            .iter()
            .filter(|operation| operation.may_have_happened())
            .filter_map(|operation| match operation.call {
                Call::Compact { revision } => Some((operation.invoked.seq, revision)),
                _ => None,
            })
            .collect();
        let (mut watches, mut counts) = (0, WatchCounts::default());
        let mut violations = Vec::new();
        for watch in self.watches.iter() {
            match judge(watch, &known_changes, run, &compactions) {
                Ok(WatchCounts { events, bookmarks, resumed, compacted }) => {
                    watches += 1;
                    counts.events += events;
                    counts.bookmarks += bookmarks;
                    counts.resumed += resumed;
                    counts.compacted += compacted;
                }
                Err(violation) => violations.push(violation),
            }
        }
        WatchSummary { watches, counts, violations, why_no_order }
    }
}

impl Check for WatchGuarantees {
    fn name(&self) -> &'static str {
        "watch_guarantees"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    /// No earlier watch may be open.
    fn begin_with(&mut self, keys: &ReadBack) {
        self.recorded.begin_with(keys);
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.evaluate().err();
        }
        self.recorded.observe(numbered);
        self.watches.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let finding = match self.evaluate() {
            Err(violation) => Finding::invalid(violation.to_string(), violation.evidence),
            Ok(WatchSummary { why_no_order: Some(why), .. }) => Finding::unknown(format!(
                "the operations have no valid order, so the right events are unknown: {why}"
            )),
            Ok(WatchSummary { counts, .. }) if counts.events < self.at_least as usize => {
                Finding::too_few(counts.events, self.at_least, "events received by watches")
            }
            Ok(WatchSummary { watches, counts, why_no_order: None, .. }) => {
                Finding::valid(format!(
                    "{} events and {} bookmarks received by {watches} watches, all correct, {} resumed, {} \
                 compacted",
                    counts.events, counts.bookmarks, counts.resumed, counts.compacted
                ))
            }
        };
        finding.into_result(self.name(), "a watch receives every event once, complete and in order")
    }
}
