//! Counts the acknowledged writes that the cluster no longer has.
//!
//! A write is lost if:
//! - it is newer than the snapshot of a restore, or belongs to a cluster that was given up;
//! - all members have started without data since, or the cluster's revision went back below it;
//! - the snapshot of a restore has another write at its revision, or at an earlier one;
//! - in a drill, a large deletion has removed its key; or
//! - the last read-back of every member lacks it.
//!
//! `lost_writes` is *invalid* if these are more than allowed, and *unknown* if no write was
//! acknowledged, or if no member has answered since a disk was or may have been lost.

use std::collections::BTreeSet;

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{
    Call, CheckResult, Event, MemberNo, Numbered, OpId, Outcome, Process, ReadBack, ReportKind,
    Row, TxnResult, WatchEventKind,
};
use lab_scenario::{OnlyTheLab, Scenario};

use super::empty_start::EmptyStart;
use super::snapshot_rows::SnapshotRows;
use crate::absent_puts::{Absence, absent_puts};
use crate::history::{History, Operation};
use crate::lineage::Lineage;
use crate::other_clients::OtherClients;
use crate::{Check, Finding};

/// In a drill, a deletion of more keys than this at once loses them. The lab cannot tell the player
/// from other clients, and `--second-client` deletes up to ten.
const MAX_ORDINARY_DELETION: usize = 10;

/// The maximum number of lost writes named in a verdict.
const MAX_NAMED: usize = 3;

/// A recovery lost at most the given number of acknowledged writes.
#[derive(Clone, Debug)]
pub struct LostWrites {
    at_most: u32,
    history: History,
    lineage: Lineage,
    other_clients: OtherClients,
    empty_start: EmptyStart,
    is_drill: bool,
    /// Whether the drill forbids other clients to change the lab's keys. Each such change is then a loss.
    is_player_alone: bool,
    /// Whether a disk may have been lost, and no member has answered since. No event shows an `rm`,
    /// so this holds for each member that is down before the read-back.
    is_silent_since_failure: bool,
    /// The last read-back of each member since its start, with the writes that it has lacked.
    read_backs: Vec<(ReadBack, Vec<OpId>)>,
}

impl LostWrites {
    /// Invalid with more than `at_most` lost writes.
    pub fn new(at_most: u32) -> Self {
        Self {
            at_most,
            history: History::default(),
            lineage: Lineage::default(),
            other_clients: OtherClients::default(),
            empty_start: EmptyStart::default(),
            is_drill: false,
            is_player_alone: false,
            is_silent_since_failure: false,
            read_backs: Vec::new(),
        }
    }

    /// Takes the rules of a scenario. The events show a drill only if a person or a script plays it.
    pub(crate) fn in_scenario(mut self, scenario: &Scenario) -> Self {
        let OnlyTheLab { writes, changes_its_keys, .. } = &scenario.only_the_lab;
        self.is_drill = scenario.drill.is_some();
        self.is_player_alone = self.is_drill && (writes.is_some() || changes_its_keys.is_some());
        self
    }

    /// The number of acknowledged writes lost so far.
    pub fn count(&self) -> usize {
        self.lost().len()
    }

    /// The part of [`Self::count`] that restores and new clusters have lost.
    pub(crate) fn count_by_restores(&self) -> usize {
        self.lineage.current().map_or(0, |cluster| self.dropped_by_restores(cluster).len())
    }

