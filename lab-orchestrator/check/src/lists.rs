//! Append-only lists: no acknowledged append is lost, and all reads agree on one order.
//!
//! `append_order` may say *invalid* in these cases:
//!
//! - A read lacks an element that was acknowledged before the read began.
//! - A read has an element twice, or an element that was never appended.
//! - Two values of a list have their elements in different orders, or a list got shorter.
//!
//! It says *unknown* if:
//! - too few acknowledged elements had to be in a read; or
//! - the run had several clusters.
//!
//! It also says *unknown* instead of *invalid* if the lab's watch did not receive a revision that
//! another client may have made.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::mix::{LIST_SEPARATOR, LISTS};
use lab_protocol::{Call, CheckResult, Event, KeyRange, Numbered, ReportKind, TxnOp};

use crate::history::Operation;
use crate::views::{KeyRead, KeyReads};
use crate::{Check, Finding, Violation};

/// All read and written values of a list are prefixes of the longest one. Each acknowledged element
/// is in every later read exactly once. No read has an element that was never appended, and no list
/// gets shorter. A list is judged only until the first attempt to delete it, or until another
/// client changed it.
///
/// A list is a key under [`LISTS`]. Each append is a transaction that writes the old value and one
/// more element.
#[derive(Clone, Debug)]
pub struct AppendOrder {
    at_least: u32,
    key_reads: KeyReads,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<Violation>,
}

struct Append<'a> {
    /// The new element.
    element: &'a str,
    /// The whole list with the new element at its end.
    value: &'a str,
    operation: &'a Operation,
}

impl Append<'_> {
    fn may_have_happened(&self) -> bool {
        let refused = self.operation.txn_answer().is_some_and(|answer| !answer.succeeded);
        self.operation.may_have_happened() && !refused
    }

    /// The event that acknowledged the append; `None` if the append did not succeed.
    fn acknowledged(&self) -> Option<u64> {
        let appended = self.operation.txn_answer()?.succeeded;
        let (moment, _) = self.operation.returned.as_ref()?;
        appended.then_some(moment.seq)
    }
}

/// A value that a list had at some time between the events `invoked` and `returned`.
struct ListValue<'a> {
    invoked: u64,
    returned: u64,
    value: &'a str,
    /// Describes the operation or the read-back that shows the value.
    description: String,
    evidence: Vec<u64>,
}

#[derive(Default)]
struct ListSummary {
    lists: usize,
    reads: usize,
    /// Acknowledged elements that at least one later read had to contain.
    required: usize,
}

impl AppendOrder {
    /// Unknown with fewer than `at_least` acknowledged appends that a later read had to contain.
    pub fn new(at_least: u32) -> Self {
        Self { at_least, key_reads: KeyReads::default(), violation: None }
    }

    fn evaluate(&self) -> Result<ListSummary, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let mut appends: BTreeMap<&str, Vec<Append<'_>>> = BTreeMap::new();
        for operation in self.key_reads.history.iter() {
            let Call::Txn { then, .. } = &operation.call else { continue };
            for op in then {
                if let TxnOp::Put { key, value, .. } = op
                    && key.starts_with(LISTS)
                {
                    let (_, element) = value.rsplit_once(LIST_SEPARATOR).unwrap_or(("", value));
                    let append = Append { element, value, operation };
                    appends.entry(key).or_default().push(append);
                }
            }
        }
        let mut ends = self.key_reads.deleted_under(LISTS);
        for change in self.key_reads.changes_by_others(LISTS) {
            let before = self.key_reads.last_event_before(change.row.mod_revision);
            ends.push((KeyRange::one(&change.row.key), before));
        }
        let key_reads = self.key_reads.under(LISTS);
        let mut summary = ListSummary::default();
        for (list, appends) in &appends {
            let own_ends = ends.iter().filter(|(keys, _)| keys.contains(list));
            let end = own_ends.map(|(_, seq)| *seq).min().unwrap_or(u64::MAX);
            let reads = key_reads
                .iter()
                .filter(|key_read| key_read.keys.contains(list) && key_read.returned < end);
            let reads: Vec<_> = reads.map(|key_read| read_value(list, key_read)).collect();
            summary.lists += 1;
            summary.reads += reads.len();
            summary.required += check_list(list, appends, reads, end)?;
        }
        Ok(summary)
    }
}

fn read_value<'a>(list: &str, key_read: &'a KeyRead<'_>) -> ListValue<'a> {
    ListValue {
        invoked: key_read.invoked,
        returned: key_read.returned,
        value: key_read.value(list).unwrap_or(""),
        description: key_read.reader.describe(),
        evidence: key_read.evidence(),
    }
}

