//! Parses a line of the terminal into a program, its arguments and its files. It runs nothing, and
//! reads from the disk only to check paths for symbolic links.

use std::collections::BTreeMap;
use std::path::PathBuf;

use lab_protocol::{Command, CommandId, Event, MemberNo, WorkdirEvent};

use crate::terminal::builtin::Builtin;
use crate::terminal::certificates::{self, LabCertificates};
use crate::terminal::endpoints::{self, with_endpoints};
use crate::terminal::filter::pipeline;
use crate::terminal::help::{help, unknown_command};
use crate::terminal::names::Variables;
use crate::terminal::workdir::Workdir;
use crate::terminal::{passwords, process};

/// A program that the terminal runs to its end, unlike a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Our own client. It has the commands of both etcdctl and etcdutl.
    RaftCtl,
    /// etcd's client.
    Etcdctl,
    /// etcd's tool for files, from version 3.5 on.
    Etcdutl,
}

impl Tool {
    /// The name of the program.
    pub fn program(self) -> &'static str {
        match self {
            Self::RaftCtl => "raft-ctl",
            Self::Etcdctl => "etcdctl",
            Self::Etcdutl => "etcdutl",
        }
    }

    /// Returns the arguments with which `raft-ctl` does what this tool does with `words`. A restore
    /// by etcd's tools keeps the revision, and has a fixed token.
    pub fn words_for_raft_ctl(self, mut words: Vec<String>) -> Vec<String> {
        let Some(at) = command_position(&words).filter(|_| self != Self::RaftCtl) else {
            return words;
        };
        let Some(next) = command_position(&words[at + 1..]).map(|next| at + 1 + next) else {
            return words;
        };
        if !"snapshot".starts_with(&words[at]) || !"restore".starts_with(&words[next]) {
            return words;
        }
        for (flag, value) in [("--bump-revision", "0"), ("--initial-cluster-token", "etcd-cluster")]
        {
            if !words.iter().any(|word| word.split('=').next() == Some(flag)) {
                words.insert(next + 1, format!("{flag}={value}"));
            }
        }
        words
    }
}

/// A member to be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLine {
    /// The member that `--name` names.
    pub member: MemberNo,
    /// Its directory in the working directory.
    pub data_dir: PathBuf,
    /// Its flags as typed, without `--name` and `--data-dir`. Each begins with `--`, and a value
    /// follows after `=`.
    pub flags: Vec<String>,
}

impl NodeLine {
    /// Returns the event for the start by the line with this number.
    pub fn launched(&self, line: CommandId, workdir: &Workdir) -> Event {
        let forces =
            |flag: &String| matches!(&**flag, "--force-new-cluster" | "--force-new-cluster=true");
        Event::Workdir(WorkdirEvent::Launched {
            line,
            member: self.member,
            data_dir: workdir.as_typed(&self.data_dir),
            is_forced: self.flags.iter().any(forces),
        })
    }
}

/// The action of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Typed {
    /// Run a program and show its output.
    Tool {
        /// The program.
        tool: Tool,
        /// Its arguments. Those of a client begin with `--endpoints=…`, which is never empty.
        words: Vec<String>,
        /// Variables typed before it.
        variables: BTreeMap<String, String>,
        /// The files that the lab must add to the variables.
        certificates: LabCertificates,
    },
    /// Run a built-in command for files.
    Builtin(Builtin),
    /// Run `kubectl` with these arguments, which are not checked yet.
    Kubectl(Vec<String>),
    /// Start a member.
    Node(NodeLine),
    /// Perform a command of the lab on the process of one member.
    Process(Command),
    /// Show the last lines that a member has written.
    Logs(MemberNo),
    /// Show this output.
    Print(String),
    /// Replace the variables that the user has set.
    Export(BTreeMap<String, String>),
}

/// Commands that are refused, each with the reason. Most of them run other programs or never end.
const REFUSED: [(&str, &str); 6] = [
    ("lock", "it runs a program; use leases and transactions"),
    ("elect", "it waits for ever"),
    ("watch", "it waits for ever; the page shows what is written"),
    ("make-mirror", "it runs for ever"),
    ("backup", "it runs for ever; the lab takes backups itself"),
    ("completion", "it is for shells"),
];

