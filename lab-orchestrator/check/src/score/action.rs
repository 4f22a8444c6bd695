//! Reads what a command or a typed line of the player does, if it succeeds.
//!
//! A line that is not understood here is quoted as it was typed, so no action is guessed.

use lab_protocol::state::LabState;
use lab_protocol::{Command, MemberNo};

use super::finding::MemberVerb;
use super::wording::shortened;

/// Programs and built-in commands that change neither the cluster nor a file.
const READING_PROGRAMS: [&str; 10] =
    ["ls", "cat", "cmp", "logs", "journalctl", "help", "echo", "clear", "export", "unset"];

/// The same for the commands of `raft-ctl`, `etcdctl`, `etcdutl` and `kubectl`, by their first words.
const READING_COMMANDS: [&[&str]; 10] = [
    &["get"],
    &["describe"],
    &["endpoint"],
    &["version"],
    &["help"],
    &["member", "list"],
    &["alarm", "list"],
    &["lease", "list"],
    &["user", "list"],
    &["snapshot", "status"],
];

/// Flags of these programs that take no value. An unknown flag takes the next word, as in etcdctl.
const SWITCHES: [&str; 4] = ["--learner", "--skip-hash-check", "--mark-compacted", "--debug"];

/// An action that can change the cluster or a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Member(MemberVerb, MemberNo),
    /// `snapshot save`, with its file.
    Save(String),
    /// `snapshot restore`, with its file.
    Restore(String),
    /// A new interval of backups; 0 ends them.
    Backups {
        every_millis: u64,
    },
    /// Any other line, or the name of any other command of the lab.
    Other(String),
}

impl Action {
    /// Returns `None` for a command that only reads, or that concerns the drill itself.
    pub(super) fn of(command: &Command, state: &LabState) -> Option<Self> {
        let (verb, member) = match command {
            Command::Type { line } => return Self::of_line(line, state),
            Command::Restart { member } => (MemberVerb::Start, member),
            Command::Stop { member } => (MemberVerb::Stop, member),
            Command::Crash { member } => (MemberVerb::Crash, member),
            Command::Pause { member } => (MemberVerb::Pause, member),
            Command::Resume { member } => (MemberVerb::Resume, member),
            Command::Wipe { member } => (MemberVerb::Wipe, member),
            Command::PromoteMember { member } => (MemberVerb::Promote, member),
            Command::RemoveMember { member } => (MemberVerb::Remove, member),
            Command::TransferLeadership { to } => (MemberVerb::MakeLeader, to),
            Command::Invoke { member, call, .. } if call.is_write() => {
                (MemberVerb::WriteThrough, member)
            }
            // Its lines follow as commands of their own.
            Command::Restore { .. } => return None,
            Command::Interrupt => return None,
            Command::SetBackups { every_millis, .. } => {
                return Some(Self::Backups { every_millis: *every_millis });
            }
            other => {
                let sets_clients =
                    matches!(other, Command::SetWorkload { .. } | Command::SetWatches { .. });
                let is_change = other.is_cluster_action() || sets_clients;
                return is_change.then(|| Self::Other(other.name().to_owned()));
            }
        };
        // The API server of a Kubernetes drill has a number too, but it is no member.
        Some(match state.members.contains_key(member) {
            true => Self::Member(verb, *member),
            false => Self::Other(command.name().to_owned()),
        })
    }

    /// Reads a line with one command, as the journal has it.
    pub(super) fn of_line(line: &str, state: &LabState) -> Option<Self> {
        let line = without_chain(line);
        let is_prefix = |word: &&str| matches!(*word, "sudo" | "env") || word.contains('=');
        let words = line.split_whitespace().skip_while(is_prefix);
        let words: Vec<_> = words.map(|word| word.trim_matches(['"', '\''])).collect();
        let (program, arguments) = words.split_first()?;
        let asks_for_help = arguments.iter().any(|word| matches!(*word, "--help" | "-h"));
        let known = match program.trim_start_matches("./") {
            program if READING_PROGRAMS.contains(&program) || asks_for_help => return None,
            "raft-ctl" | "etcdctl" | "etcdutl" | "kubectl" => {
                let command = without_flags(arguments);
                if READING_COMMANDS.iter().any(|reading| command.starts_with(reading)) {
                    return None;
                }
                Self::of_tool(&command, arguments, state)
            }
            "raft-node" | "etcd" => Self::of_node(arguments),
            verb => Self::of_process(verb, arguments),
        };
        // The exit code of a pipe is that of its filter, so it shows no success.
        let known = known.filter(|_| !line.contains('|'));
        Some(known.unwrap_or_else(|| Self::Other(shortened(line))))
    }