    /// Why the events cannot show that nothing more is lost.
    pub(super) fn why_unknown(&self) -> Option<&'static str> {
        match self.first_write() {
            None => Some("no write was acknowledged in this run"),
            Some(_) if self.is_silent_since_failure => {
                Some("no member has answered since the last failure")
            }
            Some(_) => None,
        }
    }

    /// The acknowledged write that was answered first.
    pub(super) fn first_write(&self) -> Option<&Operation> {
        let writes = self.history.iter().filter(|operation| wrote(operation));
        writes.min_by_key(|write| answer_event(write))
    }

    /// The newest revision of the snapshot that the present cluster was restored from.
    pub(super) fn restored_revision(&self) -> Option<i64> {
        Some(self.lineage.restore_point(self.lineage.current()?)?.snapshot)
    }

    /// Whether a start on empty disks has lost writes.
    pub(super) fn is_emptied(&self) -> bool {
        !self.dropped_by_empty_start().is_empty()
    }

    /// Whether the player of a drill has deleted many keys at once, and has not put them back.
    pub(super) fn has_large_deletion(&self) -> bool {
        let cluster = self.lineage.current().filter(|_| self.is_drill);
        cluster.is_some_and(|cluster| !self.hit_by_large_deletions(cluster).is_empty())
    }

    /// The lost writes, ordered by revision.
    pub(super) fn lost(&self) -> Vec<&Operation> {
        let Some(cluster) = self.lineage.current() else { return Vec::new() };
        let reads = self.read_backs_of(cluster);
        let mut lost = match reads.map(|(_, missing)| missing).min_by_key(|missing| missing.len()) {
            Some(missing) => missing.iter().filter_map(|op| self.history.get(*op)).collect(),
            None => self.taken_back(cluster, i64::MAX),
        };
        lost.extend(self.dropped_by_restores(cluster));
        lost.extend(self.dropped_by_empty_start());
        lost.sort_by_key(|operation| (operation.revision(), operation.op));
        lost.dedup_by_key(|operation| operation.op);
        lost
    }

    /// Returns the writes before a start on empty disks, once the new members have answered.
    fn dropped_by_empty_start(&self) -> Vec<&Operation> {
        let Some(began) = self.empty_start.began() else { return Vec::new() };
        let has_answered = self.history.iter().any(|one| one.invoked.seq > began && one.happened());
        if !has_answered {
            return Vec::new();
        }
        let is_older = |write: &&Operation| answer_event(write).is_some_and(|seq| seq < began);
        self.history.iter().filter(|one| wrote(one)).filter(is_older).collect()
    }

    fn forget_read_back(&mut self, member: MemberNo) {
        self.read_backs.retain(|(read, _)| read.member != member);
    }

    fn read_backs_of(&self, cluster: ClusterId) -> impl Iterator<Item = &(ReadBack, Vec<OpId>)> {
        let reads = self.read_backs.iter();
        reads.filter(move |(read, _)| self.lineage.of_member(read.member) == Some(cluster))
    }

    /// Returns the writes that a cluster lacks because it was restored or began anew. Revisions and
    /// times give the first answer. The rows that the cluster has shown then correct it.
    fn dropped_by_restores(&self, cluster: ClusterId) -> Vec<&Operation> {
        let mut rows = SnapshotRows::of(cluster, &self.lineage, &self.history, &self.other_clients);
        self.read_backs_of(cluster).for_each(|(read, _)| rows.add_read_back(read));
        let (expected, mut dropped) = self.expected_and_displaced(cluster);
        dropped.extend(self.lineage.lost(cluster, &self.history).filter(|one| wrote(one)));
        // Two histories that differ at one revision never meet again.
        let replaced = expected.iter().filter(|write| rows.has(write) == Some(false));
        if let Some(first) = replaced.filter_map(|write| write.revision()).min() {
            dropped.extend(expected.iter().filter(|write| write.revision() >= Some(first)));
        }
        dropped.retain(|write| rows.has(write) != Some(true));
        dropped
    }

    /// Divides the writes whose revisions the snapshot of a restored cluster has. It should have the
    /// first ones. It lacks the others, because members on empty disks have used their revisions
    /// again, under the same cluster id.
    fn expected_and_displaced(&self, cluster: ClusterId) -> (Vec<&Operation>, Vec<&Operation>) {
        let Some(restore) = self.lineage.restore_point(cluster) else { return Default::default() };
        let limits = self.lineage.revision_limits(cluster);
        let writes = Vec::from_iter(self.history.iter().filter(|one| {
            one.invoked.seq < restore.seq
                && one.made_revision().is_some_and(|revision| revision <= restore.snapshot)
                && self.lineage.contains(&limits, one)
        }));
        // If two histories have reached the snapshot's revision, it is of the last one before the file.
        let saved_at = self.lineage.saved_at(restore.snapshot).unwrap_or(restore.seq);
        let saved = writes.iter().filter(|one| one.invoked.seq < saved_at);
        let newest = saved.max_by_key(|one| one.revision()).and_then(|one| one.returned.as_ref());
        let end = newest.map_or(saved_at, |(answered, _)| answered.seq);
        let mut revisions = BTreeSet::new();
        let newest_first = writes.into_iter().rev();
        newest_first.partition(|one| {
            one.invoked.seq <= end && revisions.insert(one.revision().unwrap_or(0))
        })
    }

    /// Returns the writes of a cluster that are above its `last_revision`, or after whose answer a
    /// write began that got no higher revision. The newest come first. Writes before a restore are
    /// left out, because its snapshot decides about them.
    fn taken_back(&self, cluster: ClusterId, last_revision: i64) -> Vec<&Operation> {
        let restored_at = self.lineage.restore_point(cluster).map_or(0, |restore| restore.seq);
        let is_own = |one: &&Operation| {
            one.invoked.seq > restored_at && self.lineage.cluster(one) == Some(cluster)
        };
        let writes = Vec::from_iter(self.history.iter().filter(is_own));
        // For each position, the highest revision that all writes from there on have left in place.
        let mut kept = vec![last_revision; writes.len() + 1];
        let mut taken_back = Vec::new();
        for (position, write) in writes.iter().enumerate().rev() {
            kept[position] = kept[position + 1];
            if let (Some(revision), Some((answered, _))) = (write.made_revision(), &write.returned)
            {
                let later = writes.partition_point(|other| other.invoked.seq < answered.seq);
                taken_back.extend((revision > kept[later]).then_some(*write));
                kept[position] = kept[position].min(revision - 1);
            }
        }
        taken_back
    }

    /// Returns the writes that a read-back lacks.
    fn missing_in(&self, read: &ReadBack) -> Vec<OpId> {
        let Some(cluster) = self.lineage.of_member(read.member) else { return Vec::new() };
        let is_found = |write: &Operation| {
            let Call::Put { key, value } = &write.call else { return false };
            let mut rows = read.rows.iter();
            rows.any(|row| Some(row.2) == write.revision() && (&row.0, &row.1) == (key, value))
        };
        // A disk with the old data can have returned. It also has the writes before a found one.
        let taken_back = self.taken_back(cluster, read.revision).into_iter();
        let mut missing =
            Vec::from_iter(taken_back.take_while(|one| !is_found(one)).map(|one| one.op));
        for (put, absence) in absent_puts(read, &self.history, &self.lineage, &self.other_clients) {
            let is_lost = match absence {
                Absence::Lost(_) => true,
                Absence::Deleted { .. } | Absence::Replaced if self.is_player_alone => true,
                Absence::Deleted { keys } => self.is_drill && keys > MAX_ORDINARY_DELETION,
                Absence::Doubtful { .. } | Absence::Replaced => false,
            };
            missing.extend(is_lost.then_some(put.op));
        }
        if self.is_drill && !self.is_player_alone {
            missing.extend(self.hit_by_large_deletions(cluster));
        }
        missing
    }

    /// Returns the last put of each key that a large deletion has removed, unless the player has
    /// begun to put the keys back. The workload soon writes them anew, so no read-back shows this.
    fn hit_by_large_deletions(&self, cluster: ClusterId) -> Vec<OpId> {
        let limits = self.lineage.revision_limits(cluster);
        let seen = self.other_clients.within(&limits);
        let changes = Vec::from_iter(seen.by_others(&self.history));
        let last_put = |row: &Row| {
            let puts = self.history.iter().filter(|put| {
                matches!(&put.call, Call::Put { key, .. } if *key == row.key)
                    && put.revision().is_some_and(|revision| revision < row.mod_revision)
                    && self.lineage.contains(&limits, put)
            });
            puts.max_by_key(|put| put.revision()).map(|put| put.op)
        };
        let is_put_back = |row: &Row| {
            let mut later = changes
                .iter()
                .rev()
                .take_while(|change| change.row.mod_revision > row.mod_revision);
            later.any(|change| change.kind == WatchEventKind::Put && change.row.key == row.key)
        };
        let mut lost = Vec::new();
        for revision in changes.chunk_by(|one, next| one.row.mod_revision == next.row.mod_revision)
        {
            let deletions = revision.iter().filter(|change| change.kind == WatchEventKind::Delete);
            let rows = deletions.map(|change| &change.row);
            if rows.clone().count() > MAX_ORDINARY_DELETION && !rows.clone().any(is_put_back) {
                lost.extend(rows.filter_map(last_put));
            }
        }
        lost
    }
}

