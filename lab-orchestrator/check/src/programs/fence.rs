//! The rule `locks`: no write of a copy that has lost its lock is applied.
//!
//! A copy has *lost* a lock from the revision at which its key ended without its own call, until it
//! holds a lock again. Followers write too, such as their own status. So a key is *free* if only one
//! copy writes it, and a copy without a lock has written it or its *twin*: the same
//! key with the name of another copy.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::{
    Call, CallFault, Compare, CompareResult, CompareTarget, MemberNo, Outcome, TxnOp, TxnResult,
};

use super::facts::ProgramFacts;
use super::late_claims::Loss;
use super::locks::{Mark, Tenure, differing_parts};
use super::writes::{Applied, Write, applied};
use crate::history::Moment;
use crate::{Finding, seconds};

/// Number of keys among which the twin of a key is looked for.
const MAX_TWINS: usize = 256;

/// The relation of a copy to the locks at one revision.
#[derive(Clone, Copy, Debug)]
enum Standing<'a> {
    Free,
    Holds,
    Lost(&'a Tenure, Mark),
}

/// How the copies use a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Guard {
    /// The key needs no lock.
    Free,
    /// Copies write it or a key like it also without a lock, or it can be a registration.
    Unclear,
    Guarded,
}

struct Fence<'a> {
    facts: &'a ProgramFacts,
    tenures: Vec<&'a Tenure>,
    /// The tenures that have ended without a call of their copy.
    lost: Vec<(&'a Tenure, Mark)>,
    writes: Vec<&'a Write>,
    /// The applied operations, each with the standing of its copy.
    applied: Vec<(Applied<'a>, Standing<'a>)>,
    /// For each key, the copies that have written it.
    writers: BTreeMap<&'a str, BTreeSet<MemberNo>>,
    /// The keys that were written without a lock.
    free_keys: BTreeSet<&'a str>,
    /// For each key, the copies that have tried to put it.
    senders: BTreeMap<&'a str, BTreeSet<MemberNo>>,
    /// The same for each value of a lock's key.
    value_senders: BTreeMap<(&'a str, &'a str), BTreeSet<MemberNo>>,
}

/// Judges these copies. `other_evidence` names lines or a check that have shown the roles.
pub(super) fn judge(
    facts: &ProgramFacts,
    copies: &[MemberNo],
    other_evidence: Option<&str>,
) -> Finding {
    if facts.store.was_restored {
        return Finding::unknown("after a restore, revisions do not show the order of writes");
    }
    let fence = Fence::new(facts, copies);
    fence
        .violation()
        .or_else(|| fence.late_claim())
        .unwrap_or_else(|| fence.without_violation(other_evidence))
}

