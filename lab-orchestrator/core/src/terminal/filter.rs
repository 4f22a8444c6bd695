//! The commands after a pipe: `grep`, `head`, `tail`, `sort` and `wc -l`.
//!
//! A line runs without them. They then change its complete output, before it is recorded.

use lab_protocol::TerminalOutput;
use lab_protocol::state::terminal::Terminal;
use regex_lite::{Regex, RegexBuilder};

use crate::terminal::names::Variables;
use crate::terminal::output::OUTPUT_BYTES;
use crate::terminal::words::{WITH_ERRORS, command};

/// The filters that also take a file.
pub(crate) const FILTERS: [&str; 5] = ["grep", "head", "tail", "sort", "wc"];

/// Maximum size of a compiled pattern. It bounds the time of a search.
pub(crate) const PATTERN_BYTES: usize = 16 << 10;

/// One command of a pipeline.
pub(crate) enum Filter {
    /// The pattern, and the letters of the flags.
    Grep(Regex, String),
    Head(usize),
    Tail(usize),
    Sort,
    CountLines,
    WithErrors,
}

/// Returns the words of a line's first command, and the filters after it. `grep x FILE` becomes
/// `cat FILE | grep x`.
pub(crate) fn pipeline(
    line: &str,
    variables: &Variables,
) -> Result<(Vec<String>, Vec<Filter>), String> {
    let (mut words, mut piped) = command(line, variables)?;
    words.drain(..words.iter().take_while(|word| *word == "sudo").count());
    if let [name, rest @ ..] = &words[..]
        && FILTERS.contains(&name.as_str())
    {
        let has_file = !rest.is_empty() && Filter::read(&words).is_err();
        if !has_file {
            return Err(format!("`{name}` needs a file, or a command and `|` before it"));
        }
        let cat = ["cat".to_owned()].into_iter().chain(words.pop()).collect();
        piped.insert(0, std::mem::replace(&mut words, cat));
    }
    Ok((words, piped.iter().map(|words| Filter::read(words)).collect::<Result<_, _>>()?))
}

/// Applies the filters of a line in `terminal` to its output.
pub fn filtered(
    mut output: TerminalOutput,
    terminal: &Terminal,
    variables: &Variables,
) -> TerminalOutput {
    if let Some(typed) = terminal.lines().rfind(|line| line.id == output.id)
        && let Ok((_, filters)) = pipeline(&typed.line, variables)
    {
        if !filters.is_empty() && output.out.len() >= OUTPUT_BYTES {
            output.errors.push_str("only 64 KiB of the output went through the pipe\n");
        }
        filters.iter().for_each(|filter| filter.apply(&mut output));
    }
    output
}

impl Filter {
    fn read(words: &[String]) -> Result<Self, String> {
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        let count = |words: &[&str]| {
            let joined = words.concat();
            let digits = joined.strip_prefix("-n").or_else(|| joined.strip_prefix('-'));
            let digits = if words.is_empty() { Some("10") } else { digits };
            let count = digits.filter(|it| !it.starts_with('+')).and_then(|it| it.parse().ok());
            count.ok_or("give the number of lines, as in `tail -n 5`")
        };
        Ok(match &words[..] {
            ["grep", rest @ ..] => read_grep(rest)?,
            ["head", rest @ ..] => Self::Head(count(rest)?),
            ["tail", rest @ ..] => Self::Tail(count(rest)?),
            ["cat" | "less" | "more"] => Self::Head(usize::MAX),
            ["sort"] => Self::Sort,
            ["wc", "-l"] => Self::CountLines,
            [WITH_ERRORS] => Self::WithErrors,
            _ => return Err("after `|` write `grep`, `head`, `tail`, `sort` or `wc -l`".into()),
        })
    }

