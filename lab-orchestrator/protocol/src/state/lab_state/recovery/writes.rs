//! The committed writes of one cluster.
//!
//! A write is known from the answer to a client of the lab, or from the lab's watch over all keys.
//! Each one has a revision of its own, so ranges of revisions count them in little memory.

use crate::{ChangesSeen, WatchEventKind};
use node_protocol::Revision;
use serde::{Deserialize, Serialize};

use crate::state::lab_state::{subjects::is_named, tape::BUCKET_MICROS};

/// Maximum number of named writes.
const MAX_NAMED: usize = 48;

/// Maximum number of ranges in a set of revisions. The lowest are dropped.
const MAX_RANGES: usize = 2_048;

/// Maximum number of 0.1 s intervals with a newest revision: as many as the timeline shows.
const MAX_INTERVALS: usize = 3_000;

/// The writes of a cluster, without those that it has from a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CommittedWrites {
    /// The revision at which the cluster began; 0 for a cluster that began without keys.
    pub(crate) began_at: i64,
    /// Whether it was restored or forced in this run. Then a jump of its revision hides no write.
    pub(crate) is_recovered: bool,
    pub(crate) committed: Revisions,
    /// The revisions in answers to the lab's clients.
    pub(crate) acknowledged: Revisions,
    /// Number of acknowledged writes whose revision another one had before, as after a start on empty
    /// disks. A snapshot has only one of the two.
    pub(crate) reused: u64,
    /// The watch has reported all revisions up to this one, unless they were compacted first.
    pub(crate) seen_until: i64,
    /// The newest writes to keys that are not the workload's, ascending by revision.
    pub(crate) named: Vec<NamedWrite>,
    /// The newest acknowledged revision of each 0.1 s interval, ascending by interval.
    pub(crate) newest_by_time: Vec<(u64, i64)>,
}

/// Ranges of revisions (first, last): ascending, with gaps between them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Revisions(pub(crate) Vec<(i64, i64)>);

/// A committed write to a key that a person or a lesson has chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedWrite {
    /// Its revision.
    pub revision: i64,
    /// The key.
    pub key: String,
    /// Whether it has deleted the key.
    pub is_deletion: bool,
}

/// Committed writes that a file or another cluster lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteLoss {
    /// Number of writes.
    pub count: u64,
    /// Whether there can be more, which the lab has not seen.
    pub at_least: bool,
    /// Number of those that were acknowledged to the lab's clients.
    pub acknowledged: u64,
    /// The newest named ones, oldest first.
    pub named: Vec<NamedWrite>,
    /// The times of the first and the last acknowledged one, as far back as the timeline goes.
    pub span_micros: Option<(u64, u64)>,
}

impl WriteLoss {
    /// Adds the writes that came before these.
    pub(super) fn add_earlier(&mut self, earlier: Self) {
        self.count += earlier.count;
        self.at_least |= earlier.at_least;
        self.acknowledged += earlier.acknowledged;
        self.named.splice(..0, earlier.named);
        self.span_micros = match (earlier.span_micros, self.span_micros) {
            (Some((from, _)), Some((_, until))) => Some((from, until)),
            (earlier, later) => earlier.or(later),
        };
    }
}

impl CommittedWrites {
    /// The newest known revision.
    pub(super) fn newest_revision(&self) -> i64 {
        self.committed.0.last().map_or(self.began_at, |(_, last)| *last)
    }

    /// Whether the cluster has made a write with this revision.
    pub(super) fn has(&self, revision: i64) -> bool {
        self.committed.count_between(revision - 1, revision) > 0
    }

    /// Declares the writes up to a revision as those of a snapshot.
    pub(super) fn begin_at(&mut self, revision: i64) {
        self.began_at = revision;
        self.committed.0.retain_mut(|(first, last)| {
            *first = (*first).max(revision + 1);
            first <= last
        });
        self.named.retain(|write| write.revision > revision);
    }

    /// Adds a write that a client of the lab has made. The key of a transaction is empty.
    pub(super) fn acknowledge(&mut self, write: NamedWrite, at_micros: u64) {
        let revision = write.revision;
        self.reused += self.acknowledged.count_between(revision - 1, revision);
        self.acknowledged.add(revision, revision);
        self.committed.add(revision, revision);
        self.add_named(write);
        let bucket = at_micros / BUCKET_MICROS;
        match self.newest_by_time.last_mut() {
            Some((last, newest)) if *last == bucket => *newest = (*newest).max(revision),
            _ => self.newest_by_time.push((bucket, revision)),
        }
        if self.newest_by_time.len() > MAX_INTERVALS {
            self.newest_by_time.remove(0);
        }
    }

