//! The lines of a restore: the lab writes them for the command *restore*, and reads those of a person.

use std::collections::VecDeque;

use lab_protocol::state::terminal::{LineResult, Terminal};
use lab_protocol::state::{LabState, Standing};
use lab_protocol::{CommandId, Event, Integrity, MemberNo, Process, WorkdirEvent};

use crate::terminal::line::command_position;
use crate::terminal::process::parse_member;
use crate::terminal::workdir::Workdir;

/// The flags of a restore that have no value.
const SWITCHES: [&str; 2] = ["--skip-hash-check", "--mark-compacted"];

/// Number of the last letters of a run's name in a cluster token. They keep a resumed lab from using
/// a token again, which would give the ids of an earlier cluster.
const RUN_LETTERS: usize = 4;

/// The lines of the command *restore* that have not run yet.
#[derive(Debug)]
pub struct RestoreSteps(VecDeque<String>);

impl RestoreSteps {
    /// Plans the restore of all voters into new directories. The old members are stopped only when
    /// these exist, so a file that cannot be restored leaves the cluster running.
    ///
    /// # Errors
    /// A message for the user.
    pub fn plan(state: &LabState, workdir: &Workdir, name: &str) -> Result<Self, String> {
        let file = state.snapshots.iter().find(|file| file.name == name);
        let file =
            file.ok_or_else(|| format!("there is no snapshot {name} in the working directory"))?;
        // A copied database has no hash.
        let skip = if file.integrity == Integrity::NoHash { " --skip-hash-check" } else { "" };
        let voters = state.current_members().filter(|(_, it)| it.standing != Standing::Learner);
        let voters = Vec::from_iter(voters.map(|(no, _)| no));
        let is_unused = |attempt: &u32| {
            voters
                .iter()
                .all(|no| !workdir.files().exists(&workdir.root().join(data_dir(*no, *attempt))))
        };
        let first = state.recovery.clusters().next_back().map_or(1, |record| record.no.0);
        let attempt = (first..).find(is_unused).expect("there are more numbers than directories");
        let run = state.run.rsplit('-').next().unwrap_or_default();
        let run = String::from_iter(run.chars().take(RUN_LETTERS));
        let cluster = Vec::from_iter(voters.iter().map(|no| format!("{no}=$M{}_PEER", no.0)));
        let (name, cluster) = (quoted(name), cluster.join(","));
        let restores = voters.iter().map(|&no| {
            let (dir, number) = (data_dir(no, attempt), no.0);
            format!(
                "raft-ctl snapshot restore {name} --name {no} --data-dir {dir} \
                 --initial-cluster {cluster} --initial-cluster-token restored-{attempt}-{run} \
                 --initial-advertise-peer-urls $M{number}_PEER{skip}"
            )
        });
        let running = state.members.iter().filter(|(_, member)| {
            matches!(member.process, Process::Up { .. } | Process::Paused { .. })
        });
        let stops = running.map(|(no, _)| format!("stop {no}"));
        let starts = voters.iter().map(|&no| {
            let (dir, number) = (data_dir(no, attempt), no.0);
            format!(
                "raft-node --name {no} --data-dir {dir} --listen-client-urls $M{number}_CLIENT \
                 --advertise-client-urls $M{number}_CLIENT --listen-peer-urls $M{number}_LISTEN &"
            )
        });
        Ok(Self(restores.chain(stops).chain(starts).collect()))
    }

    /// Returns the next line; `None` after the last one. `ended` is the command of the line before.
    ///
    /// # Errors
    /// That line has failed.
    pub fn next(
        &mut self,
        terminal: &Terminal,
        ended: Option<CommandId>,
    ) -> Result<Option<String>, String> {
        let before = terminal.lines().rfind(|line| Some(line.id) == ended);
        let why = match before.and_then(|line| line.result.as_ref()) {
            Some(LineResult::Said(output)) if output.code != 0 => {
                output.errors.trim().trim_start_matches("Error: ").to_owned()
            }
            Some(LineResult::Refused(why)) => why.clone(),
            Some(LineResult::Exited(member, code)) => format!("{member} exited with code {code}"),
            Some(LineResult::Said(_) | LineResult::Done) | None => return Ok(self.0.pop_front()),
        };
        Err(format!("the restore has stopped: {why}"))
    }
}