/// Flags of the tools whose value is a path.
const PATH_FLAGS: [&str; 8] =
    ["--from", "--identity", "--data-dir", "--wal-dir", "--dir", "--cacert", "--cert", "--key"];

/// Flags of a member that only the lab may set, and flags that could override them.
const LAB_FLAGS: [&str; 8] = [
    "--listen-telemetry-urls",
    "--peer-proxy",
    "--exit-on-stdin-eof",
    "--lab-control",
    "--config-file",
    "--logger",
    "--log-outputs",
    "--wal-dir",
];

/// Longest line that is read, in bytes.
const MAX_LINE_BYTES: usize = 4096;

/// Maximum number of variables that the user can set.
const MAX_EXPORTED: usize = 64;

/// Flags of a client that may stand before its command and take no value.
const SWITCHES: [&str; 7] = [
    "--debug",
    "--hex",
    "--insecure-discovery",
    "--insecure-skip-tls-verify",
    "--insecure-transport",
    "--help",
    "--version",
];

/// Parses one command, as [`super::split`] returned it. Returns `None` if the lab has nothing to do.
///
/// # Errors
/// A message for the user: what cannot be done here, and what can.
pub fn read(
    line: &str,
    lab_variables: &Variables,
    workdir: &Workdir,
) -> Result<Option<Typed>, String> {
    if line.len() > MAX_LINE_BYTES {
        return Err(format!("a line has at most {MAX_LINE_BYTES} bytes"));
    }
    let (mut words, _) = pipeline(line, lab_variables)?;
    let mut assigned = BTreeMap::new();
    while let Some(first) = words.first() {
        match assignment(first) {
            Some((name, value)) => _ = assigned.insert(name, value),
            // The user may do everything here.
            None if first == "sudo" || first == "env" => {}
            None => break,
        }
        words.remove(0);
    }
    let Some((program, words)) = words.split_first() else {
        return if assigned.is_empty() { Ok(None) } else { export(assigned, lab_variables) };
    };
    let tool = match program.strip_prefix("./").unwrap_or(program) {
        "raft-ctl" => Tool::RaftCtl,
        "etcdctl" => Tool::Etcdctl,
        "etcdutl" => Tool::Etcdutl,
        // All these but `export` can show their words, in their output or in an error.
        other => {
            return match passwords::hide_variables(lab_variables).filter(|_| other != "export") {
                Some(hidden) => read(line, &hidden, workdir),
                None => read_other(other, words, lab_variables, workdir),
            };
        }
    };
    let mut variables = lab_variables.exported.clone();
    // etcdctl refuses this variable beside the flag, and every client gets the flag.
    variables.remove(endpoints::VARIABLE);
    variables.extend(assigned);
    let certificates = certificates::choose(words, &variables, lab_variables)?;
    variables.retain(|name, _| name.starts_with("ETCDCTL_") || name.starts_with("ETCD_"));
    let mut words = tool_words(words, workdir)?;
    if matches!(tool, Tool::RaftCtl | Tool::Etcdctl) {
        let command = &words[command_position(&words).unwrap_or(words.len())..];
        let is_save = matches!(command, [first, second, ..] if first == "snapshot" && second == "save")
            && !command
                .iter()
                .any(|word| word == "--help" || word == "-h" || word.starts_with("--data-dir"));
        words = with_endpoints(words, &mut variables, lab_variables, is_save)?;
    }
    Ok(Some(Typed::Tool { tool, words, variables, certificates }))
}

/// Parses a command that is not a tool.
fn read_other(
    program: &str,
    words: &[String],
    lab_variables: &Variables,
    workdir: &Workdir,
) -> Result<Option<Typed>, String> {
    let typed = match program {
        "raft-node" | "etcd" => Typed::Node(parse_node(words, workdir)?),
        "cp" | "mv" | "ls" | "rm" | "cat" | "cmp" | "sed" => {
            Typed::Builtin(Builtin::read(program, words)?)
        }
        "logs" | "journalctl" => Typed::Logs(process::read_logs(words, lab_variables)?),
        "kubectl" => Typed::Kubectl(words.to_vec()),
        "help" => Typed::Print(help(lab_variables.has_tls)),
        "echo" => Typed::Print(words.join(" ") + "\n"),
        // The page hides the lines before this one.
        "clear" => return Ok(None),
        "export" => {
            let assigned: Option<_> = words.iter().map(|word| assignment(word)).collect();
            let assigned = assigned.filter(|_| !words.is_empty());
            return export(assigned.ok_or("write `export NAME=VALUE`")?, lab_variables);
        }
        "unset" => {
            let mut exported = lab_variables.exported.clone();
            exported.retain(|name, _| !words.contains(name));
            Typed::Export(exported)
        }
        verb if process::VERBS.contains(&verb) => {
            return Ok(process::read(verb, words, lab_variables)?.map(Typed::Process));
        }
        other => return Err(unknown_command(other)),
    };
    Ok(Some(typed))
}

