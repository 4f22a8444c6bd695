//! Checks that a history gets the same verdict in Jepsen's, Porcupine's and the lab's own format.
//!
//! The histories are generated: a small store performs operations of several clients at random
//! times, so each history has an order. Half of the histories also get a read that contradicts an
//! acknowledged write.

use std::fmt::Write as _;

use lab_check::history_file::judge;
use lab_protocol::mix::{LIST_SEPARATOR, LISTS, REGISTERS, SETS, set_range};
use lab_protocol::{Answer, Call, Judgement, Outcome, Row, TxnAnswer, TxnOp, TxnResult};
use serde_json::{Value, json};

const HISTORIES: u64 = 100;
const KEYS: u64 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Register,
    Set,
    List,
}

/// The content of an object: each value with its revision, in the order of the writes.
type Content = Vec<(u64, i64)>;

/// An operation of a client.
struct Operation {
    process: u64,
    key: u64,
    /// The value of a write; `None` for a read.
    writes: Option<u64>,
    /// Type of the completion: `ok`, `fail` or `info`.
    end: &'static str,
    /// The content of the object after a write, or the result of a read.
    content: Content,
    revision: i64,
}

/// A generated history: its operations, and for each line the index of an operation and whether it
/// begins (`true`) or ends.
struct Generated {
    random: u64,
    revision: i64,
    store: Vec<Content>,
    operations: Vec<Operation>,
    lines: Vec<(usize, bool)>,
}

impl Generated {
    fn new(seed: u64) -> Self {
        let store = vec![Vec::new(); KEYS as usize];
        let random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        Self { random, revision: 1, store, operations: Vec::new(), lines: Vec::new() }
    }

    fn random_below(&mut self, end: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random >> 11) % end
    }

    fn invoke(&mut self, process: u64, key: u64, writes: bool) -> usize {
        let number = self.operations.len();
        let writes = writes.then_some(number as u64 + 1);
        let content = self.store[key as usize].clone();
        let revision = self.revision;
        self.operations.push(Operation { process, key, writes, end: "", content, revision });
        self.lines.push((number, true));
        number
    }

    /// Executes an operation on the store.
    fn perform(&mut self, number: usize) {
        let operation = &mut self.operations[number];
        let content = &mut self.store[operation.key as usize];
        if let Some(value) = operation.writes {
            self.revision += 1;
            content.push((value, self.revision));
        }
        (operation.content, operation.revision) = (content.clone(), self.revision);
    }

    fn end(&mut self, number: usize, end: &'static str) {
        self.operations[number].end = end;
        self.lines.push((number, false));
    }

    fn invoke_and_end(&mut self, process: u64, key: u64, writes: bool) -> usize {
        let number = self.invoke(process, key, writes);
        self.perform(number);
        self.end(number, "ok");
        number
    }

    /// Generates a history. With `has_violation` one read does not contain the write before it.
    fn of(seed: u64, has_violation: bool) -> Self {
        const CLIENTS: u64 = 4;
        const STEPS: u64 = 90;
        /// The client of the possible violation. The other clients have lower numbers.
        const VIOLATING_CLIENT: u64 = 100;
        let mut generated = Self::new(seed);
        // For each client its number in the history, and its open operation: the index, and whether
        // the store has performed it.
        let mut open: Vec<(u64, Option<(usize, bool)>)> =
            (0..CLIENTS).map(|process| (process, None)).collect();
        let violation_at = generated.random_below(STEPS);
        for step in 0..STEPS {
            if step == violation_at {
                generated.invoke_and_end(VIOLATING_CLIENT, 0, true);
                generated.invoke_and_end(VIOLATING_CLIENT, 0, true);
                let read = generated.invoke_and_end(VIOLATING_CLIENT, 0, false);
                if has_violation {
                    generated.operations[read].content.pop();
                }
            }
            let client = generated.random_below(CLIENTS) as usize;
            let (process, state) = open[client];
            open[client].1 = match state {
                None => {
                    let (key, writes) =
                        (generated.random_below(KEYS), generated.random_below(2) == 0);
                    Some((generated.invoke(process, key, writes), false))
                }
                Some((number, false)) => match generated.random_below(10) {
                    0 => {
                        generated.end(number, "fail");
                        None
                    }
                    1 => {
                        // As in Jepsen, a client gets a new number after an unknown outcome.
                        generated.end(number, "info");
                        open[client].0 += CLIENTS;
                        None
                    }
                    _ => {
                        generated.perform(number);
                        Some((number, true))
                    }
                },
                Some((number, true)) if generated.random_below(10) == 0 => {
                    generated.end(number, "info");
                    open[client].0 += CLIENTS;
                    None
                }
                Some((number, true)) => {
                    generated.end(number, "ok");
                    None
                }
            };
        }
        generated
    }

    /// Returns the history as text. `line` formats one line.
    fn text(&self, line: impl Fn(&Operation, &str, usize) -> String) -> String {
        self.lines.iter().fold(String::new(), |mut text, (number, begins)| {
            let operation = &self.operations[*number];
            let step = if *begins { "invoke" } else { operation.end };
            writeln!(text, "{}", line(operation, step, *number))
                .expect("writing to a string cannot fail");
            text
        })
    }
}

