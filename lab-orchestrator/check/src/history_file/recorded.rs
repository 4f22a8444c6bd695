//! Judges the lab's own `history.jsonl` by the same checks as a run.
//!
//! The answers in this file have revisions, so these checks need no search for an order. The checks
//! get each line as an event. The number of the event is the number of the line.
//!
//! A run can replace its cluster by another one:
//!
//! - After *start over* the numbers of the operations begin again, and the checks judge each
//!   cluster separately.
//! - After a restore from a snapshot the numbers continue, but later answers name another cluster.
//!   The file does not say which writes the snapshot contained, so the result is *unknown*.
//! - Files of earlier versions do not name the clusters. In these files, a write that was answered
//!   in a lower term than an earlier write shows that the cluster may have been replaced. Then a
//!   violation is not certain, and the result is *unknown*.

use std::collections::{BTreeMap, BTreeSet};

use crate::{AppendOrder, Check, Linearizable, SetComplete};
use lab_protocol::mix::{LISTS, SETS};
use lab_protocol::{
    Call, CheckResult, ClientNo, Event, Judgement, MemberNo, Numbered, OpId, Outcome,
};
use serde_json::{Map, Value, json};

use crate::history_file::entry::{EntryType, InputError};

/// Returns whether the first line has the fields that only the lab writes.
pub(crate) fn is_recorded(text: &str) -> bool {
    let first = text.trim_start().lines().next().unwrap_or_default();
    first.starts_with('{') && ["\"op\"", "\"time_micros\""].iter().all(|name| first.contains(name))
}

/// Judges the history of a run. Each check gives one result.
pub(crate) fn checks(text: &str) -> Result<Vec<CheckResult>, InputError> {
    let mut checks: Vec<Box<dyn Check>> = vec![Box::new(Linearizable::new(1))];
    // The names of the keys show which kinds of objects the file has.
    if text.contains(&format!("\"{SETS}")) {
        checks.push(Box::new(SetComplete::new(1)));
    }
    if text.contains(&format!("\"{LISTS}")) {
        checks.push(Box::new(AppendOrder::new(1)));
    }
    let mut clusters = Clusters::default();
    for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty()) {
        let Line { cluster, event } = parse(text).map_err(|cause| InputError::at(line, cause))?;
        let event = Numbered { seq: line as u64, ..event };
        let starts_over = clusters.observe(&event.event, cluster);
        for check in &mut checks {
            if starts_over {
                check.observe(&Numbered { event: run_started(), ..event.clone() });
            }
            check.observe(&event);
        }
    }
    let results = checks.iter().map(|check| clusters.only_if_proven(with_lines(check.verdict())));
    Ok(results.collect())
}

/// Finds out from the lines whether the run replaced its cluster.
#[derive(Default)]
struct Clusters {
    /// The clusters that answers have named since the run began or started over.
    names: BTreeSet<String>,
    /// Whether answers named several clusters although the run did not start over between these
    /// answers.
    has_several: bool,
    /// Whether the file names clusters at all.
    has_names: bool,
    /// The operations that have not ended. For a write, the value is the highest term that was
    /// known when it was sent.
    open: BTreeMap<OpId, Option<u64>>,
    /// All operations since the run began or started over.
    seen: BTreeSet<OpId>,
    /// Highest term in any answer to a write.
    term: u64,
    /// Whether a write was answered in a lower term than an earlier one.
    term_decreased: bool,
}

impl Clusters {
    /// Processes the next line. Returns whether the run started over before this line.
    fn observe(&mut self, event: &Event, cluster: Option<String>) -> bool {
        let mut starts_over = false;
        match event {
            Event::Invoked { op, call, .. } => {
                // The numbers of the operations begin again.
                starts_over = !self.seen.insert(*op);
                if starts_over {
                    self.seen = BTreeSet::from([*op]);
                    self.names.clear();
                    self.open.clear();
                    self.term = 0;
                }
                self.open.insert(*op, call.is_write().then_some(self.term));
            }
            Event::Returned { op, outcome } => {
                let term = match outcome {
                    Outcome::Ok(answer) => answer.term,
                    Outcome::Txn(answer) => answer.term,
                    Outcome::Fail { .. } | Outcome::Info { .. } => 0,
                };
                if let Some(Some(known_term)) = self.open.remove(op)
                    && outcome.is_ok()
                {
                    self.term_decreased |= term < known_term;
                    self.term = self.term.max(term);
                }
            }
            _ => {}
        }
        self.has_names |= cluster.is_some();
        self.names.extend(cluster);
        self.has_several |= self.names.len() > 1;
        starts_over
    }

