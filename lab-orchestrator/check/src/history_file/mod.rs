//! Judges a file with the history of a cluster's clients. Another tool may have written the file.
//!
//! ```text
//!  EDN and JSON ────────────► edn ─┐
//!  lines of Jepsen's log ───► log ─┴► operations ─► registers ─► search ─┐
//!                                         │                              ├─► Verdict
//!                                         └───────► collections ─► graph ┤
//!  history.jsonl ─► recorded ─► the checks of scenarios ─────────────────┘
//! ```
//!
//! The kind of the file is recognised by its content. A history of another tool has no revisions,
//! so this module has to find an order of its operations:
//!
//! - **Registers and locks**: a search for an order, key by key. The problem is NP-complete, so
//!   the search has a limit of steps. If it reaches the limit, the result of the key is *unknown*.
//! - **Sets and lists**: each read says which elements came before it, so the order follows from
//!   the reads. The check finds a violation in the reads themselves, or as a cycle in the graph of
//!   the order. This method is exact and needs no limit.
//!
//! In every format, an operation that failed never happened. An operation with the outcome `info`
//! or without a completion may have happened at any time after its invocation, or never.
//!
//! Invariants: no I/O, no clock, no random source. The evidence of a verdict is line numbers.

mod collections;
mod edn;
mod entry;
mod graph;
mod log;
mod operations;
mod recorded;
mod registers;
mod search;
mod text;

pub use entry::InputError;

use clojure_reader::edn::Edn;
use lab_protocol::{CheckResult, Judgement, Verdict};

use entry::Entry;
use operations::{Kind, Operations};

/// Judges the text of a file with a history. `name` is the name in the verdict.
///
/// # Errors
/// The text is not a history, or has an operation that cannot be judged.
pub fn judge(name: &str, text: &str) -> Result<Verdict, InputError> {
    // In a console, `\r` alone also begins a line.
    let with_unix_ends =
        text.contains('\r').then(|| text.replace("\r\n", "\n").replace('\r', "\n"));
    let text = with_unix_ends.as_deref().unwrap_or(text);
    if recorded::is_recorded(text) {
        return Ok(Verdict::of(name, recorded::checks(text)?));
    }
    let is_log = log::is_log(text);
    let plain = if is_log { log::operations(text)? } else { text::plain_edn(text, 1)? };
    let entries = if is_log { log::entries(&plain)? } else { edn::entries(&plain)? };
    entries.iter().try_for_each(Entry::refuse_bare_words)?;
    Ok(Verdict::of(name, vec![check_in_both_orders(entries)?]))
}

/// Judges the entries in the order of their lines, and also in that of their times if it differs.
///
/// Either can be the true one: files can have been joined, and clients can have different clocks.
fn check_in_both_orders(mut entries: Vec<Entry<'_>>) -> Result<CheckResult, InputError> {
    let by_lines = check(&entries)?;
    // An entry without a time stays behind the one before it.
    for position in 1..entries.len() {
        if entries[position].time.is_none() {
            entries[position].time = entries[position - 1].time.clone();
        }
    }
    let Some([earlier, later]) = entries.windows(2).find(|pair| pair[0].time > pair[1].time) else {
        return Ok(by_lines);
    };
    let (earlier, later) = (earlier.line, later.line);
    entries.sort_by(|one, other| one.time.cmp(&other.time));
    // After an error, the times are those of no clock: an operation ends before it begins.
    if !check(&entries).is_ok_and(|by_times| by_times.judgement != by_lines.judgement) {
        return Ok(by_lines);
    }
    let because = format!(
        "line {later} has a lower `time` or `index` than line {earlier}, and the result depends on \
         the order. If all clients had one clock, sort the entries by it. If the order of the lines \
         is the true one, remove these fields"
    );
    let evidence = vec![earlier as u64, later as u64];
    Ok(CheckResult { judgement: Judgement::Unknown, because, evidence, ..by_lines })
}

/// Judges a history without revisions. The kind of its objects decides the check.
fn check(entries: &[Entry<'_>]) -> Result<CheckResult, InputError> {
    let operations = Operations::of(entries)?;
    // Reads of accounts without a transfer would look like reads of a value that was never written.
    if entries.iter().all(|entry| entry.f == "read")
        && let Some(read) = entries.iter().find(|entry| matches!(entry.value, Edn::Map(_)))
    {
        return Err(InputError::at(read.line, registers::BANK));
    }
    let (check, rule, finding) = match operations.kind {
        Kind::Registers | Kind::VersionedRegisters | Kind::Locks => (
            "linearizable",
            "operations happen in one order that agrees with real time",
            registers::judge(&operations)?,
        ),
        Kind::Sets => (
            "set_complete",
            "what was added to a set is in every later read of it",
            collections::judge(&operations)?,
        ),
        Kind::Lists => (
            "append_order",
            "what was appended to a list stays there, in one order",
            collections::judge(&operations)?,
        ),
    };
    let Finding { judgement, because, evidence } = finding;
    let (check, rule) = (check.into(), rule.into());
    Ok(CheckResult { check, rule, judgement, because, evidence })
}

/// The result of a check, without the check's name. The evidence is line numbers.
struct Finding {
    judgement: Judgement,
    because: String,
    evidence: Vec<u64>,
}

impl Finding {
    fn of(judgement: Judgement, because: impl Into<String>) -> Self {
        Self { judgement, because: because.into(), evidence: Vec::new() }
    }

    /// Returns a finding with the lines that prove it.
    fn with_lines(
        judgement: Judgement,
        because: String,
        lines: impl IntoIterator<Item = usize>,
    ) -> Self {
        let mut evidence: Vec<u64> = lines.into_iter().map(|line| line as u64).collect();
        evidence.sort_unstable();
        evidence.dedup();
        Self { judgement, because, evidence }
    }
}
