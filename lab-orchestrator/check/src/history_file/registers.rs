//! Judges registers: the operations on each key happen in one order that agrees with real time.
//!
//! A register begins without a value. Its operations are Jepsen's `read`, `write` and `cas`, and
//! `get`, `put` and `append` of Porcupine's key-value store, where a missing key reads as an empty
//! string. A lock is a register that `acquire` sets and `release` clears.

use std::collections::{BTreeMap, BTreeSet};

use clojure_reader::edn::Edn;
use lab_protocol::Judgement;

use crate::history_file::Finding;
use crate::history_file::entry::InputError;
use crate::history_file::operations::{End, Kind, Operation, Operations, pair, shortened};
use crate::history_file::search::{Effect, SearchResult, Step, Update, search};

/// Maximum number of nodes that the search visits for one key: some seconds of work, and at most a
/// few hundred megabytes.
const MAX_NODES: usize = 1_000_000;

/// One register with its operations, in the order of their invocation.
#[derive(Default)]
struct Register<'a> {
    /// Operations that happened or may have happened, with their effect.
    steps: Vec<(&'a Operation<'a>, Step)>,
    /// Operations that failed, with the effect that they would have had.
    failed: Vec<(&'a Operation<'a>, Effect)>,
}

/// Judges all keys, and returns the result of the worst one.
pub(crate) fn judge(operations: &Operations<'_>) -> Result<Finding, InputError> {
    let mut registers: BTreeMap<&Edn<'_>, Register<'_>> = BTreeMap::new();
    let is_key_value_store =
        operations.all.iter().any(|operation| matches!(operation.f, "get" | "put" | "append"));
    for operation in &operations.all {
        let register = registers.entry(operation.key).or_default();
        let effect = match operations.kind {
            Kind::Locks => Some(lock_effect(operation)?),
            Kind::VersionedRegisters => versioned_effect(operation)?,
            _ => effect(operation, is_key_value_store)?,
        };
        let Some(effect) = effect else { continue };
        if let End::Fail = operation.end {
            register.failed.push((operation, effect));
        } else {
            let step = Step { effect, from: operation.from, until: operation.until };
            register.steps.push((operation, step));
        }
    }
    let (mut writes, mut reads) = (0, 0);
    let mut undecided = None;
    for register in registers.values() {
        match register.judge(MAX_NODES) {
            Some(finding) if finding.judgement == Judgement::Invalid => return Ok(finding),
            finding => undecided = undecided.or(finding),
        }
        for (_, step) in register.steps.iter().filter(|(_, step)| step.until != usize::MAX) {
            match step.effect {
                Effect::Read(_) => reads += 1,
                _ => writes += 1,
            }
        }
    }
    let count = registers.len();
    let (counted, is_too_few) = match operations.kind {
        Kind::Locks => (format!("{writes} operations on {count} locks"), writes < 2),
        _ => (
            format!("{writes} writes and {reads} reads of {count} registers"),
            writes == 0 || reads == 0,
        ),
    };
    Ok(match undecided {
        Some(finding) => finding,
        None if is_too_few => {
            Finding::of(Judgement::Unknown, format!("{counted} do not show an order"))
        }
        None => Finding::of(Judgement::Valid, format!("{counted} in one order")),
    })
}

fn lock_effect(operation: &Operation<'_>) -> Result<Effect, InputError> {
    let held = || Some("a holder".to_owned());
    match (operation.f, operation.argument) {
        ("acquire", Edn::Nil) => Ok(Effect::Cas(None, held())),
        ("release", Edn::Nil) => Ok(Effect::Cas(held(), None)),
        _ => Err(operation.input_error(
            "locks have :acquire and :release without a value; name a lock in `:key`",
        )),
    }
}