/// Adds variables to those that the user has set.
fn export(
    assigned: BTreeMap<String, String>,
    lab_variables: &Variables,
) -> Result<Option<Typed>, String> {
    let mut exported = lab_variables.exported.clone();
    for (name, value) in assigned {
        if lab_variables.values.contains_key(&name) {
            return Err(format!("`${name}` is set by the lab; use it as it is"));
        }
        if name == endpoints::VARIABLE {
            endpoints::check(&value, lab_variables)?;
        }
        if value.len() > MAX_LINE_BYTES {
            return Err(format!("a value has at most {MAX_LINE_BYTES} bytes"));
        }
        exported.insert(name, value);
    }
    match exported.len() > MAX_EXPORTED {
        true => {
            Err(format!("at most {MAX_EXPORTED} variables can be set; remove one with `unset`"))
        }
        false => Ok(Some(Typed::Export(exported))),
    }
}

/// Parses a word such as `ETCDCTL_API=3`.
fn assignment(word: &str) -> Option<(String, String)> {
    let (name, value) = word.split_once('=')?;
    let is_name = name.starts_with(|letter: char| !letter.is_ascii_digit())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    is_name.then(|| (name.to_owned(), value.to_owned()))
}

/// Returns the arguments of a tool, after a check that their paths are in the working directory.
fn tool_words(words: &[String], workdir: &Workdir) -> Result<Vec<String>, String> {
    let command = command_position(words);
    // Both clients also accept the first letters of a command's name.
    let is_command = |name: &str| {
        command.is_some_and(|at| !words[at].is_empty() && name.starts_with(words[at].as_str()))
    };
    if let Some((name, why)) = REFUSED.iter().find(|(name, _)| is_command(name)) {
        return Err(format!("`{name}` is not run here: {why}"));
    }
    let mut out = Vec::new();
    // Words after the command that are not flags.
    let mut plain = Vec::new();
    let mut rest = words.iter().enumerate();
    let mut flags_end = false;
    while let Some((at, word)) = rest.next() {
        let (flag, value) = match word.split_once('=') {
            Some((flag, value)) => (flag, Some(value)),
            None => (word.as_str(), None),
        };
        if !flags_end && PATH_FLAGS.contains(&flag) {
            let value = value.or_else(|| rest.next().map(|(_, word)| word.as_str()));
            let value = value.ok_or_else(|| format!("{flag} needs a path"))?;
            workdir.resolve(value)?;
            out.push(format!("{flag}={value}"));
            continue;
        }
        if command.is_some_and(|command| at > command) && (flags_end || !word.starts_with('-')) {
            plain.push(word.as_str());
        }
        flags_end |= word == "--";
        out.push(word.clone());
    }
    // The tool would take the password for a part of the name, and print it.
    if is_command("user") && matches!(plain[..], ["passwd", .., name] if name.contains(':')) {
        return Err("`user passwd` takes only a name, and no NAME:PASSWORD".to_owned());
    }
    if is_command("certs") {
        plain.iter().try_for_each(|path| workdir.resolve(path).map(drop))?;
    }
    // `r` alone is `role`.
    let is_recover = is_command("recover") && !is_command("role");
    let after = &words[command.map_or(0, |at| at + 1)..];
    if is_recover && command_position(after).is_some_and(|at| "test".starts_with(&after[at])) {
        return Err("`recover test` is not run here: it runs a program".to_owned());
    }
    if is_command("snapshot") || is_recover {
        if let Some(typed) = after.iter().find(|word| word.contains("s3://")) {
            return Err(format!("{typed}: only files in the working directory can be used here"));
        }
        // The first word is the subcommand, such as `save`.
        for path in plain.iter().skip(1) {
            workdir.resolve(path)?;
        }
    }
    Ok(out)
}

