//! Decides how many backups a place keeps, and which of them may be removed.
//!
//! These rules are the same for `--dir` and for `--to`. A backup stays, however old it is, if
//! - the record does not name it, because then another cluster or a person may have put it there;
//! - it is the copy of another schedule, which has its own count;
//! - it is the last one of a history that has ended;
//! - a new cluster has followed it, and the operator has not accepted that cluster;
//! - it was found when the place got its count, and the place had more backups than that count.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use jiff::Timestamp;
use node_recover::archive::BackupName;
use node_recover::{Result, refuse};

use super::records::Records;
use crate::args::Backup as BackupArgs;

/// The count of a place for which no run has named one.
pub(super) const DEFAULT_KEEP: u64 = 48;

/// The count that the flags of a run ask for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeepRequest {
    pub(super) count: Option<u64>,
    pub(super) may_lower: bool,
}

impl KeepRequest {
    pub(super) fn of(args: &BackupArgs) -> Self {
        Self { count: args.keep, may_lower: args.accept_lower_keep }
    }

    /// Returns the count of the flags, or else that of the record. Refuses to lower the latter.
    /// The default is no choice of the user, so it protects only the backups that exist.
    pub(super) fn choose(self, records: &Records, place: impl Display) -> Result<Option<u64>> {
        let existing =
            records.is_adopted().then(|| DEFAULT_KEEP.min(records.clusters.len() as u64));
        match (self.count, records.keep.or(existing)) {
            (Some(given), Some(kept)) if given < kept && !self.may_lower => refuse!(
                "{place} keeps {kept} backups, and --keep {given} is less. Leave out --keep, or \
                 add --accept-lower-keep to delete the backups beyond {given}"
            ),
            (given, _) => Ok(given.or(records.keep)),
        }
    }
}

impl Records {
    /// Whether a run has applied a count to the place, if only the default.
    pub(super) fn is_adopted(&self) -> bool {
        self.keep.is_some() || self.source.is_some()
    }

    /// Records the count that the user has chosen. The first run adopts the place, with the backups
    /// that it has.
    pub(super) fn set_keep(
        &mut self,
        keep: Option<u64>,
        request: KeepRequest,
        found: &BTreeSet<BackupName>,
    ) {
        if !self.is_adopted() {
            self.found_until = found.last().copied();
            let pairs = self.clusters.iter().zip(self.clusters.values().skip(1));
            let changes = pairs.filter(|((_, cluster), next)| cluster != next);
            self.ended.extend(changes.map(|((name, _), _)| *name));
            self.ended.extend(self.replaced.iter().chain(&self.accepted_after));
        }
        self.keep = keep;
        if request.may_lower {
            self.found_until = None;
        }
    }

    /// Lets the backups that were found at the adoption be removed like all others, unless they are more
    /// than `keep`. Then they were saved with a higher count, which is not known.
    pub(super) fn release_found(&mut self, backups: &BTreeSet<BackupName>, keep: u64) {
        self.found_until.take_if(|until| backups.range(..=*until).count() as u64 <= keep);
    }

    /// Whether a backup stays because this place has not saved it under its count.
    pub(super) fn is_inherited(&self, backup: BackupName) -> bool {
        !self.clusters.contains_key(&backup) || Some(backup) <= self.found_until
    }

    /// Returns the `source` of each other directory that has sent copies in the same period as a
    /// second one. A directory that has only followed another one is the same schedule, on a new disk.
    fn other_schedules(&self) -> BTreeSet<Timestamp> {
        let last_copies =
            BTreeMap::from_iter(self.sources.iter().map(|(name, source)| (*source, name.at)));
        let overlaps = |source: Timestamp| {
            last_copies.iter().any(|(&other, &other_last)| {
                other != source && other < last_copies[&source] && source < other_last
            })
        };
        let others = last_copies.keys().copied().filter(|source| Some(*source) != self.source);
        others.filter(|source| overlaps(*source)).collect()
    }