    /// The exit code of a failed command stays, as with a shell's `pipefail`.
    fn apply(&self, output: &mut TerminalOutput) {
        let mut lines: Vec<String> = output.out.lines().map(str::to_owned).collect();
        match self {
            Self::Grep(pattern, flags) => {
                let found = (1_u32..)
                    .zip(lines)
                    .filter(|(_, line)| pattern.is_match(line) != flags.contains('v'));
                let shown = |(number, line)| {
                    if flags.contains('n') { format!("{number}:{line}") } else { line }
                };
                lines = found.map(shown).collect();
                output.code = output.code.max(lines.is_empty().into());
                if flags.contains('c') {
                    lines = vec![lines.len().to_string()];
                }
            }
            Self::Head(count) => lines.truncate(*count),
            Self::Tail(count) => drop(lines.drain(..lines.len().saturating_sub(*count))),
            Self::Sort => lines.sort_unstable(),
            Self::CountLines => lines = vec![lines.len().to_string()],
            Self::WithErrors => {
                lines.extend(std::mem::take(&mut output.errors).lines().map(str::to_owned))
            }
        }
        output.out = lines.into_iter().map(|line| line + "\n").collect();
    }
}

fn read_grep(words: &[&str]) -> Result<Filter, String> {
    let (flags, patterns): (Vec<&str>, Vec<&str>) =
        words.iter().partition(|word| word.starts_with('-'));
    let flags = flags.concat();
    let (&[typed], true) = (&patterns[..], flags.chars().all(|flag| "-icnvwEF".contains(flag)))
    else {
        return Err("write `grep PATTERN`; the flags here are `-i -v -c -n -w -E -F`".into());
    };
    let pattern = match (flags.contains('F'), flags.contains('E')) {
        (true, _) => regex_lite::escape(typed),
        (false, true) => typed.to_owned(),
        (false, false) => extended(typed),
    };
    let pattern = if flags.contains('w') { format!(r"\b(?:{pattern})\b") } else { pattern };
    let built = RegexBuilder::new(&pattern)
        .case_insensitive(flags.contains('i'))
        .size_limit(PATTERN_BYTES)
        .build();
    let why =
        |_| format!("`{typed}` is no valid pattern, or too large; `grep -F` takes plain text");
    Ok(Filter::Grep(built.map_err(why)?, flags))
}

/// Converts a basic regular expression, in which some operators need a backslash.
pub(crate) fn extended(basic: &str) -> String {
    let (mut pattern, mut letters) = (String::new(), basic.chars());
    while let Some(first) = letters.next() {
        let escaped = if first == '\\' { letters.next() } else { None };
        let letter = escaped.unwrap_or(first);
        if escaped.is_some() != "|(){}+?".contains(letter) {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}

#[cfg(test)]
mod tests {
    use lab_protocol::CommandId;

    use super::*;

    fn run(line: &str) -> Result<String, String> {
        let (words, filters) = pipeline(line, &Variables::default())?;
        let (out, errors) = ("b|c\nA\nab\n".into(), "e\n".into());
        let mut output = TerminalOutput { id: CommandId(1), out, errors, code: 0 };
        filters.iter().for_each(|filter| filter.apply(&mut output));
        Ok(format!("{}: {}{}", words.join(" "), output.out.replace('\n', " "), output.code))
    }

    #[test]
    fn filters_work_as_in_a_shell() {
        for (line, expected) in [
            ("ls|grep a", "ls: ab 0"),
            ("ls | grep -in a | tail -1", "ls: 3:ab 0"),
            ("ls | grep 'b|c'", "ls: b|c 0"),
            (r"ls | grep '^A\|c$'", "ls: b|c A 0"),
            ("ls | grep -vE 'A|c'", "ls: ab 0"),
            ("ls | grep -F . -c", "ls: 0 1"),
            ("ls | grep -w b", "ls: b|c 0"),
            ("ls |\n sort | head -n 2", "ls: A ab 0"),
            ("ls 2>&1 | wc -l", "ls: 4 0"),
            ("sudo grep b notes | wc -l", "cat notes: 2 0"),
            ("tail -n1 notes", "cat notes: ab 0"),
        ] {
            assert_eq!(run(line).as_deref(), Ok(expected), "{line}");
        }
        for (line, reason) in [
            ("ls | sh", "after `|` write"),
            ("ls |", "after `|` write"),
            ("grep a", "needs a file"),
            ("ls | grep -A 3 a", "the flags here"),
            ("ls | grep -E '(a{999}){999}'", "too large"),
            ("ls | tail -n +2", "number of lines"),
        ] {
            assert!(run(line).is_err_and(|why| why.contains(reason)), "{line}");
        }
    }
}
