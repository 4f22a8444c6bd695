//! Searches for an order of operations (Wing and Gong, *Testing and verifying concurrent objects*,
//! 1993), and remembers the states that it tried (Lowe, *Testing for linearizability*, 2017).
//!
//! Unlike `Linearizable`, the check under test, this search uses no gaps and no replay. It applies
//! each possible next operation to the model store, goes on if the model gives the recorded answer,
//! and steps back if not.
//!
//! ```text
//!  possible next:  an operation invoked before any other remaining operation returned
//!                  an operation that never returned, at any time or never
//!                  the end of a lease that a put may have used
//! ```
//!
//! Serializable reads may be old, and the start of a read-back (the lab reads all keys of a member)
//! is not known. Both count as invoked before everything else. A compaction answers with the
//! revision of a later moment, when other writes may have followed, so its answer is a step of its
//! own.

use std::collections::{BTreeMap, HashMap};

use lab_protocol::{Answer, Call, Event, Numbered, OpId, Outcome, ReadBack, TxnOp, TxnResult};

use crate::made::store::Store;

/// The result of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchResult {
    /// There is an order.
    Possible,
    /// There is no order.
    Impossible,
    /// The search reached its limit of steps.
    Undecided,
}

/// The parts of an answer that the search compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compared {
    /// Everything.
    Whole,
    /// Everything except revisions, as a search for a plain map would.
    Values,
}

/// Searches for an order of all operations in the journal of one cluster.
///
/// # Panics
/// If there are more than 64 operations and leases.
pub(crate) fn search(events: &[Numbered], compared: Compared) -> SearchResult {
    // Without revisions there are many possible orders, so most searches would not end. They are
    // given up early.
    let steps_left = match compared {
        Compared::Whole => 20_000,
        Compared::Values => 2000,
    };
    let mut search =
        Search { steps: collect_steps(events), compared, tried: HashMap::new(), steps_left };
    assert!(search.steps.len() <= 64, "one bit for each");
    match search.can_be_completed(0, &Store::new()) {
        Some(true) => SearchResult::Possible,
        Some(false) => SearchResult::Impossible,
        None => SearchResult::Undecided,
    }
}

/// Something that happened or may have happened, between two events.
struct Step {
    from: u64,
    /// `u64::MAX` while the operation is open.
    until: u64,
    action: Action,
}

enum Action {
    /// A call with its recorded outcome, if there is one.
    Call(Call, Option<Outcome>),
    ReadBack(ReadBack),
    LeaseEnds(i64),
    /// The server fills in the answer of a compaction, with the revision of this moment.
    CompactionAnswer {
        compacted: i64,
        revision: i64,
    },
}

/// Collects the steps of a journal, without failed operations and unanswered reads.
fn collect_steps(events: &[Numbered]) -> Vec<Step> {
    let mut calls: BTreeMap<OpId, (u64, Call)> = BTreeMap::new();
    let mut steps = Vec::new();
    let mut leases: BTreeMap<i64, u64> = BTreeMap::new();
    for Numbered { seq, event, .. } in events {
        match event {
            Event::Invoked { op, call, .. } => {
                if let Call::Txn { then, otherwise, .. } = call {
                    for op in then.iter().chain(otherwise) {
                        if let TxnOp::Put { lease: 1.., .. } = op {
                            leases.entry(lease(op)).or_insert(*seq);
                        }
                    }
                }
                calls.insert(*op, (*seq, call.clone()));
            }
            Event::Returned { op, outcome } => {
                let (from, call) = calls.remove(op).expect("invoked before");
                match outcome {
                    Outcome::Fail { .. } => {}
                    Outcome::Info { .. } => {
                        calls.insert(*op, (from, call));
                    }
                    Outcome::Ok(_) | Outcome::Txn(_) => {
                        let may_be_old = matches!(call, Call::Get { serializable: true, .. });
                        let from = if may_be_old { 0 } else { from };
                        if let (Call::Compact { revision: compacted }, Outcome::Ok(answer)) =
                            (&call, outcome)
                        {
                            let (compacted, revision) = (*compacted, answer.revision);
                            let action = Action::CompactionAnswer { compacted, revision };
                            steps.push(Step { from, until: *seq, action });
                        }
                        let action = Action::Call(call, Some(outcome.clone()));
                        steps.push(Step { from, until: *seq, action });
                    }
                }
            }
            Event::ReadBack(read) => {
                let action = Action::ReadBack(read.as_ref().clone());
                steps.push(Step { from: 0, until: *seq, action });
            }
            _ => {}
        }
    }
    for (from, call) in calls.into_values().filter(|(_, call)| call.is_write()) {
        steps.push(Step { from, until: u64::MAX, action: Action::Call(call, None) });
    }
    for (lease, from) in leases {
        steps.push(Step { from, until: u64::MAX, action: Action::LeaseEnds(lease) });
    }
    steps
}

