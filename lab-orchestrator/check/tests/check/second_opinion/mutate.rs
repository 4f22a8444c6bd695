//! Changes one event or one operation of a journal.

use lab_protocol::{
    Answer, Call, CompareTarget, Event, Numbered, OpId, Outcome, TxnAnswer, TxnOp, TxnResult,
};

use crate::made::Random;

/// The kinds of changes. Some changes can leave a history valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mutation {
    /// The call is different.
    Call,
    /// The revision in an answer's header is different.
    Revision,
    /// The result of a read is different.
    Content,
    /// The number of deleted keys is different.
    Number,
    /// The comparisons of a transaction had the other result.
    Succeeded,
    /// A successful or unknown operation is reported as failed.
    Failed,
    /// A successful operation is reported as unknown.
    Unknown,
    /// An invocation or a return happens earlier or later.
    Moved,
    /// An operation is removed from the journal.
    Removed,
    /// A read-back lacks a key, or has different rows.
    ReadBack,
}

pub(crate) const ALL: [Mutation; 10] = [
    Mutation::Call,
    Mutation::Revision,
    Mutation::Content,
    Mutation::Number,
    Mutation::Succeeded,
    Mutation::Failed,
    Mutation::Unknown,
    Mutation::Moved,
    Mutation::Removed,
    Mutation::ReadBack,
];

/// Changes a journal at a random place. Returns false if no place is suitable.
pub(crate) fn mutate(events: &mut Vec<Numbered>, mutation: Mutation, random: &mut Random) -> bool {
    let first = random.below(events.len());
    let positions = (first..events.len()).chain(0..first);
    let changed = positions.into_iter().any(|position| match mutation {
        Mutation::Moved => move_event(events, position, random),
        Mutation::Removed => remove_operation(events, position),
        Mutation::Call => match &mut events[position].event {
            Event::Invoked { call, .. } => change_call(call, random),
            _ => false,
        },
        Mutation::Revision
        | Mutation::Content
        | Mutation::Number
        | Mutation::Succeeded
        | Mutation::Failed
        | Mutation::Unknown
        | Mutation::ReadBack => change_event(&mut events[position].event, mutation, random),
    });
    for (seq, numbered) in (1..).zip(events) {
        numbered.seq = seq;
    }
    changed
}

/// Changes a value, a key or a revision, or makes a serializable read linearizable.
fn change_call(call: &mut Call, random: &mut Random) -> bool {
    match call {
        Call::Put { value, .. } => value.push('x'),
        Call::Get { serializable, .. } if *serializable => *serializable = false,
        Call::Get { key, .. } | Call::Delete { key } => key.push('x'),
        Call::Compact { revision } => *revision = one_off(*revision, random),
        Call::Txn { compare, then, otherwise } => {
            let ops = if random.below(2) == 0 { then } else { otherwise };
            match (compare.first_mut(), ops.first_mut()) {
                (_, Some(TxnOp::Put { lease, .. })) if *lease > 0 => *lease += 1,
                (_, Some(TxnOp::Put { value, .. })) => value.push('x'),
                (_, Some(TxnOp::Delete { keys })) => keys.key.push('x'),
                (Some(compare), _) => match &mut compare.target {
                    CompareTarget::Value(value) => value.push('x'),
                    CompareTarget::Version(number)
                    | CompareTarget::Lease(number)
                    | CompareTarget::CreateRevision(number)
                    | CompareTarget::ModRevision(number) => *number = one_off(*number, random),
                },
                (None, Some(TxnOp::Range { .. }) | None) => return false,
            }
        }
        Call::LeaseGrant { .. }
        | Call::LeaseTimeToLive { .. }
        | Call::LeaseKeepAlive { .. }
        | Call::LeaseRevoke { .. } => return false,
    }
    true
}

/// Changes an answer or a read-back.
fn change_event(event: &mut Event, mutation: Mutation, random: &mut Random) -> bool {
    match (event, mutation) {
        (Event::Returned { outcome, .. }, Mutation::Failed) => {
            let failed = Outcome::Fail { error: "made to fail".into() };
            let had = std::mem::replace(outcome, failed);
            !matches!(had, Outcome::Fail { .. })
        }
        (Event::Returned { outcome, .. }, Mutation::Unknown) => {
            let had = outcome.is_ok();
            if had {
                *outcome = Outcome::Info { error: "made unknown".into() };
            }
            had
        }
        (Event::Returned { outcome: Outcome::Ok(answer), .. }, mutation) => {
            change_answer(answer, mutation, random)
        }
        (Event::Returned { outcome: Outcome::Txn(answer), .. }, mutation) => {
            change_txn_answer(answer, mutation, random)
        }
        (Event::ReadBack(read), Mutation::ReadBack) if !read.rows.is_empty() => {
            let position = random.below(read.rows.len());
            match random.below(4) {
                0 => drop(read.rows.remove(position)),
                1 => read.rows[position].1 = "made up".into(),
                2 => read.rows[position].2 -= 1,
                _ => read.revision = one_off(read.revision, random),
            }
            true
        }
        _ => false,
    }
}

