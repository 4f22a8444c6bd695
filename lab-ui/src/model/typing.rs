//! The lines that buttons type into the terminal: the commands of etcd's guides, with the lab's
//! variables for addresses. Also the completion of a typed line.

use lab_protocol::MemberNo;
use lab_protocol::state::LabState;

/// Variables whose values the page does not show, with their descriptions.
const DESCRIBED: [(&str, &str); 5] = [
    ("$CLUSTER", "The first members, for --initial-cluster."),
    ("$TOKEN", "The token of the first cluster."),
    ("$M1_ID", "The id of m1. The other members have such a variable too."),
    ("$ADDED_ID", "The id of the member that was added last."),
    ("$BACKUP", "The file of the last good backup."),
];

/// The first words of lines.
const COMMANDS: &str = "raft-ctl etcdctl etcdutl raft-node stop start restart crash pause resume \
                        wipe logs grep ls cp mv rm cat cmp export unset echo clear help";

/// The commands of the clients.
const CLIENT_COMMANDS: &str = "get put del txn lease member endpoint snapshot alarm compaction defrag move-leader user role auth";

/// Commands of the clients, each with its subcommands and its flags.
const CLIENT_WORDS: [(&str, &str, &str); 10] = [
    ("get", "", "--prefix --rev --keys-only --consistency --limit"),
    ("del", "", "--prefix"),
    ("lease", "grant revoke timetolive list", ""),
    ("alarm", "list disarm", ""),
    ("user", "list get add delete grant-role revoke-role", "--no-password"),
    ("role", "list get add delete grant-permission revoke-permission", "--prefix"),
    ("auth", "status enable disable", ""),
    ("member", "list add remove update promote", "--peer-urls --learner"),
    ("endpoint", "status health hashkv", "--cluster"),
    (
        "snapshot",
        "save status restore",
        "--name --data-dir --initial-cluster --initial-cluster-token \
         --initial-advertise-peer-urls --skip-hash-check --bump-revision --mark-compacted",
    ),
];

/// Flags of all commands of the clients.
const CLIENT_FLAGS: &str = "--endpoints --write-out --command-timeout --help";

/// Flags of a member.
const NODE_FLAGS: &str = "--name --data-dir --initial-cluster --initial-cluster-state --initial-cluster-token \
     --force-new-cluster";

/// The result of the key Tab.
#[derive(Debug, PartialEq, Eq)]
pub struct Completion {
    /// The line, with its last word completed as far as all candidates agree.
    pub line: String,
    /// The candidates, if there are several.
    pub choices: Vec<String>,
}

/// Completes the last word of a line. Returns `None` if the line is empty or no word fits.
pub fn complete(line: &str, variables: &[(String, String)], files: &[&str]) -> Option<Completion> {
    let start = line.rfind([' ', '=', ',', ';']).map_or(0, |at| at + 1);
    let (before, word) = line.split_at(start);
    if line.trim().is_empty() {
        return None;
    }
    let command = before.rsplit([';', '&']).next().unwrap_or_default();
    let is_prefix = |word: &&str| matches!(*word, "$" | "sudo") || word.starts_with("ETCDCTL_");
    let earlier: Vec<_> = command.split_whitespace().skip_while(is_prefix).collect();
    let mut choices: Vec<String> = Vec::new();
    for candidate in candidates(&earlier, word, variables, files).split_whitespace() {
        if candidate.starts_with(word) && !choices.iter().any(|known| known == candidate) {
            choices.push(candidate.to_owned());
        }
    }
    let mut common = choices.first()?.clone();
    while !choices.iter().all(|choice| choice.starts_with(&common)) {
        common.pop();
    }
    if choices.len() == 1 {
        choices.clear();
        // A list can go on after a variable.
        if !common.starts_with('$') {
            common.push(' ');
        }
    }
    Some(Completion { line: format!("{before}{common}"), choices })
}

/// Returns the words that can follow the `earlier` words of a command, separated by spaces. `word`
/// is the beginning of the next word.
fn candidates(
    earlier: &[&str],
    word: &str,
    variables: &[(String, String)],
    files: &[&str],
) -> String {
    let members = variables.iter().filter(|(name, _)| name.ends_with("_PEER")).count();
    let for_members = |count: usize, pattern: &str| -> String {
        (1..=count.min(9)).map(|number| pattern.replace('#', &number.to_string())).collect()
    };
    let files = || format!("{} {}", files.join(" "), for_members(members, "m#.etcd "));
    let known = earlier.iter().find_map(|word| CLIENT_WORDS.iter().find(|it| it.0 == *word));
    let has_command = earlier.iter().any(|word| CLIENT_COMMANDS.split(' ').any(|it| it == *word));
    match earlier {
        _ if word.starts_with('$') => {
            // The next member has its addresses before it is added.
            let mut all = for_members(members + 1, "$M# $M#_PEER $M#_ID ");
            for (name, _) in variables {
                all = format!("{all} {name}");
            }
            all
        }
        [] if word.is_empty() => COMMANDS.to_owned(),
        [] => format!("{COMMANDS} {CLIENT_COMMANDS}"),
        [
            "logs" | "stop" | "start" | "restart" | "crash" | "kill" | "pause" | "resume" | "wipe",
            ..,
        ] => for_members(members, "m# "),
        ["ls" | "cp" | "mv" | "rm" | "cat" | "cmp" | "sed", ..] | [.., "--data-dir"] => files(),
        ["export" | "unset" | "echo" | "clear" | "help", ..] => String::new(),
        ["raft-node" | "etcd", ..] if word.starts_with('-') => NODE_FLAGS.to_owned(),
        _ if word.starts_with('-') => format!("{CLIENT_FLAGS} {}", known.map_or("", |it| it.2)),
        [.., "--name"] | [.., "member", "add"] => for_members(members + 1, "m# "),
        [.., "--endpoints"] => for_members(members, "$M# ") + "$ENDPOINTS",
        [.., "--initial-cluster-state"] => "new existing".to_owned(),
        [.., "-w" | "--write-out"] => "table json fields simple".to_owned(),
        [.., "snapshot", _] => files(),
        ["raft-node" | "etcd", ..] => NODE_FLAGS.to_owned(),
        _ if !has_command => CLIENT_COMMANDS.to_owned(),
        [.., last] => known.filter(|it| it.0 == *last).map_or("", |it| it.1).to_owned(),
    }
}