/// Returns the number of the event with which an operation has returned.
fn answer_event(operation: &Operation) -> Option<u64> {
    operation.returned.as_ref().map(|(moment, _)| moment.seq)
}

/// Returns whether the operation was acknowledged and changed a key.
fn wrote(operation: &Operation) -> bool {
    match &operation.call {
        Call::Put { .. } => operation.happened(),
        Call::Delete { .. } => {
            operation.acknowledged().is_some_and(|(_, answer)| answer.number > 0)
        }
        _ => operation.txn_answer().is_some_and(|answer| {
            answer.results.iter().any(|result| !matches!(result, TxnResult::Range(_)))
        }),
    }
}

impl Check for LostWrites {
    fn name(&self) -> &'static str {
        "lost_writes"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.history.observe(numbered);
        self.lineage.observe(numbered, &self.history);
        self.other_clients.observe(numbered);
        self.empty_start.observe(numbered);
        match &numbered.event {
            Event::RunStarted { .. } => self.read_backs.clear(),
            Event::Drill(_) => self.is_drill = true,
            Event::Process {
                member,
                process: process @ (Process::Up { .. } | Process::Down { wiped: true, .. }),
            } => {
                self.is_silent_since_failure |= matches!(process, Process::Down { .. });
                self.forget_read_back(*member);
            }
            Event::Process { process: Process::Down { .. }, .. } => {
                self.is_silent_since_failure |= self.read_backs.is_empty();
            }
            Event::Returned { outcome: Outcome::Ok(_), .. } => self.is_silent_since_failure = false,
            Event::ReadBack(read) if read.failed.is_empty() => {
                self.is_silent_since_failure = false;
                let missing = self.missing_in(read);
                self.forget_read_back(read.member);
                self.read_backs.push((ReadBack::clone(read), missing));
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let acknowledged = self.history.iter().filter(|operation| wrote(operation)).count();
        let lost = self.lost();
        let finding = if let Some(why) = self.why_unknown()
            && lost.len() <= self.at_most as usize
        {
            Finding::unknown(why)
        } else if lost.is_empty() {
            Finding::valid(format!("none of {acknowledged} acknowledged writes was lost"))
        } else {
            let named: Vec<_> = lost
                .iter()
                .take(MAX_NAMED)
                .map(|one| {
                    format!("{} at revision {}", one.describe(), one.revision().unwrap_or(0))
                })
                .collect();
            let more = lost.len().saturating_sub(MAX_NAMED);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            let description = format!(
                "{} of {acknowledged} acknowledged writes are lost: {}{more}",
                lost.len(),
                named.join(", ")
            );
            if lost.len() <= self.at_most as usize {
                Finding::valid(description)
            } else {
                let evidence: Vec<_> =
                    lost.iter().take(MAX_NAMED).flat_map(|one| one.evidence()).collect();
                let description = match self.count_by_restores() {
                    0 => description,
                    _ => {
                        format!("{description}. Keys that were put back later count as new writes")
                    }
                };
                Finding::invalid(description, evidence)
            }
        };
        finding.into_result(self.name(), "a recovery loses no more than it must")
    }
}
