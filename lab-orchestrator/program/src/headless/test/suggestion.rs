//! Writes the `raft-lab test` line that fits the calls of a program.

use lab_protocol::Declarations;

use super::args::{FOLLOWS_CHECK, TestArgs, WRITES_CHECK};

const FOR_EXAMPLE: &str = "\nThe check is an example. Write one that asks your program.";
const FOR_LOCK: &str = "\nIt writes nothing under its lock, so its calls cannot show two leaders. Add \
                        --always with a line for `sh` that fails if two copies work at once.";

/// Returns the text that suggests these declarations; `None` if there are none.
pub(super) fn suggest(args: &TestArgs, declared: &Declarations) -> Option<String> {
    let Declarations { follows, lock, guards, keeps, writes, .. } = declared;
    let options = [
        ("--follows", &follows[..]),
        ("--lock", lock.as_slice()),
        ("--guards", guards),
        ("--keeps", keeps),
        ("--writes", writes),
    ];
    let mut words = Vec::new();
    for (option, values) in options {
        words.extend(values.iter().flat_map(|value| [option.to_owned(), value.clone()]));
    }
    if words.is_empty() {
        return None;
    }
    let mut advice = String::new();
    let example = follows.first().map(|_| FOLLOWS_CHECK).or(writes.first().map(|_| WRITES_CHECK));
    if let Some(line) = example.filter(|_| args.check.is_none()) {
        words.extend(["--check".to_owned(), line.to_owned()]);
        advice += FOR_EXAMPLE;
    }
    if lock.is_some() && guards.is_empty() && args.always.is_none() {
        advice += FOR_LOCK;
    }
    let line = args.command_line(&words);
    Some(format!("Its calls suggest this line. Correct it, and run it:\n\n  {line}\n{advice}"))
}
