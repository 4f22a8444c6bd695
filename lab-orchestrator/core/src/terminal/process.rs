//! The commands for the process of a member, such as `stop m3`. They replace a service manager.

use lab_protocol::{Command, MemberNo, Process};
use lab_scenario::API_SERVER;

use crate::terminal::names::Variables;

/// The first words of these commands.
pub(crate) const VERBS: [&str; 8] =
    ["stop", "start", "restart", "crash", "kill", "pause", "resume", "wipe"];

/// Parses the name of a member: `m1` to `m9`.
pub(crate) fn parse_member(name: &str) -> Option<MemberNo> {
    let number = name.strip_prefix(['m', 'M'])?.parse().ok();
    number.filter(|number| (1..=9).contains(number)).map(MemberNo)
}

/// Parses the words after one of the [`VERBS`]. Returns `None` if the process is in the requested
/// state already: that is no error for a service manager either.
///
/// # Errors
/// A message for the user that says how the command is used.
pub(crate) fn read(
    verb: &str,
    words: &[String],
    variables: &Variables,
) -> Result<Option<Command>, String> {
    let words: Vec<_> = words.iter().map(String::as_str).collect();
    let api_server = variables.api_server.as_ref().filter(|_| words == [API_SERVER]);
    let member = match (verb, &*words) {
        (_, [API_SERVER]) => api_server.map(|(copy, _)| *copy),
        (_, [name]) | ("kill", ["-9" | "-KILL" | "-SIGKILL", name]) => parse_member(name),
        _ => None,
    };
    let Some(member) = member else {
        let names: Vec<_> = variables.processes.keys().map(MemberNo::to_string).collect();
        let names = names.join(" ");
        return Err(format!("name the members, as in `{verb} m1` or `{verb} {names}`"));
    };
    let process = variables.processes.get(&member).or(api_server.map(|(_, it)| it));
    Ok(match (verb, process) {
        ("stop" | "crash" | "kill", Some(Process::Planned | Process::Down { .. }))
        | ("start" | "resume", Some(Process::Up { .. })) => None,
        ("stop", _) => Some(Command::Stop { member }),
        ("crash" | "kill", _) => Some(Command::Crash { member }),
        ("pause", _) => Some(Command::Pause { member }),
        ("resume", _) => Some(Command::Resume { member }),
        ("wipe", _) => Some(Command::Wipe { member }),
        _ => Some(Command::Restart { member }),
    })
}

/// Parses the words after `logs` or `journalctl`.
pub(crate) fn read_logs(words: &[String], variables: &Variables) -> Result<MemberNo, String> {
    let mut names =
        words.iter().filter(|word| !["-u", "-xeu", "--no-pager"].contains(&word.as_str()));
    let member = names.next().and_then(|name| parse_member(name));
    let member = member.filter(|no| variables.processes.contains_key(no) && names.next().is_none());
    member.ok_or_else(|| "write `logs m1` with one of the members, or `logs m1 | tail`".into())
}