/// Returns the position of the command in the arguments of a tool: the first word that is neither a
/// flag nor the value of one.
///
/// Source: `stripFlags` in spf13/cobra `command.go`, by which etcdctl finds the command. raft-ctl
/// refuses a command line with an unknown flag, so it needs no check here.
pub(crate) fn command_position(words: &[String]) -> Option<usize> {
    let mut at = 0;
    while let Some(word) = words.get(at) {
        let has_value = match word.strip_prefix("--") {
            Some("") => return None,
            Some(_) => !word.contains('=') && !SWITCHES.contains(&word.as_str()),
            // The value of a short flag is the next word (`-w json`) or follows at once (`-wjson`).
            None if word.starts_with('-') => word.len() == 2 && word != "-h",
            None if word.is_empty() => false,
            None => return Some(at),
        };
        at += if has_value { 2 } else { 1 };
    }
    None
}

/// Parses the flags of a member.
///
/// # Errors
/// A message for the user.
pub fn parse_node(words: &[String], workdir: &Workdir) -> Result<NodeLine, String> {
    let mut flags_of_member = Vec::new();
    let (mut name, mut data_dir) = (None, None);
    let mut rest = words.iter().peekable();
    while let Some(word) = rest.next() {
        let text = word.strip_prefix("--").or_else(|| word.strip_prefix('-'));
        let text = text.ok_or_else(|| format!("`{word}` is not a flag of raft-node"))?;
        let (flag, value) = match text.split_once('=') {
            Some((flag, value)) => (flag, Some(value.to_owned())),
            // A switch is followed by another flag, or by nothing.
            None => (text, rest.next_if(|next| !next.starts_with('-')).cloned()),
        };
        let flag = format!("--{flag}");
        if LAB_FLAGS.contains(&flag.as_str()) {
            return Err(format!("{flag} is set by the lab; omit it"));
        }
        match (flag.as_str(), value) {
            ("--name", value) => name = value,
            ("--data-dir", value) => data_dir = value,
            (_, Some(value)) => flags_of_member.push(format!("{flag}={value}")),
            (_, None) => flags_of_member.push(flag),
        }
    }
    let name = name.ok_or("say which member it is: --name m1")?;
    let number = name.strip_prefix('m').and_then(|number| number.parse::<u8>().ok());
    let member = number
        .filter(|number| (1..=9).contains(number))
        .map(MemberNo)
        .ok_or_else(|| format!("members are called m1 to m9 here, not {name}"))?;
    let data_dir = data_dir.unwrap_or_else(|| format!("{name}.etcd"));
    Ok(NodeLine { member, data_dir: workdir.resolve(&data_dir)?, flags: flags_of_member })
}

#[cfg(test)]
mod tests {
    use lab_protocol::Process;

    use super::*;

    fn workdir() -> Workdir {
        Workdir::real(PathBuf::from("/nowhere/desk"))
    }

    fn lab_variables() -> Variables {
        let values = [
            ("M1", "127.0.0.1:4001"),
            ("M2", "h:1"),
            ("M3", "h:2"),
            ("M2_PEER", "http://h:3"),
            ("ENDPOINT", "127.0.0.1:4001"),
        ];
        let processes = [Process::Planned, Process::Up { pid: 1 }];
        Variables {
            values: values.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            endpoints: "lab:1,lab:2".to_owned(),
            processes: (1..).map(MemberNo).zip(processes).collect(),
            ..Variables::default()
        }
    }

    fn typed(line: &str) -> Typed {
        read(line, &lab_variables(), &workdir()).expect(line).expect("there is something in it")
    }