fn join(content: &Content, separator: &str) -> String {
    content.iter().map(|(value, _)| value.to_string()).collect::<Vec<_>>().join(separator)
}

/// Formats a line as Jepsen does.
fn jepsen_line(kind: Kind, operation: &Operation, step: &str) -> String {
    let Operation { process, key, writes, content, .. } = operation;
    let last = content.last().map_or("nil".into(), |(value, _)| value.to_string());
    let (f, value) = match (kind, writes, step) {
        (Kind::Register, Some(value), _) => ("write", format!("[{key} {value}]")),
        (Kind::Register, None, "ok") => ("read", format!("[{key} {last}]")),
        (Kind::Set, Some(value), _) => ("add", format!("[{key} {value}]")),
        (Kind::Set, None, "ok") => ("read", format!("[{key} #{{{}}}]", join(content, " "))),
        (Kind::Register | Kind::Set, None, _) => ("read", format!("[{key} nil]")),
        (Kind::List, Some(value), _) => ("txn", format!("[[:append {key} {value}]]")),
        (Kind::List, None, "ok") => ("txn", format!("[[:r {key} [{}]]]", join(content, " "))),
        (Kind::List, None, _) => ("txn", format!("[[:r {key} nil]]")),
    };
    format!("{{:type :{step}, :f :{f}, :value {value}, :process {process}}}")
}

/// Formats a line as in Porcupine's examples: sets as a Jepsen log, registers and lists as keys of
/// a key-value store.
fn porcupine_line(kind: Kind, operation: &Operation, step: &str) -> String {
    let Operation { process, key, writes, content, .. } = operation;
    let (f, value) = match (kind, writes, step) {
        (Kind::Set, Some(value), _) => {
            return format!("INFO  jepsen.util - {process}\t:{step}\t:add\t[{key} {value}]");
        }
        (Kind::Set, None, _) => {
            let found =
                if step == "ok" { format!("#{{{}}}", join(content, " ")) } else { "nil".into() };
            return format!("INFO  jepsen.util - {process}\t:{step}\t:read\t[{key} {found}]");
        }
        (Kind::Register, Some(value), _) => ("put", format!("\"{value}\"")),
        (Kind::List, Some(value), _) => ("append", format!("\"{value};\"")),
        (Kind::Register, None, "ok") => (
            "get",
            format!("\"{}\"", content.last().map_or(String::new(), |(value, _)| value.to_string())),
        ),
        (Kind::List, None, "ok") => (
            "get",
            format!(
                "\"{}\"",
                content.iter().map(|(value, _)| format!("{value};")).collect::<String>()
            ),
        ),
        (Kind::Register | Kind::List, None, _) => ("get", "nil".into()),
    };
    format!("{{:process {process}, :type :{step}, :f :{f}, :key \"{key}\", :value {value}}}")
}

