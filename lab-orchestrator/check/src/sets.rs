//! Sets: every acknowledged element is in every later read, and no read has an element that was
//! never added.
//!
//! `set_complete` may say *invalid* if:
//! - a read of a whole set lacks an element that was acknowledged before the read began;
//! - it has an element that no client had sent or whose put failed; or
//! - it has an element with a different value.
//!
//! It says *unknown* if:
//! - too few acknowledged elements had to be in a read; or
//! - the run had several clusters.
//!
//! It also says *unknown* instead of *invalid* if the lab's watch did not receive a revision that
//! another client may have made.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::mix::{SETS, set_prefix};
use lab_protocol::{Call, CheckResult, Event, Numbered, ReportKind, WatchEvent, WatchEventKind};

use crate::history::Operation;
use crate::views::{KeyRead, KeyReads};
use crate::{Check, Finding, Violation};

/// Every acknowledged element of a set is in each read that began later, and no read has an element
/// that cannot have been added. A set is judged only until the first attempt to delete it, and not
/// at all if another client changed it.
///
/// Each element is a put of its own key under [`SETS`].
#[derive(Clone, Debug)]
pub struct SetComplete {
    at_least: u32,
    key_reads: KeyReads,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

#[derive(Default)]
struct Set<'a> {
    elements: BTreeMap<&'a str, &'a Operation>,
    /// The event of the first attempt to delete the set. 0 if another client changed the set, so
    /// that no read of it is judged.
    deleted: Option<u64>,
}

impl Set<'_> {
    /// Returns whether a change puts an element with the value that the lab's client gave it. Such
    /// a change does not change the set. If a member reports wrong revisions, the watch receives
    /// such changes, but the set must be judged all the same.
    fn has_element(&self, change: &WatchEvent) -> bool {
        change.kind == WatchEventKind::Put
            && self.elements.get(change.row.key.as_str()).is_some_and(
                |add| matches!(&add.call, Call::Put { value, .. } if *value == change.row.value),
            )
    }
}

struct SetSummary {
    reads: usize,
    sets: usize,
    /// Acknowledged elements that at least one later read had to contain.
    required: usize,
}

impl SetComplete {
    /// Unknown with fewer than `at_least` acknowledged elements that a later read had to contain.
    pub fn new(at_least: u32) -> Self {
        Self { at_least, key_reads: KeyReads::default(), violation: None }
    }

    fn evaluate(&self) -> Result<SetSummary, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let mut sets: BTreeMap<&str, Set<'_>> = BTreeMap::new();
        for operation in self.key_reads.history.iter() {
            if let Call::Put { key, .. } = &operation.call
                && let Some(set) = set_prefix(key)
            {
                sets.entry(set).or_default().elements.insert(key, operation);
            }
        }
        for (keys, seq) in self.key_reads.deleted_under(SETS) {
            for (name, set) in &mut sets {
                if keys.contains(name) || keys.key.starts_with(name) {
                    set.deleted = Some(set.deleted.map_or(seq, |earlier| earlier.min(seq)));
                }
            }
        }
        // The time of another client's change is not known, so the set is not judged at all.
        for change in self.key_reads.changes_by_others(SETS) {
            let key = change.row.key.as_str();
            if let Some(set) = set_prefix(key).and_then(|name| sets.get_mut(name))
                && !set.has_element(&change)
            {
                set.deleted = Some(0);
            }
        }
        let mut summary = SetSummary { reads: 0, sets: sets.len(), required: 0 };
        // Elements that at least one read had to contain.
        let mut required = BTreeSet::new();
        for key_read in self.key_reads.under(SETS) {
            for (name, set) in &sets {
                // `~` sorts after the names of all elements.
                let covers_set =
                    key_read.keys.contains(name) && key_read.keys.contains(&format!("{name}~"));
                if !covers_set || set.deleted.is_some_and(|seq| seq < key_read.returned) {
                    continue;
                }
                summary.reads += 1;
                check_read(name, set, &key_read, &mut required)?;
            }
        }
        summary.required = required.len();
        Ok(summary)
    }
}

/// Compares a read of a whole set with the elements that it must and may contain.
fn check_read<'a>(
    name: &str,
    set: &Set<'a>,
    key_read: &KeyRead<'_>,
    required: &mut BTreeSet<&'a str>,
) -> Result<(), Violation> {
    let found: BTreeMap<_, _> =
        key_read.rows.iter().filter(|(key, _)| key.starts_with(name)).copied().collect();
    for (key, add) in &set.elements {
        let was_added_before =
            add.acknowledged().is_some_and(|(moment, _)| moment.seq < key_read.invoked);
        if !was_added_before {
            continue;
        }
        required.insert(*key);
        if !found.contains_key(key) {
            let mut evidence = add.evidence();
            evidence.extend(key_read.evidence());
            let why = format!("{} was acknowledged, but {} did not find it", add.describe(), {
                key_read.reader.describe()
            });
            return Err((why, evidence));
        }
    }
    for (key, value) in found {
        let reader = key_read.reader.describe();
        let (why, mut evidence) = match set.elements.get(key) {
            None => (format!("{reader} found {key}, which no client added"), vec![]),
            Some(add) if !add.may_have_happened() => (
                format!("{reader} found {key}, but {} {}", add.describe(), add.describe_outcome()),
                add.evidence(),
            ),
            Some(add) if add.invoked.seq > key_read.returned => {
                (format!("{reader} found {key} before {} was sent", add.describe()), add.evidence())
            }
            Some(add) => match &add.call {
                Call::Put { value: written, .. } if written != value => {
                    (format!("{reader} found another value of {key}"), add.evidence())
                }
                _ => continue,
            },
        };
        evidence.extend(key_read.evidence());
        return Err((why, evidence));
    }
    Ok(())
}