    /// Returns the backups beyond the newest `keep` that may be removed, oldest first.
    pub(super) fn surplus(&self, backups: &BTreeSet<BackupName>, keep: u64) -> Vec<BackupName> {
        // If the last backup of a history is missing or damaged, the one before it takes its place.
        let ends =
            Vec::from_iter(self.ended.iter().flat_map(|end| backups.range(..=end).next_back()));
        let others = self.other_schedules();
        let is_of_other =
            |name: &BackupName| self.sources.get(name).is_some_and(|from| others.contains(from));
        let own = backups
            .iter()
            .rev()
            .filter(|name| self.clusters.contains_key(name) && !is_of_other(name));
        let mut surplus =
            Vec::from_iter(own.skip(usize::try_from(keep).unwrap_or(usize::MAX)).copied());
        surplus.retain(|name| {
            !self.is_inherited(*name) && Some(name) > self.replaced.last() && !ends.contains(&name)
        });
        surplus.reverse();
        surplus
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(second: i64) -> BackupName {
        BackupName { at: jiff::Timestamp::from_second(second).expect("a time"), revision: 7 }
    }

    fn names(seconds: &[i64]) -> BTreeSet<BackupName> {
        seconds.iter().copied().map(name).collect()
    }

    fn owning(seconds: &[i64]) -> Records {
        let clusters = names(seconds).into_iter().map(|name| (name, 9)).collect();
        Records { clusters, ..Records::default() }
    }

    #[test]
    fn a_count_is_lowered_only_on_request() {
        let records = Records { keep: Some(5), ..Records::default() };
        let choose = |count, may_lower| KeepRequest { count, may_lower }.choose(&records, "far");
        assert_eq!(choose(None, false), Ok(Some(5)));
        assert_eq!(choose(Some(6), false), Ok(Some(6)));
        assert_eq!(choose(Some(4), true), Ok(Some(4)));
        assert!(choose(Some(4), false).expect_err("lower").0.starts_with("far keeps 5 backups"));
    }

    #[test]
    fn the_default_count_refuses_only_a_count_that_would_delete_backups() {
        let records = Records { source: Some(name(1).at), ..owning(&[1, 2, 3]) };
        let choose = |count| KeepRequest { count, may_lower: false }.choose(&records, "far");
        assert_eq!(choose(None), Ok(None));
        assert_eq!(choose(Some(3)), Ok(Some(3)));
        assert!(choose(Some(2)).expect_err("lower").0.starts_with("far keeps 3 backups"));
    }

    #[test]
    fn only_old_backups_of_the_place_that_end_no_history_are_surplus() {
        let all = [1, 2, 4, 5, 6];
        for (case, records, expected) in [
            ("plain", owning(&all), &[1, 2, 4][..]),
            ("others' files", owning(&[2, 4, 5]), &[2]),
            ("an ended history", Records { ended: names(&[2]), ..owning(&all) }, &[1, 4]),
            ("its last file is gone", Records { ended: names(&[3]), ..owning(&all) }, &[1, 4]),
            ("not accepted", Records { replaced: names(&[2]), ..owning(&all) }, &[4]),
        ] {
            let expected = Vec::from_iter(names(expected));
            assert_eq!(records.surplus(&names(&all), 2), expected, "{case}");
        }
    }

    #[test]
    fn a_schedule_removes_the_copies_of_its_earlier_directories_but_not_those_of_others() {
        let all = [1, 2, 3, 4, 5, 6];
        // The source of each copy. The last one is that of the run.
        for (case, sources, expected) in [
            ("one directory", [1, 1, 1, 1, 1, 1], &[1, 2, 3, 4][..]),
            ("a new directory for each run", [1, 2, 3, 4, 5, 6], &[1, 2, 3, 4]),
            ("a new disk", [1, 1, 1, 4, 4, 4], &[1, 2, 3, 4]),
            ("two schedules", [1, 2, 1, 2, 2, 2], &[2, 4]),
            ("a single run beside two schedules", [1, 2, 1, 2, 1, 6], &[]),
        ] {
            let sources = sources.map(|second| name(second).at);
            let records = Records {
                source: sources.last().copied(),
                sources: all.map(name).into_iter().zip(sources).collect(),
                ..owning(&all)
            };
            assert_eq!(records.surplus(&names(&all), 2), Vec::from_iter(names(expected)), "{case}");
        }
    }

    #[test]
    fn found_backups_stay_at_first_and_for_as_long_as_they_are_more_than_the_count() {
        let (found, all) = (names(&[1, 2, 3]), names(&[1, 2, 3, 4, 5, 6]));
        for (keep, later_surplus) in [(3, names(&[1, 2, 3])), (2, names(&[4]))] {
            let mut records = owning(&[1, 2, 3, 4, 5, 6]);
            records.set_keep(Some(keep), KeepRequest::default(), &found);
            assert_eq!(records.surplus(&names(&[1, 2, 3, 4]), keep), []);
            records.release_found(&all, keep);
            assert_eq!(records.surplus(&all, keep), Vec::from_iter(later_surplus));
        }
    }
}
