//! Gaps: revisions without a known maker, and the operations that may have made them.
//!
//! An *unknown write* is a write of unknown outcome. If a read saw its unique value, the write is
//! *placed* at the revision of the row that the read returned. The remaining gaps must have been
//! made by the remaining unknown writes, or by leases that ended. Each of these may have happened
//! at any revision above its lower bound, the highest revision that was reported before its
//! invocation. Counting from the lowest gap therefore shows exactly whether there are enough writes
//! and leases for the gaps.

use std::collections::{BTreeMap, HashMap, HashSet};

use lab_protocol::{Call, TxnOp, TxnResult};

use super::keys::Keys;
use super::run::{LowerBound, Run, Source, is_unknown_write};
use crate::Violation;
use crate::history::Operation;

/// What is known about the revisions that no acknowledged write made.
pub(crate) struct Gaps<'a> {
    /// Unknown writes whose value was seen: by revision, the write, and the key and value.
    pub(crate) placed: BTreeMap<i64, (Source, &'a str, &'a str)>,
    /// Revisions without a known maker, ascending, up to the first one that nothing could have
    /// made.
    pub(crate) gaps: Vec<i64>,
    /// The first revision that no operation could have made.
    pub(crate) impossible: Option<i64>,
    /// For each key, the possible effects of unknown writes that are not placed.
    pub(crate) possible_changes: Vec<PossibleChange>,
}

/// How gaps may have changed a key: a gap above `put_above` may have written it, and a gap above
/// `deleted_above` may have deleted it. `i64::MAX` means that no gap did.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PossibleChange {
    pub(crate) put_above: i64,
    pub(crate) deleted_above: i64,
}

impl PossibleChange {
    const NEVER: Self = Self { put_above: i64::MAX, deleted_above: i64::MAX };

    fn may_be_put(&mut self, above: i64) {
        self.put_above = self.put_above.min(above);
    }

    fn may_be_deleted(&mut self, above: i64) {
        self.deleted_above = self.deleted_above.min(above);
    }
}

/// Finds the possible makers of all gaps.
pub(crate) fn resolve<'a>(
    run: Run<'a>,
    keys: &Keys<'_>,
    makers: &[(i64, Source)],
) -> Result<Gaps<'a>, Violation> {
    let placed = place_unknown_writes(run, makers)?;
    let is_placed: HashSet<Source> = placed.values().map(|(source, _, _)| *source).collect();
    let mut possible_changes = vec![PossibleChange::NEVER; keys.len()];
    if run.ignores_other_revisions {
        return Ok(Gaps { placed, gaps: Vec::new(), impossible: None, possible_changes });
    }
    let mut lower_bounds = Vec::new();
    let mut leases: BTreeMap<i64, i64> = BTreeMap::new();
    for (position, operation) in run.operations().iter().enumerate() {
        let lower_bound = run.lower_bounds[position].revision;
        for (key, lease) in leased_keys(operation) {
            let since = leases.entry(lease).or_insert(lower_bound);
            *since = lower_bound.min(*since);
            possible_changes[keys.number(key)].may_be_deleted(lower_bound);
        }
        if is_unknown_write(operation) && !is_placed.contains(&Source::Operation(position)) {
            lower_bounds.push(lower_bound);
            record_possible_changes(operation, lower_bound, keys, &mut possible_changes);
        }
    }
    lower_bounds.extend(leases.into_values());
    lower_bounds.sort_unstable();
    let (gaps, impossible) = find_gaps(run, makers, &placed, &lower_bounds);
    Ok(Gaps { placed, gaps, impossible, possible_changes })
}

/// The keys that an operation may attach to a lease, with the lease.
pub(super) fn leased_keys(operation: &Operation) -> impl Iterator<Item = (&str, i64)> {
    let ops = match &operation.call {
        Call::Txn { then, otherwise, .. } if operation.may_have_happened() => {
            then.iter().chain(otherwise)
        }
        // No operations, but an iterator of the same type.
        _ => [].iter().chain(&[]),
    };
    ops.filter_map(|op| match op {
        TxnOp::Put { key, lease, .. } if *lease != 0 => Some((key.as_str(), *lease)),
        TxnOp::Put { .. } | TxnOp::Range { .. } | TxnOp::Delete { .. } => None,
    })
}

/// Records the possible effects of an unknown write on each key. It may have happened at any
/// revision above `lower_bound`.
fn record_possible_changes(
    operation: &Operation,
    lower_bound: i64,
    keys: &Keys<'_>,
    possible_changes: &mut [PossibleChange],
) {
    match &operation.call {
        Call::Put { key, .. } => possible_changes[keys.number(key)].may_be_put(lower_bound),
        Call::Delete { key } => possible_changes[keys.number(key)].may_be_deleted(lower_bound),
        Call::Txn { then, otherwise, .. } => {
            for op in then.iter().chain(otherwise) {
                match op {
                    TxnOp::Put { key, .. } => {
                        possible_changes[keys.number(key)].may_be_put(lower_bound)
                    }
                    TxnOp::Delete { keys: range } => {
                        let possible_changes = possible_changes[keys.within(range)].iter_mut();
                        possible_changes.for_each(|possible| possible.may_be_deleted(lower_bound));
                    }
                    TxnOp::Range { .. } => {}
                }
            }
        }
        // The end of a lease is recorded where keys are attached to it.
        Call::Get { .. }
        | Call::LeaseGrant { .. }
        | Call::LeaseTimeToLive { .. }
        | Call::LeaseKeepAlive { .. }
        | Call::LeaseRevoke { .. }
        | Call::Compact { .. } => {}
    }
}

