//! Collects the operations of a run, and the highest revision that was known before each operation
//! began.

use std::borrow::Cow;
use std::ops::Range;

use lab_protocol::node_protocol::{ClusterId, Revision};
use lab_protocol::{Call, Event, Numbered, ReadBack};

use super::order::Order;
use super::run::{LowerBound, Run, Source, is_unknown_write};
use super::unknown_clients::{self, Copies};
use crate::Violation;
use crate::history::{History, Operation, UNKNOWN_CLIENT};
use crate::lineage::Lineage;
use crate::other_clients::{ClusterChanges, OtherClients};

/// No lab writes this many revisions. A cluster reaches them only by a raise.
const LOWEST_FRESH_REVISION: i64 = 1_000_000_000;

/// The data of a run, of one cluster in it, or of a window. A window is a part of a longer run, and
/// is judged alone.
#[derive(Clone, Debug)]
pub(crate) struct RecordedRun {
    history: History,
    lineage: Lineage,
    /// The highest known revision before each invocation, in the order of invocation.
    lower_bounds: Vec<LowerBound>,
    /// The highest revision that is known now.
    lower_bound: LowerBound,
    /// The read-backs (reads of all keys by the lab), each with the number of its event.
    read_backs: Vec<(u64, ReadBack)>,
    /// The cluster that answered each read-back; `None` if it is unknown.
    read_clusters: Vec<Option<ClusterId>>,
    /// Revisions that no recorded operation made: a recovery skipped them, or they are older than
    /// the window. In rising order.
    left_out: Vec<Range<i64>>,
    /// Whether a forced start can have committed a write of unknown outcome before its raise.
    has_unknown_write_before_raise: bool,
    /// All keys at the start, if this is a window of a longer run.
    beginning: Option<ReadBack>,
    other_clients: OtherClients,
    /// The changes that the lab's watch over all keys received in this cluster. Empty until they
    /// are added to the history.
    seen: ClusterChanges,
    /// Whether revisions without an acknowledged write changed none of the run's keys.
    ignores_other_revisions: bool,
}

impl Default for RecordedRun {
    fn default() -> Self {
        Self {
            history: History::default(),
            lineage: Lineage::default(),
            lower_bounds: Vec::new(),
            lower_bound: LowerBound::START,
            read_backs: Vec::new(),
            read_clusters: Vec::new(),
            left_out: Vec::new(),
            has_unknown_write_before_raise: false,
            beginning: None,
            other_clients: OtherClients::default(),
            seen: ClusterChanges::default(),
            ignores_other_revisions: false,
        }
    }
}

