//! Judges the observations: replays the history once, and compares every answer with it.
//!
//! In a lab the auditors watch every key. Every revision changes a key, so a missing revision in
//! their events is a violation.
//!
//! On the user's cluster the auditors watch only the keys of the proof, and revisions of other
//! clients are missing in the history. There a lost event is found by an answer that contradicts
//! the history: an acknowledged write, a list, or the next version of the key.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use bytes::Bytes;
use etcd_api::mvccpb::{Event, KeyValue};

use super::super::rule::Rule;
use super::caches::judge_informers;
use super::history::{
    Revision, counts_versions, describe_event, describe_row, find_unwatched, first_difference,
    history, is_put, key_text,
};
use super::observations::{
    Change, CompactedRead, CompactedWatch, Guard, InformerRun, Lease, Observations, Outcome,
    ReadAtRevision, View, Write,
};

/// Minimum number of cases for the result *valid*.
#[derive(Clone, Copy, Debug)]
pub(super) struct MinCases {
    pub(super) writes: u64,
    pub(super) lists: u64,
    pub(super) compactions: u64,
}

/// Returns the rules with their results.
pub(super) fn judge(observations: &Observations, min_cases: MinCases) -> Vec<Rule> {
    let (history, audit) = history(observations);
    let missing = match history.last_key_value() {
        None => Some("no auditor received any change".to_owned()),
        Some(_) if audit.result().judgement == lab_protocol::Judgement::Unknown => {
            Some("revisions are missing in the history".to_owned())
        }
        Some(_) => None,
    };
    let mut replay = Replay::new(observations, min_cases);
    replay.counts_versions = counts_versions(&history);
    for (revision, revised) in &history {
        replay.apply(*revision, revised);
    }
    let mut rules = replay.finish();
    rules.extend(judge_informers(observations, &history, min_cases.writes));
    rules.push(judge_compactions(observations, min_cases));
    if let Some(missing) = missing {
        rules.iter_mut().for_each(|rule| rule.mark_incomplete(missing.clone()));
    }
    if let Some(gap) = observations.others.and_then(|_| find_unwatched(observations)) {
        rules.iter_mut().for_each(|rule| rule.retract_violations(gap.clone()));
    }
    rules.insert(0, audit);
    rules
}

/// The replay of the history, with the answers that are compared with it.
struct Replay<'a> {
    observations: &'a Observations,
    /// All keys after the changes that were replayed so far.
    state: BTreeMap<Bytes, KeyValue>,
    /// Existing keys of each lease.
    keys_by_lease: BTreeMap<i64, BTreeSet<Bytes>>,
    /// Requested puts, by value: each value is written only once.
    puts: HashMap<&'a [u8], &'a Write>,
    /// Requested deletes, by key and by the `mod_revision` that their guard demands.
    deletes: HashMap<(&'a [u8], i64), &'a Write>,
    /// Revision at which each value was written.
    revision_of_put: HashMap<&'a [u8], i64>,
    /// Lists that were not compared yet, by revision.
    views: BTreeMap<i64, Vec<&'a View>>,
    /// Writes with a conflict that was not compared yet, by the revision of the answer.
    conflicts: BTreeMap<i64, Vec<&'a Write>>,
    /// Acknowledged writes that were not found in the history yet, by revision.
    successes: BTreeMap<i64, &'a Write>,
    /// Whether the server counts the versions of a key.
    counts_versions: bool,
    lists: Rule,
    fresh: Rule,
    guarded: Rule,
    versions: Rule,
    leases: Rule,
}