/// Returns the line that saves a snapshot of a member under an unused file name.
pub fn save_line(state: &LabState, member: MemberNo) -> String {
    let name = unused_name(state);
    let number = member.0;
    format!("raft-ctl --endpoints $M{number} snapshot save {name}")
}

/// Returns the line that shows the status of a snapshot.
pub fn inspect_line(name: &str) -> String {
    format!("raft-ctl snapshot status {name} -w table")
}

/// Returns the variables of the terminal and their values in this lab.
pub fn variables(state: &LabState) -> Vec<(String, String)> {
    let address = |url: &str| lab_protocol::without_scheme(url).to_owned();
    let mut variables = Vec::new();
    for (no, member) in &state.members {
        let (plan, name) = (&member.plan, format!("$M{}", no.0));
        variables.push((name.clone(), address(&plan.client_url)));
        variables.push((format!("{name}_CLIENT"), plan.client_url.clone()));
        variables.push((format!("{name}_PEER"), plan.peer_url.clone()));
        variables.push((
            format!("{name}_LISTEN"),
            format!("The URL on which {no} listens to its peers."),
        ));
    }
    let client_addresses: Vec<_> =
        state.members.values().map(|member| address(&member.plan.client_url)).collect();
    variables.push(("$ENDPOINTS".to_owned(), client_addresses.join(",")));
    variables.extend(DESCRIBED.map(|(name, what)| (name.to_owned(), what.to_owned())));
    variables
}

/// Returns a file name that no snapshot has, or had earlier in this run.
fn unused_name(state: &LabState) -> String {
    let taken = |name: &String| {
        state.recovery.workdir.saved_file(name).is_some()
            || state.snapshots.iter().any(|file| file.name == *name)
    };
    let name = |number: u32| match number {
        1 => "snapshot.db".to_owned(),
        number => format!("snapshot-{number}.db"),
    };
    (1..).map(name).find(|name| !taken(name)).expect("there are more names than files")
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Event, Integrity, MemberPlan, Numbered, SnapshotFile};

    use super::*;
    use crate::model::fixtures::run_started;

    fn apply(state: &mut LabState, event: Event) {
        let numbered = Numbered { seq: state.seq + 1, at_micros: 1, event };
        state.apply(&numbered, true);
    }

    fn lab() -> LabState {
        let plan = |no: u8| MemberPlan {
            member: MemberNo(no),
            client_url: format!("http://127.0.0.1:{no}2379"),
            peer_url: format!("http://m{no}.test:2380"),
        };
        let mut state = LabState::default();
        let start = run_started("", [plan(1), plan(2)]);
        apply(&mut state, start);
        state
    }

    fn file(integrity: Integrity) -> SnapshotFile {
        SnapshotFile { name: "a.db".into(), bytes: 1, integrity, hash: 1, revision: 5, keys: 3 }
    }

    #[test]
    fn tab_completes_the_last_word() {
        let variables = variables(&lab());
        let complete = |line| complete(line, &variables, &["nightly.db"]);
        for (line, completed, choices) in [
            ("raft-c", "raft-ctl ", ""),
            ("ra", "raft-", "raft-ctl raft-node"),
            ("ls && sudo etcdctl -w json sn", "ls && sudo etcdctl -w json snapshot ", ""),
            ("raft-ctl snapshot s", "raft-ctl snapshot s", "save status"),
            ("raft-ctl snapshot restore n", "raft-ctl snapshot restore nightly.db ", ""),
            (
                "raft-ctl snapshot restore x --sk",
                "raft-ctl snapshot restore x --skip-hash-check ",
                "",
            ),
            ("raft-ctl --endpoints=$M1,$E", "raft-ctl --endpoints=$M1,$ENDPOINTS", ""),
            ("raft-node --f", "raft-node --force-new-cluster ", ""),
            ("stop ", "stop m", "m1 m2"),
            ("rm -r m2", "rm -r m2.etcd ", ""),
        ] {
            let completion = complete(line).expect(line);
            assert_eq!((&*completion.line, &*completion.choices.join(" ")), (completed, choices));
        }
        for line in ["", " ", "xyz", "raft-ctl put ä", "raft-ctl get "] {
            assert_eq!(complete(line), None, "{line}");
        }
    }

    #[test]
    fn a_new_snapshot_name_is_unused_and_variables_have_values() {
        let mut state = lab();
        assert_eq!(
            save_line(&state, MemberNo(2)),
            "raft-ctl --endpoints $M2 snapshot save snapshot.db"
        );
        let taken = SnapshotFile { name: "snapshot.db".into(), ..file(Integrity::Verified) };
        apply(&mut state, Event::Snapshots(vec![taken]));
        assert!(save_line(&state, MemberNo(2)).ends_with("snapshot-2.db"));
        let variables = variables(&state);
        assert_eq!(variables[0], ("$M1".to_owned(), "127.0.0.1:12379".to_owned()));
        assert_eq!(variables[6], ("$M2_PEER".to_owned(), "http://m2.test:2380".to_owned()));
        assert_eq!(variables[8].1, "127.0.0.1:12379,127.0.0.1:22379");
    }
}