impl Check for SetComplete {
    fn name(&self) -> &'static str {
        "set_complete"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.evaluate().err();
        }
        self.key_reads.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let finding = match self.key_reads.finding_for_several_clusters() {
            Some(unknown) => unknown,
            None => match self.evaluate() {
                Err((why, evidence)) => {
                    Finding::contradiction(why, evidence, self.key_reads.first_hidden())
                }
                Ok(summary) if summary.required < self.at_least as usize => {
                    let cases = "acknowledged elements that a later read had to have";
                    Finding::too_few(summary.required, self.at_least, cases)
                }
                Ok(SetSummary { reads, sets, required }) => Finding::valid(format!(
                    "{required} acknowledged elements of {sets} sets were in each of {reads} reads \
                     that began later"
                )),
            },
        };
        finding.into_result(self.name(), "what was added to a set is in every later read of it")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::mix::set_range;
    use lab_protocol::node_protocol::ClusterId;
    use lab_protocol::{ChangesSeen, Command, Row, TxnOp, TxnResult};

    fn row((key, at): (&str, i64)) -> Row {
        Row {
            key: key.to_owned(),
            value: format!("v{at}"),
            create_revision: at,
            mod_revision: at,
            version: 1,
            lease: 0,
        }
    }

    fn read(script: Script, op: u64, revision: i64, rows: &[(&str, i64)]) -> Script {
        let result = TxnResult::Range(rows.iter().copied().map(row).collect());
        let then = vec![TxnOp::Range { keys: set_range("0") }];
        script.txn(op, 1, vec![], then, vec![]).txn_answer(op, revision, true, vec![result])
    }

    /// Element a at revision 2, b at revision 3.
    fn a_and_b() -> Script {
        let script = Script::new(3).put(1, 1, "w/s/0/a", "v2").ok(1, 2, None);
        script.put(2, 2, "w/s/0/b", "v3").ok(2, 3, None)
    }

    fn judge(script: Script, judgement: lab_protocol::Judgement, because_has: &str) {
        check(&mut SetComplete::new(1), script, judgement, because_has);
    }

    const A: (&str, i64) = ("w/s/0/a", 2);
    const B: (&str, i64) = ("w/s/0/b", 3);

    #[test]
    fn a_complete_set_is_valid_and_a_set_without_reads_is_unknown() {
        judge(a_and_b(), Unknown, "0 acknowledged elements");
        judge(read(a_and_b(), 3, 3, &[A, B]), Valid, "2 acknowledged elements");
        // An element added during the read, or with unknown outcome, may be missing.
        let open = || a_and_b().put(4, 1, "w/s/0/c", "v4");
        judge(read(open(), 3, 3, &[A, B]), Valid, "2 acknowledged");
        judge(read(open(), 3, 4, &[A, B, ("w/s/0/c", 4)]), Valid, "2 acknowledged");
    }

    #[test]
    fn a_missing_element_is_found() {
        judge(read(a_and_b(), 3, 3, &[A]), Invalid, "operation 2 (put w/s/0/b through m2)");
        let back = a_and_b().asked(Command::ReadBack).read_back(2, 3, &[("w/s/0/a", "v2", 2)]);
        judge(back, Invalid, "reading back m2 did not find it");
    }

    #[test]
    fn an_element_that_no_client_added_is_found() {
        let extra = read(a_and_b(), 3, 4, &[A, B, ("w/s/0/c", 4)]);
        judge(extra.clone(), Invalid, "found w/s/0/c, which no client added");
        let failed = a_and_b().put(4, 1, "w/s/0/c", "v4").fail(4);
        judge(read(failed, 3, 4, &[A, B, ("w/s/0/c", 4)]), Invalid, "failed: refused");
        judge(extra.put(4, 1, "w/s/0/c", "v4").ok(4, 4, None), Invalid, "before operation 4");
        judge(read(a_and_b(), 3, 3, &[A, ("w/s/0/b", 9)]), Invalid, "another value of w/s/0/b");
    }

    #[test]
    fn elements_of_a_deleted_set_are_not_required() {
        let dropped = |script: Script| {
            let then = vec![TxnOp::Delete { keys: set_range("0") }];
            script.txn(5, 1, vec![], then, vec![])
        };
        judge(read(dropped(read(a_and_b(), 3, 3, &[A, B])), 4, 4, &[]), Valid, "2 acknowledged");
        judge(read(dropped(a_and_b()), 4, 4, &[]), Unknown, "0 acknowledged");
        // A failed delete has deleted nothing.
        judge(read(dropped(a_and_b()).fail(5), 4, 4, &[]), Invalid, "did not find it");
        // A delete in another set does not matter.
        let other = a_and_b().invoke(5, 1, Call::Delete { key: "w/s/01/a".into() }).info(5);
        judge(read(other, 4, 4, &[]), Invalid, "did not find it");
    }

    #[test]
    fn a_set_is_judged_unless_another_client_changed_it() {
        // The watch received a put of element b at a revision that no answer has.
        let seen = |value: &str| {
            let row = Row { value: value.to_owned(), ..row(("w/s/0/b", 7)) };
            let unexplained = vec![WatchEvent { kind: WatchEventKind::Put, row, prev: None }];
            let cluster = ClusterId(1);
            let report = ChangesSeen { cluster, first: 2, last: 9, unexplained, compacted: None };
            a_and_b().then(Event::ChangesSeen(Box::new(report)))
        };
        judge(read(seen("v3"), 3, 3, &[A]), Invalid, "operation 2 (put w/s/0/b through m2)");
        judge(read(seen("theirs"), 3, 3, &[A]), Unknown, "0 acknowledged elements");
    }
}
