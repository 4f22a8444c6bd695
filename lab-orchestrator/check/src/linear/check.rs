//! The linearizability check: collects the operations, applies the rules and formats the verdict.

use lab_protocol::{Call, CheckResult, Event, Numbered, ReadBack, ReportKind};

use super::fill::fill;
use super::order::makers_in_time;
use super::recorded::RecordedRun;
use super::refusals::check_refusals;
use super::run::is_unknown_write;
use crate::Violation;
use crate::{Check, Finding};

/// Writes, reads, transactions and compactions happened in one order that agrees with real time.
///
/// The verdict takes O(n log n) time in the number of operations, plus time for the keys of all
/// ranges that were read. The module's documentation says which violations it can find.
#[derive(Clone, Debug)]
pub struct Linearizable {
    at_least: u32,
    /// Whether no client outside the lab writes the lab's keys.
    only_the_lab: bool,
    recorded: RecordedRun,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Contradiction>,
}

/// A violation, unless a write of another client explains it.
#[derive(Clone, Debug)]
struct Contradiction {
    violation: Violation,
    /// How another client can explain it; `None` if it cannot.
    doubt: Option<String>,
}

impl Linearizable {
    /// Unknown with fewer than `at_least` acknowledged operations, without writes, or without
    /// reads.
    pub fn new(at_least: u32) -> Self {
        Self { at_least, only_the_lab: false, recorded: RecordedRun::default(), violation: None }
    }

    /// States that no client outside the lab writes the lab's keys. Then a value that appears again
    /// shows that its write was applied twice.
    pub fn only_the_lab(self, only_the_lab: bool) -> Self {
        Self { only_the_lab, ..self }
    }

    /// States that the journal has an acknowledged write for every change of its keys, also for the
    /// end of a lease. Other revisions belong to other keys, and need no maker. The journal must
    /// have one cluster, and no `RunStarted`.
    pub fn ignoring_other_revisions(mut self) -> Self {
        self.recorded.ignore_other_revisions();
        self
    }

    /// The number of revisions without a known maker, added up over all clusters, or the first
    /// violation.
    fn open_gaps(&self) -> Result<usize, Contradiction> {
        match &self.violation {
            Some(violation) => Err(violation.clone()),
            None => {
                let clusters = self.recorded.clusters();
                let is_only_cluster = clusters.len() == 1;
                clusters.iter().try_fold(0, |gaps, cluster| {
                    Ok(gaps + self.open_gaps_of(cluster, is_only_cluster)?)
                })
            }
        }
    }

    /// Returns the number of revisions of one cluster without a known maker, or the first
    /// violation. `is_only_cluster` says that the run had no other cluster.
    fn open_gaps_of(
        &self,
        recorded: &RecordedRun,
        is_only_cluster: bool,
    ) -> Result<usize, Contradiction> {
        let gaps = recorded.order().and_then(|order| {
            if is_only_cluster {
                fill(&order)?;
                check_refusals(order.run)?;
            }
            Ok(order.gaps.gaps.len())
        });
        gaps.map_err(|violation| {
            // No write of another client can explain a violation of these rules.
            let is_certain = makers_in_time(recorded.run()).is_err();
            let doubt = if is_certain { None } else { self.doubt(recorded) };
            Contradiction { violation, doubt }
        })
    }

    /// Describes how another client can explain a violation; `None` if it cannot.
    fn doubt(&self, recorded: &RecordedRun) -> Option<String> {
        if let Some(revision) = recorded.first_hidden() {
            return Some(Finding::describe_hidden_revision(revision));
        }
        if recorded.has_unknown_write_before_raise() {
            return Some("or a forced start committed a write of unknown outcome".into());
        }
        let is_explained = !self.only_the_lab && recorded.with_copies_written_back().is_some();
        is_explained.then(|| "or another client read that value and wrote it back".into())
    }
}

/// Returns whether the call is always a write. A transaction counts as a read if it changed
/// nothing.
fn is_certain_write(call: &Call) -> bool {
    call.is_write() && !matches!(call, Call::Txn { .. })
}

impl Check for Linearizable {
    fn name(&self) -> &'static str {
        "linearizable"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    /// Earlier operations are ignored.
    fn begin_with(&mut self, keys: &ReadBack) {
        self.recorded.begin_with(keys);
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.open_gaps().err();
        }
        self.recorded.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let run = self.recorded.run();
        let (mut writes, mut reads, mut unknown) = (0, 0, 0);
        for operation in run.operations() {
            match operation.happened() {
                true if operation.made_revision().is_some()
                    || is_certain_write(&operation.call) =>
                {
                    writes += 1
                }
                true => reads += 1,
                false => unknown += usize::from(is_unknown_write(operation)),
            }
        }
        let finding = match self.open_gaps() {
            Err(Contradiction { violation: (why, evidence), doubt: None }) => {
                Finding::invalid(why, evidence)
            }
            Err(Contradiction { violation: (why, _), doubt: Some(doubt) }) => {
                Finding::unknown(format!("{why}; {doubt}"))
            }
            Ok(_) if writes + reads < self.at_least as usize => {
                Finding::too_few(writes + reads, self.at_least, "acknowledged operations")
            }
            Ok(_) if writes == 0 || reads == 0 && run.read_backs.is_empty() => {
                Finding::unknown(format!("{writes} writes and {reads} reads do not show an order"))
            }
            Ok(gaps) => Finding::valid(format!(
                "{writes} writes and {reads} reads in one order, {unknown} writes unknown, {gaps} \
                 revisions made by one of those"
            )),
        };
        finding
            .into_result(self.name(), "operations happen in one order that agrees with real time")
    }
}
