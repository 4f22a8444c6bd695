//! Shortens the command of a run for its files. Users upload and share these, and the arguments of
//! their programs can be passwords or tokens.

use std::path::Path;

use lab_orchestrator::supervisor::quoted;

/// Stands for the words that are left out.
const LEFT_OUT: &str = "…";

/// Returns a command line of `raft-lab` with only the first word of the user's own commands: of the
/// one after `--`, and of the lines of `--check` and `--always`.
pub(super) fn without_own_arguments(command: &str) -> String {
    let mut words = shlex::split(command).unwrap_or_default().into_iter();
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        let own_line = match word.as_str() {
            "--check" | "--always" => words.next(),
            "--" => Some(Vec::from_iter(words.by_ref()).join(" ")),
            _ => None,
        };
        kept.push(quoted(Path::new(&word)));
        kept.extend(own_line.as_deref().map(first_word));
    }
    kept.join(" ")
}

/// Returns the program of a line for `sh`, and a mark if more follows.
fn first_word(line: &str) -> String {
    let mut words = line.split_whitespace();
    match (words.next(), words.next()) {
        // The line begins with the value of a variable.
        (Some(first), _) if first.contains('=') => LEFT_OUT.to_owned(),
        (Some(program), Some(_)) => format!("{} {LEFT_OUT}", quoted(Path::new(program))),
        (Some(program), None) => quoted(Path::new(program)),
        (None, _) => LEFT_OUT.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_the_users_programs_stay() {
        for (given, saved) in [
            ("run 'a b.toml' --seed 7", "run 'a b.toml' --seed 7"),
            ("test --tls -- ./app", "test --tls -- ./app"),
            ("test -- ./app --token s3 --check s4", "test -- ./app …"),
            ("test --check 'curl -u bob:s3 h' --tls -- app", "test --check curl … --tls -- app"),
            ("test --always 'TOKEN=s3 ./ask' -- sh -c 'app s4'", "test --always … -- sh …"),
        ] {
            assert_eq!(without_own_arguments(given), saved);
        }
    }
}