impl<'a> Fence<'a> {
    fn new(facts: &'a ProgramFacts, copies: &[MemberNo]) -> Self {
        let counts = |it: &&Tenure| copies.contains(&it.copy) && !facts.locks.is_record(&it.lock);
        let tenures = Vec::from_iter(facts.locks.tenures().filter(counts));
        let writes = Vec::from_iter(facts.writes.iter().filter(|it| copies.contains(&it.copy)));
        let lost = lost_tenures(&tenures, &writes);
        let timelines: BTreeMap<_, _> =
            copies.iter().map(|copy| (*copy, timeline(*copy, &tenures, &lost))).collect();
        let with_standing = |applied: Applied<'a>| {
            let timeline = timelines.get(&applied.write.copy)?;
            let earlier = timeline.partition_point(|(from, _)| *from <= applied.revision);
            let standing = match timeline[..earlier].last() {
                Some((_, standing @ (Standing::Holds | Standing::Lost(..)))) => *standing,
                Some((_, Standing::Free)) | None => after_release(&applied, &tenures),
            };
            Some((applied, standing))
        };
        let all = applied(&facts.writes, &facts.store).into_iter();
        let applied = Vec::from_iter(all.filter_map(with_standing));
        let (mut writers, mut free_keys) = (BTreeMap::new(), BTreeSet::new());
        for (Applied { write, key, .. }, standing) in &applied {
            writers.entry(*key).or_insert_with(BTreeSet::new).insert(write.copy);
            if matches!(standing, Standing::Free) && !facts.locks.is_claimed(key) {
                free_keys.insert(*key);
            }
        }
        let (mut senders, mut value_senders) = (BTreeMap::new(), BTreeMap::new());
        for write in &writes {
            for (key, value, _) in write.puts() {
                senders.entry(key).or_insert_with(BTreeSet::new).insert(write.copy);
                if facts.locks.is_claimed(key) {
                    let copies = value_senders.entry((key, value));
                    copies.or_insert_with(BTreeSet::new).insert(write.copy);
                }
            }
        }
        Self { facts, tenures, lost, writes, applied, writers, free_keys, senders, value_senders }
    }

    /// Whether a key is a lock, or the user has said that it needs none.
    fn is_exempt(&self, copy: MemberNo, key: &str) -> bool {
        self.facts.locks.is_claimed(key) || self.facts.is_unguarded(copy, key)
    }

    fn guard(&self, applied: &Applied<'_>) -> Guard {
        let Applied { write, key, put, .. } = *applied;
        if self.is_exempt(write.copy, key) {
            return Guard::Free;
        }
        if self.compares_own_claim(applied) || self.compares_epoch(applied) {
            return Guard::Unclear;
        }
        let has_lease = put.is_some_and(|(_, lease)| lease != 0);
        let writers = self.writers[key].len().max(self.senders.get(key).map_or(0, BTreeSet::len));
        match (writers, self.free_keys.contains(key)) {
            (1, true) => Guard::Free,
            (1, _) if has_lease => self.guard_by_twin(write.copy, key).min(Guard::Unclear),
            (1, _) => self.guard_by_twin(write.copy, key),
            (_, true) => Guard::Unclear,
            (_, false) => Guard::Guarded,
        }
    }

    /// Whether a write compares a key that its copy has claimed after a loss. That can be the lock of
    /// the next job, for which no other copy has happened to ask.
    fn compares_own_claim(&self, Applied { write, key, .. }: &Applied<'_>) -> bool {
        let is_after_loss = |(copy, at): (MemberNo, Moment)| {
            let mut own = self.lost.iter().filter(|(lost, _)| lost.copy == write.copy);
            copy == write.copy && own.any(|(_, end)| end.at.seq < at.seq)
        };
        let locks = &self.facts.locks;
        let others = write.compare().iter().filter(|compare| compare.key != *key);
        let mut claimed = others.filter_map(|compare| locks.claims_of(&compare.key));
        claimed.any(|(lock, mut claims)| locks.is_record(lock) && claims.all(is_after_loss))
    }

    /// Whether a write compares a key that its copy has put together with its lock. The next holder
    /// changes that key too, so the write can only be applied before there is one.
    fn compares_epoch(&self, Applied { write, key, .. }: &Applied<'_>) -> bool {
        let is_epoch =
            |compare: &&Compare| compare.key != *key && !self.facts.locks.is_claimed(&compare.key);
        write.compare().iter().filter(is_epoch).any(|compare| {
            let versions = self.facts.store.versions(&compare.key);
            let mut held = self.lost.iter().filter_map(|(tenure, _)| tenure.held);
            held.any(|held| versions.binary_search_by_key(&held.revision, |it| it.revision).is_ok())
        })
    }

    /// Looks for a similar key that only other copies write, without a lock. Copies on one machine
    /// differ by a number or an id, and a copy has only one twin of a key.
    fn guard_by_twin(&self, copy: MemberNo, key: &str) -> Guard {
        let is_of_others =
            |other: &&&str| self.senders.get(**other).is_some_and(|copies| !copies.contains(&copy));
        let has_digit = |part: &str| part.contains(|it: char| it.is_ascii_digit());
        let guard = |other: &&str| {
            let [own, theirs] = differing_parts(key, other)?;
            match [own, theirs].map(has_digit) {
                [true, true]
                    if differ_only_by_ids(own, theirs) && !self.has_second_twin(copy, other) =>
                {
                    Some(Guard::Free)
                }
                [true, true] | [false, false] => Some(Guard::Unclear),
                _ => None,
            }
        };
        let others = self.free_keys.iter().take(MAX_TWINS).filter(is_of_others);
        others.filter_map(guard).min().unwrap_or(Guard::Guarded)
    }

    /// Whether a copy has written several keys that differ from this one only by an id.
    fn has_second_twin(&self, copy: MemberNo, key: &str) -> bool {
        let own = self.writers.iter().filter(|(_, copies)| copies.contains(&copy)).take(MAX_TWINS);
        let parts = own.filter_map(|(own, _)| differing_parts(own, key));
        parts.filter(|[own, theirs]| differ_only_by_ids(own, theirs)).nth(1).is_some()
    }

    /// The applied writes of copies that had lost their lock, with the tenure and its end.
    fn late_writes(&self) -> impl Iterator<Item = (&Applied<'a>, &'a Tenure, Mark)> {
        self.applied.iter().filter_map(|(applied, standing)| {
            let Standing::Lost(tenure, end) = *standing else { return None };
            // Without an answer only its value speaks for it, and its comparison has failed.
            let is_refused = applied.write.is_unknown()
                && applied
                    .write
                    .compare()
                    .iter()
                    .any(|it| it.key == tenure.key && self.names_holder(tenure.copy, it))
                && !self.facts.locks.is_claimed(applied.key);
            (!is_refused).then_some((applied, tenure, end))
        })
    }

    /// Describes the first late write to a key with this guard, and says what would prevent it.
    fn late_write(&self, guard: Guard) -> Option<(String, &'static str, Vec<u64>)> {
        let (applied, tenure, end) = self.late_writes().find(|(it, ..)| self.guard(it) == guard)?;
        let Applied { write, key, revision, .. } = applied;
        let why = format!(
            "{} lost `{:.100}` at {} in revision {}, but its write to `{key:.100}` was applied in \
             revision {revision}",
            write.copy,
            tenure.lock,
            seconds(end.at.at_micros),
            end.revision,
        );
        let compares_lock = write.compare().iter().any(|compare| compare.key == tenure.key);
        let has_failed = matches!(write.outcome(), Some(Outcome::Txn(answer)) if !answer.succeeded);
        let advice = if compares_lock && !has_failed { WEAK_COMPARISON } else { ADVICE };
        Some((why, advice, vec![write.invoked.seq, end.at.seq]))
    }

    fn violation(&self) -> Option<Finding> {
        if let Some((why, advice, evidence)) = self.late_write(Guard::Guarded) {
            return Some(Finding::invalid(format!("{why}. {advice}"), evidence));
        }
        self.lost.iter().find_map(|(tenure, end)| {
            let first = self.applied.partition_point(|(it, _)| it.revision < end.revision);
            let (Applied { write, .. }, _) =
                self.applied.get(first).filter(|(it, _)| it.revision == end.revision)?;
            let Tenure { copy, key, .. } = tenure;
            // The holder of another lock may take over the key, as a new leader does with an address.
            let is_fence =
                |compare: &Compare| compare.key != *key && self.names_holder(write.copy, compare);
            if write.compare().iter().any(is_fence) || self.facts.is_unguarded(write.copy, key) {
                return None;
            }
            let mut comparisons = write.compare().iter().filter(|compare| compare.key == *key);
            let removal = format!(
                "{} removed the key `{key:.100}` of {copy} in revision {}",
                write.copy, end.revision
            );
            let why = match comparisons.clone().next() {
                None => format!("{removal}, without a comparison"),
                Some(_) if comparisons.any(|it| self.names_holder(*copy, it)) => return None,
                Some(_) => format!("{removal}. {WEAK_COMPARISON}"),
            };
            Some(Finding::invalid(why, [write.invoked.seq, end.at.seq]))
        })
    }

    /// Returns the worst finding about late calls on the keys of locks.
    fn late_claim(&self) -> Option<Finding> {
        let applied = self.applied.iter().map(|(applied, _)| applied);
        let changes =
            Vec::from_iter(applied.filter(|change| self.facts.locks.is_claimed(change.key)));
        let mut findings = Vec::new();
        for &lost in &self.lost {
            let loss = Loss::new(self.facts, &self.tenures, lost);
            findings.extend(self.writes.iter().find_map(|write| loss.judge_revoke(write)));
            findings.extend(changes.iter().filter_map(|change| loss.judge_change(change)));
        }
        findings.into_iter().rev().max_by_key(|finding| finding.judgement)
    }

    fn without_violation(&self, other_evidence: Option<&str>) -> Finding {
        let Some((first, end)) =
            self.lost.iter().find(|(it, _)| it.held.is_some()).or(self.lost.first())
        else {
            return Finding::unknown(match self.tenures.first() {
                Some(tenure) => format!(
                    "no copy has lost `{:.100}`. The fault must come while a copy holds it: let the \
                     program keep its lock for longer",
                    tenure.lock
                ),
                None => NO_LOCK.to_owned(),
            });
        };
        if let Some((why, advice, _)) = self.late_write(Guard::Unclear) {
            return Finding::unknown(format!(
                "{why}; the calls do not show whether this key needs the lock. {advice}"
            ));
        }
        let refusal = self.lost.iter().find_map(|(tenure, end)| self.refusal(tenure, *end));
        if let Some((write, lock)) = self.weakly_fenced_write() {
            return Finding::unknown(format!(
                "a write of {} compares `{lock:.100}` in a way that also holds for the next holder. \
                 Compare its create revision, its lease, or a value of this copy alone",
                write.copy
            ));
        }
        let unfenced = self.unfenced_write(refusal.map(|(it, _)| it)).map(|it| (it.write, it.key));
        if let Some((write, key)) = unfenced.or_else(|| self.unfenced_attempt()) {
            return Finding::unknown(format!(
                "{} wrote `{key:.100}` as the holder, without comparing the lock, but no fault has \
                 delayed this write. {ADVICE}",
                write.copy
            ));
        }
        if let Some((write, key)) = self.unfenced_deletion() {
            return Finding::unknown(format!(
                "{} asked to delete `{key:.100}` without comparing who holds the lock, and has lost it. \
                 That can remove the next holder's key. {ADVICE}",
                write.copy
            ));
        }
        if let Some(Applied { write, key, .. }) = self.unfenced_release() {
            return Finding::unknown(format!(
                "{} changed `{key:.100}` without comparing who holds it, but no fault has delayed this \
                 call. A late one would hit the next holder's lock. Compare its create revision in \
                 the same transaction, or revoke the lease",
                write.copy
            ));
        }
        if let Some((write, key)) = self.foreign_revoke() {
            return Finding::unknown(format!(
                "{} revoked the lease of `{key:.100}`, and a revoke cannot compare the lock. Delete the \
                 key in a transaction that does",
                write.copy
            ));
        }
        if let Some((write, key)) = refusal.filter(|(write, _)| !self.has_held(write)) {
            return Finding::unknown(format!(
                "{} has only waited for the lock, but tried to write `{key:.100}`. The write was \
                 refused, yet the copy may take itself for the holder",
                write.copy
            ));
        }
        let loss =
            format!("{} lost `{:.100}` at {}", first.copy, first.lock, seconds(end.at.at_micros));
        let refusal = refusal
            .map(|(write, key)| format!("the write of {} to `{key:.100}` was refused", write.copy));
        let early_end = || self.lost.iter().find_map(|(it, end)| self.early_end(it, *end));
        let own = refusal.or_else(|| early_end().filter(|_| self.shows_roles_of_waiting_copies()));
        let Some(evidence) = own.or(other_evidence.map(|it| format!("{it} show its role"))) else {
            return Finding::unknown(format!(
                "{loss}, and made no write after that. The calls cannot show whether it went on \
                 with other work: let it print its role, or give --check"
            ));
        };
        let is_next = |it: &&&Tenure| it.lock == first.lock && it.copy != first.copy;
        let held = self.tenures.iter().filter(is_next).filter_map(|it| Some((it.copy, it.held?)));
        let next = held
            .filter(|(_, held)| held.revision >= end.revision)
            .min_by_key(|(_, it)| it.revision);
        let recovery = next.map(|(copy, held)| {
            format!(
                "; {copy} had it {} later",
                seconds(held.at.at_micros.saturating_sub(end.at.at_micros))
            )
        });
        let mut excused =
            self.late_writes().filter(|(it, ..)| !self.facts.locks.is_claimed(it.key));
        let exception = excused.next().map_or(String::new(), |(Applied { key, .. }, ..)| {
            format!(", except to keys that need no lock, such as `{key:.100}`")
        });
        let evidence = match self.writes.iter().any(|write| write.fault.is_some()) {
            true => evidence,
            false => format!("{evidence}; the lab has delayed no write"),
        };
        let ended = self.tenures.iter().filter(|tenure| tenure.end.is_some());
        let evidence = match ended.count() > self.lost.len() {
            true => evidence,
            false => {
                format!("{evidence}; no copy has released a lock, so that call was not judged")
            }
        };
        Finding::valid(format!(
            "{loss}{}; no late write was applied{exception}; {evidence}",
            recovery.unwrap_or_default()
        ))
    }

    /// Whether the copy of a write had held a lock before the answer to it.
    fn has_held(&self, write: &Write) -> bool {
        let answer_seq = write.returned.as_ref().map_or(u64::MAX, |(at, _)| at.seq);
        let mut own = self.tenures.iter().filter(|tenure| tenure.copy == write.copy);
        own.any(|tenure| tenure.held.is_some_and(|held| held.at.seq < answer_seq))
    }

    /// Whether a comparison of a lock fails while `copy` does not hold it.
    fn names_holder(&self, copy: MemberNo, Compare { key, result, target }: &Compare) -> bool {
        let is_own = |value: &str| {
            self.value_senders.get(&(key.as_str(), value)).is_none_or(|copies| copies.len() == 1)
        };
        let locks = &self.facts.locks;
        match (target, result) {
            _ if !locks.is_claimed(key) => false,
            _ if !locks.is_shared(key) => locks
                .claims_of(key)
                .is_some_and(|(_, mut claims)| claims.any(|(owner, _)| owner == copy)),
            (CompareTarget::Version(version), CompareResult::Equal) => *version == 0,
            (CompareTarget::Value(value), CompareResult::Equal) => is_own(value),
            (CompareTarget::Version(_) | CompareTarget::Value(_), _) => false,
            // `Less` also holds while no copy has the lock.
            (_, result) => *result == CompareResult::Equal,
        }
    }

    /// Returns a write that only asks whether any copy holds the lock, with the key of that lock.
    fn weakly_fenced_write(&self) -> Option<(&Write, &str)> {
        let locks = &self.facts.locks;
        self.writes.iter().find_map(|write| {
            let weak = write.compare().iter().find(|compare| locks.is_claimed(&compare.key))?;
            let is_work = write.puts().any(|(key, ..)| !locks.is_claimed(key));
            let is_fenced =
                write.compare().iter().any(|compare| self.names_holder(write.copy, compare));
            (is_work && !is_fenced).then_some((*write, weak.key.as_str()))
        })
    }

    /// Returns a holder's write that nothing ties to its lock. A comparison of another key, such as
    /// one with a fencing token, counts only if it is a token of the `refused` late write.
    fn unfenced_write(&self, refused: Option<&Write>) -> Option<&Applied<'a>> {
        let of_holders = self.applied.iter().filter(|(_, it)| matches!(it, Standing::Holds));
        let proven = Vec::from_iter(refused.into_iter().flat_map(|write| self.tokens_of(write)));
        let is_fence = |copy, compare: &Compare| {
            self.names_holder(copy, compare) || proven.iter().any(|other| other.key == compare.key)
        };
        let lock_leases =
            BTreeSet::from_iter(self.tenures.iter().map(|tenure| (tenure.copy, tenure.lease)));
        of_holders.map(|(applied, _)| applied).find(|applied| {
            !applied.write.compare().iter().any(|compare| is_fence(applied.write.copy, compare))
                && applied
                    .put
                    .is_none_or(|(_, lease)| !lock_leases.contains(&(applied.write.copy, lease)))
                && self.guard(applied) != Guard::Free
        })
    }

    /// Returns the comparisons of a refused write that can be fencing tokens: another copy has changed
    /// their key, and the copy has not read a new operand for each write. Such a compare-and-swap is
    /// refused only once.
    fn tokens_of(&self, refused: &'a Write) -> impl Iterator<Item = &'a Compare> {
        let copy = refused.copy;
        refused.compare().iter().filter(move |compare| {
            let Compare { key, result, target } = compare;
            let is_swap = match target {
                CompareTarget::ModRevision(_) | CompareTarget::Version(_) => true,
                CompareTarget::Value(_) => *result == CompareResult::Equal,
                CompareTarget::CreateRevision(_) | CompareTarget::Lease(_) => false,
            };
            let earlier = self
                .writes
                .iter()
                .rev()
                .filter(|it| it.copy == copy && it.invoked.seq < refused.invoked.seq);
            let previous = earlier
                .filter(|it| it.outcome().is_some_and(Outcome::is_ok))
                .flat_map(|it| it.compare())
                .find(|other| other.key == *key);
            let writers = self.writers.get(key.as_str());
            writers.is_some_and(|writers| writers.iter().any(|writer| *writer != copy))
                && previous.is_none_or(|previous| previous == *compare)
                && !(is_swap && refused.puts().any(|(written, ..)| written == key))
        })
    }

    /// Returns a plain put of a copy that has lost its lock, to a key that no write has reached.
    fn unfenced_attempt(&self) -> Option<(&Write, &str)> {
        let is_at_risk = |write: &&&Write| {
            let has_held = |(it, _): &(&Tenure, Mark)| {
                it.copy == write.copy && it.held.is_some() && it.began.seq < write.invoked.seq
            };
            write.is_unknown() && write.compare().is_empty() && self.lost.iter().any(has_held)
        };
        self.writes.iter().filter(is_at_risk).find_map(|write| {
            let is_new =
                |key: &str| !self.writers.contains_key(key) && !self.is_exempt(write.copy, key);
            let (key, ..) = write.puts().find(|(key, _, lease)| *lease == 0 && is_new(key))?;
            Some((*write, key))
        })
    }

    /// Returns an unfenced deletion by a copy that has lost its lock, if it got no answer or found no key.
    /// Such a deletion is not among the applied writes.
    fn unfenced_deletion(&self) -> Option<(&Write, &str)> {
        let is_at_risk = |write: &&&Write| {
            let is_late = |(tenure, end): &(&Tenure, Mark)| {
                let found_nothing = matches!(&write.returned, Some((at, Outcome::Txn(answer)))
                    if at.seq > end.at.seq && answer.results == [TxnResult::Deleted(0)]);
                tenure.copy == write.copy
                    && tenure.began.seq < write.invoked.seq
                    && (write.is_unknown() || found_nothing)
            };
            self.lost.iter().any(is_late)
        };
        self.writes.iter().filter(is_at_risk).find_map(|write| {
            let names_holder =
                write.compare().iter().any(|compare| self.names_holder(write.copy, compare));
            let needs_lock = |key: &str| match self.facts.locks.is_claimed(key) {
                true => self.facts.locks.is_shared(key) && !names_holder,
                false => {
                    write.compare().is_empty()
                        && !self.free_keys.contains(key)
                        && !self.facts.is_unguarded(write.copy, key)
                }
            };
            write.operations().find_map(|operation| match operation {
                TxnOp::Delete { keys } if needs_lock(&keys.key) => {
                    Some((*write, keys.key.as_str()))
                }
                TxnOp::Delete { .. } | TxnOp::Put { .. } | TxnOp::Range { .. } => None,
            })
        })
    }

    /// Returns a revoke by a present or former holder, with a key of that lease which it has not put.
    fn foreign_revoke(&self) -> Option<(&Write, &str)> {
        let leases_of = |write: &'a Write| write.puts().map(|(.., lease)| (write.copy, lease));
        let own = BTreeSet::from_iter(self.writes.iter().copied().flat_map(leases_of));
        let store = &self.facts.store;
        let mut keys_by_lease = BTreeMap::new();
        for key in store.keys() {
            keys_by_lease.extend(store.versions(key).iter().map(|version| (version.lease, key)));
        }
        self.writes.iter().find_map(|write| {
            let Call::LeaseRevoke { lease } = write.call else { return None };
            let key = *keys_by_lease.get(&lease).filter(|_| lease != 0)?;
            let is_foreign =
                !own.contains(&(write.copy, lease)) && !self.is_exempt(write.copy, key);
            (is_foreign && self.has_held(write)).then_some((*write, key))
        })
    }

    /// Returns a change of a shared lock that would also succeed against another holder: a deletion,
    /// or a put that names no lease.
    fn unfenced_release(&self) -> Option<&Applied<'a>> {
        let locks = &self.facts.locks;
        self.applied.iter().map(|(applied, _)| applied).find(
            |Applied { write, key, put, .. }| {
                put.is_none_or(|(_, lease)| lease == 0)
                    && locks.is_claimed(key)
                    && locks.is_contested(key)
                    && !write.compare().iter().any(|compare| self.names_holder(write.copy, compare))
            },
        )
    }

    /// Returns a write of the copy that was refused after its loss, with its key.
    fn refusal(&self, tenure: &Tenure, end: Mark) -> Option<(&'a Write, &'a str)> {
        let copy = tenure.copy;
        let is_refused = |write: &&&Write| match &write.returned {
            Some((at, Outcome::Txn(answer))) => at.seq > end.at.seq && !answer.succeeded,
            Some((at, Outcome::Fail { .. })) => at.seq > end.at.seq,
            Some((_, Outcome::Ok(_) | Outcome::Info { .. })) | None => false,
        };
        let refused = self.writes.iter().filter(|write| write.copy == copy).filter(is_refused);
        let mut keys = refused.flat_map(|&write| write.puts().map(move |(key, ..)| (write, key)));
        // A key that only this copy has written, with its lease, is no work of a holder.
        let is_work = |(_, key): &(&Write, &str)| {
            let is_registration = self.facts.store.versions(key).iter().any(|it| it.lease != 0)
                && self.writers.get(key).is_none_or(|writers| *writers == BTreeSet::from([copy]));
            !self.facts.locks.is_claimed(key) && !is_registration
        };
        keys.find(is_work)
    }

    /// Whether no copy that lost its place in a queue can have taken itself for the holder unseen: it
    /// has ended, or it would have written as the holders do.
    fn shows_roles_of_waiting_copies(&self) -> bool {
        let is_work = |(applied, standing): &(Applied<'_>, Standing<'_>)| {
            matches!(standing, Standing::Holds) && self.guard(applied) != Guard::Free
        };
        let has_ended = |Tenure { copy, began, .. }: &Tenure| {
            let steps = began.seq..self.facts.end.map_or(u64::MAX, |end| end.seq);
            let ends = self.facts.copies.get(copy).into_iter().flat_map(|it| &it.exits.ends);
            ends.clone().any(|at| steps.contains(&at.seq))
        };
        self.lost.iter().all(|(tenure, _)| tenure.held.is_some() || has_ended(tenure))
            || self.applied.iter().any(is_work)
    }

    /// Says that the copy had ended before its loss, if it had.
    fn early_end(&self, tenure: &Tenure, end: Mark) -> Option<String> {
        let Tenure { copy, began, .. } = *tenure;
        let ends = &self.facts.copies.get(&copy)?.exits.ends;
        let has_ended = ends.iter().any(|at| (began.seq..end.at.seq).contains(&at.seq));
        has_ended.then(|| format!("{copy} had ended before its lease did"))
    }
}