impl<'a> Replay<'a> {
    fn new(observations: &'a Observations, min_cases: MinCases) -> Self {
        let mut puts = HashMap::new();
        let mut deletes: HashMap<(&[u8], i64), &Write> = HashMap::new();
        let mut conflicts: BTreeMap<i64, Vec<&Write>> = BTreeMap::new();
        let mut successes = BTreeMap::new();
        let mut views: BTreeMap<i64, Vec<&View>> = BTreeMap::new();
        let mut fresh = Rule::new(
            "answers_are_fresh",
            "no answer is older than any answer before its request",
            "answers",
            min_cases.writes,
        );
        for write in &observations.writes {
            match (&write.change, write.guard) {
                (Change::Put { value, .. }, _) => drop(puts.insert(&value[..], write)),
                (Change::Delete, Guard::ModRevision(guard)) => {
                    // At most one of the deletes with the same guard can happen: the acknowledged
                    // one if there is one, otherwise one with an unknown outcome.
                    let candidate = deletes.entry((&write.key[..], guard)).or_insert(write);
                    if likelihood(write) > likelihood(candidate) {
                        *candidate = write;
                    }
                }
                (Change::Delete, Guard::Version(_)) => {}
            }
            let answered = match &write.outcome {
                Outcome::At(revision) => {
                    successes.insert(*revision, write);
                    // The write makes a new revision, which must be higher than all earlier
                    // answers.
                    Some((*revision, *revision > write.newest_before))
                }
                Outcome::Conflict { revision, .. } => {
                    conflicts.entry(*revision).or_default().push(write);
                    Some((*revision, *revision >= write.newest_before))
                }
                Outcome::Refused(_) | Outcome::Unknown(_) => None,
            };
            if let Some((revision, holds)) = answered {
                fresh.judge(holds, || {
                    format!(
                        "{} got an answer of revision {revision}, but {} was known before",
                        write.client, write.newest_before
                    )
                });
            }
        }
        for view in &observations.views {
            views.entry(view.revision).or_default().push(view);
            if view.pages == 0 {
                // The list was refused; the rule `lists_at_one_revision` judges this.
                continue;
            }
            fresh.judge(view.revision >= view.newest_before, || {
                format!(
                    "{} got a list of revision {}, but {} was known before",
                    view.client, view.revision, view.newest_before
                )
            });
        }
        // On the user's cluster the server may be kine, which is not held to etcd's headers.
        for read in observations.reads_at_revisions.iter().filter(|_| observations.others.is_none())
        {
            let ReadAtRevision { client, requested, answered_at, newest_before } = read;
            fresh.judge(answered_at >= requested.max(newest_before), || {
                format!(
                    "{client} read revision {requested} and got an answer of revision \
                     {answered_at}; {newest_before} was known before"
                )
            });
        }
        Self {
            observations,
            state: BTreeMap::new(),
            keys_by_lease: BTreeMap::new(),
            puts,
            deletes,
            revision_of_put: HashMap::new(),
            views,
            conflicts,
            successes,
            counts_versions: true,
            lists: Rule::new(
                "lists_at_one_revision",
                "all pages of a list show the state at one revision",
                "lists",
                min_cases.lists,
            ),
            fresh,
            guarded: Rule::new(
                "guarded_writes",
                "a guarded write happens once and only if its guard holds",
                "changes and answers",
                min_cases.writes,
            ),
            versions: Rule::new(
                "versions_count",
                "version and create revision of a key match its history",
                "puts",
                min_cases.writes,
            ),
            leases: Rule::new(
                "leases_over_many_keys",
                "all keys of a lease are deleted in one revision, not early, and none remains",
                "leases that ended",
                1,
            ),
        }
    }

    /// Replays one revision, and compares its changes with the requests.
    fn apply(&mut self, revision: i64, revised: &Revision) {
        self.check_reads(revision - 1);
        self.check_expiry(revision, revised);
        for event in &revised.events {
            let Some(kv) = &event.kv else { continue };
            let before = self.state.get(&kv.key).cloned();
            self.check_guard(revision, event, before.as_ref());
            if is_put(event) {
                let expected = before
                    .as_ref()
                    .map_or((revision, 1), |before| (before.create_revision, before.version + 1));
                let expected = (expected.0, if self.counts_versions { expected.1 } else { 0 });
                self.versions.judge((kv.create_revision, kv.version) == expected, || {
                    format!(
                        "{} has create revision {} and version {}, not {expected:?}",
                        describe_event(event),
                        kv.create_revision,
                        kv.version
                    )
                });
            }
            if let Some(before) = before
                && before.lease != 0
                && let Some(keys) = self.keys_by_lease.get_mut(&before.lease)
            {
                keys.remove(&kv.key);
            }
            if is_put(event) {
                if kv.lease != 0 {
                    self.keys_by_lease.entry(kv.lease).or_default().insert(kv.key.clone());
                }
                self.state.insert(kv.key.clone(), kv.clone());
            } else {
                self.state.remove(&kv.key);
            }
        }
        if let Some(write) = self.successes.remove(&revision) {
            let happened = revised.events.iter().any(|event| is_change_of(write, event));
            self.guarded.judge(happened, || {
                format!(
                    "the write of {} to {} was acknowledged at {revision}, but did not happen",
                    write.client,
                    key_text(&write.key)
                )
            });
        }
    }