/// Checks one list up to the event `end`. Returns the number of acknowledged elements
/// that at least one read had to contain.
fn check_list(
    list: &str,
    appends: &[Append<'_>],
    reads: Vec<ListValue<'_>>,
    end: u64,
) -> Result<usize, Violation> {
    let by_element: BTreeMap<&str, &Append<'_>> =
        appends.iter().map(|append| (append.element, append)).collect();
    let mut required = BTreeSet::new();
    for read in &reads {
        let elements: Vec<&str> = read.value.split_terminator(LIST_SEPARATOR).collect();
        let found: BTreeSet<&str> = elements.iter().copied().collect();
        let violation = |why: String, other: Option<&Append<'_>>| {
            let mut evidence = other.map(|append| append.operation.evidence()).unwrap_or_default();
            evidence.extend(&read.evidence);
            Err((why, evidence))
        };
        let reader = &read.description;
        if found.len() < elements.len() {
            return violation(
                format!("{reader} found an element of {list} twice: {}", read.value),
                None,
            );
        }
        for element in &found {
            let Some(append) = by_element.get(element) else {
                return violation(
                    format!("{reader} found {element} in {list}, which no client appended"),
                    None,
                );
            };
            let description = append.operation.describe();
            if !append.may_have_happened() {
                let why = format!(
                    "{reader} found {element} in {list}, but {description} did not append it"
                );
                return violation(why, Some(append));
            }
            if append.operation.invoked.seq > read.returned {
                let why =
                    format!("{reader} found {element} in {list} before {description} was sent");
                return violation(why, Some(append));
            }
        }
        for append in appends {
            if append.acknowledged().is_none_or(|seq| seq > read.invoked) {
                continue;
            }
            required.insert(append.element);
            if !found.contains(append.element) {
                let description = append.operation.describe();
                let why = format!(
                    "{description} was acknowledged, but {reader} did not find its {} in {list}",
                    append.element
                );
                return violation(why, Some(append));
            }
        }
    }
    let written = appends.iter().filter_map(|append| {
        let returned = append.acknowledged().filter(|returned| *returned < end)?;
        Some(ListValue {
            invoked: append.operation.invoked.seq,
            returned,
            value: append.value,
            description: append.operation.describe(),
            evidence: append.operation.evidence(),
        })
    });
    check_order(list, reads.into_iter().chain(written).collect())?;
    Ok(required.len())
}

/// Checks that each value is a prefix of the next longer one, and that later reads are not shorter.
fn check_order(list: &str, mut states: Vec<ListValue<'_>>) -> Result<(), Violation> {
    let violation = |why: String, one: &ListValue<'_>, two: &ListValue<'_>| {
        Err((why, [&one.evidence[..], &two.evidence[..]].concat()))
    };
    states.sort_by_key(|state| state.value.len());
    for pair in states.windows(2) {
        let (short, long) = (&pair[0], &pair[1]);
        let is_prefix = long.value.strip_prefix(short.value).is_some_and(|rest| {
            rest.is_empty() || short.value.is_empty() || rest.starts_with(LIST_SEPARATOR)
        });
        if !is_prefix {
            let why = format!(
                "{list} has two orders: `{}` by {}, `{}` by {}",
                short.value, short.description, long.value, long.description
            );
            return violation(why, short, long);
        }
    }
    // A read that begins after another answer must not see a shorter list.
    let mut returned: Vec<_> =
        states.iter().map(|state| (state.returned, state.value.len())).collect();
    returned.sort_unstable();
    let mut returned = returned.into_iter().peekable();
    states.sort_by_key(|state| state.invoked);
    let mut longest = 0;
    for state in &states {
        while let Some((_, length)) = returned.next_if(|(returned, _)| *returned < state.invoked) {
            longest = longest.max(length);
        }
        if state.value.len() < longest {
            let earlier = states
                .iter()
                .find(|other| other.returned < state.invoked && other.value.len() == longest)
                .expect("an earlier value has this length");
            let why = format!(
                "{} found {list} shorter than {} had before it",
                state.description, earlier.description
            );
            return violation(why, earlier, state);
        }
    }
    Ok(())
}

