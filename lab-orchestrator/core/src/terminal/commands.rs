//! Splits a pasted text into lines of one command each, and writes short forms out in full.
//!
//! ```text
//!   put a 1 && stop m1 m2   ─►   raft-ctl put a 1 &&
//!                                stop m1 &&
//!                                stop m2
//! ```
//!
//! The lab runs the lines one after the other. It skips a line if the line before it ends with `&&`
//! and has failed.

use lab_protocol::CommandId;
use lab_protocol::state::terminal::{LineResult, Terminal};
use lab_scenario::API_SERVER;

use crate::terminal::process::{VERBS, parse_member};
use crate::terminal::words::{AND, ShellCommand, commands};

/// Commands of `raft-ctl` that can be typed without the program's name.
pub(crate) const CLIENT_COMMANDS: [&str; 16] = [
    "get",
    "put",
    "del",
    "txn",
    "watch",
    "lease",
    "member",
    "endpoint",
    "snapshot",
    "alarm",
    "compaction",
    "defrag",
    "move-leader",
    "user",
    "role",
    "auth",
];

/// Splits a text into its commands, each of which can be read alone.
///
/// A text without a command, or one that cannot be read, is returned unsplit. The error then
/// appears when it is read.
pub fn split(text: &str) -> Vec<String> {
    match commands(text) {
        Ok(commands) if !commands.is_empty() => commands.into_iter().flat_map(in_full).collect(),
        Ok(_) | Err(_) => vec![text.to_owned()],
    }
}

/// Returns the lines of one command.
fn in_full(ShellCommand { text, words, .. }: ShellCommand) -> Vec<String> {
    let words = words.strip_prefix(&["sudo".to_owned()]).unwrap_or(&words);
    let Some((first, rest)) = words.split_first() else { return vec![text] };
    if CLIENT_COMMANDS.contains(&first.as_str())
        && let Some(start) = text.find(first)
    {
        return vec![format!("raft-ctl {}", &text[start..])];
    }
    let names = rest.iter().flat_map(|word| word.split_terminator(','));
    let known = |name| match name {
        API_SERVER => Some(name.to_owned()),
        _ => parse_member(name).map(|no| no.to_string()),
    };
    let members: Option<Vec<String>> = names.map(known).collect();
    let members = members.filter(|members| !members.is_empty());
    let (Some(members), true) = (members, VERBS.contains(&first.as_str())) else {
        return vec![text];
    };
    let verbs = if first == "restart" { vec!["stop", "start"] } else { vec![first.as_str()] };
    let lines = members.iter().flat_map(|no| verbs.iter().map(move |verb| format!("{verb} {no}")));
    let mut lines: Vec<_> = lines.collect();
    let chained = lines.len() - usize::from(!text.ends_with(AND));
    for line in &mut lines[..chained] {
        *line = format!("{line} {AND}");
    }
    lines
}

/// Checks whether the line with this number may run.
///
/// # Errors
/// A message for the user: the line before it ends with `&&` and has failed.
pub fn check_line_before(terminal: &Terminal, id: CommandId) -> Result<(), String> {
    let before = terminal.lines().rev().find(|line| line.id.0 < id.0);
    let has_failed = match before.filter(|line| line.line.ends_with(AND)).map(|line| &line.result) {
        Some(Some(LineResult::Said(output))) => output.code != 0,
        Some(Some(LineResult::Refused(_))) => true,
        // As after `&` in a shell, the end of a member does not count.
        Some(Some(LineResult::Done | LineResult::Exited(..)) | None) | None => false,
    };
    match has_failed {
        true => Err("the command before `&&` has failed".to_owned()),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_forms_are_written_out() {
        for (text, expected) in [
            ("put lock mine", &["raft-ctl put lock mine"] as &[_]),
            ("$ sudo get watch && ls", &["raft-ctl get watch &&", "ls"]),
            ("stop m1 M2,m3", &["stop m1 &&", "stop m2 &&", "stop m3"]),
            ("sudo restart m3 &&\nls", &["stop m3 &&", "start m3 &&", "ls"]),
            ("restart apiserver", &["stop apiserver &&", "start apiserver"]),
            ("stop etcd", &["stop etcd"]),
            ("cat m1", &["cat m1"]),
            ("sudo", &["sudo"]),
        ] {
            assert_eq!(split(text), expected, "{text:?}");
            for line in split(text) {
                assert_eq!(split(&line), [line.as_str()], "{text:?} is split only once");
            }
        }
    }
}
