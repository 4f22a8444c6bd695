//! The text of `help`, and advice for commands that do not exist here.

use lab_scenario::nearest;

use crate::terminal::commands::CLIENT_COMMANDS;
use crate::terminal::process::VERBS;

/// The answer to `kubectl` in a lab without an API server.
pub const NO_KUBERNETES: &str = "`kubectl` works only in the Kubernetes drills";

/// Examples with their descriptions.
const HELP: [(&str, &str); 17] = [
    ("raft-ctl put KEY VALUE", "Writes a key. get and del read and delete it."),
    ("raft-ctl endpoint status -w table", "Asks each member for its state."),
    ("raft-ctl --endpoints $M1 get KEY", "Asks only m1. Without the flag, any member answers."),
    ("raft-ctl --help", "Lists all commands, such as member and snapshot."),
    ("etcdctl, etcdutl", "Work like raft-ctl."),
    ("raft-node --name m1 FLAGS", "Starts m1 with your flags."),
    ("stop m1, start m1, restart m1", "Shut a member down, and start it again."),
    ("crash m1", "Kills the process at once."),
    ("pause m1, resume m1", "Freeze the process, and let it continue."),
    ("wipe m1", "Deletes the data of a member that is down."),
    ("logs m1", "Shows the last lines that m1 has written."),
    (
        "logs m1 | grep -i leader",
        "Filters any output. There are also `head`, `tail`, `sort` and `wc -l`.",
    ),
    ("ls, cp, mv, rm, cat, cmp", "Work on the lab's files. m1.etcd is the directory of m1."),
    ("sed -i 's|OLD|NEW|' FILE", "Replaces text in a file."),
    ("export NAME=VALUE, unset NAME", "Set and remove a variable."),
    ("echo $M1", "Shows the value of a variable."),
    ("clear", "Empties the terminal."),
];

/// More examples, for a lab with TLS.
const HELP_WITH_TLS: [(&str, &str); 4] = [
    ("raft-ctl user list", "Lists the users. Clients get a certificate with the name root."),
    ("CERT_NAME=app raft-ctl user list", "Uses the name app, which may only read and write keys."),
    ("CERT_NAME=guest raft-ctl get KEY", "Uses a name that is no user, and has no rights."),
    ("CERT_NAME=none raft-ctl get KEY", "Uses no certificate."),
];

/// The commands that are neither a verb for a process nor a command of the client.
const PROGRAMS: [&str; 19] = [
    "raft-ctl",
    "etcdctl",
    "etcdutl",
    "raft-node",
    "etcd",
    "ls",
    "cp",
    "mv",
    "logs",
    "rm",
    "cat",
    "cmp",
    "sed",
    "kubectl",
    "export",
    "unset",
    "echo",
    "clear",
    "help",
];

/// Returns the output of `help`. Two or more spaces separate an example from its description.
pub(crate) fn help(has_tls: bool) -> String {
    let examples = HELP.iter().chain(HELP_WITH_TLS.iter().filter(|_| has_tls));
    examples
        .map(|(example, description)| format!("{example:<33}  {description}\n"))
        .collect::<Vec<_>>()
        .concat()
}

/// Checks the first word of a line, which needs no running lab.
///
/// # Errors
/// The terminal has no such command. The message says what to type instead.
pub fn check_command_name(name: &str) -> Result<(), String> {
    let is_plain = name.chars().all(|letter| letter.is_alphanumeric() || "-_./".contains(letter));
    let program = name.strip_prefix("./").unwrap_or(name);
    let known = [&PROGRAMS[..], &VERBS, &CLIENT_COMMANDS, &["journalctl", "sudo", "env", ""]];
    match is_plain && !known.concat().contains(&program) {
        true => Err(unknown_command(program)),
        false => Ok(()),
    }
}

/// Returns the message for a command that does not exist here.
pub(crate) fn unknown_command(name: &str) -> String {
    let known =
        [&PROGRAMS[..], &crate::terminal::filter::FILTERS, &VERBS, &CLIENT_COMMANDS].concat();
    match (name, nearest(name, &known)) {
        ("systemctl" | "service" | "docker" | "pkill" | "killall", _) => format!(
            "there is no `{name}` here; name the member, as in `stop m1`, `start m1` or `crash m1`"
        ),
        ("hint" | "done", _) => "use the buttons on the card of the drill".to_owned(),
        ("cd", _) => "there is no `cd` here; write the path, as in `ls m1.etcd/member`".to_owned(),
        (_, Some(near)) => format!("there is no `{name}` here; did you mean `{near}`?"),
        (_, None) => format!("there is no `{name}` here; `help` lists the commands"),
    }
}