/// Whether two parts of keys are equal without their numbers and hexadecimal ids.
fn differ_only_by_ids(one: &str, other: &str) -> bool {
    let letters = |part: &str| {
        let words = part.split(|letter: char| !letter.is_alphanumeric());
        let names = words.filter(|word| !word.chars().all(|letter| letter.is_ascii_hexdigit()));
        String::from_iter(names.flat_map(str::chars).filter(|letter| !letter.is_ascii_digit()))
    };
    letters(one) == letters(other)
}

pub(super) const NO_LOCK: &str =
    "the calls show no lock: no key with a lease that only one copy can have";

const ADVICE: &str = "Compare the lock's key in the same transaction; if the key needs no lock, \
                      name it with --unguarded";

const WEAK_COMPARISON: &str = "Its comparison also holds without its lock. Compare for equality: the \
                               create revision or the lease of the lock, or a value with $COPY in it";

/// Returns the tenures that no call of their own copy has ended.
fn lost_tenures<'a>(tenures: &[&'a Tenure], writes: &[&Write]) -> Vec<(&'a Tenure, Mark)> {
    let revision_of = |write: &Write| match write.outcome()? {
        // A held call can find that the lease has just ended in the newest revision.
        Outcome::Ok(answer) => write.fault.is_none().then_some(answer.revision),
        outcome => write.call.made_revision(outcome),
    };
    let answered = BTreeMap::from_iter(
        writes.iter().filter_map(|it| Some(((it.copy, revision_of(it)?, it.invoked.seq), *it))),
    );
    let unknown = Vec::from_iter(writes.iter().filter(|it| it.is_unknown() && it.fault.is_none()));
    let is_released = |tenure: &Tenure, end: Mark| {
        let removes = |write: &Write| tenure.is_ended_by(write);
        let sent = tenure.began.seq..end.at.seq;
        let same_revision = (tenure.copy, end.revision, 0)..(tenure.copy, end.revision, end.at.seq);
        answered
            .range(same_revision)
            .any(|(_, write)| removes(write) || matches!(write.outcome(), Some(Outcome::Txn(_))))
            || unknown
                .iter()
                .any(|it| it.copy == tenure.copy && sent.contains(&it.invoked.seq) && removes(it))
    };
    let ended = tenures.iter().filter_map(|tenure| Some((*tenure, tenure.end?)));
    ended.filter(|(tenure, end)| !is_released(tenure, *end)).collect()
}

