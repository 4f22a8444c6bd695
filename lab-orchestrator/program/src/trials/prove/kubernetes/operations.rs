//! Converts the history and the answers to the operations and rows that `lab-check` reads.
//!
//! Each revision of the history becomes one acknowledged transaction. So the checks know every
//! change, also those of writes without an answer, of leases and of other clients.
//!
//! All operations begin before the first one returns. The checks therefore compare only their
//! content; `answers_are_fresh` judges their times.

use std::hash::{DefaultHasher, Hasher as _};

use etcd_api::mvccpb::KeyValue;
use lab_check::{Check, Linearizable};
use lab_core::wire::text;
use lab_protocol::{Call, Compare, Event, KeyRange, Outcome, Row, TxnAnswer, TxnOp, TxnResult};

use super::super::journal::Journal;
use super::history::{History, is_put};
use super::observations::Scope;

/// An answered transaction.
pub(super) struct Transaction<'a> {
    /// Name of its client, for the text of a violation.
    pub(super) client: Option<&'a str>,
    pub(super) compare: Vec<Compare>,
    /// Whether the comparisons held.
    pub(super) succeeded: bool,
    /// The operations that were performed, each with its result.
    pub(super) performed: Vec<(TxnOp, TxnResult)>,
    pub(super) revision: i64,
}

impl Transaction<'_> {
    /// Returns a transaction without a client and without comparisons.
    pub(super) fn at(revision: i64, performed: Vec<(TxnOp, TxnResult)>) -> Self {
        Self { client: None, compare: Vec::new(), succeeded: true, performed, revision }
    }
}

/// Returns a transaction for each revision of the history.
pub(super) fn changes<'a>(history: &History) -> Vec<Transaction<'a>> {
    let mut transactions = Vec::new();
    for (&revision, revised) in &history.revisions {
        let mut performed = Vec::new();
        for event in &revised.events {
            let Some(kv) = &event.kv else { continue };
            let key = text(&kv.key);
            // The deletion of a key that does not exist changes nothing. The check of the watches
            // reports its event.
            if is_put(event) {
                let put = TxnOp::Put { key, value: digest(&kv.value), lease: kv.lease };
                performed.push((put, TxnResult::Put));
            } else if history.row_before(&kv.key, revision).is_some() {
                let delete = TxnOp::Delete { keys: KeyRange::one(key) };
                performed.push((delete, TxnResult::Deleted(1)));
            }
        }
        transactions.push(Transaction::at(revision, performed));
    }
    transactions
}

/// Returns the read of a range, with the rows that it found.
pub(super) fn read(scope: &Scope, rows: Vec<Row>) -> (TxnOp, TxnResult) {
    (TxnOp::Range { keys: key_range(scope) }, TxnResult::Range(rows))
}

/// Converts a range.
pub(super) fn key_range(Scope { key, end }: &Scope) -> KeyRange {
    KeyRange { key: text(key), end: (!end.is_empty()).then(|| text(end)) }
}

/// Converts a row. For a server that does not count versions, it gets the version of the history.
pub(super) fn row(kv: &KeyValue, history: &History) -> Row {
    let KeyValue { ref key, ref value, create_revision, mod_revision, mut version, lease } = *kv;
    if !history.counts_versions
        && let Some(written) = history.row_at(key, mod_revision)
    {
        version = written.version;
    }
    Row { key: text(key), value: digest(value), create_revision, mod_revision, version, lease }
}

/// Returns a short text for a value. The checks only compare values, and keep a copy of each.
fn digest(value: &[u8]) -> String {
    let mut hasher = DefaultHasher::new();
    hasher.write(value);
    format!("{:016x}", hasher.finish())
}

/// Appends the transactions to a journal.
pub(super) fn append(journal: &mut Journal<impl Check>, transactions: Vec<Transaction<'_>>) {
    let mut answers = Vec::new();
    for Transaction { client: _, compare, succeeded, performed, revision } in transactions {
        let (ops, results) = performed.into_iter().unzip();
        let (then, otherwise) = if succeeded { (ops, Vec::new()) } else { (Vec::new(), ops) };
        let op = journal.invoke(Call::Txn { compare, then, otherwise });
        answers.push((op, TxnAnswer { revision, term: 0, succeeded, results }));
    }
    for (op, answer) in answers {
        journal.append(Event::Returned { op, outcome: Outcome::Txn(Box::new(answer)) });
    }
}

/// Lets the check `linearizable` replay the transactions. Describes the first answer that
/// contradicts the replay.
pub(super) fn first_contradiction(transactions: Vec<Transaction<'_>>) -> Option<String> {
    let clients: Vec<_> = transactions.iter().map(|transaction| transaction.client).collect();
    let mut journal = Journal::new(Linearizable::new(0).ignoring_other_revisions());
    append(&mut journal, transactions);
    let result = journal.violation()?;
    // The first events are the invocations. The evidence ends with the contradicting operation.
    let client_of = |seq: &u64| *clients.get(usize::try_from(*seq).ok()?.checked_sub(1)?)?;
    Some(match result.evidence.iter().rev().find_map(client_of) {
        Some(client) => format!("{client}: {}", result.because),
        None => result.because,
    })
}
