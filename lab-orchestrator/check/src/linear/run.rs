//! The input of the rules, and the texts for violations.

use std::ops::Range;

use lab_protocol::{Call, ReadBack};

use crate::Violation;
use crate::history::{History, Operation};
use crate::other_clients::ClusterChanges;

/// An operation or a read-back, by its position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    /// No operation: a new cluster is empty and at revision 1.
    #[default]
    Start,
    /// The operation at this position in the order of invocation.
    Operation(usize),
    /// The read-back at this position.
    ReadBack(usize),
}

impl Source {
    /// The position of the operation, if the source is an operation.
    pub(crate) fn position(self) -> Option<usize> {
        match self {
            Self::Operation(position) => Some(position),
            Self::Start | Self::ReadBack(_) => None,
        }
    }
}

/// The highest revision that was reported before a moment, and the answer that reported it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LowerBound {
    pub(crate) revision: i64,
    pub(crate) source: Source,
}

impl LowerBound {
    /// The start of a new cluster.
    pub(crate) const START: Self = Self { revision: 1, source: Source::Start };

    pub(crate) fn raise(&mut self, revision: i64, source: Source) {
        if revision > self.revision {
            *self = Self { revision, source };
        }
    }
}

/// The data of one cluster.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub(crate) history: &'a History,
    /// The highest known revision before each operation.
    pub(crate) lower_bounds: &'a [LowerBound],
    /// The highest known revision at the end.
    pub(crate) last: LowerBound,
    /// The read-backs with their events.
    pub(crate) read_backs: &'a [(u64, ReadBack)],
    /// Revisions that no recorded operation made, because a restore skipped them or because they
    /// are older than the window. In rising order.
    pub(crate) left_out: &'a [Range<i64>],
    /// All keys at the start of the window; `None` in a new cluster.
    pub(crate) beginning: Option<&'a ReadBack>,
    /// The changes that the lab's watch over all keys received.
    pub(crate) seen: &'a ClusterChanges,
    /// Whether revisions without an acknowledged write changed none of the run's keys.
    pub(crate) ignores_other_revisions: bool,
}

impl<'a> Run<'a> {
    /// The revision at which the run or window starts.
    pub(crate) fn begins_at(&self) -> i64 {
        self.beginning.map_or(LowerBound::START.revision, |read| read.revision)
    }

    /// The rows at the start: key, value, and the revision at which the row was written.
    pub(crate) fn beginning_rows(&self) -> impl Iterator<Item = (&'a str, &'a str, i64)> {
        let rows = self.beginning.map_or(&[][..], |read| read.rows.as_slice());
        rows.iter().map(|(key, value, revision)| (key.as_str(), value.as_str(), *revision))
    }

    pub(crate) fn operations(&self) -> &'a [Operation] {
        self.history.operations()
    }

    pub(crate) fn describe(&self, source: Source) -> String {
        match source {
            Source::Start if self.beginning.is_some() => "whatever came before".into(),
            Source::Start => "the new cluster".into(),
            Source::Operation(position) => self.operations()[position].describe(),
            Source::ReadBack(position) => {
                format!("reading back {}", self.read_backs[position].1.member)
            }
        }
    }

    /// Describes a contradiction between two answers, with the events of both.
    pub(crate) fn violation(
        &self,
        source: Source,
        other: Source,
        why: impl AsRef<str>,
    ) -> Violation {
        let mut evidence = self.evidence(other);
        if other != source {
            evidence.extend(self.evidence(source));
        }
        (format!("{} {}", self.describe(source), why.as_ref()), evidence)
    }

    fn evidence(&self, source: Source) -> Vec<u64> {
        match source {
            Source::Start => vec![],
            Source::Operation(position) => self.operations()[position].evidence(),
            Source::ReadBack(position) => vec![self.read_backs[position].0],
        }
    }
}

/// Returns whether the outcome is unknown and the operation may have written.
pub(crate) fn is_unknown_write(operation: &Operation) -> bool {
    !operation.happened() && operation.may_have_happened() && writes_keys(&operation.call)
}

/// Returns whether the call can change keys.
fn writes_keys(call: &Call) -> bool {
    match call {
        Call::Put { .. } | Call::Delete { .. } | Call::Txn { .. } => call.is_write(),
        Call::Get { .. }
        | Call::LeaseGrant { .. }
        | Call::LeaseTimeToLive { .. }
        | Call::LeaseKeepAlive { .. }
        | Call::LeaseRevoke { .. }
        | Call::Compact { .. } => false,
    }
}