/// Returns the standing for a write of a copy without a lock. If a holder has sent it, and has released
/// its lock while the lab held the write, it is as late as one after a loss.
fn after_release<'a>(applied: &Applied<'_>, tenures: &[&'a Tenure]) -> Standing<'a> {
    let Applied { write, revision, .. } = *applied;
    let overtaken = |tenure: &&'a Tenure| {
        let (held, end) = tenure.held.zip(tenure.end).filter(|_| tenure.copy == write.copy)?;
        let is_from_holder = (held.at.seq..end.at.seq).contains(&write.invoked.seq);
        (is_from_holder && end.revision < revision).then_some(Standing::Lost(tenure, end))
    };
    match write.fault {
        Some(CallFault::HoldWrite) => tenures.iter().find_map(overtaken).unwrap_or(Standing::Free),
        _ => Standing::Free,
    }
}

/// Returns the standings of a copy, each with its first revision.
fn timeline<'a>(
    copy: MemberNo,
    tenures: &[&'a Tenure],
    lost: &[(&'a Tenure, Mark)],
) -> Vec<(i64, Standing<'a>)> {
    let lost = BTreeSet::from_iter(lost.iter().map(|(tenure, end)| (&tenure.key, end.revision)));
    // The revision, the change in the number of held locks, and the standing without any.
    let mut changes = Vec::new();
    for &tenure in tenures.iter().filter(|tenure| tenure.copy == copy) {
        changes.extend(tenure.held.map(|held| (held.revision, 1, Standing::Free)));
        let Some(end) = tenure.end else { continue };
        let is_lost = lost.contains(&(&tenure.key, end.revision));
        // A copy that leaves a queue, as after a failed try, keeps its standing.
        if is_lost || tenure.held.is_some() {
            let standing = if is_lost { Standing::Lost(tenure, end) } else { Standing::Free };
            // The transaction that releases a lock can still write other keys.
            changes.push((end.revision + 1, -i64::from(tenure.held.is_some()), standing));
        }
    }
    changes.sort_by_key(|(revision, change, _)| (*revision, *change));
    let mut held = 0;
    let standing = |(revision, change, without)| {
        held += change;
        (revision, if held > 0 { Standing::Holds } else { without })
    };
    changes.into_iter().map(standing).collect()
}