    /// Checks the reads up to this revision that were not checked yet. The state has not changed
    /// since their revisions.
    fn check_reads(&mut self, revision: i64) {
        let later = self.views.split_off(&(revision + 1));
        for view in std::mem::replace(&mut self.views, later).into_values().flatten() {
            self.lists.judge_violation(first_violation(view, &self.state));
        }
        let later = self.conflicts.split_off(&(revision + 1));
        for write in std::mem::replace(&mut self.conflicts, later).into_values().flatten() {
            let Outcome::Conflict { revision, found } = &write.outcome else { continue };
            let current = self.state.get(&write.key);
            // Kine may return a key that was just deleted. It is recognised here because it does
            // not count versions.
            let same = found.as_ref() == current || !self.counts_versions && current.is_none();
            self.guarded.judge(!holds(write.guard, current) && same, || {
                format!(
                    "{} got a conflict on {} at {revision} ({:?}) with {}; the key was {}",
                    write.client,
                    key_text(&write.key),
                    write.guard,
                    describe_row(found.as_ref()),
                    describe_row(current)
                )
            });
        }
    }

    /// Checks that a change belongs to exactly one write, and that the guard of this write held.
    fn check_guard(&mut self, revision: i64, event: &Event, before: Option<&KeyValue>) {
        let Some(kv) = &event.kv else { return };
        let write = if is_put(event) {
            self.puts.get(&kv.value[..]).copied()
        } else {
            let before = before.map_or(0, |before| before.mod_revision);
            match self.deletes.get(&(&kv.key[..], before)) {
                Some(write) => Some(*write),
                // The key was deleted with its lease.
                None if self.state.get(&kv.key).is_some_and(|row| row.lease != 0) => return,
                None => None,
            }
        };
        let Some(write) = write else {
            if self.observations.others.is_some()
                && !self.observations.writes.iter().any(|write| write.key == kv.key)
            {
                let why = format!("another client wrote {}", key_text(&kv.key));
                return self.guarded.mark_incomplete(why);
            }
            return self
                .guarded
                .judge(false, || format!("no client requested the {}", describe_event(event)));
        };
        let earlier = match &write.change {
            Change::Put { value, .. } => self.revision_of_put.insert(&value[..], revision),
            Change::Delete => None,
        };
        let violation = if let Some(first) = earlier {
            Some(format!("the {} had already happened at {first}", describe_event(event)))
        } else if !holds(write.guard, before) {
            let (guard, before) = (write.guard, describe_row(before));
            Some(format!(
                "the {} by {} happened although the key was {before}, against {guard:?}",
                describe_event(event),
                write.client
            ))
        } else {
            match &write.outcome {
                Outcome::At(at) if *at == revision => None,
                Outcome::Unknown(_) => None,
                outcome @ (Outcome::At(_) | Outcome::Conflict { .. } | Outcome::Refused(_)) => {
                    Some(format!(
                        "the {} happened, but {} got {outcome:?}",
                        describe_event(event),
                        write.client
                    ))
                }
            }
        };
        self.guarded.judge_violation(violation);
    }