fn data_dir(member: MemberNo, attempt: u32) -> String {
    match attempt {
        1 => format!("{member}-restored.etcd"),
        attempt => format!("{member}-restored-{attempt}.etcd"),
    }
}

/// Returns a file name as one word of a line.
fn quoted(name: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "./-_".contains(letter);
    let path = if name.starts_with('-') { format!("./{name}") } else { name.to_owned() };
    match path.chars().all(is_plain) {
        true => path,
        false => format!("'{}'", path.replace('\'', r"'\''")),
    }
}

/// A line that runs `snapshot restore`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreLine {
    member: Option<MemberNo>,
    file: String,
    data_dir: String,
}

impl RestoreLine {
    /// Reads the arguments of a [`Typed::Tool`](crate::terminal::Typed); `None` for any other command.
    pub fn parse(words: &[String], workdir: &Workdir) -> Option<Self> {
        let words = words.iter().filter(|word| !SWITCHES.contains(&word.as_str()));
        let words = Vec::from_iter(words.cloned());
        let mut rest = &words[..];
        let mut next_word = || {
            let (word, after) = rest[command_position(rest)?..].split_first()?;
            rest = after;
            Some(word)
        };
        let is_restore = next_word()? == "snapshot" && next_word()? == "restore";
        let asks_for_help = words.iter().any(|word| word == "--help" || word == "-h");
        let file = next_word().filter(|_| is_restore && !asks_for_help)?;
        let name = flag_value(&words, "--name").unwrap_or("default");
        let data_dir =
            flag_value(&words, "--data-dir").map_or(format!("{name}.etcd"), str::to_owned);
        let on_workdir = |path: &str| Some(workdir.as_typed(&workdir.resolve(path).ok()?));
        Some(Self {
            member: parse_member(name),
            file: on_workdir(file)?,
            data_dir: on_workdir(&data_dir)?,
        })
    }

    /// Returns the event for the end of the line.
    pub fn ended(self, exit_code: i32) -> Event {
        let Self { member, file, data_dir } = self;
        Event::Workdir(WorkdirEvent::Unpacked {
            member,
            file,
            data_dir,
            has_succeeded: exit_code == 0,
        })
    }
}

/// Returns the last value of a flag.
fn flag_value<'a>(words: &'a [String], flag: &str) -> Option<&'a str> {
    words.iter().enumerate().rev().find_map(|(at, word)| match word.strip_prefix(flag)? {
        "" => words.get(at + 1).map(String::as_str),
        joined => joined.strip_prefix('='),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terminal::{Typed, Variables};

    #[test]
    fn a_restore_is_read_in_each_spelling() {
        let folder = tempfile::tempdir().expect("a folder");
        let workdir = Workdir::real(folder.path().to_owned());
        let parse = |line: &str| match crate::terminal::read(line, &Variables::default(), &workdir)
        {
            Ok(Some(Typed::Tool { words, .. })) => RestoreLine::parse(&words, &workdir),
            other => panic!("{line}: {other:?}"),
        };
        let odd = format!("{} --name m2", quoted("-it's $a b.db"));
        for (arguments, member, file, data_dir) in [
            ("a.db --name m1 --data-dir ./x/../new", Some(1), "a.db", "new"),
            ("--skip-hash-check --name=m3 ./a.db", Some(3), "a.db", "m3.etcd"),
            ("--initial-cluster-token t a.db", None, "a.db", "default.etcd"),
            (&odd, Some(2), "-it's $a b.db", "m2.etcd"),
        ] {
            let member = member.map(MemberNo);
            let expected = RestoreLine { member, file: file.into(), data_dir: data_dir.into() };
            assert_eq!(parse(&format!("etcdutl snapshot restore {arguments}")), Some(expected));
        }
        for line in ["etcdutl snapshot status a.db", "etcdutl snapshot restore a.db --help"] {
            assert_eq!(parse(line), None, "{line}");
        }
    }
}