/// Formats a line as in the lab's `history.jsonl`.
fn lab_line(kind: Kind, operation: &Operation, step: &str, number: usize) -> String {
    let Operation { process, key, writes, content, revision, .. } = operation;
    let (register, list) = (format!("{REGISTERS}{key}"), format!("{LISTS}{key}"));
    let txn = |op| Call::Txn { compare: vec![], then: vec![op], otherwise: vec![] };
    // An append writes the whole list. If the store has not performed the append, `content` lacks
    // the new element.
    let mut with_new = content.clone();
    if let Some(value) = writes
        && content.last().is_none_or(|(last, _)| last != value)
    {
        with_new.push((*value, 0));
    }
    let call = match (kind, writes) {
        (Kind::Register, Some(value)) => Call::Put { key: register, value: value.to_string() },
        (Kind::Register, None) => Call::Get { key: register, serializable: false },
        (Kind::Set, Some(value)) => {
            Call::Put { key: format!("{SETS}{key}/{value}"), value: value.to_string() }
        }
        (Kind::Set, None) => txn(TxnOp::Range { keys: set_range(&key.to_string()) }),
        (Kind::List, Some(_)) => txn(TxnOp::Put {
            key: list,
            value: join(&with_new, &LIST_SEPARATOR.to_string()),
            lease: 0,
        }),
        (Kind::List, None) => Call::Get { key: list, serializable: false },
    };
    let f = match &call {
        Call::Put { .. } => "put",
        Call::Get { .. } => "get",
        _ => "txn",
    };
    let answer = |value| Outcome::Ok(Answer { revision: *revision, term: 2, value, number: 0 });
    let txn_answer = |result| {
        let (revision, results) = (*revision, vec![result]);
        Outcome::Txn(Box::new(TxnAnswer { revision, term: 2, succeeded: true, results }))
    };
    let last = content.last().copied();
    let outcome = match (step, kind, writes) {
        ("fail", ..) => Outcome::Fail { error: "refused".into() },
        ("info", ..) => Outcome::Info { error: "deadline".into() },
        (_, Kind::List, Some(_)) => txn_answer(TxnResult::Put),
        (_, Kind::Register | Kind::Set, Some(_)) => answer(None),
        (_, Kind::Register, None) => answer(last.map(|(value, at)| (value.to_string(), at))),
        (_, Kind::List, None) => {
            answer(last.map(|(_, at)| (join(content, &LIST_SEPARATOR.to_string()), at)))
        }
        (_, Kind::Set, None) => {
            let mut rows: Vec<Row> = content
                .iter()
                .map(|(value, at)| Row {
                    key: format!("{SETS}{key}/{value}"),
                    value: value.to_string(),
                    create_revision: *at,
                    mod_revision: *at,
                    version: 1,
                    lease: 0,
                })
                .collect();
            rows.sort_by(|one, two| one.key.cmp(&two.key));
            txn_answer(TxnResult::Range(rows))
        }
    };
    let value = if step == "invoke" { json!(call) } else { json!(outcome) };
    let Value::Object(variant) = value else { unreachable!("a variant with fields") };
    let inside = variant.into_iter().next().map(|(_, inside)| inside);
    let line = json!({
        "type": step, "process": process, "op": number, "time_micros": 0, "member": "m1", "f": f,
        "value": inside,
    });
    line.to_string()
}

#[track_caller]
fn check_all_formats(kind: Kind) {
    for seed in 0..HISTORIES {
        let has_violation = seed % 2 == 1;
        let generated = Generated::of(seed, has_violation);
        let expected = if has_violation { Judgement::Invalid } else { Judgement::Valid };
        for text in [
            generated.text(|operation, step, _| jepsen_line(kind, operation, step)),
            generated.text(|operation, step, _| porcupine_line(kind, operation, step)),
            generated.text(|operation, step, number| lab_line(kind, operation, step, number)),
        ] {
            let verdict = judge("generated", &text).expect("a history");
            assert_eq!(verdict.judgement, expected, "seed {seed}: {:#?}\n{text}", verdict.checks);
        }
    }
}

#[test]
fn registers_get_the_same_verdict_in_each_format() {
    check_all_formats(Kind::Register);
}

#[test]
fn sets_get_the_same_verdict_in_each_format() {
    check_all_formats(Kind::Set);
}

#[test]
fn lists_get_the_same_verdict_in_each_format() {
    check_all_formats(Kind::List);
}