    /// Checks that all keys of an ended lease are deleted in one revision, and not early.
    fn check_expiry(&mut self, revision: i64, revised: &Revision) {
        if self.observations.keys_expire_alone {
            return self.check_expiry_of_keys(revised);
        }
        let deleted: BTreeSet<_> = revised
            .events
            .iter()
            .filter(|event| !is_put(event))
            .filter_map(|event| event.kv.as_ref().map(|kv| kv.key.clone()))
            .collect();
        let leases: BTreeSet<_> = deleted
            .iter()
            .filter_map(|key| self.state.get(key).map(|row| row.lease))
            .filter(|lease| *lease != 0)
            .collect();
        for id in leases {
            let keys = self.keys_by_lease.get(&id).cloned().unwrap_or_default();
            let lease = self.observations.leases.get(&id);
            let violation = if keys != deleted {
                Some(format!(
                    "{} keys were deleted at {revision}, not the {} keys of lease {id:x}",
                    deleted.len(),
                    keys.len()
                ))
            } else {
                match lease {
                    Some(Lease { sent, ttl }) if revised.at < *sent + *ttl => Some(format!(
                        "lease {id:x} of {} s ended {:.1} s after it was requested",
                        ttl.as_secs(),
                        (revised.at.saturating_sub(*sent)).as_secs_f64()
                    )),
                    Some(_) => None,
                    None => Some(format!("lease {id:x} was never granted")),
                }
            };
            self.leases.judge_violation(violation);
        }
    }

    /// For a server without leases: checks that no key is deleted before its own time to live has
    /// passed.
    fn check_expiry_of_keys(&mut self, revised: &Revision) {
        for event in revised.events.iter().filter(|event| !is_put(event)) {
            let row = event.kv.as_ref().and_then(|kv| self.state.get(&kv.key));
            let Some(row) = row.filter(|row| row.lease > 0) else { continue };
            let Some(write) = self.puts.get(&row.value[..]) else { continue };
            let ends = write.sent + Duration::from_secs(u64::try_from(row.lease).unwrap_or(0));
            self.leases.judge(revised.at >= ends, || {
                format!(
                    "{} with a time to live of {} s was deleted too early",
                    key_text(&row.key),
                    row.lease
                )
            });
        }
    }

    /// Compares the remaining answers, and returns the rules.
    fn finish(mut self) -> Vec<Rule> {
        // Revision up to which the auditors have received all changes.
        let audited = self
            .observations
            .informer_runs
            .iter()
            .filter(|informer_run| informer_run.audits)
            .map(InformerRun::reached)
            .max();
        let audited = audited.unwrap_or(0);
        // On a cluster with other clients, a list after the last change can have the revision of
        // another client's write. The auditors do not receive this revision.
        self.check_reads(if self.observations.others.is_some() { i64::MAX - 1 } else { audited });
        for (revision, write) in &self.successes {
            self.guarded.judge(false, || {
                format!(
                    "the write of {} to {} was acknowledged at {revision}, but no auditor \
                     received it (they received all changes up to {audited})",
                    write.client,
                    key_text(&write.key)
                )
            });
        }
        for view in self.views.values().flatten() {
            // Before the first write there is no revision in the history, and the list is empty.
            let empty = view.revision <= 1 && view.rows.is_empty() && view.violation.is_none();
            self.lists.judge(empty, || match &view.violation {
                Some(violation) => format!("{}: {violation}", view.client),
                None => {
                    format!(
                        "{} got a list of revision {}, which no auditor received",
                        view.client, view.revision
                    )
                }
            });
        }
        let count = |has_kind: fn(&Outcome) -> bool| {
            self.observations.writes.iter().filter(|write| has_kind(&write.outcome)).count()
        };
        let acknowledged = count(|outcome| matches!(outcome, Outcome::At(_)));
        let conflicts = count(|outcome| matches!(outcome, Outcome::Conflict { .. }));
        let unknown = count(|outcome| matches!(outcome, Outcome::Unknown(_)));
        self.guarded
            .note(format!("{acknowledged} acknowledged, {conflicts} conflicts, {unknown} unknown"));
        let pages: usize = self.observations.views.iter().map(|view| view.pages).sum();
        self.lists.note(format!("{pages} pages"));
        match &self.observations.left_over {
            Some(keys) => self.leases.judge(keys.is_empty(), || {
                format!(
                    "{} keys still exist after the end of all leases: {}",
                    keys.len(),
                    keys.join(", ")
                )
            }),
            None => self
                .leases
                .mark_incomplete("the remaining keys could not be read at the end".into()),
        }
        let refused = self.observations.writes.iter().find_map(|write| match &write.outcome {
            Outcome::Refused(answer) => Some(answer),
            Outcome::At(_) | Outcome::Conflict { .. } | Outcome::Unknown(_) => None,
        });
        if let Some(answer) = refused.filter(|_| acknowledged + conflicts == 0) {
            self.guarded
                .mark_incomplete(format!("the server refuses guarded transactions ({answer})"));
        }
        if let Some(answer) = &self.observations.no_leases {
            self.leases.leave_out(format!("the server refuses leases ({answer})"));
        }
        if self.observations.keys_expire_alone {
            self.leases.note("the server has no leases: each key expires by itself".into());
        } else {
            self.leases.note(format!("{} granted", self.observations.leases.len()));
        }
        if !self.counts_versions {
            self.versions.note("the server does not count versions".into());
        }
        vec![self.lists, self.fresh, self.guarded, self.versions, self.leases]
    }
}