    fn of_tool(command: &[&str], arguments: &[&str], state: &LabState) -> Option<Self> {
        Some(match command {
            ["snapshot", "save", file] => Self::Save((*file).to_owned()),
            ["snapshot", "restore", file] => Self::Restore((*file).to_owned()),
            ["member", "add", name] => match is_on(arguments, "--learner") {
                true => Self::Member(MemberVerb::AddLearner, member_named(name)?),
                false => Self::Member(MemberVerb::AddVoter, member_named(name)?),
            },
            ["member", "promote", id] => Self::Member(MemberVerb::Promote, member_with(id, state)?),
            ["member", "remove", id] => Self::Member(MemberVerb::Remove, member_with(id, state)?),
            ["move-leader", id] => Self::Member(MemberVerb::MakeLeader, member_with(id, state)?),
            _ => return None,
        })
    }

    fn of_node(arguments: &[&str]) -> Option<Self> {
        let words = arguments.iter().flat_map(|word| word.split('='));
        let name = words.skip_while(|word| word.trim_start_matches('-') != "name").nth(1)?;
        let verb = match is_on(arguments, "--force-new-cluster") {
            true => MemberVerb::StartForced,
            false => MemberVerb::Start,
        };
        Some(Self::Member(verb, member_named(name)?))
    }

    fn of_process(verb: &str, arguments: &[&str]) -> Option<Self> {
        let verb = match verb {
            "start" => MemberVerb::Start,
            "stop" => MemberVerb::Stop,
            "crash" | "kill" => MemberVerb::Crash,
            "pause" => MemberVerb::Pause,
            "resume" => MemberVerb::Resume,
            "wipe" => MemberVerb::Wipe,
            _ => return None,
        };
        Some(Self::Member(verb, member_named(arguments.last()?)?))
    }
}

/// Removes the `&&` that joins a line to the next one.
pub(super) fn without_chain(line: &str) -> &str {
    line.trim_end().trim_end_matches("&&").trim_end()
}

/// Returns the words that are neither a flag nor the value of one.
fn without_flags<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let mut plain = Vec::new();
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        if !word.starts_with('-') {
            plain.push(*word);
        } else if !word.contains('=') && !SWITCHES.contains(word) {
            words.next();
        }
    }
    plain
}

fn is_on(arguments: &[&str], switch: &str) -> bool {
    arguments.iter().any(|word| matches!(word.strip_prefix(switch), Some("" | "=true")))
}

fn member_named(name: &str) -> Option<MemberNo> {
    name.strip_prefix(['m', 'M'])?.parse().ok().map(MemberNo)
}

/// Finds a member by its id in hexadecimal, or by a variable such as `$M3_ID`.
fn member_with(id: &str, state: &LabState) -> Option<MemberNo> {
    if let Some(variable) = id.strip_prefix('$') {
        return member_named(variable.strip_suffix("_ID")?);
    }
    let id = u64::from_str_radix(id, 16).ok()?;
    let mut members = state.members.iter();
    members.find(|(_, member)| member.id.is_some_and(|(own, _)| own.0 == id)).map(|(no, _)| *no)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_understood_or_quoted() {
        let member = |verb, no| Some(Action::Member(verb, MemberNo(no)));
        let quoted = |line: &str| Some(Action::Other(line.to_owned()));
        for (line, expected) in [
            ("stop m2 &&", member(MemberVerb::Stop, 2)),
            ("etcd --name=m4 --force-new-cluster", member(MemberVerb::StartForced, 4)),
            ("raft-ctl member add --learner m4 --peer-urls u", member(MemberVerb::AddLearner, 4)),
            ("etcdctl --endpoints $M1 member remove $M3_ID", member(MemberVerb::Remove, 3)),
            ("A=1 etcdutl snapshot restore --name m1 a.db", Some(Action::Restore("a.db".into()))),
            ("raft-ctl snapshot restore --help", None),
            ("raft-ctl -w table endpoint status", None),
            ("logs m1 | tail", None),
            ("raft-ctl put get member", quoted("raft-ctl put get member")),
            ("raft-ctl member remove 12ab", quoted("raft-ctl member remove 12ab")),
            ("raft-ctl snapshot save a.db | wc", quoted("raft-ctl snapshot save a.db | wc")),
            ("stop apiserver", quoted("stop apiserver")),
        ] {
            assert_eq!(Action::of_line(line, &LabState::default()), expected, "{line}");
        }
    }
}
