//! The limits and the output of programs, and messages about their end.

use std::time::Duration;

use lab_protocol::{CommandId, Ended, MemberNo, TerminalOutput};

/// Time limit of a tool. A tool that exceeds it is killed.
pub const TOOL_DEADLINE: Duration = Duration::from_secs(60);

/// Exit code of a tool that exceeded [`TOOL_DEADLINE`]: the one that the program `timeout` returns.
const TIMEOUT_CODE: i32 = 124;

/// Exit code of a program that SIGINT has ended, as a shell reports it.
const INTERRUPT_CODE: i32 = 130;

/// Maximum number of bytes that are kept of a tool's output. If there are more, the first ones are
/// dropped.
pub const OUTPUT_BYTES: usize = 64 << 10;

/// Maximum number of lines in progress; more are refused.
pub const MAX_LINES: usize = 8;

/// Number of the last output lines that are shown when a process ended by itself.
const SHOWN_LINES: usize = 5;

/// Returns the id in the output of `member add`: `Member 8211f1d0f64f3269 added to cluster …`.
pub fn added_id(out: &str) -> Option<&str> {
    let line = out.lines().find(|line| line.contains(" added to cluster "))?;
    line.strip_prefix("Member ")?.split_whitespace().next()
}

/// Whether this is the output of `auth enable`, `auth disable` or `auth status`, in etcdctl's words.
pub fn reports_authentication(out: &str) -> bool {
    out.starts_with("Authentication")
}

/// Returns the output of a tool that exceeded [`TOOL_DEADLINE`].
pub fn timed_out(id: CommandId) -> TerminalOutput {
    let errors = format!("took longer than {} s and was ended\n", TOOL_DEADLINE.as_secs());
    TerminalOutput { id, out: String::new(), errors, code: TIMEOUT_CODE }
}

/// Returns the output of a line that the user has ended with Ctrl-C.
pub fn interrupted(id: CommandId) -> TerminalOutput {
    TerminalOutput { id, out: String::new(), errors: "^C\n".to_owned(), code: INTERRUPT_CODE }
}

/// Describes the end of a process that the lab did not ask to end.
/// [`lab_protocol::LastOutput`] reads the lines back.
pub fn describe_end(member: MemberNo, ended: &Ended, lines: &[String]) -> String {
    let how = match ended {
        Ended::Exit { code } => format!("ended by itself with exit code {code}"),
        Ended::Signal { number } => format!("was ended by signal {number}, not by the lab"),
        Ended::NotStarted { why } => return format!("{member} did not start: {why}"),
        Ended::Unseen => {
            return format!(
                "{member} ended by itself; only its parent process knows the exit code"
            );
        }
    };
    let shown = &lines[lines.len().saturating_sub(SHOWN_LINES)..];
    if shown.is_empty() {
        format!("{member} {how}; it printed nothing")
    } else {
        format!("{member} {how}; its last lines: {}", shown.join(" | "))
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::LastOutput;

    use super::*;

    #[test]
    fn the_last_output_is_read_back_from_the_note() {
        let note = |lines: &[String]| describe_end(MemberNo(2), &Ended::Exit { code: 1 }, lines);
        let lines = ["a".to_owned(), "b".to_owned()];
        let text = note(&lines);
        let output = LastOutput::parse(&text).expect("it has lines");
        assert_eq!((output.process, output.lines, output.last_line()), ("m2", "a | b", "b"));
        assert_eq!(LastOutput::parse(&note(&[])), None);
    }
}