    fn words(line: &str) -> String {
        match typed(line) {
            Typed::Tool { words, .. } => words.join(" "),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn in_the_place_of_etcds_tools_a_restore_has_their_defaults() {
        let defaults = "--initial-cluster-token=etcd-cluster --bump-revision=0";
        let both_given = "snapshot restore a --bump-revision 5 --initial-cluster-token=t";
        for (tool, line, expected) in [
            (Tool::Etcdutl, "snapshot restore a", &*format!("snapshot restore {defaults} a")),
            (Tool::Etcdctl, "-w json snap rest a", &format!("-w json snap rest {defaults} a")),
            (Tool::Etcdutl, both_given, both_given),
            (Tool::Etcdctl, "put snapshot restore", "put snapshot restore"),
            (Tool::RaftCtl, "snapshot restore a", "snapshot restore a"),
        ] {
            let words = line.split(' ').map(str::to_owned).collect();
            assert_eq!(tool.words_for_raft_ctl(words).join(" "), expected);
        }
    }

    #[test]
    fn examples_of_the_guide_can_be_pasted_unchanged() {
        let Typed::Tool { tool, words, variables, .. } =
            typed("$ ETCDCTL_API=3 etcdctl --endpoints $ENDPOINT snapshot save snapshot.db")
        else {
            panic!("a tool")
        };
        assert_eq!(tool, Tool::Etcdctl);
        assert_eq!(words.join(" "), "--endpoints=127.0.0.1:4001 snapshot save snapshot.db");
        assert_eq!(variables.get("ETCDCTL_API").map(String::as_str), Some("3"));

        let restore = "ETCDCTL_API=3 etcdctl snapshot restore snapshot.db \\\n  --name m1 \\\n  \
                       --initial-cluster-token etcd-cluster-1";
        let Typed::Tool { words, .. } = typed(restore) else { panic!("a tool") };
        assert_eq!(words[1..4].join(" "), "snapshot restore snapshot.db");

        let start = "etcd \\\n  --name m1 \\\n  --listen-client-urls http://$M1 \\\n  \
                     --listen-peer-urls http://127.0.0.1:2380 &";
        let Typed::Node(node) = typed(start) else { panic!("a member") };
        assert_eq!(node.member, MemberNo(1));
        assert_eq!(node.data_dir, PathBuf::from("/nowhere/desk/m1.etcd"));
        assert_eq!(node.flags[0], "--listen-client-urls=http://127.0.0.1:4001");

        let forced = typed("raft-node --force-new-cluster --name=m2 --data-dir old.etcd");
        let Typed::Node(node) = forced else { panic!("a member") };
        assert_eq!(
            (node.member, node.flags.join(" ")),
            (MemberNo(2), "--force-new-cluster".into())
        );
    }

    #[test]
    fn keys_can_look_like_paths() {
        for (line, expected) in [
            ("raft-ctl put /registry/x 'a b'", "put /registry/x a b"),
            ("raft-ctl get ${M1}x", "get 127.0.0.1:4001x"),
            ("raft-ctl put -- --dir /x", "put -- --dir /x"),
        ] {
            assert_eq!(words(line), format!("--endpoints=lab:1,lab:2 {expected}"), "{line}");
        }
        assert!(read("", &lab_variables(), &workdir()).expect("nothing").is_none());
    }

    #[test]
    fn a_client_always_gets_endpoints() {
        let lab = "--endpoints=lab:1,lab:2";
        for (line, expected) in [
            ("get a", format!("{lab} get a")),
            ("", lab.to_owned()),
            ("endpoint status --cluster", format!("{lab} endpoint status --cluster")),
            ("--endpoints=h:1 get a", "--endpoints=h:1 get a".to_owned()),
            ("get a --endpoints h:1,h:2", "--endpoints=h:1,h:2 get a".to_owned()),
            (
                "--endpoints=h:1 get --endpoints=h:2 a",
                "--endpoints=h:1 --endpoints=h:2 get a".into(),
            ),
            // An empty flag would lead to port 2379 of this machine, or to no member.
            ("--endpoints= get a", format!("{lab} get a")),
            ("get a --endpoints ' , '", format!("{lab} get a")),
            // Not the flag, but a key.
            ("put -- --endpoints=h:1 x", format!("{lab} put -- --endpoints=h:1 x")),
            ("put a --endpoints-are-here", format!("{lab} put a --endpoints-are-here")),
        ] {
            for client in ["etcdctl", "raft-ctl", "ETCDCTL_ENDPOINTS= etcdctl"] {
                assert_eq!(words(&format!("{client} {line}")), expected, "{client} {line}");
            }
        }
        assert_eq!(words("ETCDCTL_ENDPOINTS=h:1 etcdctl get a"), "--endpoints=h:1 get a");
        // etcdctl refuses both together, and says why.
        let both = typed("ETCDCTL_ENDPOINTS=h:1 etcdctl --endpoints=h:2 get a");
        let Typed::Tool { variables, .. } = both else { panic!("a tool") };
        assert_eq!(variables.len(), 1);
        // This tool connects to no member.
        assert_eq!(words("etcdutl snapshot status x.db"), "snapshot status x.db");
        let no_members = Variables::default();
        let error = read("etcdctl get a", &no_members, &workdir()).expect_err("there is no lab");
        assert!(error.contains("no member to ask"), "{error}");
    }

    /// Regression: an example of a guide reached the machine's own port 2379.
    #[test]
    fn port_2379_outside_the_lab_is_refused() {
        for (line, advice) in [
            ("etcdctl --endpoints=127.0.0.1:2379 put a b", "`$ENDPOINTS`"),
            ("raft-ctl get a --endpoints $M1,http://localhost:2379", "`$ENDPOINTS`"),
            ("ETCDCTL_ENDPOINTS=other.test:2379 etcdctl get a", "`$ENDPOINTS`"),
            ("ETCDCTL_ENDPOINTS=other.test:2379 etcdctl --endpoints $M1 get a", "`$ENDPOINTS`"),
            ("export ETCDCTL_ENDPOINTS=127.0.0.1:2379", "`$ENDPOINTS`"),
            ("raft-ctl --endpoints $M2_PEER get a", "write `$M2`"),
            ("raft-ctl --endpoints m3:2379 get a", "write `$M3`"),
            ("etcdctl --discovery-srv other.test get a", "not found by DNS"),
            ("etcdctl snapshot save a.db", "--endpoints $M2 snapshot save"),
        ] {
            let error = read(line, &lab_variables(), &workdir()).expect_err(line);
            assert!(error.contains(advice), "{line}: {error}");
        }
        typed("sudo ./etcdctl --endpoints http://localhost:4001/ snapshot save a.db");
        typed("raft-ctl snapshot save --help");
        typed("raft-ctl --endpoints 127.0.0.1:32379 get a");
    }

    #[test]
    fn exported_variables_apply_to_later_lines() {
        let mut lab = lab_variables();
        let mut run = |line: &str| match read(line, &lab, &workdir()).expect(line) {
            Some(Typed::Export(exported)) => {
                lab.exported = exported;
                String::new()
            }
            Some(Typed::Tool { words, variables, .. }) => {
                format!("{} {:?}", words.join(" "), variables.keys())
            }
            other => panic!("{other:?}"),
        };
        run("export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=$M2");
        run("KEY=a");
        assert_eq!(run("etcdctl get $KEY"), r#"--endpoints=h:1 get a ["ETCDCTL_API"]"#);
        assert_eq!(run("etcdctl --endpoints $M3"), r#"--endpoints=h:2 ["ETCDCTL_API"]"#);
        run("unset ETCDCTL_ENDPOINTS ETCDCTL_API");
        assert_eq!(run("PATH=. etcdctl"), "--endpoints=lab:1,lab:2 []");
    }

    #[test]
    fn a_client_gets_the_certificates_that_its_line_does_not_name() {
        let lab = Variables { has_tls: true, ..lab_variables() };
        for (line, has_ca, name) in [
            ("etcdctl get a", true, Some("root")),
            ("CERT_NAME=app etcdctl get a", true, Some("app")),
            ("CERT_NAME=None etcdctl get a", true, None),
            ("CERT_NAME= etcdctl get a", true, None),
            ("etcdctl --cert my.pem --key=my.key get a", true, None),
            ("ETCDCTL_CACERT=my.pem etcdctl put -- --cert a", false, Some("root")),
        ] {
            let Ok(Some(Typed::Tool { certificates, .. })) = read(line, &lab, &workdir()) else {
                panic!("{line}")
            };
            assert_eq!(
                certificates,
                LabCertificates { has_ca, name: name.map(Into::into) },
                "{line}"
            );
        }
        let error = read("CERT_NAME=../x etcdctl get a", &lab, &workdir()).expect_err("a path");
        assert!(error.contains("letters, digits"), "{error}");
        let error = read("CERT_NAME=app etcdctl get a", &lab_variables(), &workdir());
        assert!(error.expect_err("no TLS").contains("has no TLS"));
    }

    #[test]
    fn processes_are_stopped_and_started_by_name() {
        let (down, up) = (MemberNo(1), MemberNo(2));
        for (line, expected) in [
            ("stop m2 &&", Some(Command::Stop { member: up })),
            ("sudo kill -9 m2", Some(Command::Crash { member: up })),
            ("pause m2", Some(Command::Pause { member: up })),
            ("start m1", Some(Command::Restart { member: down })),
            ("wipe m1", Some(Command::Wipe { member: down })),
            ("stop m1", None),
            ("start m2", None),
        ] {
            let read = read(line, &lab_variables(), &workdir());
            assert_eq!(read, Ok(expected.map(Typed::Process)), "{line}");
        }
    }

    #[test]
    fn keys_can_have_the_names_of_commands() {
        let refused = REFUSED.map(|(name, _)| name);
        for key in refused.iter().chain(&["snapshot", "member", "get", "help"]) {
            for line in [
                format!("raft-ctl put {key} held"),
                format!("raft-ctl get {key}"),
                format!("raft-ctl get {key} /tmp/x"),
                format!("raft-ctl --endpoints=$M1 get {key}"),
                format!("raft-ctl --endpoints $M1 get {key}"),
                format!("etcdctl --hex -w json get {key}"),
                format!("etcdctl -w=json --command-timeout=5s get {key} --prefix"),
                format!("etcdctl --command-timeout 5s del {key} /tmp/{key}"),
                format!("etcdctl --user {key} get {key}"),
            ] {
                assert!(words(&line).contains(key), "{line}");
            }
        }
    }

    #[test]
    fn refused_lines_get_a_reason() {
        for (line, expected) in [
            ("bash -c ls", "there is no `bash` here"),
            ("raft-ctl get a | sh", "after `|` write"),
            ("journalctl -u etcd", "write `logs m1`"),
            ("raft-ctl put 'a", "a quote or a backslash has no end"),
            ("raft-ctl lock l sh", "`lock` is not run here"),
            ("raft-ctl --hex watch a", "`watch` is not run here"),
            ("etcdctl --endpoints=$M1 lock l sh", "`lock` is not run here"),
            ("etcdctl --endpoints $M1 -w json --debug lock l sh", "`lock` is not run here"),
            ("etcdctl --user get lock l sh", "`lock` is not run here"),
            ("etcdctl loc l sh", "`lock` is not run here"),
            ("raft-ctl rec -w json t a.db --server sh", "`recover test` is not run here"),
            ("raft-ctl recover plan m1.etcd /tmp/x", "only files in the working directory"),
            ("raft-ctl recover diff a.db --from=../x", "only files in the working directory"),
            ("raft-ctl snapshot restore s3://bucket", "only files in the working directory"),
            ("raft-ctl certs ../pki", "only files in the working directory"),
            ("etcdctl snap save /tmp/x", "only files in the working directory"),
            ("raft-ctl snapshot save -- /tmp/x", "only files in the working directory"),
            (
                "raft-ctl --command-timeout 5s snapshot --hex save ../x",
                "only files in the working directory",
            ),
            ("raft-ctl get a --endpoints", "--endpoints needs a value"),
            ("raft-ctl --endpoints $M7 get a", "there is no `$M7`"),
            ("raft-ctl --endpoints $ENDPONT get a", "did you mean `$ENDPOINT`?"),
            ("raft-ctl member remove $M4_ID", "`raft-ctl member list` shows the ids"),
            ("etcdclt get a", "did you mean `etcdctl`?"),
            ("sudo systemctl stop etcd", "`stop m1`"),
            ("start all", "`start m1 m2`"),
            ("export M1=x", "is set by the lab"),
            ("raft-ctl snapshot save /tmp/x", "only files in the working directory"),
            (
                "etcdutl snapshot restore x.db --data-dir ../y",
                "only files in the working directory",
            ),
            ("etcdutl snapshot restore x.db --data-dir=/y", "only files in the working directory"),
            ("raft-node --data-dir x", "say which member it is"),
            ("raft-node --name other", "members are called m1 to m9 here"),
            ("raft-node --name m1 --peer-proxy socks5://x:1", "--peer-proxy is set by the lab"),
            ("raft-node --name m1 --data-dir /x", "only files in the working directory"),
        ] {
            let error = read(line, &lab_variables(), &workdir()).expect_err(line);
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