fn versioned_effect(operation: &Operation<'_>) -> Result<Option<Effect>, InputError> {
    let wrong = || {
        operation.completion_error("a register with versions has :read and :write [version value], and :cas [version [old new]]")
    };
    let [_, argument] = pair(operation.argument).ok_or_else(wrong)?;
    let answer = match operation.end {
        End::Ok(answer) => Some(pair(answer).ok_or_else(wrong)?),
        End::Fail | End::Unknown => None,
    };
    let version = if let Some([Edn::Int(version), _]) = answer { Some(*version) } else { None };
    let update = |old: Option<&Edn<'_>>, new: &Edn<'_>| {
        Effect::Update(Update { version, old: old.map(Edn::to_string), new: new.to_string() })
    };
    Ok(Some(match (operation.f, answer, pair(argument)) {
        ("read", None, _) => return Ok(None),
        ("read", Some([Edn::Nil | Edn::Int(0), Edn::Nil]), _) => Effect::Read(None),
        ("read", Some([Edn::Int(version), value]), _) => {
            Effect::Read(Some(format!("[{version} {value}]")))
        }
        ("write", ..) => update(None, argument),
        ("cas", _, Some([old, new])) => update(Some(old), new),
        _ => return Err(wrong()),
    }))
}

/// Returns the effect of an operation; `None` for a read without a result.
fn effect(
    operation: &Operation<'_>,
    is_key_value_store: bool,
) -> Result<Option<Effect>, InputError> {
    let value = |value: &Edn<'_>| match value {
        Edn::Nil => None,
        Edn::Str(text) if is_key_value_store && text.is_empty() => None,
        Edn::Str(text) => Some(text.to_string()),
        // In Clojure a list equals the vector of its elements.
        Edn::List(parts) => Some(Edn::Vector(parts.clone()).to_string()),
        other => Some(other.to_string()),
    };
    Ok(Some(match (operation.f, operation.argument) {
        ("read" | "get", _) => match operation.end {
            End::Ok(found) => Effect::Read(value(found)),
            End::Fail | End::Unknown => return Ok(None),
        },
        ("write" | "put", Edn::Nil) if matches!(operation.end, End::Ok(Edn::Int(_))) => {
            return Err(operation.input_error(
                "this writes nil, but its completion has a number: put the written value into both",
            ));
        }
        ("write" | "put", argument) => Effect::Write(value(argument)),
        ("cas", Edn::Vector(pair)) if pair.len() == 2 => {
            Effect::Cas(value(&pair[0]), value(&pair[1]))
        }
        ("cas", other) => {
            return Err(operation.input_error(format!("`:cas` needs [old new], found {other}")));
        }
        ("append", Edn::Str(text)) => Effect::Append(text.to_string()),
        ("append", other) => {
            let cause = format!("`:append` to a register needs a string, found {other}");
            return Err(operation.input_error(cause));
        }
        ("transfer", _) => {
            return Err(operation.input_error(BANK));
        }
        (other, _) => {
            let cause = format!(
                "`:{other}` is unknown; registers have :read, :write, :cas, :get, :put and \
                 :append, locks :acquire and :release, sets :add and :read, lists :txn"
            );
            return Err(operation.input_error(cause));
        }
    }))
}

pub(crate) const BANK: &str = "this is the model `bank`, which the lab cannot judge";