impl Check for AppendOrder {
    fn name(&self) -> &'static str {
        "append_order"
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
                    let cases = "acknowledged appends that a later read had to have";
                    Finding::too_few(summary.required, self.at_least, cases)
                }
                Ok(ListSummary { lists, reads, required }) => Finding::valid(format!(
                    "{required} acknowledged appends to {lists} lists, in one order in {reads} reads"
                )),
            },
        };
        finding.into_result(self.name(), "what was appended to a list stays there, in one order")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::{Script, check};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::node_protocol::ClusterId;
    use lab_protocol::{ChangesSeen, Command, Row, TxnResult, WatchEvent, WatchEventKind};

    const LIST: &str = "w/a/0";

    fn append(script: Script, op: u64, value: &str) -> Script {
        let put = TxnOp::Put { key: LIST.into(), value: value.into(), lease: 0 };
        script.txn(op, 1, vec![], vec![put], vec![])
    }

    fn appended(script: Script, op: u64, value: &str) -> Script {
        let revision = i64::try_from(op).expect("small") + 1;
        append(script, op, value).txn_answer(op, revision, true, vec![TxnResult::Put])
    }

    fn read(script: Script, op: u64, value: &str) -> Script {
        let rows = match value {
            "" => vec![],
            value => vec![Row { key: LIST.into(), value: value.into(), ..Row::default() }],
        };
        let then = vec![TxnOp::Range { keys: KeyRange::one(LIST) }];
        let results = vec![TxnResult::Range(rows)];
        script.txn(op, 2, vec![], then, vec![]).txn_answer(op, 9, true, results)
    }

    fn two_appends() -> Script {
        appended(appended(Script::new(3), 1, "x"), 2, "x,y")
    }

    fn judge(script: Script, judgement: lab_protocol::Judgement, because_has: &str) {
        check(&mut AppendOrder::new(1), script, judgement, because_has);
    }

    #[test]
    fn a_list_that_grows_is_valid() {
        judge(two_appends(), Unknown, "0 acknowledged appends");
        judge(read(two_appends(), 3, "x,y"), Valid, "2 acknowledged appends to 1 lists");
        let unknown = || append(two_appends(), 4, "x,y,z").info(4);
        judge(read(unknown(), 3, "x,y"), Valid, "2 acknowledged");
        judge(read(unknown(), 3, "x,y,z"), Valid, "2 acknowledged");
    }

    #[test]
    fn a_lost_append_is_found() {
        judge(
            read(two_appends(), 3, "x"),
            Invalid,
            "operation 2 (transaction through m1) was acknowledged",
        );
        judge(read(two_appends(), 3, ""), Invalid, "did not find its x");
        judge(
            two_appends().asked(Command::ReadBack).read_back(3, 3, &[(LIST, "x", 2)]),
            Invalid,
            "reading back m3",
        );
    }

    #[test]
    fn an_unknown_or_repeated_element_is_found() {
        judge(read(two_appends(), 3, "x,y,q"), Invalid, "q in w/a/0, which no client appended");
        judge(read(two_appends(), 3, "x,y,y"), Invalid, "twice");
        let refused = append(two_appends(), 4, "x,y,z").txn_answer(4, 3, false, vec![]);
        judge(read(refused, 3, "x,y,z"), Invalid, "operation 4 (transaction through m1) did not");
        judge(append(read(two_appends(), 3, "x,y,z"), 4, "x,y,z"), Invalid, "before operation 4");
    }

    #[test]
    fn two_orders_are_found() {
        let open = |script| append(append(script, 4, "x,y,a"), 5, "x,y,b");
        let both = read(read(open(two_appends()), 6, "x,y,a,b"), 7, "x,y,b,a");
        judge(both, Invalid, "w/a/0 has two orders");
        // Two appends to the same old value were both acknowledged.
        let results = || vec![TxnResult::Put];
        let forked =
            open(two_appends()).txn_answer(4, 4, true, results()).txn_answer(5, 5, true, results());
        judge(forked, Invalid, "two orders");
        let shorter = read(read(append(two_appends(), 4, "x,y,z").info(4), 6, "x,y,z"), 7, "x,y");
        judge(shorter, Invalid, "shorter than operation 6");
        // `y` is a prefix of `yy`, but they are different elements.
        judge(read(appended(two_appends(), 4, "x,yy"), 6, "x,y"), Invalid, "");
    }

    #[test]
    fn elements_of_a_deleted_list_are_not_required() {
        let deleted = read(two_appends(), 3, "x,y").invoke(4, 1, Call::Delete { key: LIST.into() });
        judge(read(deleted, 5, ""), Valid, "2 acknowledged");
    }

    /// Regression: such a list was not judged at all. Beside a second client, too few appends were
    /// left, and the verdict was unknown.
    #[test]
    fn a_list_is_judged_until_another_client_changes_it() {
        // The third append makes revision 5, and the other client revision 6.
        let run = |first_read: &str| {
            let script = appended(read(two_appends(), 3, first_read), 4, "x,y,z");
            let (key, value) = (LIST.to_owned(), "theirs".to_owned());
            let row = Row { key, value, mod_revision: 6, ..Row::default() };
            let unexplained = vec![WatchEvent { kind: WatchEventKind::Put, row, prev: None }];
            let cluster = ClusterId(1);
            let report = ChangesSeen { cluster, first: 2, last: 9, unexplained, compacted: None };
            read(script, 5, "theirs").then(Event::ChangesSeen(Box::new(report)))
        };
        judge(run("x,y"), Valid, "2 acknowledged");
        judge(run("x"), Invalid, "did not find its y");
    }
}
