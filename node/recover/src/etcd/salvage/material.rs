//! The sources of one history, and their rows as one sequence.
//!
//! The source that is added first decides which history that is.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use node_restore::bolt::has_hash;
use node_restore::report::has_lost_page;

use super::revisions::{Revisions, Span};
use super::source::{Extent, Source};
use crate::RAISE;
use crate::database::as_row;
use crate::error::Result;
use crate::etcd::log::Log;
use crate::etcd::start::check_members;
use crate::progress::Meter;
use crate::state::StoredChange;

/// A database is foreign if none of this many newest values is in the log. Fewer can be damaged.
const COMPARED_VALUES: usize = 3;

/// Number of puts that the log must have for that comparison. Fewer can all have been refused.
const NEEDED_PUTS: usize = 16;

/// All sources that were accepted.
#[derive(Debug, Default)]
pub(in crate::etcd) struct Material {
    pub(in crate::etcd) sources: Vec<Source>,
    /// The files that are of another history.
    pub(super) foreign: Vec<PathBuf>,
    /// Whether two sources have different values for one revision.
    pub(in crate::etcd) has_other_values: bool,
}

/// The result of comparing the rows of a source with those of the material.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relation {
    SameHistory,
    OtherHistory,
    NoCommonRow,
}

impl Material {
    /// Adds the result of a replay, unless it has another history. Returns whether it was added.
    pub(in crate::etcd) fn add_replay(&mut self, source: Source) -> Result<bool> {
        self.add(source, None)
    }

    /// Adds all that can be read of a database, unless it has another history than the sources so far,
    /// or than `log`. `is_backup` if its hash, if it has one, was verified. Returns whether it has added
    /// anything.
    pub(in crate::etcd) fn add_file(
        &mut self,
        path: &Path,
        is_backup: bool,
        log: Option<&Log>,
        meter: &Meter,
    ) -> Result<bool> {
        let is_checked = is_backup && path.metadata().is_ok_and(|file| has_hash(file.len()));
        let count = self.sources.len();
        let mut known = Revisions::default();
        for is_newer in [true, false] {
            let Some(tree) = Source::of_tree(path, is_newer, is_checked, meter)? else { continue };
            if self.has_checked_copy_of(&tree) {
                return Ok(false);
            }
            let (is_whole, whole) = (tree.is_whole(), tree.extent.whole.clone());
            if self.add(tree, log)? {
                whole.spans().iter().for_each(|span| known.add(*span));
            } else if self.sources.len() == count {
                self.foreign.push(path.to_owned());
                return Ok(false);
            }
            if is_whole && is_checked {
                return Ok(true);
            } else if is_whole {
                break;
            }
        }
        if let Some(leaves) = Source::of_leaves(path, &known, meter)?
            && !self.add(leaves, None)?
            && self.sources.len() == count
        {
            self.foreign.push(path.to_owned());
        }
        Ok(self.sources.len() > count)
    }

    /// Whether this is an older backup, which can add nothing.
    fn has_checked_copy_of(&self, source: &Source) -> bool {
        let all = Span::new(0, source.extent.revision);
        let is_copy = |own: &Source| own.extent.is_checked && own.extent.whole.covers(all);
        source.extent.is_checked && self.sources.iter().any(is_copy)
    }

    fn add(&mut self, mut source: Source, log: Option<&Log>) -> Result<bool> {
        if let Some(log) = log
            && is_from_before_restore(&mut source, log)?
        {
            source.state.database.meta.consistent_index = None;
        }
        let is_foreign = match (self.compare(&mut source)?, log) {
            (Relation::OtherHistory, _) => true,
            (_, Some(log)) if self.is_raised_after(&source, log) => true,
            (Relation::NoCommonRow, Some(log)) => {
                self.has_other_members(&source, log) || lacks_logged_values(&mut source, log)?
            }
            (Relation::SameHistory | Relation::NoCommonRow, _) => false,
        };
        self.sources.extend((!is_foreign).then_some(source));
        Ok(!is_foreign)
    }

    /// Two histories differ from some revision on. Damage changes single rows.
    fn compare(&mut self, source: &mut Source) -> Result<Relation> {
        if self.sources.is_empty() {
            return Ok(Relation::NoCommonRow);
        }
        let mut relation = Relation::NoCommonRow;
        let mut has_other_values = false;
        let mut was_different = false;
        let mut own_rows = self.rows().peekable();
        for row in source.state.rows() {
            let row = row?;
            while own_rows.next_if(|own| is_before(own, &row)).is_some() {}
            let Some(own) = own_rows.peek() else { break };
            let own = own.as_ref().map_err(Clone::clone)?;
            if own.position() != row.position() {
                continue;
            }
            let differs = own.change != row.change;
            has_other_values |= differs;
            if [own, &row].iter().any(|row| has_lost_page(&row.change.value)) {
                continue;
            }
            relation = match differs && (was_different || own.change.key != row.change.key) {
                true => Relation::OtherHistory,
                false => Relation::SameHistory,
            };
            was_different = differs;
        }
        drop(own_rows);
        self.has_other_values |= has_other_values && relation != Relation::OtherHistory;
        Ok(relation)
    }

    /// Whether a source is from after a raise of the revision that the whole log does not lead to. It
    /// then belongs to a later cluster, and its revision is no sign of newer writes.
    fn is_raised_after(&self, source: &Source, log: &Log) -> bool {
        !self.sources.is_empty()
            && self.newest_index() >= log.terms.last
            && source.extent.revision.saturating_sub(self.revision()) >= RAISE
    }