fn lease(op: &TxnOp) -> i64 {
    match op {
        TxnOp::Put { lease, .. } => *lease,
        TxnOp::Range { .. } | TxnOp::Delete { .. } => 0,
    }
}

struct Search {
    steps: Vec<Step>,
    compared: Compared,
    /// The stores already reached, by the set of steps that led to them.
    tried: HashMap<u64, Vec<Store>>,
    /// The remaining number of steps to try.
    steps_left: u32,
}

impl Search {
    /// Returns whether the steps that are not in `done` have an order from this store on; `None` if
    /// the limit is reached.
    fn can_be_completed(&mut self, done: u64, store: &Store) -> Option<bool> {
        let is_open = |position: usize| done >> position & 1 == 0;
        let rest = (0..self.steps.len()).filter(|&position| is_open(position));
        let first_end = rest.clone().map(|position| self.steps[position].until).min();
        if first_end.is_none_or(|end| end == u64::MAX) {
            return Some(true);
        }
        let candidates: Vec<usize> =
            rest.filter(|&position| Some(self.steps[position].from) < first_end).collect();
        for position in candidates {
            self.steps_left = self.steps_left.checked_sub(1)?;
            let done = done | 1 << position;
            let Some(next) = self.apply_step(position, store) else { continue };
            let tried = self.tried.entry(done).or_default();
            if tried.contains(&next) {
                continue;
            }
            tried.push(next.clone());
            if self.can_be_completed(done, &next)? {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Applies a step. Returns the new store, or `None` if the answer differs or an open step
    /// changes nothing.
    fn apply_step(&self, position: usize, store: &Store) -> Option<Store> {
        let mut next = store.clone();
        match &self.steps[position].action {
            Action::LeaseEnds(lease) => next.expire(*lease),
            Action::ReadBack(read) => return self.matches_read_back(read, store).then_some(next),
            Action::CompactionAnswer { compacted, revision } => {
                let same = self.compared == Compared::Values || store.revision == *revision;
                return (store.compacted >= *compacted && same).then_some(next);
            }
            Action::Call(call @ Call::Compact { .. }, Some(_)) => {
                return next.apply(call).is_ok().then_some(next);
            }
            Action::Call(call, recorded) => {
                let computed = next.apply(call);
                match recorded {
                    Some(recorded)
                        if self.without_ignored_parts(recorded)
                            != self.without_ignored_parts(&computed) =>
                    {
                        return None;
                    }
                    Some(_) => return Some(next),
                    None => {}
                }
            }
        }
        (next != *store).then_some(next)
    }

    fn matches_read_back(&self, read: &ReadBack, store: &Store) -> bool {
        let rows = store.rows.values();
        match self.compared {
            Compared::Whole => {
                let rows = rows.map(|row| (&row.key, &row.value, row.mod_revision));
                read.revision == store.revision
                    && rows.eq(read.rows.iter().map(|(key, value, at)| (key, value, *at)))
            }
            Compared::Values => rows
                .map(|row| (&row.key, &row.value))
                .eq(read.rows.iter().map(|(key, value, _)| (key, value))),
        }
    }

    /// Clears the parts of an answer that are not compared.
    fn without_ignored_parts(&self, outcome: &Outcome) -> Outcome {
        let mut outcome = outcome.clone();
        if self.compared == Compared::Whole {
            return outcome;
        }
        match &mut outcome {
            Outcome::Ok(Answer { revision, value, .. }) => {
                *revision = 0;
                value.iter_mut().for_each(|(_, revision)| *revision = 0);
            }
            Outcome::Txn(answer) => {
                answer.revision = 0;
                for result in &mut answer.results {
                    if let TxnResult::Range(rows) = result {
                        for row in rows {
                            row.mod_revision = 0;
                            row.create_revision = 0;
                        }
                    }
                }
            }
            Outcome::Fail { .. } | Outcome::Info { .. } => {}
        }
        outcome
    }
}