    /// Adds a report of the watch.
    pub(super) fn add_seen(&mut self, seen: &ChangesSeen) {
        let began_at = self.began_at;
        self.committed.add(seen.first.max(began_at + 1), seen.last);
        self.seen_until = self.seen_until.max(seen.last);
        for change in seen.unexplained.iter().filter(|change| change.row.mod_revision > began_at) {
            self.add_named(NamedWrite {
                revision: change.row.mod_revision,
                key: change.row.key.clone(),
                is_deletion: change.kind == WatchEventKind::Delete,
            });
        }
    }

    fn add_named(&mut self, write: NamedWrite) {
        if !is_named(&write.key) || self.named.contains(&write) {
            return;
        }
        let position = self.named.partition_point(|known| known.revision <= write.revision);
        self.named.insert(position, write);
        if self.named.len() > MAX_NAMED {
            self.named.remove(0);
        }
    }

    /// Returns the writes after one revision, up to another.
    pub(super) fn between(&self, after: i64, until: i64) -> WriteLoss {
        let is_inside = |revision: i64| after < revision && revision <= until;
        let mut intervals = self.newest_by_time.iter().filter(|(_, newest)| is_inside(*newest));
        let span_micros = intervals.next().map(|(first, _)| {
            let last = intervals.next_back().map_or(*first, |(last, _)| *last);
            (first * BUCKET_MICROS, (last + 1) * BUCKET_MICROS)
        });
        WriteLoss {
            count: self.committed.count_between(after, until) + self.reused,
            at_least: self.has_gap_between(after, until.min(self.seen_until)),
            acknowledged: self.acknowledged.count_between(after, until) + self.reused,
            named: self.named.iter().filter(|write| is_inside(write.revision)).cloned().collect(),
            span_micros,
        }
    }

    /// Whether writes are unknown after one revision and up to another.
    pub(super) fn has_gap_between(&self, after: i64, until: i64) -> bool {
        // A new cluster has revision 1 without a write.
        let mut known = after.max(self.began_at).max(1);
        for &(first, last) in self.committed.0.iter().filter(|(first, _)| *first <= until) {
            if self.hides_writes(known, first - 1) {
                return true;
            }
            known = known.max(last);
        }
        self.hides_writes(known, until)
    }

    /// Whether the cluster can have made writes to get from one revision to another.
    fn hides_writes(&self, from: i64, to: i64) -> bool {
        let is_jump = Revision(to).raised_since(Revision(from)) == Some(Revision(to));
        to > from && !(self.is_recovered && is_jump)
    }
}

impl Revisions {
    /// Adds the revisions from `first` to `last`, if there are any.
    fn add(&mut self, first: i64, last: i64) {
        if first > last {
            return;
        }
        let ranges = &mut self.0;
        // These ranges overlap the new one, or touch it.
        let start = ranges.partition_point(|range| range.1 < first - 1);
        let end = ranges.partition_point(|range| range.0 - 1 <= last);
        let joined = ranges[start..end]
            .iter()
            .fold((first, last), |joined, range| (joined.0.min(range.0), joined.1.max(range.1)));
        ranges.splice(start..end, [joined]);
        if ranges.len() > MAX_RANGES {
            ranges.remove(0);
        }
    }

    /// Returns the number of revisions after one, up to another.
    fn count_between(&self, after: i64, until: i64) -> u64 {
        let later = &self.0[self.0.partition_point(|(_, last)| *last <= after)..];
        let inside = |&(first, last): &(i64, i64)| last.min(until) - after.max(first - 1);
        later.iter().map(inside).map_while(|count| u64::try_from(count).ok()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_join_and_count_like_a_set() {
        let (mut ranges, mut set) = (Revisions::default(), std::collections::BTreeSet::new());
        for (first, last) in [(9, 9), (2, 3), (5, 6), (4, 4), (12, 20), (3, 2), (8, 13), (15, 16)] {
            ranges.add(first, last);
            set.extend(first..=last);
            for (after, until) in [(0, i64::MAX), (3, 9), (6, 7), (12, 14), (14, 5)] {
                let inside = set.iter().filter(|one| (after + 1..=until).contains(*one)).count();
                assert_eq!(ranges.count_between(after, until), inside as u64, "{ranges:?}");
            }
        }
        assert_eq!(ranges.0, [(2, 6), (8, 20)]);
    }

    #[test]
    fn a_compaction_hides_writes_and_a_raised_revision_does_not() {
        for (second_range, has_gap) in [((50_001, 50_002), false), ((50_007, 50_009), true)] {
            let committed = Revisions(vec![(2, 5), second_range]);
            let seen_until = second_range.1;
            let writes = CommittedWrites { committed, seen_until, ..CommittedWrites::default() };
            assert!(writes.between(3, i64::MAX).at_least, "the lab has not seen the recovery");
            let writes = CommittedWrites { is_recovered: true, ..writes };
            assert_eq!(writes.between(3, i64::MAX).at_least, has_gap);
            assert!(!writes.between(second_range.0, i64::MAX).at_least);
        }
    }
}