    /// Whether a source has members, and neither the log nor another source knows one of them.
    fn has_other_members(&self, source: &Source, log: &Log) -> bool {
        let ids = |source: &Source| {
            let members = source.database().members().unwrap_or_default();
            BTreeSet::from_iter(members.iter().map(|member| member.id))
        };
        let mut known: BTreeSet<u64> = self.sources.iter().flat_map(ids).collect();
        known.extend(log.traces.published.keys());
        let is_doubted = match log.owner {
            Some(_) => check_members(log, source.database()).is_err(),
            None => !known.is_empty() && !ids(source).is_empty(),
        };
        is_doubted && known.is_disjoint(&ids(source))
    }

    /// The newest revision of any source.
    pub(in crate::etcd) fn revision(&self) -> i64 {
        self.sources.iter().map(|source| source.extent.revision).max().unwrap_or(1)
    }

    /// The highest index of any source.
    pub(in crate::etcd) fn newest_index(&self) -> u64 {
        self.sources.iter().filter_map(Source::index).max().unwrap_or(0)
    }

    /// Whether a source has all rows up to an entry.
    pub(in crate::etcd) fn is_whole_up_to(&self, index: u64) -> bool {
        self.sources.iter().any(|source| source.is_whole() && source.index() >= Some(index))
    }

    /// The revisions for which one of the sources is whole.
    pub(super) fn whole(&self) -> Revisions {
        let mut whole = Revisions::default();
        whole.add(Span::new(0, 1));
        let spans = self.sources.iter().flat_map(|source| source.extent.whole.spans());
        spans.for_each(|span| whole.add(*span));
        whole
    }

    /// The extent of the source with the newest compaction.
    pub(super) fn most_compacted(&self) -> Extent {
        let extents = self.sources.iter().map(|source| &source.extent);
        let width = |extent: &Extent| -> i64 {
            extent.whole.spans().iter().map(|span| span.last - span.first).sum()
        };
        let most = extents.max_by_key(|extent| (extent.compacted, width(extent)));
        most.cloned().unwrap_or_default()
    }

    /// Returns the rows of all sources, ascending, and each one once.
    pub(super) fn rows(&mut self) -> impl Iterator<Item = Result<StoredChange>> {
        let mut heads: Vec<_> = self
            .sources
            .iter_mut()
            .map(|Source { state, extent, .. }| (state.rows().peekable(), &*extent))
            .collect();
        let copies = std::iter::from_fn(move || {
            // An error has no position, and so comes first.
            let position =
                |row: &Result<StoredChange>| row.as_ref().ok().map(StoredChange::position);
            let next = heads.iter_mut().filter_map(|(rows, _)| rows.peek().map(position)).min()?;
            let copies = heads.iter_mut().map(|(rows, extent)| {
                Ok((rows.next_if(|row| position(row) == next).transpose()?, *extent))
            });
            Some(copies.collect::<Result<Vec<_>>>())
        });
        copies.filter_map(|copies| copies.map(best_copy).transpose())
    }
}

fn is_before(own: &Result<StoredChange>, row: &StoredChange) -> bool {
    own.as_ref().is_ok_and(|own| own.position() < row.position())
}

/// Chooses among the copies that the sources have of one row.
///
/// A put that a compaction has removed from one source is left out: its key would come back if that
/// compaction has removed the deletion too.
fn best_copy(copies: Vec<(Option<StoredChange>, &Extent)>) -> Option<StoredChange> {
    let at = copies.iter().find_map(|(row, _)| Some(row.as_ref()?.at))?;
    let is_compacted = copies.iter().any(|(row, extent)| {
        row.is_none() && at.main <= extent.compacted && extent.whole.contains(at.main)
    });
    if is_compacted && !at.tombstone {
        return None;
    }
    let copies = copies.into_iter().filter_map(|(row, extent)| Some((row?, extent.is_checked)));
    let best =
        copies.min_by_key(|(row, is_checked)| (has_lost_page(&row.change.value), !is_checked));
    best.map(|(row, _)| row)
}

/// Whether the log has the entries before a source's index, but none of its newest values.
fn lacks_logged_values(source: &mut Source, log: &Log) -> Result<bool> {
    let Some(index) = source.index().filter(|_| source.extent.has_end()) else { return Ok(false) };
    let Some(stretch) = log.stretch_with(index) else { return Ok(false) };
    let puts = &stretch.traces.puts;
    if puts.count_until(index) < NEEDED_PUTS {
        return Ok(false);
    }
    let mut newest = VecDeque::new();
    for row in source.state.rows() {
        let change = row?.change;
        if change.version > 0 && change.mod_revision > source.extent.compacted {
            newest.truncate(COMPARED_VALUES - 1);
            newest.push_front(change);
        }
    }
    Ok(newest.len() == COMPARED_VALUES && !newest.iter().any(|put| puts.may_have(as_row(put))))
}

/// Whether the index of a source can be one of the cluster before a restore. The new log counts from 1
/// again, so that index says nothing about it.
fn is_from_before_restore(source: &mut Source, log: &Log) -> Result<bool> {
    let is_restored = log.stretches().any(|stretch| stretch.traces.evidence.is_restored);
    if !is_restored || !source.extent.has_end() || source.index() <= Some(log.start) {
        return Ok(false);
    }
    let mut newest_put = None;
    for row in source.state.rows() {
        newest_put = Some(row?.change).filter(|change| change.version > 0).or(newest_put);
    }
    let is_logged = |put| log.stretches().any(|stretch| stretch.traces.puts.may_have(as_row(put)));
    Ok(!newest_put.as_ref().is_some_and(is_logged))
}
