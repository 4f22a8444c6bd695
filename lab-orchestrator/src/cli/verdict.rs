//! Verdicts and scores: a table for people, and JSON for programs.
//!
//! The table is always printed. If standard output has JSON, the table goes to standard error.

use std::io::{IsTerminal, Write as _};

use lab_protocol::{CheckResult, Judgement, Score, Verdict};
use rustix::termios::tcgetwinsize;

/// Minimum width of wrapped text, in characters.
const MIN_TEXT_WIDTH: usize = 30;

/// The output that gets the results for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextOutput {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

impl TextOutput {
    /// Returns standard error if standard output gets JSON, and standard output otherwise.
    pub fn choose(json_flag: bool) -> Self {
        if wants_json(json_flag) { Self::Stderr } else { Self::Stdout }
    }

    /// Prints the table of a verdict as wide as the terminal.
    pub fn print_verdict(self, verdict: &Verdict) {
        self.print_line(&table(verdict, self.width(), self.has_colour()));
    }

    /// Prints a score as wide as the terminal.
    pub fn print_score(self, score: &Score) {
        self.print_line(&printable(&score_text(score, self.width())));
    }

    /// Prints a line. A closed pipe does not change the exit code, which has the verdict.
    pub fn print_line(self, line: &str) {
        match self {
            Self::Stdout => print_line(line),
            // There is no other output on which the error could be reported.
            Self::Stderr => drop(writeln!(std::io::stderr(), "{line}")),
        }
    }

    /// Whether it is a terminal, and the user allows colour.
    pub fn has_colour(self) -> bool {
        let is_terminal = match self {
            Self::Stdout => std::io::stdout().is_terminal(),
            Self::Stderr => std::io::stderr().is_terminal(),
        };
        is_terminal && std::env::var_os("NO_COLOR").is_none()
    }

    /// Returns the width of the terminal, or 100 if there is no terminal.
    fn width(self) -> usize {
        let size = match self {
            Self::Stdout => tcgetwinsize(std::io::stdout()),
            Self::Stderr => tcgetwinsize(std::io::stderr()),
        };
        size.ok().map(|size| usize::from(size.ws_col)).filter(|width| *width > 0).unwrap_or(100)
    }
}

/// Prints the result of one run: `report` as JSON if that is wanted, and the table of its verdict.
pub fn print_result(json_flag: bool, report: &impl serde::Serialize, verdict: &Verdict) {
    if wants_json(json_flag) {
        print_json(report);
    }
    TextOutput::choose(json_flag).print_verdict(verdict);
}

/// Returns the word for a judgement.
pub fn judgement_word(judgement: Judgement) -> &'static str {
    match judgement {
        Judgement::Valid => "valid",
        Judgement::Unknown => "unknown",
        Judgement::Invalid => "invalid",
    }
}

/// Writes a table of the checks: judgement, name and reason, wrapped at `width` characters.
pub fn table(verdict: &Verdict, width: usize, colour: bool) -> String {
    let name_width =
        verdict.checks.iter().map(|check| check.check.chars().count()).max().unwrap_or(0);
    // Two spaces, the judgement (9 characters), the name, and two spaces.
    let margin = 2 + 9 + name_width + 2;
    let text_width = width.saturating_sub(margin).max(MIN_TEXT_WIDTH);
    let mut text = String::new();
    for check in &verdict.checks {
        for (line, words) in wrap(&printable(&check.because), text_width).into_iter().enumerate() {
            if line == 0 {
                let word = judgement_cell(check, colour);
                text.push_str(&format!(
                    "  {word}{:<name_width$}  {words}\n",
                    printable(&check.check)
                ));
            } else {
                text.push_str(&format!("{:margin$}{words}\n", ""));
            }
        }
    }
    let scenario = printable(&verdict.scenario);
    text.push_str(&format!("  {} {scenario}\n", judgement_word(verdict.judgement)));
    text
}

/// Writes a score: won or lost, the points taken off with their reasons, and the debrief.
fn score_text(score: &Score, width: usize) -> String {
    let Score { won, points, harm, debrief } = score;
    let mut text = match won {
        true => format!("  won, {points} of 100 points\n"),
        false => "  lost\n".to_owned(),
    };
    for (reason, points) in harm {
        text.push_str(&format!("    -{points:<3} {reason}\n"));
    }
    for sentence in debrief {
        for line in wrap(sentence, width.saturating_sub(4).max(MIN_TEXT_WIDTH)) {
            text.push_str(&format!("    {line}\n"));
        }
    }
    text
}

/// Prints a line on standard output. A closed pipe is not an error.
pub fn print_line(line: &str) {
    if let Err(error) = writeln!(std::io::stdout(), "{line}")
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        eprintln!("raft-lab: failed to print the result: {error}");
    }
}

/// Prints a result as JSON.
pub fn print_json(result: &impl serde::Serialize) {
    print_line(&serde_json::to_string_pretty(result).expect("results have only texts as keys"));
}

/// Replaces the characters that would control a terminal, or that XML forbids.
pub fn printable(text: &str) -> String {
    let is_unsafe =
        |it: char| it.is_control() && !"\n\t".contains(it) || "\u{fffe}\u{ffff}".contains(it);
    text.replace(is_unsafe, "\u{fffd}")
}

/// Returns the judgement as a cell that is 9 characters wide.
fn judgement_cell(check: &CheckResult, colour: bool) -> String {
    let word = format!("{:<9}", judgement_word(check.judgement));
    if !colour {
        return word;
    }
    let code = match check.judgement {
        Judgement::Valid => 32,
        Judgement::Unknown => 33,
        Judgement::Invalid => 31,
    };
    format!("\x1b[{code}m{word}\x1b[0m")
}

/// Breaks a text into lines of at most `text_width` characters. A crate such as textwrap would
/// add to every first build, and save only these lines.
fn wrap(text: &str, text_width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().expect("there is always a line");
        if !line.is_empty() && line.chars().count() + 1 + word.chars().count() > text_width {
            lines.push(word.to_owned());
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

/// Whether results are printed as JSON: if the user chose `--json`, or if the output is not a
/// terminal.
pub fn wants_json(json_flag: bool) -> bool {
    json_flag || !std::io::stdout().is_terminal()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_score_lists_its_deductions() {
        let score = Score {
            won: true,
            points: 88,
            harm: vec![("12 acknowledged writes lost".into(), 12)],
            debrief: vec!["A snapshot has what was written before it.".into()],
        };
        let expected = "\
\x20 won, 88 of 100 points
    -12  12 acknowledged writes lost
    A snapshot has what was
    written before it.
";
        assert_eq!(score_text(&score, 34), expected);
    }

    #[test]
    fn the_table_shows_judgement_name_and_reason() {
        let check = |name: &str, judgement, because: &str| CheckResult {
            check: name.into(),
            rule: String::new(),
            judgement,
            because: because.into(),
            evidence: vec![],
        };
        let verdict = Verdict::of(
            "leader-failure",
            vec![
                check("election_safety", Judgement::Valid, "2 elections"),
                check("acked", Judgement::Invalid, "operation 17 was acknowledged, but it is gone"),
            ],
        );
        let expected = "\
\x20 valid    election_safety  2 elections
  invalid  acked            operation 17 was acknowledged,
                            but it is gone
  invalid leader-failure
";
        assert_eq!(table(&verdict, 40, false), expected);
        assert!(table(&verdict, 40, true).contains("\x1b[31minvalid"));
    }
}