impl Register<'_> {
    /// Returns the reason for which the register is invalid or unknown; `None` if there is an
    /// order.
    fn judge(&self, limit: usize) -> Option<Finding> {
        let read: BTreeSet<&str> =
            self.steps.iter().filter_map(|(_, step)| found_value(step)).collect();
        // A write with unknown outcome matters only if its value was read, alone or with text that
        // was appended later.
        let may_be_read = |step: &Step| match &step.effect {
            Effect::Write(Some(new)) | Effect::Cas(_, Some(new)) => {
                read.iter().any(|value| value.starts_with(new.as_str()))
            }
            Effect::Append(text) => read.iter().any(|value| value.contains(text.as_str())),
            Effect::Write(None) | Effect::Cas(_, None) | Effect::Read(_) | Effect::Update(_) => {
                true
            }
        };
        let kept =
            self.steps.iter().filter(|(_, step)| step.until != usize::MAX || may_be_read(step));
        let (operations, steps): (Vec<_>, Vec<_>) = kept.cloned().unzip();
        let (blocked, values) = match search(&steps, None, limit) {
            SearchResult::Order => return None,
            SearchResult::Undecided => return Some(undecided(operations[0], limit)),
            SearchResult::NoOrder { blocked, values } => (blocked, values),
        };
        if let Some(initial) = self.unwritten_value()
            && let SearchResult::Order = search(&steps, Some(initial), limit)
        {
            let because = format!(
                "no operation wrote {initial}, which {} found: there is an order only if the \
                 register began with it; then put the write of {initial} in front of the history",
                operations[blocked].describe()
            );
            return Some(Finding::with_lines(
                Judgement::Unknown,
                because,
                operations[blocked].lines(),
            ));
        }
        Some(self.violation(operations[blocked], &steps[blocked], &values))
    }

    /// Returns the value that was read although no operation tried to write it; `None` if there is
    /// no such value, or more than one.
    fn unwritten_value(&self) -> Option<&str> {
        let failed = self.failed.iter().map(|(_, effect)| effect);
        let all = || self.steps.iter().map(|(_, step)| &step.effect).chain(failed.clone());
        let written: BTreeSet<&str> = all().filter_map(new_value).collect();
        if all().any(|effect| matches!(effect, Effect::Append(_) | Effect::Update(_))) {
            return None;
        }
        let read: BTreeSet<&str> =
            self.steps.iter().filter_map(|(_, step)| found_value(step)).collect();
        let mut unwritten = read.difference(&written);
        let first = unwritten.next()?;
        unwritten.next().is_none().then_some(*first)
    }

    /// Describes the operation that fits in no order, and the operations that it contradicts.
    fn violation(
        &self,
        blocked: &Operation<'_>,
        step: &Step,
        values: &[Option<String>],
    ) -> Finding {
        const SHOWN: usize = 3;
        let mut lines: Vec<usize> = blocked.lines().collect();
        let mut possible = Vec::new();
        for value in values.iter().take(SHOWN) {
            let shown = value.as_deref().map_or("nil".into(), shortened);
            possible.push(match self.writer(value.as_deref(), step) {
                Some(writer) => {
                    lines.extend(writer.lines());
                    format!("{shown} after {}", writer.describe())
                }
                None => format!("{shown} from the beginning"),
            });
        }
        if values.len() > SHOWN {
            possible.push("another value".into());
        }
        let mut because = format!(
            "no order explains {}: the register had {}",
            blocked.describe(),
            possible.join(", or ")
        );
        let found = found_value(step);
        let writes = |effect: &Effect| found.is_some() && new_value(effect) == found;
        let failed = self.failed.iter().find(|(failed, effect)| {
            writes(effect) && failed.from < step.until && self.writer(found, step).is_none()
        });
        if let Some((failed, _)) = failed {
            lines.extend(failed.lines());
            because.push_str(&format!("; {} failed", failed.describe()));
        }
        Finding::with_lines(Judgement::Invalid, because, lines)
    }

    /// Returns the last operation before the end of `blocked` that may have written this value.
    fn writer(&self, value: Option<&str>, blocked: &Step) -> Option<&Operation<'_>> {
        let can_write = |effect: &Effect| match effect {
            Effect::Write(new) | Effect::Cas(_, new) => new.as_deref() == value,
            Effect::Append(text) => value.is_some_and(|value| value.ends_with(text.as_str())),
            Effect::Update(Update { version, new, .. }) => value.is_some_and(|value| {
                value.ends_with(&format!(
                    "{} {new}]",
                    version.map(|it| format!("[{it}")).unwrap_or_default()
                ))
            }),
            Effect::Read(_) => false,
        };
        let is_earlier = |step: &Step| step.from < blocked.until && step.from != blocked.from;
        let mut before = self.steps.iter().rev().filter(|(_, step)| is_earlier(step));
        before.find(|(_, step)| can_write(&step.effect)).map(|(operation, _)| *operation)
    }
}

/// Returns the value that a step found.
fn found_value(step: &Step) -> Option<&str> {
    match &step.effect {
        Effect::Read(value) | Effect::Cas(value, _) => value.as_deref(),
        Effect::Write(_) | Effect::Append(_) | Effect::Update(_) => None,
    }
}

/// Returns the value of the register after this effect, if the effect alone determines it.
fn new_value(effect: &Effect) -> Option<&str> {
    match effect {
        Effect::Write(value) | Effect::Cas(_, value) => value.as_deref(),
        Effect::Read(_) | Effect::Append(_) | Effect::Update(_) => None,
    }
}

/// Returns the result *unknown* for a register whose search reached its limit.
fn undecided(first: &Operation<'_>, limit: usize) -> Finding {
    let because = format!(
        "the search for an order of the operations on the register of {} ended after {limit} steps",
        first.describe()
    );
    Finding::with_lines(Judgement::Unknown, because, first.lines())
}