impl RecordedRun {
    pub(crate) fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            *self = Self::default();
        }
        self.history.observe(numbered);
        self.lineage.observe(numbered, &self.history);
        self.other_clients.observe(numbered);
        match &numbered.event {
            Event::Invoked { .. } => self.lower_bounds.push(self.lower_bound),
            Event::Returned { op, .. } => {
                if let Some(position) = self.history.position(*op) {
                    self.record_return(position);
                }
            }
            Event::ReadBack(read) if read.failed.is_empty() => {
                self.read_clusters.push(self.lineage.of_member(read.member));
                self.record_read_back(numbered.seq, read.as_ref().clone());
            }
            _ => {}
        }
    }

    /// Starts a window of a longer run. `read` contains all keys at the start of the window.
    pub(crate) fn begin_with(&mut self, read: &ReadBack) {
        self.lower_bound = LowerBound { revision: read.revision, source: Source::Start };
        let older = LowerBound::START.revision + 1..read.revision + 1;
        self.left_out = vec![older];
        self.beginning = Some(read.clone());
    }

    /// States that only acknowledged writes changed the keys of the run.
    pub(crate) fn ignore_other_revisions(&mut self) {
        self.ignores_other_revisions = true;
        // The server may be another one than etcd, with a write at revision 1.
        self.lower_bound.revision = 0;
    }

    fn record_return(&mut self, position: usize) {
        if let Some(revision) = self.history.operations()[position].revision() {
            self.note_revision(revision, Source::Operation(position));
        }
    }

    fn record_read_back(&mut self, seq: u64, read: ReadBack) {
        self.note_revision(read.revision, Source::ReadBack(self.read_backs.len()));
        self.read_backs.push((seq, read));
    }

    /// Records a reported revision. If `--force-new-cluster` has raised the revision to a
    /// [fresh one](Revision::fresh), leaves the skipped ones out.
    fn note_revision(&mut self, revision: i64, source: Source) {
        let known = self.lower_bound.revision;
        if let Some(Revision(fresh @ LOWEST_FRESH_REVISION..)) =
            Revision(revision).raised_since(Revision(known))
            && self.left_out.last().is_none_or(|skipped| skipped.end <= known + 1)
        {
            self.left_out.push(known + 1..fresh + 1);
            let has_ended = |operation: &&Operation| operation.returned.is_some();
            self.has_unknown_write_before_raise |=
                self.history.iter().filter(has_ended).any(is_unknown_write);
        }
        self.lower_bound.raise(revision, source);
    }

    /// Whether a write of unknown outcome can have made one of the revisions that a raise hides.
    pub(crate) fn has_unknown_write_before_raise(&self) -> bool {
        self.has_unknown_write_before_raise
    }

    pub(crate) fn run(&self) -> Run<'_> {
        Run {
            history: &self.history,
            lower_bounds: &self.lower_bounds,
            last: self.lower_bound,
            read_backs: &self.read_backs,
            left_out: &self.left_out,
            beginning: self.beginning.as_ref(),
            seen: &self.seen,
            ignores_other_revisions: self.ignores_other_revisions,
        }
    }

    /// Returns the data of the whole run, with the writes of other clients.
    pub(crate) fn complete(&self) -> Cow<'_, Self> {
        if !self.other_clients.may_write() {
            return Cow::Borrowed(self);
        }
        let mut complete = self.clone();
        complete.add_other_clients(self.other_clients.all_changes(), Copies::AppliedTwice);
        Cow::Owned(complete)
    }

    /// Returns the same data with another explanation for values of the workload that appear again:
    /// another client read them and wrote them back. `None` if this explanation leaves a violation.
    pub(crate) fn with_copies_written_back(&self) -> Option<Self> {
        // The operations of unknown clients come after all operations of the lab's clients.
        let own_count = self.history.iter().position(|one| one.client == UNKNOWN_CLIENT)?;
        let mut other = self.clone();
        other.history = History::of(self.history.operations()[..own_count].to_vec());
        other.lower_bounds.truncate(own_count);
        other.add_other_clients(self.seen.clone(), Copies::WrittenBack);
        other.order().is_ok().then_some(other)
    }

    fn add_other_clients(&mut self, seen: ClusterChanges, copies: Copies) {
        self.seen = seen;
        let operations = unknown_clients::operations(self.run(), copies);
        let begins_at = self.run().begins_at();
        let bound = LowerBound { revision: begins_at, source: Source::Start };
        self.lower_bounds.extend(operations.iter().map(|_| bound));
        let all = self.history.iter().cloned().chain(operations);
        self.history = History::of(all.collect());
    }

    /// The first hidden revision: another client may have made it, and the lab's watch did not
    /// receive it. Its changes are not known, so they can explain any contradiction between values.
    pub(crate) fn first_hidden(&self) -> Option<i64> {
        let run = self.run();
        let made = self.history.iter().filter_map(Operation::made_revision).max();
        let last = run.last.revision.max(made.unwrap_or_default());
        let mut first = run.begins_at() + 1;
        for range in run.left_out {
            if let Some(hidden) = run.seen.first_hidden(run.history, first, range.start - 1) {
                return Some(hidden);
            }
            first = range.end;
        }
        run.seen.first_hidden(run.history, first, last)
    }

    /// Returns the order of all operations, or the first violation.
    pub(crate) fn order(&self) -> Result<Order<'_>, Violation> {
        Order::of(self.run())
    }

    /// Returns the data of each cluster. A restored cluster includes the data of its snapshot. A
    /// run has only one cluster unless a member was restored or bootstrapped again.
    pub(crate) fn clusters(&self) -> Vec<Cow<'_, Self>> {
        match self.lineage.is_single_cluster() {
            true => vec![self.complete()],
            false => {
                let clusters = self.lineage.clusters().iter();
                clusters.map(|cluster| Cow::Owned(self.of_cluster(*cluster))).collect()
            }
        }
    }

    /// Returns the data of one cluster, including the writes that are in the snapshot from which it
    /// was restored.
    fn of_cluster(&self, cluster: ClusterId) -> Self {
        let revision_limits = self.lineage.revision_limits(cluster);
        let is_own = |operation: &Operation| self.lineage.cluster(operation) == Some(cluster);
        // Of the earlier clusters only the writes count here. Their reads and compactions are
        // judged with the data of their own cluster.
        let wrote = |operation: &Operation| {
            operation.made_revision().is_some()
                || matches!(operation.call, Call::LeaseRevoke { .. })
        };
        let belongs = |operation: &&Operation| match operation.happened() {
            true => {
                self.lineage.contains(&revision_limits, operation)
                    && (is_own(operation) || wrote(operation))
            }
            false => true,
        };
        let operations: Vec<_> = self.history.iter().filter(belongs).cloned().collect();
        let mut recorded = Self::default();
        let mut beginning = LowerBound::START;
        if let Some(restore) = self.lineage.restore_point(cluster) {
            beginning.revision = restore.began_at;
            recorded.left_out = self.lineage.bumps(&revision_limits);
        }
        recorded.replay(operations, &self.read_backs_of(cluster), |operation, lower_bound| {
            if is_own(operation) && beginning.revision > lower_bound.revision {
                beginning
            } else {
                lower_bound
            }
        });
        if self.other_clients.may_write() {
            let seen = self.other_clients.within(&revision_limits);
            recorded.add_other_clients(seen, Copies::AppliedTwice);
        }
        recorded
    }

    fn read_backs_of(&self, cluster: ClusterId) -> Vec<(u64, ReadBack)> {
        let reads = self.read_backs.iter().zip(&self.read_clusters);
        let own = reads.filter(|(_, answering)| answering.is_none_or(|known| known == cluster));
        own.map(|(read, _)| read.clone()).collect()
    }

    /// Adds the operations and read-backs in the order of their events, and computes the highest
    /// known revision before each operation began. `lower_bound` can replace this revision.
    fn replay(
        &mut self,
        operations: Vec<Operation>,
        read_backs: &[(u64, ReadBack)],
        lower_bound: impl Fn(&Operation, LowerBound) -> LowerBound,
    ) {
        enum Step {
            Invoked(usize),
            Returned(usize),
            Read(usize),
        }
        let mut moments = Vec::with_capacity(2 * operations.len());
        for (position, operation) in operations.iter().enumerate() {
            moments.push((operation.invoked.seq, Step::Invoked(position)));
            if let Some((returned, _)) = &operation.returned {
                moments.push((returned.seq, Step::Returned(position)));
            }
        }
        let reads = read_backs.iter().enumerate();
        moments.extend(reads.map(|(position, (seq, _))| (*seq, Step::Read(position))));
        moments.sort_by_key(|(seq, _)| *seq);
        self.history = History::of(operations);
        for (_, moment) in moments {
            match moment {
                Step::Invoked(position) => {
                    let known = lower_bound(&self.history.operations()[position], self.lower_bound);
                    self.lower_bounds.push(known);
                }
                Step::Returned(position) => self.record_return(position),
                Step::Read(position) => {
                    let (seq, read) = read_backs[position].clone();
                    self.record_read_back(seq, read);
                }
            }
        }
    }
}