/// Lists the gaps up to the highest reported revision, and the first one for which no operation is
/// left.
fn find_gaps(
    run: Run<'_>,
    makers: &[(i64, Source)],
    placed: &BTreeMap<i64, (Source, &str, &str)>,
    lower_bounds: &[i64],
) -> (Vec<i64>, Option<i64>) {
    let mut gaps = Vec::new();
    let mut known: Vec<i64> = makers.iter().map(|(revision, _)| *revision).collect();
    known.extend(placed.keys());
    known.sort_unstable();
    let mut next = LowerBound::START.revision + 1;
    for revision in known.into_iter().chain([run.last.revision.saturating_add(1)]) {
        while next < revision {
            if let Some(range) = run.left_out.iter().find(|range| range.contains(&next)) {
                next = range.end;
                continue;
            }
            let candidates = lower_bounds.partition_point(|lower_bound| *lower_bound < next);
            if candidates <= gaps.len() {
                return (gaps, Some(next));
            }
            gaps.push(next);
            next += 1;
        }
        next = revision.saturating_add(1);
    }
    (gaps, None)
}

/// One row in an answer.
#[derive(Clone, Copy)]
struct ReadRow<'a> {
    source: Source,
    key: &'a str,
    value: &'a str,
    /// The revision at which the row was written.
    revision: i64,
    /// The revision of the store in the answer.
    at: i64,
}

/// Places the unknown writes whose values were seen.
fn place_unknown_writes<'a>(
    run: Run<'a>,
    makers: &[(i64, Source)],
) -> Result<BTreeMap<i64, (Source, &'a str, &'a str)>, Violation> {
    let mut writers: HashMap<(&str, &str), Vec<usize>> = HashMap::new();
    for (position, operation) in run.operations().iter().enumerate() {
        if is_unknown_write(operation) {
            operation.each_value(|key, value| {
                writers.entry((key, value)).or_default().push(position);
            });
        }
    }
    let mut placed: BTreeMap<i64, (Source, &'a str, &'a str)> = BTreeMap::new();
    let mut seen_at: HashMap<usize, (i64, Source)> = HashMap::new();
    each_read_row(run, |read_row| {
        let ReadRow { source, key, value, revision, at } = read_row;
        if revision > at {
            let why = format!("saw revision {revision} of {key} at revision {at}");
            return Err(run.violation(source, source, why));
        }
        // The replay checks rows from before the window.
        if revision <= run.begins_at() {
            return Ok(());
        }
        if makers.binary_search_by_key(&revision, |(revision, _)| *revision).is_ok()
            || placed.contains_key(&revision)
        {
            return Ok(());
        }
        let candidates = writers.get(&(key, value)).map_or(&[][..], Vec::as_slice);
        let Some(&writer) =
            candidates.iter().find(|&writer| !seen_at.contains_key(writer)).or(candidates.last())
        else {
            return Err(no_client_wrote(run, read_row));
        };
        let (description, lower_bound) =
            (run.describe(Source::Operation(writer)), run.lower_bounds[writer]);
        if revision <= lower_bound.revision {
            let why = format!(
                "saw {description} at revision {revision}, but {} had returned revision {} before \
                 it was sent",
                run.describe(lower_bound.source),
                lower_bound.revision
            );
            return Err(run.violation(source, Source::Operation(writer), why));
        }
        if let Some((other, earlier)) = seen_at.insert(writer, (revision, source)) {
            let why = format!(
                "saw {description} at revision {revision}, but it had been seen at revision {other}"
            );
            return Err(run.violation(source, earlier, why));
        }
        placed.insert(revision, (Source::Operation(writer), key, value));
        Ok(())
    })?;
    Ok(placed)
}

/// Explains why a row is impossible at a revision without a maker.
fn no_client_wrote(run: Run<'_>, read_row: ReadRow<'_>) -> Violation {
    let ReadRow { source, key, value, revision, .. } = read_row;
    let writer = run.operations().iter().position(|operation| {
        let mut wrote = false;
        operation.each_value(|k, v| wrote |= (k, v) == (key, value));
        wrote
    });
    match writer {
        None => run.violation(source, source, format!("saw a value of {key} that no client wrote")),
        Some(position) => {
            let operation = &run.operations()[position];
            let why = format!(
                "saw {key} of revision {revision}, but {}, which wrote that value, {}",
                operation.describe(),
                operation.describe_outcome()
            );
            run.violation(source, Source::Operation(position), why)
        }
    }
}

/// Calls `visit` for every row in every answer, until it returns an error.
fn each_read_row<'a>(
    run: Run<'a>,
    mut visit: impl FnMut(ReadRow<'a>) -> Result<(), Violation>,
) -> Result<(), Violation> {
    for (position, operation) in run.operations().iter().enumerate() {
        let source = Source::Operation(position);
        if let (Call::Get { key, .. }, Some((_, answer))) =
            (&operation.call, operation.acknowledged())
            && let Some((value, revision)) = &answer.value
        {
            visit(ReadRow { source, key, value, revision: *revision, at: answer.revision })?;
        }
        let Some(answer) = operation.txn_answer() else { continue };
        for result in &answer.results {
            let TxnResult::Range(rows) = result else { continue };
            for row in rows {
                let (revision, at) = (row.mod_revision, answer.revision);
                visit(ReadRow { source, key: &row.key, value: &row.value, revision, at })?;
            }
        }
    }
    for (position, (_, read)) in run.read_backs.iter().enumerate() {
        for (key, value, revision) in &read.rows {
            let source = Source::ReadBack(position);
            visit(ReadRow { source, key, value, revision: *revision, at: read.revision })?;
        }
    }
    Ok(())
}