/// Ranks writes by their outcome: a higher number means that the write is more likely to have
/// happened.
fn likelihood(write: &Write) -> u8 {
    match write.outcome {
        Outcome::At(_) => 2,
        Outcome::Unknown(_) => 1,
        Outcome::Conflict { .. } | Outcome::Refused(_) => 0,
    }
}

/// Whether the guard holds for this state of the key.
fn holds(guard: Guard, current: Option<&KeyValue>) -> bool {
    match guard {
        Guard::ModRevision(wanted) => current.map_or(0, |row| row.mod_revision) == wanted,
        Guard::Version(wanted) => current.map_or(0, |row| row.version) == wanted,
    }
}

/// Whether this event is the change of the write.
fn is_change_of(write: &Write, event: &Event) -> bool {
    let Some(kv) = &event.kv else { return false };
    let same = match &write.change {
        Change::Put { value, lease } => is_put(event) && kv.value == *value && kv.lease == *lease,
        Change::Delete => !is_put(event),
    };
    same && kv.key == write.key
}

/// Returns the first violation of a list, compared with the state at its revision.
fn first_violation(view: &View, state: &BTreeMap<Bytes, KeyValue>) -> Option<String> {
    let list = format!("{} at {}", view.client, view.revision);
    if let Some(violation) = &view.violation {
        return Some(format!("{list}: {violation}"));
    }
    let difference = if view.keys_only {
        let without_value = |row: &KeyValue| KeyValue { value: Bytes::new(), ..row.clone() };
        let keys = state.iter().map(|(key, row)| (key.clone(), without_value(row))).collect();
        first_difference(&view.scope, &view.rows, &keys)
    } else {
        first_difference(&view.scope, &view.rows, state)
    };
    difference.map(|difference| format!("{list}: {difference}"))
}

/// Checks that exactly the compacted revisions are refused.
fn judge_compactions(observations: &Observations, min_cases: MinCases) -> Rule {
    let mut rule = Rule::new(
        "guarded_compaction",
        "a read is refused exactly when a compactor has compacted its revision",
        "reads and watches at old revisions",
        1,
    );
    if observations.others.is_some() {
        rule.leave_out("the proof does not compact your cluster".into());
    }
    for compacted_read in &observations.compacted_reads {
        // For a revision between the acknowledged and the requested compaction, both answers are
        // correct.
        let CompactedRead { client, revision, refused, requested, acknowledged } = compacted_read;
        let (is_correct, result) = if *refused {
            let result =
                format!("was refused, but the highest requested compaction is {requested}");
            (revision < requested, result)
        } else {
            let result = format!("was answered, but {acknowledged} was already compacted");
            (revision >= acknowledged, result)
        };
        rule.judge(is_correct, || format!("the read of {client} at revision {revision} {result}"));
    }
    for CompactedWatch { client, from, compacted, requested, .. } in &observations.compacted_watches
    {
        rule.judge(from < compacted && compacted <= requested, || {
            format!(
                "the watch of {client} from {from} on was cancelled by a compaction at \
                 {compacted}; the highest requested one is {requested}"
            )
        });
    }
    for why in &observations.bad_compactions {
        rule.judge(false, || why.clone());
    }
    if observations.compactions < min_cases.compactions {
        let (made, wanted) = (observations.compactions, min_cases.compactions);
        rule.mark_incomplete(format!("only {made} compactions of the {wanted} wanted were made"));
    }
    rule.note(format!(
        "{} compactions, {} watches cancelled by them",
        observations.compactions,
        observations.compacted_watches.len()
    ));
    rule
}