    /// Returns the result, or *unknown* if the file cannot prove it.
    fn only_if_proven(&self, result: CheckResult) -> CheckResult {
        let why = if self.has_several {
            "several clusters answered, and the file does not tell which writes a restored one had"
                .to_owned()
        } else if !self.has_names && self.term_decreased && result.judgement == Judgement::Invalid {
            format!(
                "{}; but a later write was answered in a lower term, so the run may have replaced its \
                 cluster",
                result.because
            )
        } else {
            return result;
        };
        let because = format!("{why}: judge the run's directory instead");
        CheckResult { judgement: Judgement::Unknown, because, evidence: Vec::new(), ..result }
    }
}

/// Returns the first event of a new cluster. When the checks receive it, they forget the old
/// cluster.
fn run_started() -> Event {
    Event::RunStarted {
        run: String::new(),
        seed: 0,
        version: String::new(),
        engine: String::new(),
        token: String::new(),
        wall_millis: 0,
        members: Vec::new(),
    }
}

/// Adds the lines of the evidence to the reason.
fn with_lines(mut result: CheckResult) -> CheckResult {
    if result.judgement == Judgement::Invalid && !result.evidence.is_empty() {
        result.evidence.sort_unstable();
        result.evidence.dedup();
        let lines: Vec<String> = result.evidence.iter().map(ToString::to_string).collect();
        result.because.push_str(&format!(" (lines {})", lines.join(", ")));
    }
    result
}

struct Line {
    /// The cluster that answered, if the line names it.
    cluster: Option<String>,
    event: Numbered,
}

fn parse(text: &str) -> Result<Line, String> {
    let mut line: Map<String, Value> =
        serde_json::from_str(text).map_err(|error| format!("this is no JSON object: {error}"))?;
    let cluster = match line.remove("cluster") {
        None => None,
        Some(Value::String(name)) => Some(name),
        Some(other) => return Err(format!("`cluster` is {other}, but must be a text")),
    };
    let mut take = |name: &str| line.remove(name).ok_or(format!("the line has no `{name}`"));
    let entry_type = take("type")?;
    let entry_type = entry_type.as_str().and_then(EntryType::named);
    let entry_type = entry_type.ok_or("`type` is none of invoke, ok, fail and info")?;
    let number = |name: &str, value: Value| {
        value.as_u64().ok_or(format!("`{name}` is {value}, but must be a number"))
    };
    let op = OpId(number("op", take("op")?)?);
    let at_micros = number("time_micros", take("time_micros")?)?;
    let f = take("f")?;
    let f = f.as_str().ok_or("`f` is no text")?;
    let value = take("value")?;
    let event = if entry_type == EntryType::Invoke {
        let client = number("process", take("process")?)?;
        let client = ClientNo(client.try_into().map_err(|_| "`process` is too large")?);
        let member = take("member")?;
        let member = member.as_str().and_then(|name| name.strip_prefix('m')?.parse().ok());
        let member = MemberNo(member.ok_or("`member` is no name such as m1")?);
        Event::Invoked { op, client, member, call: call(f, &value)? }
    } else {
        let name = match entry_type {
            EntryType::Fail => "Fail",
            EntryType::Info => "Info",
            EntryType::Ok | EntryType::Invoke if f == "txn" => "Txn",
            EntryType::Ok | EntryType::Invoke => "Ok",
        };
        let outcome: Outcome = serde_json::from_value(json!({ name: value }))
            .map_err(|error| format!("`value` is no outcome of `{f}`: {error}"))?;
        Event::Returned { op, outcome }
    };
    Ok(Line { cluster, event: Numbered { seq: 0, at_micros, event } })
}

/// Returns the call with this name and these arguments. `lease-grant` is `LeaseGrant`.
fn call(f: &str, arguments: &Value) -> Result<Call, String> {
    let name: String = f
        .split('-')
        .map(|word| match word.split_at_checked(1) {
            Some((first, rest)) => first.to_uppercase() + rest,
            None => String::new(),
        })
        .collect();
    serde_json::from_value(json!({ name: arguments }))
        .map_err(|error| format!("this is no call of `{f}`: {error}"))
}