fn change_answer(answer: &mut Answer, mutation: Mutation, random: &mut Random) -> bool {
    match (mutation, &mut answer.value) {
        (Mutation::Revision, _) => answer.revision = one_off(answer.revision, random),
        (Mutation::Number, None) if answer.number > 0 => {
            answer.number = one_off(answer.number, random);
        }
        (Mutation::Content, Some((value, revision))) => match random.below(3) {
            0 => *value = "made up".into(),
            1 => *revision = one_off(*revision, random),
            _ => {
                answer.value = None;
                answer.number = 0;
            }
        },
        _ => return false,
    }
    true
}

fn change_txn_answer(answer: &mut TxnAnswer, mutation: Mutation, random: &mut Random) -> bool {
    match mutation {
        Mutation::Revision => answer.revision = one_off(answer.revision, random),
        Mutation::Succeeded => answer.succeeded = !answer.succeeded,
        Mutation::Number => {
            let number = answer.results.iter_mut().find_map(|result| match result {
                TxnResult::Deleted(number) => Some(number),
                TxnResult::Range(_) | TxnResult::Put => None,
            });
            let Some(number) = number else { return false };
            *number = one_off(*number, random);
        }
        Mutation::Content => {
            let rows = answer.results.iter_mut().find_map(|result| match result {
                TxnResult::Range(rows) if !rows.is_empty() => Some(rows),
                TxnResult::Range(_) | TxnResult::Deleted(_) | TxnResult::Put => None,
            });
            let Some(rows) = rows else { return false };
            let position = random.below(rows.len());
            let row = &mut rows[position];
            match random.below(7) {
                0 => row.value = "made up".into(),
                1 => row.mod_revision = one_off(row.mod_revision, random),
                2 => row.create_revision = one_off(row.create_revision, random),
                3 => row.version = one_off(row.version, random),
                4 => row.lease = one_off(row.lease, random),
                5 => row.key.push('x'),
                _ => drop(rows.remove(position)),
            }
        }
        Mutation::Call
        | Mutation::Failed
        | Mutation::Unknown
        | Mutation::Moved
        | Mutation::Removed
        | Mutation::ReadBack => return false,
    }
    true
}

/// Returns the number plus or minus one, never negative.
fn one_off(number: i64, random: &mut Random) -> i64 {
    if random.below(2) == 0 && number > 0 { number - 1 } else { number + 1 }
}

/// Moves an invocation or a return, but never the return before the invocation. Mostly the
/// invocation and the return are then next to each other. Such an operation overlaps no other one,
/// so its place in the order is fixed.
fn move_event(events: &mut Vec<Numbered>, position: usize, random: &mut Random) -> bool {
    let (op, is_invocation) = match events[position].event {
        Event::Invoked { op, .. } => (op, true),
        Event::Returned { op, .. } => (op, false),
        _ => return false,
    };
    let counterpart = events
        .iter()
        .enumerate()
        .position(|(other, numbered)| other != position && op_of(&numbered.event) == Some(op));
    let (least, most) = match (counterpart, is_invocation) {
        (Some(end), true) => (0, end - 1),
        (Some(call), false) => (call + 1, events.len() - 1),
        (None, _) => (0, events.len() - 1),
    };
    let to = match (random.below(4), is_invocation) {
        (0, _) => least + random.below(most + 1 - least),
        (_, true) => most,
        (_, false) => least,
    };
    let event = events.remove(position);
    events.insert(to, event);
    to != position
}

/// Removes an operation that may have written, with its return.
fn remove_operation(events: &mut Vec<Numbered>, position: usize) -> bool {
    let Event::Invoked { op, ref call, .. } = events[position].event else { return false };
    let writes = !matches!(call, Call::Compact { .. }) && call.is_write();
    if writes {
        events.retain(|numbered| op_of(&numbered.event) != Some(op));
    }
    writes
}

fn op_of(event: &Event) -> Option<OpId> {
    match event {
        Event::Invoked { op, .. } | Event::Returned { op, .. } => Some(*op),
        _ => None,
    }
}
